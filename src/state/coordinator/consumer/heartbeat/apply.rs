//! Updates the soft state after a heartbeat: the member's timers, and the metadata version that the group was last
//! checked against.

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::GroupId;

use super::plan::HeartbeatPlan;
use crate::coordinator::Soft;
use crate::coordinator::consumer::reconcile::MemberState;
use crate::coordinator::consumer::records::ClassicMemberMetadata;
use crate::coordinator::consumer::soft::SoftGroup;
use crate::coordinator::members::presence::{self, ClassicKind, ClassicRequest, Heartbeat};
use crate::coordinator::members::timers;
use crate::{Connection, Env};

pub(super) fn update_soft_state(soft: &mut Soft, env: &Env, group_id: &GroupId, plan: &HeartbeatPlan<'_>) {
    if plan.is_new_group || !soft.consumers.contains_key(group_id) {
        soft.consumers.insert(group_id.clone(), SoftGroup::default());
    }
    let group = soft.consumers.get_mut(group_id).expect("the group's soft state exists or has just been added");
    group.topics_version = Some(env.image.topics_version);
    group.has_new_drains = std::mem::replace(&mut group.drains_hash, plan.drains_hash) != plan.drains_hash;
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
    let is_new = !plan.group.members.contains_key(member_id);
    let (is_static, has_work) = (plan.metadata().instance_id.is_some(), plan.current().has_work());
    if let Some(ClassicMemberMetadata { session_timeout_ms, .. }) = plan.metadata().classic_member_metadata {
        let kind = if is_new { ClassicKind::ExpectedJoin } else { ClassicKind::Rebalance };
        let request = ClassicRequest { group_id, member_id, connection, kind, session_timeout_ms, is_static, has_work };
        soft.presence.on_classic_request(&mut soft.timers, env, request);
        return timers::renew_classic_session(soft, env, group_id, member_id, session_timeout_ms);
    }
    let (timing, is_waiting) = (config.consumer_timing(), plan.is_waiting());
    let heartbeat = Heartbeat { group_id, member_id, connection, timing, is_new, is_static, has_work, is_waiting };
    presence::renew(soft, env, heartbeat)
}
