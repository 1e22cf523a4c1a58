//! Limits the work that a sweep does in one step. Writing all of a sweep's tombstones at once has broken other
//! implementations: once the write exceeds a size limit, it fails on every retry.

use streamkeeper_base::types::{GroupId, TopicName};

use crate::coordinator::Record;
use crate::{Allowance, Env, StoredSize};

/// The work budget of one step. Visiting an offset costs one unit, and removing it costs about ten.
pub(super) const STEP_WORK_MAX: usize = 10_000;
/// The cost of one removal.
const REMOVAL_WORK: usize = 10;

/// One step of a sweep: its remaining budget and the tombstones it has produced.
#[derive(Debug)]
pub(super) struct Step {
    remaining_work: usize,
    allowance: Allowance,
    pub(super) records: Vec<Record>,
}

impl Step {
    pub(super) fn new(env: &Env) -> Self {
        Self { remaining_work: STEP_WORK_MAX, allowance: env.limits.step(), records: Vec::new() }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.remaining_work == 0 || self.allowance.is_exceeded()
    }

    pub(super) fn spend(&mut self, work: usize) {
        self.remaining_work = self.remaining_work.saturating_sub(work);
    }

    /// Deletes a group.
    pub(super) fn remove_group(&mut self, group: GroupId) {
        self.remove(Record::GroupDeleted { group });
    }

    /// Adds a tombstone for a partition's offset.
    pub(super) fn remove_offset(&mut self, group: &GroupId, topic: &TopicName, partition: i32) {
        self.remove(Record::OffsetCommit { group: group.clone(), topic: topic.clone(), partition, value: None });
    }

    fn remove(&mut self, tombstone: Record) {
        self.spend(REMOVAL_WORK);
        self.allowance.spend(tombstone.stored_bytes());
        self.records.push(tombstone);
    }
}
