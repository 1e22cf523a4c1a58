//! Sampled metrics: lag, traffic, the limit on the number of series, and the time until a group is stable.

use serde_json::{Value, json};
use streamkeeper::client::Client;
use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::FetchRequest;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};

use crate::support::http::{self, get_until};
use crate::support::kafka::{
    Member, TxnProducer, call, commit_offsets, connect, create_topic, delete_prefix, produce, produce_request_of,
};
use crate::support::lag::create_lag;
use crate::support::{Launcher, Process};

/// The lines of `metrics` that start with `prefix`, without the prefix and without quotes.
fn series(metrics: &str, prefix: &str) -> Vec<String> {
    metrics.lines().filter_map(|line| Some(line.strip_prefix(prefix)?.replace('"', ""))).collect()
}

/// The value of the series that starts with `prefix`.
fn value(metrics: &str, prefix: &str) -> f64 {
    series(metrics, prefix).first().and_then(|value| value.trim().parse().ok()).expect("the series has a number")
}

/// A server whose clock a test can advance without ending sessions.
fn start_with_clock(dir: &std::path::Path) -> Process {
    let launcher = Launcher::ephemeral(dir).argument("--dev").argument("--test-control").argument("--topic=orders:3");
    let with_max_timeout = launcher.set("group.streams.max.session.timeout.ms", "9000000");
    with_max_timeout.set("group.streams.session.timeout.ms", "9000000").start()
}

fn advance_seconds(server: &Process, seconds: i64) {
    assert_eq!(http::post(server.http(), "/test/v1/clock", &json!({ "advance_ms": seconds * 1000 })).0, 200);
}

/// Fetches from a partition of `orders`, and returns the size of the records.
pub(super) async fn fetch(client: &mut Client, partition: i32, offset: i64) -> usize {
    let partition =
        message!(FetchPartition { partition: partition, fetch_offset: offset, partition_max_bytes: 100_000 });
    let topics = vec![message!(FetchTopic { topic: "orders".into(), partitions: vec![partition] })];
    let response = call!(client, Fetch 12, message!(FetchRequest { topics: topics }));
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.flat_map(|partition| &partition.records).map(bytes::Bytes::len).sum()
}

#[tokio::test]
async fn lag_without_a_commit_counts_from_the_first_fetch_or_later_from_the_log_start() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start_with_clock(dir.path());
    let mut client = connect(server.bootstrap()).await;
    for partition in 0..3 {
        produce(&mut client, "orders", partition, 100).await;
    }
    delete_prefix(&mut client, "orders", 2, 30).await;
    let _member = Member::join(server.bootstrap(), "app", "m", "orders").await;
    // The member starts at the beginning of partition 0 and at the end of partition 1. It never fetches partition 2.
    for (partition, offset) in [(0, 0), (1, 100), (0, 100)] {
        fetch(&mut client, partition, offset).await;
    }
    let lags = |metrics: &str| series(metrics, "kafka_consumergroup_lag{consumergroup=\"app\",partition=");
    let metrics = get_until(server.http(), "/metrics", "lag{consumergroup=\"app\",partition=\"1\"").await;
    assert_eq!(lags(&metrics), ["0,topic=orders} 100", "1,topic=orders} 0"]);
    assert_eq!(series(&metrics, "kafka_consumergroup_current_offset"), [""; 0], "nothing is committed");

    // The starts outlast the connection.
    client = connect(server.bootstrap()).await;
    produce(&mut client, "orders", 1, 5).await;
    fetch(&mut client, 1, 105).await;
    advance_seconds(&server, 3);
    let metrics = get_until(server.http(), "/metrics", "lag_sum{group=\"app\",protocol=\"streams\"} 175\n").await;
    assert_eq!(lags(&metrics), ["0,topic=orders} 100", "1,topic=orders} 5", "2,topic=orders} 70"]);
    let view = get_until(server.http(), "/api/group?id=app", r#""partition":1,"offset":null,"end":105,"lag":5,"#).await;
    assert!(view.contains(r#""uncommitted_partitions":0"#), "{view}");
    advance_seconds(&server, 28);
    get_until(server.http(), "/metrics", "overdue_members{group=\"app\",protocol=\"streams\"} 1\n").await;
}

#[tokio::test]
async fn lag_without_a_commit_survives_a_crash_and_agrees_with_explain() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start_with_clock(dir.path());
    let (mut client, mut stranger) = (connect(server.bootstrap()).await, connect(server.bootstrap()).await);
    for partition in 0..2 {
        produce(&mut client, "orders", partition, 100).await;
    }
    let _member = Member::join(server.bootstrap(), "app", "m", "orders").await;
    // The member is stuck in partition 0, and has skipped partition 1. Another group's consumer has its client id.
    for (partition, offset) in [(0, 0), (1, 100), (2, 0)] {
        fetch(&mut client, partition, offset).await;
    }
    fetch(&mut stranger, 0, 100).await;
    let lags = async || {
        let metrics = get_until(server.http(), "/metrics", "lag{consumergroup=\"app\",partition=\"2\"").await;
        series(&metrics, "kafka_consumergroup_lag{consumergroup=\"app\",partition=")
    };
    let expected = ["0,topic=orders} 100", "1,topic=orders} 0", "2,topic=orders} 0"];
    assert_eq!(lags().await, expected);

    assert_eq!(http::post(server.http(), "/test/v1/restart", &json!({ "crash": true })).0, 200);
    client = connect(server.bootstrap()).await;
    for (partition, offset) in [(0, 100), (1, 100), (2, 0)] {
        fetch(&mut client, partition, offset).await;
    }
    assert_eq!(lags().await, expected);
    advance_seconds(&server, 60);
    let explanation = get_until(server.http(), "/groups/app/explain", "orders-0 (no committed offset").await;
    assert!(!explanation.contains("and others") && !explanation.contains("orders-1 ("), "{explanation}");
}

#[tokio::test]
async fn lag_in_seconds_covers_open_transactions_but_not_markers_or_aborted_records() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start_with_clock(dir.path());
    let mut client = connect(server.bootstrap()).await;
    let mut producer = TxnProducer::new(server.bootstrap(), "writer").await;
    assert_eq!((producer.write("orders", 0, 3).await, producer.end(true).await), (0, 0));
    assert_eq!(producer.write("orders", 0, 2).await, 0);
    commit_offsets(&mut client, "behind", "orders", &[1]).await;
    commit_offsets(&mut client, "current", "orders", &[3]).await;
    advance_seconds(&server, 40);
    let age_of = |group| format!("streamkeeper_group_lag_seconds{{group=\"{group}\",protocol=\"classic\"}} ");
    let metrics = get_until(server.http(), "/metrics", "\nstreamkeeper_oldest_transaction_age_seconds 4").await;
    assert_eq!(series(&metrics, "streamkeeper_transactions_open "), ["1"]);
    get_until(server.http(), "/metrics", &format!("{}4", age_of("current"))).await;

    assert_eq!(producer.end(false).await, 0);
    get_until(server.http(), "/metrics", &format!("{}0\n", age_of("current"))).await;
    let metrics = get_until(server.http(), "/metrics", "\nstreamkeeper_transactions_open 0\n").await;
    assert_eq!(series(&metrics, "kafka_consumergroup_lag{consumergroup=\"current\""), [",partition=0,topic=orders} 4"]);
    assert!((40.0..100.0).contains(&value(&metrics, &age_of("behind"))), "{metrics}");
}

#[tokio::test]
async fn traffic_is_counted_by_topic_from_the_startup() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::on(dir.path()).argument("--topic=orders:2");
    let server = launcher.start();
    let mut client = connect(server.bootstrap()).await;
    produce(&mut client, "orders", 0, 10).await;
    produce(&mut client, "orders", 1, 5).await;
    assert_ne!(produce(&mut client, "orders", 1, 0).await.0, 0, "a batch must have a record");
    let sizes = [fetch(&mut client, 0, 0).await, fetch(&mut client, 1, 2).await, fetch(&mut client, 1, 99).await];
    let metrics = get_until(server.http(), "/metrics", "failedfetchrequests_total{topic=\"orders\"} 1\n").await;
    let bytes = sizes.iter().sum::<usize>();
    for (name, count) in [
        ("bytesin", bytes),
        ("messagesin", 15),
        ("bytesout", bytes),
        ("totalproducerequests", 3),
        ("failedproducerequests", 1),
        ("totalfetchrequests", 3),
    ] {
        let prefix = format!("kafka_server_brokertopicmetrics_{name}_total{{topic=\"orders\"}} ");
        assert_eq!(series(&metrics, &prefix), [count.to_string()], "{name}");
    }
    for line in [
        "streamkeeper_topic_fetched_records_total{topic=\"orders\"} 13",
        &format!("kafka_log_log_size{{partition=\"1\",topic=\"orders\"}} {}", sizes[1]),
        "kafka_network_requestmetrics_requests_total{request=\"Fetch\"} 3",
        "kafka_network_requestmetrics_errors_total{error=\"OFFSET_OUT_OF_RANGE\",request=\"Fetch\"} 1",
        "kafka_server_socket_server_metrics_connection_count{listener=\"PLAINTEXT\"} 1",
        "kafka_server_replicamanager_leadercount 2",
        "kafka_brokers 1",
        "kafka_controller_kafkacontroller_fencedbrokercount 0",
        "kafka_server_replicamanager_offlinereplicacount 0",
        "kafka_server_replicamanager_isrshrinks_total 0",
        "kafka_server_replicamanager_isrexpands_total 0",
        "kafka_server_replicamanager_failedisrupdates_total 0",
        "kafka_topic_partition_in_sync_replica{topic=\"orders\"} 2",
    ] {
        assert!(metrics.lines().any(|exported| exported == line), "{line} is not in {metrics}");
    }

    server.kill();
    let metrics = get_until(launcher.start().http(), "/metrics", "kafka_log_log_size{").await;
    assert_eq!(series(&metrics, "kafka_server_brokertopicmetrics_messagesin_total"), ["{topic=orders} 0"]);
}

#[tokio::test]
async fn lag_is_reported_by_group_topic_and_partition_until_the_group_is_gone() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).argument("--test-control").start();
    create_lag(&server).await;
    let metrics = get_until(server.http(), "/metrics", "{group=\"audit\",protocol=\"classic\"} 36\n").await;
    assert_eq!(
        series(&metrics, "kafka_server_group_coordinator_metrics_group_lag_max"),
        [" 30", "{group=audit,protocol=classic} 30", "{group=mailer,protocol=classic} 1"]
    );
    assert_eq!(
        series(&metrics, "kafka_consumergroup_lag"),
        [
            "_sum{consumergroup=audit,topic=orders} 36",
            "_sum{consumergroup=mailer,topic=orders} 1",
            "{consumergroup=audit,partition=0,topic=orders} 6",
            "{consumergroup=audit,partition=1,topic=orders} 30",
            "{consumergroup=audit,partition=2,topic=orders} 0",
            "{consumergroup=mailer,partition=0,topic=orders} 1",
        ]
    );
    assert_eq!(http::post(server.http(), "/test/v1/reset", &json!({})).0, 200);
    assert!(!get_until(server.http(), "/metrics", "group_lag_max 0\n").await.contains("audit"));
}

#[tokio::test]
async fn series_over_the_limit_are_omitted_but_counted_in_sums() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).set("metrics.max.series", "2").start();
    create_lag(&server).await;
    let metrics = get_until(server.http(), "/metrics", "{group=\"audit\",protocol=\"classic\"} 36\n").await;
    assert_eq!(series(&metrics, "kafka_consumergroup_lag{"), ["consumergroup=mailer,partition=0,topic=orders} 1"]);
    // Omitted: lag and offset for each of the three partitions of `audit`, and the third log's offsets and size.
    assert_eq!(series(&metrics, "streamkeeper_metrics_omitted_series "), ["9"]);
    get_until(server.http(), "/api/group?id=audit", r#""lag":30,"members":[],"trail":[30.0"#).await;
}

#[tokio::test]
async fn not_ready_time_has_a_reason_and_counts_towards_time_to_stable() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start_with_clock(dir.path());
    let mut member = Member::join(server.bootstrap(), "fraud", "m", "payments").await;
    let not_ready_series =
        "streamkeeper_streams_group_not_ready_seconds{group=\"fraud\",reason=\"missing_source_topics\"} ";
    get_until(server.http(), "/metrics", not_ready_series).await;
    advance_seconds(&server, 1_000);
    let is_about_1000_s = |metrics: &str, name| {
        series(metrics, name)[0].parse().is_ok_and(|seconds: f64| (1000.0..1200.0).contains(&seconds))
    };
    assert!(is_about_1000_s(
        &get_until(server.http(), "/metrics", &format!("{not_ready_series}10")).await,
        not_ready_series
    ));

    create_topic(&mut connect(server.bootstrap()).await, "payments", 1).await;
    get_until(server.http(), "/metrics", "reason=\"awaiting_heartbeat\"}").await;
    member.heartbeat().await;
    get_until(server.http(), "/api/groups", "\"Stable\"").await;
    let metrics = get_until(server.http(), "/metrics", "time_to_stable_seconds_count{protocol=\"streams\"} 1\n").await;
    assert!(is_about_1000_s(&metrics, "streamkeeper_group_time_to_stable_seconds_sum{protocol=\"streams\"} "));
    assert!(!metrics.contains("_seconds{group=\"fraud\""), "{metrics}");
}

#[tokio::test]
async fn panel_of_produced_records_counts_no_markers() {
    let dashboard: Value = include_str!("../../../metrics/dashboards/groups.json").parse().expect("JSON");
    let panel = dashboard["panels"].as_array().and_then(|all| all.iter().find(|it| it["title"] == "Records produced"));
    let query =
        panel.and_then(|panel| panel.pointer("/targets/0/expr")?.as_str()?.split_once("rate(")?.1.split_once('{'));
    let (metric, _) = query.expect("the panel shows a rate");

    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start_with_clock(dir.path());
    let mut producer = TxnProducer::new(server.bootstrap(), "writer").await;
    assert_eq!((producer.write("orders", 0, 3).await, producer.end(true).await), (0, 0));
    let metrics = get_until(server.http(), "/metrics", "current_offset{partition=\"0\",topic=\"orders\"} 4\n").await;
    assert_eq!(series(&metrics, metric), ["{topic=orders} 3"]);
}

#[tokio::test]
async fn lag_in_seconds_forgets_the_records_that_compaction_has_removed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let topic = "--topic=prices:1:cleanup.policy=compact,segment.ms=500,min.cleanable.dirty.ratio=0.01";
    let server = Launcher::ephemeral(dir.path()).argument(topic).set("log.cleaner.backoff.ms", "100").start();
    let mut client = connect(server.bootstrap()).await;
    let write = async |client: &mut Client, age_ms: i64| {
        let mut batch = BatchBuilder::new();
        let timestamp = streamkeeper::Clock::system().wall().plus_ms(-age_ms);
        let record = NewRecord { timestamp, key: Some(b"tea"), value: Some(b"3"), ..NewRecord::default() };
        batch.push(&record).expect("a valid batch");
        call!(client, Produce 9, produce_request_of(batch, "prices", 0, 0));
    };
    let age_series = "streamkeeper_group_lag_seconds{group=\"stopped\",protocol=\"classic\"} ";
    write(&mut client, 90_000_000).await;
    commit_offsets(&mut client, "stopped", "prices", &[0]).await;
    get_until(server.http(), "/metrics", &format!("{age_series}900")).await;
    write(&mut client, 7_000_000).await;
    let metrics = get_until(server.http(), "/metrics", &format!("{age_series}70")).await;
    assert!((7_000.0..7_100.0).contains(&value(&metrics, age_series)), "{metrics}");
}

#[tokio::test]
async fn instance_has_the_lag_of_its_threads_and_task_moves_are_counted() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start_with_clock(dir.path());
    let mut client = connect(server.bootstrap()).await;
    for (partition, count) in [(0, 10), (1, 20), (2, 30)] {
        produce(&mut client, "orders", partition, count).await;
    }
    commit_offsets(&mut client, "app", "orders", &[1, 2, 3]).await;
    Member::join(server.bootstrap(), "app", "old", "orders").await.leave().await;
    client.set_client_id(Some("shop-1-StreamThread-2-consumer"));
    assert_eq!(call!(client, StreamsGroupHeartbeat 1, Member::join_request("app", "new", "orders")).error_code, 0);
    let metrics = get_until(server.http(), "/metrics", "task_moves_total{group=\"app\"} 6\n").await;
    assert_eq!(series(&metrics, "streamkeeper_group_instance_lag"), ["{client=shop-1,group=app,host=127.0.0.1} 54"]);
    assert_eq!(series(&metrics, "streamkeeper_group_removed_members_total"), ["{group=app,protocol=streams} 0"]);
}
