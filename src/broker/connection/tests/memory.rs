//! Connections and the memory budget: backpressure, freedom from deadlock, and prompt release of memory.

use streamkeeper_node::Unavailable;
use streamkeeper_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper_protocol::messages::list_groups_response::ListedGroup;
use streamkeeper_protocol::messages::{JoinGroupRequest, OffsetCommitRequest};
use tokio::io::DuplexStream;
use tokio::task::JoinHandle;

use super::*;

pub(super) const KB: usize = 1000;

/// The pools have 200 KB for partial frames, 400 KB for Produce and 300 KB for other requests.
pub(super) fn small_fixture() -> Fixture {
    let mut fixture = Fixture::with_budget(2_000_000);
    fixture.topic("orders", 2, &[("max.message.bytes", "10000000")]);
    fixture
}

pub(super) fn connect(fixture: &Fixture) -> (Client<DuplexStream>, JoinHandle<CloseReason>) {
    let (mut client, task) = fixture.connect();
    client.set_timeout(Duration::from_hours(1));
    (client, task)
}

/// Sends bytes from a task, since the connection may stop reading.
pub(super) fn send(fixture: &Fixture, bytes: Vec<u8>) -> (JoinHandle<Client<DuplexStream>>, JoinHandle<CloseReason>) {
    let (mut client, task) = connect(fixture);
    let sending = tokio::spawn(async move {
        client.send_raw(&bytes).await.unwrap();
        client
    });
    (sending, task)
}

/// Waits until all other tasks are idle. In paused time, a sleep ends only then.
pub(super) async fn idle() {
    tokio::time::sleep(Duration::from_millis(1)).await;
}

pub(super) fn used(fixture: &Fixture) -> [usize; 3] {
    [Purpose::Receive, Purpose::Produce, Purpose::Request].map(|purpose| fixture.used(purpose))
}

pub(super) fn produce(bytes: usize) -> Vec<u8> {
    let Request::Produce(mut produce) = samples::request(ApiKey::Produce, 9) else { panic!() };
    produce.topic_data[0].partition_data.truncate(1);
    produce.topic_data[0].partition_data[0].records = Some(crate::testing::batch(&[&"x".repeat(bytes)]));
    frame(*produce, 9)
}

/// An `OffsetCommit` request with a frame of about `bytes`, which must be at most 30,000.
fn commit(bytes: usize) -> OffsetCommitRequest {
    message!(OffsetCommitRequest { member_id: "g".repeat(bytes).into() })
}

pub(super) fn join(bytes: usize) -> Vec<u8> {
    let protocol = message!(JoinGroupRequestProtocol { name: "range".into(), metadata: vec![0; bytes].into() });
    frame(message!(JoinGroupRequest { group_id: "g".into(), member_id: "m".into(), protocols: vec![protocol] }), 5)
}

pub(super) fn fail(submission: PendingInput) {
    submission.reply(Err(Unavailable::Stopping));
}

#[tokio::test(start_paused = true)]
async fn producers_wait_for_memory_while_heartbeats_bypass_them() {
    let mut fixture = small_fixture();
    let producers: Vec<_> = (0..6).map(|_| send(&fixture, produce(90 * KB))).collect();
    idle().await;
    let mut submissions = fixture.inbox.drain();
    assert_eq!(submissions.len(), 2);
    assert_eq!(fixture.pool(Purpose::Produce).usage().waiting, 4);

    let (mut member, _) = connect(&fixture);
    member.submit(heartbeat(1), 1).await.unwrap();
    reply_to_heartbeat(fixture.inbox.next().await.remove(0));
    member.receive().await.unwrap();
    let _joining = send(&fixture, join(40 * KB));
    assert!(matches!(fixture.inbox.next().await[0].input(), Input::Coordinator(coordinator::Input::JoinGroup(_))));

    for _ in 0..3 {
        assert_eq!(submissions.len(), 2);
        submissions.into_iter().for_each(fail);
        idle().await;
        submissions = fixture.inbox.drain();
    }
    for (sending, _) in producers {
        sending.await.unwrap().read_frame().await.unwrap();
    }
    assert_eq!(used(&fixture), [0; 3]);
}

#[tokio::test(start_paused = true)]
async fn interleaved_frames_larger_than_every_pool_all_finish() {
    for bytes in [produce(500 * KB), join(500 * KB)] {
        let mut fixture = small_fixture();
        let clients = [(); 5].map(|()| {
            let bytes = bytes.clone();
            let (mut client, _) = connect(&fixture);
            tokio::spawn(async move {
                for piece in bytes.chunks(32 * KB) {
                    client.send_raw(piece).await.unwrap();
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
                client.read_frame().await.unwrap();
            })
        });
        for _ in &clients {
            let submission = fixture.inbox.next().await.remove(0);
            assert!(used(&fixture).iter().sum::<usize>() <= 200 * KB + 2 * bytes.len(), "{:?}", used(&fixture));
            fail(submission);
        }
        futures_util::future::try_join_all(clients).await.unwrap();
        assert_eq!(used(&fixture), [0; 3]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_disconnect_does_not_release_the_memory_of_a_queued_request() {
    let mut fixture = small_fixture();
    let (sending, task) = send(&fixture, produce(90 * KB));
    drop(sending.await.unwrap());
    assert!(matches!(task.await.unwrap(), CloseReason::Closed));
    assert!(fixture.used(Purpose::Produce) > 180 * KB);
    drop(fixture.inbox.next().await);
    assert_eq!(used(&fixture), [0; 3]);
}

#[tokio::test(start_paused = true)]
async fn parked_joins_and_requests_queued_after_them_hold_no_memory() {
    let mut fixture = small_fixture();
    let members: Vec<_> = (0..10).map(|_| send(&fixture, join(100 * KB))).collect();
    let mut parked = Vec::new();
    for _ in &members {
        parked.push(fixture.inbox.next().await.remove(0).into_parts().1);
    }
    let mut clients =
        futures_util::future::try_join_all(members.into_iter().map(|(sending, _)| sending)).await.unwrap();
    clients[0].submit(ListGroupsRequest::default(), 0).await.unwrap();
    clients[1].submit(commit(1), 8).await.unwrap();
    idle().await;
    assert_eq!(used(&fixture), [0; 3]);
    assert!(fixture.inbox.drain().is_empty());

    drop(parked.remove(0));
    let (_, response) = Response::decode(ApiKey::JoinGroup, 5, clients[0].read_frame().await.unwrap()).unwrap();
    let Response::JoinGroup(rejected) = response else { panic!("{response:?}") };
    assert_eq!((rejected.error_code, &*rejected.member_id), (ErrorCode::NotCoordinator.code(), "m"));
    assert!(matches!(fixture.inbox.next().await[0].input(), Input::Coordinator(coordinator::Input::ListGroups(_))));
}

#[tokio::test(start_paused = true)]
async fn small_requests_reserve_memory_beyond_the_unreserved_limit_and_wait_if_none_is_free() {
    let mut fixture = small_fixture();
    let (mut client, _) = connect(&fixture);
    for _ in 0..2 {
        client.submit(commit(25 * KB), 9).await.unwrap();
    }
    idle().await;
    assert_eq!(used(&fixture), [0; 3]);
    client.submit(commit(25 * KB), 9).await.unwrap();
    idle().await;
    assert!(fixture.used(Purpose::Request) > 25 * KB);

    let other_clients_memory = fixture.pool(Purpose::Request).charge(300 * KB);
    client.submit(commit(25 * KB), 9).await.unwrap();
    idle().await;
    let submissions = fixture.inbox.drain();
    assert_eq!(submissions.len(), 3);
    submissions.into_iter().for_each(fail);
    fail(fixture.inbox.next().await.remove(0));
    for _ in 0..4 {
        client.receive().await.unwrap();
    }
    drop(other_clients_memory);
    assert_eq!(used(&fixture), [0; 3]);
}

#[tokio::test(start_paused = true)]
async fn frame_reserves_memory_as_it_arrives_and_may_be_slow_if_it_makes_progress() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[("max.message.bytes", "10000000")]);
    let (mut client, _) = connect(&fixture);
    let request_frame = produce(3000 * KB);
    let pool = fixture.pool(Purpose::Receive);
    let others = pool.charge(pool.capacity() / 4);
    client.send_raw(&request_frame[..100]).await.unwrap();
    idle().await;
    assert_eq!(used(&fixture), [others.bytes(), 0, 0], "the length prefix alone reserves nothing");
    client.send_raw(&request_frame[100..20 * KB]).await.unwrap();
    idle().await;
    drop(others);
    assert_eq!(used(&fixture), [64 * 1024, 0, 0]);
    for piece in request_frame[20 * KB..].chunks(600 * KB) {
        tokio::time::sleep(Duration::from_secs(29)).await;
        client.send_raw(piece).await.unwrap();
    }
    assert_eq!(fixture.inbox.next().await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn produce_frame_reserves_its_whole_length_while_the_pool_is_mostly_free() {
    let fixture = Fixture::new();
    let (mut client, _) = connect(&fixture);
    let request_frame = produce(300 * KB);
    client.send_raw(&request_frame[..100]).await.unwrap();
    idle().await;
    assert_eq!(used(&fixture), [0; 3], "the length prefix alone reserves nothing");
    client.send_raw(&request_frame[100..2 * KB]).await.unwrap();
    idle().await;
    assert_eq!(used(&fixture), [request_frame.len() - 4, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn stalled_frame_times_out() {
    let fixture = small_fixture();
    let started_at = Instant::now();
    let (sending, task) = send(&fixture, produce(500 * KB)[..300 * KB].to_vec());
    let _client = sending.await.unwrap();
    assert!(matches!(task.await.unwrap(), CloseReason::FrameTimeout));
    assert_eq!((started_at.elapsed().as_secs(), used(&fixture)), (30, [0; 3]));
}

#[tokio::test(start_paused = true)]
async fn without_a_spool_an_unread_response_does_not_block_further_listings() {
    let mut fixture = small_fixture();
    fixture.fill_disk();
    let mut clients = [(); 6].map(|()| connect(&fixture));
    let mut submissions = Vec::new();
    for (client, _) in &mut clients {
        client.submit(ListGroupsRequest::default(), 0).await.unwrap();
        idle().await;
        submissions.extend(fixture.inbox.drain());
    }
    assert!(submissions.len() == 5, "only a few are built at once");
    let groups = vec![message!(ListedGroup { group_id: "g".repeat(KB).into() }); 400];
    submissions.remove(0).reply(Ok(Reply::Response(message!(ListGroupsResponse { groups: groups }).into())));
    idle().await;
    submissions.into_iter().for_each(fail);

    let started_at = Instant::now();
    assert_eq!(fixture.inbox.next().await.len(), 1);
    assert!(started_at.elapsed() <= 2 * PATIENCE);
    let Response::ListGroups(response) = clients[0].0.receive().await.unwrap() else { panic!() };
    assert_eq!(response.groups.len(), 400);
}

#[tokio::test(start_paused = true)]
async fn large_long_poll_completes_early_only_under_memory_contention() {
    let fixture = small_fixture();
    let Request::Fetch(mut fetch) = samples::request(ApiKey::Fetch, 12) else { panic!() };
    fetch.max_wait_ms = 600_000;
    fetch.rack_id = "r".repeat(30 * KB).into();
    let mut bytes = frame(*fetch, 12);
    // Stray bytes after the request make its frame large.
    bytes.resize(100 * KB + 4, 0);
    bytes[..4].copy_from_slice(&100_000_i32.to_be_bytes());
    let mut client = send(&fixture, bytes).0.await.unwrap();
    assert!(tokio::time::timeout(Duration::from_mins(1), client.read_frame()).await.is_err());
    let _all = fixture.pool(Purpose::Request).reserve(300 * KB).await;
    client.read_frame().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn short_listing_overtakes_a_queue_of_listings_of_unknown_size() {
    let mut fixture = small_fixture();
    let mut clients = [(); 20].map(|()| connect(&fixture));
    for (client, _) in &mut clients {
        client.submit(ListGroupsRequest::default(), 0).await.unwrap();
    }
    idle().await;
    let (mut healthy, _) = connect(&fixture);
    healthy.submit(streamkeeper_protocol::messages::MetadataRequest::default(), 12).await.unwrap();
    idle().await;

    let mut running = fixture.inbox.drain();
    fail(running.remove(0));
    let response = tokio::time::timeout(Duration::from_secs(1), healthy.receive()).await;
    assert!(matches!(response, Ok(Ok(Response::Metadata(_)))));
}
