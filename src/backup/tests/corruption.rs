//! Corruption in a backup directory or on the broker: how it is found and worked around.

use std::io::Read;

use super::*;

fn flip(disk: &SimDisk, name: &str, position: u64) {
    disk.flip_bit(&Path::new(DIR).join(name), position, 0).unwrap();
}

fn problems(disk: &SimDisk) -> Vec<String> {
    verify(StoredBackup::Directory(open(disk)), &mut Messages::default()).unwrap().problems
}

/// Two backups that share a segment.
fn two_backups() -> (SimDisk, Broker) {
    let disk = SimDisk::new();
    let mut broker = Broker::with("a", &[(FIRST, &["one", "two"])]);
    Broker::with("a", &[(FIRST, &["one"])]).back_up(&disk, OPTIONS).unwrap();
    broker.back_up(&disk, OPTIONS).unwrap();
    (disk, broker)
}

#[test]
fn verify_names_the_backups_that_a_corrupt_byte_affects() {
    let (disk, _) = two_backups();
    for (position, affected) in [(100, "2"), (3, "1, 2")] {
        flip(&disk, &format!("logs/{FIRST}"), position);
        assert_eq!(problems(&disk), [format!("{DIR}/logs/{FIRST} is corrupt; affected backups: {affected}")]);
    }
}

#[test]
fn corrupt_file_is_copied_again_and_no_finished_backup_changes() {
    for (name, position) in [(&*format!("logs/{FIRST}"), 100), ("states/2.lz4", 2)] {
        let (disk, mut broker) = two_backups();
        flip(&disk, name, position);
        let before = disk.contents();
        // The broker's disk misreads a batch that the intact backup 1 has.
        let mut misreading = broker.clone();
        misreading.segments[0].1[64] ^= 1;
        for broker in [&mut misreading, &mut broker] {
            broker.back_up(&disk, Options { keep: Some(4), verifies: true, ..OPTIONS }).unwrap();
            assert_eq!(broker.messages[0], format!("{DIR}/{name} is corrupt, so check the disk; affected backups: 2"));
        }
        let after = disk.contents();
        assert!(before.iter().all(|(path, bytes)| after[path] == *bytes), "{name}");
        let intact = verify(StoredBackup::Directory(open(&disk)), &mut Messages::default()).unwrap().intact;
        assert_eq!((intact[0].number, intact.last().unwrap().number), (1, 4), "{name}");
    }
}

#[test]
fn file_that_verify_has_marked_is_not_reused_although_it_is_not_due() {
    let disk = SimDisk::new();
    let mut broker = Broker::with("a", &[(FIRST, &[&"x".repeat(33 << 20)])]);
    broker.back_up(&disk, OPTIONS).unwrap();
    flip(&disk, &format!("logs/{FIRST}"), 100);
    assert_eq!(problems(&disk).len(), 1);
    assert_eq!(broker.back_up(&disk, OPTIONS).unwrap(), broker.segments[0].1.len());
    assert_eq!(broker.back_up(&disk, OPTIONS).unwrap(), 0);
    assert_eq!(stored(&disk).len(), 2);
    assert!(!disk.exists(&Path::new(DIR).join("CORRUPT")).unwrap());
}

#[test]
fn unreadable_backup_prevents_no_new_one_and_keeps_its_files_until_it_is_too_old() {
    for number in [1, 2] {
        let (disk, _) = two_backups();
        flip(&disk, &format!("manifests/{number}.json"), 2);
        let mut broker = Broker::with("a", &[(FIRST, &["one"]), (SECOND, &["two"])]);
        let shared = |disk: &SimDisk| disk.contents().into_iter().find(|(path, _)| path.ends_with(FIRST));
        let before = shared(&disk);
        broker.back_up(&disk, Options { keep: Some(3), ..OPTIONS }).unwrap();
        assert!(broker.messages[0].contains(&format!("backup {number} cannot be restored")), "{:?}", broker.messages);
        assert_eq!(shared(&disk), before);
        broker.back_up(&disk, OPTIONS).unwrap();
        assert_eq!(stored(&disk), [broker.contents(), broker.contents()]);
        assert_eq!(shared(&disk), None);
    }
}

#[test]
fn every_file_is_due_once_a_week_and_the_reads_are_spread() {
    const HOUR_MS: i64 = 3_600_000;
    let paths: Vec<_> = (0..700).map(|index| format!("logs/topic-{index}/00000000000000000000.log")).collect();
    for interval in [HOUR_MS, 24 * HOUR_MS] {
        let times: Vec<_> =
            (0..=168 * HOUR_MS / interval).map(|run| TimestampMs(1 << 40).plus_ms(run * interval)).collect();
        let due_in = |run: &[TimestampMs]| paths.iter().filter(|path| scrub::is_due(path, run[0], run[1])).collect();
        let runs: Vec<Vec<_>> = times.windows(2).map(due_in).collect();
        assert!(runs.iter().all(|run| run.len() < 150));
        let mut all = runs.concat();
        all.sort();
        all.dedup();
        assert_eq!((all.len(), runs.concat().len()), (700, 700));
    }
}

#[test]
fn corrupt_batch_on_the_broker_is_backed_up_with_the_rest_and_reported() {
    let intact = Broker::with("a", &[(FIRST, &["one", "two"]), (SECOND, &["six"])]);
    for position in 0..intact.segments[0].1.len() {
        let disk = SimDisk::new();
        let mut broker = intact.clone();
        broker.segments[0].1[position] ^= 4;
        // The second backup reuses the file.
        for number in [1, 2] {
            broker.back_up(&disk, OPTIONS).unwrap();
            assert!(broker.messages[0].contains(&format!("logs/{FIRST} has a corrupt batch")), "{position}");
            assert_eq!(Vec::from_iter(open(&disk).manifest(number).unwrap().corrupt), [format!("logs/{FIRST}")]);
        }
    }
}

#[test]
fn batch_that_was_corrupted_in_transit_is_copied_again() {
    let disk = SimDisk::new();
    let mut broker = Broker::with("a", &[(FIRST, &["one"])]);
    for corrupt_count in [1, 0] {
        broker.segments[0].1[64] ^= 4;
        broker.back_up(&disk, OPTIONS).unwrap();
        assert_eq!(open(&disk).select(None, &mut Messages::default()).unwrap().corrupt.len(), corrupt_count);
    }
}

#[test]
fn large_directory_is_read_only_when_it_is_due_and_not_again_by_a_retry() {
    const WEEK_MS: i64 = 7 * 24 * 3_600_000;
    let disk = SimDisk::new();
    let value = "x".repeat(33 << 20);
    let mut broker = Broker::with("a", &[(FIRST, &[&value])]);
    broker.back_up(&disk, OPTIONS).unwrap();
    // Each backup fails after the scrub.
    disk.set_capacity(34 << 20);
    let mut finds_corruption = |weeks: i64, flips: bool, verifies| {
        if flips {
            flip(&disk, &format!("logs/{FIRST}"), 100);
        }
        broker.time_ms = weeks * WEEK_MS;
        assert!(broker.back_up(&disk, Options { verifies, is_full: verifies, ..OPTIONS }).is_err());
        !broker.messages.is_empty()
    };
    assert!(!finds_corruption(1, false, false));
    assert!(!finds_corruption(1, true, false), "a retry does not read the file again");
    assert!(finds_corruption(1, false, true), "--verify does, even if the new backup does not use the file");
    assert!(finds_corruption(1, false, false), "the file is marked now");
    assert!(!finds_corruption(1, true, false), "it was only misread");
    assert!(finds_corruption(2, true, false), "the next week's backup reads it");
}

#[test]
fn last_backup_without_corrupt_batches_is_not_displaced() {
    let (disk, mut broker) = two_backups();
    broker.run = "b";
    broker.segments[0].1[70] ^= 4;
    for _ in 0..4 {
        broker.back_up(&disk, OPTIONS).unwrap();
    }
    assert_eq!(open(&disk).numbers().unwrap(), [2, 5, 6]);
    assert!(broker.messages.last().unwrap().starts_with("backup 2 is kept too"), "{:?}", broker.messages);
    Broker::with("c", &[(FIRST, &["one", "two"])]).back_up(&disk, OPTIONS).unwrap();
    assert_eq!(open(&disk).numbers().unwrap(), [6, 7]);
}

#[test]
fn unreadable_sector_is_read_as_zeros() {
    struct BadSector;
    impl streamkeeper_storage::disk::DiskFile for BadSector {
        fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
            buffer.fill(7);
            if position < 8192 && position + buffer.len() as u64 > 4096 {
                Err(io::Error::from_raw_os_error(streamkeeper_platform::fs::DEVICE_FAILED))
            } else {
                Ok(())
            }
        }
        fn len(&self) -> io::Result<u64> {
            Ok(9000)
        }
        fn write_all_at(&self, _: &[u8], _: u64) -> io::Result<()> {
            unreachable!("the file is only read")
        }
        fn set_len(&self, _: u64) -> io::Result<()> {
            unreachable!("the file is only read")
        }
        fn sync_data(&self) -> io::Result<()> {
            unreachable!("the file is only read")
        }
        fn modified(&self) -> io::Result<TimestampMs> {
            unreachable!("the file is only read")
        }
        fn set_modified(&self, _: TimestampMs) -> io::Result<()> {
            unreachable!("the file is only read")
        }
    }
    let mut bytes = Vec::new();
    streamkeeper_storage::disk::Stream::new(Arc::new(lenient::LenientFile(Arc::new(BadSector))))
        .read_to_end(&mut bytes)
        .unwrap();
    assert_eq!(bytes, [vec![7; 4096], vec![0; 4096], vec![7; 808]].concat());
}

#[test]
fn any_corrupt_byte_in_an_appended_batch_is_detected() {
    for position in segment(&["one"]).len()..segment(&["one", "two"]).len() {
        let disk = SimDisk::new();
        Broker::with("a", &[(FIRST, &["one"])]).back_up(&disk, OPTIONS).unwrap();
        let mut broker = Broker::with("a", &[(FIRST, &["one", "two"])]);
        broker.segments[0].1[position] ^= 1;
        broker.back_up(&disk, OPTIONS).unwrap();
        assert_eq!(problems(&disk).len(), 1, "byte {position}");
    }
}
