//! Repair of a corrupt log without a backup: rewrites it without the unreadable batches.
//!
//! Lost offsets are covered by empty batches, as after a compaction, so the log end offset is unchanged and clients
//! skip the gap. Each segment keeps its name, so a dirty segment stays dirty. If it were marked as compacted, a later
//! compaction could drop a tombstone before removing the records that the tombstone deletes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::Offset;
use streamkeeper_storage::disk::Disk;

use super::damage::DamagedLog;
use super::output::OutputSegment;
use crate::error::LogError;
use crate::recovery::RecoveredOffsets;

/// Abort markers, by offset, that must be re-created if they are lost. If a marker is missing, consumers treat the same
/// producer's later transactions as aborted too.
pub(crate) type AbortMarkers = BTreeMap<Offset, Bytes>;

/// Receives the offsets that a repair is about to discard.
pub type Announce<'a> = &'a mut dyn FnMut(&[Range<Offset>]);

/// The data loss that a repair caused.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct SalvageSummary {
    /// The offset ranges whose records are lost, in order. Empty if the log was intact.
    pub lost: Vec<Range<Offset>>,
    /// The directory that holds copies of the corrupt segments, if any of their files still existed.
    pub quarantine_dir: Option<PathBuf>,
}

/// Repairs a partition's log up to its durable log end offset. `offsets` is the value that recovery would be
/// given. `announce` gets the lost offsets of each segment before it is replaced, because a repair that is run again after
/// a crash no longer sees that loss.
pub fn salvage(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    offsets: RecoveredOffsets,
    markers: &AbortMarkers,
    announce: Announce<'_>,
) -> Result<SalvageSummary, LogError> {
    let mut summary = SalvageSummary::default();
    let log = DamagedLog::find(disk, dir, offsets, &|_| {})?;
    let Some(log) = log.filter(|log| !log.corrupt.is_empty()) else { return Ok(summary) };
    summary.quarantine_dir = log.prepare(&log.corrupt, 0)?;
    for segment in &log.corrupt {
        let mut lost = Vec::new();
        let temp_file = log.write(segment, |output| {
            let mut fill_gap = |output: &mut OutputSegment, from, to| {
                push_range(&mut lost, from..to);
                markers.range(from..to).try_for_each(|(_, marker)| output.push(marker))
            };
            let mut next_offset = segment.name.base_offset;
            if let Some(mut batches) = log.batches(segment)? {
                while let Some((offsets, batch)) = batches.next()? {
                    fill_gap(output, next_offset, offsets.start)?;
                    output.push(&batch)?;
                    next_offset = offsets.end;
                }
            }
            fill_gap(output, next_offset, segment.end)
        })?;
        if !lost.is_empty() {
            announce(&lost);
        }
        log.install(segment, temp_file)?;
        for offsets in lost {
            push_range(&mut summary.lost, offsets);
        }
    }
    Ok(summary)
}

/// Appends a range unless it is empty, and merges it with the last one if they are adjacent.
pub(super) fn push_range(ranges: &mut Vec<Range<Offset>>, offsets: Range<Offset>) {
    match ranges.last_mut() {
        _ if offsets.is_empty() => {}
        Some(last) if last.end == offsets.start => last.end = offsets.end,
        _ => ranges.push(offsets),
    }
}
