//! The seeded random number generator that makes a run's choices reproducible.

use std::time::Duration;

use rand_xoshiro::Xoshiro256PlusPlus;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng};

/// A seeded random number generator.
#[derive(Clone, Debug)]
pub struct WorkloadRng(Xoshiro256PlusPlus);

impl WorkloadRng {
    /// Creates a generator from a seed.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    /// Returns a seed for another generator.
    pub fn seed(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns an independent generator seeded from this one.
    #[must_use]
    pub fn split(&mut self) -> Self {
        Self::new(self.seed())
    }

    /// Returns a number in `0..bound`. `bound` must not be 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound
    }

    /// Returns a length in `0..bound`. `bound` must not be 0.
    pub fn len_below(&mut self, bound: usize) -> usize {
        usize::try_from(self.below(u64::try_from(bound).unwrap_or(u64::MAX))).unwrap_or(0)
    }

    /// Returns `true` with a probability of 1 in `cases`.
    pub fn one_in(&mut self, cases: u64) -> bool {
        self.below(cases) == 0
    }

    /// Returns `true` with a probability of `percent` in 100.
    pub fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Returns one of `choices`, which must not be empty.
    pub(super) fn pick<T, const N: usize>(&mut self, choices: [T; N]) -> T {
        choices.into_iter().nth(self.len_below(N)).expect("the index is below the length")
    }

    /// Returns a sorted, non-empty random subset of `0..bound`.
    pub fn some_of(&mut self, bound: i32) -> Vec<i32> {
        let mut subset: Vec<i32> = (0..bound).filter(|_| self.one_in(2)).collect();
        if subset.is_empty() {
            subset.push(0);
        }
        subset
    }
}

/// Returns a random duration of up to `within`.
pub(super) fn random_duration(rng: &mut WorkloadRng, within: Duration) -> Duration {
    let within_us = u64::try_from(within.as_micros()).unwrap_or(u64::MAX).max(1);
    Duration::from_micros(rng.below(within_us))
}

/// Sleeps for a random duration of up to `within`.
pub(super) async fn random_sleep(rng: &mut WorkloadRng, within: Duration) {
    tokio::time::sleep(random_duration(rng, within)).await;
}
