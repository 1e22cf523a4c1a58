//! Recovery: which data is kept, truncated or quarantined, and how many files are read.

use super::*;
use crate::checkpoint::PendingDelete;

/// Four closed segments of two batches each and an active segment, all covered by a checkpoint.
fn checkpointed() -> Fixture {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 200;
    for _ in 0..9 {
        fixture.write(partition(0), 1);
    }
    fixture.sync();
    fixture
}

#[test]
fn checkpointed_batches_are_recovered_and_later_ones_are_replayed() {
    let mut fixture = checkpointed();
    fixture.write(partition(0), 1);
    fixture.write(partition(0), 1);
    fixture.write(partition(1), 1);
    for (disk, crash) in [(fixture.disk.process_kill(), "kill"), (fixture.disk.power_loss(7, 50), "power loss")] {
        let mut after = Fixture::open_all(disk, fixture.lsn, &[recovered(partition(0), 9, 0)]).unwrap();
        after.settings = fixture.settings;
        assert_eq!(after.read_all(partition(0), 0), [0, 1, 2, 3, 4, 5, 6, 7, 8], "{crash}");
        assert_eq!(after.log(partition(0)).bounds().high_watermark, Offset(9));
        for _ in 0..2 {
            after.write(partition(0), 1);
        }
        after.write(partition(1), 1);
        assert_eq!(after.read_all(partition(0), 0), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10], "{crash}");
        assert_eq!(after.read_all(partition(1), 0), [0], "{crash}");
        let infos = after.log(partition(0)).segment_infos();
        assert_eq!(infos.iter().map(|info| info.base_offset.0).collect::<Vec<_>>(), [0, 2, 4, 6, 8, 10], "{crash}");
    }
}

#[test]
fn data_past_the_checkpoint_is_truncated_whether_complete_or_torn() {
    for (next_offset, segment_count) in [(9, 5), (8, 4), (7, 4), (6, 3), (1, 1)] {
        let mut fixture = checkpointed();
        fixture.disk.corrupt(&log_path(partition(0), 8), |bytes| bytes.extend([0xff; 31])).unwrap();
        // Use a different checkpoint, for which there is no manifest.
        fixture.lsn = Lsn(999);
        fixture.reopen(&[recovered(partition(0), next_offset, 0)]).unwrap();
        let log = fixture.log(partition(0));
        assert_eq!(log.segment_infos().len(), segment_count, "{next_offset}");
        assert_eq!(fixture.read_all(partition(0), 0), (0..next_offset).collect::<Vec<_>>());
        fixture.write(partition(0), 1);
        assert_eq!(fixture.read_all(partition(0), 0), (0..=next_offset).collect::<Vec<_>>());
    }
}

#[test]
fn truncated_batches_can_be_replaced_by_different_ones() {
    // A group commit was written to the segments and rolled one of them, but its journal frame was torn.
    let mut fixture = checkpointed();
    for base in 9..14 {
        fixture.append(partition(0), &batch(base, &[5], 20));
    }
    fixture.reopen(&[recovered(partition(0), 9, 0)]).unwrap();
    for base in 9..14 {
        fixture.append(partition(0), &batch(base, &[77_000], 3));
    }
    fixture.publish(partition(0));
    fixture.sync();
    let disk = fixture.disk.power_loss(3, 0);
    let after = Fixture::open_all(disk, fixture.lsn, &[recovered(partition(0), 14, 0)]).unwrap();
    assert_eq!(after.read_all(partition(0), 0), (0..14).collect::<Vec<_>>());
    assert_eq!(after.log(partition(0)).segment_infos().last().unwrap().largest_timestamp(), TimestampMs(77_000));
}

#[test]
fn recovery_without_a_manifest_finds_the_same_segments() {
    let mut fixture = checkpointed();
    let infos = fixture.log(partition(0)).segment_infos();
    for name in ["segments.0", "segments.1"] {
        let _ = fixture.disk.corrupt(&Path::new(ROOT).join(name), |bytes| bytes[20] ^= 1);
    }
    fixture.disk.corrupt(&index_path(partition(0), 2), |bytes| bytes.truncate(30)).unwrap();
    fixture.disk.remove_file(&index_path(partition(0), 4)).unwrap();
    fixture.reopen(&[recovered(partition(0), 9, 0)]).unwrap();
    assert_eq!(fixture.log(partition(0)).segment_infos(), infos);
    for offset in 0..9 {
        assert_eq!(fixture.read(partition(0), offset, 1), [offset]);
    }
    // The missing index has been rebuilt.
    assert!(fixture.files(partition(0)).contains(&"00000000000000000004.index".to_owned()));
    fixture.sync();
    assert_eq!(fixture.read_all(partition(0), 0), (0..9).collect::<Vec<_>>());
}

#[test]
fn corrupt_index_is_rebuilt_by_a_scan() {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 4000;
    for _ in 0..60 {
        fixture.write(partition(0), 1);
    }
    fixture.sync();
    let closed = index_path(partition(0), 0);
    let good = fixture.disk.contents().remove(&key_of(&closed)).unwrap();
    for position in 0..good.len() {
        fixture.disk.corrupt(&closed, |bytes| bytes[position] ^= 0x40).unwrap();
        fixture.reopen(&[recovered(partition(0), 60, 0)]).unwrap();
        assert_eq!(fixture.read(partition(0), 31, 1), [31], "byte {position}");
        let rebuilt = fixture.disk.contents().remove(&key_of(&closed)).unwrap();
        assert!(index::decode(&rebuilt).is_some(), "byte {position}");
        fixture.disk.corrupt(&closed, |bytes| *bytes = good.clone()).unwrap();
    }
}

#[test]
fn index_of_another_segment_is_ignored() {
    let mut fixture = Fixture::without_tail();
    fixture.settings = SegmentSettings { segment_bytes: 2350, index_interval_bytes: 1, ..SETTINGS };
    // Both closed segments have the same number of batches, but at different positions.
    for (base, value_bytes) in (0..).zip([700, 700, 700, 20, 20, 2000, 300]) {
        fixture.append(partition(0), &batch(base, &[base], value_bytes));
    }
    fixture.publish(partition(0));
    fixture.sync();
    let other = fixture.disk.contents().remove(&key_of(&index_path(partition(0), 3))).unwrap();
    fixture.disk.corrupt(&index_path(partition(0), 0), |bytes| *bytes = other).unwrap();
    fixture.reopen(&[recovered(partition(0), 7, 0)]).unwrap();
    for offset in 0..7 {
        assert_eq!(fixture.read(partition(0), offset, 1), [offset]);
    }
}

#[test]
fn log_start_offset_survives_segment_deletion_by_an_uncommitted_checkpoint() {
    // The checkpoint ends at offset 9. Many records are then written and deleted, as Kafka Streams does with
    // repartition topics.
    let mut fixture = checkpointed();
    for _ in 0..11 {
        fixture.write(partition(0), 1);
    }
    fixture.writer.raise_log_start(partition(0), Offset(15));
    // The checkpoint removes the segment files, but never gets as far as writing to the KV store.
    fixture.writer.sync(Lsn(77)).unwrap();
    fixture.reopen(&[recovered(partition(0), 9, 15)]).unwrap();
    let bounds = fixture.log(partition(0)).bounds();
    assert_eq!((bounds.log_start, bounds.high_watermark), (Offset(15), Offset(15)));
    assert_eq!(fixture.writer.next_offset(partition(0)), Offset(9));
    for _ in 9..20 {
        fixture.write(partition(0), 1);
    }
    assert_eq!(fixture.read_all(partition(0), 15), [15, 16, 17, 18, 19]);
    fixture.sync();
    fixture.reopen(&[recovered(partition(0), 20, 15)]).unwrap();
    assert_eq!(fixture.read_all(partition(0), 15), [15, 16, 17, 18, 19]);
}

#[test]
fn log_with_all_records_deleted_continues_at_its_log_end_offset() {
    let mut fixture = checkpointed();
    fixture.writer.raise_log_start(partition(0), Offset(9));
    fixture.sync();
    fixture.reopen(&[recovered(partition(0), 9, 9)]).unwrap();
    assert_eq!(fixture.log(partition(0)).segment_infos(), []);
    fixture.write(partition(0), 1);
    fixture.sync();
    fixture.reopen(&[recovered(partition(0), 10, 9)]).unwrap();
    assert_eq!(fixture.read_all(partition(0), 9), [9]);
}

#[test]
fn segments_below_the_log_start_are_ignored_even_if_their_deletion_was_undone() {
    let mut fixture = checkpointed();
    let disk = fixture.disk.process_kill();
    disk.remove_file(&log_path(partition(0), 2)).unwrap();
    let after = Fixture::open_all(disk, fixture.lsn, &[recovered(partition(0), 9, 5)]).unwrap();
    assert_eq!(after.read_all(partition(0), 5), [5, 6, 7, 8]);
    assert_eq!(after.files(partition(0)).first().unwrap(), "00000000000000000004.index");
    fixture.reopen(&[recovered(partition(0), 9, 4)]).unwrap();
    assert_eq!(fixture.read_all(partition(0), 4), [4, 5, 6, 7, 8]);
}

#[test]
fn unknown_directories_are_quarantined_and_deleted_ones_are_removed() {
    let mut fixture = Fixture::new();
    let partition_in = |number| TopicPartition { topic_id: topic(number), partition: 3 };
    for number in 1..=4 {
        fixture.write(partition_in(number), 1);
    }
    // A checkpoint has renamed this directory, but not removed it.
    let deleted = Path::new(ROOT).join(names::dir_name(partition_in(4)));
    PendingDelete::retire_dir(&fixture.disk, &deleted).unwrap();
    fixture.disk.create_dir_all(&Path::new(ROOT).join("lost+found")).unwrap();
    for restart in 0..2 {
        let dir_status = |partition: TopicPartition| match partition {
            candidate if candidate == partition_in(1) => DirStatus::Live,
            candidate if candidate == partition_in(2) => DirStatus::Deleted,
            _ => DirStatus::Unknown,
        };
        let disk = fixture.disk.process_kill();
        fixture.options.disk = Arc::new(disk.clone());
        let (mut writer, _) = LogWriter::open(&fixture.options, Lsn(0), [].into_iter(), &dir_status).unwrap();
        writer.sync(Lsn(1)).unwrap();
        let names = |dir: &Path| disk.list(dir).unwrap().into_iter().map(|entry| entry.name).collect::<Vec<_>>();
        let mut expected = vec![names::dir_name(partition_in(1)), "lost+found".to_owned(), "quarantine".to_owned()];
        expected.push("segments.0".to_owned());
        assert_eq!(names(Path::new(ROOT)), expected);
        let mut quarantined = vec![names::dir_name(partition_in(3))];
        if restart == 1 {
            quarantined.push(names::dir_name(partition_in(3)) + ".1");
        }
        assert_eq!(names(&Path::new(ROOT).join("quarantine")), quarantined);
        // The same unknown directory reappears, for example from a backup.
        disk.create_dir_all(&Path::new(ROOT).join(names::dir_name(partition_in(3)))).unwrap();
        disk.remove_file(&Path::new(ROOT).join("segments.0")).unwrap();
        fixture.disk = disk;
    }
}

#[test]
fn missing_directory_is_accepted_only_if_nothing_was_ever_stored() {
    let disk = SimDisk::new();
    let mut fixture = Fixture::open_all(disk, Lsn(0), &[recovered(partition(0), 0, 0)]).unwrap();
    assert!(fixture.logs.get_or_empty(partition(0)).segment_infos().is_empty());
    assert!(!fixture.disk.exists(&Path::new(ROOT).join(names::dir_name(partition(0)))).unwrap());
    fixture.write(partition(0), 1);
    fixture.sync();
    let empty_disk = SimDisk::new();
    let error =
        Fixture::open_all(empty_disk.clone(), fixture.lsn, &[recovered(partition(0), 1, 0)]).err().unwrap().to_string();
    assert!(error.contains("the partition directory is missing"), "{error}");
    assert!(error.contains("AQEBAQEBAQEBAQEBAQEBAQ-0") && error.contains("offset 0"), "{error}");
    assert!(!empty_disk.exists(Path::new(ROOT)).unwrap(), "nothing was changed");
}

#[test]
fn thousand_partitions_open_with_one_listing_each_and_no_batch_reads() {
    let mut fixture = Fixture::new();
    for number in 0..1000 {
        fixture.write(partition(number), 3);
    }
    fixture.sync();
    let offsets: Vec<_> = (0..1000).map(|number| recovered(partition(number), 3, 0)).collect();
    let lsn = fixture.lsn;
    let open = |disk: SimDisk| {
        let changes = disk.change_count();
        let counting = Arc::new(CountingDisk::new(disk.clone()));
        let options = LogOptions::new(Arc::clone(&counting) as Arc<dyn Disk>, PathBuf::from(ROOT));
        let opened = LogWriter::open(&options, lsn, offsets.iter().copied(), &|_| DirStatus::Live).unwrap();
        let count = |counter: &AtomicUsize| counter.load(Ordering::SeqCst);
        assert_eq!(count(&counting.lists), 1001);
        assert_eq!(count(&counting.syncs), 0);
        assert_eq!(opened.0.partitions.len(), 1000);
        (count(&counting.opens), disk.change_count() - changes)
    };
    // Recovery tries to open both manifests (one does not exist yet). Its only disk change is ensuring that the root
    // directory exists.
    assert_eq!(open(fixture.disk.process_kill()), (2, 1));
    // Each log that needs truncating costs one more open.
    for number in 0..10 {
        fixture.write(partition(number), 1);
    }
    assert_eq!(open(fixture.disk.process_kill()), (12, 11));
}
