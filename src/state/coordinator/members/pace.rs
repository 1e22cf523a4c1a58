//! How often members send heartbeats, and how soon a group gets a new assignment.
//!
//! A member learns of a change only with its next heartbeat, so the defaults are shortened as far as the load allows.
//! The intervals have few steps, because Java clients log every change. Heartbeats are never held instead: librdkafka
//! reconnects if a response takes longer than the interval. That time includes the setup of a new connection, so a
//! distant member needs a longer interval, or it could never connect again.

use streamkeeper_base::config::Timing;

/// The heartbeat interval of a settled member. A shorter one would make librdkafka reconnect after brief stalls.
const SETTLED_INTERVAL_MS: i32 = 500;
/// That interval holds up to this many members per broker, and doubles each time their number does.
const MEMBERS_PER_STEP: usize = 1_000;
/// A waiting member sends this many heartbeats per settled interval. Java clients send at most one per 100 ms.
const WAITING_HEARTBEATS: i32 = 5;
/// A lengthened interval still leaves this many heartbeats per session timeout.
pub(in crate::coordinator) const HEARTBEATS_PER_SESSION: i32 = 3;
/// The default initial rebalance delay of a group whose members have no state to get back.
pub(in crate::coordinator) const FIRST_START_DELAY_MS: i32 = 200;
/// A group has no assignment interval below this many members.
const LARGE_GROUP_SIZE: usize = 100;

/// The heartbeat interval to tell a member, on a broker with `member_count` members in all groups.
pub(in crate::coordinator) fn heartbeat_interval_ms(timing: Timing, member_count: usize, is_waiting: bool) -> i32 {
    let factor = i32::try_from(member_count.div_ceil(MEMBERS_PER_STEP).next_power_of_two()).unwrap_or(i32::MAX);
    let settled_ms = SETTLED_INTERVAL_MS.saturating_mul(factor).min(timing.heartbeat_interval.ms);
    timing.heartbeat_interval.unless_set(if is_waiting { settled_ms / WAITING_HEARTBEATS } else { settled_ms })
}

/// The shortest interval that a member can work with, if it needs `setup_ms` for a heartbeat on a new connection.
pub(in crate::coordinator) fn shortest_interval_ms(session_timeout_ms: i32, setup_ms: i32) -> i32 {
    setup_ms.saturating_add(setup_ms / 2).min(session_timeout_ms / HEARTBEATS_PER_SESSION)
}

/// The minimum time between two target assignments of a group with `member_count` members.
pub(in crate::coordinator) fn assignment_interval_ms(timing: Timing, member_count: usize) -> i32 {
    let interval = timing.assignment_interval;
    if member_count < LARGE_GROUP_SIZE { interval.unless_set(0) } else { interval.ms }
}
