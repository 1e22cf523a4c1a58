//! Tracks drained groups: simple groups whose last offset has been removed.
//!
//! Kafka keeps such a group until the next offset expiration check, so it can still be listed and deleted. We do the
//! same, but only in memory, so a restart drops the group sooner.

use streamkeeper_base::types::GroupId;

use super::step::Step;
use crate::coordinator::{Coordinator, Group, Record};
use crate::{Env, Evictable};

/// The ids of drained groups (soft state).
#[derive(Debug, Default)]
pub(crate) struct DrainedGroups {
    /// The simple groups that may be drained: those that have had an offset deleted, and those whose pending offsets
    /// may be aborted. A group in this set is drained if it is absent from the hard state.
    ids: Evictable<GroupId>,
    /// The empty simple group returned for every id.
    empty_group: Group,
}

impl DrainedGroups {
    /// Returns an empty simple group if `group_id` is tracked.
    pub(crate) fn get(&self, group_id: &str) -> Option<&Group> {
        self.ids.contains(group_id).then_some(&self.empty_group)
    }

    /// Iterates over the tracked groups that no longer exist in the hard state.
    pub(crate) fn iter<'a>(&'a self, coordinator: &'a Coordinator) -> impl Iterator<Item = (&'a GroupId, &'a Group)> {
        let is_drained = move |id: &&GroupId| !coordinator.groups.contains_key(*id);
        self.ids.keys().filter(is_drained).map(move |id| (id, &self.empty_group))
    }

    /// Tracks the groups that `records` may drain, now or when a transaction ends, and drops explicitly deleted groups.
    pub(crate) fn observe(&mut self, coordinator: &Coordinator, env: &Env, records: &[Record]) {
        for record in records {
            match record {
                Record::OffsetCommit { group, value: None, .. }
                | Record::PendingOffset { group, value: Some(_), .. } => {
                    self.track(coordinator, env, group);
                }
                Record::GroupDeleted { group } => {
                    self.ids.remove(group);
                }
                _ => {}
            }
        }
    }

    fn track(&mut self, coordinator: &Coordinator, env: &Env, group: &GroupId) {
        let is_simple = coordinator.type_of(group).is_none();
        if is_simple && !self.ids.contains(group) {
            self.ids.set(group.clone(), group.len());
            while self.ids.pop_excess(env.limits.soft_bytes).is_some() {}
        }
    }

    /// Deletes as many drained groups as the step allows, and stops tracking the groups that still exist. A drained
    /// group has no stored state. It is deleted explicitly only because readers of `__consumer_offsets` need its
    /// tombstone.
    pub(super) fn expire(&mut self, coordinator: &Coordinator, step: &mut Step) {
        while !step.is_exhausted() {
            let Some(id) = self.ids.keys().next().cloned() else { break };
            self.ids.remove(&id);
            if !coordinator.groups.contains_key(&id) {
                step.remove_group(id);
            }
        }
    }
}
