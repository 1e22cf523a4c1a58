//! The part of `/api/group` that is specific to streams groups: the topology and the task assignment.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{CollectMap, InstanceId, MemberId, ProcessId, TopicName};
use streamkeeper_node::Handle;
use streamkeeper_state::coordinator::streams::explain::{StreamsDetails, StreamsMember};
use streamkeeper_state::coordinator::streams::records::{StreamsGroupTopologyDescriptionValue, TopicInfo};
use streamkeeper_state::coordinator::streams::stats::Health;
use streamkeeper_state::coordinator::streams::tasks::{Role, SubtopologyId};

use super::labels::Label;
use crate::explain::is_gateway;

/// The topology and tasks of a streams group.
#[derive(Debug, Serialize, Deserialize)]
pub struct StreamsView {
    topology_epoch: Option<i32>,
    pub subtopologies: Vec<Subtopology>,
    description: Option<StreamsGroupTopologyDescriptionValue>,
    /// Whether this broker requests topology descriptions from applications (KIP-1331).
    takes_descriptions: bool,
    /// The partition count of each existing topic in the topology.
    partition_counts: BTreeMap<TopicName, i32>,
    /// Whether a topic without a partition count may exist. A gateway knows only the topics that it has looked up.
    #[serde(default)]
    may_omit_topics: bool,
    /// In the same order as the explanation's members.
    members: Vec<Member>,
    task_offset_interval_ms: i32,
}

/// A subtopology and its tasks.
#[derive(Debug, Serialize, Deserialize)]
pub struct Subtopology {
    pub id: SubtopologyId,
    task_count: Option<i32>,
    sources: Vec<TopicName>,
    repartition_sources: Vec<TopicName>,
    repartition_sinks: Vec<TopicName>,
    pub changelogs: Vec<TopicName>,
    /// The replicas of the subtopology's tasks, sorted by partition.
    pub copies: Vec<TaskReplica>,
}

/// An active, standby or warm-up replica of a task on one member.
#[derive(Debug, Serialize, Deserialize)]
pub struct TaskReplica {
    pub partition: i32,
    /// An index into `StreamsView::members`.
    pub member: usize,
    pub role: String,
    /// `assigned`, `revoking` while the member still has to revoke the task, or `pending` until it receives the task.
    pub phase: String,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub restore: Option<Restore>,
}

/// The progress of restoring a task's state from its changelogs.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Restore {
    pub lag: i64,
    pub end: i64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Member {
    id: MemberId,
    process_id: ProcessId,
    label: Label,
    instance_id: Option<InstanceId>,
    endpoint: Option<String>,
    topology_epoch: i32,
    #[serde(default)]
    tags: BTreeMap<String, String>,
}

impl StreamsView {
    pub(super) fn of(details: StreamsDetails, labels: Vec<Label>, health: &Health, handle: &Handle) -> Self {
        let mut replicas = task_replicas(&details.members, health);
        let mut subtopologies = Vec::new();
        for stored in details.subtopologies {
            subtopologies.push(Subtopology {
                task_count: details.task_counts.get(&stored.subtopology_id).copied(),
                copies: replicas.remove(&stored.subtopology_id).unwrap_or_default(),
                sources: stored.sources().cloned().collect(),
                repartition_sources: names(stored.repartition_source_topics),
                repartition_sinks: stored.repartition_sink_topics,
                changelogs: names(stored.state_changelog_topics),
                id: stored.subtopology_id,
            });
        }
        // Ids are usually numbers, so sort by length first to put 10 after 9.
        subtopologies.sort_by_key(|subtopology| (subtopology.id.len(), SubtopologyId::clone(&subtopology.id)));

        let image = handle.image();
        let topic_names = topic_names(&subtopologies, details.description.as_ref());
        let topics = topic_names.into_iter().filter_map(|name| image.topic(name));
        let members =
            details.members.into_iter().zip(labels).map(|(StreamsMember { id, metadata, .. }, label)| Member {
                id,
                label,
                process_id: metadata.process_id,
                instance_id: metadata.instance_id,
                endpoint: metadata.user_endpoint.map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port)),
                topology_epoch: metadata.topology_epoch,
                tags: metadata.client_tags,
            });
        Self {
            topology_epoch: details.topology_epoch,
            partition_counts: topics.map(|topic| (topic.name.clone(), topic.partition_count)).collect_map(),
            may_omit_topics: is_gateway(handle),
            subtopologies,
            description: details.description,
            takes_descriptions: handle.config().group_streams_topology_description_plugin_class.is_some(),
            members: members.collect(),
            task_offset_interval_ms: details.config.streams_task_offset_interval_ms,
        }
    }
}

fn names(topics: Vec<TopicInfo>) -> Vec<TopicName> {
    topics.into_iter().map(|topic| topic.name).collect()
}

/// The topics that the subtopologies require, and those that the description names.
fn topic_names<'a>(
    subtopologies: &'a [Subtopology],
    description: Option<&'a StreamsGroupTopologyDescriptionValue>,
) -> Vec<&'a str> {
    let mut names = Vec::new();
    for subtopology in subtopologies {
        for topics in [&subtopology.sources, &subtopology.repartition_sources, &subtopology.changelogs] {
            names.extend(topics.iter().map(TopicName::as_str));
        }
    }

    let Some(description) = description else { return names };
    let nodes = description.subtopologies.iter().flat_map(|subtopology| &subtopology.nodes);
    let global_sources = description.global_stores.iter().map(|store| &store.source);
    for node in nodes.chain(global_sources) {
        names.extend(node.source_topics.iter().map(String::as_str));
        names.extend(node.sink_topic.as_deref());
    }
    names
}

fn task_replicas(members: &[StreamsMember], health: &Health) -> BTreeMap<SubtopologyId, Vec<TaskReplica>> {
    let restores = health.restores().map(|progress| {
        let key = (progress.process_id, progress.subtopology, progress.partition, progress.role);
        (key, Restore { lag: progress.lag, end: progress.end_offset })
    });
    let restores = restores.collect_map();
    let mut by_subtopology = BTreeMap::<SubtopologyId, Vec<TaskReplica>>::new();
    for (member_index, StreamsMember { metadata, assigned, revoking, target, .. }) in members.iter().enumerate() {
        let assigned = assigned.to_tasks();
        for (role, assigned, revoking, target) in [
            (Role::Active, &assigned.active, &revoking.active, &target.active),
            (Role::Standby, &assigned.standby, &revoking.standby, &target.standby),
            (Role::Warmup, &assigned.warmup, &revoking.warmup, &target.warmup),
        ] {
            let pending = target.difference(assigned);
            for (phase, tasks) in [("assigned", assigned), ("revoking", revoking), ("pending", &pending)] {
                for (subtopology, partition) in tasks.iter() {
                    let restore = restores.get(&(&metadata.process_id, subtopology, partition, role)).copied();
                    let role = role.name().to_owned();
                    let phase = phase.to_owned();
                    let replicas = by_subtopology.entry(SubtopologyId::clone(subtopology)).or_default();
                    replicas.push(TaskReplica { partition, member: member_index, role, phase, restore });
                }
            }
        }
    }
    for replicas in by_subtopology.values_mut() {
        replicas.sort_by(|a, b| (a.partition, &a.role).cmp(&(b.partition, &b.role)));
    }
    by_subtopology
}
