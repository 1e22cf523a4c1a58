//! Checkpoints: durability, failures and concurrent changes.

use streamkeeper_storage::disk::sim::Fault;

use super::*;

/// Counts the files that recovery opens on a disk with one partition.
fn count_opens(disk: SimDisk, lsn: Lsn, next_offset: i64) -> usize {
    let counting = Arc::new(CountingDisk::new(disk));
    let options = LogOptions::new(Arc::clone(&counting) as Arc<dyn Disk>, PathBuf::from(ROOT));
    let offsets = [recovered(partition(0), next_offset, 0)];
    LogWriter::open(&options, lsn, offsets.into_iter(), &|_| DirStatus::Live).unwrap();
    counting.opens.load(Ordering::SeqCst)
}

#[test]
fn checkpointed_data_survives_a_power_loss() {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 300;
    for number in 0..3 {
        for _ in 0..7 {
            fixture.write(partition(number), 1);
        }
    }
    fixture.sync();
    let offsets = [0, 1, 2].map(|number| recovered(partition(number), 7, 0));
    for percent in [0, 50, 100] {
        let after = Fixture::open_all(fixture.disk.power_loss(percent, percent), fixture.lsn, &offsets).unwrap();
        for number in 0..3 {
            assert_eq!(after.read_all(partition(number), 0), (0..7).collect::<Vec<_>>());
        }
        let closed_index = index_path(partition(2), 0);
        assert!(after.disk.exists(&closed_index).unwrap(), "the index of a closed segment is durable too");
    }
}

#[test]
fn directory_entries_left_unsynced_by_a_kill_are_synced_by_the_next_process() {
    let mut fixture = Fixture::new();
    fixture.write(partition(0), 1);
    // The kill leaves directory entries that have never been synced.
    fixture.reopen(&[]).unwrap();
    fixture.write(partition(0), 1);
    fixture.sync();
    let after =
        Fixture::open_all(fixture.disk.power_loss(1, 0), fixture.lsn, &[recovered(partition(0), 1, 0)]).unwrap();
    assert_eq!(after.read_all(partition(0), 0), [0]);
}

#[test]
fn segment_removed_by_recovery_does_not_reappear_after_a_power_loss() {
    let mut fixture = Fixture::without_tail();
    fixture.write(partition(0), 2);
    let checkpoint = fixture.writer.begin_checkpoint(Lsn(1));
    fixture.settings.segment_bytes = 150;
    fixture.write(partition(0), 2);
    // The directory is synced after the roll, so the second segment's directory entry is durable.
    checkpoint.run().unwrap();
    fixture.lsn = Lsn(1);
    // The next two processes use larger segments. The first of them removes the second segment and is then killed.
    fixture.settings.segment_bytes = 1000;
    for _ in 0..2 {
        fixture.reopen(&[recovered(partition(0), 2, 0)]).unwrap();
        fixture.write(partition(0), 2);
        assert_eq!(fixture.files(partition(0)), ["00000000000000000000.index", "00000000000000000000.log"]);
    }
    fixture.sync();
    let disk = fixture.disk.power_loss(1, 0);
    let after = Fixture::open_all(disk, fixture.lsn, &[recovered(partition(0), 4, 0)]).unwrap();
    assert_eq!(after.read_all(partition(0), 0), [0, 2]);
}

#[test]
fn appends_during_a_checkpoint_belong_to_the_next_checkpoint() {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 200;
    for _ in 0..3 {
        fixture.write(partition(0), 1);
    }
    let checkpoint = fixture.writer.begin_checkpoint(Lsn(1));
    for _ in 3..8 {
        fixture.write(partition(0), 1);
    }
    fixture.write(partition(1), 1);
    checkpoint.run().unwrap();
    let first = Fixture::open_all(fixture.disk.power_loss(1, 30), Lsn(1), &[recovered(partition(0), 3, 0)]).unwrap();
    assert_eq!(first.read_all(partition(0), 0), [0, 1, 2]);
    fixture.writer.sync(Lsn(2)).unwrap();
    let offsets = [recovered(partition(0), 8, 0), recovered(partition(1), 1, 0)];
    let second = Fixture::open_all(fixture.disk.power_loss(1, 0), Lsn(2), &offsets).unwrap();
    assert_eq!(second.read_all(partition(0), 0), [0, 1, 2, 3, 4, 5, 6, 7]);
    assert_eq!(second.read_all(partition(1), 0), [0]);
}

#[test]
fn a_topic_may_be_deleted_while_a_checkpoint_runs() {
    let mut fixture = Fixture::new();
    fixture.write(partition(0), 1);
    let checkpoint = fixture.writer.begin_checkpoint(Lsn(1));
    fixture.writer.delete_topic(topic(1));
    checkpoint.run().unwrap();
    fixture.writer.sync(Lsn(2)).unwrap();
    assert_eq!(fixture.disk.list(Path::new(ROOT)).unwrap().iter().filter(|entry| entry.is_dir).count(), 0);
}

#[test]
fn previous_manifest_survives_a_torn_manifest_write() {
    let mut fixture = Fixture::new();
    for _ in 0..3 {
        fixture.write(partition(0), 1);
        fixture.sync();
    }
    // Recovery opens both manifests, but no segment or index.
    assert_eq!(count_opens(fixture.disk.process_kill(), fixture.lsn, 3), 2);
    fixture.write(partition(0), 1);
    let checkpoint = fixture.writer.begin_checkpoint(fixture.lsn.next());
    fixture.disk.fail(Fault::ShortWrite, 1);
    checkpoint.run().unwrap_err();
    // Truncating the segment takes one more open. The manifest gives the position, so no scan is needed.
    assert_eq!(count_opens(fixture.disk.process_kill(), fixture.lsn, 3), 3);
}

#[test]
fn uncommitted_checkpoints_do_not_overwrite_the_committed_manifest() {
    let mut fixture = Fixture::new();
    for _ in 0..3 {
        fixture.write(partition(0), 1);
        fixture.sync();
    }
    for uncommitted_lsn in [50, 51] {
        fixture.write(partition(0), 1);
        fixture.writer.sync(Lsn(uncommitted_lsn)).unwrap();
        assert_eq!(
            count_opens(fixture.disk.process_kill(), fixture.lsn, 3),
            3,
            "both manifests, and the segment to truncate"
        );
        fixture.reopen(&[recovered(partition(0), 3, 0)]).unwrap();
    }
}

#[test]
fn manifest_that_overwrites_a_longer_one_is_valid() {
    let mut fixture = Fixture::new();
    let other = TopicPartition { topic_id: topic(2), partition: 0 };
    fixture.write(other, 1);
    for number in 0..5 {
        fixture.write(partition(number), 1);
    }
    fixture.sync();
    fixture.sync();
    fixture.writer.delete_topic(topic(2));
    for number in 1..5 {
        fixture.writer.raise_log_start(partition(number), Offset(1));
    }
    fixture.sync();
    let offsets: Vec<_> = (0..5).map(|number| recovered(partition(number), 1, i64::from(number.min(1)))).collect();
    let counting = Arc::new(CountingDisk::new(fixture.disk.process_kill()));
    let options = LogOptions::new(Arc::clone(&counting) as Arc<dyn Disk>, PathBuf::from(ROOT));
    LogWriter::open(&options, fixture.lsn, offsets.into_iter(), &|_| DirStatus::Live).unwrap();
    assert_eq!(counting.opens.load(Ordering::SeqCst), 2);
}

#[test]
fn manifest_of_another_checkpoint_is_ignored_even_if_its_offsets_match() {
    let mut fixture = Fixture::without_tail();
    fixture.write(partition(0), 2);
    fixture.sync();
    // A checkpoint runs while an append is in the segment but not yet durable in the journal. A crash then loses both
    // the append and the checkpoint.
    fixture.append(partition(0), &batch(2, &[1, 2], 5));
    fixture.writer.sync(Lsn(7)).unwrap();
    let read_manifest =
        |current: &Fixture, name: &str| current.disk.contents().remove(&format!("{ROOT}/{name}")).unwrap();
    let stale = read_manifest(&fixture, "segments.1");
    assert_eq!(manifest::Manifest::decode(&stale).unwrap().lsn, Lsn(7));
    fixture.reopen(&[recovered(partition(0), 2, 0)]).unwrap();
    fixture.append(partition(0), &batch(2, &[1, 2], 500));
    fixture.publish(partition(0));
    fixture.lsn = Lsn(8);
    fixture.writer.sync(Lsn(8)).unwrap();
    assert_eq!(manifest::Manifest::decode(&read_manifest(&fixture, "segments.1")).unwrap().lsn, Lsn(8));
    fixture.disk.corrupt(&Path::new(ROOT).join("segments.1"), |bytes| *bytes = stale).unwrap();
    fixture.reopen(&[recovered(partition(0), 4, 0)]).unwrap();
    assert_eq!(fixture.read_all(partition(0), 0), [0, 2]);
}

#[test]
fn each_failed_sync_fails_the_checkpoint() {
    for nth in 1..=7 {
        let mut fixture = Fixture::new();
        fixture.settings.segment_bytes = 200;
        for _ in 0..3 {
            fixture.write(partition(0), 1);
        }
        if nth <= 4 {
            fixture.disk.fail(Fault::Sync, nth);
        } else {
            fixture.disk.fail(Fault::SyncDir, nth - 4);
        }
        let error = fixture.writer.sync(Lsn(1)).unwrap_err();
        assert!(error.to_string().contains("injected"), "{nth}: {error}");
    }
}

#[test]
fn full_disk_fails_the_write_and_all_batches_stay_readable() {
    let mut fixture = Fixture::new();
    fixture.write(partition(0), 1);
    fixture.disk.set_capacity(150);
    fixture.append_to_buffer(partition(0), &batch(1, &[1], 100));
    fixture.publish(partition(0));
    let error = fixture.writer.write_buffers().unwrap_err();
    assert!(error.to_string().starts_with("cannot write /logs"), "{error}");
    assert_eq!(fixture.read_all(partition(0), 0), [0, 1]);
    fixture.disk.set_capacity(u64::MAX);
    fixture.sync();
    fixture.reopen(&[recovered(partition(0), 2, 0)]).unwrap();
    assert_eq!(fixture.read_all(partition(0), 0), [0, 1]);
}

/// Returns logs whose writer can keep one file open. The first segment of partition 0 was rolled during the last
/// checkpoint, so it is both checkpointed and dirty. Its file is closed.
fn checkpointed_dirty_segment() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.options.open_files_max = 1;
    fixture.reopen(&[]).unwrap();
    let value = "v".repeat(20_000);
    for base in 0..3 {
        let builder = BatchBuilder::new().at(Offset(base), 0);
        fixture.append_to_buffer(partition(0), &compaction::build_batch(builder, base, &[("key", Some(&value))]));
    }
    fixture.publish(partition(0));
    fixture.writer.raise_log_start(partition(0), Offset(1));
    let checkpoint = fixture.writer.begin_checkpoint(Lsn(1));
    fixture.writer.roll(partition(0), Offset(0)).unwrap();
    checkpoint.run().unwrap();
    checkpoint.complete();
    fixture.lsn = Lsn(1);
    fixture
}

#[test]
fn checkpoint_succeeds_after_a_dirty_segment_was_compacted_trimmed_or_deleted() {
    let removals: [fn(&mut Fixture); 4] = [
        |fixture| drop(fixture.compact_at(&compaction::COMPACTION, 0)),
        |fixture| fixture.log(partition(0)).trim(&|_| true).unwrap(),
        |fixture| fixture.writer.raise_log_start(partition(0), Offset(3)),
        |fixture| fixture.writer.delete_topic(topic(1)),
    ];
    for remove in removals {
        let mut fixture = checkpointed_dirty_segment();
        remove(&mut fixture);
        fixture.sync();
        assert!(!fixture.disk.exists(&log_path(partition(0), 0)).unwrap());
    }
}

#[test]
fn checkpoint_fails_if_a_segment_with_unsynced_batches_is_missing() {
    let mut fixture = checkpointed_dirty_segment();
    fixture.write(partition(0), 1);
    fixture.write(partition(1), 1);
    fixture.disk.remove_file(&log_path(partition(0), 3)).unwrap();
    let error = fixture.writer.sync(Lsn(2)).unwrap_err().to_string();
    assert!(error.contains("00000000000000000003.log"), "{error}");
}
