//! Tests of the group tools' command lines: usage errors, which go to stderr with exit code 1, help texts and timeouts.

use std::net::TcpListener;

use super::{call, write_file};

fn assert_rejected(calls: &[(&str, &str)]) {
    for (line, expected) in calls {
        assert_eq!(
            call(&format!("{line} --bootstrap-server unused:1")),
            format!("err| {expected}\nexit code 1"),
            "{line}"
        );
    }
}

/// The group type of each tool, with the name of its topic option.
const TOOLS: [(&str, &str); 3] = [("consumer", "topic"), ("share", "topic"), ("streams", "input-topic")];

#[test]
fn all_group_tools_reject_invalid_combinations() {
    for (kind, topic) in TOOLS {
        let reset = format!("--reset-offsets --group a --{topic} t");
        for (options, expected) in [
            ("--bogus", "bogus is not a recognized option"),
            ("--list --output xml", "Invalid output format 'xml'. Valid formats are: text, json"),
            ("--list --group a", "Option \"[group]\" can't be used with option \"[list]\""),
            (&format!("--list --{topic} t"), &format!("Option \"[{topic}]\" can't be used with option \"[list]\"")),
            ("--list --execute", "Only Option [reset-offsets] accepts [execute] or [dry-run]"),
            ("--list --export", "Only Option [reset-offsets] accepts [export]"),
            ("--describe", "Option [describe] takes one of these options: [all-groups], [group]"),
            ("--describe --group a --state x", "Option [describe] does not take a value for [state]"),
            ("--describe --group a --all-groups", "Option \"[group]\" can't be used with option \"[all-groups]\""),
            (
                &format!("--describe --group a --{topic} t"),
                &format!("Option \"[{topic}]\" can't be used with option \"[describe]\""),
            ),
            (
                &format!("--delete-offsets --group a --group b --{topic} t"),
                "Option [delete-offsets] supports only one [group] at a time, but found: [a, b]",
            ),
            (
                &format!("{reset} --to-earliest --dry-run --execute"),
                "Option [reset-offsets] only accepts one of [execute] and [dry-run]",
            ),
            (
                &format!("{reset} --to-earliest --to-latest --dry-run"),
                "Option \"[to-earliest]\" can't be used with option \"[to-latest]\"",
            ),
            (
                &format!("{reset} --all-{topic}s --to-earliest --dry-run"),
                &format!("Option \"[{topic}]\" can't be used with option \"[all-{topic}s]\""),
            ),
            (
                &format!("{reset} --to-latest --dry-run --export --output json"),
                "Option \"[export]\" can't be used with option \"[output]\"",
            ),
        ] {
            assert_rejected(&[(&format!("kafka-{kind}-groups {options}"), expected)]);
        }
    }
}

#[test]
fn unparsable_values_are_rejected() {
    for (kind, topic) in TOOLS {
        for action in ["--reset-offsets --dry-run", "--export-offsets"] {
            let tool = format!("kafka-{kind}-groups {action} --group a --{topic}");
            assert_rejected(&[
                (&format!("{tool} t --to-offset x"), "Cannot parse argument 'x' of option to-offset"),
                (&format!("{tool} t --shift-by 1.5"), "Cannot parse argument '1.5' of option shift-by"),
                (&format!("{tool} t: --to-latest"), "Invalid topic arg 't:', expected topic name and partitions"),
                (&format!("{tool} t:0,x --to-latest"), "Invalid partition 'x' specified in topic arg 't:0,x''"),
            ]);
        }
    }
}

#[test]
fn consumer_groups_usage_errors() {
    assert_rejected(&[
        (
            "kafka-consumer-groups",
            "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets, \
             --export-offsets, --validate-regex",
        ),
        (
            "kafka-consumer-groups --describe --group a --members --offsets",
            "Option [describe] takes at most one of these options: [members], [offsets], [state]",
        ),
        (
            "kafka-consumer-groups --list --state Nonsense",
            "Invalid state list 'Nonsense'. Valid states are: PreparingRebalance, Empty, Assigning, Stable, \
             CompletingRebalance, Dead, Reconciling",
        ),
        (
            "kafka-consumer-groups --list --type streams",
            "Invalid types list 'streams'. Valid types are: Consumer, Classic",
        ),
        ("kafka-consumer-groups --delete", "Option [delete] takes one of these options: [all-groups], [group]"),
        (
            "kafka-consumer-groups --delete --group a --topic t",
            "The consumer does not support topic-specific offset deletion from a consumer group.",
        ),
        (
            "kafka-consumer-groups --delete-offsets --group a",
            "Option [delete-offsets] takes the following options: [topic], [group]",
        ),
    ]);
}

#[test]
fn consumer_groups_reset_usage_errors() {
    assert_rejected(&[
        (
            "kafka-consumer-groups --reset-offsets --all-topics --to-earliest",
            "Option [reset-offsets] takes one of these options: [all-groups], [group]",
        ),
        (
            "kafka-consumer-groups --reset-offsets --group a --to-earliest",
            "One of the reset scopes should be defined: --all-topics, --topic.",
        ),
        (
            "kafka-consumer-groups --reset-offsets --group a --all-topics --dry-run",
            "Option '[reset-offsets]' requires one of the following scenarios: [[to-datetime], [from-file], [shift-by], \
             [to-offset], [to-earliest], [to-current], [to-latest], [by-duration]]",
        ),
    ]);
}

#[test]
fn share_groups_usage_errors() {
    assert_rejected(&[
        (
            "kafka-share-groups",
            "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets, \
             --export-offsets.",
        ),
        (
            "kafka-share-groups --list --state Nonsense",
            "Invalid state list 'Nonsense'. Valid states are: Empty, Stable, Dead",
        ),
        ("kafka-share-groups --delete", "Option [delete] takes the options [group] or [all-groups]."),
        (
            "kafka-share-groups --delete --group a --all-groups",
            "Option [delete] takes either [group] or [all-groups], not both.",
        ),
        (
            "kafka-share-groups --delete --group a --topic t",
            "Option [delete] does not take the options [topic] or [all-topics].",
        ),
        (
            "kafka-share-groups --delete-offsets --group a",
            "Option [delete-offsets] takes the following options: [group], [topic]",
        ),
        (
            "kafka-share-groups --reset-offsets --group a --all-topics --to-earliest",
            "Option [reset-offsets] takes the option: [execute] or [dry-run]",
        ),
        (
            "kafka-share-groups --reset-offsets --all-topics --to-earliest --dry-run",
            "Option [reset-offsets] takes the option: [group]",
        ),
        (
            "kafka-share-groups --reset-offsets --group a --to-earliest --dry-run",
            "Option [reset-offsets] takes one of these options: [all-topics], [from-file], [topic]",
        ),
        (
            "kafka-share-groups --reset-offsets --group a --group b --all-topics --to-earliest --dry-run",
            "Option [reset-offsets] supports only one [group] at a time, but found: [a, b]",
        ),
        (
            "kafka-share-groups --reset-offsets --group a --all-topics --from-file f --dry-run",
            "Option \"[all-topics]\" can't be used with option \"[from-file]\"",
        ),
        (
            "kafka-share-groups --reset-offsets --group a --all-topics --dry-run",
            "Option [reset-offsets] takes one of these options: [by-duration], [from-file], [shift-by], [to-current], \
             [to-datetime], [to-earliest], [to-latest], [to-offset]",
        ),
    ]);
}

#[test]
fn streams_groups_usage_errors() {
    assert_rejected(&[
        (
            "kafka-streams-groups",
            "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets, or \
             --export-offsets.",
        ),
        (
            "kafka-streams-groups --list --state Nonsense",
            "Invalid state list 'Nonsense'. Valid states are: Empty, Reconciling, Dead, Assigning, NotReady, Stable",
        ),
        (
            "kafka-streams-groups --describe --group a --members --topology",
            "Option [describe] takes at most one of these options: [members], [offsets], [state], [topology]",
        ),
        (
            "kafka-streams-groups --delete --group a --input-topic t",
            "Kafka Streams does not support topic-specific offset deletion from a streams group.",
        ),
        (
            "kafka-streams-groups --delete-offsets --group a",
            "Option [delete-offsets] takes the [group] and one of these options: [all-input-topics], [input-topic]",
        ),
        (
            "kafka-streams-groups --delete-offsets --group a --group b --input-topic t",
            "Option [delete-offsets] supports only one [group] at a time, but found: [a, b]",
        ),
        (
            "kafka-streams-groups --reset-offsets --group a --to-earliest --dry-run",
            "One of the reset scopes should be defined: --all-input-topics, --input-topic.",
        ),
        (
            "kafka-streams-groups --reset-offsets --group a --all-input-topics --to-latest --dry-run \
             --delete-all-internal-topics",
            "Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.",
        ),
        (
            "kafka-streams-groups --delete --group a --delete-internal-topic t",
            "Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.",
        ),
        (
            "kafka-streams-groups --list --delete-all-internal-topics",
            "Option [delete-all-internal-topics] takes one of these options: [delete], [reset-offsets]",
        ),
        (
            "kafka-streams-groups --reset-offsets --group a --all-input-topics --to-latest",
            "Option [reset-offsets] takes the option: [execute] or [dry-run]",
        ),
    ]);
}

#[test]
fn export_requires_a_group_topics_and_a_target_and_rejects_other_options() {
    for (kind, topic) in TOOLS {
        let tool = format!("kafka-{kind}-groups --export-offsets");
        let valid_export = format!("{tool} --group a --{topic} t --to-current");
        let reset_options = ["dry-run", "execute", "export", "all-groups", "from-file f", "output json"];
        let actions = ["list", "describe", "delete", "delete-offsets", "reset-offsets"];
        let views = ["members", "offsets", "state", "verbose"];
        for option in reset_options.iter().chain(&actions).chain(&views) {
            let name = option.split(' ').next().unwrap_or_default();
            let expected = format!("Option \"[export-offsets]\" can't be used with option \"[{name}]\"");
            assert_rejected(&[(&format!("{valid_export} --{option}"), &expected)]);
        }
        assert_rejected(&[
            (&format!("{tool} --{topic} t --to-current"), "Option [export-offsets] takes the option: [group]"),
            (
                &format!("{valid_export} --group b"),
                "Option [export-offsets] supports only one [group] at a time, but found: [a, b]",
            ),
            (
                &format!("{tool} --group a --to-current"),
                &format!("Option [export-offsets] takes one of these options: [all-{topic}s], [{topic}]"),
            ),
            (
                &format!("{valid_export} --all-{topic}s"),
                &format!("Option \"[{topic}]\" can't be used with option \"[all-{topic}s]\""),
            ),
            (
                &format!("{valid_export} --to-latest"),
                "Option \"[to-latest]\" can't be used with option \"[to-current]\"",
            ),
            (
                &format!("{tool} --group a --{topic} t"),
                "Option [export-offsets] takes one of these options: [by-duration], [shift-by], [to-current], \
                 [to-datetime], [to-earliest], [to-latest], [to-offset]",
            ),
        ]);
    }
}

#[test]
fn help_has_examples_and_fits_the_line_width() {
    for line in ["kafka-consumer-groups", "kafka-share-groups", "kafka-streams-groups", "kafka-groups"] {
        let help = call(&format!("{line} --help"));
        assert!(help.ends_with("exit code 0") && !help.contains("err|"), "{help}");
        let (options, examples) = help.split_once("\nout| Examples:\n").expect("there are examples");
        assert!(options.lines().all(|line| line.chars().count() <= "out| ".len() + 100), "{help}");
        assert!(examples.contains(&format!("\nout|   {line} ")), "{help}");
    }
}

#[test]
fn properties_file_is_validated_before_connecting() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let list = "kafka-consumer-groups --list --bootstrap-server unused:1 --command-config";
    let failed = "out|\nout| Error: Executing consumer group command failed due to";
    for (text, expected) in [
        (
            "client.id=me\nsecurity.protocol=TLS\n",
            ", line 2: security.protocol: 'TLS' is not one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL",
        ),
        ("request.timeout.ms=soon\n", ", line 1: request.timeout.ms = soon: expected a number of milliseconds"),
    ] {
        let path = write_file(dir.path(), "client.properties", text);
        assert_eq!(call(&format!("{list} {path}")), format!("{failed} {path}{expected}\nexit code 1"));
    }
    let missing = "/no/such/file";
    let not_found = std::fs::read(missing).expect_err("the file does not exist");
    let expected = format!("{failed} cannot read {missing}: {not_found}\nexit code 1");
    assert_eq!(call(&format!("{list} {missing}")), expected);
}

#[test]
fn unresponsive_broker_times_out() {
    let unresponsive = TcpListener::bind("127.0.0.1:0").expect("there is a free port");
    let address = unresponsive.local_addr().expect("the listener is bound");
    let output = call(&format!("kafka-consumer-groups --list --timeout 200 --bootstrap-server {address}"));
    let expected = "out|\nout| Error: Executing consumer group command failed due to \
                    org.apache.kafka.common.errors.TimeoutException: gave up after 200ms";
    assert!(output.starts_with(expected) && output.ends_with("\nexit code 1"), "{output}");
}

#[test]
fn commands_that_finish_without_a_broker() {
    for (line, expected) in [
        ("kafka-consumer-groups --list", "err| Missing required argument \"[bootstrap-server]\"\nexit code 1"),
        ("kafka-groups", "err| Command must include exactly one action: --list.\nexit code 1"),
        (
            "kafka-groups --list --share --streams",
            "err| Option \"[share]\" can't be used with option \"[streams]\"\nexit code 1",
        ),
        ("kafka-groups --list --group-type nonsense", "err| --group-type must be a valid group type.\nexit code 1"),
        ("streamkeeper groups import-offsets", "err| Missing required FILE\nexit code 1"),
        (
            "kafka-consumer-groups --validate-regex tour-.*",
            "out| The regular expression `tour-.*` is valid.\nexit code 0",
        ),
        (
            "kafka-consumer-groups.sh --validate-regex tour-[",
            "out| The regular expression `tour-[` is invalid: missing closing ].\nexit code 1",
        ),
        (
            "kafka-consumer-groups --list --bootstrap-server 127.0.0.1:1 --timeout x",
            "err| Cannot parse argument 'x' of option timeout\nexit code 1",
        ),
    ] {
        assert_eq!(call(line), expected, "{line}");
    }
}
