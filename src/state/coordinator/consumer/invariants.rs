//! The invariants of a consumer group.

use std::collections::BTreeMap;

use super::ConsumerGroup;
use super::reconcile::MemberState;
use crate::coordinator::Record;
use crate::coordinator::members::invariants::{EpochChanges, Violation, check_claims, check_no_orphans, require};

impl ConsumerGroup {
    /// Checks the records of one decision before they are replayed.
    pub(in crate::coordinator) fn check_changes(&self, records: &[Record]) -> Result<(), Violation> {
        let mut epochs = EpochChanges::default();
        let mut next_assignments = BTreeMap::new();
        for record in records {
            match record {
                Record::ConsumerGroupMetadata { value: Some(value), .. } => epochs.group = Some(value.epoch),
                Record::ConsumerGroupTargetAssignmentMetadata { value: Some(value), .. } => {
                    // An offloaded assignment may be for an earlier epoch that has none yet.
                    let is_late =
                        self.assignment_epoch() < value.assignment_epoch && value.assignment_epoch < self.epoch();
                    epochs.assignment = (!is_late).then_some(value.assignment_epoch);
                }
                Record::ConsumerGroupCurrentMemberAssignment { member, value, .. } => {
                    next_assignments.insert(member, value);
                }
                _ => {}
            }
        }
        epochs.check(self.epoch())?;

        let current = next_assignments.keys().filter_map(|member_id| self.current.get(*member_id));
        let next = next_assignments.values().copied().flatten();
        check_claims(
            &self.holders,
            current.map(|current| [&current.assigned_partitions, &current.partitions_pending_revocation]),
            next.map(|next| [&next.assigned_partitions, &next.partitions_pending_revocation]),
        )
    }

    /// Checks the whole group. This is slow.
    pub(in crate::coordinator) fn check(&self) -> Result<(), Violation> {
        require(self.assignment_epoch() <= self.epoch(), "the assignment epoch is at most the group epoch")?;
        check_no_orphans(&self.members, &self.member_targets)?;
        check_no_orphans(&self.members, &self.current)?;

        let static_members = self.members.values().filter(|metadata| metadata.instance_id.is_some());
        require(static_members.count() == self.instances.len(), "each instance id belongs to one member")?;
        let is_used = |pattern| self.regex_subscribers.contains_key(pattern);
        require(self.resolved_regexes.keys().all(is_used), "each resolved regex has a subscriber")?;

        let mut claim_count = 0;
        for current in self.current.values() {
            require(current.member_epoch <= self.assignment_epoch(), "no member is ahead of the target assignment")?;
            let pending = &current.partitions_pending_revocation;
            let is_revoking = current.state == MemberState::UnrevokedPartitions.to_byte();
            require(is_revoking != pending.is_empty(), "exactly the revoking members have partitions to revoke")?;
            let is_assigned = |(topic, partition, _)| current.assigned_partitions.contains(topic, partition);
            require(!pending.iter().any(is_assigned), "a partition pending revocation is not assigned")?;
            claim_count += current.assigned_partitions.iter().count() + pending.iter().count();
        }
        require(claim_count == self.holders.count(), "the index of holders matches the assignments")
    }
}
