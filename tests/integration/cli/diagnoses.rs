//! What `streamkeeper explain` says about crash loops, topology changes, shutdown loops and tags. The tests run the commands that it
//! prints in a shell.

use std::path::Path;
use std::process::Command;

use expect_test::expect;
use regex::Regex;
use streamkeeper::client::admin::{Admin, AdminOptions};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper::protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use streamkeeper::protocol::messages::streams_group_heartbeat_request::{KeyValue, Subtopology, TopicInfo, Topology};
use streamkeeper::protocol::messages::{
    DeleteTopicsRequest, MetadataRequest, OffsetFetchRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
};
use streamkeeper::types::ErrorCode;

use crate::support::kafka::{Member, call, commit_offsets, connect, create_topic, produce};
use crate::support::{Launcher, Process, gateway, http};

const BINARY: &str = env!("CARGO_BIN_EXE_streamkeeper");
const SHUTDOWN_APPLICATION: i8 = 4;

fn start(dir: &Path) -> Process {
    let launcher = Launcher::ephemeral(dir).argument("--dev").argument("--test-control");
    launcher.set("group.streams.initial.rebalance.delay.ms", "0").start()
}

fn explain(server: &Process, group: &str) -> String {
    let output = Command::new(BINARY).args(["explain", "--http", server.http(), "--", group]).output();
    let output = output.expect("the binary starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8 output")
}

/// The first section of the explanation, without addresses and ages.
fn first_section(server: &Process, group: &str) -> String {
    let text = explain(server, group).replace(server.bootstrap(), "BOOTSTRAP").replace(server.http(), "HTTP");
    let section = text.split("\n\n").nth(1).expect("a section");
    Regex::new(r"\d+ m?s ago").expect("a valid regex").replace_all(section, "AGO").into_owned()
}

/// Runs the commands in an explanation as they are printed, and returns their number.
fn run_commands(explanation: &str) -> usize {
    let directory = Path::new(BINARY).parent().expect("a directory");
    let commands: Vec<&str> =
        explanation.lines().filter(|line| line.trim_start().starts_with("streamkeeper ")).collect();
    for command in &commands {
        let output = Command::new("/bin/sh").args(["-c", command]).env("PATH", directory).output();
        let output = output.expect("the shell starts");
        assert!(output.status.success(), "{command}: {output:?}");
    }
    commands.len()
}

/// A topology with one subtopology for each pair of a source topic and a changelog.
fn join_request(group: &str, member: &str, subtopologies: &[(&str, &str)]) -> StreamsGroupHeartbeatRequest {
    let subtopology = |(id, (source, changelog)): (usize, &(&str, &str))| {
        message!(Subtopology {
            subtopology_id: id.to_string().into(),
            source_topics: vec![(*source).into()],
            state_changelog_topics: vec![message!(TopicInfo { name: (*changelog).into() })],
        })
    };
    let mut request = Member::join_request(group, member, "");
    let subtopologies = subtopologies.iter().enumerate().map(subtopology).collect();
    request.topology = Some(message!(Topology { subtopologies: subtopologies }));
    request
}

async fn send(server: &Process, request: &StreamsGroupHeartbeatRequest) -> StreamsGroupHeartbeatResponse {
    connect(server.bootstrap()).await.call(request, 1).await.expect("a response")
}

/// Joins and, if that succeeds, leaves again. Returns the join's error code.
async fn run_instance(server: &Process, request: StreamsGroupHeartbeatRequest) -> i16 {
    let mut member = Member::new(server.bootstrap(), 1, request).await;
    let error_code = member.heartbeat().await.error_code;
    if error_code == 0 {
        member.leave().await;
    }
    error_code
}

async fn create_topics(server: &Process, topics: &[(&str, i32)]) {
    let mut client = connect(server.bootstrap()).await;
    for (name, partitions) in topics {
        create_topic(&mut client, name, *partitions).await;
    }
}

async fn topic_names(server: &Process) -> Vec<String> {
    let mut admin = Admin::connect(&[server.bootstrap()], AdminOptions::default()).await.expect("the client connects");
    let names = admin.list_topics().await.expect("the topics").into_keys();
    names.filter(|name| name.starts_with("shop")).collect()
}

async fn committed_offset(server: &Process, group: &str) -> i64 {
    let topic = message!(OffsetFetchRequestTopic { name: "orders".into(), partition_indexes: vec![0] });
    let request = message!(OffsetFetchRequest { group_id: group.into(), topics: Some(vec![topic]) });
    let response = connect(server.bootstrap()).await.call(&request, 7).await.expect("a response");
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.next().expect("a partition").committed_offset
}

/// Runs the group's own topology after a rejected change.
async fn run_old_version_again(server: &Process, join: StreamsGroupHeartbeatRequest) {
    let mut member = Member::new(server.bootstrap(), 1, join).await;
    assert_eq!(member.heartbeat().await.error_code, 0);
    assert!(explain(server, "shop").contains("A member has joined since."));
    member.leave().await;
}

/// Asserts that only a gateway adds its caveat to a rejection, and returns the rest of the section.
fn section_without_caveat(server: &Process, cluster: &Process) -> String {
    let caveat = " A gateway does not see deployments that use the classic protocol. If the changed topology was the last \
        to run, with that protocol, the comparison is with an older version. In that case skip the steps that change \
        the topology, and use the override if there is one.";
    let section = first_section(server, "shop");
    assert_eq!(section.contains(caveat), !std::ptr::eq(server, cluster));
    section.replace(caveat, "")
}

/// Deploys a topology that renames one store and drops a repartition topic. `server` is `cluster` itself or a gateway in
/// front of it.
async fn deploy_as_explained(server: &Process, cluster: &Process) {
    let [keys, seen, visits] = ["shop-keys-repartition", "shop-seen-changelog", "shop-visits-changelog"];
    create_topics(cluster, &[("orders", 2), (keys, 2), (seen, 2)]).await;
    let mut old = join_request("shop", "old", &[("orders", seen)]);
    let subtopologies = &mut old.topology.as_mut().expect("a topology").subtopologies;
    subtopologies.first_mut().expect("a subtopology").repartition_sink_topics.push(keys.into());
    let inputs = vec![message!(TopicInfo { name: keys.into() })];
    subtopologies.push(message!(Subtopology { subtopology_id: "1".into(), repartition_source_topics: inputs }));
    assert_eq!(run_instance(server, old.clone()).await, 0);
    let mut client = connect(cluster.bootstrap()).await;
    for (topic, partition) in [("orders", 0), (keys, 0), (keys, 1), (seen, 1)] {
        assert_eq!(produce(&mut client, topic, partition, 10).await.0, 0);
    }
    commit_offsets(&mut client, "shop", "orders", &[7]).await;
    commit_offsets(&mut client, "shop", keys, &[4]).await;

    let request = join_request("shop", "new", &[("orders", visits)]);
    assert_eq!(run_instance(server, request.clone()).await, ErrorCode::InvalidRequest.code());
    let without_caveat = section_without_caveat(server, cluster);
    expect![[r"
        Topology change rejected:
          A member offered a changed topology AGO. Nothing was changed, because streams.topology.updates was reject.
          Differences:
            Subtopology 1 is removed.
            Repartition sink shop-keys-repartition is removed from subtopology 0.
            Repartition source shop-keys-repartition is removed from subtopology 1.
            Changelog shop-seen-changelog is removed from subtopology 0.
            Changelog shop-visits-changelog is added to subtopology 0.
          Effect on state, once accepted:
            Unsafe: Topic shop-seen-changelog is no longer a changelog, so its store's state is lost.
            Unsafe: Repartition topic shop-keys-repartition had a lag of 16, and the same operators may no longer read those records.
          What to do:
            1. Give every store and repartition topic the name that it has now, which Topology.describe of the old version shows. Use Materialized.as and Grouped.as, name new stores too, and keep topology.optimization as it is. Before suppress and most joins, keep the earlier operators instead. It is harmless to drop a store that is no longer needed, and to keep a generated name for the same store.
            2. Drain the repartition topics: pause the producers of the source topics, run the old version until it has caught up, and stop it. A lag of only transaction markers and aborted records can remain, and is harmless.
            3. Let the group accept a changed topology while it has no live members.
               streamkeeper configs set -b BOOTSTRAP group shop streams.topology.updates=when-empty
            4. Start the application with the changed topology.
            5. If it is rejected again, and every remaining unsafe effect is harmless or intended, set the override from that rejection and start it once more.
            6. If the change cannot be made safe, use a new application.id, which leaves this group's state as it is. The new application can rebuild its state only from the input that is still retained, and writes its output again."]].assert_eq(&without_caveat);
    assert_eq!(run_commands(&explain(server, "shop")), 1);
    assert_eq!(run_instance(server, request.clone()).await, ErrorCode::StreamsInvalidTopology.code());
    assert_eq!(run_commands(&explain(server, "shop")), 0);

    run_old_version_again(server, old).await;
    commit_offsets(&mut client, "shop", keys, &[10, 10]).await;
    assert_eq!(run_instance(server, request.clone()).await, ErrorCode::StreamsInvalidTopology.code());
    let explanation = explain(server, "shop");
    let setting = explanation.split(' ').find(|word| word.starts_with("streams.topology.override=")).expect("a code");
    run_commands(&format!("streamkeeper configs set -b {} group shop {setting}", server.bootstrap()));
    assert_eq!(run_instance(server, request).await, 0);
    assert_eq!(committed_offset(cluster, "shop").await, 7);
    expect![[r"
        Topology change accepted:
          A member offered a changed topology AGO. The group accepted it by override and kept its offsets. It may lose or mix data.
          Differences:
            Subtopology 1 is removed.
            Repartition sink shop-keys-repartition is removed from subtopology 0.
            Repartition source shop-keys-repartition is removed from subtopology 1.
            Changelog shop-seen-changelog is removed from subtopology 0.
            Changelog shop-visits-changelog is added to subtopology 0.
          Effect on state:
            Unsafe: Topic shop-seen-changelog is no longer a changelog, so its store's state is lost."]].assert_eq(&first_section(server, "shop"));
    assert_eq!(topic_names(cluster).await, [keys, seen, visits]);
}

#[tokio::test]
async fn printed_commands_deploy_a_changed_topology() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let log = dir.path().join("log");
    let server = Launcher::ephemeral(dir.path()).argument("--dev").log(&log).start();
    Box::pin(deploy_as_explained(&server, &server)).await;
    assert_eq!(server.terminate(), Some(0));
    let log = std::fs::read_to_string(log).expect("the log");
    for parts in [["WARN", "by override", "shop-seen-changelog"], ["INFO", "accepted", "Subtopology 1 is removed."]] {
        assert!(log.lines().any(|line| parts.iter().all(|part| line.contains(part))), "{log}");
    }
}

/// Starts a new group on a changelog that has records. `server` is `cluster` itself or a gateway in front of it.
async fn start_on_leftover_state(server: &Process, cluster: &Process) {
    let changelog = "shop-totals-changelog";
    create_topics(cluster, &[("orders", 1), (changelog, 1)]).await;
    let mut client = connect(cluster.bootstrap()).await;
    for topic in ["orders", changelog] {
        assert_eq!(produce(&mut client, topic, 0, 10).await.0, 0);
    }
    let request = join_request("shop", "first", &[("orders", changelog)]);
    let rejection = send(server, &request).await;
    assert_eq!(rejection.error_code, ErrorCode::StreamsInvalidTopology.code());
    assert!(rejection.error_message.is_some_and(|text| text.contains(changelog)));
    commit_offsets(&mut client, "shop", "orders", &[10]).await;
    assert_eq!(run_instance(server, request).await, 0);
}

#[tokio::test]
async fn leftover_state_needs_offsets() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    start_on_leftover_state(&server, &server).await;
}

#[tokio::test]
async fn leftover_state_needs_offsets_through_the_gateway() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = gateway::cluster(dir.path()).start();
    let gateway = gateway::active(&mut gateway::command("g", cluster.bootstrap(), 0));
    start_on_leftover_state(&gateway, &cluster).await;
}

#[tokio::test]
async fn producer_does_not_auto_create_a_deleted_changelog() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    let changelog = "shop-eu-totals-changelog";
    create_topics(&server, &[("orders", 3), (changelog, 3)]).await;
    let request = join_request("shop-eu", "first", &[("orders", changelog)]);
    assert_eq!(run_instance(&server, request.clone()).await, 0);
    let mut client = connect(server.bootstrap()).await;
    let deletion = message!(DeleteTopicsRequest { topic_names: vec![changelog.into()], timeout_ms: 30_000 });
    client.call(&deletion, 5).await.expect("a response");

    let topics = [changelog, "shop-eu-output"].map(|name| message!(MetadataRequestTopic { name: Some(name.into()) }));
    let lookup = message!(MetadataRequest { topics: Some(topics.into()), allow_auto_topic_creation: true });
    client.call(&lookup, 12).await.expect("a response");
    assert_eq!(topic_names(&server).await, ["shop-eu-output"]);

    assert_eq!(run_instance(&server, request).await, 0);
    let response = client.call(&lookup, 12).await.expect("a response");
    let recreated = response.topics.iter().find(|topic| topic.name.as_deref() == Some(changelog));
    assert_eq!(recreated.expect("the changelog").partitions.len(), 3);
}

#[tokio::test]
async fn gateway_does_not_deny_the_groups_of_its_cluster() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = gateway::cluster(dir.path()).start();
    let gateway = gateway::active(&mut gateway::command("g", cluster.bootstrap(), 0));
    for command in ["explain", "top", "explain --wait stable --timeout 100ms"] {
        let output =
            Command::new(BINARY).args(command.split(' ')).args(["g-gateway", "--http", gateway.http()]).output();
        let stderr = String::from_utf8(output.expect("the binary starts").stderr).expect("UTF-8 output");
        assert!(stderr.contains("this gateway has no streams group g-gateway"), "{command}: {stderr}");
    }

    create_topics(&cluster, &[("orders", 1)]).await;
    commit_offsets(&mut connect(cluster.bootstrap()).await, "stopped", "orders", &[0]).await;
    for (group, key, expected) in [
        ("g-gateway", "reason", "g-gateway still has 1 member in the upstream cluster"),
        ("stopped", "state", "Empty"),
        ("nobody", "state", "Dead"),
    ] {
        let (_, body) = http::json(gateway.http(), "GET", &format!("/groups/{group}/wait?for=empty&timeout_ms=0"), "");
        assert_eq!(body.get(key).and_then(serde_json::Value::as_str), Some(expected), "{body}");
    }
}

#[cfg(unix)]
#[test]
fn gateway_wait_times_out_while_its_cluster_hangs() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = gateway::cluster(dir.path()).start();
    let gateway = gateway::active(&mut gateway::command("g", cluster.bootstrap(), 0));
    cluster.signal("STOP");
    let began = tokio::time::Instant::now();
    let (_, body) = http::json(gateway.http(), "GET", "/groups/any/wait?for=empty&timeout_ms=100", "");
    let elapsed = began.elapsed();
    cluster.signal("CONT");
    assert!(body.to_string().contains("the upstream cluster did not respond in time"), "{body}");
    assert!(elapsed.as_secs() < 4, "{elapsed:?}");
}

#[tokio::test]
async fn printed_commands_deploy_a_changed_topology_through_the_gateway() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = gateway::cluster(dir.path()).start();
    let gateway = gateway::active(&mut gateway::command("g", cluster.bootstrap(), 0));
    Box::pin(deploy_as_explained(&gateway, &cluster)).await;
}

#[tokio::test]
async fn commands_work_for_any_printable_group_id() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    create_topics(&server, &[("orders", 1), ("shop-foreign", 1)]).await;
    for group in ["-x", r#"it's "$(echo a)" `b` \ *; é"#] {
        let old = Member::new(server.bootstrap(), 1, join_request(group, "old", &[("orders", "shop-foreign")]));
        let mut old = old.await;
        assert_eq!(old.heartbeat().await.error_code, 0);
        let request = Member::join_request(group, "new", "orders");
        assert_eq!(run_instance(&server, request.clone()).await, ErrorCode::InvalidRequest.code());
        let explanation = explain(&server, group);
        old.leave().await;
        assert_eq!(run_commands(&explanation), 2, "{explanation}");
        assert_eq!(run_instance(&server, request).await, 0);
    }
}

#[tokio::test]
async fn printed_command_ends_a_shutdown_loop() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    create_topics(&server, &[("orders", 1)]).await;
    // Starts a static member and stops it again. Returns whether it was told to shut down.
    let restart = async |member: &str, is_failing: bool| {
        let mut request = Member::join_request("shop", member, "orders");
        request.instance_id = Some("pod-0".into());
        let statuses = send(&server, &request).await.status.expect("a successful join");
        request.topology = None;
        request.member_epoch = -2;
        request.shutdown_application = is_failing;
        assert_eq!(send(&server, &request).await.error_code, 0);
        statuses.iter().any(|status| status.status_code == SHUTDOWN_APPLICATION)
    };
    assert!(!restart("first", true).await);
    assert!(first_section(&server, "shop").starts_with("Shutdown requested:"));
    assert!(restart("second", false).await && restart("third", false).await);
    expect![[r"
        Shutdown loop:
          Member first requested a shutdown of the application after a fatal error. The request lasts until the group is empty. 2 joins since then got SHUTDOWN_APPLICATION. A static or killed member stays in the group for 45 s after it stops, and each restart renews that time.
          What to do:
            1. Stop all instances, keep them from being restarted, and wait until the group is empty. Offsets that are older than offsets.retention.minutes can then expire.
               streamkeeper explain --wait empty --timeout 105s --http http://HTTP shop
            2. Fix the error, which is in that member's log, and start the application."]].assert_eq(&first_section(&server, "shop"));

    let explanation = explain(&server, "shop");
    // Stands in for the session timeout.
    let (status, body) = http::post(server.http(), "/test/v1/groups/shop/members/third/fence", &serde_json::json!({}));
    assert_eq!(status, 200, "{body}");
    assert_eq!(run_commands(&explanation), 1);
    assert!(!restart("fourth", false).await);
    assert!(!explain(&server, "shop").contains("Shutdown"));
}

#[tokio::test]
async fn replicas_in_one_zone_and_missing_tags_get_warnings() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::ephemeral(dir.path())
        .argument("--dev")
        .set("group.streams.initial.rebalance.delay.ms", "0")
        .set("group.streams.num.standby.replicas", "1")
        .set("group.streams.rack.aware.assignment.tags", "zone,host,row");
    let server = launcher.start();
    create_topics(&server, &[("orders", 2), ("shop-totals-changelog", 2)]).await;
    let mut client = connect(server.bootstrap()).await;
    for member in ["first", "second"] {
        let mut request = join_request("shop", member, &[("orders", "shop-totals-changelog")]);
        let tag = |key: &str, value: &str| message!(KeyValue { key: key.into(), value: value.into() });
        request.client_tags = Some(vec![tag("zone", "east"), tag("host", member)]);
        assert_eq!(call!(client, StreamsGroupHeartbeat 1, request).error_code, 0);
    }
    expect![[r"
        Warnings:
          Replicas share a value of the tag zone in tasks 0_0 (east), 0_1 (east). The members have 1 distinct value of that tag.
          Members first, second lack the tag row, by which standby tasks are spread. Set client.tag.row in the application."]].assert_eq(&first_section(&server, "shop"));
}

#[tokio::test]
async fn steps_after_adding_partitions_allow_the_topology_change() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    create_topics(&server, &[("orders", 1), ("shop-s-changelog", 1)]).await;
    assert_eq!(run_instance(&server, join_request("shop", "m", &[("orders", "shop-s-changelog")])).await, 0);
    run_commands(&format!("streamkeeper topics alter orders --partitions 2 --force -b {}", server.bootstrap()));
    let explanation = explain(&server, "shop");
    assert!(explanation.contains("streams.topology.updates=when-empty"), "{explanation}");
    assert_eq!(run_commands(&explanation), 1);
    assert_eq!(run_commands(&explain(&server, "shop")), 0);
}

#[tokio::test]
async fn lag_is_attributed_to_a_static_member_that_has_left() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    create_topics(&server, &[("orders", 1)]).await;
    assert_eq!(produce(&mut connect(server.bootstrap()).await, "orders", 0, 1).await.0, 0);
    let mut request = Member::join_request("shop", "m", "orders");
    request.instance_id = Some("pod-0".into());
    assert_eq!(send(&server, &request).await.error_code, 0);
    request.topology = None;
    request.member_epoch = -2;
    assert_eq!(send(&server, &request).await.error_code, 0);
    let explanation = explain(&server, "shop");
    assert!(explanation.contains("0_0: active on m\n"), "the leave has reset the epoch: {explanation}");
    let wait = ["explain", "shop", "--http", server.http(), "--wait", "caught-up", "--timeout", "10ms"];
    let output = Command::new(BINARY).args(wait).output().expect("the binary starts");
    let reason = String::from_utf8_lossy(&output.stderr);
    assert!(reason.contains("The consumer is a static member that has left."), "{reason}");
}

#[tokio::test]
async fn crash_loop_names_its_partition_and_ends_when_the_offset_moves() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    create_topics(&server, &[("orders", 3)]).await;
    let mut client = connect(server.bootstrap()).await;
    for partition in [1, 2] {
        produce(&mut client, "orders", partition, 9).await;
    }
    commit_offsets(&mut client, "shop", "orders", &[0, 9, 4]).await;
    for member in ["m1", "m2", "m3"] {
        assert!(!explain(&server, "shop").contains("dying"), "before {member}");
        Member::join(server.bootstrap(), "shop", member, "orders").await.leave().await;
    }
    let section = first_section(&server, "shop");
    expect![[r"
        Crash loop:
          3 owners of orders-2 have died or left within SPAN, the last one AGO. None of them committed past offset 4, so they may fail on a record at or after it.
          What to do:
            1. Read the error in the application's log.
            2. Look for its record in orders-2.
               streamkeeper consume --partition 2 --from 4 -n 10 --json -b BOOTSTRAP orders
            3. Fix the application, or skip that record.
               streamkeeper groups skip --topic=orders:2 --offset OFFSET -b BOOTSTRAP shop"]]
    .assert_eq(&Regex::new(r"within \d+ m?s").expect("a valid regex").replace(&section, "within SPAN"));
    let row = r#""why":"Members keep dying while they own orders-2, at or after offset 4","is_troubled":true"#;
    http::get_until(server.http(), "/api/groups", row).await;
    http::get_until(server.http(), "/metrics", "crash_loop_departures{group=\"shop\",protocol=\"streams\"} 3\n").await;

    assert_eq!(run_commands(&section.replace("BOOTSTRAP", server.bootstrap()).replace("OFFSET", "4")), 2);
    let skipped = explain(&server, "shop");
    assert!(skipped.contains("Skipped: offset 4 of orders-2, by ANONYMOUS@127.0.0.1") && !skipped.contains("dying"));
    commit_offsets(&mut client, "shop", "orders", &[0, 9, 5]).await;
    assert!(!explain(&server, "shop").contains("dying"));
    let metrics =
        http::get_until(server.http(), "/metrics", "current_offset_sum{consumergroup=\"shop\",topic=\"orders\"} 14\n")
            .await;
    assert!(!metrics.contains("crash_loop_departures{"), "{metrics}");
}

#[tokio::test]
async fn shutdown_of_one_member_after_another_is_no_crash_loop() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    create_topics(&server, &[("orders", 1)]).await;
    produce(&mut connect(server.bootstrap()).await, "orders", 0, 9).await;
    let mut members = std::collections::BTreeMap::new();
    for id in ["m1", "m2", "m3", "m4"] {
        members.insert(id, Member::join(server.bootstrap(), "shop", id, "orders").await);
    }
    while !members.is_empty() {
        for _ in 0..3 {
            for member in members.values_mut() {
                assert_eq!(member.heartbeat().await.error_code, 0);
            }
        }
        let (_, explanation) = http::json(server.http(), "GET", "/groups/shop/explain", "");
        let owner = explanation.pointer("/tasks/0/member").and_then(|id| members.remove(id.as_str()?));
        owner.expect("the task has an owner").leave().await;
    }
    assert!(!explain(&server, "shop").contains("dying"));
}
