//! The invariants of a streams group.

use super::StreamsGroup;
use super::reconcile::pending_revocation;
use super::records::StreamsGroupCurrentMemberAssignmentValue;
use crate::coordinator::Record;
use crate::coordinator::members::EpochGroup;
use crate::coordinator::members::invariants::{Violation, require};

impl StreamsGroup {
    /// Checks the records of one decision before they are replayed.
    pub(in crate::coordinator) fn check_changes(&self, records: &[Record]) -> Result<(), Violation> {
        self.base.check_changes(records)?;
        self.check_claims(records, &self.ownership.active, StreamsGroupCurrentMemberAssignmentValue::claims)
    }

    /// Checks the whole group. This is slow.
    pub(in crate::coordinator) fn check(&self) -> Result<(), Violation> {
        self.base.check()?;
        require(self.by_process.len() == self.members.len(), "each member is listed under one process")?;

        let mut claim_count = 0;
        for current in self.current.values() {
            let pending = &current.active_pending_revocation;
            let has_pending = !pending_revocation(current).is_empty();
            let is_revoking = Self::must_revoke(current);
            require(is_revoking == has_pending, "exactly the revoking members have tasks to revoke")?;
            let tasks = &current.assigned;
            let has_single_roles = tasks.active.is_disjoint(&tasks.standby)
                && tasks.active.is_disjoint(&tasks.warmup)
                && tasks.standby.is_disjoint(&tasks.warmup);
            require(has_single_roles, "a member is assigned a task in only one role")?;
            claim_count += tasks.active.iter().count() + pending.iter().count();
        }
        require(claim_count == self.ownership.active.count(), "the index of owners matches the assignments")
    }
}
