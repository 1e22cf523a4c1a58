//! Tests of rolling, recycling and reusing journal files.

use super::*;

#[test]
fn missing_journal_is_an_error_and_the_suggested_fix_works() {
    let disk = new_disk();
    let error = open(&options(&disk, FILE_BYTES), 40).err().unwrap();
    assert!(matches!(error, JournalError::Missing { durable: Lsn(40), .. }), "{error}");
    assert!(!disk.exists(Path::new(DIR)).unwrap());
    disk.create_dir_all(Path::new(DIR)).unwrap();
    disk.open(&file_path(1), crate::disk::OpenMode::CreateNew).unwrap();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 40).unwrap();
    write(&mut journal, 41..=42);
    let (_, _, entries) = open(&options(&disk, FILE_BYTES), 40).unwrap();
    assert_eq!(lsns(&entries), [41, 42]);
}

#[test]
fn full_file_rolls_and_is_recycled_once_a_checkpoint_covers_it() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, 2 * 4096), 0).unwrap();
    write(&mut journal, 1..=9);
    assert_eq!(file_names(&disk).len(), 5);
    journal.recycle(Lsn(7)).unwrap();
    assert_eq!(file_names(&disk).len(), 5, "recycling does not delete files");
    journal.take_excess_spares().remove().unwrap();
    let live = ["00000000000000000004.journal", "00000000000000000005.journal"];
    let spare = ["00000000000000000001.spare", "00000000000000000002.spare"];
    assert_eq!(file_names(&disk), [&spare[..], &live[..]].concat());
    assert_eq!(journal.live_bytes(), 3 * 4096);
    write(&mut journal, 10..=11);
    assert_eq!(
        file_names(&disk),
        ["00000000000000000001.spare", live[0], live[1], "00000000000000000006.journal"],
        "a spare file is reused under a new name"
    );
    journal.recycle(Lsn(100)).unwrap();
    assert_eq!(
        file_names(&disk).last().map(String::as_str),
        Some("00000000000000000006.journal"),
        "the newest file is kept"
    );
    let (_, _, entries) = open(&options(&disk, 2 * 4096), 10).unwrap();
    assert_eq!(lsns(&entries), [11]);
}

/// The file is larger than the window in which recovery scans for headers.
#[test]
fn a_long_file_is_read_to_its_end() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, 1 << 30), 0).unwrap();
    write(&mut journal, 1..=150);
    let (_, _, entries) = open(&options(&disk, 1 << 30), 0).unwrap();
    assert_eq!(lsns(&entries), (1..=150).collect::<Vec<_>>());
}

/// The space used by one huge entry is freed, and a file too small to be useful is not kept either.
#[test]
fn only_files_of_normal_size_are_reused() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    write(&mut journal, 1..=2);
    journal.write_and_sync(&[entry(3, 300_000)]).unwrap();
    write(&mut journal, 4..=4);
    journal.recycle(Lsn(3)).unwrap();
    journal.take_excess_spares().remove().unwrap();
    assert_eq!(file_names(&disk), ["00000000000000000003.journal"]);
}

#[test]
fn files_with_other_names_are_ignored() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    write(&mut journal, 1..=2);
    let others = ["1.journal", "+0000000000000000009.journal", "00000000000000000009.journal.copy", "9.spare"];
    for name in others {
        disk.open(&Path::new(DIR).join(name), crate::disk::OpenMode::CreateNew).unwrap();
    }
    let (_, _, entries) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    assert_eq!(lsns(&entries), [1, 2]);
    assert!(others.iter().all(|name| file_names(&disk).iter().any(|file_name| file_name == name)));
}

#[test]
fn an_entry_larger_than_a_file_gets_a_file_of_its_own() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    journal.frame_bytes_max = 4096;
    let written = [entry(1, 10), entry(2, 300_000), entry(3, 10)];
    journal.write_and_sync(&written).unwrap();
    assert_eq!(file_names(&disk).len(), 3);
    let (_, _, entries) = open(&options(&disk.power_loss(0, 0), FILE_BYTES), 0).unwrap();
    assert_eq!(entries, written);
}

/// No later frame reveals the gap, because the file after the missing one is still empty.
#[test]
fn missing_file_before_an_empty_file_is_corruption() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, 2 * 4096), 0).unwrap();
    write(&mut journal, 1..=4);
    journal.write(&[entry(5, 100)]).unwrap();
    drop(journal);
    disk.corrupt(&file_path(3), |bytes| bytes.fill(0)).unwrap();
    let (_, _, entries) = open(&options(&disk.process_kill(), 2 * 4096), 0).unwrap();
    assert_eq!(lsns(&entries), [1, 2, 3, 4]);
    disk.remove_file(&file_path(2)).unwrap();
    // Remove the sync marker too, as a power loss might.
    disk.remove_file(&Path::new(DIR).join(sync_marker::NAME)).unwrap();
    for checkpoint in [0, 2] {
        let error = open(&options(&disk, 2 * 4096), checkpoint).err().unwrap();
        assert!(matches!(error, JournalError::Corrupt { .. }), "{error}");
    }
    // The gap is harmless if the checkpoint covers it. That happens when a power loss undoes the recycling of an older
    // file.
    open(&options(&disk, 2 * 4096), 4).unwrap();
}

#[test]
fn skipped_file_numbers_are_corruption_only_if_entries_are_missing() {
    let disk = new_disk();
    let options = options(&disk, 2 * 4096);
    write(&mut open(&options, 0).unwrap().0, 1..=2);
    disk.open(&file_path(7).with_extension("spare"), crate::disk::OpenMode::CreateNew).unwrap();
    write(&mut open(&options, 0).unwrap().0, 3..=5);
    let (_, _, entries) = open(&options, 0).unwrap();
    assert_eq!(lsns(&entries), [1, 2, 3, 4, 5]);

    disk.remove_file(&file_path(8)).unwrap();
    let error = open(&options, 0).err().unwrap();
    assert!(matches!(error, JournalError::Corrupt { lsn: Lsn(3), .. }), "{error}");
}

#[test]
fn reused_spare_file_does_not_resurrect_old_frames() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, 2 * 4096), 0).unwrap();
    write(&mut journal, 1..=7);
    journal.recycle(Lsn(4)).unwrap();
    drop(journal);
    for sequence in [3, 4] {
        disk.remove_file(&file_path(sequence)).unwrap();
    }
    let Err(JournalError::Missing { empty_file, .. }) = open(&options(&disk, 2 * 4096), 7) else { panic!() };
    assert_eq!(empty_file, "00000000000000000003.journal");
    disk.open(&Path::new(DIR).join(empty_file), crate::disk::OpenMode::CreateNew).unwrap();
    let (mut journal, _, _) = open(&options(&disk, 2 * 4096), 7).unwrap();
    write(&mut journal, 8..=10);
    assert_eq!(file_names(&disk)[1..], ["00000000000000000003.journal", "00000000000000000004.journal"]);
    let (_, _, entries) = open(&options(&disk, 2 * 4096), 7).unwrap();
    assert_eq!(lsns(&entries), [8, 9, 10]);
}

#[test]
fn file_is_preallocated_in_steps_and_the_zeros_are_not_a_torn_tail() {
    let disk = new_disk();
    let options = options(&disk, 1024 * 1024);
    let mut sizes_in_blocks = std::collections::BTreeSet::new();
    for first in (1..=256).step_by(32) {
        let (mut journal, recovered, _) = open(&options, 0).unwrap();
        assert_eq!((recovered.last, recovered.torn_tail), (Lsn(first - 1), None));
        for lsn in first..first + 32 {
            write(&mut journal, lsn..=lsn);
            sizes_in_blocks.insert(journal.files[0].len().unwrap() / 4096);
        }
    }
    assert_eq!(Vec::from_iter(sizes_in_blocks.split_off(&12)), [12, 25, 51, 103, 168, 233, 256]);
}

#[test]
fn spare_files_respect_the_disk_limit_and_can_be_removed_concurrently() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, 2 * 4096), 0).unwrap();
    journal.limit_disk_bytes(10 * 4096);
    write(&mut journal, 1..=10);
    journal.recycle(Lsn(8)).unwrap();
    let excess = journal.take_excess_spares();
    journal.write_and_sync(&[entry(11, 20_000)]).unwrap();
    assert_eq!(file_names(&disk).len(), 3, "spare files are removed to make space for a large frame");
    excess.remove().unwrap();
    assert_eq!(journal.consumed_bytes(), 15 * 4096);

    remove_spares(&disk, Path::new(DIR)).unwrap();
    write(&mut journal, 12..=12);
    let (_, _, entries) = open(&options(&disk.power_loss(0, 0), 2 * 4096), 8).unwrap();
    assert_eq!(lsns(&entries), [9, 10, 11, 12]);
}
