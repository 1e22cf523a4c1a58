//! Limits the memory for records in flight, which grows with the number of runs and locks.
//!
//! Stored runs cannot be evicted. So a group may take only as much as remains free for the others, and acquires only as
//! many records as it could acknowledge one by one. Without room, a share partition still gets a few records at a time.
//! The group's share of `memory.state.bytes` covers those.

use streamkeeper_base::types::{GroupId, TimestampMs};
use streamkeeper_state::Env;

use super::locks::Locks;
use super::{SharePartitions, Soft};

/// The memory of a run, with its copies on the way into the KV store.
const RUN_BYTES: usize = 64;
/// The number of runs that a lock, or an acquired record, can become.
const RUNS_PER_LOCK: usize = 2;
/// The number of records that a share partition may always have acquired. They can be acknowledged in any order.
const GUARANTEED_RECORDS: i64 = 4;
const WARNING_INTERVAL_MS: i64 = 60_000;

/// The number of runs that a group may still add.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room(usize);

impl Room {
    pub(super) fn of(group: &GroupId, hard: &SharePartitions, soft: &Soft, env: &Env) -> Self {
        let limit = 2 * env.limits.soft_bytes / RUN_BYTES;
        let used = hard.run_count + RUNS_PER_LOCK * soft.lock_count;
        // While little is used, it does not matter how much of it is the group's own.
        let own = if used <= limit / 8 { used } else { used_by(group, hard, soft) };
        Self(limit.saturating_sub(used + own) / 2)
    }

    /// Logs a warning, at most once a minute, if the group gets only the guaranteed records.
    pub(super) fn warn_if_used_up(self, group: &GroupId, soft: &mut Soft, now: TimestampMs) {
        if self.0 < RUNS_PER_LOCK && soft.next_room_warning <= now {
            soft.next_room_warning = now.plus_ms(WARNING_INTERVAL_MS);
            tracing::warn!(
                ?group,
                "short of memory for records in flight, so the share group gets only a few records at a time; \
                 delete unused share groups, or raise the memory limit"
            );
        }
    }

    /// The number of records that may be acquired from a share partition with these locks.
    pub(super) fn records_max(self, locks: &Locks) -> i64 {
        i64::try_from(self.0 / RUNS_PER_LOCK).unwrap_or(i64::MAX).max(GUARANTEED_RECORDS - locks.record_count())
    }

    /// Takes the room that acquired records may need.
    pub(super) fn take_records(&mut self, count: i64) {
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        self.0 = self.0.saturating_sub(count.saturating_mul(RUNS_PER_LOCK));
    }

    /// Takes the room for `count` more runs in a share partition with these locks. Returns whether there was enough.
    pub(super) fn try_take_runs(&mut self, count: usize, locks: &Locks) -> bool {
        let fits = count <= self.0 || locks.record_count() <= GUARANTEED_RECORDS;
        if fits {
            self.0 = self.0.saturating_sub(count);
        }
        fits
    }
}

/// The number of runs that a group has, or can get from its locks.
fn used_by(group: &GroupId, hard: &SharePartitions, soft: &Soft) -> usize {
    let runs = hard.groups.get(group).into_iter().flatten().map(|(_, stored)| stored.value.runs.len());
    let locks = soft.locks.get(group).into_iter().flatten().map(|(_, locks)| locks.all().len());
    runs.sum::<usize>() + RUNS_PER_LOCK * locks.sum::<usize>()
}
