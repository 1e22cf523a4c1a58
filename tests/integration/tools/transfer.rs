//! Tests of `copy-offsets`, `export-offsets` and `import-offsets`. Nothing changes unless every offset is valid.

use super::{Broker, write_file};
use crate::support::kafka::Member;

#[tokio::test]
async fn offsets_are_copied_between_groups() {
    let broker = Broker::start().await;
    broker.call("kafka-consumer-groups --reset-offsets --group a --topic tour-in --to-latest --execute");
    let _member = Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await;
    let copied = "out|\nout| GROUP           TOPIC           PARTITION  NEW-OFFSET\n\
                  out| b               tour-in         0          9\nexit code 0";
    broker.check(&[
        ("streamkeeper groups copy-offsets --from a --to b --topic tour-in:0 --dry-run", copied),
        ("kafka-consumer-groups --list", "out| a\nexit code 0"),
        ("streamkeeper groups copy-offsets --from a --to b --topic tour-in:0", copied),
        (
            "kafka-consumer-groups --export-offsets --group b --all-topics --to-current",
            "out| tour-in,0,9\nout|\nexit code 0",
        ),
        (
            "streamkeeper groups copy-offsets --from a --to app",
            "err| group 'app' has members, so its offsets cannot be changed; stop them first (a killed member stays \
             until its session times out)\nexit code 1",
        ),
        (
            "streamkeeper groups copy-offsets --from none --to b",
            "err| group 'none' was not found; `streamkeeper groups list -b SERVER` shows those you may see\nexit code 1",
        ),
        ("streamkeeper groups copy-offsets --from app --to new", "err| Group app has no offsets\nexit code 1"),
        (
            "streamkeeper groups copy-offsets --from a --to b --topic none",
            "err| topic 'none' was not found; `streamkeeper topics list -b SERVER` shows those you may see\nexit code 1",
        ),
        (
            "streamkeeper groups copy-offsets --from a --to a",
            "err| --from and --to must be different groups\nexit code 1",
        ),
        ("streamkeeper groups copy-offsets --from a --to=", "err| --to must not be empty\nexit code 1"),
        ("streamkeeper groups copy-offsets --from a", "err| Missing required option(s) --from, --to\nexit code 1"),
    ]);
}

#[tokio::test]
async fn offsets_of_a_streams_group_are_saved_twice_and_copied_back() {
    let broker = Broker::start().await;
    Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await.leave().await;
    for command in [
        "reset-offsets app --topic tour-in:0 --to-offset 3 --execute",
        "copy-offsets --from app --to saved",
        "reset-offsets app --topic tour-in:0 --to-offset 5 --execute",
        "copy-offsets --from app --to saved",
        "reset-offsets app --topic tour-in:0 --to-offset 9 --execute",
        "copy-offsets --from saved --to app",
    ] {
        let printed = broker.call(&format!("streamkeeper groups {command}"));
        assert!(printed.ends_with("exit code 0"), "{command}: {printed}");
    }
    let exported = broker.call("kafka-streams-groups --export-offsets --group app --all-input-topics --to-current");
    assert_eq!(exported, "out| tour-in,0,5\nout|\nexit code 0");
}

#[tokio::test]
async fn copy_warns_about_repartition_topics_unless_topics_are_selected() {
    let broker = Broker::start().await;
    broker.call("streamkeeper topics create app-by-repartition:1");
    broker.call("kafka-consumer-groups --reset-offsets --group app --topic app-by-repartition --to-latest --execute");
    for (options, has_warning) in [
        ("--from app --to saved", true),
        ("--from saved --to app", true),
        ("--from saved --to app --topic app-by-repartition", false),
    ] {
        let printed = broker.call(&format!("streamkeeper groups copy-offsets {options}"));
        assert!(printed.ends_with("exit code 0"), "{printed}");
        assert_eq!(printed.contains("err| WARN app-by-repartition looks like"), has_warning, "{printed}");
    }
}

#[tokio::test]
async fn import_is_all_or_nothing() {
    let broker = Broker::start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (text, error) in [
        ("a,tour-in,0,1\nb,tour-in,0,10\n", "line 2: partition tour-in-0 has offsets 0 to 9, not 10"),
        ("a,tour-in,0,1\nb,tour-in,5,1\n", "line 2: partition tour-in-5 does not exist"),
        (
            "a,tour-in,0,1\ntour-in,0,1\n",
            "line 2, column 4: missing; expected group,topic,partition,offset (or specify the group with --group)",
        ),
    ] {
        let invalid_file = write_file(dir.path(), "bad.csv", text);
        let printed = broker.call(&format!("streamkeeper groups import-offsets {invalid_file}"));
        assert_eq!(printed, format!("err| {invalid_file}, {error}\nexit code 1"));
    }
    assert_eq!(broker.call("kafka-consumer-groups --list"), "exit code 0");

    let valid_file = write_file(dir.path(), "good.csv", "a,tour-in,0,1\nb,tour-in,0,9\n\n");
    let printed = broker.call(&format!("streamkeeper groups import-offsets {valid_file}"));
    let warning = "err| WARN Groups that did not exist before: 'a', 'b'.";
    let expected = format!("out| b               tour-in         0          9\n{warning}\nexit code 0");
    assert!(printed.ends_with(&expected), "{printed}");
    let printed = broker.call(&format!("streamkeeper groups import-offsets {valid_file}"));
    assert!(printed.ends_with("out| b               tour-in         0          9\nexit code 0"), "{printed}");
    let export_all = "kafka-consumer-groups --reset-offsets --all-groups --all-topics --to-current --dry-run --export";
    assert!(broker.call(export_all).starts_with("out| a,tour-in,0,1\nout| b,tour-in,0,9\nout|\n"));
}

/// Starts a broker with a consumer, a streams and a share group, which have an offset only in partition 0.
async fn broker_with_each_group_type() -> Broker {
    let broker = Broker::start().await;
    Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await.leave().await;
    for command in [
        "consumer --reset-offsets --group billing --topic tour-in:0 --to-offset 2 --execute",
        "reset-offsets app --topic tour-in:0 --to-offset 3 --execute",
        "share --reset-offsets --group mails --topic tour-in:0 --to-offset 4 --execute",
    ] {
        let output = broker.call(&format!("streamkeeper groups {command}"));
        assert!(output.ends_with("exit code 0"), "{output}");
    }
    broker
}

#[tokio::test]
async fn export_has_only_the_committed_offsets_of_each_group_type() {
    let broker = broker_with_each_group_type().await;
    broker.check(&[
        ("streamkeeper groups export-offsets billing", "out| tour-in,0,2\nexit code 0"),
        ("streamkeeper groups export-offsets app --topic tour-in", "out| tour-in,0,3\nexit code 0"),
        ("streamkeeper groups export-offsets mails", "out| tour-in,0,4\nexit code 0"),
        (
            "streamkeeper groups export-offsets billing --topic tour-in:1",
            "err| Group billing has no offsets in partition tour-in-1\nexit code 1",
        ),
        (
            "streamkeeper groups export-offsets none",
            "err| group 'none' was not found; `streamkeeper groups list -b SERVER` shows those you may see\nexit code 1",
        ),
    ]);
    let json = broker.call("streamkeeper groups export-offsets app --output json").replace("out| ", "");
    let json: serde_json::Value = serde_json::from_str(json.trim_end_matches("exit code 0")).expect("JSON");
    assert_eq!(json, serde_json::json!([{"group": "app", "topic": "tour-in", "partition": 0, "offset": 3}]));
}

#[tokio::test]
async fn groups_of_mixed_types_are_described_as_each_is_alone() {
    let broker = broker_with_each_group_type().await;
    for view in ["--offsets", "--state"] {
        let describe = |groups: &str| {
            let output = broker.call(&format!("streamkeeper groups describe {groups} {view}"));
            assert!(output.ends_with("exit code 0"), "{output}");
            output.lines().filter(|line| line.starts_with("out|")).map(str::to_owned).collect::<Vec<_>>()
        };
        let alone = ["app", "mails", "billing"].map(describe);
        assert!(alone.iter().all(|lines| lines.len() > 1), "{alone:?}");
        assert_eq!(describe("billing app mails"), alone.concat());
    }
}

#[tokio::test]
async fn missing_group_does_not_hide_the_others() {
    let broker = broker_with_each_group_type().await;
    let output = broker.call("streamkeeper groups describe --state billing none app");
    assert!(output.contains("\nout| billing ") && output.contains("\nout| app "), "{output}");
    assert!(output.contains("err| group 'none' was not found") && output.ends_with("exit code 1"), "{output}");
}
