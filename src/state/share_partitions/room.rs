//! Limits the memory for records in flight, which grows with the number of runs and locks.
//!
//! Stored runs cannot be evicted. So a group may take only as much as remains free for the others, and acquires only as
//! many records as it could acknowledge one by one. Without room, a share partition still gets a few records at a time.
//! The group's share of `memory.state.bytes` covers those.

use super::locks::Locks;
use super::{SharePartitions, Soft};
use crate::state::Env;
use crate::types::GroupId;

/// The memory of a run, with its copies on the way into the KV store.
const RUN_BYTES: usize = 64;
/// The number of records that a share partition may always have acquired. They can be acknowledged in any order.
const GUARANTEED_RECORDS: i64 = 4;
const WARNING_INTERVAL_MS: i64 = 60_000;

/// The number of runs that a group may still add.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room(i64);

impl Room {
    pub(super) fn of(group: &GroupId, hard: &SharePartitions, soft: &mut Soft, env: &Env) -> Self {
        let limit = 2 * env.limits.soft_bytes / RUN_BYTES;
        // A lock, and an acquired record, can become two runs.
        let used = hard.run_count + 2 * soft.lock_count;
        // While little is used, it does not matter how much of it is the group's own.
        let own = if used <= limit / 8 { used } else { hard.run_count_of(group) + 2 * soft.lock_count_of(group) };
        let room = limit.saturating_sub(used + own) / 2;

        if room < 2 && soft.next_room_warning <= env.now {
            soft.next_room_warning = env.now.plus_ms(WARNING_INTERVAL_MS);
            tracing::warn!(
                ?group,
                "short of memory for records in flight, so the share group gets only a few records at a time; \
                 delete unused share groups, or raise the memory limit"
            );
        }
        Self(i64::try_from(room).unwrap_or(i64::MAX))
    }

    /// The number of records that may be acquired from a share partition with these locks.
    pub(super) fn records_max(self, locks: &Locks) -> i64 {
        (self.0 / 2).max(GUARANTEED_RECORDS - locks.record_count())
    }

    /// Takes the room that acquired records may need.
    pub(super) fn take_records(&mut self, count: i64) {
        self.0 = (self.0 - 2 * count).max(0);
    }

    /// Takes the room for `count` more runs in a share partition with these locks. Returns whether there was enough.
    pub(super) fn try_take_runs(&mut self, count: usize, locks: &Locks) -> bool {
        let left = self.0.saturating_sub_unsigned(count as u64);
        let fits = left >= 0 || locks.record_count() <= GUARANTEED_RECORDS;
        if fits {
            self.0 = left.max(0);
        }
        fits
    }
}

impl SharePartitions {
    fn run_count_of(&self, group: &GroupId) -> usize {
        self.groups.get(group).into_iter().flatten().map(|(_, stored)| stored.value.runs.len()).sum()
    }
}
