//! Tests of recovery when referenced batches are missing.

use super::*;

/// A journal with 40 references, each in its own synced frame. They fill three files.
fn journal_with_references(disk: &SimDisk, is_synced: bool) -> Journal {
    let (mut journal, ..) = open(&options(disk, FILE_BYTES), 0).unwrap();
    (1..=40).for_each(|lsn| journal.write_and_sync(&[reference_entry(lsn, is_synced)]).unwrap());
    journal
}

/// Recovers as if the batches from LSN 10 on were lost.
fn recover_without_batches(disk: &SimDisk) -> (Journal, Lsn) {
    let options = Options { batches: Arc::new(IntactBelow(10)), ..options(disk, FILE_BYTES) };
    let (journal, recovered, _) = open(&options, 0).unwrap();
    (journal, recovered.last)
}

#[test]
fn missing_batch_of_an_unsynced_reference_starts_a_torn_tail_that_spans_files() {
    let disk = new_disk();
    drop(journal_with_references(&disk, false));
    let (mut journal, last) = recover_without_batches(&disk);
    assert_eq!(last, Lsn(9));
    write(&mut journal, 10..=11);
    assert_eq!(open(&options(&disk.process_kill(), FILE_BYTES), 0).unwrap().1.last, Lsn(11));
    // The emptied second file does not block recycling.
    journal.recycle(Lsn(11)).unwrap();
    assert_eq!(file_names(&disk).iter().filter(|name| name.ends_with(".journal")).count(), 1);
}

#[test]
fn synced_reference_is_never_discarded() {
    let disk = new_disk();
    drop(journal_with_references(&disk, true));
    assert_eq!(recover_without_batches(&disk.power_loss(1, 0)).1, Lsn(40));
}

#[test]
fn confirmed_references_are_not_checked() {
    let disk = new_disk();
    journal_with_references(&disk, false).confirm_references(Lsn(20)).unwrap();
    assert_eq!(recover_without_batches(&disk).1, Lsn(20));
}

#[test]
fn sealed_or_recovered_references_are_not_checked_after_a_power_loss() {
    let sealed = new_disk();
    let recovered = new_disk();
    journal_with_references(&sealed, false).seal().unwrap();
    drop(journal_with_references(&recovered, false));
    open(&options(&recovered, FILE_BYTES), 0).unwrap();
    for disk in [sealed, recovered] {
        assert_eq!(recover_without_batches(&disk.power_loss(1, 0)).1, Lsn(40));
    }
}
