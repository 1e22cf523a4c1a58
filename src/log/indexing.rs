//! Keeps a segment's index in its file and only its newest entries in memory, and searches both.
//!
//! A checkpoint moves entries to the file, and closing the segment moves the rest. A restart loses the entries in memory,
//! so it leaves a small gap after the file. The first lookup or checkpoint that needs the gap indexes it from the batches.

use std::io;
use std::sync::Arc;

use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_storage::disk::DiskFile;
use tracing::warn;

use super::error::LogError;
use super::index::{self, IndexEntry, ScanEnd};
use super::index_file::{self, Outline};
use super::segment::{Segment, SegmentLocation};
use super::segment_info::SegmentInfo;

/// A checkpoint stores the entries in memory once there are this many, or once they cover this much of the segment.
const DUE_ENTRIES: usize = 64;
const DUE_BYTES: u64 = 1024 * 1024;
/// A checkpoint leaves a larger gap to the first reader, because all writes may have to wait for a checkpoint.
const CHECKPOINT_SCAN_BYTES_MAX: u64 = 32 * 1024 * 1024;
/// About as many entries stay in memory for the part of a segment that the file does not cover.
const SPARSE_ENTRIES: u64 = 512;

/// The part of a segment's index that is in memory. Only the holder of [`Segment::index_lock`] changes `recent_from`.
pub(super) struct MemoryIndex {
    /// The entries for all batches after `recent_from`.
    pub(super) recent: Vec<IndexEntry>,
    recent_from: SegmentInfo,
    /// Some of the entries before `recent_from`, which could not be stored.
    sparse: Vec<IndexEntry>,
    /// Set if a write has failed or a corrupt header has ended a scan. The file is then no longer used. It must not
    /// claim to cover batches that it lacks, because a repair would skip them.
    is_file_abandoned: bool,
}

impl MemoryIndex {
    /// An index that has no entries yet for the batches that `existing` describes.
    pub(super) fn after(existing: SegmentInfo) -> Self {
        Self { recent: Vec::new(), recent_from: existing, sparse: Vec::new(), is_file_abandoned: false }
    }

    /// Whether the entries up to `end` are worth a write.
    pub(super) fn is_due(&self, end: &SegmentInfo) -> bool {
        self.count_before(end) >= DUE_ENTRIES || end.bytes.saturating_sub(self.recent_from.bytes) >= DUE_BYTES
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.recent.len() + self.sparse.len()
    }

    fn count_before(&self, end: &SegmentInfo) -> usize {
        self.recent.partition_point(|entry| u64::from(entry.position) < end.bytes)
    }

    /// Removes the recent entries before `end`, and frees their memory.
    fn take_before(&mut self, end: &SegmentInfo) -> Vec<IndexEntry> {
        let later = self.recent.split_off(self.count_before(end));
        self.recent_from = *end;
        std::mem::replace(&mut self.recent, later)
    }

    /// Keeps some of `entries`, evenly spread.
    fn add_sparse(&mut self, mut entries: Vec<IndexEntry>) {
        entries.append(&mut self.sparse);
        entries.sort_by_key(|entry| entry.position);
        let spacing = (self.recent_from.bytes / SPARSE_ENTRIES).max(1).next_power_of_two();
        entries.dedup_by_key(|entry| u64::from(entry.position) / spacing);
        entries.shrink_to_fit();
        self.sparse = entries;
    }

    /// Returns `None` if the entry has to come from the file.
    fn floor(&self, is_before: &dyn Fn(&IndexEntry) -> bool) -> Option<IndexEntry> {
        let needs_no_file = self.recent_from.bytes == 0 || self.is_file_abandoned;
        let earlier = || index::floor(&self.sparse, is_before).unwrap_or(IndexEntry::START);
        index::floor(&self.recent, is_before).or_else(|| needs_no_file.then(earlier))
    }
}

impl Segment {
    /// Returns the index entry from which to scan for `offset`.
    pub(super) fn floor_of_offset(&self, at: SegmentLocation<'_>, offset: Offset) -> Result<IndexEntry, LogError> {
        let relative = offset.0.saturating_sub(self.base_offset().0);
        self.floor(at, &|entry| i64::from(entry.relative_offset) <= relative)
    }

    /// Returns the index entry from which to scan for the first batch that reaches `time`.
    pub(super) fn floor_of_timestamp(
        &self,
        at: SegmentLocation<'_>,
        time: TimestampMs,
    ) -> Result<IndexEntry, LogError> {
        self.floor(at, &|entry| entry.largest_before < time)
    }

    /// The last indexed batch that begins at or before `position`.
    pub(super) fn floor_of_position(&self, at: SegmentLocation<'_>, position: u64) -> Result<IndexEntry, LogError> {
        self.floor(at, &|entry| u64::from(entry.position) <= position)
    }

    fn floor(&self, at: SegmentLocation<'_>, is_before: &dyn Fn(&IndexEntry) -> bool) -> Result<IndexEntry, LogError> {
        if let Some(entry) = self.known_floor(at, is_before) {
            return Ok(entry);
        }
        let _guard = self.index_lock.lock();
        // Another thread may have loaded the index while this one waited for the lock.
        if let Some(entry) = self.known_floor(at, is_before) {
            return Ok(entry);
        }
        let entries = self.load_index(at)?;
        Ok(index::floor(&entries, is_before).unwrap_or(IndexEntry::START))
    }

    /// Searches the entries in memory, and the file if its outline is cached.
    fn known_floor(&self, at: SegmentLocation<'_>, is_before: &dyn Fn(&IndexEntry) -> bool) -> Option<IndexEntry> {
        let state = self.state.read();
        if let Some(entry) = state.index.floor(is_before) {
            return Some(entry);
        }
        let needed_bytes = state.index.recent_from.bytes;
        drop(state);
        let outline = at.shared.indexes.get(self.id).filter(|outline| outline.covered.bytes >= needed_bytes)?;
        let entry = outline.floor(&*at.shared.disk, &self.index_path(at.dir), is_before).ok()?;
        Some(entry.unwrap_or(IndexEntry::START))
    }

    /// Returns all entries before the recent ones. Those that the file lacks come from the batches, and are stored.
    fn load_index(&self, at: SegmentLocation<'_>) -> Result<Vec<IndexEntry>, LogError> {
        let end = self.state.read().index.recent_from;
        let path = self.index_path(at.dir);
        let stored = index::load(&*at.shared.disk, &path).filter(|(covered, _)| covered.is_prefix_of(&end));
        let (covered, mut entries) = stored.unwrap_or((SegmentInfo::empty(self.base_offset()), Vec::new()));
        let stored_count = entries.len();
        let mut is_usable = true;
        if covered != end {
            let scan_end = ScanEnd { offset: end.next_offset, bytes: end.bytes };
            match index::scan(self.open(at)?, &self.log_path(at.dir), covered, scan_end, &mut entries) {
                Ok(_) => {}
                // A read that reaches the corrupt header reports it.
                Err(LogError::Corrupt { .. }) => is_usable = false,
                Err(error) => return Err(error),
            }
            // The file's name may belong to the successor of a retired segment.
            is_usable &= !self.is_retired();
        }

        let mut state = self.state.write();
        let is_small = !state.is_closed && end.bytes < DUE_BYTES && entries.len() < DUE_ENTRIES;
        if is_usable && is_small && stored_count == 0 && state.index.sparse.is_empty() {
            state.index.recent.splice(0..0, entries.iter().copied());
            state.index.recent_from = covered;
            return Ok(entries);
        }
        drop(state);

        if is_usable && covered != end {
            let scanned = entries.get(stored_count..).unwrap_or_default();
            let appended = index_file::append(&*at.shared.disk, &path, &covered, &end, scanned);
            is_usable = appended.inspect_err(|error| self.warn_unstored(at, error)).is_ok_and(|file| file.is_some());
        }
        let index = &mut self.state.write().index;
        if is_usable {
            index.sparse = Vec::new();
            self.cache(at, Outline::new(end, &entries));
        } else {
            index.is_file_abandoned = true;
            entries.extend(&index.sparse);
            entries.sort_by_key(|entry| entry.position);
            index.add_sparse(entries.clone());
        }
        Ok(entries)
    }

    /// Moves the entries up to `end` out of memory. A checkpoint must cover `end`, so that a crash does not invalidate
    /// the file.
    pub(super) fn store_checkpointed_index(&self, at: SegmentLocation<'_>, end: &SegmentInfo) {
        // A reader may be scanning the whole segment. The next checkpoint tries again.
        let Some(_guard) = self.index_lock.try_lock() else { return };
        let MemoryIndex { recent_from, is_file_abandoned, .. } = self.state.read().index;
        if recent_from.bytes >= end.bytes || self.is_retired() {
            return;
        }
        let mut stored = self.append_recent(at, end);
        if matches!(stored, Ok(None)) && !is_file_abandoned {
            let covered = index_file::covered_by(&*at.shared.disk, &self.index_path(at.dir));
            let gap_bytes = recent_from.bytes.saturating_sub(covered.map_or(0, |covered| covered.bytes));
            if gap_bytes <= CHECKPOINT_SCAN_BYTES_MAX && self.load_index(at).is_ok() {
                stored = self.append_recent(at, end);
            }
        }
        if !stored.inspect_err(|error| self.warn_unstored(at, error)).is_ok_and(|file| file.is_some()) {
            let index = &mut self.state.write().index;
            let entries = index.take_before(end);
            index.add_sparse(entries);
        }
    }

    /// Closes the segment, and completes its index file unless that has a gap. Returns the file if it was written. The
    /// first reader of an incomplete index completes it, which keeps that work off the writer thread.
    pub(super) fn close(&self, at: SegmentLocation<'_>) -> io::Result<Option<Arc<dyn DiskFile>>> {
        let end = {
            let mut state = self.state.write();
            state.is_closed = true;
            state.info
        };
        let Some(_guard) = self.index_lock.try_lock() else { return Ok(None) };
        let stored = self.append_recent(at, &end);
        let index = &mut self.state.write().index;
        let unstored = index.take_before(&end);
        if index.is_file_abandoned {
            index.add_sparse(unstored);
        } else {
            index.sparse = Vec::new();
        }
        stored
    }

    /// Moves the recent entries up to `end` to the file. Returns `None` if the file does not end where they start.
    fn append_recent(&self, at: SegmentLocation<'_>, end: &SegmentInfo) -> io::Result<Option<Arc<dyn DiskFile>>> {
        let (from, entries) = {
            let index = &self.state.read().index;
            if index.is_file_abandoned {
                return Ok(None);
            }
            (index.recent_from, index.recent.get(..index.count_before(end)).unwrap_or_default().to_vec())
        };
        let file = index_file::append(&*at.shared.disk, &self.index_path(at.dir), &from, end, &entries)?;
        if file.is_some() {
            if from.bytes == 0 {
                self.cache(at, Outline::new(*end, &entries));
            } else if let Some(outline) = at.shared.indexes.get(self.id).filter(|outline| outline.covered == from) {
                self.cache(at, Outline::clone(&outline).extended(*end, &entries));
            }
            self.state.write().index.take_before(end);
        }
        Ok(file)
    }

    fn cache(&self, at: SegmentLocation<'_>, outline: Outline) {
        /// The cache's own memory for an entry.
        const SLOT_BYTES: usize = 160;
        let weight = outline.memory_bytes() + SLOT_BYTES;
        at.shared.indexes.insert(self.id, Arc::new(outline), weight);
    }

    fn warn_unstored(&self, at: SegmentLocation<'_>, error: &io::Error) {
        warn!(path = %self.index_path(at.dir).display(), %error, "cannot store an index, so reads of its segment are slower");
    }
}
