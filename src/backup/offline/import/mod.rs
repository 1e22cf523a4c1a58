//! The data directory that `streamkeeper import` fills with another broker's batches, at their original offsets.
//!
//! The logs grow from run to run, and each run writes a new KV store. As in a restore, `FORMAT` is written last. A run
//! removes it first, so no broker starts on an interrupted copy.

mod state;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{ClusterId, Lsn, Offset, TimestampMs, TopicId, TopicPartition};
use streamkeeper_batch::{BatchBuilder, BatchError, BatchHeader, set_leader_epoch};
use streamkeeper_log::{DirStatus, LogOptions, LogWriter, Logs, RecoveredOffsets, SegmentSettings};
use streamkeeper_platform::clock::Clock;
use streamkeeper_runtime::kept_retention;
use streamkeeper_storage::disk::{Disk, RealDisk, shell_path};
use streamkeeper_storage::store::{DataDir, SideFile};
use tracing::subscriber::{NoSubscriber, with_default};

pub use self::state::NewState;
use super::OfflineError;
use super::read_only::ReadOnlyDataDir;
use super::restore::{create_journal, hold_and_finish};

/// An interrupted run loses at most this much of its work.
const CHECKPOINT_BYTES: usize = 256 << 20;
const READ_BACK_BYTES: usize = 1 << 20;

/// What is durable in the logs.
#[derive(Serialize, Deserialize)]
struct Progress {
    cluster_id: String,
    /// The checkpoint of the logs.
    lsn: Lsn,
    #[serde(with = "pairs")]
    partitions: BTreeMap<TopicPartition, CopiedLog>,
}

/// The copy of one partition.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct CopiedLog {
    /// The offset of the first stored batch.
    start: Offset,
    pub end: Offset,
    /// The source's leader epoch of the last batch.
    pub last_epoch: Option<i32>,
    /// A time at which the source had no records that the copy lacks, or else when the copy began.
    pub caught_up_at: TimestampMs,
    /// The batches below this offset have been read back.
    checked_end: Offset,
    /// The [`digest`] of the later batches.
    digest: u32,
}

pub struct Import {
    dir: Arc<DataDir>,
    disk: Arc<dyn Disk>,
    state: NewState,
    progress: Progress,
    writer: LogWriter,
    /// When this run listed the source's offsets.
    began_at: TimestampMs,
    settings: BTreeMap<TopicId, SegmentSettings>,
    unsynced_bytes: usize,
    clock: Clock,
}

impl Import {
    /// Begins a copy in an empty directory, or continues an earlier one. Discards the logs that `keeps` rejects.
    pub fn open(
        path: &Path,
        (cluster_id, began_at): (ClusterId, TimestampMs),
        state: NewState,
        keeps: impl Fn(TopicPartition, &CopiedLog) -> bool,
    ) -> Result<Self, OfflineError> {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
        let (dir, mut progress) = lock(path, cluster_id)?;
        progress.partitions.retain(|partition, log| keeps(*partition, log));
        dir.keep_only_logs()?;
        save(&*disk, &dir, &progress)?;
        let (writer, _) = open_logs(&disk, &dir, &progress)?;
        let (settings, clock) = (BTreeMap::new(), Clock::system());
        let dir = Arc::new(dir);
        let mut import = Self { dir, disk, state, progress, writer, began_at, settings, unsynced_bytes: 0, clock };
        // This deletes the discarded logs, whose partitions may be copied again.
        import.checkpoint()?;
        Ok(import)
    }

    pub fn log(&self, partition: TopicPartition) -> Option<&CopiedLog> {
        self.progress.partitions.get(&partition)
    }

    /// Appends a batch, after an empty batch for any offsets before it that are missing. A new log begins at
    /// `log_start`, or at the batch if that is earlier.
    pub fn append(
        &mut self,
        partition: TopicPartition,
        log_start: Offset,
        (header, batch): (&BatchHeader, &[u8]),
    ) -> Result<(), OfflineError> {
        self.extend(partition, log_start.min(header.base_offset), header.base_offset)?;
        let mut batch = BytesMut::from(batch);
        // The broker sets its own epochs when it reads a batch.
        set_leader_epoch(&mut batch, 0)?;
        let log = self.write(partition, &batch.freeze())?;
        log.last_epoch = Some(header.leader_epoch).filter(|epoch| *epoch >= 0);
        if self.unsynced_bytes >= CHECKPOINT_BYTES {
            self.checkpoint()?;
        }
        Ok(())
    }

    /// Extends a log to `end` with empty batches, as compaction leaves them. A new log begins at `log_start`.
    pub fn extend(&mut self, partition: TopicPartition, log_start: Offset, end: Offset) -> Result<(), OfflineError> {
        if self.log(partition).is_none() {
            self.writer.begin_at(partition, log_start)?;
            let (start, caught_up_at) = (log_start, self.began_at);
            let log = CopiedLog { start, end: start, last_epoch: None, caught_up_at, checked_end: start, digest: 0 };
            self.progress.partitions.insert(partition, log);
        }
        while let count @ 1.. = end.0 - self.writer.next_offset(partition).0 {
            let last_delta = i32::try_from(count - 1).unwrap_or(i32::MAX - 1);
            let empty = BatchBuilder::new().at(self.writer.next_offset(partition), 0).last_offset_delta(last_delta);
            self.write(partition, &empty.build()?.freeze())?.last_epoch = None;
        }
        Ok(())
    }

    fn write(&mut self, partition: TopicPartition, batch: &Bytes) -> Result<&mut CopiedLog, OfflineError> {
        let header = BatchHeader::parse(batch)?;
        let topic = partition.topic_id;
        let settings = self.settings.entry(topic).or_insert_with(|| self.state.segment_settings(topic));
        self.writer.append(partition, header.base_offset, batch, settings, self.clock.now())?;
        self.unsynced_bytes += batch.len();
        let log = self.progress.partitions.get_mut(&partition).expect("the log has begun");
        log.end = header.next_offset();
        log.digest = digest(log.digest, &header);
        Ok(log)
    }

    /// Makes the appends so far durable, so that a later run continues after them.
    pub fn checkpoint(&mut self) -> Result<(), OfflineError> {
        self.progress.lsn = Lsn(self.progress.lsn.max(self.state.last_lsn()).0 + 1);
        let checkpoint = self.writer.begin_checkpoint(self.progress.lsn);
        checkpoint.run()?;
        checkpoint.complete();
        self.unsynced_bytes = 0;
        save(&*self.disk, &self.dir, &self.progress)
    }

    /// Reads the new batches back, and completes the data directory. `log_start` returns a partition's start offset in
    /// the source, `retention` has the source's settings to keep, and `advance` gets the bytes that have been read.
    pub fn finish(
        mut self,
        log_start: impl Fn(TopicPartition) -> Offset,
        retention: &BTreeMap<String, String>,
        advance: impl Fn(u64),
    ) -> Result<(), OfflineError> {
        self.checkpoint()?;
        let Self { dir, disk, state, mut progress, writer, began_at, .. } = self;
        // New logs have no cache, so they read the files.
        drop(writer);
        let (_, logs) = open_logs(&disk, &dir, &progress)?;
        for (partition, log) in &mut progress.partitions {
            if read_digest(&logs, *partition, log, &advance) != Some(log.digest) {
                let path = shell_path(dir.path());
                let advice = "check its disk, delete it, and import again";
                return Err(OfflineError::Rejected(format!("{path} does not match what was copied; {advice}")));
            }
            *log = CopiedLog { checked_end: log.end, digest: 0, caught_up_at: began_at, ..*log };
        }
        drop(logs);
        save(&*disk, &dir, &progress)?;

        let bounds = |(partition, log): (&TopicPartition, &CopiedLog)| {
            (*partition, log_start(*partition).clamp(log.start, log.end), log.end)
        };
        state.write(&dir, progress.lsn, progress.partitions.iter().map(bounds))?;
        create_journal(&disk, &dir, progress.lsn)?;
        ReadOnlyDataDir::from_locked(Arc::clone(&dir))?;
        kept_retention::write(&*disk, dir.path(), retention)?;
        hold_and_finish(&*disk, &dir)
    }
}

impl From<BatchError> for OfflineError {
    fn from(error: BatchError) -> Self {
        Self::Rejected(error.to_string())
    }
}

/// Locks the directory, and returns what earlier runs have copied.
fn lock(path: &Path, cluster_id: ClusterId) -> Result<(DataDir, Progress), OfflineError> {
    if SideFile::IMPORT.read(path)?.is_none() {
        let progress = Progress { cluster_id: cluster_id.to_string(), lsn: Lsn(0), partitions: BTreeMap::new() };
        return Ok((DataDir::begin(path, cluster_id)?, progress));
    }
    let dir = DataDir::open_without_format(path, cluster_id)?;
    let reject = |reason: &str| OfflineError::Rejected(format!("{} {reason}; use a new directory", shell_path(path)));
    if SideFile::ORIGIN.exists(path) {
        return Err(reject("has been used by a broker, whose changes an import would destroy"));
    }
    let progress: Progress = serde_json::from_slice(&SideFile::IMPORT.read(path)?.unwrap_or_default())
        .map_err(|error| reject(&format!("has an unreadable {} file ({error})", SideFile::IMPORT.name)))?;
    if progress.cluster_id != dir.cluster_id().to_string() {
        return Err(reject(&format!("is a copy of another cluster, {}", progress.cluster_id)));
    }
    Ok((dir, progress))
}

fn save(disk: &dyn Disk, dir: &DataDir, progress: &Progress) -> Result<(), OfflineError> {
    let json = serde_json::to_vec(progress).expect("the progress has only numbers and strings");
    Ok(SideFile::IMPORT.write(disk, dir.path(), &json)?)
}

/// Opens the logs, and removes from them what `progress` does not cover.
fn open_logs(disk: &Arc<dyn Disk>, dir: &DataDir, progress: &Progress) -> Result<(LogWriter, Arc<Logs>), OfflineError> {
    let offsets = progress.partitions.iter().map(|(partition, log)| RecoveredOffsets {
        partition: *partition,
        durable_end: log.end,
        log_start: log.start,
        journal_end: log.end,
    });
    let status =
        |partition| if progress.partitions.contains_key(&partition) { DirStatus::Live } else { DirStatus::Deleted };
    let options = LogOptions::new(Arc::clone(disk), dir.logs_dir());
    // Recovery would report that it replays the removed batches from a journal.
    Ok(with_default(NoSubscriber::new(), || LogWriter::open(&options, progress.lsn, offsets, &status))?)
}

/// Adds a batch to a digest. The batch's checksum covers everything but its position.
fn digest(digest: u32, header: &BatchHeader) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c_append(digest, &header.crc.to_be_bytes()), &header.base_offset.0.to_be_bytes())
}

/// The digest of the batches that have not been read back yet, or `None` if one is corrupt.
fn read_digest(logs: &Logs, partition: TopicPartition, log: &CopiedLog, advance: &dyn Fn(u64)) -> Option<u32> {
    logs.publish(partition, log.end, log.end);
    let (mut offset, mut sum) = (log.checked_end, 0);
    for chunk in logs.get_or_empty(partition).chunks(offset..log.end, READ_BACK_BYTES) {
        let chunk = chunk.ok()?;
        sum = chunk.batches().fold(sum, |sum, batch| digest(sum, &batch.header));
        advance(chunk.bytes.len() as u64);
        offset = chunk.next_offset;
    }
    (offset >= log.end).then_some(sum)
}

/// Stores a map as a list, because a JSON object has only strings as keys.
mod pairs {
    use super::{BTreeMap, CopiedLog, Deserialize, TopicId, TopicPartition};

    type Map = BTreeMap<TopicPartition, CopiedLog>;

    pub(super) fn serialize<S: serde::Serializer>(map: &Map, out: S) -> Result<S::Ok, S::Error> {
        out.collect_seq(map.iter().map(|(key, log)| (key.topic_id, key.partition, log)))
    }

    pub(super) fn deserialize<'a, D: serde::Deserializer<'a>>(input: D) -> Result<Map, D::Error> {
        let list = Vec::<(TopicId, i32, CopiedLog)>::deserialize(input)?;
        Ok(list.into_iter().map(|(topic_id, partition, log)| (TopicPartition { topic_id, partition }, log)).collect())
    }
}
