//! The errors, units and output formats that the native commands share.

use serde_json::Value;

use super::{Broker, call, call_with_input};
use crate::support::kafka::{Member, commit_offsets, connect};
use crate::support::{Launcher, command_named};

async fn broker_with_group() -> Broker {
    let broker = Broker::start().await;
    commit_offsets(&mut connect(broker.server.bootstrap()).await, "billing", "tour-in", &[4]).await;
    broker
}

#[tokio::test]
async fn mistyped_topic_or_group_gets_the_nearest_name() {
    let broker = broker_with_group().await;
    for line in [
        "topics describe tour-ni",
        "topics delete tour-ni",
        "topics offsets tour-ni",
        "topics offsets tour-in tour-ni",
        "consume tour-in tour-ni -g billing",
        "consume tour-ni",
        "consume tour-ni -g billing",
        "configs describe topic tour-ni",
        "configs set topic tour-ni retention.ms=1",
        "groups reset-offsets billing -t tour-ni --to-latest --execute",
        "groups copy-offsets --from billing --to other -t tour-ni",
        "groups reset-application billing --input-topics tour-ni",
        "groups consumer --delete-offsets -g billing -t tour-ni",
        "groups describe biling",
        "groups delete biling",
        "groups reset-offsets biling -t tour-in --to-latest --execute",
        "groups copy-offsets --from biling --to other",
        "groups consumer --delete -g biling",
        "groups share --delete -g biling",
        "groups consumer --delete-offsets -g biling -t tour-in",
    ] {
        let expected = if line.contains("biling") {
            "group 'biling' was not found (did you mean billing?); `streamkeeper groups list -b SERVER` shows \
             those you may see"
        } else {
            "topic 'tour-ni' was not found (did you mean tour-in?); `streamkeeper topics list -b SERVER` shows \
             those you may see"
        };
        broker.check(&[(&format!("streamkeeper {line}"), &format!("err| {expected}\nexit code 1"))]);
    }
    let produced = call_with_input(&format!("streamkeeper produce tour-ni -b {}", broker.server.bootstrap()), b"a\n");
    assert_eq!(produced, "exit code 0", "only a terminal gets a warning");
}

#[tokio::test]
async fn rejections_give_the_next_step() {
    let broker = Broker::start().await;
    for (line, expected) in [
        ("produce tour-in --json", "omit --json to write the line as the value"),
        ("topics create a -r 0", "topic 'a': the replication factor must be from 1"),
        ("topics create a --config retention.ms=1w", "*.ms configs take ms, s, m, h or d"),
    ] {
        let printed =
            call_with_input(&format!("streamkeeper {line} -b {}", broker.server.bootstrap()), b"{\"id\":1}\n");
        assert!(printed.starts_with("err| ") && printed.contains(expected), "{line}: {printed}");
    }
}

#[test]
fn usage_errors_name_options_as_users_type_them() {
    for (line, expected) in [
        ("topics create", "Missing topic. Example: streamkeeper topics create orders"),
        ("topics create a --partitons 1", "unknown option --partitons (did you mean --partitions?)"),
        ("topics list -p 1", "Option --partitions can't be used with option --list"),
        ("topics list --timeout soon", "invalid value 'soon' for --timeout: expected a duration"),
        ("groups share --describe", "Option --describe takes one of these options: --all-groups, --group"),
        ("groups reset g --to-earliest", "'reset' is not a valid action"),
        ("topics delete-record t --before 1", "'delete-record' is not a valid action"),
        ("topics create --partitons 1 a", "unknown option --partitons"),
        ("groups reset", "'reset' is not a valid action (did you mean reset-offsets?)"),
        ("groups reset-offsets g --to-latest", "Use either --dry-run to preview the new offsets, or --execute"),
        ("restore backups", "provided:\nerr|   <--topic <TOPIC>|--group <GROUP>>\nerr|\n"),
        ("explain g", "tip: use --http"),
    ] {
        let printed = call(&format!("streamkeeper {line} -b 127.0.0.1:0"));
        assert!(printed.starts_with("err| ") && printed.contains(expected), "{line}: {printed}");
    }
}

#[tokio::test]
async fn only_native_commands_accept_units() {
    let broker = Broker::start().await;
    broker.call("streamkeeper topics create a:1:segment.ms=1h --config retention.ms=7d");
    broker.call("streamkeeper configs set topic a retention.bytes=1GiB");
    assert_eq!(broker.call("streamkeeper consume a --follow --timeout 100ms"), "exit code 0");
    let described = broker.call("streamkeeper topics describe a --timeout 1m");
    for config in ["segment.ms=3600000", "retention.ms=604800000", "retention.bytes=1073741824"] {
        assert!(described.contains(config), "{described}");
    }
    for arguments in ["--create --topic b --config retention.ms=7d", "--list --timeout 1m"] {
        assert!(broker.call(&format!("kafka-topics {arguments}")).ends_with("exit code 1"), "{arguments}");
    }
    assert_eq!(
        broker.call("streamkeeper consume tour-in --output json"),
        broker.call("streamkeeper consume tour-in -j")
    );
}

#[tokio::test]
async fn reset_offsets_finds_the_type_of_a_stopped_group() {
    let broker = broker_with_group().await;
    let reset = |arguments: &str| broker.call(&format!("streamkeeper groups reset-offsets {arguments}"));
    let offset = |group: &str| {
        let table = reset(&format!("{group} --to-current --dry-run"));
        table.lines().nth(2).and_then(|row| row.rsplit(' ').next()).expect(&table).to_owned()
    };
    let member = Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await;
    assert_eq!(reset("app -t tour-in --to-latest --dry-run").matches(" tour-in ").count(), 2);
    member.leave().await;
    assert!(reset("app --shift-by -1 --execute").starts_with("err| group 'app' has no offsets"));
    assert_eq!(reset("app --to-latest --dry-run").matches(" tour-in ").count(), 2);
    broker.call("kafka-share-groups --reset-offsets --group queue --topic tour-in:0 --to-earliest --execute");

    let printed = reset("billing -t tour-in:0 --to-datetime 2021-01-01 --dry-run");
    assert!(
        printed.contains("err| WARN tour-in-0 has no record at or after") && !printed.contains("empty"),
        "{printed}"
    );
    for group in ["billing", "app", "queue"] {
        reset(&format!("{group} -t tour-in:0 --to-offset 2 --execute"));
        reset(&format!("{group} --to-latest --dry-run"));
        assert_eq!(offset(group), "2", "{group}");
        // Only partition 0 has an offset.
        for (target, count) in [("--to-earliest", 2), ("--to-latest", 2), ("--to-offset 5", 2), ("--shift-by -1", 1)] {
            let table = reset(&format!("{group} {target} --dry-run"));
            let rows = table.lines().filter(|line| line.starts_with(&format!("out| {group} "))).count();
            assert!(rows == count && table.ends_with("exit code 0"), "{group} {target}: {table}");
        }
        reset(&format!("{group} --by-duration 36500d --execute"));
        assert_eq!(offset(group), "0", "{group}");
        let exported = broker.call(&format!("streamkeeper groups export-offsets {group}"));
        assert!(exported.contains("tour-in,1,0"), "{exported}");
    }
}

#[tokio::test]
async fn monitoring_and_backup_commands_take_the_common_options() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(&dir.path().join("data")).argument("--topic=orders").quiet().start();
    commit_offsets(&mut connect(server.bootstrap()).await, "billing", "orders", &[0]).await;
    let run = |line: &str| {
        let output = command_named("streamkeeper").args(line.split(' ')).current_dir(&dir).output();
        let output = output.expect("the binary starts");
        assert!(output.status.success(), "{line}: {output:?}");
        output.stdout
    };
    run("backup backups --max-rate 1GiB");
    run(&format!("restore backups -t orders --as copy --timeout 1m -b {}", server.bootstrap()));
    for (line, pointer, expected) in [
        ("explain billing --http HTTP", "/state", Value::from("Empty")),
        ("explain billing --wait empty --timeout 5000 --http HTTP", "/members", 0.into()),
        ("top billing --http HTTP", "/explanation/group", "billing".into()),
        ("backup backups --list", "/0/number", 1.into()),
        ("backup backups --list --number 1", "/groups/0/topic", "orders".into()),
    ] {
        let printed = run(&format!("{} --output json", line.replace("HTTP", server.http())));
        let json: Value = serde_json::from_slice(&printed).expect(line);
        assert_eq!(json.pointer(pointer), Some(&expected), "{json}");
    }
}

#[cfg(unix)]
#[test]
fn argument_that_is_not_utf_8_is_rejected() {
    use std::os::unix::ffi::OsStrExt;

    let mut command = command_named("streamkeeper");
    command.args(["produce", "t", "-b", "127.0.0.1:0", "--key"]).arg(std::ffi::OsStr::from_bytes(b"\xff"));
    let output = command.output().expect("the binary starts");
    assert_eq!(
        (output.status.code(), &*output.stderr),
        (Some(2), &b"streamkeeper: argument 6 is not valid UTF-8\n"[..])
    );
}

#[tokio::test]
async fn idle_group_consumer_suggests_a_command_for_the_same_broker() {
    let broker = broker_with_group().await;
    let printed = broker.call("streamkeeper consume tour-in -g billing -n 99 --follow --timeout 100ms");
    assert!(printed.contains("which `streamkeeper groups describe -b SERVER` shows"), "{printed}");
}
