//! Updates the soft state after a heartbeat: the member's timers, and the metadata version that the group was last
//! checked against.

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::GroupId;

use super::plan::HeartbeatPlan;
use crate::Env;
use crate::coordinator::Soft;
use crate::coordinator::consumer::member::session_timing_ms;
use crate::coordinator::consumer::reconcile::MemberState;
use crate::coordinator::consumer::soft::SoftGroup;
use crate::coordinator::members::timers;

pub(super) fn update_soft_state(
    soft: &mut Soft,
    env: &Env,
    config: &GroupConfig,
    group_id: &GroupId,
    plan: &HeartbeatPlan<'_>,
) {
    if plan.is_new_group || !soft.consumers.contains_key(group_id) {
        soft.consumers.insert(group_id.clone(), SoftGroup::default());
    }
    let group = soft.consumers.get_mut(group_id).expect("the group's soft state exists or has just been added");
    group.topics_version = Some(env.image.topics_version);
    if let Some(resolved) = &plan.resolved_regex {
        if let Some(versions) = resolved.versions {
            group.regex_versions.insert(resolved.pattern.clone(), versions);
        } else {
            soft.slow_regexes.request(env, &resolved.pattern);
        }
    }
    if let Some(task) = &plan.offloaded {
        group.offload.begin(&task.assignor, task.epoch);
    }
    if let Some(pattern) = &plan.unused_regex {
        group.regex_versions.remove(pattern);
    }

    let member_id = &plan.member.member_id;
    if let Some(replaced) = plan.member.replaces {
        timers::cancel_member(&mut soft.timers, group_id, replaced);
    }
    if let Some(next) = &plan.next_current {
        let rebalance = timers::rebalance(group_id, member_id);
        if MemberState::from_byte(next.state) == MemberState::UnrevokedPartitions {
            timers::arm(&mut soft.timers, rebalance, env.now, plan.metadata().rebalance_timeout_ms);
        } else {
            soft.timers.cancel(&rebalance);
        }
    }
    let session = timers::session(group_id, member_id);
    let (timeout_ms, interval_ms) = session_timing_ms(plan.metadata(), config);
    soft.timers.set_session(session, env.now, timeout_ms, interval_ms);
}
