//! Encoding helpers for index and manifest files. All numbers are big-endian and fixed-width, and all input is
//! validated.

use streamkeeper_base::types::{Offset, TimestampMs};

use super::segment_info::{LargestTimestamp, SegmentInfo};

/// The encoded size of a [`SegmentInfo`].
pub(super) const SEGMENT_INFO_BYTES: usize = 48;

/// Reads numbers from the front of a byte slice. Each method returns `None` if too few bytes remain.
#[derive(Clone, Copy)]
pub(super) struct Cursor<'a>(pub(super) &'a [u8]);

impl Cursor<'_> {
    pub(super) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (array, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*array)
    }

    pub(super) fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    pub(super) fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_be_bytes)
    }

    pub(super) fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub(super) fn i64(&mut self) -> Option<i64> {
        self.array().map(i64::from_be_bytes)
    }

    /// Decodes a `SegmentInfo`. Returns `None` if its fields are inconsistent.
    pub(super) fn segment_info(&mut self) -> Option<SegmentInfo> {
        let base_offset = Offset(self.i64()?);
        let next_offset = Offset(self.i64()?);
        let compactions = self.u32()?;
        let bytes = u64::from(self.u32()?);
        let timestamp = TimestampMs(self.i64()?);
        let batch_offset = Offset(self.i64()?);
        let first_timestamp = TimestampMs(self.i64()?);
        let largest = (timestamp.0 >= 0).then_some(LargestTimestamp { timestamp, batch_offset });
        let has_valid_offsets = base_offset.0 >= 0 && base_offset <= next_offset;
        let is_largest_in_segment = largest.is_none() || (base_offset..next_offset).contains(&batch_offset);
        if !has_valid_offsets || !is_largest_in_segment {
            return None;
        }
        Some(SegmentInfo { base_offset, next_offset, bytes, largest, first_timestamp, compactions })
    }
}

/// The inverse of [`Cursor::segment_info`].
pub(super) fn put_segment_info(out: &mut Vec<u8>, info: &SegmentInfo) {
    let no_timestamp = LargestTimestamp { timestamp: TimestampMs(-1), batch_offset: Offset(-1) };
    let largest = info.largest.unwrap_or(no_timestamp);
    out.extend(info.base_offset.0.to_be_bytes());
    out.extend(info.next_offset.0.to_be_bytes());
    out.extend(info.compactions.to_be_bytes());
    // Recovery truncates the segment to this length, so a clamped value would lose batches.
    out.extend(u32::try_from(info.bytes).expect("a segment rolls before it reaches 2 GiB").to_be_bytes());
    out.extend(largest.timestamp.0.to_be_bytes());
    out.extend(largest.batch_offset.0.to_be_bytes());
    out.extend(info.first_timestamp.0.to_be_bytes());
}

/// Appends the checksum of the current contents of `out`.
pub(super) fn put_crc(out: &mut Vec<u8>) {
    let crc = crc32c::crc32c(out);
    out.extend(crc.to_be_bytes());
}

/// Verifies the trailing checksum and returns the bytes before it.
pub(super) fn verify_crc(bytes: &[u8]) -> Option<&[u8]> {
    let (content, crc) = bytes.split_last_chunk()?;
    (crc32c::crc32c(content) == u32::from_be_bytes(*crc)).then_some(content)
}
