//! The invariants of a streams group.

use std::collections::BTreeMap;

use super::StreamsGroup;
use super::reconcile::{MemberState, pending_revocation};
use crate::coordinator::Record;
use crate::coordinator::members::invariants::{EpochChanges, Violation, check_claims, check_no_orphans, require};

impl StreamsGroup {
    /// Checks the records of one decision before they are replayed.
    pub(in crate::coordinator) fn check_changes(&self, records: &[Record]) -> Result<(), Violation> {
        let mut epochs = EpochChanges::default();
        let mut next_assignments = BTreeMap::new();
        for record in records {
            match record {
                Record::StreamsGroupMetadata { value: Some(value), .. } => epochs.group = Some(value.epoch),
                Record::StreamsGroupTargetAssignmentMetadata { value: Some(value), .. } => {
                    // Compare with the group epoch so far. After a topology update, the join bumps it again.
                    EpochChanges { assignment: Some(value.assignment_epoch), ..epochs }.check(self.epoch())?;
                }
                Record::StreamsGroupCurrentMemberAssignment { member, value, .. } => {
                    next_assignments.insert(member, value);
                }
                _ => {}
            }
        }
        epochs.check(self.epoch())?;

        let current = next_assignments.keys().filter_map(|member_id| self.current.get(*member_id));
        let next = next_assignments.values().copied().flatten();
        check_claims(
            &self.ownership.active,
            current.map(|current| [&current.assigned.active, &current.active_pending_revocation]),
            next.map(|next| [&next.assigned.active, &next.active_pending_revocation]),
        )
    }

    /// Checks the whole group. This is slow.
    pub(in crate::coordinator) fn check(&self) -> Result<(), Violation> {
        require(self.assignment_epoch() <= self.epoch(), "the assignment epoch is at most the group epoch")?;
        check_no_orphans(&self.members, &self.member_targets)?;
        check_no_orphans(&self.members, &self.current)?;
        let static_members = self.members.values().filter(|metadata| metadata.instance_id.is_some());
        require(self.by_process.len() == self.members.len(), "each member is listed under one process")?;
        require(static_members.count() == self.instances.len(), "each instance id belongs to one member")?;

        let mut claim_count = 0;
        for current in self.current.values() {
            require(current.member_epoch <= self.assignment_epoch(), "no member is ahead of the target assignment")?;
            let pending = &current.active_pending_revocation;
            let has_pending = !pending_revocation(current).is_empty();
            let is_revoking = current.state == MemberState::UnrevokedTasks.to_byte();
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
