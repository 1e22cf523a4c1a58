//! Reads from the tail cache and from files.

use super::*;
use crate::ShareRead;
use crate::read_limit::READ_BYTES_MAX;

fn with_and_without_tail() -> [Fixture; 2] {
    [Fixture::new(), Fixture::without_tail()]
}

#[test]
fn read_returns_complete_batches_up_to_the_limit_and_honours_at_least_one() {
    for mut fixture in with_and_without_tail() {
        for _ in 0..5 {
            fixture.write(partition(0), 2);
        }
        let size = batch(0, &[1000, 1001], 20).len();
        for (max_bytes, expected) in [
            (0, &[2][..]),
            (1, &[2]),
            (size, &[2]),
            (2 * size - 1, &[2]),
            (2 * size, &[2, 4]),
            (3 * size + 5, &[2, 4, 6]),
            (100 * size, &[2, 4, 6, 8]),
            (usize::MAX, &[2, 4, 6, 8]),
        ] {
            assert_eq!(fixture.read(partition(0), 3, max_bytes), expected, "{max_bytes}");
        }
        let log = fixture.log(partition(0));
        let strict = |max_bytes| ReadLimit { max_bytes, at_least_one: false, allow_partial: false };
        let empty = log.read(Offset(3), strict(size - 1), Offset(i64::MAX)).unwrap();
        assert_eq!((empty.bytes.len(), empty.next_offset), (0, Offset(3)));
        let single = log.read(Offset(3), strict(size), Offset(i64::MAX)).unwrap();
        assert_eq!((single.bytes.len(), single.next_offset), (size, Offset(4)));
    }
}

#[test]
fn a_share_read_reports_the_size_of_a_batch_beyond_its_limit_instead_of_reading_it() {
    let batches = [batch(0, &[1], 100_000), batch(1, &[1], 20), batch(2, &[1], READ_BYTES_MAX)];
    let [large, small, huge] = batches.each_ref().map(Bytes::len);
    for mut fixture in with_and_without_tail() {
        for batch in &batches {
            fixture.append(partition(0), batch);
        }
        fixture.publish(partition(0));
        for (max_bytes, expected) in [
            (0, (0, 0, Some(large))),
            (large - 1, (0, 0, Some(large))),
            (large, (1, large, Some(small))),
            (huge, (2, large + small, Some(huge))),
            (large + small + huge, (3, large + small + huge, None)),
        ] {
            let options = ShareRead { max_bytes, is_read_committed: false, may_block: true };
            let read = fixture.log(partition(0)).read_for_share_group(&[0..1, 1..3], options).unwrap().unwrap();
            assert_eq!((read.batches.len(), read.used_bytes, read.required_bytes), expected, "{max_bytes}");
        }
    }
}

#[test]
fn a_read_stops_before_a_batch_that_extends_past_the_upper_bound() {
    for mut fixture in with_and_without_tail() {
        for _ in 0..3 {
            fixture.write(partition(0), 2);
        }
        let log = fixture.log(partition(0));
        let read = |upper| base_offsets(&log.read(Offset(1), at_least_one(0xffff), Offset(upper)).unwrap().bytes);
        assert_eq!(read(0), Vec::<i64>::new());
        assert_eq!(read(1), Vec::<i64>::new());
        assert_eq!(read(2), [0]);
        assert_eq!(read(3), [0]);
        assert_eq!(read(4), [0, 2]);
        assert_eq!(read(99), [0, 2, 4]);
    }
}

#[test]
fn read_at_the_log_end_is_empty_and_beyond_it_is_out_of_range() {
    for mut fixture in with_and_without_tail() {
        fixture.write(partition(0), 2);
        let log = fixture.log(partition(0));
        let read = |offset| log.read(Offset(offset), at_least_one(100), Offset(i64::MAX));
        assert_eq!(read(2).unwrap(), ReadBatches::empty(Offset(2)));
        assert!(matches!(read(3), Err(ReadError::OffsetOutOfRange(_))));
        assert!(matches!(read(-1), Err(ReadError::OffsetOutOfRange(_))));
    }
}

#[test]
fn new_batches_are_read_from_the_tail_cache_and_old_ones_from_files() {
    let counting = Arc::new(CountingDisk::new(SimDisk::new()));
    let mut options = LogOptions::new(Arc::clone(&counting) as Arc<dyn Disk>, PathBuf::from(ROOT));
    let bytes = batch(0, &[1], 1000);
    options.tail_bytes_max = 10 * bytes.len();
    let (mut writer, logs) = LogWriter::open(&options, Lsn(0), [].into_iter(), &|_| DirStatus::Live).unwrap();
    for base in 0..20 {
        writer.append(partition(0), Offset(base), &batch(base, &[1], 1000), &SETTINGS, TimestampMs(0)).unwrap();
    }
    writer.publish(partition(0), Offset(20));
    let log = logs.get(partition(0)).unwrap();
    let opens = counting.opens.load(Ordering::SeqCst);
    let newest = log.read(Offset(15), at_least_one(1_000_000), Offset(i64::MAX)).unwrap();
    assert_eq!(base_offsets(&newest.bytes), [15, 16, 17, 18, 19]);
    assert_eq!(counting.opens.load(Ordering::SeqCst), opens);
    let oldest = log.read(Offset(0), at_least_one(3000), Offset(i64::MAX)).unwrap();
    assert_eq!(base_offsets(&oldest.bytes), [0, 1]);
    assert_eq!(counting.opens.load(Ordering::SeqCst), opens + 1);
}

#[test]
fn tail_cache_is_bounded_and_shared_by_all_partitions() {
    let mut fixture = Fixture::new();
    fixture.options.tail_bytes_max = 5000;
    fixture.reopen(&[]).unwrap();
    for number in 0..30 {
        fixture.write(partition(number), 10);
    }
    let in_memory = |current: &Fixture, number| {
        let log = current.log(partition(number));
        log.with_tail(|tail| tail.read(Offset(0), at_least_one(100), Offset(i64::MAX))).is_some()
    };
    let count = (0..30).filter(|number| in_memory(&fixture, *number)).count();
    assert!((3..=20).contains(&count), "{count}");
    assert!(
        (30 - i32::try_from(count).unwrap()..30).all(|number| in_memory(&fixture, number)),
        "the newest batches stay cached"
    );

    // A batch that would fill the cache is not cached, and reads do not skip it.
    let base = 10;
    fixture.append(partition(29), &batch(base, &[1], 4000));
    fixture.append(partition(29), &batch(base + 1, &[1], 1));
    fixture.publish(partition(29));
    assert_eq!(fixture.read_all(partition(29), 0), [0, base, base + 1]);
}

#[test]
fn a_huge_limit_does_not_make_a_huge_allocation() {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = u32::MAX;
    let big = batch(0, &[1], 6 * 1024 * 1024);
    for base in 0..4 {
        fixture.append(partition(0), &batch(base, &[1], 6 * 1024 * 1024));
    }
    fixture.publish(partition(0));
    let batches = fixture.log(partition(0)).read(Offset(0), at_least_one(usize::MAX), Offset(i64::MAX)).unwrap();
    assert_eq!(batches.bytes.len(), READ_BYTES_MAX / big.len() * big.len());
    assert_eq!(fixture.read_all(partition(0), 0), [0, 1, 2, 3]);
}
