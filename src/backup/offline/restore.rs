//! `streamkeeper restore`: creates a data directory from a dump, atomically.
//!
//! The `FORMAT` file is written last, after everything else is durable and has been read back. A directory without
//! `FORMAT` is not a data directory, so the broker will not open the result of an interrupted restore.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::stored::{Key, envelope};
use streamkeeper_base::types::{Lsn, Offset, TopicId, TopicPartition};
use streamkeeper_batch::BatchHeader;
use streamkeeper_cluster::partitions::LogEndOffsetValue;
use streamkeeper_log::{DirStatus, LogOptions, LogWriter, SegmentSettings};
use streamkeeper_node::OpenError;
use streamkeeper_node::recovery::journal_options;
use streamkeeper_platform::clock::Clock;
use streamkeeper_platform::progress;
use streamkeeper_storage::disk::{Disk, RealDisk, shell_path};
use streamkeeper_storage::journal::Journal;
use streamkeeper_storage::store::{DataDir, StoreBuilder, retention_hold};

use super::read_only::{ReadOnlyDataDir, SegmentSettingsResolver};
use super::{OfflineError, item_bytes};
use crate::dump::{DumpError, DumpItem, DumpTrailer, DumpWriter, read_dump};

/// Restores a dump into a directory that is empty or does not exist. Returns the dump's record and batch counts.
/// An error leaves no restored files, so the command can be repeated.
///
/// Retention deletes whole segments, so the restored logs roll their segments according to each topic's settings.
/// `config` supplies the broker's static defaults for those settings, which a dump does not contain.
pub fn restore(file: &Path, path: &Path, config: Config) -> Result<DumpTrailer, OfflineError> {
    // Verify the entire dump first, so that a corrupt or truncated dump creates nothing.
    let bar = progress::bytes("verifying", None);
    let (header, _) = read_dump(&RealDisk::new(), file, &mut |_, item| {
        bar.inc(item_bytes(&item));
        Ok(())
    })?;
    let total_bytes = bar.position();
    drop(bar);
    if !header.has_batches {
        let file = shell_path(file);
        return Err(OfflineError::Rejected(format!(
            "{file} is a state-only dump without record batches, so it cannot be restored; use a full dump or a backup"
        )));
    }
    let dir = Arc::new(DataDir::begin(path, header.cluster_id.clone())?);
    fill(&dir, file, header.lsn, total_bytes, config).inspect_err(|_| dir.discard())
}

/// Writes the files of the new data directory, `FORMAT` last. `lsn` and `total_bytes` are those of the dump.
fn fill(
    dir: &Arc<DataDir>,
    file: &Path,
    lsn: Lsn,
    total_bytes: u64,
    config: Config,
) -> Result<DumpTrailer, OfflineError> {
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
    let mut logs = LogRestorer::begin(&disk, dir, config)?;
    let mut store = StoreBuilder::begin(dir)?;
    // Compute the trailer that a dump of the restored directory must have. The file's own trailer may have another
    // checksum, because values of an earlier version are converted.
    let mut expected = DumpWriter::begin(std::io::sink(), dir.cluster_id(), lsn, true)?;
    let bar = progress::bytes("restoring", Some(total_bytes));
    read_dump(&*disk, file, &mut |_, item| {
        bar.inc(item_bytes(&item));
        match item {
            DumpItem::Record { key, value } => {
                if let Ok(Key::LogEndOffset(partition)) = Key::decode(&key) {
                    let decoded = envelope::decode(&key, &value).and_then(|stored| stored.value::<LogEndOffsetValue>());
                    let log_end = decoded.map_err(DumpError::other)?;
                    logs.end_offsets.insert(partition, log_end.next_offset);
                }
                expected.record(&key, &value)?;
                logs.settings_resolver.load(&key, &value)?;
                Ok(store.put(key, value)?)
            }
            DumpItem::Batch { partition, batch } => {
                expected.batch(partition, &batch)?;
                logs.append(partition, &batch)
            }
        }
    })?;
    drop(bar);

    let _timer = progress::timer("checking");
    let (_, trailer) = expected.finish()?;
    logs.finish(lsn)?;
    drop(store.finish(lsn)?);
    create_journal(&disk, dir, lsn)?;

    let (_, restored_trailer) = ReadOnlyDataDir::from_locked(Arc::clone(dir))?.dump(std::io::sink(), true)?;
    if restored_trailer != trailer {
        let path = dir.path().display();
        return Err(OfflineError::Rejected(format!(
            "the restored directory {path} does not match the dump; check its disk, and try again"
        )));
    }
    hold_and_finish(&*disk, dir)?;
    Ok(trailer)
}

/// Creates an empty journal for a KV store whose checkpoint is at `lsn`.
pub(super) fn create_journal(disk: &Arc<dyn Disk>, dir: &DataDir, lsn: Lsn) -> Result<(), OpenError> {
    let options = journal_options(dir, disk);
    Journal::create(&options)?;
    // Opening the journal writes the LSN to its sync marker. Without it, a lost KV store would look like a new one.
    Journal::open(&options, lsn, &mut |_| Ok(()))?;
    Ok(())
}

/// Requests a retention hold, and makes the directory valid.
pub(super) fn hold_and_finish(disk: &dyn Disk, dir: &DataDir) -> Result<(), OfflineError> {
    retention_hold::create(disk, dir.path())?;
    Ok(dir.finish()?)
}

/// Writes the partition logs of the restored directory.
struct LogRestorer {
    writer: LogWriter,
    /// The log end offset of each partition, from its [`Key::LogEndOffset`] record (`HeadEnd` in the dump).
    end_offsets: BTreeMap<TopicPartition, Offset>,
    settings_resolver: SegmentSettingsResolver,
    /// The topic that is being written, and its segment settings.
    current_topic: Option<(TopicId, SegmentSettings)>,
    clock: Clock,
}

impl LogRestorer {
    fn begin(disk: &Arc<dyn Disk>, dir: &DataDir, config: Config) -> Result<Self, OfflineError> {
        let options = LogOptions::new(Arc::clone(disk), dir.logs_dir());
        let (writer, _) = LogWriter::open(&options, Lsn(0), std::iter::empty(), &|_| DirStatus::Live)?;
        Ok(Self {
            writer,
            end_offsets: BTreeMap::new(),
            settings_resolver: SegmentSettingsResolver::new(config),
            current_topic: None,
            clock: Clock::system(),
        })
    }

    fn append(&mut self, partition: TopicPartition, batch: &bytes::Bytes) -> Result<(), DumpError> {
        let base_offset = BatchHeader::parse(batch).map_err(DumpError::other)?.base_offset;
        // A partition's log starts at the offset of its first batch.
        if self.writer.next_offset(partition) == Offset(0) {
            self.writer.begin_at(partition, base_offset)?;
        }
        let topic = partition.topic_id;
        // Resolve the settings again only when the topic changes.
        self.current_topic.take_if(|(current, _)| *current != topic);
        let (_, settings) = self.current_topic.get_or_insert_with(|| (topic, self.settings_resolver.resolve(topic)));
        self.writer.append(partition, base_offset, batch, settings, self.clock.now())?;
        Ok(())
    }

    fn finish(mut self, lsn: Lsn) -> Result<(), OfflineError> {
        for (partition, end_offset) in self.end_offsets {
            // If all of a partition's records were deleted, the dump has no batch for it. Its log starts at the end
            // offset.
            if self.writer.next_offset(partition) == Offset(0) && end_offset > Offset(0) {
                self.writer.begin_at(partition, end_offset)?;
            }
        }
        Ok(self.writer.begin_checkpoint(lsn).run()?)
    }
}
