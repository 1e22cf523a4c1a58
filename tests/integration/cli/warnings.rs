//! Warnings for mistakes that leave a group stable, such as a mistyped topic. They appear in `explain`, the web UI's
//! API and wait responses.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use streamkeeper::client::Client;
use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};
use streamkeeper::protocol::consumer::assignment_for;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::streams_group_heartbeat_request::TopicInfo;
use streamkeeper::protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use streamkeeper::protocol::messages::{
    ConsumerGroupHeartbeatRequest, JoinGroupRequest, MetadataRequest, OffsetCommitRequest, ShareGroupHeartbeatRequest,
    SyncGroupRequest,
};
use tempfile::TempDir;

use crate::support::kafka::{Member, call, commit_offsets, connect, create_topic, produce, produce_request};
use crate::support::{Launcher, Process, expect_failure, http};

/// The tests' members send no heartbeats. With the intervals of `--dev`, they would be overdue after a second.
async fn start() -> (TempDir, Process, Client) {
    start_with(&[
        ("group.consumer.heartbeat.interval.ms", "15000"),
        ("group.share.heartbeat.interval.ms", "15000"),
        ("group.streams.heartbeat.interval.ms", "15000"),
    ])
    .await
}

/// A server with the topics `orders` and `payments`, one partition each.
async fn start_with(settings: &[(&str, &str)]) -> (TempDir, Process, Client) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::ephemeral(dir.path()).argument("--dev").argument("--topic=orders:1");
    let launcher = settings.iter().fold(launcher, |launcher, (key, value)| launcher.set(key, value));
    let server = launcher.argument("--topic=payments:1").start();
    let client = connect(server.bootstrap()).await;
    (dir, server, client)
}

fn explain(server: &Process, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(["explain", "--http", server.http()]).args(arguments);
    command
}

/// Returns the warnings of `explain`, and asserts that the web UI's view of the group has the same ones.
fn warnings(server: &Process, group: &str) -> Value {
    let (_, explanation) = http::json(server.http(), "GET", &format!("/groups/{group}/explain"), "");
    let (_, view) = http::json(server.http(), "GET", &format!("/api/group?id={group}"), "");
    assert_eq!(view.pointer("/explanation/warnings"), explanation.get("warnings"));
    explanation.get("warnings").cloned().unwrap_or_default()
}

/// Waits until the group list flags a group with this reason.
async fn wait_until_flagged(server: &Process, group: &str, reason: &str) {
    let mut list = Value::Null;
    for _ in 0..600 {
        list = http::json(server.http(), "GET", &format!("/api/groups?q={group}"), "").1;
        let field = |name: &str| list.pointer(&format!("/groups/rows/0/{name}"));
        if field("why") == Some(&json!(reason)) && field("is_troubled") == Some(&json!(true)) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("{group} is not flagged with {reason:?}: {list}");
}

async fn join_consumer(client: &mut Client, group: &str, member: &str, topics: &[&str], regex: Option<&str>) {
    let request = message!(ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(topics.iter().map(|topic| (*topic).into()).collect()),
        subscribed_topic_regex: regex.map(Into::into),
        topic_partitions: Some(Vec::new()),
    });
    assert_eq!(call!(client, ConsumerGroupHeartbeat 1, request).error_code, 0);
}

/// Starts a classic group whose one member assigns itself partition 0 of the `assigned` topics. Returns the member's id.
async fn join_classic(client: &mut Client, group: &str, assignor: &str, topics: &[&str], assigned: &[&str]) -> String {
    let mut subscription = vec![0, 0, 0, 0, 0, u8::try_from(topics.len()).expect("few topics")];
    for topic in topics {
        subscription.extend([0, u8::try_from(topic.len()).expect("a short name")]);
        subscription.extend(topic.as_bytes());
    }
    subscription.extend([0xff; 4]);
    let request = message!(JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".into(),
        protocols: vec![message!(JoinGroupRequestProtocol { name: assignor.into(), metadata: subscription.into() })],
    });
    let joined = call!(client, JoinGroup 3, request);
    let member_id = joined.member_id;
    let partitions: BTreeMap<_, _> = assigned.iter().map(|topic| (*topic, vec![0])).collect();
    let assignment = message!(SyncGroupRequestAssignment {
        member_id: member_id.clone(),
        assignment: assignment_for(&[], &partitions).into(),
    });
    let request = message!(SyncGroupRequest {
        group_id: group.into(),
        generation_id: joined.generation_id,
        member_id: member_id.clone(),
        assignments: vec![assignment],
    });
    assert_eq!(call!(client, SyncGroup 3, request).error_code, 0);
    member_id.to_string()
}

async fn request_metadata(client: &mut Client, topics: &[&str]) {
    let topics = topics.iter().map(|topic| message!(MetadataRequestTopic { name: Some((*topic).into()) })).collect();
    let request = message!(MetadataRequest { topics: Some(topics), allow_auto_topic_creation: false });
    assert!(call!(client, Metadata 12, request).topics.iter().any(|topic| topic.error_code != 0));
}

#[tokio::test]
async fn mistyped_topic_gets_a_suggestion_in_every_group_type() {
    let (_dir, server, mut client) = start().await;
    let warning = "Topic ordrs does not exist (did you mean orders?).";
    join_consumer(&mut client, "modern", "m1", &["ordrs"], None).await;
    join_classic(&mut client, "classic", "range", &["ordrs", "payments"], &["payments"]).await;
    let request = message!(ShareGroupHeartbeatRequest {
        group_id: "queue".into(),
        member_id: "m1".into(),
        subscribed_topic_names: Some(vec!["ordrs".into()]),
    });
    assert_eq!(call!(client, ShareGroupHeartbeat 1, request).error_code, 0);
    let request = Member::join_request("streams", "m2", "ordrs");
    assert_eq!(call!(client, StreamsGroupHeartbeat 0, request).error_code, 0);
    for group in ["classic", "queue", "streams"] {
        assert_eq!(warnings(&server, group), json!([warning]), "{group}");
    }

    let text =
        String::from_utf8(explain(&server, &["modern"]).output().expect("the binary starts").stdout).expect("text");
    let expected = format!(
        "modern (consumer) is Stable. Its only member has no partitions.\n\nWarnings:\n  {warning}\n  \
         Member m1 is idle: the group has no partitions assigned.\n"
    );
    assert!(text.starts_with(&expected), "{text}");
    let timeout_error = expect_failure(&mut explain(&server, &["modern", "--wait", "caught-up", "--timeout", "10ms"]));
    assert_eq!(timeout_error, format!("modern has no committed offsets. {warning}"));
    for group in ["modern", "classic", "queue"] {
        wait_until_flagged(&server, group, warning.trim_end_matches('.')).await;
    }

    join_consumer(&mut client, "regex", "m1", &["payments"], Some("order")).await;
    let unmatched = warnings(&server, "regex");
    assert!(unmatched[0].as_str().is_some_and(|text| text.starts_with("No topic matches the regex order.")));
}

#[tokio::test]
async fn topic_omitted_from_a_librdkafka_subscription_is_found_in_its_metadata_request() {
    let (_dir, server, mut client) = start().await;
    let mut metadata_client = connect(server.bootstrap()).await;
    let mut unrelated_client = connect(server.bootstrap()).await;
    for client in [&mut client, &mut metadata_client, &mut unrelated_client] {
        client.set_client_id(Some("rdkafka"));
    }
    request_metadata(&mut metadata_client, &["orders", "paymnts"]).await;
    request_metadata(&mut unrelated_client, &["ordrs"]).await;
    assert_eq!(
        expect_failure(&mut explain(&server, &["never"])),
        "group never does not exist. Client rdkafka on 127.0.0.1 requests topic ordrs, which does not exist \
         (did you mean orders?). A missing topic can prevent a consumer from joining its group. The client may be \
         unrelated to this group."
    );
    commit_offsets(&mut client, "stopped", "orders", &[0]).await;
    for path in ["/api/groups", "/api/group?id=never", "/api/group?id=stopped"] {
        http::get_until(server.http(), path, "requests topic ordrs, which does not exist (did you mean orders?)").await;
    }
    request_metadata(&mut unrelated_client, &["payments", "orders "]).await;
    let hint = expect_failure(&mut explain(&server, &["never"]));
    assert!(hint.contains(r#"requests topic "orders ", which does not exist (did you mean orders?)."#), "{hint}");
    request_metadata(&mut unrelated_client, &["ordrs"]).await;
    join_classic(&mut client, "billing", "range", &["orders"], &["orders"]).await;
    join_classic(&mut client, "other", "range", &["payments"], &["payments"]).await;
    assert_eq!(warnings(&server, "billing"), json!(["Topic paymnts does not exist (did you mean payments?)."]));
    assert_eq!(warnings(&server, "other"), Value::Null);
    wait_until_flagged(&server, "billing", "Topic paymnts does not exist (did you mean payments?)").await;

    drop(metadata_client);
    let warning_cleared = async {
        while http::json(server.http(), "GET", "/groups/billing/explain", "").1.get("warnings").is_some() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), warning_cleared)
        .await
        .expect("the warning is cleared when the connection closes");
}

#[tokio::test]
async fn idle_members_are_reported() {
    let (_dir, server, mut client) = start().await;
    for member in ["m1", "m2", "m1"] {
        join_consumer(&mut client, "modern", member, &["orders"], None).await;
    }
    assert_eq!(
        warnings(&server, "modern"),
        json!(["Member m2 is idle: the group has 2 members but only 1 partition."])
    );
    let member = join_classic(&mut client, "classic", "range", &["orders"], &[]).await;
    assert_eq!(
        warnings(&server, "classic"),
        json!([format!("Member {member} is idle: the group has no partitions assigned.")])
    );
    let mut first = Member::join(server.bootstrap(), "streams", "m1", "orders").await;
    let _second = Member::join(server.bootstrap(), "streams", "m2", "orders").await;
    first.heartbeat().await;
    assert_eq!(warnings(&server, "streams"), json!(["Member m2 is idle: the group has 2 members but only 1 task."]));
    wait_until_flagged(&server, "modern", "Member m2 is idle: the group has 2 members but only 1 partition").await;
    wait_until_flagged(&server, "streams", "Member m2 is idle: the group has 2 members but only 1 task").await;
}

#[tokio::test]
async fn wait_for_a_mistyped_name_suggests_the_closest_one() {
    let (_dir, server, mut client) = start().await;
    commit_offsets(&mut client, "billing", "orders", &[0]).await;
    let hint = "group biling does not exist (did you mean billing?)";
    assert!(explain(&server, &["billing", "--wait", "empty"]).output().expect("the binary starts").stderr.is_empty());
    for goal in ["empty", "stable", "caught-up"] {
        assert_eq!(expect_failure(&mut explain(&server, &["biling", "--wait", goal, "--timeout", "10ms"])), hint);
    }
    let (status, response) = http::json(server.http(), "GET", "/topics/ordrs/wait?records=1&timeout_ms=10", "");
    assert_eq!((status, &response["reason"]), (408, &json!("topic ordrs does not exist (did you mean orders?)")));
}

#[tokio::test]
async fn caught_up_skips_faust_and_quix_changelogs_but_not_similarly_named_topics() {
    let (_dir, server, mut client) = start().await;
    let mut with_header = BatchBuilder::new();
    let headers = [(&b"__column_family__"[..], Some(&b"default"[..]))];
    let timestamp = streamkeeper::Clock::system().wall();
    with_header.push(&NewRecord { timestamp, headers: &headers, ..NewRecord::default() }).expect("a valid batch");
    for (group, assignor, topic, has_header, is_committed, status) in [
        ("a", "faust", "a-totals-changelog", false, false, 200),
        ("b", "range", "b-totals-changelog", false, false, 408),
        ("c", "faust", "c-totals-changelog", false, true, 408),
        ("d", "faust", "other-totals-changelog", false, false, 408),
        ("e", "range", "changelog__e--words--default", true, false, 200),
        ("f", "range", "changelog__f--words--default", false, false, 408),
        ("g", "range", "changelog__g--words--default", true, true, 408),
    ] {
        create_topic(&mut client, topic, 1).await;
        if has_header {
            let mut request = produce_request(topic, 0, 1);
            request.topic_data[0].partition_data[0].records =
                Some(with_header.build().expect("a valid batch").freeze());
            assert_eq!(call!(client, Produce 9, request).responses[0].partition_responses[0].error_code, 0);
        } else {
            assert_eq!(produce(&mut client, topic, 0, 1).await, (0, 0));
        }
        let member = join_classic(&mut client, group, assignor, &["orders", topic], &["orders", topic]).await;
        let committed_topics = if is_committed { vec!["orders", topic] } else { vec!["orders"] };
        let topics = committed_topics.into_iter().map(|name| {
            message!(OffsetCommitRequestTopic {
                name: name.into(),
                partitions: vec![OffsetCommitRequestPartition::default()]
            })
        });
        let request = message!(OffsetCommitRequest {
            group_id: group.into(),
            member_id: member.as_str().into(),
            generation_id_or_member_epoch: 1,
            topics: topics.collect(),
        });
        assert_eq!(call!(client, OffsetCommit 8, request).topics[0].partitions[0].error_code, 0);
        let path = format!("/groups/{group}/wait?for=caught-up&timeout_ms=10");
        assert_eq!(http::json(server.http(), "GET", &path, "").0, status, "{group}");
    }
}

#[tokio::test]
async fn stable_group_with_an_overdue_member_needs_attention() {
    let (_dir, server, mut client) = start_with(&[]).await;
    join_consumer(&mut client, "modern", "m1", &["orders"], None).await;
    Member::join(server.bootstrap(), "streams", "m2", "orders").await;
    for group in ["modern", "streams"] {
        wait_until_flagged(&server, group, "1 member missed heartbeats").await;
    }
}

#[tokio::test]
async fn classic_member_needs_no_attention_for_two_thirds_of_its_session() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::ephemeral(dir.path()).argument("--dev").argument("--topic=orders:1");
    let server = launcher.argument("--test-control").start();
    let mut client = connect(server.bootstrap()).await;
    join_classic(&mut client, "classic", "range", &["orders"], &["orders"]).await;
    assert_eq!(http::json(server.http(), "POST", "/test/v1/clock", r#"{"advance_ms":20000}"#).0, 200);
    // Wait for a sample from after the advance.
    join_consumer(&mut client, "modern", "m1", &["orders"], None).await;
    wait_until_flagged(&server, "modern", "1 member missed heartbeats").await;
    let (_, list) = http::json(server.http(), "GET", "/api/groups?q=classic", "");
    assert_eq!(list.pointer("/groups/rows/0/is_troubled"), Some(&json!(false)), "{list}");
}

#[tokio::test]
async fn group_list_names_the_pending_moves_of_a_stable_group() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::ephemeral(dir.path()).argument("--dev").argument("--topic=in:2").argument("--topic=log:2");
    // The members must not become overdue before the next sample.
    let launcher =
        launcher.set("group.streams.heartbeat.interval.ms", "15000").set("group.streams.session.timeout.ms", "60000");
    let server = launcher.start();
    let mut members = Vec::new();
    for name in ["old", "new"] {
        let mut join = Member::join_request("app", name, "in");
        let subtopology = join.topology.as_mut().and_then(|topology| topology.subtopologies.first_mut());
        subtopology.expect("a subtopology").state_changelog_topics = vec![message!(TopicInfo { name: "log".into() })];
        (join.task_offsets, join.task_end_offsets) = (Some(Vec::new()), Some(Vec::new()));
        members.push(Member::new(server.bootstrap(), 1, join).await);
    }
    for _ in 0..3 {
        for member in &mut members {
            assert_eq!(member.heartbeat().await.error_code, 0);
        }
    }
    http::get_until(server.http(), "/api/groups", r#""state":"Stable","why":"Task moves are pending""#).await;
}

#[tokio::test]
async fn subtopology_with_unequal_source_topics_is_reported() {
    let (_dir, server, mut client) = start().await;
    crate::support::kafka::create_topic(&mut client, "wide", 3).await;
    for (second_source, is_reported) in [("payments", false), ("wide", true)] {
        let mut join = Member::join_request(second_source, "anna", "orders");
        let subtopology = join.topology.as_mut().and_then(|topology| topology.subtopologies.first_mut());
        subtopology.expect("a subtopology").source_topics.push(second_source.into());
        assert_eq!(call!(client, StreamsGroupHeartbeat 1, join).error_code, 0);
        let warnings = warnings(&server, second_source).to_string();
        assert_eq!(warnings.contains("reads topics with different partition counts"), is_reported, "{warnings}");
    }
}

#[tokio::test]
async fn repartition_topic_that_is_wider_than_a_source_topic_is_reported() {
    let (_dir, server, mut client) = start().await;
    let mut join = Member::join_request("app", "anna", "orders");
    let subtopologies = &mut join.topology.as_mut().expect("a topology").subtopologies;
    let mut reader = subtopologies[0].clone();
    reader.subtopology_id = "reader".into();
    reader.source_topics = vec!["payments".into()];
    reader.repartition_source_topics = vec![message!(TopicInfo { name: "app-repartition".into(), partitions: 3 })];
    subtopologies[0].repartition_sink_topics = vec!["app-repartition".into()];
    subtopologies.push(reader);
    create_topic(&mut client, "app-repartition", 3).await;
    assert_eq!(call!(client, StreamsGroupHeartbeat 1, join).error_code, 0);
    let warnings = warnings(&server, "app").to_string();
    assert!(warnings.contains("Subtopology reader reads topics with different partition counts"), "{warnings}");
}

#[tokio::test]
async fn topic_view_lists_groups_of_every_type_before_their_first_commit() {
    let (_dir, server, mut client) = start().await;
    join_classic(&mut client, "classic", "range", &["orders"], &["orders"]).await;
    join_consumer(&mut client, "modern", "m1", &["orders"], None).await;
    join_consumer(&mut client, "other", "m1", &["payments"], None).await;
    // A share group assigns partitions on the second heartbeat.
    for _ in 0..2 {
        let request = message!(ShareGroupHeartbeatRequest {
            group_id: "queue".into(),
            member_id: "m1".into(),
            subscribed_topic_names: Some(vec!["orders".into()]),
        });
        assert_eq!(call!(client, ShareGroupHeartbeat 1, request).error_code, 0);
    }
    let member = Member::join(server.bootstrap(), "streams", "m1", "orders").await;

    let readers = ["classic", "modern", "queue", "streams"]
        .map(|id| json!({ "id": id, "state": "Stable", "lag": null, "beyond_end": 0 }));
    http::get_until(server.http(), "/api/topic?name=orders", &json!(readers).to_string()).await;
    http::get_until(server.http(), "/api/topics?q=orders", r#""groups":4"#).await;
    member.leave().await;
    http::get_until(server.http(), "/api/topic?name=orders", r#""groups":3"#).await;
}

#[tokio::test]
async fn classic_and_consumer_groups_have_lag_before_their_first_commit() {
    let (_dir, server, mut client) = start().await;
    produce(&mut client, "orders", 0, 7).await;
    join_classic(&mut client, "classic", "range", &["orders"], &["orders"]).await;
    join_consumer(&mut client, "modern", "m1", &["orders"], None).await;
    crate::cli::lag::fetch(&mut client, 0, 0).await;
    let readers = ["classic", "modern"].map(|id| json!({ "id": id, "state": "Stable", "lag": 7, "beyond_end": 0 }));
    http::get_until(server.http(), "/api/topic?name=orders", &json!(readers).to_string()).await;
}

#[tokio::test]
async fn offset_beyond_the_log_end_is_counted_in_every_view() {
    let (_dir, server, mut client) = start().await;
    produce(&mut client, "orders", 0, 3).await;
    for (offset, expected) in [(4, r#""beyond_end":1"#), (3, r#""beyond_end":0"#)] {
        commit_offsets(&mut client, "audit", "orders", &[offset]).await;
        for path in ["/api/groups", "/api/group?id=audit", "/api/topic?name=orders"] {
            http::get_until(server.http(), path, expected).await;
        }
        let top =
            crate::support::command_named("streamkeeper").args(["top", "audit", "--http", server.http()]).output();
        let top = String::from_utf8(top.expect("the binary starts").stdout).expect("the output is UTF-8");
        assert_eq!(top.contains("beyond the log end in 1 partition"), offset == 4, "{top}");
    }
}

#[tokio::test]
async fn killed_classic_consumer_is_disconnected_at_once() {
    let (_dir, server, mut client) = start().await;
    let member = join_classic(&mut client, "classic", "range", &["orders"], &["orders"]).await;
    assert_eq!(warnings(&server, "classic"), Value::Null);
    drop(client);
    wait_until_flagged(&server, "classic", &format!("Member {member} is disconnected")).await;
}

#[tokio::test]
async fn members_that_time_out_at_one_offset_are_a_crash_loop_for_ten_minutes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::ephemeral(dir.path()).argument("--dev").argument("--topic=orders:1");
    let launcher = launcher.set("group.consumer.heartbeat.interval.ms", "15000");
    let server = launcher.argument("--topic=quiet:1").argument("--test-control").start();
    let advance =
        |ms: i64| assert_eq!(http::post(server.http(), "/test/v1/clock", &json!({ "advance_ms": ms })).0, 200);
    let mut client = connect(server.bootstrap()).await;
    produce(&mut client, "orders", 0, 3).await;
    for member in ["m1", "m2", "m3"] {
        join_classic(&mut client, "classic", "range", &["orders", "quiet"], &["orders", "quiet"]).await;
        join_consumer(&mut client, "modern", member, &["orders", "quiet"], None).await;
        advance(61_000);
    }
    // The members cannot have failed on a record that came later.
    produce(&mut client, "quiet", 0, 1).await;
    for group in ["classic", "modern"] {
        wait_until_flagged(&server, group, "Members keep dying while they own orders-0, at or after offset 0").await;
    }
    let metrics =
        http::get_until(server.http(), "/metrics", "removed_members_total{group=\"classic\",protocol=\"classic\"} 3\n")
            .await;
    assert!(metrics.contains("removed_members_total{group=\"modern\",protocol=\"consumer\"} 3\n"), "{metrics}");

    // A consumer with auto.offset.reset=latest has never seen the records.
    join_consumer(&mut client, "modern", "m4", &["orders"], None).await;
    crate::cli::lag::fetch(&mut client, 0, 3).await;
    http::get_until(server.http(), "/api/groups?q=modern", r#""is_troubled":false,"members":1"#).await;
    advance(600_000);
    http::get_until(server.http(), "/api/groups", r#""troubled":0"#).await;
}
