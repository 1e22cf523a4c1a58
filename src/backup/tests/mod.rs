//! Tests of backup directories and archives, with a broker that is simulated in memory.

mod corruption;
mod rotation;

use std::io::Cursor;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::{ClusterId, Lsn, Offset, TimestampMs};
use streamkeeper_batch::{BatchBuilder, NewRecord, set_base_offset, set_leader_epoch};
use streamkeeper_node::backup::listing::{Listing, Origin};
use streamkeeper_storage::disk::sim::SimDisk;
use streamkeeper_storage::disk::{Disk, OpenMode};

use super::manifest::FileKind;
use super::*;

const DIR: &str = "/backups";
const FIRST: &str = "Ej5FZ-ibEtOkVkJmFBdAAA-0/00000000000000000000.log";
const SECOND: &str = "Ej5FZ-ibEtOkVkJmFBdAAA-1/00000000000000000000.log";
const OPTIONS: Options = Options { keep: Some(2), is_full: false, verifies: false };

/// Collects the warnings and deletions.
#[derive(Clone, Default)]
struct Messages(Vec<String>);

impl Progress for Messages {
    fn begin(&mut self, _: &'static str, _: Option<u64>) {}
    fn advance(&mut self, _: u64) {}

    fn warn(&mut self, message: &str) {
        self.0.push(message.replace('\\', "/"));
    }

    fn deleted(&mut self, number: u64, _: Option<&Manifest>, reason: &str) {
        self.0.push(format!("deleted {number} {reason}"));
    }
}

#[derive(Clone, Default)]
struct Broker {
    run: &'static str,
    cluster_id: &'static str,
    segments: Vec<(&'static str, Vec<u8>)>,
    checksum_count: usize,
    /// Whether the KV store that arrives differs from the broker's.
    damages_state: bool,
    time_ms: i64,
    last_backup_ms: Option<i64>,
    topic_ids: Vec<String>,
    /// What the last backup reported.
    messages: Vec<String>,
}

const STATE: &[u8] = b"state";

/// A segment with one batch for each value.
fn segment(values: &[&str]) -> Vec<u8> {
    let batches = values.iter().zip(0..).flat_map(|(value, offset)| {
        let mut builder = BatchBuilder::new();
        builder.push(&NewRecord { value: Some(value.as_bytes()), ..NewRecord::default() }).unwrap();
        let mut batch = builder.build().unwrap();
        set_base_offset(&mut batch, Offset(offset)).and_then(|()| set_leader_epoch(&mut batch, 0)).unwrap();
        batch
    });
    batches.collect()
}

impl Broker {
    fn with(run: &'static str, segments: &[(&'static str, &[&str])]) -> Self {
        Self {
            run,
            segments: segments.iter().map(|(name, values)| (*name, segment(values))).collect(),
            ..Self::default()
        }
    }

    fn listing(&self) -> Listing {
        Listing {
            session: String::new(),
            origin: Origin {
                cluster_id: ClusterId::from(self.cluster_id),
                lsn: Lsn(self.segments.len() as u64),
                time_ms: TimestampMs(self.time_ms),
                run: self.run.to_owned(),
                writer: "1".to_owned(),
                oldest_reader: 2,
                retention: [].into(),
                initial_options: None,
            },
            state_bytes: STATE.len() as u64,
            state_crc32c: crc32c::crc32c(if self.damages_state { b"stale" } else { STATE }),
            topic_ids: self.topic_ids.clone(),
            last_backup_ms: self.last_backup_ms.map(TimestampMs),
            segments: self.segments.iter().map(|(name, bytes)| ((*name).to_owned(), bytes.len() as u64)).collect(),
        }
    }

    /// Returns the number of segment bytes copied.
    fn back_up(&mut self, disk: &SimDisk, options: Options) -> Result<usize, BackupError> {
        let dir = open(disk);
        let mut messages = Messages::default();
        let scrubbed = dir.scrub(TimestampMs(self.time_ms), options, &mut messages);
        let added = scrubbed.and_then(|scrub| dir.add(&self.listing(), self, options, &scrub, &mut messages));
        let result = added.and_then(|summary| dir.remove_oldest(&mut messages).map(|()| summary));
        self.messages = messages.0;
        Ok(usize::try_from(result?.copied_bytes).unwrap() - STATE.len())
    }

    fn archive(&mut self) -> Vec<u8> {
        let mut out = Vec::new();
        write_archive(&self.listing(), self, &mut out, &mut Messages::default()).unwrap();
        out
    }

    fn contents(&self) -> Vec<Vec<u8>> {
        self.segments.iter().map(|(_, bytes)| bytes.clone()).collect()
    }
}

impl Source for Broker {
    fn read(&mut self, file: usize, range: Range<u64>) -> Result<Bytes, BackupError> {
        let bytes = file.checked_sub(1).map_or(STATE, |index| &self.segments[index].1);
        Ok(bytes[usize::try_from(range.start).unwrap()..usize::try_from(range.end).unwrap()].to_vec().into())
    }

    fn checksum(&mut self, file: usize, range: Range<u64>) -> Result<u32, BackupError> {
        self.checksum_count += 1;
        Ok(crc32c::crc32c(&self.read(file, range)?))
    }
}

fn open(disk: &SimDisk) -> BackupDir {
    BackupDir::on_disk(Arc::new(disk.clone()), Path::new(DIR))
}

/// Asserts that all backups are intact, and returns the segments of each, oldest first.
fn stored(disk: &SimDisk) -> Vec<Vec<Vec<u8>>> {
    let verified = verify(StoredBackup::Directory(open(disk)), &mut Messages::default()).unwrap();
    assert_eq!(verified.problems, [""; 0]);
    let read = |file: &manifest::StoredFile| {
        let mut bytes = vec![0; usize::try_from(file.bytes).unwrap()];
        disk.open(&Path::new(DIR).join(&file.path), OpenMode::Read).unwrap().read_exact_at(&mut bytes, 0).unwrap();
        bytes
    };
    verified.intact.iter().map(|manifest| manifest.files[1..].iter().map(read).collect()).collect()
}

#[test]
fn only_new_batches_are_copied() {
    let disk = SimDisk::new();
    let mut first = Broker::with("a", &[(FIRST, &["one"])]);
    let mut second = Broker::with("a", &[(FIRST, &["one", "two"])]);
    let mut restarted = Broker::with("b", &[(FIRST, &["one", "two", "six"])]);
    for broker in [&mut first, &mut second, &mut restarted] {
        assert_eq!(broker.back_up(&disk, OPTIONS).unwrap(), segment(&["one"]).len());
    }
    assert_eq!((second.checksum_count, restarted.checksum_count), (0, 1));
    assert_eq!(stored(&disk), [second.contents(), restarted.contents()]);
    let full = restarted.back_up(&disk, Options { is_full: true, ..OPTIONS }).unwrap();
    assert_eq!(full, restarted.segments[0].1.len());
}

#[test]
fn segment_with_other_contents_gets_its_own_file() {
    for values in [&["one", "ten"][..], &["one"], &["ten", "two", "six"]] {
        let disk = SimDisk::new();
        let mut original = Broker::with("a", &[(FIRST, &["one", "two"])]);
        let mut restored = Broker::with("b", &[(FIRST, values)]);
        original.back_up(&disk, OPTIONS).unwrap();
        assert_eq!(restored.back_up(&disk, OPTIONS).unwrap(), segment(values).len());
        assert_eq!(stored(&disk), [original.contents(), restored.contents()]);
        assert_eq!(restored.back_up(&disk, OPTIONS).unwrap(), 0);
        assert_eq!(open(&disk).numbers().unwrap(), [1, 2, 3], "backup 1 has records that the broker has lost");
        open(&disk).remove("manifests/1.json").unwrap();
        restored.back_up(&disk, OPTIONS).unwrap();
        let files: Vec<_> = disk.contents().into_keys().filter(|path| path.contains(".log")).collect();
        assert!(matches!(&files[..], [only] if only.ends_with(".log.2")), "{files:?}");
    }
}

#[test]
fn interrupted_backup_is_not_listed_and_harms_no_other() {
    let brokers = [
        Broker::with("a", &[(FIRST, &["one"]), (SECOND, &["deleted later"])]),
        Broker::with("a", &[(FIRST, &["one", "two"]), (SECOND, &["deleted later"])]),
        Broker::with(
            "a",
            &[(FIRST, &["one", "two", "six"]), ("Ej5FZ-ibEtOkVkJmFBdAAA-2/00000000000000000000.log", &["new"])],
        ),
    ];
    let all = brokers.clone().map(|broker| broker.contents());
    for change in 1.. {
        let disk = SimDisk::of(streamkeeper_platform::Os::Windows);
        let [mut first, mut second, mut third] = brokers.clone();
        first.back_up(&disk, OPTIONS).unwrap();
        second.back_up(&disk, OPTIONS).unwrap();
        disk.die_at_change(change);
        let is_complete = third.back_up(&disk, OPTIONS).is_ok();
        for disk in (0..8).map(|seed| disk.power_loss(seed, seed * 14)).chain([disk.process_kill()]) {
            let found = stored(&disk);
            let is_before_rotation = found == all[..2] || found == all;
            assert!(found == all[1..] || (!is_complete && is_before_rotation), "change {change}");
            third.back_up(&disk, OPTIONS).unwrap();
            assert_eq!(stored(&disk).last(), all.last());
        }
        if is_complete {
            assert!(change > 10, "the backup made only {change} changes");
            break;
        }
    }
}

#[test]
fn batches_are_checked_in_pieces_of_any_size() {
    let bytes = segment(&["one", "", "two"]);
    for size in 1..bytes.len() {
        let mut checker = streamkeeper_log::BatchChecker::new(Some(Offset(0)));
        bytes.chunks(size).for_each(|piece| checker.push(piece));
        assert!(checker.is_intact(), "pieces of {size}");
    }
}

#[test]
fn truncated_or_corrupt_archive_is_never_intact_with_other_contents() {
    let read = |bytes: &[u8]| {
        let archive = StoredBackup::Archive { input: Box::new(Cursor::new(bytes.to_vec())), name: String::new() };
        verify(archive, &mut Messages::default())
    };
    let archive = Broker::with("a", &[(FIRST, &["one"]), (SECOND, &["two"])]).archive();
    let intact = read(&archive).unwrap().intact;
    let manifest_end = archive.iter().rposition(|byte| *byte != 0).unwrap();
    for position in (0..=manifest_end).rev().step_by(7) {
        assert!(read(&archive[..position]).is_err(), "truncated at {position}");
        let mut corrupt = archive.clone();
        corrupt[position] ^= 1;
        let verified = read(&corrupt).ok().filter(|verified| verified.problems.is_empty());
        assert!(verified.is_none_or(|verified| verified.intact == intact), "corrupt at {position}");
    }
    let mut corrupt = archive.clone();
    corrupt[archive.windows(3).position(|bytes| bytes == b"two").unwrap()] ^= 1;
    assert_eq!(read(&corrupt).unwrap().problems, [format!("logs/{SECOND} does not match the manifest")]);
}

#[test]
fn only_paths_inside_a_backup_are_accepted() {
    for path in [
        "",
        "logs",
        "../states/1.lz4",
        "states/../1.lz4",
        "states/01.lz4",
        "logs/../00000000000000000000.log",
        "/etc/passwd",
    ] {
        assert_eq!(FileKind::of(path), None, "{path}");
    }
    assert!(Broker::with("a", &[("../outside.log", &["one"])]).back_up(&SimDisk::new(), OPTIONS).is_err());
}
