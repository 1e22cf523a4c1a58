//! Distributes the replicas of each process over its members, which are the threads of an application instance.
//!
//! The members of a process differ by at most one in their stateful active tasks, in their active tasks, and in their
//! stateful replicas. It is the goal that is balanced, so that a warm-up starts on the member that will run the task.
//!
//! A replica that changes members is closed and opened again. That is put off while its process still has replicas to
//! give away, because their departure may restore the balance. In-memory state does not survive the change, so a
//! replica changes members only if the reports show that its state is on disk. A new member gets its share at once.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::Placement;
use super::state::{GroupState, Progress, Replica};
use super::step::Step;
use crate::coordinator::streams::assignor::Assignment;
use crate::coordinator::streams::assignor::index::{IndexVec, MemberIdx, ProcessIdx, TaskIdx};
use crate::coordinator::streams::tasks::{Role, Tasks};

/// The number of tasks of each member.
type Loads = IndexVec<MemberIdx, usize>;

pub(super) fn distribute(state: &GroupState<'_>, goal: &Placement, step: &Step) -> Assignment {
    let index = state.index;
    let assigned = index.members.map(|_| Vec::new());
    let (freedom, is_in_memory) = (freedom_of_processes(state, goal, step), in_memory_tasks(state));
    let mut distributor = Distributor { state, step, freedom, is_in_memory, assigned };
    let mut loads = index.members.map(|_| 0);
    distributor.add_evenly(index.tasks(true).flat_map(|task| with_task(task, goal[task].iter().take(1))), &mut loads);
    let stateless = index.tasks(false).flat_map(|task| with_task(task, goal[task].iter()));
    distributor.add_evenly(stateless, &mut loads.clone());
    distributor.add_evenly(index.tasks(true).flat_map(|task| with_task(task, goal[task].iter().skip(1))), &mut loads);

    // The replicas outside the goal stay where they are until they are replaced.
    for task in index.tasks(true) {
        for process in step.placement[task].iter().filter(|process| !goal[task].contains(process)) {
            let holder = state.replica(task, *process).and_then(|replica| replica.member);
            let member =
                holder.or_else(|| index.processes[*process].iter().copied().min_by_key(|member| loads[*member]));
            let member = member.expect("a process has members");
            loads[member] += 1;
            distributor.assign(task, member);
        }
    }
    distributor.into_assignment()
}

/// Which replicas of a process may change members.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Freedom {
    None,
    OnDisk,
    All,
}

fn freedom_of_processes(state: &GroupState<'_>, goal: &Placement, step: &Step) -> IndexVec<ProcessIdx, Freedom> {
    let index = state.index;
    let may_pause = |process| state.tolerates_lag || (index.is_silent(process) && state.must_rebalance);
    let at_rest = |process| if may_pause(process) { Freedom::All } else { Freedom::OnDisk };
    let mut freedom = IndexVec::new(index.processes.iter().map(|(process, _)| at_rest(process)).collect());
    for task in index.tasks(true) {
        for (position, process) in step.placement[task].iter().enumerate() {
            let stays = if position == 0 { goal[task].first() == Some(process) } else { goal[task].contains(process) };
            if !stays {
                freedom[*process] = Freedom::None;
            }
        }
    }
    for member in index.members.items().iter().filter(|member| member.spec.target.is_none()) {
        freedom[member.process] = Freedom::All;
    }
    freedom
}

/// Returns the tasks that may have state in memory only. All tasks of a subtopology have the same stores.
///
/// A member reports the files of its whole process, but only its own in-memory stores. So a subtopology has files if a
/// member reports a task that it does not hold. They are only a part of the state if they lag behind every standby.
fn in_memory_tasks(state: &GroupState<'_>) -> IndexVec<TaskIdx, bool> {
    let is_comparable = |replica: &&Replica| {
        let is_standby = replica.role == Some(Role::Standby) && replica.progress == Progress::CaughtUp;
        is_standby && state.thread_count(replica.process) > 1
    };
    let is_whole_on_disk = |replica: &Replica| {
        replica.offset - replica.offset_on_disk.unwrap_or(0) <= state.settings.acceptable_recovery_lag
    };
    let mut is_in_memory = state.index.per_task(|| false);
    for tasks in state.index.subtopologies(true) {
        let mut replicas = tasks.clone().flat_map(|task| state.replicas(task));
        let mut standbys = replicas.clone().filter(is_comparable).peekable();
        let has_files = replicas.any(|replica| replica.offset_on_disk.is_some());
        let is_on_disk = has_files && (standbys.peek().is_none() || standbys.any(is_whole_on_disk));
        for task in tasks {
            is_in_memory[task] = !is_on_disk;
        }
    }
    is_in_memory
}

fn with_task<'a>(
    task: TaskIdx,
    processes: impl Iterator<Item = &'a ProcessIdx>,
) -> impl Iterator<Item = (TaskIdx, ProcessIdx)> {
    processes.map(move |process| (task, *process))
}

struct Distributor<'a> {
    state: &'a GroupState<'a>,
    step: &'a Step,
    freedom: IndexVec<ProcessIdx, Freedom>,
    is_in_memory: IndexVec<TaskIdx, bool>,
    assigned: IndexVec<MemberIdx, Vec<(Role, TaskIdx)>>,
}

impl Distributor<'_> {
    /// Adds replicas of the goal to the members' `loads`.
    fn add_evenly(&mut self, replicas: impl Iterator<Item = (TaskIdx, ProcessIdx)>, loads: &mut Loads) {
        let mut by_process = self.state.index.processes.map(|_| Vec::new());
        for (task, process) in replicas {
            let replica = self.state.replica(task, process);
            let may_change_members = match self.freedom[process] {
                Freedom::None => false,
                Freedom::OnDisk => !self.is_in_memory[task],
                Freedom::All => true,
            };
            match replica.and_then(|replica| replica.member).filter(|_| !may_change_members) {
                Some(holder) => {
                    loads[holder] += 1;
                    self.assign(task, holder);
                }
                None => by_process[process].push((task, replica)),
            }
        }
        for (process, _) in self.state.index.processes.iter() {
            let tasks = &mut by_process[process];
            tasks.sort_by_key(|(_, replica)| Reverse(replica.map(|replica| replica.worth)));
            self.add_to_process(process, tasks, loads);
        }
    }

    /// Leaves the first of `tasks` on their members, as far as the balance allows.
    fn add_to_process(&mut self, process: ProcessIdx, tasks: &[(TaskIdx, Option<&Replica>)], loads: &mut Loads) {
        let members = &self.state.index.processes[process];
        let total = tasks.len() + members.iter().map(|member| loads[*member]).sum::<usize>();
        let quota = total / members.len();
        let above_quota_count = members.iter().filter(|member| loads[**member] > quota).count();
        let mut extras_left = (total % members.len()).saturating_sub(above_quota_count);
        let mut homeless = Vec::new();
        for (task, replica) in tasks {
            let holder = replica.and_then(|replica| replica.member);
            match holder.filter(|holder| loads[*holder] < quota + usize::from(extras_left > 0)) {
                Some(holder) => {
                    extras_left -= usize::from(loads[holder] == quota);
                    loads[holder] += 1;
                    self.assign(*task, holder);
                }
                None => homeless.push(*task),
            }
        }

        let mut by_load: BinaryHeap<_> = members.iter().map(|member| Reverse((loads[*member], *member))).collect();
        for task in homeless {
            let mut least_loaded = by_load.peek_mut().expect("a process has members");
            let Reverse((load, member)) = &mut *least_loaded;
            *load += 1;
            loads[*member] += 1;
            self.assign(task, *member);
        }
    }

    /// Gives `member` the replica of `task` that its process has in this step, if any.
    fn assign(&mut self, task: TaskIdx, member: MemberIdx) {
        let process = self.state.index.process_of(member);
        if let Some(role) = self.step.role(task, process) {
            self.assigned[member].push((role, task));
        }
    }

    fn into_assignment(mut self) -> Assignment {
        let index = self.state.index;
        let mut assignment = Assignment::new();
        for (assigned, member) in self.assigned.items_mut().zip(index.members.items()) {
            assigned.sort_unstable();
            let in_role = |wanted: Role| {
                let tasks = assigned.iter().filter(|(role, _)| *role == wanted).map(|(_, task)| *task);
                index.task_set(&tasks.collect::<Vec<_>>())
            };
            let tasks =
                Tasks { active: in_role(Role::Active), standby: in_role(Role::Standby), warmup: in_role(Role::Warmup) };
            assignment.insert(member.id.clone(), tasks);
        }
        assignment
    }
}
