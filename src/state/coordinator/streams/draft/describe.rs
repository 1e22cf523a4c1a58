//! Translates a group description into the draft dialect.

use std::collections::BTreeMap;

use streamkeeper_base::types::CollectMap;
use streamkeeper_protocol::messages::draft::{
    Assignment, DescribedGroup, DescribedSubtopology, KeyValue, Member, TaskIds, TaskOffset, TopicInfo,
};
use streamkeeper_protocol::messages::{DescribedStreamsGroup, streams_group_describe_response as response};

use super::translate;
use crate::coordinator::Coordinator;
use crate::coordinator::streams::{StreamsGroup, StreamsGroupState};

/// Converts a released-protocol description. Fields that only the draft has are read from the group.
pub(in crate::coordinator) fn group(coordinator: &Coordinator, described: DescribedStreamsGroup) -> DescribedGroup {
    let group = coordinator.streams_group(&described.group_id);
    let patterns = group.map(source_patterns).unwrap_or_default();
    let subtopologies = described.topology.into_iter().flat_map(|topology| topology.subtopologies.unwrap_or_default());
    DescribedGroup {
        error_code: described.error_code,
        error_message: described.error_message,
        group_id: described.group_id,
        group_state: group.map_or("", |group| state_name(group.state())).into(),
        group_epoch: described.group_epoch,
        assignment_epoch: described.assignment_epoch,
        topology: subtopologies.map(|subtopology| self::subtopology(&patterns, subtopology)).collect(),
        members: described.members.into_iter().map(|member| self::member(group, member)).collect(),
        authorized_operations: described.authorized_operations,
    }
}

/// Returns the draft's name for a group state. `INITIALIZING` covers both a group without a topology and one whose
/// topics are not ready.
const fn state_name(state: StreamsGroupState) -> &'static str {
    match state {
        StreamsGroupState::Empty => "EMPTY",
        StreamsGroupState::Initializing | StreamsGroupState::NotReady => "INITIALIZING",
        StreamsGroupState::Assigning => "ASSIGNING",
        StreamsGroupState::Reconciling => "RECONCILING",
        StreamsGroupState::Stable => "STABLE",
        StreamsGroupState::Dead => "DEAD",
    }
}

/// Returns the source topic regex of each subtopology that has one.
fn source_patterns(group: &StreamsGroup) -> BTreeMap<&str, &str> {
    let subtopologies = group.topology.iter().flat_map(|topology| &topology.subtopologies);
    let patterns = subtopologies.filter_map(|subtopology| {
        let pattern = subtopology.source_topic_regex.first()?;
        Some((&*subtopology.subtopology_id, pattern.as_str()))
    });
    patterns.collect_map()
}

fn subtopology(patterns: &BTreeMap<&str, &str>, subtopology: response::Subtopology) -> DescribedSubtopology {
    DescribedSubtopology {
        source_topic_regex: patterns.get(&*subtopology.subtopology_id).map(|pattern| (*pattern).into()),
        subtopology: subtopology.subtopology_id,
        source_topics: subtopology.source_topics,
        sink_topics: subtopology.repartition_sink_topics,
        state_changelog_topics: topics(subtopology.state_changelog_topics),
        repartition_source_topics: topics(subtopology.repartition_source_topics),
    }
}

fn topics(topics: Vec<response::TopicInfo>) -> Vec<TopicInfo> {
    let convert = |topic: response::TopicInfo| TopicInfo {
        name: topic.name,
        partitions: topic.partitions,
        topic_configs: Some(key_values(topic.topic_configs)),
    };
    topics.into_iter().map(convert).collect()
}

fn key_values(pairs: Vec<response::KeyValue>) -> Vec<KeyValue> {
    pairs.into_iter().map(|pair| KeyValue { key: pair.key, value: pair.value }).collect()
}

fn member(group: Option<&StreamsGroup>, member: response::Member) -> Member {
    let stored = group.and_then(|group| group.members.get(&*member.member_id));
    Member {
        topology_id: stored.and_then(|stored| stored.topology_id.as_deref()).unwrap_or_default().into(),
        member_id: member.member_id,
        member_epoch: member.member_epoch,
        instance_id: member.instance_id,
        rack_id: member.rack_id,
        client_id: member.client_id,
        client_host: member.client_host,
        process_id: translate::uuid_bytes(&member.process_id),
        client_tags: key_values(member.client_tags),
        task_offsets: offsets(member.task_offsets),
        task_end_offsets: offsets(member.task_end_offsets),
        assignment: assignment(member.assignment),
        target_assignment: assignment(member.target_assignment),
    }
}

fn offsets(offsets: Vec<response::TaskOffset>) -> Vec<TaskOffset> {
    let convert = |offset: response::TaskOffset| TaskOffset {
        subtopology: offset.subtopology_id,
        partition: offset.partition,
        offset: offset.offset,
    };
    offsets.into_iter().map(convert).collect()
}

fn assignment(assignment: response::Assignment) -> Assignment {
    Assignment {
        active_tasks: tasks(assignment.active_tasks),
        standby_tasks: tasks(assignment.standby_tasks),
        warmup_tasks: tasks(assignment.warmup_tasks),
    }
}

fn tasks(tasks: Vec<response::TaskIds>) -> Vec<TaskIds> {
    let convert =
        |tasks: response::TaskIds| TaskIds { subtopology: tasks.subtopology_id, partitions: tasks.partitions };
    tasks.into_iter().map(convert).collect()
}
