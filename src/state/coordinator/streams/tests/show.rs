//! Formats responses and records for the expected output of scripts.

use std::fmt::Write as _;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::streams_group_heartbeat_response::{
    EndpointToPartitions, TaskIds, TopicPartition,
};
use streamkeeper_protocol::messages::{
    DescribedStreamsGroup, StreamsGroupHeartbeatResponse, streams_group_describe_response as describe,
};

use crate::coordinator::streams::reconcile::MemberState;
use crate::coordinator::streams::tasks::{ActiveTasks, TaskSet, Tasks};
use crate::coordinator::{Effect, Record, TimerKey};

pub(super) fn error_name(code: i16) -> &'static str {
    ErrorCode::from_code(code).unwrap().name()
}

/// Formats a heartbeat response, for example `3; A{0:[0,1]} S{} W{}; st[5 "…"]; eie 1 [h1:1234 in[0,1] |]`.
///
/// The parts are the member epoch, the active, standby and warm-up tasks (`-` if null), the statuses, the endpoint
/// information epoch, and each endpoint with its active and standby partitions.
pub(super) fn heartbeat(response: &StreamsGroupHeartbeatResponse, request_epoch: i32) -> String {
    if response.error_code != 0 {
        let mut defaults = StreamsGroupHeartbeatResponse::default();
        defaults.error_code = response.error_code;
        defaults.error_message.clone_from(&response.error_message);
        assert_eq!(*response, defaults, "an error response must leave other fields at their defaults");
        let text = response.error_message.as_deref().unwrap_or("-");
        return format!("{} {text}", error_name(response.error_code));
    }
    let mut out = response.member_epoch.to_string();
    match (&response.active_tasks, &response.standby_tasks, &response.warmup_tasks) {
        (Some(active), Some(standby), Some(warmup)) => {
            write!(out, "; A{} S{} W{}", task_ids(active), task_ids(standby), task_ids(warmup)).unwrap();
        }
        (None, None, None) => out.push_str("; -"),
        _ => panic!("task lists must be all set or all null: {response:?}"),
    }
    if request_epoch >= 0 {
        assert!(response.heartbeat_interval_ms > 0 && response.task_offset_interval_ms > 0);
    }
    let statuses = response.status.as_ref().expect("a list of statuses");
    if !statuses.is_empty() {
        let items = statuses.iter().map(|status| format!("{} {:?}", status.status_code, &*status.status_detail));
        write!(out, "; st[{}]", items.collect::<Vec<_>>().join(", ")).unwrap();
    }
    if response.endpoint_information_epoch != 0 || response.partitions_by_user_endpoint.is_some() {
        write!(out, "; eie {}", response.endpoint_information_epoch).unwrap();
    }
    if let Some(entries) = &response.partitions_by_user_endpoint {
        let items: Vec<String> = entries.iter().map(endpoint).collect();
        write!(out, " [{}]", items.join(", ")).unwrap();
    }
    out
}

fn task_ids(tasks: &[TaskIds]) -> String {
    let items = tasks.iter().map(|task| format!("{}:{}", task.subtopology_id, numbers(&task.partitions)));
    format!("{{{}}}", items.collect::<Vec<_>>().join(" "))
}

fn numbers(numbers: &[i32]) -> String {
    let items = numbers.iter().map(ToString::to_string);
    format!("[{}]", items.collect::<Vec<_>>().join(","))
}

fn endpoint(entry: &EndpointToPartitions) -> String {
    let topics = |topics: &[TopicPartition]| {
        let items = topics.iter().map(|topic| format!("{}{}", topic.topic, numbers(&topic.partitions)));
        items.collect::<Vec<_>>().join(" ")
    };
    let host = &entry.user_endpoint.host;
    let port = entry.user_endpoint.port;
    let line = format!("{host}:{port} {} | {}", topics(&entry.active_partitions), topics(&entry.standby_partitions));
    line.trim_end().to_owned()
}

pub(super) fn timer(key: &TimerKey) -> String {
    match key {
        TimerKey::Session(_, member) => format!("session of {member} ends"),
        TimerKey::Rebalance(_, member) => format!("rebalance timeout of {member}"),
        TimerKey::StreamsInitialRebalance(_) => "initial delay ends".to_owned(),
        TimerKey::StreamsHeldJoin(_, member) => format!("hold of {member} ends"),
        TimerKey::Grace(_) => "grace ends".to_owned(),
        TimerKey::ClassicJoin(_) | TimerKey::ClassicSync(_) | TimerKey::ClassicHold(..) => {
            panic!("not a streams group timer")
        }
        TimerKey::OffsetRetention => "offset retention check".to_owned(),
    }
}

pub(super) fn effects(effects: &[Effect]) -> Vec<String> {
    let show = |effect: &Effect| match effect {
        Effect::CreateInternalTopics { topics, .. } => {
            let items = topics.iter().map(|topic| format!("{}/{}", topic.name, topic.partition_count));
            format!("! create {}", items.collect::<Vec<_>>().join(" "))
        }
        Effect::ComputeAssignment(task) => format!("! assign e{} by {}", task.epoch, task.assignor),
        other => panic!("{other:?} is not a streams group effect"),
    };
    effects.iter().filter(|effect| !matches!(effect, Effect::LogTopologyChange { .. })).map(show).collect()
}

/// Formats a record, starting with its record type: 17 is group metadata, 19 member metadata, 20 target assignment
/// metadata, 21 a member's target assignment, 22 a member's current assignment, 23 the topology and 145 the topology
/// description. `~` marks a tombstone, `e3` is epoch 3, and `at 0` marks an assignment timestamp of 0.
pub(super) fn record(record: &Record) -> String {
    match record {
        Record::StreamsGroupMetadata { value: Some(value), .. } => {
            format!("17 e{} validated {}", value.epoch, value.validated_topology_epoch)
        }
        Record::StreamsGroupMemberMetadata { member, value: Some(value), .. } => {
            let instance = value.instance_id.as_ref().map(|id| format!(" instance {id}")).unwrap_or_default();
            format!("19({member}) process {}{instance}", value.process_id)
        }
        Record::StreamsGroupTargetAssignmentMetadata { value: Some(value), .. } => {
            let timestamp_suffix = if value.assignment_timestamp.0 <= 0 { " at 0" } else { "" };
            format!("20 e{}{timestamp_suffix}", value.assignment_epoch)
        }
        Record::StreamsGroupTargetAssignmentMember { member, value: Some(value), .. } => {
            format!("21({member}) {}", tasks(&value.tasks))
        }
        Record::StreamsGroupCurrentMemberAssignment { member, value: Some(value), .. } => {
            let state = match MemberState::from_byte(value.state) {
                MemberState::Stable => "STABLE",
                MemberState::UnrevokedTasks => "UNREVOKED",
                MemberState::UnreleasedTasks => "UNRELEASED",
                MemberState::Unknown => "UNKNOWN",
            };
            let mut out = format!(
                "22({member}) e{} prev {} {state} a{}",
                value.member_epoch,
                value.previous_member_epoch,
                active_tasks(&value.assigned.active)
            );
            push_set(&mut out, " s", &value.assigned.standby);
            push_set(&mut out, " w", &value.assigned.warmup);
            if !value.active_pending_revocation.is_empty() {
                write!(out, " pending a{}", active_tasks(&value.active_pending_revocation)).unwrap();
            }
            push_set(&mut out, " pending s", &value.standby_pending_revocation);
            push_set(&mut out, " pending w", &value.warmup_pending_revocation);
            out
        }
        Record::StreamsGroupTopology { value: Some(value), .. } => format!("23 epoch {}", value.epoch),
        Record::OffsetCommit { topic, partition, .. } => format!("1 {topic}-{partition}"),
        Record::PendingOffset { .. } => panic!("unexpected pending offset record"),
        Record::StreamsGroupMetadata { .. } => "~17".to_owned(),
        Record::StreamsGroupMemberMetadata { member, .. } => format!("~19({member})"),
        Record::StreamsGroupTargetAssignmentMetadata { .. } => "~20".to_owned(),
        Record::StreamsGroupTargetAssignmentMember { member, .. } => format!("~21({member})"),
        Record::StreamsGroupCurrentMemberAssignment { member, .. } => format!("~22({member})"),
        Record::StreamsGroupTopology { .. } => "~23".to_owned(),
        Record::StreamsGroupTopologyDescription { value: Some(value), .. } => {
            format!("145 of {} subtopologies", value.subtopologies.len())
        }
        Record::StreamsGroupTopologyDescription { .. } => "~145".to_owned(),
        Record::StreamsGroupLineage { value, .. } => if value.is_some() { "147" } else { "~147" }.to_owned(),
        Record::GroupDeleted { group } => format!("deleted {group}"),
        other => panic!("not a streams group record: {other:?}"),
    }
}

fn tasks(tasks: &Tasks) -> String {
    let mut out = format!("a{}", task_set(&tasks.active));
    push_set(&mut out, " s", &tasks.standby);
    push_set(&mut out, " w", &tasks.warmup);
    out
}

fn push_set(out: &mut String, name: &str, set: &TaskSet) {
    if !set.is_empty() {
        write!(out, "{name}{}", task_set(set)).unwrap();
    }
}

fn task_set(set: &TaskSet) -> String {
    let items = set
        .by_subtopology()
        .map(|(id, partitions)| format!("{id}:{}", numbers(&partitions.iter().copied().collect::<Vec<_>>())));
    format!("{{{}}}", items.collect::<Vec<_>>().join(" "))
}

/// Formats active tasks. `0:0@2` is task 0 of subtopology 0, assigned at epoch 2.
fn active_tasks(tasks: &ActiveTasks) -> String {
    let items = tasks.iter().map(|(id, partition, epoch)| format!("{id}:{partition}@{epoch}"));
    format!("{{{}}}", items.collect::<Vec<_>>().join(" "))
}

/// Formats a described group: one line for the group, then one line per member.
///
/// `Assigning 3/2 topology 0 of 1` is the state, the group epoch, the assignment epoch, the topology epoch and the
/// number of subtopologies. `A 2 of pA as i1` is the member id, member epoch, process id and instance id.
pub(super) fn described(group: &DescribedStreamsGroup) -> Vec<String> {
    if group.error_code != 0 {
        return vec![format!("{} {}", error_name(group.error_code), group.error_message.as_deref().unwrap_or("-"))];
    }
    let topology = group.topology.as_ref().expect("a topology");
    let subtopologies = topology.subtopologies.as_ref().expect("subtopologies");
    let mut lines = vec![format!(
        "{} {}/{} topology {} of {}",
        group.group_state,
        group.group_epoch,
        group.assignment_epoch,
        topology.epoch,
        subtopologies.len()
    )];
    lines.extend(group.members.iter().map(member));
    lines
}

fn member(member: &describe::Member) -> String {
    let mut out = format!("{} {} of {}", member.member_id, member.member_epoch, member.process_id);
    if let Some(instance_id) = &member.instance_id {
        write!(out, " as {instance_id}").unwrap();
    }
    write!(out, " has {}, target {}", assignment(&member.assignment), assignment(&member.target_assignment)).unwrap();
    if !member.task_offsets.is_empty() || !member.task_end_offsets.is_empty() {
        write!(out, ", offsets {} of {}", offsets(&member.task_offsets), offsets(&member.task_end_offsets)).unwrap();
    }
    out
}

fn assignment(assignment: &describe::Assignment) -> String {
    let tasks = |tasks: &[describe::TaskIds]| {
        let items = tasks.iter().map(|task| format!("{}:{}", task.subtopology_id, numbers(&task.partitions)));
        format!("{{{}}}", items.collect::<Vec<_>>().join(" "))
    };
    let mut out = format!("a{}", tasks(&assignment.active_tasks));
    for (name, role) in [(" s", &assignment.standby_tasks), (" w", &assignment.warmup_tasks)] {
        if !role.is_empty() {
            write!(out, "{name}{}", tasks(role)).unwrap();
        }
    }
    out
}

fn offsets(offsets: &[describe::TaskOffset]) -> String {
    let items = offsets.iter().map(|task| format!("{}:{}={}", task.subtopology_id, task.partition, task.offset));
    format!("[{}]", items.collect::<Vec<_>>().join(","))
}
