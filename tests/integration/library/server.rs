//! The embedded `Server`.

use std::net::{SocketAddr, TcpStream};
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use streamkeeper::client::Client;
use streamkeeper::protocol::messages::{DescribedStreamsGroup, ListGroupsRequest, StreamsGroupDescribeRequest};
use streamkeeper::protocol::{ApiKey, message};
use streamkeeper::types::ErrorCode;
use streamkeeper::{Config, Fault, GroupGoal, NewTopic, Server, WaitError};
use tokio::net::TcpSocket;

use crate::support::http;
use crate::support::kafka::{Member, call, connect, create_topic, produce};

const UNKNOWN_MEMBER_ID: i16 = ErrorCode::UnknownMemberId.code();

async fn describe(server: &Server, group: &str) -> DescribedStreamsGroup {
    let mut client = connect(server.bootstrap()).await;
    let request = message!(StreamsGroupDescribeRequest { group_ids: vec![group.into()] });
    call!(client, StreamsGroupDescribe 1, request).groups.remove(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn member_is_fenced_after_45_seconds_of_manual_clock_time() {
    let server = Server::builder().ephemeral().manual_clock().start().await.expect("the server starts");
    create_topic(&mut connect(server.bootstrap()).await, "orders", 2).await;
    let mut idle = Member::join(server.bootstrap(), "counting", "idle", "orders").await;
    let mut active = Member::join(server.bootstrap(), "counting", "active", "orders").await;

    server.clock().advance(Duration::from_secs(44));
    assert_eq!(active.heartbeat().await.error_code, 0);
    assert_eq!(describe(&server, "counting").await.members.len(), 2);

    server.clock().advance(Duration::from_secs(1));
    let members = describe(&server, "counting").await.members;
    assert_eq!(members.iter().map(|member| &*member.member_id).collect::<Vec<_>>(), ["active"]);
    assert_eq!(idle.heartbeat().await.error_code, UNKNOWN_MEMBER_ID);
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_loses_no_acknowledged_state() {
    let server = Server::builder().ephemeral().start().await.expect("the server starts");
    let bootstrap = server.bootstrap().to_owned();
    create_topic(&mut connect(&bootstrap).await, "orders", 2).await;
    let mut member = Member::join(&bootstrap, "counting", "m1", "orders").await;
    let before = describe(&server, "counting").await;

    let server = server.crash_and_restart().await.expect("the server restarts");
    assert_eq!(server.bootstrap(), bootstrap);
    assert_eq!(server.loaded().groups, 1);
    assert_eq!(describe(&server, "counting").await.members, before.members);
    member.reconnect(&bootstrap).await;
    assert_eq!(member.heartbeat().await.error_code, 0, "the member continues without rejoining");
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_waits_disconnect_and_reset_are_available_in_rust() {
    let server = Server::builder().topic(NewTopic::new("orders")).start().await.expect("the server starts");
    let mut client = connect(server.bootstrap()).await;
    client.set_client_id(Some("billing"));
    server.faults().add(Fault::of(ApiKey::Produce).client_id("billing").error(ErrorCode::NotEnoughReplicas));
    assert_eq!(produce(&mut client, "orders", 0, 2).await.0, ErrorCode::NotEnoughReplicas.code());
    assert_eq!(produce(&mut client, "orders", 0, 2).await, (0, 0));
    let timeout = Duration::from_millis(20);
    assert_eq!(server.wait_for_records("orders", 2, timeout).await, Ok(()));
    let timed_out = server.wait_for_group("counting", GroupGoal::Stable, timeout).await;
    assert_eq!(timed_out, Err(WaitError::TimedOut("group counting does not exist".to_owned())));
    assert_eq!((server.disconnect(Some("shipping")), server.disconnect(Some("billing"))), (0, 1));
    assert!(client.read_frame().await.is_err(), "the connection is closed");

    server.reset().await.expect("the server restarts");
    let empty = server.wait_for_records("orders", 1, timeout).await;
    assert_eq!(empty, Err(WaitError::TimedOut("topic orders has 0 of 1 records".to_owned())));
    assert_eq!(produce(&mut connect(server.bootstrap()).await, "orders", 0, 1).await, (0, 0));
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn two_servers_are_isolated() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let persistent = Server::builder().data_dir(dir.path()).start().await.expect("the server starts");
    let other = Server::builder().ephemeral().start().await.expect("the server starts");
    Member::join(persistent.bootstrap(), "counting", "m1", "orders").await;
    let mut groups = Vec::new();
    for server in [&persistent, &other] {
        let mut client = connect(server.bootstrap()).await;
        groups.push(call!(client, ListGroups 5, ListGroupsRequest::default()).groups.len());
    }
    assert_eq!(groups, [1, 0]);

    let error = Server::builder().data_dir(dir.path()).start().await.err().expect("the directory is locked");
    assert!(error.to_string().contains("is in use by"), "{error}");
    persistent.stop().await.expect("a clean shutdown");
    other.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn dropping_a_server_removes_its_data_and_closes_its_ports() {
    let server = Server::builder().ephemeral().http("127.0.0.1:0").start().await.expect("the server starts");
    let bootstrap = server.bootstrap().to_owned();
    let dir = server.data_dir();
    let http_address = server.http_address().expect("an HTTP address").to_string();
    let mut client = connect(&bootstrap).await;
    drop(server);

    assert!(!dir.exists());
    assert!(client.read_frame().await.is_err(), "the connections are closed");
    for address in [bootstrap, http_address] {
        while TcpStream::connect(&address).is_ok() {
            tokio::task::yield_now().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn http_serves_health_metrics_and_the_web_ui() {
    let server = Server::builder().ephemeral().http("127.0.0.1:0").start().await.expect("the server starts");
    let address = server.http_address().expect("an HTTP address").to_string();
    for (path, status, prefix) in [
        ("/healthz", 200, "ok\n"),
        ("/readyz", 200, "ready\n"),
        ("/metrics", 200, "# HELP "),
        ("/", 200, "<!doctype html>"),
        ("/nothing", 404, "not found; the routes are / (web UI), /metrics, /healthz, /readyz, "),
    ] {
        let (actual, body) = http::get(&address, path).expect("a response");
        assert!(actual == status && body.starts_with(prefix), "{path}: {actual} {body}");
    }
    server.stop().await.expect("a clean shutdown");
}

/// Reserves a port without listening on it. The server can still bind the port, but other tests will not be given it.
///
/// Only Linux allows that second bind. Other systems hand out ports in sequence, so there the port is released again.
fn reserve_port() -> (Option<TcpSocket>, SocketAddr) {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("the option is set");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a port is free");
    let address = socket.local_addr().expect("a local address");
    (cfg!(target_os = "linux").then_some(socket), address)
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_start_releases_its_ports() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    std::fs::write(dir.path().join("thesis.tex"), "").expect("a file can be written");
    let (_reservation, free_address) = reserve_port();
    let builder = || Server::builder().http(free_address.to_string());
    let error = builder().data_dir(dir.path()).start().await.err().expect("the directory has other files");
    assert!(error.to_string().contains("is not a data directory"), "{error}");
    while TcpStream::connect(free_address).is_ok() {
        tokio::task::yield_now().await;
    }
    builder().ephemeral().start().await.expect("the port is free").stop().await.expect("a clean shutdown");
}

#[tokio::test]
async fn client_that_connects_during_startup_waits_and_finds_the_declared_topics() {
    let (_reservation, free_address) = reserve_port();
    let builder =
        Server::builder().ephemeral().listen(free_address.to_string()).topic(NewTopic::new("orders").partitions(6));
    let mut starting = pin!(builder.start());
    // Startup progresses only when the future is polled. Poll it just until the port is open.
    let mut early_client = loop {
        assert!(starting.as_mut().now_or_never().is_none(), "startup is not finished");
        if let Ok(client) = Client::connect(free_address).await {
            break client;
        }
    };
    let (produce_result, server) = tokio::join!(biased; produce(&mut early_client, "orders", 5, 1), starting);
    assert_eq!(produce_result, (0, 0));
    server.expect("the server starts").stop().await.expect("a clean shutdown");
}

#[tokio::test]
async fn setting_that_the_server_cannot_honor_stops_the_startup() {
    for (name, value, expected) in [
        ("authorizer.class.name", "com.example.Rights", "cannot be loaded"),
        ("create.topic.policy.class.name", "com.example.Policy", "cannot be loaded"),
        ("listeners", "SASL_PLAINTEXT://127.0.0.1:0", "ServerBuilder::listeners"),
        ("listener.name.outside.ssl.client.auth", "required", "names no listener"),
        ("ssl.client.auth", "required", "no listener has TLS"),
        ("create.users", "ann", "expected NAME:PASSWORD"),
    ] {
        let mut config = Config::default();
        config.set(name, value).transpose().expect("a known setting");
        let error = Server::builder().config(config).start().await.err().expect(name).to_string();
        assert!(error.contains(expected), "{error}");
    }
}
