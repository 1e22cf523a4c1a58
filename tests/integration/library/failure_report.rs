//! The consequences of faults in the failure report. All clients have the same client id, as with most libraries.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::time::Duration;

use serde_json::json;
use streamkeeper::client::Client;
use streamkeeper::protocol::batch::{BatchBuilder, Compression, NewRecord};
use streamkeeper::protocol::errors::part_errors;
use streamkeeper::protocol::messages::delete_topics_request::DeleteTopicState;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use streamkeeper::protocol::messages::{
    DeleteTopicsRequest, FetchRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest, ProduceRequest,
};
use streamkeeper::protocol::{ApiKey, Request, Response, message};
use streamkeeper::types::ErrorCode::{NotCoordinator, NotEnoughReplicas, OffsetOutOfRange, RequestTimedOut};
use streamkeeper::types::TimestampMs;
use streamkeeper::{Clock, Config, Fault, Fixture, NewTopic, Record, Server};

use crate::support::http;
use crate::support::kafka::{Member, TxnProducer, commit_offsets, connect, idempotent_request, produce_request};

struct Broker {
    kafka: Fixture,
    started_at: TimestampMs,
}

impl Broker {
    /// Starts a broker with this many records in partition 0 of `orders`.
    async fn start(record_count: usize) -> Self {
        let builder = Server::builder().config(Config::dev()).topic(NewTopic::new("orders").partitions(2));
        let kafka = Fixture::embedded(builder).await.expect("the server starts");
        for _ in 0..record_count {
            kafka.produce("orders", [Record::new("old").partition(0)]).await.expect("the record is stored");
        }
        Self { kafka, started_at: Clock::system().wall() }
    }

    fn server(&self) -> &Server {
        self.kafka.server().expect("an embedded broker")
    }

    fn inject(&self, fault: Fault) {
        self.server().faults().try_add(fault).expect("the fault is valid");
    }

    fn post(&self, route: &str, body: &serde_json::Value) -> serde_json::Value {
        let address = self.server().http_address().expect("an address").to_string();
        let (status, response) = http::post(&address, &format!("/test/v1/{route}"), body);
        assert_eq!(status, 200, "{response}");
        response
    }

    async fn connect(&self) -> Client {
        connect(self.kafka.bootstrap()).await
    }

    /// A request with one record for each value, all created this long after the broker started.
    fn batch(&self, partition: i32, values: &[&str], after_ms: i64, codec: Compression) -> ProduceRequest {
        let mut batch = BatchBuilder::new().compression(codec);
        for value in values {
            let timestamp = TimestampMs(self.started_at.0 + after_ms);
            let record = NewRecord { timestamp, value: Some(value.as_bytes()), ..NewRecord::default() };
            batch.push(&record).expect("a valid record");
        }
        let mut request = produce_request("orders", partition, 1);
        request.topic_data[0].partition_data[0].records = Some(batch.build().expect("a valid batch").freeze());
        request
    }

    /// Sends a request on a new connection, and returns whether it was acknowledged.
    async fn send(&self, request: ProduceRequest) -> bool {
        succeeds(&mut self.connect().await, request, 9).await
    }

    async fn send_values(&self, values: &[&str], after_ms: i64) -> bool {
        self.send(self.batch(0, values, after_ms, Compression::None)).await
    }

    /// Compares the report from its first line about faults on.
    async fn assert_report(&self, expected: &[&str]) {
        let report = self.kafka.explain().await.expect("a report");
        let is_about_faults = |line: &&str| line.starts_with("Faults with") || line.starts_with("Seen without");
        let lines: Vec<_> = report.lines().skip_while(|line| !is_about_faults(line)).collect();
        let actual = lines.join("\n").replace("\"streamkeeper\"", "C");
        assert_eq!(actual, expected.join("\n"), "{report}");
    }
}

async fn succeeds(client: &mut Client, request: impl Into<Request>, version: i16) -> bool {
    client.send(request, version).await.is_ok_and(|response| part_errors(&response).is_empty())
}

/// Fetches partition 0 of `orders`, and returns whether that succeeded.
async fn fetch(client: &mut Client, offset: i64) -> bool {
    let partitions = vec![message!(FetchPartition { fetch_offset: offset, partition_max_bytes: 1 << 20 })];
    let topics = vec![message!(FetchTopic { topic: "orders".into(), partitions: partitions })];
    succeeds(client, message!(FetchRequest { topics: topics }), 12).await
}

/// A member that has its assignment and has looked up its group's offset.
struct Consumer {
    group: &'static str,
    epoch: i32,
    client: Client,
}

impl Consumer {
    async fn join(broker: &Broker, group: &'static str) -> Self {
        let mut member = Member::join(broker.kafka.bootstrap(), group, "m1", "orders").await;
        let epoch = member.heartbeat().await.member_epoch;
        let mut client = broker.connect().await;
        let topics = vec![message!(OffsetFetchRequestTopic { name: "orders".into(), partition_indexes: vec![0] })];
        assert!(
            succeeds(&mut client, message!(OffsetFetchRequest { group_id: group.into(), topics: Some(topics) }), 7)
                .await
        );
        Self { group, epoch, client }
    }

    async fn fetch(&mut self, offset: i64) -> bool {
        fetch(&mut self.client, offset).await
    }

    async fn commit(&self, broker: &Broker, offset: i64) -> bool {
        let partitions = vec![message!(OffsetCommitRequestPartition { committed_offset: offset })];
        let request = message!(OffsetCommitRequest {
            group_id: self.group.into(),
            member_id: "m1".into(),
            generation_id_or_member_epoch: self.epoch,
            topics: vec![message!(OffsetCommitRequestTopic { name: "orders".into(), partitions: partitions })],
        });
        succeeds(&mut broker.connect().await, request, 9).await
    }
}

#[tokio::test]
async fn retry_in_other_batches_is_stored_twice_but_a_deduplicated_one_is_not() {
    let broker = Broker::start(1).await;
    broker.inject(Fault::of(ApiKey::Produce).lost_response());
    assert!(!broker.send_values(&["a", "b"], 0).await);
    assert!(broker.send(broker.batch(0, &["a"], 0, Compression::Zstd)).await);
    assert!(broker.send(broker.batch(0, &["b", "c"], 0, Compression::Gzip)).await);

    broker.inject(Fault::of(ApiKey::Produce).error(RequestTimedOut).processed());
    let first = idempotent_request(7, 0, "orders", 0);
    assert!(!broker.send(first.clone()).await);
    assert!(broker.send(first).await);
    assert!(broker.send(idempotent_request(7, 1, "orders", 0)).await, "an equal record");

    broker.inject(Fault::of(ApiKey::Produce).lost_response());
    assert!(!broker.send_values(&["d"], 0).await);
    assert!(broker.send(broker.batch(1, &["d"], 5, Compression::None)).await);
    let expected = [
        "Faults with consequences:",
        "  fault 1 (Produce: lost response)",
        "    Stored twice: offsets 1 to 2 of orders-0 from client C, again at offsets 3 to 4 of orders-0",
        "  fault 3 (Produce: lost response)",
        "    Possibly stored twice: offset 8 of orders-0 from client C, again at offset 0 of orders-1 (a retry, or a \
         new record with the same key and value)",
        "Faults with no loss or duplicate seen: fault 2 (Produce: processed, REQUEST_TIMED_OUT)",
    ];
    broker.assert_report(&expected).await;
}

#[tokio::test]
async fn equal_records_are_not_taken_for_retries() {
    let broker = Broker::start(0).await;
    assert!(broker.send_values(&["ping"], 0).await);
    broker.inject(Fault::of(ApiKey::Produce).times(2).lost_response());
    assert!(!broker.send_values(&["ping"], 0).await);
    assert!(!broker.send_values(&["pong", "pong"], 0).await);
    assert!(broker.send_values(&["ping"], 0).await);
    let expected = "Faults with sends whose retries cannot be told from other, equal records: \
                    fault 1 (Produce: lost response) 2 times";
    broker.assert_report(&[expected]).await;
}

#[tokio::test]
async fn only_the_sends_that_the_client_gave_up_are_reported() {
    let broker = Broker::start(0).await;
    broker.inject(Fault::of(ApiKey::Produce).times(2).error(NotEnoughReplicas));
    broker.inject(Fault::of(ApiKey::Produce).lost_response());
    assert!(!broker.send_values(&["a", "b", "c"], 0).await);
    assert!(!broker.send_values(&["a", "b", "c", "e"], 0).await);
    assert!(!broker.send_values(&["d"], 0).await);
    assert!(broker.send(broker.batch(1, &["b"], 9, Compression::Lz4)).await);
    let expected = [
        "Faults with consequences:",
        "  fault 1 (Produce: NOT_ENOUGH_REPLICAS) 2 times",
        "    Never retried: 1 record for orders-0 from client C, missing from the topic",
        "    Retried without success: 2 records for orders-0 from client C, missing from the topic",
        "  fault 2 (Produce: lost response)",
        "    Never retried: offset 0 of orders-0 from client C, stored but not acknowledged",
    ];
    broker.assert_report(&expected).await;
}

#[tokio::test]
async fn redelivery_is_reported_only_within_a_group_and_beside_the_fence() {
    let broker = Broker::start(3).await;
    let mut billing = Consumer::join(&broker, "billing").await;
    assert!(billing.fetch(0).await && billing.commit(&broker, 1).await);
    broker.server().fence("billing", "m1").await.expect("the member exists");
    let report = broker.kafka.explain().await.expect("a report");
    assert!(report.contains("m1 was fenced by an injected fault"), "{report}");
    broker.inject(Fault::of(ApiKey::OffsetCommit).error(NotCoordinator));
    assert!(!billing.commit(&broker, 3).await);

    assert!(Consumer::join(&broker, "audit").await.fetch(0).await);
    assert!(fetch(&mut broker.connect().await, 0).await, "a consumer without a group");
    assert!(Consumer::join(&broker, "billing").await.fetch(1).await);
    let expected = [
        "Faults with consequences:",
        "  fence in group \"billing\"",
        "    Delivered twice: offsets 1 to 2 of orders-0, to group \"billing\" (client C)",
        "Faults with no loss or duplicate seen: fault 1 (OffsetCommit: NOT_COORDINATOR)",
    ];
    broker.assert_report(&expected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn redelivery_is_blamed_on_an_exit_only_if_a_fault_made_the_application_fail() {
    for has_fault in [false, true] {
        let broker = Broker::start(3).await;
        let application = broker.post("applications", &json!({ "name": "shop", "restart_on_failure": true }));
        let mut billing = Consumer::join(&broker, "billing").await;
        assert!(billing.fetch(0).await && billing.commit(&broker, 1).await && billing.fetch(3).await);
        if has_fault {
            broker.post("chaos/replay", &json!({"faults": "Produce#1:final_error"}));
            let mut producer = connect(application["bootstrap"].as_str().expect("an address")).await;
            assert!(!succeeds(&mut producer, broker.batch(1, &["a"], 0, Compression::None), 9).await);
        }
        drop(billing);
        // The broker sees a closed connection before the supervisor reports the exit.
        tokio::time::sleep(Duration::from_millis(200)).await;
        broker.post(&format!("applications/{}/events", application["id"]), &json!({ "exit_code": 3 }));

        assert!(Consumer::join(&broker, "billing").await.fetch(1).await);
        let report = broker.kafka.explain().await.expect("a report");
        let cause =
            if has_fault { "exit of application \"shop\" with code 3\n  " } else { "without a related fault:\n" };
        assert!(report.contains(&format!("{cause}  Delivered twice: offsets 1 to 2 of orders-0")), "{report}");
    }
}

#[tokio::test]
async fn dropped_fetch_response_was_not_delivered() {
    let broker = Broker::start(3).await;
    let mut billing = Consumer::join(&broker, "billing").await;
    broker.inject(Fault::of(ApiKey::Fetch).lost_response());
    assert!(!billing.fetch(0).await);
    broker.inject(Fault::of(ApiKey::OffsetCommit).lost_response());
    assert!(!billing.commit(&broker, 2).await);
    let expected = [
        "Faults with consequences:",
        "  fault 1 (Fetch: lost response)",
        "    Committed without being fetched: offsets 0 to 1 of orders-0, by group \"billing\"",
        "Faults with no loss or duplicate seen: fault 2 (OffsetCommit: lost response)",
    ];
    broker.assert_report(&expected).await;

    assert!(fetch(&mut broker.connect().await, 0).await);
    let harmless = "Faults with no loss or duplicate seen: fault 1 (Fetch: lost response), \
                    fault 2 (OffsetCommit: lost response)";
    broker.assert_report(&[harmless]).await;
}

#[tokio::test]
async fn reset_to_the_end_skips_records_but_a_latest_start_or_an_admin_does_not() {
    let broker = Broker::start(2).await;
    let mut billing = Consumer::join(&broker, "billing").await;
    assert!(billing.fetch(2).await && billing.commit(&broker, 2).await);
    assert!(broker.send_values(&["a", "b"], 0).await);
    broker.inject(Fault::of(ApiKey::Fetch).error(OffsetOutOfRange));
    assert!(!billing.fetch(2).await);
    assert!(billing.fetch(4).await && billing.commit(&broker, 4).await);
    for offset in [0, 4] {
        let mut admin = broker.connect().await;
        admin.set_client_id(Some("admin"));
        commit_offsets(&mut admin, "audit", "orders", &[offset]).await;
    }
    let expected = [
        "Faults with consequences:",
        "  fault 1 (Fetch: OFFSET_OUT_OF_RANGE)",
        "    Committed without being fetched: offsets 2 to 3 of orders-0, by group \"billing\"",
    ];
    broker.assert_report(&expected).await;
}

#[tokio::test]
async fn markers_aborted_records_and_aborted_commits_skip_nothing() {
    let broker = Broker::start(0).await;
    assert!(Consumer::join(&broker, "billing").await.fetch(0).await);
    let mut producer = TxnProducer::new(broker.kafka.bootstrap(), "t").await;
    assert_eq!((producer.write("orders", 0, 2).await, producer.end(false).await), (0, 0));
    assert_eq!((producer.write("orders", 0, 1).await, producer.end(true).await), (0, 0));
    assert_eq!((producer.commit_offset("billing", "orders", 5).await, producer.end(false).await), (0, 0));
    broker.assert_report(&[]).await;

    assert_eq!((producer.commit_offset("billing", "orders", 5).await, producer.end(true).await), (0, 0));
    let expected = [
        "Seen without a related fault:",
        "  Committed without being fetched: offset 3 of orders-0, by group \"billing\"",
    ];
    broker.assert_report(&expected).await;
}

#[tokio::test]
async fn aborted_records_are_reported_until_they_are_written_again() {
    let broker = Broker::start(0).await;
    let mut producer = TxnProducer::new(broker.kafka.bootstrap(), "t").await;
    assert_eq!(producer.write("orders", 0, 2).await, 0);
    broker.inject(Fault::of(ApiKey::EndTxn).error(NotCoordinator));
    assert_eq!(producer.end(true).await, NotCoordinator.code());
    let mut producer = TxnProducer::new(broker.kafka.bootstrap(), "t").await;
    let expected = [
        "Faults with consequences:",
        "  fault 1 (EndTxn: NOT_COORDINATOR)",
        "    Aborted and never written again: 2 records for orders-0 from client C",
    ];
    broker.assert_report(&expected).await;

    assert_eq!((producer.write("orders", 0, 2).await, producer.end(true).await), (0, 0));
    let report = broker.kafka.explain().await.expect("a report");
    assert!(!report.contains("Faults with consequences"), "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn consequences_outlive_their_topic() {
    for deletion in ["by name", "by id", "by the fixture"] {
        let broker = Broker::start(0).await;
        broker.inject(Fault::of(ApiKey::Produce).lost_response());
        for is_acknowledged in [false, true] {
            assert_eq!(broker.send_values(&["a"], 0).await, is_acknowledged);
        }
        let expected = [
            "Faults with consequences:",
            "  fault 1 (Produce: lost response)",
            "    Stored twice: offset 0 of orders-0 from client C, again at offset 1 of orders-0",
        ];
        let mut client = broker.connect().await;
        let by_name = message!(DeleteTopicsRequest { topic_names: vec!["orders".into()] });
        let all_topics = client.send(message!(MetadataRequest { topics: None }), 12).await;
        let Ok(Response::Metadata(metadata)) = all_topics else { panic!("{all_topics:?}") };
        let topic_id =
            metadata.topics.iter().find(|topic| topic.name.as_deref() == Some("orders")).expect("the topic").topic_id;
        let by_id = message!(DeleteTopicsRequest {
            topics: vec![message!(DeleteTopicState { name: None, topic_id: topic_id })]
        });

        // Naming a topic twice fails its deletion.
        let twice = message!(DeleteTopicsRequest { topic_names: vec!["orders".into(); 2] });
        assert!(!succeeds(&mut client, twice, 5).await);
        broker.assert_report(&expected).await;

        match deletion {
            "by name" => assert!(succeeds(&mut client, by_name, 5).await),
            "by id" => assert!(succeeds(&mut client, by_id, 6).await),
            _ => {
                let address = broker.server().http_address().expect("an address").to_string();
                assert_eq!(http::json(&address, "DELETE", "/test/v1/topics/orders", "").0, 200);
            }
        }
        assert!(broker.kafka.records("orders").await.is_err(), "the topic is gone");
        broker.assert_report(&expected).await;
        let of_other_test = broker.post("shared/report", &json!({"groups": [], "topics": ["prices"]}));
        assert!(!of_other_test.to_string().contains("twice"), "{of_other_test}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn chaos_faults_survive_a_crash_and_are_forgotten_with_the_test() {
    let broker = Broker::start(0).await;
    broker.post("chaos/replay", &json!({"faults": "Produce#1:lost_response Produce#3:disconnect"}));
    for is_acknowledged in [false, true] {
        assert_eq!(broker.send_values(&["a"], 0).await, is_acknowledged);
    }
    for is_acknowledged in [false, true] {
        assert_eq!(broker.send_values(&["b"], 0).await, is_acknowledged);
    }
    // The crash counts as the cause only if the consumer is still connected.
    let mut billing = Consumer::join(&broker, "billing").await;
    assert!(billing.fetch(0).await);
    broker.post("restart", &json!({"crash": true}));
    assert!(Consumer::join(&broker, "billing").await.fetch(0).await);
    let expected = [
        "Faults with consequences:",
        "  Produce#1:lost_response (closed the connection after the request was processed)",
        "    Stored twice: offset 0 of orders-0 from client C, again at offset 1 of orders-0",
        "  crash of the broker",
        "    Delivered twice: offsets 0 to 2 of orders-0, to group \"billing\" (client C)",
        "Faults with no loss or duplicate seen: Produce#3:disconnect",
    ];
    broker.assert_report(&expected).await;
    let of_other_test = broker.post("shared/report", &json!({"groups": [], "topics": ["prices"]}));
    assert!(!of_other_test.to_string().contains("twice"), "{of_other_test}");

    broker.post("tests", &json!({"name": "next"}));
    broker.assert_report(&[]).await;
    broker.post("restart", &json!({}));
    broker.assert_report(&["Faults with no loss or duplicate seen: restart of the broker"]).await;
    broker.post("reset", &json!({}));
    broker.assert_report(&[]).await;
}

#[tokio::test]
async fn report_says_when_a_limit_was_reached() {
    let broker = Broker::start(0).await;
    broker.inject(Fault::of(ApiKey::Produce).error(NotEnoughReplicas));
    assert!(!broker.send_values(&[&"x".repeat(33 << 20)], 0).await);
    let expected = [
        "Faults with no loss or duplicate seen: fault 1 (Produce: NOT_ENOUGH_REPLICAS)",
        "The broker could not keep all failed sends, so it cannot tell which were never retried.",
    ];
    broker.assert_report(&expected).await;
}

#[tokio::test]
async fn a_record_that_is_sent_again_after_a_delay_is_possibly_stored_twice() {
    let broker = Broker::start(0).await;
    broker.inject(Fault::of(ApiKey::Produce).delay(Duration::from_millis(10)));
    assert!(broker.send_values(&["pen"], 0).await);
    broker.assert_report(&["Faults with no loss or duplicate seen: fault 1 (Produce: delay of 10 ms)"]).await;
    assert!(broker.send_values(&["pen"], 5).await);
    let expected = [
        "Faults with consequences:",
        "  fault 1 (Produce: delay of 10 ms)",
        "    Possibly stored twice: offset 0 of orders-0 from client C, again at offset 1 of orders-0 (a retry, or a new \
         record with the same key and value)",
    ];
    broker.assert_report(&expected).await;
}
