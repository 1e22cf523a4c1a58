//! `Metadata`, `DescribeTopicPartitions` and `DescribeCluster`, served from the metadata image. The single broker leads
//! every partition.
//!
//! Kafka's counterparts are `KafkaApis` and `KRaftMetadataCache`. `DescribeTopicPartitions` checks ACLs here, so that
//! pages contain only authorized topics. The other responses are built unfiltered, and `authorization` filters them.

use std::collections::BTreeSet;
use std::ops::{Bound, RangeInclusive};

use streamkeeper_base::config::Config;
use streamkeeper_base::types::access::ResourceType;
use streamkeeper_base::types::topic_names::{is_internal, validation_error};
use streamkeeper_base::types::{Authorizer, ErrorCode, MetadataImage, TopicId, TopicImage, TopicName};
use streamkeeper_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use streamkeeper_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use streamkeeper_protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use streamkeeper_protocol::messages::{
    DescribeClusterRequest, DescribeClusterResponse, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    MetadataRequest, MetadataResponse,
};
use streamkeeper_protocol::{ResponseMeter, StrBytes, TooLarge, message, topic_id, wire_uuid};

/// Bit field of all ACL operations that apply to a topic.
const TOPIC_OPERATIONS: i32 = 3576;

/// Bit field of all ACL operations that apply to the cluster.
const CLUSTER_OPERATIONS: i32 = 8096;

/// The authorized operations value when the client did not request them.
const OPERATIONS_OMITTED: i32 = i32::MIN;

/// The first `Metadata` version in which a client can forbid auto-creation.
const FIRST_VERSION_WITH_CREATION_FLAG: i16 = 4;
/// The first `Metadata` version that reports the authorized operations of topics.
const FIRST_VERSION_WITH_TOPIC_OPERATIONS: i16 = 8;
/// The `Metadata` versions that report the authorized operations of the cluster.
const VERSIONS_WITH_CLUSTER_OPERATIONS: RangeInclusive<i16> = 8..=10;
/// The first `Metadata` version that accepts topic ids and null names. Versions 10 and 11 have an id field, but the id
/// must be zero.
const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 12;

const BROKER_ENDPOINT: i8 = 1;
const CONTROLLER_ENDPOINT: i8 = 2;

/// Handles a `Metadata` request. `host` and `port` are the listener's advertised address.
///
/// Also returns the missing topics to auto-create, which the response still reports as unknown. A missing internal
/// topic is always created. Other topics are created only if both the request and the broker config allow it.
pub(crate) fn metadata(
    image: &MetadataImage,
    config: &Config,
    (host, port): (&str, u16),
    request: &MetadataRequest,
    version: i16,
) -> (MetadataResponse, Vec<TopicName>) {
    if let Some(rejection) = reject_if_invalid(request, version) {
        return (rejection, Vec::new());
    }
    let meter = &mut ResponseMeter::new(config.listing_bytes_max());
    let (mut topics, mut to_create) = match &request.topics {
        None => (all_topics(image, meter), Vec::new()),
        // In version 0, an empty list means all topics.
        Some(topics) if topics.is_empty() && version == 0 => (all_topics(image, meter), Vec::new()),
        Some(_) => requested_topics(image, request, meter),
    };

    let client_allows_creation = version < FIRST_VERSION_WITH_CREATION_FLAG || request.allow_auto_topic_creation;
    let allows_creation = client_allows_creation && config.auto_create_topics_enable;
    to_create.retain(|name| allows_creation || is_internal(name));

    let include_topic_operations =
        version >= FIRST_VERSION_WITH_TOPIC_OPERATIONS && request.include_topic_authorized_operations;
    for topic in &mut topics {
        let is_included = include_topic_operations && topic.name.is_some();
        topic.topic_authorized_operations = operations_if(is_included, TOPIC_OPERATIONS);
    }

    let include_cluster_operations =
        VERSIONS_WITH_CLUSTER_OPERATIONS.contains(&version) && request.include_cluster_authorized_operations;
    let broker = message!(MetadataResponseBroker {
        node_id: image.node_id,
        host: host.into(),
        port: i32::from(port),
        rack: config.broker_rack.as_deref().map(StrBytes::from),
    });
    let response = message!(MetadataResponse {
        brokers: vec![broker],
        cluster_id: Some(StrBytes::from(image.cluster_id.as_str())),
        controller_id: image.node_id,
        topics: topics,
        cluster_authorized_operations: operations_if(include_cluster_operations, CLUSTER_OPERATIONS),
    });
    (response, to_create)
}

fn operations_if(is_requested: bool, operations: i32) -> i32 {
    if is_requested { operations } else { OPERATIONS_OMITTED }
}

/// Returns an error response if any requested topic is invalid.
fn reject_if_invalid(request: &MetadataRequest, version: i16) -> Option<MetadataResponse> {
    let topics = request.topics.as_ref()?;
    if topics.iter().all(|topic| is_valid_topic(topic, version)) {
        return None;
    }

    let results = topics.iter().map(|topic| {
        message!(MetadataResponseTopic {
            error_code: ErrorCode::InvalidRequest.code(),
            name: Some(topic.name.clone().unwrap_or_default()),
            topic_id: topic.topic_id,
            topic_authorized_operations: OPERATIONS_OMITTED,
        })
    });
    Some(message!(MetadataResponse {
        controller_id: -1,
        topics: results.collect(),
        error_code: ErrorCode::InvalidRequest.code(),
    }))
}

fn is_valid_topic(topic: &MetadataRequestTopic, version: i16) -> bool {
    let has_name = topic.name.is_some();
    let has_id = !topic_id(topic.topic_id).is_zero();
    if version >= FIRST_VERSION_WITH_TOPIC_IDS { has_name || has_id } else { has_name && !has_id }
}

fn all_topics(image: &MetadataImage, meter: &mut ResponseMeter) -> Vec<MetadataResponseTopic> {
    image.topics.values().map(|topic| described_topic(topic, image, meter)).collect()
}

/// Describes each requested topic once, and returns the missing topics that could be created. As in Kafka, names are
/// ignored if the request contains any topic id.
fn requested_topics(
    image: &MetadataImage,
    request: &MetadataRequest,
    meter: &mut ResponseMeter,
) -> (Vec<MetadataResponseTopic>, Vec<TopicName>) {
    let topics = request.topics.as_deref().unwrap_or_default();
    let ids: BTreeSet<TopicId> =
        topics.iter().map(|topic| topic_id(topic.topic_id)).filter(|id| !id.is_zero()).collect();
    if !ids.is_empty() {
        let responses = ids.into_iter().map(|id| match image.topic_by_id(id) {
            Some(topic) => described_topic(topic, image, meter),
            None => unknown_id(id),
        });
        return (responses.collect(), Vec::new());
    }

    let names: BTreeSet<&str> = topics.iter().filter_map(|topic| topic.name.as_deref()).collect();
    let mut to_create = Vec::new();
    let mut responses = Vec::with_capacity(names.len());
    for name in names {
        if let Some(topic) = image.topic(name) {
            responses.push(described_topic(topic, image, meter));
            continue;
        }
        let error = missing_topic_error(name);
        if error == ErrorCode::UnknownTopicOrPartition {
            to_create.push(TopicName::from(name));
        }
        responses.push(message!(MetadataResponseTopic {
            error_code: error.code(),
            name: Some(name.into()),
            is_internal: is_internal(name),
        }));
    }
    (responses, to_create)
}

fn unknown_id(id: TopicId) -> MetadataResponseTopic {
    message!(MetadataResponseTopic {
        error_code: ErrorCode::UnknownTopicId.code(),
        name: None,
        topic_id: wire_uuid(id),
    })
}

/// The error code for a missing topic: unknown, or invalid if the name is illegal.
pub(crate) fn missing_topic_error(name: &str) -> ErrorCode {
    if validation_error(name).is_none() { ErrorCode::UnknownTopicOrPartition } else { ErrorCode::InvalidTopicException }
}

fn described_topic(topic: &TopicImage, image: &MetadataImage, meter: &mut ResponseMeter) -> MetadataResponseTopic {
    let node_id = image.node_id;
    let partition = |index: i32| {
        message!(MetadataResponsePartition {
            partition_index: index,
            leader_id: node_id,
            leader_epoch: image.leader_epoch,
            replica_nodes: vec![node_id],
            isr_nodes: vec![node_id],
        })
    };
    let mut described = message!(MetadataResponseTopic {
        name: Some(topic.name.as_str().into()),
        topic_id: wire_uuid(topic.id),
        is_internal: is_internal(&topic.name),
    });

    let partitions = (0..topic.partition_count).map(partition);
    match meter.count(&described).and_then(|()| meter.collect(partitions)) {
        Ok(partitions) => described.partitions = partitions,
        Err(TooLarge) => described.error_code = TooLarge::CODE.code(),
    }
    described
}

/// Handles `DescribeTopicPartitions` (KIP-966). Returns one page of partitions, sorted by topic name, and a cursor for
/// the next page.
pub(crate) fn describe_topic_partitions(
    image: &MetadataImage,
    config: &Config,
    authorizer: &Authorizer,
    request: &DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let mut names: BTreeSet<&str> = request.topics.iter().map(|topic| &*topic.name).collect();
    let cursor_topic = request.cursor.as_ref().map(|cursor| &*cursor.topic_name);
    let cursor_partition = request.cursor.as_ref().map_or(0, |cursor| cursor.partition_index);
    // An empty list means all topics. In that case the cursor need not name an existing topic.
    let is_for_all_topics = names.is_empty();
    let is_cursor_topic_valid = is_for_all_topics || cursor_topic.is_none_or(|name| names.contains(name));
    if !is_cursor_topic_valid || cursor_partition < 0 {
        return invalid_cursor_response(request);
    }

    let start = cursor_topic.map_or(Bound::Unbounded, Bound::Included);
    if is_for_all_topics {
        names.extend(image.topics.range::<str, _>((start, Bound::Unbounded)).map(|(name, _)| name.as_str()));
    }
    let unauthorized: Vec<&str> = names.extract_if(.., |name| !authorizer.can_describe_topic(name)).collect();

    let limit = request.response_partition_limit.min(config.max_request_partition_size_limit).max(1);
    let mut remaining = usize::try_from(limit).unwrap_or(1);
    let mut topics = Vec::new();
    let mut next_cursor = None;
    for name in names.range::<str, _>((start, Bound::Unbounded)) {
        let first_partition = if cursor_topic == Some(*name) { cursor_partition } else { 0 };
        if remaining == 0 {
            next_cursor = Some(cursor(name, first_partition));
            break;
        }
        let (mut topic, next_partition) = describe_partitions(image, name, first_partition, remaining);
        authorizer.mask_operations(&mut topic.topic_authorized_operations, ResourceType::Topic, name);
        remaining = remaining.saturating_sub(topic.partitions.len());
        topics.push(topic);
        if let Some(index) = next_partition {
            next_cursor = Some(cursor(name, index));
            break;
        }
    }

    // Only a topic that the request names is reported as unauthorized.
    if !is_for_all_topics {
        let code = ErrorCode::TopicAuthorizationFailed.code();
        for name in unauthorized {
            if cursor_topic.is_none_or(|first| name >= first) {
                let name = Some(name.into());
                topics.push(message!(DescribeTopicPartitionsResponseTopic { error_code: code, name: name }));
            }
        }
    }
    message!(DescribeTopicPartitionsResponse { topics: topics, next_cursor: next_cursor })
}

fn cursor(topic_name: &str, partition_index: i32) -> Cursor {
    message!(Cursor { topic_name: topic_name.into(), partition_index: partition_index })
}

/// Describes up to `limit` partitions of a topic, and returns the index of the next partition if any remain.
fn describe_partitions(
    image: &MetadataImage,
    name: &str,
    first_partition: i32,
    limit: usize,
) -> (DescribeTopicPartitionsResponseTopic, Option<i32>) {
    let Some(topic) = image.topic(name) else {
        let unknown = message!(DescribeTopicPartitionsResponseTopic {
            error_code: missing_topic_error(name).code(),
            name: Some(name.into()),
            is_internal: is_internal(name),
            topic_authorized_operations: TOPIC_OPERATIONS,
        });
        return (unknown, None);
    };
    let node_id = image.node_id;
    let partition = |index: i32| {
        message!(DescribeTopicPartitionsResponsePartition {
            partition_index: index,
            leader_id: node_id,
            leader_epoch: image.leader_epoch,
            replica_nodes: vec![node_id],
            isr_nodes: vec![node_id],
            eligible_leader_replicas: Some(Vec::new()),
            last_known_elr: Some(Vec::new()),
        })
    };
    let mut indexes = first_partition..topic.partition_count;
    let partitions: Vec<_> = indexes.by_ref().take(limit).map(partition).collect();
    let next = indexes.next();
    let described = message!(DescribeTopicPartitionsResponseTopic {
        name: Some(name.into()),
        topic_id: wire_uuid(topic.id),
        is_internal: is_internal(name),
        partitions: partitions,
        topic_authorized_operations: TOPIC_OPERATIONS,
    });
    (described, next)
}

fn invalid_cursor_response(request: &DescribeTopicPartitionsRequest) -> DescribeTopicPartitionsResponse {
    let topics = request.topics.iter().map(|topic| {
        message!(DescribeTopicPartitionsResponseTopic {
            error_code: ErrorCode::InvalidRequest.code(),
            name: Some(topic.name.clone()),
            topic_authorized_operations: OPERATIONS_OMITTED,
        })
    });
    message!(DescribeTopicPartitionsResponse { topics: topics.collect() })
}

/// Handles `DescribeCluster`. A broker listener rejects requests for controller endpoints.
pub(crate) fn describe_cluster(
    image: &MetadataImage,
    config: &Config,
    (host, port): (&str, u16),
    request: &DescribeClusterRequest,
) -> DescribeClusterResponse {
    let error_response = |code: ErrorCode, message: String| {
        message!(DescribeClusterResponse {
            error_code: code.code(),
            error_message: Some(message.into()),
            controller_id: -1,
            cluster_authorized_operations: OPERATIONS_OMITTED,
        })
    };
    match request.endpoint_type {
        BROKER_ENDPOINT => {}
        CONTROLLER_ENDPOINT => {
            let message =
                "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER";
            return error_response(ErrorCode::MismatchedEndpointType, message.to_owned());
        }
        other => {
            return error_response(ErrorCode::UnsupportedEndpointType, format!("Unsupported endpoint type {other}"));
        }
    }

    let operations = operations_if(request.include_cluster_authorized_operations, CLUSTER_OPERATIONS);
    let broker = message!(DescribeClusterBroker {
        broker_id: image.node_id,
        host: host.into(),
        port: i32::from(port),
        rack: config.broker_rack.as_deref().map(StrBytes::from),
    });
    message!(DescribeClusterResponse {
        endpoint_type: BROKER_ENDPOINT,
        cluster_id: image.cluster_id.as_str().into(),
        controller_id: image.node_id,
        brokers: vec![broker],
        cluster_authorized_operations: operations,
    })
}
