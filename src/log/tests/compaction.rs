//! Compaction scenarios.

use streamkeeper_base::types::{ProducerEpoch, ProducerId};
use streamkeeper_batch::{Compression, RecordIter, records, split};

use super::*;

pub(super) const COMPACTION: CompactionSettings = CompactionSettings {
    segment_bytes: 1_000_000,
    index_interval_bytes: 100,
    min_cleanable_dirty_ratio: 0.0,
    min_compaction_lag_ms: 0,
    max_compaction_lag_ms: i64::MAX,
    delete_retention_ms: 1_000,
    memory_bytes: 1_000_000,
    marks_bytes_max: 1_000_000,
};

/// A record as a consumer sees it: offset, key, value.
pub(super) type ConsumedRecord = (i64, String, Option<String>);

/// A record to write: a key, and a value or a tombstone. An empty key stands for none.
type KeyValue<'a> = (&'a str, Option<&'a str>);

pub(super) fn build_batch(mut builder: BatchBuilder, base: i64, writes: &[KeyValue<'_>]) -> Bytes {
    for (offset, (key, value)) in (base..).zip(writes) {
        let key = Some(key.as_bytes()).filter(|key| !key.is_empty());
        let value = value.map(str::as_bytes);
        let headers: &[(&[u8], Option<&[u8]>)] = &[(b"h", Some(b"1")), (b"none", None)];
        builder.push(&NewRecord { timestamp: TimestampMs(1000 + offset), key, value, headers }).unwrap();
    }
    builder.build().unwrap().freeze()
}

/// Decodes the records of the batches in `bytes`, skipping control batches.
pub(super) fn records_in(bytes: &[u8]) -> Vec<ConsumedRecord> {
    let mut consumed = Vec::new();
    for item in split(bytes) {
        let (header, batch) = item.unwrap();
        header.check_crc(batch).unwrap();
        let content = records(&header, batch, 1_000_000).unwrap();
        if header.attributes.is_control() {
            continue;
        }
        for record in RecordIter::new(&header, &content) {
            let record = record.unwrap();
            let offset = header.base_offset.0 + i64::from(record.offset_delta);
            assert_eq!(record.timestamp, TimestampMs(1000 + offset));
            assert_eq!(record.headers.collect::<Vec<_>>(), [(&b"h"[..], Some(&b"1"[..])), (b"none", None)]);
            let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
            consumed.push((offset, text(record.key.unwrap_or_default()), record.value.map(text)));
        }
    }
    consumed
}

fn consumed_record(offset: i64, key: &str, value: &str) -> ConsumedRecord {
    (offset, key.to_owned(), Some(value.to_owned()))
}

impl Fixture {
    /// Every batch gets its own segment, and the tail cache is disabled.
    pub(super) fn with_small_segments() -> Self {
        let mut fixture = Self::without_tail();
        fixture.settings.segment_bytes = 1;
        fixture
    }

    pub(super) fn put_with(&mut self, builder: BatchBuilder, writes: &[KeyValue<'_>]) {
        let base = self.writer.next_offset(partition(0));
        self.append(partition(0), &build_batch(builder.at(base, 0), base.0, writes));
        self.publish(partition(0));
    }

    pub(super) fn put(&mut self, writes: &[KeyValue<'_>]) {
        self.put_with(BatchBuilder::new(), writes);
    }

    /// Appends a commit or abort marker.
    fn put_marker(&mut self, producer: i64, is_commit: bool) {
        let builder =
            BatchBuilder::new().producer(ProducerId(producer), ProducerEpoch(0), -1).transactional().control();
        let base = self.writer.next_offset(partition(0));
        let mut builder = builder.at(base, 0);
        let key = [0, 0, 0, u8::from(is_commit)];
        let record =
            NewRecord { timestamp: TimestampMs(1), key: Some(&key), value: Some(&[0; 6]), ..NewRecord::default() };
        builder.push(&record).unwrap();
        self.append(partition(0), &builder.build().unwrap().freeze());
        self.publish(partition(0));
    }

    pub(super) fn compact_at(&self, settings: &CompactionSettings, now: i64) -> CompactionSummary {
        self.log(partition(0)).compact(settings, TimestampMs(now), &|_| true).unwrap()
    }

    /// Runs a checkpoint and then a compaction.
    pub(super) fn compact(&mut self, now: i64) -> CompactionSummary {
        self.sync();
        self.compact_at(&COMPACTION, now)
    }

    /// All records from the log start offset on.
    pub(super) fn all_records(&self) -> Vec<ConsumedRecord> {
        let log = self.log(partition(0));
        let mut offset = log.bounds().log_start;
        let mut consumed = Vec::new();
        while offset < log.bounds().high_watermark {
            let batches = log.read(offset, at_least_one(300), Offset(i64::MAX)).unwrap();
            assert!(batches.next_offset > offset, "a reader at {offset} is stuck");
            consumed.extend(records_in(&batches.bytes));
            offset = batches.next_offset;
        }
        consumed
    }

    /// The base offset, end offset and compaction count of each segment.
    pub(super) fn segment_ranges(&self) -> Vec<(i64, i64, u32)> {
        let infos = self.log(partition(0)).segment_infos();
        infos.iter().map(|info| (info.base_offset.0, info.next_offset.0, info.compactions)).collect()
    }
}

const A: KeyValue<'static> = ("a", Some("1"));

#[test]
fn latest_record_of_each_key_keeps_its_offset() {
    let mut fixture = Fixture::with_small_segments();
    fixture.put(&[("a", Some("1")), ("b", Some("1")), ("c", Some("1"))]);
    fixture.put(&[("a", Some("2")), ("a", Some("3"))]);
    fixture.put(&[("a", Some("4"))]);
    fixture.put(&[("d", Some("1")), ("b", Some("2"))]);
    fixture.put(&[("d", Some("2"))]);
    let summary = fixture.compact(5_000);
    // The last segment is still active, so its records do not supersede earlier ones yet.
    let expected = [
        consumed_record(2, "c", "1"),
        consumed_record(5, "a", "4"),
        consumed_record(6, "d", "1"),
        consumed_record(7, "b", "2"),
        consumed_record(8, "d", "2"),
    ];
    assert_eq!(fixture.all_records(), expected);
    assert_eq!(fixture.segment_ranges(), [(0, 8, 1), (8, 9, 0)]);
    assert_eq!(summary.segments, 4);
    assert!(summary.bytes_after < summary.bytes_before);
    assert_eq!(summary.bytes_after, fixture.log(partition(0)).segment_infos()[0].bytes);

    let log = fixture.log(partition(0));
    for offset in 0..9 {
        let batches = log.read(Offset(offset), at_least_one(1), Offset(i64::MAX)).unwrap();
        assert!(batches.next_offset > Offset(offset), "a reader at {offset} is stuck");
    }
    let record = log.offset_for_timestamp(TimestampMs(1003), Offset(i64::MAX)).unwrap().unwrap();
    assert_eq!((record.offset, record.timestamp), (Offset(5), TimestampMs(1005)));

    fixture.put(&[A]);
    fixture.compact(5_000);
    assert_eq!(
        fixture.all_records()[..3],
        [consumed_record(2, "c", "1"), consumed_record(5, "a", "4"), consumed_record(7, "b", "2")]
    );
    assert_eq!(fixture.segment_ranges(), [(0, 9, 2), (9, 10, 0)]);
}

#[test]
fn records_without_a_key_are_kept() {
    let mut fixture = Fixture::with_small_segments();
    fixture.put(&[("", Some("1")), ("", Some("1"))]);
    fixture.put(&[("a", Some("1")), ("", None), ("b", None)]);
    fixture.put(&[("", Some("2")), ("a", Some("2"))]);
    let mut expected = fixture.all_records();
    expected.retain(|(_, key, _)| key.is_empty());
    expected.push(consumed_record(6, "a", "2"));
    // The second compaction is past the tombstone's delete horizon.
    for now in [5_000, 10_000] {
        fixture.put(&[("z", Some("1"))]);
        fixture.compact(now);
    }
    let mut records = fixture.all_records();
    records.retain(|(_, key, _)| key != "z");
    assert_eq!(records, expected);
}

#[test]
fn compacted_log_is_unchanged_after_a_restart() {
    let mut fixture = Fixture::with_small_segments();
    for value in ["1", "2", "3"] {
        fixture.put(&[("a", Some(value)), (value, Some("x"))]);
    }
    fixture.compact(5_000);
    let records = fixture.all_records();
    let segments = fixture.segment_ranges();
    assert_eq!(records.len(), 5);
    // The manifest predates the compaction in the first iteration, and is up to date in the second.
    for _ in 0..2 {
        for (disk, crash) in [(fixture.disk.process_kill(), "kill"), (fixture.disk.power_loss(7, 0), "power loss")] {
            let after = Fixture::open_all(disk, fixture.lsn, &[recovered(partition(0), 6, 0)]).unwrap();
            assert_eq!((after.all_records(), after.segment_ranges()), (records.clone(), segments.clone()), "{crash}");
        }
        fixture.sync();
    }
}

#[test]
fn compacted_last_segment_does_not_become_active_after_a_restart() {
    let mut fixture = Fixture::with_small_segments();
    fixture.put(&[A, A]);
    fixture.sync();
    fixture.put(&[A]);
    fixture.compact_at(&COMPACTION, 5_000);
    fixture.reopen(&[recovered(partition(0), 2, 0)]).unwrap();
    assert_eq!(fixture.segment_ranges(), [(0, 2, 1)]);
    fixture.settings.segment_bytes = 1_000_000;
    fixture.put(&[("b", Some("1"))]);
    assert_eq!(fixture.segment_ranges(), [(0, 2, 1), (2, 3, 0)]);
    assert_eq!(fixture.all_records(), [consumed_record(1, "a", "1"), consumed_record(2, "b", "1")]);
}

#[test]
fn recovery_rejects_compacted_segments_that_do_not_match_the_log_end_offset() {
    let mut fixture = Fixture::with_small_segments();
    (0..5).for_each(|_| fixture.put(&[A]));
    fixture.compact(0);
    assert_eq!(fixture.segment_ranges(), [(0, 4, 1), (4, 5, 0)]);
    let before = fixture.disk.contents();
    // The KV store was restored from an older backup.
    let error = Fixture::open_all(fixture.disk.clone(), Lsn(99), &[recovered(partition(0), 3, 0)]).err().unwrap();
    assert!(error.to_string().contains("the KV store is older than the logs"), "{error}");
    assert_eq!(fixture.disk.contents(), before, "nothing was changed");
    fixture.disk.remove_file(&log_path(partition(0), 4)).unwrap();
    let error = Fixture::open_all(fixture.disk.clone(), fixture.lsn, &[recovered(partition(0), 5, 0)]).err().unwrap();
    assert!(matches!(error, LogError::Corrupt { offset: Offset(5), .. }), "{error}");
}

#[test]
fn tombstone_is_removed_after_delete_retention_ms() {
    let mut fixture = Fixture::with_small_segments();
    fixture.put(&[A, ("b", Some("1"))]);
    fixture.put(&[("a", None)]);
    let tombstone = (2, "a".to_owned(), None);
    fixture.put(&[("x", Some("1"))]);
    fixture.compact(5_000);
    assert_eq!(fixture.all_records(), [consumed_record(1, "b", "1"), tombstone.clone(), consumed_record(3, "x", "1")]);
    fixture.put(&[("x", Some("2"))]);
    fixture.compact(5_999);
    assert_eq!(fixture.all_records()[1], tombstone, "the tombstone is retained for delete.retention.ms");
    fixture.put(&[("x", Some("3"))]);
    fixture.compact(6_000);
    assert_eq!(
        fixture.all_records(),
        [consumed_record(1, "b", "1"), consumed_record(4, "x", "2"), consumed_record(5, "x", "3")]
    );
}

#[test]
fn fetch_skips_empty_batches_and_returns_the_first_remaining_record() {
    let mut fixture = Fixture::with_small_segments();
    let large = "x".repeat(2_000);
    for write in [A, A, A, ("b", Some(&large)), ("a", Some("2")), ("end", Some("1"))] {
        fixture.put(&[write]);
    }
    fixture.compact(5_000);
    let log = fixture.log(partition(0));
    let limit = ReadLimit { max_bytes: 1_000, at_least_one: true, allow_partial: true };
    let raw_read = log.read(Offset(0), limit, Offset(i64::MAX)).unwrap();
    assert_eq!(
        (raw_read.bytes.len(), raw_read.next_offset),
        (1_000, Offset(3)),
        "an empty batch, and part of the next"
    );

    for max_bytes in [1, 100, 1_000] {
        let first = log.fetch(Offset(0), ReadLimit { max_bytes, ..limit }, Offset(i64::MAX)).unwrap();
        assert_eq!((records_in(&first.bytes), first.next_offset), (vec![consumed_record(3, "b", &large)], Offset(4)));
    }
    let strict = ReadLimit { at_least_one: false, ..limit };
    let empty = log.fetch(Offset(0), strict, Offset(i64::MAX)).unwrap();
    assert_eq!((empty.bytes.len(), empty.next_offset), (0, Offset(0)), "an empty batch is not returned on its own");
    // If no records remain before the end, the consumer's position still advances to the end.
    let end = log.fetch(Offset(1), limit, Offset(3)).unwrap();
    assert_eq!((end.bytes.is_empty(), end.next_offset), (false, Offset(3)));
    let large_limit = ReadLimit { max_bytes: 100_000, ..limit };
    let batches = log.fetch(Offset(0), large_limit, Offset(i64::MAX)).unwrap();
    assert_eq!(records_in(&batches.bytes), [consumed_record(3, "b", &large), consumed_record(4, "a", "2")]);
}

#[test]
fn aborted_records_are_removed_and_markers_are_kept_until_unused() {
    let mut fixture = Fixture::with_small_segments();
    let producer = |id| BatchBuilder::new().producer(ProducerId(id), ProducerEpoch(0), 0).transactional();
    fixture.put(&[A]);
    fixture.put_with(producer(1), &[("a", Some("aborted")), ("b", Some("aborted"))]);
    fixture.put_with(producer(2), &[("c", Some("1"))]);
    fixture.put_marker(1, false);
    fixture.put_marker(2, true);
    fixture.logs.note_aborted(
        partition(0),
        AbortedTxn {
            producer_id: ProducerId(1),
            first_offset: Offset(1),
            last_offset: Offset(4),
            last_stable_offset: Offset(3),
        },
    );
    fixture.put(&[("x", Some("1"))]);
    assert_eq!(
        fixture.compact(5_000).empty_aborts,
        [],
        "readers of the old segment still need the aborted transaction"
    );
    assert_eq!(
        fixture.all_records(),
        [consumed_record(0, "a", "1"), consumed_record(3, "c", "1"), consumed_record(6, "x", "1")]
    );
    let markers = |current: &Fixture| {
        let log = current.log(partition(0));
        let bytes = log.read(Offset(0), at_least_one(1_000_000), Offset(i64::MAX)).unwrap().bytes;
        let headers = split(&bytes).map(|item| item.unwrap().0);
        let markers = headers.filter(|header| header.attributes.is_control());
        markers.map(|header| header.base_offset.0).collect::<Vec<_>>()
    };
    assert_eq!(markers(&fixture), [4, 5]);

    // Supersede the committed record. Its marker is removed `delete.retention.ms` after a compaction finds it unused.
    fixture.put(&[("c", Some("2"))]);
    fixture.put(&[("x", Some("2"))]);
    for (now, expected) in [(6_000, &[4, 5][..]), (7_000, &[4, 5]), (7_999, &[4, 5]), (8_000, &[4])] {
        let summary = fixture.compact(now);
        assert_eq!(markers(&fixture), expected, "at {now}");
        assert_eq!(summary.empty_aborts, [Offset(4)], "the aborted transaction has no records left, only its marker");
        fixture.put(&[("x", Some("3"))]);
    }
    // While the log lists an aborted transaction, consumers need its marker.
    assert_eq!(fixture.log(partition(0)).aborted_txns(Offset(0), Offset(6)).len(), 1);
    assert_eq!(fixture.all_records()[..2], [consumed_record(0, "a", "1"), consumed_record(7, "c", "2")]);
    fixture.logs.forget_aborted(partition(0), Offset(4));
    for (now, expected) in [(9_000, &[4][..]), (9_999, &[4]), (10_000, &[])] {
        assert_eq!(fixture.compact(now).empty_aborts, []);
        assert_eq!(markers(&fixture), expected, "at {now}");
        fixture.put(&[("x", Some("4"))]);
    }
    assert_eq!(fixture.all_records()[..2], [consumed_record(0, "a", "1"), consumed_record(7, "c", "2")]);
}

#[test]
fn compacted_batch_keeps_its_codec_producer_and_offset_range() {
    for codec in Compression::ALL {
        let mut fixture = Fixture::with_small_segments();
        let builder = BatchBuilder::new().producer(ProducerId(7), ProducerEpoch(3), 40).compression(codec);
        fixture
            .put_with(builder, &[("a", Some("1")), ("b", Some("1")), ("a", Some("2")), ("c", None), ("b", Some("2"))]);
        fixture.put(&[("b", Some("3"))]);
        fixture.put(&[("x", Some("1"))]);
        fixture.compact(5_000);
        let batches = fixture.log(partition(0)).read(Offset(0), at_least_one(1), Offset(i64::MAX)).unwrap();
        let header = BatchHeader::parse(&batches.bytes).unwrap();
        assert_eq!(header.attributes.compression(), Ok(codec));
        assert_eq!(
            (header.producer_id, header.producer_epoch, header.base_sequence),
            (ProducerId(7), ProducerEpoch(3), 40)
        );
        assert_eq!((header.base_offset, header.last_offset_delta, header.record_count), (Offset(0), 4, 2));
        assert_eq!((header.delete_horizon(), header.max_timestamp), (Some(TimestampMs(6_000)), TimestampMs(1_003)));
        assert_eq!(records_in(&batches.bytes), [consumed_record(2, "a", "2"), (3, "c".to_owned(), None)]);
    }
}

#[test]
fn active_unstable_uncheckpointed_and_young_segments_are_not_compacted() {
    let mut fixture = Fixture::with_small_segments();
    let log = |current: &Fixture| current.log(partition(0));
    let is_due = |current: &Fixture, settings: &CompactionSettings, now| {
        log(current).dirty_ratio(settings, TimestampMs(now).into()).is_some()
    };
    fixture.put(&[A]);
    fixture.sync();
    assert!(!is_due(&fixture, &COMPACTION, 9_000), "the segment is active");
    let base = fixture.writer.next_offset(partition(0));
    fixture.append(partition(0), &build_batch(BatchBuilder::new().at(base, 0), base.0, &[A]));
    fixture.append(partition(0), &build_batch(BatchBuilder::new().at(Offset(2), 0), 2, &[A]));
    fixture.logs.publish(partition(0), Offset(3), Offset(1));
    assert!(is_due(&fixture, &COMPACTION, 9_000));
    fixture.compact_at(&COMPACTION, 9_000);
    assert_eq!(fixture.segment_ranges(), [(0, 1, 1), (1, 2, 0), (2, 3, 0)], "stops at the last stable offset");
    fixture.publish(partition(0));
    assert!(!is_due(&fixture, &COMPACTION, 9_000), "recovery may truncate the segment");
    fixture.sync();
    assert!(is_due(&fixture, &COMPACTION, 9_000));

    let lag = CompactionSettings { min_compaction_lag_ms: 500, ..COMPACTION };
    assert!(!is_due(&fixture, &lag, 1_500) && is_due(&fixture, &lag, 1_501));
}

#[test]
fn compaction_is_due_at_the_dirty_ratio_or_the_max_compaction_lag() {
    let mut fixture = Fixture::with_small_segments();
    for number in 0..9 {
        fixture.put(&[(&number.to_string(), Some("1"))]);
    }
    fixture.compact(5_000);
    fixture.put(&[A]);
    fixture.sync();
    let log = fixture.log(partition(0));
    let ratio = log.dirty_ratio(&COMPACTION, TimestampMs(5_000).into()).unwrap();
    assert!((0.1..0.12).contains(&ratio), "{ratio}");
    let high_ratio = CompactionSettings { min_cleanable_dirty_ratio: 0.5, max_compaction_lag_ms: 3_000, ..COMPACTION };
    assert_eq!(log.dirty_ratio(&high_ratio, TimestampMs(4_008).into()), None);
    assert_eq!(log.dirty_ratio(&high_ratio, TimestampMs(4_009).into()), Some(ratio));
}

#[test]
fn read_succeeds_when_its_segment_is_concurrently_replaced() {
    let mut fixture = Fixture::with_small_segments();
    for value in ["1", "2", "3"] {
        fixture.put(&[("a", Some(value))]);
    }
    fixture.sync();
    let counting = Arc::new(CountingDisk::new(fixture.disk.process_kill()));
    fixture.options.disk = Arc::clone(&counting) as Arc<dyn Disk>;
    let offsets = [recovered(partition(0), 3, 0)];
    let (writer, logs) =
        LogWriter::open(&fixture.options, fixture.lsn, offsets.into_iter(), &|_| DirStatus::Live).unwrap();
    fixture.writer = writer;
    fixture.logs = logs;
    fixture.publish(partition(0));
    let log = fixture.log(partition(0));
    for _ in 0..2 {
        // Compact after the reader has found the segment but before it opens the file.
        let compacting = Arc::clone(&log);
        *counting.before_open.lock() = Some(Box::new(move || {
            compacting.compact(&COMPACTION, TimestampMs(0), &|_| true).unwrap();
        }));
        let batches = log.read(Offset(0), at_least_one(1_000), Offset(i64::MAX)).unwrap();
        assert_eq!(records_in(&batches.bytes), [consumed_record(1, "a", "2")]);
    }
    assert_eq!(log.offset_for_timestamp(TimestampMs(0), Offset(9)).unwrap().unwrap().offset, Offset(1));
}

#[test]
fn checkpoint_succeeds_after_compaction_removes_its_index_files() {
    let mut fixture = Fixture::without_tail();
    fixture.options.open_files_max = 2;
    fixture.reopen(&[]).unwrap();
    fixture.settings.segment_bytes = 1;
    for value in ["1", "2", "3", "4", "5"] {
        fixture.put(&[("a", Some(value))]);
        fixture.sync();
    }
    fixture.put(&[A]);
    // Compaction removes index files that this checkpoint is about to sync.
    let checkpoint = fixture.writer.begin_checkpoint(fixture.lsn.next());
    fixture.compact_at(&COMPACTION, 5_000);
    checkpoint.run().unwrap();
    let disk = fixture.disk.power_loss(3, 0);
    let after = Fixture::open_all(disk, fixture.lsn.next(), &[recovered(partition(0), 6, 0)]).unwrap();
    assert_eq!(after.all_records(), [consumed_record(4, "a", "5"), consumed_record(5, "a", "1")]);
}

#[test]
fn advancing_the_log_start_aborts_a_running_compaction_safely() {
    let mut fixture = Fixture::with_small_segments();
    for value in ["1", "2", "3", "4"] {
        fixture.put(&[(value, Some(value))]);
    }
    fixture.sync();
    let log = fixture.log(partition(0));
    let writer = Mutex::new(&mut fixture.writer);
    let after_raise = log.compact(&COMPACTION, TimestampMs(0), &|_| {
        writer.lock().raise_log_start(partition(0), Offset(1));
        true
    });
    assert!(matches!(after_raise, Err(CompactionError::Aborted)), "{after_raise:?}");
    assert_eq!(fixture.all_records().len(), 3);
    let after_cancel = log.compact(&COMPACTION, TimestampMs(0), &|_| false);
    assert!(matches!(after_cancel, Err(CompactionError::Aborted)), "{after_cancel:?}");
    fixture.sync();
    let is_log = |name: &String| matches!(names::SegmentName::parse(name), Some((_, names::FileKind::Log)));
    assert_eq!(fixture.files(partition(0)).iter().filter(|name| is_log(name)).count(), 3);
    fixture.compact(0);
    assert_eq!(fixture.segment_ranges(), [(1, 3, 1), (3, 4, 0)]);
}

#[test]
fn emptied_segment_does_not_block_retention_of_later_segments() {
    let mut fixture = Fixture::with_small_segments();
    (0..4).for_each(|_| fixture.put(&[A]));
    fixture.sync();
    fixture.compact_at(&CompactionSettings { segment_bytes: 1, ..COMPACTION }, 0);
    assert_eq!(fixture.segment_ranges(), [(0, 1, 1), (1, 2, 1), (2, 3, 1), (3, 4, 0)]);
    assert_eq!(fixture.all_records(), [consumed_record(2, "a", "1"), consumed_record(3, "a", "1")]);
    let expired = |now| {
        let retention = Retention { ms: Some(100), bytes: None };
        fixture.log(partition(0)).expired_below(retention, TimestampMs(now).into()).map(|offset| offset.0)
    };
    assert_eq!((expired(1_102), expired(1_103)), (Some(2), Some(3)));
}

#[test]
fn corruption_is_detected_and_never_rewritten() {
    let mut fixture = Fixture::with_small_segments();
    for value in ["1", "2", "3"] {
        fixture.put(&[("a", Some(value)), (value, Some("x"))]);
    }
    fixture.sync();
    let path = log_path(partition(0), 2);
    for byte in 0..fixture.log(partition(0)).segment_infos()[1].bytes {
        if (12..16).contains(&byte) {
            continue; // Skip the leader epoch, which the checksum does not cover.
        }
        fixture.disk.flip_bit(&path, byte, 3).unwrap();
        let outcome = fixture.log(partition(0)).compact(&COMPACTION, TimestampMs(0), &|_| true);
        assert!(matches!(outcome, Err(CompactionError::Log(LogError::Corrupt { .. }))), "byte {byte}: {outcome:?}");
        fixture.disk.flip_bit(&path, byte, 3).unwrap();
    }
    fixture.compact(0);
    // A compacted segment has no gaps between its batches, so a corrupt base offset is detected there too.
    let compacted = fixture.files(partition(0)).into_iter().find(|name| name.ends_with(".1.log")).unwrap();
    let path = Path::new(ROOT).join(names::dir_name(partition(0))).join(compacted);
    let base_of_second = BatchHeader::parse(&fixture.disk.contents()[&key_of(&path)]).unwrap().total_len() + 7;
    fixture.disk.flip_bit(&path, u64::try_from(base_of_second).unwrap(), 3).unwrap();
    let read = fixture.log(partition(0)).read(Offset(2), at_least_one(10_000), Offset(i64::MAX));
    assert!(matches!(read, Err(ReadError::Log(LogError::Corrupt { .. }))), "{read:?}");
}

#[test]
fn compaction_survives_a_kill_or_power_loss_at_any_step() {
    let mut before = Fixture::with_small_segments();
    before.put(&[("a", Some("1")), ("b", Some("1"))]);
    before.put(&[("a", Some("2")), ("c", Some("1"))]);
    before.put(&[("c", Some("2"))]);
    before.put(&[("x", Some("1"))]);
    before.compact(0);
    before.put(&[("b", Some("2"))]);
    before.put(&[("x", Some("2"))]);
    before.sync();
    let offsets = [recovered(partition(0), 8, 0)];
    let old = before.all_records();
    let new = [
        consumed_record(2, "a", "2"),
        consumed_record(4, "c", "2"),
        consumed_record(5, "x", "1"),
        consumed_record(6, "b", "2"),
        consumed_record(7, "x", "2"),
    ];
    let mut outcomes = [0, 0];
    for changes in 0.. {
        let fixture = Fixture::open_all(before.disk.process_kill(), before.lsn, &offsets).unwrap();
        fixture.logs.publish(partition(0), Offset(8), Offset(8));
        fixture.disk.die_at_change(changes);
        let outcome = fixture.log(partition(0)).compact(&COMPACTION, TimestampMs(0), &|_| true);
        let mut disks = vec![fixture.disk.process_kill()];
        disks.extend((0..20).map(|seed| fixture.disk.power_loss(seed, seed * 5)));
        // Recovery after a kill also modifies the disk, so test a power loss after it too.
        let restarted = Fixture::open_all(fixture.disk.process_kill(), before.lsn, &offsets).unwrap();
        disks.extend((0..20).map(|seed| restarted.disk.power_loss(seed, seed * 5)));
        for disk in disks {
            let after = Fixture::open_all(disk, before.lsn, &offsets).unwrap();
            let records = after.all_records();
            assert!(records == old || records == new, "after {changes} changes: {records:?}");
            outcomes[usize::from(records == new)] += 1;
            if outcome.is_ok() {
                assert_eq!(records, new);
            }
        }
        // The disk still works, so the compaction finished before the injected crash.
        if fixture.disk.sync_dir(Path::new(ROOT)).is_ok() {
            break;
        }
    }
    assert!(outcomes[0] > 50 && outcomes[1] > 50, "{outcomes:?}");
}
