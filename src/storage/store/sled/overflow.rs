//! Overflow storage for entries that are too large for a tree node, because of a long key or a large value.
//!
//! An overflow entry is split into parts, stored in the reserved key space under `STORE | id u64 | part u32`
//! (big-endian). The concatenated parts are `key length u32 | value length u32 | key | value`. The index of overflow
//! entries is kept in memory. Its keys share their common parts, because all keys of a group repeat the group id.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::digest::Digest;
use super::{Database, STORE, StoreError, Writes, corrupt};

// sled rewrites a tree node as a whole, and the node must stay below a quarter of a 512 KiB segment. A leaf can briefly
// hold 20 entries (16, plus those of a neighbour that merges into it), each a page or a part. An inner node holds up to
// 320 keys, minus their common prefix. With the limits below, a leaf takes at most 20 x 4 KiB and an inner node at most
// 320 x 256 bytes, which is 80 KiB in each case.
const MAX_INLINE_BYTES: usize = 4096;
const MAX_INLINE_KEY_BYTES: usize = 256;
const PART_BYTES: usize = 4000;

/// The unit in which the keys of the index are shared.
const CHUNK_BYTES: usize = 512;

const PART_KEY_BYTES: usize = 13;
const LENGTHS_BYTES: usize = 8;

/// Whether an entry can be stored in a page rather than as an overflow entry.
pub(super) fn fits_inline(key: &[u8], value_bytes: usize) -> bool {
    let is_reserved = key.first().is_none_or(|space| *space == STORE);
    !is_reserved && key.len() <= MAX_INLINE_KEY_BYTES && key.len().saturating_add(value_bytes) <= MAX_INLINE_BYTES
}

/// The location and digest of an overflow entry.
#[derive(Clone, Copy, Debug)]
struct Location {
    id: u64,
    part_count: u32,
    digest: Digest,
}

/// An overflow entry reassembled from its parts.
struct OverflowEntry {
    key: Bytes,
    value: Bytes,
    part_count: u32,
    digest: Digest,
}

/// A key of the index, in chunks of `CHUNK_BYTES` and a last one that may be shorter. It sorts as its bytes do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ChunkedKey(Vec<Arc<[u8]>>);

impl ChunkedKey {
    fn new(key: &[u8]) -> Self {
        Self(key.chunks(CHUNK_BYTES).map(Arc::from).collect())
    }

    fn starts_with(&self, prefix: &Self) -> bool {
        self.0.len() >= prefix.0.len() && self.0.iter().zip(&prefix.0).all(|(chunk, start)| chunk.starts_with(start))
    }

    /// Replaces the leading chunks that `other` has too with references to those of `other`.
    fn share_with(&mut self, other: &Self) {
        for (chunk, shared) in self.0.iter_mut().zip(&other.0).take_while(|(chunk, shared)| *chunk == *shared) {
            *chunk = Arc::clone(shared);
        }
    }
}

/// The in-memory index of overflow entries.
#[derive(Debug, Default)]
pub(super) struct Overflow {
    locations: BTreeMap<ChunkedKey, Location>,
    next_id: u64,
    /// The combined digest of all overflow entries.
    digest: Digest,
}

fn part_key(id: u64, part: u32) -> Bytes {
    let mut key = Vec::with_capacity(PART_KEY_BYTES);
    key.push(STORE);
    key.extend(id.to_be_bytes());
    key.extend(part.to_be_bytes());
    key.into()
}

fn id_of(part_key: &[u8]) -> Option<u64> {
    let rest = part_key.strip_prefix(&[STORE])?;
    if part_key.len() != PART_KEY_BYTES {
        return None;
    }
    Some(u64::from_be_bytes(*rest.first_chunk()?))
}

impl Overflow {
    /// Builds the index by scanning the database.
    pub(super) fn load(dir: &Path, db: &Database) -> Result<Self, StoreError> {
        let mut overflow = Self::default();
        while let Some(first_part_key) = first_part_key_from(dir, db, overflow.next_id)? {
            let id = id_of(&first_part_key).ok_or_else(|| corrupt(dir, "an overflow part has a malformed key"))?;
            let OverflowEntry { key, part_count, digest, .. } = read(dir, db, id)?;
            overflow.insert(&key, Location { id, part_count, digest });
            overflow.next_id = id.saturating_add(1);
            overflow.digest = overflow.digest.plus(digest);
        }
        Ok(overflow)
    }

    /// The combined digest of all overflow entries.
    pub(super) fn digest(&self) -> Digest {
        self.digest
    }

    /// The keys of all overflow entries, in order.
    pub(super) fn keys(&self) -> impl Iterator<Item = Vec<u8>> {
        self.locations.keys().map(|key| key.0.concat())
    }

    fn insert(&mut self, key: &[u8], location: Location) -> Option<Location> {
        let mut key = ChunkedKey::new(key);
        // One of its two neighbours has the longest common prefix with the key.
        let before = self.locations.range(..&key).next_back();
        let after = self.locations.range(&key..).next();
        for (neighbour, _) in before.into_iter().chain(after) {
            key.share_with(neighbour);
        }
        self.locations.insert(key, location)
    }

    /// Reads the value of an overflow entry.
    pub(super) fn value(&self, dir: &Path, db: &Database, key: &[u8]) -> Result<Bytes, StoreError> {
        let location =
            self.locations.get(&ChunkedKey::new(key)).ok_or_else(|| corrupt(dir, "an overflow entry is missing"))?;
        let entry = read(dir, db, location.id)?;
        if entry.key == key { Ok(entry.value) } else { Err(corrupt(dir, "an overflow entry has the wrong key")) }
    }

    /// Adds an entry. `key` must not already have an overflow entry.
    pub(super) fn put(&mut self, key: &Bytes, value: &[u8], writes: &mut Writes) {
        let id = self.next_id;
        self.next_id = id.saturating_add(1);
        let mut encoded = Vec::with_capacity(LENGTHS_BYTES + key.len() + value.len());
        for len in [key.len(), value.len()] {
            encoded.extend(u32::try_from(len).expect("a key or value fits in a journal entry").to_be_bytes());
        }

        encoded.extend_from_slice(key);
        encoded.extend_from_slice(value);
        let bytes = Bytes::from(encoded);
        let digest = Digest::of(&part_key(id, 0), &bytes);
        let mut part_count = 0;
        for start in (0..bytes.len()).step_by(PART_BYTES) {
            let part = bytes.slice(start..bytes.len().min(start + PART_BYTES));
            writes.insert(part_key(id, part_count), Some(part));
            part_count += 1;
        }

        let replaced = self.insert(key, Location { id, part_count, digest });
        assert!(replaced.is_none(), "the caller deletes the previous entry of a key first");
        self.digest = self.digest.plus(digest);
    }

    /// Removes the overflow entry for `key`, if there is one.
    pub(super) fn delete(&mut self, key: &[u8], writes: &mut Writes) {
        // Most stores have no overflow entries, and every changed key comes here.
        if !self.locations.is_empty() {
            self.remove(&ChunkedKey::new(key), writes);
        }
    }

    /// Removes the overflow entries whose keys start with `prefix`.
    pub(super) fn delete_prefix(&mut self, prefix: &[u8], writes: &mut Writes) {
        let prefix = ChunkedKey::new(prefix);
        while let Some((key, _)) = self.locations.range(&prefix..).next()
            && key.starts_with(&prefix)
        {
            self.remove(&key.clone(), writes);
        }
    }

    fn remove(&mut self, key: &ChunkedKey, writes: &mut Writes) {
        let Some(Location { id, part_count, digest }) = self.locations.remove(key) else { return };
        self.digest = self.digest.minus(digest);
        writes.extend((0..part_count).map(|part| (part_key(id, part), None)));
    }
}

/// The key of the first stored part whose id is at least `id`.
fn first_part_key_from(dir: &Path, db: &Database, id: u64) -> Result<Option<sled::IVec>, StoreError> {
    let start = part_key(id, 0);
    let first = db.read(dir, || db.range(&start[..]..).next().transpose())?;
    Ok(first.map(|(key, _)| key))
}

/// Reads and reassembles the entry with this id.
fn read(dir: &Path, db: &Database, id: u64) -> Result<OverflowEntry, StoreError> {
    let mut encoded = Vec::new();
    let mut part_count = 0;
    let mut stored = db.range(&part_key(id, 0)[..]..=&part_key(id, u32::MAX)[..]);
    while let Some((key, part)) = db.read(dir, || stored.next().transpose())? {
        if key != part_key(id, part_count) {
            return Err(corrupt(dir, "a part of an overflow entry is missing"));
        }
        encoded.extend_from_slice(&part);
        part_count += 1;
    }

    let digest = Digest::of(&part_key(id, 0), &encoded);
    let bytes = Bytes::from(encoded);
    let lengths = bytes.first_chunk::<LENGTHS_BYTES>().ok_or_else(|| corrupt(dir, "an overflow entry is too short"))?;
    let [k0, k1, k2, k3, v0, v1, v2, v3] = *lengths;
    let key_len = u32::from_be_bytes([k0, k1, k2, k3]) as usize;
    let value_len = u32::from_be_bytes([v0, v1, v2, v3]) as usize;
    if key_len.saturating_add(value_len).saturating_add(LENGTHS_BYTES) != bytes.len() {
        return Err(corrupt(dir, "an overflow entry has the wrong length"));
    }

    let value_start = LENGTHS_BYTES + key_len;
    let key = bytes.slice(LENGTHS_BYTES..value_start);
    let value = bytes.slice(value_start..);
    Ok(OverflowEntry { key, value, part_count, digest })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_a_group_with_a_long_id_share_their_memory() {
        let group = vec![b'g'; 32_767];
        let mut overflow = Overflow::default();
        let retained = allocation_counter::measure(|| {
            for partition in (0..100u32).map(|index| index * 37 % 100) {
                let key = [&group[..], &partition.to_be_bytes()].concat();
                overflow.put(&key.into(), b"offset", &mut Writes::new());
            }
        });
        assert!(retained.bytes_current < 10 * 32_767, "{} bytes", retained.bytes_current);
        assert!(overflow.keys().is_sorted() && overflow.keys().count() == 100);

        overflow.put(&[&group[1..], b"h"].concat().into(), b"other", &mut Writes::new());
        overflow.delete_prefix(&group, &mut Writes::new());
        assert_eq!(overflow.keys().map(|key| key[32_766]).collect::<Vec<_>>(), b"h");
    }
}
