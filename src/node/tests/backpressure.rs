//! Who waits while a checkpoint or a write is slow.

use futures_util::future::poll_immediate;
use streamkeeper_platform::budget::Flow;
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::{CreateTopicsRequest, OffsetCommitRequest};
use streamkeeper_protocol::{ApiKey, Response, message};
use streamkeeper_state::{ConnectionId, coordinator, metadata};

use super::harness::Harness;
use crate::testing::{context, submit};
use crate::{Durability, Handle, Input, RequestKind, Turn};

const PARTITIONS: i32 = 100;

async fn create_topic(handle: &Handle) {
    let topic = message!(CreatableTopic { name: "wide".into(), num_partitions: PARTITIONS, replication_factor: 1 });
    let request = message!(CreateTopicsRequest { topics: vec![topic] });
    submit(handle, |to| Input::Metadata(metadata::Input::CreateTopics(context(to, 7, request)))).await;
}

async fn commit(handle: &Handle, group: &str, turn: Option<Turn>) {
    let partitions = (0..PARTITIONS).map(|index| message!(OffsetCommitRequestPartition { partition_index: index }));
    let topic = message!(OffsetCommitRequestTopic { name: "wide".into(), partitions: partitions.collect() });
    let request = message!(OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic]
    });
    let input = |to| Input::Coordinator(coordinator::Input::OffsetCommit(context(to, 8, request)));
    let response = handle.reserve().await.unwrap().in_turn(turn).submit(input).await;
    let Ok(Response::OffsetCommit(response)) = response else { panic!() };
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
}

#[tokio::test]
async fn only_bulk_requests_wait_for_the_checkpoint_of_a_large_one() {
    let settings =
        [("journal.max.bytes", "268435456"), ("checkpoint.interval.ms", "600000"), ("memory.budget.bytes", "8388608")];
    let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &settings);
    let runtime = harness.start(&harness.disk()).unwrap();
    let handle = runtime.handle();
    let turns = handle.turns();
    create_topic(handle).await;
    let take = |is_bulk| {
        let kind = RequestKind { api: ApiKey::OffsetCommit, elements: 1, connection: ConnectionId(1), is_bulk };
        turns.take(kind, Flow::default())
    };

    let pause = harness.pause_checkpoints();
    for group in ["small", &"g".repeat(30_000)] {
        let mut turn = take(false).await;
        assert!(turns.try_make_bulk(&mut turn), "little has changed");
        commit(handle, group, Some(turn)).await;
        commit(handle, "healthy", None).await;
    }
    assert!(!turns.try_make_bulk(&mut take(false).await));

    drop(pause);
    assert!(turns.try_make_bulk(&mut take(true).await));
    runtime.stop().await.unwrap();
}

#[tokio::test]
async fn turn_of_a_write_lasts_until_it_is_written_and_does_not_hold_up_heartbeats() {
    let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &[]);
    let runtime = harness.start(&harness.disk()).unwrap();
    let handle = runtime.handle();
    let turns = handle.turns();
    create_topic(handle).await;
    let take = |api| {
        let kind = RequestKind { api, elements: 8_000, connection: ConnectionId(1), is_bulk: false };
        Box::pin(turns.take(kind, Flow::default()))
    };

    let pause = handle.pause().await.unwrap();
    let mut first = Box::pin(commit(handle, "first", Some(take(ApiKey::OffsetCommit).await)));
    let mut second = Box::pin(commit(handle, "second", Some(take(ApiKey::StreamsGroupHeartbeat).await)));
    assert_eq!((poll_immediate(&mut first).await, poll_immediate(&mut second).await), (None, None));
    // This turn is free once the sequencer has decided both commits.
    take(ApiKey::StreamsGroupHeartbeat).await;
    assert!(poll_immediate(take(ApiKey::Produce)).await.is_none());

    drop(pause);
    first.await;
    second.await;
    take(ApiKey::Produce).await;
    runtime.stop().await.unwrap();
}
