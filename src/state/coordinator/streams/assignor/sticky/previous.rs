//! The previous owner of each task and the other members that have its state.

use std::cmp::Reverse;

use crate::coordinator::streams::assignor::MemberSpec;
use crate::coordinator::streams::assignor::index::{ByTask, GroupIndex, IndexVec, MemberIdx, TaskIdx};

/// The previous assignment and the reported task offsets, indexed by task.
pub(super) struct PreviousAssignment {
    active: IndexVec<TaskIdx, Option<MemberIdx>>,
    holders: ByTask<StateHolder>,
}

/// A member that has a task as a standby or reports an offset for it.
#[derive(Clone, Copy)]
struct StateHolder {
    member: MemberIdx,
    /// Whether the member has the task as a standby, as opposed to only reporting an offset for it.
    is_standby: bool,
    offset: i64,
}

impl PreviousAssignment {
    /// Builds the index from the members' current tasks and reported offsets.
    pub(super) fn new(index: &GroupIndex<'_>) -> Self {
        let mut active = index.per_task(|| None);
        let mut held_tasks = Vec::new();
        for (idx, member) in index.members.iter() {
            for task in index.task_indexes(&member.spec.active) {
                active[task] = Some(idx);
            }
            collect_held_tasks(idx, member.spec, index, &mut held_tasks);
        }
        let mut holders = ByTask::new(&held_tasks, index);
        holders.sort_each_by_key(|holder| (!holder.is_standby, Reverse(holder.offset)));
        Self { active, holders }
    }

    /// Returns the previous owner of the active task.
    pub(super) fn active(&self, task: TaskIdx) -> Option<MemberIdx> {
        self.active[task]
    }

    /// Returns the task's state holders, best first: standbys, then members that only report an offset. Within each
    /// class a higher offset ranks first.
    ///
    /// The second class covers restarts, after which a member has a new id and no tasks but still has its local state
    /// (KAFKA-20719).
    pub(super) fn state_holders(&self, task: TaskIdx) -> impl Iterator<Item = MemberIdx> {
        self.holders.of(task).iter().map(|holder| holder.member)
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
