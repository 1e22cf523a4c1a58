//! Tests that each client property is either applied or reported in a warning or an error.

use std::io::{BufRead, BufReader, Write};
use std::process::Child;

use super::records::{pipe, printed, spawn};
use super::{Broker, call, write_file};
use crate::support::kafka::{commit_offsets, connect, delete_prefix};

const CONSUMER: &str = "kafka-console-consumer --timeout-ms 20000";

/// The result of a successful `kafka-console-consumer` run that prints these records.
fn console_output(records: &str) -> (i32, String) {
    printed(&format!("{records}Processed a total of {} messages\n", records.lines().count()))
}

/// Returns a function that waits for the next line of stdout.
fn lines_of(child: &mut Child) -> impl FnMut() -> String + use<> {
    let mut lines = BufReader::new(child.stdout.take().expect("stdout is piped")).lines();
    move || lines.next().expect("there is another line").expect("the line is UTF-8")
}

#[tokio::test]
async fn nothing_is_committed_with_auto_commit_disabled() {
    let Broker { server, _dir } = Broker::start().await;
    assert_eq!(pipe(&server, "streamkeeper produce orders", "1\n2\n3\n"), printed(""));
    let options =
        "--topic orders --group billing --from-beginning --max-messages 2 --command-property enable.auto.commit=false";
    assert_eq!(pipe(&server, &format!("{CONSUMER} {options}"), ""), console_output("1\n2\n"));
    assert_eq!(pipe(&server, &format!("streamkeeper consume {options}"), ""), printed("1\n2\n"));
    assert_eq!(pipe(&server, "streamkeeper consume orders --group billing", ""), printed("1\n2\n3\n"));
}

#[tokio::test]
async fn auto_offset_reset_sets_the_start_or_is_rejected() {
    let Broker { server, _dir } = Broker::start().await;
    assert_eq!(pipe(&server, "streamkeeper produce tour-in --partition 0", "recent\n"), printed(""));
    let consume = |options: &str| {
        pipe(&server, &format!("{CONSUMER} --topic tour-in --max-messages 1 --command-property {options}"), "")
    };
    assert_eq!(consume("auto.offset.reset=by_duration:PT1H"), console_output("recent\n"));
    assert_eq!(consume("auto.offset.reset=by_duration:PT1H --group g"), console_output("recent\n"));
    for (options, error) in [
        ("auto.offset.reset=none --group new", "tour-in-0 has no valid offset"),
        ("auto.offset.reset=smallest", "auto.offset.reset = smallest: expected earliest, latest"),
        ("auto.offset.reset=latest --from-beginning", "--from-beginning contradicts auto.offset.reset"),
        ("enable.auto.commit=no", "enable.auto.commit = no: expected true or false"),
        ("group.id=a --group b", "must match, but found 'b' and 'a'"),
    ] {
        let (exit_code, output) = consume(options);
        assert!(exit_code == 1 && output.contains(error), "{options}: {output}");
    }
}

#[tokio::test]
async fn auto_offset_reset_replaces_an_offset_that_is_out_of_range() {
    let Broker { server, _dir } = Broker::start().await;
    assert_eq!(pipe(&server, "streamkeeper produce orders", "deleted\nfirst\nlast\n"), printed(""));
    let mut client = connect(server.bootstrap()).await;
    delete_prefix(&mut client, "orders", 0, 1).await;
    let console = "kafka-console-consumer --timeout-ms 3000 --topic orders";
    let policies = [("earliest", 1), ("by_duration:PT1H", 1), ("latest", 3)];
    for (index, command) in ["streamkeeper consume orders", console].into_iter().enumerate() {
        for (from, (policy, to)) in [0, 99].into_iter().flat_map(|from| policies.map(|policy| (from, policy))) {
            let group = format!("g{index}-{from}-{}", policy.len());
            commit_offsets(&mut client, &group, "orders", &[from]).await;
            let options = format!("--group {group} --max-messages 1 --command-property auto.offset.reset={policy}");
            let (_, output) = pipe(&server, &format!("{command} {options}"), "");
            let notice = format!("offset {from} of orders-0 is out of range; resuming at offset {to}\n");
            assert!(output.contains(&notice), "{command} {options}: {output}");
            assert_eq!(output.starts_with("first\n"), to == 1, "{command} {options}: {output}");
        }
    }
}

#[tokio::test]
async fn time_before_1970_selects_all_records() {
    let Broker { server, _dir } = Broker::start().await;
    assert_eq!(pipe(&server, "streamkeeper produce orders", "1\n"), printed(""));
    for time in ["1969-12-31T23:59:59.999Z", "1970-01-01T00:00:00+01:00"] {
        assert_eq!(pipe(&server, &format!("streamkeeper consume orders --from {time}"), ""), printed("1\n"));
    }
}

#[tokio::test]
async fn consumer_follows_created_and_deleted_topics_and_new_partitions() {
    let Broker { server, _dir } = Broker::start().await;
    let run = |line: &str, input: &str| assert_eq!(pipe(&server, &format!("streamkeeper {line}"), input), printed(""));
    run("produce log-a", "first\n");
    let options = "--include log-.* --from-beginning --max-messages 4 --command-property metadata.max.age.ms=0";
    let mut consumer = spawn(&server, &format!("{CONSUMER} {options}"));
    let mut next_line = lines_of(&mut consumer);
    assert_eq!(next_line(), "first");
    run("topics alter log-a --partitions 2", "");
    run("produce log-a --partition 1", "new partition\n");
    assert_eq!(next_line(), "new partition");
    run("produce log-b", "new topic\n");
    assert_eq!(next_line(), "new topic");
    run("topics delete log-a", "");
    run("produce log-b", "after the deletion\n");
    assert_eq!(next_line(), "after the deletion");
    assert!(consumer.wait().expect("the consumer exits").success());
}

#[tokio::test]
async fn consumer_does_not_create_a_topic_with_auto_creation_disabled() {
    let broker = Broker::start().await;
    let output = broker
        .call("kafka-console-consumer --topic typo --timeout-ms 1 --command-property allow.auto.create.topics=false");
    assert!(output.starts_with("err| WARN Topic typo does not exist; waiting for it\n"), "{output}");
    assert_eq!(broker.call("streamkeeper topics"), "out| tour-in\nexit code 0");
}

#[tokio::test]
async fn producer_uses_added_partitions() {
    let Broker { server, _dir } = Broker::start().await;
    let mut producer = spawn(&server, "streamkeeper produce orders --json -X metadata.max.age.ms=0");
    let mut stdin = producer.stdin.take().expect("stdin is piped");
    stdin.write_all(b"{\"value\":1}\n").expect("the write succeeds");
    assert_eq!(pipe(&server, "streamkeeper consume orders --follow -n 1", ""), printed("1\n"));
    assert_eq!(pipe(&server, "streamkeeper topics alter orders --partitions 2", ""), printed(""));
    stdin.write_all(b"{\"value\":2,\"partition\":1}\n").expect("the write succeeds");
    drop(stdin);
    assert!(producer.wait().expect("the producer exits").success());
    assert_eq!(pipe(&server, "streamkeeper consume orders -p 1", ""), printed("2\n"));
}

#[tokio::test]
async fn unapplied_property_or_option_is_reported() {
    let Broker { server, _dir } = Broker::start().await;
    let produce = "kafka-console-producer --topic tour-in --command-property";
    for (line, exit_code, message) in [
        (format!("{produce} partitioner.class=a.B"), 1, "partitioner.class is not supported"),
        (format!("{produce} max.request.size=10"), 1, "max.request.size is 10; nothing was written"),
        (format!("{produce} interceptor.classes=a.B"), 0, "interceptor.classes has no effect"),
        ("streamkeeper consume tour-in -n 0 -X group.id=g".to_owned(), 0, "group.id has no effect"),
        ("streamkeeper consume tour-in -n 0 --json --value-as long".to_owned(), 1, "--value-as has no effect"),
        ("kafka-consumer-groups --list --members".to_owned(), 0, "--members has no effect without --describe"),
    ] {
        let output = pipe(&server, &line, "record\n");
        assert!(output.0 == exit_code && output.1.contains(message), "{line}: {output:?}");
    }
}

#[cfg(unix)]
#[tokio::test]
async fn properties_file_may_be_a_pipe() {
    let Broker { server, _dir } = Broker::start().await;
    let line = format!("{CONSUMER} --topic tour-in --command-config /dev/stdin");
    let (exit_code, output) = pipe(&server, &line, "security.protocol=TLS\n");
    assert!(exit_code == 1 && output.contains("security.protocol: 'TLS' is not one of"), "{output}");
}

#[tokio::test]
async fn address_may_have_a_scheme_or_come_from_the_file() {
    let broker = Broker::start().await;
    let address = broker.server.bootstrap();
    let dir = tempfile::tempdir().expect("a temporary directory");
    let config = write_file(dir.path(), "client.properties", &format!("bootstrap.servers=PLAINTEXT://{address}\n"));
    for line in [
        format!("kafka-topics --list --bootstrap-server PLAINTEXT://{address},INTERNAL://{address}"),
        format!("kafka-topics --list --broker-list {address}"),
        format!("streamkeeper topics -b {address}"),
        format!("streamkeeper topics --command-config {config}"),
    ] {
        assert_eq!(call(&line), "out| tour-in\nexit code 0", "{line}");
    }
    let invalid = "err| Invalid url in bootstrap.servers: 'localhost' is not HOST:PORT\nexit code 1";
    assert_eq!(call("kafka-topics --list --bootstrap-server localhost"), invalid);
    assert!(call(&format!("streamkeeper health --http http://{}/", broker.server.http())).ends_with("exit code 0"));
}
