//! The invariants of a consumer group.

use super::ConsumerGroup;
use super::records::ConsumerGroupCurrentMemberAssignmentValue;
use crate::coordinator::Record;
use crate::coordinator::members::EpochGroup;
use crate::coordinator::members::invariants::{Violation, require};

impl ConsumerGroup {
    /// Checks the records of one decision before they are replayed.
    pub(in crate::coordinator) fn check_changes(&self, records: &[Record]) -> Result<(), Violation> {
        self.base.check_changes(records)?;
        self.check_claims(records, &self.holders, ConsumerGroupCurrentMemberAssignmentValue::claims)
    }

    /// Checks the whole group. This is slow.
    pub(in crate::coordinator) fn check(&self) -> Result<(), Violation> {
        self.base.check()?;
        let is_used = |pattern| self.regex_subscribers.contains_key(pattern);
        require(self.resolved_regexes.keys().all(is_used), "each resolved regex has a subscriber")?;

        let mut claim_count = 0;
        for current in self.current.values() {
            let pending = &current.partitions_pending_revocation;
            let is_revoking = Self::must_revoke(current);
            require(is_revoking != pending.is_empty(), "exactly the revoking members have partitions to revoke")?;
            let is_assigned = |(topic, partition, _)| current.assigned_partitions.contains(topic, partition);
            require(!pending.iter().any(is_assigned), "a partition pending revocation is not assigned")?;
            claim_count += current.assigned_partitions.iter().count() + pending.iter().count();
        }
        require(claim_count == self.holders.count(), "the index of holders matches the assignments")
    }
}
