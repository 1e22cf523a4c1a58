//! The fast path for a heartbeat that changes nothing, which is nearly every heartbeat of a stable group. It only
//! restarts the member's session timeout.
//!
//! The full path decides whether a group is [`Settled`]. The fast path checks the rest: the request and the member. In a
//! checked build, the full path then handles the heartbeat too, and must agree.

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::{GroupId, IS_CHECKED_BUILD, MemberId, TimestampMs};
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::plan::HeartbeatPlan;
use super::{Origin, handle, report, response};
use crate::coordinator::members::presence::{self, Heartbeat};
use crate::coordinator::members::timers;
use crate::coordinator::streams::config::AssignorKind;
use crate::coordinator::streams::reconcile::MemberState;
use crate::coordinator::streams::soft::SoftGroup;
use crate::coordinator::streams::soft::restores::Restores;
use crate::coordinator::streams::soft::settled::Settled;
use crate::coordinator::streams::{StreamsGroup, TopicOffsets, member, topology_description};
use crate::coordinator::{Coordinator, Meters, Soft};
use crate::{Decision, Env, RequestContext};

/// Returns the marker for the fast path if `plan` shows that the group is settled.
pub(super) fn settled(plan: &HeartbeatPlan<'_>, config: GroupConfig, env: &Env) -> Option<Box<Settled>> {
    let group = plan.group;
    let is_unchanged = plan.next_group_metadata.is_none() && plan.next_topology.is_none();
    let is_ready = plan.configured.is_ready() && plan.configured.missing_internal.is_empty();
    let is_assigned = group.epoch() == group.assignment_epoch();
    if !is_unchanged || !is_ready || !is_assigned || group.uses_draft() || !plan.holds.is_empty() {
        return None;
    }
    Some(Box::new(Settled::new(group.epoch(), config, env)))
}

/// Handles a heartbeat if it certainly changes nothing. Otherwise returns `None` and has no effect.
pub(in crate::coordinator) fn try_decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
) -> Option<Decision<Coordinator>> {
    let request = &context.request;
    if !reports_nothing(request) || !soft.held_joins.is_empty() {
        return None;
    }
    let (group_id, stored) = coordinator.groups.get_key_value(&*request.group_id)?;
    let group = stored.kind.as_streams()?;
    let soft_group = soft.streams.get(group_id)?;
    let settled = soft_group.settled.as_deref()?;
    if !settled.holds(group, env) || has_news(soft_group, request) || may_probe(soft_group, settled, env) {
        return None;
    }
    let (member_id, is_static) = unchanged_member(group, soft_group, settled, env, context)?;
    if soft.presence.has_suspects(group_id) || soft.presence.is_disconnected(group_id, member_id) {
        return None;
    }

    let config = &settled.config;
    let mut response =
        response::with_settings(request.member_id.clone(), request.member_epoch, config, context.version);
    response.endpoint_information_epoch = soft_group.endpoint_epoch;
    let heartbeat = Heartbeat {
        group_id,
        member_id,
        connection: context.connection,
        timing: config.streams_timing(),
        is_new: false,
        is_static,
        has_work: !group.target_of(member_id)?.active.is_empty(),
        is_waiting: false,
    };
    response.heartbeat_interval_ms = presence::renew(soft, env, heartbeat);
    let lsn = stored.members_lsn.max(env.image.lsn);
    if IS_CHECKED_BUILD {
        assert_eq!(lsn, coordinator.heartbeat_lsn(env, group_id, request.member_epoch));
        assert_full_path_agrees(coordinator, soft, env, context, group_id, member_id, &response);
    }
    Some(Decision::respond(context, response, lsn))
}

/// Whether the request omits everything that the full path would have to validate or store.
fn reports_nothing(request: &StreamsGroupHeartbeatRequest) -> bool {
    request.topology.is_none()
        && request.active_tasks.is_none()
        && request.standby_tasks.is_none()
        && request.warmup_tasks.is_none()
        && request.task_offsets.is_none()
        && request.task_end_offsets.is_none()
        && request.client_tags.is_none()
        && request.rack_id.is_none()
        && !request.shutdown_application
}

/// Whether the group's soft state has something to send to the member, or needs an update.
fn has_news(soft_group: &SoftGroup, request: &StreamsGroupHeartbeatRequest) -> bool {
    soft_group.shutdown_requested_by.is_some()
        || soft_group.endpoint_has_left
        || soft_group.endpoint_epoch != request.endpoint_information_epoch
        || soft_group.creations.has_failures()
}

/// Whether the assignor is running or may run.
fn may_probe(soft_group: &SoftGroup, settled: &Settled, env: &Env) -> bool {
    let steps = &soft_group.steps;
    steps.has_pending_moves()
        || steps.is_probe_due(settled.assignor == AssignorKind::Stepwise, &settled.config, env.now)
        || soft_group.offload.is_in_flight(settled.epoch)
}

/// Returns the member's id and whether it is static, if the heartbeat changes nothing about the member and its response
/// needs no tasks, status or description request.
fn unchanged_member<'a>(
    group: &'a StreamsGroup,
    soft_group: &SoftGroup,
    settled: &Settled,
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
) -> Option<(&'a MemberId, bool)> {
    let request = &context.request;
    let (member_id, metadata) = group.members.get_key_value(&*request.member_id)?;
    let current = group.current.get(member_id)?;
    let is_reconciled = MemberState::from_byte(current.state) == MemberState::Stable;
    if !is_reconciled || current.member_epoch != settled.epoch || request.member_epoch != settled.epoch {
        return None;
    }
    if group
        .lineage
        .as_ref()
        .is_some_and(|it| it.after_heartbeat(&metadata.process_id, env.image.leader_epoch).is_some())
    {
        return None;
    }

    let is_fenced = request.instance_id.as_deref().is_some_and(|id| group.instances.get(id) != Some(member_id));
    if is_fenced || member::updated(metadata, context, group, None).is_some() {
        return None;
    }

    let topology_epoch = group.topology.as_ref()?.epoch;
    let required_tags = &settled.config.streams_rack_aware_assignment_tags;
    let has_required_tags = required_tags.iter().all(|tag| metadata.client_tags.contains_key(tag));
    if metadata.topology_epoch < topology_epoch || !has_required_tags {
        return None;
    }

    let soft_member = soft_group.members.get(member_id);
    let target = group.target_of(member_id)?;
    // A hold has ended, and the member has yet to get its tasks back.
    if current.assigned.active.len() != target.active.len() {
        return None;
    }
    let follows_changelogs =
        !target.standby.is_empty() || soft_member.is_some_and(|member| !member.task_end_offsets.is_empty());
    let tracks_restores = !target.warmup.is_empty()
        || (settled.assignor != AssignorKind::Immediate && follows_changelogs)
        || soft_member.is_some_and(|member| *member.restores != Restores::default());
    let stored_omits_offsets = soft_member.is_some_and(|member| member.omits_offsets);
    if tracks_restores || report::lacks_offset_support(context, soft_member) != stored_omits_offsets {
        return None;
    }

    let needs_description =
        topology_description::is_needed(env, group.metadata.stored(), metadata, topology_epoch, context.version);
    if needs_description && soft_group.description_backoff.is_due(topology_epoch, env.now) {
        return None;
    }
    Some((member_id, metadata.instance_id.is_some()))
}

fn assert_full_path_agrees(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    group_id: &GroupId,
    member_id: &MemberId,
    response: &StreamsGroupHeartbeatResponse,
) {
    let before = SoftSnapshot::of(soft, group_id, member_id);
    let origin = Origin::Member(&TopicOffsets::default(), None);
    let (expected, decision) = handle(coordinator, soft, env, context, origin).expect("the heartbeat is valid");
    assert_eq!(*response, expected, "the fast path gives the full path's response");
    assert!(decision.records.is_empty() && decision.effects.is_empty() && decision.replies.is_empty(), "{decision:?}");
    assert_eq!(before, SoftSnapshot::of(soft, group_id, member_id), "the fast path leaves the full path's soft state");
}

/// The soft state that the full path may change for a heartbeat that reports nothing.
#[derive(Debug, PartialEq, Eq)]
struct SoftSnapshot {
    omits_offsets: Option<bool>,
    restores: Option<Restores>,
    has_news: bool,
    session_deadline: Option<TimestampMs>,
    rebalance_deadline: Option<TimestampMs>,
    topics_version: Option<u64>,
    endpoint_epoch: i32,
    is_settled: bool,
    meters: Meters,
}

impl SoftSnapshot {
    fn of(soft: &Soft, group_id: &GroupId, member_id: &MemberId) -> Self {
        let group = soft.streams.get(group_id).expect("a settled group has soft state");
        let member = group.members.get(member_id);
        Self {
            omits_offsets: member.map(|member| member.omits_offsets),
            restores: member.map(|member| Restores::clone(&member.restores)),
            has_news: group.steps.has_news,
            session_deadline: soft.timers.deadline(&timers::session(group_id, member_id)),
            rebalance_deadline: soft.timers.deadline(&timers::rebalance(group_id, member_id)),
            topics_version: group.configured.as_ref().map(|configured| configured.topics_version),
            endpoint_epoch: group.endpoint_epoch,
            is_settled: group.settled.is_some(),
            meters: soft.meters,
        }
    }
}
