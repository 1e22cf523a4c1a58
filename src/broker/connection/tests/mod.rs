//! Connection tests: ordering, limits, hostile clients and closing. Each test acts as the runtime.

mod fuzz;
mod limits;
mod long_work;
mod memory;
mod order;
mod slow_clients;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::Client;
use streamkeeper_node::mock::PendingInput;
use streamkeeper_node::{Input, Reply};
use streamkeeper_protocol::messages::{
    ApiVersionsRequest, ListGroupsRequest, ListGroupsResponse, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
};
use streamkeeper_protocol::{Request, message, samples};
use streamkeeper_state::{coordinator, metadata};

use super::*;
use crate::testing::{Fixture, Setup, settle};

pub(super) fn heartbeat(epoch: i32) -> StreamsGroupHeartbeatRequest {
    message!(StreamsGroupHeartbeatRequest { group_id: "g".into(), member_id: "m".into(), member_epoch: epoch })
}

/// Replies to a heartbeat with the epoch that it carried.
pub(super) fn reply_to_heartbeat(submission: PendingInput) {
    let (input, response) = submission.into_parts();
    response.send(Ok(heartbeat_reply(&input)));
}

pub(super) fn heartbeat_reply(input: &Input) -> Reply {
    let Input::Coordinator(coordinator::Input::StreamsGroupHeartbeat(context)) = input else {
        panic!("not a heartbeat: {input:?}")
    };
    Reply::Response(message!(StreamsGroupHeartbeatResponse { member_epoch: context.request.member_epoch }).into())
}

pub(super) fn epoch_of(response: &Response) -> i32 {
    let Response::StreamsGroupHeartbeat(response) = response else { panic!("{response:?}") };
    response.member_epoch
}

/// Whether the server closed the connection without sending another response.
pub(super) async fn is_closed<S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin>(client: &mut Client<S>) -> bool {
    matches!(client.read_frame().await, Err(streamkeeper_client::ClientError::Io(_)))
}

/// Encodes a request frame, including its length prefix.
pub(super) fn frame(request: impl Into<Request>, version: i16) -> Vec<u8> {
    request.into().encode(version, 7, Some("test")).unwrap().to_vec()
}

#[tokio::test]
async fn request_reaches_the_runtime_with_client_id_and_host() {
    let mut fixture = Fixture::new();
    let (mut client, _) = fixture.connect();
    client.set_client_id(Some("app-1"));
    client.submit(heartbeat(3), 1).await.unwrap();
    let submission = fixture.inbox.next().await.remove(0);
    let Input::Coordinator(coordinator::Input::StreamsGroupHeartbeat(context)) = submission.input() else { panic!() };
    assert_eq!((&*context.client_id, &*context.client_host, context.version), ("app-1", "/127.0.0.1", 1));
    reply_to_heartbeat(submission);
    assert_eq!(epoch_of(&client.receive().await.unwrap()), 3);
}

#[tokio::test]
async fn null_client_id_is_treated_as_empty() {
    let mut fixture = Fixture::new();
    let (mut client, _) = fixture.connect();
    client.set_client_id(None);
    client.submit(heartbeat(1), 0).await.unwrap();
    let submissions = fixture.inbox.next().await;
    let Input::Coordinator(coordinator::Input::StreamsGroupHeartbeat(context)) = submissions[0].input() else {
        panic!()
    };
    assert_eq!(&*context.client_id, "");
}

#[tokio::test]
async fn invalid_utf8_in_client_id_is_replaced() {
    let mut fixture = Fixture::new();
    let (mut client, _) = fixture.connect();
    let mut request = frame(heartbeat(1), 0);
    let client_id_position = request.windows(4).position(|bytes| bytes == b"test").unwrap();
    request[client_id_position + 1] = 0xe9;
    client.send_raw(&request).await.unwrap();
    let submissions = fixture.inbox.next().await;
    let Input::Coordinator(coordinator::Input::StreamsGroupHeartbeat(context)) = submissions[0].input() else {
        panic!()
    };
    assert_eq!(&*context.client_id, "t\u{fffd}st");
}

#[tokio::test]
async fn frames_may_arrive_byte_by_byte_or_several_at_once() {
    let fixture = Fixture::new();
    let (mut client, _) = fixture.connect();
    let request = frame(ApiVersionsRequest::default(), 0);
    for byte in &request {
        client.send_raw(&[*byte]).await.unwrap();
        tokio::task::yield_now().await;
    }
    assert_eq!(client.read_frame().await.unwrap()[..6], [0, 0, 0, 7, 0, 0]);
    client.send_raw(&[request.clone(), request].concat()).await.unwrap();
    for _ in 0..2 {
        assert_eq!(client.read_frame().await.unwrap()[..6], [0, 0, 0, 7, 0, 0]);
    }
}

#[tokio::test]
async fn trailing_bytes_in_a_frame_are_ignored() {
    let fixture = Fixture::new();
    let (mut client, _) = fixture.connect();
    client.send_raw(&[0, 0, 0, 11, 0, 18, 0, 0, 0, 0, 0, 10, 0xff, 0xff, 0]).await.unwrap();
    assert_eq!(client.read_frame().await.unwrap()[..6], [0, 0, 0, 10, 0, 0]);
}

#[tokio::test]
async fn unsupported_api_or_version_closes_the_connection_except_for_api_versions() {
    let fixture = Fixture::new();
    let unsupported: [(i16, i16); 7] = [(0x7fff, 0), (3, 99), (1, 3), (4, 0), (88, 2), (-1, 0), (0, 2)];
    for (api_key, version) in unsupported {
        let (mut client, task) = fixture.connect();
        let body = [&api_key.to_be_bytes()[..], &version.to_be_bytes()[..], &[0, 0, 0, 9, 0xff, 0xff]].concat();
        client.send_raw(&[&[0, 0, 0, 10][..], &body].concat()).await.unwrap();
        assert!(is_closed(&mut client).await, "{api_key} v{version}");
        assert!(matches!(task.await.unwrap(), CloseReason::Wire(_)));
    }

    let (mut client, _) = fixture.connect();
    // `ApiVersions` version 99 gets a version 0 response with `UNSUPPORTED_VERSION` and the supported range of
    // `ApiVersions`.
    client.send_raw(&[0, 0, 0, 14, 0, 18, 0, 99, 0, 0, 0, 7, 0, 4, b'm', b'a', b'i', b'n']).await.unwrap();
    let expected = [0, 0, 0, 7, 0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 5];
    assert_eq!(client.read_frame().await.unwrap()[..], expected);
    client.send(ApiVersionsRequest::default(), 0).await.unwrap();
}

#[tokio::test]
async fn unavailable_runtime_gives_each_api_its_own_error() {
    let Fixture { shared, inbox, stop, .. } = Fixture::new();
    drop(inbox);
    let (client_end, server_end) = tokio::io::duplex(64 * 1024);
    tokio::spawn(Connection::new(server_end, shared, crate::testing::endpoint(), "/127.0.0.1".into(), stop).run());
    let mut client = Client::over(client_end);
    let response = client.send(heartbeat(1), 1).await.unwrap();
    let Response::StreamsGroupHeartbeat(heartbeat_response) = response else { panic!() };
    assert_eq!(heartbeat_response.error_code, ErrorCode::NotCoordinator.code());
    let Response::DeleteRecords(response) = client.send(samples::request(ApiKey::DeleteRecords, 2), 2).await.unwrap()
    else {
        panic!()
    };
    assert_eq!(response.topics[0].partitions[1].error_code, ErrorCode::NotLeaderOrFollower.code());
}

#[tokio::test]
async fn request_dropped_by_the_runtime_gets_an_error_response() {
    let mut fixture = Fixture::new();
    let (mut client, _) = fixture.connect();
    client.submit(heartbeat(1), 1).await.unwrap();
    drop(fixture.inbox.next().await);
    let Response::StreamsGroupHeartbeat(response) = client.receive().await.unwrap() else { panic!() };
    assert_eq!(response.error_code, ErrorCode::NotCoordinator.code());
}

#[tokio::test]
async fn response_that_cannot_be_encoded_closes_the_connection() {
    let mut fixture = Fixture::new();
    let (mut client, task) = fixture.connect();
    client.submit(ListGroupsRequest::default(), 0).await.unwrap();
    let submission = fixture.inbox.next().await.remove(0);
    let too_long = message!(streamkeeper_protocol::messages::list_groups_response::ListedGroup {
        group_id: "g".repeat(40_000).into()
    });
    submission.reply(Ok(Reply::Response(message!(ListGroupsResponse { groups: vec![too_long] }).into())));
    assert!(is_closed(&mut client).await);
    assert!(matches!(task.await.unwrap(), CloseReason::Wire(WireError::Unrepresentable(_))));
}

#[tokio::test]
async fn shutdown_completes_in_flight_requests_and_reads_no_more() {
    let mut fixture = Fixture::new();
    let (mut client, task) = fixture.connect();
    client.submit(heartbeat(1), 1).await.unwrap();
    let submission = fixture.inbox.next().await.remove(0);
    fixture.stop.cancel();
    settle().await;
    client.submit(heartbeat(2), 1).await.unwrap();
    settle().await;
    assert!(fixture.inbox.drain().is_empty());
    reply_to_heartbeat(submission);
    assert_eq!(epoch_of(&client.receive().await.unwrap()), 1);
    assert!(matches!(task.await.unwrap(), CloseReason::Stopping));
    assert!(is_closed(&mut client).await);
}

#[tokio::test]
async fn idle_connection_closes_immediately_on_shutdown_or_client_disconnect() {
    let fixture = Fixture::new();
    let (client, closed_task) = fixture.connect();
    drop(client);
    assert!(matches!(closed_task.await.unwrap(), CloseReason::Closed));
    let (_client, task) = fixture.connect();
    settle().await;
    fixture.stop.cancel();
    assert!(matches!(task.await.unwrap(), CloseReason::Stopping));
}
