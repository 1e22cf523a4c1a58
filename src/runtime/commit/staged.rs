//! The commit batches that wait for their segment syncs. Those syncs run concurrently and complete in any order, but
//! the batches reach the journal in LSN order.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use tokio::sync::oneshot;

use super::CommitBatch;
use super::logs::LogSync;
use crate::{Extension, Failure};

/// No further batch is staged while this many syncs are pending. Each of them may keep a file open.
pub(super) const SYNCS_MAX: usize = 8;
/// The maximum number of staged batches.
const BATCHES_MAX: usize = 16;

/// A sync that a staged batch waits for. Any thread may run it.
pub struct SyncJob {
    sync: LogSync,
    result: oneshot::Sender<Result<(), Failure>>,
}

impl SyncJob {
    pub fn run(self) {
        // The committer is gone if it has failed or crashed.
        let _ = self.result.send((self.sync)());
    }
}

/// Batches whose record batches have been appended to the logs, and whose entries are not in the journal yet.
#[derive(Default)]
pub struct StagedBatches<X: Extension>(VecDeque<Staged<X>>);

struct Staged<X: Extension> {
    batch: CommitBatch<X>,
    /// The results of the syncs that are not known to have completed.
    pending: Vec<oneshot::Receiver<Result<(), Failure>>>,
    failure: Option<Failure>,
}

impl<X: Extension> Staged<X> {
    /// Ready once all syncs have succeeded or one has failed.
    fn poll_syncs(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while self.failure.is_none()
            && let Some(result) = self.pending.last_mut()
        {
            self.failure = match ready!(Pin::new(result).poll(context)) {
                Ok(result) => result.err(),
                Err(_) => Some(Failure::panicked("segment sync")),
            };
            self.pending.pop();
        }
        Poll::Ready(())
    }
}

impl<X: Extension> StagedBatches<X> {
    /// Adds a batch that must not be journaled before `syncs` have run, and returns the jobs that run them.
    pub fn push(&mut self, batch: CommitBatch<X>, syncs: Vec<LogSync>) -> Vec<SyncJob> {
        let mut jobs = Vec::with_capacity(syncs.len());
        let mut pending = Vec::with_capacity(syncs.len());
        for sync in syncs {
            let (result, receiver) = oneshot::channel();
            jobs.push(SyncJob { sync, result });
            pending.push(receiver);
        }
        self.0.push_back(Staged { batch, pending, failure: None });
        jobs
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether another batch may be staged now.
    pub fn has_capacity(&self) -> bool {
        if self.0.back().is_some_and(|last| last.batch.ends_group_commit()) {
            return false;
        }
        self.0.len() < BATCHES_MAX && self.pending_syncs() < SYNCS_MAX
    }

    /// The number of syncs that are not known to have completed.
    pub(super) fn pending_syncs(&self) -> usize {
        self.0.iter().map(|staged| staged.pending.len()).sum()
    }

    /// Ready once [`StagedBatches::pop_synced`] has something to return.
    pub(super) fn poll_first(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match self.0.front_mut() {
            Some(first) => first.poll_syncs(context),
            None => Poll::Pending,
        }
    }

    /// Removes the first batch if its syncs have succeeded. A batch whose sync has failed stays at the front, so every
    /// later call returns the same failure.
    pub(super) fn pop_synced(&mut self) -> Result<Option<CommitBatch<X>>, Failure> {
        let Some(first) = self.0.front_mut() else { return Ok(None) };
        if first.poll_syncs(&mut Context::from_waker(Waker::noop())).is_pending() {
            return Ok(None);
        }
        if let Some(failure) = &first.failure {
            return Err(failure.clone());
        }
        Ok(self.0.pop_front().map(|staged| staged.batch))
    }

    /// Removes all batches, whether or not they are synced.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = CommitBatch<X>> {
        self.0.drain(..).map(|staged| staged.batch)
    }
}
