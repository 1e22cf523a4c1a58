//! The `highly_available` assignor (named in KIP-1071, modelled on KIP-441). It warms up a stateful task on its new
//! owner before moving the task there.
//!
//! The assignor first computes the final owner of each task, as `sticky` does. A final owner that has not caught up
//! gets a warm-up task. Meanwhile, the active task runs on its current owner or on a member that has its state. At most
//! `streams.num.warmup.replicas` tasks warm up at a time. When a member reports that it has caught up, the group
//! computes a new assignment, which moves the task.
//!
//! Kafka 4.4 clients run a warm-up task like a standby task and report as soon as the task has caught up. This was
//! observed with 4.4.0 clients, although Kafka's own broker never assigns warm-up tasks. Tasks move immediately if the
//! new owner is an older client, which reports no offsets, or if `streams.num.warmup.replicas` is 0.
//!
//! A group with rack-aware assignment tags and standby replicas is assigned by [`rack_aware`].

use super::index::{GroupIndex, IndexVec, MemberIdx, ProcessIdx, TaskIdx};
use super::rack_aware::{self, Handover};
use super::sticky::{AssignmentBuilder, PreviousAssignment};
use super::{Assignment, AssignorError, GroupSpec, TaskAssignor, lag};
use crate::config::HIGHLY_AVAILABLE;

/// Warms up stateful tasks before moving them.
#[derive(Debug)]
pub(super) struct HighlyAvailableAssignor;

impl TaskAssignor for HighlyAvailableAssignor {
    fn name(&self) -> &'static str {
        HIGHLY_AVAILABLE
    }

    fn assign(&self, group: &GroupSpec) -> Result<Assignment, AssignorError> {
        if rack_aware::applies_to(group) {
            return Ok(rack_aware::assign(group, Handover::AfterWarmup));
        }
        let settings = &group.settings;
        let index = GroupIndex::new(group);
        let previous = PreviousAssignment::new(&index);
        let after_warmups = previous.clone().after_warmups(&index);
        let mut goal = AssignmentBuilder::new(&index, settings.num_standby_replicas);
        goal.assign_active(&after_warmups)?;

        let locations = StateLocations {
            index: &index,
            previous: &previous,
            caught_up: caught_up_processes(&index, settings.acceptable_recovery_lag),
        };
        let mut builder = AssignmentBuilder::new(&index, settings.num_standby_replicas);
        let mut pending_moves = Vec::new();
        for (task, final_owner) in goal.actives() {
            let may_warm_up = settings.num_warmup_replicas > 0;
            let interim_owner = if may_warm_up { locations.interim_owner(task, final_owner, &builder) } else { None };
            builder.add_active(task, interim_owner.unwrap_or(final_owner));
            if interim_owner.is_some() {
                pending_moves.push((task, final_owner));
            }
        }
        // Warm-ups that are already in progress take priority. Their sort key is `false`, which sorts first.
        pending_moves.sort_by_key(|(task, member)| after_warmups.active(*task) != Some(*member));
        for (task, member) in pending_moves.into_iter().take(settings.num_warmup_replicas) {
            builder.add_warmup(task, member);
        }
        builder.assign_standbys(&previous, settings.num_standby_replicas);
        Ok(builder.into_assignment())
    }
}

/// Tracks which members and processes have the state of each task.
struct StateLocations<'a> {
    index: &'a GroupIndex<'a>,
    previous: &'a PreviousAssignment,
    /// For each task, the processes whose replica has caught up.
    caught_up: IndexVec<TaskIdx, Vec<ProcessIdx>>,
}

impl StateLocations<'_> {
    /// Returns the member that should run `task` while `member` warms it up. Returns `None` if `member` can take over
    /// now, if no member has the task's state, or if the best candidate is in the same process as `member`.
    fn interim_owner(&self, task: TaskIdx, member: MemberIdx, builder: &AssignmentBuilder<'_>) -> Option<MemberIdx> {
        let reports_no_offsets = self.index.members[member].spec.is_silent;
        if !self.index.is_stateful(task) || reports_no_offsets || self.is_caught_up(task, member) {
            return None;
        }
        let best = self.best_state_holder(task, builder)?;
        if self.process(best) == self.process(member) { None } else { Some(best) }
    }

    /// The task's previous owner, else the least loaded member that has caught up, else the member with the most state.
    fn best_state_holder(&self, task: TaskIdx, builder: &AssignmentBuilder<'_>) -> Option<MemberIdx> {
        if let Some(owner) = self.previous.active(task) {
            return Some(owner);
        }
        let caught_up = self.previous.nonempty_state_holders(task).filter(|holder| self.is_caught_up(task, *holder));
        builder.least_loaded_of(caught_up).or_else(|| self.previous.nonempty_state_holders(task).next())
    }

    /// Whether the process of `member` has caught up on `task`. The members of a process share a state directory.
    fn is_caught_up(&self, task: TaskIdx, member: MemberIdx) -> bool {
        self.caught_up[task].contains(&self.process(member))
    }

    fn process(&self, member: MemberIdx) -> ProcessIdx {
        self.index.members[member].process
    }
}

/// Returns, for each task, the processes that report a lag of at most `acceptable_recovery_lag`.
pub(super) fn caught_up_processes(
    index: &GroupIndex<'_>,
    acceptable_recovery_lag: i64,
) -> IndexVec<TaskIdx, Vec<ProcessIdx>> {
    let mut caught_up = index.per_task(Vec::new);
    for (_, member) in index.members.iter() {
        let mut end_offsets = index.indexed_offsets(&member.spec.task_end_offsets).peekable();
        for (task, offset) in index.indexed_offsets(&member.spec.task_offsets) {
            // Both lists are sorted by task, so skip the end offsets of the earlier tasks.
            while end_offsets.next_if(|(other, _)| *other < task).is_some() {}
            let Some((_, end_offset)) = end_offsets.next_if(|(other, _)| *other == task) else { continue };
            let is_caught_up = lag(offset, end_offset).is_some_and(|lag| lag <= acceptable_recovery_lag);
            if is_caught_up && !caught_up[task].contains(&member.process) {
                caught_up[task].push(member.process);
            }
        }
    }
    caught_up
}

#[cfg(test)]
mod tests;
