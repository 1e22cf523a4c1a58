//! What has been used of each quota: leaky buckets that hold one window's worth.
//!
//! Kafka averages over `quota.window.num` samples. That comes to the same burst and the same rate in the long run.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::config::Config;

/// Clients choose their ids freely. While so many buckets are not empty, further clients share one.
const BUCKETS_MAX: usize = 100_000;
const OVERFLOW_KEY: u64 = 0;
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Nobody is further behind than this, whatever the numbers are.
const DEBT_MAX: Duration = Duration::from_hours(24);

/// So much a second, from one bucket.
#[derive(Clone, Copy, Debug)]
pub(super) struct Allowance {
    key: u64,
    rate: f64,
}

/// Those of all clients.
pub(in crate::server) struct Buckets {
    window: Duration,
    hasher: RandomState,
    levels: Mutex<Levels>,
}

#[derive(Default)]
struct Levels {
    empty_at: BTreeMap<u64, Instant>,
    swept: Option<Instant>,
}

impl Buckets {
    pub(in crate::server) fn new(config: &Config) -> Self {
        let samples = (config.quota_window_num - 1).max(1).unsigned_abs();
        let window = Duration::from_secs(config.quota_window_size_seconds.unsigned_abs().into()) * samples;
        Self { window: window.min(DEBT_MAX), hasher: RandomState::new(), levels: Mutex::default() }
    }

    /// A quota that is changed begins with an empty bucket.
    pub(super) fn allowance(&self, shared_by: impl Hash, rate: f64) -> Allowance {
        Allowance { key: self.hasher.hash_one((shared_by, rate.to_bits())), rate }
    }

    /// How much may be used at once after a quiet time.
    pub(super) fn burst(&self, allowance: Allowance) -> f64 {
        allowance.rate * self.window.as_secs_f64()
    }

    /// Notes what was used, and tells how long it takes until that is within the quota.
    pub(super) fn charge(&self, allowance: Allowance, used: f64, now: Instant) -> Duration {
        self.charge_within(allowance, used, now, Duration::MAX).unwrap_or_default()
    }

    /// As [`Buckets::charge`], unless that takes longer than `wait_max`: then nothing is noted.
    pub(super) fn charge_within(
        &self,
        allowance: Allowance,
        used: f64,
        now: Instant,
        wait_max: Duration,
    ) -> Option<Duration> {
        let cost = Duration::try_from_secs_f64(used / allowance.rate).unwrap_or(Duration::MAX);
        let mut levels = self.levels.lock().unwrap_or_else(PoisonError::into_inner);
        if levels.swept.is_none_or(|swept| now >= swept + SWEEP_INTERVAL) {
            levels.empty_at.retain(|_, empty_at| *empty_at > now);
            levels.swept = Some(now);
        }
        let has_own = levels.empty_at.len() < BUCKETS_MAX || levels.empty_at.contains_key(&allowance.key);
        let empty_at = levels.empty_at.entry(if has_own { allowance.key } else { OVERFLOW_KEY }).or_insert(now);
        let level = empty_at.saturating_duration_since(now).saturating_add(cost).min(self.window + DEBT_MAX);
        let wait = level.saturating_sub(self.window);
        (wait <= wait_max).then(|| {
            *empty_at = now + level;
            wait
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_is_free_and_the_rest_is_waited_for() {
        let (buckets, start) = (Buckets::new(&Config::default()), Instant::now());
        let wait = |who: &str, rate, used, at| {
            buckets.charge(buckets.allowance(who, rate), used, start + Duration::from_secs(at)).as_millis()
        };
        assert_eq!(wait("a", 100.0, 1000.0, 0), 0);
        assert_eq!(wait("a", 100.0, 250.0, 0), 2500);
        assert_eq!(wait("b", 100.0, 250.0, 0), 0, "another client");
        assert_eq!(wait("a", 200.0, 250.0, 0), 0, "another quota");
        assert_eq!(wait("a", 100.0, 100.0, 2), 1500);
        assert_eq!(wait("a", 100.0, 1100.0, 1000), 1000, "a long rest saves up one window");
        assert_eq!(wait("a", f64::MIN_POSITIVE, 1e9, 1000), DEBT_MAX.as_millis());
    }

    #[test]
    fn ever_new_clients_take_bounded_memory_and_are_forgotten() {
        let (buckets, start) = (Buckets::new(&Config::default()), Instant::now());
        let count = || buckets.levels.lock().unwrap().empty_at.len();
        let waits = (0..BUCKETS_MAX + 20).map(|client| buckets.charge(buckets.allowance(client, 1.0), 1.0, start));
        assert_eq!((waits.max(), count()), (Some(Duration::from_secs(10)), BUCKETS_MAX + 1));
        buckets.charge(buckets.allowance("late", 1.0), 1.0, start + Duration::from_secs(21));
        assert_eq!(count(), 1);
    }
}
