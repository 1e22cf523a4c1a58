//! Maps user endpoints to the topic partitions they serve, for interactive queries. Kafka's counterpart is
//! `EndpointToPartitionsManager`.

use std::collections::BTreeMap;

use streamkeeper_base::types::{MemberId, MetadataImage, TopicName};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::streams_group_heartbeat_response as response;

use super::plan::HeartbeatPlan;
use crate::coordinator::streams::configure::ConfiguredTopology;
use crate::coordinator::streams::records::Endpoint;
use crate::coordinator::streams::tasks::{AssignedTasks, TaskSet};

/// Returns one entry per member that has an endpoint, sorted by member id. Members of the same process may share an
/// endpoint.
///
/// While source topics are missing or topics are incorrectly partitioned, the entries have no partitions. Kafka 4.4.0
/// returns `UNKNOWN_SERVER_ERROR` while topics are missing.
pub(super) fn entries(plan: &HeartbeatPlan<'_>, image: &MetadataImage) -> Vec<response::EndpointToPartitions> {
    let mut members: BTreeMap<&MemberId, (&Endpoint, Option<&AssignedTasks>)> = BTreeMap::new();
    for (member_id, metadata) in &plan.group.members {
        if let Some(endpoint) = &metadata.user_endpoint {
            let assigned = plan.group.current.get(member_id).map(|current| &current.assigned);
            members.insert(member_id, (endpoint, assigned));
        }
    }
    // The plan is not stored yet, so replace the stored entries of the sender and of the static member it replaces.
    for member_id in plan.member.replaces.into_iter().chain([&plan.member.member_id]) {
        members.remove(member_id);
    }
    if let Some(endpoint) = &plan.metadata().user_endpoint {
        members.insert(&plan.member.member_id, (endpoint, Some(&plan.current().assigned)));
    }
    members.into_values().map(|(endpoint, assigned)| entry(endpoint, assigned, &plan.configured, image)).collect()
}

fn entry(
    endpoint: &Endpoint,
    assigned: Option<&AssignedTasks>,
    configured: &ConfiguredTopology,
    image: &MetadataImage,
) -> response::EndpointToPartitions {
    let no_tasks = AssignedTasks::default();
    let assigned = assigned.unwrap_or(&no_tasks);
    let active = assigned.active.to_set();
    let mut standby = assigned.standby.clone();
    standby.extend(&assigned.warmup);
    message!(response::EndpointToPartitions {
        user_endpoint: message!(response::Endpoint { host: endpoint.host.as_str().into(), port: endpoint.port }),
        active_partitions: topic_partitions(&active, configured, image),
        standby_partitions: topic_partitions(&standby, configured, image),
    })
}

/// Returns the topic partitions that `tasks` read. If a topic has fewer partitions than its subtopology has tasks, the
/// higher-numbered tasks do not read it.
fn topic_partitions(
    tasks: &TaskSet,
    configured: &ConfiguredTopology,
    image: &MetadataImage,
) -> Vec<response::TopicPartition> {
    let Some(subtopologies) = &configured.subtopologies else { return Vec::new() };
    let mut by_topic: BTreeMap<&TopicName, Vec<i32>> = BTreeMap::new();
    for (subtopology_id, partition) in tasks.iter() {
        let Some(subtopology) = subtopologies.get(subtopology_id) else { continue };
        for topic in subtopology.source_topics.iter().chain(subtopology.repartition_source_topics.keys()) {
            if image.topic(topic).is_some_and(|existing| partition < existing.partition_count) {
                by_topic.entry(topic).or_default().push(partition);
            }
        }
    }
    let convert_topic = |(topic, mut partitions): (&TopicName, Vec<i32>)| {
        partitions.sort_unstable();
        partitions.dedup();
        message!(response::TopicPartition { topic: topic.as_str().into(), partitions: partitions })
    };
    by_topic.into_iter().map(convert_topic).collect()
}
