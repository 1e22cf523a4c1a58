//! Coordinator accessors for tests in other modules.

use std::sync::Arc;

use streamkeeper_base::types::{GroupId, MemberId, MetadataImage, TimestampMs};

use super::members::history::Cause;
use super::members::timers;
use super::streams::StreamsGroup;
use super::{
    ClassicGroupState, ConsumerGroupState, Coordinator, GroupCounts, GroupKind, GroupLabel, GroupType, Soft, TimerKey,
};

/// A group's stored epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Epochs {
    group_type: Option<GroupType>,
    is_empty: bool,
    /// The group epoch, or the generation of a classic group.
    epoch: i32,
    assignment_epoch: i32,
}

impl Epochs {
    /// The epochs of a nonexistent group.
    pub const NONE: Self = Self { group_type: None, is_empty: true, epoch: 0, assignment_epoch: 0 };

    /// Whether a group may go from the epochs `before` to these epochs.
    ///
    /// Epochs may only decrease if the group was empty and has been replaced by a new group. A replacement is detected
    /// by a change of type. That misses a group that was replaced twice and has its old type again, so the caller sets
    /// `was_classic` if the group id belonged to a classic group at any time since `before`.
    pub fn may_follow(&self, before: &Self, was_classic: bool) -> bool {
        let is_monotonic = before.epoch <= self.epoch && before.assignment_epoch <= self.assignment_epoch;
        let may_be_replaced = before.is_empty && (was_classic || before.group_type != self.group_type);
        is_monotonic || may_be_replaced
    }
}

impl Coordinator {
    /// Whether the group has this member.
    pub fn has_member(&self, soft: &Soft, group: &str, member: &str) -> bool {
        match self.groups.get(group).map(|group| &group.kind) {
            Some(GroupKind::Streams(group)) => group.has_member(member),
            Some(GroupKind::Consumer(group)) => group.has_member(member),
            Some(GroupKind::Share(group)) => group.has_member(member),
            Some(GroupKind::Simple | GroupKind::Classic(_)) | None => {
                soft.classic.get(group).is_some_and(|group| group.has_member(member))
            }
        }
    }

    pub fn find_streams_group(&self, group: &str) -> Option<&StreamsGroup> {
        self.streams_group(group)
    }

    /// The group's stored epochs.
    pub fn epochs(&self, group: &str) -> Epochs {
        let Some(group) = self.groups.get(group) else { return Epochs::NONE };
        let (epoch, assignment_epoch) = match &group.kind {
            GroupKind::Streams(group) => group.epochs(),
            GroupKind::Consumer(group) => group.epochs(),
            GroupKind::Share(group) => group.epochs(),
            GroupKind::Classic(group) => (group.generation(), group.generation()),
            GroupKind::Simple => (0, 0),
        };
        Epochs { group_type: Some(group.kind.group_type()), is_empty: group.kind.is_empty(), epoch, assignment_epoch }
    }

    /// Returns all tasks of a streams group that is `Stable` and whose topics are ready. Returns an empty list for a
    /// `Stable` classic or consumer group, which has no tasks. Returns `None` in all other cases, including for every
    /// share group.
    pub fn tasks_if_stable(&self, soft: &Soft, group: &str, image: &MetadataImage) -> Option<Vec<(Arc<str>, i32)>> {
        let stored_group = self.groups.get(group)?;
        if let GroupKind::Streams(group) = &stored_group.kind {
            return group.stable_tasks(image);
        }
        let stable = [GroupLabel::Classic(ClassicGroupState::Stable), GroupLabel::Consumer(ConsumerGroupState::Stable)];
        let is_stable = stable.contains(&soft.label(group, stored_group));
        is_stable.then(Vec::new)
    }

    /// Asserts that the maintained group counts match a recount.
    pub fn check_counts(&self) {
        let mut recounted = GroupCounts::default();
        for group in self.groups.values() {
            recounted.update_label(None, Some(group.label()));
            recounted.update_warmups(0, group.warmup_count());
        }
        assert_eq!(*self.counts(), recounted);
    }
}

impl Soft {
    /// Whether a classic group has advanced beyond `generation`.
    pub fn is_past_generation(&self, group: &str, generation: i32) -> bool {
        self.classic.get(group).is_some_and(|group| generation < group.generation())
    }

    /// The causes of the decisions that a classic or consumer group has made at this time.
    pub fn causes_at(&self, group: &str, now: TimestampMs) -> impl Iterator<Item = &Cause> {
        let histories =
            self.classic.history(group).into_iter().chain(self.consumers.get(group).map(|group| &group.history));
        histories
            .flat_map(|history| &history.decisions)
            .filter(move |entry| entry.at == now)
            .flat_map(|entry| &entry.causes)
    }

    /// Whether the member is disconnected, has sent nothing since a restart, or has missed heartbeats.
    pub fn is_unresponsive(&self, group: &GroupId, member: &MemberId, env: &crate::Env) -> bool {
        self.presence.is_replaceable(env, group, member)
            || timers::missed_heartbeats(&self.timers, &timers::session(group, member), env.now).is_some()
    }

    /// The members whose sessions have expired by `now`.
    pub fn expired_members(&self, now: TimestampMs) -> Vec<(GroupId, MemberId)> {
        let session_member = |key: &TimerKey| match key {
            TimerKey::Session(group, member) => Some((group.clone(), member.clone())),
            _ => None,
        };
        self.timers.due(now).filter_map(session_member).collect()
    }

    /// The members whose rebalance timeouts have expired by `now`.
    pub fn overdue_revocations(&self, now: TimestampMs) -> Vec<MemberId> {
        let revoking_member = |key: &TimerKey| match key {
            TimerKey::Rebalance(_, member) => Some(member.clone()),
            _ => None,
        };
        self.timers.due(now).filter_map(revoking_member).collect()
    }
}
