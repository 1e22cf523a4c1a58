//! Corrupt or missing data either fails recovery or is not served. The error names the file and offset, and nothing
//! panics.

use proptest::prelude::*;

use super::*;

type Corruption = Box<dyn Fn(&SimDisk) -> std::io::Result<()>>;

fn log_of(batches: i64) -> Fixture {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 400;
    for _ in 0..batches {
        fixture.write(partition(0), 1);
    }
    fixture.sync();
    fixture
}

#[test]
fn missing_checkpointed_data_fails_recovery_and_changes_nothing() {
    // Segments begin at 0, 4 and 8; the log ends at 10.
    let size = batch(0, &[1000], 20).len();
    let truncate = |base: i64, by: usize| {
        move |disk: &SimDisk| disk.corrupt(&log_path(partition(0), base), |bytes| bytes.truncate(bytes.len() - by))
    };
    let remove = |base: i64| move |disk: &SimDisk| disk.remove_file(&log_path(partition(0), base));
    let cases: Vec<(Corruption, &str, &str)> = vec![
        (Box::new(truncate(8, 1)), "00000000000000000008.log is corrupt at offset 9", "the file ends within a batch"),
        (Box::new(truncate(8, size)), "00000000000000000008.log is corrupt at offset 9", "the file ends too early"),
        (Box::new(truncate(4, 1)), "00000000000000000004.log is corrupt at offset 7", "the file ends within a batch"),
        (Box::new(truncate(0, 3 * size)), "00000000000000000000.log is corrupt at offset 1", "the file ends too early"),
        (Box::new(remove(4)), "00000000000000000000.log is corrupt at offset 4", "the file ends too early"),
        (Box::new(remove(8)), "00000000000000000004.log is corrupt at offset 8", "the file ends too early"),
        (Box::new(remove(0)), "corrupt at offset 0", "the segment that contains the log start offset is missing"),
    ];
    for (corrupt, location, reason) in cases {
        let fixture = log_of(10);
        let disk = fixture.disk.process_kill();
        corrupt(&disk).unwrap();
        let before = disk.contents();
        let error = Fixture::open_all(disk.clone(), fixture.lsn, &[recovered(partition(0), 10, 0)]).err();
        let text = error.unwrap_or_else(|| panic!("opened: {reason}")).to_string();
        assert!(text.contains(location) && text.contains(reason), "{text}");
        assert!(text.contains(" --from BACKUPS`"), "{text}");
        assert_eq!(disk.contents(), before);
    }
}

#[test]
fn trailing_bytes_of_a_closed_segment_are_truncated() {
    // A power loss undid an earlier recovery's truncation after the segment had been closed.
    for lsn in [Lsn(0), Lsn(1)] {
        let disk = log_of(10).disk.process_kill();
        let path = log_path(partition(0), 0);
        let good = disk.contents().remove(&key_of(&path));
        disk.corrupt(&path, |bytes| bytes.extend([7; 100])).unwrap();
        let after = Fixture::open_all(disk, lsn, &[recovered(partition(0), 10, 0)]).unwrap();
        assert_eq!(after.read_all(partition(0), 0), (0..10).collect::<Vec<_>>());
        assert_eq!(after.disk.contents().remove(&key_of(&path)), good);
    }
}

#[test]
fn read_failure_is_reported_once_per_position() {
    let fixture = log_of(1);
    let log = fixture.log(partition(0));
    let error_at = |position| LogError::Corrupt { path: "a.log".into(), offset: Offset(0), position, reason: "gone" };
    let is_first = |position| log.location().shared.is_first_failure(&error_at(position));
    assert_eq!([0, 0, 70, 0, 70].map(is_first), [true, false, true, false, false]);
}

#[test]
fn a_flipped_bit_is_never_served() {
    let fixture = log_of(10);
    let reference = fixture.log(partition(0));
    let read = |log: &PartitionLog, offset: i64| log.read(Offset(offset), at_least_one(1), Offset(i64::MAX));
    let good: Vec<_> = (0..10).map(|offset| read(&reference, offset).unwrap().bytes).collect();
    let mut detected_count = 0;
    for (base, count) in [(0, 4), (8, 2)] {
        let size = good[0].len();
        for byte in 0..count * size {
            // Skip the leader epoch, which the checksum does not cover.
            if (12..16).contains(&(byte % size)) {
                continue;
            }
            let disk = fixture.disk.process_kill();
            disk.flip_bit(&log_path(partition(0), base), u64::try_from(byte).unwrap(), 3).unwrap();
            let after = Fixture::open_all(disk, fixture.lsn, &[recovered(partition(0), 10, 0)]).unwrap();
            let log = after.log(partition(0));
            let intact_prefix = good[usize::try_from(base).unwrap()..][..byte / size].concat();
            if !intact_prefix.is_empty() {
                let served = log.read(Offset(base), at_least_one(10_000), Offset(i64::MAX)).unwrap();
                assert_eq!(served.bytes, intact_prefix, "byte {byte}");
                let options = ShareRead { max_bytes: 10_000, is_read_committed: false, may_block: true };
                let shared = log.read_for_share_group(&[base..9, 9..10], options).unwrap().unwrap();
                assert_eq!(shared.batches.len(), byte / size, "byte {byte}");
            }
            for offset in 0..10 {
                match read(&log, offset) {
                    Ok(batches) => assert_eq!(batches.bytes, good[usize::try_from(offset).unwrap()]),
                    Err(error) => {
                        assert_eq!(error.code(), streamkeeper_base::types::ErrorCode::CorruptMessage);
                        detected_count += 1;
                    }
                }
            }
        }
    }
    assert!(detected_count >= 6 * (good[0].len() - 4), "{detected_count}");
}

#[test]
fn an_index_rebuilt_up_to_a_corrupt_header_is_used_but_not_stored() {
    // The magic byte.
    check_partial_index(16);
    // The last offset delta, with which the batch appears to reach the log end offset.
    check_partial_index(26);
}

/// Flips a bit in this byte of the second of three batches.
fn check_partial_index(header_byte: usize) {
    let mut fixture = log_of(3);
    let position = batch(0, &[1000], 20).len() + header_byte;
    fixture.disk.corrupt(&log_path(partition(0), 0), |bytes| bytes[position] ^= 1).unwrap();
    // The segment is active in the first round and closed in the second.
    for log_end in [3, 5] {
        fixture.reopen(&[recovered(partition(0), log_end, 0)]).unwrap();
        assert_eq!(fixture.read(partition(0), 0, 10_000), [0]);
        let error = fixture.log(partition(0)).read(Offset(1), at_least_one(1), Offset(i64::MAX)).unwrap_err();
        assert!(error.to_string().contains("corrupt at offset 1 "), "{error}");
        fixture.write(partition(0), 1);
        fixture.write(partition(0), 1);
        fixture.sync();
        assert!(!fixture.disk.exists(&index_path(partition(0), 0)).unwrap());
    }
}

#[test]
fn a_corrupt_length_is_reported_before_memory_is_requested_for_it() {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 10_000_000;
    let batches = [batch(0, &[1000], 500), batch(1, &[1000], 5_000_000), batch(2, &[1000], 20)];
    for bytes in &batches {
        fixture.append(partition(0), bytes);
    }
    fixture.publish(partition(0));
    fixture.sync();
    // Add 4 MiB to the first batch's length, and change the third batch's magic byte.
    let path = log_path(partition(0), 0);
    fixture.disk.corrupt(&path, |bytes| bytes[9] ^= 0x40).unwrap();
    fixture.disk.corrupt(&path, |bytes| bytes[batches[0].len() + batches[1].len() + 16] = 9).unwrap();

    let log = fixture.log(partition(0));
    let limit = ReadLimit { at_least_one: false, ..at_least_one(1000) };
    let error = log.read(Offset(0), limit, Offset(i64::MAX)).unwrap_err();
    assert_eq!(error.code(), streamkeeper_base::types::ErrorCode::CorruptMessage);
    assert_eq!(log.read(Offset(1), limit, Offset(i64::MAX)).unwrap().required_bytes, Some(batches[1].len()));
}

#[test]
fn a_flipped_header_bit_never_makes_recovery_truncate_a_segment() {
    let fixture = log_of(4);
    let path = log_path(partition(0), 0);
    let size = batch(0, &[1000], 20).len();
    for byte in (0..4 * size).filter(|byte| byte % size < BatchHeader::LEN) {
        for bit in 0..8 {
            let disk = fixture.disk.process_kill();
            disk.flip_bit(&path, u64::try_from(byte).unwrap(), bit).unwrap();
            // No manifest has this LSN, so recovery scans the segment.
            drop(Fixture::open_all(disk.clone(), Lsn(0), &[recovered(partition(0), 4, 0)]));
            assert_eq!(disk.contents().remove(&key_of(&path)).unwrap().len(), 4 * size, "byte {byte}, bit {bit}");
        }
    }
}

#[test]
fn a_restored_batch_gets_its_timestamp_back() {
    // With 5 batches, the segment is closed and has an index file.
    for log_end in [3, 5] {
        let mut fixture = log_of(2);
        let path = log_path(partition(0), 0);
        fixture.disk.flip_bit(&path, 70, 0).unwrap();
        // No manifest has this LSN, so recovery scans the segment.
        fixture.lsn = fixture.lsn.next();
        fixture.reopen(&[recovered(partition(0), 2, 0)]).unwrap();
        for _ in 2..log_end {
            fixture.write(partition(0), 1);
        }
        fixture.sync();

        fixture.disk.flip_bit(&path, 70, 0).unwrap();
        fixture.reopen(&[recovered(partition(0), log_end, 0)]).unwrap();
        let log = fixture.log(partition(0));
        assert_eq!(log.max_timestamp(Offset(i64::MAX)).unwrap().unwrap().offset, Offset(log_end - 1));
        let retention = Retention { ms: Some(1), bytes: None };
        assert_eq!(log.expired_below(retention, TimestampMs(2000).into()), Some(Offset(log_end)));
    }
}

#[test]
fn a_stale_index_or_manifest_does_not_truncate_a_closed_segment() {
    // Only LSN 1 has a manifest.
    for lsn in [Lsn(0), Lsn(1)] {
        let disk = log_of(10).disk.process_kill();
        let longer = [0, 1, 2, 3].map(|offset| batch(offset, &[1000], 50)).concat();
        disk.corrupt(&log_path(partition(0), 0), |bytes| *bytes = longer).unwrap();
        let after = Fixture::open_all(disk, lsn, &[recovered(partition(0), 10, 0)]).unwrap();
        assert_eq!(after.read_all(partition(0), 0), (0..10).collect::<Vec<_>>());
    }
}

/// Whether each finding of `check_logs` is corruption.
fn verdicts(fixture: &Fixture, log_end: i64) -> Vec<bool> {
    let offsets = [(partition(0), recovered(partition(0), log_end, 0))];
    let expected = ExpectedLogs { recovered: offsets.into(), dir_status: &|_| DirStatus::Live };
    let mut found = Vec::new();
    check_logs(&fixture.options.disk, Path::new(ROOT), Some(expected), &mut |it| found.push(it.is_corruption)).unwrap();
    found
}

#[test]
fn verify_calls_trailing_bytes_harmless_only_after_an_intact_batch() {
    let fixture = log_of(3);
    assert_eq!(verdicts(&fixture, 2), [false]);
    // With this last offset delta, the first batch appears to reach the log end offset.
    fixture.disk.corrupt(&log_path(partition(0), 0), |bytes| bytes[26] = 2).unwrap();
    assert_eq!(verdicts(&fixture, 3), [true]);
}

#[test]
fn verify_advises_a_restore_for_the_directory_of_an_unknown_topic() {
    let fixture = log_of(1);
    let findings = |status: DirStatus| {
        let expected = ExpectedLogs { recovered: [].into(), dir_status: &|_| status };
        let mut found = Vec::new();
        check_logs(&fixture.options.disk, Path::new(ROOT), Some(expected), &mut |it| found.push(it.to_string()))
            .unwrap();
        found
    };
    let dir = Path::new(ROOT).join(names::dir_name(partition(0)));
    let expected = format!(
        "harmless: {}: the topic is unknown, and the next startup moves its directory to `quarantine`; if a topic is \
         missing, restore a backup",
        dir.display()
    );
    assert_eq!(findings(DirStatus::Unknown), [expected]);
    assert!(findings(DirStatus::Deleted).is_empty());
}

#[test]
fn verify_reports_a_batch_that_crosses_the_log_end_offset() {
    let mut fixture = log_of(1);
    fixture.write(partition(0), 2);
    assert!(verdicts(&fixture, 3).is_empty());
    assert_eq!(verdicts(&fixture, 2), [true]);
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(256))]

    #[test]
    fn arbitrary_corruption_of_any_file_never_panics(
        file_index in 0usize..8,
        edits in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..30),
        resize in prop::option::of(0usize..3000),
        lsn_matches in any::<bool>(),
        next_offset in 0i64..30,
        log_start in 0i64..30,
    ) {
        let fixture = log_of(10);
        let disk = fixture.disk.process_kill();
        let paths: Vec<_> = disk.contents().into_keys().collect();
        let path = &paths[file_index % paths.len()];
        disk.corrupt(Path::new(path), |bytes| {
            for (index, value) in &edits {
                let position = index.index(bytes.len());
                bytes[position] = *value;
            }
            if let Some(len) = resize {
                bytes.resize(len, 0xa5);
            }
        }).unwrap();
        let lsn = if lsn_matches { fixture.lsn } else { Lsn(0) };
        let Ok(mut after) = Fixture::open_all(disk, lsn, &[recovered(partition(0), next_offset, log_start)]) else {
            return Ok(());
        };
        let log = after.log(partition(0));
        for offset in 0..30 {
            if let Ok(found) = log.read(Offset(offset), at_least_one(500), Offset(i64::MAX)) {
                base_offsets(&found.bytes);
            }
            let _ = log.offset_for_timestamp(TimestampMs(1000 + offset), Offset(i64::MAX));
        }
        let _ = log.max_timestamp(Offset(i64::MAX));
        let end = after.writer.next_offset(partition(0)).0;
        after.append(partition(0), &batch(end, &[4], 1));
        after.publish(partition(0));
        let last = log.read(Offset(end), at_least_one(1), Offset(i64::MAX));
        prop_assert!(end < log_start || last.is_ok(), "{last:?}");
    }
}
