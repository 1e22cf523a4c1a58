//! The invariants that consumer, share and streams groups have in common.

use std::collections::BTreeMap;

use super::partitions::{PartitionEpochs, PartitionKey};
use super::{BaseGroup, Change, Claims, EpochGroup, Holders};
use crate::coordinator::Record;

/// The rule that a group breaks.
pub(in crate::coordinator) type Violation = &'static str;

/// Fails with `rule` unless it `holds`.
pub(in crate::coordinator) const fn require(holds: bool, rule: Violation) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(rule) }
}

impl<G: EpochGroup> BaseGroup<G> {
    /// Checks the records of one decision before they are replayed.
    pub(in crate::coordinator) fn check_changes(&self, records: &[Record]) -> Result<(), Violation> {
        // After a topology update, the join bumps the epoch again. A target is therefore compared with the epoch so
        // far.
        let mut group_epoch = self.epoch();
        for change in records.iter().filter_map(G::change) {
            match change {
                Change::Metadata(Some(metadata)) => {
                    group_epoch = G::group_epoch(metadata);
                    require(group_epoch >= self.epoch(), "the group epoch never decreases")?;
                }
                Change::TargetMetadata(Some(target)) => {
                    let epoch = target.assignment_epoch;
                    let is_late = G::STORES_LATE_TARGETS && self.assignment_epoch() < epoch && epoch < self.epoch();
                    require(epoch == group_epoch || is_late, "a new target assignment has the group epoch")?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that the records of one decision give no partition or task a second owner. One that already has two
    /// owners is tolerated, because the leader of a classic group may have assigned it twice before the group was
    /// upgraded.
    pub(in crate::coordinator) fn check_claims<K: PartitionKey, H: Ord + Clone>(
        &self,
        records: &[Record],
        holders: &Holders<K, H>,
        claims_of: fn(&G::Current) -> Claims<'_, K>,
    ) -> Result<(), Violation> {
        let mut next_assignments = BTreeMap::new();
        for record in records {
            if let Some(Change::Current(member_id, next)) = G::change(record) {
                next_assignments.insert(member_id, next);
            }
        }

        let claims = |current| Option::into_iter(current).flat_map(claims_of).flat_map(PartitionEpochs::iter);
        let mut changes: BTreeMap<(&K, i32), isize> = BTreeMap::new();
        for (member_id, next) in next_assignments {
            for (key, partition, _) in claims(self.current.get(member_id)) {
                *changes.entry((key, partition)).or_default() -= 1;
            }
            for (key, partition, _) in claims(next) {
                *changes.entry((key, partition)).or_default() += 1;
            }
        }
        for ((key, partition), change) in changes {
            if change > 0 {
                let is_unowned = holders.of(key.borrow(), partition).is_empty();
                require(is_unowned && change == 1, "a partition or active task never gains a second owner")?;
            }
        }
        Ok(())
    }

    /// Checks the whole group. This is slow.
    pub(in crate::coordinator) fn check(&self) -> Result<(), Violation> {
        require(self.assignment_epoch() <= self.epoch(), "the assignment epoch is at most the group epoch")?;
        let mut assigned_ids = self.member_targets.keys().chain(self.current.keys());
        require(assigned_ids.all(|member_id| self.has_member(member_id)), "only members have an assignment")?;
        let static_members = self.members.values().filter_map(|metadata| G::info(metadata).instance_id);
        require(static_members.count() == self.instances.len(), "each instance id belongs to one member")?;
        let is_ahead = |current| G::member_epochs(current).current > self.assignment_epoch();
        require(!self.current.values().any(is_ahead), "no member is ahead of the target assignment")
    }
}
