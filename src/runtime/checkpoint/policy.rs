//! Decides when to checkpoint, so that the journal files stay within `journal.max.bytes`.
//!
//! After a checkpoint, the journal holds everything written since the checkpoint's LSN, plus the earlier part of the
//! file that contains that LSN. The sequencer counts both written and queued frames ([`JournalUsage`]), and stops
//! accepting work when they reach [`CheckpointPolicy::journal_bytes_max`]. That limit is [`MARGIN_FILES`] files below
//! the setting.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::Lsn;
use streamkeeper_platform::budget::{Budget, Purpose};
use streamkeeper_storage::journal;

use crate::Durability;
use crate::progress::Progress;

const MIB: usize = 1024 * 1024;
/// The size of a journal file is `journal.max.bytes` divided by this, up to [`FILE_BYTES_MAX`].
const FILES: u64 = 16;
/// Maximum size of a journal file.
const FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The number of files' worth of space kept as a margin below `journal.max.bytes`: one file that contains the
/// checkpoint's LSN, one for the unused end of the newest file, and three for the commit batch that crosses the limit.
const MARGIN_FILES: u64 = 5;
/// Maximum value of `CheckpointPolicy::batch_bytes`.
const BATCH_BYTES_MAX: usize = 2 * MIB;
/// How long a checkpoint with little to store may wait, unless `checkpoint.interval.ms` is set.
const QUIET_INTERVAL_MS: i64 = 300_000;
/// A checkpoint has little to store if the journal's growth and the appended record batches are each below this size.
pub(crate) const QUIET_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Checkpoint triggers and journal size limits.
#[derive(Clone, Copy, Debug)]
pub struct CheckpointPolicy {
    /// Checkpoint when the changed keys use this much memory.
    pub dirty_bytes: usize,
    /// Checkpoint when the journal's growth or the appended record batches reach this size, counted from the start of
    /// the previous checkpoint. The batches count because recovery has to read them as well as the journal.
    pub(crate) journal_bytes: u64,
    /// Stop accepting work when the journal has used this much file space since the last completed checkpoint.
    pub(crate) journal_bytes_max: u64,
    /// The size of a journal file.
    pub(crate) file_bytes: u64,
    /// The maximum total size of the journal files, including spare files.
    pub(crate) disk_bytes_max: u64,
    /// A commit batch accepts no more requests once its entries reach this size.
    pub(crate) batch_bytes: usize,
    /// Checkpoint at most this long after the first change since the previous checkpoint.
    pub(crate) interval_ms: i64,
    /// How much later the checkpoint may start while there is little to store and nothing waits for it.
    pub(crate) postponable_ms: i64,
}

impl CheckpointPolicy {
    /// Derives the policy from the configuration. The limit on changed keys scales with the memory budget.
    pub fn of(config: &Config) -> Self {
        let max_bytes = u64::try_from(config.journal_max_bytes).unwrap_or(u64::MAX);
        let file_bytes = (max_bytes / FILES).min(FILE_BYTES_MAX);
        let interval_ms = config.checkpoint_interval_ms;
        let is_default_interval = config.explicit_text("checkpoint.interval.ms").is_none()
            && interval_ms == Config::default().checkpoint_interval_ms;
        // With relaxed durability, the interval bounds the loss of data.
        let may_postpone = is_default_interval && Durability::configured(config) == Durability::Synced;
        Self {
            dirty_bytes: (Budget::of(config).pool(Purpose::LogCache).capacity() / 2).clamp(MIB, 8 * MIB),
            // Recycling files early makes syncs cheaper, because writing to a recycled file does not change its length.
            journal_bytes: max_bytes / 4,
            journal_bytes_max: max_bytes - MARGIN_FILES * file_bytes,
            file_bytes,
            disk_bytes_max: max_bytes,
            batch_bytes: usize::try_from(file_bytes / 4).unwrap_or(usize::MAX).clamp(1, BATCH_BYTES_MAX),
            interval_ms,
            postponable_ms: if may_postpone { QUIET_INTERVAL_MS - interval_ms } else { 0 },
        }
    }
}

/// The sequencer's upper bound on the journal's file space.
pub(crate) struct JournalUsage {
    progress: Arc<Progress>,
    /// The last LSN and the frame size of each commit batch that may not have been written yet.
    queued: VecDeque<(Lsn, u64)>,
    /// The value of [`Progress::journal_bytes`] when the latest checkpoint started.
    bytes_at_latest_start: u64,
    /// The value of [`Progress::journal_bytes`] when the last completed checkpoint started.
    bytes_at_completed_start: u64,
}

impl JournalUsage {
    pub(crate) fn new(progress: Arc<Progress>) -> Self {
        Self { progress, queued: VecDeque::new(), bytes_at_latest_start: 0, bytes_at_completed_start: 0 }
    }

    /// Records a commit batch that is being sent to the committer.
    pub(crate) fn queue(&mut self, last_lsn: Lsn, payload_bytes: usize) {
        let durable = self.durable_lsn();
        self.queued.retain(|(last, _)| *last > durable);
        self.queued.push_back((last_lsn, journal::frame_bytes(payload_bytes)));
    }

    /// Records the start of a checkpoint.
    pub(crate) fn start_checkpoint(&mut self) {
        self.bytes_at_latest_start = self.written_bytes();
    }

    /// Records that the latest checkpoint has completed.
    pub(crate) fn complete_checkpoint(&mut self) {
        self.bytes_at_completed_start = self.bytes_at_latest_start;
    }

    pub(crate) fn queued_bytes(&self) -> u64 {
        let durable = self.durable_lsn();
        self.queued.iter().filter(|(last_lsn, _)| *last_lsn > durable).map(|(_, bytes)| bytes).sum()
    }

    pub(crate) fn bytes_since_checkpoint_start(&self) -> u64 {
        self.written_bytes().saturating_sub(self.bytes_at_latest_start)
    }

    /// The file space used since the last completed checkpoint, including the queued batches.
    pub(crate) fn held_bytes(&self) -> u64 {
        // Read the queue before the written bytes, so that a batch written in between is included in both, not missed.
        let queued = self.queued_bytes();
        // A queued frame can use up to twice its size. If it does not fit in the current file, the rest of that file
        // stays unused, and that rest can be almost as large as the frame.
        2 * queued + self.written_bytes().saturating_sub(self.bytes_at_completed_start)
    }

    fn durable_lsn(&self) -> Lsn {
        Lsn(self.progress.durable_lsn.load(Ordering::Acquire))
    }

    fn written_bytes(&self) -> u64 {
        self.progress.journal_bytes.load(Ordering::Acquire)
    }
}
