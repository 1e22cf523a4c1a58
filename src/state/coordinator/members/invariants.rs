//! The invariants that consumer, share and streams groups have in common.

use std::collections::BTreeMap;

use streamkeeper_base::types::MemberId;

use super::Holders;
use super::partitions::{PartitionEpochs, PartitionKey};

/// The rule that a group breaks.
pub(in crate::coordinator) type Violation = &'static str;

/// Fails with `rule` unless it `holds`.
pub(in crate::coordinator) const fn require(holds: bool, rule: Violation) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(rule) }
}

/// The epochs that one decision writes.
#[derive(Clone, Copy, Default)]
pub(in crate::coordinator) struct EpochChanges {
    pub(in crate::coordinator) group: Option<i32>,
    pub(in crate::coordinator) assignment: Option<i32>,
}

impl EpochChanges {
    /// Checks the changes against the stored group epoch.
    pub(in crate::coordinator) fn check(self, stored_epoch: i32) -> Result<(), Violation> {
        let group_epoch = self.group.unwrap_or(stored_epoch);
        require(group_epoch >= stored_epoch, "the group epoch never decreases")?;
        require(self.assignment.is_none_or(|epoch| epoch == group_epoch), "a new target assignment has the group epoch")
    }
}

/// What a member holds: the partitions or active tasks that are assigned to it, and those pending revocation.
pub(in crate::coordinator) type Claims<'a, K> = [&'a PartitionEpochs<K>; 2];

/// Checks that no partition or task gains a second owner when members drop the `released` claims and make the
/// `acquired` claims. A partition that already has two owners is tolerated, because the leader of a classic group may
/// have assigned it twice before the group was upgraded.
pub(in crate::coordinator) fn check_claims<'a, K: PartitionKey + 'a, H: Ord + Clone>(
    holders: &Holders<K, H>,
    released: impl Iterator<Item = Claims<'a, K>>,
    acquired: impl Iterator<Item = Claims<'a, K>>,
) -> Result<(), Violation> {
    let mut changes: BTreeMap<(&K, i32), isize> = BTreeMap::new();
    for (key, partition, _) in released.flatten().flat_map(PartitionEpochs::iter) {
        *changes.entry((key, partition)).or_default() -= 1;
    }
    for (key, partition, _) in acquired.flatten().flat_map(PartitionEpochs::iter) {
        *changes.entry((key, partition)).or_default() += 1;
    }
    for ((key, partition), change) in changes {
        if change > 0 {
            let is_unowned = holders.of(key.borrow(), partition).is_empty();
            require(is_unowned && change == 1, "a partition or active task never gains a second owner")?;
        }
    }
    Ok(())
}

/// Checks that every entry of `assignments` belongs to a member.
pub(in crate::coordinator) fn check_no_orphans<M, A>(
    members: &BTreeMap<MemberId, M>,
    assignments: &BTreeMap<MemberId, A>,
) -> Result<(), Violation> {
    require(assignments.keys().all(|member_id| members.contains_key(member_id)), "only members have an assignment")
}
