//! Which backups a directory accepts, keeps and deletes.

use streamkeeper_base::types::{Rng, seeds};

use super::*;

const OTHER_TOPIC: &str = "AAAAAAAAAAAAAAAAAAAABw-0/00000000000000000000.log";
const OTHER_PARTITION: &str = "AAAAAAAAAAAAAAAAAAAABw-1/00000000000000000000.log";
const REMEMBERED: Options = Options { keep: None, ..OPTIONS };

fn keep(count: usize) -> Options {
    Options { keep: Some(count), ..OPTIONS }
}

fn numbers(disk: &SimDisk) -> Vec<u64> {
    open(disk).numbers().unwrap()
}

/// Takes full backups of about 10 kB each.
fn back_up_fully(disk: &SimDisk, count: usize, keep: usize) -> (Broker, Result<(), BackupError>) {
    let mut broker = Broker::with("a", &[(FIRST, &[&"x".repeat(10_000)])]);
    let options = Options { keep: Some(keep), is_full: true, verifies: false };
    let result = (0..count).try_for_each(|_| broker.back_up(disk, options).map(drop));
    (broker, result)
}

#[test]
fn directory_remembers_how_many_backups_it_keeps_and_reports_each_deletion() {
    let disk = SimDisk::new();
    let mut broker = Broker::with("a", &[(FIRST, &["one"])]);
    broker.back_up(&disk, keep(9)).unwrap();
    for _ in 0..9 {
        broker.back_up(&disk, REMEMBERED).unwrap();
    }
    assert_eq!((numbers(&disk).len(), &*broker.messages), (9, &["deleted 1 to keep 9".to_owned()][..]));
    broker.back_up(&disk, keep(8)).unwrap();
    assert_eq!(broker.messages, ["deleted 2 to keep 8", "deleted 3 to keep 8"]);
}

#[test]
fn long_history_of_an_older_version_is_kept_until_the_number_is_known() {
    let disk = SimDisk::new();
    let mut broker = Broker::with("a", &[(FIRST, &["one"])]);
    for number in 1..=8 {
        broker.back_up(&disk, keep(30)).unwrap();
        let mut manifest = open(&disk).manifest(number).unwrap();
        manifest.keep = None;
        open(&disk).commit(&manifest).unwrap();
    }
    for count in [9, 10] {
        broker.back_up(&disk, REMEMBERED).unwrap();
        assert_eq!(numbers(&disk).len(), count);
        assert!(matches!(&broker.messages[..], [only] if only.ends_with("pass --keep once")), "{:?}", broker.messages);
    }
}

#[test]
fn full_disk_gives_up_only_backups_that_are_due_for_deletion() {
    // The disk has room for four backups besides its reserve.
    for (keep, is_complete, kept) in [(5, false, &[1, 2, 3, 4][..]), (4, true, &[2, 3, 4, 5]), (2, true, &[4, 5])] {
        let disk = SimDisk::new();
        disk.set_capacity(54_000);
        back_up_fully(&disk, 4, 9).1.unwrap();
        let (broker, result) = back_up_fully(&disk, 1, keep);
        assert_eq!((result.is_ok(), &*numbers(&disk)), (is_complete, kept), "--keep {keep}: {result:?}");
        let deleted: Vec<_> =
            (1..kept[0]).map(|number| format!("deleted {number} to make room for the new backup")).collect();
        assert_eq!(broker.messages, deleted);
    }
}

#[test]
fn backup_that_cannot_fit_deletes_none_of_those_that_are_kept() {
    for (count, keep_count) in [(1, 1), (3, 3), (3, 1)] {
        let disk = SimDisk::new();
        disk.set_capacity(54_000);
        back_up_fully(&disk, count, count).1.unwrap();
        let before = disk.contents();
        let mut grown = Broker::with("b", &[(FIRST, &[&"y".repeat(40_000)])]);
        let error = grown.back_up(&disk, keep(keep_count)).unwrap_err();
        assert!(error.to_string().starts_with("the backup needs 1 MiB more free space"), "{error}");
        assert!(error.to_string().ends_with("or use another disk"), "no deletion would help: {error}");
        assert_eq!(disk.contents(), before);
    }
}

#[test]
fn backups_without_any_manifest_are_not_deleted_for_another_broker() {
    let disk = SimDisk::new();
    Broker::with("a", &[(FIRST, &["one"])]).back_up(&disk, OPTIONS).unwrap();
    open(&disk).remove("manifests/1.json").unwrap();
    let before = disk.contents();
    for mut broker in [Broker { cluster_id: "other", ..Broker::default() }, Broker::default()] {
        let error = broker.back_up(&disk, OPTIONS).unwrap_err();
        assert!(error.to_string().contains("do not match the broker's data"), "{error}");
        assert_eq!(disk.contents(), before);
    }
}

#[test]
fn corrupt_kv_store_does_not_replace_a_backup() {
    let disk = SimDisk::new();
    let mut broker = Broker::with("a", &[(FIRST, &["one"])]);
    broker.back_up(&disk, OPTIONS).unwrap();
    let before = disk.contents();
    broker.damages_state = true;
    let error = broker.back_up(&disk, Options { keep: Some(1), ..OPTIONS }).unwrap_err();
    assert!(error.to_string().contains("KV store is corrupt"), "{error}");
    assert_eq!(disk.contents(), before);
}

#[test]
fn backup_of_another_broker_is_rejected() {
    let disk = SimDisk::new();
    Broker { time_ms: 10, ..Broker::with("a", &[(FIRST, &["one"])]) }.back_up(&disk, OPTIONS).unwrap();
    let before = disk.contents();
    let busy = Broker::with("b", &[(OTHER_TOPIC, &["one"]), (OTHER_TOPIC, &["two"])]);
    for (mut broker, reason) in [
        (Broker { cluster_id: "other", ..Broker::default() }, "the broker's is other"),
        (Broker::default(), "a shorter history and none of their topic ids"),
        (Broker { last_backup_ms: Some(10), ..Broker::default() }, "at LSN 0, behind its last backup at LSN 1"),
        (Broker { last_backup_ms: Some(0), ..busy.clone() }, "none of them is its last backup"),
        (Broker { last_backup_ms: Some(20), ..busy.clone() }, "none of them is its last backup"),
    ] {
        let error = broker.back_up(&disk, OPTIONS).unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
        assert_eq!(disk.contents(), before);
    }
    // A broker that has not restarted has deleted the topics itself.
    Broker { run: "a", last_backup_ms: Some(20), ..busy }.back_up(&disk, OPTIONS).unwrap();
}

#[test]
fn broker_that_was_restored_from_an_older_backup_is_accepted() {
    for older in [Broker::with("a", &[(FIRST, &["one"])]), Broker::default()] {
        let disk = SimDisk::new();
        Broker { time_ms: 10, ..older.clone() }.back_up(&disk, OPTIONS).unwrap();
        let mut newer = Broker::with("a", &[(OTHER_TOPIC, &["one"]), (OTHER_PARTITION, &["two"])]);
        newer.time_ms = 20;
        newer.last_backup_ms = Some(10);
        newer.back_up(&disk, OPTIONS).unwrap();
        Broker { run: "b", time_ms: 30, last_backup_ms: Some(10), ..older }.back_up(&disk, OPTIONS).unwrap();
    }
}

#[test]
fn empty_destination_is_reported_if_the_broker_has_been_backed_up() {
    for (last_backup_ms, warning_count) in [(None, 0), (Some(0), 0), (Some(5), 1)] {
        let mut broker = Broker { last_backup_ms, ..Broker::default() };
        broker.back_up(&SimDisk::new(), OPTIONS).unwrap();
        let warnings = broker.messages.iter().filter(|message| message.ends_with("its disk is mounted"));
        assert_eq!(warnings.count(), warning_count);
    }
}

#[test]
fn backup_without_its_manifest_is_reported_before_and_when_it_is_deleted() {
    let disk = SimDisk::new();
    let (mut broker, result) = back_up_fully(&disk, 2, 9);
    result.and_then(|()| open(&disk).remove("manifests/2.json")).unwrap();
    let mut messages = Messages::default();
    assert_eq!(open(&disk).select(None, &mut messages).unwrap().number, 1);
    assert!(matches!(&messages.0[..], [only] if only.starts_with("backup 2 has no manifest")), "{:?}", messages.0);
    broker.back_up(&disk, REMEMBERED).unwrap();
    assert_eq!(broker.messages, ["deleted 2 because it has no manifest"]);
}

#[test]
fn full_disk_does_not_cost_the_last_intact_backup() {
    let disk = SimDisk::new();
    disk.set_capacity(32_000);
    back_up_fully(&disk, 2, 2).1.unwrap();
    disk.flip_bit(&Path::new(DIR).join(format!("logs/{FIRST}.2")), 100, 0).unwrap();
    assert!(Broker::with("b", &[(FIRST, &[&"y".repeat(10_000)])]).back_up(&disk, keep(2)).is_err());
    assert_eq!(numbers(&disk), [1, 2]);
}

#[test]
fn full_disk_gives_up_old_backups_if_none_is_intact() {
    let disk = SimDisk::new();
    let value = "x".repeat(10_000);
    for name in [FIRST, OTHER_TOPIC, OTHER_PARTITION] {
        Broker::with("a", &[(name, &[&value]), (SECOND, &["shared"])]).back_up(&disk, keep(3)).unwrap();
    }
    disk.flip_bit(&Path::new(DIR).join(format!("logs/{SECOND}")), 30, 0).unwrap();
    disk.set_free_bytes(10_000);
    Broker::with("a", &[(FIRST, &[&value])]).back_up(&disk, keep(3)).unwrap();
    assert_eq!(numbers(&disk), [2, 3, 4]);
}

#[test]
fn early_deletion_counts_only_existing_files_and_reports_their_corruption() {
    for is_missing in [true, false] {
        let disk = SimDisk::new();
        back_up_fully(&disk, 3, 3).1.unwrap();
        let oldest = format!("logs/{FIRST}");
        if is_missing {
            open(&disk).remove(&oldest).unwrap();
        } else {
            disk.flip_bit(&Path::new(DIR).join(&oldest), 100, 0).unwrap();
        }
        disk.set_free_bytes(10_000);
        let (broker, _) = back_up_fully(&disk, 1, 3);
        assert_eq!(numbers(&disk), if is_missing { [1, 2, 3] } else { [2, 3, 4] });
        assert!(broker.messages.iter().any(|text| text.contains(&oldest)), "{:?}", broker.messages);
    }
}

#[test]
fn every_clean_backup_stays_while_none_is_intact_and_the_broker_is_corrupt() {
    let disk = SimDisk::new();
    let mut broker = Broker::with("a", &[(FIRST, &["one"])]);
    for _ in 0..2 {
        broker.back_up(&disk, OPTIONS).unwrap();
    }
    disk.flip_bit(&Path::new(DIR).join(format!("logs/{FIRST}")), 30, 0).unwrap();
    broker.run = "b";
    broker.segments[0].1[64] ^= 1;
    broker.back_up(&disk, keep(1)).unwrap();
    assert_eq!(numbers(&disk), [1, 2, 3]);
}

#[test]
fn broker_whose_records_have_expired_is_accepted() {
    let disk = SimDisk::new();
    Broker::with("a", &[(FIRST, &["one"])]).back_up(&disk, OPTIONS).unwrap();
    let topic_ids = vec![streamkeeper_log::SegmentFile::parse(FIRST).unwrap().partition().topic_id.to_string()];
    Broker { run: "b", last_backup_ms: Some(20), topic_ids, ..Broker::default() }.back_up(&disk, OPTIONS).unwrap();
}

#[test]
fn emptied_broker_is_rejected_even_if_the_backups_have_no_records() {
    let topic_ids = vec!["Ej5FZ-ibEtOkVkJmFBdAAA".to_owned()];
    for (topic_ids, last_backup_ms) in [(topic_ids, 20), (Vec::new(), 0)] {
        let disk = SimDisk::new();
        Broker { run: "a", time_ms: 10, topic_ids, ..Broker::default() }.back_up(&disk, OPTIONS).unwrap();
        let busy = Broker::with("b", &[(OTHER_TOPIC, &["one"])]);
        let error = Broker { last_backup_ms: Some(last_backup_ms), ..busy }.back_up(&disk, OPTIONS).unwrap_err();
        assert!(error.to_string().contains("none of their topic ids"), "{error}");
    }
}

fn has_intact_backup(disk: &SimDisk) -> bool {
    !verify(StoredBackup::Directory(open(disk)), &mut Messages::default()).unwrap().intact.is_empty()
}

/// Whether a backup has copied no corrupt batch from the broker.
fn has_clean_backup(disk: &SimDisk) -> bool {
    numbers(disk).into_iter().any(|number| open(disk).manifest(number).unwrap().corrupt.is_empty())
}

/// Segments grow and are corrupted at random, on the broker and in the directory, whose disk is sometimes too small.
#[test]
fn no_backup_deletes_the_last_intact_one_or_deletes_in_vain() {
    let value = "x".repeat(1_000);
    for seed in 0..seeds::sample_size(100) {
        let mut rng = Rng::from_seed(seed);
        let disk = SimDisk::new();
        let mut broker = Broker::with("a", &[(FIRST, &[&value]), (SECOND, &[&value])]);
        broker.back_up(&disk, OPTIONS).unwrap();
        disk.set_capacity(10_000 + rng.below(30_000));
        for length in 2..10 {
            let (_, bytes) = &mut broker.segments[usize::from(rng.below(2) == 0)];
            bytes.extend(&segment(&vec![&*value; length])[bytes.len()..]);
            let position = usize::try_from(rng.below(bytes.len() as u64)).unwrap();
            bytes[position] ^= u8::from(rng.below(4) == 0);
            for (path, bytes) in disk.contents().into_iter().filter(|(path, _)| path.contains(".log")) {
                if rng.below(6) == 0 {
                    disk.flip_bit(Path::new(&path), rng.below(bytes.len() as u64), 0).unwrap();
                }
            }

            let (before, had_intact) = (numbers(&disk), has_intact_backup(&disk));
            let options = Options { is_full: rng.below(4) == 0, ..keep(usize::try_from(1 + rng.below(3)).unwrap()) };
            let result = broker.back_up(&disk, options);
            assert!(has_intact_backup(&disk) || !had_intact, "seed {seed}: {:?}", broker.messages);
            assert!(has_clean_backup(&disk), "seed {seed}: {:?}", broker.messages);
            assert!(result.is_ok() || numbers(&disk) == before, "seed {seed}: {result:?}, {:?}", broker.messages);
        }
    }
}

#[test]
fn corruption_that_the_scrub_has_not_found_does_not_cost_the_last_intact_backup() {
    let disk = SimDisk::new();
    Broker::with("a", &[(FIRST, &["one"])]).back_up(&disk, OPTIONS).unwrap();
    Broker::with("a", &[(FIRST, &["one", "two"])]).back_up(&disk, OPTIONS).unwrap();
    disk.flip_bit(&Path::new(DIR).join(format!("logs/{FIRST}")), 100, 0).unwrap();
    let mut broker = Broker::with("a", &[(FIRST, &["one", "two"]), (SECOND, &["six"])]);
    broker.segments[1].1[64] ^= 1;

    let mut messages = Messages::default();
    open(&disk).add(&broker.listing(), &mut broker, OPTIONS, &Scrub::default(), &mut messages).unwrap();
    open(&disk).remove_oldest(&mut messages).unwrap();
    assert_eq!(numbers(&disk), [1, 2, 3]);
    assert!(messages.0.iter().any(|text| text.ends_with("is corrupt; affected backups: 2, 3")), "{:?}", messages.0);
}

/// The directory is so large that the scrub reads only the files that are due.
#[test]
fn backups_are_verified_before_one_is_deleted_for_space() {
    let disk = SimDisk::new();
    let mut broker = Broker::with("a", &[(FIRST, &[&"x".repeat(17 << 20)])]);
    let options = Options { is_full: true, ..keep(2) };
    broker.back_up(&disk, options).unwrap();
    broker.back_up(&disk, options).unwrap();
    disk.set_free_bytes(10 << 20);
    disk.flip_bit(&Path::new(DIR).join(format!("logs/{FIRST}.2")), 100, 0).unwrap();
    broker.segments[0].1[64] ^= 1;
    assert!(broker.back_up(&disk, options).is_err(), "{:?}", broker.messages);
    assert_eq!(numbers(&disk), [1, 2]);
}

/// The disk has no room for a further full backup, so the oldest must be deleted first.
#[test]
fn damaged_file_on_a_tight_disk_costs_no_intact_backup_and_is_named_if_it_stops_the_schedule() {
    for seed in 0..seeds::sample_size(200) {
        let mut rng = Rng::from_seed(seed);
        let disk = SimDisk::new();
        let count = usize::try_from(2 + rng.below(3)).unwrap();
        back_up_fully(&disk, count, count).1.unwrap();
        disk.set_free_bytes(10_000);
        let files: Vec<_> = disk.contents().into_iter().filter(|(path, _)| !path.ends_with("BACKUP")).collect();
        let (path, bytes) = &files[usize::try_from(rng.below(files.len() as u64)).unwrap()];
        if rng.below(2) == 0 || bytes.is_empty() {
            disk.remove_file(Path::new(path)).unwrap();
        } else {
            disk.flip_bit(Path::new(path), rng.below(bytes.len() as u64), 0).unwrap();
        }
        let (broker, result) = back_up_fully(&disk, count, count);
        let is_named = broker.messages.iter().any(|message| message.contains(path.as_str()));
        assert!(result.is_ok() || is_named, "seed {seed}, {path}: {result:?}, {:?}", broker.messages);
        assert!(has_intact_backup(&disk), "seed {seed}, {path}");
    }
}

#[test]
fn backup_with_an_unreadable_manifest_stays_until_a_newer_one_is_intact() {
    let disk = SimDisk::new();
    Broker::with("a", &[(FIRST, &["one"])]).back_up(&disk, OPTIONS).unwrap();
    let mut broker = Broker::with("b", &[(FIRST, &["one"])]);
    broker.segments[0].1[64] ^= 1;
    broker.back_up(&disk, OPTIONS).unwrap();
    disk.flip_bit(&Path::new(DIR).join("manifests/1.json"), 2, 0).unwrap();
    broker.back_up(&disk, keep(1)).unwrap();
    assert_eq!(numbers(&disk), [1, 3]);
}

#[test]
fn bytes_that_a_discarded_backup_has_appended_are_freed_first() {
    let disk = SimDisk::new();
    disk.set_capacity(54_000);
    Broker::with("a", &[(FIRST, &["one"])]).back_up(&disk, OPTIONS).unwrap();
    let mut grown = Broker::with("a", &[(FIRST, &["one", &"x".repeat(30_000)])]);
    grown.back_up(&disk, OPTIONS).unwrap();
    open(&disk).remove("manifests/2.json").unwrap();
    grown.back_up(&disk, OPTIONS).unwrap();
    assert_eq!(stored(&disk).last(), Some(&grown.contents()));
}

#[test]
fn last_backup_before_a_rollback_outlives_rotation_until_it_is_discarded() {
    let newer = Broker { time_ms: 20, ..Broker::with("a", &[(FIRST, &["one", "two"]), (SECOND, &["six"])]) };
    let restarted = Broker { run: "b", time_ms: 30, last_backup_ms: Some(25), ..newer.clone() };
    let with_first = |values: &[&str]| vec![(FIRST, segment(values)), newer.segments[1].clone()];
    for (sign, mut broker, is_kept) in [
        ("none", restarted.clone(), false),
        ("a lower LSN", Broker { segments: newer.segments[..1].to_vec(), ..restarted.clone() }, true),
        ("an older last backup", Broker { last_backup_ms: Some(10), ..restarted.clone() }, true),
        ("a shorter segment", Broker { segments: with_first(&["one"]), ..restarted.clone() }, true),
        ("other records", Broker { segments: with_first(&["one", "ten"]), ..restarted.clone() }, true),
    ] {
        let disk = SimDisk::new();
        newer.clone().back_up(&disk, keep(1)).unwrap();
        for _ in 0..3 {
            broker.back_up(&disk, keep(1)).unwrap();
        }
        assert_eq!(numbers(&disk), if is_kept { &[1, 4][..] } else { &[4] }, "{sign}");
        if is_kept {
            assert_eq!(stored(&disk)[0], newer.contents(), "{sign}");
            assert!(broker.messages.last().unwrap().ends_with("delete /backups/manifests/1.json"), "{sign}");
            open(&disk).remove("manifests/1.json").unwrap();
            broker.back_up(&disk, keep(1)).unwrap();
            assert_eq!(numbers(&disk), [5], "{sign}");
        }
    }
}

#[test]
fn second_copies_of_older_versions_are_deleted_with_their_backup() {
    let disk = SimDisk::new();
    let mut broker = Broker::with("a", &[(FIRST, &["one"])]);
    broker.back_up(&disk, OPTIONS).unwrap();
    for name in ["copies/1.json", "copies/1.lz4"] {
        open(&disk).write(name).unwrap();
    }
    for count in [2, 0] {
        broker.back_up(&disk, OPTIONS).unwrap();
        assert_eq!(open(&disk).list("copies").unwrap().len(), count);
    }
}
