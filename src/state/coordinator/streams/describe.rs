//! Builds the `StreamsGroupDescribe` response for a group.

use streamkeeper_base::config::STICKY;
use streamkeeper_base::types::{MemberId, TopicName};
use streamkeeper_protocol::messages::{DescribedStreamsGroup, streams_group_describe_response as response};
use streamkeeper_protocol::{StrBytes, message};

use super::configure::{ConfiguredSubtopology, ConfiguredTopology};
use super::group::NO_TOPOLOGY_EPOCH;
use super::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue, StreamsGroupTopologyValue, Subtopology,
    TopicInfo,
};
use super::soft::{self, SoftGroup, SoftMember};
use super::tasks::{SubtopologyId, Tasks};
use super::{StreamsGroup, config, wire};
use crate::Env;
use crate::coordinator::InternalTopic;

/// Describes a group. The caller fills in the group id and the authorized operations.
pub(in crate::coordinator) fn group(
    group_id: &str,
    group: &StreamsGroup,
    soft: Option<&SoftGroup>,
    env: &Env,
) -> DescribedStreamsGroup {
    let config = config::effective(env, group_id, group);
    let members = group.members.iter().map(|(member_id, metadata)| member(group, soft, member_id, metadata));
    let topology = match &group.topology {
        Some(stored) => topology(group, stored, soft, env),
        None => no_topology(),
    };
    message!(DescribedStreamsGroup {
        group_state: group.state().name().into(),
        group_epoch: group.epoch(),
        assignment_epoch: group.assignment_epoch(),
        topology: Some(topology),
        members: members.collect(),
        assignor_name: Some(
            if has_former_default(group_id, group, env) { STICKY } else { config::assignor_name(&config) }.into()
        ),
    })
}

/// Whether `sticky` has made the group's last assignment, as the default before version 0.5.0. Only those versions store no
/// time for a group that becomes empty.
fn has_former_default(group_id: &str, group: &StreamsGroup, env: &Env) -> bool {
    let is_chosen = || {
        let settings = ["group.streams.assignor", "group.streams.assignors"];
        settings.iter().any(|name| env.config.explicit_text(name).is_some())
            || env
                .image
                .group_configs
                .get(group_id)
                .is_some_and(|configs| configs.contains_key("streams.assignor.name"))
    };
    group.members.is_empty()
        && group.target.stored().is_some_and(|target| target.assignment_timestamp.0 == 0)
        && !is_chosen()
}

/// Returns the empty topology that describes a group without one. Kafka's admin client treats a null topology as an
/// error.
fn no_topology() -> response::Topology {
    message!(response::Topology { epoch: NO_TOPOLOGY_EPOCH, subtopologies: Some(Vec::new()) })
}

/// Describes the topology with the computed partition counts if the group is ready, otherwise as the client sent it.
/// The result depends only on hard state and the metadata image, so a restart does not change it.
fn topology(
    group: &StreamsGroup,
    topology: &StreamsGroupTopologyValue,
    soft: Option<&SoftGroup>,
    env: &Env,
) -> response::Topology {
    let subtopologies = match soft::configured(soft, topology, &env.image) {
        Ok(configured) if configured.is_ready() && group.has_validated(topology) => {
            configured_subtopologies(&configured)
        }
        _ => sent_subtopologies(topology),
    };
    message!(response::Topology { epoch: topology.epoch, subtopologies: Some(subtopologies) })
}

fn configured_subtopologies(configured: &ConfiguredTopology) -> Vec<response::Subtopology> {
    let convert = |(id, subtopology): (&SubtopologyId, &ConfiguredSubtopology)| {
        message!(response::Subtopology {
            subtopology_id: (&**id).into(),
            source_topics: topic_names(&subtopology.source_topics),
            repartition_sink_topics: topic_names(&subtopology.repartition_sink_topics),
            state_changelog_topics: subtopology.changelog_topics.values().map(configured_topic).collect(),
            repartition_source_topics: subtopology.repartition_source_topics.values().map(configured_topic).collect(),
        })
    };
    configured.subtopologies.iter().flatten().map(convert).collect()
}

/// Describes the subtopologies as the client sent them, with each topic list sorted by name.
fn sent_subtopologies(topology: &StreamsGroupTopologyValue) -> Vec<response::Subtopology> {
    let convert = |subtopology: &Subtopology| {
        message!(response::Subtopology {
            subtopology_id: (&*subtopology.subtopology_id).into(),
            source_topics: topic_names(sorted(subtopology.sources(), |name| name)),
            repartition_sink_topics: topic_names(sorted(&subtopology.repartition_sink_topics, |name| name)),
            state_changelog_topics: sent_topics(&subtopology.state_changelog_topics),
            repartition_source_topics: sent_topics(&subtopology.repartition_source_topics),
        })
    };
    topology.subtopologies.iter().map(convert).collect()
}

fn sorted<'a, T>(topics: impl IntoIterator<Item = &'a T>, name: fn(&T) -> &TopicName) -> Vec<&'a T> {
    let mut topics: Vec<&T> = topics.into_iter().collect();
    topics.sort_by(|left, right| name(left).cmp(name(right)));
    topics
}

fn sent_topics(topics: &[TopicInfo]) -> Vec<response::TopicInfo> {
    sorted(topics, |topic| &topic.name).into_iter().map(sent_topic).collect()
}

fn topic_names<'a>(names: impl IntoIterator<Item = &'a TopicName>) -> Vec<StrBytes> {
    names.into_iter().map(|name| name.as_str().into()).collect()
}

fn configured_topic(topic: &InternalTopic) -> response::TopicInfo {
    message!(response::TopicInfo {
        name: topic.name.as_str().into(),
        partitions: topic.partition_count,
        replication_factor: topic.replication_factor,
        topic_configs: topic.configs.iter().map(|(key, value)| key_value(key, value)).collect(),
    })
}

fn sent_topic(topic: &TopicInfo) -> response::TopicInfo {
    message!(response::TopicInfo {
        name: topic.name.as_str().into(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        topic_configs: topic.topic_configs.iter().map(|(key, value)| key_value(key, value)).collect(),
    })
}

fn key_value(key: &str, value: &str) -> response::KeyValue {
    message!(response::KeyValue { key: key.into(), value: value.into() })
}

fn member(
    group: &StreamsGroup,
    soft: Option<&SoftGroup>,
    member_id: &MemberId,
    metadata: &StreamsGroupMemberMetadataValue,
) -> response::Member {
    let current = group.current.get(member_id);
    let no_reports = SoftMember::default();
    let soft_member = soft.and_then(|soft| soft.members.get(member_id)).unwrap_or(&no_reports);
    let endpoint = metadata.user_endpoint.as_ref();
    message!(response::Member {
        member_id: member_id.as_str().into(),
        member_epoch: current.map_or(0, |current| current.member_epoch),
        instance_id: metadata.instance_id.as_ref().map(|instance_id| instance_id.as_str().into()),
        rack_id: metadata.rack_id.as_deref().map(Into::into),
        client_id: metadata.client_id.as_str().into(),
        client_host: metadata.client_host.as_str().into(),
        topology_epoch: metadata.topology_epoch,
        process_id: metadata.process_id.as_str().into(),
        user_endpoint: endpoint.map(|endpoint| {
            message!(response::Endpoint { host: endpoint.host.as_str().into(), port: endpoint.port })
        }),
        client_tags: metadata.client_tags.iter().map(|(key, value)| key_value(key, value)).collect(),
        task_offsets: wire::described_offsets(&soft_member.task_offsets),
        task_end_offsets: wire::described_offsets(&soft_member.task_end_offsets),
        assignment: current.map(|current| assignment(&held_tasks(current))).unwrap_or_default(),
        target_assignment: group.target_of(member_id).map(assignment).unwrap_or_default(),
    })
}

/// Includes the tasks pending revocation, because the member may still run them.
fn held_tasks(current: &StreamsGroupCurrentMemberAssignmentValue) -> Tasks {
    let mut tasks = current.assigned.to_tasks();
    tasks.active.extend(&current.active_pending_revocation.to_set());
    tasks.standby.extend(&current.standby_pending_revocation);
    tasks.warmup.extend(&current.warmup_pending_revocation);
    tasks
}

fn assignment(tasks: &Tasks) -> response::Assignment {
    message!(response::Assignment {
        active_tasks: wire::described_tasks(&tasks.active),
        standby_tasks: wire::described_tasks(&tasks.standby),
        warmup_tasks: wire::described_tasks(&tasks.warmup),
    })
}
