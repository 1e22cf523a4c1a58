//! Periodic state dumps are atomic under power loss, and a failed dump does not affect the broker.

use streamkeeper_base::platform::fs::{DEVICE_FAILED, DISK_FULL, READ_ONLY, TOO_MANY_FILES};
use streamkeeper_storage::disk::Disk;

use super::workload::{commit, create_topic};
use super::*;
use crate::persist::dump::read_dump;

#[tokio::test(flavor = "multi_thread")]
async fn published_dump_is_complete_after_any_power_loss() {
    let mut dump_count = 0;
    // On a busy host a run can end before its first dump, so keep running until there has been one.
    let runs = power_loss::image_count(10).div_ceil(10);
    for seed in 0..runs + 50 {
        if seed >= runs && dump_count > 0 {
            break;
        }
        let settings = [("dump.interval.ms", "1"), ("dump.count", "2")];
        let mut harness = Harness::new(seed, Durability::Synced).with(Clock::system(), &settings);
        let runtime = harness.start(&harness.disk()).unwrap();
        Workload::new(seed).run(&runtime, &harness, 400).await;
        runtime.crash().await;
        for image in harness.sample_images(20) {
            let disk = harness.lose_power(&image);
            let dumps = dumps_in(&disk, &harness.options().data_dir.join("dumps")).unwrap();
            for (lsn, path) in &dumps {
                let read = read_dump(&disk, path, &mut |_, _| Ok(()));
                let (header, _) = read.unwrap_or_else(|error| panic!("{}: {error}", harness.label()));
                assert_eq!(header.lsn, *lsn);
            }
            dump_count += dumps.len();
        }
    }
    assert!(dump_count > 0, "no run produced a dump");
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_dump_is_reported_and_does_not_stop_the_broker() {
    for error in [DEVICE_FAILED, DISK_FULL, READ_ONLY, TOO_MANY_FILES] {
        let harness = Harness::new(1, Durability::Synced).with(Clock::system(), &[("dump.interval.ms", "1")]);
        let disk = harness.disk();
        let dir = harness.options().data_dir.join("dumps");
        disk.fail_dir(&dir, error);
        let runtime = harness.start(&disk).unwrap();
        let handle = runtime.handle();
        create_topic(handle).await;
        let has_failed = || harness.options().metrics.text().unwrap().contains("\nstreamkeeper_dump_failed 1\n");
        let mut number = 0;
        while !has_failed() {
            number += 1;
            handle.reserve().await.unwrap().submit_any(|to| commit(to, number, &[0])).await.unwrap();
        }
        disk.heal();
        while has_failed() {
            number += 1;
            handle.reserve().await.unwrap().submit_any(|to| commit(to, number, &[0])).await.unwrap();
        }
        assert!(!dumps_in(&disk, &dir).unwrap().is_empty());
        runtime.stop().await.unwrap();
        let remaining = disk.list(&dir).unwrap();
        assert!(!remaining.iter().any(|entry| entry.name == "unfinished"), "{remaining:?}");
    }
}
