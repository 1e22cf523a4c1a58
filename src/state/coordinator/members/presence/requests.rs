//! What a member's request shows: its link, its grace, and that it is a witness.

use std::collections::btree_map::Entry;

use streamkeeper_base::config::Timing;
use streamkeeper_base::types::{GroupId, MemberId, TimestampMs};

use super::{Link, Presence, SESSION_TIMEOUT_MS};
use crate::coordinator::members::{pace, timers};
use crate::coordinator::{Soft, TimerKey};
use crate::{Connection, Env, Timers};

/// The time beyond its heartbeat interval in which a live client reconnects.
const RECONNECT_MS: i64 = 2_500;
/// The same for a classic client, most of which reconnect only for their next heartbeat.
const CLASSIC_RECONNECT_MS: i64 = 1_500;
/// The default heartbeat interval of classic clients. They do not tell theirs.
const CLASSIC_INTERVAL_MS: i64 = 3_000;
/// A distant client needs up to this many of its shortest intervals to reconnect. It opens one connection to find the
/// coordinator and then another, each with handshakes for TCP and TLS that the broker cannot time.
const RECONNECT_INTERVALS: i32 = 4;
/// How long a waiting member gets the shorter heartbeat interval.
const WAIT_MS_MAX: i64 = 10_000;
/// How long a member gets the nominal interval after its client has given up on a heartbeat that the broker delayed.
/// librdkafka does so after one interval, and the commits on that connection fail with it.
const TIMED_OUT_MS: i64 = 5 * 60_000;

/// An accepted heartbeat of a consumer, share or streams group's own protocol.
#[derive(Clone, Copy)]
#[allow(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(in crate::coordinator) struct Heartbeat<'a> {
    pub(in crate::coordinator) group_id: &'a GroupId,
    pub(in crate::coordinator) member_id: &'a MemberId,
    pub(in crate::coordinator) connection: Option<Connection>,
    pub(in crate::coordinator) timing: Timing,
    /// Whether the member id is new to the group.
    pub(in crate::coordinator) is_new: bool,
    pub(in crate::coordinator) is_static: bool,
    /// Whether the member has partitions or active tasks.
    pub(in crate::coordinator) has_work: bool,
    /// Whether the member waits for an assignment, or for another member to release something.
    pub(in crate::coordinator) is_waiting: bool,
}

/// An accepted request from a consumer with the classic protocol.
#[derive(Clone, Copy)]
pub(in crate::coordinator) struct ClassicRequest<'a> {
    pub(in crate::coordinator) group_id: &'a GroupId,
    pub(in crate::coordinator) member_id: &'a MemberId,
    pub(in crate::coordinator) connection: Option<Connection>,
    pub(in crate::coordinator) kind: ClassicKind,
    pub(in crate::coordinator) session_timeout_ms: i32,
    pub(in crate::coordinator) is_static: bool,
    /// Whether the member has partitions.
    pub(in crate::coordinator) has_work: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::coordinator) enum ClassicKind {
    /// The join of a new member, or of one that was told to join. kafka-go opens a new connection for it.
    ExpectedJoin,
    /// Any other `JoinGroup`, or a `SyncGroup`.
    Rebalance,
    Heartbeat,
    Commit,
}

/// The timing of a classic member's requests.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClassicPace {
    /// When the last heartbeat arrived, unless a rebalance or a disconnect has followed.
    heartbeat_at: Option<TimestampMs>,
    /// The last time between two heartbeats. Some clients send none while the application handles a record.
    interval_ms: i64,
    /// Until when the member is a witness without a further request.
    pub(super) witness_until: TimestampMs,
}

/// Renews the member's session, and ends those of the suspects that it is a witness for. Returns the heartbeat interval
/// to tell the member.
pub(in crate::coordinator) fn renew(soft: &mut Soft, env: &Env, heartbeat: Heartbeat<'_>) -> i32 {
    let Heartbeat { group_id, member_id, mut timing, .. } = heartbeat;
    let presence = &mut soft.presence;
    let key = (group_id.clone(), member_id.clone());
    let known_count = presence.members.len();
    let entry = presence.members.entry(key.clone());
    let member_count = known_count + usize::from(matches!(entry, Entry::Vacant(_)));
    let member = entry.or_default();
    let has_timed_out = member.timed_out_at.is_some_and(|at| env.now < at.plus_ms(TIMED_OUT_MS));
    let previous = member.link;
    let is_on = |connection: Connection| matches!(previous, Link::Open { id, .. } if id == connection.id);
    if let Some(connection @ Connection { setup_ms, .. }) = heartbeat.connection {
        // A slow broker also delays the setup of the next connection, which must not make the member distant.
        member.setup_ms = if is_on(connection) || has_timed_out { member.setup_ms.min(setup_ms) } else { setup_ms };
    }
    let shortest_ms = pace::shortest_interval_ms(timing.session_timeout.ms, member.setup_ms);
    let floor_ms = if timing.heartbeat_interval.is_set { 0 } else { shortest_ms };
    timing.heartbeat_interval.is_set |= has_timed_out;
    let settled_ms = pace::heartbeat_interval_ms(timing, member_count, false);
    let session = timers::session(group_id, member_id);
    soft.timers.set_session(session, env.now, timing.session_timeout.ms, timing.heartbeat_interval.ms.max(floor_ms));

    let removes_early = !timing.session_timeout.is_set;
    let grace_ms = i64::from(settled_ms.max(shortest_ms.saturating_mul(RECONNECT_INTERVALS))) + RECONNECT_MS;
    member.grace_ms = (removes_early && !heartbeat.is_static).then_some(grace_ms);
    member.has_work = heartbeat.has_work;
    member.classic = None;
    member.waiting_since = heartbeat.is_waiting.then(|| member.waiting_since.unwrap_or(env.now));
    let is_waiting = member.waiting_since.is_some_and(|since| env.now < since.plus_ms(WAIT_MS_MAX));

    let link = match heartbeat.connection {
        // The release of a held join has no connection, and is no witness.
        None => Link::Unknown,
        Some(connection) if is_on(connection) => previous,
        Some(connection) => {
            let since = presence.moment(env.now);
            presence.connect(&key, connection.id, since, heartbeat.is_new)
        }
    };
    let next_removal = if removes_early { presence.testify(&mut soft.timers, env, group_id, link) } else { None };
    // The member is about to get the suspect's work.
    let awaits_removal = next_removal.is_some_and(|at| at <= env.now.plus_ms(i64::from(settled_ms)));
    pace::heartbeat_interval_ms(timing, member_count, is_waiting || awaits_removal).max(floor_ms)
}

impl Presence {
    /// Like [`renew`], but the caller renews the session.
    pub(in crate::coordinator) fn on_classic_request(
        &mut self,
        timers: &mut Timers<TimerKey>,
        env: &Env,
        request: ClassicRequest<'_>,
    ) {
        let ClassicRequest { group_id, member_id, connection: Some(connection), kind, .. } = request else { return };
        let key = (group_id.clone(), member_id.clone());
        let member = self.members.entry(key.clone()).or_default();
        let previous = member.link;
        let timing = member.classic.get_or_insert_default();
        let heartbeat_at = timing.heartbeat_at.take().filter(|_| matches!(previous, Link::Open { .. }));
        timing.witness_until = env.now.plus_ms(CLASSIC_INTERVAL_MS + CLASSIC_RECONNECT_MS);
        match kind {
            ClassicKind::ExpectedJoin | ClassicKind::Rebalance => {
                // The member sends nothing while its request is parked.
                timing.witness_until = TimestampMs(i64::MAX);
                // Only these requests show the distance. A client may wait before it sends a heartbeat.
                member.setup_ms = connection.setup_ms;
            }
            ClassicKind::Heartbeat => {
                timing.interval_ms = heartbeat_at.map_or(timing.interval_ms, |at| env.now.0 - at.0);
                timing.heartbeat_at = Some(env.now);
            }
            ClassicKind::Commit => timing.heartbeat_at = heartbeat_at,
        }
        let distance_ms = pace::shortest_interval_ms(request.session_timeout_ms, member.setup_ms);
        let reconnect_ms = i64::from(distance_ms) * i64::from(RECONNECT_INTERVALS);
        let grace_ms = timing.interval_ms.max(CLASSIC_INTERVAL_MS).max(reconnect_ms) + CLASSIC_RECONNECT_MS;
        member.grace_ms = (request.session_timeout_ms <= SESSION_TIMEOUT_MS && !request.is_static).then_some(grace_ms);
        member.has_work = request.has_work;

        let link = match previous {
            Link::Open { id, .. } if id == connection.id => previous,
            Link::Open { since, has_joined, .. } => self.connect(&key, connection.id, since, has_joined),
            _ => {
                let since = self.moment(env.now);
                self.connect(&key, connection.id, since, kind == ClassicKind::ExpectedJoin)
            }
        };
        self.testify(timers, env, group_id, link);
    }

    /// Whether the member's client has closed only its link while a heartbeat was pending.
    pub(in crate::coordinator) fn has_timed_out(&self, group_id: &GroupId, member_id: &MemberId) -> bool {
        self.members.get(&(group_id.clone(), member_id.clone())).is_some_and(|member| member.timed_out_at.is_some())
    }
}
