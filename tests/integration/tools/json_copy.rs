//! `consume --json | produce --json` gives a copy that is like its source, or writes nothing.

use std::collections::BTreeSet;

use serde_json::Value;

use super::Broker;
use super::records::{pipe, printed};
use crate::support::Launcher;

const CONFIGS: &str = "cleanup.policy=compact,max.message.bytes=2000000";

/// Starts a broker whose topic `source` has three partitions and 30 keys.
fn start() -> Broker {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker { server: Launcher::ephemeral(dir.path()).quiet().start(), _dir: dir };
    broker.call(&format!("streamkeeper topics create source:3:{CONFIGS},segment.ms=5000000 same:3 one:1 six:6"));
    produce_keys(&broker, "source");
    broker
}

fn produce_keys(broker: &Broker, topic: &str) {
    let lines = (0..30).map(|number| format!("{number}:x\n")).collect::<Vec<_>>().concat();
    assert_eq!(pipe(&broker.server, &format!("streamkeeper produce {topic} -K :"), lines), printed(""));
}

fn lines(broker: &Broker, topic: &str) -> String {
    pipe(&broker.server, &format!("streamkeeper consume {topic} --json"), "").1
}

/// The distinct pairs of a key and a partition in a topic.
fn places(broker: &Broker, topic: &str) -> BTreeSet<String> {
    let place = |line| {
        let record: Value = serde_json::from_str(line).expect(line);
        format!("{} {}", record.get("key").expect(line), record.get("partition").expect(line))
    };
    lines(broker, topic).lines().map(place).collect()
}

fn copy(broker: &Broker, arguments: &str, input: &str) -> (i32, String) {
    pipe(&broker.server, &format!("streamkeeper produce --json {arguments}"), input)
}

#[track_caller]
fn assert_rejected(broker: &Broker, topic: &str, input: &str, reason: &str) {
    let (exit_code, error) = copy(broker, topic, input);
    assert!(exit_code == 1 && error.contains(reason) && error.ends_with("; nothing was written\n"), "{error}");
}

#[test]
fn missing_target_is_created_like_the_source() {
    let broker = start();
    let last = pipe(&broker.server, "streamkeeper consume source --json --last 30", "").1;
    for (topic, input) in [("new", lines(&broker, "source")), ("newer", last)] {
        assert_eq!(copy(&broker, topic, &input), printed(""));
        assert_eq!(places(&broker, topic), places(&broker, "source"));
        let described = broker.call(&format!("streamkeeper topics describe {topic}"));
        assert!(described.contains("PartitionCount: 3") && described.contains(CONFIGS), "{described}");
        assert!(!described.contains("segment.ms"), "{described}");
    }
}

#[test]
fn new_target_takes_no_defaults_from_its_broker() {
    let broker = start();
    produce_keys(&broker, "same");
    let input = lines(&broker, "same");
    broker.call("streamkeeper configs set --broker-defaults log.cleanup.policy=compact log.retention.ms=600000");
    assert_eq!(copy(&broker, "new", &input), printed(""));
    let described = broker.call("streamkeeper topics describe new");
    assert!(described.contains("cleanup.policy=delete") && described.contains("retention.ms=604800000"), "{described}");
}

/// A line from a source with one partition and these configs.
fn line_from(configs: &str, fields: &str) -> String {
    format!("{{{fields},\"offset\":0,\"partition_count\":1,\"topic_configs\":{{{configs}}}}}\n")
}

/// The configs that are set on a topic.
fn own_configs(broker: &Broker, topic: &str) -> String {
    let described = broker.call(&format!("streamkeeper topics describe {topic}"));
    let (_, rest) = described.split_once("Configs:").expect(&described);
    rest.lines().next().unwrap_or_default().trim().to_owned()
}

#[test]
fn new_target_takes_records_from_before_a_limit_and_ends_with_the_limit() {
    let broker = start();
    broker.call("streamkeeper configs set --broker-defaults log.message.timestamp.before.max.ms=3600000");
    let configs = r#""cleanup.policy":"compact","max.message.bytes":"2000""#;
    let ordinary = line_from(configs, r#""key":"a","value":1"#);
    assert_eq!(copy(&broker, "ordinary", &ordinary), printed(""));

    let large = format!(r#""key":"b","value":"{}""#, "x".repeat(5000));
    for (topic, fields, lifted) in [
        ("keyless", r#""value":1"#, "cleanup.policy=delete"),
        ("large", &large, "max.message.bytes="),
        ("past", r#""key":"b","value":1,"timestamp":1600000000000"#, "message.timestamp.before.max.ms="),
        ("future", r#""key":"b","value":1,"timestamp":99000000000000"#, "message.timestamp.after.max.ms="),
    ] {
        let input = format!("{ordinary}{}", line_from(configs, fields)).repeat(2);
        let (exit_code, printed) = copy(&broker, topic, &input);
        assert!(exit_code == 0 && printed.lines().count() == 1 && printed.contains(lifted), "{printed}");
        assert_eq!(lines(&broker, topic).lines().count(), 4, "{topic}");
        assert_eq!(own_configs(&broker, topic), own_configs(&broker, "ordinary"));

        // An existing topic keeps its limits.
        assert_eq!(copy(&broker, topic, &input).0, 1, "{topic}");
    }

    let input = line_from(configs, r#""value":1"#) + "not JSON\n";
    assert_eq!(copy(&broker, "failed", &input).0, 1);
    assert_eq!(lines(&broker, "failed").lines().count(), 1);
    assert_eq!(own_configs(&broker, "failed"), own_configs(&broker, "ordinary"));
}

#[test]
fn new_target_keeps_later_records_that_exceed_the_retention_of_the_source() {
    let broker = start();
    let configs = r#""cleanup.policy":"compact,delete","retention.bytes":"10""#;
    let old = r#""key":"b","value":"more than ten bytes","timestamp":1600000000000"#;
    let input = [r#""value":1"#, old].map(|fields| line_from(configs, fields)).concat();
    let (exit_code, printed) = copy(&broker, "new", &input);
    assert!(exit_code == 0 && printed.contains("because its records would expire at once"), "{printed}");
    assert_eq!(lines(&broker, "new").lines().count(), 2);
    let configs = own_configs(&broker, "new");
    for config in ["cleanup.policy=compact,delete", "retention.bytes=-1", "retention.ms=-1"] {
        assert!(configs.contains(config), "{configs}");
    }
}

#[test]
fn key_stays_in_one_partition() {
    let broker = start();
    let input = lines(&broker, "source");
    assert_rejected(&broker, "six", &input, "its source has 3 partition(s) and topic six has 6; use --by-key");
    for (topic, option) in [("same", ""), ("one", ""), ("six", " --by-key")] {
        assert_eq!(copy(&broker, &format!("{topic}{option}"), &input), printed(""), "{topic}");
        produce_keys(&broker, topic);
        assert_eq!((lines(&broker, topic).lines().count(), places(&broker, topic).len()), (60, 30), "{topic}");
    }
    broker.call("streamkeeper topics create kept:6 keyless:2");
    assert_eq!(copy(&broker, "kept --keep-partitions", &input), printed(""));
    assert_eq!(places(&broker, "kept"), places(&broker, "source"));
    assert_eq!(copy(&broker, "keyless", r#"{"value":1,"partition":5,"partition_count":6}"#), printed(""));
    assert_eq!(places(&broker, "keyless"), ["null 1".to_owned()].into());
}

#[test]
fn copy_that_does_not_describe_its_source_needs_a_target_that_suits_its_keys() {
    let broker = start();
    let shorten = |line: &str| format!("{}}}\n", line.split_once(r#","partition_count""#).expect(line).0);
    let input: String = lines(&broker, "source").lines().map(shorten).collect();
    assert_rejected(&broker, "new", &input, "topic new does not exist, and the line lacks partition_count");
    assert_rejected(&broker, "six", &input, "the line lacks partition_count and the key's hash");
    assert_eq!(lines(&broker, "six"), "");
    assert_eq!(copy(&broker, "same", &input), printed(""));
    assert_eq!(places(&broker, "same"), places(&broker, "source"));

    // A line without an offset is not a copy, so its partition is an instruction.
    assert_eq!(
        copy(&broker, "six", "{\"key\":1,\"value\":1,\"partition\":4}\n{\"key\":1,\"value\":1,\"partition\":5}"),
        printed("")
    );
    assert_eq!(places(&broker, "six"), ["\"1\" 4", "\"1\" 5"].map(str::to_owned).into());
}
