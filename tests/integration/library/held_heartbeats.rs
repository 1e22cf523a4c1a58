//! Classic heartbeats that the broker holds, on real connections.

use std::time::Duration;

use streamkeeper::Server;
use streamkeeper::client::Client;
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::{
    ApiVersionsRequest, HeartbeatRequest, JoinGroupRequest, MetadataRequest, SyncGroupRequest,
};
use streamkeeper::protocol::{Response, message};
use streamkeeper::types::ErrorCode;

use crate::support::kafka::{call, connect};

fn join_request() -> JoinGroupRequest {
    message!(JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 45_000,
        rebalance_timeout_ms: 45_000,
        protocol_type: "consumer".into(),
        protocols: vec![message!(JoinGroupRequestProtocol { name: "range".into() })],
    })
}

/// Returns the only member of a group after it has sent a heartbeat.
async fn member_with_heartbeat(server: &Server, software: &str) -> Client {
    let mut client = connect(server.bootstrap()).await;
    let versions =
        message!(ApiVersionsRequest { client_software_name: software.into(), client_software_version: "4.4.0".into() });
    assert_eq!(call!(client, ApiVersions 3, versions).error_code, 0);
    let member_id = call!(client, JoinGroup 3, join_request()).member_id;
    let sync = message!(SyncGroupRequest { group_id: "g".into(), member_id: member_id.clone(), generation_id: 1 });
    assert_eq!(call!(client, SyncGroup 3, sync).error_code, 0);
    let heartbeat = message!(HeartbeatRequest { group_id: "g".into(), member_id: member_id, generation_id: 1 });
    client.submit(heartbeat, 3).await.expect("the heartbeat is sent");
    client
}

/// Starts a rebalance shortly after the heartbeat, and returns the heartbeat's error code.
async fn code_after_rebalance(server: &Server, member: &mut Client) -> i16 {
    tokio::time::sleep(Duration::from_millis(500)).await;
    let mut newcomer = connect(server.bootstrap()).await;
    newcomer.submit(join_request(), 3).await.expect("the join is sent");
    let Ok(Response::Heartbeat(response)) = member.receive().await else { panic!("no heartbeat response") };
    response.error_code
}

#[tokio::test]
async fn only_a_named_library_hears_of_a_rebalance_with_an_earlier_heartbeat() {
    for (software, expected) in [("apache-kafka-java", ErrorCode::RebalanceInProgress.code()), ("sarama", 0)] {
        let server = Server::builder().start().await.expect("the server starts");
        let mut member = member_with_heartbeat(&server, software).await;
        assert_eq!(code_after_rebalance(&server, &mut member).await, expected, "{software}");
    }
}

#[tokio::test]
async fn next_request_on_the_connection_ends_the_hold() {
    let server = Server::builder().start().await.expect("the server starts");
    let mut member = member_with_heartbeat(&server, "apache-kafka-java").await;
    member.submit(MetadataRequest::default(), 4).await.expect("the request is sent");
    assert_eq!(code_after_rebalance(&server, &mut member).await, 0);
    assert!(matches!(member.receive().await, Ok(Response::Metadata(_))));
}

#[tokio::test]
async fn shutdown_answers_a_held_heartbeat() {
    let server = Server::builder().start().await.expect("the server starts");
    let mut member = member_with_heartbeat(&server, "librdkafka").await;
    tokio::time::sleep(Duration::from_millis(500)).await;
    server.stop().await.expect("the server stops");
    let Ok(Response::Heartbeat(response)) = member.receive().await else { panic!("no heartbeat response") };
    assert_eq!(response.error_code, ErrorCode::NotCoordinator.code());
}
