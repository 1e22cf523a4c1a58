//! `streamkeeper history` tells who did what, also after a crash.

use std::process::Command;
use std::time::Duration;

use expect_test::expect;
use serde_json::{Value, json};
use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::{FetchRequest, MetadataRequest, OffsetCommitRequest};

use crate::support::kafka::{Member, call, commit_offsets, connect, delete_prefix, produce};
use crate::support::{Launcher, Process, http};

fn streamkeeper(arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(arguments.split(' '));
    command
}

fn run(arguments: &str) -> String {
    let output = streamkeeper(arguments).output().expect("the binary starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// The output without times, versions and random ids.
fn history(server: &Process, options: &str) -> String {
    let varying = regex::Regex::new(r"(?m)^20\S+Z  | id=\S{22}| version=\S+").expect("a valid regex");
    varying.replace_all(&run(&format!("history --http {} {options}", server.http())), "").into_owned()
}

#[test]
fn administrative_changes_keep_their_user_across_a_crash() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::on(&dir.path().join("data"))
        .set("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT")
        .set("sasl.enabled.mechanisms", "SCRAM-SHA-512")
        .set("http.anonymous.enable", "true")
        .argument("--user=roberta:a-password")
        .log(&dir.path().join("log"));
    let server = launcher.start();
    let config = dir.path().join("client");
    let properties = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=roberta\n\
                      sasl.password=a-password\nclient.id=ops\n";
    std::fs::write(&config, properties).expect("the file is written");
    for command in [
        "topics create orders",
        "topics create other",
        "groups consumer --reset-offsets --group billing --topic orders --to-earliest --execute",
        "topics delete orders",
    ] {
        let mut command = streamkeeper(&format!("{command} -b {} --command-config", server.bootstrap()));
        let output = command.arg(&config).output().expect("the binary starts");
        assert!(output.status.success(), "{output:?}");
    }
    server.kill();
    assert_eq!(launcher.start().terminate(), Some(0));
    let log = std::fs::read_to_string(dir.path().join("log")).expect("the log is text");
    assert_eq!(log.matches("the previous run did not stop cleanly").count(), 1, "{log}");

    expect![[r#"
        server started
        topic created partitions=1 topic=orders (by User:roberta, client ops on 127.0.0.1)
        offsets reset changes="partition 0 from none to 0" group_id=billing topic=orders (by User:roberta, client ops on 127.0.0.1)
        topic deleted topic=orders (by User:roberta, client ops on 127.0.0.1)
        committed offsets deleted group_id=billing partitions=1 reason="topic deleted" topic=orders
        server started; its previous run did not stop cleanly
        server stopped
        server started
    "#]].assert_eq(&history(&launcher.start(), "--topic orders"));
}

#[tokio::test]
async fn deleted_records_and_changed_schemas_name_their_sender() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server =
        Launcher::on(dir.path()).argument("--topic=orders:1").argument("--schema-registry=127.0.0.1:0").start();
    let mut client = connect(server.bootstrap()).await;
    client.set_client_id(Some("cleaner"));
    produce(&mut client, "orders", 0, 9).await;
    delete_prefix(&mut client, "orders", 0, 4).await;
    let schema = json!({ "schema": "\"string\"" });
    let registry = server.schema_registry().trim_start_matches("http://");
    assert_eq!(http::post(registry, "/subjects/orders-value/versions", &schema).0, 200);

    let events = history(&server, "--limit 2");
    let [deleted, registered] = events.lines().collect::<Vec<_>>()[..] else { panic!("{events}") };
    assert!(deleted.ends_with("to_offset=4 topic=orders (by client cleaner on 127.0.0.1)"), "{deleted}");
    assert!(registered.contains("subject=orders-value (by client streamkeeper on 127.0.0.1)"), "{registered}");
}

#[tokio::test]
async fn group_keeps_its_members_task_moves_and_resets_across_a_restart() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::on(dir.path()).argument("--dev").argument("--topic=orders:2").quiet();
    let server = launcher.start();
    let mut member = Member::join(server.bootstrap(), "app", "m1", "orders").await;
    member.heartbeat().await;
    member.leave().await;
    let mut script = connect(server.bootstrap()).await;
    script.set_client_id(Some("script\u{1b}[2J"));
    produce(&mut script, "orders", 0, 9).await;
    commit_offsets(&mut script, "app", "orders", &[5]).await;
    run(&format!("groups reset-offsets app --topic orders:0 --to-latest --execute -b {}", server.bootstrap()));
    assert_eq!(server.terminate(), Some(0));

    let server = launcher.start();
    expect![[r#"
        server started
        group created group_id=app group_type=streams
        member joined client_id=streamkeeper epoch=2 group_id=app host=127.0.0.1 member_id=m1
        group has a new assignment epoch=2 group_id=app
        member got active tasks client_id=streamkeeper group_id=app host=127.0.0.1 member_id=m1 tasks="0_0 0_1"
        member left client_id=streamkeeper epoch=3 group_id=app host=127.0.0.1 member_id=m1
        offsets reset changes="partition 0 from none to 5" group_id=app topic=orders (by client script\u{1b}[2J on 127.0.0.1)
        offsets reset changes="partition 0 from 5 to 9" group_id=app topic=orders (by client kafka-groups on 127.0.0.1)
        server stopped
        server started
    "#]].assert_eq(&history(&server, "--group app"));
    let explanation = run(&format!("explain app --http {}", server.http()));
    let newest_change = explanation.lines().skip_while(|line| *line != "Recent changes:").nth(1);
    assert!(newest_change.is_some_and(|line| line.contains("partition 0 from 5 to 9")), "{explanation}");

    let newest: Value = history(&server, "--group app --limit 1 --output json").parse().expect("JSON");
    assert_eq!(
        (newest.pointer("/events/0/message"), &newest["has_more"]),
        (Some(&json!("server started")), &json!(true))
    );
    let rejected = streamkeeper("history --limit 0").output().expect("the binary starts");
    assert!(String::from_utf8_lossy(&rejected.stderr).contains("expected a number from 1 to 10000"), "{rejected:?}");
    assert_eq!(http::json(server.http(), "GET", "/history?limit=10001", "").0, 400);
}

#[tokio::test]
async fn each_reset_of_an_administrator_is_an_event_and_no_commit_of_a_consumer() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).start();
    // All clients have the same client id and host.
    let address = server.bootstrap();
    let (mut admin, mut fetcher) = (connect(address).await, connect(address).await);
    let topics = Some(vec![message!(MetadataRequestTopic { name: Some("orders".into()) })]);
    call!(admin, Metadata 12, message!(MetadataRequest { topics: topics, allow_auto_topic_creation: true }));
    produce(&mut admin, "orders", 0, 9).await;
    let commit = async |client: &mut Client, group: &str, offset, epoch| {
        let partition =
            message!(OffsetCommitRequestPartition { committed_offset: offset, committed_leader_epoch: epoch });
        let topics = vec![message!(OffsetCommitRequestTopic { name: "orders".into(), partitions: vec![partition] })];
        call!(client, OffsetCommit 8, message!(OffsetCommitRequest { group_id: group.into(), topics: topics }));
    };
    // After a restart of the broker, a consumer can commit before it fetches again.
    commit(&mut connect(address).await, "reconnected", 4, 1).await;
    commit(&mut admin, "copied", 4, 1).await;

    let partitions = vec![message!(FetchPartition { partition_max_bytes: 1 << 20 })];
    let topics = vec![message!(FetchTopic { topic: "orders".into(), partitions: partitions })];
    call!(fetcher, Fetch 12, message!(FetchRequest { topics: topics }));
    let mut without_epochs = connect(address).await;
    for offset in [3, 7, 1] {
        commit(&mut fetcher, "one-connection", offset, 1).await;
        commit(&mut admin, "shared-connection", offset, 1).await;
        commit(&mut without_epochs, "in-doubt", offset, -1).await;
        commit(&mut admin, "billing", offset, -1).await;
    }
    expect![[r#"
        server started
        topic created partitions=1 topic=orders (by client streamkeeper on 127.0.0.1)
        offsets reset changes="partition 0 from none to 4" group_id=copied topic=orders (by client streamkeeper on 127.0.0.1)
        offsets reset changes="partition 0 from none to 3" group_id=in-doubt topic=orders (by client streamkeeper on 127.0.0.1)
        offsets reset changes="partition 0 from none to 3" group_id=billing topic=orders (by client streamkeeper on 127.0.0.1)
        offsets reset changes="partition 0 from 3 to 7" group_id=billing topic=orders (by client streamkeeper on 127.0.0.1)
        offsets reset changes="partition 0 from 7 to 1" group_id=billing topic=orders (by client streamkeeper on 127.0.0.1)
    "#]]
    .assert_eq(&history(&server, "--topic orders"));

    // A stalled host can split the series.
    for offset in 0..1_000 {
        commit(&mut admin, "series", offset, -1).await;
    }
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    commit(&mut admin, "series", 0, -1).await;
    let events = history(&server, "--group series --limit 2000");
    assert!((90..500).contains(&events.lines().count()) && events.contains("from 999 to 0"), "{events}");
}

#[tokio::test]
async fn share_group_reset_is_an_event_until_it_is_too_old_or_the_broker_is_reset() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).argument("--test-control").argument("--topic=jobs").start();
    produce(&mut connect(server.bootstrap()).await, "jobs", 0, 9).await;
    for target in ["earliest", "latest"] {
        assert_eq!(http::post(server.http(), "/test/v1/clock", &json!({ "advance_ms": 600_000 })).0, 200);
        run(&format!(
            "groups share --reset-offsets --group queue --topic jobs --to-{target} --execute -b {}",
            server.bootstrap()
        ));
    }
    expect![[r#"
        offsets reset changes="partition 0 from 0 to 9" group_id=queue topic=jobs (by client kafka-share-groups on 127.0.0.1)
    "#]].assert_eq(&history(&server, "--since 5m"));
    assert_eq!(http::post(server.http(), "/test/v1/reset", &json!({})).0, 200);
    assert_eq!(history(&server, "--group queue"), "server started\n");
}

#[tokio::test]
async fn repeated_event_is_one_entry_until_it_pauses() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server =
        Launcher::ephemeral(dir.path()).argument("--dev").argument("--test-control").argument("--topic=in").start();
    // An empty group without offsets expires.
    commit_offsets(&mut connect(server.bootstrap()).await, "app", "in", &[0]).await;
    for number in 0..41 {
        let pause_ms = if number == 40 { 3_600_000 } else { 60_000 };
        assert_eq!(http::post(server.http(), "/test/v1/clock", &json!({ "advance_ms": pause_ms })).0, 200);
        Member::join(server.bootstrap(), "app", &format!("m{number}"), "in").await.leave().await;
    }
    let until = regex::Regex::new(r"until 20\S+Z").expect("a valid regex");
    expect![[r#"
        server started
        offsets reset changes="partition 0 from none to 0" group_id=app topic=in (by client streamkeeper on 127.0.0.1)
        group created group_id=app group_type=streams
        40 times until END: member joined client_id=streamkeeper epoch=2 group_id=app host=127.0.0.1 member_id=m0
        40 times until END: group has a new assignment epoch=2 group_id=app
        40 times until END: member got active tasks client_id=streamkeeper group_id=app host=127.0.0.1 member_id=m0 tasks=0_0
        40 times until END: member left client_id=streamkeeper epoch=3 group_id=app host=127.0.0.1 member_id=m0
    "#]].assert_eq(&until.replace_all(&history(&server, "--group app --until 30m"), "until END"));
    assert_eq!(history(&server, "--group app").lines().count(), 7 + 4);
    assert_eq!(history(&server, "--group app --expand --limit 1000").lines().count(), 3 + 41 * 4);

    let json: Value = history(&server, "--group app --output json").parse().expect("JSON");
    let time = |pointer| json.pointer(pointer).and_then(Value::as_i64).expect("a time");
    assert_eq!((time("/events/3/repeated/until_ms") - time("/events/3/at_ms")) / 60_000, 39);
}
