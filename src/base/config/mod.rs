//! Broker, topic and group settings, under Kafka's names.
//!
//! Each of the three kinds has a table with one row per key: name, type, default, bounds, whether it is dynamic,
//! and a description. Parsing, `DescribeConfigs`, `AlterConfigs`, `IncrementalAlterConfigs` and `--help` all use these
//! rows, and no key is defined anywhere else. `known.rs` lists the Kafka keys that are accepted but have no effect on a
//! single node. `choices.rs` has the enums of the enumerated settings.

mod assignors;
mod authorizer;
mod bounds;
mod broker;
mod check;
mod choices;
mod dev;
mod group;
mod hints;
mod ignored;
mod ip_limits;
mod key;
mod known;
mod listeners;
mod names;
mod new_topic;
mod new_user;
mod properties;
mod response_limit;
mod retention;
mod security;
mod sources;
mod table;
mod text;
mod topic;
mod unsupported;
mod volume;

pub use broker::Config;
pub use choices::{
    CleanupPolicy, CompatibilityLevel, CompressionType, ConsumerAssignor, Durability, IsolationLevel,
    MessageTimestampType, MigrationPolicy, RebalanceProtocol, ShareAssignor, TopologyUpdates,
};
pub use group::{GroupConfig, Period, Timing};
pub use key::{ConfigError, OffsetReset};
pub use listeners::{Address, Listener, parse_address};
pub use new_topic::NewTopic;
pub use properties::{Setting, did_you_mean, nearest, parse_properties, similar};
pub use response_limit::response_entry_bytes_max;
pub use sources::Warning;
pub use table::{ClassName, Spelled};
pub use text::properties_text;
pub use topic::TopicConfig;

// Public only for this project's tests, which generate `docs/settings.md` from the tables.
#[doc(hidden)]
pub use {
    broker::BROKER_KEYS,
    group::GROUP_KEYS,
    key::{Bounds, Key, Kind},
    known::KNOWN_WITHOUT_EFFECT,
    security::SECURITY_KEYS,
    topic::TOPIC_KEYS,
};

pub use assignors::{HIGHLY_AVAILABLE, HIGHLY_AVAILABLE_ALIASES, STICKY};
pub use authorizer::AuthorizerConfig;
pub use dev::{DEV_PLACE, DEV_SETTINGS};
pub use group::RESTORE_UNFINISHED;
pub use ip_limits::parse_ip_overrides;
pub use key::list_elements;
pub use listeners::SecurityProtocol;
pub use names::{broker_key, is_broker_setting, listener_key, unknown_setting};
pub use new_user::parse_user;
pub use properties::{last_setting, parse_value, read_properties};
pub use retention::keeps_more;
pub use security::{IP_OVERRIDES, JAAS_FILE, security_key};
pub use text::{LIST_BYTES_MAX, PROPERTIES_BYTES_MAX, check_decoded, read_bounded, unicode_text};
pub use topic::RETENTION_HOLD;

/// Iterates over stored configs as name-value pairs.
fn pairs(configs: &std::collections::BTreeMap<String, String>) -> impl Iterator<Item = (&str, &str)> {
    configs.iter().map(|(name, value)| (name.as_str(), value.as_str()))
}
