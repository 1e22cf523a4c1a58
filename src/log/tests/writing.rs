//! Appending, rolling and deleting.

use super::*;

#[test]
fn a_reader_sees_a_batch_once_it_is_published_and_not_before() {
    let mut fixture = Fixture::new();
    let first = batch(0, &[10, 11, 12], 5);
    fixture.append(partition(0), &first);
    let log = fixture.log(partition(0));
    let watch = log.subscribe();
    assert_eq!(log.bounds(), Bounds::default());
    assert_eq!(fixture.read(partition(0), 0, 1000), Vec::<i64>::new());
    assert!(!watch.has_changed().unwrap());

    fixture.writer.publish(partition(0), Offset(3));
    assert!(watch.has_changed().unwrap());
    let three = Offset(3);
    assert_eq!(log.bounds(), Bounds { log_start: Offset(0), high_watermark: three, last_stable_offset: three });
    let batches = log.read(Offset(0), at_least_one(1000), Offset(i64::MAX)).unwrap();
    assert_eq!((batches.bytes, batches.next_offset), (first, three));
}

#[test]
fn out_of_order_or_malformed_batch_is_rejected_and_changes_nothing() {
    let mut fixture = Fixture::new();
    fixture.write(partition(0), 2);
    let mut append = |base: i64, bytes: &Bytes| {
        fixture.writer.append(partition(0), Offset(base), bytes, &SETTINGS, TimestampMs(0)).unwrap_err().to_string()
    };
    assert!(append(3, &batch(3, &[1], 1)).contains("out-of-order batch at offset 3, expected offset 2"));
    assert!(append(2, &batch(1, &[1], 1)).contains("out-of-order batch at offset 1, expected offset 2"));
    let good = batch(2, &[1], 1);
    assert!(append(2, &good.slice(..good.len() - 1)).contains("its length field does not match its size"));
    assert!(append(2, &good.slice(..60)).contains("shorter than a batch header"));
    assert_eq!(fixture.writer.next_offset(partition(0)), Offset(2));
    fixture.write(partition(0), 1);
    assert_eq!(fixture.read_all(partition(0), 0), [0, 2]);
}

#[test]
fn segment_rolls_before_it_would_exceed_segment_bytes() {
    let mut fixture = Fixture::without_tail();
    let size = u32::try_from(batch(0, &[1000], 20).len()).unwrap();
    fixture.settings.segment_bytes = size * 3;
    for _ in 0..7 {
        fixture.write(partition(0), 1);
    }
    let infos = fixture.log(partition(0)).segment_infos();
    let ranges: Vec<_> = infos.iter().map(|info| (info.base_offset.0, info.next_offset.0, info.bytes)).collect();
    assert_eq!(ranges, [(0, 3, u64::from(size) * 3), (3, 6, u64::from(size) * 3), (6, 7, u64::from(size))]);
    assert_eq!(
        fixture.files(partition(0)),
        [
            "00000000000000000000.index",
            "00000000000000000000.log",
            "00000000000000000003.index",
            "00000000000000000003.log",
            "00000000000000000006.log"
        ]
    );
    assert_eq!(fixture.read_all(partition(0), 0), [0, 1, 2, 3, 4, 5, 6]);
    let segments = fixture.log(partition(0)).segments_from(Offset(0));
    let in_memory: Vec<_> = segments.iter().map(|segment| segment.entries_in_memory()).collect();
    assert_eq!(in_memory, [0, 0, 1], "the index of a closed segment moves to the cache");
    assert_eq!(fixture.log(partition(0)).size_bytes(), u64::from(size) * 7);

    // A batch larger than `segment.bytes` is stored without being split.
    fixture.settings.segment_bytes = 10;
    fixture.write(partition(0), 1);
    fixture.write(partition(0), 1);
    assert_eq!(fixture.read_all(partition(0), 6), [6, 7, 8]);
}

#[test]
fn segment_rolls_when_its_timestamps_span_more_than_segment_ms() {
    let mut fixture = Fixture::new();
    fixture.settings.segment_ms = 100;
    for (base, timestamp) in [(0, 5000), (1, 4000), (2, 5100), (3, 5101), (4, 5201), (5, 5202)] {
        fixture.append(partition(0), &batch(base, &[timestamp], 1));
    }
    let bases = |current: &Fixture, number| {
        let infos = current.log(partition(number)).segment_infos();
        infos.iter().map(|info| info.base_offset.0).collect::<Vec<_>>()
    };
    assert_eq!(bases(&fixture, 0), [0, 3, 5]);

    // If the records have no timestamps, the clock is used.
    let mut append = |base, now| {
        let bytes = batch(base, &[-1], 1);
        fixture.writer.append(partition(1), Offset(base), &bytes, &fixture.settings, TimestampMs(now)).unwrap();
    };
    append(0, 70);
    append(1, 170);
    append(2, 171);
    assert_eq!(bases(&fixture, 1), [0, 2]);
}

#[test]
fn small_segments_roll_by_age_only_up_to_their_logs_part_of_the_limit() {
    let mut fixture = Fixture::new();
    fixture.options.segments_max = 20;
    fixture.reopen(&[]).unwrap();
    fixture.settings.segment_ms = 1;
    let append = |fixture: &mut Fixture, number, offsets: std::ops::Range<i64>| {
        for offset in offsets {
            fixture.append(partition(number), &batch(offset, &[10 * offset], 1));
        }
        let log = fixture.log(partition(number));
        let is_overdue = log.overdue_segment(&fixture.settings, TimestampMs(i64::MAX), TimestampMs(i64::MAX)).is_some();
        (log.segment_count(), is_overdue)
    };
    assert_eq!(append(&mut fixture, 0, 0..3), (3, true));
    assert_eq!(append(&mut fixture, 1, 0..30), (10, false));
    assert_eq!(append(&mut fixture, 0, 3..5), (5, true));
}

#[test]
fn appends_roll_a_limited_number_of_small_segments_between_checkpoints() {
    let mut fixture = Fixture::new();
    fixture.settings.segment_ms = 1;
    for offset in 0..1_100 {
        fixture.append(partition(0), &batch(offset, &[10 * offset], 1));
    }
    assert_eq!(fixture.log(partition(0)).segment_count(), 1_001);
    fixture.sync();
    fixture.append(partition(0), &batch(1_100, &[11_000], 1));
    assert_eq!(fixture.log(partition(0)).segment_count(), 1_002);
}

#[test]
fn segment_rolls_before_relative_offsets_exceed_31_bits() {
    let mut fixture = Fixture::without_tail();
    let wide = |base: i64, delta: i32| {
        let mut builder = BatchBuilder::new().at(Offset(base), 0).last_offset_delta(delta);
        builder.push(&NewRecord { timestamp: TimestampMs(1), ..NewRecord::default() }).unwrap();
        builder.build().unwrap().freeze()
    };
    let far = i64::from(i32::MAX);
    fixture.append(partition(0), &wide(0, i32::MAX - 1));
    fixture.append(partition(0), &wide(far, 0));
    fixture.append(partition(0), &wide(far + 1, 0));
    fixture.publish(partition(0));
    let infos = fixture.log(partition(0)).segment_infos();
    assert_eq!(infos.iter().map(|info| info.base_offset.0).collect::<Vec<_>>(), [0, far + 1]);
    assert_eq!(fixture.read_all(partition(0), 17), [0, far, far + 1]);
}

#[test]
fn raising_the_log_start_hides_records_immediately_and_deletes_segments_at_the_checkpoint() {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 300;
    for _ in 0..9 {
        fixture.write(partition(0), 2);
    }
    let log = fixture.log(partition(0));
    let bases = |log: &PartitionLog| log.segment_infos().iter().map(|info| info.base_offset.0).collect::<Vec<_>>();
    assert_eq!(bases(&log), [0, 4, 8, 12, 16]);
    let watch = log.subscribe();
    fixture.writer.raise_log_start(partition(0), Offset(9));
    assert!(watch.has_changed().unwrap());
    assert_eq!(bases(&log), [8, 12, 16]);
    let error = log.read(Offset(8), at_least_one(100), Offset(i64::MAX)).unwrap_err();
    assert!(matches!(error, ReadError::OffsetOutOfRange(bounds) if bounds == log.bounds()));
    assert_eq!(error.code(), streamkeeper_base::types::ErrorCode::OffsetOutOfRange);
    // The batch that contains the new log start offset also has earlier offsets, which clients skip.
    assert_eq!(fixture.read_all(partition(0), 9), [8, 10, 12, 14, 16]);
    fixture.sync();
    assert_eq!(
        fixture.files(partition(0)),
        [
            "00000000000000000008.index",
            "00000000000000000008.log",
            "00000000000000000012.index",
            "00000000000000000012.log",
            "00000000000000000016.log"
        ]
    );

    // A `DeleteRecords` up to the log end offset may arrive before the batches that it deletes are published.
    fixture.append(partition(1), &batch(0, &[1, 1], 1));
    fixture.writer.raise_log_start(partition(1), Offset(2));
    let two = Offset(2);
    let bounds = Bounds { log_start: two, high_watermark: two, last_stable_offset: two };
    assert_eq!(fixture.log(partition(1)).bounds(), bounds);

    // A lower log start offset is ignored. Advancing it to the log end offset drops all segments, and the next append
    // creates a new one.
    fixture.writer.raise_log_start(partition(0), Offset(3));
    assert_eq!(log.bounds().log_start, Offset(9));
    fixture.writer.raise_log_start(partition(0), Offset(18));
    assert_eq!(bases(&log), Vec::<i64>::new());
    assert_eq!(fixture.read_all(partition(0), 18), Vec::<i64>::new());
    fixture.write(partition(0), 1);
    assert_eq!(bases(&log), [18]);
}

#[test]
fn deleted_topic_is_unreadable_immediately_and_removed_from_disk_at_the_checkpoint() {
    let mut fixture = Fixture::without_tail();
    let other = TopicPartition { topic_id: topic(2), partition: 0 };
    fixture.write(partition(0), 2);
    fixture.write(partition(1), 2);
    fixture.write(other, 2);
    let unwritten = fixture.logs.get_or_empty(partition(2));
    fixture.sync();
    let log = fixture.log(partition(0));
    let waiter = unwritten.subscribe();
    assert_eq!(fixture.read(partition(0), 0, 1000), [0]);
    fixture.writer.delete_topic(topic(1));
    assert!(waiter.has_changed().unwrap());
    for deleted in [&log, &unwritten] {
        let error = deleted.read(Offset(0), at_least_one(100), Offset(i64::MAX)).unwrap_err();
        assert_eq!(error.code(), streamkeeper_base::types::ErrorCode::UnknownTopicOrPartition);
    }
    assert!(fixture.logs.get(partition(0)).is_none());
    let dirs = |current: &Fixture| {
        let entries = current.disk.list(Path::new(ROOT)).unwrap();
        entries.into_iter().filter(|entry| entry.is_dir).map(|entry| entry.name).collect::<Vec<_>>()
    };
    let name = names::dir_name;
    assert_eq!(dirs(&fixture), [partition(0), partition(1), other].map(name), "the writer does not wait for the disk");
    fixture.sync();
    assert_eq!(dirs(&fixture), [name(other)]);
    assert_eq!(fixture.read_all(other, 0), [0]);
}

#[test]
fn open_files_stay_bounded_with_many_partitions() {
    let disk = SimDisk::new();
    let counting = Arc::new(CountingDisk::new(disk.clone()));
    let mut options = LogOptions::new(Arc::clone(&counting) as Arc<dyn Disk>, PathBuf::from(ROOT));
    options.open_files_max = 20;
    options.tail_bytes_max = 0;
    let (mut writer, logs) = LogWriter::open(&options, Lsn(0), [].into_iter(), &|_| DirStatus::Live).unwrap();
    for offset in 0..3 {
        if offset == 2 {
            writer.sync(Lsn(1)).unwrap();
        }
        for number in 0..50 {
            let bytes = batch(offset, &[1], 1);
            writer.append(partition(number), Offset(offset), &bytes, &SETTINGS, TimestampMs(0)).unwrap();
            writer.publish(partition(number), Offset(offset + 1));
        }
    }
    for number in 0..50 {
        let log = logs.get(partition(number)).unwrap();
        let batches = log.read(Offset(0), at_least_one(10_000), Offset(i64::MAX)).unwrap();
        assert_eq!(base_offsets(&batches.bytes), [0, 1, 2]);
    }
    assert!(counting.open_peak.load(Ordering::SeqCst) <= 21, "{:?}", counting.open_peak);
    // Files that had to be closed are still synced by the checkpoint.
    let syncs = counting.syncs.load(Ordering::SeqCst);
    writer.sync(Lsn(2)).unwrap();
    assert_eq!(counting.syncs.load(Ordering::SeqCst) - syncs, 50 + 1 + 1, "segments, manifest, root directory");
    assert!(counting.open_peak.load(Ordering::SeqCst) <= 21, "{:?}", counting.open_peak);
    let offsets: Vec<_> = (0..50).map(|number| recovered(partition(number), 3, 0)).collect();
    let after = Fixture::open_all(disk.power_loss(1, 0), Lsn(2), &offsets).unwrap();
    assert!((0..50).all(|number| after.read_all(partition(number), 0) == [0, 1, 2]));
}

#[test]
fn real_disk_behaves_like_the_simulated_disk() {
    let temp_dir = tempfile::tempdir().unwrap();
    let dir = temp_dir.path().join("logs");
    let options = LogOptions::new(Arc::new(streamkeeper_storage::disk::RealDisk::new()), dir.clone());
    let open = |lsn, offsets: &[RecoveredOffsets]| {
        LogWriter::open(&options, Lsn(lsn), offsets.iter().copied(), &|_| DirStatus::Live).unwrap()
    };
    let settings = SegmentSettings { segment_bytes: 300, ..SETTINGS };
    let append = |writer: &mut LogWriter, base: i64| {
        let bytes = batch(base, &[1_700_000_000_000 + base], 30);
        writer.append(partition(0), Offset(base), &bytes, &settings, TimestampMs(0)).unwrap();
    };
    let (mut writer, _) = open(0, &[]);
    (0..7).for_each(|base| append(&mut writer, base));
    writer.sync(Lsn(1)).unwrap();
    append(&mut writer, 7);
    drop(writer);

    let (mut writer, logs) = open(1, &[recovered(partition(0), 7, 0)]);
    let log = logs.get(partition(0)).unwrap();
    let mut offset = Offset(0);
    while offset < Offset(7) {
        let batches = log.read(offset, at_least_one(10_000), Offset(i64::MAX)).unwrap();
        assert_eq!(base_offsets(&batches.bytes), (offset.0..batches.next_offset.0).collect::<Vec<_>>());
        offset = batches.next_offset;
    }
    writer.delete_topic(topic(1));
    writer.sync(Lsn(2)).unwrap();
    let remaining: Vec<_> = options.disk.list(&dir).unwrap().into_iter().map(|entry| entry.name).collect();
    assert_eq!(remaining, ["segments.0", "segments.1"]);
}

#[test]
#[should_panic(expected = "published 3, but the log ends at 2")]
fn publishing_beyond_the_log_end_offset_panics() {
    let mut fixture = Fixture::new();
    fixture.append(partition(0), &batch(0, &[1, 2], 1));
    fixture.writer.publish(partition(0), Offset(3));
}
