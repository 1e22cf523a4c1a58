//! The two ways to invoke a tool.

use std::io::{self, IsTerminal};

/// Whether a tool runs under the name of Kafka's script or as a `streamkeeper` command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Errors name Java exceptions, because scripts written for Kafka's tools expect them. There is no default broker
    /// address.
    Kafka,
    Native,
}

impl Style {
    /// Whether a native command runs on a terminal. Scripts get no confirmations or tips.
    pub(super) fn shows_tips(self) -> bool {
        self == Self::Native && io::stderr().is_terminal()
    }

    /// Selects the wording for this style.
    pub(super) fn pick<T>(self, kafka: T, native: T) -> T {
        match self {
            Self::Kafka => kafka,
            Self::Native => native,
        }
    }
}
