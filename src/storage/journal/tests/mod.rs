//! Journal tests on a simulated disk, and their shared helpers.

mod corruption;
mod files;
mod format;
mod properties;
mod references;
mod scenarios;

use std::path::{Path, PathBuf};

use streamkeeper_base::types::{Offset, Rng, TopicId};

use super::*;
use crate::disk::sim::SimDisk;

const DIR: &str = "/data/journal";
const FILE_BYTES: u64 = 64 * 1024;

fn options(disk: &SimDisk, file_bytes: u64) -> Options {
    Options {
        disk: Arc::new(disk.clone()),
        dir: PathBuf::from(DIR),
        file_bytes,
        batches: Arc::new(IntactBelow(u32::MAX)),
    }
}

/// Segments that hold exactly the batches before this position.
struct IntactBelow(u32);

impl ReferencedBatches for IntactBelow {
    fn is_intact(&self, reference: &Reference) -> Result<bool, ReferenceError> {
        Ok(reference.position < self.0)
    }

    fn make_durable(&self) -> Result<(), ReferenceError> {
        Ok(())
    }
}

/// An entry with a reference whose position is the entry's LSN.
fn reference_entry(lsn: u32, is_synced: bool) -> Entry {
    let partition = TopicPartition { topic_id: TopicId::from_bytes([0xaa; 16]), partition: 2 };
    let reference = Reference { partition, segment: Offset(3), position: lsn, header: [0xbb; 61], is_synced };
    Entry { lsn: Lsn(lsn.into()), items: vec![Item::Reference(Box::new(reference))] }
}

fn new_disk() -> SimDisk {
    with_data_dir(SimDisk::new())
}

fn with_data_dir(disk: SimDisk) -> SimDisk {
    disk.create_dir_all(Path::new("/data")).unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    disk
}

/// Opens the journal and also returns the replayed entries.
fn open(options: &Options, checkpoint: u64) -> Result<(Journal, Recovered, Vec<Entry>), JournalError> {
    let mut entries = Vec::new();
    let (journal, recovered) = Journal::open(options, Lsn(checkpoint), &mut |entry| {
        entries.push(entry);
        Ok(())
    })?;
    assert_eq!(recovered.entries, entries.len() as u64);
    assert_eq!(recovered.first, entries.first().map(|entry| entry.lsn));
    assert_eq!(recovered.last, entries.last().map_or(Lsn(checkpoint), |entry| entry.lsn));
    assert_eq!(journal.last_lsn(), recovered.last);
    Ok((journal, recovered, entries))
}

/// An entry with one put whose value has `value_bytes` bytes.
fn entry(lsn: u64, value_bytes: usize) -> Entry {
    let value = Bytes::from(vec![lsn.to_le_bytes()[0]; value_bytes]);
    Entry { lsn: Lsn(lsn), items: vec![Item::Put { key: Bytes::from(format!("key-{lsn}")), value }] }
}

fn write(journal: &mut Journal, lsns: std::ops::RangeInclusive<u64>) {
    for lsn in lsns {
        journal.write_and_sync(&[entry(lsn, 100)]).unwrap();
    }
}

/// The names of the journal files and spare files.
fn file_names(disk: &SimDisk) -> Vec<String> {
    let names = disk.list(Path::new(DIR)).unwrap().into_iter().map(|entry| entry.name);
    names.filter(|name| name != sync_marker::NAME).collect()
}

fn file_path(sequence: u64) -> PathBuf {
    Path::new(DIR).join(format!("{sequence:020}.journal"))
}

fn lsns(entries: &[Entry]) -> Vec<u64> {
    entries.iter().map(|entry| entry.lsn.0).collect()
}

/// Repeats one random `u64`, which is cheap and still differs between calls.
fn random_bytes(rng: &mut Rng, len: u64) -> Bytes {
    let len = usize::try_from(len).unwrap();
    let mut bytes = rng.next_u64().to_le_bytes().repeat(len.div_ceil(8));
    bytes.truncate(len);
    bytes.into()
}

/// An entry with up to three items of random kinds and sizes.
fn random_entry(rng: &mut Rng, lsn: Lsn) -> Entry {
    let item_count = rng.below(4);
    let items = (0..item_count).map(|_| {
        let bytes = match rng.below(20) {
            0 => 8_000 + rng.below(30_000),
            1..=3 => 3_900 + rng.below(300),
            _ => rng.below(60),
        };
        match rng.below(8) {
            0 => Item::Delete { key: random_bytes(rng, bytes) },
            1 => Item::DeletePrefix { prefix: random_bytes(rng, 20) },
            2..=3 => Item::Append {
                partition: TopicPartition { topic_id: TopicId::from_bytes(rng.uuid_bytes()), partition: 3 },
                base_offset: i64::from_le_bytes(rng.next_u64().to_le_bytes()),
                batch: random_bytes(rng, bytes),
            },
            4 => multi_put(&random_bytes(rng, 20), &[&random_bytes(rng, bytes), b"second"]),
            _ => Item::Put { key: random_bytes(rng, 20), value: random_bytes(rng, bytes) },
        }
    });
    Entry { lsn, items: items.collect() }
}

fn multi_put(prefix: &[u8], payloads: &[&[u8]]) -> Item {
    let mut put = MultiPut::with_capacity(prefix, 1, 2, 0, 0);
    for (number, payload) in (0..).zip(payloads) {
        put.push([0x80, 0, 0, number], payload);
    }
    Item::MultiPut(Box::new(put))
}

/// Prints the seed if the test panics.
struct SeedGuard(u64);

impl Drop for SeedGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("failed with SEED={}: run this test alone with that environment variable", self.0);
        }
    }
}

/// Returns the seeds to test, `0..count`. The `HISTORIES` environment variable multiplies `count`, and `SEED` selects a
/// single seed.
fn seeds(count: u64) -> Vec<u64> {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    match number("SEED") {
        Some(seed) => vec![seed],
        None => (0..count * number("HISTORIES").unwrap_or(1)).collect(),
    }
}
