//! The classic group protocol (`JoinGroup`, `SyncGroup`, `Heartbeat`, `LeaveGroup`), in which one member, the leader,
//! computes the assignment.
//!
//! The hard state ([`ClassicGroup`]) is a snapshot of the group from the last time it became stable or empty. A
//! rebalance in progress is soft state, kept in [`live`]. `JoinGroup` and `SyncGroup` requests are parked there until
//! the join phase or the sync phase completes.

pub(crate) mod describe;
pub(crate) mod explain;
mod group;
pub(crate) mod groups;
pub(crate) mod heartbeat;
mod held_responses;
mod holds;
mod invariants;
pub(crate) mod join;
pub(crate) mod leave;
mod live;
pub(crate) mod offset_rules;
mod rebalance;
pub mod records;
pub(super) mod responses;
mod subscription;
pub(crate) mod sync;
#[cfg(any(test, feature = "test-support"))]
mod test_support;
#[cfg(test)]
mod tests;
pub(crate) mod timers;
mod update;

pub(crate) use group::ClassicGroup;
pub use group::ClassicGroupState;
pub(crate) use groups::LiveGroups;
pub(crate) use live::LiveGroup;
