//! Tests of `kafka-topics` and `streamkeeper topics`.

use super::Broker;
use crate::support::{Launcher, http};

/// Replaces the topic IDs, which are random, with a placeholder.
fn without_ids(printed: &str) -> String {
    let mut text = String::new();
    for part in printed.split_inclusive('\t') {
        text += if part.starts_with("TopicId: ") { "TopicId: ID\t" } else { part };
    }
    text
}

const EMPTY_SUCCESS: &str = "exit code 0";

#[tokio::test]
async fn kafka_topics_matches_kafkas_behaviour_and_output() {
    let broker = Broker::start().await;
    let failed = "out| Error while executing topic command :";
    broker.check(&[
        (
            "kafka-topics.sh --create --topic orders --partitions 3 --replication-factor 1",
            "out| Created topic orders.\nexit code 0",
        ),
        ("kafka-topics --create --topic orders", &format!("{failed} Topic 'orders' already exists.\nexit code 1")),
        ("kafka-topics --create --topic orders --if-not-exists", EMPTY_SUCCESS),
        (
            "kafka-topics --create --topic my.topic --config cleanup.policy=compact",
            "out| Created topic my.topic.\nexit code 0",
        ),
        (
            "kafka-topics --create --topic x --config nonsense=1",
            &format!("{failed} Unknown topic config name: nonsense\nexit code 1"),
        ),
        ("kafka-topics --list", "out| my.topic\nout| orders\nout| tour-in\nexit code 0"),
        ("kafka-topics --list --topic o.*,tour-in", "out| orders\nout| tour-in\nexit code 0"),
        ("kafka-topics --alter --topic orders --partitions 4", EMPTY_SUCCESS),
        (
            "kafka-topics --alter --topic orders --partitions 2",
            &format!(
                "{failed} The topic orders currently has 4 partition(s); 2 would not be an increase.\nexit code 1"
            ),
        ),
        (
            "kafka-topics --delete --topic none",
            &format!("{failed} Topic 'none' does not exist as expected\nexit code 1"),
        ),
        ("kafka-topics --delete --topic none --if-exists", EMPTY_SUCCESS),
        ("kafka-topics --delete --topic orders", EMPTY_SUCCESS),
        ("kafka-topics --describe --topic orders --if-exists", EMPTY_SUCCESS),
        ("kafka-topics --describe --under-replicated-partitions", EMPTY_SUCCESS),
    ]);
    let described = broker.call("kafka-topics --describe --topic tour-in,my.topic");
    let expected = "out| Topic: my.topic\tTopicId: ID\tPartitionCount: 1\tReplicationFactor: 1\t\
                    Configs: cleanup.policy=compact,min.insync.replicas=1,retention.ms=-1\n\
                    out| \tTopic: my.topic\tPartition: 0\tLeader: 1\tReplicas: 1\tIsr: 1\n\
                    out| Topic: tour-in\tTopicId: ID\tPartitionCount: 2\tReplicationFactor: 1\t\
                    Configs: min.insync.replicas=1,retention.ms=-1\n\
                    out| \tTopic: tour-in\tPartition: 0\tLeader: 1\tReplicas: 1\tIsr: 1\n\
                    out| \tTopic: tour-in\tPartition: 1\tLeader: 1\tReplicas: 1\tIsr: 1\n\
                    exit code 0";
    assert_eq!(without_ids(&described), expected);
}

#[tokio::test]
async fn alter_with_a_rejected_config_adds_no_partitions() {
    let broker = Broker::start().await;
    let before = broker.call("streamkeeper topics describe tour-in");
    assert!(broker.call("streamkeeper topics alter tour-in --partitions 9 --config foo=1").ends_with("exit code 1"));
    assert_eq!(broker.call("streamkeeper topics describe tour-in"), before);
}

#[tokio::test]
async fn empty_topic_name_is_an_error() {
    let broker = Broker::start().await;
    for command in ["delete ,", "describe ,", "alter , --partitions 9"] {
        let printed = broker.call(&format!("streamkeeper topics {command}"));
        assert!(printed.contains("The topic name is empty") && printed.ends_with("exit code 1"), "{printed}");
    }
}

#[tokio::test]
async fn topics_accepts_a_positional_action_and_topics() {
    let broker = Broker::start().await;
    broker.check(&[
        (
            "streamkeeper topics create orders:6 prices:1:cleanup.policy=compact",
            "out| Created topic orders.\nout| Created topic prices.\nexit code 0",
        ),
        ("streamkeeper topics", "out| orders\nout| prices\nout| tour-in\nexit code 0"),
        (
            "streamkeeper topics alter orders --partitions 8 --config retention.ms=5 --config segment.ms=7",
            EMPTY_SUCCESS,
        ),
        ("streamkeeper topics alter orders --delete-config segment.ms", EMPTY_SUCCESS),
        ("streamkeeper topics delete prices tour-in", EMPTY_SUCCESS),
        (
            "streamkeeper topics list --output json",
            "out| [\nout|   {\nout|     \"topic\": \"orders\"\nout|   }\nout| ]\nexit code 0",
        ),
        (
            "streamkeeper topics create orders:none",
            "err| 'orders:none': 'none' is not a valid partition count; expected NAME, NAME:PARTITIONS or \
             NAME:PARTITIONS:KEY=VALUE,...\nexit code 1",
        ),
        (
            "streamkeeper topics orders",
            "err| 'orders' is not a valid action; use one of list, create, describe, alter, delete, offsets, \
             delete-records\nexit code 1",
        ),
    ]);
    let described = broker.call("streamkeeper topics describe orders --output json").replace("out| ", "");
    let described = described.strip_suffix("exit code 0").expect("the command succeeds");
    let mut described: serde_json::Value = serde_json::from_str(described).expect("the output is JSON");
    let orders = described[0].as_object_mut().expect("a topic is an object");
    orders.retain(|key, _| !["topic_id", "partitions"].contains(&key.as_str()));
    let configs = serde_json::json!({"min.insync.replicas": "1", "retention.ms": "5"});
    let expected = serde_json::json!([
        {"topic": "orders", "partition_count": 8, "replication_factor": 1, "configs": configs}
    ]);
    assert_eq!(described, expected);
}

#[tokio::test]
async fn alter_with_one_invalid_change_leaves_the_topic_unchanged() {
    let broker = Broker::start().await;
    broker.check(&[("streamkeeper topics alter tour-in --config segment.ms=7", EMPTY_SUCCESS)]);
    let before = broker.call("streamkeeper topics describe tour-in");
    for changes in [
        "--partitions 1 --config retention.ms=5",
        "--partitions 2 --delete-config segment.ms",
        "--partitions 3 --config nonsense=5",
    ] {
        let printed = broker.call(&format!("streamkeeper topics alter tour-in {changes}"));
        assert!(printed.ends_with("exit code 1") && printed.lines().count() == 2, "{printed}");
        assert_eq!(broker.call("streamkeeper topics describe tour-in"), before, "{changes}");
    }
}

#[test]
fn invalid_topic_options_are_rejected() {
    for (options, expected) in [
        ("", "Command must include exactly one action: --list, --describe, --create, --alter or --delete"),
        ("--create", "Missing required argument \"[topic]\""),
        ("--list --partitions 3", "Option \"[partitions]\" can't be used with option \"[list]\""),
        ("--alter --topic a", "Missing required argument \"[partitions]\""),
        ("--create --topic a --partitions 0", "The partitions must be greater than 0"),
        (
            "--create --topic a --replica-assignment 1",
            "Option replica-assignment is not supported: the brokers assign replicas; use --partitions and \
             --replication-factor",
        ),
    ] {
        assert_eq!(
            super::call(&format!("kafka-topics {options} --bootstrap-server unused:1").replace("  ", " ")),
            format!("err| {expected}\nexit code 1"),
            "{options}"
        );
    }
}

#[test]
fn retry_warns_that_the_change_may_have_taken_effect() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher =
        Launcher::ephemeral(dir.path()).set("test.control.enable", "true").set("super.users", "User:ANONYMOUS");
    let server = launcher
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .quiet()
        .start();
    let broker = Broker { server, _dir: dir };
    for (api, command) in [("CreateTopics", "topics create new"), ("DeleteTopics", "topics delete new")] {
        let fault = serde_json::json!({"api": api, "times": 1, "lost_answer": true});
        assert_eq!(http::post(broker.server.http(), "/test/v1/faults", &fault).0, 200);
        for is_retried in [true, false] {
            let output = broker.call(&format!("streamkeeper {command}"));
            assert!(output.ends_with("exit code 1"), "{output}");
            assert_eq!(output.contains("may have taken effect"), is_retried, "{output}");
        }
    }

    assert_eq!(super::records::pipe(&broker.server, "streamkeeper produce orders", "1\n").0, 0);
    for (api, times, command, exit_code) in [
        ("DeleteAcls", 1, "acls remove --topic orders --force", 0),
        ("OffsetCommit", 1000, "consume orders --group g -X default.api.timeout.ms=3000", 1),
    ] {
        let fault = serde_json::json!({"api": api, "times": times, "lost_answer": true});
        assert_eq!(http::post(broker.server.http(), "/test/v1/faults", &fault).0, 200);
        let output = broker.call(&format!("streamkeeper {command}"));
        assert!(output.contains("was retried") && output.ends_with(&format!("code {exit_code}")), "{output}");
    }
}
