//! The invariants of a classic group's record and of its soft state.

use std::collections::BTreeSet;

use super::update::GroupUpdate;
use super::{ClassicGroup, ClassicGroupState};
use crate::coordinator::members::invariants::{Violation, require};
use crate::coordinator::{Record, TimerKey};

/// Generations wrap around, so a generation above this value may be followed by a smaller generation.
const WRAPPING_GENERATION: i32 = i32::MAX / 2;

impl ClassicGroup {
    /// Checks the records of one decision before they are replayed.
    pub(in crate::coordinator) fn check_changes(&self, records: &[Record]) -> Result<(), Violation> {
        let Some(stored) = self.metadata() else { return Ok(()) };
        for record in records {
            if let Record::GroupMetadata { value: Some(next), .. } = record {
                let may_wrap = stored.generation > WRAPPING_GENERATION;
                require(next.generation >= stored.generation || may_wrap, "the generation never decreases")?;
            }
        }
        Ok(())
    }

    /// Checks the whole record. This is slow.
    pub(in crate::coordinator) fn check(&self) -> Result<(), Violation> {
        let Some(stored) = self.metadata() else { return Err("a classic group has a record") };
        let member_ids: BTreeSet<_> = stored.members.iter().map(|member| &member.member_id).collect();
        require(member_ids.len() == stored.members.len(), "member ids are unique")?;
        require(stored.leader.as_ref().is_none_or(|leader| member_ids.contains(leader)), "the leader is a member")?;
        let mut instance_ids = BTreeSet::new();
        for member in &stored.members {
            let Some(instance_id) = &member.group_instance_id else { continue };
            let is_first_use = instance_ids.insert(instance_id);
            require(is_first_use, "each instance id belongs to one member")?;
        }
        Ok(())
    }
}

impl GroupUpdate<'_> {
    /// Asserts that the update has left no request parked forever.
    pub(super) fn assert_can_progress(&self) {
        let group = &*self.group;
        if group.state == ClassicGroupState::PreparingRebalance {
            let timer = TimerKey::ClassicJoin(self.group_id.clone());
            assert!(self.timers.deadline(&timer).is_some(), "the join phase has a deadline");
        } else {
            assert_eq!(group.awaiting_join_count(), 0, "joins are parked only in the join phase");
            let is_empty = group.state == ClassicGroupState::Empty;
            assert_eq!(is_empty, group.members().is_empty(), "exactly the groups without members are empty");
        }
    }
}
