//! Reconciles a member's current assignment with its target assignment, one step per heartbeat (KIP-1071). Kafka's
//! counterpart is `CurrentAssignmentBuilder`.
//!
//! A member first revokes the tasks that are not in its target. It then moves to the target epoch and receives its new
//! tasks as other members release them.
//!
//! Two invariants hold: an active task has at most one owner in the group, and within a process at most one member
//! holds a given task, in any role.

use streamkeeper_base::types::{ErrorCode, ProcessId};

use super::ownership::{Holders, Ownership};
use super::records::StreamsGroupCurrentMemberAssignmentValue;
use super::tasks::{ActiveTasks, AssignedTasks, TaskSet, Tasks};
use crate::coordinator::error::GroupError;

/// The reconciliation state of a member. The discriminants are stored in records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub(crate) enum MemberState {
    /// The member has fully reconciled the target assignment of its epoch.
    Stable = 1,
    /// The member must revoke tasks and stays at its epoch until it acknowledges the revocation.
    UnrevokedTasks = 2,
    /// The member is at the target epoch and is waiting for other members to release tasks.
    UnreleasedTasks = 3,
    /// A state written by a newer version of the broker.
    Unknown = 127,
}

impl MemberState {
    /// Decodes a stored state.
    pub(crate) const fn from_byte(byte: i8) -> Self {
        match byte {
            1 => Self::Stable,
            2 => Self::UnrevokedTasks,
            3 => Self::UnreleasedTasks,
            _ => Self::Unknown,
        }
    }

    /// Encodes the state for storage.
    pub(crate) const fn to_byte(self) -> i8 {
        self as i8
    }
}

/// The input of one reconciliation step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReconcileStep<'a> {
    /// The member's process.
    pub(crate) process_id: &'a ProcessId,
    /// The member's current assignment.
    pub(crate) current: &'a StreamsGroupCurrentMemberAssignmentValue,
    /// The epoch of the target assignment.
    pub(crate) target_epoch: i32,
    /// The member's target assignment.
    pub(crate) target: &'a Tasks,
    /// The owned tasks reported in the heartbeat, if any.
    pub(crate) owned: Option<&'a Tasks>,
    /// The task ownership of the whole group, including this member.
    pub(crate) ownership: &'a Ownership,
}

/// Whether a member has reached its target. Within an epoch, a hold can pause or resume active tasks.
pub(crate) fn is_reconciled(
    current: &StreamsGroupCurrentMemberAssignmentValue,
    target_epoch: i32,
    target: &Tasks,
) -> bool {
    MemberState::from_byte(current.state) == MemberState::Stable
        && current.member_epoch == target_epoch
        && current.assigned.active.equals(&target.active)
}

/// Returns the member's next assignment, which equals the current one if no progress is possible yet.
pub(crate) fn reconcile(input: &ReconcileStep<'_>) -> Result<StreamsGroupCurrentMemberAssignmentValue, GroupError> {
    let current = input.current;
    match MemberState::from_byte(current.state) {
        MemberState::Stable if is_reconciled(current, input.target_epoch, input.target) => Ok(current.clone()),
        MemberState::Stable | MemberState::UnreleasedTasks => Ok(compute_next_assignment(input, current.member_epoch)),
        MemberState::UnrevokedTasks if still_owns(input.owned, &pending_revocation(current)) => Ok(current.clone()),
        MemberState::UnrevokedTasks => {
            Ok(compute_next_assignment(input, current.member_epoch.saturating_add(1).min(input.target_epoch)))
        }
        MemberState::Unknown if input.owned.is_some_and(Tasks::is_empty) => {
            Ok(compute_next_assignment(input, input.target_epoch))
        }
        MemberState::Unknown => Err(GroupError::new(
            ErrorCode::FencedMemberEpoch,
            "The streams group member is in a unknown state. The member must abandon all its tasks and rejoin.",
        )),
    }
}

/// Computes the next assignment. `epoch` becomes the member epoch if the member must revoke tasks first.
fn compute_next_assignment(input: &ReconcileStep<'_>, epoch: i32) -> StreamsGroupCurrentMemberAssignmentValue {
    let mut diff = AssignmentDiff::compute(input);
    diff.demote_active_to_standby(&input.current.assigned.active);
    diff.convert_standby_and_warmup(&input.current.assigned);
    diff.retain_until_promoted(input);

    let must_revoke = diff.must_revoke_first(input.owned);
    let AssignmentDiff { mut keep, revoke, assign, has_unreleased } = diff;
    if must_revoke {
        return StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: epoch,
            previous_member_epoch: input.current.member_epoch,
            state: MemberState::UnrevokedTasks.to_byte(),
            assigned: keep,
            active_pending_revocation: revoke.active,
            standby_pending_revocation: revoke.standby,
            warmup_pending_revocation: revoke.warmup,
        };
    }
    for (id, partition) in assign.active.iter() {
        keep.active.insert(id, partition, input.target_epoch);
    }
    keep.standby.extend(&assign.standby);
    keep.warmup.extend(&assign.warmup);
    let state = if has_unreleased { MemberState::UnreleasedTasks } else { MemberState::Stable };
    StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: input.target_epoch,
        previous_member_epoch: input.current.member_epoch,
        state: state.to_byte(),
        assigned: keep,
        active_pending_revocation: ActiveTasks::default(),
        standby_pending_revocation: TaskSet::default(),
        warmup_pending_revocation: TaskSet::default(),
    }
}

/// The difference between a member's assigned tasks and its target assignment.
struct AssignmentDiff {
    /// Assigned tasks that the member keeps.
    keep: AssignedTasks,
    /// Assigned tasks that the member must revoke.
    revoke: AssignedTasks,
    /// New tasks that can be assigned now.
    assign: Tasks,
    /// Whether some new tasks have not been released yet.
    has_unreleased: bool,
}

impl AssignmentDiff {
    fn compute(input: &ReconcileStep<'_>) -> Self {
        let assigned = &input.current.assigned;
        let target = input.target;
        let missing = Tasks {
            active: target.active.filter(|id, partition| !assigned.active.contains(id, partition)),
            standby: target.standby.difference(&assigned.standby),
            warmup: target.warmup.difference(&assigned.warmup),
        };
        let assign = Tasks {
            active: missing.active.filter(|id, partition| !is_unreleased_active(input, id, partition)),
            standby: missing.standby.filter(|id, partition| !is_unreleased_standby(input, id, partition)),
            warmup: missing.warmup.filter(|id, partition| !is_unreleased_warmup(input, id, partition)),
        };
        Self {
            keep: AssignedTasks {
                active: assigned.active.intersection(&target.active),
                standby: assigned.standby.intersection(&target.standby),
                warmup: assigned.warmup.intersection(&target.warmup),
            },
            revoke: AssignedTasks {
                active: assigned.active.difference(&target.active),
                standby: assigned.standby.difference(&target.standby),
                warmup: assigned.warmup.difference(&target.warmup),
            },
            has_unreleased: assign != missing,
            assign,
        }
    }

    /// If an active task becomes a standby on the same member, assigns the standby task immediately, because the task's
    /// state is already local.
    fn demote_active_to_standby(&mut self, assigned: &ActiveTasks) {
        for (id, partition, _) in assigned.iter() {
            if self.assign.standby.remove(id, partition) {
                self.keep.standby.insert(id, partition);
            }
        }
    }

    /// Switches tasks between the standby and warm-up roles without revoking them.
    fn convert_standby_and_warmup(&mut self, assigned: &AssignedTasks) {
        for (id, partition) in assigned.standby.iter() {
            if self.assign.warmup.remove(id, partition) {
                self.keep.warmup.insert(id, partition);
                self.revoke.standby.remove(id, partition);
            }
        }
        for (id, partition) in assigned.warmup.iter() {
            if self.assign.standby.remove(id, partition) {
                self.keep.standby.insert(id, partition);
                self.revoke.warmup.remove(id, partition);
            }
        }
    }

    /// Does not revoke a standby or warm-up task that is about to become active on this member. The task keeps its role
    /// until the step that assigns it as an active task (KAFKA-20665).
    fn retain_until_promoted(&mut self, input: &ReconcileStep<'_>) {
        let becomes_active = |id: &str, partition: i32| input.target.active.contains(id, partition);
        let assigned = &input.current.assigned;
        self.revoke.standby = self.revoke.standby.filter(|id, partition| !becomes_active(id, partition));
        self.revoke.warmup = self.revoke.warmup.filter(|id, partition| !becomes_active(id, partition));

        // A step that revokes tasks assigns none, so in such a step every promotion waits.
        let must_revoke = self.must_revoke_first(input.owned);
        let assignable = &self.assign.active;
        let awaits_promotion = |id: &str, partition: i32| {
            becomes_active(id, partition) && (must_revoke || !assignable.contains(id, partition))
        };
        self.keep.standby.extend(&assigned.standby.filter(awaits_promotion));
        self.keep.warmup.extend(&assigned.warmup.filter(awaits_promotion));
    }

    /// Whether the member may still own some of the tasks to revoke.
    fn must_revoke_first(&self, owned: Option<&Tasks>) -> bool {
        !self.revoke.is_empty() && still_owns(owned, &self.revoke)
    }
}

pub(super) fn pending_revocation(current: &StreamsGroupCurrentMemberAssignmentValue) -> AssignedTasks {
    AssignedTasks {
        active: current.active_pending_revocation.clone(),
        standby: current.standby_pending_revocation.clone(),
        warmup: current.warmup_pending_revocation.clone(),
    }
}

/// Whether the member may still own any of `tasks`. If the heartbeat omits the owned tasks, the member is assumed to
/// own them all.
fn still_owns(owned: Option<&Tasks>, tasks: &AssignedTasks) -> bool {
    let Some(owned) = owned else { return true };
    !tasks.active.is_disjoint(&owned.active)
        || !tasks.standby.is_disjoint(&owned.standby)
        || !tasks.warmup.is_disjoint(&owned.warmup)
}

fn is_unreleased_active(input: &ReconcileStep<'_>, id: &str, partition: i32) -> bool {
    let ownership = input.ownership;
    let assigned = &input.current.assigned;
    let task = TaskInProcess { process_id: input.process_id, id, partition };
    ownership.active.is_held(id, partition)
        || task.is_held_by_other(&ownership.standby, assigned.standby.contains(id, partition))
        || task.is_held_by_other(&ownership.warmup, assigned.warmup.contains(id, partition))
}

fn is_unreleased_standby(input: &ReconcileStep<'_>, id: &str, partition: i32) -> bool {
    let ownership = input.ownership;
    let assigned = &input.current.assigned;
    let task = TaskInProcess { process_id: input.process_id, id, partition };
    task.is_held_by_other(&ownership.active, assigned.active.contains(id, partition))
        || task.is_held(&ownership.standby)
        || task.is_held_by_other(&ownership.warmup, assigned.warmup.contains(id, partition))
}

fn is_unreleased_warmup(input: &ReconcileStep<'_>, id: &str, partition: i32) -> bool {
    let ownership = input.ownership;
    let assigned = &input.current.assigned;
    let task = TaskInProcess { process_id: input.process_id, id, partition };
    task.is_held(&ownership.active)
        || task.is_held_by_other(&ownership.standby, assigned.standby.contains(id, partition))
        || task.is_held(&ownership.warmup)
}

/// A task within the member's process. The methods take the `holders` of the role to check.
struct TaskInProcess<'a> {
    process_id: &'a ProcessId,
    id: &'a str,
    partition: i32,
}

impl TaskInProcess<'_> {
    /// Whether any member of the process holds the task, including this member.
    fn is_held(&self, holders: &Holders) -> bool {
        holders.count_in_process(self.process_id, self.id, self.partition) > 0
    }

    /// Whether the process holds the task apart from this member's assigned replica. `is_assigned_to_self` is whether
    /// this member is assigned the task in the role of `holders`.
    fn is_held_by_other(&self, holders: &Holders, is_assigned_to_self: bool) -> bool {
        holders.count_in_process(self.process_id, self.id, self.partition) > usize::from(is_assigned_to_self)
    }
}

#[cfg(test)]
mod tests;
