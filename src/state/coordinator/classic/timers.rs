//! Handles the timers of classic groups. An expiry is ignored if the timer was re-armed between firing and being
//! processed.

use super::update::GroupUpdate;
use super::{groups, rebalance};
use crate::state::coordinator::{Coordinator, Soft, TimerKey};
use crate::state::{Decision, Env};
use crate::types::{GroupId, MemberId};

/// Handles the session timeout of a member or a pending member.
pub(in crate::state::coordinator) fn session_expired(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    group_id: &GroupId,
    member_id: &MemberId,
) -> Decision<Coordinator> {
    let key = TimerKey::Session(group_id.clone(), member_id.clone());
    handle_expiry(coordinator, soft, env, group_id, &key, |update| update.on_session_timeout(member_id))
}

/// Handles the timeout of the join phase.
pub(in crate::state::coordinator) fn join_expired(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    group_id: &GroupId,
) -> Decision<Coordinator> {
    let key = TimerKey::ClassicJoin(group_id.clone());
    handle_expiry(coordinator, soft, env, group_id, &key, rebalance::on_join_timeout)
}

/// Handles the timeout of the sync phase.
pub(in crate::state::coordinator) fn sync_expired(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    group_id: &GroupId,
) -> Decision<Coordinator> {
    let key = TimerKey::ClassicSync(group_id.clone());
    handle_expiry(coordinator, soft, env, group_id, &key, rebalance::on_sync_timeout)
}

/// Runs `on_expiry` on the group, unless the group is no longer live or the timer has been re-armed.
fn handle_expiry(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    group_id: &GroupId,
    key: &TimerKey,
    on_expiry: impl FnOnce(&mut GroupUpdate<'_>),
) -> Decision<Coordinator> {
    if soft.classic.get(group_id).is_none() || soft.timers.deadline(key).is_some() {
        return Decision::empty();
    }
    groups::decide(coordinator, soft, env, group_id, on_expiry)
}
