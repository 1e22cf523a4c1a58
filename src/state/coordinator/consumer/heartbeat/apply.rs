//! Updates the soft state after a heartbeat: the member's timers, and the metadata version that the group was last
//! checked against.

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::GroupId;

use super::plan::HeartbeatPlan;
use crate::coordinator::Soft;
use crate::coordinator::consumer::reconcile::MemberState;
use crate::coordinator::consumer::soft::SoftGroup;
use crate::coordinator::members::presence::{self, Heartbeat};
use crate::coordinator::members::timers;
use crate::{Connection, Env};

pub(super) fn update_soft_state(soft: &mut Soft, env: &Env, group_id: &GroupId, plan: &HeartbeatPlan<'_>) {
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
        timers::end_session(soft, group_id, replaced);
    }
    if let Some(next) = &plan.next_current {
        let rebalance = timers::rebalance(group_id, member_id);
        if MemberState::from_byte(next.state) == MemberState::UnrevokedPartitions {
            timers::arm(&mut soft.timers, rebalance, env.now, plan.metadata().rebalance_timeout_ms);
        } else {
            soft.timers.cancel(&rebalance);
        }
    }
}

/// Renews the member's session, and returns its heartbeat interval.
pub(super) fn renew_session(
    soft: &mut Soft,
    env: &Env,
    config: &GroupConfig,
    group_id: &GroupId,
    plan: &HeartbeatPlan<'_>,
    connection: Option<Connection>,
) -> i32 {
    let member_id = &plan.member.member_id;
    // A classic client chooses its own interval, and may close its connection at every rebalance.
    if let Some(classic) = &plan.metadata().classic_member_metadata {
        soft.presence.forget(group_id, member_id);
        return timers::renew_classic_session(soft, env, group_id, member_id, classic.session_timeout_ms);
    }
    let current = plan.current();
    let heartbeat = Heartbeat {
        group_id,
        member_id,
        connection,
        timing: config.consumer_timing(),
        is_new: !plan.group.members.contains_key(member_id),
        is_static: plan.metadata().instance_id.is_some(),
        has_work: !current.assigned_partitions.is_empty() || !current.partitions_pending_revocation.is_empty(),
        is_waiting: plan.is_waiting(),
    };
    presence::renew(soft, env, heartbeat)
}
