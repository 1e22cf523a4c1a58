//! Maps each key to its latest record, in a bounded amount of memory (Kafka's `SkimpyOffsetMap`).
//!
//! Keys are identified by a 128-bit keyed hash. A collision would lose a record, so every compaction uses new random
//! seeds, which prevents clients from constructing one.

use std::collections::TryReserveError;
use std::hash::{BuildHasher, DefaultHasher, Hasher, RandomState};

use super::marks::BitSet;

/// Keys are hashed in blocks of this size, because a `Hasher` may give different results when the same bytes are split
/// into chunks differently.
const KEY_BLOCK_BYTES: usize = 4096;
const SLOTS_MIN: usize = 4;

/// Hashes keys that arrive in chunks.
pub(super) struct KeyHasher {
    initial: [DefaultHasher; 2],
    current: [DefaultHasher; 2],
    block: Vec<u8>,
}

impl KeyHasher {
    pub(super) fn new(seeds: &[RandomState; 2]) -> Self {
        let initial = seeds.each_ref().map(BuildHasher::build_hasher);
        Self { current: initial.clone(), initial, block: Vec::new() }
    }

    pub(super) fn write(&mut self, mut chunk: &[u8]) {
        while let Some((head, rest)) = chunk.split_at_checked(KEY_BLOCK_BYTES - self.block.len()) {
            self.block.extend_from_slice(head);
            self.flush();
            chunk = rest;
        }
        self.block.extend_from_slice(chunk);
    }

    /// Returns the hash of the bytes written since the last call.
    pub(super) fn finish(&mut self) -> [u64; 2] {
        self.flush();
        let [first, second] = std::mem::replace(&mut self.current, self.initial.clone());
        [first.finish(), second.finish()]
    }

    fn flush(&mut self) {
        let [first, second] = &mut self.current;
        first.write(&self.block);
        second.write(&self.block);
        self.block.clear();
    }
}

/// A keyed record, as it is inserted into the map or the spill file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) hash: [u64; 2],
    /// The record's number in log order, or [`Entry::LATER`].
    pub(super) record: u64,
    /// Whether the record is a tombstone whose delete horizon has passed.
    pub(super) is_expired: bool,
}

impl Entry {
    /// The record number of every record that comes after the segments being marked. Such a record can supersede others
    /// but is never marked itself.
    pub(super) const LATER: u64 = (1 << 39) - 1;
}

/// A slice of the hash space: all hashes whose first `bits` bits equal `prefix`.
#[derive(Clone, Copy, Debug)]
pub(super) struct HashSlice {
    prefix: u64,
    pub(super) bits: u32,
}

impl HashSlice {
    pub(super) fn contains(self, hash: u64) -> bool {
        hash.checked_shr(u64::BITS - self.bits).unwrap_or(0) == self.prefix
    }

    /// Calls `process` with slices that together cover all hashes. When `process` returns `false`, the slice is halved
    /// and retried, and later slices keep the smaller size.
    pub(super) fn for_all<E>(mut process: impl FnMut(Self) -> Result<bool, E>) -> Result<(), E> {
        let mut slice = Self { prefix: 0, bits: 0 };
        // The last slice is done when the prefix no longer fits in `bits` bits.
        while slice.prefix.checked_shr(slice.bits) == Some(0) {
            let is_processed = process(slice)?;
            slice = if is_processed {
                Self { prefix: slice.prefix + 1, ..slice }
            } else {
                Self { prefix: slice.prefix * 2, bits: slice.bits + 1 }
            };
        }
        Ok(())
    }
}

#[derive(Clone, Copy)]
struct Slot {
    hash: [u64; 2],
    record: u64,
}

const FREE: Slot = Slot { hash: [0; 2], record: u64::MAX };

/// A hash table with linear probing. A quarter of its slots stay free to keep probe sequences short.
pub(super) struct OffsetMap {
    slots: Vec<Slot>,
    /// The number of new keys that can still be inserted.
    remaining: usize,
}

impl OffsetMap {
    /// The number of keys that fit in a map of `bytes` bytes.
    pub(super) fn capacity_of(bytes: usize) -> u64 {
        (bytes / size_of::<Slot>()).max(SLOTS_MIN) as u64 * 3 / 4
    }

    /// An empty map for up to `keys` keys, or as many as fit in `bytes_max`.
    pub(super) fn new(keys: u64, bytes_max: usize) -> Result<Self, TryReserveError> {
        let needed = usize::try_from(keys.saturating_add(keys / 3).saturating_add(2)).unwrap_or(usize::MAX);
        let count = needed.min(bytes_max / size_of::<Slot>()).max(SLOTS_MIN);
        let mut slots = Vec::new();
        slots.try_reserve_exact(count)?;
        slots.resize(count, FREE);
        Ok(Self { slots, remaining: count - count / 4 })
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(self.slots.as_slice())
    }

    /// Inserts the next record of a key and marks the key's previous record as obsolete. Returns `false` if the key is
    /// new and the map is full.
    pub(super) fn insert(&mut self, entry: Entry, obsolete: &mut BitSet) -> bool {
        let index = self.index_of(entry.hash);
        let slot = self.slots.get_mut(index).expect("`index_of` returns a slot");
        if slot.record != FREE.record {
            obsolete.insert(slot.record);
        } else if entry.record == Entry::LATER {
            // A key that does not occur in the segments being marked supersedes nothing, so it is not stored.
            return true;
        } else if self.remaining == 0 {
            return false;
        } else {
            self.remaining -= 1;
            // Mark an expired tombstone only if it is the first record of its key. Otherwise a crash could leave the
            // tombstone removed and an older record still in the log.
            if entry.is_expired {
                obsolete.insert(entry.record);
            }
        }
        *slot = Slot { hash: entry.hash, record: entry.record };
        true
    }

    /// Returns the latest record of each key. `is_expired` is `false` throughout, because `insert` has already handled
    /// expired tombstones.
    pub(super) fn into_entries(self) -> impl Iterator<Item = Entry> {
        let used = self.slots.into_iter().filter(|slot| slot.record != FREE.record);
        used.map(|Slot { hash, record }| Entry { hash, record, is_expired: false })
    }

    /// Returns the slot that holds the key, or else the free slot where it belongs.
    fn index_of(&self, hash: [u64; 2]) -> usize {
        let count = self.slots.len();
        let mut index = usize::try_from(hash[0] % count as u64).expect("a remainder below a length fits in `usize`");
        while self.slots.get(index).is_some_and(|slot| slot.record != FREE.record && slot.hash != hash) {
            index = if index + 1 == count { 0 } else { index + 1 };
        }
        index
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn obsolete_after(entries: &[(u64, u64, bool)]) -> Vec<u64> {
        let mut map = OffsetMap::new(10, 1000).unwrap();
        let mut obsolete = BitSet::default();
        obsolete.grow_to(10).unwrap();
        for &(key, record, is_expired) in entries {
            assert!(map.insert(Entry { hash: [0, key], record, is_expired }, &mut obsolete));
        }
        (0..10).filter(|record| obsolete.contains(*record)).collect()
    }

    #[test]
    fn all_but_the_latest_record_of_a_key_are_obsolete() {
        let entries = [(7, 0, false), (8, 1, false), (7, 2, false), (9, 3, false), (9, Entry::LATER, false)];
        assert_eq!(obsolete_after(&entries), [0, 3]);
    }

    #[test]
    fn an_expired_tombstone_outlives_the_records_it_deletes() {
        assert_eq!(obsolete_after(&[(7, 0, false), (7, 1, true), (8, 2, true)]), [0, 2]);
    }

    #[test]
    fn full_map_accepts_only_existing_keys() {
        let mut map = OffsetMap::new(1000, 0).unwrap();
        let mut obsolete = BitSet::default();
        let accepted = [1, 2, 3, 4, 1]
            .map(|key| map.insert(Entry { hash: [key; 2], record: 0, is_expired: false }, &mut obsolete));
        assert_eq!((accepted, OffsetMap::capacity_of(0)), ([true, true, true, false, true], 3));
    }

    #[test]
    fn hash_covers_the_whole_key_regardless_of_chunking() {
        let mut hasher = KeyHasher::new(&Default::default());
        let mut hash = |len: usize, chunk_len: usize| {
            vec![1; len].chunks(chunk_len).for_each(|chunk| hasher.write(chunk));
            hasher.finish()
        };
        for len in [0, 5, KEY_BLOCK_BYTES, 10_000] {
            assert_eq!(hash(len, 20_000), hash(len, 999));
            assert_ne!(hash(len, 999), hash(len + 1, 999));
        }
    }

    #[test]
    fn each_hash_is_in_exactly_one_processed_slice() {
        let mut processed = Vec::new();
        let result = HashSlice::for_all(|slice| {
            let fits = slice.bits > u32::try_from(processed.len().min(2)).unwrap();
            if fits {
                processed.push(slice);
            }
            Ok::<_, ()>(fits)
        });
        assert_eq!((result, processed.len()), (Ok(()), 4));
        for hash in (0..16).map(|top| top << 60).chain([u64::MAX]) {
            assert_eq!(processed.iter().filter(|slice| slice.contains(hash)).count(), 1);
        }
    }
}
