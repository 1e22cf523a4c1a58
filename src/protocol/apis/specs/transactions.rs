//! The specs of the APIs for producer ids and transactions.

use streamkeeper_base::types::ErrorCode;

use super::lists::{entry_bytes, fail_each, flat_list, partition_list, whole_request};
use super::{Injection, Item, ItemKey, Selection, Spec, Specified};
use crate::message;
use crate::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, DescribeProducersRequest,
    DescribeTransactionsRequest, EndTxnRequest, InitProducerIdRequest, InitProducerIdResponse, ListTransactionsRequest,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse, add_partitions_to_txn_request, add_partitions_to_txn_response,
    describe_producers_response, describe_transactions_response, write_txn_markers_response,
};
use crate::normalize::{check_topics, dedup, merge_topics};
use crate::shape::shapes;
use crate::versions::ADD_PARTITIONS_BATCHED_SINCE;

shapes! { init_producer_id_request:
    InitProducerIdRequest {
        transactional_id, transaction_timeout_ms, producer_id.since(3), producer_epoch.since(3),
        enable2_pc.since(6), keep_prepared_txn.since(6),
    }
}

impl Specified for InitProducerIdRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: |_, _, error| {
            message!(InitProducerIdResponse { error_code: error.code(), producer_id: -1, producer_epoch: -1 })
        },
        selection: Selection::Whole {
            keys: &[ItemKey::TransactionalId],
            item: |request| Item::of_transaction(request.transactional_id.as_deref()),
        },
        ..whole_request!()
    };
}

shapes! { add_partitions_to_txn_request:
    AddPartitionsToTxnRequest {
        transactions.since(4), v3_and_below_transactional_id.until(3), v3_and_below_producer_id.until(3),
        v3_and_below_producer_epoch.until(3), v3_and_below_topics.until(3),
    }
    AddPartitionsToTxnTransaction { transactional_id, producer_id, producer_epoch, verify_only, topics }
    AddPartitionsToTxnTopic { name, partitions }
}

impl Specified for AddPartitionsToTxnRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: add_partitions_error,
        entry_bytes: entry_bytes! {
            v3_and_below_topics => results_by_topic_v3_and_below,
            v3_and_below_topics.partitions => results_by_topic_v3_and_below.results_by_partition,
            transactions => results_by_transaction,
            transactions.topics => results_by_transaction.topic_results,
            transactions.topics.partitions => results_by_transaction.topic_results.results_by_partition,
        },
        // As in Kafka, each occurrence of a partition gets its own result.
        normalize: |request| {
            let batched = request.transactions.iter().flat_map(|transaction| &transaction.topics);
            check_topics!(batched.chain(&request.v3_and_below_topics), name, partitions)
        },
        injection: add_partitions_injection,
        selection: Selection::Whole {
            keys: &[ItemKey::TransactionalId],
            item: |request| Item::of_transaction(Some(&request.v3_and_below_transactional_id)),
        },
    };
}

fn add_partitions_error(
    request: &AddPartitionsToTxnRequest,
    version: i16,
    error: ErrorCode,
) -> AddPartitionsToTxnResponse {
    if version >= ADD_PARTITIONS_BATCHED_SINCE {
        return message!(AddPartitionsToTxnResponse { error_code: error.code() });
    }
    let topics = failed_topics(&request.v3_and_below_topics, error);
    message!(AddPartitionsToTxnResponse { results_by_topic_v3_and_below: topics })
}

fn add_partitions_injection(request: &AddPartitionsToTxnRequest, version: i16, error: ErrorCode) -> Option<Injection> {
    if version < ADD_PARTITIONS_BATCHED_SINCE || error == ErrorCode::ClusterAuthorizationFailed {
        return None;
    }
    let results = request.transactions.iter().map(|transaction| {
        message!(add_partitions_to_txn_response::AddPartitionsToTxnResult {
            transactional_id: transaction.transactional_id.clone(),
            topic_results: failed_topics(&transaction.topics, error),
        })
    });
    Some(Injection::respond(message!(AddPartitionsToTxnResponse { results_by_transaction: results.collect() })))
}

fn failed_topics(
    topics: &[add_partitions_to_txn_request::AddPartitionsToTxnTopic],
    error: ErrorCode,
) -> Vec<add_partitions_to_txn_response::AddPartitionsToTxnTopicResult> {
    use add_partitions_to_txn_response::{AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult};
    let topics = topics.iter().map(|topic| {
        let partitions = fail_each(&topic.partitions, error, |index, code| {
            message!(AddPartitionsToTxnPartitionResult { partition_index: *index, partition_error_code: code })
        });
        message!(AddPartitionsToTxnTopicResult { name: topic.name.clone(), results_by_partition: partitions })
    });
    topics.collect()
}

shapes! { add_offsets_to_txn_request:
    AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group_id }
}

impl Specified for AddOffsetsToTxnRequest {
    const SPEC: Spec<Self> = Spec {
        selection: Selection::Whole {
            keys: &[ItemKey::Group, ItemKey::TransactionalId],
            item: |request| Item {
                transactional_id: Some(&request.transactional_id),
                ..Item::of_group(&request.group_id)
            },
        },
        ..whole_request!()
    };
}

shapes! { end_txn_request:
    EndTxnRequest { transactional_id, producer_id, producer_epoch, committed }
}

impl Specified for EndTxnRequest {
    const SPEC: Spec<Self> = Spec {
        selection: Selection::Whole {
            keys: &[ItemKey::TransactionalId],
            item: |request| Item::of_transaction(Some(&request.transactional_id)),
        },
        ..whole_request!()
    };
}

shapes! { write_txn_markers_request:
    WriteTxnMarkersRequest { markers }
    WritableTxnMarkerTopic { name, partition_indexes }
    WritableTxnMarker {
        producer_id, producer_epoch, transaction_result, topics, coordinator_epoch, transaction_version.since(2),
    }
}

impl Specified for WriteTxnMarkersRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: write_markers_error,
        entry_bytes: entry_bytes! {
            markers => markers,
            markers.topics => markers.topics,
            markers.topics.partition_indexes => markers.topics.partitions,
        },
        normalize: |request| {
            for marker in &mut request.markers {
                merge_topics!(&mut marker.topics, name, partition_indexes, |index| *index);
            }
            check_topics!(request.markers.iter().flat_map(|marker| &marker.topics), name, partition_indexes)
        },
        injection: |_, _, _| None,
        selection: Selection::None,
    };
}

fn write_markers_error(request: &WriteTxnMarkersRequest, _version: i16, error: ErrorCode) -> WriteTxnMarkersResponse {
    use write_txn_markers_response::{
        WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    };
    let markers = request.markers.iter().map(|marker| {
        let topics = marker.topics.iter().map(|topic| {
            let partitions = fail_each(&topic.partition_indexes, error, |index, code| {
                message!(WritableTxnMarkerPartitionResult { partition_index: *index, error_code: code })
            });
            message!(WritableTxnMarkerTopicResult { name: topic.name.clone(), partitions: partitions })
        });
        message!(WritableTxnMarkerResult { producer_id: marker.producer_id, topics: topics.collect() })
    });
    message!(WriteTxnMarkersResponse { markers: markers.collect() })
}

shapes! { describe_producers_request:
    DescribeProducersRequest { topics }
    TopicRequest { name, partition_indexes }
}

impl Specified for DescribeProducersRequest {
    const SPEC: Spec<Self> = partition_list! {
        topics.partition_indexes => topics.partitions,
        topic: describe_producers_response::TopicResponse, name [name], id [],
        failed: |index, code| message!(describe_producers_response::PartitionResponse {
            partition_index: *index,
            error_code: code,
        }),
        duplicates: |topics| merge_topics!(topics, name, partition_indexes, |index| *index),
        select_by: [],
    };
}

shapes! { describe_transactions_request:
    DescribeTransactionsRequest { transactional_ids }
}

impl Specified for DescribeTransactionsRequest {
    const SPEC: Spec<Self> = flat_list! {
        transactional_ids => transaction_states,
        failed: |id, code| message!(describe_transactions_response::TransactionState {
            error_code: code,
            transactional_id: id.clone(),
        }),
        duplicates: dedup,
        select_by: [TransactionalId, |id| Item::of_transaction(Some(id))],
    };
}

shapes! { list_transactions_request:
    ListTransactionsRequest {
        state_filters, producer_id_filters, duration_filter.since(1), transactional_id_pattern.since(2),
    }
}

impl Specified for ListTransactionsRequest {
    const SPEC: Spec<Self> = whole_request!(state_filters => unknown_state_filters);
}
