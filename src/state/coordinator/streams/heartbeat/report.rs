//! Validates the owned tasks and reads the task offsets that a member reports.

use std::sync::Arc;

use streamkeeper_base::types::{ErrorCode, GroupId};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;
use streamkeeper_protocol::messages::streams_group_heartbeat_request::TaskIds;

use super::HeartbeatView;
use super::lookup::ResolvedMember;
use crate::coordinator::members::validation::invalid;
use crate::coordinator::streams::assignor::TaskOffsets;
use crate::coordinator::streams::config::{self, AssignorKind};
use crate::coordinator::streams::configure::ConfiguredTopology;
use crate::coordinator::streams::soft::SoftMember;
use crate::coordinator::streams::soft::restores::{Observation, Restores};
use crate::coordinator::streams::wire::{self, FIRST_VERSION_WITH_LAG};
use crate::coordinator::{Coordinator, GroupError, Soft};
use crate::{Env, RequestContext};

/// The task offsets in a heartbeat, and what follows from them. `None` means unchanged since the last report.
#[derive(Default)]
pub(super) struct ReportedOffsets {
    pub(super) offsets: Option<Arc<TaskOffsets>>,
    pub(super) end_offsets: Option<Arc<TaskOffsets>>,
    /// Whether the member cannot report task offsets, like clients before Kafka 4.4.
    pub(super) omits_offsets: bool,
    /// The progress of the member's replicas after the heartbeat.
    pub(super) restores: Arc<Restores>,
    /// Whether the assignor may be able to take a step because of this heartbeat.
    pub(super) has_news: bool,
    /// Whether one of the member's replicas is not known to have caught up, and the assignor may be waiting for it.
    pub(super) is_restoring: bool,
}

/// Rejects owned tasks that are not in the topology. Skipped while the topology is not ready, because the task counts
/// may be unknown.
pub(super) fn check_owned(
    request: &StreamsGroupHeartbeatRequest,
    configured: &ConfiguredTopology,
) -> Result<(), GroupError> {
    if !configured.is_ready() {
        return Ok(());
    }
    let roles = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    for role in roles.into_iter().flatten() {
        for tasks in role {
            check_tasks(tasks, configured)?;
        }
    }
    Ok(())
}

/// Checks that the tasks exist in the topology. The subtopology must exist even if the partition list is empty.
fn check_tasks(tasks: &TaskIds, configured: &ConfiguredTopology) -> Result<(), GroupError> {
    let id = &*tasks.subtopology_id;
    let Some(count) = configured.task_count(id) else {
        return invalid(format!("Subtopology {id} does not exist in the topology."));
    };
    match tasks.partitions.iter().find(|partition| !(0..count).contains(*partition)) {
        None => Ok(()),
        Some(partition) => invalid(format!(
            "Task {partition} for subtopology {id} is invalid. Number of tasks for this subtopology: {count}"
        )),
    }
}

/// Reads the task offsets of a heartbeat. Offsets of unknown tasks are kept, because they may belong to a later
/// topology.
pub(super) fn read(
    view: &HeartbeatView<'_, '_>,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    member: &ResolvedMember<'_>,
) -> Result<ReportedOffsets, GroupError> {
    let read = |list: Option<&Vec<_>>| list.map(|list| wire::task_offsets(list).map(Arc::new)).transpose();
    let offsets = read(context.request.task_offsets.as_ref())?;
    let end_offsets = read(context.request.task_end_offsets.as_ref())?;
    let omits_offsets = offsets.is_none() && lacks_offset_support(context, view.soft_state_of(member));
    let mut reported = ReportedOffsets { offsets, end_offsets, omits_offsets, ..ReportedOffsets::default() };
    track_restores(&mut reported, view, member, &context.request);
    Ok(reported)
}

fn track_restores(
    reported: &mut ReportedOffsets,
    view: &HeartbeatView<'_, '_>,
    member: &ResolvedMember<'_>,
    request: &StreamsGroupHeartbeatRequest,
) {
    let Some(target) = member.target else { return };
    let kind = AssignorKind::of(&view.config);
    let no_reports = SoftMember::default();
    let before = view.soft_state_of(member).unwrap_or(&no_reports);
    let has_returned = view.is_unresponsive(member.replaces.unwrap_or(&member.member_id));
    // The moves that wait for this heartbeat are not known yet if their assignment is still being computed.
    reported.has_news = kind != AssignorKind::Immediate && (has_returned || before.may_be_replaced);
    if kind == AssignorKind::Immediate || reported.omits_offsets {
        // These warm-up tasks are from another assignor, or from before the member was known to report no offsets.
        reported.has_news |= kind != AssignorKind::Custom && !target.warmup.is_empty();
        return;
    }
    let seen = Observation {
        target,
        assigned: &member.current.assigned,
        offsets: reported.offsets.as_ref().unwrap_or(&before.task_offsets),
        end_offsets: reported.end_offsets.as_ref().unwrap_or(&before.task_end_offsets),
        are_offsets_new: reported.offsets.is_some(),
        changelog_ends: &before.changelog_ends,
    };
    // A member that rejoins has closed its replicas, so the time in which they stood still proves nothing.
    let history = if request.member_epoch == JOIN_EPOCH { &no_reports.restores } else { &before.restores };
    let restores = history.next(&seen, &view.config, view.env.now);

    let has_pending_moves = view.soft.is_some_and(|soft| soft.steps.has_pending_moves());
    let has_stalled_task = !restores.behind.is_disjoint(&target.active);
    let may_act = || kind == AssignorKind::Custom || has_pending_moves || has_stalled_task || is_any_task_stalled(view);
    let has_planned_moves = view.soft.is_some_and(|soft| soft.steps.has_planned_moves());
    reported.has_news |= restores.has_news(&before.restores, target, has_planned_moves) && may_act();
    reported.is_restoring = has_stalled_task || restores.caught_up.len() < target.standby.len() + target.warmup.len();
    reported.restores = Arc::new(restores);
}

/// Whether an active task is being restored, so that a replica which has caught up should take it over.
fn is_any_task_stalled(view: &HeartbeatView<'_, '_>) -> bool {
    view.soft.into_iter().flat_map(|soft| &soft.members).any(|(member_id, member)| {
        view.group.target_of(member_id).is_some_and(|target| !member.restores.behind.is_disjoint(&target.active))
    })
}

/// Returns the error that makes a member send its task offsets again, if the broker has forgotten the progress of its
/// replicas. A client sends a list only when it changes or after an error, and the protocol has no other way to
/// ask. A member is asked once, so that one which ignores this stays in the group.
pub(super) fn request_forgotten_offsets(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
) -> Option<GroupError> {
    let request = &context.request;
    if request.member_epoch <= JOIN_EPOCH || has_both_lists(request) {
        return None;
    }
    let group = coordinator.streams_group(&request.group_id)?;
    let (member_id, target) = group.member_targets.get_key_value(&*request.member_id)?;
    let soft_member = soft.streams.get(&*request.group_id).and_then(|group| group.members.get(member_id));
    let has_replicas = !target.standby.is_empty() || !target.warmup.is_empty();
    let knows_offsets = soft_member.is_some_and(|member| member.knows_offsets);
    if !has_replicas || knows_offsets || lacks_offset_support(context, soft_member) {
        return None;
    }
    if AssignorKind::of(&config::effective(env, &request.group_id, group)) == AssignorKind::Immediate {
        return None;
    }
    let soft_group = soft.streams.entry(GroupId::from(&*request.group_id)).or_default();
    soft_group.members.entry(member_id.clone()).or_default().knows_offsets = true;
    let text = "The coordinator needs the member's task offsets again. Retry with a full heartbeat.";
    Some(GroupError::new(ErrorCode::CoordinatorLoadInProgress, text))
}

pub(super) fn has_both_lists(request: &StreamsGroupHeartbeatRequest) -> bool {
    request.task_offsets.is_some() && request.task_end_offsets.is_some()
}

/// Whether a heartbeat without task offsets comes from a client that cannot report them.
///
/// A client that supports task offsets always sends them when it joins, even if the list is empty, but may omit them
/// later. A join without offsets therefore shows that the client lacks support, and the soft state remembers this. A
/// broker restart loses the soft state, after which only an old request version reveals such a client.
pub(super) fn lacks_offset_support(
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    soft_member: Option<&SoftMember>,
) -> bool {
    context.request.member_epoch == JOIN_EPOCH
        || context.version < FIRST_VERSION_WITH_LAG
        || soft_member.is_some_and(|soft_member| soft_member.omits_offsets)
}
