//! Tracks how long groups have been neither stable nor empty. This is soft state and never influences a decision.

use std::collections::BTreeMap;

use streamkeeper_base::types::{GroupId, TimestampMs};

use super::{ClassicGroupState, Coordinator, GroupLabel, GroupType, Soft};

/// The time at which each currently unstable group became unstable.
#[derive(Debug, Default)]
pub(super) struct UnstableGroups(BTreeMap<GroupId, TimestampMs>);

/// Reports that a group became stable after being unstable for `after_ms`.
#[derive(Clone, Copy, Debug)]
pub struct Stabilized {
    pub group_type: GroupType,
    pub after_ms: i64,
}

impl UnstableGroups {
    pub(super) fn since(&self, group_id: &str) -> Option<TimestampMs> {
        self.0.get(group_id).copied()
    }
}

impl GroupLabel {
    /// Whether the group is stable. That state has the same name for all group types.
    pub fn is_stable(self) -> bool {
        self.state_name() == ClassicGroupState::Stable.name()
    }

    /// Whether the group is neither stable nor empty.
    pub fn is_unstable(self) -> bool {
        !self.is_stable() && self.state_name() != ClassicGroupState::Empty.name()
    }
}

impl Coordinator {
    /// Records the group's state after a decision has been replayed. Returns `Some` if the group just became stable.
    pub fn track_stability(&self, soft: &mut Soft, group_id: GroupId, now: TimestampMs) -> Option<Stabilized> {
        let label = self.groups.get(&group_id).map(|group| soft.label(&group_id, group));
        if label.is_some_and(GroupLabel::is_unstable) {
            soft.unstable.0.entry(group_id).or_insert(now);
            return None;
        }
        let since = soft.unstable.0.remove(&group_id)?;
        let label = label?;
        if !label.is_stable() {
            return None;
        }
        Some(Stabilized { group_type: label.group_type(), after_ms: now.0 - since.0 })
    }
}
