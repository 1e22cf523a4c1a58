//! Tests of the runtime on a disk that fills up.

use streamkeeper_base::types::{ErrorCode, Offset};
use streamkeeper_cluster::partitions;
use streamkeeper_protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper_protocol::messages::{
    AddPartitionsToTxnRequest, CreateTopicsRequest, DeleteTopicsRequest, DeleteTopicsResponse,
};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::{ReplyTo, metadata, transactions};
use streamkeeper_storage::disk::Disk;
use streamkeeper_storage::disk::sim::SimDisk;

use super::requests::{join_classic, join_consumers, join_shares, join_streams};
use super::workload::{TOPIC, append, commit, committed_offsets, create_topic, partition_of};
use super::*;
use crate::testing::{SubmitAny, context};
use crate::{Call, ClusterInput, ClusterReply};

async fn submit(handle: &Handle, make_input: impl FnOnce(ReplyTo) -> Input) -> Result<Reply, Unavailable> {
    handle.reserve().await?.submit_any(make_input).await
}

/// Appends one record of nearly the maximum size that the workload generates.
async fn append_one(handle: &Handle) -> Result<Reply, Unavailable> {
    let partition = partition_of(handle, 0);
    submit(handle, |to| append(to, 81, partition, 1)).await
}

fn create(to: ReplyTo, name: &str) -> Input {
    let topic = message!(CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1 });
    Input::Metadata(metadata::Input::CreateTopics(context(
        to,
        7,
        message!(CreateTopicsRequest { topics: vec![topic] }),
    )))
}

async fn delete_topic(handle: &Handle) -> DeleteTopicsResponse {
    let request = message!(DeleteTopicsRequest { topic_names: vec![TOPIC.into()] });
    match submit(handle, |to| Input::Metadata(metadata::Input::DeleteTopics(context(to, 5, request)))).await {
        Ok(Reply::Response(Response::DeleteTopics(response))) => *response,
        other => panic!("{other:?}"),
    }
}

/// Appends until an append is rejected, and returns the error.
async fn append_until_rejected(handle: &Handle) -> Unavailable {
    for _ in 0..10_000 {
        if let Err(rejection) = append_one(handle).await {
            return rejection;
        }
    }
    panic!("the disk never fills up")
}

/// Sets the free space to a value below the minimum, and waits until the runtime has seen it.
async fn leave_free(disk: &SimDisk, handle: &Handle, free_bytes: u64, is_half_used: bool) {
    disk.set_free_bytes(free_bytes);
    let mut low_disk_space = handle.shared.runtime.shared.low_disk_space.clone();
    low_disk_space.wait_for(|low| low.is_some_and(|low| low.is_half_used == is_half_used)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn small_segment_is_rolled_by_age_only_if_there_is_space_for_its_index() {
    let clock = Clock::system();
    let settings = [("disk.free.min.bytes", "40000000"), ("log.roll.ms", "3600000"), ("log.retention.ms", "-1")];
    let harness = Harness::new(1, Durability::Synced).with(clock.clone(), &settings);
    let disk = harness.disk();
    disk.set_capacity(160_000_000);
    let runtime = harness.start_without_images(&disk).unwrap();
    let handle = runtime.handle();
    create_topic(handle).await;
    append_one(handle).await.unwrap();
    let log = handle.logs().get(partition_of(handle, 0)).unwrap();

    for (free_bytes, is_half_used) in [(10_000_000, true), (35_000_000, false)] {
        leave_free(&disk, handle, free_bytes, is_half_used).await;
        clock.advance(Duration::from_hours(2));
        handle.catch_up().await.unwrap();
        assert_eq!(log.nonempty_active_segment().is_some(), is_half_used);
    }
    runtime.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn members_can_join_until_half_of_the_minimum_is_used() {
    let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &[("disk.free.min.bytes", "40000000")]);
    let disk = harness.disk();
    disk.set_capacity(160_000_000);
    let runtime = harness.start_without_images(&disk).unwrap();
    let handle = runtime.handle();
    create_topic(handle).await;
    let joins: [fn(ReplyTo) -> Input; 4] = [
        |to| join_classic(to, 4, "classic", 1),
        |to| join_consumers(to, "consumers", "m"),
        |to| join_shares(to, "shares", "m"),
        |to| join_streams(to, "streams", "m"),
    ];

    for (free_bytes, is_rejected) in [(35_000_000, false), (10_000_000, true)] {
        leave_free(&disk, handle, free_bytes, is_rejected).await;
        for join in joins {
            assert_eq!(matches!(submit(handle, join).await, Err(Unavailable::LowDiskSpace(_))), is_rejected);
        }
    }
    runtime.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn low_disk_space_rejects_only_requests_that_add_data() {
    // Disable retention, which would delete the old records and free the disk.
    let settings = [("disk.free.min.bytes", "4000000"), ("log.retention.ms", "-1")];
    let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &settings);
    let disk = harness.disk();
    disk.set_capacity(16_000_000);
    let runtime = harness.start_without_images(&disk).unwrap();
    let handle = runtime.handle();
    create_topic(handle).await;
    submit(handle, |to| commit(to, 1, &[0])).await.unwrap();

    append_until_rejected(handle).await;
    // Drop free space so far below the minimum that a checkpoint cannot restore it. Otherwise the low-space state could
    // end at any moment.
    disk.set_free_bytes(3_000_000);
    let rejection = append_until_rejected(handle).await;
    assert!(matches!(rejection, Unavailable::LowDiskSpace(_)), "{rejection}");
    assert_eq!(rejection.partition_error_code(), ErrorCode::KafkaStorageError);
    assert_eq!(rejection.coordinator_error_code(), ErrorCode::CoordinatorLoadInProgress);
    assert!(
        disk.volume(&harness.options().data_dir).unwrap().usable_bytes > 500_000,
        "the reserved space is still free"
    );
    assert!(handle.low_disk_space().is_some());
    let add_partitions = |to| {
        let request = AddPartitionsToTxnRequest::default();
        Input::Transactions(transactions::Input::AddPartitionsToTxn(context(to, 3, request)))
    };
    for input in [|to| commit(to, 2, &[0]), |to| create(to, "more"), add_partitions] {
        assert!(matches!(submit(handle, input).await, Err(Unavailable::LowDiskSpace(_))));
    }

    assert_eq!(committed_offsets(handle).await.unwrap(), [(0, 1)].into(), "reads still work");
    let partition = partition_of(handle, 0);
    let advance_log_start = |to| {
        Input::Extension(ClusterInput::Partitions(partitions::Input::AdvanceLogStartOffset {
            to,
            partition,
            offset: Offset(3),
        }))
    };
    assert!(matches!(
        submit(handle, advance_log_start).await,
        Ok(Reply::Extension(ClusterReply::Partitions(partitions::Reply::LogStartOffset { .. })))
    ));
    assert_eq!(delete_topic(handle).await.responses[0].error_code, 0);

    let mut low_disk_space = runtime.handle().shared.runtime.shared.low_disk_space.clone();
    let has_space = low_disk_space.wait_for(Option::is_none);
    tokio::time::timeout(Duration::from_mins(1), has_space)
        .await
        .expect("the deleted topic's space is reclaimed")
        .unwrap();
    create_topic(handle).await;
    append_one(handle).await.unwrap();
    submit(handle, |to| commit(to, 2, &[0])).await.unwrap();
    runtime.stop().await.unwrap();
}

/// The journal alone can fill the disk. A checkpoint then reclaims its space.
#[tokio::test(flavor = "multi_thread")]
async fn journal_that_fills_the_disk_is_truncated() {
    let settings =
        [("disk.free.min.bytes", "1000000"), ("journal.max.bytes", "16000000"), ("checkpoint.interval.ms", "86400000")];
    let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &settings);
    let disk = harness.disk();
    disk.set_capacity(4_000_000);
    let runtime = harness.start_without_images(&disk).unwrap();
    let handle = runtime.handle();
    create_topic(handle).await;
    let mut low_disk_space = handle.shared.runtime.shared.low_disk_space.clone();
    // Each commit writes a whole journal block but overwrites the same KV store key. Together, the blocks are larger
    // than the disk.
    for number in 1..=1_100 {
        while let Err(rejection) = submit(handle, |to| commit(to, number, &[0])).await {
            assert!(matches!(rejection, Unavailable::LowDiskSpace(_)), "{rejection}");
            let has_space = tokio::time::timeout(Duration::from_mins(1), low_disk_space.wait_for(Option::is_none));
            has_space.await.expect("the journal's space is reclaimed").unwrap();
        }
    }
    runtime.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn journal_files_stay_within_journal_max_bytes() {
    const MAX_BYTES: u64 = 1 << 20;
    let settings = [("journal.max.bytes", "1048576"), ("checkpoint.interval.ms", "86400000")];
    let harness = Harness::new(1, Durability::Relaxed).with(Clock::system(), &settings);
    let disk = harness.disk();
    let dir = harness.options().data_dir.join("journal");
    let runtime = harness.start_without_images(&disk).unwrap();
    let handle = runtime.handle();
    create_topic(handle).await;
    let partition = partition_of(handle, 0);
    let assert_within_bound = || {
        let files = disk.list(&dir).unwrap().into_iter().filter(|file| file.name != "synced");
        let bytes: u64 = files.map(|file| file.len).sum();
        assert!(bytes <= MAX_BYTES, "{bytes}");
    };
    // First write entries much smaller than a block, then a single request three times as large as
    // `journal.max.bytes`.
    for number in 1..=600 {
        submit(handle, |to| commit(to, number, &[0])).await.unwrap();
        assert_within_bound();
    }
    let appends = (0..250).map(|_| move |to| Call::completion(append(to, 81, partition, 4)));
    for pending in handle.reserve().await.unwrap().call_all(appends) {
        pending.await.unwrap();
        assert_within_bound();
    }
    runtime.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_would_fill_the_disk_is_rejected_before_it_is_written() {
    let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &[("disk.free.min.bytes", "100000")]);
    let disk = harness.disk();
    disk.set_capacity(1_000_000);
    let runtime = harness.start_without_images(&disk).unwrap();
    let handle = runtime.handle();
    create_topic(handle).await;
    let partition = partition_of(handle, 0);
    assert!(matches!(submit(handle, |to| append(to, 81, partition, 200)).await, Err(Unavailable::LowDiskSpace(_))));
    append_one(handle).await.unwrap();
    runtime.stop().await.unwrap();
}

/// Fills the disk after an append is decided and before it is written. Returns once the write has been retried.
async fn stall_an_append(harness: &Harness) -> (Runtime, Pending<Reply>) {
    let disk = harness.disk();
    let runtime = harness.start_without_images(&disk).unwrap();
    let handle = runtime.handle();
    create_topic(handle).await;
    append_one(handle).await.unwrap();
    let partition = partition_of(handle, 0);
    let paused = handle.pause().await.unwrap();
    let mut pending = handle.reserve().await.unwrap().submit_any(|to| append(to, 81, partition, 10));
    committed_offsets(handle).await.unwrap();
    disk.set_free_bytes(5_000);
    let changes = disk.change_count();
    drop(paused);
    while disk.change_count() < changes + 10 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(tokio::time::timeout(Duration::ZERO, &mut pending).await.is_err(), "acknowledged without being written");
    (runtime, pending)
}

fn high_watermark(handle: &Handle) -> Offset {
    handle.logs().get(partition_of(handle, 0)).unwrap().bounds().high_watermark
}

#[tokio::test(flavor = "multi_thread")]
async fn write_waits_until_disk_space_is_freed() {
    let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &[("checkpoint.interval.ms", "86400000")]);
    let (runtime, pending) = stall_an_append(&harness).await;
    assert!(runtime.handle().disk().unwrap().has_waiting_write());
    harness.disk().set_capacity(u64::MAX);
    pending.await.unwrap();
    runtime.crash().await;

    let runtime = harness.start_without_images(&harness.disk().power_loss(1, 0)).unwrap();
    assert_eq!(high_watermark(runtime.handle()), Offset(11));
    runtime.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_ends_the_wait_for_disk_space_and_loses_nothing() {
    let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &[("checkpoint.interval.ms", "86400000")]);
    let (runtime, pending) = stall_an_append(&harness).await;
    let failure = runtime.stop().await.unwrap_err().to_string();
    assert!(failure.contains("no storage space"), "{failure}");
    assert_eq!(pending.await.unwrap_err(), Unavailable::Failed);

    let disk = harness.disk().power_loss(1, 50);
    disk.set_capacity(u64::MAX);
    let runtime = harness.start_without_images(&disk).unwrap();
    assert_eq!(high_watermark(runtime.handle()), Offset(1));
    runtime.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_broker_truncates_the_journal_when_another_process_fills_the_disk() {
    let settings =
        [("disk.free.min.bytes", "1000000"), ("journal.max.bytes", "24000000"), ("checkpoint.interval.ms", "86400000")];
    let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &settings);
    let disk = harness.disk();
    disk.set_capacity(100_000_000);
    let runtime = harness.start_without_images(&disk).unwrap();
    let handle = runtime.handle();
    create_topic(handle).await;
    for number in 1..=1_000 {
        submit(handle, |to| commit(to, number, &[0])).await.unwrap();
    }
    disk.set_free_bytes(500_000);
    let space_reclaimed = async {
        while disk.volume(&harness.options().data_dir).unwrap().usable_bytes < 1_125_000 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), space_reclaimed).await.expect("the journal's space is reclaimed");
    runtime.stop().await.unwrap();
}

/// With `disk.free.min.bytes=0`, the first write that finds the disk full is fatal. No acknowledged data is lost.
#[tokio::test(flavor = "multi_thread")]
async fn full_disk_is_a_fatal_write_error_without_reserved_space() {
    let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &[("disk.free.min.bytes", "0")]);
    let disk = harness.disk();
    disk.set_capacity(3_000_000);
    let runtime = harness.start_without_images(&disk).unwrap();
    let handle = runtime.handle().clone();
    create_topic(&handle).await;
    submit(&handle, |to| commit(to, 1, &[0])).await.unwrap();
    let rejection = append_until_rejected(&handle).await;
    assert_eq!(rejection, Unavailable::Failed);
    let failure = runtime.stop().await.unwrap_err().to_string();
    assert!(failure.contains("cannot write") && failure.contains("no storage space"), "{failure}");

    let disk = disk.process_kill();
    disk.set_capacity(u64::MAX);
    let runtime = harness.start_without_images(&disk).unwrap();
    assert_eq!(committed_offsets(runtime.handle()).await.unwrap(), [(0, 1)].into());
    runtime.stop().await.unwrap();
}
