//! Offline repair of a corrupt log: rewrites it without the unreadable batches. This only runs at an administrator's
//! request, while no broker is using the data directory.
//!
//! Lost offsets are covered by empty batches, as after a compaction, so the log end offset is unchanged and clients
//! skip the gap. Each segment keeps its name, so a dirty segment stays dirty. If it were marked as compacted, a later
//! compaction could drop a tombstone before removing the records that the tombstone deletes.
//!
//! Each corrupt segment is copied to the quarantine directory and then replaced atomically. After a crash, each segment
//! is either unchanged or fully repaired, and running the repair again handles the rest.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::Offset;

use super::output::OutputSegment;
use crate::disk::{Disk, OpenMode};
use crate::log::batch::{HeaderWalk, WALK_WINDOW_BYTES, WalkError};
use crate::log::error::LogError;
use crate::log::index::DEFAULT_INTERVAL_BYTES;
use crate::log::intact::IntactBatches;
use crate::log::manifest::Slot;
use crate::log::names::{FileKind, SegmentName, dir_name, unfinished_path};
use crate::log::recovery::{RecoveredOffsets, SegmentFiles, quarantine_path};
use crate::log::segment_info::SegmentInfo;

/// The maximum number of offsets in a segment.
const SEGMENT_OFFSETS_MAX: i64 = i32::MAX as i64;
const COPY_BYTES: usize = 1024 * 1024;
/// An allowance for the index of a rewritten segment.
const INDEX_BYTES: u64 = 8 << 20;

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

impl SalvageSummary {
    fn add_lost(&mut self, offsets: Range<Offset>) {
        match self.lost.last_mut() {
            Some(last) if last.end == offsets.start => last.end = offsets.end,
            _ => self.lost.push(offsets),
        }
    }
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
    let partition_dir = dir.join(dir_name(offsets.partition));
    let exists = disk.exists(&partition_dir).map_err(LogError::io("check for", &partition_dir))?;
    let files = if exists { SegmentFiles::list(&**disk, &partition_dir)? } else { SegmentFiles::default() };
    let mut corrupt = Vec::new();
    let expected = expected_segments(&files, &partition_dir, files.skip_compacted(offsets))?;
    let mut readable_end = Offset(0);
    for segment in expected {
        if let Some(end) = segment.readable_end_if_intact(&**disk, &partition_dir)? {
            readable_end = readable_end.max(end);
        } else if segment.bytes.is_some() && segment.end <= readable_end {
            // With this segment repaired, recovery would truncate the only readable copy of the records.
            let reason = "an earlier segment has all of its offsets, so it may predate a repair; move it elsewhere";
            return Err(LogError::io("repair", &segment.name.path(&partition_dir, FileKind::Log))(io::Error::other(
                reason,
            )));
        } else {
            corrupt.push(segment);
        }
    }

    let mut summary = SalvageSummary::default();
    if corrupt.is_empty() {
        return Ok(summary);
    }

    if corrupt.iter().any(|segment| segment.bytes.is_some()) {
        check_space(&**disk, dir, &corrupt)?;
        let quarantine_dir = quarantine_path(&**disk, dir, &dir_name(offsets.partition))?;
        copy_to_quarantine(&**disk, &partition_dir, &corrupt, &quarantine_dir)?;
        summary.quarantine_dir = Some(quarantine_dir);
    }

    disk.create_dir_all(&partition_dir).map_err(LogError::io("create", &partition_dir))?;
    // Remove the manifests, because they describe the old segments. Recovery then reads the info from the files.
    for slot in Slot::BOTH {
        remove(&**disk, &slot.path(dir))?;
    }

    disk.sync_dir(dir).map_err(LogError::io("sync", dir))?;
    for segment in corrupt {
        for offsets in segment.rewrite(disk, &partition_dir, markers, announce)? {
            summary.add_lost(offsets);
        }
    }
    Ok(summary)
}

/// A segment that the log must have, and the offsets that it must cover.
struct ExpectedSegment {
    name: SegmentName,
    end: Offset,
    /// The length of its file, or `None` if the file is missing.
    bytes: Option<u64>,
}

/// Lists the segments needed to cover the log from its log start offset to its log end offset.
fn expected_segments(
    files: &SegmentFiles,
    dir: &Path,
    offsets: RecoveredOffsets,
) -> Result<Vec<ExpectedSegment>, LogError> {
    let mut expected = Vec::new();
    if offsets.log_start >= offsets.durable_end {
        return Ok(expected);
    }

    let mut segments = files.live();
    segments.retain(|(name, _)| name.base_offset < offsets.durable_end);
    // Drop the segments before the one that contains the log start offset.
    let after = segments.partition_point(|(name, _)| name.base_offset <= offsets.log_start);
    segments.drain(..after.saturating_sub(1));

    // The offset up to which `expected` covers the log.
    let mut end = segments.first().map_or(offsets.log_start, |(name, _)| name.base_offset.min(offsets.log_start));
    for (index, (name, bytes)) in segments.iter().enumerate() {
        add_missing(&mut expected, end, name.base_offset);
        let next_base = segments.get(index + 1).map_or(offsets.durable_end, |(next, _)| next.base_offset);
        let end_max = Offset(name.base_offset.0.saturating_add(SEGMENT_OFFSETS_MAX));
        end = name.compacted.map_or(next_base.min(end_max), |compacted| compacted.next_offset);
        expected.push(ExpectedSegment { name: *name, end, bytes: Some(*bytes) });
    }

    if end > offsets.durable_end {
        let path = expected.last().map_or(dir.to_owned(), |segment| segment.name.path(dir, FileKind::Log));
        let reason = "its file name has an end offset beyond the log end offset";
        return Err(LogError::Corrupt { path, offset: offsets.durable_end, position: 0, reason });
    }
    add_missing(&mut expected, end, offsets.durable_end);
    Ok(expected)
}

/// Adds segments without a file that cover the offsets `from..to`.
fn add_missing(expected: &mut Vec<ExpectedSegment>, from: Offset, to: Offset) {
    let mut base_offset = from;
    while base_offset < to {
        let end = Offset(base_offset.0.saturating_add(SEGMENT_OFFSETS_MAX)).min(to);
        expected.push(ExpectedSegment { name: SegmentName { base_offset, compacted: None }, end, bytes: None });
        base_offset = end;
    }
}

/// Fails unless the quarantined copies and one rewritten segment fit. The copies of a failed attempt stay, so retries
/// would fill the disk.
fn check_space(disk: &dyn Disk, dir: &Path, corrupt: &[ExpectedSegment]) -> Result<(), LogError> {
    let sizes = || corrupt.iter().filter_map(|segment| segment.bytes);
    let needed_bytes = sizes().chain(sizes().max()).fold(INDEX_BYTES, u64::saturating_add);
    if let Ok(shortage @ 1..) = disk.volume(dir).map(|volume| needed_bytes.saturating_sub(volume.usable_bytes)) {
        let reason = format!("it needs at least {} MiB more free space", shortage.div_ceil(1 << 20));
        return Err(LogError::io("repair a log in", dir)(io::Error::other(reason)));
    }
    Ok(())
}

fn copy_to_quarantine(
    disk: &dyn Disk,
    dir: &Path,
    corrupt: &[ExpectedSegment],
    quarantine_dir: &Path,
) -> Result<(), LogError> {
    disk.create_dir_all(quarantine_dir).map_err(LogError::io("create", quarantine_dir))?;
    for segment in corrupt {
        let Some(bytes) = segment.bytes else { continue };
        let from = segment.name.path(dir, FileKind::Log);
        let to = segment.name.path(quarantine_dir, FileKind::Log);
        let source = disk.open(&from, OpenMode::Read).map_err(LogError::io("open", &from))?;
        let copy = disk.open(&to, OpenMode::CreateNew).map_err(LogError::io("create", &to))?;
        let mut position = 0;
        while position < bytes {
            let remaining = usize::try_from(bytes - position).unwrap_or(usize::MAX);
            let mut chunk = vec![0; remaining.min(COPY_BYTES)];
            source.read_exact_at(&mut chunk, position).map_err(LogError::io("read", &from))?;
            copy.write_all_at(&chunk, position).map_err(LogError::io("write", &to))?;
            position += chunk.len() as u64;
        }
        copy.sync_data().map_err(LogError::io("sync", &to))?;
    }

    // Sync the directory of the copies, and then its parent.
    for new_dir in quarantine_dir.ancestors().take(2) {
        disk.sync_dir(new_dir).map_err(LogError::io("sync", new_dir))?;
    }
    Ok(())
}

fn remove(disk: &dyn Disk, path: &Path) -> Result<(), LogError> {
    let exists = disk.exists(path).map_err(LogError::io("check for", path))?;
    if exists { disk.remove_file(path).map_err(LogError::io("remove", path)) } else { Ok(()) }
}

impl ExpectedSegment {
    /// Returns `None` unless recovery would accept the segment and all of its batches are readable. Otherwise returns the
    /// offset after the file's last readable batch, which may be beyond the segment's end.
    fn readable_end_if_intact(&self, disk: &dyn Disk, dir: &Path) -> Result<Option<Offset>, LogError> {
        let Some(bytes) = self.bytes else { return Ok(None) };
        let path = self.name.path(dir, FileKind::Log);
        let file = disk.open(&path, OpenMode::Read).map_err(LogError::io("open", &path))?;
        let mut walk = HeaderWalk::new(file, 0, self.name.base_offset, bytes, WALK_WINDOW_BYTES);
        let mut is_intact = false;
        loop {
            let readable_end = walk.offset();
            is_intact |= readable_end == self.end;
            let is_valid = match walk.next() {
                Ok(Some((position, span))) => {
                    walk.has_valid_crc(position, &span).map_err(|error| error.in_file(&path))?
                }
                Err(error @ WalkError::Io(_)) => return Err(error.in_file(&path)),
                Ok(None) | Err(WalkError::Corrupt { .. }) => false,
            };
            if !is_valid {
                return Ok(is_intact.then_some(readable_end));
            }
        }
    }

    /// Replaces the segment with its readable batches. Returns the lost offsets.
    fn rewrite(
        &self,
        disk: &Arc<dyn Disk>,
        dir: &Path,
        markers: &AbortMarkers,
        announce: Announce<'_>,
    ) -> Result<Vec<Range<Offset>>, LogError> {
        let base_offset = self.name.base_offset;
        let mut lost = Vec::new();
        let mut output = OutputSegment::begin(disk, dir, base_offset, DEFAULT_INTERVAL_BYTES)?;
        let mut fill_gap = |output: &mut OutputSegment, from, to| {
            if from < to {
                lost.push(from..to);
            }
            markers.range(from..to).try_for_each(|(_, marker)| output.push(marker))
        };

        let mut next_offset = base_offset;
        if let Some(bytes) = self.bytes {
            let path = self.name.path(dir, FileKind::Log);
            let batches = IntactBatches::open(&**disk, path, bytes, base_offset..self.end)?;
            let mut batches = batches.with_index(&**disk, &self.index_paths(dir));
            while let Some((offsets, batch)) = batches.next()? {
                fill_gap(&mut output, next_offset, offsets.start)?;
                output.push(&batch)?;
                next_offset = offsets.end;
            }
        }

        fill_gap(&mut output, next_offset, self.end)?;
        output.note_end(&SegmentInfo { next_offset: self.end, ..SegmentInfo::empty(base_offset) }, None);
        let (_, mut temp_file) = output.finish()?;
        if !lost.is_empty() {
            announce(&lost);
        }
        // Move the old index aside, or it would be mistaken for the new segment's index. It is not deleted yet, because
        // a repair that is rerun after a crash still needs it.
        let [index, old_index] = self.index_paths(dir);
        if disk.exists(&index).map_err(LogError::io("check for", &index))? {
            disk.rename(&index, &old_index).map_err(LogError::io("rename", &index))?;
        }

        disk.sync_dir(dir).map_err(LogError::io("sync", dir))?;
        temp_file.rename(self.name.path(dir, FileKind::Log))?;
        temp_file.keep();
        disk.sync_dir(dir).map_err(LogError::io("sync", dir))?;
        remove(&**disk, &old_index)?;
        Ok(lost)
    }

    /// The index's normal path, and its temporary path while the segment is being replaced. Recovery removes the
    /// latter.
    fn index_paths(&self, dir: &Path) -> [PathBuf; 2] {
        [self.name.path(dir, FileKind::Index), unfinished_path(dir, self.name.base_offset, 1)]
    }
}
