//! Writes a compacted segment to a temporary file.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_batch::BatchBuilder;
use streamkeeper_storage::disk::{Disk, DiskFile, OpenMode};

use crate::batch::BatchSpan;
use crate::error::LogError;
use crate::index::{self, IndexEntry};
use crate::names::unfinished_path;
use crate::segment_info::SegmentInfo;

/// The size of the write buffer.
const WRITE_BYTES: usize = 256 * 1024;
/// The output is synced after this many bytes, so that a journal sync is never stuck behind one long sync of the whole
/// file.
const SYNC_BYTES: u64 = 8 * 1024 * 1024;

/// A file that is removed on drop unless `keep` has been called.
pub(super) struct TempFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    is_kept: bool,
}

impl TempFile {
    /// Creates the file, replacing any that an earlier attempt failed to remove.
    pub(super) fn create(disk: &Arc<dyn Disk>, path: PathBuf) -> Result<(Self, Arc<dyn DiskFile>), LogError> {
        let file = match disk.open(&path, OpenMode::CreateNew) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                disk.remove_file(&path).and_then(|()| disk.open(&path, OpenMode::CreateNew))
            }
            opened => opened,
        };
        let file = file.map_err(LogError::io("create", &path))?;
        Ok((Self::adopt(disk, path), file))
    }

    /// Takes ownership of a file that is created by other code.
    pub(super) fn adopt(disk: &Arc<dyn Disk>, path: PathBuf) -> Self {
        Self { disk: Arc::clone(disk), path, is_kept: false }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Renames the file, replacing any file at `path`. It is still removed on drop unless `keep` is called.
    pub(super) fn rename(&mut self, path: PathBuf) -> Result<(), LogError> {
        self.disk.rename(&self.path, &path).map_err(LogError::io("rename", &self.path))?;
        self.path = path;
        Ok(())
    }

    pub(super) fn keep(&mut self) {
        self.is_kept = true;
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        if !self.is_kept {
            // If this fails, the next compaction or recovery deals with the file.
            let _ = self.disk.remove_file(&self.path);
        }
    }
}

/// A segment that is being written.
pub(super) struct OutputSegment {
    temp_file: TempFile,
    file: Arc<dyn DiskFile>,
    info: SegmentInfo,
    entries: Vec<IndexEntry>,
    index_interval_bytes: u32,
    /// The end offset of the last source segment.
    end: Offset,
    /// The latest modification time of the source segments.
    modified: Option<TimestampMs>,
    /// Buffered bytes that have not been written to the file yet.
    pending: Vec<u8>,
    file_bytes: u64,
    unsynced_bytes: u64,
    /// Bytes written since the last call to `take_written_bytes`.
    written_bytes: u64,
}

/// A segment that has been completely written and synced.
pub(super) struct FinishedSegment {
    pub(super) info: SegmentInfo,
    pub(super) entries: Vec<IndexEntry>,
}

impl OutputSegment {
    /// Creates the temporary file in the partition directory `dir`.
    pub(super) fn begin(
        disk: &Arc<dyn Disk>,
        dir: &Path,
        base_offset: Offset,
        index_interval_bytes: u32,
    ) -> Result<Self, LogError> {
        let (temp_file, file) = TempFile::create(disk, unfinished_path(dir, base_offset, 0))?;
        Ok(Self {
            temp_file,
            file,
            info: SegmentInfo::empty(base_offset),
            entries: Vec::new(),
            index_interval_bytes,
            end: base_offset,
            modified: None,
            pending: Vec::new(),
            file_bytes: 0,
            unsynced_bytes: 0,
            written_bytes: 0,
        })
    }

    /// The size of the batches so far, including buffered ones.
    pub(super) fn bytes(&self) -> u64 {
        self.info.bytes
    }

    /// The bytes written to the file since the last call.
    pub(super) fn take_written_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.written_bytes)
    }

    /// Appends a batch, preceded by an empty batch if there is a gap in the offsets.
    pub(super) fn push(&mut self, batch: &[u8]) -> Result<(), LogError> {
        let span = BatchSpan::parse(batch).map_err(|reason| self.corruption_error(reason))?;
        self.fill_gap_to(span.base_offset)?;
        self.put(&span, batch)
    }

    /// Records that `source`, whose file has the modification time `modified`, has been copied completely.
    pub(super) fn note_end(&mut self, source: &SegmentInfo, modified: Option<TimestampMs>) {
        self.end = source.next_offset;
        self.modified = self.modified.max(modified);
        self.info.compactions = self.info.compactions.max(source.compactions);
    }

    /// Fills any gap up to the end of the last source segment and writes out the buffer.
    pub(super) fn flush(&mut self) -> Result<(), LogError> {
        self.fill_gap_to(self.end)?;
        self.write_pending()
    }

    /// Flushes and syncs the file.
    pub(super) fn finish(mut self) -> Result<(FinishedSegment, TempFile), LogError> {
        self.flush()?;
        assert_eq!(self.file_bytes, self.info.bytes, "every batch of the segment is in its file");
        if let Some(modified) = self.modified {
            // Retention uses the modification time for records without a timestamp. If setting it fails, they are only
            // retained longer.
            let _ = self.file.set_modified(modified);
        }
        self.sync()?;
        let info = SegmentInfo { compactions: self.info.compactions.saturating_add(1), ..self.info };
        Ok((FinishedSegment { info, entries: self.entries }, self.temp_file))
    }

    /// Appends an empty batch that covers the gap between the end of the output and `offset`, if there is one.
    fn fill_gap_to(&mut self, offset: Offset) -> Result<(), LogError> {
        let count = offset.0 - self.info.next_offset.0;
        if count == 0 {
            return Ok(());
        }
        let last_delta =
            i32::try_from(count - 1).map_err(|_| self.corruption_error("the segment has too many offsets"))?;
        let empty = BatchBuilder::new().at(self.info.next_offset, 0).last_offset_delta(last_delta).build();
        let empty = empty.map_err(|_| self.corruption_error("an empty batch cannot be written"))?;
        let span = BatchSpan::parse(&empty).map_err(|reason| self.corruption_error(reason))?;
        self.put(&span, &empty)
    }

    fn put(&mut self, span: &BatchSpan, batch: &[u8]) -> Result<(), LogError> {
        assert_eq!(span.base_offset, self.info.next_offset, "the offsets of a segment are contiguous");
        index::note_batch(&mut self.entries, &self.info, span, self.index_interval_bytes);
        self.info.add(span);
        if self.pending.len() + batch.len() > WRITE_BYTES {
            self.write_pending()?;
        }

        if batch.len() > WRITE_BYTES {
            self.write(batch)?;
        } else {
            self.pending.extend_from_slice(batch);
        }

        if self.unsynced_bytes >= SYNC_BYTES {
            self.sync()?;
        }
        Ok(())
    }

    fn write_pending(&mut self) -> Result<(), LogError> {
        let mut pending = std::mem::take(&mut self.pending);
        if !pending.is_empty() {
            self.write(&pending)?;
        }
        pending.clear();
        self.pending = pending;
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), LogError> {
        self.file.write_all_at(bytes, self.file_bytes).map_err(LogError::io("write", self.temp_file.path()))?;
        let len = bytes.len() as u64;
        self.file_bytes += len;
        self.unsynced_bytes += len;
        self.written_bytes += len;
        Ok(())
    }

    fn sync(&mut self) -> Result<(), LogError> {
        self.file.sync_data().map_err(LogError::io("sync", self.temp_file.path()))?;
        self.unsynced_bytes = 0;
        Ok(())
    }

    fn corruption_error(&self, reason: &'static str) -> LogError {
        let path = self.temp_file.path.clone();
        let offset = self.info.next_offset;
        let position = self.info.bytes;
        LogError::Corrupt { path, offset, position, reason }
    }
}
