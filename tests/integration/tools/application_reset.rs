//! Tests of `kafka-streams-application-reset` and `streamkeeper groups reset-application`.

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::create_acls_request::AclCreation;
use streamkeeper::protocol::messages::{ConsumerGroupHeartbeatRequest, CreateAclsRequest};

use super::{Broker, write_file};
use crate::support::Launcher;
use crate::support::kafka::{Member, TxnProducer, call, commit_offsets, connect};

const RESET: &str = "kafka-streams-application-reset --application-id app";

/// Starts a broker on which the stopped application `app` has read five records of `tour-in`.
async fn start() -> Broker {
    let broker = Broker::start().await;
    broker.call("streamkeeper topics create app-counts-changelog app-words-repartition app-output");
    commit_offsets(&mut connect(broker.server.bootstrap()).await, "app", "tour-in", &[5]).await;
    broker
}

/// Returns the topics, and the group's offsets and members.
fn state(broker: &Broker) -> String {
    ["topics", "groups describe app", "groups describe app --members"]
        .map(|command| broker.call(&format!("streamkeeper {command}")))
        .join("\n")
}

fn committed(broker: &Broker) -> String {
    broker.call("kafka-consumer-groups --export-offsets --group app --all-topics --to-current")
}

#[tokio::test]
async fn reset_rewinds_the_input_and_deletes_internal_topics() {
    let broker = start().await;
    let report = "out| Reset-offsets for input topics [tour-in]
out| Following input topics offsets will be reset to (for consumer group app)
out| Topic: tour-in Partition: 0 Offset: 0
out| Topic: tour-in Partition: 1 Offset: 0
out| Done.
out| Deleting inferred internal topics [app-counts-changelog, app-words-repartition]
out| Done.
exit code 0";
    let before = state(&broker);
    let banner = "out| ----Dry run displays the actions which will be performed when running Streams Reset Tool----";
    assert_eq!(broker.call(&format!("{RESET} --input-topics tour-in --dry-run")), format!("{banner}\n{report}"));
    assert_eq!(state(&broker), before);
    broker.check(&[
        ("streamkeeper groups reset-application app --input-topics tour-in", report),
        ("streamkeeper topics", "out| app-output\nout| tour-in\nexit code 0"),
    ]);
    assert_eq!(committed(&broker), "out| tour-in,0,0\nout| tour-in,1,0\nout|\nexit code 0");
}

#[tokio::test]
async fn reset_that_cannot_do_what_was_asked_changes_nothing() {
    let broker = start().await;
    let before = state(&broker);
    for (arguments, error) in [
        ("ap --input-topics tour-in", "The application 'ap' has no group and no internal topics."),
        ("app", "would lose its state without reprocessing its input; use --input-topics tour-in,"),
        ("app --input-topics app-output", "without reprocessing its input; use --input-topics tour-in,"),
        ("app --to-latest", "--to-latest has no effect without --input-topics"),
        ("app --input-topics tour-in --to-offset 5", "partition tour-in-1 has offsets 0 to 0, not 5"),
    ] {
        let printed = broker.call(&format!("streamkeeper groups reset-application {arguments}"));
        assert!(printed.contains(error) && printed.ends_with("exit code 1"), "{printed}");
    }
    let printed = broker.call("kafka-streams-application-reset --application-id ap");
    assert!(
        printed.contains("err| WARN The application 'ap' has no group") && printed.ends_with("code 0"),
        "{printed}"
    );
    assert_eq!(state(&broker), before);
}

#[tokio::test]
async fn each_target_commits_its_offset() {
    let broker = start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut producer = TxnProducer::new(broker.server.bootstrap(), "open").await;
    assert_eq!(producer.write("tour-in", 1, 4).await, 0);
    let file = |name, text| write_file(dir.path(), name, text);
    for (options, [first, second]) in [
        // Partition 1 has no committed offset yet, so the shift starts at its end.
        ("--shift-by -3".to_owned(), [2, 1]),
        ("--to-offset 7".to_owned(), [7, 4]),
        (format!("--to-latest --config-file {}", file("c", "isolation.level=read_committed")), [9, 0]),
        (format!("--from-file {}", file("offsets.csv", "tour-in,0,6\ntour-in,1,2\n")), [6, 2]),
        ("--to-datetime 2020-09-13T12:26:43.000".to_owned(), [3, 0]),
        ("--by-duration P30000D".to_owned(), [0, 0]),
    ] {
        let printed = broker.call(&format!("{RESET} --input-topics tour-in {options}"));
        assert!(printed.ends_with("out| Done.\nexit code 0"), "{options}: {printed}");
        assert_eq!(
            committed(&broker),
            format!("out| tour-in,0,{first}\nout| tour-in,1,{second}\nout|\nexit code 0"),
            "{options}"
        );
    }
}

#[tokio::test]
async fn invalid_reset_changes_nothing() {
    let broker = start().await;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let _member = Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await;
    let short = write_file(dir.path(), "short.csv", "tour-in,0,1\n");
    let long = write_file(dir.path(), "long.csv", "tour-in,0,1\ntour-in,1,0\napp-output,0,0\n");
    let before = state(&broker);
    for (options, message) in [
        ("--input-topics typo", "The input topic 'typo' was not found."),
        ("--intermediate-topics typo", "The intermediate topic 'typo' was not found."),
        ("--internal-topics app-output", "Invalid topic specified in the --internal-topics option: app-output."),
        ("--internal-topics=", "Option internal-topics requires at least one topic"),
        ("--to-latest --to-earliest", "Option \"[to-earliest]\" can't be used with option \"[to-latest]\""),
        ("--by-duration 1h", "Text cannot be parsed to a Duration"),
        (&format!("--from-file {short}"), "short.csv has no row for the input partition tour-in-1"),
        (&format!("--from-file {long}"), "long.csv, line 3: app-output-0 is not a partition of the topics in"),
    ] {
        let printed = broker.call(&format!("{RESET} --force --input-topics tour-in {options}"));
        assert!(printed.contains(message) && printed.ends_with("exit code 1"), "{options}: {printed}");
    }
    assert_eq!(state(&broker), before);
}

#[tokio::test]
async fn members_are_removed_only_with_force() {
    for is_streams in [true, false] {
        let broker = start().await;
        if is_streams {
            Member::join(broker.server.bootstrap(), "app", "m1", "tour-in").await;
        } else {
            let join = message!(ConsumerGroupHeartbeatRequest {
                group_id: "app".into(),
                member_id: "m1".into(),
                instance_id: Some("i1".into()),
                rebalance_timeout_ms: 60_000,
                subscribed_topic_names: Some(vec!["tour-in".into()]),
                topic_partitions: Some(Vec::new()),
            });
            let mut client = connect(broker.server.bootstrap()).await;
            assert_eq!(call!(client, ConsumerGroupHeartbeat 1, join).error_code, 0);
        }
        let dry_run = broker.call(&format!("{RESET} --force --dry-run"));
        assert!(dry_run.ends_with("exit code 0"), "{dry_run}");
        assert!(dry_run.starts_with("out| Force deleting all active members"), "{dry_run}");
        let native = broker.call("streamkeeper groups reset-application app --input-topics tour-in --force --dry-run");
        assert!(native.starts_with("out| Would remove all") && native.contains("Would delete inferred"), "{native}");
        let rejected = broker.call(RESET);
        assert!(rejected.contains("'app' is still active and has following members: [(memberId=m1,"), "{rejected}");
        assert!(broker.call("streamkeeper topics").contains("app-counts-changelog"));
        let forced = broker.call(&format!("{RESET} --force --input-topics tour-in"));
        assert!(forced.starts_with("out| Force deleting all active members in the group: app\n"), "{forced}");
        assert!(forced.ends_with("exit code 0"), "{forced}");
        assert!(broker.call("streamkeeper groups describe app --state").contains("Empty"));
    }
}

#[tokio::test]
async fn topics_of_an_application_with_a_longer_id_are_kept() {
    let broker = start().await;
    broker
        .call("streamkeeper topics create app-v2-counts-changelog app-j-subscription-response-topic apple-s-changelog");
    let mut client = connect(broker.server.bootstrap()).await;
    for group in ["app-v2", "app-counts"] {
        commit_offsets(&mut client, group, "tour-in", &[1]).await;
    }
    let printed = broker.call(RESET);
    assert!(printed.contains("Keeping app-v2-counts-changelog, which appears to belong to the application 'app-v2'"));
    let remaining = "out| app-output\nout| app-v2-counts-changelog\nout| apple-s-changelog\nout| tour-in\nexit code 0";
    assert_eq!(broker.call("streamkeeper topics"), remaining);
    broker.call(&format!("{RESET} --internal-topics app-v2-counts-changelog,app-v2-counts-changelog"));
    assert_eq!(broker.call("streamkeeper topics"), remaining.replace("out| app-v2-counts-changelog\n", ""));
}

#[tokio::test]
async fn missing_permission_changes_nothing() {
    const TOPIC: i8 = 2;
    const CLUSTER: i8 = 4;
    const DESCRIBE: i8 = 8;
    const LITERAL: i8 = 3;
    const ALLOW: i8 = 3;

    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::ephemeral(dir.path())
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("allow.everyone.if.no.acl.found", "true");
    let broker = Broker { server: launcher.quiet().start(), _dir: dir };
    broker.call("streamkeeper topics create open closed app-counts-changelog app-words-repartition");
    let mut client = connect(broker.server.bootstrap()).await;
    commit_offsets(&mut client, "app", "open", &[5]).await;
    // A resource with an ACL allows nothing but what its ACLs name.
    let resources = [(TOPIC, "closed"), (TOPIC, "app-counts-changelog"), (CLUSTER, "kafka-cluster")];
    let creations = resources.map(|(resource_type, name)| {
        message!(AclCreation {
            resource_type: resource_type,
            resource_name: name.into(),
            resource_pattern_type: LITERAL,
            principal: "User:*".into(),
            host: "*".into(),
            operation: DESCRIBE,
            permission_type: ALLOW,
        })
    });
    let created = call!(client, CreateAcls 3, message!(CreateAclsRequest { creations: creations.to_vec() }));
    assert!(created.results.iter().all(|result| result.error_code == 0));
    let before = state(&broker);
    broker.check(&[(
        "streamkeeper groups reset-application app --input-topics open,closed",
        "err| Not authorized to access topics: [closed, app-counts-changelog]\nexit code 1",
    )]);
    assert_eq!(state(&broker), before);
}
