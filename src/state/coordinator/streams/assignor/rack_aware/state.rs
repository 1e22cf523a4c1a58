//! Where each task runs now, and which members have its state.

use crate::state::coordinator::streams::assignor::highly_available::caught_up_processes;
use crate::state::coordinator::streams::assignor::index::{GroupIndex, IndexVec, MemberIdx, ProcessIdx, TaskIdx};
use crate::state::coordinator::streams::assignor::sticky::{PreviousAssignment, StateHolder};
use crate::state::coordinator::streams::assignor::{AssignmentSettings, MemberSpec, is_known_offset};

/// How complete a member's copy of a task's state is. Greater is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Freshness {
    /// A standby that has not reported an acceptable lag, or local state that a task has left behind.
    Partial {
        offset: i64,
        is_standby: bool,
    },
    CaughtUpStandby,
}

/// The group before the assignment, indexed by task.
pub(super) struct GroupState<'a> {
    pub(super) index: &'a GroupIndex<'a>,
    pub(super) settings: &'a AssignmentSettings,
    /// The member that runs each task or is about to receive it.
    pub(super) owners: IndexVec<TaskIdx, Option<MemberIdx>>,
    /// The member that warms up each task or is about to.
    pub(super) warmups: IndexVec<TaskIdx, Option<MemberIdx>>,
    /// Whether the group has lost a member.
    pub(super) is_failover: bool,
    previous: PreviousAssignment,
    caught_up: IndexVec<TaskIdx, Vec<ProcessIdx>>,
}

impl<'a> GroupState<'a> {
    pub(super) fn new(index: &'a GroupIndex<'a>, settings: &'a AssignmentSettings) -> Self {
        let previous = PreviousAssignment::new(index);
        let mut owners = previous.actives().clone();
        let mut warmups = index.per_task(|| None);
        for (idx, member) in index.members.iter() {
            for task in index.task_indexes(&member.spec.warmup) {
                warmups[task].get_or_insert(idx);
            }
            let Some(pending) = &member.spec.pending else { continue };
            for task in index.task_indexes(&pending.active) {
                owners[task].get_or_insert(idx);
            }
            for task in index.task_indexes(&pending.warmup) {
                warmups[task] = Some(idx);
            }
        }
        let caught_up = caught_up_processes(index, settings.acceptable_recovery_lag);
        let mut state = Self { index, settings, owners, warmups, is_failover: false, previous, caught_up };
        state.is_failover = state.has_lost_replicas();
        state
    }

    /// Whether a running group lacks active or standby replicas that it had.
    fn has_lost_replicas(&self) -> bool {
        let members = self.index.members.items();
        if members.iter().all(|member| member.spec.standby.is_empty() && member.spec.warmup.is_empty()) {
            return false;
        }
        if self.owners.items().contains(&None) {
            return true;
        }
        // A new member may be the first that can take the missing standbys.
        if self.index.members.iter().any(|(member, _)| self.is_new(member)) {
            return false;
        }
        let passive_count = |spec: &MemberSpec| {
            let pending_count = spec.pending.as_ref().map_or(0, |pending| pending.standby.len() + pending.warmup.len());
            spec.standby.len() + spec.warmup.len() + pending_count
        };
        let replica_count: usize = members.iter().map(|member| passive_count(member.spec)).sum();
        let per_task = self.settings.num_standby_replicas.min(self.index.processes.len() - 1);
        replica_count < per_task.saturating_mul(self.index.stateful_task_count())
    }

    /// Whether the member has joined since the last assignment.
    pub(super) fn is_new(&self, member: MemberIdx) -> bool {
        let spec = self.index.members[member].spec;
        spec.pending.is_none() && spec.active.is_empty() && spec.standby.is_empty()
    }

    /// Returns the task's standbys, then the other members that report state for it.
    pub(super) fn holders(&self, task: TaskIdx) -> impl Iterator<Item = &StateHolder> {
        self.previous.holders_of(task).iter().filter(|holder| holder.is_standby || known_offset(holder) > 0)
    }

    /// Returns the members that have the task as a standby.
    pub(super) fn standbys(&self, task: TaskIdx) -> impl Iterator<Item = MemberIdx> {
        self.holders(task).filter(|holder| holder.is_standby).map(|holder| holder.member)
    }

    pub(super) fn freshness(&self, task: TaskIdx, holder: &StateHolder) -> Freshness {
        if holder.is_standby && self.is_caught_up(task, holder.member) {
            return Freshness::CaughtUpStandby;
        }
        Freshness::Partial { offset: known_offset(holder), is_standby: holder.is_standby }
    }

    /// Whether the process of `member` has caught up on `task`. The members of a process share a state directory.
    pub(super) fn is_caught_up(&self, task: TaskIdx, member: MemberIdx) -> bool {
        self.caught_up[task].contains(&self.index.process_of(member))
    }
}

/// Returns the holder's offset, or 0 if the client reported it as unknown.
fn known_offset(holder: &StateHolder) -> i64 {
    if is_known_offset(holder.offset) { holder.offset } else { 0 }
}
