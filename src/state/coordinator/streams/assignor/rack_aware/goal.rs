//! Chooses the member that each task should end up on. The members' task counts differ by at most one.

use std::cmp::Reverse;

use super::locations::Locations;
use super::state::GroupState;
use crate::state::coordinator::streams::assignor::index::{IndexVec, MemberIdx, TaskIdx};

/// The final owner of every task.
pub(super) struct Goal {
    /// Complete once [`compute`] returns.
    pub(super) owners: IndexVec<TaskIdx, Option<MemberIdx>>,
    pub(super) task_counts: IndexVec<MemberIdx, usize>,
    /// The number of tasks that every member gets.
    quota: usize,
    /// How many more members may get one task beyond the quota.
    extras_left: usize,
}

pub(super) fn compute(state: &GroupState<'_>, locations: &Locations) -> Goal {
    let index = state.index;
    let mut goal = Goal {
        owners: index.per_task(|| None),
        task_counts: index.members.map(|_| 0),
        quota: index.task_count() / index.members.len(),
        extras_left: index.task_count() % index.members.len(),
    };
    if state.is_failover {
        // Stateless tasks move at no cost, so they make way for the standbys that become active.
        goal.follow_state(state, index.stateful_tasks_by_partition());
        goal.follow_state(state, index.stateless_tasks_by_partition());
    } else {
        goal.follow_state(state, index.tasks_by_partition());
    }
    goal.fill(&locations.ring);
    goal
}

impl Goal {
    /// Assigns those of `tasks` for which a member with their state has capacity.
    fn follow_state(&mut self, state: &GroupState<'_>, mut tasks: Vec<TaskIdx>) {
        tasks.retain(|task| !self.try_assign(*task, state.warmups[*task].or(state.owners[*task])));
        tasks.retain(|task| !self.try_assign(*task, state.owners[*task]));
        tasks.retain(|task| !self.try_assign(*task, self.best_holder(state, *task)));
        for task in tasks {
            self.try_assign(task, self.best_sibling(state, task));
        }
    }

    /// Of the state holders with capacity, returns the one with the best state, and then with the fewest tasks.
    fn best_holder(&self, state: &GroupState<'_>, task: TaskIdx) -> Option<MemberIdx> {
        let holders = state.holders(task).filter(|holder| self.has_capacity(holder.member));
        let best =
            holders.min_by_key(|holder| (Reverse(state.freshness(task, holder)), self.task_counts[holder.member]));
        best.map(|holder| holder.member)
    }

    /// Returns a member with capacity that shares its process, and so its state directory, with a state holder.
    fn best_sibling(&self, state: &GroupState<'_>, task: TaskIdx) -> Option<MemberIdx> {
        let index = state.index;
        let holders = state.owners[task].into_iter().chain(state.holders(task).map(|holder| holder.member));
        let mut siblings = holders.flat_map(|holder| &index.processes[index.process_of(holder)]).copied();
        siblings.find(|member| self.has_capacity(*member))
    }

    /// Deals the remaining tasks to the members with the fewest.
    fn fill(&mut self, ring: &[MemberIdx]) {
        let mut unassigned = self.owners.items_mut().filter(|owner| owner.is_none());
        for level in 0..=self.quota {
            for member in ring {
                if self.task_counts[*member] == level {
                    let Some(owner) = unassigned.next() else { return };
                    *owner = Some(*member);
                    self.task_counts[*member] += 1;
                }
            }
        }
    }

    fn has_capacity(&self, member: MemberIdx) -> bool {
        self.task_counts[member] < self.quota + usize::from(self.extras_left > 0)
    }

    fn try_assign(&mut self, task: TaskIdx, member: Option<MemberIdx>) -> bool {
        let Some(member) = member else { return false };
        if !self.has_capacity(member) {
            return false;
        }
        self.owners[task] = Some(member);
        self.task_counts[member] += 1;
        if self.task_counts[member] > self.quota {
            self.extras_left -= 1;
        }
        true
    }
}
