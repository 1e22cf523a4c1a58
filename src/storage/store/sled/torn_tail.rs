//! Removes a torn batch that would make sled's recovery discard the whole log.
//!
//! Each segment header names the position up to which sled takes its log for durable. Recovery looks for the end of the
//! log from the highest such position, and finds no log if that segment is missing.
//!
//! If a flush ends at the end of a segment, the next batch first writes the new segment's header alone. The batch's later
//! headers then name the end of that header, although it has not been fsynced. A power loss can keep them and lose it.
//! This concerns the files of versions before 0.4.0. The reservation before each batch now holds that header back.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

pub(super) const SEGMENT_BYTES: u64 = 512 * 1024;
const HEADER_BYTES: u64 = 20;

struct Segment {
    file_position: u64,
    /// The last position in the log that sled took for durable when it began this segment.
    stable_position: u64,
}

/// Zeroes the segments after such a lost header in `file`, the database of the working copy `dir`.
pub(super) fn remove(dir: &Path, mut file: &File) -> io::Result<()> {
    let segments = read_segments(file)?;
    let Some(stable) = segments.values().map(|segment| segment.stable_position).max() else { return Ok(()) };
    let number = stable / SEGMENT_BYTES;
    let is_header_lost = stable % SEGMENT_BYTES == HEADER_BYTES - 1 && !segments.contains_key(&number);
    // Recovery does not look before its snapshot, so sled may have freed a segment there.
    if !is_header_lost || number < snapshot_position(dir)? / SEGMENT_BYTES {
        return Ok(());
    }
    for (_, segment) in segments.range(number..) {
        file.seek(SeekFrom::Start(segment.file_position))?;
        io::copy(&mut io::repeat(0).take(SEGMENT_BYTES), &mut file)?;
    }
    Ok(())
}

/// The position in the log from which sled's last read of `file` continues, or `None` for an empty log. sled reads whole
/// segments, so a recovery that gets further has read the last one.
pub(super) fn last_read_position(dir: &Path, file: &File) -> io::Result<Option<u64>> {
    let Some((number, _)) = read_segments(file)?.pop_last() else { return Ok(None) };
    Ok(Some((number * SEGMENT_BYTES + HEADER_BYTES).max(snapshot_position(dir)?)))
}

/// The segments with a valid header, by their number in the log.
fn read_segments(mut file: &File) -> io::Result<BTreeMap<u64, Segment>> {
    let mut segments = BTreeMap::new();
    let count = (file.metadata()?.len() + SEGMENT_BYTES - HEADER_BYTES) / SEGMENT_BYTES;
    for file_position in (0..count).map(|index| index * SEGMENT_BYTES) {
        let mut checksum = [0; 4];
        let mut positions = [[0; 8]; 2];
        file.seek(SeekFrom::Start(file_position))?;
        file.read_exact(&mut checksum)?;
        file.read_exact(positions.as_flattened_mut())?;

        let mut crc = flate2::Crc::new();
        crc.update(positions.as_flattened());
        if crc.sum() == !u32::from_le_bytes(checksum) {
            // The stable position of the first segments is -1.
            let [start, stable_position] =
                positions.map(|bytes| (i64::from_le_bytes(bytes) ^ i64::MAX).max(0).unsigned_abs());
            segments.insert(start / SEGMENT_BYTES, Segment { file_position, stable_position });
        }
    }
    Ok(segments)
}

/// The checksum of sled's newest snapshot, which a recovery writes. It has the log's end and the location of each page.
pub(super) fn snapshot_crc(dir: &Path) -> io::Result<u32> {
    match snapshot_position(dir)? {
        0 => Ok(0),
        position => Ok(crc32c::crc32c(&fs::read(dir.join(format!("snap.{position:016X}")))?)),
    }
}

/// The position in the log that sled's newest snapshot covers, or 0 if there is none.
fn snapshot_position(dir: &Path) -> io::Result<u64> {
    let mut newest = 0;
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let position = name.to_str().and_then(|name| u64::from_str_radix(name.strip_prefix("snap.")?, 16).ok());
        newest = newest.max(position.unwrap_or(0));
    }
    Ok(newest)
}
