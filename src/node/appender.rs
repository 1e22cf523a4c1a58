//! Appends the record batches of a group commit to the partition logs, and decides which of them the journal contains.
//!
//! Small batches share the journal's single fsync, and reach their segments later in large writes. Large batches bypass
//! the journal: their segments are synced first, and the journal gets only [`Reference`]s. With relaxed durability
//! there is no fsync to share, so all batches bypass the journal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{AccessImage, Lsn, MetadataImage, Offset, TopicId, TopicPartition};
use streamkeeper_cluster::registry::RegistryImage;
use streamkeeper_log::{AbortedTxn, BatchLocation, Checkpoint, LogError, LogSync, LogWriter, Logs};
use streamkeeper_platform::clock::Clock;
use streamkeeper_runtime::Failure;
use streamkeeper_runtime::commit::logs as commit;
use streamkeeper_storage::journal::{Entry, Item, Reference};
use tokio::sync::watch;

use crate::segment_settings::SegmentSettingsCache;
use crate::{Cluster, Durability, Options};

/// A change to publish to readers.
#[derive(Debug)]
pub enum Update {
    /// A partition has a new high watermark and last stable offset.
    LogEnd {
        partition: TopicPartition,
        high_watermark: Offset,
        last_stable_offset: Offset,
    },
    /// A transaction was aborted in a partition.
    Aborted(TopicPartition, AbortedTxn),
    /// The aborted transaction whose marker is at this offset has no records left.
    AbortedForgotten(TopicPartition, Offset),
    /// A partition has a new log start offset.
    LogStart(TopicPartition, Offset),
    /// The active segment at this base offset is to be closed.
    Roll(TopicPartition, Offset),
    Access(Arc<AccessImage>),
    Registry(Arc<RegistryImage>),
}

/// The committer's access to the partition logs, and to the images of ACLs and schemas.
pub struct Appender {
    pub writer: LogWriter,
    pub(crate) readers: Arc<Logs>,
    pub(crate) access: watch::Sender<Arc<AccessImage>>,
    pub(crate) registry: watch::Sender<Arc<RegistryImage>>,
    config: Arc<Config>,
    clock: Clock,
    durability: Durability,
    /// With relaxed durability, the partitions that have had no append since startup.
    ///
    /// Recovery has changed these logs without syncing them. The next recovery would not notice if those changes were
    /// lost, because it checks only the batches of unsynced references. So the first append to each log syncs it.
    recovered: BTreeSet<TopicPartition>,
}

impl Appender {
    pub(crate) fn new(writer: LogWriter, readers: Arc<Logs>, cluster: &Cluster, options: &Options) -> Self {
        let Options { config, clock, durability, .. } = options.clone();
        let access = watch::Sender::new(Arc::clone(cluster.access.hard.image()));
        let registry = watch::Sender::new(Arc::clone(cluster.registry.hard.image()));
        Self { writer, readers, access, registry, config, clock, durability, recovered: BTreeSet::new() }
    }

    /// Ends the startup. The next append is the committer's.
    pub(crate) fn begin_commits(&mut self) {
        if self.durability != Durability::Synced {
            self.recovered = self.writer.partitions();
        }
        self.writer.forget_traffic();
    }

    fn append_batches(&mut self, entries: &mut [Entry], image: &MetadataImage) -> Result<Vec<LogSync>, LogError> {
        let to_sync = self.partitions_to_sync(entries);
        let is_relaxed = self.durability != Durability::Synced;
        let now = self.clock.now();
        let mut settings_cache = SegmentSettingsCache::new(image, &self.config);
        for item in entries.iter_mut().flat_map(|entry| &mut entry.items) {
            let Item::Append { partition, base_offset, ref batch } = *item else { continue };
            let settings = settings_cache.get(partition.topic_id);

            let is_synced = to_sync.contains(&partition);
            if !is_synced && !is_relaxed {
                self.writer.append(partition, Offset(base_offset), batch, &settings, now)?;
                continue;
            }

            let BatchLocation { segment, position } =
                self.writer.append_to_buffer(partition, Offset(base_offset), batch, &settings, now)?;
            let header = *batch.first_chunk().expect("the log accepts only batches with a header");
            *item = Item::Reference(Box::new(Reference { partition, segment, position, header, is_synced }));
        }

        if !is_relaxed {
            return Ok(self.writer.begin_syncs(&to_sync));
        }
        // Hand the batches to the operating system, because a referenced batch must survive a kill of the process.
        self.writer.write_buffers()?;
        self.writer.sync_partitions(&to_sync)?;
        Ok(Vec::new())
    }

    fn partitions_to_sync(&mut self, entries: &[Entry]) -> BTreeSet<TopicPartition> {
        let mut bytes_by_partition = BTreeMap::<TopicPartition, usize>::new();
        for item in entries.iter().flat_map(|entry| &entry.items) {
            if let Item::Append { partition, batch, .. } = item {
                *bytes_by_partition.entry(*partition).or_default() += batch.len();
            }
        }

        let bytes_min = usize::try_from(self.config.journal_bypass_min_bytes).unwrap_or(usize::MAX);
        let mut to_sync = BTreeSet::new();
        for (partition, bytes) in bytes_by_partition {
            let needs_sync = match self.durability {
                Durability::Synced => bytes >= bytes_min,
                Durability::Relaxed | Durability::Ephemeral => self.recovered.remove(&partition),
            };
            if needs_sync {
                to_sync.insert(partition);
            }
        }
        to_sync
    }
}

impl commit::Logs for Appender {
    type Update = Update;

    fn append(&mut self, entries: &mut [Entry], image: &MetadataImage) -> Result<Vec<commit::LogSync>, Failure> {
        let syncs = self.append_batches(entries, image).map_err(Failure::logs)?;
        Ok(syncs.into_iter().map(|sync| Box::new(move || sync.run().map_err(Failure::logs)) as _).collect())
    }

    fn append_at_startup(&mut self, entries: &[Entry], image: &MetadataImage) -> Result<(), Failure> {
        let mut settings_cache = SegmentSettingsCache::new(image, &self.config);
        for item in entries.iter().flat_map(|entry| &entry.items) {
            let Item::Append { partition, base_offset, ref batch } = *item else { continue };
            let settings = settings_cache.get(partition.topic_id);
            let appended = self.writer.append(partition, Offset(base_offset), batch, &settings, self.clock.now());
            appended.map_err(Failure::logs)?;
        }
        Ok(())
    }

    /// Serializers cache a schema's id, so losing the schema would make all their later records unreadable.
    fn needs_sync(update: &Update) -> bool {
        matches!(update, Update::Registry(_))
    }

    fn sync(&mut self) -> Result<(), Failure> {
        self.writer.sync_partitions(&self.writer.partitions()).map_err(Failure::logs)
    }

    fn publish(&mut self, update: Update) -> Result<(), Failure> {
        match update {
            Update::LogEnd { partition, high_watermark, last_stable_offset } => {
                self.readers.publish(partition, high_watermark, last_stable_offset);
            }
            Update::Aborted(partition, aborted) => self.readers.note_aborted(partition, aborted),
            Update::AbortedForgotten(partition, marker) => self.readers.forget_aborted(partition, marker),
            Update::LogStart(partition, start) => {
                self.readers.raise_log_start(partition, start);
                self.writer.raise_log_start(partition, start);
            }
            Update::Roll(partition, base_offset) => self.writer.roll(partition, base_offset).map_err(Failure::logs)?,
            Update::Access(image) => drop(self.access.send_replace(image)),
            Update::Registry(image) => drop(self.registry.send_replace(image)),
        }
        Ok(())
    }

    fn delete_topic(&mut self, topic: TopicId) {
        self.writer.delete_topic(topic);
    }

    fn has_pending_deletes(&self) -> bool {
        self.writer.has_pending_deletes()
    }

    fn begin_checkpoint(&mut self, lsn: Lsn) -> Option<Box<dyn commit::LogCheckpoint>> {
        Some(Box::new(SegmentCheckpoint(self.writer.begin_checkpoint(lsn))))
    }
}

struct SegmentCheckpoint(Checkpoint);

impl commit::LogCheckpoint for SegmentCheckpoint {
    fn sync(&self) -> Result<(), Failure> {
        self.0.run().map_err(Failure::logs)
    }

    fn complete(self: Box<Self>) {
        self.0.complete();
    }
}
