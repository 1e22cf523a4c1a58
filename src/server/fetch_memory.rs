//! Memory for fetched records, from the read until the response is sent.
//!
//! A fetch must return its first batch even if the batch exceeds the fetch's limits, and the batch's size is known only
//! after the read. So a read first stays within its reservation. If that yields nothing, the read is repeated without
//! the limit, by only one fetch at a time. The pool is therefore overdrawn by at most one batch.

use tokio::sync::{Mutex, MutexGuard};

use crate::memory::{Pool, Reservation};

/// The minimum free memory that a read waits for, unless it needs less. One batch of the default `message.max.bytes`
/// fits in this amount.
const READ_BYTES_MIN: usize = 1024 * 1024 + 12;

/// The fetch pool of the memory budget.
#[derive(Debug)]
pub(super) struct FetchMemory {
    pool: Pool,
    /// Held by the one read that may exceed its reservation.
    oversized: Mutex<()>,
}

/// The memory granted for one read.
pub(super) struct Grant<'a> {
    reservation: Reservation,
    _exclusive: Option<MutexGuard<'a, ()>>,
}

impl FetchMemory {
    pub(super) fn new(pool: Pool) -> Self {
        Self { pool, oversized: Mutex::new(()) }
    }

    /// Reserves up to `max_bytes`. With `at_least_one`, the read may return one batch of any size.
    pub(super) async fn reserve(&self, max_bytes: usize, at_least_one: bool) -> Grant<'_> {
        let exclusive = if at_least_one { Some(self.oversized.lock().await) } else { None };
        let reservation = self.pool.reserve_up_to(max_bytes, READ_BYTES_MIN).await;
        Grant { reservation, _exclusive: exclusive }
    }
}

impl Grant<'_> {
    pub(super) fn bytes(&self) -> usize {
        self.reservation.bytes()
    }

    /// Ends the read and resizes the reservation to the bytes actually read.
    pub(super) fn settle(mut self, bytes_read: usize) -> Reservation {
        self.reservation.resize(bytes_read);
        self.reservation
    }
}
