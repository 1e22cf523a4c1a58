//! The member epochs with a special meaning in the heartbeats of consumer, share and streams groups.

/// The epoch that a member sends to join.
pub(crate) const JOIN_EPOCH: i32 = 0;
/// The epoch that a member sends to leave permanently.
pub(crate) const LEAVE_EPOCH: i32 = -1;
/// The epoch that a static member sends to leave temporarily. It keeps its assignment.
pub(crate) const LEAVE_STATIC_EPOCH: i32 = -2;
