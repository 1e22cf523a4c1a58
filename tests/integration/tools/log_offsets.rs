//! Tests of `kafka-get-offsets`, `kafka-delete-records` and their native forms.

use serde_json::{Value, json};

use super::records::pipe;
use super::{Broker, write_file};

#[tokio::test]
async fn get_offsets_selects_partitions_and_times() {
    let broker = Broker::start().await;
    broker.call("streamkeeper topics create wide:11");
    for (options, lines) in [
        ("--topic tour-in", "tour-in:0:9 tour-in:1:0"),
        ("--topic tour.* --time earliest", "tour-in:0:0 tour-in:1:0"),
        ("--topic tour-in --time -3", "tour-in:0:8"),
        ("--topic tour-in --time 1600000002500", "tour-in:0:3"),
        ("--topic tour-in --time 1700000000000", ""),
        ("--topic tour-in,wide --partitions 0,2", "tour-in:0:9 wide:0:0 wide:2:0"),
        ("--topic-partitions tour-in:-1,wide:3-5", "tour-in:0:9 wide:3:0 wide:4:0"),
        ("--topic-partitions :9-", "wide:10:0 wide:9:0"),
    ] {
        let expected = lines.split_whitespace().map(|line| format!("out| {line}\n")).collect::<Vec<_>>().concat();
        assert_eq!(broker.call(&format!("kafka-get-offsets {options}")), expected + "exit code 0", "{options}");
    }
    broker.check(&[("streamkeeper topics offsets wide -p 9,10", "out| wide:9:0\nout| wide:10:0\nexit code 0")]);
    let (_, printed) = pipe(&broker.server, "streamkeeper topics --output json offsets tour-in -p 0", "");
    let rows: Value = serde_json::from_str(&printed).expect("the output is JSON");
    assert_eq!(rows, json!([{ "topic": "tour-in", "partition": 0, "offset": 9 }]));
}

#[tokio::test]
async fn get_offsets_rejects_invalid_filters() {
    let broker = Broker::start().await;
    for (options, message) in [
        ("--topic tour", "Could not match any topic-partitions with the specified filters"),
        ("--topic tour[", "tour[ is an invalid regex."),
        ("--partitions x", "--partitions expects a comma separated list of numeric partition ids, but received: x"),
        ("--topic-partitions tour-in:1:2", "Invalid rule specification: tour-in:1:2"),
        ("--topic-partitions a --topic a", "--topic-partitions cannot be used with --topic or --partitions"),
        ("--time -7", "Malformed time argument -7. Please use -1 or latest / -2 or earliest /"),
    ] {
        let printed = broker.call(&format!("kafka-get-offsets {options}"));
        assert!(printed.starts_with(&format!("err| Error occurred: {message}")), "{options}: {printed}");
        assert!(printed.ends_with("exit code 1"), "{options}: {printed}");
    }
}

#[tokio::test]
async fn topic_may_have_the_name_of_a_subcommand() {
    let broker = Broker::start().await;
    broker.check(&[
        ("streamkeeper topics create offsets", "out| Created topic offsets.\nexit code 0"),
        ("streamkeeper topics --topic offsets", "out| offsets\nexit code 0"),
        ("streamkeeper topics offsets offsets", "out| offsets:0:0\nexit code 0"),
        ("streamkeeper topics --delete offsets", "exit code 0"),
        ("streamkeeper topics", "out| tour-in\nexit code 0"),
    ]);
}

const STARTED: &str = "out| Executing records delete operation\nout| Records delete operation completed:\n";

fn offsets_json(entries: &[(&str, i32, i64)]) -> String {
    let entry = |&(topic, partition, offset): &_| json!({ "topic": topic, "partition": partition, "offset": offset });
    json!({ "version": 1, "partitions": entries.iter().map(entry).collect::<Vec<_>>() }).to_string()
}

#[tokio::test]
async fn delete_records_advances_the_log_start_offset() {
    let broker = Broker::start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (command, offset, start) in [
        ("kafka-delete-records --offset-json-file", 4, 4),
        ("kafka-delete-records.sh --offset-json-file", 2, 4),
        ("streamkeeper topics delete-records", -1, 9),
    ] {
        let text = format!("\u{feff}{}\r\n", offsets_json(&[("tour-in", 1, 0), ("tour-in", 0, offset)]));
        let results = format!("tour-in-0\tlow_watermark: {start}\nout| partition: tour-in-1\tlow_watermark: 0");
        assert_eq!(
            broker.call(&format!("{command} {}", write_file(dir.path(), "offsets.json", &text))),
            format!("{STARTED}out| partition: {results}\nexit code 0")
        );
        let earliest = broker.call("kafka-get-offsets --topic-partitions tour-in:0 --time earliest");
        assert_eq!(earliest, format!("out| tour-in:0:{start}\nexit code 0"));
    }
}

#[tokio::test]
async fn one_invalid_partition_prevents_all_deletions() {
    let broker = Broker::start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    broker.call("streamkeeper topics create prices:1:cleanup.policy=compact");
    for ((topic, partition, offset), exception, hint) in [
        (("tour-in", 1, 1), "OffsetOutOfRange", "tour-in-1: offset 1 is out of range; use 0 to 0"),
        (("tour-in", 1, -2), "OffsetOutOfRange", "tour-in-1: offset -2 is out of range"),
        (("prices", 0, -1), "PolicyViolation", "prices-0: the topic's cleanup.policy does not allow deleting records."),
        (("tour-in", 2, 0), "UnknownTopicOrPartition", ""),
        (("missing", 0, 0), "UnknownTopicOrPartition", ""),
    ] {
        let file = write_file(dir.path(), "f.json", &offsets_json(&[("tour-in", 0, 4), (topic, partition, offset)]));
        let printed = broker.call(&format!("kafka-delete-records --offset-json-file {file}"));
        let error = format!("{topic}-{partition}\terror: org.apache.kafka.common.errors.{exception}Exception: ");
        assert!(printed.starts_with(&format!("{STARTED}out| partition: {error}")), "{printed}");
        assert!(printed.contains(hint) && printed.ends_with("err| No records were deleted.\nexit code 1"), "{printed}");
    }
    broker.check(&[("kafka-get-offsets --topic-partitions tour-in:0 --time -2", "out| tour-in:0:0\nexit code 0")]);
}

#[tokio::test]
async fn invalid_offset_file_is_rejected_with_a_location() {
    let broker = Broker::start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let duplicates = offsets_json(&[("tour-in", 0, 1), ("tour-in", 0, 2)]);
    let first = ", entry 1 of \"partitions\"";
    for (text, message, location) in [
        ("{", "The input string is not a valid JSON", ": EOF while parsing an object at line 1 column 1"),
        ("{}", "Missing partitions field", ""),
        (r#"{"version": 2}"#, "Not supported version field value 2", ""),
        (r#"{"partitions": {}}"#, "Expected JSON array, received {}", ""),
        (r#"{"partitions": [{"topic": "t", "partition": 0}]}"#, "No such field exists: `offset`", first),
        (
            r#"{"partitions": [{"topic": "t", "partition": 0, "offset": 1.5}]}"#,
            "Expected `Long` value, received 1.5",
            first,
        ),
        (&duplicates, "Offset json file contains duplicate topic partitions: tour-in-0", ""),
    ] {
        let file = write_file(dir.path(), "f.json", text);
        let printed = broker.call(&format!("kafka-delete-records --offset-json-file {file}"));
        assert_eq!(printed, format!("err| {message}\nerr|   in {file}{location}\nexit code 1"));
    }
}
