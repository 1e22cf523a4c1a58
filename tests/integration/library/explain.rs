//! The HTTP route `/groups/{group}/explain`, queried as a group goes through its states.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::time::Duration;

use serde_json::{Value, json};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::OffsetCommitRequest;
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::types::ErrorCode;
use streamkeeper::{GroupGoal, Server};

use crate::support::http;
use crate::support::kafka::{Member, call, connect, create_topic};

async fn start() -> Server {
    let mut config = streamkeeper::Config::default();
    for (name, value) in [("initial.rebalance.delay.ms", "3000"), ("assignment.interval.ms", "1000")] {
        config.set(&format!("group.streams.{name}"), value).expect("a known setting").expect("a valid value");
    }
    let server = Server::builder().config(config).ephemeral().manual_clock().http("127.0.0.1:0");
    server.start().await.expect("the server starts")
}

fn get(server: &Server, group: &str) -> (u16, String) {
    let address = server.http_address().expect("an HTTP address").to_string();
    http::get(&address, &format!("/groups/{group}/explain")).expect("a response")
}

fn explain(server: &Server) -> Value {
    let (status, body) = get(server, "counting");
    assert_eq!(status, 200, "{body}");
    serde_json::from_str(&body).expect("valid JSON")
}

/// The group's state and the list of things it is waiting for.
fn state_and_waits(server: &Server) -> (String, Vec<String>) {
    let explanation = explain(server);
    let waits = explanation["waits"].as_array().expect("a list").iter();
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    (text(&explanation["state"]), waits.map(text).collect())
}

fn status(state: &str, waits: &[&str]) -> (String, Vec<String>) {
    (state.to_owned(), waits.iter().map(|wait| (*wait).to_owned()).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn explanation_lists_what_the_group_waits_for_in_each_state() {
    let server = start().await;
    let bootstrap = server.bootstrap();
    let mut first = Member::join(bootstrap, "counting", "first", "orders").await;
    let delay = "more members: the first assignment is due in 3 s (streams.initial.rebalance.delay.ms)";
    assert_eq!(state_and_waits(&server), status("NotReady", &["topics: Source topics orders are missing.", delay]));

    create_topic(&mut connect(bootstrap).await, "orders", 2).await;
    first.heartbeat().await;
    assert_eq!(state_and_waits(&server), status("Assigning", &[delay]));
    server.clock().advance(Duration::from_secs(3));
    first.heartbeat().await;
    assert_eq!(state_and_waits(&server), status("Stable", &[]));

    let mut second = Member::join(bootstrap, "counting", "second", "orders").await;
    let interval = "the assignment interval, which ends in 1 s (streams.assignment.interval.ms)";
    assert_eq!(state_and_waits(&server), status("Assigning", &[interval]));
    server.clock().advance(Duration::from_secs(1));
    second.heartbeat().await;
    let heartbeat = "first to send a heartbeat and receive its new tasks";
    let reassignment = "first to revoke task 0_1 for reassignment to second";
    assert_eq!(state_and_waits(&server), status("Reconciling", &[heartbeat, reassignment]));
    first.heartbeat().await;
    let revoke = "first to revoke task 0_1 (or be fenced in 60 s)";
    assert_eq!(state_and_waits(&server), status("Reconciling", &[revoke, reassignment]));
    first.heartbeat().await;
    second.heartbeat().await;
    assert_eq!(state_and_waits(&server), status("Stable", &[]));

    server.clock().advance(Duration::from_secs(44));
    second.heartbeat().await;
    let overdue = "a heartbeat from first: the last one was 44 s ago, and its session times out in 1 s";
    assert_eq!(state_and_waits(&server), status("Stable", &[overdue]));
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_does_not_count_as_a_heartbeat() {
    let server = start().await;
    create_topic(&mut connect(server.bootstrap()).await, "orders", 2).await;
    let mut first = Member::join(server.bootstrap(), "counting", "first", "orders").await;
    server.clock().advance(Duration::from_secs(3));
    first.heartbeat().await;
    server.clock().advance(Duration::from_secs(5));
    let server = server.crash_and_restart().await.expect("the server restarts");
    server.clock().advance(Duration::from_secs(20));
    let overdue = "a heartbeat from first: the last one was at least 20 s ago, and its session times out in 25 s";
    assert_eq!(state_and_waits(&server), status("Stable", &[overdue]));
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn lag_is_not_blamed_on_empty_partitions_before_the_first_assignment() {
    let server = start().await;
    create_topic(&mut connect(server.bootstrap()).await, "orders", 2).await;
    let mut first = Member::join(server.bootstrap(), "counting", "first", "orders").await;
    let waited = server.wait_for_group("counting", GroupGoal::CaughtUp, Duration::ZERO).await;
    let reason = waited.expect_err("a timeout").to_string();
    assert!(reason.starts_with("counting has no committed offsets. counting is Assigning."), "{reason}");

    server.clock().advance(Duration::from_secs(3));
    first.heartbeat().await;
    let waited = server.wait_for_group("counting", GroupGoal::CaughtUp, Duration::ZERO).await;
    let reason = waited.expect_err("a timeout").to_string();
    assert!(reason.contains("Its partitions have no records"), "{reason}");
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn explanation_lists_task_owners_and_decisions_with_reasons() {
    let server = start().await;
    let bootstrap = server.bootstrap();
    create_topic(&mut connect(bootstrap).await, "orders", 2).await;
    let mut stays = Member::join(bootstrap, "counting", "stays", "orders").await;
    Member::join(bootstrap, "counting", "leaves", "orders").await.leave().await;
    let _sleeps = Member::join(bootstrap, "counting", "sleeps", "orders").await;
    server.clock().advance(Duration::from_secs(40));
    stays.heartbeat().await;
    server.clock().advance(Duration::from_secs(5));
    stays.heartbeat().await;
    stays.heartbeat().await;

    let explanation = explain(&server);
    let task = |partition: i32, epoch: i32| json!({"subtopology": "0", "partitions": [partition], "role": "active", "member": "stays", "since_epoch": epoch});
    assert_eq!(explanation["tasks"], json!([task(1, 5), task(0, 6)]), "one task kept, one gained");
    let decisions = explanation["decisions"].as_array().expect("a list").iter();
    let decisions: Vec<&str> = decisions.map(|decision| decision["text"].as_str().expect("a string")).collect();
    let expected = [
        "a new assignment was due; tasks were assigned",
        "sleeps was fenced because its session timed out",
        "the initial rebalance delay ended; tasks were assigned",
        "sleeps joined",
        "leaves left",
        "leaves joined",
        "stays joined",
    ];
    assert_eq!(decisions, expected);
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn members_with_a_stale_or_different_topology_are_reported() {
    let server = start().await;
    let new_member = |member: &str, topic: &str, topology_epoch: i32| {
        let mut join = Member::join_request("counting", member, topic);
        join.topology.iter_mut().for_each(|topology| topology.epoch = topology_epoch);
        Member::new(server.bootstrap(), 1, join)
    };
    create_topic(&mut connect(server.bootstrap()).await, "orders", 2).await;
    assert_eq!(new_member("new", "orders", 1).await.heartbeat().await.error_code, 0);
    assert_eq!(new_member("old", "orders", 0).await.heartbeat().await.error_code, 0);
    assert_eq!(new_member("odd", "payments", 1).await.heartbeat().await.error_code, ErrorCode::InvalidRequest.code());
    let stale = "old to be restarted: its topology epoch is 0, but the group's is 1";
    assert!(state_and_waits(&server).1.contains(&stale.to_owned()), "{:?}", state_and_waits(&server));
    let rejected = "odd was rejected 0 ms ago: INVALID_REQUEST: Topology updates are not supported yet.";
    assert_eq!(explain(&server)["refused_join"], rejected);
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn mistyped_group_gets_a_suggestion_and_an_offsets_only_group_a_summary() {
    let server = start().await;
    let mut client = connect(server.bootstrap()).await;
    assert_eq!(get(&server, "counting"), (404, "group counting does not exist\n".to_owned()));
    create_topic(&mut client, "orders", 1).await;
    let partition = message!(OffsetCommitRequestPartition { committed_offset: 5, committed_metadata: Some("".into()) });
    let topic = message!(OffsetCommitRequestTopic { name: "orders".into(), partitions: vec![partition] });
    let commit = message!(OffsetCommitRequest {
        group_id: "day & night".into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic]
    });
    assert_eq!(call!(client, OffsetCommit 9, commit).topics[0].partitions[0].error_code, 0);
    let (status, body) = get(&server, "day%20and%20night");
    assert_eq!((status, &*body), (404, "group day and night does not exist (did you mean day & night?)\n"));
    let (status, body) = get(&server, "day%20%26%20night");
    assert!(status == 200 && body.contains("It has no members, only 1 committed offset."), "{body}");
    server.stop().await.expect("a clean shutdown");
}
