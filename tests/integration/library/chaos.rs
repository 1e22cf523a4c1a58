//! Chaos mode in an embedded server: the schedule, the limits and the effect of each kind of fault.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::time::Duration;

use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::{
    AddOffsetsToTxnRequest, FetchRequest, FindCoordinatorRequest, InitProducerIdRequest, JoinGroupRequest,
    MetadataRequest, ProduceRequest, SyncGroupRequest,
};
use streamkeeper::protocol::{Response, message};
use streamkeeper::types::ErrorCode;
use streamkeeper::{Chaos, ChaosIntensity, ChaosKind, ChaosState, Config, NewTopic, Server};

use crate::support::http;
use crate::support::kafka::{Member, TxnProducer, call, connect, idempotent_request, produce, produce_request};

/// More requests than any of these tests needs to meet a fault.
const REQUESTS_MAX: usize = 2_000;

async fn start(chaos: Chaos) -> Server {
    Server::builder().topic(NewTopic::new("orders")).chaos(chaos).start().await.expect("the server starts")
}

fn only(kind: ChaosKind) -> Chaos {
    Chaos::new(1).intensity(ChaosIntensity::High).kinds([kind])
}

/// Sends a request on a new connection. Returns the error code, or `None` if the connection was closed.
async fn try_produce(server: &Server, request: ProduceRequest) -> Option<i16> {
    match connect(server.bootstrap()).await.send(request, 9).await {
        Ok(Response::Produce(response)) => Some(response.responses[0].partition_responses[0].error_code),
        _ => None,
    }
}

/// Produces until two faults have occurred, which is within the rate limit, and returns them.
async fn first_faults(server: &Server) -> Vec<(u64, String)> {
    for _ in 0..REQUESTS_MAX {
        try_produce(server, produce_request("orders", 0, 1)).await;
        let events = server.chaos().report().events;
        if events.len() == 2 {
            return events.into_iter().map(|event| (event.request, event.detail)).collect();
        }
    }
    panic!("too few faults");
}

#[tokio::test]
async fn the_seed_fixes_the_schedule_and_a_reset_starts_it_again() {
    let server = start(only(ChaosKind::Error)).await;
    let first = first_faults(&server).await;
    server.chaos().start(Chaos::new(2).kinds([ChaosKind::Error]));
    assert_ne!(first_faults(&server).await, first);
    server.chaos().pause().await;
    server.reset().await.expect("the server restarts");
    assert_eq!(first_faults(&server).await, first);
}

#[tokio::test]
async fn a_pause_stops_the_faults_and_keeps_the_place_in_the_schedule() {
    let server = start(only(ChaosKind::Error)).await;
    let expected = first_faults(&server).await;
    server.chaos().start(only(ChaosKind::Error));
    server.chaos().pause().await;
    assert_eq!(server.chaos().report().state, ChaosState::Paused);
    for _ in 0..50 {
        assert_eq!(try_produce(&server, produce_request("orders", 0, 1)).await, Some(0));
    }
    assert!(server.chaos().resume());
    assert_eq!(first_faults(&server).await, expected);
}

#[tokio::test]
async fn a_write_is_applied_exactly_if_the_report_says_so() {
    let server = start(Chaos::new(0)).await;
    let mut written = 0;
    let mut rejected = 0;
    for seed in 0..20 {
        server.chaos().start(Chaos::new(seed).kinds([
            ChaosKind::Error,
            ChaosKind::LostResponse,
            ChaosKind::Disconnect,
        ]));
        let mut failed = 0;
        for _ in 0..10 {
            failed += usize::from(try_produce(&server, produce_request("orders", 0, 1)).await != Some(0));
        }
        let events = server.chaos().report().events;
        assert_eq!(events.len(), failed);
        let unprocessed = events.iter().filter(|it| !it.detail.ends_with("after the request was processed")).count();
        written += 10 - unprocessed;
        rejected += unprocessed;
    }
    server.chaos().pause().await;
    let (_, offset) = produce(&mut connect(server.bootstrap()).await, "orders", 0, 1).await;
    assert_eq!(usize::try_from(offset), Ok(written));
    assert!(rejected > 0);
}

#[tokio::test]
async fn errors_are_limited_to_those_that_kafka_returns_for_the_request() {
    let server = start(Chaos::new(0)).await;
    let mut acks_one = produce_request("orders", 0, 1);
    acks_one.acks = 1;
    for seed in 0..10 {
        let chaos = Chaos::new(seed).kinds([ChaosKind::Error]);
        server.chaos().start(chaos.clone());
        for _ in 0..REQUESTS_MAX {
            if try_produce(&server, acks_one.clone()).await != Some(0) {
                break;
            }
        }
        assert_eq!(server.chaos().report().events[0].detail, "NOT_LEADER_OR_FOLLOWER");

        server.chaos().start(chaos);
        for _ in 0..REQUESTS_MAX {
            if try_produce(&server, idempotent_request(7, 0, "orders", 0)).await != Some(0) {
                break;
            }
        }
        assert!(server.chaos().report().events[0].detail.ends_with("was processed"), "a first batch is never rejected");
    }
}

#[tokio::test]
async fn a_busy_client_reaches_the_rate_limit() {
    let server = start(only(ChaosKind::Error)).await;
    let mut client = connect(server.bootstrap()).await;
    for _ in 0..REQUESTS_MAX {
        produce(&mut client, "orders", 0, 1).await;
        if server.chaos().report().skipped > 0 {
            return assert!(server.chaos().report().injected[&ChaosKind::Error] >= 4, "the burst is used first");
        }
    }
    panic!("no fault was skipped");
}

#[tokio::test]
async fn a_crash_keeps_acknowledged_records_and_a_pause_waits_for_the_restart() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let builder = Server::builder().data_dir(dir.path()).topic(NewTopic::new("orders"));
    let server = builder.chaos(only(ChaosKind::Crash)).start().await.expect("the server starts");
    let mut bystander = connect(server.bootstrap()).await;
    let mut acknowledged = 0;
    while try_produce(&server, produce_request("orders", 0, 1)).await.is_some() {
        acknowledged += 1;
        assert!(acknowledged < 2_000, "no crash");
    }
    server.chaos().pause().await;
    assert_eq!(server.chaos().report().injected, [(ChaosKind::Crash, 1)].into());
    assert_eq!(server.wait_for_records("orders", acknowledged, Duration::ZERO).await, Ok(()));
    assert!(bystander.read_frame().await.is_err(), "all connections are closed");
    server.stop().await.expect("a clean shutdown");
}

/// Produces until a crash closes the connection.
async fn trigger_crash(server: &Server) {
    for _ in 0..REQUESTS_MAX {
        if try_produce(server, produce_request("orders", 0, 1)).await.is_none() {
            return;
        }
    }
    panic!("no crash");
}

#[tokio::test]
async fn a_crash_refuses_no_connection() {
    let server = start(Chaos::new(0)).await;
    for seed in 0..20 {
        server.chaos().start(Chaos::new(seed).intensity(ChaosIntensity::High).kinds([ChaosKind::Crash]));
        trigger_crash(&server).await;
        let mut client = connect(server.bootstrap()).await;
        assert_eq!(call!(client, Metadata 9, MetadataRequest::default()).brokers.len(), 1);
        server.chaos().pause().await;
        if server.chaos().report().events[0].detail.contains("200 ms") {
            return;
        }
    }
    panic!("no crash had a downtime");
}

/// A join after which the group is rebalancing until the member sends `SyncGroup`.
fn first_join() -> JoinGroupRequest {
    message!(JoinGroupRequest {
        group_id: "billing".into(),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "custom".into(),
        protocols: vec![message!(JoinGroupRequestProtocol { name: "range".into() })],
    })
}

#[tokio::test]
async fn a_crash_waits_for_a_rebalance() {
    let builder = Server::builder().config(Config::dev()).topic(NewTopic::new("orders"));
    let server = builder.chaos(only(ChaosKind::Crash)).start().await.expect("the server starts");
    let mut member = connect(server.bootstrap()).await;
    let joined = call!(member, JoinGroup 3, first_join());
    trigger_crash(&server).await;

    let sync = message!(SyncGroupRequest {
        group_id: "billing".into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id,
    });
    assert_eq!(call!(member, SyncGroup 3, sync).error_code, 0);
    assert!(member.read_frame().await.is_err(), "the crash follows the rebalance");
}

#[tokio::test]
async fn a_pause_or_reset_over_http_does_not_wait_for_a_postponed_crash() {
    for path in ["/test/v1/chaos/pause", "/test/v1/reset"] {
        let builder = Server::builder().config(Config::dev()).topic(NewTopic::new("orders"));
        let builder = builder.http("127.0.0.1:0").test_control();
        let server = builder.chaos(only(ChaosKind::Crash)).start().await.expect("the server starts");
        let mut member = connect(server.bootstrap()).await;
        assert_eq!(call!(member, JoinGroup 3, first_join()).error_code, 0);
        trigger_crash(&server).await;

        let address = server.http_address().expect("an HTTP address").to_string();
        let request = tokio::task::spawn_blocking(move || http::post(&address, path, &serde_json::json!({})).0);
        // The rebalance would postpone the crash for 30 s.
        let status = tokio::time::timeout(Duration::from_secs(25), request).await.expect("the postponement ends");
        assert_eq!(status.expect("a response"), 200, "{path}");
    }
}

#[tokio::test]
async fn setup_requests_never_lose_their_connection() {
    let kinds = [ChaosKind::LostResponse, ChaosKind::Disconnect, ChaosKind::Crash];
    let server = start(Chaos::new(1).intensity(ChaosIntensity::High).kinds(kinds)).await;
    let mut client = connect(server.bootstrap()).await;
    for _ in 0..200 {
        call!(client, Metadata 9, MetadataRequest::default());
        call!(client, FindCoordinator 3, message!(FindCoordinatorRequest { key: "billing".into() }));
        call!(client, JoinGroup 5, message!(JoinGroupRequest { group_id: "billing".into(), member_id: "m".into() }));
        call!(client, SyncGroup 3, message!(SyncGroupRequest { group_id: "billing".into(), member_id: "m".into() }));
        call!(client, InitProducerId 4, message!(InitProducerIdRequest { transactional_id: None }));
    }
    assert!(server.chaos().report().events.is_empty());
}

/// A fetch that would wait ten minutes for more records.
fn long_poll() -> FetchRequest {
    let partition = message!(FetchPartition { partition_max_bytes: 1_000_000 });
    let topic = message!(FetchTopic { topic: "orders".into(), partitions: vec![partition] });
    message!(FetchRequest { min_bytes: 500_000, max_wait_ms: 600_000, topics: vec![topic] })
}

#[tokio::test]
async fn chaos_shortens_a_long_poll() {
    let server = start(only(ChaosKind::Fence)).await;
    let mut client = connect(server.bootstrap()).await;
    assert_eq!(call!(client, Fetch 12, long_poll()).responses[0].partitions[0].error_code, 0);
}

#[tokio::test]
async fn after_a_fault_discovery_does_not_wait_for_a_long_poll() {
    let builder = Server::builder().manual_clock().topic(NewTopic::new("orders"));
    let server = builder.chaos(only(ChaosKind::Error)).start().await.expect("the server starts");
    first_faults(&server).await;
    let mut client = connect(server.bootstrap()).await;
    client.submit(long_poll(), 12).await.expect("the request is sent");
    client.submit(MetadataRequest::default(), 9).await.expect("the request is sent");

    let Ok(Response::Fetch(fetched)) = client.receive().await else { panic!("the long poll did not end") };
    assert_eq!(fetched.responses[0].partitions[0].error_code, 0, "the fetch itself has no fault");
    assert!(matches!(client.receive().await, Ok(Response::Metadata(_))));
}

#[tokio::test]
async fn a_fenced_member_must_rejoin() {
    let server = start(only(ChaosKind::Fence)).await;
    let mut member = Member::join(server.bootstrap(), "billing", "m1", "orders").await;
    for _ in 0..REQUESTS_MAX {
        let error = member.heartbeat().await.error_code;
        if let Some(event) = server.chaos().report().events.front() {
            assert_eq!(event.detail, "fenced member \"m1\" of group \"billing\"");
            return assert_eq!(error, ErrorCode::UnknownMemberId.code());
        }
    }
    panic!("the member was never fenced");
}

#[tokio::test]
async fn an_aborted_transaction_does_not_commit() {
    let server = start(only(ChaosKind::Abort)).await;
    let mut client = connect(server.bootstrap()).await;
    let mut producer = TxnProducer::new(server.bootstrap(), "payments").await;
    for _ in 0..100 {
        assert_eq!(producer.write("orders", 0, 1).await, 0);
        assert_eq!(producer.end(true).await, 0, "a commit in the newest version triggers no abort");
    }
    assert_eq!(producer.write("orders", 0, 1).await, 0);
    let add_offsets = message!(AddOffsetsToTxnRequest { transactional_id: "payments".into(), group_id: "g".into() });
    for _ in 0..REQUESTS_MAX {
        client.send(add_offsets.clone(), 3).await.expect("a response");
        if let Some(event) = server.chaos().report().events.front() {
            assert_eq!(event.detail, "aborted the transaction of \"payments\"");
            assert_ne!(producer.end(true).await, 0);
            return assert!(server.wait_for_records("orders", 101, Duration::ZERO).await.is_err());
        }
    }
    panic!("no transaction was aborted");
}
