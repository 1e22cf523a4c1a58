//! The sequencer: the single task that owns the engine and puts all inputs in one order.
//!
//! This module is the event loop. Each pass takes the queued requests, has the [`Batcher`] turn them into a commit
//! batch, and sends that batch to the committer.

pub mod batching;
mod heartbeat_memory;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use streamkeeper_base::types::{Lsn, TimestampMs};
use streamkeeper_platform::clock::Clock;
use streamkeeper_state::coordinator::AssignmentTask;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::commit::CommitBatch;
use super::disk_space::LowDiskSpace;
use super::handle::Submission;
use super::{Extension, Status};
use batching::Batcher;

/// Maximum number of queued requests taken per pass.
const BATCH_REQUESTS_MAX: usize = 256;

/// A reason other than a request for the sequencer to wake up.
enum Signal {
    Stop,
    /// Run a pass, which may find nothing to do.
    Pass,
}

/// The state of the sequencer task.
pub struct Sequencer<X: Extension> {
    pub batcher: Batcher<X>,
    pub inbox: mpsc::Receiver<Vec<Submission<X>>>,
    pub committer: mpsc::Sender<CommitBatch<X>>,
    pub assignments: mpsc::Sender<AssignmentTask>,
    pub status: watch::Receiver<Status>,
    pub low_disk_space: watch::Receiver<Option<LowDiskSpace>>,
    pub checkpoint_done: watch::Receiver<Lsn>,
    pub clock: Clock,
    pub stop: CancellationToken,
}

impl<X: Extension> Sequencer<X> {
    /// Runs until `stop` is cancelled or a write fails.
    pub async fn run(mut self) {
        let mut requests: Vec<Vec<Submission<X>>> = Vec::with_capacity(BATCH_REQUESTS_MAX);
        // This set holds at most one future, the wait for the next signal. Requests far outnumber signals, and
        // `FuturesUnordered` avoids polling that future for every request: it polls only futures that have been woken.
        let mut signal_wait = FuturesUnordered::new();
        // The deadline at which that future completes.
        let mut wakes_at = None;
        // The permit of the last bulk request, and the LSN of its changes once they have been decided.
        let mut bulk = None;
        loop {
            let deadline = self.batcher.next_deadline();
            let is_earlier = match (deadline, wakes_at) {
                (Some(deadline), Some(wakes_at)) => deadline < wakes_at,
                (Some(_), None) => true,
                (None, _) => false,
            };
            if signal_wait.is_empty() || is_earlier {
                signal_wait.clear();
                signal_wait.push(self.next_signal(deadline));
                wakes_at = deadline;
            }

            let has_more = self.batcher.has_more();
            let has_backlog = self.batcher.has_backlog();
            tokio::select! {
                biased;
                Some(signal) = signal_wait.next() => match signal {
                    Signal::Stop => break,
                    Signal::Pass if has_backlog => {}
                    // After a stall, the queued requests must come before the timers that have expired.
                    Signal::Pass => self.take_queued(&mut requests),
                },
                count = self.inbox.recv_many(&mut requests, BATCH_REQUESTS_MAX), if !has_backlog => {
                    let is_closed = count == 0;
                    if is_closed {
                        break;
                    }
                }
                () = std::future::ready(()), if has_more => {}
            }
            let mut has_slow_request = false;
            for turn in requests.iter_mut().filter_map(|request| request.last_mut()?.turn.as_mut()) {
                has_slow_request |= turn.is_slow();
                bulk = bulk.or_else(|| Some((turn.bulk_permit.take()?, None)));
            }
            self.process_batch(&mut requests).await;
            bulk.take_if(|(_, lsn)| self.admits_next_bulk(lsn));
            if has_slow_request || self.batcher.is_behind() {
                // Tokio may poll the sockets only when this worker yields, even if other workers are idle.
                tokio::task::yield_now().await;
            }
        }
        self.shut_down().await;
    }

    /// Whether another bulk request may follow the one whose changes end at `lsn`. Sets `lsn` as soon as it is known.
    fn admits_next_bulk(&self, lsn: &mut Option<Lsn>) -> bool {
        if lsn.is_none() && !self.batcher.has_backlog() {
            *lsn = Some(self.batcher.last_lsn());
        }
        // Other requests can keep the checkpoints behind forever, so wait only for the one that covers `lsn`.
        lsn.is_some_and(|lsn| !self.batcher.is_checkpoint_behind() || lsn <= *self.checkpoint_done.borrow())
    }

    /// Takes the requests for one pass from the inbox, without waiting.
    fn take_queued(&mut self, requests: &mut Vec<Vec<Submission<X>>>) {
        for _ in 0..BATCH_REQUESTS_MAX {
            let Ok(submissions) = self.inbox.try_recv() else { break };
            requests.push(submissions);
        }
    }

    /// Waits for a stop, a change of status, a completed checkpoint, a change in disk space, or `deadline`.
    fn next_signal(&self, deadline: Option<TimestampMs>) -> impl Future<Output = Signal> + use<X> {
        let stop = self.stop.clone();
        let clock = self.clock.clone();
        let mut status = self.status.clone();
        let mut checkpoint_done = self.checkpoint_done.clone();
        let mut low_disk_space = self.low_disk_space.clone();
        async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => Signal::Stop,
                Ok(()) = status.changed() => Signal::Stop,
                Ok(()) = checkpoint_done.changed() => Signal::Pass,
                Ok(()) = low_disk_space.changed() => Signal::Pass,
                () = sleep_until(&clock, deadline) => Signal::Pass,
            }
        }
    }

    async fn process_batch(&mut self, requests: &mut Vec<Vec<Submission<X>>>) {
        let checkpoint_lsn = *self.checkpoint_done.borrow_and_update();
        self.batcher.set_low_disk_space(*self.low_disk_space.borrow_and_update());
        let batch = self.batcher.next_batch(&self.clock, requests.drain(..).flatten(), checkpoint_lsn);

        for task in self.batcher.take_assignments() {
            if let Err(error) = self.assignments.try_send(task) {
                self.batcher.reject_assignment(error.into_inner());
            }
        }

        if !batch.is_empty() {
            // A closed channel means that the committer has failed. The status change then ends the main loop.
            let _ = self.committer.send(batch).await;
        }
        self.apply_backpressure().await;
    }

    /// Waits for the running checkpoint if too many changes have accumulated for the next one.
    async fn apply_backpressure(&mut self) {
        if !self.batcher.needs_backpressure() {
            return;
        }
        // Use clones of the receivers, so that the main loop still sees these changes.
        let mut checkpoint_done = self.checkpoint_done.clone();
        let mut status = self.status.clone();
        let mut low_disk_space = self.low_disk_space.clone();
        while self.batcher.needs_backpressure() {
            tokio::select! {
                _ = checkpoint_done.changed() => return,
                _ = status.changed() => return,
                Ok(()) = low_disk_space.changed() => self.batcher.set_low_disk_space(*low_disk_space.borrow()),
            }
        }
    }

    /// Processes the remaining requests, starts a final checkpoint and closes the committer's queue.
    async fn shut_down(mut self) {
        self.inbox.close();
        let mut remaining = Vec::new();
        // This loop also waits for callers that have reserved a slot but not submitted yet. They would otherwise never
        // get a reply.
        while let Some(submissions) = self.inbox.recv().await {
            remaining.push(submissions);
        }

        loop {
            let has_failed = matches!(*self.status.borrow(), Status::Failed(_));
            if has_failed || self.committer.is_closed() {
                return;
            }
            self.process_batch(&mut remaining).await;
            if !self.batcher.has_backlog() {
                break;
            }
        }

        // Only one checkpoint may run at a time, so wait for the current one to complete.
        loop {
            let checkpoint_lsn = *self.checkpoint_done.borrow_and_update();
            if !self.batcher.is_checkpointing(checkpoint_lsn) {
                break;
            }
            tokio::select! {
                changed = self.checkpoint_done.changed() => if changed.is_err() { return },
                _ = self.status.changed() => return,
            }
        }

        let checkpoint = self.batcher.start_checkpoint();
        let _ = self.committer.send(CommitBatch { checkpoint, ..CommitBatch::default() }).await;
    }
}

async fn sleep_until(clock: &Clock, deadline: Option<TimestampMs>) {
    match deadline {
        Some(deadline) => clock.sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
