//! Finds the corrupt and missing segments of a log, and replaces them. This only runs at an administrator's request,
//! while no broker is using the data directory.
//!
//! Each corrupt segment is copied to the quarantine directory and then replaced atomically. After a crash, each segment
//! is either unchanged or fully repaired, and running the repair again handles the rest.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use streamkeeper_base::types::Offset;
use streamkeeper_storage::disk::{Disk, OpenMode};

use super::output::{OutputSegment, TempFile};
use crate::cursor::BatchCursor;
use crate::error::LogError;
use crate::index::DEFAULT_INTERVAL_BYTES;
use crate::intact::IntactBatches;
use crate::manifest::Slot;
use crate::names::{FileKind, SegmentName, dir_name, unfinished_path};
use crate::recovery::{RecoveredOffsets, SegmentFiles, quarantine_path};
use crate::segment_info::SegmentInfo;

/// The maximum number of offsets in a segment.
const SEGMENT_OFFSETS_MAX: i64 = i32::MAX as i64;
const COPY_BYTES: usize = 1024 * 1024;
/// An allowance for the index of a rewritten segment.
const INDEX_BYTES: u64 = 8 << 20;

/// A partition's log that is not readable up to its durable log end offset.
pub struct DamagedLog {
    pub(super) disk: Arc<dyn Disk>,
    /// The root directory of the logs.
    pub(super) root: PathBuf,
    /// The partition's directory.
    pub(super) dir: PathBuf,
    pub(super) has_dir: bool,
    pub(super) offsets: RecoveredOffsets,
    pub(super) files: SegmentFiles,
    /// The segments that are corrupt or missing, in order.
    pub(super) corrupt: Vec<ExpectedSegment>,
}

/// A segment that the log must have, and the offsets that it must cover.
#[derive(Clone, Copy)]
pub(super) struct ExpectedSegment {
    pub(super) name: SegmentName,
    pub(super) end: Offset,
    /// The length of its file, or `None` if the file is missing.
    pub(super) bytes: Option<u64>,
}

impl DamagedLog {
    /// Reads a log, and returns `None` if it is intact. `offsets` is the value that recovery would be given. `advance`
    /// gets the size of each segment that has been read.
    pub fn find(
        disk: &Arc<dyn Disk>,
        root: &Path,
        offsets: RecoveredOffsets,
        advance: &dyn Fn(u64),
    ) -> Result<Option<Self>, LogError> {
        let dir = root.join(dir_name(offsets.partition));
        let has_dir = disk.exists(&dir).map_err(LogError::io("check for", &dir))?;
        let files = if has_dir { SegmentFiles::list(&**disk, &dir)? } else { SegmentFiles::default() };
        let mut corrupt = Vec::new();
        let mut readable_end = Offset(0);
        for segment in expected_segments(&files, &dir, files.skip_compacted(offsets))? {
            if let Some(end) = segment.readable_end_if_intact(&**disk, &dir)? {
                readable_end = readable_end.max(end);
            } else if segment.bytes.is_some() && segment.end <= readable_end {
                // With this segment repaired, recovery would truncate the only readable copy of the records.
                let reason = "an earlier segment has all of its offsets, so it may predate a repair; move it elsewhere";
                return Err(LogError::io("repair", &segment.name.path(&dir, FileKind::Log))(io::Error::other(reason)));
            } else {
                corrupt.push(segment);
            }
            advance(segment.bytes.unwrap_or(0));
        }

        // A log needs its directory even if all its records have been deleted.
        if corrupt.is_empty() && (has_dir || offsets.durable_end == Offset(0)) {
            return Ok(None);
        }
        Ok(Some(Self { disk: Arc::clone(disk), root: root.to_owned(), dir, has_dir, offsets, files, corrupt }))
    }

    /// The readable batches of a segment, or `None` if its file is missing.
    pub(super) fn batches(&self, segment: &ExpectedSegment) -> Result<Option<IntactBatches>, LogError> {
        let Some(bytes) = segment.bytes else { return Ok(None) };
        let path = segment.name.path(&self.dir, FileKind::Log);
        let batches = IntactBatches::open(&*self.disk, path, bytes, segment.name.base_offset..segment.end)?;
        Ok(Some(batches.with_index(&*self.disk, &self.index_paths(segment))))
    }

    /// Prepares to replace `segments`, which grow by `added_bytes` in total. Returns the directory with the copies of
    /// their files, if any of them exists.
    pub(super) fn prepare(&self, segments: &[ExpectedSegment], added_bytes: u64) -> Result<Option<PathBuf>, LogError> {
        let disk = &*self.disk;
        let has_files = segments.iter().any(|segment| segment.bytes.is_some());
        if has_files || added_bytes > 0 {
            check_space(disk, &self.root, segments, added_bytes)?;
        }
        let mut quarantine_dir = None;
        if has_files {
            let path = quarantine_path(disk, &self.root, &dir_name(self.offsets.partition))?;
            copy_to_quarantine(disk, &self.dir, segments, &path)?;
            quarantine_dir = Some(path);
        }

        disk.create_dir_all(&self.dir).map_err(LogError::io("create", &self.dir))?;
        // Remove the manifests, because they describe the old segments. Recovery then reads the info from the files.
        for slot in Slot::BOTH {
            remove(disk, &slot.path(&self.root))?;
        }
        disk.sync_dir(&self.root).map_err(LogError::io("sync", &self.root))?;
        Ok(quarantine_dir)
    }

    /// Writes the replacement of a segment to a temporary file. Empty batches cover the offsets that `fill` skips.
    pub(super) fn write(
        &self,
        segment: &ExpectedSegment,
        fill: impl FnOnce(&mut OutputSegment) -> Result<(), LogError>,
    ) -> Result<TempFile, LogError> {
        let base_offset = segment.name.base_offset;
        let mut output = OutputSegment::begin(&self.disk, &self.dir, base_offset, DEFAULT_INTERVAL_BYTES)?;
        fill(&mut output)?;
        output.note_end(&SegmentInfo { next_offset: segment.end, ..SegmentInfo::empty(base_offset) }, None);
        Ok(output.finish()?.1)
    }

    /// Replaces a segment with the result of [`DamagedLog::write`].
    pub(super) fn install(&self, segment: &ExpectedSegment, mut temp_file: TempFile) -> Result<(), LogError> {
        let (disk, dir) = (&*self.disk, &self.dir);
        // Move the old index aside, or it would be mistaken for the new segment's index. It is not deleted yet, because
        // a repair that is rerun after a crash still needs it.
        let [index, old_index] = self.index_paths(segment);
        if disk.exists(&index).map_err(LogError::io("check for", &index))? {
            disk.rename(&index, &old_index).map_err(LogError::io("rename", &index))?;
        }

        disk.sync_dir(dir).map_err(LogError::io("sync", dir))?;
        temp_file.rename(segment.name.path(dir, FileKind::Log))?;
        temp_file.keep();
        disk.sync_dir(dir).map_err(LogError::io("sync", dir))?;
        remove(disk, &old_index)
    }

    /// The index's normal path, and its temporary path while the segment is being replaced. Recovery removes the
    /// latter.
    fn index_paths(&self, segment: &ExpectedSegment) -> [PathBuf; 2] {
        [segment.name.path(&self.dir, FileKind::Index), unfinished_path(&self.dir, segment.name.base_offset, 1)]
    }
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
pub(super) fn add_missing(expected: &mut Vec<ExpectedSegment>, from: Offset, to: Offset) {
    let mut base_offset = from;
    while base_offset < to {
        let end = Offset(base_offset.0.saturating_add(SEGMENT_OFFSETS_MAX)).min(to);
        expected.push(ExpectedSegment { name: SegmentName { base_offset, compacted: None }, end, bytes: None });
        base_offset = end;
    }
}

/// Fails unless the quarantined copies, one rewritten segment and `added_bytes` fit. The copies of a failed attempt stay,
/// so retries would fill the disk.
fn check_space(disk: &dyn Disk, dir: &Path, corrupt: &[ExpectedSegment], added_bytes: u64) -> Result<(), LogError> {
    let sizes = || corrupt.iter().filter_map(|segment| segment.bytes);
    let needed_bytes = sizes().chain(sizes().max()).chain([added_bytes]).fold(INDEX_BYTES, u64::saturating_add);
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
        let mut cursor = BatchCursor::open(disk, &self.name.path(dir, FileKind::Log), self.name.base_offset, bytes)?;
        let mut is_intact = false;
        loop {
            let readable_end = cursor.offset();
            is_intact |= readable_end == self.end;
            let is_valid = match cursor.next() {
                Ok(Some((position, span))) => cursor.has_valid_crc(position, &span)?,
                Ok(None) | Err(LogError::Corrupt { .. }) => false,
                Err(error) => return Err(error),
            };
            if !is_valid {
                return Ok(is_intact.then_some(readable_end));
            }
        }
    }
}
