//! A group whose processes restore state step by step, and report it as Kafka Streams 4.4 does.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{CollectMap, MemberId, ProcessId};

use super::oracle::Task;
use crate::coordinator::streams::assignor::testing::{Group, format_assignment};
use crate::coordinator::streams::assignor::validate::validate;
use crate::coordinator::streams::assignor::{Assignment, BuiltIn, MemberSpec, PendingMoves, TaskOffsets};
use crate::coordinator::streams::tasks::TaskSet;

/// The end offset of every changelog.
const END: i64 = 100;
/// The offset to which state falls back when its replica is revoked.
const STALE: i64 = 90;

pub(super) struct World {
    pub(super) group: Group,
    pub(super) assignor: BuiltIn,
    disks: BTreeMap<ProcessId, TaskOffsets>,
    /// Whether state is lost when its member gives it up. `disks` then stands for the members' memory.
    pub(super) is_in_memory: bool,
    /// The replicas that were started without state on disk.
    pub(super) cold_starts: Vec<(ProcessId, Task)>,
}

fn tasks(set: &TaskSet) -> impl Iterator<Item = Task> {
    set.iter().map(|(id, partition)| (id.clone(), partition))
}

fn held_tasks(spec: &MemberSpec) -> impl Iterator<Item = Task> {
    tasks(&spec.active).chain(tasks(&spec.standby)).chain(tasks(&spec.warmup))
}

impl World {
    pub(super) fn new(group: Group, assignor: BuiltIn) -> Self {
        Self { group, assignor, disks: BTreeMap::new(), is_in_memory: false, cold_starts: Vec::new() }
    }

    pub(super) fn is_caught_up(&self, process: &ProcessId, task: &Task) -> bool {
        self.offset(process, task) == END
    }

    pub(super) fn offset(&self, process: &ProcessId, task: &Task) -> i64 {
        self.disks.get(process).and_then(|disk| disk.get(task)).copied().unwrap_or(0)
    }

    /// Deletes the state that no member holds.
    pub(super) fn clean_disks(&mut self) {
        let held = self.held();
        for (process, disk) in &mut self.disks {
            disk.retain(|task, _| held.contains(&(process.clone(), task.clone())));
        }
    }

    /// Makes each member report its process's state except for its running tasks, and the end offsets of the tasks that
    /// it restores or follows. The members for which `is_forgotten` holds report nothing.
    pub(super) fn report(&mut self, mut is_forgotten: impl FnMut() -> bool) {
        for spec in self.group.0.members.values_mut() {
            spec.task_offsets.clear();
            spec.task_end_offsets.clear();
            if spec.is_silent || is_forgotten() {
                continue;
            }
            let disk = self.disks.entry(spec.process_id.clone()).or_default();
            let is_running = |task: &Task| spec.active.contains(&task.0, task.1) && disk.get(task) == Some(&END);
            let followed = held_tasks(spec).filter(|task| disk.contains_key(task) && !is_running(task));
            let end_offsets = followed.map(|task| (task, END)).collect_map();
            spec.task_offsets = disk
                .iter()
                .filter(|(task, _)| {
                    !is_running(task) && (!self.is_in_memory || held_tasks(spec).any(|held| held == **task))
                })
                .map(|(task, offset)| (task.clone(), *offset))
                .collect_map();
            spec.task_end_offsets = end_offsets;
        }
    }

    pub(super) fn plan(&self) -> (Assignment, PendingMoves) {
        let plan = self.assignor.plan(&self.group.0).unwrap();
        (validate(&self.group.0, plan.assignment).unwrap(), plan.moves.unwrap_or_default())
    }

    pub(super) fn apply(&mut self, assignment: &Assignment) {
        let before = self.holders();
        self.group.apply(assignment);
        if self.is_in_memory {
            let after = self.holders();
            for (process, disk) in &mut self.disks {
                disk.retain(|task, _| {
                    let replica = (process.clone(), task.clone());
                    before.get(&replica).is_some_and(|holder| after.get(&replica) == Some(holder))
                });
            }
        }
        let held = self.held();
        for (process, disk) in &mut self.disks {
            for (_, offset) in disk.iter_mut().filter(|(task, _)| !held.contains(&(process.clone(), (*task).clone()))) {
                *offset = STALE.min(*offset);
            }
        }
        for (process, task) in held {
            let disk = self.disks.entry(process.clone()).or_default();
            if !disk.contains_key(&task) {
                disk.insert(task.clone(), 0);
                self.cold_starts.push((process, task));
            }
        }
    }

    /// Advances each held replica by the number of records that `records` returns.
    pub(super) fn restore(&mut self, mut records: impl FnMut() -> i64) {
        for (process, task) in self.held() {
            let offset = self.disks.get_mut(&process).unwrap().get_mut(&task).unwrap();
            *offset = END.min(*offset + records());
        }
    }

    /// Assigns and lets all replicas catch up, until nothing changes.
    pub(super) fn settle(&mut self) -> Assignment {
        let mut history = Vec::new();
        for _ in 0..300 {
            self.report(|| false);
            let (assignment, moves) = self.plan();
            self.apply(&assignment);
            self.restore(|| END);
            if moves == (PendingMoves { blocked_count: moves.blocked_count, ..PendingMoves::default() }) {
                self.report(|| false);
                return assignment;
            }
            history.push(assignment);
        }
        let last: Vec<String> = history.iter().skip(296).map(format_assignment).collect();
        panic!("moves are still pending after 300 assignments. The last ones:\n{}", last.join("\n"));
    }

    /// The stateful tasks that members hold in any role.
    fn held(&self) -> BTreeSet<(ProcessId, Task)> {
        self.holders().into_keys().collect()
    }

    /// The member that holds each replica of a stateful task.
    pub(super) fn holders(&self) -> BTreeMap<(ProcessId, Task), MemberId> {
        let group = &self.group.0;
        let mut holders = BTreeMap::new();
        for (member, spec) in &group.members {
            for task in held_tasks(spec).filter(|(id, _)| group.subtopologies[id].is_stateful) {
                holders.insert((spec.process_id.clone(), task), member.clone());
            }
        }
        holders
    }
}
