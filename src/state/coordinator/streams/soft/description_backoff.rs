//! Limits how often members are asked for the topology description (KIP-1331).

use streamkeeper_base::types::TimestampMs;

/// The initial and the maximum back-off between requests for a description, in milliseconds.
const INITIAL_BACKOFF_MS: i64 = 30_000;
const BACKOFF_MAX_MS: i64 = 3_600_000;

/// The exponential back-off between requests for a description. Unlike Kafka, which adds 20% jitter to protect its
/// plugin, this has no jitter.
#[derive(Debug, Default)]
pub(in crate::coordinator::streams) struct DescriptionBackoff {
    topology_epoch: i32,
    backoff_ms: i64,
    next_attempt: TimestampMs,
}

impl DescriptionBackoff {
    /// Whether the back-off has elapsed or the topology epoch has changed.
    pub(in crate::coordinator::streams) fn is_due(&self, topology_epoch: i32, now: TimestampMs) -> bool {
        self.is_first_attempt(topology_epoch) || now >= self.next_attempt
    }

    fn is_first_attempt(&self, topology_epoch: i32) -> bool {
        self.backoff_ms == 0 || self.topology_epoch != topology_epoch
    }

    /// Returns `true` and starts the next back-off if an attempt is due.
    pub(in crate::coordinator::streams) fn try_attempt(&mut self, topology_epoch: i32, now: TimestampMs) -> bool {
        if !self.is_due(topology_epoch, now) {
            return false;
        }
        let backoff_ms = if self.is_first_attempt(topology_epoch) {
            INITIAL_BACKOFF_MS
        } else {
            self.backoff_ms.saturating_mul(2).min(BACKOFF_MAX_MS)
        };
        *self = Self { topology_epoch, backoff_ms, next_attempt: now.plus_ms(backoff_ms) };
        true
    }
}
