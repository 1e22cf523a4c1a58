//! Periodic dumps of the KV store, from which a corrupt store can be rebuilt.
//!
//! A dump is written right after a checkpoint and contains that checkpoint's state. The journal is retained from the
//! newest dump onwards, so the two together hold every change. Dumps are disabled unless `dump.interval.ms` is set,
//! because they can double the size of the journal, which is read at every startup.
//!
//! While the disk is nearly full, no dump is written and the journal is not retained for one.

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use streamkeeper_base::clock::Clock;
use streamkeeper_base::types::{ClusterId, Lsn, TimestampMs};
use streamkeeper_storage::disk::{Disk, OpenMode, Stream};
use streamkeeper_storage::store::{DataDir, KvStore, StoreError};

use super::CheckpointBatch;
use crate::Options;
use crate::disk_space::DiskMonitor;
use crate::metrics::Metrics;
use crate::persist::dump::{DumpError, DumpWriter, read_dump};
use crate::progress::{NO_DUMP, Progress};

const DUMP_SUFFIX: &str = ".dump";
/// The file name of a dump that is still being written.
const UNFINISHED_FILE_NAME: &str = "unfinished";

/// Writes dumps when they are due, and tracks how much of the journal they need.
pub(crate) struct PeriodicDumps {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    cluster_id: ClusterId,
    interval_ms: i64,
    dumps_max: usize,
    /// Once the journal has grown by this much since the newest dump, the next dump is due regardless of the interval.
    journal_bytes_max: u64,
    clock: Clock,
    progress: Arc<Progress>,
    space: Arc<DiskMonitor>,
    metrics: Arc<Metrics>,
    newest: Option<NewestDump>,
    last_attempt: Option<TimestampMs>,
}

/// The dump for which the journal is retained.
#[derive(Clone, Copy)]
struct NewestDump {
    lsn: Lsn,
    /// The total bytes journaled when the dump was written, or 0 if an earlier run wrote it.
    journal_bytes: u64,
}

/// Lists the automatic dumps in a directory with their LSNs, oldest first. An operator's own dump there need not be a
/// checkpoint, so only the names that the broker writes count.
pub(crate) fn dumps_in(disk: &dyn Disk, dir: &Path) -> Result<Vec<(Lsn, PathBuf)>, StoreError> {
    let entries = match disk.list(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(StoreError::io("list", dir)(error)),
    };

    let mut dumps = Vec::new();
    for entry in entries {
        let Some(number) = entry.name.strip_suffix(DUMP_SUFFIX) else { continue };
        let Ok(lsn) = number.parse().map(Lsn) else { continue };
        if entry.name == file_name(lsn) {
            dumps.push((lsn, dir.join(entry.name)));
        }
    }
    dumps.sort();
    Ok(dumps)
}

fn file_name(lsn: Lsn) -> String {
    format!("{:020}{DUMP_SUFFIX}", lsn.0)
}

/// Lists the dumps that are ahead of `lsn`, oldest first.
pub(crate) fn dumps_after(disk: &dyn Disk, dir: &Path, lsn: Lsn) -> Vec<(Lsn, PathBuf)> {
    // A directory that cannot be listed must not prevent the startup. The next dump reports it.
    let mut dumps = dumps_in(disk, dir).unwrap_or_default();
    dumps.retain(|(dumped, _)| *dumped > lsn);
    dumps
}

/// Renames the dumps that are ahead of the recovered state, which a rollback has left behind. Their LSNs will be used
/// again, so `repair` would later mistake them for checkpoints.
pub(crate) fn set_aside_after(disk: &dyn Disk, dir: &Path, recovered: Lsn) -> Result<(), StoreError> {
    for (_, path) in dumps_after(disk, dir, recovered) {
        let renamed = path.with_extension("discarded");
        disk.rename(&path, &renamed).map_err(StoreError::io("rename", &path))?;
        disk.sync_dir(dir).map_err(StoreError::io("sync", dir))?;
        tracing::warn!(dump = %renamed.display(), "set aside a dump that is newer than the data directory");
    }
    Ok(())
}

impl PeriodicDumps {
    /// Returns `None` if dumps are disabled. Picks up the newest dump from an earlier run.
    pub(crate) fn if_enabled(
        disk: Arc<dyn Disk>,
        dir: &DataDir,
        options: &Options,
        progress: &Arc<Progress>,
        space: &Arc<DiskMonitor>,
    ) -> Option<Self> {
        let config = &options.config;
        if config.dump_interval_ms <= 0 {
            return None;
        }

        let cluster_id = dir.cluster_id().clone();
        let dumps_dir = dir.dumps_dir();
        let newest = dumps_in(&*disk, &dumps_dir).ok().and_then(|mut dumps| dumps.pop());
        let dumps = Self {
            disk,
            dir: dumps_dir,
            cluster_id,
            interval_ms: config.dump_interval_ms,
            dumps_max: usize::try_from(config.dump_count).unwrap_or(1),
            journal_bytes_max: u64::try_from(config.journal_max_bytes).unwrap_or(u64::MAX),
            clock: options.clock.clone(),
            progress: Arc::clone(progress),
            space: Arc::clone(space),
            metrics: Arc::clone(&options.metrics),
            newest: newest.map(|(lsn, _)| NewestDump { lsn, journal_bytes: 0 }),
            last_attempt: None,
        };
        dumps.publish_newest();
        Some(dumps)
    }

    /// Publishes the newest dump's LSN, so that the committer retains the journal from that LSN onwards.
    fn publish_newest(&self) {
        let lsn = self.newest.map_or(NO_DUMP, |newest| newest.lsn.0);
        self.progress.dumped_lsn.store(lsn, Ordering::Release);
    }

    /// Dumps the store if a dump is due. `checkpoint` is the last checkpoint written to the store.
    pub(crate) fn write_if_due(&mut self, store: &mut dyn KvStore, checkpoint: &CheckpointBatch) {
        let recycled = Lsn(self.progress.recycled_lsn.load(Ordering::Acquire));
        if self.newest.is_some_and(|newest| newest.lsn < recycled) {
            self.newest = None;
            // Write the next dump as soon as there is enough disk space.
            self.last_attempt = None;
        }
        if !self.space.is_below_floor() {
            self.write_if_stale(store, checkpoint);
        }
        self.publish_newest();
    }

    /// Writes a dump if the interval has passed, or if the journal has grown too much since the newest dump.
    fn write_if_stale(&mut self, store: &mut dyn KvStore, checkpoint: &CheckpointBatch) {
        let CheckpointBatch { lsn, journal_bytes, .. } = *checkpoint;
        let now = self.clock.now();
        let is_interval_over = self.last_attempt.is_none_or(|last| now >= last.plus_ms(self.interval_ms));
        let bytes_since_dump = self.newest.map(|newest| journal_bytes.saturating_sub(newest.journal_bytes));
        let is_journal_long = bytes_since_dump.is_some_and(|bytes| bytes >= self.journal_bytes_max);
        if !is_interval_over && !is_journal_long {
            return;
        }

        self.last_attempt = Some(now);
        let unfinished = self.dir.join(UNFINISHED_FILE_NAME);
        let result = self.write(store, lsn, &unfinished).and_then(|()| self.install(lsn, &unfinished));
        self.metrics.set_dump_failed(result.is_err());
        self.newest = match result {
            Ok(()) => Some(NewestDump { lsn, journal_bytes }),
            Err(error) => {
                tracing::warn!(%error, "failed to write a state dump; the journal is no longer retained for the previous dump");
                // The partial file only wastes space. If it cannot be removed now, the next dump tries again.
                let _ = self.disk.remove_file(&unfinished);
                None
            }
        };
    }

    fn write(&self, store: &mut dyn KvStore, lsn: Lsn, path: &Path) -> Result<(), DumpError> {
        self.disk.create_dir_all(&self.dir).map_err(DumpError::io("create", &self.dir))?;
        if self.disk.exists(path).map_err(DumpError::io("check for", path))? {
            self.disk.remove_file(path).map_err(DumpError::io("remove", path))?;
        }

        let file = self.disk.open(path, OpenMode::CreateNew).map_err(DumpError::io("create", path))?;
        let out = BufWriter::new(SpaceCheckedWriter { out: Stream::new(file), space: &self.space });
        let has_batches = false;
        let mut dump = DumpWriter::begin(out, &self.cluster_id, lsn, has_batches)?;
        store.load(&mut |key, value| dump.record(key, value).map_err(|error| StoreError::Visitor(Box::new(error))))?;
        let (out, _) = dump.finish()?;
        out.get_ref().out.sync().map_err(DumpError::io("sync", path))?;

        // Verify the dump by reading it back, because the journal will be truncated up to its LSN.
        read_dump(&*self.disk, path, &mut |_, _| Ok(()))?;
        Ok(())
    }

    /// Renames a complete dump to its final name and deletes the oldest dumps.
    fn install(&self, lsn: Lsn, unfinished: &Path) -> Result<(), DumpError> {
        let path = self.dir.join(file_name(lsn));
        self.disk.rename(unfinished, &path).map_err(DumpError::io("rename", unfinished))?;
        self.disk.sync_dir(&self.dir).map_err(DumpError::io("sync", &self.dir))?;
        if let Some(parent) = self.dir.parent() {
            self.disk.sync_dir(parent).map_err(DumpError::io("sync", parent))?;
        }

        let dumps = dumps_in(&*self.disk, &self.dir)?;
        let excess = dumps.len().saturating_sub(self.dumps_max);
        for (_, old) in dumps.iter().take(excess) {
            if let Err(error) = self.disk.remove_file(old) {
                tracing::warn!(%error, dump = %old.display(), "an old dump could not be removed");
            }
        }
        Ok(())
    }
}

/// A writer that fails once the disk is nearly full, to leave the remaining space to the journal.
struct SpaceCheckedWriter<'a> {
    out: Stream,
    space: &'a DiskMonitor,
}

impl Write for SpaceCheckedWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.space.record_write(u64::try_from(written).unwrap_or(u64::MAX));
        if self.space.is_below_floor() {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "the disk is nearly full"));
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
