//! Streams groups (KIP-1071). Kafka's counterparts are `StreamsGroup` and the streams half of `GroupMetadataManager`.
//!
//! [`heartbeat`] handles heartbeats, [`group`] defines a group's hard state, and [`replay`] applies records to that
//! state. Topology configuration (`configure`), task assignment (`assignor`) and reconciliation (`reconcile`) are pure
//! functions that do not depend on the group.
//!
//! [`super::members`] fences members, with the rules in [`membership`].

pub mod assignor;
pub(crate) mod config;
pub(crate) mod configure;
pub(super) mod describe;
pub(super) mod draft;
pub mod explain;
mod group;
mod group_epoch;
mod hash;
pub(super) mod heartbeat;
pub(super) mod held_joins;
pub(crate) mod history;
mod holds;
pub(super) mod internal_topics;
mod invariants;
mod lags;
mod lineage;
mod logs;
mod lookahead;
mod member;
mod membership;
pub mod moves;
pub(super) mod offload;
mod offset_rules;
mod ownership;
mod protection;
mod reconcile;
pub mod records;
pub(super) mod replay;
mod soft;
mod source_regex;
mod state;
pub mod stats;
pub(crate) mod status;
mod target;
pub mod tasks;
pub(super) mod timers;
mod topology;
pub(super) mod topology_description;
mod topology_update;
pub(super) mod trial;
mod wire;

#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
#[cfg(test)]
pub(crate) mod tests;

pub use group::StreamsGroup;
pub use lineage::LostState;
pub use logs::{LocalLogs, Logs};
pub use protection::TopicGuard;
pub(crate) use soft::SoftGroup;
pub(super) use soft::account_task_offsets;
pub use state::StreamsGroupState;
pub(crate) use target::AssignorInput;
pub use topology::all_topic_names;
pub(crate) use topology::required_topics;
pub use topology::topic_offsets::TopicOffsets;
