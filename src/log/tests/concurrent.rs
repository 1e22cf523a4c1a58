//! Readers on other threads while the writer appends, rolls, deletes segments and checkpoints.

use std::sync::atomic::AtomicBool;

use streamkeeper_base::types::CollectMap;

use super::compaction::{COMPACTION, build_batch, records_in};
use super::*;
use crate::timestamps::TimestampOffset;

const BATCHES: i64 = 3000;

/// Reads the log to its end, from the tail cache or from files, and checks that no batch is missing or duplicated.
/// Returns the number of batches read.
fn follow(log: &PartitionLog, max_bytes: usize) -> i64 {
    let mut watch = log.subscribe();
    let mut offset = Offset(0);
    let mut count = 0;
    while offset.0 < BATCHES {
        let bounds = *watch.borrow_and_update();
        assert!(bounds.log_start <= bounds.high_watermark);
        match log.read(offset, at_least_one(max_bytes), Offset(i64::MAX)) {
            Ok(batches) => {
                let expected: Vec<_> = (offset.0..batches.next_offset.0).collect();
                assert_eq!(base_offsets(&batches.bytes), expected);
                assert!(batches.next_offset <= log.bounds().high_watermark);
                count += i64::try_from(expected.len()).unwrap();
                offset = batches.next_offset;
            }
            Err(ReadError::OffsetOutOfRange(new_bounds)) => {
                assert!(new_bounds.log_start > offset);
                offset = new_bounds.log_start;
            }
            Err(error) => panic!("{error}"),
        }
        std::thread::yield_now();
    }
    count
}

/// Sets the flag on drop, so that threads waiting for it also stop when the test panics.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

#[test]
fn concurrent_readers_see_every_batch_once_and_in_order() {
    let mut fixture = Fixture::new();
    fixture.options.tail_bytes_max = 5000;
    fixture.options.index_bytes_max = 10_000;
    fixture.options.open_files_max = 6;
    fixture.reopen(&[]).unwrap();
    fixture.settings.segment_bytes = 5000;
    let log = fixture.logs.get_or_empty(partition(0));
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let readers: Vec<_> = [1, 700, 20_000]
            .map(|max| {
                scope.spawn({
                    let log = &log;
                    move || follow(log, max)
                })
            })
            .into();
        let log = &log;
        let is_done = &is_done;
        let _stop = SetOnDrop(is_done);
        let searcher = scope.spawn(move || {
            let mut match_count = 0;
            while !is_done.load(Ordering::Acquire) {
                let bounds = log.bounds();
                let middle = i64::midpoint(bounds.log_start.0, bounds.high_watermark.0);
                let by_timestamp = log.offset_for_timestamp(TimestampMs(middle), Offset(i64::MAX)).unwrap();
                let largest = log.max_timestamp(Offset(i64::MAX)).unwrap();
                for record in [by_timestamp, largest].into_iter().flatten() {
                    assert_eq!(record.offset.0, record.timestamp.0);
                    assert!(record.offset.0 >= middle);
                    match_count += 1;
                }
                std::thread::yield_now();
            }
            match_count
        });
        for base in 0..BATCHES {
            fixture.append(partition(0), &batch(base, &[base], 20));
            if base % 3 == 0 || base + 1 == BATCHES {
                fixture.publish(partition(0));
            }
            if base % 400 == 399 {
                fixture.writer.raise_log_start(partition(0), Offset(base - 350));
                fixture.sync();
            }
            std::thread::yield_now();
        }
        for reader in readers {
            assert!(reader.join().unwrap() > 0);
        }
        is_done.store(true, Ordering::Release);
        searcher.join().unwrap();
    });
}

#[test]
fn table_is_restored_completely_during_writes_and_compaction() {
    const BATCHES: i64 = 1_500;
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 600;
    let log = fixture.logs.get_or_empty(partition(0));
    let is_done = AtomicBool::new(false);
    let compactions = std::sync::atomic::AtomicI64::new(0);
    let table = std::thread::scope(|scope| {
        let _stop = SetOnDrop(&is_done);
        let compactor = scope.spawn(|| {
            while !is_done.load(Ordering::Acquire) {
                if log.dirty_ratio(&COMPACTION, TimestampMs(0).into()).is_some() {
                    log.compact(&COMPACTION, TimestampMs(0), &|_| true).unwrap();
                    compactions.fetch_add(1, Ordering::Release);
                }
                std::thread::yield_now();
            }
        });
        let consumer = scope.spawn(|| {
            let mut table = BTreeMap::new();
            let mut offset = Offset(0);
            let mut last = -1;
            while offset < Offset(BATCHES) {
                let batches = log.read(offset, at_least_one(500), Offset(i64::MAX)).unwrap();
                for (record_offset, key, value) in records_in(&batches.bytes) {
                    assert!(record_offset > last || record_offset < offset.0, "{record_offset} after {last}");
                    last = last.max(record_offset);
                    table.insert(key, value.unwrap());
                }
                offset = batches.next_offset;
                std::thread::yield_now();
            }
            table
        });
        for base in 0..BATCHES {
            let write = ((base % 7).to_string(), base.to_string());
            fixture.append(
                partition(0),
                &build_batch(BatchBuilder::new().at(Offset(base), 0), base, &[(&write.0, Some(&write.1))]),
            );
            fixture.publish(partition(0));
            if base % 50 == 49 {
                fixture.sync();
            }
            // Wait for the compactor, so that some compactions run before the last append however the threads are
            // scheduled.
            while compactions.load(Ordering::Acquire) < base / 500 && !compactor.is_finished() {
                std::thread::yield_now();
            }
        }
        let table = consumer.join().unwrap();
        is_done.store(true, Ordering::Release);
        compactor.join().unwrap();
        table
    });
    let expected = (BATCHES - 7..BATCHES).map(|base| ((base % 7).to_string(), base.to_string()));
    assert_eq!(table, expected.collect_map());
}

#[test]
fn segment_deleted_during_a_read_is_not_reported_as_corrupt() {
    for is_topic_deleted in [false, true] {
        let disk = SimDisk::new();
        let counting = Arc::new(CountingDisk::new(disk));
        let mut options = LogOptions::new(Arc::clone(&counting) as Arc<dyn Disk>, PathBuf::from(ROOT));
        options.tail_bytes_max = 0;
        let (mut writer, logs) = LogWriter::open(&options, Lsn(0), [].into_iter(), &|_| DirStatus::Live).unwrap();
        for base in 0..8 {
            let settings = SegmentSettings { segment_bytes: 200, ..SETTINGS };
            writer.append(partition(0), Offset(base), &batch(base, &[base], 20), &settings, TimestampMs(0)).unwrap();
        }
        writer.publish(partition(0), Offset(8));
        writer.sync(Lsn(1)).unwrap();
        let log = logs.get(partition(0)).unwrap();
        let writer = Arc::new(Mutex::new(writer));
        // Just before the reader opens the file, delete the topic or advance the log start offset, which removes the
        // file.
        let delete_on_open = |start: i64| {
            let writer = Arc::clone(&writer);
            *counting.before_open.lock() = Some(Box::new(move || {
                let mut writer = writer.lock();
                if is_topic_deleted {
                    writer.delete_topic(topic(1));
                } else {
                    writer.raise_log_start(partition(0), Offset(start));
                }
                writer.sync(Lsn(2)).unwrap();
            }));
        };
        delete_on_open(3);
        let read = log.read(Offset(0), at_least_one(1), Offset(8)).unwrap_err();
        delete_on_open(5);
        let by_timestamp = log.offset_for_timestamp(TimestampMs(0), Offset(8));
        delete_on_open(7);
        let largest = log.max_timestamp(Offset(8));
        if is_topic_deleted {
            assert!(matches!(read, ReadError::Deleted), "{read}");
            assert!(matches!((by_timestamp, largest), (Err(ReadError::Deleted), Err(ReadError::Deleted))));
        } else {
            assert!(matches!(read, ReadError::OffsetOutOfRange(bounds) if bounds.log_start == Offset(3)), "{read}");
            let record_at = |offset| Some(TimestampOffset { offset: Offset(offset), timestamp: TimestampMs(offset) });
            assert_eq!((by_timestamp.unwrap(), largest.unwrap()), (record_at(5), record_at(7)));
        }
    }
}

#[test]
fn index_is_rebuilt_on_demand_during_concurrent_appends() {
    let mut fixture = Fixture::without_tail();
    for _ in 0..500 {
        fixture.write(partition(0), 1);
    }
    fixture.sync();
    fixture.reopen(&[recovered(partition(0), 500, 0)]).unwrap();
    let log = fixture.log(partition(0));
    std::thread::scope(|scope| {
        let readers: Vec<_> = (0..4i64)
            .map(|number| {
                let log = &log;
                scope.spawn(move || {
                    for offset in (number..500).step_by(4) {
                        let batches = log.read(Offset(offset), at_least_one(1), Offset(i64::MAX)).unwrap();
                        assert_eq!(base_offsets(&batches.bytes), [offset]);
                    }
                })
            })
            .collect();
        // The segment rolls partway through these appends.
        fixture.settings.segment_bytes = 60_000;
        for _ in 0..200 {
            fixture.write(partition(0), 1);
        }
        for reader in readers {
            reader.join().unwrap();
        }
    });
    assert_eq!(fixture.read_all(partition(0), 0), (0..700).collect::<Vec<_>>());
    fixture.sync();
    fixture.reopen(&[recovered(partition(0), 700, 0)]).unwrap();
    assert_eq!(fixture.read_all(partition(0), 0), (0..700).collect::<Vec<_>>());
}
