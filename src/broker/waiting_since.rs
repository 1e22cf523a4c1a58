//! A connection's place in the queue for [fetch memory](super::fetch_memory).

use parking_lot::Mutex;
use streamkeeper_platform::budget::{Lane, Pool, VirtualTime};

/// For each lane: when a connection's fetches began to wait in it, and the most bytes that one of them has waited for.
#[derive(Debug, Default)]
pub(super) struct WaitingSince(Mutex<[Option<(VirtualTime, usize)>; 2]>);

impl WaitingSince {
    /// Records a wait for `bytes`, and returns the time as of which it queues.
    pub(super) fn record(&self, pool: &Pool, bytes: usize) -> VirtualTime {
        let now = pool.now();
        let [small, large] = &mut *self.0.lock();
        let waiting = match pool.lane_of(bytes) {
            Lane::Small => small,
            Lane::Large => large,
        };
        let (since, bytes_max) = waiting.get_or_insert((now, bytes));
        *bytes_max = bytes.max(*bytes_max);
        *since
    }

    /// Ends the waits for at most `bytes`. A smaller read must not cost a large batch its place.
    pub(super) fn end(&self, bytes: usize) {
        for waiting in self.0.lock().iter_mut() {
            waiting.take_if(|(_, bytes_max)| *bytes_max <= bytes);
        }
    }
}
