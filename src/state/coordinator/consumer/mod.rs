//! Consumer groups (KIP-848; Kafka's `ConsumerGroup` and the consumer group code in `GroupMetadataManager`).
//!
//! [`group`] defines the hard state, [`replay`] applies records to it, and [`heartbeat`] handles
//! `ConsumerGroupHeartbeat`. Assignment and reconciliation are pure functions that do not access the group.
//!
//! [`super::members`] fences members, with the rules in [`membership`]. In addition, `reconcile::reconcile` rejects a
//! member whose stored state is unknown to this version.

pub mod assignor;
pub(super) mod classic_members;
pub(super) mod describe;
pub mod explain;
mod group;
pub(super) mod heartbeat;
pub(super) mod history;
mod holds;
mod invariants;
mod member;
mod membership;
pub(super) mod offload;
mod offset_rules;
mod reconcile;
pub mod records;
mod replay;
mod slow_regexes;
mod soft;
mod subscription;
mod subscription_regex;
mod target;

#[cfg(test)]
mod tests;

pub(crate) use group::ConsumerGroup;
pub use group::ConsumerGroupState;
pub(crate) use slow_regexes::SlowRegexes;
pub(crate) use soft::SoftGroup;
pub(crate) use target::AssignorInput;

use streamkeeper_base::types::TopicId;

use super::members::partitions::{PartitionEpochs, PartitionSet};

/// Partitions by topic.
pub type Partitions = PartitionSet<TopicId>;
/// Partitions by topic, each with the epoch at which it was assigned.
pub type AssignedPartitions = PartitionEpochs<TopicId>;
