//! Validates the owned tasks and reads the task offsets that a member reports.

use super::HeartbeatView;
use super::lookup::ResolvedMember;
use crate::protocol::member_epoch::JOIN_EPOCH;
use crate::protocol::messages::StreamsGroupHeartbeatRequest;
use crate::protocol::messages::streams_group_heartbeat_request::TaskIds;
use crate::state::RequestContext;
use crate::state::coordinator::GroupError;
use crate::state::coordinator::members::validation::invalid;
use crate::state::coordinator::streams::assignor::{self, TaskOffsets};
use crate::state::coordinator::streams::configure::ConfiguredTopology;
use crate::state::coordinator::streams::soft::SoftMember;
use crate::state::coordinator::streams::soft::unknown_lags::UnknownLags;
use crate::state::coordinator::streams::tasks::{SubtopologyId, TaskSet};
use crate::state::coordinator::streams::wire::{self, FIRST_VERSION_WITH_LAG};

/// The task offsets in a heartbeat. `None` means unchanged since the last report.
#[derive(Default)]
pub(super) struct ReportedOffsets {
    pub(super) offsets: Option<TaskOffsets>,
    pub(super) end_offsets: Option<TaskOffsets>,
    /// Whether the member cannot report task offsets, like clients before Kafka 4.4.
    pub(super) omits_offsets: bool,
    /// The warm-up tasks whose lag is unknown after the heartbeat.
    pub(super) unknown_lags: UnknownLags,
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
pub(super) fn offsets(
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    soft_member: Option<&SoftMember>,
) -> Result<ReportedOffsets, GroupError> {
    let read = |list: Option<&Vec<_>>| list.map(|list| wire::task_offsets(list)).transpose();
    let offsets = read(context.request.task_offsets.as_ref())?;
    let end_offsets = read(context.request.task_end_offsets.as_ref())?;
    let omits_offsets = offsets.is_none() && lacks_offset_support(context, soft_member);
    Ok(ReportedOffsets { offsets, end_offsets, omits_offsets, unknown_lags: UnknownLags::default() })
}

/// Tracks the warm-up tasks whose lag is unknown, and fills in the end offsets of those that count as caught up.
pub(super) fn resolve_unknown_lags(
    reported: &mut ReportedOffsets,
    view: &HeartbeatView<'_, '_>,
    member: &ResolvedMember<'_>,
    soft_member: Option<&SoftMember>,
) {
    let Some(target) = member.target else { return };
    let Some(soft_member) = soft_member else { return };
    let offsets = reported.offsets.as_ref().unwrap_or(&soft_member.task_offsets);
    let end_offsets = reported.end_offsets.as_ref().unwrap_or(&soft_member.task_end_offsets);
    // A client pauses its replicas while it restores an active task, so their progress means nothing then.
    let is_active = |task: &(SubtopologyId, i32)| member.current.assigned.active.contains(&task.0, task.1);
    if target.warmup.is_empty() || end_offsets.keys().any(is_active) {
        return;
    }
    let now = view.env.now;
    reported.unknown_lags = soft_member.unknown_lags.next(&target.warmup, offsets, end_offsets, now);
    let assumed = reported.unknown_lags.assumed_end_offsets(view.config.streams_task_offset_interval_ms, now);
    if !assumed.is_empty() {
        let mut end_offsets = end_offsets.clone();
        end_offsets.extend(assumed);
        reported.end_offsets = Some(end_offsets);
    }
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

/// Returns the warm-up tasks in the member's target assignment that have caught up. The next assignment can make them
/// active. The default assignor, `sticky`, assigns warm-up tasks only in a rack-aware group.
pub(super) fn warmed_up(
    member: &ResolvedMember<'_>,
    reported: &ReportedOffsets,
    soft_member: Option<&SoftMember>,
    acceptable_recovery_lag: i64,
) -> TaskSet {
    let mut warmed_up = TaskSet::default();
    let Some(target) = member.target else { return warmed_up };
    if target.warmup.is_empty() {
        return warmed_up;
    }
    let offsets = reported.offsets.as_ref().or(soft_member.map(|soft_member| &soft_member.task_offsets));
    let end_offsets = reported.end_offsets.as_ref().or(soft_member.map(|soft_member| &soft_member.task_end_offsets));
    let (Some(offsets), Some(end_offsets)) = (offsets, end_offsets) else { return warmed_up };

    for (id, partition) in target.warmup.iter() {
        let task = (SubtopologyId::clone(id), partition);
        let (Some(offset), Some(end_offset)) = (offsets.get(&task), end_offsets.get(&task)) else { continue };
        if assignor::lag(*offset, *end_offset).is_some_and(|lag| lag <= acceptable_recovery_lag) {
            warmed_up.insert(id, partition);
        }
    }
    warmed_up
}

/// Whether a warm-up task has newly caught up. Each such task triggers one new assignment, whether or not the assignor
/// then moves the task.
pub(super) fn has_newly_caught_up(warmed_up: &TaskSet, soft_member: Option<&SoftMember>) -> bool {
    match soft_member {
        Some(soft_member) => !warmed_up.is_subset(&soft_member.warmed_up),
        None => !warmed_up.is_empty(),
    }
}
