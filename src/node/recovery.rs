//! Recovery of the partition logs, after the runtime has replayed the state.
//!
//! Each log is truncated to its end offset at the checkpoint, or after the last batch that the journal refers to if that is
//! later. Then the later record batches from the journal are appended again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::{Lsn, MetadataImage, Offset, Rng, TopicId, TopicName, TopicPartition};
use streamkeeper_batch::{BatchHeader, BatchMeta};
use streamkeeper_cluster::partitions;
use streamkeeper_log::{
    CheckedLogs, DirStatus, LogError, LogOptions, LogWriter, Logs, RecoveredOffsets, UnsyncedBatches, partition_of,
};
use streamkeeper_runtime::checkpoint::dirty::DirtyState;
use streamkeeper_runtime::checkpoint::policy::CheckpointPolicy;
use streamkeeper_runtime::recovery::{RecoverySource, Replayed};
use streamkeeper_state::metadata;
use streamkeeper_storage::disk::{Disk, shell_path};
use streamkeeper_storage::journal::{self, Entry, Item, Journal, JournalError};
use streamkeeper_storage::store::{DataDir, StoreError};

use crate::appender::Appender;
use crate::engine::Engine;
use crate::engine::appends::to_aborted_txn;
use crate::segment_settings::SegmentSettingsCache;
use crate::{Cluster, OpenError, Options, persist};

pub type Recovered = streamkeeper_runtime::recovery::Recovered<Cluster>;

/// Why the partition logs cannot be opened.
#[derive(Debug, thiserror::Error)]
enum LogsError {
    /// Only the partition logs are left.
    #[error(
        "{} contains partition logs, but there is no journal file and the KV store is missing or empty. Put the \
         directories `journal` and `state` back, or restore the data directory from a backup. To start without the \
         data, use an empty or new data directory",
        logs_dir.display()
    )]
    OrphanedLogs { logs_dir: PathBuf },
    /// A partition log is too corrupt to open.
    #[error(
        "{cause}. If there is no backup, run `streamkeeper repair {} --give-up {topic}-{partition}` to discard \
         the unreadable records",
        shell_path(data_dir)
    )]
    CorruptLog { cause: LogError, data_dir: PathBuf, topic: TopicName, partition: i32 },
}

/// Restores the engine and the partition logs to the last acknowledged change. The logs keep at most `open_files_max` files
/// open.
pub fn recover(
    options: &Options,
    source: RecoverySource,
    rng: Rng,
    open_files_max: usize,
) -> Result<Recovered, OpenError> {
    let (disk, logs_dir) = (Arc::clone(&source.disk), source.logs_dir.clone());
    let batches = Arc::new(UnsyncedBatches::new(Arc::clone(&disk), logs_dir.clone()));
    let check = |journal: &journal::Options, checkpoint| reject_orphaned_logs(journal, &logs_dir, checkpoint);
    let mut suffix = JournalSuffix::default();
    let mut replayed = Replayed::read(options, source, rng, batches, &check, &mut |entry| suffix.track(entry))?;
    let Replayed { ref mut engine, ref dirty, ref mut store, ref memory, ref journal_options, checkpoint_lsn, .. } =
        replayed;
    let bounds = recovered_bounds(engine, &suffix, dirty);
    let image = Arc::clone(engine.image());

    let log_options = LogOptions { open_files_max, ..LogOptions::with_budget(memory.clone(), disk, logs_dir) };
    let dir_status = |partition| directory_status(partition, &image, &suffix);
    let with_hint = |error| with_repair_hint(error, &options.data_dir, &image);
    let checked =
        CheckedLogs::check(&*log_options.disk, &log_options.dir, checkpoint_lsn, bounds.into_iter(), &dir_status)
            .map_err(with_hint)?;
    store.confirm()?;
    let (mut log_writer, logs) = checked.open(&log_options).map_err(with_hint)?;
    for partition in suffix.referenced_ends.keys().copied() {
        logs.note_checkpointed_end(
            partition,
            engine.extension.partitions.hard.partition_state(partition).log_end_offset,
        );
    }
    log_writer.set_write_disk(Arc::clone(&journal_options.disk));

    if dirty.has_appends() {
        append_journaled_batches(options, journal_options, checkpoint_lsn, engine, &mut log_writer)?;
    }
    publish_partition_state(engine, &logs);
    let appender = Appender::new(log_writer, logs, &engine.extension, options);
    Ok(replayed.finish(options, appender))
}

/// Fails if the journal and the KV store look new although there are partition logs.
///
/// No power loss leaves this state, even with relaxed durability. A topic is written to the journal before it accepts
/// records, and a journal file's directory entry is synced before the first write to that file.
pub fn reject_orphaned_logs(journal: &journal::Options, logs_dir: &Path, checkpoint: Lsn) -> Result<(), OpenError> {
    if checkpoint > Lsn(0) || !journal.disk.exists(logs_dir).map_err(StoreError::io("check for", logs_dir))? {
        return Ok(());
    }
    let entries = journal.disk.list(logs_dir).map_err(StoreError::io("list", logs_dir))?;
    let has_logs = entries.iter().any(|entry| partition_of(Path::new(&entry.name)).is_some());
    if has_logs && !Journal::exists(journal)? {
        return Err(OpenError::other(LogsError::OrphanedLogs { logs_dir: logs_dir.to_owned() }));
    }
    Ok(())
}

/// The journal options for a check or an offline command that writes no entries.
pub fn journal_options(dir: &DataDir, disk: &Arc<dyn Disk>) -> journal::Options {
    let batches = Arc::new(UnsyncedBatches::new(Arc::clone(disk), dir.logs_dir()));
    journal::Options { disk: Arc::clone(disk), dir: dir.journal_dir(), file_bytes: 0, batches }
}

/// Replays the journal's appends into the partition state, and copies the journal's record batches to the logs.
fn append_journaled_batches(
    options: &Options,
    journal: &journal::Options,
    checkpoint: Lsn,
    engine: &mut Engine,
    log_writer: &mut LogWriter,
) -> Result<(), OpenError> {
    let image = Arc::clone(engine.image());
    let policy = CheckpointPolicy::of(&options.config);
    let mut buffer = AppendBuffer::default();
    replay_appends(journal, checkpoint, engine, &mut |partition, base_offset, batch| {
        buffer.push(partition, base_offset, batch);
        if buffer.bytes >= 2 * policy.dirty_bytes {
            buffer.flush(&image, options, log_writer)?;
        }
        Ok(())
    })?;
    buffer.flush(&image, options, log_writer).map_err(OpenError::other)
}

fn publish_partition_state(engine: &Engine, logs: &Logs) {
    for (partition, last_offset, value) in engine.extension.partitions.hard.aborted() {
        logs.note_aborted(partition, to_aborted_txn(last_offset, value));
    }
    for (partition, state) in engine.extension.partitions.hard.iter() {
        logs.publish(partition, state.log_end_offset, engine.extension.partitions.hard.last_stable_offset(partition));
        logs.raise_log_start(partition, state.log_start_offset);
    }
}

/// If `error` reports a corrupt log, adds the repair command for that partition.
fn with_repair_hint(error: LogError, data_dir: &Path, image: &MetadataImage) -> OpenError {
    let LogError::Corrupt { path, .. } = &error else { return OpenError::other(error) };
    let Some(TopicPartition { topic_id, partition }) = partition_of(path) else { return OpenError::other(error) };
    let Some(topic) = image.topic_by_id(topic_id) else { return OpenError::other(error) };
    OpenError::other(LogsError::CorruptLog {
        cause: error,
        data_dir: data_dir.to_owned(),
        topic: topic.name.clone(),
        partition,
    })
}

/// What the journal's entries after the checkpoint say about the logs.
#[derive(Default)]
pub struct JournalSuffix {
    deleted_topics: BTreeSet<TopicId>,
    /// The offset after each partition's last referenced batch.
    referenced_ends: BTreeMap<TopicPartition, Offset>,
    /// The offset after each partition's last abort marker whose transaction is no longer tracked.
    removed_abort_ends: BTreeMap<TopicPartition, Offset>,
    pub has_unsynced_references: bool,
}

impl JournalSuffix {
    pub fn track(&mut self, entry: &Entry) {
        for item in &entry.items {
            if let Item::Reference(reference) = item
                && let Ok(header) = BatchHeader::parse(&reference.header)
            {
                self.has_unsynced_references |= !reference.is_synced;
                self.referenced_ends.insert(reference.partition, header.next_offset());
            }
            match tombstone_of(item) {
                Some(persist::Record::Metadata(metadata::Record::Topic { topic_id, .. })) => {
                    self.deleted_topics.insert(topic_id);
                }
                Some(persist::Record::Partitions(partitions::Record::Aborted { partition, last_offset, .. })) => {
                    let end = self.removed_abort_ends.entry(partition).or_default();
                    *end = Offset(last_offset.0.saturating_add(1)).max(*end);
                }
                _ => {}
            }
        }
    }
}

/// The tombstone record of an item that deletes one key.
fn tombstone_of(item: &Item) -> Option<persist::Record> {
    let Item::Delete { key } = item else { return None };
    let (_, record) = persist::read(key, None).ok()?;
    Some(record)
}

/// The offsets that each partition's log must cover. `engine` must not include the journal's record batches yet.
pub fn recovered_bounds(engine: &Engine, suffix: &JournalSuffix, dirty: &DirtyState) -> Vec<RecoveredOffsets> {
    let mut all: BTreeSet<_> = engine.extension.partitions.hard.iter().map(|(partition, _)| partition).collect();
    let is_live = |partition: &TopicPartition| engine.image().topic_by_id(partition.topic_id).is_some();
    all.extend(dirty.appended_partitions().filter(is_live));

    let mut bounds = Vec::with_capacity(all.len());
    for partition in all {
        let state = engine.extension.partitions.hard.partition_state(partition);
        let referenced_end = suffix.referenced_ends.get(&partition).copied().unwrap_or_default();
        // Above the log start offset, only compaction removes an abort. The journal cannot replace its segments.
        let compacted_end = suffix.removed_abort_ends.get(&partition).filter(|end| **end > state.log_start_offset);
        let durable_end = state.log_end_offset.max(referenced_end).max(compacted_end.copied().unwrap_or_default());
        let journal_end = dirty.log_end(partition).unwrap_or(durable_end);
        bounds.push(RecoveredOffsets { partition, durable_end, log_start: state.log_start_offset, journal_end });
    }
    bounds
}

/// Classifies a partition directory found on disk: its topic is live, was deleted since the checkpoint, or is unknown.
pub fn directory_status(partition: TopicPartition, image: &MetadataImage, suffix: &JournalSuffix) -> DirStatus {
    if image.topic_by_id(partition.topic_id).is_some() {
        DirStatus::Live
    } else if suffix.deleted_topics.contains(&partition.topic_id) {
        DirStatus::Deleted
    } else {
        DirStatus::Unknown
    }
}

/// Replays the journal's appends into the partition state, and passes each batch that the journal contains to `visit`.
/// Skips the batches of deleted topics.
pub fn replay_appends(
    journal: &journal::Options,
    checkpoint: Lsn,
    engine: &mut Engine,
    visit: &mut dyn FnMut(TopicPartition, Offset, &Bytes) -> Result<(), LogError>,
) -> Result<(), OpenError> {
    let image = Arc::clone(engine.image());
    Journal::replay_read_only(journal, checkpoint, &mut |entry| {
        for item in entry.items {
            if let Some(record) = tombstone_of(&item)
                && matches!(record, persist::Record::Partitions(partitions::Record::Producer { .. }))
            {
                // A producer's state may have been deleted between two of its appends, so this tombstone must be
                // replayed in journal order.
                engine.load(entry.lsn, &record);
            }

            // The partition state depends only on a batch's header.
            let is_reference = matches!(item, Item::Reference(_));
            let (partition, batch) = match item {
                Item::Append { partition, batch, .. } => (partition, batch),
                Item::Reference(reference) => (reference.partition, Bytes::copy_from_slice(&reference.header)),
                Item::Put { .. } | Item::MultiPut(_) | Item::Delete { .. } | Item::DeletePrefix { .. } => continue,
            };
            if image.topic_by_id(partition.topic_id).is_none() {
                continue;
            }

            let header = BatchHeader::parse(&batch).map_err(|error| JournalError::Rejected(Box::new(error)))?;
            let base_offset = header.base_offset;
            if !is_reference {
                visit(partition, base_offset, &batch).map_err(|error| JournalError::Rejected(Box::new(error)))?;
            }
            let record = partitions::Record::Append { partition, base_offset, meta: BatchMeta::from(&header), batch };
            engine.load(entry.lsn, &persist::Record::Partitions(record));
        }
        Ok(())
    })?;
    Ok(())
}

/// The memory overhead of each buffered batch.
const BATCH_OVERHEAD_BYTES: usize = 128;

/// Buffers the journal's record batches so that they can be appended one partition at a time. Thousands of logs cannot
/// be open at once, and opening a log for every batch would dominate the startup time.
#[derive(Default)]
struct AppendBuffer {
    batches: BTreeMap<TopicPartition, Vec<(Offset, Bytes)>>,
    bytes: usize,
}

impl AppendBuffer {
    fn push(&mut self, partition: TopicPartition, base_offset: Offset, batch: &Bytes) {
        self.bytes += batch.len() + BATCH_OVERHEAD_BYTES;
        self.batches.entry(partition).or_default().push((base_offset, batch.clone()));
    }

    fn flush(&mut self, image: &MetadataImage, options: &Options, log_writer: &mut LogWriter) -> Result<(), LogError> {
        let now = options.clock.now();
        let mut settings_cache = SegmentSettingsCache::new(image, &options.config);
        for (partition, batches) in std::mem::take(&mut self.batches) {
            let settings = settings_cache.get(partition.topic_id);
            // Skip the batches that the log already holds. The log holds every batch that precedes a referenced batch.
            // If the KV store was restored to an older checkpoint, compacted segments may cover further batches.
            let log_end = log_writer.next_offset(partition);
            for (base_offset, batch) in batches.into_iter().filter(|(base_offset, _)| *base_offset >= log_end) {
                log_writer.append(partition, base_offset, &batch, &settings, now)?;
            }
        }
        self.bytes = 0;
        Ok(())
    }
}
