//! Disk errors at run time (I/O error, full disk, read-only file system): the error that clients get, the broker's exit
//! message, and the state after a restart.

use std::sync::Arc;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_platform::fs::{DEVICE_FAILED, DISK_FULL, READ_ONLY, TOO_MANY_FILES};
use streamkeeper_storage::store::MemStore;
use streamkeeper_storage::store::mem::Failure as Lost;

use super::workload::{TOPIC, append, commit, committed_offsets, create_topic, partition_of};
use super::*;
use crate::testing::SubmitAny;

/// Each injected error code and the advice at the end of the broker's exit message.
const ERRORS: [(i32, &str); 4] = [
    (DEVICE_FAILED, "that disk is failing: copy unreadable files with ddrescue, because cp truncates them"),
    (DISK_FULL, "free up space or inodes on that disk"),
    (READ_ONLY, "remount that disk read-write"),
    (TOO_MANY_FILES, "raise the open file limit (ulimit -n)"),
];

/// Appends and commits until the runtime fails. Returns the last acknowledged commit and the error.
async fn write_until_failure(handle: &Handle) -> (i64, Unavailable) {
    let mut last_acked = 0;
    for number in 1..10_000 {
        let partition = partition_of(handle, i32::try_from(number % 6).unwrap());
        let Ok(slot) = handle.reserve().await else { return (last_acked, Unavailable::Failed) };
        if let Err(rejection) = slot.submit_any(|to| append(to, number, partition, 4)).await {
            return (last_acked, rejection);
        }
        let Ok(slot) = handle.reserve().await else { return (last_acked, Unavailable::Failed) };
        match slot.submit_any(|to| commit(to, number, &[0])).await {
            Ok(_) => last_acked = i64::try_from(number).unwrap(),
            Err(rejection) => return (last_acked, rejection),
        }
    }
    panic!("the injected error was never hit")
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_error_stops_the_broker_with_a_message_and_loses_nothing() {
    for dir in ["journal", "logs"] {
        for (error, advice) in ERRORS {
            let expected_suffix = format!("{}; {advice}", std::io::Error::from_raw_os_error(error));
            // Disable checkpoints so that the journal has to create new files.
            let settings = [("disk.free.min.bytes", "0"), ("checkpoint.interval.ms", "86400000")];
            let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &settings);
            let disk = harness.disk();
            let runtime = harness.start(&disk).unwrap();
            let handle = runtime.handle().clone();
            create_topic(&handle).await;
            let failing_dir = harness.options().data_dir.join(dir);
            disk.fail_dir(&failing_dir, error);
            let (last_acked, rejection) = write_until_failure(&handle).await;
            assert_eq!(rejection, Unavailable::Failed, "{dir}, {error}");
            let codes = (rejection.partition_error_code(), rejection.coordinator_error_code());
            assert_eq!(codes, (ErrorCode::KafkaStorageError, ErrorCode::CoordinatorNotAvailable));
            let failure = runtime.stop().await.unwrap_err().to_string();
            assert!(
                failure.contains(failing_dir.to_str().unwrap()) && failure.ends_with(&expected_suffix),
                "{failure}"
            );

            let runtime = harness.start(&disk.process_kill()).unwrap();
            let recovered = committed_offsets(runtime.handle()).await.unwrap().get(&0).copied().unwrap_or(0);
            // The failed commit may have been written nevertheless.
            assert!(
                recovered == last_acked || recovered == last_acked + 1,
                "{dir}, {error}: {last_acked} was acknowledged, {recovered} was recovered"
            );
            runtime.stop().await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn kv_store_write_failure_stops_the_broker_and_the_journal_recovers_everything() {
    for store_failure in [Lost::Applied, Lost::NotApplied] {
        // The first checkpoint starts when the journal fills, so it does not precede the topic's creation.
        let harness =
            Harness::new(1, Durability::Synced).with(Clock::system(), &[("checkpoint.interval.ms", "86400000")]);
        let disk = harness.disk();
        let mut loaded = crate::OpenedRuntime::open_on(harness.options(), Arc::new(disk.clone()))
            .and_then(|opened| opened.prepare(None))
            .unwrap();
        let store = MemStore::default();
        store.fail(1, store_failure);
        loaded.0.recovered.store = Box::new(store);
        let runtime = loaded.start();
        let handle = runtime.handle().clone();
        create_topic(&handle).await;
        let (last_acked, rejection) = write_until_failure(&handle).await;
        assert_eq!(rejection, Unavailable::Failed);
        let failure = runtime.stop().await.unwrap_err().to_string();
        assert!(failure.starts_with("KV store: "), "{failure}");

        let runtime = harness.start(&disk.process_kill()).unwrap();
        assert!(runtime.handle().image().topic(TOPIC).is_some());
        let recovered = committed_offsets(runtime.handle()).await.unwrap().get(&0).copied().unwrap_or(0);
        assert!(
            recovered == last_acked || recovered == last_acked + 1,
            "{last_acked} was acknowledged, {recovered} was recovered"
        );
        runtime.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unreadable_journal_fails_startup_and_is_left_unchanged() {
    let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &[("checkpoint.interval.ms", "86400000")]);
    let disk = harness.disk();
    let runtime = harness.start(&disk).unwrap();
    create_topic(runtime.handle()).await;
    for number in 1..=20 {
        runtime.handle().reserve().await.unwrap().submit_any(|to| commit(to, number, &[0])).await.unwrap();
    }
    runtime.crash().await;

    let is_journal = |path: &String| path.ends_with(".journal");
    let files: Vec<_> = disk.contents().into_keys().filter(is_journal).collect();
    assert!(!files.is_empty());
    for file in files {
        let disk = disk.process_kill();
        disk.set_readable(file.as_ref(), false).unwrap();
        let before = disk.contents();
        let rejection = harness.start(&disk).map(|_| ()).unwrap_err().to_string();
        assert!(rejection.starts_with("cannot read "), "{rejection}");
        assert!(rejection.replace('\\', "/").contains(&format!("{file}: ")), "{rejection}");
        assert!(disk.contents() == before, "the failed startup changed the data directory");
        disk.set_readable(file.as_ref(), true).unwrap();
        let runtime = harness.start(&disk).unwrap();
        assert_eq!(committed_offsets(runtime.handle()).await.unwrap(), [(0, 20)].into());
        runtime.crash().await;
    }
}
