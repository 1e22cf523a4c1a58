//! `ListOffsets` by timestamp.

use bytes::BytesMut;
use streamkeeper_batch::Compression;

use super::*;

const NO_UPPER_BOUND: Offset = Offset(i64::MAX);

fn find(fixture: &Fixture, timestamp: i64) -> Option<(i64, i64)> {
    let record = fixture.log(partition(0)).offset_for_timestamp(TimestampMs(timestamp), NO_UPPER_BOUND).unwrap();
    record.map(|record| (record.offset.0, record.timestamp.0))
}

fn max(fixture: &Fixture) -> Option<(i64, i64)> {
    let record = fixture.log(partition(0)).max_timestamp(NO_UPPER_BOUND).unwrap();
    record.map(|record| (record.offset.0, record.timestamp.0))
}

/// Builds a log with one batch per list of timestamps, at consecutive offsets.
fn log_of(batches: &[&[i64]]) -> Fixture {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 300;
    for timestamps in batches {
        let base = fixture.writer.next_offset(partition(0)).0;
        fixture.append(partition(0), &batch(base, timestamps, 20));
    }
    fixture.publish(partition(0));
    fixture
}

#[test]
fn the_first_record_at_or_after_a_timestamp_is_found_within_its_batch() {
    let fixture = log_of(&[&[100, 110, 120], &[130, 125, 140], &[135], &[150, 200, 160], &[155]]);
    assert!(fixture.log(partition(0)).segment_infos().len() > 1);
    for (timestamp, expected) in [
        (0, Some((0, 100))),
        (100, Some((0, 100))),
        (101, Some((1, 110))),
        (120, Some((2, 120))),
        (121, Some((3, 130))),
        (131, Some((5, 140))),
        (141, Some((7, 150))),
        (151, Some((8, 200))),
        (200, Some((8, 200))),
        (201, None),
    ] {
        assert_eq!(find(&fixture, timestamp), expected, "{timestamp}");
    }
}

#[test]
fn lookup_never_returns_an_offset_outside_the_readable_range() {
    let mut fixture = log_of(&[&[100, 900, 120], &[130, 140], &[150, 160], &[170, 400], &[180]]);
    let end = fixture.writer.next_offset(partition(0)).0;
    fixture.append(partition(0), &batch(end, &[999], 1));
    assert_eq!((find(&fixture, 901), max(&fixture)), (None, Some((1, 900))), "not published yet");
    fixture.writer.raise_log_start(partition(0), Offset(2));
    assert_eq!((find(&fixture, 0), find(&fixture, 125)), (Some((2, 120)), Some((3, 130))));
    assert_eq!(max(&fixture), Some((8, 400)), "Kafka may still return offset 1");
    let log = fixture.log(partition(0));
    let stable = log.offset_for_timestamp(TimestampMs(165), Offset(7)).unwrap();
    assert_eq!((stable, log.max_timestamp(Offset(7)).unwrap().unwrap().offset), (None, Offset(6)));
    fixture.publish(partition(0));
    assert_eq!((find(&fixture, 901), max(&fixture)), (Some((end, 999)), Some((end, 999))));
}

#[test]
fn max_timestamp_returns_the_first_of_equal_records() {
    assert_eq!(max(&log_of(&[&[5, 9, 9], &[9, 3], &[1]])), Some((1, 9)));
    assert_eq!(max(&log_of(&[&[5], &[6], &[7, 8, 8]])), Some((3, 8)));
    assert_eq!(max(&log_of(&[&[-1], &[-1]])), None);
    let mut empty = Fixture::new();
    empty.logs.get_or_empty(partition(0));
    assert_eq!((max(&empty), find(&empty, 0)), (None, None));
    empty.writer.delete_topic(topic(1));
}

#[test]
fn max_timestamp_respects_bounds_inside_a_long_segment() {
    let mut fixture = Fixture::without_tail();
    let timestamps: Vec<i64> = (0..200).map(|index| 1000 + (index * 7919) % 1009).collect();
    for (base, timestamp) in (0..).zip(&timestamps) {
        fixture.append(partition(0), &batch(base, &[*timestamp], 20));
    }
    fixture.publish(partition(0));
    let log = fixture.log(partition(0));
    for start in [0i64, 50, 120] {
        fixture.writer.raise_log_start(partition(0), Offset(start));
        for end in start..=200 {
            let range = usize::try_from(start).unwrap()..usize::try_from(end).unwrap();
            let largest = timestamps[range.clone()].iter().max();
            let expected = largest.map(|largest| {
                let index = timestamps[range].iter().position(|timestamp| timestamp == largest).unwrap();
                (start + i64::try_from(index).unwrap(), *largest)
            });
            let record = log.max_timestamp(Offset(end)).unwrap();
            assert_eq!(record.map(|record| (record.offset.0, record.timestamp.0)), expected, "{start}..{end}");
        }
    }
}

#[test]
fn lookup_supports_every_codec_and_log_append_time() {
    let mut fixture = Fixture::without_tail();
    for (base, codec) in (0..).step_by(3).zip(Compression::ALL) {
        let mut builder = BatchBuilder::new().at(Offset(base), 0).compression(codec);
        for index in 0..3 {
            let record = NewRecord { timestamp: TimestampMs(100 + base + index), ..NewRecord::default() };
            builder.push(&record).unwrap();
        }
        fixture.append(partition(0), &builder.build().unwrap().freeze());
    }
    let mut builder = BatchBuilder::new().at(Offset(15), 0).log_append_time(TimestampMs(500));
    for timestamp in [1, 2] {
        builder.push(&NewRecord { timestamp: TimestampMs(timestamp), ..NewRecord::default() }).unwrap();
    }
    fixture.append(partition(0), &builder.build().unwrap().freeze());
    fixture.publish(partition(0));
    for offset in 0..15 {
        assert_eq!(find(&fixture, 100 + offset), Some((offset, 100 + offset)));
    }
    assert_eq!(find(&fixture, 115), Some((15, 500)));
    assert_eq!(max(&fixture), Some((15, 500)));
}

#[test]
fn lookup_continues_past_a_header_that_overstates_its_max_timestamp() {
    use streamkeeper_batch::{TimestampType, set_max_timestamp};
    let mut fixture = Fixture::without_tail();
    let mut overstated = BytesMut::from(&batch(0, &[10, 11], 3)[..]);
    set_max_timestamp(&mut overstated, TimestampType::CreateTime, TimestampMs(900)).unwrap();
    fixture.append(partition(0), &overstated.freeze());
    fixture.append(partition(0), &batch(2, &[50], 3));
    fixture.publish(partition(0));
    assert_eq!((find(&fixture, 12), find(&fixture, 51)), (Some((2, 50)), None));
}
