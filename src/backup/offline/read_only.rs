//! Read-only access to a data directory for the offline commands. It yields the state that a startup would recover.
//! Only [`ReadOnlyDataDir::recover_journal`] and [`ReadOnlyDataDir::salvage`] modify the directory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::config::{Config, TopicConfig};
use streamkeeper_base::types::{
    CollectMap, Lsn, Offset, ProducerEpoch, ProducerId, Rng, TimestampMs, TopicId, TopicImage, TopicPartition,
};
use streamkeeper_batch::BatchHeader;
use streamkeeper_cluster::partitions::TxnMarker;
use streamkeeper_cluster::stored::Record;
use streamkeeper_log::{
    Announce, DamagedLog, ExpectedLogs, LogError, RecoveredOffsets, SalvageSummary, SegmentSettings, check_logs,
    read_logs, salvage,
};
use streamkeeper_node::recovery::{
    JournalSuffix, directory_status, journal_options, recovered_bounds, reject_orphaned_logs, replay_appends,
};
use streamkeeper_node::segment_settings::segment_settings;
use streamkeeper_node::{Cluster, Engine, OpenError, persist};
use streamkeeper_platform::clock::Clock;
use streamkeeper_runtime::Extension;
use streamkeeper_runtime::checkpoint::dirty::DirtyState;
use streamkeeper_runtime::recovery::replay::replay;
use streamkeeper_state::Env;
use streamkeeper_storage::disk::{Disk, Finding, RealDisk};
use streamkeeper_storage::journal::Journal;
use streamkeeper_storage::store::{DataDir, KvStore, SledStore, StoreError, Visit};

use crate::dump::{DumpError, DumpTrailer, DumpWriter};

/// A data directory that is opened read-only, and locked while it is open.
pub(crate) struct ReadOnlyDataDir {
    dir: Arc<DataDir>,
    disk: Arc<dyn Disk>,
    store: SledStore,
    checkpoint: Lsn,
    /// The LSN of the last change.
    last_lsn: Lsn,
    engine: Engine,
    suffix: JournalSuffix,
    dirty: DirtyState,
    /// The offsets that each partition's segments must cover.
    bounds: Vec<RecoveredOffsets>,
}

fn empty_engine(config: Arc<Config>) -> Engine {
    let now = Clock::system().now();
    let rng = Rng::from_seed(0);
    Engine::new(Env::new(config, rng, now))
}

/// Derives each topic's segment settings from stored records, as a broker with this configuration would.
pub(crate) struct SegmentSettingsResolver {
    engine: Engine,
    config: Arc<Config>,
}

impl SegmentSettingsResolver {
    pub(crate) fn new(config: Config) -> Self {
        let config = Arc::new(config);
        Self { engine: empty_engine(Arc::clone(&config)), config }
    }

    /// Loads a record if it is a topic or a dynamic config.
    pub(crate) fn load(&mut self, key: &[u8], value: &[u8]) -> Result<(), DumpError> {
        let (lsn, record) = persist::read(key, Some(value)).map_err(DumpError::other)?;
        if matches!(record, Record::Metadata(_)) {
            self.engine.load(lsn, &record);
        }
        Ok(())
    }

    pub(crate) fn resolve(&self, topic: TopicId) -> SegmentSettings {
        segment_settings(self.engine.image(), &self.config, topic)
    }
}

impl ReadOnlyDataDir {
    /// Opens and locks a data directory that no broker is using.
    ///
    /// # Errors
    /// The same [`OpenError`] that a startup would report.
    pub(crate) fn open(path: &Path) -> Result<Self, OpenError> {
        Self::from_locked(Arc::new(DataDir::open_existing(path)?))
    }

    /// Opens a data directory that the caller has already locked.
    pub(crate) fn from_locked(dir: Arc<DataDir>) -> Result<Self, OpenError> {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
        let mut store = SledStore::open_read_only(&dir)?;
        let checkpoint = store.checkpoint_lsn()?;
        let options = journal_options(&dir, &disk);
        reject_orphaned_logs(&options, &dir.logs_dir(), checkpoint)?;
        let (mut suffix, mut dirty) = (JournalSuffix::default(), DirtyState::default());
        let journal_scan = Journal::replay_read_only(&options, checkpoint, &mut |entry| {
            suffix.track(&entry);
            dirty.track::<Cluster>(&entry);
            Ok(())
        })?;

        let mut engine = empty_engine(Arc::default());
        replay(&mut engine, &mut store, &mut dirty)?;
        let bounds = recovered_bounds(&engine, &suffix, &dirty);
        Ok(Self { dir, disk, store, checkpoint, last_lsn: journal_scan.last, engine, suffix, dirty, bounds })
    }

    /// The LSN of the last change.
    pub(crate) fn lsn(&self) -> Lsn {
        self.last_lsn
    }

    pub(crate) fn topic(&self, name: &str) -> Option<&TopicImage> {
        self.engine.image().topic(name).map(AsRef::as_ref)
    }

    pub(crate) fn topic_by_id(&self, id: TopicId) -> Option<&TopicImage> {
        self.engine.image().topic_by_id(id).map(AsRef::as_ref)
    }

    /// Replays the journal's record batches and passes each one to `visit`, in offset order within each partition.
    fn replay_batches(
        &mut self,
        visit: &mut dyn FnMut(TopicPartition, &Bytes) -> Result<(), LogError>,
    ) -> Result<(), OpenError> {
        let options = journal_options(&self.dir, &self.disk);
        replay_appends(&options, self.checkpoint, &mut self.engine, &mut |partition, _, batch| {
            visit(partition, batch)
        })?;
        self.engine.extension.prepare_checkpoint(&mut self.dirty);
        Ok(())
    }

    /// Visits every KV store entry as of the last change, in key order.
    pub(crate) fn visit_records(&mut self, visit: Visit<'_>) -> Result<(), OpenError> {
        self.replay_batches(&mut |_, _| Ok(()))?;
        Ok(self.dirty.overlay(&mut self.store, visit)?)
    }

    /// Writes a dump of the state as of the last change, including the record batches if `has_batches` is set.
    pub(crate) fn dump<W: Write>(mut self, out: W, has_batches: bool) -> Result<(W, DumpTrailer), DumpError> {
        let mut spill_file = SpilledBatches::new()?;
        let replayed = self.replay_batches(&mut |partition, batch| {
            if has_batches {
                spill_file.push(partition, batch)?;
            }
            Ok(())
        });
        replayed.map_err(DumpError::other)?;

        let mut dump = DumpWriter::begin(out, self.dir.cluster_id(), self.last_lsn, has_batches)?;
        self.dirty.overlay(&mut self.store, &mut |key, value| {
            dump.record(key, value).map_err(|error| StoreError::Visitor(Box::new(error)))
        })?;
        if has_batches {
            self.dump_batches(&mut dump, spill_file)?;
        }
        dump.finish()
    }

    /// Dumps the record batches, except those that lie entirely below the log start offset.
    fn dump_batches<W: Write>(
        &self,
        dump: &mut DumpWriter<W>,
        mut spill_file: SpilledBatches,
    ) -> Result<(), DumpError> {
        let image = self.engine.image();
        let dir_status = |partition| directory_status(partition, image, &self.suffix);

        let mut last_partition = TopicPartition::default();
        let mut dumped_up_to = Offset(0);
        let mut write = |partition, batch: &[u8]| {
            let header = BatchHeader::parse(batch).map_err(DumpError::other)?;
            let next_offset = header.next_offset();
            // The journal may repeat batches that were read from the segments.
            let is_duplicate = partition == last_partition && header.base_offset < dumped_up_to;
            let is_deleted =
                next_offset <= self.engine.extension.partitions.hard.partition_state(partition).log_start_offset;
            if is_duplicate || is_deleted {
                return Ok(());
            }
            last_partition = partition;
            dumped_up_to = next_offset;
            dump.batch(partition, batch)
        };

        let dir = self.dir.logs_dir();
        read_logs(
            &*self.disk,
            &dir,
            self.checkpoint,
            self.bounds.iter().copied(),
            &dir_status,
            &mut |partition, batch| {
                match batch {
                    Some(batch) => write(partition, batch),
                    // The partition's segments have been read. Its batches from the journal come next.
                    None => spill_file.take(partition, &mut |batch| write(partition, batch)),
                }
            },
        )
    }

    /// Reads all partition logs and reports each problem to `report`.
    pub(crate) fn check_logs(&self, report: &mut dyn FnMut(Finding)) -> Result<(), OpenError> {
        let image = self.engine.image();
        let dir_status = |partition| directory_status(partition, image, &self.suffix);
        let bounds = self.bounds.iter().map(|offsets| (offsets.partition, *offsets)).collect_map();
        let expected = ExpectedLogs { recovered: bounds, dir_status: &dir_status };
        check_logs(&self.disk, &self.dir.logs_dir(), Some(expected), report).map_err(OpenError::other)
    }

    /// Reads all partition logs, and returns those that are damaged. `advance` gets the bytes that have been read.
    pub(crate) fn damaged_logs(&self, advance: &dyn Fn(u64)) -> Result<Vec<DamagedLog>, OpenError> {
        let mut damaged = Vec::new();
        for offsets in self.bounds.iter().filter(|offsets| self.topic_by_id(offsets.partition.topic_id).is_some()) {
            damaged.extend(
                DamagedLog::find(&self.disk, &self.dir.logs_dir(), *offsets, advance).map_err(OpenError::other)?,
            );
        }
        Ok(damaged)
    }

    /// Whether the topic's config or the dynamic default enables compaction.
    pub(crate) fn is_compacted(&self, topic: &TopicImage) -> bool {
        TopicConfig::from_metadata(&Config::default(), self.engine.image(), topic).is_compact()
    }

    /// Must precede a repair, which moves batches within their segment. Otherwise the next startup would not find the
    /// batches where the journal refers to them, and would discard the later entries.
    pub(crate) fn recover_journal(&self) -> Result<(), OpenError> {
        if self.suffix.has_unsynced_references {
            Journal::open(&journal_options(&self.dir, &self.disk), self.checkpoint, &mut |_| Ok(()))?;
        }
        Ok(())
    }

    /// Repairs a partition's log by discarding its unreadable records.
    pub(crate) fn salvage(
        &self,
        partition: TopicPartition,
        announce: Announce<'_>,
    ) -> Result<SalvageSummary, OpenError> {
        let Some(offsets) = self.bounds.iter().find(|bounds| bounds.partition == partition) else {
            return Ok(SalvageSummary::default());
        };
        self.recover_journal()?;
        let aborted =
            self.engine.extension.partitions.hard.aborted().filter(|(aborted_in, ..)| *aborted_in == partition);
        let markers = aborted.filter_map(|(_, offset, value)| abort_marker(value.producer_id, offset));
        salvage(&self.disk, &self.dir.logs_dir(), *offsets, &markers.collect_map(), announce).map_err(OpenError::other)
    }
}

/// Re-creates the abort marker at `offset`.
pub(crate) fn abort_marker(producer_id: ProducerId, offset: Offset) -> Option<(Offset, Bytes)> {
    // Readers use only a marker's producer id and its type (abort), so the other fields are placeholders.
    let marker = TxnMarker { producer_id, producer_epoch: ProducerEpoch(0), is_commit: false, coordinator_epoch: 0 };
    let (_, batch) = marker.batch(TimestampMs(-1), offset).ok()?;
    Some((offset, batch))
}

/// Checks the partition logs on their own, for when the KV store or the journal is unreadable. The expected end offsets
/// are then unknown, so a truncated log is not detected.
pub(crate) fn check_logs_alone(dir: &DataDir, report: &mut dyn FnMut(Finding)) -> Result<(), OpenError> {
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
    check_logs(&disk, &dir.logs_dir(), None, report).map_err(OpenError::other)
}

/// Reads every value in the KV store and reports those that cannot be decoded. Returns the store's checkpoint LSN.
pub(crate) fn check_store(dir: &DataDir, report: &mut dyn FnMut(Finding)) -> Result<Lsn, OpenError> {
    let mut store = SledStore::open_read_only(dir)?;
    if let Some(finding) = store.finding() {
        report(finding);
    }
    let lsn = store.load(&mut |key, value| {
        if let Err(error) = persist::read(key, Some(value)) {
            report(Finding::corruption(&dir.store_dir(), None, error.to_string(), "restore a backup"));
        }
        Ok(())
    })?;
    Ok(lsn)
}

/// Reads the whole journal and reports each problem to `report`.
pub(crate) fn check_journal(dir: &DataDir, checkpoint: Lsn, report: &mut dyn FnMut(Finding)) -> Result<(), OpenError> {
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
    let options = journal_options(dir, &disk);
    reject_orphaned_logs(&options, &dir.logs_dir(), checkpoint)?;
    Journal::check(&options, checkpoint, report)?;
    Ok(())
}

/// A temporary file for the batches that are only in the journal, indexed by partition. They may not all fit in memory.
struct SpilledBatches {
    file: File,
    ranges: BTreeMap<TopicPartition, Vec<Range<u64>>>,
    end: u64,
}

impl SpilledBatches {
    fn new() -> Result<Self, DumpError> {
        let file = tempfile::tempfile().map_err(DumpError::io("create a file in", &std::env::temp_dir()))?;
        Ok(Self { file, ranges: BTreeMap::new(), end: 0 })
    }

    fn push(&mut self, partition: TopicPartition, batch: &[u8]) -> Result<(), LogError> {
        let result = self.file.write_all(batch);
        result.map_err(|source| LogError::Io { action: "write a file in", path: std::env::temp_dir(), source })?;
        let start = self.end;
        self.end += batch.len() as u64;
        self.ranges.entry(partition).or_default().push(start..self.end);
        Ok(())
    }

    fn take(
        &mut self,
        partition: TopicPartition,
        visit: &mut dyn FnMut(&[u8]) -> Result<(), DumpError>,
    ) -> Result<(), DumpError> {
        for range in self.ranges.remove(&partition).unwrap_or_default() {
            let mut batch = vec![0; usize::try_from(range.end - range.start).expect("the batch was in memory")];
            let temp_dir = std::env::temp_dir();
            self.file.seek(SeekFrom::Start(range.start)).map_err(DumpError::io("read a file in", &temp_dir))?;
            self.file.read_exact(&mut batch).map_err(DumpError::io("read a file in", &temp_dir))?;
            visit(&batch)?;
        }
        Ok(())
    }
}
