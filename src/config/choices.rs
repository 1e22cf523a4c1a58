//! Typed views of enumerated settings.

use super::{Config, GroupConfig};

/// The directions in which a group with members may migrate between the classic protocol and KIP-848.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MigrationPolicy {
    Disabled,
    Upgrade,
    Downgrade,
    Bidirectional,
}

impl Config {
    pub(crate) fn migration_policy(&self) -> MigrationPolicy {
        match self.group_consumer_migration_policy.to_ascii_lowercase().as_str() {
            "upgrade" => MigrationPolicy::Upgrade,
            "downgrade" => MigrationPolicy::Downgrade,
            "bidirectional" => MigrationPolicy::Bidirectional,
            _ => MigrationPolicy::Disabled,
        }
    }
}

impl GroupConfig {
    pub(crate) fn shares_only_committed(&self) -> bool {
        self.share_isolation_level == "read_committed"
    }
}
