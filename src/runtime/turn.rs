//! Limits the expensive requests in the sequencer's queue.

use std::sync::Arc;

use streamkeeper_base::memory::{Flow, Lane, Pool, Reservation, WEIGHT_MIN};

use super::slowness::SLOW_US;

/// The total time of the requests that have a turn for [`Expense::Measured`]. These include the regular heartbeats of
/// large groups, which must not each wait for an expensive request.
const MEASURED_US_MAX: usize = 8_000;
/// A pool counts bytes. At this rate, a request that is barely slow has the smallest weight.
const WEIGHT_PER_US: usize = WEIGHT_MIN / SLOW_US;

/// Why a request needs a [`Turn`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expense {
    /// It may hold the sequencer for milliseconds.
    Cpu,
    /// It may also change so much that the next checkpoint takes seconds.
    Bulk,
    /// It is likely to be [slow](super::Slowness).
    Measured { time_us: usize },
}

/// The right to queue an expensive request. The sequencer releases it after it has processed that request. Other requests
/// therefore never queue behind a long series of expensive ones. Clones share the turn.
#[derive(Clone)]
pub struct Turn {
    permit: Arc<Reservation>,
    is_measured: bool,
    /// The right to queue a bulk request. The sequencer keeps it while the checkpoints are behind. Another bulk request
    /// would then reach the limit on changes, at which all requests wait.
    pub(super) bulk: Option<Arc<Reservation>>,
}

impl Turn {
    fn new(expense: Expense, permit: Reservation, bulk: Option<Reservation>) -> Self {
        let is_measured = matches!(expense, Expense::Measured { .. });
        Self { permit: Arc::new(permit), is_measured, bulk: bulk.map(Arc::new) }
    }

    /// The permit to keep until the request's changes are written, which can take longer than deciding them. The single
    /// turn of the other requests is not kept, because each join would then need its own fsync.
    pub(super) fn until_written(self) -> Option<Arc<Reservation>> {
        self.is_measured.then_some(self.permit)
    }
}

pub struct Turns {
    predicted: Pool,
    measured: Pool,
    bulk: Pool,
}

impl Default for Turns {
    fn default() -> Self {
        Self { predicted: Pool::new(1), measured: Pool::new(MEASURED_US_MAX * WEIGHT_PER_US), bulk: Pool::new(1) }
    }
}

impl Turns {
    /// Waits for the turn. The caller must not hold a slot.
    pub async fn take(&self, expense: Expense, flow: Flow) -> Turn {
        let bulk = match expense {
            Expense::Cpu | Expense::Measured { .. } => None,
            Expense::Bulk => Some(self.bulk.reserve_for(flow, Lane::Large, 1, 1).await),
        };
        let (pool, weight) = self.pool_and_weight(expense);
        Turn::new(expense, pool.reserve_for(flow, Lane::Large, weight, weight).await, bulk)
    }

    /// Takes the turn if it is free.
    pub fn try_take(&self, expense: Expense) -> Option<Turn> {
        let bulk = match expense {
            Expense::Cpu | Expense::Measured { .. } => None,
            Expense::Bulk => Some(self.bulk.try_reserve_in(Lane::Large, 1)?),
        };
        let (pool, weight) = self.pool_and_weight(expense);
        Some(Turn::new(expense, pool.try_reserve_in(Lane::Large, weight)?, bulk))
    }

    const fn pool_and_weight(&self, expense: Expense) -> (&Pool, usize) {
        match expense {
            Expense::Cpu | Expense::Bulk => (&self.predicted, 1),
            Expense::Measured { time_us } => (&self.measured, time_us.saturating_mul(WEIGHT_PER_US)),
        }
    }
}
