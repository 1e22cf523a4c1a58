//! The specs of the APIs for the records, start offsets and state of share partitions (KIP-932).

use bytes::Bytes;
use streamkeeper_base::types::ErrorCode;

use super::injection::{is_replica_error, is_topic_error};
use super::lists::{List, entry_bytes, fail_each, flat_list, flat_selection, partition_list};
use super::{Injection, Item, Selection, Spec, Specified};
use crate::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse, DeleteShareGroupStateRequest, DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsResponse, InitializeShareGroupStateRequest, ReadShareGroupStateRequest,
    ReadShareGroupStateSummaryRequest, ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest,
    ShareFetchResponse, WriteShareGroupStateRequest, alter_share_group_offsets_response,
    delete_share_group_offsets_response, delete_share_group_state_response, describe_share_group_offsets_response,
    initialize_share_group_state_response, read_share_group_state_response, read_share_group_state_summary_response,
    share_acknowledge_response, share_fetch_request, share_fetch_response, write_share_group_state_response,
};
use crate::normalize::{check_topics, dedup_by, keys_of, leave_to_handler, merge_topics, respond_to_each};
use crate::shape::shapes;
use crate::{Response, message};

/// Whether Kafka reports `error` on each share partition instead of on the request or its group.
fn is_share_partition_error(error: ErrorCode) -> bool {
    use ErrorCode::{
        CorruptMessage, FencedLeaderEpoch, FencedStateEpoch, InconsistentTopicId, InvalidRecordState,
        KafkaStorageError, NotLeaderOrFollower, OffsetNotAvailable, OffsetOutOfRange, UnknownLeaderEpoch,
    };
    let is_leader_error =
        matches!(error, NotLeaderOrFollower | FencedLeaderEpoch | UnknownLeaderEpoch | InconsistentTopicId);
    let is_log_error = matches!(error, KafkaStorageError | CorruptMessage | OffsetOutOfRange | OffsetNotAvailable);
    let is_state_error = matches!(error, InvalidRecordState | FencedStateEpoch);
    is_topic_error(error) || is_replica_error(error) || is_leader_error || is_log_error || is_state_error
}

shapes! { share_fetch_request:
    ShareFetchRequest {
        group_id, member_id, share_session_epoch, max_wait_ms, min_bytes, max_bytes, max_records, batch_size,
        share_acquire_mode.since(2), is_renew_ack.since(2), topics, forgotten_topics_data,
    }
    ForgottenTopic { topic_id, partitions }
    AcknowledgementBatch { first_offset, last_offset, acknowledge_types }
    FetchPartition { partition_index, acknowledgement_batches }
    FetchTopic { topic_id, partitions }
}

impl Specified for ShareFetchRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: |_, _, error| message!(ShareFetchResponse { error_code: error.code() }),
        injection: |request, version, error| {
            is_share_partition_error(error).then(|| share_fetch_injection(request, version, error))
        },
        selection: Selection::Group(|request| request.group_id.as_deref().unwrap_or_default()),
        ..FETCHED_PARTITIONS
    };
}

const FETCHED_PARTITIONS: Spec<ShareFetchRequest> = partition_list! {
    topics.partitions => responses.partitions,
    topic: share_fetch_response::ShareFetchableTopicResponse, name [], id [topic_id],
    failed: failed_share_fetch,
    duplicates: leave_to_handler,
    select_by: [],
};

/// Sets the error on a partition's fetch result and on its acknowledgements. The acknowledgements fail too because the
/// request is not handled. `INVALID_RECORD_STATE` applies only to acknowledgements.
fn failed_share_fetch(
    partition: &share_fetch_request::FetchPartition,
    code: i16,
) -> share_fetch_response::PartitionData {
    use share_fetch_response::{LeaderIdAndEpoch, PartitionData};
    message!(PartitionData {
        partition_index: partition.partition_index,
        error_code: if code == ErrorCode::InvalidRecordState.code() { 0 } else { code },
        acknowledge_error_code: if partition.acknowledgement_batches.is_empty() { 0 } else { code },
        current_leader: message!(LeaderIdAndEpoch { leader_id: -1, leader_epoch: -1 }),
        records: Bytes::new(),
    })
}

fn share_fetch_injection(request: &ShareFetchRequest, version: i16, error: ErrorCode) -> Injection {
    let partitions = || request.topics.iter().flat_map(|topic| &topic.partitions);
    let has_partitions = partitions().next().is_some();
    let has_acknowledgements = partitions().any(|partition| !partition.acknowledgement_batches.is_empty());
    if error == ErrorCode::InvalidRecordState && !has_acknowledgements {
        Injection::Skip
    } else if has_partitions {
        Injection::respond(FETCHED_PARTITIONS.error_response(request, version, error))
    } else if request.share_session_epoch > 0 {
        let response = message!(ShareFetchResponse { error_code: ErrorCode::ShareSessionNotFound.code() });
        Injection::RestartSession(response.into())
    } else {
        Injection::Skip
    }
}

shapes! { share_acknowledge_request:
    ShareAcknowledgeRequest { group_id, member_id, share_session_epoch, is_renew_ack.since(2), topics }
    AcknowledgementBatch { first_offset, last_offset, acknowledge_types }
    AcknowledgePartition { partition_index, acknowledgement_batches }
    AcknowledgeTopic { topic_id, partitions }
}

impl Specified for ShareAcknowledgeRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: |_, _, error| message!(ShareAcknowledgeResponse { error_code: error.code() }),
        injection: |request, version, error| {
            if !is_share_partition_error(error) {
                None
            } else if request.topics.is_empty() {
                Some(Injection::Skip)
            } else {
                Some(Injection::respond(ACKNOWLEDGED_PARTITIONS.error_response(request, version, error)))
            }
        },
        selection: Selection::Group(|request| request.group_id.as_deref().unwrap_or_default()),
        ..ACKNOWLEDGED_PARTITIONS
    };
}

const ACKNOWLEDGED_PARTITIONS: Spec<ShareAcknowledgeRequest> = partition_list! {
    topics.partitions => responses.partitions,
    topic: share_acknowledge_response::ShareAcknowledgeTopicResponse, name [], id [topic_id],
    failed: |partition, code| message!(share_acknowledge_response::PartitionData {
        partition_index: partition.partition_index,
        error_code: code,
        current_leader: message!(share_acknowledge_response::LeaderIdAndEpoch { leader_id: -1, leader_epoch: -1 }),
    }),
    duplicates: leave_to_handler,
    select_by: [],
};

shapes! { describe_share_group_offsets_request:
    DescribeShareGroupOffsetsRequest { groups }
    DescribeShareGroupOffsetsRequestTopic { topic_name, partitions }
    DescribeShareGroupOffsetsRequestGroup { group_id, topics }
}

impl Specified for DescribeShareGroupOffsetsRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: describe_share_offsets_error,
        entry_bytes: entry_bytes! {
            groups => groups,
            groups.topics => groups.topics,
            groups.topics.partitions => groups.topics.partitions,
        },
        normalize: normalize_describe_share_offsets,
        injection: |_, _, error| is_share_partition_error(error).then_some(Injection::Amend(amend_share_offsets)),
        selection: flat_selection!(groups => groups, [Group, |group| Item::of_group(&group.group_id)]),
    };
}

fn describe_share_offsets_error(
    request: &DescribeShareGroupOffsetsRequest,
    _version: i16,
    error: ErrorCode,
) -> DescribeShareGroupOffsetsResponse {
    use describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup as Group;
    let groups = fail_each(&request.groups, error, |group, code| {
        message!(Group { group_id: group.group_id.clone(), error_code: code })
    });
    message!(DescribeShareGroupOffsetsResponse { groups: groups })
}

fn normalize_describe_share_offsets(request: &mut DescribeShareGroupOffsetsRequest) -> Result<(), ErrorCode> {
    for topics in request.groups.iter_mut().filter_map(|group| group.topics.as_mut()) {
        merge_topics!(topics, topic_name, partitions, |index| *index);
    }
    dedup_by(&mut request.groups, |group| {
        let topics = keys_of(group.topics.as_deref(), |topic| (topic.topic_name.clone(), topic.partitions.clone()));
        (group.group_id.clone(), topics)
    });
    check_topics!(request.groups.iter().flat_map(|group| group.topics.items()), topic_name, partitions)
}

fn amend_share_offsets(response: &mut Response, error: ErrorCode) {
    let Response::DescribeShareGroupOffsets(response) = response else { return };
    let topics = response.groups.iter_mut().flat_map(|group| &mut group.topics);
    for partition in topics.flat_map(|topic| &mut topic.partitions) {
        partition.start_offset = -1;
        partition.lag = -1;
        partition.error_code = error.code();
        partition.error_message = None;
    }
}

shapes! { alter_share_group_offsets_request:
    AlterShareGroupOffsetsRequest { group_id, topics }
    AlterShareGroupOffsetsRequestPartition { partition_index, start_offset }
    AlterShareGroupOffsetsRequestTopic { topic_name, partitions }
}

impl Specified for AlterShareGroupOffsetsRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: |_, _, error| message!(AlterShareGroupOffsetsResponse { error_code: error.code() }),
        injection: |request, version, error| {
            is_topic_error(error).then(|| Injection::respond(ALTERED_OFFSETS.error_response(request, version, error)))
        },
        selection: Selection::Group(|request| &request.group_id),
        ..ALTERED_OFFSETS
    };
}

const ALTERED_OFFSETS: Spec<AlterShareGroupOffsetsRequest> = partition_list! {
    topics.partitions => responses.partitions,
    topic: alter_share_group_offsets_response::AlterShareGroupOffsetsResponseTopic, name [topic_name], id [],
    failed: |partition, code| message!(alter_share_group_offsets_response::AlterShareGroupOffsetsResponsePartition {
        partition_index: partition.partition_index,
        error_code: code,
    }),
    duplicates: respond_to_each,
    select_by: [],
};

shapes! { delete_share_group_offsets_request:
    DeleteShareGroupOffsetsRequest { group_id, topics }
    DeleteShareGroupOffsetsRequestTopic { topic_name }
}

impl Specified for DeleteShareGroupOffsetsRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: |_, _, error| message!(DeleteShareGroupOffsetsResponse { error_code: error.code() }),
        injection: |request, version, error| {
            is_topic_error(error).then(|| Injection::respond(DELETED_OFFSETS.error_response(request, version, error)))
        },
        selection: Selection::Group(|request| &request.group_id),
        ..DELETED_OFFSETS
    };
}

const DELETED_OFFSETS: Spec<DeleteShareGroupOffsetsRequest> = flat_list! {
    topics => responses,
    failed: |topic, code| message!(delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic {
        topic_name: topic.topic_name.clone(),
        error_code: code,
    }),
    duplicates: |topics| dedup_by(topics, |topic| topic.topic_name.clone()),
    select_by: [],
};

/// The spec of an inter-broker share group state API. All five have the same lists.
macro_rules! share_state {
    ($response:ident::$topic:ident) => {
        partition_list! {
            topics.partitions => results.partitions,
            topic: $response::$topic, name [], id [topic_id],
            failed: |partition, code| message!($response::PartitionResult {
                partition: partition.partition,
                error_code: code,
            }),
            duplicates: respond_to_each,
            select_by: [],
        }
    };
}

shapes! { initialize_share_group_state_request:
    InitializeShareGroupStateRequest { group_id, topics }
    PartitionData { partition, state_epoch, start_offset }
    InitializeStateData { topic_id, partitions }
}

impl Specified for InitializeShareGroupStateRequest {
    const SPEC: Spec<Self> = share_state!(initialize_share_group_state_response::InitializeStateResult);
}

shapes! { read_share_group_state_request:
    ReadShareGroupStateRequest { group_id, topics }
    PartitionData { partition, leader_epoch }
    ReadStateData { topic_id, partitions }
}

impl Specified for ReadShareGroupStateRequest {
    const SPEC: Spec<Self> = share_state!(read_share_group_state_response::ReadStateResult);
}

shapes! { write_share_group_state_request:
    WriteShareGroupStateRequest { group_id, topics }
    StateBatch { first_offset, last_offset, delivery_state, delivery_count }
    PartitionData {
        partition, state_epoch, leader_epoch, start_offset, delivery_complete_count.since(1), state_batches,
    }
    WriteStateData { topic_id, partitions }
}

impl Specified for WriteShareGroupStateRequest {
    const SPEC: Spec<Self> = share_state!(write_share_group_state_response::WriteStateResult);
}

shapes! { delete_share_group_state_request:
    DeleteShareGroupStateRequest { group_id, topics }
    PartitionData { partition }
    DeleteStateData { topic_id, partitions }
}

impl Specified for DeleteShareGroupStateRequest {
    const SPEC: Spec<Self> = share_state!(delete_share_group_state_response::DeleteStateResult);
}

shapes! { read_share_group_state_summary_request:
    ReadShareGroupStateSummaryRequest { group_id, topics }
    PartitionData { partition, leader_epoch }
    ReadStateSummaryData { topic_id, partitions }
}

impl Specified for ReadShareGroupStateSummaryRequest {
    const SPEC: Spec<Self> = share_state!(read_share_group_state_summary_response::ReadStateSummaryResult);
}
