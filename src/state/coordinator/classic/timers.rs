//! Handles the timers of classic groups. An expiry is ignored if the timer was re-armed between firing and being
//! processed.

use streamkeeper_base::types::GroupId;

use super::{groups, rebalance};
use crate::coordinator::{Coordinator, Soft, TimerKey};
use crate::{Decision, Env};

/// Handles the timeout of a session, a hold, the join phase or the sync phase, unless the group is no longer live.
pub(in crate::coordinator) fn expired(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    group_id: &GroupId,
    key: &TimerKey,
) -> Decision<Coordinator> {
    // A connection ends a hold before its timer does.
    let was_rearmed = soft.timers.deadline(key).is_some() && !matches!(key, TimerKey::ClassicHold(..));
    if soft.classic.get(group_id).is_none() || was_rearmed {
        return Decision::empty();
    }
    groups::decide(coordinator, soft, env, group_id, &|update| match key {
        TimerKey::Session(_, member_id) => update.on_session_timeout(member_id),
        TimerKey::ClassicHold(_, member_id) => update.release(member_id),
        TimerKey::ClassicJoin(_) => rebalance::on_join_timeout(update),
        TimerKey::ClassicSync(_) => rebalance::on_sync_timeout(update),
        _ => {}
    })
}
