//! The specs of the APIs that describe, create and delete topics.

use streamkeeper_base::types::ErrorCode;

use super::injection::is_replica_error;
use super::lists::{List, entry_bytes, fail_each, flat_list};
use super::{Injection, Item, ItemKey, Selection, Spec, Specified};
use crate::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DeleteTopicsResponse,
    DescribeTopicPartitionsRequest, MetadataRequest, MetadataResponse, create_partitions_response,
    create_topics_response, delete_topics_response, describe_topic_partitions_response, metadata_response,
};
use crate::normalize::{dedup_by, leave_to_handler};
use crate::shape::shapes;
use crate::versions::DELETE_TOPICS_IDS_SINCE;
use crate::{Response, StrBytes, message};

/// The first `Metadata` version whose response may have null topic names.
const METADATA_NULL_NAMES_SINCE: i16 = 12;
/// The first `Metadata` version with a top-level error code.
const METADATA_TOP_LEVEL_SINCE: i16 = 13;

/// Sets a replica error on each partition, or on the topic if it has no partitions. Sets any other error on the topic.
///
/// This is a macro because `Metadata` and `DescribeTopicPartitions` have the same fields in different structs.
macro_rules! mark_topics {
    ($topics:expr, $error:ident) => {
        for topic in &mut $topics {
            if topic.partitions.is_empty() || !is_replica_error($error) {
                topic.error_code = $error.code();
                topic.partitions = Vec::new();
            }
            for partition in &mut topic.partitions {
                partition.error_code = $error.code();
                if $error != ErrorCode::ReplicaNotAvailable {
                    partition.leader_id = -1;
                }
            }
        }
    };
}

shapes! { metadata_request:
    MetadataRequest {
        topics, allow_auto_topic_creation.since(4), include_cluster_authorized_operations.since(8).until(10),
        include_topic_authorized_operations.since(8),
    }
    MetadataRequestTopic { topic_id.since(10), name }
}

impl Specified for MetadataRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: metadata_error,
        entry_bytes: entry_bytes!(topics => topics),
        normalize: |request| {
            if let Some(topics) = &mut request.topics {
                dedup_by(topics, |topic| (topic.name.clone(), topic.topic_id));
            }
            Ok(())
        },
        injection: |request, version, error| Some(metadata_injection(request, version, error)),
        selection: Selection::Items {
            keys: &[ItemKey::Topic],
            retain: |request, _, keep| {
                if let Some(topics) = &mut request.topics {
                    topics.retain(|topic| keep(Item::of_topic_name_or_id(topic.name.as_deref(), topic.topic_id)));
                }
            },
            // If the request is for all topics, the normal response already lists the failed topics. Replace them.
            merge: |response, failed| {
                response.topics.retain(|old| failed.topics.iter().all(|new| new.name != old.name));
                response.topics.extend(failed.topics);
            },
        },
    };
}

fn metadata_error(request: &MetadataRequest, version: i16, error: ErrorCode) -> MetadataResponse {
    let topics = fail_each(request.topics.items(), error, |topic, code| {
        let mut name = topic.name.clone();
        if name.is_none() && version < METADATA_NULL_NAMES_SINCE {
            name = Some(StrBytes::default());
        }
        message!(metadata_response::MetadataResponseTopic { error_code: code, name: name, topic_id: topic.topic_id })
    });
    let mut response = message!(MetadataResponse { topics: topics });
    if version >= METADATA_TOP_LEVEL_SINCE {
        response.error_code = error.code();
    }
    response
}

/// Clients ignore a `Metadata` response without brokers, so any error other than `REBOOTSTRAP_REQUIRED` is added to the
/// topics of a real response.
fn metadata_injection(request: &MetadataRequest, version: i16, error: ErrorCode) -> Injection {
    if error == ErrorCode::RebootstrapRequired && version >= METADATA_TOP_LEVEL_SINCE {
        Injection::respond(message!(MetadataResponse { error_code: error.code() }))
    } else if version > 0 && request.topics.as_ref().is_some_and(Vec::is_empty) {
        // An empty list requests no topics, except in version 0, where it requests all of them.
        Injection::Skip
    } else {
        Injection::Amend(amend_metadata)
    }
}

fn amend_metadata(response: &mut Response, error: ErrorCode) {
    let Response::Metadata(response) = response else { return };
    mark_topics!(response.topics, error);
}

shapes! { describe_topic_partitions_request:
    DescribeTopicPartitionsRequest { topics, response_partition_limit, cursor }
    Cursor { topic_name, partition_index }
    TopicRequest { name }
}

impl Specified for DescribeTopicPartitionsRequest {
    const SPEC: Spec<Self> = Spec {
        injection: |_, _, error| is_replica_error(error).then_some(Injection::Amend(amend_topic_partitions)),
        ..flat_list! {
            topics => topics,
            failed: |topic, code| message!(describe_topic_partitions_response::DescribeTopicPartitionsResponseTopic {
                name: Some(topic.name.clone()),
                error_code: code,
            }),
            duplicates: |topics| dedup_by(topics, |topic| topic.name.clone()),
            select_by: [],
        }
    };
}

fn amend_topic_partitions(response: &mut Response, error: ErrorCode) {
    let Response::DescribeTopicPartitions(response) = response else { return };
    mark_topics!(response.topics, error);
}

shapes! { create_topics_request:
    CreateTopicsRequest { topics, timeout_ms, validate_only }
    CreatableTopicConfig { name, value }
    CreatableReplicaAssignment { partition_index, broker_ids }
    CreatableTopic { name, num_partitions, replication_factor, assignments, configs }
}

impl Specified for CreateTopicsRequest {
    const SPEC: Spec<Self> = flat_list! {
        topics => topics,
        failed: |topic, code| message!(create_topics_response::CreatableTopicResult {
            name: topic.name.clone(),
            error_code: code,
        }),
        duplicates: leave_to_handler,
        select_by: [Topic, |topic| Item::of_topic(&topic.name)],
    };
}

shapes! { create_partitions_request:
    CreatePartitionsRequest { topics, timeout_ms, validate_only }
    CreatePartitionsAssignment { broker_ids }
    CreatePartitionsTopic { name, count, assignments }
}

impl Specified for CreatePartitionsRequest {
    const SPEC: Spec<Self> = flat_list! {
        topics => results,
        failed: |topic, code| message!(create_partitions_response::CreatePartitionsTopicResult {
            name: topic.name.clone(),
            error_code: code,
        }),
        duplicates: leave_to_handler,
        select_by: [Topic, |topic| Item::of_topic(&topic.name)],
    };
}

shapes! { delete_topics_request:
    DeleteTopicsRequest { topics.since(6), topic_names.until(5), timeout_ms }
    DeleteTopicState { name, topic_id }
}

impl Specified for DeleteTopicsRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: delete_topics_error,
        entry_bytes: entry_bytes!(topics => responses, topic_names => responses),
        // A duplicate is an error that the handler reports.
        normalize: |_| Ok(()),
        injection: |_, _, _| None,
        selection: Selection::Items {
            keys: &[ItemKey::Topic],
            retain: |request, _, keep| {
                request.topic_names.retain(|name| keep(Item::of_topic(name)));
                request.topics.retain(|topic| keep(Item::of_topic_name_or_id(topic.name.as_deref(), topic.topic_id)));
            },
            merge: |response, failed| response.responses.extend(failed.responses),
        },
    };
}

fn delete_topics_error(request: &DeleteTopicsRequest, version: i16, error: ErrorCode) -> DeleteTopicsResponse {
    use delete_topics_response::DeletableTopicResult;
    let responses = if version >= DELETE_TOPICS_IDS_SINCE {
        fail_each(&request.topics, error, |topic, code| {
            message!(DeletableTopicResult { name: topic.name.clone(), topic_id: topic.topic_id, error_code: code })
        })
    } else {
        fail_each(&request.topic_names, error, |name, code| {
            message!(DeletableTopicResult { name: Some(name.clone()), error_code: code })
        })
    };
    message!(DeleteTopicsResponse { responses: responses })
}
