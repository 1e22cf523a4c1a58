//! Partition logs under the file system rules of macOS and Windows.

use streamkeeper_platform::Os;
use streamkeeper_storage::disk::DiskFile;

use super::*;

fn dirs(disk: &SimDisk) -> Vec<String> {
    let entries = disk.list(Path::new(ROOT)).unwrap();
    entries.into_iter().filter(|entry| entry.is_dir).map(|entry| entry.name).collect()
}

/// Deletes a topic on Windows while a reader has its segment open.
fn delete_during_a_read() -> (Fixture, Arc<dyn DiskFile>) {
    let mut fixture = Fixture::open_all(SimDisk::of(Os::Windows), Lsn(0), &[]).unwrap();
    fixture.write(partition(0), 1);
    fixture.sync();
    let reader = fixture.logs.open_segment_file(fixture.logs.segment_files()[0].0).unwrap();
    fixture.writer.delete_topic(topic(1));
    (fixture, reader)
}

#[test]
fn directory_of_a_deleted_topic_is_removed_after_its_last_reader() {
    let (mut fixture, reader) = delete_during_a_read();
    fixture.sync();
    assert_eq!((dirs(&fixture.disk).len(), fixture.files(partition(0))), (2, Vec::new()));
    reader.read_exact_at(&mut [0; 8], 0).unwrap();
    drop(reader);
    fixture.sync();
    assert_eq!(dirs(&fixture.disk), Vec::<String>::new());
}

#[test]
fn deletion_that_met_a_reader_can_be_repeated_without_a_checkpoint() {
    let (mut fixture, reader) = delete_during_a_read();
    fixture.sync();
    fixture.logs.retry_busy_deletes();
    assert!(fixture.logs.has_busy_deletes());
    drop(reader);
    fixture.logs.retry_busy_deletes();
    assert!(!fixture.logs.has_busy_deletes());
    assert_eq!(dirs(&fixture.disk), Vec::<String>::new());
}

#[test]
fn files_of_a_topic_that_is_deleted_during_a_read_are_kept_for_a_backup() {
    let (mut fixture, reader) = delete_during_a_read();
    let hold = fixture.logs.hold_deletions();
    fixture.sync();
    assert_eq!(fixture.files(partition(0)).len(), 1);
    drop((reader, hold));
    fixture.logs.run_deferred_deletes().unwrap();
    assert_eq!(dirs(&fixture.disk), Vec::<String>::new());
}

#[test]
fn marked_directory_is_removed_and_not_quarantined_after_a_power_loss_at_any_point() {
    for (change, seed) in (1..=8).flat_map(|change| (0..8).map(move |seed| (change, seed))) {
        let (mut fixture, reader) = delete_during_a_read();
        // This checkpoint drops the topic from the KV store.
        fixture.sync();
        drop(reader);
        fixture.disk.die_at_change(change);
        let _ = fixture.writer.sync(Lsn(3));
        let disk = fixture.disk.power_loss(seed, 50);
        let options = LogOptions::new(Arc::new(disk.clone()), PathBuf::from(ROOT));
        let (mut writer, _) = LogWriter::open(&options, Lsn(2), [].into_iter(), &|_| DirStatus::Unknown).unwrap();
        writer.sync(Lsn(3)).unwrap();
        assert_eq!(dirs(&disk), Vec::<String>::new(), "change {change}, seed {seed}");
    }
}

#[test]
fn topic_ids_that_differ_only_in_case_are_rejected_where_case_is_ignored() {
    let [upper, lower] =
        ["Ej5FZ-ibEtOkVkJmFBdAAA-0", "ej5FZ-ibEtOkVkJmFBdAAA-0"].map(|name| names::parse_dir_name(name).unwrap());
    for os in [Os::Linux, Os::Mac, Os::Windows] {
        let mut fixture = Fixture::open_all(SimDisk::of(os), Lsn(0), &[]).unwrap();
        fixture.write(upper, 1);
        fixture.sync();
        let error = fixture.reopen(&[recovered(upper, 1, 0), RecoveredOffsets::empty(lower)]).err();
        let is_rejected = error.as_ref().map(|error| error.to_string().contains("differs only in case"));
        assert_eq!(is_rejected, (os != Os::Linux).then_some(true), "{os:?}: {error:?}");
    }
}
