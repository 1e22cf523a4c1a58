//! A segment's sparse index, which maps an offset or a timestamp to the file position at which to start scanning.
//!
//! One index replaces Kafka's `OffsetIndex` and `TimeIndex`. Each entry holds the offset and position of a batch and
//! the largest timestamp before that batch. An index can always be rebuilt from its segment, so an invalid index file
//! is never treated as corruption.

use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_storage::disk::{Disk, DiskFile, OpenMode};

use super::batch::{BatchPosition, BatchSpan};
use super::codec::{Cursor, SEGMENT_INFO_BYTES, put_crc, put_segment_info, verify_crc};
use super::cursor::{BatchCursor, WRONG_CHECKSUM};
use super::error::LogError;
use super::segment_info::SegmentInfo;

const MAGIC: [u8; 8] = *b"SKINDEX\x01";
pub(super) const ENTRY_BYTES: usize = 16;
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

/// The last entry that satisfies `is_before`, which must hold for a prefix of the entries.
pub(super) fn floor(entries: &[IndexEntry], is_before: &dyn Fn(&IndexEntry) -> bool) -> Option<IndexEntry> {
    entries.get(entries.partition_point(is_before).checked_sub(1)?).copied()
}

/// Reads the batches after those that `info` describes, up to `end`. Returns the updated info. The batches that were
/// read are added to `entries`, even if the scan fails.
///
/// A batch with an invalid checksum is given the highest possible timestamp. A timestamp lookup therefore reaches it
/// and reports the corruption instead of skipping it. Reads of other batches are unaffected.
pub(super) fn scan(
    file: Arc<dyn DiskFile>,
    path: &Path,
    mut info: SegmentInfo,
    end: ScanEnd,
    entries: &mut Vec<IndexEntry>,
) -> Result<SegmentInfo, LogError> {
    let start = BatchPosition { position: info.bytes, offset: info.next_offset };
    let mut cursor = BatchCursor::new(file, path.to_owned(), start, end.bytes);
    while cursor.offset() < end.offset {
        let Some((position, mut batch)) = cursor.next()? else { break };
        if !cursor.has_valid_crc(position, &batch)? {
            // A corrupt header may only appear to reach the end offset, and recovery would truncate the batches after
            // it. The next header or the end of the file must therefore confirm it.
            if batch.next_offset == end.offset && cursor.next().is_err() {
                return Err(cursor.corrupt_at(BatchPosition { position, offset: batch.base_offset }, WRONG_CHECKSUM));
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
    Err(cursor.corrupt(reason))
}

/// The point at which a scan must end.
#[derive(Clone, Copy, Debug)]
pub(super) struct ScanEnd {
    /// The offset after the last batch. The scan must reach it exactly.
    pub(super) offset: Offset,
    /// The maximum number of bytes to read.
    pub(super) bytes: u64,
}

/// Encodes an index file for the batches that `info` describes.
pub(super) fn encode(info: &SegmentInfo, entries: &[IndexEntry]) -> Vec<u8> {
    let mut out = encode_header(info, entries.len());
    out.extend(encode_entries(entries));
    put_crc(&mut out);
    out
}

pub(super) fn encode_header(info: &SegmentInfo, entry_count: usize) -> Vec<u8> {
    let mut out = MAGIC.to_vec();
    put_segment_info(&mut out, info);
    out.extend(u32::try_from(entry_count).expect("each entry has its own 32-bit position").to_be_bytes());
    put_crc(&mut out);
    out
}

pub(super) fn encode_entries(entries: &[IndexEntry]) -> Vec<u8> {
    let mut out = Vec::with_capacity(entries.len() * ENTRY_BYTES + CRC_BYTES);
    for entry in entries {
        out.extend(entry.relative_offset.to_be_bytes());
        out.extend(entry.position.to_be_bytes());
        out.extend(entry.largest_before.0.to_be_bytes());
    }
    out
}

pub(super) fn decode_entries(bytes: &[u8]) -> Vec<IndexEntry> {
    let mut cursor = Cursor(bytes);
    let mut entries = Vec::with_capacity(bytes.len() / ENTRY_BYTES);
    while let (Some(relative_offset), Some(position), Some(largest)) = (cursor.u32(), cursor.u32(), cursor.i64()) {
        entries.push(IndexEntry { relative_offset, position, largest_before: TimestampMs(largest) });
    }
    entries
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
    let mut header = [0; INDEX_HEADER_BYTES];
    file.read_exact_at(&mut header, 0).ok()?;
    // The header has its own checksum, so a corrupt file causes no large allocation.
    let len = INDEX_HEADER_BYTES + decode_header(&header)?.1.checked_mul(ENTRY_BYTES)? + CRC_BYTES;
    if file.len().ok()? != len as u64 {
        return None;
    }
    let mut bytes = vec![0; len];
    file.read_exact_at(&mut bytes, 0).ok()?;
    decode(&bytes)
}

/// Decodes a complete index file. Returns `None` if it is invalid.
pub(super) fn decode(bytes: &[u8]) -> Option<(SegmentInfo, Vec<IndexEntry>)> {
    let (info, count) = decode_header(bytes)?;
    let content = verify_crc(bytes)?.get(INDEX_HEADER_BYTES..)?;
    if count.checked_mul(ENTRY_BYTES)? != content.len() {
        return None;
    }
    let entries = decode_entries(content);
    let is_in_order = entries.is_sorted_by(|first, second| {
        first.relative_offset < second.relative_offset
            && first.position < second.position
            && first.largest_before <= second.largest_before
    });
    let is_within = entries.last().is_none_or(|last| u64::from(last.position) < info.bytes);
    (is_in_order && is_within).then_some((info, entries))
}
