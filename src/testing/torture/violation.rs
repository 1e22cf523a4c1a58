//! Violations of the broker's guarantees that the test has detected.

use std::fmt::{self, Display, Formatter};

use serde::Serialize;

/// The maximum length of a violation's detail text, in characters.
const DETAIL_CHARS_MAX: usize = 600;

/// The maximum length of a violation's place, in characters. A place may contain an id of 32,767 bytes.
const PLACE_CHARS_MAX: usize = 300;

/// The kind of guarantee that was violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ViolationKind {
    /// An acknowledged write is missing.
    Lost,
    /// An atomic write was only partially applied.
    PartialWrite,
    /// The broker has data that no client wrote, or has data at the wrong position.
    UnexpectedData,
    /// A response was invalid for its request, or did not arrive in time.
    InvalidResponse,
    /// The broker returned a retriable error when it should have been healthy.
    Refused,
    /// The broker failed to start on its own data directory.
    Start,
    /// The broker exited unexpectedly, or failed to exit.
    End,
}

impl ViolationKind {
    const fn description(self) -> &'static str {
        match self {
            Self::Lost => "acknowledged write lost",
            Self::PartialWrite => "write partially applied",
            Self::UnexpectedData => "unexpected data",
            Self::InvalidResponse => "invalid response",
            Self::Refused => "request rejected unexpectedly",
            Self::Start => "the broker failed to restart",
            Self::End => "the broker exited",
        }
    }
}

/// A detected violation of one of the broker's guarantees.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The kind of violation.
    pub kind: ViolationKind,
    /// The affected resource, such as a partition or a group.
    pub place: String,
    /// The number of acknowledged changes affected, as far as they can be counted.
    pub changes: u64,
    /// What was expected and what was found.
    pub detail: String,
}

impl Violation {
    /// Creates a violation that affects one change. A long `place` or `detail` is truncated.
    pub fn new(kind: ViolationKind, place: impl Into<String>, detail: impl Into<String>) -> Self {
        let place = truncate(place.into(), PLACE_CHARS_MAX);
        Self { kind, place, changes: 1, detail: truncate(detail.into(), DETAIL_CHARS_MAX) }
    }

    /// Sets the number of changes affected.
    #[must_use]
    pub fn of(self, changes: usize) -> Self {
        Self { changes: u64::try_from(changes).unwrap_or(u64::MAX), ..self }
    }
}

fn truncate(mut text: String, chars_max: usize) -> String {
    if let Some((end, _)) = text.char_indices().nth(chars_max) {
        text.truncate(end);
        text.push_str(" …");
    }
    text
}

impl Display for Violation {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}: {}", self.place, self.kind.description(), self.detail)
    }
}
