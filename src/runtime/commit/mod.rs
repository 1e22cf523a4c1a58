//! Group commit: the committer thread makes many journal entries durable with one fsync, then sends their replies.
//!
//! The sequencer queues [`CommitBatch`]es, and the committer handles them in two steps:
//!
//! 1. It *stages* the queued batches: [`Logs::append`] appends their record batches, and the [`SyncPool`]
//!    starts to sync the large ones.
//! 2. It *commits* the leading staged batches whose syncs have completed: it writes them to the journal and syncs it once.
//!
//! New batches accumulate during the journal's sync, so a busy broker shares one fsync among many requests, while an idle
//! broker commits immediately.
//!
//! A failed write is fatal, because the state of the disk is unknown after a failed fsync. Pending requests fail, the
//! broker exits, and the next startup recovers everything that was synced.

pub mod logs;
pub mod staged;
mod sync_pool;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};

use streamkeeper_base::types::{Lsn, MetadataImage, TopicId};
use streamkeeper_platform::budget::Reservation;
use streamkeeper_storage::journal::{Entry, Item, Journal};
use streamkeeper_storage::store::LossMarker;
use tokio::sync::{mpsc, oneshot, watch};

use super::checkpoint::{self, AtCheckpoint, CheckpointBatch, Work};
use super::disk_space::DiskMonitor;
use super::engine::inputs::{Outcome, Pause};
use super::progress::Progress;
use super::{Durability, Extension, Failure, Status, Unavailable};
use crate::history::{self, History};
use crate::metrics::Metrics;
use logs::{LogSync, Logs, Update};
use staged::{StagedBatches, SyncJob};
use sync_pool::SyncPool;

/// The result of one pass of the sequencer, to be made durable by the committer.
#[derive(Default)]
pub struct CommitBatch<X: Extension> {
    /// The journal entries, in LSN order.
    pub entries: Vec<Entry>,
    /// How much smaller the entries have become because references have replaced their record batches.
    pub(super) bypassed_bytes: usize,
    /// The memory reservations of the requests in this batch.
    pub(super) memory: Vec<Arc<Reservation>>,
    /// Replies that depend on these entries, or on earlier entries that are not durable yet.
    pub replies: Vec<(oneshot::Sender<Outcome<X>>, Outcome<X>)>,
    /// The updates to publish to readers once the entries are durable.
    pub updates: Vec<Update<X>>,
    pub deleted_topics: Vec<TopicId>,
    /// The events to add to the history once the entries are durable.
    pub events: Vec<history::Event>,
    /// The new metadata image, if it changed.
    pub image: Option<Arc<MetadataImage>>,
    /// A checkpoint to start, covering everything up to the end of this batch.
    pub(super) checkpoint: Option<CheckpointBatch>,
    /// Makes the committer recycle old journal files even if the batch is otherwise empty.
    pub(super) may_recycle: bool,
    /// A request to pause all writes after this batch.
    pub(super) pause: Option<Pause>,
    /// Work on the data as of the end of this batch. Every change up to that point is covered by this
    /// batch's checkpoint or by an earlier one.
    pub(super) at_checkpoint: Vec<AtCheckpoint>,
}

impl<X: Extension> CommitBatch<X> {
    /// Merges `first` with the batches queued after it, for one group commit.
    pub fn merge_queued(first: Self, queue: &mut mpsc::Receiver<Self>) -> Self {
        first.merge_all(|| queue.try_recv().ok())
    }

    /// Appends the batches that `next_batch` returns, for as long as they may share a group commit.
    fn merge_all(mut self, mut next_batch: impl FnMut() -> Option<Self>) -> Self {
        let mut bytes = total_bytes(&self.entries);
        while bytes < GROUP_COMMIT_BYTES_MAX && !self.ends_group_commit() {
            let Some(next) = next_batch() else { break };
            bytes += total_bytes(&next.entries);
            self.entries.extend(next.entries);
            self.bypassed_bytes += next.bypassed_bytes;
            self.memory.extend(next.memory);
            self.replies.extend(next.replies);
            self.updates.extend(next.updates);
            self.deleted_topics.extend(next.deleted_topics);
            self.events.extend(next.events);
            self.image = next.image.or(self.image);
            self.checkpoint = next.checkpoint;
            self.pause = next.pause;
            self.at_checkpoint = next.at_checkpoint;
        }
        self
    }

    /// Whether the batch has a checkpoint, a pause or work at a checkpoint, each of which must see no later entries.
    fn ends_group_commit(&self) -> bool {
        self.checkpoint.is_some() || self.pause.is_some() || !self.at_checkpoint.is_empty()
    }

    /// Whether there is nothing for the committer to do.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
            && self.replies.is_empty()
            && self.updates.is_empty()
            && self.events.is_empty()
            && self.image.is_none()
            && !self.may_recycle
            && !self.ends_group_commit()
    }
}

/// A group commit merges no more batches once its entries reach this size.
const GROUP_COMMIT_BYTES_MAX: usize = 32 * 1024 * 1024;

/// A fatal error, with the batch whose requests must be failed.
pub(super) type CommitError<X> = Box<(CommitBatch<X>, Failure)>;

/// A fatal error that leaves no batch with requests to fail.
fn without_batch<X: Extension>(failure: Failure) -> CommitError<X> {
    Box::new((CommitBatch::default(), failure))
}

/// What wakes the committer.
#[allow(clippy::large_enum_variant, reason = "events are not stored")]
enum Event<X: Extension> {
    Queued(CommitBatch<X>),
    /// The syncs of the first staged batch have completed.
    Synced,
}

/// Wakes a parked thread.
struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// The state of the committer thread.
pub struct Committer<X: Extension> {
    pub(super) journal: Journal,
    pub batches: mpsc::Receiver<CommitBatch<X>>,
    pub logs: X::Logs,
    pub staged: StagedBatches<X>,
    pub(super) checkpoints: mpsc::Sender<Work>,
    pub progress: Arc<Progress>,
    pub image: watch::Sender<Arc<MetadataImage>>,
    /// The LSN of the last change that is visible to all readers.
    pub(super) published_lsn: watch::Sender<Lsn>,
    /// The LSN of the last checkpoint sent to the checkpointer.
    pub(super) last_checkpoint: Lsn,
    pub(super) status: watch::Sender<Status>,
    pub(super) durability: Durability,
    /// Present with relaxed durability.
    pub(super) loss_marker: Option<LossMarker>,
    /// `None` on a simulated disk.
    pub(super) history: Option<Arc<History>>,
    /// Set to simulate a crash: the committer exits without writing the queued batches.
    pub(super) crashed: Arc<AtomicBool>,
    pub space: Arc<DiskMonitor>,
    pub(super) metrics: Arc<Metrics>,
}

impl<X: Extension> Committer<X> {
    /// Runs until the sequencer has exited and all its batches are durable, or until a write fails.
    pub(super) fn run(mut self) {
        let mut pool = SyncPool::default();
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        while let Some(event) = self.next_event(&waker) {
            if self.crashed.load(Ordering::Acquire) {
                return;
            }
            if let Err(error) = self.handle(event, &mut pool) {
                let (batch, failure) = *error;
                self.fail(batch, failure);
                return;
            }
        }

        let is_graceful = !self.crashed.load(Ordering::Acquire) && *self.status.borrow() == Status::Serving;
        if !is_graceful {
            return;
        }
        if let Err(failure) = self.remove_loss_marker() {
            self.fail(CommitBatch::default(), failure);
        } else if let Some(history) = &self.history {
            history.stop();
        }
    }

    fn remove_loss_marker(&mut self) -> Result<(), Failure> {
        let Some(marker) = self.loss_marker.take() else { return Ok(()) };
        self.sync_everything()?;
        marker.remove().map_err(|error| Failure::data_dir(&error))
    }

    /// Waits for something to do. Returns `None` once the sequencer has exited and nothing is staged.
    fn next_event(&mut self, waker: &Waker) -> Option<Event<X>> {
        let context = &mut Context::from_waker(waker);
        loop {
            if self.staged.has_capacity() {
                match self.batches.poll_recv(context) {
                    Poll::Ready(Some(batch)) => return Some(Event::Queued(batch)),
                    Poll::Ready(None) if self.staged.is_empty() => return None,
                    Poll::Ready(None) | Poll::Pending => {}
                }
            }
            if self.staged.poll_first(context).is_ready() {
                return Some(Event::Synced);
            }
            thread::park();
        }
    }

    fn handle(&mut self, event: Event<X>, pool: &mut SyncPool) -> Result<(), CommitError<X>> {
        if let Event::Queued(first) = event {
            let jobs = self.stage(first)?;
            pool.submit(jobs, self.staged.pending_syncs());
        }
        self.group_commit()
    }

    /// Stages `first` and the batches queued after it. The caller must run the returned jobs.
    pub fn stage(&mut self, first: CommitBatch<X>) -> Result<Vec<SyncJob>, CommitError<X>> {
        let mut batch = CommitBatch::merge_queued(first, &mut self.batches);
        // Recycle before the write as well as after it. The sequencer may have accepted this batch only because a
        // checkpoint made old journal files recyclable.
        if let Err(failure) = self.recycle() {
            return Err(Box::new((batch, failure)));
        }
        match self.append(&mut batch) {
            Ok(syncs) => Ok(self.staged.push(batch, syncs)),
            Err(failure) => Err(Box::new((batch, failure))),
        }
    }

    fn append(&mut self, batch: &mut CommitBatch<X>) -> Result<Vec<LogSync>, Failure> {
        let bytes_before = total_bytes(&batch.entries);
        let image = Arc::clone(&self.image.borrow());
        let syncs = self.logs.append(&mut batch.entries, &image)?;
        batch.bypassed_bytes = bytes_before - total_bytes(&batch.entries);
        Ok(syncs)
    }

    /// Performs one group commit, if the first staged batch is synced: makes that batch and the synced ones after it
    /// durable, then sends their replies.
    pub fn group_commit(&mut self) -> Result<(), CommitError<X>> {
        let synced = self.staged.pop_synced().map_err(without_batch)?;
        let Some(first) = synced else { return Ok(()) };
        // If the sync of a later batch has failed, merging stops there. The next group commit reports that failure.
        let mut batch = first.merge_all(|| self.staged.pop_synced().ok().flatten());
        let pause = batch.pause.take();
        if let Err(failure) = self.write(&batch) {
            return Err(Box::new((batch, failure)));
        }

        if let Some(history) = &self.history {
            history.append(&batch.events);
        }

        let last_lsn = batch.entries.last().map(|entry| entry.lsn);
        let publish_result = self.publish(batch);
        if let Some(last) = last_lsn {
            self.published_lsn.send_replace(last);
        }
        publish_result.map_err(without_batch)?;

        self.recycle().map_err(without_batch)?;
        if let Some(pause) = pause {
            let is_caller_waiting = pause.begun.send(self.last_checkpoint).is_ok();
            if is_caller_waiting {
                let _ = pause.ended.blocking_recv();
            }
        }
        Ok(())
    }

    /// Recycles the journal files that are no longer needed.
    fn recycle(&mut self) -> Result<(), Failure> {
        let stored = self.progress.stored_lsn.load(Ordering::Acquire);
        self.journal.confirm_references(Lsn(stored))?;

        if stored > self.progress.recycled_lsn.fetch_max(stored, Ordering::AcqRel) {
            self.journal.recycle(Lsn(stored))?;
            self.metrics.store.set_journal_live_bytes(self.journal.live_bytes());
        }

        // On a nearly full disk, release the spare files here. Normally the next checkpoint deletes them, but there may
        // be no checkpoint until disk space is freed.
        if self.space.is_below_floor() {
            let has_released = self.journal.release_spares();
            if has_released {
                self.space.poll();
            }
        }
        Ok(())
    }

    fn write(&mut self, batch: &CommitBatch<X>) -> Result<(), Failure> {
        let entries = &batch.entries;
        let Some(last_lsn) = entries.last().map(|entry| entry.lsn) else { return Ok(()) };
        let bytes = u64::try_from(total_bytes(entries) + batch.bypassed_bytes).unwrap_or(u64::MAX);
        let live_bytes_before = self.journal.live_bytes();

        self.journal.write(entries)?;
        if self.durability == Durability::Synced {
            self.sync()?;
        }
        if batch.updates.iter().any(X::Logs::needs_sync) {
            self.sync_everything()?;
        }
        if let Some(marker) = &self.loss_marker {
            marker.advance(last_lsn).map_err(|error| Failure::data_dir(&error))?;
        }

        self.metrics.journal.record_group_commit(entries.len(), bytes);
        self.metrics.store.set_journal_live_bytes(self.journal.live_bytes());
        self.progress.journal_bytes.store(self.journal.consumed_bytes(), Ordering::Release);
        // Count the journal's growth too: it writes whole blocks, which are much larger than small entries.
        let growth = self.journal.live_bytes().saturating_sub(live_bytes_before);
        self.space.record_write(bytes.saturating_add(growth));
        Ok(())
    }

    fn sync(&mut self) -> Result<(), Failure> {
        let timing = self.metrics.journal.time_sync();
        self.journal.sync()?;
        timing.done();
        Ok(())
    }

    /// With relaxed durability, makes everything durable.
    ///
    /// Call this before deleting files. Otherwise a power loss could undo the entry that ordered the deletion, or make
    /// recovery mistake a deleted batch for a torn batch.
    fn sync_everything(&mut self) -> Result<(), Failure> {
        if self.durability != Durability::Synced {
            self.logs.sync()?;
            self.journal.seal()?;
        }
        Ok(())
    }

    /// Publishes a durable batch to readers, sends its replies and starts its checkpoint, if it has one.
    fn publish(&mut self, committed: CommitBatch<X>) -> Result<(), Failure> {
        for update in committed.updates {
            self.logs.publish(update)?;
        }
        if let Some(image) = committed.image {
            self.image.send_replace(image);
        }

        // Advance the durable LSN only after publishing. A reply whose `required_lsn` is durable skips the committer,
        // and its caller must already be able to read the changes.
        if let Some(last) = committed.entries.last() {
            let previous = self.progress.durable_lsn.swap(last.lsn.0, Ordering::AcqRel);
            assert!(previous < last.lsn.0, "the durable LSN only advances");
        }
        drop(committed.entries);
        drop(committed.memory);
        for (sender, outcome) in committed.replies {
            // The client may have disconnected.
            let _ = sender.send(outcome);
        }

        if !committed.deleted_topics.is_empty() {
            self.sync_everything()?;
            for topic in committed.deleted_topics {
                self.logs.delete_topic(topic);
            }
        }
        if let Some(checkpoint_batch) = committed.checkpoint {
            self.start_checkpoint(checkpoint_batch)?;
        }
        for AtCheckpoint(begin) in committed.at_checkpoint {
            // If the queue is full, the work is dropped and commits go on.
            let _ = self.checkpoints.try_send(Work::Task(begin()));
        }
        Ok(())
    }

    fn start_checkpoint(&mut self, checkpoint_batch: CheckpointBatch) -> Result<(), Failure> {
        let durable_lsn = Lsn(self.progress.durable_lsn.load(Ordering::Acquire));
        assert_eq!(checkpoint_batch.lsn, durable_lsn, "a checkpoint covers exactly the journaled changes");
        assert!(self.staged.is_empty(), "the logs have no batches beyond the checkpoint");

        if self.logs.has_pending_deletes() {
            self.sync_everything()?;
        }
        if self.durability == Durability::Relaxed {
            // The journal must be durable up to the checkpoint, or the next startup would find a gap.
            self.sync()?;
        }

        let segments = self.logs.begin_checkpoint(checkpoint_batch.lsn);
        self.last_checkpoint = checkpoint_batch.lsn;
        let excess_spares = self.journal.take_excess_spares();
        let job = checkpoint::Job { batch: checkpoint_batch, segments, excess_spares };
        // A closed channel means that the checkpointer has failed. It reports that failure to the sequencer itself.
        let _ = self.checkpoints.blocking_send(Work::Checkpoint(job));
        Ok(())
    }

    /// Fails `batch` and all staged and queued batches. Nothing is retried, because the state of the disk is unknown after a
    /// failed sync.
    fn fail(mut self, batch: CommitBatch<X>, failure: Failure) {
        tracing::error!(%failure, "write failed; the broker is shutting down. {}", self.durability.after_failure());
        self.status.send_replace(Status::Failed(failure));
        self.batches.close();

        let queued = std::iter::from_fn(|| self.batches.blocking_recv());
        for failed in [batch].into_iter().chain(self.staged.drain()).chain(queued) {
            for (sender, _) in failed.replies {
                let _ = sender.send(Err(Unavailable::Failed));
            }
        }
    }
}

pub fn total_bytes(entries: &[Entry]) -> usize {
    entries.iter().flat_map(|entry| &entry.items).map(item_bytes).sum()
}

fn item_bytes(item: &Item) -> usize {
    match item {
        Item::Put { key, value } => key.len() + value.len(),
        Item::MultiPut(put) => put.prefix.len() + put.encoded_values().len(),
        Item::Delete { key } => key.len(),
        Item::DeletePrefix { prefix } => prefix.len(),
        Item::Append { batch, .. } => batch.len(),
        Item::Reference(reference) => reference.header.len(),
    }
}
