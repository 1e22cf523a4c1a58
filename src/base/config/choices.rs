//! The values of the enumerated settings.

use serde::{Deserialize, Serialize};

use super::OffsetReset;
use super::table::{Choice, choices};

choices! {
    /// A value of `durability`: when a write is acknowledged.
    pub enum Durability {
        /// After an fsync.
        Synced = "synced",
        /// Once it is written to the operating system.
        Relaxed = "relaxed",
    }

    /// An element of `cleanup.policy`.
    pub enum CleanupPolicy {
        /// Keeps the latest record of each key.
        Compact = "compact",
        /// Deletes old segments by age and size.
        Delete = "delete",
    }

    /// A value of `compression.type`: the codec of stored batches.
    pub enum CompressionType {
        /// No compression.
        Uncompressed = "uncompressed",
        /// Zstandard.
        Zstd = "zstd",
        /// lz4.
        Lz4 = "lz4",
        /// snappy.
        Snappy = "snappy",
        /// gzip.
        Gzip = "gzip",
        /// Each batch keeps the codec that its producer chose.
        Producer = "producer",
    }

    /// A value of `message.timestamp.type`: the source of a record's timestamp.
    pub enum MessageTimestampType {
        /// The producer.
        CreateTime = "CreateTime",
        /// The broker, when it appends the record.
        LogAppendTime = "LogAppendTime",
    }

    /// An element of `group.coordinator.rebalance.protocols`.
    pub enum RebalanceProtocol {
        /// KIP-848.
        Consumer = "consumer",
        /// `JoinGroup` and `SyncGroup`.
        Classic = "classic",
        /// KIP-932.
        Share = "share",
        /// KIP-1071.
        Streams = "streams",
    }

    /// An element of `group.consumer.assignors`.
    pub enum ConsumerAssignor {
        /// Spreads partitions evenly and moves as few as possible.
        Uniform = "uniform",
        /// Gives each member a contiguous range of every topic's partitions.
        Range = "range",
    }

    /// An element of `group.share.assignors`.
    pub enum ShareAssignor {
        /// Kafka's `SimpleAssignor`.
        Simple = "simple",
    }

    /// The directions in which a group with members may migrate between the classic protocol and KIP-848.
    pub enum MigrationPolicy {
        /// Neither direction.
        Disabled = "DISABLED",
        /// Only to the classic protocol.
        Downgrade = "DOWNGRADE",
        /// Only to KIP-848.
        Upgrade = "UPGRADE",
        /// Both directions.
        Bidirectional = "BIDIRECTIONAL",
    }

    /// A value of `share.isolation.level`: the records that a share group receives.
    pub enum IsolationLevel {
        /// All except those of open and aborted transactions.
        ReadCommitted = "read_committed",
        /// All records.
        ReadUncommitted = "read_uncommitted",
    }

    /// When a streams group accepts a topology that differs from the stored one.
    pub enum TopologyUpdates {
        /// Never, as in Kafka.
        Reject = "reject",
        /// While the group has no live members.
        WhenEmpty = "when-empty",
    }

    /// What the schema registry requires of a new schema. It is stored on disk, so the variants must keep their order.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
    pub enum CompatibilityLevel {
        /// Nothing.
        None = "NONE",
        /// It can read what the latest version wrote.
        Backward = "BACKWARD",
        /// It can read what any earlier version wrote.
        BackwardTransitive = "BACKWARD_TRANSITIVE",
        /// The latest version can read what it writes.
        Forward = "FORWARD",
        /// Every earlier version can read what it writes.
        ForwardTransitive = "FORWARD_TRANSITIVE",
        /// Both `Backward` and `Forward`.
        Full = "FULL",
        /// Both `BackwardTransitive` and `ForwardTransitive`.
        FullTransitive = "FULL_TRANSITIVE",
    }
}

impl Choice for OffsetReset {
    fn parse(text: &str) -> Option<Self> {
        Self::parse(text)
    }
}

impl CompatibilityLevel {
    /// Whether a new schema must be able to read data that earlier versions wrote.
    #[doc(hidden)]
    pub fn is_backward(self) -> bool {
        matches!(self, Self::Backward | Self::BackwardTransitive | Self::Full | Self::FullTransitive)
    }

    /// Whether earlier versions must be able to read data that a new schema writes.
    #[doc(hidden)]
    pub fn is_forward(self) -> bool {
        matches!(self, Self::Forward | Self::ForwardTransitive | Self::Full | Self::FullTransitive)
    }

    /// Whether the check covers all versions instead of only the latest.
    #[doc(hidden)]
    pub fn is_transitive(self) -> bool {
        matches!(self, Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    #[test]
    fn setting_that_ignores_case_reports_the_spelling_that_was_set() {
        let key = "group.consumer.migration.policy";
        let mut config = Config::default();
        assert_eq!(config.text(key).flatten().unwrap(), "bidirectional");
        config.set(key, " Upgrade ").unwrap().unwrap();
        assert_eq!(config.group_consumer_migration_policy.value(), MigrationPolicy::Upgrade);
        assert_eq!(config.text(key).flatten().unwrap(), "Upgrade");
    }

    #[test]
    fn setting_with_exact_names_rejects_another_case() {
        let mut config = Config::default();
        assert!(config.set("durability", "Relaxed").unwrap().is_err());
        assert_eq!(config.durability, Durability::Synced);
    }
}
