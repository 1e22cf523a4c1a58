//! The log's part of a checkpoint: makes earlier appends durable without blocking the writer thread.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use streamkeeper_base::types::Offset;
use streamkeeper_storage::disk::Disk;

use super::Shared;
use super::error::LogError;
use super::manifest::{self, Slot};
use super::names::DELETE_SUFFIX;
use super::partition::PartitionLog;
use super::segment::Segment;
use super::segment_info::SegmentInfo;
use super::writer_files::DirtyFile;

/// The syncs and deletions needed to make the logs durable as of the moment this value was created.
///
/// Only one may exist at a time. If [`Checkpoint::run`] fails, the page cache can no longer be trusted and the process
/// must exit.
#[must_use = "nothing is durable until the checkpoint is run"]
pub struct Checkpoint {
    pub(super) shared: Arc<Shared>,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) files: Vec<DirtyFile>,
    /// The partitions whose directories have gained or lost entries.
    pub(super) dirs: Vec<Arc<PartitionLog>>,
    /// Whether the root directory has gained or lost entries.
    pub(super) is_root_dirty: bool,
    /// Whether the root directory's own entry in its parent directory may not be durable yet.
    pub(super) is_root_new: bool,
    pub(super) manifest: NewManifest,
    pub(super) pending_deletes: Vec<PendingDelete>,
    /// The directories of deleted partitions, which still have their original names.
    pub(super) deleted_dirs: Vec<PathBuf>,
    /// The log start offset and log end offset of each log when the checkpoint began.
    pub(super) ranges: Vec<(Arc<PartitionLog>, Range<Offset>)>,
    /// The active segments that have many index entries in memory, and their ends when the checkpoint began.
    pub(super) due_indexes: Vec<(Arc<PartitionLog>, Arc<Segment>, SegmentInfo)>,
}

/// An encoded manifest and the file to write it to.
pub(super) struct NewManifest {
    pub(super) slot: Slot,
    pub(super) bytes: Vec<u8>,
}

/// A file or directory that the next checkpoint deletes.
#[derive(Clone)]
pub(super) enum PendingDelete {
    /// A file of a segment below the log start offset.
    File(PathBuf),
    /// The directory of a deleted partition. Its name ends in `-delete` unless the rename failed.
    Dir(PathBuf),
    /// The directory of a deleted partition that was in use and could not be renamed. An empty directory with the
    /// `-delete` name marks it as deleted.
    MarkedDir(PathBuf),
}

impl PendingDelete {
    /// Renames the directory of a deleted partition. Windows cannot rename a directory that contains an open file, so
    /// such a directory is marked as deleted instead.
    pub(super) fn retire_dir(disk: &dyn Disk, dir: &Path) -> io::Result<Self> {
        let renamed = with_delete_suffix(dir);
        match disk.rename(dir, &renamed) {
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                disk.create_dir_all(&renamed)?;
                Ok(Self::MarkedDir(dir.to_owned()))
            }
            Err(error) => Err(error),
            Ok(()) => Ok(Self::Dir(renamed)),
        }
    }

    pub(super) fn run(&self, disk: &dyn Disk) -> Result<(), LogError> {
        match self {
            Self::File(path) => ignore_not_found(disk.remove_file(path), path),
            Self::Dir(path) => ignore_not_found(disk.remove_dir_all(path), path),
            Self::MarkedDir(path) => {
                ignore_not_found(disk.remove_dir_all(path), path)?;
                // Sync the removal first. Otherwise a crash could leave the directory without its marker.
                disk.sync_dir(parent_of(path)).map_err(LogError::io("sync", parent_of(path)))?;
                Self::Dir(with_delete_suffix(path)).run(disk)
            }
        }
    }

    /// Whether recovery would redo this deletion. Recovery deletes a directory only if it was renamed or marked, and
    /// quarantines it otherwise.
    pub(super) fn is_repeated_by_recovery(&self) -> bool {
        match self {
            Self::File(_) | Self::MarkedDir(_) => true,
            Self::Dir(path) => path.to_string_lossy().ends_with(DELETE_SUFFIX),
        }
    }
}

impl Checkpoint {
    /// Performs the pending deletions, syncs the files and then their directories, and writes the manifest. After this
    /// returns, the checkpoint batch may be written to the KV store.
    pub fn run(&self) -> Result<(), LogError> {
        let disk = &*self.disk;
        // Delete first, because the other steps may need the disk space. The journal records that caused these
        // deletions are already durable.
        self.shared.deferred_deletes.retry_busy(disk);
        for pending in &self.pending_deletes {
            self.shared.deferred_deletes.run_or_defer(pending, disk)?;
        }
        for dir in &self.deleted_dirs {
            // Without the rename, the directory must be deleted at once. If it outlived this checkpoint, recovery would
            // treat it as an unknown topic's directory and keep it forever.
            let pending = match PendingDelete::retire_dir(disk, dir) {
                Ok(pending) => pending,
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => {
                    tracing::warn!(%error, dir = %dir.display(), "cannot rename the directory of a deleted topic");
                    PendingDelete::Dir(dir.clone())
                }
            };
            self.shared.deferred_deletes.run_or_defer(&pending, disk)?;
        }

        for file in &self.files {
            file.sync(disk)?;
        }
        for log in &self.dirs {
            log.sync_with(|| disk.sync_dir(log.dir())).map_err(LogError::io("sync", log.dir()))?;
        }

        let root = &self.shared.dir;
        let path = self.manifest.slot.path(root);
        let is_new = manifest::store(disk, &path, &self.manifest.bytes).map_err(LogError::io("write", &path))?;
        if self.is_root_dirty || is_new {
            disk.sync_dir(root).map_err(LogError::io("sync", root))?;
        }

        if self.is_root_new {
            let parent = parent_of(root);
            disk.sync_dir(parent).map_err(LogError::io("sync", parent))?;
        }
        Ok(())
    }

    /// Call once the checkpoint batch is durable in the KV store. The offsets that it covers may then be compacted.
    pub fn complete(self) {
        for (log, segment, end) in self.due_indexes.iter().filter(|(log, ..)| !log.is_deleted()) {
            segment.store_checkpointed_index(log.location(), end);
        }
        for (log, range) in self.ranges {
            log.note_checkpointed_end(range.end);
            log.note_checkpointed_start(range.start);
        }
    }
}

fn with_delete_suffix(dir: &Path) -> PathBuf {
    let mut name = dir.as_os_str().to_owned();
    name.push(DELETE_SUFFIX);
    name.into()
}

pub(super) fn parent_of(dir: &Path) -> &Path {
    match dir.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Treats a missing file as success. It was removed with its directory, or before a crash.
fn ignore_not_found(outcome: io::Result<()>, path: &Path) -> Result<(), LogError> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        outcome => outcome.map_err(LogError::io("remove", path)),
    }
}
