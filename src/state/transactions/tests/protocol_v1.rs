//! Tests for the pre-KIP-890 protocol, used by librdkafka and aiokafka: clients add partitions and keep their epoch.

use streamkeeper_protocol::messages::AddPartitionsToTxnResponse;
use streamkeeper_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use streamkeeper_protocol::messages::add_partitions_to_txn_response::AddPartitionsToTxnTopicResult;

use super::*;

fn topic(name: &str, partitions: &[i32]) -> AddPartitionsToTxnTopic {
    message!(AddPartitionsToTxnTopic { name: name.into(), partitions: partitions.to_vec() })
}

fn codes(topics: &[AddPartitionsToTxnTopicResult]) -> Vec<(i32, i16)> {
    let partitions = topics.iter().flat_map(|topic| &topic.results_by_partition);
    partitions.map(|partition| (partition.partition_index, partition.partition_error_code)).collect()
}

impl Fixture {
    fn add(&mut self, version: i16, id: &str, producer: (i64, i16), partitions: &[i32]) -> Vec<(i32, i16)> {
        let request = message!(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: id.into(),
            v3_and_below_producer_id: producer.0,
            v3_and_below_producer_epoch: producer.1,
            v3_and_below_topics: vec![topic("words", partitions)],
        });
        codes(&self.add_request(version, request).results_by_topic_v3_and_below)
    }

    fn add_request(&mut self, version: i16, request: AddPartitionsToTxnRequest) -> AddPartitionsToTxnResponse {
        let Response::AddPartitionsToTxn(response) = self.call(version, request, Input::AddPartitionsToTxn) else {
            unreachable!()
        };
        *response
    }
}

#[test]
fn partition_must_be_added_before_writing() {
    let mut fixture = Fixture::new();
    fixture.init("t");
    let reject = IfNotAdded::Reject(ErrorCode::InvalidTxnState);
    assert_eq!(fixture.write_with("t", (0, 0), words(0), reject), ErrorCode::InvalidTxnState);
    assert_eq!(fixture.add(0, "t", (0, 0), &[0, 1, 0]), [(0, 0), (1, 0), (0, 0)]);
    assert_eq!(fixture.write_with("t", (0, 0), words(0), reject), ErrorCode::None);
    assert_eq!(fixture.write_with("t", (0, 0), words(2), reject), ErrorCode::InvalidTxnState);
    assert_eq!(fixture.end(1, "t", (0, 0), true).0, 0);
    assert_eq!(
        (fixture.completed[0].producer_epoch, &fixture.completed[0].partitions),
        (ProducerEpoch(0), &vec![words(0), words(1)])
    );
    assert_eq!(
        fixture.write_with("t", (0, 0), words(0), reject),
        ErrorCode::InvalidTxnState,
        "the transaction has ended"
    );
    assert_eq!(fixture.add(0, "t", (0, 0), &[0]), [(0, 0)], "the epoch is still valid");
}

#[test]
fn unknown_partition_prevents_adding_the_others() {
    let mut fixture = Fixture::new();
    fixture.init("t");
    assert_eq!(
        fixture.add(3, "t", (0, 0), &[1, 7]),
        [(1, ErrorCode::OperationNotAttempted.code()), (7, ErrorCode::UnknownTopicOrPartition.code())]
    );
    assert_eq!(fixture.state("t"), State::Empty);
}

#[test]
fn add_partitions_validates_transactional_id_and_producer() {
    let mut fixture = Fixture::new();
    fixture.init("t");
    assert_eq!(fixture.add(3, "t", (5, 0), &[0]), [(0, ErrorCode::InvalidProducerIdMapping.code())]);
    assert_eq!(fixture.add(3, "other", (0, 0), &[0]), [(0, ErrorCode::InvalidProducerIdMapping.code())]);
    assert_eq!(fixture.add(3, "", (0, 0), &[0]), [(0, ErrorCode::InvalidRequest.code())]);
    assert_eq!(fixture.add(1, "t", (0, 4), &[0]), [(0, ErrorCode::InvalidProducerEpoch.code())]);
    assert_eq!(fixture.add(2, "t", (0, 4), &[0]), [(0, ErrorCode::ProducerFenced.code())]);
}

#[test]
fn end_txn_can_be_retried_but_not_reversed() {
    let mut fixture = Fixture::new();
    fixture.init("t");
    assert_eq!(fixture.end(3, "t", (0, 0), true).0, ErrorCode::InvalidTxnState.code());
    assert_eq!(fixture.end(3, "t", (0, 0), false).0, ErrorCode::InvalidTxnState.code());
    fixture.add(3, "t", (0, 0), &[0]);
    assert_eq!(fixture.end(3, "t", (0, 0), false).0, 0);
    assert_eq!(fixture.end(3, "t", (0, 0), false).0, 0);
    assert_eq!(fixture.end(3, "t", (0, 0), true).0, ErrorCode::InvalidTxnState.code());
    assert_eq!(fixture.completed.len(), 1);
}

#[test]
fn offsets_are_added_by_group() {
    let mut fixture = Fixture::new();
    fixture.init("t");
    let request = |epoch| {
        message!(AddOffsetsToTxnRequest { transactional_id: "t".into(), producer_epoch: epoch, group_id: "g".into() })
    };
    let mut add = |version, epoch| match fixture.call(version, request(epoch), Input::AddOffsetsToTxn) {
        Response::AddOffsetsToTxn(response) => response.error_code,
        other => panic!("{other:?}"),
    };
    assert_eq!(
        (add(1, 3), add(3, 3), add(3, 0)),
        (ErrorCode::InvalidProducerEpoch.code(), ErrorCode::ProducerFenced.code(), 0)
    );
    let reject = IfNotAdded::Reject(ErrorCode::InvalidTxnState);
    assert_eq!(fixture.write_with("t", (0, 0), offsets_partition("g"), reject), ErrorCode::None);
    assert_eq!(fixture.write_with("t", (0, 0), offsets_partition("h"), reject), ErrorCode::InvalidTxnState);
}

#[test]
fn batched_request_handles_several_transactions() {
    let mut fixture = Fixture::new();
    fixture.init("t");
    let transaction = |id: &str, verify_only, partitions: &[i32]| {
        message!(AddPartitionsToTxnTransaction {
            transactional_id: id.into(),
            verify_only: verify_only,
            topics: vec![topic("words", partitions)],
        })
    };
    let mut add = |transactions| {
        let response = fixture.add_request(5, message!(AddPartitionsToTxnRequest { transactions: transactions }));
        response.results_by_transaction.iter().map(|result| codes(&result.topic_results)).collect::<Vec<_>>()
    };
    assert_eq!(add(vec![transaction("t", true, &[0])]), [[(0, ErrorCode::TransactionAbortable.code())]]);
    assert_eq!(
        add(vec![transaction("t", false, &[0, 1]), transaction("u", false, &[0])]),
        [vec![(0, 0), (1, 0)], vec![(0, ErrorCode::InvalidProducerIdMapping.code())]]
    );
    assert_eq!(add(vec![transaction("t", true, &[0, 2])]), [[(0, 0), (2, ErrorCode::TransactionAbortable.code())]]);
}

#[test]
fn init_producer_id_returns_invalid_producer_epoch_when_fenced_before_version_4() {
    let mut fixture = Fixture::new();
    fixture.init("t");
    for (version, error) in [
        (3, ErrorCode::InvalidProducerEpoch.code()),
        (4, ErrorCode::ProducerFenced.code()),
        (5, ErrorCode::ProducerFenced.code()),
    ] {
        let request = message!(InitProducerIdRequest {
            transactional_id: Some("t".into()),
            transaction_timeout_ms: 60_000,
            producer_id: 0,
            producer_epoch: 9,
        });
        let Response::InitProducerId(response) = fixture.call(version, request, Input::InitProducerId) else {
            panic!()
        };
        assert_eq!(response.error_code, error, "version {version}");
    }
}
