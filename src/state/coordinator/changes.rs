//! Accessors that the runtime uses to log changes to groups.

use super::members::history::{History, HistoryEntry};
use super::{Coordinator, GroupKind, GroupType, Soft};

impl Coordinator {
    /// The group's type, or `None` if the group does not exist or only has offsets.
    pub fn type_of(&self, group_id: &str) -> Option<GroupType> {
        let kind = &self.groups.get(group_id)?.kind;
        match kind {
            GroupKind::Simple => None,
            _ => Some(kind.group_type()),
        }
    }
}

impl Soft {
    /// The entries added to the group's history since the last call.
    pub fn take_new_decisions(&mut self, group_id: &str) -> impl Iterator<Item = &HistoryEntry> {
        if let Some(member) = self.fenced_by_test.take() {
            self.histories_mut(group_id).for_each(|history| history.record_injected_fence(&member));
        }
        self.histories_mut(group_id).flat_map(History::take_new)
    }
}
