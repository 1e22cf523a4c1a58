//! Files that cannot be read, written or renamed.

use std::collections::BTreeMap;

use streamkeeper_base::types::CollectMap;
use streamkeeper_storage::disk::sim::Fault;

use super::compaction::COMPACTION;
use super::*;

#[test]
fn unreadable_segment_does_not_affect_other_segments() {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 1;
    for number in [0, 1] {
        for _ in 0..3 {
            fixture.write(partition(number), 1);
        }
    }
    let path = log_path(partition(0), 1);
    fixture.disk.set_readable(&path, false).unwrap();
    let read = |offset| fixture.log(partition(0)).read(Offset(offset), at_least_one(1), Offset(i64::MAX));
    for _ in 0..2 {
        let error = read(1).unwrap_err();
        assert_eq!(error.code(), streamkeeper_base::types::ErrorCode::KafkaStorageError);
        assert!(error.to_string().contains(&*path.to_string_lossy()), "{error}");
    }
    assert_eq!((read(0).unwrap().next_offset, read(2).unwrap().next_offset), (Offset(1), Offset(3)));
    assert_eq!(fixture.read_all(partition(1), 0), [0, 1, 2]);
    fixture.disk.set_readable(&path, true).unwrap();
    assert_eq!(fixture.read_all(partition(0), 0), [0, 1, 2], "a failed read can be retried");
}

#[test]
fn deleted_topic_directory_is_removed_even_if_the_rename_fails() {
    let mut fixture = Fixture::new();
    for number in 0..3 {
        fixture.write(partition(number), 1);
    }
    fixture.sync();
    fixture.disk.fail(Fault::Namespace, 1);
    fixture.writer.delete_topic(topic(1));
    fixture.sync();
    let dirs: Vec<_> = fixture.disk.list(Path::new(ROOT)).unwrap().into_iter().filter(|entry| entry.is_dir).collect();
    assert_eq!(dirs, []);
}

/// The latest value of each key, which compaction must never change.
fn last_values(fixture: &Fixture) -> BTreeMap<String, Option<String>> {
    fixture.all_records().into_iter().map(|(_, key, value)| (key, value)).collect_map()
}

#[test]
fn compaction_that_fails_at_any_step_leaves_the_log_intact() {
    let kinds =
        [Fault::Read, Fault::ShortRead, Fault::Write, Fault::ShortWrite, Fault::Sync, Fault::SyncDir, Fault::Namespace];
    let mut failures = 0;
    for kind in kinds {
        for nth in 1..8 {
            let mut fixture = Fixture::with_small_segments();
            for value in ["1", "2", "3", "4"] {
                fixture.put(&[("a", Some(value)), (value, Some("x"))]);
            }
            fixture.sync();
            let expected = last_values(&fixture);
            fixture.disk.fail(kind, nth);
            let compacted = fixture.log(partition(0)).compact(&COMPACTION, TimestampMs(5_000), &|_| true);
            failures += usize::from(compacted.is_err());
            fixture.disk.heal();
            assert_eq!(last_values(&fixture), expected, "{kind:?} {nth}");

            for disk in [fixture.disk.process_kill(), fixture.disk.power_loss(nth, 50)] {
                let after = Fixture::open_all(disk, fixture.lsn, &[recovered(partition(0), 8, 0)]);
                let after = after.unwrap_or_else(|error| panic!("{kind:?} {nth}: {error}"));
                assert_eq!(last_values(&after), expected, "{kind:?} {nth}, after a restart");
            }
        }
    }
    assert!(failures > 20, "{failures}");
}

/// A compaction abandons an output that has its final name, and cannot remove it. The next output begins within it.
#[test]
fn leftover_of_a_failed_compaction_does_not_hide_a_later_segment() {
    for (sync_nth, namespace_nth, log_start) in
        (1..4).flat_map(|sync| (1..12).flat_map(move |namespace| (0..4).map(move |start| (sync, namespace, start))))
    {
        let label = format!("sync {sync_nth}, namespace change {namespace_nth}, log start {log_start}");
        let mut fixture = Fixture::with_small_segments();
        (0..4).for_each(|_| fixture.put(&[("a", Some("1"))]));
        fixture.sync();
        fixture.disk.fail(Fault::SyncDir, sync_nth);
        fixture.disk.fail(Fault::Namespace, namespace_nth);
        let _ = fixture.log(partition(0)).compact(&COMPACTION, TimestampMs(5_000), &|_| true);
        fixture.disk.heal();

        fixture.writer.raise_log_start(partition(0), Offset(log_start));
        for key in ["a", "b", "b", "c"] {
            fixture.put(&[(key, Some("2"))]);
        }
        fixture.compact(5_000);
        let after =
            Fixture::open_all(fixture.disk.process_kill(), fixture.lsn, &[recovered(partition(0), 8, log_start)]);
        let after = after.unwrap_or_else(|error| panic!("{label}: {error}"));
        assert_eq!(after.all_records(), fixture.all_records(), "{label}");
    }
}
