//! Log recovery at startup (Kafka's `LogLoader`). Each log is truncated to its durable log end offset, corruption
//! fails the startup, and directories of unknown topics are quarantined.
//!
//! Recovery first inspects everything and builds a plan, so that a failure leaves the disk unchanged. It then applies
//! the plan. Its changes are not synced: a truncation undone by a power loss is repeated at the next startup, and the
//! next checkpoint syncs the directories. If the last checkpoint's manifest agrees with the partition state and the
//! file lengths, no batch is read.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::RwLock;
use streamkeeper_base::types::{Lsn, Offset, TopicPartition};
use streamkeeper_storage::disk::{DirEntry, Disk, OpenMode};
use tracing::{info, warn};

use super::bounds::Bounds;
use super::checkpoint::PendingDelete;
use super::error::LogError;
use super::index::{self, ScanEnd, UNKNOWN_TIMESTAMP};
use super::manifest::{Manifest, Slot};
use super::names::{self, DELETE_SUFFIX, FileKind, QUARANTINE, SegmentName, dir_name};
use super::partition::PartitionLog;
use super::segment::Segment;
use super::segment_info::SegmentInfo;
use super::tail_budget::TailBudget;
use super::writer::{ActiveSegment, LogWriter, ManifestState, SyncState, WriterPartition};
use super::writer_files::WriterFiles;
use super::{LogOptions, Logs, Shared, index_file};

/// A partition's offsets, as recovered from the KV store and the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecoveredOffsets {
    pub partition: TopicPartition,
    /// Records below this offset are in the segments, and later ones are in the journal. It is the log end offset at
    /// the checkpoint, unless the journal refers to later batches or shows that they were compacted.
    pub durable_end: Offset,
    /// The log start offset at the end of the journal. It may exceed `durable_end`.
    pub log_start: Offset,
    /// The log end offset at the end of the journal.
    pub journal_end: Offset,
}

impl RecoveredOffsets {
    /// The offsets of a partition that has never been written to.
    pub(crate) fn empty(partition: TopicPartition) -> Self {
        Self { partition, durable_end: Offset(0), log_start: Offset(0), journal_end: Offset(0) }
    }
}

/// The status of a partition directory according to the cluster metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirStatus {
    /// The partition exists.
    Live,
    /// The partition existed at the checkpoint or was created after it, and the journal contains its deletion.
    Deleted,
    /// Neither the checkpoint nor the journal mentions the partition.
    Unknown,
}

/// The changes that recovery will make, computed without modifying the disk.
#[derive(Default)]
struct RecoveryPlan {
    partitions: Vec<PartitionPlan>,
    /// Partitions of deleted topics whose directories have not been renamed yet.
    delete: Vec<TopicPartition>,
    /// Directories of deleted topics that have already been renamed or marked.
    pending_deletes: Vec<PendingDelete>,
    /// Names of the directories of unknown topics, which are moved to the quarantine directory.
    quarantine: Vec<String>,
}

struct PartitionPlan {
    offsets: RecoveredOffsets,
    has_dir: bool,
    /// The segments to keep, oldest first.
    segments: Vec<SegmentInfo>,
    /// Files to truncate, with their new lengths. These can include closed segments, because an earlier recovery's
    /// truncation is not synced, and a power loss may undo it after the segment has been rolled.
    truncate: Vec<(PathBuf, u64)>,
    remove: Vec<PathBuf>,
    /// Whether a compacted or trimmed segment may have replaced data that this plan removes or truncates. If so, the
    /// directory is synced first, so that the new segment is durable before the old data is gone.
    needs_dir_sync: bool,
}

/// The files in a partition directory.
#[derive(Default)]
pub(super) struct SegmentFiles {
    /// The length of each `.log` file.
    logs: BTreeMap<SegmentName, u64>,
    indexes: BTreeSet<SegmentName>,
    /// Temporary files of an interrupted compaction, trim or repair.
    unfinished: Vec<String>,
}

impl LogWriter {
    /// Checks all logs and opens them.
    pub fn open(
        options: &LogOptions,
        checkpoint: Lsn,
        recovered: impl Iterator<Item = RecoveredOffsets>,
        dir_status: &dyn Fn(TopicPartition) -> DirStatus,
    ) -> Result<(Self, Arc<Logs>), LogError> {
        CheckedLogs::check(&*options.disk, &options.dir, checkpoint, recovered, dir_status)?.open(options)
    }
}

/// The partition logs, once recovery has found no corruption in them.
pub struct CheckedLogs {
    plan: RecoveryPlan,
    manifest_state: ManifestState,
}

impl CheckedLogs {
    /// Checks all logs, and changes nothing on disk.
    ///
    /// `checkpoint` is the LSN of the KV store's checkpoint. The log start offsets in `recovered` are
    /// as of the end of the journal, because the segments below them may already be deleted. `dir_status` reports each
    /// partition's status in the cluster metadata as of the end of the journal.
    pub fn check(
        disk: &dyn Disk,
        dir: &Path,
        checkpoint: Lsn,
        recovered: impl Iterator<Item = RecoveredOffsets>,
        dir_status: &dyn Fn(TopicPartition) -> DirStatus,
    ) -> Result<Self, LogError> {
        let by_partition: BTreeMap<_, _> = recovered.map(|offsets| (offsets.partition, offsets)).collect();
        let (manifest, manifest_state) = load_manifest(disk, dir, checkpoint);
        let plan = RecoveryPlan::build(disk, dir, by_partition, dir_status, &manifest)?;
        Ok(Self { plan, manifest_state })
    }

    /// Truncates each log to its durable log end offset. Before anything is read, the caller must replay the appends
    /// that the journal holds after the checkpoint.
    pub fn open(self, options: &LogOptions) -> Result<(LogWriter, Arc<Logs>), LogError> {
        self.plan.apply(options, self.manifest_state)
    }

    /// The segments to keep, by partition.
    pub(super) fn into_segments(self) -> BTreeMap<TopicPartition, Vec<SegmentInfo>> {
        self.plan.partitions.into_iter().map(|plan| (plan.offsets.partition, plan.segments)).collect()
    }
}

/// Loads the manifest of the KV store's checkpoint, or an empty one if there is none. Also selects the other file for
/// the next manifest, so that the loaded one is not overwritten.
fn load_manifest(disk: &dyn Disk, dir: &Path, checkpoint: Lsn) -> (Manifest, ManifestState) {
    let mut manifests = Vec::new();
    for slot in Slot::BOTH {
        if let Some(manifest) = Manifest::load(disk, &slot.path(dir)) {
            manifests.push((slot, manifest));
        }
    }
    let generation = manifests.iter().map(|(_, manifest)| manifest.generation).max().unwrap_or(0);

    let best = manifests.into_iter().max_by_key(|(_, manifest)| (manifest.lsn == checkpoint, manifest.generation));
    let Some((slot, manifest)) = best else {
        return (Manifest::default(), ManifestState { next_slot: Slot::First, generation });
    };
    let manifest = if manifest.lsn == checkpoint { manifest } else { Manifest::default() };
    (manifest, ManifestState { next_slot: slot.other(), generation })
}

impl RecoveryPlan {
    fn build(
        disk: &dyn Disk,
        dir: &Path,
        mut recovered: BTreeMap<TopicPartition, RecoveredOffsets>,
        dir_status: &dyn Fn(TopicPartition) -> DirStatus,
        manifest: &Manifest,
    ) -> Result<Self, LogError> {
        let mut plan = Self::default();
        let exists = disk.exists(dir).map_err(LogError::io("check for", dir))?;
        let entries = if exists { disk.list(dir).map_err(LogError::io("list", dir))? } else { Vec::new() };
        let dirs = entries.iter().filter(|entry| entry.is_dir);
        let lowercase_names: BTreeSet<_> = dirs.clone().map(|entry| entry.name.to_ascii_lowercase()).collect();
        let deleted_partition = |name: &str| name.strip_suffix(DELETE_SUFFIX).and_then(names::parse_dir_name);
        // The partitions that have a directory with the `-delete` suffix.
        let mut deleted: BTreeSet<_> = dirs.filter_map(|entry| deleted_partition(&entry.name)).collect();
        for DirEntry { name, is_dir, .. } in entries {
            if is_dir && deleted_partition(&name).is_some() {
                continue;
            }
            let partition = if is_dir { names::parse_dir_name(&name) } else { None };
            let Some(partition) = partition else {
                if name != QUARANTINE && !Slot::is_name(&name) {
                    warn!(%name, dir = %dir.display(), "ignoring an entry that is not a partition directory");
                }
                continue;
            };

            match dir_status(partition) {
                // The directory exists under both names, so the `-delete` one is only its marker.
                DirStatus::Unknown | DirStatus::Deleted if deleted.contains(&partition) => {
                    deleted.remove(&partition);
                    plan.pending_deletes.push(PendingDelete::MarkedDir(dir.join(name)));
                }
                DirStatus::Unknown => plan.quarantine.push(name),
                DirStatus::Deleted => plan.delete.push(partition),
                DirStatus::Live => {
                    let empty = RecoveredOffsets::empty(partition);
                    let offsets = recovered.remove(&partition).unwrap_or(empty);
                    plan.partitions.push(PartitionPlan::build(disk, &dir.join(name), offsets, manifest)?);
                }
            }
        }

        let renamed = deleted.into_iter().map(|partition| dir.join(dir_name(partition) + DELETE_SUFFIX));
        plan.pending_deletes.extend(renamed.map(PendingDelete::Dir));
        // The remaining partitions have no directory, which is only valid if their durable log end offset is 0.
        for offsets in recovered.into_values().filter(|candidate| dir_status(candidate.partition) == DirStatus::Live) {
            let name = dir_name(offsets.partition);
            let path = dir.join(&name);
            // The directory was not listed, so it can only be opened if the file system ignores case.
            if lowercase_names.contains(&name.to_ascii_lowercase()) && disk.list(&path).is_ok() {
                let reason =
                    "the name of another partition's directory differs only in case, which this file system ignores";
                return Err(LogError::Corrupt { path, offset: offsets.log_start, position: 0, reason });
            }
            if offsets.durable_end.0 > 0 {
                let reason = "the partition directory is missing";
                return Err(LogError::Corrupt { path, offset: offsets.log_start, position: 0, reason });
            }
            plan.partitions.push(PartitionPlan::without_dir(offsets));
        }
        Ok(plan)
    }

    fn apply(self, options: &LogOptions, manifests: ManifestState) -> Result<(LogWriter, Arc<Logs>), LogError> {
        let disk = &options.disk;
        let dir = &options.dir;
        disk.create_dir_all(dir).map_err(LogError::io("create", dir))?;
        for name in self.quarantine {
            quarantine(&**disk, dir, &name)?;
        }

        // Give the writer most of the file handles, so that it rarely has to close a dirty file. Readers need fewer,
        // because few consumers read old batches.
        let reader_files_max = options.open_files_max / 4;
        let writer_files_max = options.open_files_max - reader_files_max;
        let shared = Arc::new(Shared::new(options, reader_files_max));
        let logs = Arc::new(Logs { shared: Arc::clone(&shared), partitions: RwLock::default() });
        let mut writer = LogWriter {
            shared,
            logs: Arc::clone(&logs),
            partitions: BTreeMap::new(),
            files: WriterFiles::new(Arc::clone(disk), writer_files_max),
            tail: TailBudget::new(options),
            manifests,
            dirty_dirs: BTreeSet::new(),
            // Make the first checkpoint sync the root and its parent. An earlier process may have created entries in
            // them without a sync, and a power loss could still undo that.
            is_root_dirty: true,
            is_root_new: true,
            pending_deletes: self.pending_deletes,
            deleted_dirs: self.delete.into_iter().map(|partition| dir.join(dir_name(partition))).collect(),
            buffered: BTreeSet::new(),
            buffered_bytes: 0,
            small_rolls: 0,
            background: None,
        };

        // Log one line in total, because there may be thousands of logs.
        let truncated_logs = self.partitions.iter().filter(|partition| !partition.truncate.is_empty()).count();
        if truncated_logs > 0 {
            info!(
                truncated_logs,
                "truncated logs to their durable end offsets; later batches are replayed from the journal"
            );
        }

        for partition in self.partitions {
            partition.apply(&mut writer)?;
        }
        let readable = writer.partitions.iter().map(|(partition, entry)| (*partition, Arc::clone(&entry.log)));
        *logs.partitions.write() = readable.collect();
        Ok((writer, logs))
    }
}

fn quarantine(disk: &dyn Disk, dir: &Path, name: &str) -> Result<(), LogError> {
    let to = quarantine_path(disk, dir, name)?;
    let from = dir.join(name);
    let is_moved = rename_directory(disk, &from, &to)?;
    if is_moved {
        warn!(from = %from.display(), to = %to.display(), "moved the directory of an unknown topic to quarantine");
    } else {
        warn!(directory = %from.display(), "directory of an unknown topic cannot be moved and is ignored");
    }
    Ok(())
}

/// Renames a directory. Returns `false` if it has to keep its name: overlayfs cannot rename a directory that is part of
/// a container image layer, and Windows cannot rename a directory that contains an open file.
fn rename_directory(disk: &dyn Disk, from: &Path, to: &Path) -> Result<bool, LogError> {
    match disk.rename(from, to) {
        Ok(()) => Ok(true),
        Err(error) if matches!(error.kind(), ErrorKind::CrossesDevices | ErrorKind::ResourceBusy) => Ok(false),
        Err(error) => Err(LogError::io("rename", from)(error)),
    }
}

/// Returns an unused path for `name` in the quarantine directory, creating that directory if needed.
pub(super) fn quarantine_path(disk: &dyn Disk, dir: &Path, name: &str) -> Result<PathBuf, LogError> {
    let quarantine_dir = dir.join(QUARANTINE);
    disk.create_dir_all(&quarantine_dir).map_err(LogError::io("create", &quarantine_dir))?;
    let existing = disk.list(&quarantine_dir).map_err(LogError::io("list", &quarantine_dir))?;
    let is_free = |name: &String| !existing.iter().any(|entry| entry.name == *name);
    let numbered = (1..=existing.len()).map(|number| format!("{name}.{number}"));
    let free_name = std::iter::once(name.to_owned()).chain(numbered).find(is_free);
    Ok(quarantine_dir.join(free_name.expect("there are more candidates than existing names")))
}

impl PartitionPlan {
    fn without_dir(offsets: RecoveredOffsets) -> Self {
        Self {
            offsets,
            has_dir: false,
            segments: Vec::new(),
            truncate: Vec::new(),
            remove: Vec::new(),
            needs_dir_sync: false,
        }
    }

    fn build(disk: &dyn Disk, dir: &Path, offsets: RecoveredOffsets, manifest: &Manifest) -> Result<Self, LogError> {
        let files = SegmentFiles::list(disk, dir)?;
        let adjusted = files.skip_compacted(offsets);
        let mut plan = Self { has_dir: true, ..Self::without_dir(adjusted) };
        let needed = files.required(dir, &adjusted)?;
        let manifest_segments = manifest.partitions.get(&adjusted.partition).map_or(&[][..], Vec::as_slice);
        for (index, (name, len)) in needed.iter().enumerate() {
            // A segment ends where the next one begins, and the last one ends at the durable log end offset.
            let next = needed.get(index + 1).map(|(name, _)| name.base_offset);
            let end = ScanEnd { offset: next.unwrap_or(adjusted.durable_end), bytes: *len };
            let in_manifest = find_segment(manifest_segments, name.base_offset);
            let info = plan.segment_info(disk, dir, *name, in_manifest, end)?;
            assert_eq!(info.name(), *name, "a needed file is not removed as unused");
            assert_eq!(info.next_offset, end.offset, "the segments reach the durable log end offset without a gap");
            if *len > info.bytes {
                plan.truncate.push((name.path(dir, FileKind::Log), info.bytes));
                // An interrupted compaction may have moved the end of this segment into the next one.
                plan.needs_dir_sync |= next.is_some();
            }
            plan.segments.push(info);
        }
        plan.remove_unused(disk, dir, files);
        Ok(plan)
    }

    /// Takes a segment's info from the first source that agrees with its file: the manifest, the index or the batches.
    fn segment_info(
        &self,
        disk: &dyn Disk,
        dir: &Path,
        name: SegmentName,
        in_manifest: Option<SegmentInfo>,
        end: ScanEnd,
    ) -> Result<SegmentInfo, LogError> {
        // A segment that had a corrupt batch is scanned again, because the batch may have been restored.
        let is_usable = |info: &SegmentInfo| info.name() == name && info.largest_timestamp() != UNKNOWN_TIMESTAMP;
        let fits_file =
            |info: &SegmentInfo| is_usable(info) && info.next_offset == end.offset && info.matches_file_len(end.bytes);
        // Only the last segment normally outgrows the manifest. Any other info that is too short may describe another
        // version of the file, so only a scan can tell where to truncate it.
        let is_last = end.offset == self.offsets.durable_end;
        if let Some(info) = in_manifest.filter(|info| fits_file(info) && (is_last || info.bytes == end.bytes)) {
            return Ok(info);
        }
        if let Some(info) = info_from_index(disk, dir, name).filter(|info| fits_file(info) && info.bytes == end.bytes) {
            return Ok(info);
        }

        let is_prefix = |info: &SegmentInfo| {
            is_usable(info) && !info.is_compacted() && info.next_offset < end.offset && info.bytes < end.bytes
        };
        Self::scan(disk, dir, name, in_manifest.filter(is_prefix), end)
    }

    /// Rebuilds a segment's info by reading its batches. `checkpointed` describes the batches at the start of the
    /// segment that need not be read.
    fn scan(
        disk: &dyn Disk,
        dir: &Path,
        name: SegmentName,
        checkpointed: Option<SegmentInfo>,
        end: ScanEnd,
    ) -> Result<SegmentInfo, LogError> {
        let path = name.path(dir, FileKind::Log);
        if name.compacted.is_some_and(|compacted| compacted.next_offset != end.offset) {
            let reason = "the data after the compacted segment is missing, or the KV store is older than the logs";
            return Err(LogError::Corrupt { path, offset: end.offset, position: end.bytes, reason });
        }

        let file = disk.open(&path, OpenMode::Read).map_err(LogError::io("open", &path))?;
        let start = checkpointed.unwrap_or(SegmentInfo::empty(name.base_offset));
        let info = index::scan(file, &path, start, end, &mut Vec::new())?;
        if info.largest_timestamp() == UNKNOWN_TIMESTAMP {
            warn!(
                path = %path.display(),
                "a batch is corrupt or has the highest possible timestamp, so this segment and later ones do not \
                 expire by age; stop the broker and run `streamkeeper repair DIR --from BACKUPS` on its data \
                 directory"
            );
        }

        let compactions = name.compacted.map_or(0, |compacted| compacted.compactions);
        Ok(SegmentInfo { compactions, ..info })
    }

    /// Plans the removal of:
    /// - segments that are past the log end offset, below the log start offset or superseded;
    /// - indexes that have no segment, or that do not describe the start of the active one;
    /// - temporary files.
    fn remove_unused(&mut self, disk: &dyn Disk, dir: &Path, files: SegmentFiles) {
        let kept: BTreeSet<_> = self.segments.iter().map(SegmentInfo::name).collect();
        let active = self.segments.last().filter(|last| !last.is_compacted());
        let is_used = |name: &SegmentName| match active {
            Some(active) if active.name() == *name => {
                info_from_index(disk, dir, *name).is_some_and(|covered| covered.is_prefix_of(active))
            }
            _ => kept.contains(name),
        };
        let indexes = files.indexes.iter().filter(|name| !is_used(name));
        self.remove.extend(indexes.map(|name| name.path(dir, FileKind::Index)));
        // Remove the newest first, so that an interrupted recovery leaves no gap in the log.
        for name in files.logs.keys().rev().filter(|name| !kept.contains(name)) {
            self.remove.push(name.path(dir, FileKind::Log));
            // A removed segment below the log end offset may have been replaced by a trimmed or compacted one.
            self.needs_dir_sync |= !kept.is_empty() && name.base_offset < self.offsets.durable_end;
        }
        self.remove.extend(files.unfinished.into_iter().map(|name| dir.join(name)));
    }

    fn apply(self, writer: &mut LogWriter) -> Result<(), LogError> {
        let disk = Arc::clone(&writer.shared.disk);
        let partition = self.offsets.partition;
        if self.needs_dir_sync {
            // A rewrite may have been interrupted after renaming its new segment but before syncing the directory.
            let dir = writer.shared.dir.join(dir_name(partition));
            disk.sync_dir(&dir).map_err(LogError::io("sync", &dir))?;
        }

        for path in &self.remove {
            disk.remove_file(path).map_err(LogError::io("remove", path))?;
        }
        for (path, len) in &self.truncate {
            let file = disk.open(path, OpenMode::ReadWrite).map_err(LogError::io("open", path))?;
            file.set_len(*len).map_err(LogError::io("truncate", path))?;
        }

        let last = self.segments.len().saturating_sub(1);
        let mut segments = Vec::with_capacity(self.segments.len());
        let mut active = None;
        for (index, info) in self.segments.into_iter().enumerate() {
            let id = writer.shared.new_id();
            // A compacted segment is never appended to.
            let is_closed = index < last || info.is_compacted();
            let segment = if is_closed { Segment::closed(id, info) } else { Segment::active(id, info) };
            let segment = Arc::new(segment);
            if !is_closed {
                active = Some(ActiveSegment { segment: Arc::clone(&segment), active_since: None });
            }
            segments.push(segment);
        }

        let end = self.offsets.durable_end.max(self.offsets.log_start);
        // The last stable offset comes from the partition state. Until that is published, no record counts as stable.
        let log_start = self.offsets.log_start;
        let bounds = Bounds { log_start, high_watermark: end, last_stable_offset: log_start };
        let log = Arc::new(PartitionLog::new(partition, Arc::clone(&writer.shared), bounds, segments));
        let next_offset = self.offsets.durable_end;
        log.note_checkpointed_end(next_offset);
        let entry = WriterPartition { log, next_offset, active, has_dir: self.has_dir, synced: SyncState::default() };
        writer.partitions.insert(partition, entry);
        Ok(())
    }
}

fn find_segment(segments: &[SegmentInfo], base_offset: Offset) -> Option<SegmentInfo> {
    let index = segments.binary_search_by_key(&base_offset, |info| info.base_offset).ok()?;
    segments.get(index).copied()
}

fn info_from_index(disk: &dyn Disk, dir: &Path, name: SegmentName) -> Option<SegmentInfo> {
    index_file::covered_by(disk, &name.path(dir, FileKind::Index))
}

impl SegmentFiles {
    pub(super) fn list(disk: &dyn Disk, dir: &Path) -> Result<Self, LogError> {
        let mut files = Self::default();
        for entry in disk.list(dir).map_err(LogError::io("list", dir))? {
            let parsed = if entry.is_dir { None } else { SegmentName::parse(&entry.name) };
            match parsed {
                Some((name, FileKind::Log)) => {
                    files.logs.insert(name, entry.len);
                }
                Some((name, FileKind::Index)) => {
                    files.indexes.insert(name);
                }
                None if names::is_unfinished(&entry.name) => files.unfinished.push(entry.name),
                None => {
                    warn!(name = %entry.name, dir = %dir.display(), "ignoring a file that is not a segment or an index");
                }
            }
        }
        Ok(files)
    }

    /// Advances `durable_end` to the end of the last compacted segment. Only checkpointed data is compacted, so this
    /// only happens when the KV store has been rolled back to an older checkpoint. The journal still holds the skipped
    /// batches. They must not be appended again, because the partition state no longer marks the aborted ones.
    pub(super) fn skip_compacted(&self, offsets: RecoveredOffsets) -> RecoveredOffsets {
        let ends = self.logs.keys().filter_map(|name| Some(name.compacted?.next_offset));
        let durable_end = ends.filter(|end| *end <= offsets.journal_end).fold(offsets.durable_end, Offset::max);
        RecoveredOffsets { durable_end, ..offsets }
    }

    /// The names of all segment files and indexes.
    pub(super) fn names(&self) -> impl Iterator<Item = SegmentName> {
        self.logs.keys().chain(&self.indexes).copied()
    }

    pub(super) fn has_index(&self, name: &SegmentName) -> bool {
        self.indexes.contains(name)
    }

    /// Returns the segments that hold offsets between the log start offset and `durable_end`. Fails if none
    /// contains the log start offset.
    pub(super) fn required(&self, dir: &Path, offsets: &RecoveredOffsets) -> Result<Vec<(SegmentName, u64)>, LogError> {
        if offsets.log_start >= offsets.durable_end {
            return Ok(Vec::new());
        }
        let mut segments = self.live();
        let after = segments.partition_point(|(name, _)| name.base_offset <= offsets.log_start);
        let Some(first) = after.checked_sub(1) else {
            let path = dir.to_path_buf();
            let reason = "the segment that contains the log start offset is missing";
            return Err(LogError::Corrupt { path, offset: offsets.log_start, position: 0, reason });
        };
        segments.retain(|(name, _)| name.base_offset < offsets.durable_end);
        segments.drain(..first);
        Ok(segments)
    }

    /// Returns the name and file length of every segment that is not superseded by a compacted one.
    pub(super) fn live(&self) -> Vec<(SegmentName, u64)> {
        let mut live: Vec<(SegmentName, u64)> = Vec::with_capacity(self.logs.len());
        for (name, len) in &self.logs {
            if let Some(&(previous, _)) = live.last() {
                let supersedes_previous = previous.base_offset == name.base_offset;
                let is_superseded = previous.compacted.is_some_and(|range| name.base_offset < range.next_offset);
                if supersedes_previous {
                    live.pop();
                } else if is_superseded {
                    continue;
                }
            }
            live.push((*name, *len));
        }
        live
    }
}
