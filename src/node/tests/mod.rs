//! Tests of the complete runtime on a simulated disk with power losses and I/O errors.

mod backpressure;
mod disk_errors;
mod full_disk;
mod harness;
mod limits;
mod loading;
mod requests;
mod scaling;
mod sim;
mod stalls;
mod state_memory;
mod transactions;
mod workload;

use std::time::Duration;

use streamkeeper_platform::clock::Clock;
use streamkeeper_storage::disk::sim::Fault;
use streamkeeper_storage::store::power_loss;

use super::*;
use crate::testing::SubmitAny;
use harness::{CrashImage, Harness};
use workload::Workload;

/// Simulates a power loss at each crash image and another during recovery, then checks the recovered state.
async fn check_recovery(harness: &mut Harness, workload: &Workload, images: Vec<CrashImage>) {
    assert!(!images.is_empty());
    for image in images {
        let acknowledged = image.acknowledged;
        let label = harness.label();
        let disk = harness.lose_power(&image);
        let disk = harness.lose_power_again_while_loading(&disk);
        let runtime = harness.start(&disk).unwrap_or_else(|error| panic!("{label}: {error}"));
        let prefix = workload.recovered_prefix(runtime.handle()).await;
        let last_recovered =
            prefix.unwrap_or_else(|state| panic!("{label}: {state:?} matches no prefix of the operations"));
        assert!(
            last_recovered >= acknowledged,
            "{label}: operation {acknowledged} was acknowledged, {last_recovered} is the last one recovered"
        );
        runtime.crash().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_survive_power_loss() {
    for seed in 0..power_loss::image_count(10).div_ceil(10) {
        let mut harness = Harness::new(seed, Durability::Synced);
        let mut workload = Workload::new(seed);
        let disk = harness.disk();
        let runtime = harness.start(&disk).unwrap();
        workload.run(&runtime, &harness, 400).await;
        runtime.crash().await;
        let images = harness.sample_images(10);
        check_recovery(&mut harness, &workload, images).await;
    }
}

/// Acknowledgements do not wait for an fsync here, so the most recent operations may be lost. No operation may be
/// partly lost.
#[tokio::test(flavor = "multi_thread")]
async fn power_loss_with_relaxed_durability_recovers_a_prefix() {
    for seed in 0..power_loss::image_count(10).div_ceil(10) {
        let mut harness = Harness::new(seed, Durability::Relaxed);
        let mut workload = Workload::new(seed);
        let disk = harness.disk();
        let runtime = harness.start(&disk).unwrap();
        workload.run(&runtime, &harness, 400).await;
        runtime.crash().await;
        let mut images = harness.sample_images(10);
        for image in &mut images {
            image.acknowledged = 0;
        }
        check_recovery(&mut harness, &workload, images).await;
    }
}

/// Nothing decided after a failed write becomes durable, so none of it may be acknowledged or read.
#[tokio::test(flavor = "multi_thread")]
async fn nothing_undurable_is_acknowledged_after_a_failed_write() {
    for seed in 0..power_loss::image_count(10).div_ceil(2) {
        let mut harness = Harness::new(seed, Durability::Synced);
        let mut workload = Workload::new(seed);
        let disk = harness.disk();
        let runtime = harness.start(&disk).unwrap();
        workload.run(&runtime, &harness, 50).await;
        let fault = [Fault::Sync, Fault::Write, Fault::ShortWrite][usize::try_from(seed % 3).unwrap()];
        disk.fail(fault, 1 + seed % 20);
        workload.run(&runtime, &harness, 2_000).await;
        let failure = runtime.stop().await;
        assert!(failure.is_err(), "seed {seed}: {fault:?} was not detected");
        harness.sample_images(0);
        harness.capture_image();
        let images = harness.sample_images(1);
        check_recovery(&mut harness, &workload, images).await;
    }
}

/// Directory operations are rarer than file writes: they happen on a journal roll, a checkpoint or a compaction.
#[tokio::test(flavor = "multi_thread")]
async fn failed_directory_operations_lose_no_data() {
    for seed in 0..power_loss::image_count(10).div_ceil(2) {
        let mut harness = Harness::new(seed, Durability::Synced);
        let mut workload = Workload::new(seed);
        let disk = harness.disk();
        let runtime = harness.start(&disk).unwrap();
        workload.run(&runtime, &harness, 50).await;
        let fault = if seed % 2 == 0 { Fault::SyncDir } else { Fault::Namespace };
        disk.fail(fault, 1 + seed % 5);
        workload.run(&runtime, &harness, 1_000).await;
        // Failing to delete an obsolete file is not fatal. Any other failure is.
        let _ = runtime.stop().await;
        harness.sample_images(0);
        harness.capture_image();
        let images = harness.sample_images(1);
        check_recovery(&mut harness, &workload, images).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[allow(clippy::await_holding_lock, reason = "only the committer thread waits for this lock")]
async fn change_is_neither_acknowledged_nor_visible_before_fsync() {
    let harness = Harness::new(1, Durability::Synced);
    let disk = harness.disk();
    let runtime = harness.start(&disk).unwrap();
    let handle = runtime.handle();
    workload::create_topic(handle).await;
    let journal = || disk.contents().into_iter().filter(|(path, _)| path.contains("/journal/")).collect::<Vec<_>>();

    let sync_delay_guard = disk.delay_syncs();
    let before = journal();
    let mut committed = handle.reserve().await.unwrap().submit_any(|to| workload::commit(to, 7, &[0]));
    while journal() == before {
        tokio::task::yield_now().await;
    }
    // The commit is written but not synced, and this `OffsetFetch` reads it.
    let mut fetched = Box::pin(workload::committed_offsets(handle));
    for _ in 0..100 {
        assert!(tokio::time::timeout(Duration::ZERO, &mut committed).await.is_err(), "acknowledged before the fsync");
        assert!(tokio::time::timeout(Duration::ZERO, &mut fetched).await.is_err(), "visible before the fsync");
    }
    drop(sync_delay_guard);
    committed.await.unwrap();
    assert_eq!(fetched.await.unwrap(), [(0, 7)].into());
    runtime.stop().await.unwrap();
}

/// A connection reserves its inbox slot before decoding a request, and the runtime may be stopped in between.
#[tokio::test(flavor = "multi_thread")]
async fn request_with_a_slot_reserved_before_shutdown_gets_a_reply() {
    let harness = Harness::new(1, Durability::Synced);
    let runtime = harness.start(&harness.disk()).unwrap();
    let handle = runtime.handle().clone();
    let slot = handle.reserve().await.unwrap();
    let stopping = tokio::spawn(runtime.stop());
    while handle.reserve().await.is_ok() {
        tokio::task::yield_now().await;
    }
    let response = tokio::time::timeout(Duration::from_mins(1), slot.submit_any(workload::offset_fetch)).await;
    assert!(response.expect("the request gets a reply").is_ok());
    stopping.await.unwrap().unwrap();
}

#[tokio::test]
async fn requests_wait_while_the_queue_is_full() {
    use futures_util::FutureExt;

    let settings = [("queued.max.requests", "2")];
    let harness = Harness::new(0, Durability::Synced).with(Clock::system(), &settings);
    let runtime = harness.start(&harness.disk()).unwrap();
    let handle = runtime.handle().clone();
    let first = handle.reserve().await.unwrap();
    let second = handle.reserve().await.unwrap();
    assert!(handle.reserve().now_or_never().is_none());
    drop(first);
    let third = handle.reserve().await.unwrap();
    drop((second, third));
    runtime.stop().await.unwrap();
}
