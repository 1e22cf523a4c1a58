//! A log segment: a file of consecutive batches, and its index (Kafka's `LogSegment`).
//!
//! A segment is either active or closed. Only a partition's last segment can be active. The index is in memory while
//! the segment is active and in a file afterwards. After a restart, the active segment's index is rebuilt on first use,
//! so that startup reads no batches.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};
use streamkeeper_base::types::{Offset, TimestampMs};
use tracing::{debug, warn};

use super::Shared;
use super::batch::{BatchPosition, BatchSpan, HEADER_BYTES, WalkError};
use super::error::LogError;
use super::index::{self, INDEX_HEADER_BYTES, IndexEntry, ScanEnd};
use super::names::{FileKind, SegmentName};
use super::segment_info::SegmentInfo;
use super::write_buffer::{BufferedFile, WriteBuffer};
use crate::disk::{DiskFile, OpenMode};

/// The minimum cache weight of an index, which also bounds the number of cached indexes.
const INDEX_WEIGHT_MIN: usize = 4096;

/// A segment, shared by the writer and the readers.
pub(super) struct Segment {
    /// The segment's key in the caches, unique for the lifetime of the process.
    pub(super) id: u64,
    name: SegmentName,
    /// The time at which this process created the segment, or `None` if it was recovered or rewritten.
    created: Option<TimestampMs>,
    /// Set once the segment is no longer part of its log.
    is_retired: AtomicBool,
    /// Set if a corrupt header ended a rebuild of the index. Such an index is not stored, because a repair would skip
    /// the batches that it lacks.
    has_index_gap: AtomicBool,
    state: RwLock<State>,
    /// Held while an index is loaded or built, so that only one thread does it.
    loading: Mutex<()>,
    /// Empty once the segment is closed.
    pub(super) buffer: Arc<WriteBuffer>,
}

struct State {
    info: SegmentInfo,
    is_closed: bool,
    /// The index, while the segment is active.
    entries: Vec<IndexEntry>,
    /// The point at which `entries` starts. Earlier batches have not been indexed yet.
    entries_from: ScanEnd,
}

impl State {
    /// Whether `entries` covers the segment from its start.
    fn is_index_complete(&self) -> bool {
        self.entries_from.bytes == 0
    }
}

/// The directory of a segment's files, and the disk and caches through which they are opened.
#[derive(Clone, Copy)]
pub(super) struct SegmentLocation<'a> {
    pub(super) shared: &'a Shared,
    pub(super) dir: &'a Path,
}

impl Segment {
    /// Creates an empty active segment.
    pub(super) fn new(id: u64, base_offset: Offset, now: TimestampMs) -> Self {
        let empty = Self::active(id, SegmentInfo::empty(base_offset), Some(Vec::new()));
        Self { created: Some(now), ..empty }
    }

    /// Creates the handle for an existing closed segment.
    pub(super) fn closed(id: u64, info: SegmentInfo) -> Self {
        let start = ScanEnd { offset: info.base_offset, bytes: 0 };
        Self::from_state(id, State { info, is_closed: true, entries: Vec::new(), entries_from: start })
    }

    /// Reopens an existing segment as the active segment. `entries` is its index, if recovery has built it.
    pub(super) fn active(id: u64, info: SegmentInfo, entries: Option<Vec<IndexEntry>>) -> Self {
        let entries_from = match entries {
            Some(_) => ScanEnd { offset: info.base_offset, bytes: 0 },
            None => ScanEnd { offset: info.next_offset, bytes: info.bytes },
        };
        Self::from_state(id, State { info, is_closed: false, entries: entries.unwrap_or_default(), entries_from })
    }

    fn from_state(id: u64, state: State) -> Self {
        Self {
            id,
            name: state.info.name(),
            created: None,
            is_retired: AtomicBool::new(false),
            has_index_gap: AtomicBool::new(false),
            state: RwLock::new(state),
            loading: Mutex::new(()),
            buffer: Arc::default(),
        }
    }

    pub(super) fn created(&self) -> Option<TimestampMs> {
        self.created
    }

    /// Evicts the segment from the caches permanently. Otherwise a cached descriptor would keep the deleted file's disk
    /// space allocated.
    pub(super) fn retire(&self, shared: &Shared) {
        self.is_retired.store(true, Ordering::SeqCst);
        shared.files.remove(self.id);
        shared.indexes.remove(self.id);
    }

    pub(super) fn base_offset(&self) -> Offset {
        self.name.base_offset
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.read().is_closed
    }

    /// A snapshot of the segment's info.
    pub(super) fn info(&self) -> SegmentInfo {
        self.state.read().info
    }

    #[cfg(test)]
    pub(super) fn entries_in_memory(&self) -> usize {
        self.state.read().entries.len()
    }

    pub(super) fn log_path(&self, dir: &Path) -> PathBuf {
        self.name.path(dir, FileKind::Log)
    }

    pub(super) fn index_path(&self, dir: &Path) -> PathBuf {
        self.name.path(dir, FileKind::Index)
    }

    /// Updates the info and the index for a batch that has been added to the write buffer. Only the writer calls this.
    pub(super) fn note_written(&self, batch: &BatchSpan, index_interval_bytes: u32) {
        let mut guard = self.state.write();
        let state = &mut *guard;
        assert!(!state.is_closed, "a closed segment never grows");
        index::note_batch(&mut state.entries, &state.info, batch, index_interval_bytes);
        state.info.add(batch);
    }

    /// Encodes the index file, or returns `None` if the in-memory index is incomplete.
    pub(super) fn encoded_index(&self) -> Option<Vec<u8>> {
        let state = self.state.read();
        let is_complete = state.is_index_complete() && !self.has_index_gap.load(Ordering::SeqCst);
        is_complete.then(|| index::encode(&state.info, &state.entries))
    }

    /// Closes the segment and moves its index, if complete, to the cache. The caller must first try to write the index
    /// file.
    pub(super) fn close(&self, shared: &Shared) {
        let mut state = self.state.write();
        state.is_closed = true;
        let entries = std::mem::take(&mut state.entries);
        if state.is_index_complete() {
            cache_index(shared, self.id, entries.into());
        }
    }

    /// Opens the segment for reading, including the batches in its write buffer.
    pub(super) fn open(&self, location: SegmentLocation<'_>) -> Result<Arc<dyn DiskFile>, LogError> {
        let file = self.open_file(location)?;
        if self.is_closed() {
            return Ok(file);
        }
        Ok(Arc::new(BufferedFile { file, buffer: Arc::clone(&self.buffer) }))
    }

    /// Opens the log file through the file cache.
    fn open_file(&self, location: SegmentLocation<'_>) -> Result<Arc<dyn DiskFile>, LogError> {
        if let Some(file) = location.shared.files.get(self.id) {
            return Ok(file);
        }
        let path = self.log_path(location.dir);
        let file = location.shared.disk.open(&path, OpenMode::Read).map_err(LogError::io("open", &path))?;
        location.shared.files.insert(self.id, Arc::clone(&file), 1);
        // Check after the insert, so that either this check or a concurrent `retire` removes the entry.
        if self.is_retired.load(Ordering::SeqCst) {
            location.shared.files.remove(self.id);
        }
        Ok(file)
    }

    /// Where the batch of one of this segment's index entries starts.
    pub(super) fn position_of(&self, entry: IndexEntry) -> BatchPosition {
        let offset = Offset(self.base_offset().0 + i64::from(entry.relative_offset));
        BatchPosition { position: u64::from(entry.position), offset }
    }

    /// Returns the index entry from which to scan for `offset`.
    pub(super) fn floor_of_offset(
        &self,
        location: SegmentLocation<'_>,
        offset: Offset,
    ) -> Result<IndexEntry, LogError> {
        self.search_index(location, |entries| index::floor_of_offset(entries, self.base_offset(), offset))
    }

    /// Returns the index entry from which to scan for the first batch that reaches `timestamp`.
    pub(super) fn floor_of_timestamp(
        &self,
        location: SegmentLocation<'_>,
        timestamp: TimestampMs,
    ) -> Result<IndexEntry, LogError> {
        self.search_index(location, |entries| index::floor_of_timestamp(entries, timestamp))
    }

    /// The last indexed batch that begins at or before `position`.
    pub(super) fn floor_of_position(
        &self,
        location: SegmentLocation<'_>,
        position: u64,
    ) -> Result<IndexEntry, LogError> {
        self.search_index(location, |entries| {
            let after = entries.partition_point(|entry| u64::from(entry.position) <= position);
            entries.get(after.checked_sub(1)?).copied()
        })
    }

    fn search_index(
        &self,
        location: SegmentLocation<'_>,
        floor: impl Fn(&[IndexEntry]) -> Option<IndexEntry>,
    ) -> Result<IndexEntry, LogError> {
        if let Some(entry) = self.find_in_active(&floor) {
            return Ok(entry);
        }
        if let Some(entries) = location.shared.indexes.get(self.id) {
            return Ok(floor(&entries).unwrap_or(IndexEntry::START));
        }

        let _guard = self.loading.lock();
        // Look again, because another thread may have loaded the index while this one waited for the lock.
        if let Some(entry) = self.find_in_active(&floor) {
            return Ok(entry);
        }

        let entries = match location.shared.indexes.get(self.id) {
            Some(entries) => entries,
            None => self.load_index(location)?,
        };
        Ok(floor(&entries).unwrap_or(IndexEntry::START))
    }

    /// Searches the active segment's in-memory index. Returns `None` if the segment is closed, or if the entry lies in
    /// the older part of the segment that has not been indexed yet.
    fn find_in_active(&self, floor: impl Fn(&[IndexEntry]) -> Option<IndexEntry>) -> Option<IndexEntry> {
        let state = self.state.read();
        if state.is_closed {
            return None;
        }
        match floor(&state.entries) {
            None if state.is_index_complete() => Some(IndexEntry::START),
            entry => entry,
        }
    }

    /// Loads the index file, or rebuilds the index from the batches if the file is missing or invalid.
    fn load_index(&self, location: SegmentLocation<'_>) -> Result<Arc<[IndexEntry]>, LogError> {
        let State { is_closed, info, entries_from, .. } = *self.state.read();
        if !is_closed {
            let older_entries = self.build_index(location, entries_from)?;
            let mut state = self.state.write();
            // If the segment was closed during the scan, use these entries for this lookup only. The next lookup builds
            // the complete index.
            if state.is_closed {
                return Ok(older_entries.into());
            }
            state.entries.splice(0..0, older_entries);
            state.entries_from = ScanEnd { offset: self.base_offset(), bytes: 0 };
            return Ok(state.entries.as_slice().into());
        }

        if let Some(entries) = self.read_index_file(location, &info) {
            return Ok(cache_index(location.shared, self.id, entries.into()));
        }

        let path = self.index_path(location.dir);
        // This is normal for a segment that was active across a restart.
        debug!(path = %path.display(), "building the index of a closed segment");
        let entries = self.build_index(location, ScanEnd { offset: info.next_offset, bytes: info.bytes })?;
        if !self.has_index_gap.load(Ordering::SeqCst)
            && let Err(error) = write_index_file(location.shared, &path, &index::encode(&info, &entries))
        {
            warn!(path = %path.display(), %error, "cannot store a rebuilt index");
        }
        Ok(cache_index(location.shared, self.id, entries.into()))
    }

    /// Indexes the batches up to `end` or the first corrupt header. A read that reaches that header reports it.
    fn build_index(&self, location: SegmentLocation<'_>, end: ScanEnd) -> Result<Vec<IndexEntry>, LogError> {
        let file = self.open(location)?;
        let mut entries = Vec::new();
        match index::scan(file, SegmentInfo::empty(self.base_offset()), end, &mut entries) {
            Ok(_) => {}
            Err(WalkError::Corrupt { .. }) => self.has_index_gap.store(true, Ordering::SeqCst),
            Err(error @ WalkError::Io(_)) => return Err(error.in_file(&self.log_path(location.dir))),
        }
        Ok(entries)
    }

    /// Reads the index file. Returns `None` if it is missing, is invalid or does not match `info`.
    fn read_index_file(&self, location: SegmentLocation<'_>, info: &SegmentInfo) -> Option<Vec<IndexEntry>> {
        let file = location.shared.disk.open(&self.index_path(location.dir), OpenMode::Read).ok()?;
        let len = usize::try_from(file.len().ok()?).ok()?;
        // An index has at most one entry per batch, so a longer file cannot be this segment's index.
        let len_max = INDEX_HEADER_BYTES.saturating_add(usize::try_from(info.bytes).ok()?);
        if len > len_max.saturating_add(HEADER_BYTES) {
            return None;
        }
        let mut bytes = vec![0; len];
        file.read_exact_at(&mut bytes, 0).ok()?;
        let (stored, entries) = index::decode(&bytes)?;
        (stored == *info).then_some(entries)
    }
}

/// Puts a closed segment's index into the cache.
fn cache_index(shared: &Shared, id: u64, entries: Arc<[IndexEntry]>) -> Arc<[IndexEntry]> {
    let weight = size_of_val(&*entries).max(INDEX_WEIGHT_MIN);
    shared.indexes.insert(id, Arc::clone(&entries), weight);
    entries
}

/// Writes an index file, replacing any existing one. The file is not synced, because a torn index fails its checksum
/// and is rebuilt.
pub(super) fn write_index_file(shared: &Shared, path: &Path, bytes: &[u8]) -> io::Result<Arc<dyn DiskFile>> {
    let file = match shared.disk.open(path, OpenMode::CreateNew) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            shared.disk.remove_file(path)?;
            shared.disk.open(path, OpenMode::CreateNew)?
        }
        opened => opened?,
    };
    if let Err(error) = file.write_all_at(bytes, 0) {
        // If the removal fails too, the checksum reveals the torn file.
        let _ = shared.disk.remove_file(path);
        return Err(error);
    }
    Ok(file)
}
