//! Judges an assignment by brute force, without the assignor's code.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::ProcessId;

use crate::coordinator::streams::assignor::{Assignment, GroupSpec};
use crate::coordinator::streams::tasks::{Role, SubtopologyId, Tasks};

pub(super) type Task = (SubtopologyId, i32);

/// The processes that have one stateful task.
#[derive(Clone, Debug, Default)]
pub(super) struct Placement {
    pub(super) active: Option<ProcessId>,
    pub(super) standbys: Vec<ProcessId>,
    pub(super) warmups: Vec<ProcessId>,
}

/// Returns the placement of each stateful task, without the members that have left `group`.
pub(super) fn placements(group: &GroupSpec, assignment: &Assignment) -> BTreeMap<Task, Placement> {
    let mut placements: BTreeMap<Task, Placement> = BTreeMap::new();
    for (member, tasks) in assignment {
        let Some(spec) = group.members.get(member) else { continue };
        for (role, set) in tasks.by_role() {
            for (id, partition) in set.iter().filter(|(id, _)| group.subtopologies[*id].is_stateful) {
                let placement = placements.entry((id.clone(), partition)).or_default();
                match role {
                    Role::Active => placement.active = Some(spec.process_id.clone()),
                    Role::Standby => placement.standbys.push(spec.process_id.clone()),
                    Role::Warmup => placement.warmups.push(spec.process_id.clone()),
                }
            }
        }
    }
    placements
}

/// Returns the number of values of each tag among `processes`, but at least 1.
pub(super) fn spread<'a>(group: &GroupSpec, processes: impl Iterator<Item = &'a ProcessId>) -> Vec<usize> {
    let processes: BTreeSet<&ProcessId> = processes.collect();
    let value_count = |tag: &String| {
        let members = group.members.values().filter(|spec| processes.contains(&spec.process_id));
        members.filter_map(|spec| spec.client_tags.get(tag)).collect::<BTreeSet<_>>().len().max(1)
    };
    group.settings.rack_aware_assignment_tags.iter().map(value_count).collect()
}

impl Placement {
    /// The processes of the active and standby replicas.
    pub(super) fn replicas(&self) -> impl Iterator<Item = &ProcessId> + Clone {
        self.active.iter().chain(&self.standbys)
    }

    pub(super) fn spread(&self, group: &GroupSpec) -> Vec<usize> {
        spread(group, self.replicas())
    }

    /// Returns every valid choice of standbys for the same active replica.
    pub(super) fn alternatives(&self, group: &GroupSpec) -> Vec<Self> {
        let mut choices = vec![Self { active: self.active.clone(), ..Self::default() }];
        for _ in 0..self.standbys.len() {
            choices = choices.iter().flat_map(|choice| choice.extensions(group)).collect();
        }
        choices
    }

    fn extensions(&self, group: &GroupSpec) -> Vec<Self> {
        let processes = thread_counts(group).into_keys();
        let free =
            processes.filter(|process| Some(process) > self.standbys.last() && Some(process) != self.active.as_ref());
        free.map(|process| Self { standbys: [self.standbys.clone(), vec![process]].concat(), ..self.clone() }).collect()
    }
}

fn thread_counts(group: &GroupSpec) -> BTreeMap<ProcessId, usize> {
    let mut counts = BTreeMap::new();
    for spec in group.members.values() {
        *counts.entry(spec.process_id.clone()).or_default() += 1;
    }
    counts
}

/// Returns what `count` gives for each member, by process.
pub(super) fn loads(
    group: &GroupSpec,
    assignment: &Assignment,
    count: impl Fn(&Tasks) -> usize,
) -> BTreeMap<ProcessId, Vec<usize>> {
    let mut loads: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (member, tasks) in assignment {
        loads.entry(group.members[member].process_id.clone()).or_default().push(count(tasks));
    }
    loads
}

/// Returns by how many replicas the processes miss their threads' shares, rounded either way.
pub(super) fn imbalance(group: &GroupSpec, loads: &[usize]) -> usize {
    let total: usize = loads.iter().sum();
    let miss = |(load, thread_count): (&usize, usize)| {
        let scaled = total * thread_count;
        load.abs_diff((*load).clamp(scaled / group.members.len(), scaled.div_ceil(group.members.len())))
    };
    loads.iter().zip(thread_counts(group).into_values()).map(miss).sum()
}

/// Returns the lowest imbalance of stateful replicas among all assignments with the same active tasks.
pub(super) fn lowest_imbalance(group: &GroupSpec, assignment: &Assignment) -> usize {
    let processes: Vec<ProcessId> = thread_counts(group).into_keys().collect();
    let mut reachable = BTreeSet::from([vec![0; processes.len()]]);
    for placement in placements(group, assignment).values() {
        let mut next = BTreeSet::new();
        for choice in placement.alternatives(group) {
            for mut loads in reachable.iter().cloned() {
                for process in choice.replicas() {
                    loads[processes.binary_search(process).unwrap()] += 1;
                }
                next.insert(loads);
            }
        }
        reachable = next;
    }
    reachable.iter().map(|loads| imbalance(group, loads)).min().unwrap()
}
