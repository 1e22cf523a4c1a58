//! Estimates how long a connection's next request will hold the sequencer, from its size and from the earlier requests.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

/// A request is slow if the sequencer takes more microseconds for it. A list element counts as one.
pub(super) const SLOW_US: usize = 500;

/// The recent requests of a connection. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slowness(Arc<Mutex<History>>);

#[derive(Debug, Default)]
struct History {
    /// The times of the last requests, newest first.
    times_us: [u16; 16],
    /// The list elements of the last request, or half of the previous value if that is more. A small request can finish
    /// the work of a large one, as `EndTxn` does.
    elements: usize,
}

impl Slowness {
    pub(super) fn record(&self, elapsed: Duration) {
        let times_us = &mut self.0.lock().times_us;
        times_us.rotate_right(1);
        times_us[0] = u16::try_from(elapsed.as_micros()).unwrap_or(u16::MAX);
    }

    /// Notes a request with this many list elements. Returns its estimated microseconds if it is likely to be slow.
    pub(crate) fn estimate_us(&self, elements: usize) -> Option<usize> {
        let mut history = self.0.lock();
        history.elements = elements.max(history.elements / 2);
        // The longest time proves nothing, because the sequencer's thread may have been preempted.
        let (mut longest, mut second) = (0, 0);
        for time in history.times_us {
            second = time.min(longest).max(second);
            longest = time.max(longest);
        }
        Some(history.elements.max(second.into())).filter(|time_us| *time_us > SLOW_US)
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
