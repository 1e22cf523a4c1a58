//! The member epochs with a special meaning in the heartbeats of consumer, share and streams groups.

/// The epoch that a member sends to join.
pub const JOIN_EPOCH: i32 = 0;
/// The epoch that a member sends to leave permanently.
pub const LEAVE_EPOCH: i32 = -1;
/// The epoch that a static member sends to leave temporarily. It keeps its assignment.
pub const LEAVE_STATIC_EPOCH: i32 = -2;
