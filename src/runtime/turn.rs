//! Limits the number of expensive requests in the sequencer's queue.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The number of turns for [`Expense::Measured`]. These requests include the regular heartbeats of large groups, which
/// must not each wait for an expensive request.
const MEASURED_TURNS: usize = 8;

/// Why a request needs a [`Turn`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expense {
    /// It may hold the sequencer for milliseconds.
    Cpu,
    /// It may also change so much that the next checkpoint takes seconds.
    Bulk,
    /// Earlier requests of its connection were [slow](super::Slowness).
    Measured,
}

/// The right to queue an expensive request. The sequencer releases it after it has taken that request. Other requests
/// therefore never queue behind a long series of expensive ones.
pub(crate) struct Turn {
    _permit: OwnedSemaphorePermit,
    /// The right to queue a bulk request. The sequencer keeps it while the checkpoints are behind. Another bulk request
    /// would then reach the limit on changes, at which all requests wait.
    pub(super) bulk: Option<OwnedSemaphorePermit>,
}

pub(crate) struct Turns {
    predicted: Arc<Semaphore>,
    measured: Arc<Semaphore>,
    bulk: Arc<Semaphore>,
}

impl Default for Turns {
    fn default() -> Self {
        let semaphore = |permits| Arc::new(Semaphore::new(permits));
        Self { predicted: semaphore(1), measured: semaphore(MEASURED_TURNS), bulk: semaphore(1) }
    }
}

impl Turns {
    /// Waits for the turn, in arrival order. The caller must not hold a slot.
    pub(crate) async fn take(&self, expense: Expense) -> Turn {
        let bulk = match expense {
            Expense::Cpu | Expense::Measured => None,
            Expense::Bulk => Some(acquire(&self.bulk).await),
        };
        Turn { _permit: acquire(self.queue(expense)).await, bulk }
    }

    /// Takes the turn if it is free.
    pub(crate) fn try_take(&self, expense: Expense) -> Option<Turn> {
        let bulk = match expense {
            Expense::Cpu | Expense::Measured => None,
            Expense::Bulk => Some(Arc::clone(&self.bulk).try_acquire_owned().ok()?),
        };
        Some(Turn { _permit: Arc::clone(self.queue(expense)).try_acquire_owned().ok()?, bulk })
    }

    const fn queue(&self, expense: Expense) -> &Arc<Semaphore> {
        match expense {
            Expense::Cpu | Expense::Bulk => &self.predicted,
            Expense::Measured => &self.measured,
        }
    }
}

async fn acquire(semaphore: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    Arc::clone(semaphore).acquire_owned().await.expect("the semaphore is never closed")
}
