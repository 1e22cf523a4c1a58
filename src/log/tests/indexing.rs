//! The index of an active segment: neither memory nor the first read after a restart grows with the segment.

use std::sync::Arc;

use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_storage::disk::Disk;

use super::super::index;
use super::super::segment::Segment;
use super::{Fixture, batch, index_path, log_path, partition, recovered};

const BATCHES_PER_CHECKPOINT: i64 = 100;

/// A log in which every batch has an index entry. The batch at offset `n` has the timestamp `1000 + n`.
fn fixture() -> Fixture {
    let mut fixture = Fixture::without_tail();
    fixture.settings.index_interval_bytes = index::DEFAULT_INTERVAL_BYTES;
    fixture.settings.segment_bytes = u32::MAX;
    fixture
}

fn write(fixture: &mut Fixture, count: i64) {
    for _ in 0..count {
        let offset = fixture.writer.next_offset(partition(0)).0;
        fixture.append(partition(0), &batch(offset, &[1000 + offset], 4096));
        fixture.publish(partition(0));
    }
}

fn write_checkpoints(fixture: &mut Fixture, count: i64) {
    for _ in 0..count {
        write(fixture, BATCHES_PER_CHECKPOINT);
        fixture.sync();
    }
}

fn segment(fixture: &Fixture) -> Arc<Segment> {
    fixture.log(partition(0)).segments_from(Offset(0)).remove(0)
}

/// The number of entries in the index file, which must be valid.
fn stored(fixture: &Fixture) -> usize {
    index::load(&fixture.disk, &index_path(partition(0), 0)).unwrap().1.len()
}

fn assert_exact_lookups(fixture: &Fixture, count: i64) {
    let (log, segment) = (fixture.log(partition(0)), segment(fixture));
    for offset in (0..count).rev() {
        let by_offset = segment.floor_of_offset(log.location(), Offset(offset)).unwrap();
        let by_time = segment.floor_of_timestamp(log.location(), TimestampMs(1000 + offset)).unwrap();
        assert_eq!((i64::from(by_offset.relative_offset), by_time), (offset, by_offset));
    }
}

#[test]
fn checkpoints_move_entries_to_the_file() {
    let mut fixture = fixture();
    for checkpoints in 1..=6 {
        write_checkpoints(&mut fixture, 1);
        assert_eq!((segment(&fixture).entries_in_memory(), stored(&fixture)), (0, checkpoints * 100));
    }
    write(&mut fixture, 5);
    fixture.sync();
    assert_eq!((segment(&fixture).entries_in_memory(), stored(&fixture)), (5, 600));
    assert_exact_lookups(&fixture, 605);

    fixture.writer.roll(partition(0), Offset(0)).unwrap();
    assert_eq!((segment(&fixture).entries_in_memory(), stored(&fixture)), (0, 605));
    assert_exact_lookups(&fixture, 605);
}

#[test]
fn first_read_after_a_restart_scans_only_what_the_file_lacks() {
    let mut fixture = fixture();
    write_checkpoints(&mut fixture, 3);
    write(&mut fixture, 5);
    fixture.sync();
    // A scan from the start would end at this header.
    fixture.disk.corrupt(&log_path(partition(0), 0), |bytes| bytes[..64].fill(0xff)).unwrap();
    fixture.reopen(&[recovered(partition(0), 305, 0)]).unwrap();
    assert_eq!(fixture.read(partition(0), 304, 1), [304]);
    assert_eq!((segment(&fixture).entries_in_memory(), stored(&fixture)), (0, 305));
}

#[test]
fn checkpoint_closes_the_gap_of_a_restart() {
    let mut fixture = fixture();
    write_checkpoints(&mut fixture, 1);
    write(&mut fixture, 5);
    fixture.sync();
    fixture.reopen(&[recovered(partition(0), 105, 0)]).unwrap();
    write_checkpoints(&mut fixture, 1);
    assert_eq!(stored(&fixture), 205);
    assert_exact_lookups(&fixture, 205);
}

#[test]
fn index_of_discarded_batches_is_not_used() {
    let mut fixture = fixture();
    write_checkpoints(&mut fixture, 2);
    fixture.reopen(&[recovered(partition(0), 50, 0)]).unwrap();
    assert!(!fixture.disk.exists(&index_path(partition(0), 0)).unwrap());
    for offset in 50..300 {
        fixture.append(partition(0), &batch(offset, &[1000 + offset], 5000));
    }
    fixture.publish(partition(0));
    fixture.sync();
    assert_eq!([199, 299].map(|offset| fixture.read(partition(0), offset, 1)), [[199], [299]]);
}

#[test]
fn file_that_is_damaged_while_in_use_is_rebuilt() {
    let mut fixture = fixture();
    write_checkpoints(&mut fixture, 3);
    fixture.disk.corrupt(&index_path(partition(0), 0), |bytes| bytes[64 + 16 * 150 + 7] ^= 1).unwrap();
    write_checkpoints(&mut fixture, 1);
    assert_eq!(fixture.read(partition(0), 150, 1), [150]);
    assert_eq!(stored(&fixture), 400);
    assert_exact_lookups(&fixture, 400);
}

#[test]
fn batches_after_a_corrupt_header_stay_readable_in_bounded_memory() {
    let mut fixture = fixture();
    write(&mut fixture, 5);
    fixture.sync();
    fixture.disk.corrupt(&log_path(partition(0), 0), |bytes| bytes[..64].fill(0xff)).unwrap();
    fixture.reopen(&[recovered(partition(0), 5, 0)]).unwrap();
    write_checkpoints(&mut fixture, 30);
    assert!(segment(&fixture).entries_in_memory() <= 512);
    assert!(!fixture.disk.exists(&index_path(partition(0), 0)).unwrap());
    assert_eq!([20, 1500, 3004].map(|offset| fixture.read(partition(0), offset, 1)), [[20], [1500], [3004]]);
}
