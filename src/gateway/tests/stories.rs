//! Single cases whose order matters, and times, which are exact here.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::cluster;
use super::machine::Machine;
use super::member::{Line, Member};
use super::sim::oust;
use super::world::{GROUP, TOPIC, World};
use crate::client::admin::{Admin, AdminOptions, Isolation, TopicPartition, TransactionalWriter};
use crate::client::records::bounds;
use crate::gateway::lock;
use crate::protocol::batch::{BatchBuilder, NewRecord};
use crate::protocol::messages::StreamsGroupDescribeRequest;
use crate::protocol::{ApiKey, message};
use crate::types::ErrorCode;

const OK: Option<ErrorCode> = Some(ErrorCode::None);

/// An active gateway, one that waits, and a member with all tasks.
async fn begin() -> (Arc<World>, [Arc<Machine>; 2], Member) {
    let world = World::new(1, true).await;
    let east = Machine::start(&world, "east");
    east.until_active().await;
    let west = Machine::start(&world, "west");
    let mut anna = Member::new(&world, "anna");
    get_all_tasks(&mut anna).await;
    (world, [east, west], anna)
}

async fn get_all_tasks(member: &mut Member) {
    for _ in 0..30 {
        member.heartbeat().await;
        if member.owned.len() == 6 {
            return;
        }
        sleep(Duration::from_millis(500)).await;
    }
    panic!("it has only {:?}", member.owned);
}

async fn admin(world: &Arc<World>) -> Admin {
    let options = AdminOptions { request_timeout: Duration::from_secs(5), ..AdminOptions::default() };
    Admin::connect_with(&["cluster:0"], options, cluster::security(world)).await.unwrap()
}

fn batch(key: &str, value: &str) -> BatchBuilder {
    let mut batch = BatchBuilder::new();
    batch
        .push(&NewRecord { key: Some(key.as_bytes()), value: Some(value.as_bytes()), ..NewRecord::default() })
        .unwrap();
    batch
}

async fn failure_of_a_start(world: &Arc<World>) -> String {
    let machine = Machine::start(world, "north");
    sleep(Duration::from_secs(1)).await;
    lock(&machine.failure).take().expect("it has ended")
}

#[tokio::test(start_paused = true)]
async fn the_next_gateway_serves_soon_and_members_keep_their_tasks() {
    for (is_killed, seconds) in [(false, 1), (true, 11)] {
        let (_world, [east, west], mut anna) = begin().await;
        let (before, ended) = ((anna.epoch, anna.owned.clone()), Instant::now());
        if is_killed { &east.kill } else { &east.stop }.cancel();
        west.until_active().await;
        assert!(ended.elapsed() < Duration::from_secs(seconds), "{:?}", ended.elapsed());
        assert_eq!([anna.heartbeat().await, anna.heartbeat().await, anna.commit().await], [None, OK, OK]);
        assert_eq!((anna.epoch, anna.owned), before);
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_that_is_held_up_does_not_count_once_its_tasks_have_moved() {
    let (world, _machines, mut anna) = begin().await;
    lock(&world.cluster.delays).push((ApiKey::OffsetCommit, Duration::from_secs(20)));
    assert_eq!(anna.commit().await, None);
    get_all_tasks(&mut Member::new(&world, "bert")).await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(lock(&world.ledger).commits, 0);
}

#[tokio::test(start_paused = true)]
async fn a_commit_that_its_client_has_given_up_is_not_sent_again_behind_a_later_one() {
    let (world, _machines, mut anna) = begin().await;
    lock(&world.cluster.delays).push((ApiKey::OffsetCommit, Duration::from_secs(4)));
    assert_eq!(anna.commit().await, None);
    oust(&world, GROUP, "streamkeeper").await;
    anna.commits.patience = Duration::from_secs(10);
    assert_eq!(anna.commit().await, OK);
    sleep(Duration::from_secs(20)).await;
    assert_eq!(lock(&world.ledger).commits, 6, "one for each partition");
}

#[tokio::test(start_paused = true)]
async fn members_and_the_active_gateway_outlast_a_cluster_without_coordinators() {
    let (world, [east, _west], mut anna) = begin().await;
    world.cluster.is_loading.store(true, Ordering::Relaxed);
    sleep(Duration::from_secs(100)).await;
    assert!(east.is_active());
    world.cluster.is_loading.store(false, Ordering::Relaxed);
    assert_eq!((anna.heartbeat().await, anna.owned.len()), (OK, 6));
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_was_replaced_cannot_commit_under_a_seat_that_it_takes_back() {
    let (world, [east, west], mut anna) = begin().await;
    lock(&world.cluster.delays).extend([(ApiKey::Heartbeat, Duration::from_secs(6)); 8]);
    oust(&world, "sim-gateway", "active").await;
    west.until_active().await;
    sleep(Duration::from_millis(200)).await;
    assert!(east.is_active());
    anna.commits.gateways = vec!["east"];
    assert_ne!(anna.commit().await, OK);
    assert_eq!((lock(&world.ledger).commits, east.is_active()), (0, false));
    anna.commits.gateways = vec!["west"];
    assert_eq!(anna.commit().await, OK);
}

#[tokio::test(start_paused = true)]
async fn an_end_that_arrives_late_does_not_commit_half_of_the_next_round() {
    let (world, partition) = (World::new(1, true).await, TopicPartition::new(TOPIC, 0));
    let mut writer = TransactionalWriter::take_over(admin(&world).await, "id", partition.clone()).await.unwrap();
    lock(&world.cluster.delays).push((ApiKey::EndTxn, Duration::from_secs(7)));
    assert_eq!(writer.write(vec![batch("a", "1")]).await.unwrap(), 0);
    lock(&world.cluster.delays).extend([0, 4].map(|seconds| (ApiKey::Produce, Duration::from_secs(seconds))));
    assert_eq!(writer.write(vec![batch("b", "2"), batch("c", "3")]).await.unwrap(), 3);
    let [_, ends] = bounds(&mut admin(&world).await, &[partition], Isolation::ReadCommitted).await.unwrap();
    assert_eq!(ends.into_values().collect::<Vec<_>>(), [5], "three records and two markers");
}

#[tokio::test(start_paused = true)]
async fn an_empty_group_stays_as_long_as_the_cluster_has_offsets_of_it() {
    for (has_offsets, told) in [(true, (0, "Empty")), (false, (ErrorCode::GroupIdNotFound.code(), ""))] {
        let (world, [east, west], mut anna) = begin().await;
        if has_offsets {
            assert_eq!(anna.commit().await, OK);
        }
        sleep(Duration::from_mins(11)).await;
        east.stop.cancel();
        west.until_active().await;
        let request = message!(StreamsGroupDescribeRequest { group_ids: vec![GROUP.into()] });
        let group = Line::new(&world, 5).ask(&request, 0).await.unwrap().groups.remove(0);
        assert_eq!((group.error_code, group.group_state.as_str()), told);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_without_transactions_is_told_so() {
    let world = World::new(1, true).await;
    *lock(&world.cluster.lacks) = Some(ApiKey::TxnOffsetCommit);
    let told = "the cluster lacks TxnOffsetCommit version 3; a gateway needs what Apache Kafka has since 3.0";
    assert_eq!(failure_of_a_start(&world).await, told);
}

#[tokio::test(start_paused = true)]
async fn a_journal_that_is_newer_or_not_ours_is_refused() {
    for (key, why) in [
        ("format-99", "version \"9.0\" has written a newer format; start that one"),
        ("order-1", "it has records of somebody else; choose another --name"),
    ] {
        let (world, _machines, _) = begin().await;
        let writer =
            TransactionalWriter::take_over(admin(&world).await, "other", TopicPartition::new("sim-journal", 0)).await;
        writer.unwrap().write(vec![batch(key, "9.0")]).await.unwrap();
        assert_eq!(
            failure_of_a_start(&world).await,
            format!("topic sim-journal is no journal that this gateway can use: {why}")
        );
    }
}
