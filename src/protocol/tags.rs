//! Streamkeeper's own tagged fields. They have no content, and Kafka ignores them.

use bytes::Bytes;
use kafka_wire_core::{TaggedField, TaggedFields};

/// Far above the tags that Kafka uses.
const STRICT: u32 = 10_000;
const FORCED: u32 = 10_001;
const TRIAL: u32 = 10_002;

/// Whether a request may change a topic in a way that breaks a Kafka Streams application.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Protection {
    /// The request may be a step of a reset or of a test's clean-up.
    #[default]
    Default,
    /// The request is no such step, and its sender could force it.
    Strict,
    Forced,
}

impl Protection {
    pub fn of(fields: &TaggedFields) -> Self {
        match (fields.contains_tag(FORCED), fields.contains_tag(STRICT)) {
            (true, _) => Self::Forced,
            (false, true) => Self::Strict,
            (false, false) => Self::Default,
        }
    }

    /// The tagged fields of a request. One whose version is not flexible cannot have any.
    pub fn fields(self, is_flexible: bool) -> TaggedFields {
        match self {
            Self::Strict if is_flexible => only(STRICT),
            Self::Forced if is_flexible => only(FORCED),
            _ => TaggedFields::default(),
        }
    }
}

/// The tagged fields of a streams group join that only asks whether its topology would be accepted.
pub fn trial() -> TaggedFields {
    only(TRIAL)
}

pub fn is_trial(fields: &TaggedFields) -> bool {
    fields.contains_tag(TRIAL)
}

fn only(tag: u32) -> TaggedFields {
    TaggedFields::from_sorted(vec![TaggedField::new(tag, Bytes::new())]).expect("one field is sorted")
}
