//! Checkpoints, which allow the journal to be truncated.
//!
//! A checkpoint syncs the segments and then writes one atomic batch to the KV store. After that, the journal files up
//! to its LSN can be recycled. The checkpointer thread shares no state with the engine: the sequencer hands it the
//! changes as of the checkpoint's LSN.
//!
//! If the batch's fsync may have failed, the next startup writes the checkpoint again.

mod bare_values;
pub mod dirty;
pub mod policy;
mod prefixes;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use streamkeeper_base::types::Lsn;
use streamkeeper_storage::disk::is_out_of_space;
use streamkeeper_storage::journal::ExcessSpares;
use streamkeeper_storage::store::{Change, KvStore, StoreError};
use tokio::sync::{mpsc, watch};

use super::disk_space::{DiskMonitor, Workload};
use super::progress::Progress;
use super::space_wait::SpaceWait;
use super::{Failure, Status};
use crate::commit::logs::LogCheckpoint;
use crate::metrics::Metrics;
use dirty::DirtyState;

/// A checkpoint reserves disk space before it writes only if the free space is at most this much.
const RESERVE_BELOW_BYTES: u64 = 4 << 30;

/// The changes that bring the KV store up to `lsn`.
pub struct CheckpointBatch {
    pub lsn: Lsn,
    pub(super) dirty: DirtyState,
    pub(super) workload: Workload,
}

/// A checkpoint for the checkpointer to write, sent by the committer.
pub struct Job {
    pub batch: CheckpointBatch,
    pub(super) segments: Option<Box<dyn LogCheckpoint>>,
    /// Spare journal files to delete. Deleting them on the committer thread would delay commits.
    pub(super) excess_spares: ExcessSpares,
}

/// An item in the checkpointer's queue.
#[allow(clippy::large_enum_variant, reason = "the queue is short")]
pub enum Work {
    Checkpoint(Job),
    /// Blocking work for a backup or a snapshot. It runs between two checkpoints.
    Task(StoreTask),
}

pub type StoreTask = Box<dyn FnOnce(&mut dyn KvStore) + Send>;

/// Work on the data as of one checkpoint. The committer calls the function while the logs are at the checkpoint's LSN. The
/// checkpointer runs the result while the KV store is at that LSN.
pub struct AtCheckpoint(pub Box<dyn FnOnce() -> StoreTask + Send + Sync>);

impl fmt::Debug for AtCheckpoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("AtCheckpoint")
    }
}

/// Capacity of the checkpointer's queue. It holds at most one checkpoint, so the rest is for backups.
pub(super) const WORK_QUEUED_MAX: usize = 16;

/// The state of the checkpointer thread.
pub struct Checkpointer {
    pub(super) store: Box<dyn KvStore>,
    pub jobs: mpsc::Receiver<Work>,
    pub(super) progress: Arc<Progress>,
    pub(super) status: watch::Sender<Status>,
    /// Publishes the LSN of the last completed checkpoint to the sequencer.
    pub(super) done: watch::Sender<Lsn>,
    pub(super) space: Arc<DiskMonitor>,
    pub(super) space_wait: Arc<SpaceWait>,
    pub(super) metrics: Arc<Metrics>,
}

impl Checkpointer {
    /// Runs until the committer exits or a checkpoint fails.
    pub(super) fn run(mut self) {
        while let Some(work) = self.jobs.blocking_recv() {
            match work {
                Work::Task(task) => {
                    task(self.store.as_mut());
                    self.space.poll();
                }
                Work::Checkpoint(job) => {
                    let metrics = Arc::clone(&self.metrics);
                    let timer = metrics.store.time_checkpoint();
                    let result = sync_segments(&job).and_then(|()| self.write_to_store(job));
                    if let Err(failure) = result {
                        self.fail(failure);
                        return;
                    }
                    timer.done();
                }
            }
        }
    }

    fn fail(&self, failure: Failure) {
        tracing::error!(%failure, "checkpoint failed; the broker is shutting down and will recover from the journal on restart");
        self.status.send_replace(Status::Failed(failure));
    }

    /// The second phase of a checkpoint: writes the batch to the KV store. The journal up to the batch's LSN is then
    /// obsolete.
    pub fn write_to_store(&mut self, job: Job) -> Result<(), Failure> {
        let Job { mut batch, segments, excess_spares } = job;
        let stored_lsn = Lsn(self.progress.stored_lsn.load(Ordering::Acquire));
        assert!(batch.lsn >= stored_lsn, "the KV store never goes back to an earlier LSN");
        if let Err(error) = excess_spares.remove() {
            tracing::warn!(%error, "old journal files could not be removed");
        }

        let changes = std::mem::take(&mut batch.dirty).into_changes();
        self.reserve_for(&changes).map_err(|error| Failure::store(&error))?;
        self.store.checkpoint(batch.lsn, &changes).map_err(|error| Failure::store(&error))?;
        drop(changes);
        if let Some(segments) = segments {
            segments.complete();
        }

        self.metrics.store.set_health(self.store.health());
        // The sequencer must know the new free space before it admits more changes.
        self.space.set_store_size(self.store.disk_bytes(), batch.workload);
        self.progress.stored_lsn.store(batch.lsn.0, Ordering::Release);
        self.done.send_replace(batch.lsn);
        Ok(())
    }

    /// Reserves disk space for writing `changes`, and waits while the disk is full. Unlike the journal and the logs,
    /// the KV store cannot retry a failed write.
    fn reserve_for(&mut self, changes: &[Change]) -> Result<(), StoreError> {
        self.space.poll();
        // A failed reservation would block the checkpoint, and with it the recycling of journal files. So reserve at
        // most a quarter of the floor (the free-space minimum). The broker stops accepting data at the floor, so its
        // own writes always leave that much space free.
        let bytes_max = self.space.floor_bytes() / 4;
        if bytes_max == 0 || self.space.usable_bytes() > RESERVE_BELOW_BYTES {
            return Ok(());
        }

        let is_full = |error: &StoreError| matches!(error, StoreError::Io { source, .. } if is_out_of_space(source));
        self.space_wait.retry(is_full, || self.store.reserve(changes, bytes_max))
    }
}

/// The first phase of a checkpoint: syncs the segments, so that each log is durable up to the end offset that the KV
/// store is about to record.
pub fn sync_segments(job: &Job) -> Result<(), Failure> {
    job.segments.as_ref().map_or(Ok(()), |segments| segments.sync())
}
