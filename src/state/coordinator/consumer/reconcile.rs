//! Reconciliation moves a member's current assignment one step toward its target assignment (KIP-848; Kafka's
//! `CurrentAssignmentBuilder`).
//!
//! A member first revokes the partitions that are not in its target. It then advances to the target epoch and receives
//! its new partitions as their previous owners release them. This order ensures that no partition has two owners at
//! once.

use streamkeeper_base::types::{ErrorCode, TopicId};

use super::records::ConsumerGroupCurrentMemberAssignmentValue;
use super::{AssignedPartitions, Partitions};
use crate::coordinator::GroupError;

/// A member's reconciliation state. The discriminant is the stored value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub(crate) enum MemberState {
    /// The member has reached the target assignment of its epoch. A newer target may exist.
    Stable = 0,
    /// The member must revoke partitions, and stays at its epoch until it acknowledges the revocation.
    UnrevokedPartitions = 1,
    /// The member is at the target epoch and is waiting for other members to release partitions.
    UnreleasedPartitions = 2,
    /// A state written by a newer version of the broker.
    Unknown = 127,
}

impl MemberState {
    /// Decodes the stored value.
    pub(crate) const fn from_byte(byte: i8) -> Self {
        match byte {
            0 => Self::Stable,
            1 => Self::UnrevokedPartitions,
            2 => Self::UnreleasedPartitions,
            _ => Self::Unknown,
        }
    }

    /// The stored value.
    pub(crate) const fn to_byte(self) -> i8 {
        self as i8
    }
}

/// The input to one reconciliation step.
pub(super) struct ReconcileStep<'a> {
    /// The member's current assignment.
    pub(super) current: &'a ConsumerGroupCurrentMemberAssignmentValue,
    /// The epoch of the target assignment.
    pub(super) target_epoch: i32,
    /// The member's target assignment.
    pub(super) target: &'a Partitions,
    /// The partitions that the member reports as owned, if the request includes them.
    pub(super) owned: Option<&'a Partitions>,
    /// Whether the topic exists and the member subscribes to it.
    pub(super) is_subscribed: &'a dyn Fn(TopicId) -> bool,
    /// Whether another member holds the partition, either assigned or pending revocation.
    pub(super) is_held_by_other: &'a dyn Fn(TopicId, i32) -> bool,
}

/// Returns the member's next current assignment, which is unchanged if no progress is possible. A member in an unknown
/// state is fenced unless it reports owning no partitions.
pub(super) fn reconcile(step: &ReconcileStep<'_>) -> Result<ConsumerGroupCurrentMemberAssignmentValue, GroupError> {
    let current = step.current;
    match MemberState::from_byte(current.state) {
        MemberState::UnrevokedPartitions if may_own(step.owned, &current.partitions_pending_revocation) => {
            Ok(revoke_unsubscribed(step))
        }
        MemberState::Stable | MemberState::UnreleasedPartitions | MemberState::UnrevokedPartitions => {
            Ok(next_assignment(step, current.member_epoch))
        }
        MemberState::Unknown if step.owned.is_some_and(Partitions::is_empty) => {
            Ok(next_assignment(step, step.target_epoch))
        }
        MemberState::Unknown => Err(GroupError::new(
            ErrorCode::FencedMemberEpoch,
            "The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin.",
        )),
    }
}

/// Computes the next assignment. `epoch` is the member epoch to use if the member still has partitions to revoke.
fn next_assignment(step: &ReconcileStep<'_>, epoch: i32) -> ConsumerGroupCurrentMemberAssignmentValue {
    let assigned = &step.current.assigned_partitions;
    // Revoke unsubscribed topics immediately, without waiting for the next target assignment.
    let target = step.target.filter(|topic, _| (step.is_subscribed)(*topic));
    let mut next_assigned = assigned.intersection(&target);
    let to_revoke = assigned.difference(&target);
    if !to_revoke.is_empty() && may_own(step.owned, &to_revoke) {
        return ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: epoch,
            previous_member_epoch: previous_epoch(step.current, epoch),
            state: MemberState::UnrevokedPartitions.to_byte(),
            assigned_partitions: next_assigned,
            partitions_pending_revocation: to_revoke,
        };
    }

    let mut state = MemberState::Stable;
    for (topic, partition) in target.iter() {
        if assigned.contains(topic, partition) {
            continue;
        }
        if (step.is_held_by_other)(*topic, partition) {
            state = MemberState::UnreleasedPartitions;
        } else {
            next_assigned.insert(topic, partition, step.target_epoch);
        }
    }
    ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: step.target_epoch,
        previous_member_epoch: previous_epoch(step.current, step.target_epoch),
        state: state.to_byte(),
        assigned_partitions: next_assigned,
        partitions_pending_revocation: AssignedPartitions::default(),
    }
}

/// The previous member epoch to store when the member moves to `epoch`. If the epoch does not change, the stored
/// previous epoch is kept, so that requests with that epoch are still accepted.
fn previous_epoch(current: &ConsumerGroupCurrentMemberAssignmentValue, epoch: i32) -> i32 {
    if epoch == current.member_epoch { current.previous_member_epoch } else { current.member_epoch }
}

/// Returns the current assignment with the partitions of unsubscribed topics moved to pending revocation.
fn revoke_unsubscribed(step: &ReconcileStep<'_>) -> ConsumerGroupCurrentMemberAssignmentValue {
    let mut revoking = step.current.clone();
    let unsubscribed = revoking.assigned_partitions.filter(|topic, _| !(step.is_subscribed)(*topic));
    if !unsubscribed.is_empty() {
        revoking.assigned_partitions = revoking.assigned_partitions.filter(|topic, _| (step.is_subscribed)(*topic));
        for (topic, partition, epoch) in unsubscribed.iter() {
            revoking.partitions_pending_revocation.insert(topic, partition, epoch);
        }
    }
    revoking
}

/// Whether the member may still own any of these partitions. Returns `true` if the member did not report its owned
/// partitions.
fn may_own(owned: Option<&Partitions>, partitions: &AssignedPartitions) -> bool {
    owned.is_none_or(|owned| !partitions.is_disjoint(owned))
}
