//! Validates the owned tasks and reads the task offsets that a member reports.

use super::lookup::ResolvedMember;
use crate::protocol::member_epoch::JOIN_EPOCH;
use crate::protocol::messages::StreamsGroupHeartbeatRequest;
use crate::protocol::messages::streams_group_heartbeat_request::TaskIds;
use crate::state::RequestContext;
use crate::state::coordinator::GroupError;
use crate::state::coordinator::streams::assignor::{self, TaskOffsets};
use crate::state::coordinator::streams::configure::ConfiguredTopology;
use crate::state::coordinator::streams::response::FIRST_VERSION_WITH_LAG;
use crate::state::coordinator::streams::soft::SoftMember;
use crate::state::coordinator::streams::tasks::{SubtopologyId, TaskSet};
use crate::state::coordinator::streams::wire;
use crate::types::ErrorCode;

/// The task offsets in a heartbeat. `None` means unchanged since the last report.
#[derive(Default)]
pub(in crate::state::coordinator::streams) struct ReportedOffsets {
    pub(in crate::state::coordinator::streams) offsets: Option<TaskOffsets>,
    pub(in crate::state::coordinator::streams) end_offsets: Option<TaskOffsets>,
    /// Whether the member cannot report task offsets, like clients before Kafka 4.4.
    pub(in crate::state::coordinator::streams) omits_offsets: bool,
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
    roles.into_iter().flatten().flatten().try_for_each(|tasks| check_tasks(tasks, configured))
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
    Ok(ReportedOffsets { offsets, end_offsets, omits_offsets })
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
/// active. The default assignor, `sticky`, assigns no warm-up tasks.
pub(super) fn warmed_up(
    member: &ResolvedMember<'_>,
    reported: &ReportedOffsets,
    soft_member: Option<&SoftMember>,
    acceptable_recovery_lag: i64,
) -> TaskSet {
    let Some(target) = member.target.filter(|target| !target.warmup.is_empty()) else { return TaskSet::default() };
    let offsets = reported.offsets.as_ref().or(soft_member.map(|state| &state.task_offsets));
    let end_offsets = reported.end_offsets.as_ref().or(soft_member.map(|soft_member| &soft_member.task_end_offsets));
    let (Some(offsets), Some(end_offsets)) = (offsets, end_offsets) else { return TaskSet::default() };
    let has_caught_up = |(id, partition): &(&SubtopologyId, i32)| {
        let task = (SubtopologyId::clone(id), *partition);
        let lag = offsets.get(&task).zip(end_offsets.get(&task)).and_then(|(offset, end)| assignor::lag(*offset, *end));
        lag.is_some_and(|lag| lag <= acceptable_recovery_lag)
    };
    target.warmup.iter().filter(has_caught_up).map(|(id, partition)| (SubtopologyId::clone(id), partition)).collect()
}

/// Whether a warm-up task has newly caught up. Each such task triggers one new assignment, whether or not the assignor
/// then moves the task.
pub(super) fn has_newly_caught_up(warmed_up: &TaskSet, soft_member: Option<&SoftMember>) -> bool {
    !warmed_up
        .iter()
        .all(|(id, partition)| soft_member.is_some_and(|soft_member| soft_member.warmed_up.contains(id, partition)))
}

fn invalid(text: String) -> Result<(), GroupError> {
    Err(GroupError::new(ErrorCode::InvalidRequest, text))
}
