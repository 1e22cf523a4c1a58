//! Translates messages between the draft dialect and the released protocol.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::{
    DraftStreamsGroupHeartbeatRequest, StreamsGroupHeartbeatRequest, StreamsGroupInitializeRequest, draft,
    streams_group_heartbeat_request as request, streams_group_heartbeat_response as response,
};
use streamkeeper_protocol::{StrBytes, message};
use uuid::Uuid;

use crate::coordinator::GroupError;
use crate::coordinator::members::validation::invalid;
use crate::coordinator::streams::status::Status;

/// Status code: the group has no topology yet.
pub(super) const INITIALIZING: i8 = 0;
/// Status code: the member's topology differs from the group's.
pub(super) const INCONSISTENT_TOPOLOGY: i8 = 1;
const MISSING_SOURCE_TOPICS: i8 = 2;
const MISSING_INTERNAL_TOPICS: i8 = 3;
const SHUTDOWN_APPLICATION: i8 = 4;

/// The process id of a request that omits it.
const NO_PROCESS_ID: [u8; 16] = [0; 16];

/// Converts a draft heartbeat to a released one, dropping the fields that only the draft has.
pub(super) fn heartbeat(
    request: &DraftStreamsGroupHeartbeatRequest,
    member_id: &str,
    endpoint_epoch: i32,
) -> Result<StreamsGroupHeartbeatRequest, GroupError> {
    let tags = |tags: &Vec<draft::KeyValue>| tags.iter().map(key_value).collect();
    let process_id =
        if request.process_id == NO_PROCESS_ID { None } else { Some(uuid_text(request.process_id).into()) };
    Ok(message!(StreamsGroupHeartbeatRequest {
        group_id: request.group_id.clone(),
        member_id: member_id.into(),
        member_epoch: request.member_epoch,
        endpoint_information_epoch: endpoint_epoch,
        instance_id: request.instance_id.clone(),
        rack_id: request.rack_id.clone(),
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        active_tasks: request.active_tasks.as_deref().map(owned_tasks),
        standby_tasks: request.standby_tasks.as_deref().map(owned_tasks),
        warmup_tasks: request.warmup_tasks.as_deref().map(owned_tasks),
        process_id: process_id,
        user_endpoint: request.user_endpoint.as_deref().map(endpoint).transpose()?,
        client_tags: request.client_tags.as_ref().map(tags),
        task_offsets: request.task_offsets.as_deref().map(task_offsets),
        task_end_offsets: request.task_end_offsets.as_deref().map(task_offsets),
        shutdown_application: request.shutdown_application,
    }))
}

/// Formats a UUID as Java does. The released protocol uses this form for process ids.
pub(super) fn uuid_text(bytes: [u8; 16]) -> String {
    Uuid::from_bytes(bytes).to_string()
}

/// Parses a UUID. Returns all zeros if `text` is not a UUID.
pub(super) fn uuid_bytes(text: &str) -> [u8; 16] {
    Uuid::try_parse(text).map(Uuid::into_bytes).unwrap_or_default()
}

fn owned_tasks(tasks: &[draft::TaskIds]) -> Vec<request::TaskIds> {
    let convert = |tasks: &draft::TaskIds| {
        message!(request::TaskIds { subtopology_id: tasks.subtopology.clone(), partitions: tasks.partitions.clone() })
    };
    tasks.iter().map(convert).collect()
}

fn task_offsets(offsets: &[draft::TaskOffset]) -> Vec<request::TaskOffset> {
    let convert = |offset: &draft::TaskOffset| {
        message!(request::TaskOffset {
            subtopology_id: offset.subtopology.clone(),
            partition: offset.partition,
            offset: offset.offset,
        })
    };
    offsets.iter().map(convert).collect()
}

fn key_value(pair: &draft::KeyValue) -> request::KeyValue {
    message!(request::KeyValue { key: pair.key.clone(), value: pair.value.clone() })
}

fn endpoint(text: &str) -> Result<request::Endpoint, GroupError> {
    if let Some((host, port)) = text.rsplit_once(':')
        && !host.is_empty()
        && let Ok(port) = port.parse::<u16>()
    {
        return Ok(message!(request::Endpoint { host: host.into(), port: port }));
    }
    invalid(format!("UserEndpoint must be host:port, but it is '{text}'."))
}

/// Converts the request's topology, with topology epoch 0.
pub(super) fn topology(request: &StreamsGroupInitializeRequest) -> request::Topology {
    let info = |topic: &draft::TopicInfo| {
        message!(request::TopicInfo {
            name: topic.name.clone(),
            partitions: topic.partitions,
            topic_configs: topic.topic_configs.iter().flatten().map(key_value).collect(),
        })
    };
    let subtopology = |subtopology: &draft::Subtopology| {
        message!(request::Subtopology {
            subtopology_id: subtopology.subtopology.clone(),
            source_topics: subtopology.source_topics.clone(),
            source_topic_regex: subtopology.source_topic_regex.iter().cloned().collect(),
            state_changelog_topics: subtopology.state_changelog_topics.iter().map(info).collect(),
            repartition_sink_topics: subtopology.repartition_sink_topics.clone(),
            repartition_source_topics: subtopology.repartition_source_topics.iter().map(info).collect(),
        })
    };
    message!(request::Topology { epoch: 0, subtopologies: request.topology.iter().map(subtopology).collect() })
}

/// Converts the assigned tasks of a heartbeat response.
pub(super) fn assigned_tasks(tasks: Vec<response::TaskIds>) -> Vec<draft::TaskIds> {
    let convert =
        |tasks: response::TaskIds| draft::TaskIds { subtopology: tasks.subtopology_id, partitions: tasks.partitions };
    tasks.into_iter().map(convert).collect()
}

/// Converts a status, or returns `None` if the draft has no equivalent. The draft detects a stale topology by comparing
/// topology ids instead.
pub(super) fn status(status: &response::Status) -> Option<draft::Status> {
    let has_code = |expected: Status| status.status_code == expected.code();
    let status_code = if has_code(Status::MissingSourceTopics) {
        MISSING_SOURCE_TOPICS
    } else if has_code(Status::MissingInternalTopics) || has_code(Status::IncorrectlyPartitionedTopics) {
        MISSING_INTERNAL_TOPICS
    } else if has_code(Status::ShutdownApplication) {
        SHUTDOWN_APPLICATION
    } else {
        return None;
    };
    Some(draft::Status { status_code, status_detail: status.status_detail.clone() })
}

/// Merges the active and standby partitions of each endpoint. Members with the same endpoint share an entry.
pub(super) fn endpoints(members: &[response::EndpointToPartitions]) -> Vec<draft::EndpointInfo> {
    let mut endpoints: BTreeMap<String, BTreeMap<&str, BTreeSet<i32>>> = BTreeMap::new();
    for member in members {
        let endpoint = format!("{}:{}", member.user_endpoint.host, member.user_endpoint.port);
        let topics = endpoints.entry(endpoint).or_default();
        for topic in member.active_partitions.iter().chain(&member.standby_partitions) {
            topics.entry(&*topic.topic).or_default().extend(&topic.partitions);
        }
    }
    let convert_topic = |(topic, partitions): (&str, BTreeSet<i32>)| draft::TopicPartition {
        topic: topic.into(),
        partitions: partitions.into_iter().collect(),
    };
    let convert = |(endpoint, topics): (String, BTreeMap<&str, BTreeSet<i32>>)| draft::EndpointInfo {
        user_endpoint: endpoint.into(),
        partitions: topics.into_iter().map(convert_topic).collect(),
    };
    endpoints.into_iter().map(convert).collect()
}

/// Replaces the error codes that the draft does not define for heartbeats. Each replacement causes the same client
/// behaviour as the original code.
pub(super) fn heartbeat_error(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::GroupIdNotFound => ErrorCode::UnknownMemberId,
        ErrorCode::FencedInstanceId => ErrorCode::UnreleasedInstanceId,
        ErrorCode::StreamsInvalidTopology => ErrorCode::InvalidRequest,
        code => code,
    }
}

/// Builds a status from a draft status code.
pub(super) fn draft_status(status_code: i8, text: impl Into<StrBytes>) -> draft::Status {
    draft::Status { status_code, status_detail: text.into() }
}
