//! The two timers of a member: the session timeout for heartbeats and the rebalance timeout for revocations. Timers are
//! soft state and restart in full after a load.

use streamkeeper_base::types::{GroupId, MemberId, TimestampMs};

use super::config::group_config;
use super::{BaseGroup, EpochGroup, leave};
use crate::coordinator::{Coordinator, Soft, TimerKey};
use crate::{Decision, Env, Timers};

/// A member is reported as overdue after this many heartbeat intervals without a heartbeat.
const MISSED_HEARTBEATS: i64 = 2;
/// The assumed number of heartbeats per session timeout for a classic client. Such clients choose their own heartbeat
/// interval, and Kafka recommends at most a third of the session timeout.
pub(in crate::coordinator) const CLASSIC_HEARTBEATS_PER_SESSION: i32 = 3;

/// Returns the time of the member's last heartbeat if the member is overdue. Its session expires at `fenced_at`.
pub(in crate::coordinator) fn last_heartbeat_if_overdue(
    now: TimestampMs,
    fenced_at: TimestampMs,
    session_timeout_ms: i32,
    heartbeat_interval_ms: i32,
) -> Option<TimestampMs> {
    let last_heartbeat_at = fenced_at.plus_ms(-i64::from(session_timeout_ms));
    let grace_ms = i64::from(heartbeat_interval_ms).saturating_mul(MISSED_HEARTBEATS);
    let is_overdue = now > last_heartbeat_at.plus_ms(grace_ms);
    is_overdue.then_some(last_heartbeat_at)
}

/// If a member of a consumer, share or streams group is overdue, returns when its session was last renewed and when it
/// expires.
pub(in crate::coordinator) fn missed_heartbeats(
    timers: &Timers<TimerKey>,
    key: &TimerKey,
    now: TimestampMs,
) -> Option<(TimestampMs, TimestampMs)> {
    let (fenced_at, timing) = timers.session(key)?;
    let renewed_at = last_heartbeat_if_overdue(now, fenced_at, timing.timeout_ms, timing.heartbeat_interval_ms)?;
    Some((renewed_at, fenced_at))
}

/// Counts the overdue members of a consumer, share or streams group.
pub(in crate::coordinator) fn overdue_count<'a>(
    timers: &Timers<TimerKey>,
    group_id: &GroupId,
    members: impl Iterator<Item = &'a MemberId>,
    now: TimestampMs,
) -> usize {
    members.filter_map(|member_id| missed_heartbeats(timers, &session(group_id, member_id), now)).count()
}

/// The key of a member's session timer.
pub(in crate::coordinator) fn session(group_id: &GroupId, member_id: &MemberId) -> TimerKey {
    TimerKey::Session(group_id.clone(), member_id.clone())
}

/// The key of a member's rebalance timer.
pub(in crate::coordinator) fn rebalance(group_id: &GroupId, member_id: &MemberId) -> TimerKey {
    TimerKey::Rebalance(group_id.clone(), member_id.clone())
}

/// Sets a timer to fire `timeout_ms` after `now`.
pub(in crate::coordinator) fn arm(timers: &mut Timers<TimerKey>, key: TimerKey, now: TimestampMs, timeout_ms: i32) {
    timers.set(key, now.plus_ms(i64::from(timeout_ms)));
}

/// Cancels both timers of a member that is no longer in its group, and forgets its connections.
pub(in crate::coordinator) fn end_session(soft: &mut Soft, group_id: &GroupId, member_id: &MemberId) {
    soft.timers.cancel(&session(group_id, member_id));
    soft.timers.cancel(&rebalance(group_id, member_id));
    soft.presence.forget(group_id, member_id);
}

/// Renews the session of a classic member of a consumer group, and returns its assumed heartbeat interval.
pub(in crate::coordinator) fn renew_classic_session(
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    member_id: &MemberId,
    timeout_ms: i32,
) -> i32 {
    let interval_ms = timeout_ms / CLASSIC_HEARTBEATS_PER_SESSION;
    soft.timers.set_session(session(group_id, member_id), env.now, timeout_ms, interval_ms);
    interval_ms
}

/// Arms the timers of a group that was just loaded.
pub(in crate::coordinator) fn arm_all<G: EpochGroup>(
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    group: &BaseGroup<G>,
) {
    let timing = G::timing(&group_config(env, group_id));
    for (member_id, metadata) in &group.members {
        let member = G::info(metadata);
        if let Some(timeout_ms) = member.classic_session_timeout_ms {
            renew_classic_session(soft, env, group_id, member_id, timeout_ms);
        } else {
            let key = session(group_id, member_id);
            soft.timers.set_session(key, env.now, timing.session_timeout.ms, timing.heartbeat_interval.ms);
        }
        if group.is_revoking(member_id) {
            arm(&mut soft.timers, rebalance(group_id, member_id), env.now, member.rebalance_timeout_ms);
        }
    }
}

/// Fences a member whose session or rebalance timeout has expired. Does nothing if the member sent a heartbeat or
/// completed its revocation between the expiry and this call.
pub(in crate::coordinator) fn fence_on_timeout<G: EpochGroup>(
    soft: &mut Soft,
    env: &Env,
    group: &G,
    key: &TimerKey,
) -> Decision<Coordinator> {
    let (TimerKey::Session(group_id, member_id) | TimerKey::Rebalance(group_id, member_id)) = key else {
        unreachable!("{key:?} is not a timeout of a member");
    };
    let was_rearmed = soft.timers.deadline(key).is_some();
    let applies = matches!(key, TimerKey::Session(..)) || group.rebalance_timeout_applies(soft, group_id, member_id);
    if was_rearmed || !applies || !group.has_member(member_id) {
        return Decision::empty();
    }
    Decision { records: leave::fence_member(group, soft, env, group_id, member_id), ..Decision::empty() }
}
