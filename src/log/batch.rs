//! The batch header fields that the log needs, and checksum checks.

use std::io;

use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_batch::{BatchError, BatchHeader};
use streamkeeper_storage::disk::DiskFile;

pub(super) const HEADER_BYTES: usize = BatchHeader::LEN;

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
