//! Handles the timers of classic groups. An expiry is ignored if the timer was re-armed between firing and being
//! processed.

use streamkeeper_base::types::GroupId;

use super::{groups, rebalance};
use crate::coordinator::{Coordinator, Soft, TimerKey};
use crate::{Decision, Env};

/// Handles the timeout of a session, the join phase or the sync phase, unless the group is no longer live.
pub(in crate::coordinator) fn expired(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    group_id: &GroupId,
    key: &TimerKey,
) -> Decision<Coordinator> {
    if soft.classic.get(group_id).is_none() || soft.timers.deadline(key).is_some() {
        return Decision::empty();
    }
    groups::decide(coordinator, soft, env, group_id, &|update| match key {
        TimerKey::Session(_, member_id) => update.on_session_timeout(member_id),
        TimerKey::ClassicJoin(_) => rebalance::on_join_timeout(update),
        TimerKey::ClassicSync(_) => rebalance::on_sync_timeout(update),
        _ => {}
    })
}
