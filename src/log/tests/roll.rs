//! Rolling the active segment without an append.

use super::*;

fn overdue(fixture: &Fixture, settings: SegmentSettings, now: i64, wall: i64) -> Option<Offset> {
    fixture.log(partition(0)).overdue_segment(&settings, TimestampMs(now), TimestampMs(wall))
}

#[test]
fn a_segment_is_overdue_past_segment_ms_or_after_segment_bytes_is_lowered() {
    let mut fixture = Fixture::new();
    fixture.write(partition(0), 1);
    let settings = SegmentSettings { segment_ms: 500, ..SETTINGS };
    assert_eq!(overdue(&fixture, settings, 500, i64::MAX), None, "old timestamps do not count");
    assert_eq!(overdue(&fixture, settings, 501, 0), Some(Offset(0)));
    assert_eq!(overdue(&fixture, SegmentSettings { segment_bytes: 10, ..settings }, 0, 0), Some(Offset(0)));

    fixture.sync();
    fixture.reopen(&[recovered(partition(0), 1, 0)]).unwrap();
    assert_eq!(overdue(&fixture, settings, i64::MAX, 1_500), None, "after a restart the first timestamp counts");
    assert_eq!(overdue(&fixture, settings, 0, 1_501), Some(Offset(0)));
}

#[test]
fn roll_creates_no_segment_and_ignores_a_stale_base_offset() {
    let mut fixture = Fixture::without_tail();
    fixture.write(partition(0), 2);
    for _ in 0..3 {
        fixture.writer.roll(partition(0), Offset(0)).unwrap();
    }
    assert_eq!(fixture.log(partition(0)).segment_infos().len(), 1);
    assert_eq!(overdue(&fixture, SETTINGS, i64::MAX, i64::MAX), None);

    fixture.write(partition(0), 1);
    fixture.writer.roll(partition(0), Offset(0)).unwrap();
    fixture.write(partition(0), 1);
    assert_eq!(fixture.log(partition(0)).segment_infos().len(), 2);
    assert_eq!(fixture.read_all(partition(0), 0), [0, 2, 3]);
}

#[test]
fn a_segment_is_closed_on_a_disk_that_has_no_space_for_its_index() {
    let mut fixture = Fixture::without_tail();
    fixture.write(partition(0), 2);
    fixture.disk.set_free_bytes(0);
    fixture.writer.roll(partition(0), Offset(0)).unwrap();
    assert_eq!(overdue(&fixture, SETTINGS, i64::MAX, i64::MAX), None);
    assert_eq!(fixture.read_all(partition(0), 0), [0]);
}

#[test]
fn low_disk_space_does_not_roll_tiny_segments_or_roll_repeatedly() {
    let mut fixture = Fixture::new();
    let to_compact = |current: &Fixture, is_rejecting| current.log(partition(0)).segment_to_compact(is_rejecting);
    fixture.write(partition(0), 1);
    assert_eq!(to_compact(&fixture, true), None);
    fixture.append(partition(0), &batch(1, &[1], 20_000));
    assert_eq!(to_compact(&fixture, false), Some(Offset(0)));
    fixture.writer.roll(partition(0), Offset(0)).unwrap();
    fixture.append(partition(0), &batch(2, &[1], 20_000));
    assert_eq!(to_compact(&fixture, false), None, "the previous segment is not compacted yet");
    assert_eq!(to_compact(&fixture, true), Some(Offset(2)));
}

#[test]
fn a_reader_that_opens_a_deleted_segment_does_not_keep_it_open() {
    let mut fixture = Fixture::without_tail();
    fixture.write(partition(0), 1);
    let log = fixture.log(partition(0));
    let segment = log.segment_of(Offset(0)).unwrap();
    fixture.writer.raise_log_start(partition(0), Offset(1));
    segment.open(log.location()).unwrap();
    assert_eq!(log.location().shared.files.len(), 0);
}
