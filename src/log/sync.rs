//! Makes individual partitions durable between checkpoints, so that the journal can refer to their batches instead of
//! containing them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use streamkeeper_base::types::TopicPartition;
use streamkeeper_storage::disk::{Disk, sync_all};

use super::checkpoint::parent_of;
use super::error::LogError;
use super::partition::PartitionLog;
use super::writer::{LogWriter, SyncState};
use super::writer_files::DirtyFile;

/// Writes and syncs that may run on any thread, while the log writer keeps appending.
#[must_use = "nothing is durable until the sync is run"]
pub struct LogSync {
    disk: Arc<dyn Disk>,
    target: Target,
}

enum Target {
    Partition {
        log: Arc<PartitionLog>,
        segments: Vec<DirtyFile>,
        needs_dir_sync: bool,
    },
    /// The root directory and its parent.
    Root(PathBuf),
}

impl LogWriter {
    /// Returns the syncs that make these partitions durable up to their log end offsets. The syncs may run in any
    /// order. They cover only the changes since the previous call, so the syncs of earlier calls must run too. If any
    /// sync fails, the process must exit.
    ///
    /// This does not rely on the dirty flags that checkpoints use, because a running checkpoint has cleared them but may
    /// not have synced the files yet.
    pub fn begin_syncs(&mut self, partitions: &BTreeSet<TopicPartition>) -> Vec<LogSync> {
        let mut targets = Vec::new();
        let mut needs_root_sync = false;
        for partition in partitions {
            let Some(entry) = self.partitions.get_mut(partition) else { continue };
            let log = &entry.log;
            let durable_end = entry.synced.end.max(log.checkpointed_end());
            if entry.next_offset <= durable_end {
                continue;
            }
            let mut unsynced = log.segments_from(durable_end);
            unsynced.retain(|segment| segment.info().next_offset > durable_end);
            let segments = unsynced.iter().map(|segment| self.files.for_sync(log, segment)).collect();
            let needs_dir_sync = !entry.synced.is_dir_synced;
            targets.push(Target::Partition { log: Arc::clone(log), segments, needs_dir_sync });
            needs_root_sync |= !entry.synced.is_dir_entry_synced;
            entry.synced = SyncState { end: entry.next_offset, is_dir_synced: true, is_dir_entry_synced: true };
        }

        if needs_root_sync {
            targets.push(Target::Root(self.shared.dir.clone()));
        }
        targets.into_iter().map(|target| LogSync { disk: Arc::clone(self.files.disk()), target }).collect()
    }

    /// Runs the syncs of [`LogWriter::begin_syncs`] and waits for them.
    pub fn sync_partitions(&mut self, partitions: &BTreeSet<TopicPartition>) -> Result<(), LogError> {
        let syncs = self.begin_syncs(partitions);
        sync_all(&**self.files.disk(), &syncs, LogSync::run)
    }
}

impl LogSync {
    pub fn run(&self) -> Result<(), LogError> {
        let disk = &*self.disk;
        match &self.target {
            Target::Partition { log, segments, needs_dir_sync } => {
                for file in segments {
                    file.sync(disk)?;
                }
                if *needs_dir_sync {
                    log.sync_with(|| disk.sync_dir(log.dir())).map_err(LogError::io("sync", log.dir()))?;
                }
            }
            Target::Root(root) => {
                for dir in [root, parent_of(root)] {
                    disk.sync_dir(dir).map_err(LogError::io("sync", dir))?;
                }
            }
        }
        Ok(())
    }
}
