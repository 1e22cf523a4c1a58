//! A native command that cannot do what was asked exits with 1. Kafka's scripts keep their habits.

use super::{Broker, write_file};
use crate::support::kafka::{commit_offsets, connect};

const EXPORT_ALL: &str =
    "kafka-consumer-groups --reset-offsets --all-groups --all-topics --to-current --dry-run --export";

/// Starts a broker on which the group `g` has an offset in partition 0 of `tour-in`, and `both` in both partitions.
async fn start() -> Broker {
    let broker = Broker::start().await;
    broker.call("streamkeeper topics create other");
    let mut client = connect(broker.server.bootstrap()).await;
    commit_offsets(&mut client, "g", "tour-in", &[4]).await;
    commit_offsets(&mut client, "both", "tour-in", &[2, 0]).await;
    broker
}

#[tokio::test]
async fn command_that_would_fall_short_changes_nothing() {
    let broker = start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let empty = write_file(dir.path(), "empty.csv", "");
    let beyond = write_file(dir.path(), "beyond.csv", "tour-in,0,1\ntour-in,1,7\n");
    let only_g = write_file(dir.path(), "g.csv", "g,tour-in,0,1\n");
    let nothing = write_file(dir.path(), "nothing.json", r#"{"partitions": []}"#);
    let reset = "groups consumer --reset-offsets -g g";
    let state = || broker.call(EXPORT_ALL) + &broker.call("streamkeeper topics describe");
    let before = state();
    for (line, error) in [
        ("groups reset-offsets g --to-offset 5000 --execute", "partition tour-in-0 has offsets 0 to 9, not 5000"),
        ("groups reset-offsets g --to-offset 5000 --dry-run", "or --to-latest"),
        ("groups reset-offsets g --shift-by 50 --execute", "not 54; use an offset in that range, or --to-latest"),
        ("groups reset-offsets g -t tour-in --to-current --execute", "tour-in-1 has no committed offset"),
        (&format!("groups reset-offsets g --from-file {beyond} --execute"), "line 2: partition tour-in-1 has offsets"),
        (&format!("groups reset-offsets g --from-file {empty} --execute"), "empty.csv contains no offsets"),
        ("groups share --reset-offsets -g new -t tour-in --to-offset 5 --execute", "has offsets 0 to 0, not 5"),
        (&format!("{reset} --all-topics --to-latest"), "Use either --dry-run"),
        (&format!("{reset} -g both --from-file {only_g} --execute"), "contains no offsets for group 'both'"),
        (&format!("{reset} -t other --from-file {only_g} --execute"), "tour-in-0 is not among the named topics"),
        (&format!("groups import-offsets {empty}"), "empty.csv contains no offsets"),
        ("groups copy-offsets --from g --to new -t tour-in -t other", "no offsets in topic other"),
        ("groups copy-offsets --from g --to new -t tour-in:0,1", "no offsets in partition tour-in-1"),
        ("groups copy-offsets --from g --to both", "tour-in-1: both has an offset, but g has none"),
        ("groups delete g --offsets", "--offsets has no effect without --describe"),
        ("groups consumer --delete -g g --to-latest", "--to-latest has no effect"),
        ("topics create a:6 --partitions 3", "its partition count differs from --partitions"),
        ("topics create a:6:3", "use --replication-factor"),
        ("topics create a retention.ms=1d", "'retention.ms=1d': "),
        ("topics offsets tour-in -p 0,2", "'tour-in' has no partition 2"),
        (&format!("topics delete-records {nothing}"), "lists no partitions"),
        ("consume tour-in --key-as long", "--key-as has no effect without --key-separator"),
    ] {
        let printed = broker.call(&format!("streamkeeper {line}"));
        assert!(printed.starts_with("err| ") && printed.contains(error), "{line}: {printed}");
        assert!(printed.ends_with("exit code 1"), "{line}: {printed}");
    }
    assert_eq!(state(), before);

    for line in [
        format!("streamkeeper {reset} -t tour-in --from-file {only_g} --execute"),
        "streamkeeper groups copy-offsets --from g --to both -t tour-in:0".to_owned(),
        "kafka-consumer-groups --reset-offsets --group g --all-topics --to-offset 5000 --execute".to_owned(),
        format!("kafka-consumer-groups --reset-offsets --group g --from-file {empty} --execute"),
        "kafka-get-offsets --topic tour-in,typo".to_owned(),
    ] {
        assert!(broker.call(&line).ends_with("exit code 0"), "{line}");
    }
}

#[tokio::test]
async fn native_export_has_the_rows_of_kafkas_tool() {
    let broker = start().await;
    broker.call("streamkeeper topics create --topic=-x");
    for (options, rows, exit_code) in [
        ("-t tour-in --to-current", "out| tour-in,0,4\nout| tour-in,1,0\n", 0),
        ("-t tour-in:0 --to-offset 5000", "out| tour-in,0,9\n", 1),
        ("-t -x --to-latest", "out| \"-x\",0,0\n", 0),
    ] {
        let printed = broker.call(&format!("streamkeeper groups consumer --export-offsets -g g {options}"));
        assert!(printed.starts_with(rows) && printed.ends_with(&format!("code {exit_code}")), "{options}: {printed}");
    }
}
