//! Streams groups (KIP-1071). Kafka's counterparts are `StreamsGroup` and the streams half of `GroupMetadataManager`.
//!
//! [`heartbeat`] handles heartbeats, [`group`] defines a group's hard state, and [`replay`] applies records to that
//! state. Topology configuration (`configure`), task assignment (`assignor`) and reconciliation (`reconcile`) are pure
//! functions that do not depend on the group.
//!
//! `leave::fence_member` removes a member that leaves or whose session or rebalance timeout expires (see `timers`).
//! `heartbeat::lookup` rejects a heartbeat that has a fenced member epoch or instance id.

pub(crate) mod assignor;
pub(crate) mod config;
pub(crate) mod configure;
pub(super) mod describe;
pub(super) mod draft;
pub(crate) mod explain;
mod group;
mod group_epoch;
mod hash;
pub(super) mod heartbeat;
pub(super) mod held_joins;
pub(crate) mod history;
pub(super) mod internal_topics;
mod invariants;
mod lags;
mod leave;
mod member;
pub(crate) mod moves;
pub(super) mod offload;
mod offset_rules;
mod ownership;
mod reconcile;
pub(crate) mod records;
pub(super) mod replay;
mod soft;
mod source_regex;
mod state;
pub(crate) mod stats;
pub(crate) mod status;
mod target;
pub(crate) mod tasks;
pub(super) mod timers;
mod topology;
pub(super) mod topology_description;
mod topology_update;
mod wire;

#[cfg(test)]
pub(crate) mod tests;

pub(crate) use group::StreamsGroup;
pub(crate) use soft::SoftGroup;
pub(super) use soft::account_task_offsets;
pub(crate) use state::StreamsGroupState;
pub(crate) use target::AssignorInput;
pub(crate) use topology::topic_offsets::TopicOffsets;
pub(crate) use topology::{all_topic_names, required_topics};
