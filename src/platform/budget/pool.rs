//! A pool of bytes whose reservations wait in [fair queues](FairQueue). Kafka's counterpart is `SimpleMemoryPool`.
//!
//! Small and large reservations wait in separate queues, and small ones have headroom above the pool's capacity. A small
//! reservation therefore never waits for a large one.
//!
//! Unlike a semaphore, a pool can be overdrawn: by one reservation that is larger than the pool, and by memory whose size is known
//! only after it has been allocated. New reservations then wait until the excess is released.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use super::fair_queue::{FairQueue, Flow, Place};

/// The largest reservation that counts as small, unless the pool is tiny.
const SMALL_BYTES_MAX: usize = 128 * 1024;

/// A fixed amount of memory. Clones share it.
#[derive(Clone, Debug)]
pub struct Pool(Arc<Shared>);

/// The queue in which a reservation waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// May use the headroom, and must not be larger than it.
    Small,
    Large,
}

/// The [virtual time](FairQueue::now) of each lane.
#[derive(Clone, Copy, Debug, Default)]
pub struct VirtualTime {
    small: u64,
    large: u64,
}

#[derive(Debug)]
struct Shared {
    capacity: usize,
    state: Mutex<State>,
    contention: Notify,
}

#[derive(Debug, Default)]
struct State {
    used: usize,
    /// The part of `used` that belongs to the large lane.
    large_bytes: usize,
    /// The size of the latest large grant, but at most `large_bytes`. If it exceeds the capacity, the headroom begins
    /// above it.
    last_large_bytes: usize,
    small_waiters: FairQueue<Waiter>,
    large_waiters: FairQueue<Waiter>,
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
pub struct Usage {
    pub capacity: usize,
    pub used: usize,
    /// Reservations that are waiting now.
    pub waiting: usize,
    /// Total number of reservations that have had to wait.
    pub waits: u64,
    /// Total duration of completed waits.
    pub waited: Duration,
}

/// Reserved bytes, released on drop.
#[derive(Debug)]
pub struct Reservation {
    pool: Pool,
    lane: Lane,
    bytes: usize,
}

/// A position in a pool's wait queue. Dropping it leaves the queue, or releases the bytes if they have already been
/// granted.
struct Ticket<'a> {
    pool: &'a Pool,
    lane: Lane,
    place: Place,
    bytes: usize,
}

impl Pool {
    pub fn new(capacity: usize) -> Self {
        Self(Arc::new(Shared { capacity, state: Mutex::default(), contention: Notify::new() }))
    }

    pub fn capacity(&self) -> usize {
        self.0.capacity
    }

    /// The memory above the capacity that only small reservations may use.
    pub fn headroom(&self) -> usize {
        self.capacity() / 4
    }

    /// The largest reservation that waits in the small lane.
    pub fn small_bytes_max(&self) -> usize {
        SMALL_BYTES_MAX.min(self.headroom() / 4)
    }

    pub fn lane_of(&self, bytes: usize) -> Lane {
        if bytes <= self.small_bytes_max() { Lane::Small } else { Lane::Large }
    }

    /// Reserves `bytes` if that is possible without waiting and without overtaking a waiter of the same lane.
    pub fn try_reserve(&self, bytes: usize) -> Option<Reservation> {
        self.try_reserve_in(self.lane_of(bytes), bytes)
    }

    pub fn try_reserve_in(&self, lane: Lane, bytes: usize) -> Option<Reservation> {
        let mut state = self.lock();
        if !state.waiters(lane).is_empty() || !self.admits(&state, lane, bytes) {
            return None;
        }
        state.grant(lane, bytes);
        Some(Reservation { pool: self.clone(), lane, bytes })
    }

    /// Reserves `bytes`, waiting with the smallest weight. Cancel safe.
    pub async fn reserve(&self, bytes: usize) -> Reservation {
        self.reserve_for(Flow::default(), self.lane_of(bytes), bytes, 0).await
    }

    /// Reserves `bytes` for a client's request. `weight` is the size of the work in bytes. Cancel safe.
    pub async fn reserve_for(&self, flow: Flow, lane: Lane, bytes: usize, weight: usize) -> Reservation {
        if let Some(reservation) = self.try_reserve_in(lane, bytes) {
            return reservation;
        }
        self.wait(flow, lane, bytes, weight, self.now()).await
    }

    pub fn now(&self) -> VirtualTime {
        let state = self.lock();
        VirtualTime { small: state.small_waiters.now(), large: state.large_waiters.now() }
    }

    /// Waits for `bytes`, which are also the weight, as if the reservation had arrived at `since`. Cancel safe.
    pub async fn reserve_as_of(&self, bytes: usize, since: VirtualTime) -> Reservation {
        self.wait(Flow::default(), self.lane_of(bytes), bytes, bytes, since).await
    }

    async fn wait(&self, flow: Flow, lane: Lane, bytes: usize, weight: usize, since: VirtualTime) -> Reservation {
        let (sender, granted) = oneshot::channel();
        let ticket = {
            let waiter = Waiter { bytes, since: Instant::now(), granted: sender };
            let mut state = self.lock();
            let place = state.waiters(lane).push(waiter, flow, weight, since.of(lane));
            // Memory may have been released since `try_reserve` failed, so grant the waiters that fit now.
            self.grant_waiters(&mut state);
            Ticket { pool: self, lane, place, bytes }
        };
        self.0.contention.notify_waiters();
        // This cannot fail: the sender is dropped without sending only when `ticket` is dropped.
        let _ = granted.await;
        ticket.redeem()
    }

    /// Reserves half of the free memory, but at least `min` and at most `max` bytes, if that is possible without waiting.
    ///
    /// Taking only half leaves memory for the next client.
    pub fn try_reserve_up_to(&self, max: usize, min: usize) -> Option<Reservation> {
        let free = self.capacity().saturating_sub(self.lock().used);
        let fair_share = (free / 2).max(min).min(max);
        self.try_reserve(fair_share).or_else(|| self.try_reserve(min.min(max)))
    }

    /// Accounts for memory that is already allocated, even if that overdraws the pool.
    pub fn charge(&self, bytes: usize) -> Reservation {
        self.lock().add(Lane::Large, bytes);
        Reservation { pool: self.clone(), lane: Lane::Large, bytes }
    }

    /// Whether a reservation is waiting.
    pub fn is_contended(&self) -> bool {
        self.lock().waiting() > 0
    }

    /// Whether a reservation is waiting or more than half of the pool is in use.
    pub fn is_crowded(&self) -> bool {
        let state = self.lock();
        state.waiting() > 0 || state.used > self.capacity() / 2
    }

    /// Returns once a reservation is waiting.
    pub async fn contended(&self) {
        let notified = self.0.contention.notified();
        if !self.is_contended() {
            notified.await;
        }
    }

    pub fn usage(&self) -> Usage {
        let state = self.lock();
        Usage {
            capacity: self.capacity(),
            used: state.used,
            waiting: state.waiting(),
            waits: state.small_waiters.arrivals() + state.large_waiters.arrivals(),
            waited: state.waited,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    /// Whether `bytes` can be granted. An empty large lane grants any size, even above the capacity.
    fn admits(&self, state: &State, lane: Lane, bytes: usize) -> bool {
        let total = state.used.saturating_add(bytes);
        match lane {
            // A steady stream of small reservations could otherwise keep the whole pool.
            Lane::Small if !state.large_waiters.is_empty() && total - state.large_bytes > self.headroom() => false,
            Lane::Small => total <= self.capacity().max(state.last_large_bytes).saturating_add(self.headroom()),
            Lane::Large => state.large_bytes == 0 || total <= self.capacity(),
        }
    }

    /// Releases `bytes` and grants the waiters that fit now.
    fn release_locked(&self, state: &mut State, lane: Lane, bytes: usize) {
        state.remove(lane, bytes);
        self.grant_waiters(state);
    }

    fn grant_waiters(&self, state: &mut State) {
        // The large lane goes first. Small reservations could otherwise take the space that it has been waiting for.
        for lane in [Lane::Large, Lane::Small] {
            while let Some(bytes) = state.waiters(lane).peek().map(|next| next.bytes)
                && self.admits(state, lane, bytes)
            {
                let waiter = state.waiters(lane).pop().expect("the lane has a next waiter");
                state.grant(lane, bytes);
                state.waited += waiter.since.elapsed();
                let _ = waiter.granted.send(());
            }
        }
    }
}

impl VirtualTime {
    const fn of(self, lane: Lane) -> u64 {
        match lane {
            Lane::Small => self.small,
            Lane::Large => self.large,
        }
    }
}

impl State {
    fn waiters(&mut self, lane: Lane) -> &mut FairQueue<Waiter> {
        match lane {
            Lane::Small => &mut self.small_waiters,
            Lane::Large => &mut self.large_waiters,
        }
    }

    fn waiting(&self) -> usize {
        self.small_waiters.len() + self.large_waiters.len()
    }

    fn grant(&mut self, lane: Lane, bytes: usize) {
        self.add(lane, bytes);
        if lane == Lane::Large {
            self.last_large_bytes = bytes;
        }
    }

    fn add(&mut self, lane: Lane, bytes: usize) {
        self.used = self.used.saturating_add(bytes);
        if lane == Lane::Large {
            self.large_bytes = self.large_bytes.saturating_add(bytes);
        }
    }

    fn remove(&mut self, lane: Lane, bytes: usize) {
        self.used = self.used.saturating_sub(bytes);
        if lane == Lane::Large {
            self.large_bytes = self.large_bytes.saturating_sub(bytes);
            self.last_large_bytes = self.last_large_bytes.min(self.large_bytes);
        }
    }
}

impl Ticket<'_> {
    /// Moves the granted bytes into a reservation, so that dropping the ticket releases nothing.
    fn redeem(mut self) -> Reservation {
        Reservation { pool: self.pool.clone(), lane: self.lane, bytes: std::mem::take(&mut self.bytes) }
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut state = self.pool.lock();
        let granted_bytes = match state.waiters(self.lane).remove(self.place) {
            Some(cancelled) => {
                state.waited += cancelled.since.elapsed();
                0
            }
            None => self.bytes,
        };
        self.pool.release_locked(&mut state, self.lane, granted_bytes);
    }
}

impl Reservation {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Resizes the reservation to the actual usage. Growing never waits and may overdraw the pool.
    pub fn resize(&mut self, bytes: usize) {
        let mut state = self.pool.lock();
        state.add(self.lane, bytes);
        self.pool.release_locked(&mut state, self.lane, self.bytes);
        self.bytes = bytes;
    }

    /// Grows to `bytes` if the additional bytes fit in the pool and no reservation is waiting. Returns whether the
    /// reservation now has at least `bytes`.
    pub fn try_grow(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let mut state = self.pool.lock();
        let has_room = state.used.saturating_add(more) <= self.pool.capacity();
        let fits = more == 0 || (state.waiting() == 0 && has_room);
        if fits {
            state.add(self.lane, more);
            self.bytes += more;
        }
        fits
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.pool.release_locked(&mut self.pool.lock(), self.lane, self.bytes);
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
        assert!(pool.try_reserve(10).is_none());
        drop(held);
        assert!((&mut small).now_or_never().is_none());
        assert_eq!(large.now_or_never().unwrap().bytes(), 95);
        assert_eq!(small.now_or_never().unwrap().bytes(), 10);
        let usage = pool.usage();
        assert_eq!((usage.used, usage.waiting, usage.waits), (0, 0, 2));
    }

    #[test]
    fn a_reservation_larger_than_the_pool_is_the_only_large_one() {
        let pool = Pool::new(100);
        let earlier = pool.try_reserve(10);
        assert!(pool.try_reserve(500).is_none());
        drop(earlier);
        let _large = pool.try_reserve(500).unwrap();
        assert_eq!(pool.usage().used, 500);
        assert!(pool.try_reserve(10).is_none());
    }

    #[test]
    fn small_reservations_use_the_headroom_and_never_wait_for_large_ones() {
        for large_bytes in [100, 500] {
            let pool = Pool::new(100);
            let held = pool.try_reserve(large_bytes).unwrap();
            let mut large = Box::pin(pool.reserve(200));
            assert!((&mut large).now_or_never().is_none());
            let mut small: Vec<_> = std::iter::from_fn(|| pool.try_reserve(5)).collect();
            assert_eq!(pool.usage().used, large_bytes + 25);

            let mut next = Box::pin(pool.reserve(5));
            assert!((&mut next).now_or_never().is_none());
            small.pop();
            assert!(next.now_or_never().is_some());
            drop(held);
            assert!(large.now_or_never().is_some(), "small reservations do not starve a large one");
        }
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
    fn try_reserve_up_to_takes_half_of_what_is_free() {
        let pool = Pool::new(1000);
        let held = [900, 900, 20].map(|max| pool.try_reserve_up_to(max, 10).unwrap());
        assert_eq!(held.each_ref().map(Reservation::bytes), [500, 250, 20]);

        let mut large = Box::pin(pool.reserve(300));
        assert!((&mut large).now_or_never().is_none());
        assert_eq!(pool.try_reserve_up_to(900, 10).unwrap().bytes(), 10, "the free memory is promised");
    }

    #[test]
    fn small_reservations_keep_to_the_headroom_while_a_large_one_waits() {
        let pool = Pool::new(1600);
        let _large = pool.try_reserve(200);
        let mut small: Vec<_> = std::iter::from_fn(|| pool.try_reserve(100)).collect();
        let mut waiting = Box::pin(pool.reserve(1000));
        assert!(waiting.as_mut().now_or_never().is_none());
        small.truncate(5);
        assert!(pool.try_reserve(100).is_none());
        small.truncate(4);
        assert!(waiting.now_or_never().is_some());
    }

    /// Ten clients of weight `busy` keep a pool full. Returns their grants while a reservation of `weight` waits.
    fn grants_before(weight: usize, busy: usize) -> usize {
        let pool = Pool::new(100);
        let enqueue = |weight| {
            let mut waiter = Box::pin(pool.reserve_for(Flow::default(), Lane::Large, 100, weight));
            assert!((&mut waiter).now_or_never().is_none());
            waiter
        };
        let mut held = pool.charge(100);
        let mut clients: std::collections::VecDeque<_> = (0..10).map(|_| enqueue(busy)).collect();
        let mut measured = enqueue(weight);
        for count in 0..1_000 {
            drop(held);
            if (&mut measured).now_or_never().is_some() {
                return count;
            }
            held = clients.pop_front().unwrap().now_or_never().unwrap();
            clients.push_back(enqueue(busy));
        }
        panic!("the reservation starves");
    }

    #[test]
    fn wait_in_a_busy_pool_follows_the_ratio_of_the_weights() {
        assert_eq!(grants_before(100_000, 1_000_000), 0);
        assert_eq!(grants_before(1_000_000, 1_000_000), 10);
        assert!((11..=20).contains(&grants_before(1_500_000, 1_000_000)));
        assert!(grants_before(usize::MAX, 0) <= 700);
    }
}
