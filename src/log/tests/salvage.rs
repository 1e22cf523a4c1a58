//! Repair of corrupt logs, which must discard the unreadable batches and nothing else.

use std::collections::BTreeMap;
use std::ops::Range;

use super::*;

type Corruption = Box<dyn Fn(&SimDisk) -> std::io::Result<()>>;

/// Segments begin at 0, 4 and 8; each batch has one record.
fn log_of_ten() -> Fixture {
    let mut fixture = Fixture::without_tail();
    fixture.settings.segment_bytes = 400;
    fixture.settings.index_interval_bytes = 150;
    (0..10).for_each(|_| fixture.write(partition(0), 1));
    fixture.sync();
    fixture
}

/// Salvages a log of ten offsets. Returns the lost offsets and the quarantine directory.
fn run_salvage(disk: &SimDisk, markers: &BTreeMap<Offset, Bytes>) -> Result<(Vec<i64>, Option<PathBuf>), LogError> {
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let SalvageSummary { lost, quarantine_dir } =
        salvage(&disk, Path::new(ROOT), recovered(partition(0), 10, 0), markers, &mut |_| {})?;
    Ok((lost.into_iter().flat_map(|range| range.start.0..range.end.0).collect(), quarantine_dir))
}

fn read_one(log: &PartitionLog, offset: i64) -> Bytes {
    log.read(Offset(offset), at_least_one(1), Offset(i64::MAX)).unwrap().bytes
}

/// Checks that all offsets except the lost ones are served as before, and that appends continue at the log end offset.
fn check_salvaged_log(disk: SimDisk, lsn: Lsn, lost: &[i64]) {
    let mut after = Fixture::open_all(disk, lsn, &[recovered(partition(0), 10, 0)]).unwrap();
    after.write(partition(0), 1);
    let log = after.log(partition(0));
    for offset in 0..11 {
        let actual = read_one(&log, offset);
        let expected = batch(offset, &[1000 + offset], 20);
        assert_eq!(actual == expected, !lost.contains(&offset), "offset {offset}, lost {lost:?}");
        let header = BatchHeader::parse(&actual).unwrap();
        assert!(header.check_crc(&actual).is_ok() && (header.record_count == 0) == lost.contains(&offset));
    }
}

fn corruptions() -> Vec<(Corruption, Vec<i64>)> {
    let size = batch(0, &[1000], 20).len();
    let truncate = |base: i64, by: usize| -> Corruption {
        Box::new(move |disk| disk.corrupt(&log_path(partition(0), base), |bytes| bytes.truncate(bytes.len() - by)))
    };
    let remove = |bases: &'static [i64]| -> Corruption {
        Box::new(move |disk| bases.iter().try_for_each(|base| disk.remove_file(&log_path(partition(0), *base))))
    };
    // Flips a bit in the second batch of a segment.
    let flip = |base: i64, byte: usize| -> Corruption {
        Box::new(move |disk| disk.flip_bit(&log_path(partition(0), base), (size + byte) as u64, 2))
    };
    vec![
        (truncate(8, 1), vec![9]),
        (truncate(4, 1), vec![7]),
        (truncate(0, 3 * size), vec![1, 2, 3]),
        (remove(&[0]), vec![0, 1, 2, 3]),
        (remove(&[4]), vec![4, 5, 6, 7]),
        (remove(&[8]), vec![8, 9]),
        (remove(&[0, 4, 8]), (0..10).collect()),
        (Box::new(|disk| disk.remove_dir_all(log_path(partition(0), 0).parent().unwrap())), (0..10).collect()),
        // Corrupt a record, the base offset and the leader epoch.
        (flip(4, size - 3), vec![5]),
        (flip(4, 7), vec![5]),
        (flip(0, 15), vec![1]),
        // Corrupt the length. The index locates the next batch. The last segment has no index, so it is searched.
        (flip(4, 11), vec![5]),
        (flip(8, 11), vec![9]),
        (Box::new(|disk| disk.flip_bit(&log_path(partition(0), 8), 11, 2)), vec![8]),
    ]
}

#[test]
fn only_unreadable_batches_are_discarded_and_corrupt_files_are_quarantined() {
    for (number, (corrupt, expected)) in corruptions().into_iter().enumerate() {
        let fixture = log_of_ten();
        let disk = fixture.disk.process_kill();
        assert_eq!(run_salvage(&disk, &BTreeMap::new()).unwrap(), (Vec::new(), None));
        assert_eq!(disk.contents(), fixture.disk.contents(), "an intact log is not modified");
        corrupt(&disk).unwrap();
        let before = disk.contents();
        let (lost, quarantine_dir) = run_salvage(&disk, &BTreeMap::new()).unwrap();
        assert_eq!(lost, expected, "corruption {number}");
        let quarantined: Vec<_> = quarantine_dir.iter().flat_map(|path| disk.list(path).unwrap()).collect();
        let after = disk.contents();
        let dir = log_path(partition(0), 0).parent().unwrap().to_owned();
        let is_segment = |path: &str| Path::new(path).extension().is_some_and(|kind| kind == "log");
        let changed = before.iter().filter(|(path, bytes)| is_segment(path) && after.get(*path) != Some(bytes));
        let changed: Vec<_> = changed.map(|(path, _)| Path::new(path).strip_prefix(&dir).unwrap()).collect();
        assert_eq!(quarantined.iter().map(|entry| Path::new(&entry.name)).collect::<Vec<_>>(), changed);
        for name in changed {
            let copy = quarantine_dir.as_ref().unwrap().join(name);
            assert_eq!(after[&key_of(&copy)], before[&key_of(&dir.join(name))]);
        }
        assert_eq!(run_salvage(&disk, &BTreeMap::new()).unwrap(), (Vec::new(), None), "the log is intact now");
        check_salvaged_log(disk, fixture.lsn, &lost);
    }
}

#[test]
fn segment_that_returns_after_a_repair_does_not_cost_the_records_written_since() {
    for missing in [&[8][..], &[4, 8]] {
        let fixture = log_of_ten();
        let disk = fixture.disk.process_kill();
        let away = |base: &i64| Path::new(ROOT).with_file_name(format!("away-{base}"));
        let segment = |base: &i64| log_path(partition(0), *base);
        for base in missing {
            disk.rename(&segment(base), &away(base)).unwrap();
        }
        run_salvage(&disk, &BTreeMap::new()).unwrap();
        let mut after = Fixture::open_all(disk, fixture.lsn, &[recovered(partition(0), 10, 0)]).unwrap();
        after.write(partition(0), 1);
        after.sync();

        let disk = after.disk.process_kill();
        for base in missing {
            disk.rename(&away(base), &segment(base)).unwrap();
        }
        let before = disk.contents();
        let (shared, offsets) = (Arc::new(disk.clone()) as Arc<dyn Disk>, recovered(partition(0), 11, 0));
        let error = salvage(&shared, Path::new(ROOT), offsets, &BTreeMap::new(), &mut |_| {}).unwrap_err();
        assert!(error.to_string().contains("00008.log: an earlier segment has all of its offsets"), "{error}");
        assert_eq!(disk.contents(), before);

        let mut findings = Vec::new();
        let recovered = BTreeMap::from([(partition(0), offsets)]);
        let expected = ExpectedLogs { recovered, dir_status: &|_| DirStatus::Live };
        check_logs(&shared, Path::new(ROOT), Some(expected), &mut |found| findings.push(found.to_string())).unwrap();
        assert!(!findings.is_empty() && findings.iter().all(|text| !text.contains("truncates")), "{findings:?}");

        for base in missing {
            disk.remove_file(&segment(base)).unwrap();
        }
        let log = Fixture::open_all(disk, after.lsn, &[offsets]).unwrap().log(partition(0));
        assert_eq!(log.read(Offset(10), at_least_one(1), Offset(i64::MAX)).unwrap().bytes, batch(10, &[1010], 20));
    }
}

#[test]
fn crash_during_salvage_loses_no_additional_records() {
    for (number, (corrupt, expected)) in corruptions().into_iter().enumerate() {
        for changes in 1.. {
            let fixture = log_of_ten();
            let disk = fixture.disk.process_kill();
            corrupt(&disk).unwrap();
            for dir in log_path(partition(0), 0).ancestors().skip(1).take(2).filter(|dir| disk.exists(dir).unwrap()) {
                disk.sync_dir(dir).unwrap();
            }
            disk.die_at_change(changes);
            let mut announced = Vec::new();
            let announce = &mut |lost: &[Range<Offset>]| announced.extend_from_slice(lost);
            let (dying, offsets) = (Arc::new(disk.clone()) as Arc<dyn Disk>, recovered(partition(0), 10, 0));
            let is_done = salvage(&dying, Path::new(ROOT), offsets, &BTreeMap::new(), announce).is_ok();
            for disk in [disk.process_kill(), disk.power_loss(changes, 0), disk.power_loss(changes, 50)] {
                let (lost, _) = run_salvage(&disk, &BTreeMap::new()).unwrap();
                assert!(
                    lost.iter().all(|offset| expected.contains(offset)),
                    "corruption {number}, change {changes}: {lost:?}"
                );
                let is_announced = |offset| announced.iter().any(|range| range.contains(&Offset(offset)));
                let is_reported = |offset: &i64| lost.contains(offset) || is_announced(*offset);
                assert!(expected.iter().all(is_reported), "corruption {number}, change {changes}: {announced:?}");
                assert!(!is_done || lost.is_empty(), "a completed salvage is durable");
                check_salvaged_log(disk, fixture.lsn, &expected);
            }
            if is_done {
                assert!(changes > 5);
                break;
            }
        }
    }
}

#[test]
fn lost_abort_markers_are_restored() {
    let fixture = log_of_ten();
    let disk = fixture.disk.process_kill();
    disk.remove_file(&log_path(partition(0), 4)).unwrap();
    let marker = |offset| (Offset(offset), batch(offset, &[-1], 3));
    let markers = BTreeMap::from([marker(2), marker(5), marker(7)]);
    assert_eq!(run_salvage(&disk, &markers).unwrap().0, [4, 5, 6, 7]);
    let after = Fixture::open_all(disk, fixture.lsn, &[recovered(partition(0), 10, 0)]).unwrap();
    assert_eq!(after.read_all(partition(0), 0), (0..10).collect::<Vec<_>>());
    for (offset, marker) in &markers {
        let is_lost = offset.0 >= 4;
        assert_eq!(read_one(&after.log(partition(0)), offset.0) == *marker, is_lost, "{offset}");
    }
}

#[test]
fn salvaged_compacted_segment_stays_compacted() {
    let mut fixture = log_of_ten();
    let settings = CompactionSettings {
        segment_bytes: 1_000_000,
        index_interval_bytes: 300,
        min_cleanable_dirty_ratio: 0.0,
        min_compaction_lag_ms: 0,
        max_compaction_lag_ms: i64::MAX,
        delete_retention_ms: 0,
        memory_bytes: 1_000_000,
        marks_bytes_max: 1_000_000,
    };
    fixture.reopen(&[recovered(partition(0), 10, 0)]).unwrap();
    fixture.publish(partition(0));
    fixture.log(partition(0)).compact(&settings, TimestampMs(5_000), &|_| true).unwrap();
    let names = fixture.files(partition(0));
    let compacted = names.iter().find(|name| name.ends_with(".1.log")).unwrap();
    let path = log_path(partition(0), 0).with_file_name(compacted);
    let disk = fixture.disk.process_kill();
    disk.corrupt(&path, |bytes| bytes.truncate(bytes.len() - 1)).unwrap();
    assert!(!run_salvage(&disk, &BTreeMap::new()).unwrap().0.is_empty());
    let after = Fixture::open_all(disk, fixture.lsn, &[recovered(partition(0), 10, 0)]).unwrap();
    assert!(after.files(partition(0)).contains(compacted), "{:?}", after.files(partition(0)));
    assert!(after.log(partition(0)).segment_infos()[0].is_compacted());
}

#[test]
fn search_without_an_index_skips_a_batch_inside_a_record() {
    let path = log_path(partition(0), 0);
    let mut outer = streamkeeper_batch::BatchBuilder::new();
    let inner = batch(1, &[5], 20);
    outer.push(&streamkeeper_batch::NewRecord { value: Some(&inner), ..Default::default() }).unwrap();
    let mut outer = outer.build().unwrap();
    // The header is lost, as with a zeroed sector.
    outer[..BatchHeader::LEN].fill(0);
    let real = [batch(1, &[1001], 20), batch(2, &[1002], 20)];
    let bytes = [&outer[..], &real[0], &real[1]].concat();
    let disk = SimDisk::new();
    disk.create_dir_all(path.parent().unwrap()).unwrap();
    disk.open(&path, streamkeeper_storage::disk::OpenMode::CreateNew).unwrap().write_all_at(&bytes, 0).unwrap();
    let mut batches = IntactBatches::open(&disk, path, u64::MAX, Offset(0)..Offset(3)).unwrap();
    let found: Vec<_> = std::iter::from_fn(|| batches.next().unwrap()).map(|(_, batch)| batch).collect();
    assert_eq!(found, real);
}

#[test]
fn repair_without_enough_space_changes_nothing() {
    let disk = log_of_ten().disk.clone();
    disk.flip_bit(&log_path(partition(0), 4), 70, 2).unwrap();
    disk.set_free_bytes(5 << 20);
    let before = disk.contents();
    let error = run_salvage(&disk, &BTreeMap::new()).unwrap_err().to_string();
    assert!(error.ends_with("it needs at least 4 MiB more free space"), "{error}");
    assert_eq!(disk.contents(), before);
}

/// Repairs the log of ten from a backup of its first `shared_end` offsets. Returns the lost offsets.
fn run_refill(disk: &SimDisk, backup: &SimDisk, shared_end: i64) -> Result<Vec<i64>, LogError> {
    let segments = [0, 4, 8].map(|base| {
        let path = log_path(partition(0), base);
        let file = SegmentFile::parse(&key_of(path.strip_prefix(ROOT).unwrap())).unwrap();
        BackupSegment { file, path, bytes: u64::MAX }
    });
    let (end, shared_end) = (Offset(10), Offset(shared_end));
    let stored = BackupLog { number: 1, segments: segments.into(), end, shared_end, is_last: true, untracked: vec![] };
    let open = &|path: &Path| backup.open(path, streamkeeper_storage::disk::OpenMode::Read).map(Some);
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let Some(log) = DamagedLog::find(&disk, Path::new(ROOT), recovered(partition(0), 10, 0), &|_| {})? else {
        return Ok(Vec::new());
    };
    let plan = log.plan(&[stored], false, open)?;
    if !plan.is_empty() {
        plan.apply(open)?;
    }
    Ok(plan.lost.into_iter().flat_map(|range| range.start.0..range.end.0).collect())
}

#[test]
fn repair_from_a_backup_loses_only_what_it_names_wherever_it_crashes() {
    for (number, (corrupt, unreadable)) in corruptions().into_iter().enumerate() {
        for shared_end in [2, 6, 10] {
            let expected: Vec<_> = unreadable.iter().copied().filter(|offset| *offset >= shared_end).collect();
            let fixture = log_of_ten();
            for changes in 1.. {
                let disk = fixture.disk.process_kill();
                corrupt(&disk).unwrap();
                for dir in log_path(partition(0), 0).ancestors().skip(1).take(2).filter(|dir| disk.exists(dir).unwrap())
                {
                    disk.sync_dir(dir).unwrap();
                }
                disk.die_at_change(changes);
                let is_done = run_refill(&disk, &fixture.disk, shared_end).is_ok();
                for disk in [disk.process_kill(), disk.power_loss(changes, 50)] {
                    let case = format!("corruption {number}, shared up to {shared_end}, change {changes}");
                    assert_eq!(run_refill(&disk, &fixture.disk, shared_end).unwrap(), expected, "{case}");
                    assert_eq!(run_salvage(&disk, &BTreeMap::new()).unwrap().0, expected, "{case}");
                    check_salvaged_log(disk, fixture.lsn, &expected);
                }
                if is_done {
                    break;
                }
            }
        }
    }
}

#[test]
fn backup_whose_file_contradicts_the_segment_is_not_used() {
    let fixture = log_of_ten();
    let (disk, backup) = (fixture.disk.process_kill(), fixture.disk.process_kill());
    let path = log_path(partition(0), 4);
    disk.flip_bit(&path, 70, 2).unwrap();
    let other = batch(7, &[5], 20);
    backup.corrupt(&path, |bytes| drop(bytes.splice(bytes.len() - other.len().., other.to_vec()))).unwrap();
    assert_eq!(run_refill(&disk, &backup, 10).unwrap(), [4]);
    assert_eq!(run_refill(&disk, &fixture.disk, 10).unwrap(), [0; 0]);
}
