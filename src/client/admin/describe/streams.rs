//! Parses `StreamsGroupDescribe` responses (KIP-1071), including the topology.

use std::collections::BTreeMap;

use streamkeeper_base::types::CollectMap;
use streamkeeper_protocol::messages::{
    DescribedStreamsGroup, StreamsGroupDescribeResponse, streams_group_describe_response as wire,
};

use super::super::{
    AdminError, ByGroup, GroupDetails, GroupType, InternalTopic, MemberDetails, Node, StreamsMember,
    SubtopologyDetails, Tasks, TopologyDescription, TopologyDescriptionStatus, TopologyDetails, TopologyNode,
};
use super::{merge_results, partitions, strings};

pub(super) fn read(response: &StreamsGroupDescribeResponse, node: &Node, _: &[String]) -> ByGroup<GroupDetails> {
    merge_results(response.groups.iter().map(|described| (described.group_id.to_string(), group(described, node))))
}

fn group(described: &DescribedStreamsGroup, node: &Node) -> Result<GroupDetails, AdminError> {
    Ok(GroupDetails {
        group: description!(described, GroupType::Streams, node)?,
        protocol: "streams".to_owned(),
        assignor: described.assignor_name.as_ref().map(ToString::to_string).unwrap_or_default(),
        group_epoch: Some(described.group_epoch),
        assignment_epoch: Some(described.assignment_epoch),
        members: described.members.iter().map(member).collect(),
        topology: described.topology.as_ref().map(topology),
        topology_description: topology_description_status(described),
    })
}

fn member(described: &wire::Member) -> MemberDetails {
    let endpoint = described.user_endpoint.as_ref();
    let streams = StreamsMember {
        topology_epoch: described.topology_epoch,
        process_id: described.process_id.to_string(),
        user_endpoint: endpoint.map(|endpoint| (endpoint.host.to_string(), endpoint.port)),
        client_tags: pairs(&described.client_tags),
        tasks: tasks(&described.assignment),
        target_tasks: tasks(&described.target_assignment),
        task_offsets: offsets(&described.task_offsets),
        task_end_offsets: offsets(&described.task_end_offsets),
    };
    MemberDetails {
        member_id: described.member_id.to_string(),
        instance_id: described.instance_id.as_ref().map(ToString::to_string),
        rack_id: described.rack_id.as_ref().map(ToString::to_string),
        client_id: described.client_id.to_string(),
        host: described.client_host.to_string(),
        member_epoch: Some(described.member_epoch),
        is_classic: Some(described.is_classic),
        streams: Some(streams),
        ..MemberDetails::default()
    }
}

fn pairs(pairs: &[wire::KeyValue]) -> BTreeMap<String, String> {
    pairs.iter().map(|pair| (pair.key.to_string(), pair.value.to_string())).collect_map()
}

fn offsets(offsets: &[wire::TaskOffset]) -> BTreeMap<(String, i32), i64> {
    offsets.iter().map(|task| ((task.subtopology_id.to_string(), task.partition), task.offset)).collect_map()
}

fn tasks(assignment: &wire::Assignment) -> Tasks {
    let by_role =
        |tasks: &[wire::TaskIds]| partitions(tasks.iter().map(|tasks| (&*tasks.subtopology_id, &tasks.partitions[..])));
    Tasks {
        active: by_role(&assignment.active_tasks),
        standby: by_role(&assignment.standby_tasks),
        warmup: by_role(&assignment.warmup_tasks),
    }
}

fn topology(topology: &wire::Topology) -> TopologyDetails {
    let internal_topics = |topics: &[wire::TopicInfo]| {
        let internal_topic = |topic: &wire::TopicInfo| InternalTopic {
            name: topic.name.to_string(),
            partitions: topic.partitions,
            replication_factor: topic.replication_factor,
            configs: pairs(&topic.topic_configs),
        };
        topics.iter().map(internal_topic).collect()
    };
    let subtopology = |subtopology: &wire::Subtopology| SubtopologyDetails {
        id: subtopology.subtopology_id.to_string(),
        source_topics: strings(&subtopology.source_topics),
        repartition_sink_topics: strings(&subtopology.repartition_sink_topics),
        repartition_source_topics: internal_topics(&subtopology.repartition_source_topics),
        changelog_topics: internal_topics(&subtopology.state_changelog_topics),
    };
    TopologyDetails {
        epoch: topology.epoch,
        subtopologies: topology.subtopologies.iter().flatten().map(subtopology).collect(),
    }
}

fn topology_description_status(described: &DescribedStreamsGroup) -> TopologyDescriptionStatus {
    const NOT_REQUESTED: i8 = 0;
    const NOT_STORED: i8 = 1;
    const AVAILABLE: i8 = 3;
    match (described.topology_description_status, &described.topology_description) {
        (NOT_REQUESTED, _) => TopologyDescriptionStatus::NotRequested,
        (NOT_STORED, _) => TopologyDescriptionStatus::NotStored,
        (AVAILABLE, Some(description)) => TopologyDescriptionStatus::Available(topology_description(description)),
        _ => TopologyDescriptionStatus::Failed,
    }
}

fn topology_description(description: &wire::TopologyDescription) -> TopologyDescription {
    let subtopologies = description.subtopologies.iter();
    let stores = description.global_stores.iter();
    TopologyDescription {
        subtopologies: subtopologies
            .map(|subtopology| {
                (subtopology.subtopology_id.to_string(), subtopology.nodes.iter().map(topology_node).collect())
            })
            .collect(),
        global_stores: stores.map(|store| (topology_node(&store.source), topology_node(&store.processor))).collect(),
    }
}

fn topology_node(described: &wire::TopologyDescriptionNode) -> TopologyNode {
    TopologyNode {
        name: described.name.to_string(),
        node_type: described.node_type,
        source_topics: strings(&described.source_topics),
        sink_topic: described.sink_topic.as_ref().map(ToString::to_string),
        stores: strings(&described.stores),
        successors: strings(&described.successors),
    }
}
