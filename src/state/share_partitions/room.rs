//! Limits the memory for records in flight, which grows with the number of runs and locks.
//!
//! Stored runs cannot be evicted. So once all share partitions together have reached the limit, each gets only a few runs
//! and locks. That is enough for a member that accepts its records in order.

use super::{SharePartitions, Soft};
use crate::state::Env;

/// The memory of a run, with its copies on the way into the KV store. A lock counts twice, because it can become two runs.
const RUN_BYTES: usize = 64;
/// The number of runs, and of locks, that a share partition may always have.
const GUARANTEED_COUNT: usize = 4;

/// The number of runs that may still be added to any share partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room(usize);

impl Room {
    pub(super) fn new(hard: &SharePartitions, soft: &Soft, env: &Env) -> Self {
        let run_count_max = 2 * env.limits.soft_bytes / RUN_BYTES;
        Self(run_count_max.saturating_sub(hard.run_count + 2 * soft.lock_count))
    }

    /// The number of locks that a share partition with `lock_count` locks may add.
    pub(super) fn locks_max(self, lock_count: usize) -> usize {
        (self.0 / 2).max(GUARANTEED_COUNT.saturating_sub(lock_count))
    }

    pub(super) fn add_locks(&mut self, count: usize) {
        self.0 = self.0.saturating_sub(2 * count);
    }

    /// Takes the room for a share partition to grow from `before` to `after` runs. Returns whether there was enough.
    pub(super) fn try_add_runs(&mut self, before: usize, after: usize) -> bool {
        let added = after.saturating_sub(before);
        let fits = added <= self.0 || after <= GUARANTEED_COUNT;
        if fits {
            self.0 = self.0.saturating_sub(added);
        }
        fits
    }
}
