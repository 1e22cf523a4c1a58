//! Finds the connections whose requests hold the sequencer for long, although nothing in a request predicts that.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

/// A request is slow if the sequencer takes longer for it.
const SLOW: Duration = Duration::from_micros(500);

/// Has a bit for each of a connection's last 16 requests, which is set if it was slow. Clones share the bits.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slowness(Arc<AtomicU16>);

impl Slowness {
    /// Only the sequencer calls this.
    pub(super) fn record(&self, elapsed: Duration) {
        let earlier = self.0.load(Ordering::Relaxed);
        self.0.store(earlier << 1 | u16::from(elapsed > SLOW), Ordering::Relaxed);
    }

    /// One slow request proves nothing, because the sequencer's thread may have been preempted.
    pub(crate) fn is_recurring(&self) -> bool {
        self.0.load(Ordering::Relaxed).count_ones() > 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_slow_requests_among_the_last_sixteen_count() {
        let slowness = Slowness::default();
        let after = |elapsed, count| {
            (0..count).for_each(|_| slowness.record(elapsed));
            slowness.is_recurring()
        };
        let states = [after(SLOW * 2, 1), after(SLOW, 14), after(SLOW * 2, 1), after(SLOW, 1)];
        assert_eq!(states, [false, false, true, false]);
    }
}
