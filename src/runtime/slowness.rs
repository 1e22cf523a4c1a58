//! Estimates how long a connection's next request will hold the sequencer, from its size and from the earlier requests.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use parking_lot::Mutex;

/// A request is slow if the sequencer takes more microseconds for it. A list element counts as one.
pub(super) const SLOW_US: usize = 500;

/// The recent requests of a connection. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Slowness(Arc<History>);

#[derive(Debug, Default)]
struct History {
    /// The times of the last requests, newest first.
    times_us: Mutex<[u16; 16]>,
    /// Whether any of these is slow. While none is, fast requests skip the lock.
    has_slow: AtomicBool,
    /// The list elements of the last request, or half of the previous value if that is more. A small request can finish
    /// the work of a large one, as `EndTxn` does.
    elements: AtomicUsize,
}

impl Slowness {
    pub(super) fn record(&self, elapsed: Duration) {
        let is_slow = |time_us: u16| usize::from(time_us) > SLOW_US;
        let time_us = u16::try_from(elapsed.as_micros()).unwrap_or(u16::MAX);
        if is_slow(time_us) || self.0.has_slow.load(Relaxed) {
            let recent = &mut *self.0.times_us.lock();
            recent.rotate_right(1);
            recent[0] = time_us;
            self.0.has_slow.store(recent.iter().copied().any(is_slow), Relaxed);
        }
    }

    /// Notes a request with this many list elements. Returns its estimated microseconds if it is likely to be slow.
    pub fn estimate_us(&self, elements: usize) -> Option<usize> {
        let mut time_us = elements.max(self.0.elements.load(Relaxed) / 2);
        self.0.elements.store(time_us, Relaxed);
        if self.0.has_slow.load(Relaxed) {
            let mut recent = *self.0.times_us.lock();
            recent.sort_unstable();
            // The longest time proves nothing, because the sequencer's thread may have been preempted.
            let [.., second_longest, _] = recent;
            time_us = time_us.max(second_longest.into());
        }
        (time_us > SLOW_US).then_some(time_us)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_longest_of_the_last_sixteen_requests_counts() {
        let slowness = Slowness::default();
        let after = |time_us, count| {
            (0..count).for_each(|_| slowness.record(Duration::from_micros(time_us)));
            slowness.estimate_us(1)
        };
        assert_eq!([after(900, 1), after(500, 14), after(90_000, 1), after(500, 1)], [None, None, Some(900), None]);
    }

    #[test]
    fn large_request_also_counts_for_the_next_ones() {
        let slowness = Slowness::default();
        let estimates = [500, 2_000, 0, 0].map(|elements| slowness.estimate_us(elements));
        assert_eq!(estimates, [None, Some(2_000), Some(1_000), None]);
    }
}
