//! The log writer: appends batches, rolls and deletes segments, and begins checkpoints. It is owned by a single thread.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::SyncSender;

use bytes::Bytes;
use streamkeeper_base::types::{Lsn, Offset, TimestampMs, TopicId, TopicPartition};
use streamkeeper_batch::BatchHeader;
use streamkeeper_storage::disk::{Disk, OpenMode, is_out_of_space};

use super::batch::BatchSpan;
use super::checkpoint::{Checkpoint, NewManifest, PendingDelete};
use super::error::LogError;
use super::manifest::{Manifest, Slot};
use super::partition::PartitionLog;
use super::roll::{SMALL_SEGMENT_BYTES, SegmentSettings};
use super::segment::Segment;
use super::segment_info::SegmentInfo;
use super::tail_budget::{TailBudget, weight_of};
use super::write_buffer::BackgroundWrite;
use super::writer_files::WriterFiles;
use super::{Logs, Shared};

/// The upper limit on `segment.bytes`, because file positions must fit in 32 bits. Kafka's setting has the same limit.
const SEGMENT_BYTES_MAX: u32 = i32::MAX as u32;
/// How many small segments the appends between two checkpoints may roll by age. Each roll creates files, which delays all
/// writes, and which a recovery has to delete. The retention task rolls the other overdue segments.
const SMALL_ROLLS_MAX: usize = 1_000;

/// The single writer of all partition logs.
pub struct LogWriter {
    pub(super) shared: Arc<Shared>,
    pub(super) logs: Arc<Logs>,
    pub(super) partitions: BTreeMap<TopicPartition, WriterPartition>,
    pub(super) files: WriterFiles,
    pub(super) tail: TailBudget,
    pub(super) manifests: ManifestState,
    pub(super) dirty_dirs: BTreeSet<TopicPartition>,
    pub(super) is_root_dirty: bool,
    /// Whether the root directory's own entry in its parent directory may not be durable yet.
    pub(super) is_root_new: bool,
    pub(super) pending_deletes: Vec<PendingDelete>,
    /// The directories of the partitions that were deleted since the last checkpoint began.
    pub(super) deleted_dirs: Vec<PathBuf>,
    /// The partitions whose write buffers may have batches.
    pub(super) buffered: BTreeSet<TopicPartition>,
    /// The weight of the batches appended since writes were last started for all partitions.
    pub(super) buffered_bytes: usize,
    /// The number of small segments that appends have rolled by age since the last checkpoint began.
    pub(super) small_rolls: usize,
    /// The queue of the thread that writes buffers, if there is one.
    pub(super) background: Option<SyncSender<BackgroundWrite>>,
}

/// Where a batch is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLocation {
    /// The base offset of the segment.
    pub segment: Offset,
    /// The position in the segment file.
    pub position: u32,
}

/// The file that the next manifest is written to, and the latest generation.
pub(super) struct ManifestState {
    pub(super) next_slot: Slot,
    pub(super) generation: u64,
}

/// The writer's private state for one partition.
pub(super) struct WriterPartition {
    pub(super) log: Arc<PartitionLog>,
    /// The log end offset, at which the next batch must begin.
    pub(super) next_offset: Offset,
    pub(super) active: Option<ActiveSegment>,
    pub(super) has_dir: bool,
    pub(super) synced: SyncState,
}

/// How much of a partition is durable once the syncs that [`LogWriter::begin_syncs`] has returned so far have run.
#[derive(Default)]
pub(super) struct SyncState {
    /// The log end offset at the last sync.
    pub(super) end: Offset,
    /// Whether the directory was synced after its last segment was created.
    pub(super) is_dir_synced: bool,
    /// Whether the directory's own entry in the root directory was synced.
    pub(super) is_dir_entry_synced: bool,
}

/// When a partition's buffered batches are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Flush {
    Now,
    /// On the background thread, unless there is none or its queue is full.
    Soon,
}

/// The segment that receives appends.
pub(super) struct ActiveSegment {
    pub(super) segment: Arc<Segment>,
    /// The time at which the segment was created. For a recovered segment, this is `None` until the first append after
    /// the restart, and then the time of that append.
    pub(super) active_since: Option<TimestampMs>,
}

impl LogWriter {
    /// Makes appends and checkpoints write through `disk`, another view of the same files. Readers and compaction keep
    /// using the original disk.
    pub fn set_write_disk(&mut self, disk: Arc<dyn Disk>) {
        self.files.set_disk(disk);
    }

    pub(super) fn active_segment(&self, partition: TopicPartition) -> Option<&Segment> {
        let entry = self.partitions.get(&partition)?;
        let active = entry.active.as_ref()?;
        Some(&active.segment)
    }

    /// Closes a partition's active segment, if it still begins at `base_offset` and is not empty. The next append
    /// creates a new segment, so this never creates an empty one. The roll is not persisted: a restart before the next
    /// append reopens the segment.
    pub fn roll(&mut self, partition: TopicPartition, base_offset: Offset) -> Result<(), LogError> {
        let Some(info) = self.active_segment(partition).map(Segment::info) else { return Ok(()) };
        if info.base_offset == base_offset && info.bytes > 0 {
            self.close_active(partition)?;
        }
        Ok(())
    }

    /// Removes the appends so far from the logs' traffic, because recovery has only repeated them.
    pub fn forget_traffic(&self) {
        for entry in self.partitions.values() {
            entry.log.traffic.forget_appends();
        }
    }

    /// Appends a batch to a partition's log. The batch is not yet durable or visible to readers, and may stay in
    /// the segment's write buffer.
    pub fn append(
        &mut self,
        partition: TopicPartition,
        base_offset: Offset,
        batch: &Bytes,
        settings: &SegmentSettings,
        now: TimestampMs,
    ) -> Result<BatchLocation, LogError> {
        let location = self.append_to_buffer(partition, base_offset, batch, settings, now)?;
        self.write_if_due(partition)?;
        Ok(location)
    }

    /// Appends a batch to the segment's write buffer. The caller must write the buffers or sync the partition next.
    ///
    /// Background writes start only if all buffers together exceed their memory limit. [`LogWriter::append`] also
    /// starts a write when a single buffer is large.
    pub fn append_to_buffer(
        &mut self,
        partition: TopicPartition,
        base_offset: Offset,
        batch: &Bytes,
        settings: &SegmentSettings,
        now: TimestampMs,
    ) -> Result<BatchLocation, LogError> {
        let span = BatchSpan::parse(batch).map_err(|reason| LogError::InvalidBatch { partition, reason })?;
        if span.bytes as usize != batch.len() {
            return Err(LogError::InvalidBatch { partition, reason: "its length field does not match its size" });
        }

        let expected = self.next_offset(partition);
        for got in [base_offset, span.base_offset] {
            if got != expected {
                return Err(LogError::OutOfOrder { partition, expected, got });
            }
        }

        let segment = self.segment_for(partition, &span, settings, now)?;
        let position = segment.info().bytes;
        segment.buffer.push(position, batch.clone());
        segment.note_written(&span, settings.index_interval_bytes);
        let entry = self.partitions.get_mut(&partition).expect("a partition with a segment has an entry");
        self.tail.push(&entry.log, &span, batch);
        entry.next_offset = span.next_offset;
        if let Ok(header) = BatchHeader::parse(batch)
            && !header.attributes.is_control()
        {
            entry.log.traffic.count_append(span.bytes, header.record_count);
        }
        self.buffered.insert(partition);
        if span.max_timestamp.0 < 0 {
            // Write now, because retention dates a batch without a timestamp by its file's modification time.
            self.flush(partition, Flush::Now)?;
        }

        self.limit_buffers(weight_of(batch))?;
        let position = u32::try_from(position).expect("a segment rolls before it reaches 2 GiB");
        Ok(BatchLocation { segment: segment.base_offset(), position })
    }

    /// The partitions that have a log.
    pub fn partitions(&self) -> BTreeSet<TopicPartition> {
        self.partitions.keys().copied().collect()
    }

    /// Whether the next checkpoint deletes files.
    pub fn has_pending_deletes(&self) -> bool {
        !self.pending_deletes.is_empty() || !self.deleted_dirs.is_empty()
    }

    /// Makes an empty log start at `offset`.
    pub fn begin_at(&mut self, partition: TopicPartition, offset: Offset) -> Result<(), LogError> {
        let log = Arc::clone(&self.entry(partition).log);
        self.shared.disk.create_dir_all(log.dir()).map_err(LogError::io("create", log.dir()))?;
        self.is_root_dirty = true;
        self.dirty_dirs.insert(partition);
        let entry = self.entry(partition);
        entry.next_offset = offset;
        entry.has_dir = true;
        Ok(())
    }

    /// Calls [`Logs::publish`] with the last stable offset equal to the high watermark.
    #[cfg(any(test, feature = "test-support"))]
    pub fn publish(&mut self, partition: TopicPartition, high_watermark: Offset) {
        self.logs.publish(partition, high_watermark, high_watermark);
    }

    /// Advances the log start offset to `offset`, which must be durable in the journal, and drops the segments below
    /// it. The next checkpoint deletes their files.
    pub fn raise_log_start(&mut self, partition: TopicPartition, offset: Offset) {
        let Some(entry) = self.partitions.get(&partition) else { return };
        entry.log.raise_log_start(offset);
        self.drop_below_start(partition);
    }

    /// Removes a topic whose deletion is durable. The next checkpoint deletes its directories.
    /// Readers that have a file open can keep reading it.
    pub fn delete_topic(&mut self, topic_id: TopicId) {
        // Unlike `self.partitions`, the readers' map includes the empty logs that readers have created.
        for (_, log) in self.logs.partitions.write().extract_if(partitions_of(topic_id), |_, _| true) {
            log.mark_deleted();
        }

        for (partition, entry) in self.partitions.extract_if(partitions_of(topic_id), |_, _| true) {
            self.dirty_dirs.remove(&partition);
            if let Some(active) = &entry.active {
                self.files.forget(active.segment.id);
            }
            if entry.has_dir {
                self.is_root_dirty = true;
                self.deleted_dirs.push(entry.log.dir().to_owned());
            }
        }
    }

    /// The partition's log end offset, at which the next batch must begin.
    pub fn next_offset(&self, partition: TopicPartition) -> Offset {
        self.partitions.get(&partition).map_or(Offset(0), |entry| entry.next_offset)
    }

    /// Collects the files and directories that must be synced to make all changes so far durable.
    ///
    /// `lsn` is the LSN of the KV store's checkpoint. If the logs hold all appends up to that LSN and no later ones,
    /// the next recovery reads no batches. [`Checkpoint::run`] may be called on another thread while this one keeps
    /// appending. Only one checkpoint may be in progress at a time.
    pub fn begin_checkpoint(&mut self, lsn: Lsn) -> Checkpoint {
        self.small_rolls = 0;
        // The checkpoint writes the buffered batches itself, after its deletions have freed disk space.
        let mut files = self.files.take_dirty();
        for entry in self.buffered.iter().filter_map(|partition| self.partitions.get(partition)) {
            if let Some(active) = &entry.active
                && active.segment.buffer.unwritten().is_some()
            {
                files.insert(active.segment.id, self.files.for_sync(&entry.log, &active.segment));
            }
        }

        let dirty_dirs = std::mem::take(&mut self.dirty_dirs);
        let entries = dirty_dirs.iter().filter_map(|partition| self.partitions.get(partition));
        let dirs = entries.map(|entry| Arc::clone(&entry.log)).collect();
        let range_of =
            |entry: &WriterPartition| (Arc::clone(&entry.log), entry.log.bounds().log_start..entry.next_offset);
        let due_index = |entry: &WriterPartition| {
            let segment = &entry.active.as_ref()?.segment;
            let end = segment.info_if_index_is_due()?;
            Some((Arc::clone(&entry.log), Arc::clone(segment), end))
        };
        Checkpoint {
            due_indexes: self.partitions.values().filter_map(due_index).collect(),
            shared: Arc::clone(&self.shared),
            disk: Arc::clone(self.files.disk()),
            files: files.into_values().collect(),
            dirs,
            is_root_dirty: std::mem::take(&mut self.is_root_dirty),
            is_root_new: std::mem::take(&mut self.is_root_new),
            manifest: self.next_manifest(lsn),
            pending_deletes: std::mem::take(&mut self.pending_deletes),
            deleted_dirs: std::mem::take(&mut self.deleted_dirs),
            ranges: self.partitions.values().map(range_of).collect(),
        }
    }

    /// Runs a complete checkpoint on this thread.
    #[cfg(test)]
    pub(crate) fn sync(&mut self, lsn: Lsn) -> Result<(), LogError> {
        let checkpoint = self.begin_checkpoint(lsn);
        checkpoint.run()?;
        checkpoint.complete();
        Ok(())
    }

    fn next_manifest(&mut self, lsn: Lsn) -> NewManifest {
        let segments = self.partitions.iter().map(|(partition, entry)| (*partition, entry.log.segment_infos()));
        let state = &mut self.manifests;
        state.generation += 1;
        let slot = state.next_slot;
        state.next_slot = slot.other();
        let manifest = Manifest { lsn, generation: state.generation, partitions: segments.collect() };
        NewManifest { slot, bytes: manifest.encode() }
    }

    /// Returns the segment to append `batch` to: the active segment, or a new one if the active segment is full, too
    /// old or absent.
    fn segment_for(
        &mut self,
        partition: TopicPartition,
        batch: &BatchSpan,
        settings: &SegmentSettings,
        now: TimestampMs,
    ) -> Result<Arc<Segment>, LogError> {
        if let Some(WriterPartition { log, active: Some(current), .. }) = self.partitions.get_mut(&partition) {
            if current.active_since.is_none() {
                // This is the first append since the restart, so have the directory synced. An earlier process may
                // have removed a later segment without a sync, and a power loss could bring that segment back. It
                // is harmless only while it lies past the log end offset, and the log is about to grow.
                self.dirty_dirs.insert(partition);
            }
            let active_since = *current.active_since.get_or_insert(now);
            let info = current.segment.info();
            if info.bytes == 0 {
                return Ok(Arc::clone(&current.segment));
            }
            if !is_full(&info, batch, settings) {
                let is_small = info.bytes < SMALL_SEGMENT_BYTES;
                let is_due = age_ms(&info, batch, active_since, now) > settings.segment_ms;
                if !is_due || !log.may_roll_by_age(&info) || (is_small && self.small_rolls >= SMALL_ROLLS_MAX) {
                    return Ok(Arc::clone(&current.segment));
                }
                self.small_rolls += usize::from(is_small);
            }
            self.close_active(partition)?;
        }
        self.begin_segment(partition, batch.base_offset, now)
    }

    fn begin_segment(
        &mut self,
        partition: TopicPartition,
        base_offset: Offset,
        now: TimestampMs,
    ) -> Result<Arc<Segment>, LogError> {
        let log = Arc::clone(&self.entry(partition).log);
        if !self.entry(partition).has_dir {
            self.files.disk().create_dir_all(log.dir()).map_err(LogError::io("create", log.dir()))?;
            self.is_root_dirty = true;
        }

        self.dirty_dirs.insert(partition);
        self.shared.written_log_count.store(self.partitions.len(), Ordering::Relaxed);
        let segment = Arc::new(Segment::new(self.shared.new_id(), base_offset, now));
        self.files.open(&log, &segment, OpenMode::CreateNew)?;
        log.add_segment(Arc::clone(&segment));
        let entry = self.entry(partition);
        assert!(entry.active.is_none(), "a partition has one active segment");
        entry.has_dir = true;
        entry.synced.is_dir_synced = false;
        entry.active = Some(ActiveSegment { segment: Arc::clone(&segment), active_since: Some(now) });

        // Batches replayed from the journal at startup may already be below the log start offset.
        self.drop_below_start(partition);
        Ok(segment)
    }

    fn close_active(&mut self, partition: TopicPartition) -> Result<(), LogError> {
        self.flush(partition, Flush::Now)?;
        let entry = self.partitions.get_mut(&partition).expect("a partition with a segment has an entry");
        let ActiveSegment { segment, .. } = entry.active.take().expect("the caller has found an active segment");
        assert!(segment.buffer.unwritten().is_none(), "every batch of a closed segment is in its file");
        self.files.finish(segment.id);

        let path = segment.index_path(entry.log.dir());
        match segment.close(entry.log.location()) {
            Ok(Some(file)) => self.files.add_index(self.shared.new_id(), &entry.log, path, file),
            Err(error) if !is_out_of_space(&error) => return Err(LogError::io("write", &path)(error)),
            // Rolling is the first step in freeing space, so it must succeed on a full disk.
            Ok(None) | Err(_) => {}
        }
        Ok(())
    }

    fn drop_below_start(&mut self, partition: TopicPartition) {
        let entry = self.partitions.get_mut(&partition).expect("a partition with a log has an entry");
        let log = &entry.log;
        for segment in log.take_segments_below(log.bounds().log_start) {
            // If this is the active segment, the next append creates a new one.
            entry.active.take_if(|active| active.segment.id == segment.id);
            self.files.forget(segment.id);
            segment.retire(&self.shared);
            self.pending_deletes.push(PendingDelete::File(segment.log_path(log.dir())));
            self.pending_deletes.push(PendingDelete::File(segment.index_path(log.dir())));
        }
    }

    /// Returns the writer's state for a partition, creating it if needed.
    fn entry(&mut self, partition: TopicPartition) -> &mut WriterPartition {
        self.partitions.entry(partition).or_insert_with(|| {
            let log = self.logs.get_or_empty(partition);
            WriterPartition { log, next_offset: Offset(0), active: None, has_dir: false, synced: SyncState::default() }
        })
    }
}

/// The key range that covers all partitions of a topic.
fn partitions_of(topic_id: TopicId) -> RangeInclusive<TopicPartition> {
    TopicPartition { topic_id, partition: i32::MIN }..=TopicPartition { topic_id, partition: i32::MAX }
}

/// Whether `batch` does not fit into the segment. This and [`age_ms`] are Kafka's `LogSegment.shouldRoll`.
fn is_full(info: &SegmentInfo, batch: &BatchSpan, settings: &SegmentSettings) -> bool {
    let segment_bytes = settings.segment_bytes.min(SEGMENT_BYTES_MAX);
    let last_relative_offset = batch.next_offset.0 - 1 - info.base_offset.0;
    info.bytes + u64::from(batch.bytes) > u64::from(segment_bytes) || i32::try_from(last_relative_offset).is_err()
}

/// The segment's age when `batch` arrives, by the record timestamps if it has any.
fn age_ms(info: &SegmentInfo, batch: &BatchSpan, active_since: TimestampMs, now: TimestampMs) -> i64 {
    if info.first_timestamp.0 >= 0 {
        batch.max_timestamp.0.saturating_sub(info.first_timestamp.0)
    } else {
        now.0.saturating_sub(active_since.0)
    }
}
