//! A pool of bytes with first-come, first-served reservations. Kafka's counterpart is `SimpleMemoryPool`.
//!
//! Unlike a semaphore, a pool can be overdrawn: by one reservation that is larger than the pool, and by memory whose size is known
//! only after it has been allocated. New reservations then wait until the excess is released.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

/// A fixed amount of memory. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Pool(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    capacity: usize,
    state: Mutex<State>,
    contention: Notify,
}

#[derive(Debug, Default)]
struct State {
    used: usize,
    /// Keyed by ticket number, which gives the order of arrival.
    waiters: BTreeMap<u64, Waiter>,
    next_ticket: u64,
    waited: Duration,
}

#[derive(Debug)]
struct Waiter {
    bytes: usize,
    since: Instant,
    granted: oneshot::Sender<()>,
}

/// The state of a pool, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) capacity: usize,
    pub(crate) used: usize,
    /// Reservations that are waiting now.
    pub(crate) waiting: usize,
    /// Total number of reservations that have had to wait.
    pub(crate) waits: u64,
    /// Total duration of completed waits.
    pub(crate) waited: Duration,
}

/// Reserved bytes, released on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    pool: Pool,
    bytes: usize,
}

/// A position in a pool's wait queue. Dropping it leaves the queue, or releases the bytes if they have already been
/// granted.
struct Ticket<'a> {
    pool: &'a Pool,
    number: u64,
    bytes: usize,
}

impl Pool {
    pub(crate) fn new(capacity: usize) -> Self {
        Self(Arc::new(Shared { capacity, state: Mutex::default(), contention: Notify::new() }))
    }

    pub(crate) fn capacity(&self) -> usize {
        self.0.capacity
    }

    /// Reserves `bytes` if that is possible without waiting and without overtaking a waiter.
    pub(crate) fn try_reserve(&self, bytes: usize) -> Option<Reservation> {
        let mut state = self.lock();
        if !state.waiters.is_empty() || !self.admits(state.used, bytes) {
            return None;
        }
        Some(self.charge_locked(&mut state, bytes))
    }

    /// Reserves `bytes`, waiting in order of arrival. Cancel safe.
    pub(crate) async fn reserve(&self, bytes: usize) -> Reservation {
        if let Some(reservation) = self.try_reserve(bytes) {
            return reservation;
        }
        let (ticket, granted) = self.enqueue(bytes);
        // This cannot fail: the sender is dropped without sending only when `ticket` is dropped.
        let _ = granted.await;
        ticket.redeem()
    }

    /// Reserves up to `max` bytes. Takes half of the free memory but at least `min`, waiting if necessary.
    ///
    /// Taking only half keeps a few slow clients from starving the others.
    pub(crate) async fn reserve_up_to(&self, max: usize, min: usize) -> Reservation {
        let free = self.capacity().saturating_sub(self.lock().used);
        let fair_share = (free / 2).max(min);
        self.reserve(fair_share.min(max)).await
    }

    /// Accounts for memory that is already allocated, even if that overdraws the pool.
    pub(crate) fn charge(&self, bytes: usize) -> Reservation {
        self.charge_locked(&mut self.lock(), bytes)
    }

    /// Whether a reservation is waiting.
    pub(crate) fn is_contended(&self) -> bool {
        !self.lock().waiters.is_empty()
    }

    /// Returns once a reservation is waiting.
    pub(crate) async fn contended(&self) {
        let notified = self.0.contention.notified();
        if !self.is_contended() {
            notified.await;
        }
    }

    pub(crate) fn usage(&self) -> Usage {
        let state = self.lock();
        Usage {
            capacity: self.capacity(),
            used: state.used,
            waiting: state.waiters.len(),
            waits: state.next_ticket,
            waited: state.waited,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    /// Whether `bytes` can be granted. An empty pool grants any size, even above its capacity.
    fn admits(&self, used: usize, bytes: usize) -> bool {
        used == 0 || used.saturating_add(bytes) <= self.capacity()
    }

    fn charge_locked(&self, state: &mut State, bytes: usize) -> Reservation {
        state.used = state.used.saturating_add(bytes);
        Reservation { pool: self.clone(), bytes }
    }

    fn enqueue(&self, bytes: usize) -> (Ticket<'_>, oneshot::Receiver<()>) {
        let (granted, receiver) = oneshot::channel();
        let mut state = self.lock();
        let number = state.next_ticket;
        state.next_ticket += 1;
        state.waiters.insert(number, Waiter { bytes, since: Instant::now(), granted });
        // Memory may have been released since `try_reserve` failed, so grant the waiters that fit now.
        self.release_locked(&mut state, 0);
        drop(state);
        self.0.contention.notify_waiters();
        (Ticket { pool: self, number, bytes }, receiver)
    }

    /// Releases `bytes` and grants the waiters that fit now.
    fn release_locked(&self, state: &mut State, bytes: usize) {
        state.used = state.used.saturating_sub(bytes);
        while let Some(first) = state.waiters.first_entry()
            && self.admits(state.used, first.get().bytes)
        {
            let waiter = first.remove();
            state.used = state.used.saturating_add(waiter.bytes);
            state.waited += waiter.since.elapsed();
            let _ = waiter.granted.send(());
        }
    }
}

impl Ticket<'_> {
    /// Moves the granted bytes into a reservation, so that dropping the ticket releases nothing.
    fn redeem(mut self) -> Reservation {
        Reservation { pool: self.pool.clone(), bytes: std::mem::take(&mut self.bytes) }
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut state = self.pool.lock();
        let granted_bytes = match state.waiters.remove(&self.number) {
            Some(cancelled) => {
                state.waited += cancelled.since.elapsed();
                0
            }
            None => self.bytes,
        };
        self.pool.release_locked(&mut state, granted_bytes);
    }
}

impl Reservation {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Resizes the reservation to the actual usage. Growing never waits and may overdraw the pool.
    pub(crate) fn resize(&mut self, bytes: usize) {
        let mut state = self.pool.lock();
        state.used = state.used.saturating_add(bytes);
        self.pool.release_locked(&mut state, self.bytes);
        self.bytes = bytes;
    }

    /// Grows to `bytes` if the additional bytes fit in the pool and no reservation is waiting. Returns whether the
    /// reservation now has at least `bytes`.
    pub(crate) fn try_grow(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let mut state = self.pool.lock();
        let has_room = state.used.saturating_add(more) <= self.pool.capacity();
        let fits = more == 0 || (state.waiters.is_empty() && has_room);
        if fits {
            state.used += more;
            self.bytes += more;
        }
        fits
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.pool.release_locked(&mut self.pool.lock(), self.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn reservations_are_granted_in_order_of_arrival() {
        let pool = Pool::new(100);
        let held = pool.try_reserve(60).unwrap();
        let mut large = Box::pin(pool.reserve(95));
        let mut small = Box::pin(pool.reserve(10));
        assert!((&mut large).now_or_never().is_none());
        assert!((&mut small).now_or_never().is_none(), "the reservation fits, but must not overtake the earlier one");
        assert!(pool.try_reserve(1).is_none());
        drop(held);
        assert!((&mut small).now_or_never().is_none());
        assert_eq!(large.now_or_never().unwrap().bytes(), 95);
        assert_eq!(small.now_or_never().unwrap().bytes(), 10);
        let usage = pool.usage();
        assert_eq!((usage.used, usage.waiting, usage.waits), (0, 0, 2));
    }

    #[test]
    fn a_reservation_larger_than_the_pool_runs_alone() {
        let pool = Pool::new(100);
        let small = pool.try_reserve(1);
        assert!(pool.try_reserve(500).is_none());
        drop(small);
        let _large = pool.try_reserve(500).unwrap();
        assert_eq!(pool.usage().used, 500);
        assert!(pool.try_reserve(1).is_none());
    }

    #[test]
    fn a_cancelled_wait_holds_nothing_whether_or_not_it_was_granted() {
        let pool = Pool::new(100);
        let held = pool.try_reserve(60);
        let mut first = Box::pin(pool.reserve(90));
        let mut second = Box::pin(pool.reserve(10));
        assert!((&mut first).now_or_never().is_none() && (&mut second).now_or_never().is_none());
        drop(first);
        assert_eq!(pool.usage().used, 70);
        drop((second, held));
        assert_eq!(pool.usage().used, 0);
    }

    #[test]
    fn an_overdrawn_pool_grants_nothing_until_the_excess_is_released() {
        let pool = Pool::new(100);
        let mut held = pool.charge(10);
        assert!(held.try_grow(100) && !held.try_grow(101));
        held.resize(150);
        let mut contended = Box::pin(pool.contended());
        let mut waiting = Box::pin(pool.reserve(10));
        assert!((&mut contended).now_or_never().is_none() && (&mut waiting).now_or_never().is_none());
        assert!(contended.now_or_never().is_some());
        held.resize(90);
        assert!(waiting.now_or_never().is_some());
    }

    #[test]
    fn reserve_up_to_takes_half_of_what_is_free() {
        let pool = Pool::new(1000);
        let held = [900, 900, 20].map(|max| pool.reserve_up_to(max, 10).now_or_never().unwrap());
        assert_eq!(held.each_ref().map(Reservation::bytes), [500, 250, 20]);
    }
}
