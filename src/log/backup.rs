//! What a backup needs from the logs: the list of segment files, and a hold that keeps them from being deleted.
//!
//! While a process runs, a segment file's name identifies its contents: the file may grow, be truncated or be removed,
//! but the bytes of a batch never change. A backup that can read every listed file is therefore consistent.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use streamkeeper_base::types::{Offset, TopicPartition};
use streamkeeper_storage::disk::{Disk, DiskFile, OpenMode};

use super::checkpoint::PendingDelete;
use super::error::LogError;
use super::names::{DELETE_SUFFIX, FileKind, SegmentName, dir_name, parse_dir_name};
use super::{Logs, Shared};

/// Identifies the file of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentFile {
    partition: TopicPartition,
    pub(super) name: SegmentName,
}

impl SegmentFile {
    /// Parses the result of [`SegmentFile::relative_path`].
    pub fn parse(path: &str) -> Option<Self> {
        let (dir, file) = path.split_once('/')?;
        let (name, kind) = SegmentName::parse(file)?;
        if kind != FileKind::Log {
            return None;
        }
        Some(Self { partition: parse_dir_name(dir)?, name })
    }

    /// The path below the root directory of the logs.
    pub fn relative_path(self) -> String {
        format!("{}/{}", dir_name(self.partition), self.name.file_name(FileKind::Log))
    }

    pub fn partition(self) -> TopicPartition {
        self.partition
    }

    pub fn base_offset(self) -> Offset {
        self.name.base_offset
    }
}

/// The directory of a partition in the root directory `logs_dir`.
pub fn partition_dir(logs_dir: &Path, partition: TopicPartition) -> PathBuf {
    logs_dir.join(dir_name(partition))
}

impl Logs {
    /// Every non-empty segment and its size. The newest batches may not be in their files until the next checkpoint has
    /// run.
    pub fn segment_files(&self) -> Vec<(SegmentFile, u64)> {
        let mut files = Vec::new();
        for (&partition, log) in self.partitions.read().iter() {
            let segments = log.segment_infos().into_iter().filter(|info| info.bytes > 0);
            files.extend(segments.map(|info| (SegmentFile { partition, name: info.name() }, info.bytes)));
        }
        files
    }
}

/// The deletions that checkpoints have deferred because of a [`DeletionHold`], or because a file was in use.
#[derive(Default)]
pub(super) struct DeferredDeletes(Mutex<Deferred>);

#[derive(Default)]
struct Deferred {
    holds: usize,
    deletes: Vec<PendingDelete>,
    /// The deletions that failed because a file was in use, as happens on Windows.
    busy: Vec<PendingDelete>,
}

impl DeferredDeletes {
    /// Performs a deletion, or defers it if there is a hold or a file is in use. A deletion can be deferred only if
    /// recovery would repeat it after a crash.
    pub(super) fn run_or_defer(&self, delete: &PendingDelete, disk: &dyn Disk) -> Result<(), LogError> {
        let can_wait = delete.is_repeated_by_recovery();
        let mut deferred = self.0.lock();
        if can_wait && deferred.holds > 0 {
            deferred.deletes.push(delete.clone());
            return Ok(());
        }
        drop(deferred);

        match delete.run(disk) {
            Err(LogError::Io { source, .. }) if can_wait && source.kind() == io::ErrorKind::ResourceBusy => {
                self.0.lock().busy.push(delete.clone());
                Ok(())
            }
            result => result,
        }
    }

    /// Repeats the deletions that failed because a file was in use. If a deletion fails with another error, the next
    /// startup repeats it.
    pub(super) fn retry_busy(&self, disk: &dyn Disk) {
        let busy = std::mem::take(&mut self.0.lock().busy);
        for delete in &busy {
            if let Err(error) = self.run_or_defer(delete, disk) {
                tracing::warn!(%error, "a file that was in use could not be removed");
            }
        }
    }
}

/// Until this is dropped, checkpoints keep the files of expired segments and deleted topics.
pub struct DeletionHold(Arc<Shared>);

impl Drop for DeletionHold {
    fn drop(&mut self) {
        self.0.deferred_deletes.0.lock().holds -= 1;
    }
}

impl Logs {
    /// Defers deletions. Call [`Logs::run_deferred_deletes`] after dropping the hold.
    pub fn hold_deletions(&self) -> DeletionHold {
        self.shared.deferred_deletes.0.lock().holds += 1;
        DeletionHold(Arc::clone(&self.shared))
    }

    /// Performs the deferred deletions, unless there is another hold. Blocks on disk I/O. After an error, the next
    /// startup performs the remaining deletions.
    pub fn run_deferred_deletes(&self) -> Result<(), LogError> {
        let mut deferred = self.shared.deferred_deletes.0.lock();
        if deferred.holds > 0 {
            return Ok(());
        }
        let deletes = std::mem::take(&mut deferred.deletes);
        drop(deferred);
        deletes.iter().try_for_each(|delete| self.shared.deferred_deletes.run_or_defer(delete, &*self.shared.disk))
    }

    /// Whether a deletion has failed because a file was in use.
    pub fn has_busy_deletes(&self) -> bool {
        !self.shared.deferred_deletes.0.lock().busy.is_empty()
    }

    /// Repeats the deletions that failed because a file was in use, as each checkpoint does. Blocks on disk I/O.
    pub fn retry_busy_deletes(&self) {
        self.shared.deferred_deletes.retry_busy(&*self.shared.disk);
    }

    /// Opens a segment file, even if its topic has been deleted since the file was listed.
    pub fn open_segment_file(&self, file: SegmentFile) -> io::Result<Arc<dyn DiskFile>> {
        let open = |dir: String| {
            let path = file.name.path(&self.shared.dir.join(dir), FileKind::Log);
            self.shared.disk.open(&path, OpenMode::Read)
        };
        match open(dir_name(file.partition)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => open(dir_name(file.partition) + DELETE_SUFFIX),
            opened => opened,
        }
    }
}
