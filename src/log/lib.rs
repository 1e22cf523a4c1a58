//! Partition logs: segments of record batches, stored as received, and their indexes (Kafka's `LogManager` and
//! `UnifiedLog`).
//!
//! [`LogWriter`] is owned by one thread. It appends the batches that are written to the journal (the write-ahead log),
//! advances the log start offset, and rolls and deletes segments. Readers on any thread hold a [`PartitionLog`].
//! Between checkpoints, appends are durable only in the journal, unless [`LogWriter::sync_partitions`] is called.
//! [`LogWriter::begin_checkpoint`] starts a checkpoint, which syncs all segments. The on-disk format is specified in
//! `migrations/logs.md`.
//!
//! A log shrinks in two ways. First, its log start offset advances once the new offset is durable in the journal.
//! Second, [`PartitionLog::run_compaction`] compacts its closed segments. Compaction can run on any thread, concurrently with
//! reads and appends.
//!
//! Corrupt data is never served. File names and lengths are checked when a log is opened. Every batch read from a file
//! is checked for a valid checksum and for a base offset that continues the previous batch. Batches from the tail
//! cache, which holds the newest batches in memory, need neither check.
//!
//! # Invariants
//!
//! - A partition's segments do not overlap. Only its one active segment grows or has buffered batches.
//! - The high watermark never decreases, and is published only for batches that have been appended.
//! - Compaction rewrites only checkpointed segments, and keeps their offsets contiguous.
//! - Recovery keeps every live segment below the durable log end offset, or fails.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

mod aborted;
mod backup;
mod batch;
mod batch_checker;
mod bounds;
mod checkpoint;
mod chunks;
mod codec;
mod compact;
mod cursor;
mod epochs;
mod error;
mod fetch;
mod flush;
mod index;
mod index_file;
mod indexing;
mod inspect;
mod intact;
mod lru;
mod manifest;
mod names;
mod partition;
mod read;
mod read_buffers;
mod read_limit;
mod recovery;
mod references;
mod retention;
mod roll;
mod segment;
mod segment_info;
mod share;
mod sync;
mod tail;
mod tail_budget;
mod timestamps;
mod traffic;
mod trim;
mod unsynced;
mod watch;
mod watcher;
mod write_buffer;
mod writer;
mod writer_files;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::{Mutex, RwLock};
use streamkeeper_base::memory::Share;
use streamkeeper_base::types::{Offset, TopicPartition};
use streamkeeper_platform::budget::{Budget, Purpose};

pub use aborted::AbortedTxn;
pub use backup::{SegmentFile, partition_dir};
pub use batch_checker::BatchChecker;
pub use bounds::Bounds;
pub use checkpoint::Checkpoint;
pub use chunks::{LogChunk, StoredBatch};
pub use compact::{
    Announce, BackupLog, BackupSegment, CompactionError, CompactionPlan, CompactionSettings, CompactionSummary,
    DamagedLog, OpenBackupFile, Progress, Refill, RefillStep, SalvageSummary, salvage,
};
pub use error::{LogError, ReadError};
pub use inspect::{ExpectedLogs, check_logs, read_logs};
pub use intact::{IntactBatch, IntactBatches};
pub use names::partition_of;
pub use partition::PartitionLog;
pub use read_limit::{ReadBatches, ReadLimit};
pub use recovery::{CheckedLogs, DirStatus, RecoveredOffsets};
pub use retention::Retention;
pub use roll::SegmentSettings;
pub use share::{ShareBatch, ShareBatches, ShareRead};
pub use sync::LogSync;
pub use timestamps::NextRecords;
pub use traffic::Traffic;
pub use trim::{TrimError, TrimStep};
pub use unsynced::UnsyncedBatches;
pub use watch::Watch;
pub use watcher::Watcher;
pub use write_buffer::BackgroundWrite;
pub use writer::{BatchLocation, LogWriter};

use streamkeeper_storage::disk::{Disk, DiskFile};

use backup::DeferredDeletes;
use index_file::Outline;
use lru::Lru;
use read_buffers::ReadBuffers;

/// The location of the logs and their resource limits.
#[derive(Clone)]
pub struct LogOptions {
    pub disk: Arc<dyn Disk>,
    /// The root directory, which contains one directory per partition.
    pub dir: PathBuf,
    /// Maximum number of open files, for the writer and the readers combined. A running checkpoint and the queued
    /// background writes may keep up to this many additional files open.
    pub open_files_max: usize,
    /// Size of the tail cache, which keeps the newest batches of all partitions in memory so that caught-up consumers
    /// cause no file I/O.
    pub tail_bytes_max: usize,
    /// Size of the cache for the outlines of index files, which take 32 bytes per MiB of records by default.
    pub index_bytes_max: usize,
    /// The number of segments above which small ones are no longer rolled by age.
    pub segments_max: usize,
    /// The budget that the tail cache and the index cache are charged to.
    pub memory: Budget,
}

impl LogOptions {
    /// Creates options with the default limits.
    pub fn new(disk: Arc<dyn Disk>, dir: PathBuf) -> Self {
        Self::with_budget(Budget::default(), disk, dir)
    }

    /// Creates options with the default limits, lowered if the caches would not fit their memory pool.
    pub fn with_budget(memory: Budget, disk: Arc<dyn Disk>, dir: PathBuf) -> Self {
        const MIB: usize = 1024 * 1024;
        let fifth = (memory.pool(Purpose::LogCache).capacity() / 5).min(8 * MIB);
        // A segment takes about 1 KiB.
        let segments_max = Share::SEGMENTS.items(1024);
        Self {
            disk,
            dir,
            open_files_max: 512,
            segments_max,
            tail_bytes_max: 3 * fifth,
            index_bytes_max: 2 * fifth,
            memory,
        }
    }
}

/// The readers' view of all partition logs.
pub struct Logs {
    shared: Arc<Shared>,
    partitions: RwLock<BTreeMap<TopicPartition, Arc<PartitionLog>>>,
}

/// State shared by all logs.
struct Shared {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// Cache of the files that readers have opened.
    files: Lru<Arc<dyn DiskFile>>,
    /// Cache of the outlines of index files.
    indexes: Lru<Arc<Outline>>,
    read_buffers: Arc<ReadBuffers>,
    memory: Budget,
    segments_max: usize,
    /// The number of logs that the writer had when it last created a segment.
    written_log_count: AtomicUsize,
    last_id: AtomicU64,
    /// The file and position of each read failure that has been logged.
    failures: Mutex<BTreeSet<(PathBuf, u64)>>,
    deferred_deletes: DeferredDeletes,
    epochs: epochs::LeaderEpochs,
}

/// Maximum number of read failures that are remembered to avoid logging them twice.
const FAILURES_MAX: usize = 1_000;

impl Shared {
    fn new(options: &LogOptions, files_max: usize) -> Self {
        Self {
            disk: Arc::clone(&options.disk),
            dir: options.dir.clone(),
            files: Lru::new(files_max),
            indexes: Lru::of_bytes(options.index_bytes_max, options.memory.pool(Purpose::LogCache)),
            read_buffers: ReadBuffers::new(options.memory.pool(Purpose::Fetch).clone()),
            memory: options.memory.clone(),
            segments_max: options.segments_max,
            written_log_count: AtomicUsize::new(0),
            last_id: AtomicU64::new(0),
            failures: Mutex::default(),
            deferred_deletes: DeferredDeletes::default(),
            epochs: epochs::LeaderEpochs::default(),
        }
    }

    /// Returns a unique id for a segment, one of its files or a watch.
    fn new_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Records a read failure. Returns `true` if it is the first at this file and position, and should therefore be
    /// logged.
    fn is_first_failure(&self, error: &LogError) -> bool {
        let mut failures = self.failures.lock();
        if failures.len() >= FAILURES_MAX {
            failures.clear();
        }
        failures.insert(error.location())
    }
}

impl Logs {
    /// Creates an empty set of logs that has no writer and therefore never creates a file.
    pub fn none() -> Self {
        let options = LogOptions::new(Arc::new(streamkeeper_storage::disk::RealDisk::new()), PathBuf::new());
        Self { shared: Arc::new(Shared::new(&options, 0)), partitions: RwLock::default() }
    }

    /// The root directory, which contains one directory per partition.
    pub fn dir(&self) -> &Path {
        &self.shared.dir
    }

    /// Returns a partition's log, or `None` if the partition has never been written to or passed to `get_or_empty`.
    pub fn get(&self, partition: TopicPartition) -> Option<Arc<PartitionLog>> {
        self.partitions.read().get(&partition).cloned()
    }

    /// Returns the log of a partition that exists in the cluster metadata. If it has none yet, creates an empty one for
    /// readers to wait on.
    pub fn get_or_empty(&self, partition: TopicPartition) -> Arc<PartitionLog> {
        if let Some(log) = self.get(partition) {
            return log;
        }
        let mut partitions = self.partitions.write();
        let new_log = || Arc::new(PartitionLog::empty(partition, Arc::clone(&self.shared)));
        Arc::clone(partitions.entry(partition).or_insert_with(new_log))
    }

    /// Frees the read buffers that no read has used since the previous call.
    pub fn free_unused_read_buffers(&self) {
        self.shared.read_buffers.free_unused();
    }

    /// Advances the high watermark and the last stable offset.
    ///
    /// Everything below `high_watermark` must be durable and appended to its segment. Aborted transactions that end
    /// below `last_stable_offset` must already have been passed to `note_aborted`.
    pub fn publish(&self, partition: TopicPartition, high_watermark: Offset, last_stable_offset: Offset) {
        if let Some(log) = self.get(partition) {
            log.publish(high_watermark, last_stable_offset);
        }
    }

    /// Notes that the log end offset in the KV store is `end`. Recovery may have found later batches, which must not
    /// be compacted yet: if an operator discards the journal, the log is truncated to `end`.
    pub fn note_checkpointed_end(&self, partition: TopicPartition, end: Offset) {
        if let Some(log) = self.get(partition) {
            log.note_checkpointed_end(end);
        }
    }

    /// Makes an aborted transaction visible to readers. The abort must be durable.
    pub fn note_aborted(&self, partition: TopicPartition, aborted: AbortedTxn) {
        if let Some(log) = self.get(partition) {
            log.note_aborted(aborted);
        }
    }

    /// Removes the aborted transaction whose marker is at offset `marker`, once it has no records left. The removal
    /// must be durable.
    pub fn forget_aborted(&self, partition: TopicPartition, marker: Offset) {
        if let Some(log) = self.get(partition) {
            log.forget_aborted(marker);
        }
    }

    /// Advances the log start offset to `offset`, which must be durable. The writer deletes the segments below it
    /// later.
    pub fn raise_log_start(&self, partition: TopicPartition, offset: Offset) {
        if let Some(log) = self.get(partition) {
            log.raise_log_start(offset);
        }
    }
}

#[cfg(test)]
mod tests;
