//! Groups adjacent entries into pages, each stored under one sled key.
//!
//! sled keeps at most 16 entries in a leaf and has hundreds of bytes of overhead per entry, so loading a million small
//! records takes many seconds. Pages reduce the number of sled entries about a hundredfold. A page's sled key is its
//! lower *bound*, and the page holds the entries from that bound up to the next page's bound. [`page`] defines the
//! encoding. A million records load ten times as fast this way.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::path::Path;

use bytes::Bytes;
use streamkeeper_base::types::IS_CHECKED_BUILD;

use super::digest::Digest;
use super::page::{self, Page, Pair};
use super::{Database, STORE, StoreError, Writes, corrupt};

/// New values of keys; `None` deletes.
pub(super) type Edits = BTreeMap<Bytes, Option<Bytes>>;

/// The in-memory index of page bounds.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Pages {
    bounds: BTreeSet<Bytes>,
    /// The combined digest of all pages.
    digest: Digest,
}

impl Pages {
    /// Builds the index by scanning the database.
    pub(super) fn load(dir: &Path, db: &Database) -> Result<Self, StoreError> {
        let mut pages = Self::default();
        let mut stored = db.range(..&[STORE][..]);
        while let Some((bound, page)) = db.read(dir, || stored.next().transpose())? {
            pages.digest = pages.digest.plus(Digest::of(&bound, &page));
            pages.bounds.insert(Bytes::copy_from_slice(&bound));
        }
        Ok(pages)
    }

    /// The combined digest of all pages.
    pub(super) fn digest(&self) -> Digest {
        self.digest
    }

    pub(super) fn keys_with_prefix(&self, dir: &Path, db: &Database, prefix: &Bytes) -> Result<Vec<Bytes>, StoreError> {
        let first = self.bounds.range(..=prefix.clone()).next_back().unwrap_or(prefix);
        let mut keys = Vec::new();
        for bound in self.bounds.range(first.clone()..) {
            if bound > prefix && !bound.starts_with(prefix) {
                break;
            }
            let stored = read(dir, db, bound)?;
            let page = Page::open(dir, &stored)?;
            let matching = page.entries()?.into_iter().filter(|(key, _)| key.starts_with(prefix));
            keys.extend(matching.map(|(key, _)| Bytes::copy_from_slice(key)));
        }
        Ok(keys)
    }

    /// Merges the edits into their pages and adds the changed pages to `writes`.
    pub(super) fn edit(
        &mut self,
        dir: &Path,
        db: &Database,
        edits: &Edits,
        writes: &mut Writes,
    ) -> Result<(), StoreError> {
        let mut edits = edits.iter().peekable();
        while let Some(&(key, _)) = edits.peek() {
            // A key below the first bound goes into the first page.
            let bound = self.bounds.range(..=key.clone()).next_back().or(self.bounds.first()).cloned();
            let stored = match &bound {
                Some(bound) => read(dir, db, bound)?,
                None => Bytes::new(),
            };
            let page = Page::open(dir, &stored)?;
            let old_entries = page.entries()?;

            let next_bound = bound.as_ref().and_then(|bound| self.next_bound(bound));
            let is_in_page = |key: &[u8]| next_bound.as_deref().is_none_or(|next_bound| key < next_bound);
            let page_edits = std::iter::from_fn(|| edits.next_if(|(key, _)| is_in_page(key)));
            let entries = merge(&old_entries, page_edits);
            if entries.last().is_some_and(|(key, _)| !is_in_page(key)) {
                assert!(old_entries.iter().any(|(key, _)| !is_in_page(key)), "an edit does not make pages overlap");
            }
            if entries != old_entries {
                if let Some(bound) = &bound {
                    self.digest = self.digest.minus(Digest::of(bound, &stored));
                }
                self.replace(bound, &entries, writes);
            }
        }
        Ok(())
    }

    fn next_bound(&self, bound: &Bytes) -> Option<Bytes> {
        self.bounds.range((Bound::Excluded(bound.clone()), Bound::Unbounded)).next().cloned()
    }

    /// Rewrites a page, splitting it if it has grown too large. The first resulting page keeps the old bound, unless
    /// the page's first key is below that bound.
    fn replace(&mut self, old_bound: Option<Bytes>, entries: &[Pair<'_>], writes: &mut Writes) {
        let mut keeps_bound = false;
        for (index, (first, page)) in page::encode_pages(entries).into_iter().enumerate() {
            let bound = match &old_bound {
                Some(old_bound) if index == 0 && **old_bound <= *first => old_bound.clone(),
                _ => Bytes::copy_from_slice(first),
            };
            keeps_bound |= Some(&bound) == old_bound.as_ref();
            self.digest = self.digest.plus(Digest::of(&bound, &page));
            self.bounds.insert(bound.clone());
            writes.insert(bound, Some(page));
        }

        if !keeps_bound && let Some(bound) = old_bound {
            self.bounds.remove(&bound);
            writes.insert(bound, None);
        }
    }
}

/// Applies edits to a page's entries. Both are in key order.
fn merge<'a, 'edits: 'a>(
    old_entries: &[Pair<'a>],
    edits: impl Iterator<Item = (&'edits Bytes, &'edits Option<Bytes>)>,
) -> Vec<Pair<'a>> {
    let mut entries = Vec::with_capacity(old_entries.len());
    let mut old = old_entries.iter().copied().peekable();
    for (key, new_value) in edits {
        let key: &[u8] = key;
        while let Some(unchanged) = old.next_if(|(old_key, _)| *old_key < key) {
            entries.push(unchanged);
        }
        // Skip the entry that this edit replaces or deletes.
        old.next_if(|(old_key, _)| *old_key == key);
        if let Some(new_value) = new_value {
            entries.push((key, &new_value[..]));
        }
    }
    entries.extend(old);
    let is_ordered = |pairs: &[Pair<'_>]| pairs.is_sorted_by(|(key, _), (next, _)| key < next);
    if IS_CHECKED_BUILD && is_ordered(old_entries) {
        assert!(is_ordered(&entries), "an edit keeps the keys of a page unique and in order");
    }
    entries
}

/// Merges edits that are out of order, which only a slow assertion notices.
#[cfg(any(test, feature = "test-support"))]
pub fn merge_unordered_edits() {
    let edits = ["b", "a"].map(|key| (Bytes::from(key), Some(Bytes::new())));
    merge(&[], edits.iter().map(|(key, value)| (key, value)));
}

fn read(dir: &Path, db: &Database, bound: &[u8]) -> Result<Bytes, StoreError> {
    let stored = db.read(dir, || db.get(bound))?;
    let page = stored.ok_or_else(|| corrupt(dir, "a page is missing"))?;
    Ok(Bytes::copy_from_slice(&page))
}
