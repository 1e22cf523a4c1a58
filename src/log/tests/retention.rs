//! Retention by age and by size.

use super::*;

const UNLIMITED: Retention = Retention { ms: None, bytes: None };

/// Segments of one batch each, with these timestamps.
fn segments(timestamps: &[i64]) -> Fixture {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 1;
    for (base, timestamp) in (0..).zip(timestamps) {
        fixture.append(partition(0), &batch(base, &[*timestamp], 20));
    }
    fixture.publish(partition(0));
    fixture
}

fn expired(fixture: &Fixture, retention: Retention, now: i64) -> Option<i64> {
    fixture.log(partition(0)).expired_below(retention, TimestampMs(now).into()).map(|offset| offset.0)
}

#[test]
fn segments_expire_oldest_first_by_their_largest_timestamp() {
    let fixture = segments(&[100, 300, 200, 400]);
    let by_age = |ms, now| expired(&fixture, Retention { ms: Some(ms), ..UNLIMITED }, now);
    assert_eq!(by_age(50, 150), None, "exactly as old as allowed");
    assert_eq!(by_age(50, 151), Some(1));
    assert_eq!(by_age(50, 349), Some(1), "an expired segment is kept if an earlier one has not expired");
    assert_eq!(by_age(50, 351), Some(3));
    assert_eq!(by_age(50, 451), Some(4), "all segments expire, including the active one");
    assert_eq!(expired(&fixture, UNLIMITED, i64::MAX), None);
}

#[test]
fn future_timestamp_retains_its_segment_and_all_later_ones() {
    let fixture = segments(&[100, 9_000, 200]);
    assert_eq!(expired(&fixture, Retention { ms: Some(0), ..UNLIMITED }, 8_000), Some(1));
}

#[test]
fn segments_without_timestamps_expire_by_file_modification_time() {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 1;
    for (base, time) in [(0, 1_000), (1, 2_000), (2, 5_000)] {
        fixture.disk.set_time(TimestampMs(time));
        fixture.append(partition(0), &batch(base, &[if base == 1 { 100 } else { -1 }], 20));
    }
    fixture.publish(partition(0));
    let by_age = |now| expired(&fixture, Retention { ms: Some(500), ..UNLIMITED }, now);
    assert_eq!(by_age(1_500), None);
    assert_eq!(by_age(1_501), Some(2), "the second segment has an old timestamp");
    assert_eq!(by_age(5_500), Some(2));
    assert_eq!(by_age(5_501), Some(3));
}

#[test]
fn segments_expire_by_size_as_long_as_at_least_retention_bytes_remain() {
    let fixture = segments(&[1, 2, 3, 4]);
    let segment_bytes = fixture.log(partition(0)).size_bytes() / 4;
    let by_size = |bytes| expired(&fixture, Retention { bytes: Some(bytes), ..UNLIMITED }, 5);
    assert_eq!(by_size(4 * segment_bytes), None);
    assert_eq!(by_size(3 * segment_bytes + 1), None, "less than retention.bytes would remain");
    assert_eq!(by_size(3 * segment_bytes), Some(1));
    assert_eq!(by_size(segment_bytes), Some(3));
    assert_eq!(by_size(0), Some(4));
    // With both limits, the size limit applies first and the age limit applies to the remaining segments.
    assert_eq!(expired(&fixture, Retention { ms: Some(1), bytes: Some(3 * segment_bytes) }, 5), Some(3));
}

#[test]
fn unpublished_and_already_deleted_segments_do_not_expire() {
    let mut fixture = segments(&[1, 2, 3]);
    fixture.append(partition(0), &batch(3, &[4], 20));
    let expire_all = Retention { ms: Some(0), ..UNLIMITED };
    assert_eq!(expired(&fixture, expire_all, 99), Some(3));
    fixture.writer.raise_log_start(partition(0), Offset(3));
    assert_eq!(expired(&fixture, expire_all, 99), None);
    fixture.publish(partition(0));
    assert_eq!(expired(&fixture, expire_all, 99), Some(4));
}

#[test]
fn fully_expired_log_has_no_files_and_continues_at_its_log_end_offset() {
    let mut fixture = segments(&[1, 2]);
    fixture.writer.raise_log_start(partition(0), Offset(2));
    let log = fixture.log(partition(0));
    assert_eq!((log.size_bytes(), log.segment_infos().len()), (0, 0));
    fixture.sync();
    assert_eq!(fixture.files(partition(0)), Vec::<String>::new());
    fixture.write(partition(0), 1);
    assert_eq!(fixture.read_all(partition(0), 2), [2]);
    fixture.sync();
    let after =
        Fixture::open_all(fixture.disk.power_loss(5, 0), fixture.lsn, &[recovered(partition(0), 3, 2)]).unwrap();
    assert_eq!(after.read_all(partition(0), 2), [2]);
}
