//! One partition's log, shared by the writer and by readers on any thread (Kafka's `UnifiedLog`).

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard, RwLock};
use streamkeeper_base::types::{ErrorCode, Offset, TopicPartition};
use streamkeeper_platform::budget::Budget;
use tokio::sync::watch;

use super::Shared;
use super::aborted::{AbortedTxn, AbortedTxns};
use super::bounds::Bounds;
use super::error::{LogError, ReadError};
use super::names::dir_name;
use super::segment::{Segment, SegmentLocation};
use super::segment_info::SegmentInfo;
use super::tail::Tail;
use super::traffic::Traffic;
use super::watcher::Watches;

/// A partition's log. The writer appends to it, compaction rewrites its closed segments, and any thread may read it.
pub struct PartitionLog {
    partition: TopicPartition,
    shared: Arc<Shared>,
    dir: PathBuf,
    bounds: watch::Sender<Bounds>,
    pub(super) watches: Watches,
    pub traffic: Traffic<AtomicU64>,
    /// Sorted by offset. The last segment may be active. The writer adds and removes segments, and compaction replaces
    /// closed ones.
    segments: RwLock<Vec<Arc<Segment>>>,
    tail: Mutex<Tail>,
    aborted: RwLock<AbortedTxns>,
    /// The log end offset stored in the KV store. Recovery never truncates the log below it.
    checkpointed_end: AtomicI64,
    /// The log start offset at the last checkpoint, which is durable regardless of the `durability` setting.
    checkpointed_start: AtomicI64,
    /// The number of times segments have been replaced by compaction or trimming.
    replacements: AtomicU64,
    /// Held for the duration of a `Replacement`.
    replacing: Mutex<()>,
    is_deleted: AtomicBool,
    /// Whether a sync of one of the log's files has failed. Locked during each sync.
    has_failed_sync: Mutex<bool>,
}

/// A segment replacement in progress.
pub(super) struct Replacement<'a> {
    log: &'a PartitionLog,
    _replacing: MutexGuard<'a, ()>,
}

impl Replacement<'_> {
    /// Replaces the segments that cover the same offsets as `new`, and returns the old segments. The new segments must
    /// be adjacent.
    ///
    /// Returns `None` and changes nothing if any of the old segments is gone. That happens when the log start offset
    /// advances or the topic is deleted.
    pub(super) fn commit(self, new: Vec<Arc<Segment>>) -> Option<Vec<Arc<Segment>>> {
        let are_adjacent = new.is_sorted_by(|segment, next| segment.info().next_offset == next.base_offset());
        assert!(are_adjacent, "the new segments leave no gap");
        let start = new.first()?.base_offset();
        let end = new.last()?.info().next_offset;
        let mut segments = self.log.segments.write();
        let first = segments.binary_search_by_key(&start, |segment| segment.base_offset()).ok()?;
        let distance = segments.iter().skip(first).position(|segment| segment.info().next_offset == end)?;
        let last = first + distance;
        let replaced: Vec<_> = segments.splice(first..=last, new).collect();
        for segment in &replaced {
            segment.retire(&self.log.shared);
        }
        self.log.replacements.fetch_add(1, Ordering::AcqRel);
        Some(replaced)
    }
}

impl PartitionLog {
    /// Creates an empty log, which has no files or directory.
    pub(super) fn empty(partition: TopicPartition, shared: Arc<Shared>) -> Self {
        Self::new(partition, shared, Bounds::default(), Vec::new())
    }

    pub(super) fn new(
        partition: TopicPartition,
        shared: Arc<Shared>,
        bounds: Bounds,
        segments: Vec<Arc<Segment>>,
    ) -> Self {
        let dir = shared.dir.join(dir_name(partition));
        Self {
            partition,
            shared,
            dir,
            bounds: watch::Sender::new(bounds),
            watches: Watches::default(),
            traffic: Traffic::default(),
            segments: RwLock::new(segments),
            tail: Mutex::default(),
            aborted: RwLock::default(),
            checkpointed_end: AtomicI64::new(0),
            checkpointed_start: AtomicI64::new(0),
            replacements: AtomicU64::new(0),
            replacing: Mutex::default(),
            is_deleted: AtomicBool::new(false),
            has_failed_sync: Mutex::new(false),
        }
    }

    pub const fn partition(&self) -> TopicPartition {
        self.partition
    }

    /// The current bounds.
    pub fn bounds(&self) -> Bounds {
        *self.bounds.borrow()
    }

    /// Returns the aborted transactions that overlap `from..to`, sorted by first offset. `to` must not exceed a last
    /// stable offset that the caller has already observed.
    pub fn aborted_txns(&self, from: Offset, to: Offset) -> Vec<AbortedTxn> {
        self.aborted.read().overlapping(from, to)
    }

    /// Logs a read failure, once per file and position no matter how often clients retry.
    pub fn report(&self, error: &LogError) {
        if self.shared.is_first_failure(error) {
            tracing::error!(%error, "a partition log could not be read");
        }
    }

    /// Returns the client's error code for a failed read, and logs the failure if it is a storage error.
    pub fn error_code_for(&self, error: &ReadError) -> ErrorCode {
        if let ReadError::Log(cause) = error {
            self.report(cause);
        }
        error.code()
    }

    /// Returns a receiver that is notified when the bounds change, and once when the topic is deleted. After the
    /// deletion, reads fail with `Deleted`.
    #[cfg(test)]
    pub(crate) fn subscribe(&self) -> watch::Receiver<Bounds> {
        self.bounds.subscribe()
    }

    /// The info of all segments, oldest first. Used by retention and `DescribeLogDirs`.
    pub fn segment_infos(&self) -> Vec<SegmentInfo> {
        self.segments.read().iter().map(|segment| segment.info()).collect()
    }

    /// The size of all segments' batches in bytes.
    pub fn size_bytes(&self) -> u64 {
        self.segments.read().iter().map(|segment| segment.info().bytes).sum()
    }

    /// How often compaction or trimming has replaced segments. Does not wait for a replacement in progress.
    pub fn rewrite_count(&self) -> u64 {
        self.replacements.load(Ordering::Acquire)
    }

    /// The memory budget for decompressing this log's batches.
    pub fn memory(&self) -> &Budget {
        &self.shared.memory
    }

    pub(super) fn dir(&self) -> &std::path::Path {
        &self.dir
    }

    pub(super) fn location(&self) -> SegmentLocation<'_> {
        SegmentLocation { shared: &self.shared, dir: &self.dir }
    }

    /// Returns the segment that contains `offset` and all later segments.
    pub(super) fn segments_from(&self, offset: Offset) -> Vec<Arc<Segment>> {
        let segments = self.segments.read();
        let after = segments.partition_point(|segment| segment.base_offset() <= offset);
        segments.get(after.saturating_sub(1)..).expect("a partition point is at most the length").to_vec()
    }

    /// Returns the last segment that begins at or before `offset`. That segment contains `offset` unless `offset` is at
    /// or beyond the log end offset.
    pub(super) fn segment_of(&self, offset: Offset) -> Option<Arc<Segment>> {
        let segments = self.segments.read();
        let after = segments.partition_point(|segment| segment.base_offset() <= offset);
        segments.get(after.checked_sub(1)?).cloned()
    }

    pub(super) fn with_tail<T>(&self, action: impl FnOnce(&mut Tail) -> T) -> T {
        action(&mut self.tail.lock())
    }

    /// Returns the bounds, or an error if `offset` is out of range or the topic was deleted.
    pub(super) fn bounds_for(&self, offset: Offset) -> Result<Bounds, ReadError> {
        if self.is_deleted() {
            return Err(ReadError::Deleted);
        }
        let bounds = self.bounds();
        if offset < bounds.log_start || offset > bounds.high_watermark {
            return Err(ReadError::OffsetOutOfRange(bounds));
        }
        Ok(bounds)
    }

    /// Waits for any replacement in progress and returns the replacement count. If the count changed during a failed
    /// read, a retry may succeed.
    pub(super) fn replacements(&self) -> u64 {
        let _guard = self.replacing.lock();
        self.replacements.load(Ordering::Acquire)
    }

    pub(super) fn segments(&self) -> Vec<Arc<Segment>> {
        self.segments.read().clone()
    }

    /// The log end offset stored in the KV store.
    pub(super) fn checkpointed_end(&self) -> Offset {
        Offset(self.checkpointed_end.load(Ordering::Acquire))
    }

    /// Records that the KV store now holds this log end offset.
    pub(super) fn note_checkpointed_end(&self, next_offset: Offset) {
        self.checkpointed_end.store(next_offset.0, Ordering::Release);
    }

    pub(super) fn checkpointed_start(&self) -> Offset {
        Offset(self.checkpointed_start.load(Ordering::Acquire))
    }

    pub(super) fn note_checkpointed_start(&self, log_start: Offset) {
        self.checkpointed_start.store(log_start.0, Ordering::Release);
    }

    /// Replaces the first segment with `trimmed`. Returns `false` if the first segment is no longer `original`.
    pub(super) fn replace_first_segment(&self, original: &Segment, trimmed: Arc<Segment>) -> bool {
        let mut segments = self.segments.write();
        let Some(first) = segments.first_mut() else { return false };
        if first.id != original.id {
            return false;
        }
        *first = trimmed;
        self.replacements.fetch_add(1, Ordering::AcqRel);
        original.retire(&self.shared);
        true
    }

    /// Starts replacing segments with compacted ones. Their files may be renamed until the replacement ends. A reader
    /// that fails to find a file waits in [`PartitionLog::replacements`] and then retries.
    pub(super) fn begin_replacement(&self) -> Replacement<'_> {
        Replacement { log: self, _replacing: self.replacing.lock() }
    }

    pub fn is_deleted(&self) -> bool {
        self.is_deleted.load(Ordering::Acquire)
    }

    // The methods below modify the log on behalf of `LogWriter` and `Logs`.

    /// Runs `sync`, which syncs one of the log's files or its directory. After a failure, every later call fails.
    ///
    /// The committer and the checkpointer may both sync a file, and the operating system reports a failed write to only
    /// one of them. Without this rule, the other would conclude that the data is durable.
    pub(super) fn sync_with(&self, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let mut has_failed = self.has_failed_sync.lock();
        if *has_failed {
            return Err(io::Error::other("an earlier sync in this partition failed"));
        }
        let result = sync();
        if let Err(error) = &result {
            // `NotFound` is not a disk failure. It means that the topic was deleted and its directory is gone.
            *has_failed = error.kind() != io::ErrorKind::NotFound;
        }
        result
    }

    pub(super) fn shared(&self) -> &Shared {
        &self.shared
    }

    pub(super) fn segment_count(&self) -> usize {
        self.segments.read().len()
    }

    pub(super) fn add_segment(&self, segment: Arc<Segment>) {
        let mut segments = self.segments.write();
        let is_after_last = segments.last().is_none_or(|last| last.info().next_offset <= segment.base_offset());
        assert!(is_after_last, "segments do not overlap");
        segments.push(segment);
    }

    /// Removes and returns the segments that lie entirely below `log_start`, which may include the active segment.
    pub(super) fn take_segments_below(&self, log_start: Offset) -> Vec<Arc<Segment>> {
        let mut segments = self.segments.write();
        let count = segments.iter().take_while(|segment| segment.info().is_below(log_start)).count();
        segments.drain(..count).collect()
    }

    pub(super) fn note_aborted(&self, aborted: AbortedTxn) {
        self.aborted.write().add(aborted);
    }

    pub(super) fn forget_aborted(&self, marker: Offset) {
        self.aborted.write().forget(marker);
    }

    pub(super) fn publish(&self, high_watermark: Offset, last_stable_offset: Offset) {
        let last_segment_end = self.segments.read().last().map(|segment| segment.info().next_offset);
        let written = last_segment_end.unwrap_or_else(|| self.bounds().high_watermark);
        let is_written = high_watermark <= written || self.is_deleted();
        assert!(is_written, "published {high_watermark}, but the log ends at {written}");
        let has_changed = self.bounds.send_if_modified(|bounds| {
            let high_watermark = high_watermark.max(bounds.high_watermark);
            let last_stable_offset = last_stable_offset.max(bounds.last_stable_offset).min(high_watermark);
            let new_bounds = Bounds { high_watermark, last_stable_offset, ..*bounds };
            let has_changed = *bounds != new_bounds;
            *bounds = new_bounds;
            has_changed
        });
        if has_changed {
            self.watches.report_change();
        }
    }

    pub(super) fn raise_log_start(&self, offset: Offset) -> Bounds {
        let has_changed = self.bounds.send_if_modified(|bounds| {
            let has_moved = offset > bounds.log_start;
            if has_moved {
                bounds.log_start = offset;
                bounds.high_watermark = bounds.high_watermark.max(offset);
                bounds.last_stable_offset = bounds.last_stable_offset.max(offset);
            }
            has_moved
        });
        self.aborted.write().forget_below(offset);
        if has_changed {
            self.watches.report_change();
        }
        self.bounds()
    }

    /// Makes all further reads fail with `Deleted` and wakes waiting readers.
    pub(super) fn mark_deleted(&self) {
        self.is_deleted.store(true, Ordering::Release);
        self.tail.lock().clear();
        self.bounds.send_modify(|_| ());
        self.watches.report_change();
        for segment in self.segments.write().drain(..) {
            segment.retire(&self.shared);
        }
    }
}
