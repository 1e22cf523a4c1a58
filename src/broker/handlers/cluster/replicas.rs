//! Partition reassignment (KIP-455), leader election (KIP-460) and `DescribeQuorum` (KIP-595), served from the metadata
//! image. With a single broker, partitions cannot move, leaders cannot change and the quorum has one voter.
//!
//! Kafka's counterparts are `ReplicationControlManager` and `KafkaRaftClient`.

use streamkeeper_base::types::{ErrorCode, MetadataImage, TimestampMs};
use streamkeeper_protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use streamkeeper_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use streamkeeper_protocol::messages::describe_quorum_response::{
    Listener, Node, PartitionData, ReplicaState, TopicData,
};
use streamkeeper_protocol::messages::elect_leaders_request::TopicPartitions;
use streamkeeper_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use streamkeeper_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, DescribeQuorumRequest,
    DescribeQuorumResponse, ElectLeadersRequest, ElectLeadersResponse, ListPartitionReassignmentsResponse,
};
use streamkeeper_protocol::{ErrorMessages, StrBytes, message};
use streamkeeper_state::metadata::{CLUSTER_METADATA, MetadataError, check_assigned_brokers};

/// The valid election types: preferred (0) and unclean (1).
const ELECTION_TYPES: std::ops::RangeInclusive<i8> = 0..=1;
/// The first `ElectLeaders` version with a top-level error code.
const FIRST_ELECT_VERSION_WITH_ERROR_CODE: i16 = 1;

/// The first `DescribeQuorum` version that returns node endpoints.
const FIRST_QUORUM_VERSION_WITH_NODES: i16 = 2;
/// The quorum's leader epoch. It is constant because the leader never changes, and Kafka's quorum epochs start at 1.
const QUORUM_EPOCH: i32 = 1;

/// Handles `ListPartitionReassignments`. No reassignment is ever in progress.
pub(crate) fn list_partition_reassignments() -> ListPartitionReassignmentsResponse {
    message!(ListPartitionReassignmentsResponse { error_message: None })
}

/// Handles `AlterPartitionReassignments`. Only a reassignment to the current broker succeeds.
pub(crate) fn alter_partition_reassignments(
    image: &MetadataImage,
    request: &AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let mut messages = ErrorMessages::new();
    let mut responses = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let name = topic.name.as_str();
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            let (code, text) = check_reassignment(image, name, partition, &mut messages);
            partitions.push(message!(ReassignablePartitionResponse {
                partition_index: partition.partition_index,
                error_code: code.code(),
                error_message: text,
            }));
        }
        responses.push(message!(ReassignableTopicResponse { name: topic.name.clone(), partitions: partitions }));
    }
    message!(AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: request.allow_replication_factor_change,
        error_message: None,
        responses: responses,
    })
}

/// The error code and message for the reassignment of one partition.
fn check_reassignment(
    image: &MetadataImage,
    topic: &str,
    partition: &ReassignablePartition,
    messages: &mut ErrorMessages,
) -> (ErrorCode, Option<StrBytes>) {
    let index = partition.partition_index;
    let Some(topic_image) = image.topic(topic) else {
        let text = messages.add(|| format!("Unable to find a topic named {topic}."));
        return (ErrorCode::UnknownTopicOrPartition, text);
    };
    if !(0..topic_image.partition_count).contains(&index) {
        let text = messages.add(|| format!("Unable to find partition {topic}:{index}."));
        return (ErrorCode::UnknownTopicOrPartition, text);
    }

    // Null replicas mean "cancel the reassignment".
    let Some(replicas) = &partition.replicas else { return (ErrorCode::NoReassignmentInProgress, None) };
    match check_assigned_brokers(image.node_id, replicas) {
        Ok(()) => (ErrorCode::None, None),
        Err(MetadataError { code, message }) => (code, message.and_then(|text| messages.add(|| text))),
    }
}

/// Handles `ElectLeaders`. No election is ever needed.
pub(crate) fn elect_leaders(
    image: &MetadataImage,
    request: &ElectLeadersRequest,
    version: i16,
) -> ElectLeadersResponse {
    let mut messages = ErrorMessages::new();
    let is_valid_type = ELECTION_TYPES.contains(&request.election_type);
    let top_level_error = if is_valid_type { ErrorCode::None } else { ErrorCode::InvalidRequest };
    let partition_result = |topic: &str, index: i32| {
        let (code, text) = if is_valid_type {
            check_election(image, topic, index, &mut messages)
        } else {
            (top_level_error, messages.add(|| format!("Unknown election type {}", request.election_type)))
        };
        message!(PartitionResult { partition_id: index, error_code: code.code(), error_message: text })
    };

    let results = if let Some(topics) = &request.topic_partitions {
        election_results(topics, partition_result)
    } else {
        // The request is for all partitions. Kafka then reports only the partitions whose leader changed, so each topic
        // gets an empty result.
        let names = image.topics.keys();
        names.map(|name| message!(ReplicaElectionResult { topic: name.as_str().into() })).collect()
    };

    let mut response = message!(ElectLeadersResponse { replica_election_results: results });
    if version >= FIRST_ELECT_VERSION_WITH_ERROR_CODE {
        response.error_code = top_level_error.code();
    }
    response
}

/// The error code and message for the election in one partition.
fn check_election(
    image: &MetadataImage,
    topic: &str,
    index: i32,
    messages: &mut ErrorMessages,
) -> (ErrorCode, Option<StrBytes>) {
    let Some(topic_image) = image.topic(topic) else {
        let text = messages.add(|| format!("No such topic as {topic}"));
        return (ErrorCode::UnknownTopicOrPartition, text);
    };
    if !(0..topic_image.partition_count).contains(&index) {
        let text = messages.add(|| format!("No such partition as {topic}-{index}"));
        return (ErrorCode::UnknownTopicOrPartition, text);
    }
    let text = messages.add(|| "Leader election not needed for topic partition.".to_owned());
    (ErrorCode::ElectionNotNeeded, text)
}

fn election_results(
    topics: &[TopicPartitions],
    mut result_of: impl FnMut(&str, i32) -> PartitionResult,
) -> Vec<ReplicaElectionResult> {
    let mut results = Vec::with_capacity(topics.len());
    for topic in topics {
        // Call `as_str` once per topic, because each call validates the whole name.
        let name = topic.topic.as_str();
        let partitions = topic.partitions.iter().map(|index| result_of(name, *index)).collect();
        results.push(message!(ReplicaElectionResult { topic: topic.topic.clone(), partition_result: partitions }));
    }
    results
}

/// Handles `DescribeQuorum`. This node is the only voter, and the metadata image's LSN serves as the last offset of the
/// metadata log. `host` and `port` are the listener's advertised address.
pub(crate) fn describe_quorum(
    image: &MetadataImage,
    (host, port): (&str, u16),
    now: TimestampMs,
    request: &DescribeQuorumRequest,
    version: i16,
) -> DescribeQuorumResponse {
    if !is_for_metadata_partition(request) {
        return unknown_partitions_response(request);
    }

    // The log end offset is one past the last record, so it is never 0.
    let log_end_offset = i64::try_from(image.lsn.0).unwrap_or(i64::MAX).saturating_add(1);
    let voter = message!(ReplicaState {
        replica_id: image.node_id,
        log_end_offset: log_end_offset,
        last_fetch_timestamp: now.0,
        last_caught_up_timestamp: now.0,
    });
    let partition = message!(PartitionData {
        leader_id: image.node_id,
        leader_epoch: QUORUM_EPOCH,
        high_watermark: log_end_offset,
        current_voters: vec![voter],
    });
    let topic = message!(TopicData { topic_name: CLUSTER_METADATA.into(), partitions: vec![partition] });
    let listener = message!(Listener { name: "PLAINTEXT".into(), host: host.into(), port: port });
    let node = message!(Node { node_id: image.node_id, listeners: vec![listener] });
    let nodes = if version >= FIRST_QUORUM_VERSION_WITH_NODES { vec![node] } else { Vec::new() };
    message!(DescribeQuorumResponse { topics: vec![topic], nodes: nodes })
}

/// Whether the request names the metadata log's only partition, and nothing else.
fn is_for_metadata_partition(request: &DescribeQuorumRequest) -> bool {
    let [topic] = request.topics.as_slice() else { return false };
    let [partition] = topic.partitions.as_slice() else { return false };
    *topic.topic_name == *CLUSTER_METADATA && partition.partition_index == 0
}

fn unknown_partitions_response(request: &DescribeQuorumRequest) -> DescribeQuorumResponse {
    let mut messages = ErrorMessages::new();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let partitions = topic.partitions.iter().map(|partition| {
            message!(PartitionData {
                partition_index: partition.partition_index,
                error_code: ErrorCode::UnknownTopicOrPartition.code(),
                error_message: messages.add(|| "This server does not host this topic-partition.".to_owned()),
            })
        });
        topics.push(message!(TopicData { topic_name: topic.topic_name.clone(), partitions: partitions.collect() }));
    }
    message!(DescribeQuorumResponse { topics: topics })
}
