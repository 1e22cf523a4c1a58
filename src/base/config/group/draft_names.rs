//! The names that the KIP-1071 draft gives the settings of a streams group.
//!
//! A group stores a setting under the name that it was last set with, and never under both. `DescribeConfigs` can then
//! report the draft's name to those who use it, and only Kafka's names to everyone else.

use super::GroupConfig;

/// Pairs of the draft's name and the released name.
const NAMES: [(&str, &str); 7] = [
    ("group.streams.session.timeout.ms", "streams.session.timeout.ms"),
    ("group.streams.heartbeat.interval.ms", "streams.heartbeat.interval.ms"),
    ("group.streams.acceptable.recovery.lag", "streams.acceptable.recovery.lag"),
    ("group.streams.max.warmup.replicas", "streams.num.warmup.replicas"),
    ("group.streams.num.standby.replicas", "streams.num.standby.replicas"),
    ("group.streams.task.offset.interval.ms", "streams.task.offset.interval.ms"),
    ("group.streams.assignor", "streams.assignor.name"),
];

impl GroupConfig {
    /// Translates a name of the draft. Returns any other name unchanged.
    #[doc(hidden)]
    pub fn released_name(name: &str) -> &str {
        NAMES.iter().find(|(draft, _)| *draft == name).map_or(name, |(_, released)| released)
    }

    /// Returns the draft's name for a released name, and the reverse.
    #[doc(hidden)]
    pub fn other_name(name: &str) -> Option<&'static str> {
        let (draft, released) = NAMES.into_iter().find(|(draft, released)| *draft == name || *released == name)?;
        Some(if draft == name { released } else { draft })
    }
}
