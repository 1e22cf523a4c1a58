//! Log compaction: keeps only the latest record of each key in the closed segments (Kafka's `LogCleaner` and
//! `Cleaner`).
//!
//! A segment that has been compacted is *clean*, and any other is *dirty*. The distinction only determines when a
//! compaction is due. The first phase ([`scan`]) reads all segments and marks the obsolete records. The second phase
//! ([`rewrite`]) rewrites each segment that has marked records, once.
//!
//! Offsets never change. A run of removed batches is replaced by one empty batch that covers their offsets. Offsets
//! therefore stay contiguous, and corruption is detected in a compacted segment as in any other. Clients skip empty
//! batches.
//!
//! Every marked record can be removed independently of the others, so a crash partway through the second phase is
//! harmless. Only a tombstone's delete horizon depends on order: it is set after the records that the tombstone deletes
//! have been removed.
//!
//! A [`CompactionPlan`] holds everything that a compaction assumes about its log. The caller makes that state durable
//! before it runs the plan.
//!
//! Producer state is stored with the partition state, so no batch has to be retained in order to rebuild it.

mod damage;
mod filter;
mod install;
mod marks;
mod offset_map;
mod output;
mod refill;
mod rewrite;
mod salvage;
mod scan;
mod spill;
mod txns;

use std::cell::Cell;
use std::hash::RandomState;
use std::path::PathBuf;
use std::sync::Arc;

pub use damage::DamagedLog;
use offset_map::OffsetMap;
use output::OutputSegment;
pub use refill::{BackupLog, BackupSegment, OpenBackupFile, Refill, RefillStep};
use rewrite::SegmentRewriter;
pub use salvage::{Announce, SalvageSummary, salvage};
use streamkeeper_base::types::{ExpiryTime, Offset};
use streamkeeper_batch::BatchError;
use streamkeeper_platform::budget::{Purpose, Reservation};
use streamkeeper_storage::disk::Disk;

use super::cursor::{Batch, BatchCursor};
use super::error::LogError;
use super::index::IndexEntry;
use super::names::FileKind;
use super::partition::PartitionLog;
use super::segment::Segment;
use super::segment_info::SegmentInfo;
use txns::TxnTracker;

/// The memory reserved for segment read and write buffers.
const BUFFER_BYTES: usize = 640 * 1024;
/// Number of bytes written between two progress reports. The free disk space is checked at the same interval.
const REPORT_BYTES: u64 = 256 * 1024;

/// The compaction settings of a topic. Apart from the memory limits, they are Kafka's settings of the same names.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CompactionSettings {
    /// Small adjacent segments are merged up to this size.
    pub segment_bytes: u64,
    /// The number of log bytes between two entries of a newly built index.
    pub index_interval_bytes: u32,
    /// A log is compacted when its fraction of dirty bytes exceeds this ratio.
    pub min_cleanable_dirty_ratio: f64,
    /// A dirty segment that has a record younger than this is not compacted, and neither is any later segment.
    pub min_compaction_lag_ms: i64,
    /// A dirty segment whose first batch is older than this triggers a compaction regardless of the dirty ratio.
    pub max_compaction_lag_ms: i64,
    /// How long a tombstone or an unused transaction marker is retained after it has been compacted.
    pub delete_retention_ms: i64,
    /// The memory limit for the key map, the marks and the I/O buffers.
    pub memory_bytes: usize,
    /// Maximum size of the marks (about one bit per record), checked after each segment. Once it is reached, the
    /// remaining segments are left for another iteration of both phases.
    pub marks_bytes_max: usize,
}

/// The segments to compact, and the state that decides which of their records are obsolete.
pub struct CompactionPlan {
    settings: CompactionSettings,
    now: ExpiryTime,
    segments: Vec<SegmentInfo>,
    txns: TxnTracker,
    log_start: Offset,
}

/// The result of a compaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CompactionSummary {
    /// The number of segments that were rewritten, or were dirty and had nothing to remove.
    pub segments: u64,
    /// The size of those segments before compaction.
    pub bytes_before: u64,
    /// Their size after compaction.
    pub(crate) bytes_after: u64,
    /// The marker offsets of aborted transactions that already had no records left when the compaction began. The
    /// caller can remove these transactions from the partition state.
    pub empty_aborts: Vec<Offset>,
    /// The free disk space required to continue, if a segment could not be rewritten for lack of space.
    pub space_needed: Option<u64>,
}

/// The disk I/O, in bytes, that a compaction reports to its `proceed` callback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Bytes about to be read. The callback may sleep, because the compaction holds no memory that other threads wait
    /// for.
    Read(usize),
    /// Bytes written to segments, indexes or temporary files. The callback must not sleep, because the compaction may
    /// hold memory that other threads wait for.
    Written(u64),
}

/// The reason a compaction ended early. The log remains consistent in every case.
#[derive(Debug, thiserror::Error)]
pub enum CompactionError {
    /// A segment cannot be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The broker is shutting down, or the topic or the segments being compacted were deleted.
    #[error("aborted")]
    Aborted,
    /// An output file grew larger than planned, or other writers used up the disk space planned for it. This is handled
    /// internally by planning again, so [`PartitionLog::run_compaction`] never returns it.
    #[error("the output does not fit")]
    DoesNotFit,
}

impl PartitionLog {
    /// Returns the dirty fraction of the cleanable bytes, from 0 to 1, or `None` if no compaction is due.
    pub fn dirty_ratio(&self, settings: &CompactionSettings, now: ExpiryTime) -> Option<f64> {
        self.dirty_ratio_below(self.checkpointed_end(), settings, now)
    }

    /// Whether a compaction is not due only because the last checkpoint does not cover enough segments.
    pub fn needs_checkpoint_to_compact(&self, settings: &CompactionSettings, now: ExpiryTime) -> bool {
        let end = self.bounds().last_stable_offset;
        end > self.checkpointed_end()
            && self.dirty_ratio_below(end, settings, now).is_some()
            && self.dirty_ratio(settings, now).is_none()
    }

    fn dirty_ratio_below(&self, end: Offset, settings: &CompactionSettings, now: ExpiryTime) -> Option<f64> {
        let (clean, dirty): (Vec<_>, Vec<_>) =
            self.cleanable(end, settings, now).into_iter().partition(SegmentInfo::is_compacted);
        let dirty_bytes = bytes_of(&dirty);
        #[allow(clippy::cast_precision_loss, reason = "a ratio of sizes need not be exact")]
        let ratio = dirty_bytes as f64 / (dirty_bytes + bytes_of(&clean)).max(1) as f64;
        let is_overdue = dirty.iter().any(|segment| {
            let first_timestamp = segment.first_timestamp.0;
            first_timestamp > 0 && now.wall.0.saturating_sub(first_timestamp) > settings.max_compaction_lag_ms
        });
        let is_due = !dirty.is_empty() && (ratio > settings.min_cleanable_dirty_ratio || is_overdue);
        is_due.then_some(ratio)
    }

    /// Whether every segment that starts below `offset` has been compacted.
    pub fn is_compacted_below(&self, offset: Offset) -> bool {
        self.segment_infos().iter().all(|segment| segment.base_offset >= offset || segment.is_compacted())
    }

    /// Plans the compaction of all cleanable segments.
    pub fn plan_compaction(&self, settings: &CompactionSettings, now: ExpiryTime) -> CompactionPlan {
        let segments = self.cleanable(self.checkpointed_end(), settings, now);
        let txns = TxnTracker::new(self, &segments);
        CompactionPlan { settings: *settings, now, segments, txns, log_start: self.bounds().log_start }
    }

    /// Runs a plan of this log. This blocks for a long time, and only one thread may call it at a time.
    ///
    /// Every change that was visible when the plan was created must be durable. Compaction cannot be undone, so it must
    /// not rely on a transaction marker, a log start offset or a topic config that a power loss could take back.
    ///
    /// `proceed` is called periodically and aborts the compaction by returning `false`. It may sleep when it is called
    /// with `Progress::Read`.
    pub fn run_compaction(
        &self,
        plan: CompactionPlan,
        proceed: &dyn Fn(Progress) -> bool,
    ) -> Result<CompactionSummary, CompactionError> {
        let Some(first) = plan.segments.first() else { return Ok(CompactionSummary::default()) };
        let run = CompactionRun {
            log: self,
            settings: &plan.settings,
            now: plan.now,
            proceed,
            hash_seeds: Default::default(),
            unreported_bytes: Cell::new(0),
            skipped_from: Cell::new(None),
        };

        let result = run.compact(&plan.segments, plan.txns);
        run.report_written();

        // A failure is not a storage error if the topic or the first segment was deleted during the run.
        let was_first_segment_live = plan.log_start < first.next_offset;
        let is_first_segment_deleted = was_first_segment_live && self.bounds().log_start >= first.next_offset;
        if result.is_err() && (self.is_deleted() || is_first_segment_deleted) {
            return Err(CompactionError::Aborted);
        }
        result
    }

    /// Plans a compaction and runs it at once.
    #[cfg(test)]
    pub(crate) fn compact(
        &self,
        settings: &CompactionSettings,
        now: impl Into<ExpiryTime>,
        proceed: &dyn Fn(Progress) -> bool,
    ) -> Result<CompactionSummary, CompactionError> {
        self.run_compaction(self.plan_compaction(settings, now.into()), proceed)
    }

    /// The free space on the log's volume. If the free space is unknown, this is `u64::MAX`, and only a failed write
    /// reveals a full disk.
    fn free_bytes(&self) -> u64 {
        let shared = self.location().shared;
        shared.disk.volume(&shared.dir).map_or(u64::MAX, |volume| volume.usable_bytes)
    }

    /// The segments that can be compacted if the last checkpoint ends at `checkpointed_end`, oldest first.
    fn cleanable(&self, checkpointed_end: Offset, settings: &CompactionSettings, now: ExpiryTime) -> Vec<SegmentInfo> {
        // Above the last stable offset, transactions are still undecided. Above the checkpointed offset, recovery may
        // truncate the log.
        let end = self.bounds().last_stable_offset.min(checkpointed_end);
        let lag_ms = settings.min_compaction_lag_ms;
        let is_old_enough = |segment: &Segment| lag_ms <= 0 || now.age_ms(self.last_timestamp_of(segment)) >= lag_ms;

        let mut cleanable = Vec::new();
        for segment in &self.segments() {
            if !segment.is_closed() {
                break;
            }
            let info = segment.info();
            if info.next_offset > end {
                break;
            }
            if !info.is_compacted() && !is_old_enough(segment) {
                break;
            }
            cleanable.push(info);
        }
        cleanable
    }
}

fn bytes_of(segments: &[SegmentInfo]) -> u64 {
    segments.iter().map(|segment| segment.bytes).sum()
}

/// The free disk space at the time an output file was planned. The file may use half of it, leaving the rest for the
/// journal and checkpoints.
#[derive(Clone, Copy)]
struct SpaceGuard {
    free_bytes: u64,
}

impl SpaceGuard {
    fn limit(self) -> u64 {
        self.free_bytes / 2
    }

    /// The free space required to write a file of `file_bytes`.
    fn free_bytes_for(file_bytes: u64) -> u64 {
        file_bytes * 2
    }

    /// Whether other writers have used so much space that the file must be abandoned.
    fn is_exceeded(self, free_bytes: u64) -> bool {
        free_bytes < self.free_bytes / 4
    }
}

/// The state of one compaction of one log.
struct CompactionRun<'a> {
    log: &'a PartitionLog,
    settings: &'a CompactionSettings,
    now: ExpiryTime,
    proceed: &'a dyn Fn(Progress) -> bool,
    /// Random seeds for hashing keys.
    hash_seeds: [RandomState; 2],
    /// Bytes written since the last `Progress::Written` report.
    unreported_bytes: Cell<u64>,
    /// The lowest offset that could not be compacted, if any. Obsolete records may remain from this offset on, so later
    /// tombstones must be retained.
    skipped_from: Cell<Option<Offset>>,
}

impl CompactionRun<'_> {
    fn compact(
        &self,
        mut segments: &[SegmentInfo],
        mut txns: TxnTracker,
    ) -> Result<CompactionSummary, CompactionError> {
        // Make the removals of an interrupted compaction durable first. This run relies on those records being gone, so
        // a power loss must not bring them back.
        self.sync_directory()?;
        self.remove_stale_segments()?;
        let mut summary = CompactionSummary::default();
        while !segments.is_empty() {
            let mut memory = self.charge(BUFFER_BYTES);
            let (window, mut marks) = self.scan_headers(segments, &mut txns)?;
            memory.resize(BUFFER_BYTES + marks.bytes());
            self.mark_by_key(&window, &mut marks)?;
            segments = window.later;
            SegmentRewriter { run: self, marks: &marks, summary: &mut summary }.rewrite_all(window.sources)?;
        }
        Ok(CompactionSummary { empty_aborts: txns.into_empty_aborts(), ..summary })
    }

    fn disk(&self) -> &Arc<dyn Disk> {
        &self.log.location().shared.disk
    }

    fn path_of(&self, info: &SegmentInfo, kind: FileKind) -> PathBuf {
        info.name().path(self.log.dir(), kind)
    }

    fn open(&self, info: &SegmentInfo) -> Result<BatchCursor, LogError> {
        let batches = BatchCursor::open_whole(&**self.disk(), &self.path_of(info, FileKind::Log), info)?;
        Ok(batches.limited_to(self.log.memory().operation_bytes_max()))
    }

    /// Creates an output segment with an expected size of `bytes`.
    fn begin_output(&self, base_offset: Offset, bytes: u64) -> Result<OutputSegment, LogError> {
        OutputSegment::begin(self.disk(), self.log.dir(), base_offset, self.index_interval(bytes))
    }

    /// The index interval for a segment of size `bytes`. This is `index.interval.bytes`, raised if necessary so that
    /// the index and its encoded copy fit in memory.
    fn index_interval(&self, bytes: u64) -> u32 {
        let entries_max = (self.settings.memory_bytes / 4 / size_of::<IndexEntry>()).max(1024);
        let interval_min = u32::try_from(bytes / entries_max as u64).unwrap_or(u32::MAX);
        self.settings.index_interval_bytes.max(interval_min)
    }

    /// Reserves memory without waiting. Only one compaction runs at a time, and it sizes itself to fit its pool.
    fn charge(&self, bytes: usize) -> Reservation {
        self.log.memory().pool(Purpose::Compaction).charge(bytes)
    }

    fn new_offset_map(&self, keys: u64, bytes_max: usize) -> Result<(OffsetMap, Reservation), LogError> {
        let map = OffsetMap::new(keys, bytes_max).map_err(|_| self.out_of_memory())?;
        let memory = self.charge(map.bytes());
        Ok((map, memory))
    }

    fn out_of_memory(&self) -> LogError {
        let reason = "the log's keys do not fit in memory; lower segment.bytes or raise the memory limit".to_owned();
        LogError::OutOfMemory { path: self.log.dir().to_owned(), reason }
    }

    fn decode_error(&self, info: &SegmentInfo, batch: &Batch<'_>, error: &BatchError) -> LogError {
        LogError::from_batch_error(self.path_of(info, FileKind::Log), batch.header.base_offset, batch.position, error)
    }

    /// Records that a batch is left uncompacted because it is too large to process.
    fn skip_batch(&self, info: &SegmentInfo, batch: &Batch<'_>, error: &BatchError) {
        let offset = batch.header.base_offset;
        self.note_skipped(offset);
        // Warn once per partition rather than per file, because a segment's name changes with every compaction.
        let is_first_failure = self.log.location().shared.is_first_failure(&self.out_of_memory());
        if is_first_failure {
            let path = self.path_of(info, FileKind::Log);
            tracing::warn!(path = %path.display(), %offset, "cannot compact a batch, so later tombstones are retained: {error}");
        }
    }

    fn note_skipped(&self, offset: Offset) {
        if self.is_before_skipped(offset) {
            self.skipped_from.set(Some(offset));
        }
    }

    /// Whether nothing at or below `offset` has been skipped. Only then may a tombstone at `offset` expire.
    fn is_before_skipped(&self, offset: Offset) -> bool {
        self.skipped_from.get().is_none_or(|skipped| offset < skipped)
    }

    fn space_guard(&self) -> SpaceGuard {
        SpaceGuard { free_bytes: self.log.free_bytes() }
    }

    fn before_read(&self, bytes: usize) -> Result<(), CompactionError> {
        let may_proceed = (self.proceed)(Progress::Read(bytes));
        if may_proceed { Ok(()) } else { Err(CompactionError::Aborted) }
    }

    /// Counts bytes written to an output file and checks that the file may keep growing.
    fn after_write(&self, bytes: u64, guard: SpaceGuard) -> Result<(), CompactionError> {
        self.count_written(bytes);
        if bytes == 0 || self.unreported_bytes.get() < REPORT_BYTES {
            return Ok(());
        }
        let may_proceed = self.report_written();
        if !may_proceed {
            return Err(CompactionError::Aborted);
        }
        if guard.is_exceeded(self.log.free_bytes()) {
            return Err(CompactionError::DoesNotFit);
        }
        Ok(())
    }

    fn count_written(&self, bytes: u64) {
        self.unreported_bytes.set(self.unreported_bytes.get() + bytes);
    }

    /// Reports the bytes written since the last report. Returns `false` if the compaction must abort.
    fn report_written(&self) -> bool {
        (self.proceed)(Progress::Written(self.unreported_bytes.take()))
    }
}
