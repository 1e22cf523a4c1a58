//! Scripted scenarios for specific interleavings and for timings, which are exact in virtual time.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_batch::{BatchBuilder, NewRecord};
use streamkeeper_client::admin::{Admin, AdminOptions, Isolation, TopicPartition, TransactionalWriter};
use streamkeeper_client::records::earliest_and_latest_offsets;
use streamkeeper_protocol::messages::StreamsGroupDescribeRequest;
use streamkeeper_protocol::{ApiKey, message};
use tokio::time::{Instant, sleep};

use super::cluster;
use super::member::{CoordinatorConnection, Member};
use super::process::GatewayProcess;
use super::sim::evict;
use super::world::{GROUP, TOPIC, World};

const OK: Option<ErrorCode> = Some(ErrorCode::None);

/// Starts an active gateway, a standby gateway, and a member that owns all tasks.
pub(super) async fn setup() -> (Arc<World>, [Arc<GatewayProcess>; 2], Member) {
    let world = World::new(1, true).await;
    let east = GatewayProcess::start(&world, "east");
    east.wait_until_active().await;
    let west = GatewayProcess::start(&world, "west");
    let mut anna = Member::new(&world, "anna");
    heartbeat_until_owning_all_tasks(&mut anna).await;
    (world, [east, west], anna)
}

pub(super) async fn heartbeat_until_owning_all_tasks(member: &mut Member) {
    for _ in 0..30 {
        member.heartbeat().await;
        if member.owned.len() == 6 {
            return;
        }
        sleep(Duration::from_millis(500)).await;
    }
    panic!("the member only owns {:?}", member.owned);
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

async fn startup_error(world: &Arc<World>) -> String {
    let gateway = GatewayProcess::start(world, "north");
    sleep(Duration::from_secs(1)).await;
    gateway.failure.lock().take().expect("the gateway exited with an error")
}

#[tokio::test(start_paused = true)]
async fn failover_is_fast_and_members_keep_their_tasks() {
    for is_killed in [false, true] {
        let (_world, [east, west], mut anna) = setup().await;
        let before = (anna.epoch, anna.owned.clone());
        let stopped_at = Instant::now();
        if is_killed {
            east.kill.cancel();
        } else {
            east.stop.cancel();
        }
        west.wait_until_active().await;
        assert!(stopped_at.elapsed() < Duration::from_secs(1), "{:?}", stopped_at.elapsed());
        assert_eq!([anna.heartbeat().await, anna.heartbeat().await, anna.commit().await], [None, OK, OK]);
        assert_eq!((anna.epoch, anna.owned), before);
    }
}

#[tokio::test(start_paused = true)]
async fn standby_that_has_never_reached_the_holder_leaves_it_the_lease() {
    let world = World::new(1, true).await;
    let east = GatewayProcess::start(&world, "east");
    east.wait_until_active().await;
    let _behind_firewall = std::mem::take(&mut *world.ports.lock());
    let west = GatewayProcess::start(&world, "west");
    sleep(Duration::from_secs(30)).await;
    assert_eq!((east.is_active(), west.is_active()), (true, false));
}

#[tokio::test(start_paused = true)]
async fn dead_members_transaction_is_aborted_unless_its_instance_has_restarted() {
    for (process_id, fenced) in [("bert", &["anna"][..]), ("anna", &[])] {
        let (world, _gateways, mut anna) = setup().await;
        assert_eq!(anna.begin_transaction().await.map(|(_, code)| code), Some(0));
        drop(anna);
        let mut bert = Member::new(&world, "bert");
        bert.process_id = process_id.to_owned();
        heartbeat_until_owning_all_tasks(&mut bert).await;
        sleep(Duration::from_millis(500)).await;
        assert_eq!(admin(&world).await.describe_transaction("anna").await.unwrap().is_ongoing(), fenced.is_empty());
        assert_eq!(world.checker.lock().fenced, fenced);
    }
}

#[tokio::test(start_paused = true)]
async fn delayed_commit_is_fenced_once_its_tasks_are_reassigned() {
    let (world, _gateways, mut anna) = setup().await;
    world.cluster.delays.lock().push((ApiKey::OffsetCommit, Duration::from_secs(20)));
    assert_eq!(anna.commit().await, None);
    heartbeat_until_owning_all_tasks(&mut Member::new(&world, "bert")).await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(world.checker.lock().commit_count, 0);
}

#[tokio::test(start_paused = true)]
async fn commit_abandoned_by_its_client_is_not_retried_after_a_newer_one() {
    let (world, _gateways, mut anna) = setup().await;
    world.cluster.delays.lock().push((ApiKey::OffsetCommit, Duration::from_secs(4)));
    assert_eq!(anna.commit().await, None);
    evict(&world, GROUP, "streamkeeper").await;
    anna.commits.timeout = Duration::from_secs(10);
    assert_eq!(anna.commit().await, OK);
    sleep(Duration::from_secs(20)).await;
    assert_eq!(world.checker.lock().commit_count, 6, "one for each partition");
}

#[tokio::test(start_paused = true)]
async fn members_and_active_gateway_survive_unavailable_coordinators() {
    let (world, [east, _west], mut anna) = setup().await;
    world.cluster.is_loading.store(true, Ordering::Relaxed);
    sleep(Duration::from_secs(100)).await;
    assert!(east.is_active());
    world.cluster.is_loading.store(false, Ordering::Relaxed);
    assert_eq!((anna.heartbeat().await, anna.owned.len()), (OK, 6));
}

#[tokio::test(start_paused = true)]
async fn fenced_gateway_cannot_commit_after_rejoining() {
    let (world, [east, west], mut anna) = setup().await;
    world.cluster.delays.lock().extend([(ApiKey::Heartbeat, Duration::from_secs(6)); 8]);
    evict(&world, "sim-gateway", "active").await;
    west.wait_until_active().await;
    sleep(Duration::from_millis(200)).await;
    assert!(east.is_active());
    anna.commits.gateways = vec!["east"];
    assert_ne!(anna.commit().await, OK);
    assert_eq!((world.checker.lock().commit_count, east.is_active()), (0, false));
    anna.commits.gateways = vec!["west"];
    assert_eq!(anna.commit().await, OK);
}

#[tokio::test(start_paused = true)]
async fn delayed_end_txn_does_not_commit_part_of_the_next_transaction() {
    let world = World::new(1, true).await;
    let partition = TopicPartition::new(TOPIC, 0);
    let mut writer = TransactionalWriter::take_over(admin(&world).await, "id", partition.clone()).await.unwrap();
    world.cluster.delays.lock().push((ApiKey::EndTxn, Duration::from_secs(7)));
    assert_eq!(writer.write(vec![batch("a", "1")]).await.unwrap(), 0);
    world.cluster.delays.lock().extend([0, 4].map(|seconds| (ApiKey::Produce, Duration::from_secs(seconds))));
    assert_eq!(writer.write(vec![batch("b", "2"), batch("c", "3")]).await.unwrap(), 3);
    let [_, ends] =
        earliest_and_latest_offsets(&mut admin(&world).await, &[partition], Isolation::ReadCommitted).await.unwrap();
    assert_eq!(ends.into_values().collect::<Vec<_>>(), [5], "three records and two markers");
}

#[tokio::test(start_paused = true)]
async fn empty_group_is_kept_while_the_upstream_cluster_has_its_offsets() {
    for (has_offsets, expected) in [(true, (0, "Empty")), (false, (ErrorCode::GroupIdNotFound.code(), ""))] {
        let (world, [east, west], mut anna) = setup().await;
        if has_offsets {
            assert_eq!(anna.commit().await, OK);
        }
        sleep(Duration::from_mins(11)).await;
        east.stop.cancel();
        west.wait_until_active().await;
        let request = message!(StreamsGroupDescribeRequest { group_ids: vec![GROUP.into()] });
        let group = CoordinatorConnection::new(&world, 5).send(&request, 0).await.unwrap().groups.remove(0);
        assert_eq!((group.error_code, group.group_state.as_str()), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn upstream_cluster_without_transactions_is_rejected() {
    let world = World::new(1, true).await;
    *world.cluster.unsupported_api.lock() = Some(ApiKey::TxnOffsetCommit);
    let expected = "the upstream cluster does not support TxnOffsetCommit version 3; the gateway requires Apache Kafka 3.0 or later";
    assert_eq!(startup_error(&world).await, expected);
}

#[tokio::test(start_paused = true)]
async fn newer_or_foreign_journal_is_rejected() {
    for (key, reason) in [
        ("format-99", "version \"9.0\" wrote it in a newer format; run that version or a later one"),
        ("order-1", "it contains records from another application; choose another --name"),
    ] {
        let (world, _gateways, _) = setup().await;
        let writer =
            TransactionalWriter::take_over(admin(&world).await, "other", TopicPartition::new("sim-journal", 0)).await;
        writer.unwrap().write(vec![batch(key, "9.0")]).await.unwrap();
        assert_eq!(
            startup_error(&world).await,
            format!("topic sim-journal cannot be used as the gateway's journal: {reason}")
        );
    }
}
