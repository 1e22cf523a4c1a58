//! `DeleteRecords` tests. Each test acts as the runtime.

use streamkeeper_cluster::partitions;
use streamkeeper_node::{ClusterInput, ClusterReply, Input, Reply, Unavailable};
use streamkeeper_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use streamkeeper_protocol::{Response, StrBytes};

use super::*;
use crate::testing::{Fixture, partition, response_of};

fn topic(name: &str, partitions: &[(i32, i64)]) -> DeleteRecordsTopic {
    let partitions = partitions
        .iter()
        .map(|(index, offset)| message!(DeleteRecordsPartition { partition_index: *index, offset: *offset }));
    message!(DeleteRecordsTopic { name: StrBytes::from(name), partitions: partitions.collect() })
}

async fn start(fixture: &Fixture, topics: Vec<DeleteRecordsTopic>) -> Work {
    let slot = fixture.shared.handle.reserve().await.unwrap();
    submit(&fixture.context(2), message!(DeleteRecordsRequest { topics: topics }), slot).erase()
}

/// The index, low watermark and error code of each partition.
async fn results(work: Work) -> Vec<(i32, i64, i16)> {
    let Response::DeleteRecords(response) = response_of(work).await else { panic!() };
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|result| (result.partition_index, result.low_watermark, result.error_code)).collect()
}

#[tokio::test]
async fn partition_results_keep_the_request_order() {
    let mut fixture = Fixture::new();
    let orders = fixture.topic("orders", 2, &[]);
    let work = start(&fixture, vec![topic("orders", &[(1, -1), (8, 0), (0, 5)]), topic("missing", &[(0, 0)])]).await;
    let mut submissions = fixture.inbox.next().await;
    let submitted: Vec<_> = submissions
        .iter()
        .map(|submission| match submission.input() {
            Input::Extension(ClusterInput::Trim { partition, offset, .. }) => (*partition, *offset),
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(submitted, [(partition(orders, 1), Offset(-1)), (partition(orders, 0), Offset(5))]);
    let rejected = partitions::Reply::Rejected { error: ErrorCode::OffsetOutOfRange, log_start_offset: Offset(0) };
    submissions.remove(1).reply(Ok(Reply::Extension(ClusterReply::Partitions(rejected))));
    submissions.remove(0).reply(Ok(Reply::Extension(ClusterReply::Partitions(partitions::Reply::LogStartOffset {
        low_watermark: Offset(7),
    }))));
    assert_eq!(
        results(work).await,
        [
            (1, 7, 0),
            (8, -1, ErrorCode::UnknownTopicOrPartition.code()),
            (0, -1, ErrorCode::OffsetOutOfRange.code()),
            (0, -1, ErrorCode::UnknownTopicOrPartition.code())
        ]
    );
}

#[tokio::test]
async fn last_offset_of_a_duplicate_partition_wins() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    let work = start(&fixture, vec![topic("orders", &[(0, 1), (0, 3)]), topic("orders", &[(0, 2)])]).await;
    let mut submissions = fixture.inbox.next().await;
    assert_eq!(submissions.len(), 1);
    let submission = submissions.remove(0);
    assert!(matches!(submission.input(), Input::Extension(ClusterInput::Trim { offset: Offset(2), .. })));
    submission.reply(Ok(Reply::Extension(ClusterReply::Partitions(partitions::Reply::LogStartOffset {
        low_watermark: Offset(2),
    }))));
    assert_eq!(results(work).await, [(0, 2, 0)]);
}

#[tokio::test]
async fn compact_only_topic_is_a_policy_violation() {
    let mut fixture = Fixture::new();
    fixture.topic("table", 1, &[("cleanup.policy", "compact")]);
    fixture.topic("windowed", 1, &[("cleanup.policy", "compact,delete")]);
    let work = start(&fixture, vec![topic("table", &[(0, 1), (3, 1)]), topic("windowed", &[(0, 1)])]).await;
    let mut submissions = fixture.inbox.drain();
    assert_eq!(submissions.len(), 1);
    submissions.remove(0).reply(Ok(Reply::Extension(ClusterReply::Partitions(partitions::Reply::LogStartOffset {
        low_watermark: Offset(1),
    }))));
    assert_eq!(
        results(work).await,
        [(0, -1, ErrorCode::PolicyViolation.code()), (3, -1, ErrorCode::UnknownTopicOrPartition.code()), (0, 1, 0)]
    );
}

#[tokio::test]
async fn failed_runtime_gives_each_partition_a_storage_error() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    let work = start(&fixture, vec![topic("orders", &[(0, 1)])]).await;
    fixture.inbox.next().await.remove(0).reply(Err(Unavailable::Failed));
    assert_eq!(results(work).await, [(0, -1, ErrorCode::KafkaStorageError.code())]);
}
