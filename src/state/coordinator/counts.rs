//! The number of groups by type and state. Replay maintains the counts, so they are correct immediately after a load.

use super::consumer::ConsumerGroupState;
use super::group::{GroupLabel, GroupType};
use super::members::Counts;
use super::streams::StreamsGroupState;

/// Group counts by type and state, and the number of warm-up tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupCounts {
    /// The number of groups with each label.
    by_label: Counts<GroupLabel>,
    warmups: usize,
}

impl GroupCounts {
    /// The number of streams groups in `state`.
    pub fn streams(&self, state: StreamsGroupState) -> usize {
        self.by_label.of(&GroupLabel::Streams(state))
    }

    /// The number of consumer groups in `state`.
    pub fn consumers(&self, state: ConsumerGroupState) -> usize {
        self.by_label.of(&GroupLabel::Consumer(state))
    }

    /// The number of share groups in `state`.
    pub fn shares(&self, state: super::ShareGroupState) -> usize {
        self.by_label.of(&GroupLabel::Share(state))
    }

    /// The number of groups of a type.
    pub fn of_type(&self, group_type: GroupType) -> usize {
        self.by_label.iter().filter(|(label, _)| label.group_type() == group_type).map(|(_, count)| count).sum()
    }

    /// The number of warm-up tasks across all streams groups.
    pub fn warmups(&self) -> usize {
        self.warmups
    }

    /// Records that one group's number of warm-up tasks changed from `before` to `after`.
    pub(super) fn update_warmups(&mut self, before: usize, after: usize) {
        self.warmups = (self.warmups + after).checked_sub(before).expect("every warm-up task is counted");
    }

    /// Records that one group's label changed from `before` to `after`. `None` means that the group does not exist.
    pub(super) fn update_label(&mut self, before: Option<GroupLabel>, after: Option<GroupLabel>) {
        self.by_label.transfer(before, after);
    }
}
