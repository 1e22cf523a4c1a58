//! Fetches that complete immediately, with records or with errors.

use std::path::Path;

use streamkeeper_base::types::LEADER_EPOCH_MIN;

use super::*;

#[tokio::test]
async fn fetch_starts_at_the_batch_that_contains_the_offset() {
    for tail_bytes in [0, 1_000_000] {
        let (fixture, orders) = fixture_with_orders(Setup { tail_bytes, ..Setup::default() });
        for (offset, expected) in [(0, vec![0, 1, 3]), (1, vec![1, 3]), (2, vec![1, 3]), (3, vec![3]), (4, vec![])] {
            let response = fetch(&fixture, 4, by_name("orders", &[(0, offset)])).await;
            assert_eq!(read(&response), [(0, expected.clone())], "from {offset}");
            let data = partitions_of(&response)[0];
            assert_eq!((data.high_watermark, data.last_stable_offset, data.log_start_offset), (4, 4, 0));
            let response = fetch(&fixture, 13, by_id(orders, &[(0, offset)])).await;
            assert_eq!(read(&response), [(0, expected)]);
            assert_eq!(topic_id(response.responses[0].topic_id), orders);
        }
    }
}

#[tokio::test]
async fn an_offset_outside_the_log_is_out_of_range() {
    let (mut fixture, orders) = fixture_with_orders(Setup::default());
    fixture.raise_log_start(partition(orders, 0), 1);
    for offset in [-1, 0, 5] {
        let response = fetch(&fixture, 12, by_name("orders", &[(0, offset)])).await;
        let data = partitions_of(&response)[0];
        assert_eq!(
            (data.error_code, data.high_watermark, data.log_start_offset),
            (ErrorCode::OffsetOutOfRange.code(), -1, -1),
            "{offset}"
        );
        assert_eq!((data.last_stable_offset, &data.aborted_transactions), (-1, &None));
    }
    assert_eq!(read(&fetch(&fixture, 12, by_name("orders", &[(0, 1)])).await), [(0, vec![1, 3])]);
}

#[tokio::test]
async fn unreadable_file_fails_only_its_partition() {
    let (mut fixture, orders) = fixture_with_orders(Setup { tail_bytes: 0, ..Setup::default() });
    fixture.append(partition(orders, 1), &["e"]);
    let files = fixture.disk.contents().into_keys();
    let first = files.into_iter().find(|path| path.contains("-0/")).unwrap();
    fixture.disk.set_readable(Path::new(&first), false).unwrap();
    let both = || by_name("orders", &[(0, 0), (1, 0)]);
    let response = fetch(&fixture, 12, both()).await;
    assert_eq!(errors_of(&response), [(0, ErrorCode::KafkaStorageError.code()), (1, 0)]);
    assert_eq!(read(&response), [(0, vec![]), (1, vec![0])]);
    fixture.disk.set_readable(Path::new(&first), true).unwrap();
    assert_eq!(read(&fetch(&fixture, 12, both()).await), [(0, vec![0, 1, 3]), (1, vec![0])]);
}

#[tokio::test]
async fn unknown_topics_and_partitions_get_per_partition_errors() {
    let (fixture, orders) = fixture_with_orders(Setup::default());
    let mut request = by_name("orders", &[(7, 0), (-1, 0), (1, 0)]);
    request.topics.push(by_name("missing", &[(0, 0)]).topics.remove(0));
    let response = fetch(&fixture, 12, request).await;
    assert_eq!(
        errors_of(&response),
        [
            (7, ErrorCode::UnknownTopicOrPartition.code()),
            (-1, ErrorCode::UnknownTopicOrPartition.code()),
            (1, 0),
            (0, ErrorCode::UnknownTopicOrPartition.code())
        ]
    );
    assert_eq!(partitions_of(&response)[0].aborted_transactions, Some(Vec::new()), "as in Kafka");

    let mut request = by_id(orders, &[(7, 0)]);
    request.topics.push(by_id(TopicId::from_bytes([99; 16]), &[(0, 0)]).topics.remove(0));
    assert_eq!(
        errors_of(&fetch(&fixture, 13, request).await),
        [(7, ErrorCode::UnknownTopicOrPartition.code()), (0, ErrorCode::UnknownTopicId.code())]
    );
}

#[tokio::test]
async fn leader_epochs_are_checked_and_a_client_past_the_log_end_diverges() {
    let (mut fixture, _) = fixture_with_orders(Setup::default());
    let epoch = LEADER_EPOCH_MIN;
    fixture.begin_leader_epoch(epoch, &[]);
    let send = |current: i32, last: i32, offset: i64| {
        let mut request = by_name("orders", &[(0, offset)]);
        request.topics[0].partitions[0].current_leader_epoch = current;
        request.topics[0].partitions[0].last_fetched_epoch = last;
        fetch(&fixture, 12, request)
    };
    let error = |response: &FetchResponse| partitions_of(response)[0].error_code;
    assert_eq!(error(&send(epoch + 3, -1, 0).await), ErrorCode::UnknownLeaderEpoch.code());
    assert_eq!(error(&send(epoch, epoch, 4).await), 0);
    let after_unknown_run = send(-1, epoch + 1, 3).await;
    assert_eq!(partitions_of(&after_unknown_run)[0].diverging_epoch.end_offset, 0);
    let response = send(-1, epoch, 5).await;
    let data = partitions_of(&response)[0];
    assert_eq!((data.error_code, data.high_watermark), (0, 4));
    assert_eq!((data.diverging_epoch.epoch, data.diverging_epoch.end_offset), (epoch, 4));
}

#[tokio::test]
async fn log_truncation_is_reported_as_a_diverging_epoch() {
    for tail_bytes in [0, 1_000_000] {
        let (mut fixture, orders) = fixture_with_orders(Setup { tail_bytes, ..Setup::default() });
        let (old, new) = (LEADER_EPOCH_MIN, LEADER_EPOCH_MIN + 7);
        fixture.begin_leader_epoch(new, &[]);
        fixture.append(partition(orders, 0), &["e", "f"]);
        let send = |current: i32, last: i32, offset: i64| {
            let mut request = by_name("orders", &[(0, offset)]);
            request.topics[0].partitions[0].current_leader_epoch = current;
            request.topics[0].partitions[0].last_fetched_epoch = last;
            fetch(&fixture, 12, request)
        };
        // The client last fetched before the restart that lost records, so its leader epoch is fenced.
        assert_eq!(errors_of(&send(old, -1, 5).await), [(0, ErrorCode::FencedLeaderEpoch.code())]);
        let diverging = send(new, old, 5).await;
        let diverging = &partitions_of(&diverging)[0].diverging_epoch;
        assert_eq!((diverging.epoch, diverging.end_offset), (old, 4));
        let response = send(new, old, 3).await;
        assert_eq!(read(&response), [(0, vec![3, 4])]);
        let records = partitions_of(&response)[0].records.clone().unwrap();
        let first = BatchHeader::parse(&records).unwrap();
        let second = BatchHeader::parse(&records[first.total_len()..]).unwrap();
        assert_eq!((first.leader_epoch, second.leader_epoch), (new, new));
    }
}

#[tokio::test]
async fn replica_fetch_gets_not_leader_or_follower() {
    let (fixture, orders) = fixture_with_orders(Setup::default());
    let mut request = by_name("orders", &[(0, 0)]);
    request.replica_id = 5;
    assert_eq!(errors_of(&fetch(&fixture, 12, request).await), [(0, ErrorCode::NotLeaderOrFollower.code())]);
    let mut request = by_id(orders, &[(0, 0)]);
    request.replica_state.replica_id = 5;
    assert_eq!(errors_of(&fetch(&fixture, 17, request).await), [(0, ErrorCode::NotLeaderOrFollower.code())]);
}

#[tokio::test]
async fn aborted_transactions_is_empty_for_read_committed_and_null_otherwise() {
    let (fixture, _) = fixture_with_orders(Setup::default());
    let mut request = by_name("orders", &[(0, 0)]);
    request.isolation_level = 1;
    let response = fetch(&fixture, 12, request).await;
    assert_eq!(partitions_of(&response)[0].aborted_transactions, Some(Vec::new()));
    assert_eq!(read(&response), [(0, vec![0, 1, 3])]);
    let response = fetch(&fixture, 12, by_name("orders", &[(0, 0)])).await;
    assert_eq!(partitions_of(&response)[0].aborted_transactions, None);
}

#[tokio::test]
async fn last_batch_is_truncated_at_the_limit_but_the_first_is_always_complete() {
    for tail_bytes in [0, 1_000_000] {
        let (mut fixture, orders) = fixture_with_orders(Setup { tail_bytes, ..Setup::default() });
        fixture.append(partition(orders, 1), &["e"]);
        let send = |max_bytes: i32, partition_max_bytes: i32| {
            let mut request = by_name("orders", &[(1, 0), (0, 0)]);
            request.max_bytes = max_bytes;
            for partition in &mut request.topics[0].partitions {
                partition.partition_max_bytes = partition_max_bytes;
            }
            fetch(&fixture, 12, request)
        };
        // A batch is 71 bytes with one record and 81 bytes with two.
        let size = |response: &FetchResponse, index: usize| {
            partitions_of(response)[index].records.as_ref().map_or(0, bytes::Bytes::len)
        };
        assert_eq!(read(&send(0, 1_000_000).await), [(1, vec![0]), (0, vec![])]);
        assert_eq!(read(&send(1_000_000, 0).await), [(1, vec![0]), (0, vec![])]);
        let all = send(1_000_000, 1_000_000).await;
        assert_eq!(read(&all), [(1, vec![0]), (0, vec![0, 1, 3])]);
        let one_batch_bytes = size(&all, 0);
        let three_batches_bytes = size(&all, 1);
        let limit = |bytes: usize| i32::try_from(bytes).unwrap();
        for truncated in [
            send(limit(one_batch_bytes + three_batches_bytes) - 1, 1_000_000).await,
            send(1_000_000, limit(three_batches_bytes) - 1).await,
        ] {
            assert_eq!(read(&truncated), [(1, vec![0]), (0, vec![0, 1])]);
            assert_eq!(size(&truncated, 1), three_batches_bytes - 1, "exactly the requested number of bytes");
        }
        // A later partition returns nothing if its first batch does not fit.
        assert_eq!(size(&send(limit(one_batch_bytes) + 10, 1_000_000).await, 1), 0);
        assert_eq!(read(&send(-1, -1).await), [(1, vec![0]), (0, vec![])]);
    }
}

#[tokio::test]
async fn broker_fetch_max_bytes_also_limits_the_response() {
    let mut setup = Setup::default();
    setup.config.fetch_max_bytes = 1024;
    let (mut fixture, orders) = fixture_with_orders(setup);
    fixture.append(partition(orders, 1), &[&"x".repeat(900)]);
    let response = fetch(&fixture, 12, by_name("orders", &[(1, 0), (0, 0)])).await;
    assert_eq!(read(&response), [(1, vec![0]), (0, vec![])]);
}

#[tokio::test]
async fn response_memory_is_bounded_and_released() {
    let (fixture, _) = fixture_with_orders(Setup::default());
    let pool = fixture.pool(streamkeeper_platform::budget::Purpose::Fetch);
    let send = || outcome_of(start(&fixture.context(12), by_name("orders", &[(0, 0)])));
    let Outcome::LargeResponse(_, memory) = send().await else { panic!() };
    assert_eq!(pool.usage().used, memory.bytes(), "only the bytes read stay reserved");
    assert!(memory.bytes() < 300);

    let all = pool.charge(pool.capacity() + pool.headroom());
    let mut waiting = Box::pin(send());
    assert!(futures_util::FutureExt::now_or_never(&mut waiting).is_none(), "the read waits for memory");
    drop(all);
    let Outcome::LargeResponse(second, _) = waiting.await else { panic!() };
    assert!(matches!(second, Response::Fetch(_)));
    drop(memory);
    assert_eq!(pool.usage().used, 0);
}

#[tokio::test]
async fn batches_larger_than_the_pool_are_fetched_one_at_a_time() {
    for tail_bytes in [0, 8 << 20] {
        let mut setup = Setup { tail_bytes, ..Setup::default() };
        setup.config.memory_budget_bytes = Some(5_000_000);
        let mut fixture = Fixture::with(setup);
        let topic_id = fixture.topic("orders", 1, &[]);
        fixture.append_at(TopicPartition { topic_id, partition: 0 }, 0, &[&"x".repeat(2_000_000)]);
        let pool = fixture.pool(streamkeeper_platform::budget::Purpose::Fetch);
        let send = || outcome_of(start(&fixture.context(12), by_name("orders", &[(0, 0)])));
        let Outcome::LargeResponse(_, first) = send().await else { panic!() };
        assert!(first.bytes() > 2_000_000 && pool.usage().used == first.bytes());
        let second = tokio::spawn(send());
        pool.contended().await;
        drop(first);
        assert!(matches!(second.await.unwrap(), Outcome::LargeResponse(_, second) if second.bytes() > 2_000_000));
    }
}
