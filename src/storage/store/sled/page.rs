//! Page encoding: the entries in key order, each as `key length u16 | value length u16 | key | value` (big-endian).
//!
//! Adjacent entries differ in few bytes, so a page is compressed if that makes it smaller:
//! `0 u16 | length u16 | LZ4 block`. Keys are never empty, so the leading zero identifies a compressed page.

use std::borrow::Cow;
use std::path::Path;

use bytes::Bytes;

use super::{StoreError, corrupt};

/// The maximum uncompressed size of a page. A larger page is split.
const MAX_PLAIN_BYTES: usize = 16 * 1024;
/// The maximum stored size of a page (see `overflow` for the reason). Only a page with a single entry may be larger.
const MAX_STORED_BYTES: usize = 4096;
const LENGTHS_BYTES: usize = 4;

/// An entry in a page: key and value.
pub(super) type Pair<'a> = (&'a [u8], &'a [u8]);

/// A decompressed page.
pub(super) struct Page<'a> {
    dir: &'a Path,
    plain: Cow<'a, [u8]>,
}

impl<'a> Page<'a> {
    pub(super) fn open(dir: &'a Path, stored: &'a [u8]) -> Result<Self, StoreError> {
        let [0, 0, high, low, block @ ..] = stored else { return Ok(Self { dir, plain: stored.into() }) };
        let mut plain = vec![0; u16::from_be_bytes([*high, *low]).into()];
        match lz4_flex::block::decompress_into(block, &mut plain) {
            Ok(len) if len == plain.len() => Ok(Self { dir, plain: plain.into() }),
            _ => Err(corrupt(dir, "a page cannot be decompressed")),
        }
    }

    pub(super) fn entries(&self) -> Result<Vec<Pair<'_>>, StoreError> {
        let mut entries = Vec::new();
        let mut rest = &*self.plain;
        while !rest.is_empty() {
            let (entry, after) = first_entry(rest).ok_or_else(|| corrupt(self.dir, "a page is malformed"))?;
            entries.push(entry);
            rest = after;
        }
        Ok(entries)
    }
}

fn first_entry(plain: &[u8]) -> Option<(Pair<'_>, &[u8])> {
    let ([k0, k1, v0, v1], rest) = plain.split_first_chunk::<LENGTHS_BYTES>()?;
    let (key, rest) = rest.split_at_checked(u16::from_be_bytes([*k0, *k1]).into())?;
    let (value, rest) = rest.split_at_checked(u16::from_be_bytes([*v0, *v1]).into())?;
    Some(((key, value), rest))
}

/// Encodes entries into pages, and returns each page with its first key. Entries that do not fit in one page are split
/// in half, so that both pages have space to grow.
pub(super) fn encode_pages<'a>(entries: &[Pair<'a>]) -> Vec<(&'a [u8], Bytes)> {
    let Some((first, _)) = entries.first() else { return Vec::new() };
    let is_single = entries.len() == 1;
    if is_single || plain_bytes(entries) <= MAX_PLAIN_BYTES {
        let page = encode(entries);
        if is_single || page.len() <= MAX_STORED_BYTES {
            return vec![(first, page.into())];
        }
    }
    entries.chunks(entries.len().div_ceil(2)).flat_map(encode_pages).collect()
}

fn plain_bytes(entries: &[Pair<'_>]) -> usize {
    entries.iter().map(|(key, value)| LENGTHS_BYTES + key.len() + value.len()).sum()
}

fn encode(entries: &[Pair<'_>]) -> Vec<u8> {
    let length = |bytes: &[u8]| u16::try_from(bytes.len()).expect("larger entries are overflow entries").to_be_bytes();
    let mut plain = Vec::with_capacity(plain_bytes(entries));
    for &(key, value) in entries {
        assert!(!key.is_empty(), "an empty key would make the page look compressed");
        for part in [&length(key), &length(value), key, value] {
            plain.extend_from_slice(part);
        }
    }
    let compressed = [&[0, 0], &length(&plain), &*lz4_flex::block::compress(&plain)].concat();
    if compressed.len() < plain.len() { compressed } else { plain }
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::Rng;
    use streamkeeper_protocol::mutations;

    use super::*;

    const PLAIN: &[u8] = b"\0\x01\0\x02kvv\0\x03\0\0key";
    const COMPRESSED: &[u8] = b"\0\0\0\x19\x6a\0\x01\0\x14kv\x01\0\x50vvvvv";

    #[test]
    fn golden_plain_and_compressed_pages_decode() {
        let [plain, compressed] = [PLAIN, COMPRESSED].map(|stored| Page::open(Path::new("state"), stored).unwrap());
        assert_eq!(plain.entries().unwrap(), [(&b"k"[..], &b"vv"[..]), (b"key", b"")]);
        assert_eq!(compressed.entries().unwrap(), [(&b"k"[..], &[b'v'; 20][..])]);
    }

    #[test]
    fn incompressible_entries_use_more_pages_within_the_size_limit() {
        let mut rng = Rng::from_seed(1);
        let noise: Vec<u8> = (0..1024).flat_map(|_| rng.uuid_bytes()).collect();
        for (bytes, page_count) in [(vec![7; noise.len()], 1), (noise, 4)] {
            let entries: Vec<Pair<'_>> = bytes.chunks(128).map(|entry| entry[LENGTHS_BYTES..].split_at(4)).collect();
            let stored = encode_pages(&entries);
            assert!(stored.len() == page_count && stored.iter().all(|(_, page)| page.len() <= MAX_STORED_BYTES));
            let pages: Vec<_> = stored.iter().map(|(_, page)| Page::open(Path::new("state"), page).unwrap()).collect();
            assert!(pages.iter().flat_map(|page| page.entries().unwrap()).eq(entries));
        }
    }

    #[test]
    fn mutated_page_is_rejected_or_decodes_completely() {
        for valid in [PLAIN, COMPRESSED] {
            let mut accepted = 0;
            for stored in mutations::of(valid, 1).take(10_000) {
                let Ok(page) = Page::open(Path::new("state"), &stored) else { continue };
                let Ok(entries) = page.entries() else { continue };
                assert_eq!(plain_bytes(&entries), page.plain.len(), "{stored:?}");
                accepted += 1;
            }
            assert!((1..10_000).contains(&accepted));
        }
    }
}
