//! Who waits while a checkpoint is slow.

use super::harness::Harness;
use super::transactions::submit;
use super::workload::context;
use crate::protocol::messages::create_topics_request::CreatableTopic;
use crate::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use crate::protocol::messages::{CreateTopicsRequest, OffsetCommitRequest};
use crate::protocol::{Response, message};
use crate::runtime::{Clock, Durability, Expense, Handle, Input, Turn};
use crate::state::{coordinator, metadata};

const PARTITIONS: i32 = 100;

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
    let topic = message!(CreatableTopic { name: "wide".into(), num_partitions: PARTITIONS, replication_factor: 1 });
    let request = message!(CreateTopicsRequest { topics: vec![topic] });
    submit(handle, |to| Input::Metadata(metadata::Input::CreateTopics(context(to, 7, request)))).await;

    let pause = harness.pause_checkpoints();
    for group in ["small", &"g".repeat(30_000)] {
        commit(handle, group, Some(turns.try_take(Expense::Bulk).expect("little has changed"))).await;
        commit(handle, "healthy", None).await;
    }
    assert!(turns.try_take(Expense::Bulk).is_none());
    assert!(turns.try_take(Expense::Cpu).is_some());

    drop(pause);
    turns.take(Expense::Bulk).await;
    runtime.stop().await.unwrap();
}
