//! `Fixture` and the routes behind it: records, compaction, offsets, waits and attaching to a running broker.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::time::Duration;

use serde_json::json;
use streamkeeper::client::admin::{Admin, AdminOptions, all};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::{ConsumerGroupHeartbeatRequest, FetchRequest};
use streamkeeper::{Chaos, Config, Fixture, FixtureError, GroupWait, NewTopic, Record, Server, WaitError};

use crate::support::http;
use crate::support::kafka::{Member, TxnProducer, call, connect};

const TIMEOUT: Duration = Duration::from_mins(1);

async fn start(settings: &[(&str, &str)]) -> Fixture {
    let mut config = Config::dev();
    for (key, value) in settings {
        config.set(key, value).expect("a known key").expect("a valid value");
    }
    Fixture::embedded(Server::builder().config(config)).await.expect("the server starts")
}

#[track_caller]
fn assert_fails<T>(result: Result<T, FixtureError>, expected: &str) {
    let message = result.err().expect("an error").to_string();
    assert!(message.contains(expected), "{message}");
}

/// A fetch from partition 0 of `orders`.
fn fetch(offset: i64, max_wait_ms: i32) -> FetchRequest {
    let partitions = vec![message!(FetchPartition { fetch_offset: offset, partition_max_bytes: 1 << 20 })];
    let topics = vec![message!(FetchTopic { topic: "orders".into(), partitions: partitions })];
    message!(FetchRequest { topics: topics, max_wait_ms: max_wait_ms, min_bytes: 1 })
}

#[tokio::test]
async fn records_are_read_as_produced_without_uncommitted_ones() -> Result<(), FixtureError> {
    let kafka = start(&[]).await;
    kafka.create_topic("orders:3:compression.type=zstd").await?;
    let mut binary = Record::new([0, 255]).key("").header("", []).partition(1).timestamp_ms(5);
    binary.headers.push(("é".to_owned(), None));
    kafka.produce("orders", [binary.clone(), Record::tombstone("21")]).await?;
    let mut producer = TxnProducer::new(kafka.bootstrap(), "t").await;
    for is_commit in [Some(false), Some(true), None] {
        assert_eq!(producer.write("orders", 2, 1).await, 0);
        if let Some(is_commit) = is_commit {
            assert_eq!(producer.end(is_commit).await, 0);
        }
    }
    let records = kafka.records("orders").await?;
    let positions: Vec<_> = records.iter().map(|record| record.partition.zip(record.offset)).collect();
    assert_eq!(positions, [Some((0, 0)), Some((1, 0)), Some((2, 2))]);
    binary.offset = Some(0);
    assert_eq!((&records[0].value, &records[1]), (&None, &binary));
    Ok(())
}

#[tokio::test]
async fn an_invalid_or_oversized_request_appends_nothing() -> Result<(), FixtureError> {
    let kafka = start(&[("auto.create.topics.enable", "false")]).await;
    kafka.create_topic("prices:2:cleanup.policy=compact,max.message.bytes=500").await?;
    let valid = || Record::new("1").key("tea").partition(0);
    for (invalid, expected) in [
        (Record::new("no key").partition(1), "INVALID_RECORD"),
        (valid().partition(2), "has no partition 2"),
        (valid().timestamp_ms(-1), "record 1: the timestamp is negative"),
        (valid().header("large", [0; 500]), "MESSAGE_TOO_LARGE"),
    ] {
        assert_fails(kafka.produce("prices", [valid(), invalid]).await, expected);
    }
    assert_fails(kafka.produce("prices", vec![valid(); 10_001]).await, "limit of 10000");
    assert_fails(kafka.produce("price", [valid()]).await, "did you mean prices?");
    assert_fails(kafka.produce("__consumer_offsets", [valid()]).await, "internal topic");
    assert_fails(kafka.create_topic("prices").await, "already exists");
    assert_eq!(kafka.records("prices").await?, []);
    kafka.produce("prices", vec![valid(); 200]).await?;
    assert_eq!(kafka.records("prices").await?.len(), 200, "batches are split at max.message.bytes");

    kafka.create_topic("large").await?;
    for _ in 0..17 {
        kafka.produce("large", [Record::new(vec![0; 1_000_000])]).await?;
    }
    assert_fails(kafka.records("large").await, "read it with a Kafka client");
    Ok(())
}

#[tokio::test]
async fn compaction_is_immediate_and_spares_other_topics() -> Result<(), FixtureError> {
    let kafka = start(&[]).await;
    kafka.create_topic("prices:2:cleanup.policy=compact,min.compaction.lag.ms=3600000").await?;
    kafka.produce("old", [Record::new("past retention").timestamp_ms(1)]).await?;
    kafka.compact("prices").await?;
    for price in ["1", "2"] {
        kafka.produce("prices", [Record::new("0").key("tea"), Record::new(price).key("tea")]).await?;
        kafka.compact("prices").await?;
        assert_eq!(kafka.records("prices").await?.iter().map(Record::text).collect::<Vec<_>>(), [Some(price)]);
    }
    kafka.produce("prices", [Record::tombstone("tea")]).await?;
    kafka.compact("prices").await?;
    assert_eq!(kafka.records("prices").await?.iter().map(Record::text).collect::<Vec<_>>(), [None]);
    assert_eq!(kafka.records("old").await?.len(), 1);
    assert_fails(kafka.compact("old").await, "cleanup.policy");

    kafka.server()?.advance(Duration::from_hours(25)).await?;
    kafka.compact("prices").await?;
    assert_eq!(kafka.records("prices").await?, [], "the tombstone has expired");
    Ok(())
}

#[tokio::test]
async fn offsets_include_assigned_partitions_and_ignore_trailing_markers() -> Result<(), FixtureError> {
    let kafka = start(&[]).await;
    kafka.create_topic("orders:2").await?;
    assert_fails(kafka.lag("billing").await, "group billing does not exist");
    let mut producer = TxnProducer::new(kafka.bootstrap(), "t").await;
    assert_eq!((producer.write("orders", 0, 2).await, producer.end(true).await), (0, 0));
    kafka.produce("orders", [Record::new("a").partition(1)]).await?;
    kafka.commit("billing", "orders", 0, 2).await?;
    let _member = Member::join(kafka.bootstrap(), "billing", "m1", "orders").await;
    let offsets = kafka.offsets("billing").await?;
    let offsets: Vec<_> = offsets.iter().map(|offset| (offset.committed, offset.end, offset.lag)).collect();
    assert_eq!((offsets, kafka.lag("billing").await?), (vec![(Some(2), 3, 0), (None, 1, 1)], 1));
    assert_fails(kafka.commit("billing", "orders", 0, 0).await, "it has members");

    let caught_up = async || kafka.wait_for_group("billing", GroupWait::caught_up(), Duration::ZERO).await;
    assert_fails(caught_up().await, "has not fetched past these records");
    let mut client = connect(kafka.bootstrap()).await;
    let mut at_end = fetch(1, 0);
    at_end.topics[0].partitions[0].partition = 1;
    call!(client, Fetch 12, at_end);
    assert_fails(caught_up().await, "commit.interval.ms");
    kafka.produce("orders", [Record::new("b").partition(0)]).await?;
    assert_fails(caught_up().await, "On orders-0: The consumer has not fetched");
    Ok(())
}

#[tokio::test]
async fn group_without_members_is_not_caught_up_while_its_topics_have_unread_partitions() -> Result<(), FixtureError> {
    let kafka = start(&[]).await;
    kafka.create_topic("orders:2").await?;
    kafka.create_topic("refunds").await?;
    kafka.produce("orders", [Record::new("a").partition(0), Record::new("b").partition(1)]).await?;
    kafka.produce("refunds", [Record::new("c")]).await?;
    kafka.commit("billing", "orders", 0, 1).await?;
    let mut client = connect(kafka.bootstrap()).await;
    let join = message!(ConsumerGroupHeartbeatRequest {
        group_id: "billing".into(),
        member_id: "m1".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["orders".into(), "refunds".into()]),
        topic_partitions: Some(Vec::new()),
    });
    assert_eq!(call!(client, ConsumerGroupHeartbeat 1, join).error_code, 0);
    let mut both_topics = fetch(0, 0);
    both_topics.topics.extend(fetch(0, 0).topics);
    both_topics.topics[1].topic = "refunds".into();
    call!(client, Fetch 12, both_topics);
    kafka.server()?.fence("billing", "m1").await.expect("the member exists");

    let caught_up = async || kafka.wait_for_group("billing", GroupWait::caught_up(), Duration::ZERO).await;
    assert_fails(caught_up().await, "orders-1 (no committed offset, end offset 1)");
    kafka.commit("billing", "orders", 1, 1).await?;
    assert_fails(caught_up().await, "partition refunds-0 (no committed offset, end offset 1)");
    kafka.commit("billing", "refunds", 0, 1).await?;
    caught_up().await
}

#[tokio::test]
async fn consuming_needs_a_valid_fetch_that_no_other_group_can_account_for() -> Result<(), FixtureError> {
    let kafka = start(&[]).await;
    kafka.create_topic("orders").await?;
    let check = async |wait| kafka.wait_for_group("billing", wait, Duration::ZERO).await;
    let mut first = connect(kafka.bootstrap()).await;
    let mut second = connect(kafka.bootstrap()).await;
    call!(first, Fetch 12, fetch(0, 0));
    let _member = Member::join(kafka.bootstrap(), "billing", "m1", "orders").await;
    check(GroupWait::stable().members(1)).await?;
    assert_fails(check(GroupWait::stable().members(2)).await, "billing has 1 member, not 2");
    assert_fails(check(GroupWait::consuming()).await, "has not fetched partition orders-0");
    call!(first, Fetch 12, fetch(9, 0));
    assert_fails(check(GroupWait::consuming()).await, "has not fetched partition orders-0");

    // Make the next fetch later than the assignment, even at the clock's resolution.
    kafka.server()?.clock().advance(Duration::from_millis(1));
    call!(first, Fetch 12, fetch(0, 0));
    check(GroupWait::consuming()).await?;
    let _other = Member::join(kafka.bootstrap(), "audit", "m2", "orders").await;
    assert_fails(check(GroupWait::consuming()).await, "give each consumer its own client.id");
    call!(second, Fetch 12, fetch(0, 0));
    check(GroupWait::consuming()).await
}

#[tokio::test]
async fn consuming_ends_a_long_poll_that_may_precede_the_assignment() {
    let mut config = Config::dev();
    config.set("group.streams.initial.rebalance.delay.ms", "0").expect("a known key").expect("a valid value");
    // On a manual clock, all fetches have the time of the assignment, and a long poll never ends by itself.
    let builder = Server::builder().config(config).manual_clock().topic(NewTopic::new("orders"));
    let server = builder.start().await.expect("the server starts");
    let _member = Member::join(server.bootstrap(), "billing", "m1", "orders").await;
    let mut client = connect(server.bootstrap()).await;
    call!(client, Fetch 12, fetch(0, 0));
    assert!(server.wait_until("billing", GroupWait::consuming(), Duration::ZERO).await.is_err());
    let poll = tokio::spawn(async move {
        loop {
            call!(client, Fetch 12, fetch(0, 60_000));
        }
    });
    for _ in 0..2 {
        assert_eq!(server.wait_until("billing", GroupWait::consuming(), TIMEOUT).await, Ok(()));
    }
    poll.abort();
    let impossible = server.wait_until("billing", GroupWait::empty().members(1), TIMEOUT).await;
    assert!(matches!(impossible, Err(WaitError::Invalid(_))), "{impossible:?}");
}

#[tokio::test]
async fn attached_fixture_touches_and_explains_only_what_its_test_uses() -> Result<(), FixtureError> {
    const TOKEN: &str = "0123456789abcdef";
    let owner = start(&[("http.token", TOKEN)]).await;
    owner.produce("theirs", [Record::new("kept")]).await?;
    owner.commit("unrelated", "theirs", 0, 0).await?;
    let url = format!("http://{}", owner.server()?.http_address().expect("an address"));
    assert_fails(Fixture::attach(&url, None).await, "authentication required");
    let attached = Fixture::attach(&url, Some(TOKEN)).await?;
    assert_eq!(attached.bootstrap(), owner.bootstrap());
    assert_fails(attached.server(), "not available on a shared broker");
    let test = async {
        let orders = attached.unique_topic("orders").await?;
        owner.commit("billing", &orders, 0, 0).await?;
        let report = attached.explain().await?;
        assert!(report.starts_with("billing (classic) is Empty") && !report.contains("unrelated"), "{report}");
        Ok::<_, FixtureError>(orders)
    };
    let orders = attached.run(test).await?;
    assert_fails(owner.records(&orders).await, "does not exist");
    assert_eq!(owner.records("theirs").await?.len(), 1);
    Ok(())
}

/// Runs itself in a child process, where it fails.
#[tokio::test]
async fn failed_test_is_explained_and_keeps_the_broker_up() -> Result<(), FixtureError> {
    if std::env::var_os("STREAMKEEPER_FAIL").is_some() {
        let kafka = Fixture::start(&["orders"]).await?;
        let test = async {
            kafka.commit("billing", "orders", 0, 0).await?;
            assert_eq!(kafka.lag("billing").await?, 1, "the intended failure");
            Ok(())
        };
        return kafka.run(test).await;
    }
    let owner = start(&[]).await;
    let url = format!("http://{}", owner.server()?.http_address().expect("an address"));
    let mut child = tokio::process::Command::new(std::env::current_exe().expect("the test binary"));
    child.args(["--nocapture", "failed_test_is_explained_and_keeps_the_broker_up"]);
    child.envs([("STREAMKEEPER_FAIL", "1"), ("STREAMKEEPER_KEEP", "1"), ("STREAMKEEPER_URL", url.as_str())]);
    let output = child.output().await.expect("the child starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    for expected in ["the intended failure", "billing (classic) is Empty", &format!("Web UI: {url}/")] {
        assert!(!output.status.success() && stderr.contains(expected), "{stderr}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn routes_default_to_text_and_reject_global_operations_when_shared() {
    let mut config = Config::default();
    config.set("test.control.enable", "true").expect("a known key").expect("a valid value");
    let server = Server::builder().config(config).http("127.0.0.1:0").start().await.expect("the server starts");
    let address = server.http_address().expect("an address").to_string();
    let records = "/test/v1/shared/topics/orders/records";
    let body = json!({"records": [{"key": "ann", "value": "é", "timestamp_ms": 5}]});
    assert_eq!(http::post(&address, records, &body), (200, json!({})));
    for route in ["reset", "restart", "clock", "faults", "disconnect", "chaos", "snapshots/a/restore"] {
        assert_eq!(http::post(&address, &format!("/test/v1/shared/{route}"), &json!({})).0, 403, "{route}");
    }
    let read = json!({"partition": 0, "offset": 0, "timestamp_ms": 5, "key": "ann", "value": "é", "headers": []});
    assert_eq!(http::json(&address, "GET", records, ""), (200, json!({"records": [read]})));
    let binary = json!({"records": [{"value": "/w=="}]});
    assert_eq!(http::post(&address, &format!("{records}?encoding=base64"), &binary).0, 200);
    let error = "record at offset 1 of partition 0: it is not UTF-8; use encoding=base64";
    assert_eq!(http::json(&address, "GET", records, ""), (400, json!({"error": error})));
}

#[tokio::test(flavor = "multi_thread")]
async fn fixture_of_a_secured_broker_needs_no_token() -> Result<(), FixtureError> {
    let kafka = start(&[("authorizer.class.name", "StandardAuthorizer")]).await;
    kafka.produce("orders", [Record::new("a book")]).await?;
    assert_eq!(kafka.records("orders").await?[0].text(), Some("a book"));
    kafka.wait_for_records("orders", 1, Duration::ZERO).await?;
    Ok(())
}

#[tokio::test]
async fn hidden_records_stay_hidden_and_the_report_has_the_chaos_seed() -> Result<(), FixtureError> {
    assert_fails(start(&[("http.records.enable", "false")]).await.records("orders").await, "http.records.enable");
    let report = Fixture::embedded(Server::builder().chaos(Chaos::new(7))).await?.explain().await?;
    assert!(report.contains("chaos with seed 7"), "{report}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn report_lists_pending_faults_and_the_topics_if_there_is_no_group() -> Result<(), FixtureError> {
    let kafka = start(&[]).await;
    kafka.produce("orders", [Record::new("a"), Record::new("b")]).await?;
    assert_fails(kafka.produce("orders", [Record::new("x".repeat(3_500_000))]).await, "about 3 MB");
    let address = kafka.server()?.http_address().expect("an address").to_string();
    assert_eq!(http::post(&address, "/test/v1/faults", &json!({"api": "Fetch", "lost_response": true})).0, 200);
    let report = kafka.explain().await?;
    let fault = r#"{"id":1,"api":"Fetch","left":1,"lost_answer":true}"#;
    assert_eq!(
        report,
        format!("No group was found.\nRecords per topic:\n  orders: 2\nPending injected faults:\n  {fault}\n")
    );
    Ok(())
}

#[tokio::test]
async fn any_replication_factor_is_accepted_only_with_the_setting() {
    for is_accepted in [true, false] {
        let kafka = start(&[("accept.any.replication.factor", &is_accepted.to_string())]).await;
        let mut admin = Admin::connect(&[kafka.bootstrap()], AdminOptions::default()).await.expect("a connection");
        let topic = NewTopic::new("orders").replication_factor(3).config("min.insync.replicas", "2");
        assert_eq!(admin.create_topics(&[topic]).await.and_then(all).is_ok(), is_accepted);
    }
}
