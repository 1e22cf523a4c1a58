//! The HTTP API of `serve --test-control` (reset, clock, restart, fault injection) and its effects on clients.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use streamkeeper::Clock;
use streamkeeper::client::Client;
use streamkeeper::client::admin::{
    Admin, AdminOptions, CommittedOffset, GroupState, Isolation, ListGroupsOptions, OffsetSpec, TopicPartition, all,
};
use streamkeeper::protocol::messages::{ApiVersionsRequest, MetadataRequest};
use streamkeeper::types::ErrorCode;

use crate::support::kafka::{Member, connect, create_topic, produce, produce_request};
use crate::support::{Launcher, Process, expect_failure, http};

const NOT_LEADER_OR_FOLLOWER: i16 = ErrorCode::NotLeaderOrFollower.code();
const UNKNOWN_MEMBER_ID: i16 = ErrorCode::UnknownMemberId.code();

fn start(dir: &Path) -> Process {
    Launcher::ephemeral(dir)
        .argument("--dev")
        .argument("--test-control")
        .argument("--topic")
        .argument("given:2")
        .start()
}

/// Posts to a test control route and asserts success.
fn control(server: &Process, path: &str, body: &Value) -> Value {
    let (status, response) = http::post(server.http(), &format!("/test/v1/{path}"), body);
    assert_eq!(status, 200, "{path}: {response}");
    response
}

async fn admin(server: &Process) -> Admin {
    Admin::connect(&[server.bootstrap()], AdminOptions::default()).await.expect("the client connects")
}

/// The names of all topics, and the ids of all groups.
async fn topics_and_groups(admin: &mut Admin) -> (Vec<String>, Vec<String>) {
    let topics = admin.list_topics().await.expect("topics are listed").into_keys().collect();
    let groups = admin.list_groups(&ListGroupsOptions::default()).await.expect("groups are listed");
    (topics, groups.into_iter().map(|group| group.group_id).collect())
}

/// Whether a client's connection is closed.
async fn is_closed(client: &mut Client) -> bool {
    client.read_frame().await.is_err()
}

#[tokio::test]
async fn reset_empties_the_server_and_keeps_its_address() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    let bootstrap = server.bootstrap();
    for round in 0..3 {
        let mut client = connect(bootstrap).await;
        create_topic(&mut client, "orders", 3).await;
        let mut member = Member::join(bootstrap, "counting", "m1", "orders").await;
        let mut admin = admin(&server).await;
        let offsets = [(TopicPartition::new("orders", 0), CommittedOffset::new(7))].into();
        all(admin.alter_offsets("billing", &offsets).await.expect("a response")).expect("the commit succeeds");
        let names = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(
            topics_and_groups(&mut admin).await,
            (names(&["given", "orders"]), names(&["billing", "counting"])),
            "{round}"
        );

        assert_eq!(control(&server, "reset", &json!({})), json!({}));
        assert!(is_closed(&mut client).await);
        assert_eq!(topics_and_groups(&mut admin).await, (names(&["given"]), names(&[])), "{round}");
        member.reconnect(bootstrap).await;
        assert_eq!(member.heartbeat().await.error_code, UNKNOWN_MEMBER_ID, "this error makes a member rejoin");
    }
    assert_eq!(server.terminate(), Some(0));
    assert_eq!(std::fs::read_dir(dir.path()).expect("the directory is readable").count(), 0, "nothing is left behind");
}

#[tokio::test]
async fn advancing_the_clock_expires_sessions_and_records_before_it_returns() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    let (_, info) = http::json(server.http(), "GET", "/test/v1", "");
    assert_eq!((&info["version"], info["bootstrap"].as_str()), (&json!(1), Some(server.bootstrap())));
    let started_ms = info["time_ms"].as_i64().expect("a time");

    let mut client = connect(server.bootstrap()).await;
    assert_eq!(produce(&mut client, "given", 0, 5).await, (0, 0));
    let mut member = Member::join(server.bootstrap(), "counting", "m1", "given").await;
    let mut admin = admin(&server).await;
    for (advance_ms, state) in [(30_000, GroupState::Stable), (15_000, GroupState::Empty)] {
        control(&server, "clock", &json!({ "advance_ms": advance_ms }));
        let groups = admin.list_groups(&ListGroupsOptions::default()).await.expect("groups are listed");
        assert_eq!(groups[0].state, Some(state), "{advance_ms}");
    }
    assert_eq!(member.heartbeat().await.error_code, UNKNOWN_MEMBER_ID);

    let day_ms = 24 * 3_600_000;
    for (days, log_start_offset) in [(6, 0), (8, 5)] {
        let time_ms = control(&server, "clock", &json!({ "advance_ms": days * day_ms }))["time_ms"].as_i64();
        assert!(time_ms >= Some(started_ms + days * day_ms + 45_000), "{time_ms:?}");
        let specs = [(TopicPartition::new("given", 0), OffsetSpec::Earliest)].into();
        let earliest = all(admin.list_offsets(&specs, Isolation::ReadUncommitted).await.expect("a response"));
        let earliest = earliest.expect("there is a partition").into_values().next().and_then(|offset| offset.found());
        assert_eq!(earliest, Some(log_start_offset), "records are kept for seven days");
    }

    control(&server, "reset", &json!({}));
    let (_, info) = http::json(server.http(), "GET", "/test/v1", "");
    assert!(info["time_ms"].as_i64() < Some(started_ms + 45_000), "{info}");
}

/// A fixture requests this route to attach, which can happen while another test restarts the broker.
#[test]
fn info_waits_for_a_restart() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    std::thread::scope(|scope| {
        let restart = scope.spawn(|| control(&server, "restart", &json!({"crash": true, "down_ms": 300})));
        while !restart.is_finished() {
            let (status, info) = http::json(server.http(), "GET", "/test/v1", "");
            assert_eq!(status, 200, "{info}");
        }
    });
}

#[tokio::test]
async fn restart_keeps_acknowledged_records_and_the_port() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    let clock = Clock::system();
    let bootstrap = server.bootstrap().to_owned();
    let http_address = server.http().to_owned();
    for (round, body) in [json!({}), json!({"crash": true}), json!({"crash": true, "down_ms": 300})].iter().enumerate()
    {
        let mut client = connect(&bootstrap).await;
        let offset = i64::try_from(round).expect("a small number");
        assert_eq!(produce(&mut client, "given", 0, 1).await, (0, offset));

        let restart = tokio::task::spawn_blocking({
            let address = http_address.clone();
            let body = body.clone();
            move || http::post(&address, "/test/v1/restart", &body)
        });
        let mut rejected = 0;
        let started = clock.now();
        while !restart.is_finished() {
            // The port stays open. While the server is down, connections are closed instead of left waiting.
            let mut probe = connect(&bootstrap).await;
            rejected += i32::from(probe.call(&ApiVersionsRequest::default(), 0).await.is_err());
        }
        assert_eq!(restart.await.expect("the task completes"), (200, json!({})));
        assert!(is_closed(&mut client).await);
        if body["down_ms"].is_number() {
            assert!(rejected > 1 && clock.now() >= started.plus_ms(300), "{rejected}");
        }
        assert_eq!(produce(&mut connect(&bootstrap).await, "given", 1, 1).await, (0, offset));
    }
}

#[test]
fn test_control_is_opt_in_and_rejects_remote_or_invalid_requests() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("data");
    let error = expect_failure(&mut Launcher::on(&data).http("0.0.0.0:0").argument("--test-control").command());
    assert!(error.starts_with("test control would let anyone who can reach 0.0.0.0:"), "{error}");
    assert!(!data.exists(), "the data directory is not created");
    let mut without_http = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    without_http.args([
        "serve",
        "--ephemeral",
        "--listen",
        "127.0.0.1:0",
        "--override",
        "http.listen=",
        "--test-control",
    ]);
    assert_eq!(expect_failure(&mut without_http), "test control needs an HTTP address; set one on 127.0.0.1");

    let disabled = Launcher::ephemeral(dir.path()).start();
    let (status, response) = http::post(disabled.http(), "/test/v1/reset", &json!({}));
    assert_eq!(status, 404);
    assert_eq!(
        response,
        json!({"error": "test control is disabled; start the server with --test-control or test.control.enable=true"})
    );

    let server = start(dir.path());
    let localhost = ("Host", "localhost");
    for (headers, path, body, status, expected) in [
        (
            &[localhost, ("Origin", "http://localhost:3000")][..],
            "reset",
            "{}",
            403,
            "does not accept requests from web pages",
        ),
        (&[("Host", "rebound.example.com")], "reset", "{}", 403, "host 'rebound.example.com' is not allowed"),
        (&[localhost], "reset", r#"{"all":true}"#, 400, "unknown field `all`"),
        (&[localhost], "clock", "", 400, "missing field `advance_ms`"),
        (&[localhost], "clock", r#"{"advance_ms":-1}"#, 400, "invalid value: integer `-1`"),
        (
            &[localhost],
            "clock",
            r#"{"advance_ms":9000000000000000}"#,
            400,
            "invalid advance_ms 9000000000000000: must be at most 3153600000000",
        ),
        (&[localhost], "restart", r#"{"down_ms":600001}"#, 400, "invalid down_ms 600001: must be at most 600000"),
        (&[localhost], "restart", &" ".repeat(70_000), 400, "cannot read the request body: length limit exceeded"),
        (&[localhost], "rset", "{}", 404, "unknown route POST /test/v1/rset"),
    ] {
        let (actual, response) =
            http::send(server.http(), "POST", &format!("/test/v1/{path}"), headers, body).expect("a response");
        let json: Value =
            if status == 403 { json!({"error": response}) } else { serde_json::from_str(&response).expect("JSON") };
        let error = json["error"].as_str().unwrap_or_default();
        assert!(actual == status && error.contains(expected), "{path} {body:.40}: {actual} {error}");
    }
}

#[tokio::test]
async fn injected_faults_affect_matching_requests() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = start(dir.path());
    let clock = Clock::system();
    let inject_fault = |body: Value| control(&server, "faults", &body)["id"].as_u64().expect("a fault id");
    let faults = || http::json(server.http(), "GET", "/test/v1/faults", "").1["faults"].clone();
    let mut client = connect(server.bootstrap()).await;
    let mut other = connect(server.bootstrap()).await;
    client.set_client_id(Some("billing"));

    inject_fault(json!({"api": "Produce", "times": 3, "error": "NOT_LEADER_OR_FOLLOWER", "client_id": "billing"}));
    assert_eq!(produce(&mut other, "given", 0, 1).await, (0, 0), "other clients are unaffected");
    assert_eq!(produce(&mut client, "given", 0, 1).await, (NOT_LEADER_OR_FOLLOWER, -1));
    let remaining =
        json!([{"id": 1, "api": "Produce", "left": 2, "client_id": "billing", "error": "NOT_LEADER_OR_FOLLOWER"}]);
    assert_eq!(faults(), remaining);
    for _ in 0..2 {
        assert_eq!(produce(&mut client, "given", 0, 1).await, (NOT_LEADER_OR_FOLLOWER, -1));
    }
    assert_eq!(produce(&mut client, "given", 0, 1).await, (0, 1), "the failed requests wrote nothing");
    assert_eq!(faults(), json!([]));

    inject_fault(json!({"api": "Produce", "lost_answer": true}));
    let request = produce_request("given", 0, 1);
    assert!(client.send(request.clone(), 9).await.is_err());
    let mut client = connect(server.bootstrap()).await;
    assert_eq!(produce(&mut client, "given", 0, 1).await, (0, 3), "the unacknowledged record was written");
    inject_fault(json!({"api": "produce", "disconnect": true}));
    assert!(client.send(request, 9).await.is_err());
    let mut client = connect(server.bootstrap()).await;
    assert_eq!(produce(&mut client, "given", 0, 1).await, (0, 4), "the dropped request wrote nothing");

    let delay_id = inject_fault(json!({"api": "Metadata", "times": 2, "delay_ms": 200}));
    let started = clock.now();
    client.call(&MetadataRequest::default(), 9).await.expect("a response");
    assert!(clock.now() >= started.plus_ms(200));
    let response = http::json(server.http(), "DELETE", &format!("/test/v1/faults/{delay_id}"), "");
    assert_eq!((response, faults()), ((200, json!({})), json!([])));
    inject_fault(json!({"api": "Fetch", "disconnect": true}));
    assert_eq!(http::json(server.http(), "DELETE", "/test/v1/faults", "").0, 200);
    assert_eq!(faults(), json!([]));

    client.set_client_id(Some("shipping"));
    assert_eq!(produce(&mut client, "given", 0, 1).await, (0, 5));
    assert_eq!(control(&server, "disconnect", &json!({"client_id": "shipping"})), json!({"connections": 1}));
    assert!(is_closed(&mut client).await);
    assert_eq!(produce(&mut other, "given", 0, 1).await, (0, 6), "other clients are unaffected");
    assert_eq!(control(&server, "disconnect", &json!({})), json!({"connections": 1}));
    assert!(is_closed(&mut other).await);

    for (body, expected) in [
        (json!({"api": "Prodce", "error": "X"}), "unknown API \"Prodce\" (did you mean Produce?)"),
        (json!({"api": "Commit", "error": "X"}), "unknown API \"Commit\" (did you mean OffsetCommit?)"),
        (json!({"api": "Produce", "error": "NOT_LEADER"}), "(did you mean NOT_LEADER_OR_FOLLOWER?)"),
        (json!({"api": "Produce", "error": "NONE"}), "unknown error \"NONE\""),
        (json!({"api": "Produce"}), "a fault needs one of"),
        (json!({"api": "Produce", "disconnect": true, "lost_answer": true}), "mutually exclusive"),
        (json!({"api": "Produce", "delay_ms": 1, "times": 0}), "times must be at least 1"),
    ] {
        let (status, response) = http::post(server.http(), "/test/v1/faults", &body);
        assert!(
            status == 400 && response["error"].as_str().is_some_and(|error| error.contains(expected)),
            "{response}"
        );
    }
    assert_eq!(http::json(server.http(), "DELETE", "/test/v1/faults/77", "").0, 404);
}
