//! The specs of the APIs for committed offsets.

use streamkeeper_base::types::ErrorCode;

use super::injection::is_topic_error;
use super::lists::{List, entry_bytes, fail_each, partition_list};
use super::{Injection, Item, ItemKey, Selection, Spec, Specified};
use crate::messages::{
    OffsetCommitRequest, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchRequest, OffsetFetchResponse,
    TxnOffsetCommitRequest, offset_commit_response, offset_delete_response, offset_fetch_response,
    txn_offset_commit_response,
};
use crate::normalize::{check_topics, dedup_by, keys_of, merge_topics, respond_to_each};
use crate::shape::shapes;
use crate::versions::OFFSET_FETCH_BATCHED_SINCE;
use crate::{Response, StrBytes, message};

/// The first `OffsetFetch` version with a top-level error code.
const OFFSET_FETCH_TOP_LEVEL_SINCE: i16 = 2;

shapes! { offset_commit_request:
    OffsetCommitRequest {
        group_id, generation_id_or_member_epoch, member_id, group_instance_id.since(7), retention_time_ms.until(4),
        topics,
    }
    OffsetCommitRequestPartition {
        partition_index, committed_offset, committed_leader_epoch.since(6), committed_metadata,
    }
    OffsetCommitRequestTopic { name.until(9), topic_id.since(10), partitions }
}

impl Specified for OffsetCommitRequest {
    const SPEC: Spec<Self> = partition_list! {
        topics.partitions => topics.partitions,
        topic: offset_commit_response::OffsetCommitResponseTopic, name [name], id [topic_id],
        failed: |partition, code| message!(offset_commit_response::OffsetCommitResponsePartition {
            partition_index: partition.partition_index,
            error_code: code,
        }),
        duplicates: respond_to_each,
        select_by: [partition_index => partition_index, Group group_id],
    };
}

shapes! { txn_offset_commit_request:
    TxnOffsetCommitRequest {
        transactional_id, group_id, producer_id, producer_epoch, generation_id_or_member_epoch.since(3),
        member_id.since(3), group_instance_id.since(3), topics,
    }
    TxnOffsetCommitRequestPartition {
        partition_index, committed_offset, committed_leader_epoch.since(2), committed_metadata,
    }
    TxnOffsetCommitRequestTopic { name.until(5), topic_id.since(6), partitions }
}

impl Specified for TxnOffsetCommitRequest {
    const SPEC: Spec<Self> = partition_list! {
        topics.partitions => topics.partitions,
        topic: txn_offset_commit_response::TxnOffsetCommitResponseTopic, name [name], id [topic_id],
        failed: |partition, code| message!(txn_offset_commit_response::TxnOffsetCommitResponsePartition {
            partition_index: partition.partition_index,
            error_code: code,
        }),
        duplicates: respond_to_each,
        select_by: [partition_index => partition_index, Group group_id, TransactionalId transactional_id],
    };
}

shapes! { offset_fetch_request:
    OffsetFetchRequest { group_id.until(7), topics.until(7), groups.since(8), require_stable.since(7) }
    OffsetFetchRequestTopics { name.until(9), topic_id.since(10), partition_indexes }
    OffsetFetchRequestGroup { group_id, member_id.since(9), member_epoch.since(9), topics }
    OffsetFetchRequestTopic { name, partition_indexes }
}

impl Specified for OffsetFetchRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: offset_fetch_error,
        entry_bytes: entry_bytes! {
            topics => topics,
            topics.partition_indexes => topics.partitions,
            groups => groups,
            groups.topics => groups.topics,
            groups.topics.partition_indexes => groups.topics.partitions,
        },
        normalize: normalize_offset_fetch,
        injection: |_, _, error| {
            let is_partition_error = is_topic_error(error) || error == ErrorCode::UnstableOffsetCommit;
            is_partition_error.then_some(Injection::Amend(amend_offsets))
        },
        selection: Selection::Items {
            keys: &[ItemKey::Group],
            retain: |request, version, keep| {
                if version >= OFFSET_FETCH_BATCHED_SINCE {
                    request.groups.retain(|group| keep(Item::of_group(&group.group_id)));
                } else {
                    keep(Item::of_group(&request.group_id));
                }
            },
            merge: |response, failed| response.groups.extend(failed.groups),
        },
    };
}

fn offset_fetch_error(request: &OffsetFetchRequest, version: i16, error: ErrorCode) -> OffsetFetchResponse {
    use offset_fetch_response::{OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponseTopic};
    if version >= OFFSET_FETCH_BATCHED_SINCE {
        let groups = fail_each(&request.groups, error, |group, code| {
            message!(OffsetFetchResponseGroup { group_id: group.group_id.clone(), error_code: code })
        });
        return message!(OffsetFetchResponse { groups: groups });
    }
    if version >= OFFSET_FETCH_TOP_LEVEL_SINCE {
        return message!(OffsetFetchResponse { error_code: error.code() });
    }

    let topics = request.topics.items().iter().map(|topic| {
        let partitions = fail_each(&topic.partition_indexes, error, |index, code| {
            message!(OffsetFetchResponsePartition {
                partition_index: *index,
                committed_offset: -1,
                metadata: Some(StrBytes::default()),
                error_code: code,
            })
        });
        message!(OffsetFetchResponseTopic { name: topic.name.clone(), partitions: partitions })
    });
    message!(OffsetFetchResponse { topics: topics.collect() })
}

/// Two entries for the same group are duplicates only if they also have the same member and partitions. Otherwise
/// their results can differ.
fn normalize_offset_fetch(request: &mut OffsetFetchRequest) -> Result<(), ErrorCode> {
    if let Some(topics) = &mut request.topics {
        merge_topics!(&mut *topics, name, partition_indexes, |index| *index);
        check_topics!(topics.iter(), name, partition_indexes)?;
    }

    for topics in request.groups.iter_mut().filter_map(|group| group.topics.as_mut()) {
        merge_topics!(topics, name + topic_id, partition_indexes, |index| *index);
    }
    dedup_by(&mut request.groups, |group| {
        let topics = keys_of(group.topics.as_deref(), |topic| {
            (topic.name.clone(), topic.topic_id, topic.partition_indexes.clone())
        });
        (group.group_id.clone(), group.member_id.clone(), group.member_epoch, topics)
    });
    check_topics!(request.groups.iter().flat_map(|group| group.topics.items()), name, partition_indexes)
}

fn amend_offsets(response: &mut Response, error: ErrorCode) {
    let Response::OffsetFetch(response) = response else { return };
    // Batched versions have the same fields in other structs.
    macro_rules! mark {
        ($topics:expr) => {
            for partition in $topics.flat_map(|topic| &mut topic.partitions) {
                partition.committed_offset = -1;
                partition.committed_leader_epoch = -1;
                partition.metadata = Some(StrBytes::default());
                partition.error_code = error.code();
            }
        };
    }
    mark!(response.topics.iter_mut());
    mark!(response.groups.iter_mut().flat_map(|group| &mut group.topics));
}

shapes! { offset_delete_request:
    OffsetDeleteRequest { group_id, topics }
    OffsetDeleteRequestPartition { partition_index }
    OffsetDeleteRequestTopic { name, partitions }
}

impl Specified for OffsetDeleteRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: |_, _, error| message!(OffsetDeleteResponse { error_code: error.code() }),
        injection: |request, version, error| {
            let is_partition_error = is_topic_error(error) || error == ErrorCode::GroupSubscribedToTopic;
            is_partition_error.then(|| Injection::respond(DELETED_PARTITIONS.error_response(request, version, error)))
        },
        selection: Selection::Group(|request| &request.group_id),
        ..DELETED_PARTITIONS
    };
}

const DELETED_PARTITIONS: Spec<OffsetDeleteRequest> = partition_list! {
    topics.partitions => topics.partitions,
    topic: offset_delete_response::OffsetDeleteResponseTopic, name [name], id [],
    failed: |partition, code| message!(offset_delete_response::OffsetDeleteResponsePartition {
        partition_index: partition.partition_index,
        error_code: code,
    }),
    duplicates: |topics| merge_topics!(topics, name, partitions, |partition| partition.partition_index),
    select_by: [],
};
