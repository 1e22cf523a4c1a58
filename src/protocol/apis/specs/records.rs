//! The specs of the APIs for records and log offsets.

use bytes::Bytes;
use streamkeeper_base::types::ErrorCode;

use super::lists::partition_list;
use super::{Injection, Spec, Specified};
use crate::message;
use crate::messages::{
    DeleteRecordsRequest, FetchRequest, FetchResponse, ListOffsetsRequest, OffsetForLeaderEpochRequest, ProduceRequest,
    delete_records_response, fetch_response, list_offsets_response, offset_for_leader_epoch_response, produce_response,
};
use crate::normalize::{check_topics, leave_to_handler, merge_topics};
use crate::shape::shapes;

/// The first `Fetch` version with sessions and a top-level error code.
const FETCH_TOP_LEVEL_SINCE: i16 = 7;
/// The first `Fetch` version whose error response has only a top-level code and no partitions.
const FETCH_TOP_LEVEL_ONLY_SINCE: i16 = 13;

shapes! { produce_request:
    ProduceRequest { transactional_id, acks, timeout_ms, topic_data }
    PartitionProduceData { index, records }
    TopicProduceData { name.until(12), topic_id.since(13), partition_data }
}

impl Specified for ProduceRequest {
    const SPEC: Spec<Self> = partition_list! {
        topic_data.partition_data => responses.partition_responses,
        topic: produce_response::TopicProduceResponse, name [name], id [topic_id],
        failed: |partition, code| message!(produce_response::PartitionProduceResponse {
            index: partition.index,
            error_code: code,
            base_offset: -1,
        }),
        duplicates: leave_to_handler,
        select_by: [index => index, TransactionalId transactional_id],
    };
}

shapes! { fetch_request:
    FetchRequest {
        replica_id.until(14), max_wait_ms, min_bytes, max_bytes, isolation_level, session_id.since(7),
        session_epoch.since(7), topics, forgotten_topics_data.since(7), rack_id.since(11), cluster_id.tag(0),
        replica_state.since(15).tag(1),
    }
    ForgottenTopic { topic.until(12), topic_id.since(13), partitions }
    FetchPartition {
        partition, current_leader_epoch.since(9), fetch_offset, last_fetched_epoch.since(12),
        log_start_offset.since(5), partition_max_bytes, replica_directory_id.since(17).tag(0),
        high_watermark.since(18).tag(1),
    }
    FetchTopic { topic.until(12), topic_id.since(13), partitions }
    ReplicaState { replica_id, replica_epoch }
}

impl Specified for FetchRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: fetch_error,
        normalize: |request| {
            (FETCH_PARTITIONS.normalize)(request)?;
            check_topics!(request.forgotten_topics_data.iter(), topic, partitions)
        },
        injection: |request, version, error| Some(fetch_injection(request, version, error)),
        ..FETCH_PARTITIONS
    };
}

const FETCH_PARTITIONS: Spec<FetchRequest> = partition_list! {
    topics.partitions => responses.partitions,
    topic: fetch_response::FetchableTopicResponse, name [topic], id [topic_id],
    failed: |partition, code| message!(fetch_response::PartitionData {
        partition_index: partition.partition,
        error_code: code,
        high_watermark: -1,
        // As in Kafka, the records are empty, not null.
        records: Some(Bytes::new()),
    }),
    duplicates: leave_to_handler,
    select_by: [partition => partition_index],
};

fn fetch_error(request: &FetchRequest, version: i16, error: ErrorCode) -> FetchResponse {
    let mut response = if version >= FETCH_TOP_LEVEL_ONLY_SINCE {
        FetchResponse::default()
    } else {
        FETCH_PARTITIONS.error_response(request, version, error)
    };
    if version >= FETCH_TOP_LEVEL_SINCE {
        response.error_code = error.code();
        response.session_id = request.session_id;
    }
    response
}

/// Fetch session errors go at the top level, and all other errors on each partition. Any injected response ends the
/// fetch session: the broker does not handle the request, so its session epoch falls behind the client's.
fn fetch_injection(request: &FetchRequest, version: i16, error: ErrorCode) -> Injection {
    use ErrorCode::{FetchSessionIdNotFound, FetchSessionTopicIdError, InvalidFetchSessionEpoch};
    let has_sessions = version >= FETCH_TOP_LEVEL_SINCE;
    let is_session_error =
        matches!(error, FetchSessionIdNotFound | InvalidFetchSessionEpoch | FetchSessionTopicIdError);
    if has_sessions && is_session_error {
        Injection::respond(message!(FetchResponse { error_code: error.code() }))
    } else if has_sessions && request.session_epoch > 0 {
        Injection::RestartSession(message!(FetchResponse { error_code: FetchSessionIdNotFound.code() }).into())
    } else if request.topics.is_empty() {
        Injection::Skip
    } else {
        Injection::respond(FETCH_PARTITIONS.error_response(request, version, error))
    }
}

shapes! { list_offsets_request:
    ListOffsetsRequest { replica_id, isolation_level.since(2), topics, timeout_ms.since(10) }
    ListOffsetsPartition { partition_index, current_leader_epoch.since(4), timestamp }
    ListOffsetsTopic { name, partitions }
}

impl Specified for ListOffsetsRequest {
    const SPEC: Spec<Self> = partition_list! {
        topics.partitions => topics.partitions,
        topic: list_offsets_response::ListOffsetsTopicResponse, name [name], id [],
        failed: |partition, code| message!(list_offsets_response::ListOffsetsPartitionResponse {
            partition_index: partition.partition_index,
            error_code: code,
        }),
        duplicates: leave_to_handler,
        select_by: [partition_index => partition_index],
    };
}

shapes! { delete_records_request:
    DeleteRecordsRequest { topics, timeout_ms }
    DeleteRecordsPartition { partition_index, offset }
    DeleteRecordsTopic { name, partitions }
}

impl Specified for DeleteRecordsRequest {
    const SPEC: Spec<Self> = partition_list! {
        topics.partitions => topics.partitions,
        topic: delete_records_response::DeleteRecordsTopicResult, name [name], id [],
        failed: |partition, code| message!(delete_records_response::DeleteRecordsPartitionResult {
            partition_index: partition.partition_index,
            low_watermark: -1,
            error_code: code,
        }),
        duplicates: leave_to_handler,
        select_by: [partition_index => partition_index],
    };
}

shapes! { offset_for_leader_epoch_request:
    OffsetForLeaderEpochRequest { replica_id.since(3), topics }
    OffsetForLeaderPartition { partition, current_leader_epoch, leader_epoch }
    OffsetForLeaderTopic { topic, partitions }
}

impl Specified for OffsetForLeaderEpochRequest {
    const SPEC: Spec<Self> = partition_list! {
        topics.partitions => topics.partitions,
        topic: offset_for_leader_epoch_response::OffsetForLeaderTopicResult, name [topic], id [],
        failed: |partition, code| message!(offset_for_leader_epoch_response::EpochEndOffset {
            partition: partition.partition,
            error_code: code,
        }),
        duplicates: |topics| merge_topics!(topics, topic, partitions, |partition| {
            (partition.partition, partition.current_leader_epoch, partition.leader_epoch)
        }),
        select_by: [partition => partition],
    };
}
