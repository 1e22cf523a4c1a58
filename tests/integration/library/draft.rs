//! An application that uses the draft protocol of KIP-1071, over TCP (`docs/draft-dialect.md`).

use std::time::Duration;

use streamkeeper::client::draft::{DraftMember, DraftTopology};
use streamkeeper::client::{Client, ClientError};
use streamkeeper::protocol::messages::draft::{DescribedGroup, Subtopology, TopicInfo};
use streamkeeper::protocol::messages::{
    DraftStreamsGroupDescribeRequest, DraftStreamsGroupHeartbeatRequest, StreamsGroupDescribeRequest,
    streams_group_heartbeat_request,
};
use streamkeeper::protocol::{ApiKey, Numbering, message};
use streamkeeper::types::ErrorCode;
use streamkeeper::{Config, Server};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::support::http;
use crate::support::kafka::{Member, call, connect, create_topic};

const GROUP: &str = "counting";
const INITIALIZING: i8 = 0;
const INCONSISTENT_TOPOLOGY: i8 = 1;
const UNKNOWN_MEMBER_ID: i16 = ErrorCode::UnknownMemberId.code();
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

async fn start(settings: &[(&str, &str)]) -> Server {
    let defaults = [("group.streams.initial.rebalance.delay.ms", "0"), ("group.streams.assignment.interval.ms", "0")];
    let settings: Vec<(String, String)> =
        defaults.iter().chain(settings).map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let (config, _) = Config::from_sources(&[], &settings).expect("valid settings");
    let server = Server::builder().ephemeral().manual_clock().http("127.0.0.1:0").config(config);
    server.start().await.expect("the server starts")
}

/// Starts a server with the draft protocol enabled and the two-partition topic `orders`.
async fn start_with_draft() -> Server {
    let server = start(&[("unstable.api.versions.enable", "true")]).await;
    create_topic(&mut connect(server.bootstrap()).await, "orders", 2).await;
    server
}

/// A topology that reads `orders` and has one state store.
fn topology(id: &str) -> DraftTopology {
    let changelog = message!(TopicInfo { name: "counting-store-changelog".into() });
    let subtopology = message!(Subtopology {
        subtopology: "0".into(),
        source_topics: vec!["orders".into()],
        state_changelog_topics: vec![changelog],
    });
    DraftTopology { id: id.to_owned(), subtopologies: vec![subtopology] }
}

/// Joins as the only member of a process. Also returns whether the member must initialize the topology.
async fn join(server: &Server, process: u8, topology_id: &str) -> (DraftMember, bool) {
    let client = connect(server.bootstrap()).await;
    let joined = DraftMember::join(client, GROUP, [process; 16], topology(topology_id)).await;
    let (member, response) = joined.expect("the server responds");
    assert_eq!(response.error_code, 0, "{:?}", response.error_message);
    (member, response.should_initialize_topology)
}

async fn initialize(member: &mut DraftMember) {
    let response = member.initialize().await.expect("the server responds");
    assert_eq!(response.error_code, 0, "{:?}", response.error_message);
}

/// Sends a heartbeat, which must succeed. Returns whether the member must initialize the topology.
async fn heartbeat(member: &mut DraftMember) -> bool {
    let response = member.heartbeat().await.expect("the server responds");
    assert_eq!(response.error_code, 0, "{:?}", response.error_message);
    response.should_initialize_topology
}

fn partitions(member: &DraftMember) -> Vec<i32> {
    member.active_tasks().iter().flat_map(|tasks| tasks.partitions.clone()).collect()
}

fn status_codes(member: &DraftMember) -> Vec<i8> {
    member.statuses().iter().map(|status| status.status_code).collect()
}

/// Sends heartbeats round-robin until each member has the number of partitions given in `counts`.
async fn converge(members: &mut [&mut DraftMember], counts: &[usize]) {
    while members.iter().map(|member| partitions(member).len()).ne(counts.iter().copied()) {
        for member in members.iter_mut() {
            heartbeat(member).await;
        }
    }
}

async fn describe(server: &Server) -> DescribedGroup {
    let request = message!(DraftStreamsGroupDescribeRequest { group_ids: vec![GROUP.into()] });
    call!(connect(server.bootstrap()).await, DraftStreamsGroupDescribe 0, request).groups.remove(0)
}

/// The group's state according to the draft protocol, the released protocol and the metrics.
async fn states(server: &Server) -> (String, String, String) {
    let draft = describe(server).await.group_state.to_string();
    let request = message!(StreamsGroupDescribeRequest { group_ids: vec![GROUP.into()] });
    let released = call!(connect(server.bootstrap()).await, StreamsGroupDescribe 1, request).groups.remove(0);
    let address = server.http_address().expect("an HTTP address").to_string();
    let (_, metrics) = http::get(&address, "/metrics").expect("a response");
    let series = metrics.lines().filter(|line| line.contains("streams_group_count{") && line.ends_with(" 1"));
    let label = series.map(|line| line.split('"').nth(1).expect("a state label")).collect();
    (draft, released.group_state.to_string(), label)
}

fn owned(states: [&str; 3]) -> (String, String, String) {
    let [draft, released, metric] = states.map(str::to_owned);
    (draft, released, metric)
}

#[tokio::test(flavor = "multi_thread")]
async fn application_joins_initializes_its_topology_and_balances_its_tasks() {
    let server = start_with_draft().await;
    let (mut first, must_initialize) = join(&server, 1, "v1").await;
    assert!(must_initialize);
    assert_eq!((first.group_topology_id(), status_codes(&first)), ("", vec![INITIALIZING]));
    assert_eq!(states(&server).await, owned(["INITIALIZING", "NotReady", "initializing"]));

    initialize(&mut first).await;
    converge(&mut [&mut first], &[2]).await;
    assert_eq!((first.group_topology_id(), status_codes(&first)), ("v1", vec![]));
    assert_eq!(states(&server).await, owned(["STABLE", "Stable", "stable"]));

    let (mut second, must_initialize) = join(&server, 2, "v1").await;
    assert!(!must_initialize);
    converge(&mut [&mut first, &mut second], &[1, 1]).await;
    assert_ne!(partitions(&first), partitions(&second));

    assert_eq!(second.leave().await.expect("the server responds").member_epoch, -1);
    converge(&mut [&mut first], &[2]).await;
    server.stop().await.expect("a clean shutdown");
}

/// Connects through a proxy that forwards one request, drops its response and closes the connection.
async fn connect_lossy(server: &Server) -> Client {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let proxy_address = listener.local_addr().expect("a local address").to_string();
    let mut upstream = TcpStream::connect(server.bootstrap()).await.expect("the server listens");
    tokio::spawn(async move {
        let (mut client, _) = listener.accept().await.expect("the client connects");
        let request = read_frame(&mut client).await;
        upstream.write_all(&request).await.expect("the server reads");
        read_frame(&mut upstream).await;
    });
    connect(&proxy_address).await
}

async fn read_frame(stream: &mut TcpStream) -> Vec<u8> {
    let len = stream.read_u32().await.expect("a frame has a length");
    let mut frame = len.to_be_bytes().to_vec();
    stream.take(u64::from(len)).read_to_end(&mut frame).await.expect("the frame is complete");
    frame
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_response_is_recovered_by_a_retry() {
    let server = start_with_draft().await;
    let (mut member, _) = join(&server, 1, "v1").await;
    member.reconnect(connect_lossy(&server).await);
    member.initialize().await.expect_err("the response is lost");
    member.reconnect(connect(server.bootstrap()).await);
    initialize(&mut member).await;

    // Drop every heartbeat response until the broker has assigned the tasks.
    while describe(&server).await.members[0].assignment.active_tasks.is_empty() {
        member.reconnect(connect_lossy(&server).await);
        member.heartbeat().await.expect_err("the response is lost");
    }
    assert_eq!((member.group_topology_id(), partitions(&member)), ("", vec![]));
    member.reconnect(connect(server.bootstrap()).await);
    heartbeat(&mut member).await;
    assert_eq!((member.group_topology_id(), partitions(&member)), ("v1", vec![0, 1]));
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_member_rejoins_with_the_same_id() {
    let server = start_with_draft().await;
    let (mut member, _) = join(&server, 1, "v1").await;
    initialize(&mut member).await;
    converge(&mut [&mut member], &[2]).await;
    let member_id = member.member_id().to_owned();

    server.clock().advance(Duration::from_secs(45));
    assert_eq!(member.heartbeat().await.expect("the server responds").error_code, UNKNOWN_MEMBER_ID);
    assert_eq!(partitions(&member), [0; 0], "a fenced member drops its tasks");
    converge(&mut [&mut member], &[2]).await;
    assert_eq!(member.member_id(), member_id);
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn another_member_initializes_the_topology_if_the_first_dies() {
    let server = start_with_draft().await;
    let (dead, must_initialize) = join(&server, 1, "v1").await;
    assert!(must_initialize);
    drop(dead);
    let (mut alive, must_initialize) = join(&server, 2, "v1").await;
    assert!(!must_initialize, "the first member still has time to initialize");

    server.clock().advance(HEARTBEAT_INTERVAL);
    assert!(heartbeat(&mut alive).await);
    initialize(&mut alive).await;
    server.clock().advance(Duration::from_secs(40));
    converge(&mut [&mut alive], &[2]).await;
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn member_with_a_different_topology_gets_no_tasks() {
    let server = start_with_draft().await;
    let (mut first, _) = join(&server, 1, "v1").await;
    initialize(&mut first).await;
    let (mut other, must_initialize) = join(&server, 2, "v2").await;
    assert!(!must_initialize);
    converge(&mut [&mut first, &mut other], &[2, 0]).await;
    assert_eq!((other.group_topology_id(), status_codes(&other)), ("v1", vec![INCONSISTENT_TOPOLOGY]));
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_before_or_after_topology_initialization_changes_nothing() {
    let server = start_with_draft().await;
    let (mut member, _) = join(&server, 1, "v1").await;
    let before = describe(&server).await;
    let server = server.crash_and_restart().await.expect("the server restarts");
    assert_eq!(describe(&server).await, before);
    member.reconnect(connect(server.bootstrap()).await);
    initialize(&mut member).await;
    converge(&mut [&mut member], &[2]).await;

    let before = describe(&server).await;
    assert_eq!((&*before.members[0].topology_id, before.topology.len()), ("v1", 1));
    let server = server.crash_and_restart().await.expect("the server restarts");
    assert_eq!(describe(&server).await, before);
    member.reconnect(connect(server.bootstrap()).await);
    heartbeat(&mut member).await;
    assert_eq!((member.group_topology_id(), partitions(&member)), ("v1", vec![0, 1]));
    assert_eq!(describe(&server).await, before, "the restart caused no rebalance");
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn draft_and_released_members_share_a_group() {
    let server = start_with_draft().await;
    let (mut draft, _) = join(&server, 1, "v1").await;
    draft.initialize().await.expect("the server responds");
    converge(&mut [&mut draft], &[2]).await;
    let mut join = Member::join_request(GROUP, "released", "orders");
    let changelog = message!(streams_group_heartbeat_request::TopicInfo { name: "counting-store-changelog".into() });
    let subtopology = &mut join.topology.as_mut().expect("a topology").subtopologies[0];
    subtopology.state_changelog_topics = vec![changelog];
    let mut released = Member::new(server.bootstrap(), 1, join).await;
    let mut released_task_count = 0;
    while (released_task_count, partitions(&draft).len()) != (1, 1) {
        let response = released.heartbeat().await;
        assert_eq!(response.error_code, 0, "{:?}", response.error_message);
        released_task_count = response
            .active_tasks
            .map_or(released_task_count, |tasks| tasks.iter().map(|tasks| tasks.partitions.len()).sum());
        heartbeat(&mut draft).await;
    }
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn draft_apis_are_opt_in_and_their_keys_are_configurable() {
    let disabled = start(&[]).await;
    let mut client = connect(disabled.bootstrap()).await;
    let version = client.newest_version(ApiKey::StreamsGroupInitialize).await;
    assert!(matches!(version, Err(ClientError::NoCommonVersion(_))), "{version:?}");
    client.send(DraftStreamsGroupHeartbeatRequest::default(), 0).await.expect_err("the connection is closed");

    let renumbered = start(&[("unstable.api.versions.enable", "true"), ("unstable.api.keys.from", "31000")]).await;
    let mut client = connect(renumbered.bootstrap()).await;
    client.set_numbering(Numbering::new(Some(31_000)));
    assert_eq!(client.newest_version(ApiKey::StreamsGroupInitialize).await.expect("the API is enabled"), 0);
    let response = call!(client, DraftStreamsGroupHeartbeat 0, DraftStreamsGroupHeartbeatRequest::default());
    assert_eq!(
        response.error_code,
        ErrorCode::InvalidRequest.code(),
        "INVALID_REQUEST shows that the API key was recognized"
    );
    disabled.stop().await.expect("a clean shutdown");
    renumbered.stop().await.expect("a clean shutdown");
}
