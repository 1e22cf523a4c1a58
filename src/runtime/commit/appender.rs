//! Appends the record batches of a group commit to the partition logs, and decides which of them the journal contains.
//!
//! Small batches share the journal's single fsync, and reach their segments later in large writes. Large batches bypass
//! the journal: their segments are synced first, and the journal gets only [`Reference`]s. With relaxed durability
//! there is no fsync to share, so all batches bypass the journal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use streamkeeper_base::clock::Clock;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{MetadataImage, Offset, TopicPartition};
use streamkeeper_storage::journal::{Entry, Item, Reference};
use streamkeeper_storage::log::{BatchLocation, LogError, LogSync, LogWriter};

use crate::segment_settings::SegmentSettingsCache;
use crate::{Durability, Options};

/// The committer's access to the partition logs.
pub(crate) struct Appender {
    pub(crate) writer: LogWriter,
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
    pub(crate) fn new(writer: LogWriter, options: &Options) -> Self {
        let Options { config, clock, durability, .. } = options.clone();
        let recovered = if durability == Durability::Synced { BTreeSet::new() } else { writer.partitions() };
        writer.forget_traffic();
        Self { writer, config, clock, durability, recovered }
    }

    /// Appends the batches in `entries`, and replaces those that bypass the journal with references. Returns the
    /// syncs that must succeed before these entries or any later ones are written to the journal.
    pub(super) fn append(&mut self, entries: &mut [Entry], image: &MetadataImage) -> Result<Vec<LogSync>, LogError> {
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
