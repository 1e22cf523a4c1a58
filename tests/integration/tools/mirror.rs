//! Tests of `copy-offsets` with a target cluster. The tests write the records that a mirror would have written.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use streamkeeper::Clock;
use streamkeeper::client::admin::{CommittedOffset, TopicPartition};
use streamkeeper::client::{Admin, AdminOptions};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::streams_group_heartbeat_request::TopicInfo;

use super::records::{pipe, printed};
use super::{Broker, call, write_file};
use crate::support::Launcher;
use crate::support::kafka::{Member, TxnProducer, commit_offsets, connect, delete_prefix};

struct Clusters {
    source: Broker,
    target: Broker,
    /// The timestamp of all records, so that equal values make identical records.
    timestamp: i64,
}

impl Clusters {
    async fn start() -> Self {
        Self { source: Broker::start().await, target: Broker::start().await, timestamp: Clock::system().wall().0 }
    }

    /// Appends one record per character to partition 0. The key is the character in lower case.
    fn append(&self, broker: &Broker, topic: &str, values: &str) {
        let record = |value: char| {
            format!("{}\n", json!({"key": value.to_ascii_lowercase(), "value": value, "timestamp": self.timestamp}))
        };
        let input: String = values.chars().map(record).collect();
        assert_eq!(pipe(&broker.server, &format!("streamkeeper produce {topic} --json -p 0"), input), printed(""));
    }

    async fn commit(&self, group: &str, topic: &str, offsets: &[i64]) {
        commit_offsets(&mut connect(self.source.server.bootstrap()).await, group, topic, offsets).await;
    }

    fn copy(&self, options: &str) -> String {
        let target = self.target.server.bootstrap();
        self.source.call(&format!("streamkeeper groups copy-offsets --target-bootstrap-server {target} {options}"))
    }

    /// Asserts that the command fails for this reason, and leaves the target's groups as they were.
    fn assert_rejected(&self, options: &str, reason: &str) {
        let groups = || self.target.call("kafka-consumer-groups --describe --all-groups");
        let before = groups();
        let output = self.copy(options);
        assert!(output.contains(reason) && output.ends_with("exit code 1"), "{options}: {output}");
        assert_eq!(groups(), before);
    }
}

async fn admin(broker: &Broker) -> Admin {
    Admin::connect(&[broker.server.bootstrap()], AdminOptions::default()).await.expect("the broker listens")
}

#[tokio::test]
async fn offset_is_translated_exactly_and_keeps_its_metadata() {
    let clusters = Clusters::start().await;
    let Clusters { source, target, .. } = &clusters;
    let mut producer = TxnProducer::new(source.server.bootstrap(), "aborting").await;
    for values in ["abxx", "xc"] {
        clusters.append(source, "orders", values);
        assert_eq!((producer.write("orders", 0, 2).await, producer.end(false).await), (0, 0));
    }
    delete_prefix(&mut producer.client, "orders", 0, 1).await;
    clusters.append(target, "edge.orders", "abxxxc");
    let stream_time = |offset| CommittedOffset { metadata: "AgAAAXSHbm5g".to_owned(), ..CommittedOffset::new(offset) };
    let committed = CommittedOffset { leader_epoch: Some(0), ..stream_time(7) };
    let offsets = BTreeMap::from([(TopicPartition::new("orders", 0), committed)]);
    admin(source).await.alter_offsets("billing", &offsets).await.expect("the offset is committed");

    let table = "out|\n\
        out| GROUP           TOPIC           PARTITION  SOURCE-OFFSET  NEW-OFFSET  REPEATED  PENDING  RESULT\n\
        out| billing         edge.orders     0          7              4           0         0        exact\n\
        exit code 0";
    assert_eq!(clusters.copy("--from billing --target-topic-prefix edge. --dry-run"), table);
    assert_eq!(target.call("kafka-consumer-groups --list"), "exit code 0");
    assert_eq!(clusters.copy("--from billing --target-topic-prefix edge."), table);
    let copied = admin(target).await.committed_offsets(&["billing"], None).await.expect("the broker responds");
    let expected = BTreeMap::from([(TopicPartition::new("edge.orders", 0), stream_time(4))]);
    assert_eq!(copied["billing"].as_ref().ok(), Some(&expected));
    assert_eq!(pipe(&target.server, "streamkeeper consume edge.orders --group billing", ""), printed("x\nc\n"));
    let again = clusters.copy("--from billing --target-topic-prefix edge. --dry-run");
    assert!(again.contains("err| WARN edge.orders-0: the target group moves back from offset 6 to 4."), "{again}");
}

#[tokio::test]
async fn source_as_its_own_target_gets_a_warning() {
    let clusters = Clusters::start().await;
    clusters.append(&clusters.source, "orders", "ab");
    clusters.commit("a", "orders", &[1]).await;
    let itself = clusters.source.server.bootstrap();
    let command = format!("streamkeeper groups copy-offsets --from a --target-bootstrap-server {itself} --dry-run");
    let output = clusters.source.call(&command);
    assert!(output.contains("err| WARN The target has the source's cluster id."), "{output}");
}

#[tokio::test]
async fn inexact_results_are_reported() {
    let clusters = Clusters::start().await;
    clusters.target.call("streamkeeper topics create compacted --config cleanup.policy=compact");
    for (topic, mirrored) in [("compacted", "acB"), ("duplicated", "abccB"), ("lagging", "ab")] {
        clusters.append(&clusters.source, topic, "abcB");
        clusters.append(&clusters.target, topic, mirrored);
        clusters.commit("a", topic, &[1]).await;
    }
    let output = clusters.copy("--from a --to b --output json");
    let stdout: String = output.lines().filter_map(|line| line.strip_prefix("out| ")).collect();
    let row = |topic, repeated, pending, result| {
        json!({"group": "b", "topic": topic, "partition": 0, "source_offset": 1, "new_offset": 1,
               "repeated": repeated, "pending": pending, "result": result})
    };
    let rows =
        [row("compacted", 0, 0, "compacted"), row("duplicated", 1, 0, "at-least-once"), row("lagging", 0, 2, "exact")];
    assert_eq!(serde_json::from_str::<Value>(&stdout).ok(), Some(json!(rows)), "{output}");
    assert!(output.ends_with("Keep MirrorMaker running.\nexit code 0"), "{output}");
}

#[tokio::test]
async fn nothing_is_copied_unless_every_partition_is_safe() {
    let clusters = Clusters::start().await;
    let Clusters { source, target, .. } = &clusters;
    source.call("streamkeeper topics create orders:2");
    clusters.append(source, "orders", "abcd");
    clusters.commit("a", "orders", &[2, 0]).await;
    clusters.assert_rejected("--from a", "target cluster: topic orders does not exist");
    clusters.append(target, "orders", "a");
    clusters.assert_rejected("--from a", "target cluster: partition orders-1 does not exist");
    target.call("kafka-topics --alter --topic orders --partitions 2");
    clusters.assert_rejected("--from a", "partition orders-0: the mirror has not caught up with offset 2");
    clusters.append(target, "orders", "bcd");
    clusters.assert_rejected("--from a --scan-limit 1", "offset 2 was not found within the last 1 offsets");
    assert!(clusters.copy("--from a --dry-run").ends_with("exit code 0"));

    let member = Member::join(target.server.bootstrap(), "app", "m1", "orders").await;
    clusters.assert_rejected("--from a --to app", "target cluster: group 'app' has members");
    member.leave().await;
    clusters.assert_rejected("--from a --to app", "target cluster: group app is not a consumer group");
    let _member = Member::join(source.server.bootstrap(), "app", "m1", "orders").await;
    clusters.assert_rejected("--from app", "Group app is active on the source");
    source.call("kafka-share-groups --reset-offsets --group queue --topic orders --to-earliest --execute");
    clusters.assert_rejected("--from queue", "Share group queue cannot be copied to another cluster");

    target.call("streamkeeper topics create stamped.orders:2 --config message.timestamp.type=LogAppendTime");
    clusters.assert_rejected("--from a --target-topic-prefix stamped.", "overwrites the timestamps");
    delete_prefix(&mut connect(target.server.bootstrap()).await, "orders", 0, 3).await;
    clusters.assert_rejected("--from a", "the target lacks the unprocessed record at offset 2");
    delete_prefix(&mut connect(source.server.bootstrap()).await, "orders", 0, 3).await;
    clusters.assert_rejected("--from a", "partition orders-0: offset 2 is outside the source's offsets 3 to 4");
}

#[tokio::test]
async fn streams_application_needs_its_whole_changelog() {
    let clusters = Clusters::start().await;
    let Clusters { source, target, .. } = &clusters;
    clusters.append(source, "lines", "ab");
    clusters.append(target, "lines", "ab");
    // A streams group has its changelog topics in its topology. A classic group's are found by name.
    for group in ["streams", "classic"] {
        let changelog = format!("{group}-counts-changelog");
        clusters.append(source, &changelog, "xy");
        clusters.append(target, &changelog, "x");
        clusters.commit(group, "lines", &[1]).await;
        if group == "streams" {
            let mut join = Member::join_request(group, "m1", "lines");
            let subtopology = &mut join.topology.as_mut().expect("a join has a topology").subtopologies[0];
            subtopology.state_changelog_topics = vec![message!(TopicInfo { name: changelog.as_str().into() })];
            let mut member = Member::new(source.server.bootstrap(), 1, join).await;
            assert_eq!(member.heartbeat().await.error_code, 0);
            member.leave().await;
        }
        let from = format!("--from {group}");
        clusters.assert_rejected(&from, &format!("partition {changelog}-0: the mirror has not caught up"));
        assert!(clusters.copy(&format!("{from} --topic lines --dry-run")).ends_with("exact\nexit code 0"));
        let forced = clusters.copy(&format!("{from} --to other --dry-run --force"));
        assert!(forced.contains("WARN other will start without state"));
        clusters.append(target, &changelog, "y");
        let mut producer = TxnProducer::new(source.server.bootstrap(), group).await;
        assert_eq!(producer.write(&changelog, 0, 1).await, 0);
        clusters.assert_rejected(&from, "a transaction is still open on the source");
        assert_eq!(producer.end(false).await, 0);
        for _ in 0..2 {
            assert!(clusters.copy(&from).ends_with("exact\nexit code 0"));
        }
        clusters.append(target, &changelog, "z");
        clusters.assert_rejected(&from, "the target has newer state than the source");
    }
    // This changelog has the group's id as a prefix, but belongs to the application with the longer id.
    clusters.append(source, "shop-eu-counts-changelog", "x");
    clusters.commit("shop-eu", "lines", &[1]).await;
    clusters.commit("shop", "lines", &[1]).await;
    assert!(clusters.copy("--from shop").ends_with("exact\nexit code 0"));
    // A changelog's name includes its store, so this one does not belong to the group `shop-eu`.
    clusters.append(source, "shop-eu-changelog", "x");
    clusters.assert_rejected("--from shop", "topic shop-eu-changelog does not exist");
}

#[tokio::test]
async fn records_of_another_producer_are_not_skipped_if_the_source_partition_is_empty() {
    let clusters = Clusters::start().await;
    clusters.source.call("streamkeeper topics create orders");
    clusters.commit("a", "orders", &[0]).await;
    clusters.append(&clusters.target, "orders", "ab");
    let output = clusters.copy("--from a");
    assert!(output.ends_with(" 0           2         0        at-least-once\nexit code 0"), "{output}");
}

#[tokio::test]
async fn target_has_its_own_client_properties() {
    let source = Broker::start().await;
    source.call("kafka-consumer-groups --reset-offsets --group a --topic tour-in:1 --to-latest --execute");
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut target = Launcher::ephemeral(dir.path()).quiet().argument("--topic=tour-in:2");
    for (key, value) in [
        ("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT"),
        ("sasl.enabled.mechanisms", "SCRAM-SHA-256"),
        ("create.users", "ann:secret"),
    ] {
        target = target.set(key, value);
    }
    let target = target.start();
    let copy = |password: &str| {
        let text = format!(
            "bootstrap.servers={}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n\
             sasl.username=ann\nsasl.password={password}\n",
            target.bootstrap()
        );
        let file = write_file(dir.path(), "target.properties", &text);
        source.call(&format!("streamkeeper groups copy-offsets --from a --target-command-config {file}"))
    };
    let accepted = copy("secret");
    let rejected = copy("wrong");
    assert!(accepted.ends_with("exact\nexit code 0"), "{accepted}");
    assert!(rejected.contains("err| target cluster: ") && rejected.ends_with("exit code 1"), "{rejected}");
}

#[test]
fn target_options_are_validated_before_connecting() {
    for (options, error) in [
        ("--from a --to b --target-topic-prefix x.", "--target-topic-prefix requires --target-bootstrap-server"),
        ("--from a --to b --scan-limit 5", "--scan-limit requires --target-bootstrap-server"),
        ("--to b --target-bootstrap-server 127.0.0.1:1", "Missing required option(s) --from"),
        (
            "--from a --target-bootstrap-server 127.0.0.1:1 --scan-limit 0",
            "--scan-limit must be from 1 to 100000000, not 0",
        ),
    ] {
        let output = call(&format!("streamkeeper groups copy-offsets -b 127.0.0.1:1 {options}"));
        assert_eq!(output, format!("err| {error}\nexit code 1"));
    }
}
