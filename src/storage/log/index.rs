//! A segment's sparse index, which maps an offset or a timestamp to the file position at which to start scanning.
//!
//! One index replaces Kafka's `OffsetIndex` and `TimeIndex`. Each entry holds the offset and position of a batch and
//! the largest timestamp before that batch. The active segment's index is kept in memory and written to a file when the
//! segment is closed. An index can always be rebuilt from its segment, so an invalid index file is never treated as
//! corruption.

use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::types::{Offset, TimestampMs};

use super::batch::{BatchSpan, HeaderWalk, WALK_WINDOW_BYTES, WalkError};
use super::codec::{Cursor, SEGMENT_INFO_BYTES, put_crc, put_segment_info, verify_crc};
use super::segment_info::SegmentInfo;
use crate::disk::{Disk, DiskFile, OpenMode};

const MAGIC: [u8; 8] = *b"SKINDEX\x01";
const ENTRY_BYTES: usize = 16;
const CRC_BYTES: usize = 4;
/// The header holds the magic, the segment info, the entry count and a checksum, so it can be read without the entries.
pub(super) const INDEX_HEADER_BYTES: usize = MAGIC.len() + SEGMENT_INFO_BYTES + 4 + CRC_BYTES;
/// The entry interval of a rebuilt index, which is Kafka's default `index.interval.bytes`.
pub(super) const DEFAULT_INTERVAL_BYTES: u32 = 4096;
/// The timestamp that [`scan`] gives to a batch with an invalid checksum.
pub(super) const UNKNOWN_TIMESTAMP: TimestampMs = TimestampMs(i64::MAX);

/// The index entry for one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct IndexEntry {
    /// The batch's base offset, relative to the segment's base offset.
    pub(super) relative_offset: u32,
    /// The batch's position in the segment file.
    pub(super) position: u32,
    /// The largest timestamp of all earlier batches, or -1 if there is none. It never decreases from one entry to the
    /// next.
    pub(super) largest_before: TimestampMs,
}

impl IndexEntry {
    /// The beginning of any segment.
    pub(super) const START: Self = Self { relative_offset: 0, position: 0, largest_before: TimestampMs(-1) };
}

/// Returns the entry for the next batch appended to the segment. Returns `None` if the relative offset or the position
/// exceeds 32 bits, which the writer prevents by rolling the segment.
pub(super) fn entry_after(info: &SegmentInfo) -> Option<IndexEntry> {
    let relative_offset = u32::try_from(info.next_offset.0.saturating_sub(info.base_offset.0)).ok()?;
    Some(IndexEntry {
        relative_offset,
        position: u32::try_from(info.bytes).ok()?,
        largest_before: info.largest_timestamp(),
    })
}

/// Call before `batch` is appended. Adds an entry if there is none yet, or if the batch starts at least
/// `interval_bytes` past the last entry.
pub(super) fn note_batch(entries: &mut Vec<IndexEntry>, info: &SegmentInfo, batch: &BatchSpan, interval_bytes: u32) {
    let Some(entry) = entry_after(&SegmentInfo { next_offset: batch.base_offset, ..*info }) else { return };
    let is_due = entries.last().is_none_or(|last| entry.position.saturating_sub(last.position) >= interval_bytes);
    if is_due {
        entries.push(entry);
    }
}

/// The last entry at or before an offset.
pub(super) fn floor_of_offset(entries: &[IndexEntry], base_offset: Offset, offset: Offset) -> Option<IndexEntry> {
    let relative = offset.0.saturating_sub(base_offset.0);
    let after = entries.partition_point(|entry| i64::from(entry.relative_offset) <= relative);
    entries.get(after.checked_sub(1)?).copied()
}

/// Returns the last entry whose `largest_before` is below `timestamp`. The first batch with a timestamp of at least
/// `timestamp` is at or after this entry.
pub(super) fn floor_of_timestamp(entries: &[IndexEntry], timestamp: TimestampMs) -> Option<IndexEntry> {
    let after = entries.partition_point(|entry| entry.largest_before < timestamp);
    entries.get(after.checked_sub(1)?).copied()
}

/// Reads the batches after those that `info` describes, up to `end`. Returns the updated info. The batches that were
/// read are added to `entries`, even if the scan fails.
///
/// A batch with an invalid checksum is given the highest possible timestamp. A timestamp lookup therefore reaches it
/// and reports the corruption instead of skipping it. Reads of other batches are unaffected.
pub(super) fn scan(
    file: Arc<dyn DiskFile>,
    mut info: SegmentInfo,
    end: ScanEnd,
    entries: &mut Vec<IndexEntry>,
) -> Result<SegmentInfo, WalkError> {
    let mut walk = HeaderWalk::new(file, info.bytes, info.next_offset, end.bytes, WALK_WINDOW_BYTES);
    while walk.offset() < end.offset {
        let Some((position, mut batch)) = walk.next()? else { break };
        if !walk.has_valid_crc(position, &batch)? {
            // A corrupt header may only appear to reach the end offset, and recovery would truncate the batches after
            // it. The next header or the end of the file must therefore confirm it.
            if batch.next_offset == end.offset && walk.next().is_err() {
                let reason = "the checksum of the batch is wrong";
                return Err(WalkError::Corrupt { position, offset: batch.base_offset, reason });
            }
            batch.max_timestamp = UNKNOWN_TIMESTAMP;
        }
        note_batch(entries, &info, &batch, DEFAULT_INTERVAL_BYTES);
        info.add(&batch);
    }

    if info.next_offset == end.offset {
        return Ok(info);
    }
    let reason = if info.next_offset < end.offset {
        "the file ends too early"
    } else {
        "a batch extends past the log end offset"
    };
    Err(WalkError::Corrupt { position: walk.position(), offset: walk.offset(), reason })
}

/// The point at which a scan must end.
#[derive(Clone, Copy, Debug)]
pub(super) struct ScanEnd {
    /// The offset after the last batch. The scan must reach it exactly.
    pub(super) offset: Offset,
    /// The maximum number of bytes to read.
    pub(super) bytes: u64,
}

/// Encodes the index file of a closed segment.
pub(super) fn encode(info: &SegmentInfo, entries: &[IndexEntry]) -> Vec<u8> {
    let mut out = Vec::with_capacity(INDEX_HEADER_BYTES + entries.len() * ENTRY_BYTES + CRC_BYTES);
    out.extend(MAGIC);
    put_segment_info(&mut out, info);
    out.extend(u32::try_from(entries.len()).expect("each entry has its own 32-bit position").to_be_bytes());
    put_crc(&mut out);
    for entry in entries {
        out.extend(entry.relative_offset.to_be_bytes());
        out.extend(entry.position.to_be_bytes());
        out.extend(entry.largest_before.0.to_be_bytes());
    }
    put_crc(&mut out);
    out
}

/// Decodes the header of an index file into the segment info and the entry count. Returns `None` if the header is
/// invalid.
pub(super) fn decode_header(bytes: &[u8]) -> Option<(SegmentInfo, usize)> {
    let header: &[u8; INDEX_HEADER_BYTES] = bytes.first_chunk()?;
    let mut cursor = Cursor(verify_crc(header)?);
    if cursor.array()? != MAGIC {
        return None;
    }
    let info = cursor.segment_info()?;
    let entry_count = cursor.u32()? as usize;
    Some((info, entry_count))
}

/// Reads an index file. Returns `None` if it is missing, unreadable or invalid.
pub(super) fn load(disk: &dyn Disk, path: &Path) -> Option<(SegmentInfo, Vec<IndexEntry>)> {
    let file = disk.open(path, OpenMode::Read).ok()?;
    let len = usize::try_from(file.len().ok()?).ok()?;
    let mut bytes = vec![0; len];
    file.read_exact_at(&mut bytes, 0).ok()?;
    decode(&bytes)
}

/// Decodes a complete index file. Returns `None` if it is invalid.
pub(super) fn decode(bytes: &[u8]) -> Option<(SegmentInfo, Vec<IndexEntry>)> {
    let (info, count) = decode_header(bytes)?;
    let content = verify_crc(bytes)?;
    let mut cursor = Cursor(content.get(INDEX_HEADER_BYTES..)?);
    if count.checked_mul(ENTRY_BYTES)? != cursor.0.len() {
        return None;
    }

    let mut entries: Vec<IndexEntry> = Vec::with_capacity(count);
    for _ in 0..count {
        let entry = IndexEntry {
            relative_offset: cursor.u32()?,
            position: cursor.u32()?,
            largest_before: TimestampMs(cursor.i64()?),
        };
        let is_in_order = entries.last().is_none_or(|last| {
            last.relative_offset < entry.relative_offset
                && last.position < entry.position
                && last.largest_before <= entry.largest_before
        });
        if !is_in_order || u64::from(entry.position) >= info.bytes {
            return None;
        }
        entries.push(entry);
    }
    Some((info, entries))
}
