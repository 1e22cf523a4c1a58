//! Reads a segment's batches sequentially and verifies each one. Compaction gives a rewritten batch a new checksum, so
//! without this check it would hide earlier corruption.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_batch::BatchHeader;
use streamkeeper_storage::disk::{Disk, DiskFile, OpenMode};

use super::batch::{BatchSpan, HEADER_BYTES, TRUSTED_BYTES_MAX, crc_in_file_is_valid, crc_is_valid};
use super::error::{LogError, try_alloc_buffer};
use super::segment_info::SegmentInfo;

/// The read size, unless a single batch is larger.
const CHUNK_BYTES: usize = 256 * 1024;

/// A sequential reader over the batches of one segment.
pub(super) struct BatchReader {
    path: PathBuf,
    info: SegmentInfo,
    file: Arc<dyn DiskFile>,
    chunk: Vec<u8>,
    /// The file position of `chunk`.
    chunk_start: u64,
    /// The position of the next batch within `chunk`.
    cursor: usize,
    /// The next batch's base offset.
    offset: Offset,
    batch_bytes_max: usize,
}

/// A complete, verified batch.
pub(super) struct Batch<'a> {
    /// The batch's position in the segment file.
    pub(super) position: u64,
    pub(super) header: BatchHeader,
    /// The entire batch, including the header.
    pub(super) bytes: &'a [u8],
}

impl BatchReader {
    /// Opens the segment file at `path`, positioned at its first batch.
    pub(super) fn open(disk: &dyn Disk, path: &Path, info: SegmentInfo) -> Result<Self, LogError> {
        let file = disk.open(path, OpenMode::Read).map_err(LogError::io("open", path))?;
        let offset = info.base_offset;
        Ok(Self {
            path: path.to_owned(),
            info,
            file,
            chunk: Vec::new(),
            chunk_start: 0,
            cursor: 0,
            offset,
            batch_bytes_max: usize::MAX,
        })
    }

    /// Sets the maximum batch size. Reading a larger batch returns an error instead of allocating a buffer for it.
    pub(super) fn limited_to(self, batch_bytes_max: usize) -> Self {
        Self { batch_bytes_max, ..self }
    }

    /// Moves to the batch at `position`, whose base offset must be `offset`.
    pub(super) fn seek(&mut self, position: u64, offset: Offset) {
        self.chunk.clear();
        self.chunk_start = position;
        self.cursor = 0;
        self.offset = offset;
    }

    /// The file's modification time, if available.
    pub(super) fn modified(&self) -> Option<TimestampMs> {
        self.file.modified().ok()
    }

    /// Returns the next batch, or `None` at the end of the segment. `before_read` is called with the size of each file
    /// read and can cancel the read by returning an error.
    pub(super) fn next<E: From<LogError>>(
        &mut self,
        before_read: &dyn Fn(usize) -> Result<(), E>,
    ) -> Result<Option<Batch<'_>>, E> {
        if self.position() == self.info.bytes && self.offset == self.info.next_offset {
            return Ok(None);
        }
        self.fill(HEADER_BYTES, before_read)?;
        let Some((header, span)) = self.parse_header() else { return Err(self.corruption_error().into()) };
        self.fill(header.total_len(), before_read)?;
        let position = self.position();
        let start = self.cursor;
        let is_valid = self.chunk.get(start..start + header.total_len()).is_some_and(crc_is_valid);
        if !is_valid {
            return Err(self.corruption_error().into());
        }

        self.cursor += header.total_len();
        self.offset = span.next_offset;
        let bytes = self.chunk.get(start..self.cursor).expect("the batch has just been verified");
        Ok(Some(Batch { position, header, bytes }))
    }

    /// Returns `None` if the next header is invalid or has an unexpected base offset.
    fn parse_header(&self) -> Option<(BatchHeader, BatchSpan)> {
        let bytes = self.chunk.get(self.cursor..)?;
        let header = BatchHeader::parse(bytes).ok()?;
        let span = BatchSpan::parse(bytes).ok()?;
        (span.base_offset == self.offset).then_some((header, span))
    }

    fn corruption_error(&self) -> LogError {
        LogError::Corrupt {
            path: self.path.clone(),
            offset: self.offset,
            position: self.position(),
            reason: "the batch is incomplete or has a wrong offset or checksum",
        }
    }

    fn position(&self) -> u64 {
        self.chunk_start + self.cursor as u64
    }

    /// Ensures that at least `bytes` bytes are buffered, counted from the start of the next batch.
    fn fill<E: From<LogError>>(&mut self, bytes: usize, before_read: &dyn Fn(usize) -> Result<(), E>) -> Result<(), E> {
        if self.chunk.len() - self.cursor >= bytes {
            return Ok(());
        }
        let position = self.position();
        let remaining = usize::try_from(self.info.bytes.saturating_sub(position)).unwrap_or(usize::MAX);
        if remaining < bytes {
            return Err(self.corruption_error().into());
        }

        let len = remaining.min(bytes.max(CHUNK_BYTES));
        before_read(len)?;
        if bytes > TRUSTED_BYTES_MAX.min(self.batch_bytes_max) {
            let is_valid =
                crc_in_file_is_valid(&*self.file, position, bytes).map_err(LogError::io("read", &self.path))?;
            if !is_valid {
                return Err(self.corruption_error().into());
            }
            if bytes > self.batch_bytes_max {
                return Err(LogError::too_large(bytes, &self.path).into());
            }
        }

        self.chunk_start = position;
        self.cursor = 0;
        if len > self.chunk.capacity() {
            // Frees the old chunk before the new one is allocated.
            self.chunk = Vec::new();
            self.chunk = try_alloc_buffer(len, &self.path)?;
        }

        self.chunk.resize(len, 0);
        self.file.read_exact_at(&mut self.chunk, position).map_err(LogError::io("read", &self.path))?;
        Ok(())
    }
}
