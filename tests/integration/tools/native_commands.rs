//! Tests of the native `streamkeeper` commands, which follow the conventions of kcat and rpk.

use super::records::{pipe, printed};
use super::{Broker, call};
use crate::support::kafka::{Member, commit_offsets, connect};

#[tokio::test]
async fn produce_sets_a_key_headers_and_tombstones() {
    let Broker { server, _dir } = Broker::start().await;
    let produce = "streamkeeper produce t --key 42 --header a=1 -H url:x=y -H null -Z";
    assert_eq!(pipe(&server, produce, "{\"id\":42}\n\n"), printed(""));
    let consume = "kafka-console-consumer --topic t --from-beginning --max-messages 2 --property print.key=true \
                   --property print.headers=true";
    let records = "a:1,url:x=y,null:null\t42\t{\"id\":42}\na:1,url:x=y,null:null\t42\tnull\n";
    assert_eq!(pipe(&server, consume, ""), printed(&format!("{records}Processed a total of 2 messages\n")));
    for (options, error) in [
        ("--key 1 --key-separator :", "Option --key can't be used with option --key-separator"),
        ("--key-sep :", "unknown option --key-sep (did you mean --key-separator?)"),
        ("--header =1", "The header '=1' has no name"),
    ] {
        let (exit_code, output) = pipe(&server, &format!("streamkeeper produce t {options}"), "a:b\n");
        assert!(exit_code == 1 && output.starts_with(&format!("streamkeeper: {error}")), "{options}: {output}");
    }
}

#[tokio::test]
async fn consume_accepts_no_limit_and_byte_deserializers() {
    let Broker { server, _dir } = Broker::start().await;
    assert_eq!(pipe(&server, "streamkeeper produce t", "aé\x1b\n"), printed(""));
    let consume = |options: &str| pipe(&server, &format!("streamkeeper consume t --max-messages -1 {options}"), "");
    assert_eq!(consume("--value-as org.apache.kafka.common.serialization.ByteArrayDeserializer"), printed("aé\x1b\n"));
    assert_eq!(consume("--value-as BytesDeserializer"), printed("a\\xC3\\xA9\\x1B\n"));
}

#[tokio::test]
async fn groups_accepts_a_positional_action() {
    let broker = Broker::start().await;
    commit_offsets(&mut connect(broker.server.bootstrap()).await, "billing", "tour-in", &[4]).await;
    let _member = Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await;
    for (native, kafka) in [
        ("groups", "kafka-groups --list"),
        ("groups list --streams", "kafka-groups --list --streams"),
        ("groups consumer list", "kafka-consumer-groups --list"),
        ("groups describe billing", "kafka-consumer-groups --describe --group billing"),
        ("groups describe app --state", "kafka-streams-groups --describe --group app --state"),
    ] {
        let output = broker.call(&format!("streamkeeper {native}"));
        assert!(output.ends_with("\nexit code 0"), "{native}: {output}");
        assert_eq!(output, broker.call(kafka), "{native}");
    }
    assert!(broker.call("streamkeeper groups delete billing").ends_with("was successful.\nexit code 0"));
    for line in ["groups describe billing", "groups consumer --describe --group billing"] {
        let output = broker.call(&format!("streamkeeper {line}"));
        assert!(
            output.starts_with("err| group 'billing' was not found") && output.ends_with("exit code 1"),
            "{output}"
        );
    }
}

#[tokio::test]
async fn conflicting_actions_delete_no_topic() {
    let broker = Broker::start().await;
    let output = broker.call("streamkeeper topics alter tour-in --if-exists --delete retention.ms");
    assert!(output.starts_with("err| 'alter' and --delete are both actions"), "{output}");
    assert_eq!(broker.call("streamkeeper topics"), "out| tour-in\nexit code 0");
}

#[test]
fn help_lists_everyday_commands_first() {
    let help = call("streamkeeper --help");
    let position = |command: &str| help.find(&format!("out|   {command} ")).expect(command);
    assert!(
        ["serve", "topics", "produce", "consume", "groups", "verify", "repair"].map(position).is_sorted(),
        "{help}"
    );
}

#[tokio::test]
async fn double_dash_ends_the_options() {
    let broker = Broker::start().await;
    for (command, operands, expected) in [
        ("streamkeeper topics create", "-x --help", "Created topic --help."),
        ("streamkeeper topics", "describe -x", "Topic: -x"),
        ("streamkeeper topics offsets", "-x", "-x:0:0"),
        ("streamkeeper produce", "-x", ""),
        ("streamkeeper consume", "-x", ""),
        ("streamkeeper configs set", "topic -x retention.ms=-1", "Completed updating config for topic -x."),
        ("streamkeeper groups consumer reset-offsets --topic -x --to-latest --execute", "-g", "-g "),
        ("streamkeeper groups describe", "-g", "-g "),
        ("streamkeeper groups reset-application --dry-run", "-g", "Done."),
        ("streamkeeper users", "list", ""),
        ("kafka-topics --list", "", "-x"),
        ("kafka-cluster", "cluster-id", "Cluster ID: "),
    ] {
        let printed = call(&format!("{command} --bootstrap-server {} -- {operands}", broker.server.bootstrap()));
        assert!(printed.contains(expected) && printed.ends_with("exit code 0"), "{command}: {printed}");
    }
    // These fail before they connect. In the first, `--` is the first argument.
    for (line, expected) in [
        ("streamkeeper topics -- --help", "'--help' is not a valid action"),
        ("streamkeeper acls -- --help", "'--help' is not a valid action"),
        ("streamkeeper topics delete-records -- -missing.json", "Unable to read file -missing.json"),
        ("streamkeeper groups import-offsets -- -a.csv -b.csv", "Unexpected argument '-b.csv'"),
        ("kafka-topics --list -- --delete", "Unexpected argument '--delete'"),
    ] {
        let printed = call(line);
        assert!(printed.contains(expected) && printed.ends_with("exit code 1"), "{line}: {printed}");
    }
}
