//! Converts tasks and task offsets between the coordinator's types and the protocol messages.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{
    StreamsGroupHeartbeatRequest, streams_group_describe_response as describe,
    streams_group_heartbeat_request as request, streams_group_heartbeat_response as response,
};

use super::assignor::TaskOffsets;
use super::tasks::{SubtopologyId, TaskSet, Tasks};
use crate::coordinator::GroupError;

/// The first `StreamsGroupHeartbeat` version whose response has the 64-bit `acceptable_recovery_lag` field.
pub(super) const FIRST_VERSION_WITH_LAG: i16 = 1;

/// An endpoint information epoch that differs from the group's, which makes the response include the endpoints.
pub(super) const NO_ENDPOINT_EPOCH: i32 = -1;

/// Returns the tasks that a member reports as owned, or `None` unless all three roles are present.
pub(super) fn owned_tasks(request: &StreamsGroupHeartbeatRequest) -> Option<Tasks> {
    let active = request.active_tasks.as_ref()?;
    let standby = request.standby_tasks.as_ref()?;
    let warmup = request.warmup_tasks.as_ref()?;
    Some(Tasks { active: task_set(active), standby: task_set(standby), warmup: task_set(warmup) })
}

fn task_set(tasks: &[request::TaskIds]) -> TaskSet {
    let mut set = TaskSet::default();
    for task in tasks {
        set.insert_all(&SubtopologyId::from(&*task.subtopology_id), task.partitions.iter().copied());
    }
    set
}

/// Converts reported task offsets. Rejects duplicate tasks.
pub(super) fn task_offsets(offsets: &[request::TaskOffset]) -> Result<TaskOffsets, GroupError> {
    let mut by_task = BTreeMap::new();
    for offset in offsets {
        let id = &*offset.subtopology_id;
        let partition = offset.partition;
        let earlier_entry = by_task.insert((SubtopologyId::from(id), partition), offset.offset);
        if earlier_entry.is_some() {
            let text =
                format!("Task offsets contain a duplicate entry for subtopology {id} and partition {partition}.");
            return Err(GroupError::invalid_request(text));
        }
    }
    Ok(by_task)
}

/// Converts tasks for a heartbeat response.
pub(super) fn heartbeat_tasks(tasks: &TaskSet) -> Vec<response::TaskIds> {
    let convert = |(id, partitions): (&SubtopologyId, &BTreeSet<i32>)| {
        message!(response::TaskIds { subtopology_id: (&**id).into(), partitions: partitions.iter().copied().collect() })
    };
    tasks.by_subtopology().map(convert).collect()
}

/// Converts tasks for a describe response.
pub(super) fn described_tasks(tasks: &TaskSet) -> Vec<describe::TaskIds> {
    let convert = |(id, partitions): (&SubtopologyId, &BTreeSet<i32>)| {
        message!(describe::TaskIds { subtopology_id: (&**id).into(), partitions: partitions.iter().copied().collect() })
    };
    tasks.by_subtopology().map(convert).collect()
}

/// Converts task offsets for a describe response.
pub(super) fn described_offsets(offsets: &TaskOffsets) -> Vec<describe::TaskOffset> {
    let convert = |((id, partition), offset): (&(SubtopologyId, i32), &i64)| {
        message!(describe::TaskOffset { subtopology_id: (&**id).into(), partition: *partition, offset: *offset })
    };
    offsets.iter().map(convert).collect()
}
