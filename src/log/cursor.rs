//! The cursor over the batches of a segment file.
//!
//! Moving the cursor checks only headers. A caller must verify a batch before it relies on the batch's contents or skips
//! it because of its header. Compaction gives a rewritten batch a new checksum, which would hide earlier corruption.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_batch::BatchHeader;
use streamkeeper_storage::disk::{Disk, DiskFile, OpenMode};

use super::batch::{BatchPosition, BatchSpan, HEADER_BYTES, crc_in_file_is_valid, crc_is_valid};
use super::error::{LogError, try_alloc_buffer};
use super::segment_info::SegmentInfo;

/// The default read size, large enough that small batches do not each cost a system call.
pub(super) const WINDOW_BYTES: usize = 64 * 1024;
/// The read size after an index lookup: the typical distance from an index entry to the target batch.
pub(super) const SKIP_WINDOW_BYTES: usize = 4096 + HEADER_BYTES;
/// The read size for the whole contents of a segment.
const BULK_WINDOW_BYTES: usize = 256 * 1024;

/// Maximum batch size for which a buffer is allocated right away. A larger batch is verified first,
/// because its length field may be corrupt.
const TRUSTED_BYTES_MAX: usize = 4 * 1024 * 1024;

pub(super) const WRONG_CHECKSUM: &str = "the checksum of the batch is wrong";
pub(super) const WRONG_BASE_OFFSET: &str = "the batch has an unexpected base offset";
const ENDS_TOO_EARLY: &str = "the last batch ends too early";

/// Iterates over the batches of a file, checking that each has the expected base offset and fits in the file.
pub(super) struct BatchCursor {
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    next: BatchPosition,
    /// The file position at which the batches end.
    end: u64,
    /// The offset at which they must end, if it is known.
    end_offset: Option<Offset>,
    /// The read buffer, which holds the file's bytes from position `window_start` on.
    window: Vec<u8>,
    window_start: u64,
    /// The number of bytes to read at a time, unless a batch is larger.
    window_bytes: usize,
    batch_bytes_max: usize,
}

/// A complete, verified batch.
pub(super) struct Batch<'a> {
    /// The batch's position in the segment file.
    pub(super) position: u64,
    pub(super) span: BatchSpan,
    pub(super) header: BatchHeader,
    /// The entire batch, including the header.
    pub(super) bytes: &'a [u8],
}

impl BatchCursor {
    /// Covers the batches from `start` up to the file position `end`.
    pub(super) fn new(file: Arc<dyn DiskFile>, path: PathBuf, start: BatchPosition, end: u64) -> Self {
        Self {
            file,
            path,
            next: start,
            end,
            end_offset: None,
            window: Vec::new(),
            window_start: 0,
            window_bytes: WINDOW_BYTES,
            batch_bytes_max: usize::MAX,
        }
    }

    /// Opens the first `bytes` of a segment file whose end offset is not known.
    pub(super) fn open(disk: &dyn Disk, path: &Path, base_offset: Offset, bytes: u64) -> Result<Self, LogError> {
        let file = disk.open(path, OpenMode::Read).map_err(LogError::io("open", path))?;
        Ok(Self::new(file, path.to_owned(), BatchPosition { position: 0, offset: base_offset }, bytes))
    }

    /// Opens a segment file to read all the batches that `info` describes.
    pub(super) fn open_whole(disk: &dyn Disk, path: &Path, info: &SegmentInfo) -> Result<Self, LogError> {
        let cursor = Self::open(disk, path, info.base_offset, info.bytes)?;
        Ok(cursor.ending_at(info.next_offset).with_window(BULK_WINDOW_BYTES))
    }

    /// Makes it an error if the last batch does not end at `offset`.
    pub(super) fn ending_at(self, offset: Offset) -> Self {
        Self { end_offset: Some(offset), ..self }
    }

    pub(super) fn with_window(self, window_bytes: usize) -> Self {
        Self { window_bytes, ..self }
    }

    /// Sets the maximum batch size. Reading a larger batch returns an error instead of allocating a buffer for it.
    pub(super) fn limited_to(self, batch_bytes_max: usize) -> Self {
        Self { batch_bytes_max, ..self }
    }

    pub(super) fn seek(&mut self, next: BatchPosition) {
        self.next = next;
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// The file's modification time, if available.
    pub(super) fn modified(&self) -> Option<TimestampMs> {
        self.file.modified().ok()
    }

    /// The file position of the next batch.
    pub(super) fn position(&self) -> u64 {
        self.next.position
    }

    /// The next batch's base offset.
    pub(super) fn offset(&self) -> Offset {
        self.next.offset
    }

    /// Returns the position and span of the next batch, or `None` at the end.
    pub(super) fn next(&mut self) -> Result<Option<(u64, BatchSpan)>, LogError> {
        let BatchPosition { position, offset } = self.next;
        let remaining = self.bytes_from(position);
        if remaining == 0 {
            let is_complete = self.end_offset.is_none_or(|end| end == offset);
            return if is_complete { Ok(None) } else { Err(self.corrupt(ENDS_TOO_EARLY)) };
        }
        if remaining < HEADER_BYTES {
            return Err(self.corrupt("the file ends within a batch header"));
        }

        self.fill(position, HEADER_BYTES, &unobserved)?;
        let span = BatchSpan::parse(self.buffered_from(position)).map_err(|reason| self.corrupt(reason))?;
        // Offsets are assigned consecutively, without gaps. So this check detects a corrupt base offset, which the
        // batch's checksum does not cover.
        if span.base_offset != offset {
            return Err(self.corrupt(WRONG_BASE_OFFSET));
        }
        if span.bytes as usize > remaining {
            return Err(self.corrupt("the file ends within a batch"));
        }

        self.next = BatchPosition { position: position + u64::from(span.bytes), offset: span.next_offset };
        Ok(Some((position, span)))
    }

    /// Returns the position and span of the batch that contains `offset`, which must be in the segment. The batch's
    /// length is safe to allocate.
    pub(super) fn find(&mut self, offset: Offset) -> Result<(u64, BatchSpan), LogError> {
        while let Some((position, span)) = self.next()? {
            if span.next_offset > offset {
                // A valid header after the batch confirms its length, which saves reading the batch twice.
                if span.bytes as usize > TRUSTED_BYTES_MAX && self.next().is_err() {
                    self.verify(position, &span)?;
                }
                return Ok((position, span));
            }
        }
        Err(self.corrupt(ENDS_TOO_EARLY))
    }

    /// Reads and verifies the next batch. `before_read` is called with the size of each file read and can cancel the
    /// read by returning an error.
    pub(super) fn next_batch<E: From<LogError>>(
        &mut self,
        before_read: &dyn Fn(usize) -> Result<(), E>,
    ) -> Result<Option<Batch<'_>>, E> {
        self.fill(self.next.position, HEADER_BYTES, before_read)?;
        let Some((position, span)) = self.next()? else { return Ok(None) };
        self.read(position, span, before_read).map(Some)
    }

    /// Reads and verifies a batch that the cursor has passed.
    pub(super) fn read<E: From<LogError>>(
        &mut self,
        position: u64,
        span: BatchSpan,
        before_read: &dyn Fn(usize) -> Result<(), E>,
    ) -> Result<Batch<'_>, E> {
        let len = span.bytes as usize;
        if len > TRUSTED_BYTES_MAX.min(self.batch_bytes_max) && len > self.buffered_from(position).len() {
            self.verify(position, &span)?;
            if len > self.batch_bytes_max {
                return Err(LogError::too_large(len, &self.path).into());
            }
        }
        self.fill(position, len, before_read)?;
        self.verify(position, &span)?;
        let (bytes, _) = self.buffered_from(position).split_at(len);
        Ok(Batch { position, span, header: self.header(position), bytes })
    }

    /// The whole header of the batch at `position`, which the cursor has just returned.
    pub(super) fn header(&self, position: u64) -> BatchHeader {
        BatchHeader::parse(self.buffered_from(position)).expect("the cursor has just parsed this header")
    }

    /// Fails unless a batch that the cursor has passed has a valid checksum.
    pub(super) fn verify(&self, position: u64, span: &BatchSpan) -> Result<(), LogError> {
        if self.has_valid_crc(position, span)? {
            return Ok(());
        }
        Err(self.corrupt_at(BatchPosition { position, offset: span.base_offset }, WRONG_CHECKSUM))
    }

    /// Checks a batch that the cursor has passed, without a buffer of its size.
    pub(super) fn has_valid_crc(&self, position: u64, span: &BatchSpan) -> Result<bool, LogError> {
        let len = span.bytes as usize;
        match self.buffered_from(position).get(..len) {
            Some(batch) => Ok(crc_is_valid(batch)),
            None => crc_in_file_is_valid(&*self.file, position, len).map_err(|error| self.read_error(error)),
        }
    }

    /// Fills `buffer` from `position`, bypassing the cursor's own buffer.
    pub(super) fn read_into(&self, buffer: &mut [u8], position: u64) -> Result<(), LogError> {
        self.file.read_exact_at(buffer, position).map_err(|error| self.read_error(error))
    }

    /// The bytes of the last file read.
    pub(super) fn into_window(self) -> Vec<u8> {
        self.window
    }

    /// The error for corruption at the next batch.
    pub(super) fn corrupt(&self, reason: &'static str) -> LogError {
        self.corrupt_at(self.next, reason)
    }

    pub(super) fn corrupt_at(&self, batch: BatchPosition, reason: &'static str) -> LogError {
        LogError::Corrupt { path: self.path.clone(), offset: batch.offset, position: batch.position, reason }
    }

    /// The number of bytes between `position` and the end.
    pub(super) fn bytes_from(&self, position: u64) -> usize {
        usize::try_from(self.end.saturating_sub(position)).unwrap_or(usize::MAX)
    }

    /// Ensures that `bytes` bytes from `position` on are buffered, or all bytes up to the end.
    fn fill<E: From<LogError>>(
        &mut self,
        position: u64,
        bytes: usize,
        before_read: &dyn Fn(usize) -> Result<(), E>,
    ) -> Result<(), E> {
        let remaining = self.bytes_from(position);
        if self.buffered_from(position).len() >= bytes.min(remaining) {
            return Ok(());
        }
        let len = remaining.min(bytes.max(self.window_bytes));
        before_read(len)?;

        // The cursor has no buffer until the read succeeds, so that it never trusts the result of a failed one.
        let mut window = std::mem::take(&mut self.window);
        if len > window.capacity() {
            drop(window);
            window = try_alloc_buffer(len, &self.path)?;
        }
        window.resize(len, 0);
        self.read_into(&mut window, position)?;
        (self.window, self.window_start) = (window, position);
        Ok(())
    }

    /// The part of the buffer from file position `position` on. It is empty if the buffer lies elsewhere.
    fn buffered_from(&self, position: u64) -> &[u8] {
        let Some(distance) = position.checked_sub(self.window_start) else { return &[] };
        let Ok(start) = usize::try_from(distance) else { return &[] };
        self.window.get(start..).unwrap_or_default()
    }

    fn read_error(&self, error: io::Error) -> LogError {
        LogError::io("read", &self.path)(error)
    }
}

/// The `before_read` of a caller that neither counts nor cancels reads.
#[expect(clippy::unnecessary_wraps, reason = "the signature is that of the callback")]
pub(super) fn unobserved(_bytes: usize) -> Result<(), LogError> {
    Ok(())
}
