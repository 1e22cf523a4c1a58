//! A log segment: a file of consecutive batches, and its index (Kafka's `LogSegment`).
//!
//! A segment is either active or closed. Only a partition's last segment can be active.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};
use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_storage::disk::{DiskFile, OpenMode};

use super::Shared;
use super::batch::{BatchPosition, BatchSpan};
use super::error::LogError;
use super::index::{self, IndexEntry};
use super::indexing::MemoryIndex;
use super::names::{FileKind, SegmentName};
use super::segment_info::SegmentInfo;
use super::write_buffer::{BufferedFile, WriteBuffer};

/// A segment, shared by the writer and the readers.
pub(super) struct Segment {
    /// The segment's key in the caches, unique for the lifetime of the process.
    pub(super) id: u64,
    name: SegmentName,
    /// The time at which this process created the segment, or `None` if it was recovered or rewritten.
    created: Option<TimestampMs>,
    /// Set once the segment is no longer part of its log.
    is_retired: AtomicBool,
    pub(super) state: RwLock<State>,
    /// Held while the index file is loaded or written.
    pub(super) index_lock: Mutex<()>,
    /// Empty once the segment is closed.
    pub(super) buffer: Arc<WriteBuffer>,
}

pub(super) struct State {
    pub(super) info: SegmentInfo,
    pub(super) is_closed: bool,
    pub(super) index: MemoryIndex,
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
        Self { created: Some(now), ..Self::active(id, SegmentInfo::empty(base_offset)) }
    }

    /// Creates the handle for an existing closed segment.
    pub(super) fn closed(id: u64, info: SegmentInfo) -> Self {
        let mut segment = Self::active(id, info);
        segment.state.get_mut().is_closed = true;
        segment
    }

    /// Reopens an existing segment as the active segment.
    pub(super) fn active(id: u64, info: SegmentInfo) -> Self {
        Self {
            id,
            name: info.name(),
            created: None,
            is_retired: AtomicBool::new(false),
            state: RwLock::new(State { info, is_closed: false, index: MemoryIndex::after(info) }),
            index_lock: Mutex::new(()),
            buffer: Arc::default(),
        }
    }

    pub(super) fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::SeqCst)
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
        self.state.read().index.len()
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
        index::note_batch(&mut state.index.recent, &state.info, batch, index_interval_bytes);
        state.info.add(batch);
    }

    /// The segment's info, if a checkpoint should move its index entries out of memory.
    pub(super) fn info_if_index_is_due(&self) -> Option<SegmentInfo> {
        let state = self.state.read();
        state.index.is_due(&state.info).then_some(state.info)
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
        if self.is_retired() {
            location.shared.files.remove(self.id);
        }
        Ok(file)
    }

    /// Where the batch of one of this segment's index entries starts.
    pub(super) fn position_of(&self, entry: IndexEntry) -> BatchPosition {
        let offset = Offset(self.base_offset().0 + i64::from(entry.relative_offset));
        BatchPosition { position: u64::from(entry.position), offset }
    }
}
