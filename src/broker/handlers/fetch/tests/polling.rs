//! The conditions that end a long poll. The clock advances only when a test advances it.

use streamkeeper_node::work::Outcome;

use super::sessions::in_session;
use super::*;

/// A fetch that waits up to ten seconds for `min_bytes`.
pub(super) fn poll(partitions: &[(i32, i64)], min_bytes: i32) -> FetchRequest {
    let mut request = by_name("orders", partitions);
    request.max_wait_ms = 10_000;
    request.min_bytes = min_bytes;
    request
}

/// Starts a fetch in the background.
pub(super) fn begin(fixture: &Fixture, version: i16, request: FetchRequest) -> tokio::task::JoinHandle<Outcome> {
    tokio::spawn(outcome_of(start(&fixture.context(version), request)))
}

pub(super) async fn result(fetch_task: tokio::task::JoinHandle<Outcome>) -> FetchResponse {
    let outcome =
        tokio::time::timeout(Duration::from_secs(10), fetch_task).await.expect("the fetch completes").unwrap();
    let (Outcome::Response(response) | Outcome::LargeResponse(response, _)) = outcome else { panic!() };
    let Response::Fetch(response) = response else { panic!() };
    *response
}

#[tokio::test]
async fn fetch_at_the_log_end_waits_for_the_next_record() {
    let (mut fixture, orders) = fixture_with_orders(Setup::default());
    let fetch_task = begin(&fixture, 12, poll(&[(0, 4), (1, 0)], 1));
    settle().await;
    assert!(!fetch_task.is_finished());
    fixture.append(partition(orders, 1), &["e"]);
    assert_eq!(read(&result(fetch_task).await), [(0, vec![]), (1, vec![0])]);
}

#[tokio::test]
async fn restore_consumer_waits_only_if_it_has_not_just_advanced() {
    for (client_id, has_advanced, waits) in
        [("app-restore-consumer", true, false), ("app-restore-consumer", false, true), ("app-consumer", true, true)]
    {
        let (fixture, _) = fixture_with_orders(Setup::default());
        let opening = in_session(by_name("orders", &[(0, 4)]), 0, 0);
        let mut request = in_session(poll(&[(0, 4)], 1), fetch(&fixture, 12, opening).await.session_id, 1);
        request.topics.truncate(has_advanced.into());
        let mut context = fixture.context(12);
        context.client_id = client_id.into();
        let fetch_task = tokio::spawn(outcome_of(start(&context, request)));
        settle().await;
        assert_eq!(!fetch_task.is_finished(), waits, "{client_id} {has_advanced}");
    }
}

#[tokio::test]
async fn fetch_returns_empty_after_max_wait() {
    let (fixture, _) = fixture_with_orders(Setup::default());
    let fetch_task = begin(&fixture, 12, poll(&[(0, 4)], 1));
    settle().await;
    fixture.clock.advance(Duration::from_millis(9_999));
    settle().await;
    assert!(!fetch_task.is_finished());
    fixture.clock.advance(Duration::from_millis(1));
    assert_eq!(read(&result(fetch_task).await), [(0, vec![])]);
}

#[tokio::test]
async fn storage_error_waits_for_max_wait_but_corruption_is_reported_immediately() {
    let (fixture, _) = fixture_with_orders(Setup { tail_bytes: 0, ..Setup::default() });
    let segment = fixture.disk.contents().into_keys().next().unwrap();
    let segment = std::path::Path::new(&segment);
    fixture.disk.set_readable(segment, false).unwrap();
    let fetch_task = begin(&fixture, 12, poll(&[(0, 0)], 1));
    settle().await;
    fixture.clock.advance(Duration::from_millis(9_999));
    settle().await;
    assert!(!fetch_task.is_finished(), "clients would retry in a tight loop");
    fixture.clock.advance(Duration::from_millis(1));
    assert_eq!(errors_of(&result(fetch_task).await), [(0, ErrorCode::KafkaStorageError.code())]);

    fixture.disk.set_readable(segment, true).unwrap();
    fixture.disk.flip_bit(segment, 69, 0).unwrap();
    let corrupted = result(begin(&fixture, 12, poll(&[(0, 0)], 1))).await;
    assert_eq!(errors_of(&corrupted), [(0, ErrorCode::CorruptMessage.code())]);
}

#[tokio::test]
async fn fetch_below_min_bytes_returns_the_available_data_after_max_wait() {
    let (fixture, _) = fixture_with_orders(Setup::default());
    let fetch_task = begin(&fixture, 12, poll(&[(0, 0)], 100_000));
    settle().await;
    assert!(!fetch_task.is_finished());
    assert_eq!(fixture.used(streamkeeper_platform::budget::Purpose::Fetch), 0, "no memory is held while waiting");
    fixture.clock.advance(Duration::from_secs(10));
    assert_eq!(read(&result(fetch_task).await), [(0, vec![0, 1, 3])]);
}

#[tokio::test]
async fn min_bytes_counts_all_partitions_together() {
    let (mut fixture, orders) = fixture_with_orders(Setup::default());
    let fetch_task = begin(&fixture, 12, poll(&[(0, 4), (1, 0)], 1000));
    let value = "x".repeat(300);
    for (index, is_enough) in [(0, false), (1, false), (1, true)] {
        settle().await;
        assert!(!fetch_task.is_finished(), "{index}");
        fixture.append(partition(orders, index), &[&value]);
        settle().await;
        assert_eq!(fetch_task.is_finished(), is_enough);
    }
    assert_eq!(read(&result(fetch_task).await), [(0, vec![4]), (1, vec![0, 1])]);
}

#[tokio::test]
async fn min_bytes_counts_records_that_were_appended_before_the_fetch_and_become_readable_later() {
    let (mut fixture, orders) = fixture_with_orders(Setup::default());
    let partition = partition(orders, 1);
    fixture.write(partition, 0, &[&"x".repeat(2000)]);
    let fetch_task = begin(&fixture, 12, poll(&[(1, 0)], 1000));
    settle().await;
    assert!(!fetch_task.is_finished());
    fixture.append(partition, &["as small as a commit marker"]);
    assert_eq!(read(&result(fetch_task).await), [(1, vec![0, 1])]);
}

#[tokio::test]
async fn fetch_cut_short_by_a_size_limit_does_not_wait() {
    let (fixture, _) = fixture_with_orders(Setup::default());
    let mut request = poll(&[(0, 0)], 1000);
    request.topics[0].partitions[0].partition_max_bytes = 100;
    assert_eq!(read(&result(begin(&fixture, 12, request)).await), [(0, vec![0])]);
}

#[tokio::test]
async fn error_ends_the_wait_but_an_unknown_partition_among_others_does_not() {
    let (fixture, _) = fixture_with_orders(Setup::default());
    let out_of_range = begin(&fixture, 12, poll(&[(0, 99), (1, 0)], 1));
    assert_eq!(errors_of(&result(out_of_range).await), [(0, ErrorCode::OffsetOutOfRange.code()), (1, 0)]);
    let unknown = begin(&fixture, 12, poll(&[(7, 0)], 1));
    assert_eq!(errors_of(&result(unknown).await), [(7, ErrorCode::UnknownTopicOrPartition.code())]);
    // As in Kafka, an unknown partition does not end the wait if there are others. A consumer of one deleted and one
    // idle topic would otherwise fetch in a tight loop.
    let both = begin(&fixture, 12, poll(&[(7, 0), (1, 0)], 1));
    settle().await;
    assert!(!both.is_finished());
    fixture.clock.advance(Duration::from_secs(10));
    assert_eq!(errors_of(&result(both).await), [(7, ErrorCode::UnknownTopicOrPartition.code()), (1, 0)]);
}

#[tokio::test]
async fn zero_min_bytes_does_not_wait() {
    let (fixture, _) = fixture_with_orders(Setup::default());
    assert_eq!(read(&result(begin(&fixture, 12, poll(&[(0, 4)], 0))).await), [(0, vec![])]);
}

#[tokio::test]
async fn deleting_the_topic_ends_the_wait() {
    let (mut fixture, orders) = fixture_with_orders(Setup::default());
    let named = begin(&fixture, 12, poll(&[(0, 4)], 1));
    let mut request = by_id(orders, &[(1, 0)]);
    request.max_wait_ms = 10_000;
    let by_id = begin(&fixture, 13, request);
    settle().await;
    fixture.delete_topic("orders");
    assert_eq!(errors_of(&result(named).await), [(0, ErrorCode::UnknownTopicOrPartition.code())]);
    assert_eq!(errors_of(&result(by_id).await), [(1, ErrorCode::UnknownTopicId.code())]);
}

#[tokio::test]
async fn deleting_one_of_several_topics_ends_the_wait() {
    let (mut fixture, _) = fixture_with_orders(Setup::default());
    fixture.topic("payments", 1, &[]);
    let mut request = poll(&[(0, 4)], 1);
    request.topics.extend(by_name("payments", &[(0, 0)]).topics);
    let fetch_task = begin(&fixture, 12, request);
    settle().await;
    fixture.delete_topic("orders");
    assert_eq!(errors_of(&result(fetch_task).await), [(0, ErrorCode::UnknownTopicOrPartition.code()), (0, 0)]);
}

#[tokio::test]
async fn log_start_passing_the_fetch_offset_ends_the_wait() {
    let (mut fixture, orders) = fixture_with_orders(Setup::default());
    let fetch_task = begin(&fixture, 12, poll(&[(0, 4)], 1000));
    settle().await;
    fixture.raise_log_start(partition(orders, 0), 3);
    settle().await;
    assert!(!fetch_task.is_finished(), "the fetch offset is still in range");
    fixture.append(partition(orders, 0), &["e"]);
    fixture.raise_log_start(partition(orders, 0), 5);
    assert_eq!(errors_of(&result(fetch_task).await), [(0, ErrorCode::OffsetOutOfRange.code())]);
}

#[tokio::test]
async fn stopping_the_server_ends_the_wait() {
    let (fixture, _) = fixture_with_orders(Setup::default());
    let fetch_task = begin(&fixture, 12, poll(&[(0, 4)], 1));
    settle().await;
    fixture.stop.cancel();
    assert_eq!(read(&result(fetch_task).await), [(0, vec![])]);
}

#[tokio::test]
async fn max_wait_is_capped_at_the_idle_timeout() {
    let (fixture, _) = fixture_with_orders(Setup::default());
    let mut request = poll(&[(0, 4)], 1);
    request.max_wait_ms = i32::MAX;
    let fetch_task = begin(&fixture, 12, request);
    settle().await;
    fixture.clock.advance(Duration::from_mins(10));
    assert_eq!(read(&result(fetch_task).await), [(0, vec![])]);
}
