//! Compaction with little memory and little disk space.

use std::cell::Cell;

use streamkeeper_base::types::CollectMap;
use streamkeeper_batch::Compression;
use streamkeeper_platform::budget::{Budget, Purpose};
use streamkeeper_storage::disk::sim::Fault;

use super::compaction::{COMPACTION, ConsumedRecord};
use super::*;

/// With this much free space a piece holds about 1,000 bytes.
const TIGHT_FREE_BYTES: u64 = 19_000;
/// Settings under which no segments are merged.
const NO_MERGE: CompactionSettings = CompactionSettings { segment_bytes: 1, ..COMPACTION };

impl Fixture {
    /// Appends one segment with these keys, in batches of `per_batch` records.
    fn put_segment(&mut self, keys: impl IntoIterator<Item = usize>, per_batch: usize) {
        let keys: Vec<_> = keys.into_iter().map(|key| format!("{key:06}")).collect();
        self.settings.segment_bytes = 1;
        for batch in keys.chunks(per_batch) {
            self.put(&batch.iter().map(|key| (key.as_str(), Some("twenty bytes of data"))).collect::<Vec<_>>());
            self.settings.segment_bytes = u32::MAX;
        }
    }

    /// Closes the last segment by appending one record to a new segment, and runs a checkpoint.
    fn roll_and_sync(&mut self) {
        self.settings.segment_bytes = 1;
        let key = format!("end{}", self.writer.next_offset(partition(0)));
        self.put(&[(&key, Some(""))]);
        self.sync();
    }

    /// Compacts the log, and returns the summary and the bytes read and written. Asserts that no temporary file or
    /// memory reservation remains.
    fn compact_measured(&self, settings: &CompactionSettings) -> (CompactionSummary, u64, u64) {
        let read = Cell::new(0);
        let written = Cell::new(0);
        let result = self.log(partition(0)).compact(settings, TimestampMs(0), &|progress| {
            match progress {
                Progress::Read(bytes) => read.set(read.get() + bytes as u64),
                Progress::Written(bytes) => written.set(written.get() + bytes),
            }
            true
        });
        assert!(self.files(partition(0)).iter().all(|name| !names::is_unfinished(name)));
        assert_eq!(self.options.memory.pool(Purpose::Compaction).usage().used, 0);
        (result.unwrap(), read.get(), written.get())
    }

    fn recovered_offsets(&self) -> [RecoveredOffsets; 1] {
        [recovered(partition(0), self.writer.next_offset(partition(0)).0, 0)]
    }
}

/// The latest record of each key.
fn latest(records: &[ConsumedRecord]) -> Vec<ConsumedRecord> {
    let by_key = records.iter().map(|record| (&record.1, record.clone())).collect_map();
    let mut latest: Vec<_> = by_key.into_values().collect();
    latest.sort();
    latest
}

#[test]
fn reads_and_writes_are_linear_when_the_keys_do_not_fit_in_memory() {
    // The map holds about 1,500 keys.
    let settings = CompactionSettings { memory_bytes: 128_000, ..COMPACTION };
    for (keys, segments) in [(500, 1), (5_000, 1), (5_000, 10)] {
        let mut fixture = Fixture::without_tail();
        let writes: Vec<_> = (0..keys).chain((0..keys).step_by(5)).collect();
        for segment in writes.chunks(writes.len() / segments) {
            fixture.put_segment(segment.iter().copied(), 100);
        }
        fixture.roll_and_sync();
        let size = fixture.log(partition(0)).size_bytes();
        let expected = latest(&fixture.all_records());
        let (_, read, written) = fixture.compact_measured(&settings);
        assert!(read < 4 * size && written < 2 * size, "{keys} keys, {size} bytes: read {read}, wrote {written}");
        assert_eq!(fixture.all_records(), expected);
    }
}

#[test]
fn without_space_to_spill_the_keys_are_read_in_several_passes() {
    let mut fixture = Fixture::without_tail();
    fixture.put_segment(0..600, 10);
    fixture.put_segment(0..600, 10);
    fixture.roll_and_sync();
    let expected = latest(&fixture.all_records());
    fixture.disk.set_free_bytes(TIGHT_FREE_BYTES - 2_000);
    let (summary, _, written) = fixture.compact_measured(&CompactionSettings { memory_bytes: 32_000, ..NO_MERGE });
    assert_eq!((summary.space_needed, fixture.all_records()), (None, expected));
    assert!(written < 2_000, "{written}");
}

#[test]
fn a_segment_with_nothing_to_remove_is_only_renamed() {
    let mut fixture = Fixture::without_tail();
    fixture.put_segment(0..100, 10);
    fixture.roll_and_sync();
    let records = fixture.all_records();
    let content = fixture.disk.contents()[&key_of(&log_path(partition(0), 0))].clone();
    let (summary, _, written) = fixture.compact_measured(&COMPACTION);
    assert_eq!((summary.segments, fixture.segment_ranges()), (1, vec![(0, 100, 1), (100, 101, 0)]));
    let files = fixture.disk.contents();
    let file = |suffix| &files.iter().find(|(name, _)| name.ends_with(suffix)).unwrap().1[..];
    assert_eq!((file(".1.log"), file(".1.index").len() as u64), (&content[..], written));
    assert_eq!(fixture.compact_measured(&COMPACTION).2, 0);
    fixture.reopen(&fixture.recovered_offsets()).unwrap();
    assert_eq!(fixture.all_records(), records);
}

/// A log whose first segment has more live data than fits in `TIGHT_FREE_BYTES`, and obsolete records only at its
/// start.
fn with_a_large_segment(is_clean: bool) -> Fixture {
    let mut fixture = Fixture::without_tail();
    fixture.put_segment(0..36, 4);
    if is_clean {
        fixture.roll_and_sync();
        fixture.compact_measured(&NO_MERGE);
    }
    fixture.put_segment(0..2, 4);
    fixture.roll_and_sync();
    fixture
}

#[test]
fn failed_rename_loses_no_record_whether_or_not_it_has_taken_effect() {
    for (is_clean, fault) in
        [false, true].into_iter().flat_map(|it| [(it, Fault::AppliedRename), (it, Fault::Namespace)])
    {
        for (nth, attempts) in (1..12).flat_map(|nth| [(nth, 1), (nth, 3)]) {
            let fixture = with_a_large_segment(is_clean);
            let expected = latest(&fixture.all_records());
            fixture.disk.set_free_bytes(TIGHT_FREE_BYTES);
            fixture.disk.fail(fault, nth);
            for _ in 0..attempts {
                let _ = fixture.log(partition(0)).compact(&NO_MERGE, TimestampMs(0), &|_| true);
            }
            let label = format!("{fault:?} {nth}, {attempts} attempts, clean: {is_clean}");
            let after = Fixture::open_all(fixture.disk.process_kill(), fixture.lsn, &fixture.recovered_offsets());
            let after = after.unwrap_or_else(|error| panic!("{label}: {error}"));
            assert_eq!(latest(&after.all_records()), expected, "{label}");
        }
    }
}

#[test]
fn compaction_resumes_after_a_failed_rename() {
    // The second fault keeps the rename from being undone at once.
    for (is_clean, fails_twice) in [(false, false), (false, true), (true, false), (true, true)] {
        for (nth, later) in (1..8).flat_map(|nth| (1..if fails_twice { 16 } else { 2 }).map(move |later| (nth, later)))
        {
            let fixture = with_a_large_segment(is_clean);
            let expected = latest(&fixture.all_records());
            fixture.disk.set_free_bytes(TIGHT_FREE_BYTES);
            fixture.disk.fail(Fault::AppliedRename, nth);
            if fails_twice {
                fixture.disk.fail(Fault::Namespace, later);
            }
            let label = format!("rename {nth}, change {later}, twice: {fails_twice}, clean: {is_clean}");
            let compact = || fixture.log(partition(0)).compact(&NO_MERGE, TimestampMs(0), &|_| true).is_ok();
            if !compact() && !fails_twice {
                assert_eq!(latest(&fixture.all_records()), expected, "{label}");
            }
            assert!((0..3).any(|_| compact()), "{label}");
            assert_eq!(fixture.all_records(), expected, "{label}");
        }
    }
}

#[test]
fn a_segment_larger_than_the_free_space_is_split_and_survives_a_crash_at_any_step() {
    for is_clean in [false, true] {
        let before = with_a_large_segment(is_clean);
        let old = before.all_records();
        let offsets = before.recovered_offsets();
        let open = |disk| {
            let mut fixture = Fixture::open_all(disk, before.lsn, &offsets).unwrap();
            fixture.publish(partition(0));
            fixture
        };
        for changes in 0.. {
            let fixture = open(before.disk.process_kill());
            fixture.disk.set_free_bytes(TIGHT_FREE_BYTES);
            fixture.disk.die_at_change(changes);
            let outcome = fixture.log(partition(0)).compact(&NO_MERGE, TimestampMs(0), &|_| true);
            let restarted = open(fixture.disk.process_kill());
            for disk in [&fixture.disk, &restarted.disk] {
                for (seed, percent) in [(0, 0), (changes, 50), (changes + 100, 50)] {
                    assert_eq!(latest(&open(disk.power_loss(seed, percent)).all_records()), latest(&old), "{changes}");
                }
            }
            restarted.compact_measured(&NO_MERGE);
            assert_eq!(restarted.all_records(), latest(&old), "{changes}");
            if fixture.disk.sync_dir(Path::new(ROOT)).is_ok() {
                assert_eq!((outcome.unwrap().space_needed, fixture.all_records()), (None, latest(&old)));
                assert!(fixture.segment_ranges()[0].1 < 36, "{:?}", fixture.segment_ranges());
                break;
            }
        }
    }
}

#[test]
fn compaction_without_space_writes_nothing_and_reports_the_space_needed() {
    let fixture = with_a_large_segment(true);
    let records = fixture.all_records();
    fixture.disk.set_free_bytes(0);
    // This renames the segments that have nothing to remove.
    fixture.compact_measured(&NO_MERGE);
    let (summary, _, written) = fixture.compact_measured(&NO_MERGE);
    assert_eq!((written, fixture.all_records()), (0, records.clone()));
    let needed = summary.space_needed.unwrap();
    fixture.disk.set_free_bytes(needed - 1);
    assert_eq!(
        fixture.compact_measured(&NO_MERGE),
        (
            CompactionSummary { space_needed: Some(needed), ..CompactionSummary::default() },
            fixture.compact_measured(&NO_MERGE).1,
            0
        )
    );
    fixture.disk.set_free_bytes(needed);
    assert!(fixture.compact_measured(&NO_MERGE).2 > 0);
    // The index of each piece takes a little of the space.
    fixture.disk.set_free_bytes(TIGHT_FREE_BYTES);
    assert_eq!((fixture.compact_measured(&NO_MERGE).0.space_needed, fixture.all_records()), (None, latest(&records)));
}

#[test]
fn segment_with_the_most_obsolete_records_is_rewritten_first() {
    let mut fixture = Fixture::without_tail();
    fixture.put_segment(0..100, 100);
    fixture.put_segment((0..400).map(|_| 0), 100);
    fixture.roll_and_sync();
    let expected = latest(&fixture.all_records());
    fixture.disk.set_free_bytes(TIGHT_FREE_BYTES);
    assert_eq!((fixture.compact_measured(&NO_MERGE).0.space_needed, fixture.all_records()), (None, expected));
}

#[test]
fn a_tombstone_does_not_expire_while_a_record_it_deletes_cannot_be_removed() {
    let mut fixture = Fixture::without_tail();
    fixture.put_segment(0..100, 100);
    fixture.settings.segment_bytes = 1;
    fixture.put(&[("000000", None)]);
    fixture.roll_and_sync();
    let records = fixture.all_records();
    fixture.disk.set_free_bytes(TIGHT_FREE_BYTES);
    for now in [0, 10_000, 20_000] {
        assert!(fixture.compact_at(&NO_MERGE, now).space_needed.is_some());
        assert_eq!(fixture.all_records(), records);
    }
    fixture.disk.set_capacity(u64::MAX);
    for (now, count) in [(30_000, 101), (30_999, 101), (31_000, 100)] {
        fixture.compact_at(&NO_MERGE, now);
        assert_eq!(fixture.all_records().len(), count, "at {now}");
    }
}

#[test]
fn piece_is_replanned_if_other_writers_use_its_space() {
    let mut fixture = Fixture::without_tail();
    let value = "v".repeat(50_000);
    for key in (0..12).chain([0]) {
        fixture.put(&[(&key.to_string(), Some(&value))]);
    }
    fixture.roll_and_sync();
    let expected = latest(&fixture.all_records());
    fixture.disk.set_free_bytes(4_000_000);
    let has_filled = Cell::new(false);
    let summary = fixture.log(partition(0)).compact(&COMPACTION, TimestampMs(0), &|progress| {
        if matches!(progress, Progress::Written(_)) && !has_filled.replace(true) {
            fixture.disk.set_free_bytes(1_000);
        }
        true
    });
    assert_eq!((summary.unwrap().space_needed, fixture.all_records()), (None, expected));
    assert!(fixture.segment_ranges().len() > 2);
}

/// Restarts with a memory limit that allows 100,000 bytes for one operation.
fn restart_with_less_memory(fixture: &mut Fixture) {
    fixture.roll_and_sync();
    fixture.options.memory = Budget::new(None, None, Some(600_000));
    fixture.reopen(&fixture.recovered_offsets()).unwrap();
    fixture.publish(partition(0));
}

#[test]
fn batch_too_large_to_decode_is_kept_with_later_tombstones_and_not_reported_as_corrupt() {
    let mut fixture = Fixture::with_small_segments();
    fixture.put_with(BatchBuilder::new().compression(Compression::Zstd), &[("a", Some("1"))]);
    fixture.put(&[("a", None), ("b", Some("1")), ("b", Some("2"))]);
    restart_with_less_memory(&mut fixture);
    for now in [0, 10_000] {
        fixture.compact_at(&COMPACTION, now);
        assert_eq!(fixture.all_records().iter().map(|record| record.0).collect::<Vec<_>>(), [0, 1, 3, 4]);
    }
    let error = fixture.log(partition(0)).offset_for_timestamp(TimestampMs(0), Offset(9)).unwrap_err();
    assert!(error.to_string().starts_with("not enough memory"), "{error}");
    assert_eq!(error.code(), streamkeeper_base::types::ErrorCode::KafkaStorageError);
}

#[test]
fn a_batch_that_is_too_large_is_distinguished_from_a_corrupt_one() {
    let mut fixture = Fixture::with_small_segments();
    fixture.put(&[("a", Some(&"v".repeat(300_000)))]);
    restart_with_less_memory(&mut fixture);
    let compact = || fixture.log(partition(0)).compact(&COMPACTION, TimestampMs(0), &|_| true).unwrap_err();
    assert!(matches!(compact(), CompactionError::Log(LogError::OutOfMemory { .. })), "{}", compact());
    fixture.disk.flip_bit(&log_path(partition(0), 0), 299_000, 0).unwrap();
    assert!(matches!(compact(), CompactionError::Log(LogError::Corrupt { .. })), "{}", compact());
}
