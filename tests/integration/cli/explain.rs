//! `streamkeeper explain`, which describes a group's state and the reasons for it.

use std::collections::BTreeMap;
use std::process::Command;

use expect_test::expect;
use regex::Regex;
use streamkeeper::client::Client;
use streamkeeper::protocol::consumer::assignment_for;
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use streamkeeper::protocol::messages::{HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, SyncGroupRequest};
use streamkeeper::protocol::{Response, message};
use streamkeeper::types::ErrorCode;

use crate::support::kafka::{Member, call, connect, create_topic};
use crate::support::{Launcher, expect_failure};

fn explain(group: &str, http: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(["explain", group, "--http", http]);
    command
}

#[tokio::test]
async fn explain_describes_a_group_and_suggests_a_name_for_a_typo() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(dir.path()).argument("--dev").start();
    create_topic(&mut connect(server.bootstrap()).await, "orders", 2).await;
    let _member = Member::join(server.bootstrap(), "word-count", "m1", "orders").await;

    let output = explain("word-count", server.http()).output().expect("the binary starts");
    let text = String::from_utf8(output.stdout).expect("UTF-8 output");
    assert!(output.status.success() && text.starts_with("word-count (streams) is Stable."), "{text}");
    assert!(text.contains("\nTasks:\n  0_0 0_1: active on m1 since epoch 2\n"), "{text}");
    assert!(text.contains("epoch 2: the initial rebalance delay ended; tasks were assigned\n"), "{text}");
    assert!(text.contains("epoch 2: m1 joined\n"), "{text}");

    let error = expect_failure(&mut explain("word-cuont", server.http()));
    assert_eq!(error, "group word-cuont does not exist (did you mean word-count?)");
    let http = server.http().to_owned();
    server.kill();
    let error = expect_failure(&mut explain("word-count", &http));
    assert!(error.starts_with(&format!("request to {http} failed: ")), "{error}");
}

/// A `JoinGroup` request that subscribes to `orders`. Before version 4, a new member is admitted without the
/// `MEMBER_ID_REQUIRED` round trip.
fn join_request(member_id: &str, assignor: &str) -> JoinGroupRequest {
    let subscription = b"\x00\x00\x00\x00\x00\x01\x00\x06orders\xff\xff\xff\xff";
    let protocol = message!(JoinGroupRequestProtocol { name: assignor.into(), metadata: subscription[..].into() });
    message!(JoinGroupRequest {
        group_id: "billing".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 60_000,
        member_id: member_id.into(),
        protocol_type: "consumer".into(),
        protocols: vec![protocol],
    })
}

async fn receive_join(client: &mut Client) -> JoinGroupResponse {
    let Response::JoinGroup(join_response) = client.receive().await.expect("a response") else {
        panic!("expected JoinGroup")
    };
    assert_eq!(join_response.error_code, 0);
    *join_response
}

/// Sends `SyncGroup`. The leader passes the assignment as pairs of member id and partition.
async fn sync(client: &mut Client, join_response: &JoinGroupResponse, assignments: &[(&str, i32)]) {
    let assignment = |(member, partition): &(&str, i32)| {
        let partitions = BTreeMap::from([("orders", vec![*partition])]);
        message!(SyncGroupRequestAssignment {
            member_id: (*member).into(),
            assignment: assignment_for(&[], &partitions).into(),
        })
    };
    let request = message!(SyncGroupRequest {
        group_id: "billing".into(),
        generation_id: join_response.generation_id,
        member_id: join_response.member_id.clone(),
        assignments: assignments.iter().map(assignment).collect(),
    });
    assert_eq!(call!(client, SyncGroup 3, request).error_code, 0);
}

async fn connect_as(bootstrap: &str, client_id: &str) -> Client {
    let mut client = connect(bootstrap).await;
    client.set_client_id(Some(client_id));
    client
}

/// The output of `explain billing`, without random ids and durations.
fn explanation(http: &str) -> String {
    let output = explain("billing", http).output().expect("the binary starts");
    let text = String::from_utf8(output.stdout).expect("UTF-8 output");
    let text = Regex::new("-[0-9a-f-]{36}").expect("a valid regex").replace_all(&text, "");
    Regex::new(r"\d+ m?s\b").expect("a valid regex").replace_all(&text, "some time").into_owned()
}

#[tokio::test]
async fn classic_group_shows_its_assignment_and_the_members_it_waits_for() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(dir.path()).argument("--dev").argument("--topic=orders:2").start();
    let mut anna = connect_as(server.bootstrap(), "anna").await;
    let mut bert = connect_as(server.bootstrap(), "bert").await;
    let mut cleo = connect_as(server.bootstrap(), "cleo").await;
    anna.submit(join_request("", "range"), 3).await.expect("the request is sent");
    let anna_join = receive_join(&mut anna).await;
    sync(&mut anna, &anna_join, &[(&anna_join.member_id, 0)]).await;
    expect![[r"
        billing (classic) is Stable. Its only member has its assignment for generation 1.

        Members:
          anna at generation 1, client anna on 127.0.0.1

        Partitions:
          orders-0: anna

        Recent decisions:
          some time ago, generation 1: partitions were assigned
          some time ago, generation 0: anna joined
    "]]
    .assert_eq(&explanation(server.http()));

    bert.submit(join_request("", "range"), 3).await.expect("the request is sent");
    let heartbeat = message!(HeartbeatRequest {
        group_id: "billing".into(),
        generation_id: anna_join.generation_id,
        member_id: anna_join.member_id.clone(),
    });
    // The heartbeat reports a rebalance once bert's join has arrived.
    while call!(anna, Heartbeat 3, heartbeat.clone()).error_code == 0 {}
    let cleo_join = call!(cleo, JoinGroup 3, join_request("", "sticky"));
    assert_eq!(cleo_join.error_code, ErrorCode::InconsistentGroupProtocol.code());
    expect![[r"
        billing (classic) is PreparingRebalance. A rebalance is in progress, and 1 of 2 members have joined.

        Waiting for:
          anna to rejoin: the rebalance continues without it in at most some time (rebalance timeout)

        Members:
          anna at generation 1, client anna on 127.0.0.1
          bert at generation 1, client bert on 127.0.0.1

        Partitions:
          orders-0: anna

        Last rejected join:
          cleo was rejected some time ago: INCONSISTENT_GROUP_PROTOCOL: the client supports protocols [sticky], but the group requires one of [range]

        Recent decisions:
          some time ago, generation 1: bert joined
          some time ago, generation 1: partitions were assigned
          some time ago, generation 0: anna joined
    "]]
    .assert_eq(&explanation(server.http()));

    anna.submit(join_request(&anna_join.member_id, "range"), 3).await.expect("the request is sent");
    let anna_join = receive_join(&mut anna).await;
    let bert_join = receive_join(&mut bert).await;
    sync(&mut anna, &anna_join, &[(&anna_join.member_id, 0), (&bert_join.member_id, 1)]).await;
    let timed_out = expect_failure(explain("billing", server.http()).args(["--wait", "stable", "--timeout", "50ms"]));
    assert!(timed_out.contains(" Waiting for bert"), "bert has not synced yet: {timed_out}");
    sync(&mut bert, &bert_join, &[]).await;
    expect![[r"
        billing (classic) is Stable. All 2 members have their assignment for generation 2, computed by anna.

        Members:
          anna at generation 2, client anna on 127.0.0.1
          bert at generation 2, client bert on 127.0.0.1

        Partitions:
          orders-0: anna
          orders-1: bert

        Last rejected join:
          cleo was rejected some time ago: INCONSISTENT_GROUP_PROTOCOL: the client supports protocols [sticky], but the group requires one of [range]

        Recent decisions:
          some time ago, generation 2: partitions were assigned
          some time ago, generation 1: bert joined
          some time ago, generation 1: partitions were assigned
          some time ago, generation 0: anna joined
    "]]
    .assert_eq(&explanation(server.http()));
}
