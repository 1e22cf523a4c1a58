//! Consumer groups (KIP-848; Kafka's `ConsumerGroup` and the consumer group code in `GroupMetadataManager`).
//!
//! [`group`] defines the hard state, [`replay`] applies records to it, and [`heartbeat`] handles
//! `ConsumerGroupHeartbeat`. Assignment and reconciliation are pure functions that do not access the group.
//!
//! A member is fenced in these places:
//!
//! - `members::epochs::accept_or_fence` rejects a request with an invalid member epoch.
//! - `members::static_members::check_not_fenced` rejects a static member that has been replaced.
//! - `reconcile::reconcile` rejects a member whose stored state is unknown to this version.
//! - `timers::fence_on_timeout` removes a member whose session or rebalance timeout has expired.

pub mod assignor;
pub(super) mod classic_members;
pub(super) mod describe;
pub mod explain;
mod group;
pub(super) mod heartbeat;
pub(super) mod history;
mod invariants;
mod leave;
mod member;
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
pub(super) mod timers;

#[cfg(any(test, feature = "test-support"))]
mod test_support;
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
