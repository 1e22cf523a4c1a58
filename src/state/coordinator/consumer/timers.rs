//! The session and rebalance timeouts of consumer group members. Timers are soft state and restart in full after a
//! load.

use streamkeeper_base::types::GroupId;

use super::member::session_timing_ms;
use super::{ConsumerGroup, leave};
use crate::coordinator::members::config::group_config;
use crate::coordinator::members::timers::{arm, end_session, rebalance, session};
use crate::coordinator::{Coordinator, Soft, TimerKey};
use crate::{Decision, Env};

/// Arms the timers of a group that was just loaded.
pub(in crate::coordinator) fn arm_all(soft: &mut Soft, env: &Env, group_id: &GroupId, group: &ConsumerGroup) {
    let config = group_config(env, group_id);
    for (member_id, metadata) in &group.members {
        let (timeout_ms, interval_ms) = session_timing_ms(metadata, &config);
        soft.timers.set_session(session(group_id, member_id), env.now, timeout_ms, interval_ms);
        if group.is_revoking(member_id) {
            arm(&mut soft.timers, rebalance(group_id, member_id), env.now, metadata.rebalance_timeout_ms);
        }
    }
}

/// Cancels the timers and drops the soft state of a group that has been converted to another type.
pub(in crate::coordinator) fn clear_group(soft: &mut Soft, group_id: &GroupId, group: &ConsumerGroup) {
    for member_id in group.members.keys() {
        end_session(soft, group_id, member_id);
    }
    soft.consumers.remove(group_id);
}

/// Fences a member whose session or rebalance timeout has expired. Does nothing if the member sent a heartbeat or
/// completed its revocation between the expiry and this call.
pub(in crate::coordinator) fn fence_on_timeout(
    soft: &mut Soft,
    env: &Env,
    group: &ConsumerGroup,
    key: &TimerKey,
) -> Decision<Coordinator> {
    let (group_id, member_id) = match key {
        TimerKey::Session(group_id, member_id) => (group_id, member_id),
        TimerKey::Rebalance(group_id, member_id)
            if group.is_revoking(member_id) || group.is_classic_member(member_id) =>
        {
            (group_id, member_id)
        }
        _ => return Decision::empty(),
    };
    let was_rearmed = soft.timers.deadline(key).is_some();
    if was_rearmed || !group.members.contains_key(member_id) {
        return Decision::empty();
    }
    Decision { records: leave::fence_member(group, soft, env, group_id, member_id), ..Decision::empty() }
}
