//! Trimming: freeing the expired beginning of a segment.

use streamkeeper_storage::disk::sim::Fault;

use super::*;

/// One active segment of ten batches of equal size, with the timestamps 0, 100, …, 900. Also returns that size.
fn ten_batches() -> (Fixture, u64) {
    let mut fixture = Fixture::without_tail();
    for offset in 0..10 {
        fixture.append(partition(0), &batch(offset, &[100 * offset], 6_000));
    }
    fixture.publish(partition(0));
    let batch_bytes = fixture.log(partition(0)).size_bytes() / 10;
    (fixture, batch_bytes)
}

fn step(fixture: &Fixture, retention: Retention, copy_factor: u64) -> Option<TrimStep> {
    fixture.log(partition(0)).trim_step(retention, TimestampMs(1_000).into(), copy_factor).unwrap()
}

#[test]
fn trimming_keeps_everything_within_retention() {
    let (fixture, batch_bytes) = ten_batches();
    let by_size = |bytes, copy_factor| step(&fixture, Retention { ms: None, bytes: Some(bytes) }, copy_factor);
    assert_eq!(by_size(3 * batch_bytes, 2), Some(TrimStep::RaiseLogStart(Offset(7))));
    assert_eq!(by_size(3 * batch_bytes + 1, 2), Some(TrimStep::RaiseLogStart(Offset(6))));
    assert_eq!(by_size(7 * batch_bytes, 2), None, "it would copy more than twice what it frees");
    assert_eq!(by_size(7 * batch_bytes, 64), Some(TrimStep::RaiseLogStart(Offset(3))));
    assert_eq!(by_size(9 * batch_bytes, 64), None, "too little to free");
    let by_age = |ms| step(&fixture, Retention { ms: Some(ms), bytes: None }, 2);
    assert_eq!(by_age(400), Some(TrimStep::RaiseLogStart(Offset(6))));
    assert_eq!(by_age(399), Some(TrimStep::RaiseLogStart(Offset(7))));
    assert_eq!(step(&fixture, Retention::default(), 64), None);
}

#[test]
fn a_segment_is_copied_once_it_is_closed_and_its_log_start_is_checkpointed() {
    let (mut fixture, batch_bytes) = ten_batches();
    let log = fixture.log(partition(0));
    fixture.sync();
    fixture.writer.raise_log_start(partition(0), Offset(7));
    assert_eq!(step(&fixture, Retention::default(), 2), Some(TrimStep::Roll(Offset(0))));
    fixture.writer.roll(partition(0), Offset(0)).unwrap();
    assert_eq!(step(&fixture, Retention::default(), 2), None);
    log.trim(&|_| true).unwrap();
    assert_eq!(log.size_bytes(), 10 * batch_bytes);

    fixture.sync();
    assert_eq!(step(&fixture, Retention::default(), 2), Some(TrimStep::Copy(3 * batch_bytes)));
    let files = fixture.files(partition(0));
    assert!(matches!(log.trim(&|bytes| bytes == 0), Err(TrimError::Interrupted)));
    assert_eq!(fixture.files(partition(0)), files);

    log.trim(&|_| true).unwrap();
    assert_eq!(fixture.files(partition(0)), ["00000000000000000007.index", "00000000000000000007.log"]);
    assert_eq!((log.size_bytes(), step(&fixture, Retention::default(), 2)), (3 * batch_bytes, None));
    fixture.write(partition(0), 1);
    assert_eq!(fixture.read_all(partition(0), 7), [7, 8, 9, 10]);
}

#[test]
fn a_trim_that_fails_or_crashes_at_any_step_loses_nothing() {
    let offsets = [recovered(partition(0), 10, 7)];
    let faults = [Fault::Read, Fault::ShortWrite, Fault::Sync, Fault::SyncDir, Fault::Namespace];
    let faults = faults.into_iter().flat_map(|fault| (1..4).map(move |nth| (Some(fault), nth)));
    for (fault, nth) in faults.chain((1..12).map(|nth| (None, nth))) {
        let (mut fixture, _) = ten_batches();
        fixture.writer.raise_log_start(partition(0), Offset(7));
        fixture.writer.roll(partition(0), Offset(0)).unwrap();
        fixture.sync();
        match fault {
            Some(fault) => fixture.disk.fail(fault, nth),
            None => fixture.disk.die_at_change(nth),
        }
        let _ = fixture.log(partition(0)).trim(&|_| true);
        // Simulate a power loss either immediately or after a restart has removed one of the two segments.
        let restarted = Fixture::open_all(fixture.disk.process_kill(), fixture.lsn, &offsets).unwrap();
        for (seed, disk) in (0..8).zip([&fixture.disk, &restarted.disk].into_iter().cycle()) {
            let after = Fixture::open_all(disk.power_loss(seed, 50), fixture.lsn, &offsets);
            let after = after.unwrap_or_else(|error| panic!("{fault:?} {nth}: {error}"));
            assert_eq!(after.read_all(partition(0), 7), [7, 8, 9], "{fault:?} {nth}");
        }
    }
}
