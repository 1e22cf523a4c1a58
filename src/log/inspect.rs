//! Read-only access to the logs of a data directory, for dumps and integrity checks.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::types::{Lsn, Offset, TopicPartition};
use streamkeeper_platform::progress;
use streamkeeper_storage::disk::{Disk, Finding, bytes_under, repair_command, shell_path};

use super::cursor::{BatchCursor, unobserved};
use super::error::LogError;
use super::index;
use super::manifest::{Manifest, Slot};
use super::names::{DELETE_SUFFIX, FileKind, SegmentName, dir_name, parse_dir_name};
use super::recovery::{CheckedLogs, DirStatus, RecoveredOffsets, SegmentFiles};

/// A callback that receives each batch of a partition, followed by `None` at the end of the partition.
pub(crate) type VisitBatch<'a, E> = &'a mut dyn FnMut(TopicPartition, Option<&[u8]>) -> Result<(), E>;

/// Visits every batch that recovery would keep, ordered by partition and offset.
///
/// The arguments are those of [`CheckedLogs::check`]. Batches that the journal holds after the checkpoint are not
/// included.
pub fn read_logs<E: From<LogError>>(
    disk: &dyn Disk,
    dir: &Path,
    checkpoint: Lsn,
    recovered: impl Iterator<Item = RecoveredOffsets>,
    dir_status: &dyn Fn(TopicPartition) -> DirStatus,
    visit: VisitBatch<'_, E>,
) -> Result<(), E> {
    for (partition, segments) in CheckedLogs::check(disk, dir, checkpoint, recovered, dir_status)?.into_segments() {
        for info in segments {
            let path = info.name().path(&dir.join(dir_name(partition)), FileKind::Log);
            let mut batches = BatchCursor::open_whole(disk, &path, &info)?;
            while let Some(batch) = batches.next_batch(&unobserved)? {
                visit(partition, Some(batch.bytes))?;
            }
        }
        visit(partition, None)?;
    }
    Ok(())
}

/// The expected state of the logs, according to the KV store and the journal. See [`CheckedLogs::check`].
pub struct ExpectedLogs<'a> {
    pub recovered: BTreeMap<TopicPartition, RecoveredOffsets>,
    pub dir_status: &'a dyn Fn(TopicPartition) -> DirStatus,
}

/// Verifies the manifests, and the batches and index of every segment that the logs need.
///
/// `expected` is `None` if the KV store or the journal is corrupt. All existing segments are then checked, but missing
/// data at the start or end of a log cannot be detected.
pub fn check_logs(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    expected: Option<ExpectedLogs<'_>>,
    report: &mut dyn FnMut(Finding),
) -> Result<(), LogError> {
    let exists = disk.exists(dir).map_err(LogError::io("check for", dir))?;
    let entries = if exists { disk.list(dir).map_err(LogError::io("list", dir))? } else { Vec::new() };
    let bar = progress::bytes("verifying", bytes_under(dir).ok());
    let advance = &|bytes| bar.inc(bytes);
    let data_dir = dir.parent().unwrap_or(dir);
    let mut checker = LogChecker { disk, data_dir, report, advance, truncations: Vec::new() };
    // Each partition is removed from `unchecked` when its directory is found.
    let mut unchecked = expected;
    for entry in entries {
        let path = dir.join(&entry.name);
        if Slot::is_name(&entry.name) && Manifest::load(&**disk, &path).is_none() {
            checker.report_harmless(&path, "the segment manifest is unreadable and will be rebuilt from the segments");
        }

        if entry.name.ends_with(DELETE_SUFFIX) {
            checker.report_harmless(&path, "the topic was deleted, and the next startup removes this directory");
        }
        if !entry.is_dir {
            continue;
        }

        let Some(partition) = parse_dir_name(&entry.name) else { continue };
        let Some(expected) = &mut unchecked else {
            checker.check_partition(&path, None)?;
            continue;
        };

        let status = (expected.dir_status)(partition);
        let recovered_offsets = expected.recovered.remove(&partition);
        match (status, recovered_offsets) {
            (DirStatus::Live, Some(offsets)) => checker.check_partition(&path, Some(offsets))?,
            (DirStatus::Unknown, _) => {
                let is_marked_as_deleted = disk.exists(&dir.join(entry.name + DELETE_SUFFIX)).unwrap_or(false);
                if !is_marked_as_deleted {
                    let message = "the topic is unknown, and the next startup moves its directory to `quarantine`";
                    let advice = "if a topic is missing, restore a backup";
                    (checker.report)(Finding::harmless(&path, None, message).with_advice(advice));
                }
            }
            (DirStatus::Live | DirStatus::Deleted, _) => {}
        }
    }

    let Some(ExpectedLogs { recovered, dir_status }) = unchecked else { return Ok(()) };
    for offsets in recovered.into_values() {
        if offsets.durable_end.0 > 0 && dir_status(offsets.partition) == DirStatus::Live {
            let path = dir.join(dir_name(offsets.partition));
            checker.report_corruption(&path, None, "the partition directory is missing");
        }
    }
    Ok(())
}

struct LogChecker<'a> {
    disk: &'a Arc<dyn Disk>,
    data_dir: &'a Path,
    report: &'a mut dyn FnMut(Finding),
    /// Gets the size of each batch that has been read.
    advance: &'a dyn Fn(u64),
    /// The current partition's surplus bytes. They are harmless only if the segments after them are intact.
    truncations: Vec<Finding>,
}

impl LogChecker<'_> {
    fn report_corruption(&mut self, path: &Path, position: Option<u64>, message: impl Into<String>) {
        let advice = format!(
            "run {} to recover from a backup without losing newer records; if there is no backup, run `streamkeeper \
             repair {} --give-up TOPIC-PARTITION` to discard the unreadable records",
            repair_command(self.data_dir),
            shell_path(self.data_dir)
        );
        (self.report)(Finding::corruption(path, position, message, &advice));
        self.truncations.clear();
    }

    fn report_harmless(&mut self, path: &Path, message: &str) {
        (self.report)(Finding::harmless(path, None, message));
    }

    fn check_partition(&mut self, dir: &Path, offsets: Option<RecoveredOffsets>) -> Result<(), LogError> {
        let files = SegmentFiles::list(&**self.disk, dir)?;
        let adjusted = offsets.map(|offsets| files.skip_compacted(offsets));
        let needed = match &adjusted {
            Some(offsets) => files.required(dir, offsets),
            None => Ok(files.live()),
        };
        let needed = match needed {
            Err(LogError::Corrupt { path, reason, .. }) => {
                self.report_corruption(&path, None, reason);
                return Ok(());
            }
            needed => needed?,
        };

        for (index, (name, bytes)) in needed.iter().enumerate() {
            let next = needed.get(index + 1).map(|(next, _)| next.base_offset);
            let end = next.or(adjusted.map(|offsets| offsets.durable_end));
            self.check_segment(dir, *name, *bytes, end)?;
            if files.has_index(name) {
                self.check_index(dir, *name, end);
            }
        }
        self.truncations.drain(..).for_each(&mut self.report);
        Ok(())
    }

    /// Verifies a segment's batches up to its expected end offset, if that is known.
    fn check_segment(
        &mut self,
        dir: &Path,
        name: SegmentName,
        bytes: u64,
        end: Option<Offset>,
    ) -> Result<(), LogError> {
        let path = name.path(dir, FileKind::Log);
        let mut cursor = BatchCursor::open(&**self.disk, &path, name.base_offset, bytes)?;
        let mut is_valid = true;
        while end.is_none_or(|end| cursor.offset() < end) {
            let offset = cursor.offset();
            let position = cursor.position();
            let message = match cursor.next() {
                Ok(Some((position, span))) => {
                    is_valid = cursor.has_valid_crc(position, &span)?;
                    (self.advance)(u64::from(span.bytes));
                    if !is_valid {
                        let last = span.next_offset.0 - 1;
                        let details = format!("the checksum of the batch with offsets {offset} to {last} is wrong");
                        self.report_corruption(&path, Some(position), details + "; the batch is not served");
                    }
                    if !is_valid || end.is_none_or(|end| span.next_offset <= end) {
                        continue;
                    }
                    "a batch extends past the segment's end offset"
                }
                Ok(None) => "the file ends here",
                Err(LogError::Corrupt { reason, .. }) => reason,
                Err(error) => return Err(error),
            };
            // If the expected end is unknown, the segment may legitimately end here.
            if let Some(end) = end {
                let details = format!("{message}; offsets from {offset} up to {end} may be unreadable");
                self.report_corruption(&path, Some(position), details);
            }
            return Ok(());
        }

        // After a corrupt batch, the remaining bytes may be acknowledged batches.
        if is_valid && cursor.position() < bytes {
            let message = "the next startup truncates the bytes after the segment's last batch";
            self.truncations.push(Finding::harmless(&path, Some(cursor.position()), message));
        }
        Ok(())
    }

    fn check_index(&mut self, dir: &Path, name: SegmentName, end: Option<Offset>) {
        let path = name.path(dir, FileKind::Index);
        let is_usable = match index::load(&**self.disk, &path) {
            Some((info, _)) => info.name() == name && end.is_none_or(|end| info.next_offset <= end),
            None => false,
        };
        if !is_usable {
            self.report_harmless(&path, "the index cannot be used and will be rebuilt when it is needed");
        }
    }
}
