//! Produce tests. Each test acts as the runtime. Batch validation itself is tested in `streamkeeper_batch`.

use bytes::Bytes;
use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_node::mock::PendingInput;
use streamkeeper_node::{ClusterInput, ClusterReply, Input, Reply};
use streamkeeper_protocol::Response;
use streamkeeper_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};

use super::*;
use crate::testing::{Fixture, START, batch, outcome_of, partition};

fn topic(name: &str, partitions: &[(i32, Bytes)]) -> TopicProduceData {
    let partitions = partitions
        .iter()
        .map(|(index, records)| message!(PartitionProduceData { index: *index, records: Some(records.clone()) }));
    message!(TopicProduceData { name: name.into(), partition_data: partitions.collect() })
}

async fn start(fixture: &Fixture, version: i16, acks: i16, topics: Vec<TopicProduceData>) -> Work {
    let slot = fixture.shared.handle.reserve().await.unwrap();
    submit(&fixture.context(version), &message!(ProduceRequest { acks: acks, topic_data: topics }), slot).erase()
}

async fn partitions_of(work: Work, version: i16) -> Vec<PartitionProduceResponse> {
    let Outcome::Response(response) = outcome_of(work).await else { panic!() };
    response.encode(version, 1).expect("the response encodes in its version");
    let Response::Produce(response) = response else { panic!() };
    response.responses.iter().flat_map(|topic| topic.partition_responses.clone()).collect()
}

fn reply_appended(submission: PendingInput, base_offset: i64) {
    let reply = partitions::Reply::Appended {
        base_offset: Offset(base_offset),
        log_append_time: TimestampMs(-1),
        log_start_offset: Offset(2),
    };
    submission.reply(Ok(Reply::Extension(ClusterReply::Partitions(reply))));
}

#[tokio::test]
async fn batches_are_submitted_together_and_results_keep_the_request_order() {
    let mut fixture = Fixture::new();
    let orders = fixture.topic("orders", 2, &[]);
    let batches = [(1, batch(&["a", "b"])), (9, batch(&["c"])), (0, batch(&["d"]))];
    let work = start(&fixture, 9, -1, vec![topic("orders", &batches), topic("missing", &batches[..1])]).await;
    let mut submissions = fixture.inbox.next().await;
    let submitted: Vec<_> = submissions
        .iter()
        .map(|submission| match submission.input() {
            Input::Extension(ClusterInput::Partitions(partitions::Input::Append(partitions::Append {
                partition,
                meta,
                ..
            }))) => (*partition, meta.offset_count),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(submitted, [(partition(orders, 1), 2), (partition(orders, 0), 1)]);
    reply_appended(submissions.remove(1), 40);
    reply_appended(submissions.remove(0), 7);
    let results: Vec<_> = partitions_of(work, 9)
        .await
        .iter()
        .map(|result| (result.index, result.error_code, result.base_offset, result.log_start_offset))
        .collect();
    assert_eq!(
        results,
        [
            (1, 0, 7, 2),
            (9, ErrorCode::UnknownTopicOrPartition.code(), -1, -1),
            (0, 0, 40, 2),
            (1, ErrorCode::UnknownTopicOrPartition.code(), -1, -1)
        ]
    );
}

#[tokio::test]
async fn topics_are_identified_by_id_from_version_13() {
    let mut fixture = Fixture::new();
    let orders = fixture.topic("orders", 1, &[]);
    let mut by_id = topic("", &[(0, batch(&["a"]))]);
    by_id.topic_id = wire_uuid(orders);
    let mut unknown = topic("", &[(0, batch(&["a"]))]);
    unknown.topic_id = wire_uuid(TopicId::from_bytes([99; 16]));
    let work = start(&fixture, 13, 1, vec![by_id, unknown]).await;
    reply_appended(fixture.inbox.next().await.remove(0), 0);
    let errors: Vec<_> = partitions_of(work, 13).await.iter().map(|result| result.error_code).collect();
    assert_eq!(errors, [0, ErrorCode::UnknownTopicId.code()]);
}

#[tokio::test]
async fn batch_rejected_by_the_runtime_reports_its_error_and_the_log_start() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    let work = start(&fixture, 9, 1, vec![topic("orders", &[(0, batch(&["a"]))])]).await;
    let rejected =
        partitions::Reply::Rejected { error: ErrorCode::OutOfOrderSequenceNumber, log_start_offset: Offset(3) };
    fixture.inbox.next().await.remove(0).reply(Ok(Reply::Extension(ClusterReply::Partitions(rejected))));
    let result = partitions_of(work, 9).await.remove(0);
    assert_eq!(
        (result.error_code, result.base_offset, result.log_start_offset),
        (ErrorCode::OutOfOrderSequenceNumber.code(), -1, 3)
    );

    for (cause, error) in [
        (Unavailable::Failed, ErrorCode::KafkaStorageError.code()),
        (Unavailable::Stopping, ErrorCode::NotLeaderOrFollower.code()),
        (Unavailable::Panicked, ErrorCode::UnknownServerError.code()),
    ] {
        let work = start(&fixture, 3, 1, vec![topic("orders", &[(0, batch(&["a"]))])]).await;
        fixture.inbox.next().await.remove(0).reply(Err(cause));
        assert_eq!(partitions_of(work, 3).await[0].error_code, error);
    }
}

#[tokio::test]
async fn invalid_batch_is_not_submitted_and_the_response_explains_why() {
    let mut fixture = Fixture::new();
    fixture.topic("table", 1, &[("cleanup.policy", "compact")]);
    let mut corrupt = batch(&["a"]).to_vec();
    *corrupt.last_mut().unwrap() ^= 1;
    let work = start(&fixture, 9, 1, vec![topic("table", &[(0, corrupt.into())])]).await;
    let result = partitions_of(work, 9).await.remove(0);
    assert_eq!(
        (result.error_code, result.log_start_offset, result.error_message),
        (ErrorCode::CorruptMessage.code(), -1, None)
    );

    let mut builder = streamkeeper_batch::BatchBuilder::new();
    for key in [Some(&b"k"[..]), None] {
        let record =
            streamkeeper_batch::NewRecord { timestamp: START, key, ..streamkeeper_batch::NewRecord::default() };
        builder.push(&record).unwrap();
    }
    for version in [3, 8, 9] {
        let keyless = builder.build().unwrap().freeze();
        let work = start(&fixture, version, 1, vec![topic("table", &[(0, keyless)])]).await;
        let result = partitions_of(work, version).await.remove(0);
        assert_eq!(
            (result.error_code, result.log_start_offset, result.record_errors.len()),
            (ErrorCode::InvalidRecord.code(), 0, 1)
        );
        assert_eq!(result.record_errors[0].batch_index, 1);
        assert!(result.error_message.is_some());
    }
    assert!(fixture.inbox.drain().is_empty());
}

#[tokio::test]
async fn config_change_applies_to_the_next_batch() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    let large = batch(&[&"x".repeat(2000)]);
    let work = start(&fixture, 9, 1, vec![topic("orders", &[(0, large.clone())])]).await;
    reply_appended(fixture.inbox.next().await.remove(0), 0);
    assert_eq!(partitions_of(work, 9).await[0].error_code, 0);
    fixture.topic("orders", 1, &[("max.message.bytes", "1000")]);
    let work = start(&fixture, 9, 1, vec![topic("orders", &[(0, large)])]).await;
    assert_eq!(partitions_of(work, 9).await[0].error_code, ErrorCode::MessageTooLarge.code());
}

#[tokio::test]
async fn acks_must_be_minus_one_zero_or_one() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    for acks in [7, 2, -2] {
        let topics = vec![topic("orders", &[(0, batch(&["a"]))]), topic("missing", &[(0, batch(&["a"]))])];
        let errors: Vec<_> = partitions_of(start(&fixture, 9, acks, topics).await, 9)
            .await
            .iter()
            .map(|result| result.error_code)
            .collect();
        assert_eq!(errors, [ErrorCode::InvalidRequiredAcks.code(), ErrorCode::UnknownTopicOrPartition.code()]);
    }
    assert!(fixture.inbox.drain().is_empty());
}

#[tokio::test]
async fn acks_0_sends_no_response_on_success_and_closes_the_connection_on_failure() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    let work = start(&fixture, 9, 0, vec![topic("orders", &[(0, batch(&["a"]))])]).await;
    reply_appended(fixture.inbox.next().await.remove(0), 0);
    assert!(matches!(outcome_of(work).await, Outcome::NoResponse));
    let work = start(&fixture, 9, 0, vec![topic("orders", &[(7, batch(&["a"]))])]).await;
    assert!(matches!(outcome_of(work).await, Outcome::Close(_)));
}

#[tokio::test]
async fn empty_request_gets_an_empty_response_and_null_records_close_the_connection() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    assert!(partitions_of(start(&fixture, 9, 1, Vec::new()).await, 9).await.is_empty());
    let mut topic_without_records = topic("orders", &[(0, Bytes::new())]);
    let empty = start(&fixture, 9, 1, vec![topic_without_records.clone()]).await;
    assert_eq!(partitions_of(empty, 9).await[0].error_code, ErrorCode::InvalidRecord.code());
    topic_without_records.partition_data[0].records = None;
    assert!(matches!(outcome_of(start(&fixture, 9, 1, vec![topic_without_records]).await).await, Outcome::Close(_)));
}

#[tokio::test]
async fn a_transactional_batch_needs_a_transactional_id() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    let mut builder = streamkeeper_batch::BatchBuilder::new()
        .producer(streamkeeper_base::types::ProducerId(1), streamkeeper_base::types::ProducerEpoch(0), 0)
        .transactional();
    builder
        .push(&streamkeeper_batch::NewRecord { timestamp: START, ..streamkeeper_batch::NewRecord::default() })
        .unwrap();
    let records = builder.build().unwrap().freeze();
    for acks in [-1, 7] {
        let work = start(&fixture, 9, acks, vec![topic("orders", &[(0, records.clone()), (9, batch(&["a"]))])]).await;
        let errors: Vec<_> = partitions_of(work, 9).await.iter().map(|result| result.error_code).collect();
        assert_eq!(errors, [ErrorCode::TransactionalIdAuthorizationFailed.code(); 2], "the whole request is rejected");
    }
    assert!(fixture.inbox.drain().is_empty());
}

#[tokio::test]
async fn transactional_batches_in_a_request_must_have_the_same_producer() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 3, &[]);
    let batch_of = |producer_id, epoch| {
        let id = streamkeeper_base::types::ProducerId(producer_id);
        let epoch = streamkeeper_base::types::ProducerEpoch(epoch);
        let mut builder = streamkeeper_batch::BatchBuilder::new().producer(id, epoch, 0).transactional();
        builder
            .push(&streamkeeper_batch::NewRecord { timestamp: START, ..streamkeeper_batch::NewRecord::default() })
            .unwrap();
        builder.build().unwrap().freeze()
    };
    for other in [batch_of(2, 0), batch_of(1, 1)] {
        let batches = [(0, batch_of(1, 0)), (1, other), (2, batch(&["a"]))];
        let slot = fixture.shared.handle.reserve().await.unwrap();
        let request = message!(ProduceRequest {
            acks: -1,
            transactional_id: Some("t".into()),
            topic_data: vec![topic("orders", &batches)],
        });
        let work = submit(&fixture.context(9), &request, slot).erase();
        let errors: Vec<_> = partitions_of(work, 9).await.iter().map(|result| result.error_code).collect();
        assert_eq!(errors, [ErrorCode::InvalidProducerIdMapping.code(); 3]);
    }
    assert!(fixture.inbox.drain().is_empty());
}

#[tokio::test]
async fn last_batch_of_a_duplicate_partition_wins() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    let batches = [(0, batch(&["a"])), (0, batch(&["b", "c"]))];
    let work = start(&fixture, 9, -1, vec![topic("orders", &batches), topic("orders", &[])]).await;
    let mut submissions = fixture.inbox.next().await;
    assert_eq!(submissions.len(), 1);
    let submission = submissions.remove(0);
    let Input::Extension(ClusterInput::Partitions(partitions::Input::Append(partitions::Append { meta, .. }))) =
        submission.input()
    else {
        panic!()
    };
    assert_eq!(meta.offset_count, 2);
    reply_appended(submission, 0);
    let Outcome::Response(Response::Produce(response)) = outcome_of(work).await else { panic!() };
    assert_eq!((response.responses.len(), response.responses[0].partition_responses.len()), (1, 1));
}

#[tokio::test]
async fn recompression_growth_is_charged_and_batches_beyond_the_allowance_get_a_retriable_error() {
    let mut fixture = Fixture::with_budget(2_000_000);
    fixture.topic("plain", 4, &[("compression.type", "uncompressed")]);
    let mut builder = streamkeeper_batch::BatchBuilder::new().compression(streamkeeper_batch::Compression::Lz4);
    builder
        .push(&streamkeeper_batch::NewRecord { timestamp: START, value: Some(&vec![0; 150_000]), ..Default::default() })
        .unwrap();
    let records = builder.build().unwrap().freeze();
    let work = start(&fixture, 9, -1, vec![topic("plain", &[0, 1, 2, 3].map(|index| (index, records.clone())))]).await;
    assert!(fixture.used(Purpose::Produce) > 290_000);
    fixture.inbox.next().await.into_iter().for_each(|submission| reply_appended(submission, 0));
    let errors: Vec<_> = partitions_of(work, 9).await.iter().map(|partition| partition.error_code).collect();
    assert_eq!(errors, [0, 0, ErrorCode::RequestTimedOut.code(), ErrorCode::RequestTimedOut.code()]);
    assert_eq!(fixture.used(Purpose::Produce), 0);
}

#[tokio::test]
async fn a_response_lists_a_bounded_number_of_invalid_records() {
    let mut fixture = Fixture::new();
    fixture.topic("keyed", 3, &[("cleanup.policy", "compact")]);
    let mut builder = streamkeeper_batch::BatchBuilder::new();
    for _ in 0..600 {
        builder.push(&streamkeeper_batch::NewRecord { timestamp: START, ..Default::default() }).unwrap();
    }
    let records = builder.build().unwrap().freeze();
    let work = start(&fixture, 9, -1, vec![topic("keyed", &[0, 1, 2].map(|index| (index, records.clone())))]).await;
    let error_counts: Vec<_> =
        partitions_of(work, 9).await.iter().map(|partition| partition.record_errors.len()).collect();
    assert_eq!(error_counts, [600, 400, 0]);
}

#[tokio::test]
async fn batch_stays_in_its_frame_only_if_it_is_large_and_fills_the_frame() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    for (value_bytes, other_bytes, stays) in [(64_000, 100, true), (64_000, 64_000, false), (4_000, 100, false)] {
        let records = batch(&[&"v".repeat(value_bytes)]);
        let context = Context { frame_bytes: records.len() + other_bytes, ..fixture.context(9) };
        let request = message!(ProduceRequest { acks: -1, topic_data: vec![topic("orders", &[(0, records.clone())])] });
        let _work = submit(&context, &request, fixture.shared.handle.reserve().await.unwrap());
        let submissions = fixture.inbox.next().await;
        let Input::Extension(ClusterInput::Partitions(partitions::Input::Append(append))) = submissions[0].input()
        else {
            panic!()
        };
        assert_eq!(append.batch, records);
        assert_eq!(append.batch.as_ptr() == records.as_ptr(), stays, "{value_bytes} and {other_bytes} bytes");
    }
}
