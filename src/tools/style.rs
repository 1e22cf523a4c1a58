//! The two ways to invoke a tool.

/// Whether a tool runs under the name of Kafka's script or as a `streamkeeper` command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    /// Errors name Java exceptions, because scripts written for Kafka's tools expect them. There is no default broker
    /// address.
    Kafka,
    Native,
}
