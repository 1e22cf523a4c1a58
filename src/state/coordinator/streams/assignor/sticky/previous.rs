//! The previous owner of each task and the other members that have its state.

use std::cmp::Reverse;
use std::ops::Range;

use crate::state::coordinator::streams::assignor::MemberSpec;
use crate::state::coordinator::streams::assignor::index::{GroupIndex, IndexVec, MemberIdx, TaskIdx};

/// The previous assignment and the reported task offsets, indexed by task.
#[derive(Clone)]
pub(in crate::state::coordinator::streams::assignor) struct PreviousAssignment {
    active: IndexVec<TaskIdx, Option<MemberIdx>>,
    /// The state holders of all tasks, grouped by task. `holder_ranges` has each task's range.
    holders: Vec<StateHolder>,
    holder_ranges: IndexVec<TaskIdx, Range<usize>>,
}

/// A member that has a task as a standby or reports an offset for it.
#[derive(Clone, Copy)]
pub(in crate::state::coordinator::streams::assignor) struct StateHolder {
    pub(in crate::state::coordinator::streams::assignor) member: MemberIdx,
    /// Whether the member has the task as a standby, as opposed to only reporting an offset for it.
    pub(in crate::state::coordinator::streams::assignor) is_standby: bool,
    pub(in crate::state::coordinator::streams::assignor) offset: i64,
}

impl PreviousAssignment {
    /// Builds the index from the members' current tasks and reported offsets.
    pub(in crate::state::coordinator::streams::assignor) fn new(index: &GroupIndex<'_>) -> Self {
        let mut active = index.per_task(|| None);
        let mut held_tasks = Vec::new();
        for (idx, member) in index.members.iter() {
            for task in index.task_indexes(&member.spec.active) {
                active[task] = Some(idx);
            }
            collect_held_tasks(idx, member.spec, index, &mut held_tasks);
        }
        let (mut holders, holder_ranges) = group_by_task(&held_tasks, index);
        for (_, range) in holder_ranges.iter() {
            let task_holders = holders.get_mut(range.clone()).expect("the ranges divide the holders among the tasks");
            task_holders.sort_by_key(|holder| (!holder.is_standby, Reverse(holder.offset)));
        }
        Self { active, holders, holder_ranges }
    }

    /// Returns the previous owner of the active task.
    pub(in crate::state::coordinator::streams::assignor) fn active(&self, task: TaskIdx) -> Option<MemberIdx> {
        self.active[task]
    }

    /// Returns the previous owner of every active task.
    pub(in crate::state::coordinator::streams::assignor) fn actives(&self) -> &IndexVec<TaskIdx, Option<MemberIdx>> {
        &self.active
    }

    /// Treats every warm-up task as if it had already become active on its member.
    pub(in crate::state::coordinator::streams::assignor) fn after_warmups(mut self, index: &GroupIndex<'_>) -> Self {
        for (idx, member) in index.members.iter() {
            for task in index.task_indexes(&member.spec.warmup) {
                self.active[task] = Some(idx);
            }
        }
        self
    }

    /// Returns the task's state holders, best first: standbys, then members that only report an offset. Within each
    /// class a higher offset ranks first.
    ///
    /// The second class covers restarts, after which a member has a new id and no tasks but still has its local state
    /// (KAFKA-20719).
    pub(in crate::state::coordinator::streams::assignor) fn state_holders(
        &self,
        task: TaskIdx,
    ) -> impl Iterator<Item = MemberIdx> {
        self.holders_of(task).iter().map(|holder| holder.member)
    }

    /// Returns the task's standbys and the members that report a positive offset for it, best first.
    pub(in crate::state::coordinator::streams::assignor) fn nonempty_state_holders(
        &self,
        task: TaskIdx,
    ) -> impl Iterator<Item = MemberIdx> {
        let nonempty = self.holders_of(task).iter().filter(|holder| holder.is_standby || holder.offset > 0);
        nonempty.map(|holder| holder.member)
    }

    /// Returns the task's state holders with their offsets, in the order of [`Self::state_holders`].
    pub(in crate::state::coordinator::streams::assignor) fn holders_of(&self, task: TaskIdx) -> &[StateHolder] {
        self.holders.get(self.holder_ranges[task].clone()).expect("the ranges divide the holders among the tasks")
    }
}

/// Appends the tasks whose state `member` holds to `held_tasks`. Merges the member's standby tasks and reported
/// offsets, which are both sorted by task.
fn collect_held_tasks(
    member: MemberIdx,
    spec: &MemberSpec,
    index: &GroupIndex<'_>,
    held_tasks: &mut Vec<(TaskIdx, StateHolder)>,
) {
    let holder_without_offset = StateHolder { member, is_standby: true, offset: 0 };
    let mut standbys = index.task_indexes(&spec.standby).peekable();
    for (task, offset) in index.indexed_offsets(&spec.task_offsets) {
        while let Some(unreported) = standbys.next_if(|standby_task| *standby_task < task) {
            held_tasks.push((unreported, holder_without_offset));
        }
        let is_standby = standbys.next_if_eq(&task).is_some();
        held_tasks.push((task, StateHolder { member, is_standby, offset }));
    }
    held_tasks.extend(standbys.map(|unreported| (unreported, holder_without_offset)));
}

/// Groups the holders by task with a stable counting sort.
fn group_by_task(
    held_tasks: &[(TaskIdx, StateHolder)],
    index: &GroupIndex<'_>,
) -> (Vec<StateHolder>, IndexVec<TaskIdx, Range<usize>>) {
    // Count each task's holders in the `end` of its range.
    let mut ranges = index.per_task(|| 0..0);
    for (task, _) in held_tasks {
        ranges[*task].end += 1;
    }
    // Turn each count into an empty range at the position where the task's holders start.
    let mut end = 0;
    for range in ranges.items_mut() {
        let count = range.end;
        *range = end..end;
        end += count;
    }
    // Append each holder to its task's range. This overwrites every `filler`.
    let Some((_, filler)) = held_tasks.first() else { return (Vec::new(), ranges) };
    let mut holders = vec![*filler; held_tasks.len()];
    for (task, holder) in held_tasks {
        let range = &mut ranges[*task];
        *holders.get_mut(range.end).expect("every holder is counted") = *holder;
        range.end += 1;
    }
    (holders, ranges)
}
