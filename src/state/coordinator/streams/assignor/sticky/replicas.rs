//! The members that host each task, while an assignment is built.

use crate::coordinator::streams::assignor::Assignment;
use crate::coordinator::streams::assignor::index::{GroupIndex, IndexVec, Member, MemberIdx, ProcessIdx, TaskIdx};
use crate::coordinator::streams::tasks::Tasks;

/// The active and standby replicas of every task.
pub(super) struct Replicas<'a> {
    index: &'a GroupIndex<'a>,
    pub(super) active: IndexVec<TaskIdx, Option<MemberIdx>>,
    pub(super) standbys: IndexVec<TaskIdx, Vec<MemberIdx>>,
}

impl<'a> Replicas<'a> {
    pub(super) fn new(index: &'a GroupIndex<'a>) -> Self {
        Self { index, active: index.per_task(|| None), standbys: index.per_task(Vec::new) }
    }

    /// Whether `process` has a replica of `task` in any role.
    pub(super) fn is_hosting(&self, process: ProcessIdx, task: TaskIdx) -> bool {
        let mut replicas = self.active[task].iter().chain(&self.standbys[task]);
        replicas.any(|member| self.index.process_of(*member) == process)
    }

    pub(super) fn into_assignment(self) -> Assignment {
        let per_member = || self.index.members.map(|_| Vec::new());
        let mut active = per_member();
        let mut standby = per_member();
        for (task, member) in self.active.iter() {
            if let Some(member) = member {
                active[*member].push(task);
            }
        }
        for (task, members) in self.standbys.iter() {
            for member in members {
                standby[*member].push(task);
            }
        }
        let member_assignment = |(idx, member): (MemberIdx, &Member<'_>)| {
            let tasks = Tasks {
                active: self.index.task_set(&active[idx]),
                standby: self.index.task_set(&standby[idx]),
                ..Tasks::default()
            };
            (member.id.clone(), tasks)
        };
        self.index.members.iter().map(member_assignment).collect()
    }
}
