//! Admits expensive requests to the sequencer's queue one at a time.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Why a request needs a [`Turn`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expense {
    /// It may hold the sequencer for milliseconds.
    Cpu,
    /// It may also change so much that the next checkpoint takes seconds.
    Bulk,
}

/// The right to queue an expensive request. There is only one, which the sequencer releases after it has taken that
/// request. Other requests therefore never queue behind a series of expensive ones.
pub(crate) struct Turn {
    _permit: OwnedSemaphorePermit,
    /// The right to queue a bulk request. The sequencer keeps it while the checkpoints are behind. Another bulk request
    /// would then reach the limit on changes, at which all requests wait.
    pub(super) bulk: Option<OwnedSemaphorePermit>,
}

pub(crate) struct Turns {
    any: Arc<Semaphore>,
    bulk: Arc<Semaphore>,
}

impl Default for Turns {
    fn default() -> Self {
        Self { any: Arc::new(Semaphore::new(1)), bulk: Arc::new(Semaphore::new(1)) }
    }
}

impl Turns {
    /// Waits for the turn, in arrival order. The caller must not hold a slot.
    pub(crate) async fn take(&self, expense: Expense) -> Turn {
        let bulk = match expense {
            Expense::Cpu => None,
            Expense::Bulk => Some(acquire(&self.bulk).await),
        };
        Turn { _permit: acquire(&self.any).await, bulk }
    }

    /// Takes the turn if it is free.
    pub(crate) fn try_take(&self, expense: Expense) -> Option<Turn> {
        let bulk = match expense {
            Expense::Cpu => None,
            Expense::Bulk => Some(Arc::clone(&self.bulk).try_acquire_owned().ok()?),
        };
        Some(Turn { _permit: Arc::clone(&self.any).try_acquire_owned().ok()?, bulk })
    }
}

async fn acquire(semaphore: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    Arc::clone(semaphore).acquire_owned().await.expect("the semaphore is never closed")
}
