//! The batch header fields that the log needs, checksum checks, and iteration over the batch headers of a segment file.

use std::io;
use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_batch::{BatchError, BatchHeader};
use streamkeeper_storage::disk::DiskFile;

use super::error::LogError;

pub(super) const HEADER_BYTES: usize = BatchHeader::LEN;

/// Read size for a sequential header walk, large enough that small batches do not each cost a system call.
pub(super) const WALK_WINDOW_BYTES: usize = 64 * 1024;

/// Maximum batch size for which a buffer is allocated right away. A larger batch is verified first,
/// because its length field may be corrupt.
pub(super) const TRUSTED_BYTES_MAX: usize = 4 * 1024 * 1024;

const CRC_CHUNK_BYTES: usize = 256 * 1024;

/// The leader epoch of every stored batch. The real epoch is filled in when the batch is fetched.
const LEADER_EPOCH: i32 = 0;

/// The offset range, size and maximum timestamp of one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchSpan {
    /// The offset of the first record.
    pub(super) base_offset: Offset,
    /// The offset after the last record.
    pub(super) next_offset: Offset,
    /// The total size, including the header.
    pub(super) bytes: u32,
    /// The maximum timestamp according to the header, or -1 if there is none.
    pub(super) max_timestamp: TimestampMs,
}

impl BatchSpan {
    /// Parses the batch header at the start of `bytes`. The records are not examined.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, &'static str> {
        let header = BatchHeader::parse(bytes).map_err(|error| match error {
            BatchError::Truncated => "shorter than a batch header",
            BatchError::UnsupportedMagic(_) => "the batch's magic byte is not 2",
            _ => "the batch length is invalid",
        })?;
        let offset_count = i64::from(header.last_offset_delta) + 1;
        let next_offset = match header.base_offset.0.checked_add(offset_count) {
            Some(next_offset) if header.base_offset.0 >= 0 && offset_count > 0 => next_offset,
            _ => return Err("the batch's offsets are invalid"),
        };

        // The checksum does not cover the leader epoch, so compare it with the epoch that every stored batch has.
        if header.leader_epoch != LEADER_EPOCH {
            return Err("the batch's leader epoch is invalid");
        }

        Ok(Self {
            base_offset: header.base_offset,
            next_offset: Offset(next_offset),
            bytes: u32::try_from(header.total_len()).map_err(|_| "the batch length is invalid")?,
            max_timestamp: header.max_timestamp,
        })
    }
}

/// Where a batch starts.
#[derive(Clone, Copy)]
pub(super) struct BatchPosition {
    /// The position in the segment file.
    pub(super) position: u64,
    /// The batch's base offset.
    pub(super) offset: Offset,
}

/// Whether `batch` is a complete batch with a valid checksum.
pub(super) fn crc_is_valid(batch: &[u8]) -> bool {
    BatchHeader::parse(batch).is_ok_and(|header| header.check_crc(batch).is_ok())
}

/// Whether the batch of `len` bytes at `position` has a valid checksum. Reads in chunks, because `len` may be corrupt.
pub(super) fn crc_in_file_is_valid(file: &dyn DiskFile, position: u64, len: usize) -> io::Result<bool> {
    let mut chunk = vec![0; len.min(CRC_CHUNK_BYTES)];
    file.read_exact_at(&mut chunk, position)?;
    let Ok(header) = BatchHeader::parse(&chunk) else { return Ok(false) };
    if header.total_len() != len {
        return Ok(false);
    }

    let mut crc = crc32c::crc32c(chunk.get(BatchHeader::CRC_FROM..).expect("the range is in the parsed header"));
    for start in (0..len).step_by(CRC_CHUNK_BYTES).skip(1) {
        chunk.truncate(len - start);
        file.read_exact_at(&mut chunk, position + start as u64)?;
        crc = crc32c::crc32c_append(crc, &chunk);
    }
    Ok(crc == header.crc)
}

/// Iterates over the batch headers of a file, checking that each batch has the expected base offset and fits in the
/// file.
pub(super) struct HeaderWalk {
    file: Arc<dyn DiskFile>,
    /// The file position of the next batch.
    position: u64,
    /// The expected base offset of the next batch.
    offset: Offset,
    /// The file position at which the walk ends. No batch may extend past it.
    end: u64,
    /// The read buffer, which holds the file's bytes from position `window_start` on.
    window: Vec<u8>,
    window_start: u64,
    /// The number of bytes to read at a time.
    pub(super) window_bytes: usize,
}

/// An error that ends a header walk.
#[derive(Debug)]
pub(super) enum WalkError {
    Io(io::Error),
    /// The bytes at this position are not the expected batch.
    Corrupt {
        position: u64,
        offset: Offset,
        reason: &'static str,
    },
}

impl WalkError {
    /// Converts this to a `LogError` that names the file.
    pub(super) fn in_file(self, path: &Path) -> LogError {
        match self {
            Self::Io(source) => LogError::io("read", path)(source),
            Self::Corrupt { position, offset, reason } => {
                LogError::Corrupt { path: path.to_path_buf(), offset, position, reason }
            }
        }
    }
}

impl HeaderWalk {
    /// Starts at the batch at `position`, whose base offset must be `offset`. Reads `window_bytes` at a time.
    pub(super) fn new(file: Arc<dyn DiskFile>, position: u64, offset: Offset, end: u64, window_bytes: usize) -> Self {
        Self { file, position, offset, end, window: Vec::new(), window_start: 0, window_bytes }
    }

    pub(super) fn file(&self) -> &Arc<dyn DiskFile> {
        &self.file
    }

    /// The file position of the next batch.
    pub(super) fn position(&self) -> u64 {
        self.position
    }

    /// The next batch's base offset.
    pub(super) fn offset(&self) -> Offset {
        self.offset
    }

    /// Returns the position and span of the next batch, or `None` at the end.
    pub(super) fn next(&mut self) -> Result<Option<(u64, BatchSpan)>, WalkError> {
        let position = self.position;
        if position >= self.end {
            return Ok(None);
        }

        let offset = self.offset;
        let corrupt = |reason| WalkError::Corrupt { position, offset, reason };
        let remaining = self.end - position;
        if remaining < HEADER_BYTES as u64 {
            return Err(corrupt("the file ends within a batch header"));
        }

        let header = self.header_at(position, remaining)?;
        let span = BatchSpan::parse(header).map_err(corrupt)?;
        // Offsets are assigned consecutively, without gaps. So this check detects a corrupt base offset, which the
        // batch's checksum does not cover.
        if span.base_offset != offset {
            return Err(corrupt("the batch has an unexpected base offset"));
        }
        if u64::from(span.bytes) > remaining {
            return Err(corrupt("the file ends within a batch"));
        }

        self.position = position + u64::from(span.bytes);
        self.offset = span.next_offset;
        Ok(Some((position, span)))
    }

    /// Verifies the checksum of a batch returned by [`HeaderWalk::next`].
    pub(super) fn has_valid_crc(&self, position: u64, span: &BatchSpan) -> Result<bool, WalkError> {
        let bytes = span.bytes as usize;
        if let Some(batch) = self.buffered_from(position).get(..bytes) {
            return Ok(crc_is_valid(batch));
        }
        crc_in_file_is_valid(&*self.file, position, bytes).map_err(WalkError::Io)
    }

    /// The whole header of the batch at `position`, which [`HeaderWalk::next`] has just returned.
    pub(super) fn header(&self, position: u64) -> BatchHeader {
        BatchHeader::parse(self.buffered_from(position)).expect("the walk has just parsed this header")
    }

    /// Returns the buffered bytes starting at `position`, refilling the buffer if it does not hold a complete header.
    fn header_at(&mut self, position: u64, remaining: u64) -> Result<&[u8], WalkError> {
        if self.buffered_from(position).len() < HEADER_BYTES {
            let len = usize::try_from(remaining).unwrap_or(usize::MAX).min(self.window_bytes.max(HEADER_BYTES));
            self.window.resize(len, 0);
            self.file.read_exact_at(&mut self.window, position).map_err(WalkError::Io)?;
            self.window_start = position;
        }
        Ok(self.buffered_from(position))
    }

    /// The part of the buffer from file position `position` on. It is empty if the buffer lies elsewhere.
    fn buffered_from(&self, position: u64) -> &[u8] {
        let Some(distance) = position.checked_sub(self.window_start) else { return &[] };
        let Ok(start) = usize::try_from(distance) else { return &[] };
        self.window.get(start..).unwrap_or_default()
    }
}
