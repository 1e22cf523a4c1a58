//! Scenario tests of journal writes and recovery.

use super::*;
use crate::disk::sim::Fault;
use crate::journal::recovery::TornTail;

#[test]
fn empty_directory_is_an_empty_journal() {
    let disk = new_disk();
    let (journal, recovered, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    assert_eq!(recovered, Recovered { first: None, last: Lsn(0), entries: 0, bytes: 0, torn_tail: None });
    assert_eq!(journal.live_bytes(), 0);
    assert_eq!(file_names(&disk), [""; 0]);
    assert!(disk.power_loss(0, 0).exists(Path::new(DIR)).unwrap(), "the directory itself is durable");
}

#[test]
fn only_entries_after_the_checkpoint_are_replayed() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    journal.write_and_sync(&[entry(1, 10), entry(2, 10), entry(3, 10)]).unwrap();
    write(&mut journal, 4..=5);
    assert_eq!(journal.live_bytes(), 3 * 4096);
    let (_, recovered, entries) = open(&options(&disk.power_loss(0, 0), FILE_BYTES), 2).unwrap();
    assert_eq!(lsns(&entries), [3, 4, 5]);
    assert_eq!(recovered.bytes, 3 * 4096);
}

/// The largest batch that a client may send fits into one entry. An oversized entry is rejected before anything is
/// written.
#[test]
fn entry_size_is_limited() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    let error = journal.write(&[entry(1, 10), entry(2, frame::MAX_ENTRY_BYTES)]).unwrap_err();
    assert!(matches!(error, JournalError::TooLarge { lsn: Lsn(2), .. }), "{error}");
    assert_eq!(file_names(&disk), [""; 0], "nothing was written");
    assert!(frame::entry_bytes(&entry(2, 100 << 20)) <= frame::MAX_ENTRY_BYTES);
    let largest = [entry(1, frame::MAX_ENTRY_BYTES - frame::entry_bytes(&entry(1, 0)))];
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    journal.write_and_sync(&largest).unwrap();
    let (_, _, entries) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    assert!(entries == largest, "an entry of the maximum size is recovered");
}

#[test]
fn large_group_commit_writes_several_frames_with_one_sync() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, 1 << 30), 0).unwrap();
    let written: Vec<_> = (1..=3).map(|lsn| entry(lsn, 7 << 16)).collect();
    let before = disk.change_count();
    journal.write_and_sync(&written).unwrap();
    // Create the file, sync the directory, write two frames of at most 1 MiB, sync once, then create and write the sync
    // marker.
    assert_eq!(disk.change_count() - before, 7);
    journal.sync().unwrap();
    assert_eq!(disk.change_count() - before, 7, "a sync with nothing new to write is a no-op");
    let (_, _, entries) = open(&options(&disk.power_loss(0, 0), 1 << 30), 0).unwrap();
    assert!(entries == written);
}

/// Pages can reach the disk in any order, so the second frame of an unsynced group commit may survive without the
/// first.
#[test]
fn valid_frames_after_a_torn_frame_are_discarded_permanently() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    write(&mut journal, 1..=2);
    let torn: Vec<_> = (3..=5).map(|lsn| entry(lsn, 100)).collect();
    for entry in &torn {
        journal.write(std::slice::from_ref(entry)).unwrap();
    }
    drop(journal);
    disk.corrupt(&file_path(1), |bytes| bytes[2 * 4096..3 * 4096].fill(0)).unwrap();
    let (mut journal, recovered, entries) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    assert_eq!(lsns(&entries), [1, 2]);
    assert_eq!(
        recovered.torn_tail,
        Some(TornTail { file: file_path(1), offset: 2 * 4096, lsn: Lsn(3), frames: 2, problem: "a frame is missing" })
    );
    let disk = disk.power_loss(0, 0);
    assert!(
        disk.contents()[&crate::disk::sim::key_of(&file_path(1))][3 * 4096..].iter().all(|byte| *byte == 0),
        "cleared"
    );
    // New entries reuse the discarded LSNs, and the discarded frames must not reappear after them.
    let new_entry = Entry { lsn: Lsn(3), items: vec![] };
    journal.write_and_sync(std::slice::from_ref(&new_entry)).unwrap();
    drop(journal);
    let (mut journal, recovered, entries) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    assert_eq!(
        (lsns(&entries), recovered.torn_tail),
        (vec![1, 2], None),
        "the new entry was written after the simulated power loss"
    );
    journal.write_and_sync(std::slice::from_ref(&new_entry)).unwrap();
    let (_, recovered, entries) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    assert_eq!((entries.last(), recovered.torn_tail), (Some(&new_entry), None));
}

#[test]
fn missing_frame_is_corruption_if_a_later_frame_shows_it_was_synced() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    write(&mut journal, 1..=5);
    drop(journal);
    disk.corrupt(&file_path(1), |bytes| bytes[2 * 4096..3 * 4096].fill(0)).unwrap();
    let error = open(&options(&disk, FILE_BYTES), 0).err().unwrap();
    let text = error.to_string();
    assert!(text.contains("00000000000000000001.journal at byte 8192"), "{text}");
    assert!(text.contains("LSN 3") && text.contains("backup"), "{text}");
    let JournalError::Corrupt { offset: 8192, lsn: Lsn(3), .. } = error else { panic!("{text}") };
    let path = file_path(1).display().to_string();
    assert!(text.contains(&format!("(`truncate -s 8192 {path}`), and move every later journal file")), "{text}");
    let (_, _, entries) = open(&options(&disk, FILE_BYTES), 3).unwrap();
    assert_eq!(lsns(&entries), [4, 5], "a checkpoint covers the hole");
    disk.corrupt(&file_path(1), |bytes| bytes[..4096].fill(0)).unwrap();
    let text = open(&options(&disk, FILE_BYTES), 0).err().unwrap().to_string();
    assert!(text.contains("move this file, every later journal file"), "the whole file is discarded: {text}");
}

#[test]
fn frame_that_repeats_earlier_lsns_is_corruption() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    write(&mut journal, 1..=3);
    drop(journal);
    let header = Header {
        generation: 1,
        commit_number: 9,
        first: Lsn(2),
        last: Lsn(2),
        synced_through: Lsn(1),
        payload_bytes: 0,
    };
    let mut builder = Builder::new(header, 0);
    builder.add(&entry(2, 10));
    disk.corrupt(&file_path(1), |bytes| bytes.extend(builder.finish())).unwrap();
    let error = open(&options(&disk, FILE_BYTES), 0).err().unwrap();
    assert!(error.to_string().contains("repeats"), "{error}");
}

/// After corruption, sled may revert to an earlier checkpoint. Recovery must then fail instead of finding nothing to
/// replay.
#[test]
fn reverted_kv_store_is_detected_even_if_the_newest_file_is_torn() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, 4096), 0).unwrap();
    write(&mut journal, 1..=3);
    journal.write(&[entry(4, 10)]).unwrap();
    journal.recycle(Lsn(4)).unwrap();
    journal.write(&[entry(5, 10)]).unwrap();
    let disk = disk.power_loss(0, 0);
    assert_eq!(file_names(&disk).iter().filter(|name| name.ends_with("journal")).count(), 2);
    let (mut journal, recovered, _) = open(&options(&disk, 4096), 4).unwrap();
    assert_eq!((recovered.last, recovered.torn_tail), (Lsn(4), None));
    journal.recycle(Lsn(4)).unwrap();
    let error = open(&options(&disk, 4096), 2).err().unwrap();
    assert!(matches!(error, JournalError::StaleStore { first: Lsn(4), checkpoint: Lsn(2), .. }), "{error}");
}

#[test]
fn restored_journal_without_its_kv_store_is_not_corrupt() {
    for has_entries in [false, true] {
        let disk = new_disk();
        Journal::create(&options(&disk, FILE_BYTES)).unwrap();
        let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 7).unwrap();
        if has_entries {
            write(&mut journal, 8..=9);
        }
        drop(journal);
        let error = open(&options(&disk, FILE_BYTES), 0).err().unwrap();
        assert!(matches!(error, JournalError::StaleStore { first: Lsn(8), checkpoint: Lsn(0), .. }), "{error}");
    }
}

#[test]
fn with_relaxed_durability_unsynced_entries_are_a_torn_tail() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    for lsn in 1..=5 {
        journal.write(&[entry(lsn, 10)]).unwrap();
    }
    drop(journal);
    disk.corrupt(&file_path(1), |bytes| bytes[4096..2 * 4096].fill(0)).unwrap();
    let (_, recovered, entries) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    assert_eq!(lsns(&entries), [1]);
    assert_eq!(recovered.torn_tail.map(|tail| tail.frames), Some(3));
}

/// A checkpoint can be ahead of an unsynced journal. LSNs then continue from the checkpoint.
#[test]
fn a_journal_may_end_below_the_checkpoint() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    write(&mut journal, 1..=3);
    drop(journal);
    let (mut journal, recovered, _) = open(&options(&disk, FILE_BYTES), 10).unwrap();
    assert_eq!(recovered.last, Lsn(10));
    write(&mut journal, 11..=12);
    drop(journal);
    let (_, _, entries) = open(&options(&disk, FILE_BYTES), 10).unwrap();
    assert_eq!(lsns(&entries), [11, 12]);
    let error = open(&options(&disk, FILE_BYTES), 5).err().unwrap();
    assert!(matches!(error, JournalError::Corrupt { lsn: Lsn(6), .. }), "an older checkpoint leaves a gap: {error}");
}

#[test]
fn journal_is_poisoned_after_a_failure() {
    for fault in [Fault::Write, Fault::ShortWrite, Fault::Sync] {
        let disk = new_disk();
        let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
        write(&mut journal, 1..=1);
        disk.fail(fault, 1);
        assert!(matches!(journal.write_and_sync(&[entry(2, 10)]), Err(JournalError::Io { .. })), "{fault:?}");
        assert!(matches!(journal.write(&[entry(2, 10)]), Err(JournalError::Poisoned)));
        assert!(matches!(journal.sync(), Err(JournalError::Poisoned)));
        assert!(matches!(journal.recycle(Lsn(1)), Err(JournalError::Poisoned)));
    }
}

#[test]
fn full_disk_is_an_error_and_durable_entries_survive() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    write(&mut journal, 1..=3);
    disk.set_capacity(4 * 4096 + 17);
    let error = journal.write_and_sync(&[entry(4, 9_000)]).unwrap_err();
    assert!(error.to_string().contains("cannot write"), "{error}");
    let (_, _, entries) = open(&options(&disk.process_kill(), FILE_BYTES), 0).unwrap();
    assert_eq!(lsns(&entries), [1, 2, 3]);
}

/// Without the sync marker, a lost last frame would be indistinguishable from one that was never synced.
#[test]
fn loss_of_the_last_synced_frame_is_detected() {
    for (len, problem) in
        [(3 * 4096, "the journal ends too early"), (3 * 4096 + 100, "a frame is incomplete or fails its checksum")]
    {
        let disk = new_disk();
        let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
        write(&mut journal, 1..=4);
        drop(journal);
        disk.corrupt(&file_path(1), |bytes| bytes.truncate(len)).unwrap();
        let error = open(&options(&disk, FILE_BYTES), 0).err().unwrap().to_string();
        assert!(error.contains("at byte 12288") && error.contains(problem) && error.contains("LSN 4"), "{error}");
        let (_, _, entries) = open(&options(&disk.process_kill(), FILE_BYTES), 4).unwrap();
        assert_eq!(lsns(&entries), [0; 0], "a checkpoint covers it");
        // Follow the error message's instructions for an operator who has no backup.
        disk.remove_file(&Path::new(DIR).join(sync_marker::NAME)).unwrap();
        let (_, _, entries) = open(&options(&disk, FILE_BYTES), 0).unwrap();
        assert_eq!(lsns(&entries), [1, 2, 3]);
    }
}

#[test]
fn unreadable_sync_marker_is_an_error() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    write(&mut journal, 1..=2);
    disk.set_readable(&Path::new(DIR).join(sync_marker::NAME), false).unwrap();
    let error = open(&options(&disk, FILE_BYTES), 0).err().unwrap();
    assert!(error.to_string().replace('\\', "/").contains("/data/journal/synced"), "{error}");
}

/// After a failed fsync, the operating system may mark dirty pages as clean. The next process reads them from the page
/// cache and must write them to disk before anything depends on them.
#[test]
fn recovery_rewrites_the_pages_of_a_failed_sync() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    write(&mut journal, 1..=1);
    disk.fail(Fault::Sync, 1);
    journal.write_and_sync(&[entry(2, 10)]).unwrap_err();
    let disk = disk.process_kill();
    let (_, _, entries) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    assert_eq!(lsns(&entries), [1, 2]);
    let (_, _, entries) = open(&options(&disk.power_loss(0, 0), FILE_BYTES), 0).unwrap();
    assert_eq!(lsns(&entries), [1, 2]);
}

#[test]
fn lsns_must_be_consecutive() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    let error = journal.write(&[entry(1, 1), entry(3, 1)]).unwrap_err();
    assert!(matches!(error, JournalError::OutOfOrder { last: Lsn(1), got: Lsn(3) }), "{error}");
    assert_eq!(file_names(&disk), [""; 0], "nothing was written");
}

#[test]
fn rejected_entry_aborts_recovery_and_changes_nothing() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    write(&mut journal, 1..=2);
    drop(journal);
    let before = (disk.contents(), disk.change_count());
    let result = Journal::open(&options(&disk, FILE_BYTES), Lsn(0), &mut |entry| {
        if entry.lsn == Lsn(2) { Err(JournalError::Rejected("no such topic".into())) } else { Ok(()) }
    });
    assert_eq!(result.err().unwrap().to_string(), "no such topic");
    assert_eq!((disk.contents(), disk.change_count()), before);
}

#[test]
fn the_journal_runs_on_the_real_disk() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options {
        disk: Arc::new(crate::disk::RealDisk::new()),
        dir: dir.path().join("journal"),
        ..options(&new_disk(), FILE_BYTES)
    };
    let (mut journal, _, _) = open(&options, 0).unwrap();
    write(&mut journal, 1..=40);
    journal.recycle(Lsn(20)).unwrap();
    drop(journal);
    let (_, _, entries) = open(&options, 20).unwrap();
    assert_eq!(lsns(&entries), (21..=40).collect::<Vec<_>>());
}

/// The findings of `streamkeeper verify` for four unreadable frames: one covered by the checkpoint, two that were
/// durable, and one that was never synced.
#[test]
fn check_classifies_unreadable_frames() {
    let disk = new_disk();
    let (mut journal, _, _) = open(&options(&disk, FILE_BYTES), 0).unwrap();
    write(&mut journal, 1..=4);
    journal.write(&[entry(5, 100)]).unwrap();
    disk.corrupt(&file_path(1), |bytes| (1..5).for_each(|frame| bytes[frame * 4096 + 100] ^= 1)).unwrap();
    let mut findings = Vec::new();
    let result = Journal::check(&options(&disk, FILE_BYTES), Lsn(2), &mut |finding| findings.push(finding.to_string()));
    assert!(matches!(result, Err(JournalError::Corrupt { lsn: Lsn(3), .. })), "{result:?}");
    let path = file_path(1).display().to_string();
    for (finding, prefix) in findings.iter().zip([
        format!("harmless: {path}, byte 4096: entries 2 to 2 cannot be read; the KV store has them, but `repair` cannot rebuild it from an earlier dump"),
        format!("corruption: {path}, byte 8192: entries 3 to 3 were durable and cannot be read"),
        format!("corruption: {path}, byte 12288: entries 4 to 4 were durable and cannot be read"),
        format!("harmless: {path}, byte 16384: entries 5 to 5 are torn; they were never synced"),
    ]) {
        assert!(finding.starts_with(&prefix), "{finding}");
    }
    assert_eq!(findings.len(), 4);
}
