//! `streamkeeper produce` names the line that it cannot write, and writes no copy that retention would delete.

use super::Broker;
use super::records::{pipe, printed};
use crate::support::Launcher;

const OLD_RECORD: &str = "{\"value\":\"entry\",\"timestamp\":1600000000000}\n";

/// Starts a broker with the default retention and an authorizer.
fn start() -> Broker {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::ephemeral(dir.path())
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("allow.everyone.if.no.acl.found", "true");
    Broker { server: launcher.quiet().start(), _dir: dir }
}

/// The values in a topic, which must be numbers.
fn numbers(broker: &Broker, topic: &str) -> Vec<usize> {
    let (_, values) = pipe(&broker.server, &format!("streamkeeper consume {topic}"), "");
    let mut numbers: Vec<usize> = values.lines().map(|line| line.parse().expect(line)).collect();
    numbers.sort_unstable();
    numbers
}

#[test]
fn oversized_line_is_named_and_nothing_after_it_is_written() {
    let broker = start();
    broker.call("streamkeeper topics create default:3 small:3:max.message.bytes=1000 tiny:1:max.message.bytes=200");
    for (topic, len, max) in [("default", 1_100_000, 1_048_588), ("small", 2000, 1000), ("tiny", 300, 200)] {
        let line =
            |number: usize| format!("{number}:{}\n", if number == 42 { "x".repeat(len) } else { number.to_string() });
        let input: String = (1..=60).map(line).collect();
        let error = format!(
            "streamkeeper: line 42: the record does not fit in {max} bytes, the topic's max.message.bytes; raise that \
             limit, or try -z zstd; the 41 record(s) before it were written\n"
        );
        assert_eq!(pipe(&broker.server, &format!("streamkeeper produce {topic} -K :"), input), (1, error));
        assert_eq!(numbers(&broker, topic), (1..42).collect::<Vec<_>>());
    }
    assert_eq!(pipe(&broker.server, "streamkeeper produce small --codec zstd", "x".repeat(5000)), printed(""));
}

#[test]
fn invalid_record_is_named_with_the_later_lines_that_were_written() {
    let broker = start();
    broker.call("streamkeeper topics create table:2:cleanup.policy=compact");
    let line = |number: usize, partition: i32| {
        let key = if number == 3 { "null" } else { "1" };
        format!("{{\"key\":{key},\"value\":{number},\"partition\":{partition}}}\n")
    };
    let input: String = (1..).zip([0, 1, 0, 0, 1, 1]).map(|(number, partition)| line(number, partition)).collect();
    let (exit_code, error) = pipe(&broker.server, "streamkeeper produce table --json", input);
    let written = "the 2 record(s) before it were written, and 2 after it in other partitions: line(s) 5 to 6\n";
    assert!(exit_code == 1 && error.starts_with("streamkeeper: line 3: ") && error.ends_with(written), "{error}");
    assert_eq!(numbers(&broker, "table"), [1, 2, 5, 6]);
}

#[test]
fn copy_of_old_records_creates_a_topic_that_keeps_them() {
    let broker = start();
    let produced = pipe(&broker.server, "streamkeeper produce new --json", OLD_RECORD.repeat(2));
    assert_eq!(
        produced,
        printed("Created topic new with retention.ms=-1, because its records would expire at once.\n")
    );
    assert!(broker.call("streamkeeper topics describe new").contains("retention.ms=-1"));

    let dir = tempfile::tempdir().expect("a temporary directory");
    let strict = Launcher::ephemeral(dir.path()).set("auto.create.topics.enable", "false").quiet().start();
    assert_eq!(pipe(&strict, "streamkeeper produce new --json", OLD_RECORD).0, 1);
    assert!(!pipe(&strict, "streamkeeper topics list", "").1.contains("new"));
}

#[test]
fn copy_that_retention_would_delete_is_rejected() {
    let broker = start();
    broker.call(
        "streamkeeper topics create default hidden forever:1:retention.ms=-1 table:1:cleanup.policy=compact \
         stamped:1:message.timestamp.type=LogAppendTime short:1:retention.ms=-1,retention.bytes=12",
    );
    let allowed = broker.call("streamkeeper acls allow ANONYMOUS --topic hidden --operation write,describe");
    assert!(allowed.ends_with("exit code 0"), "{allowed}");
    let input = OLD_RECORD.replace('{', "{\"key\":\"k\",").repeat(3);
    let produce = |arguments: &str| pipe(&broker.server, &format!("streamkeeper produce --json {arguments}"), &input);
    for (topic, reason, written) in [
        ("default", "retention.ms is 604800000", "nothing was written"),
        ("hidden", "retention.ms cannot be read", "nothing was written"),
        ("short", "exceeds its retention.bytes of 12", "the 2 record(s) before it were written"),
    ] {
        let (exit_code, error) = produce(topic);
        assert!(exit_code == 1 && error.contains(reason) && error.contains(written), "{topic}: {error}");
    }
    for arguments in ["forever", "table", "stamped", "default --ignore-retention"] {
        assert_eq!(produce(arguments), printed(""), "{arguments}");
    }
    assert_eq!(pipe(&broker.server, "streamkeeper produce hidden --json", "{\"value\":1}"), printed(""));
}

#[cfg(unix)]
#[test]
fn a_limit_of_the_broker_is_named_by_the_command_or_by_the_log() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let log = dir.path().join("log");
    let launcher = Launcher::ephemeral(dir.path()).set("max.partitions", "1");
    let server = launcher.set("socket.request.max.bytes", "10000").log(&log).start();
    assert_eq!(pipe(&server, "streamkeeper produce first", "1"), printed(""));

    let reason = "Adding 1 partition(s) would bring the total to 2, but max.partitions is 1.";
    let (exit_code, error) = pipe(&server, "streamkeeper produce second", "1");
    assert!(exit_code == 1 && error.contains(reason), "{error}");

    let (exit_code, error) = pipe(&server, "streamkeeper produce first --timeout 1s", "x".repeat(20_000));
    assert!(exit_code == 1 && error.contains("the broker closed the connection, and its log says why"), "{error}");

    assert_eq!(server.terminate(), Some(0));
    let log = std::fs::read_to_string(log).expect("the log is readable");
    assert!(log.contains(&format!("a topic that it uses cannot be auto-created: {reason}")), "{log}");
    assert!(log.contains("a request larger than 10000 bytes"), "{log}");
}
