//! Applies an operator's holds to a streams group.
//!
//! A task is paused if one of its input partitions is. The stored target keeps it as an active task. Its member has it as a
//! standby task instead, so that its state stays warm. That needs no new epoch.
//!
//! The assignor does not see a drained process or a moved task, which its [`Pin`] places afterwards. In both cases,
//! [`Handover`] leaves a stateful task with its owner until the next one has caught up.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{MemberId, ProcessId};

use super::StreamsGroup;
use super::assignor::{GroupSpec, Plan};
use super::records::StreamsGroupTopologyValue;
use super::target::Candidate;
use super::tasks::{Role, SubtopologyId, TaskSet, Tasks};

/// What a member is to run of its target.
pub(super) fn unpaused<'a>(
    target: &'a Tasks,
    topology: Option<&StreamsGroupTopologyValue>,
    holds: &Holds,
) -> Cow<'a, Tasks> {
    let mut unpaused = Cow::Borrowed(target);
    for subtopology in topology.iter().filter(|_| !holds.is_empty()).flat_map(|topology| &topology.subtopologies) {
        let id = &subtopology.subtopology_id;
        for &partition in target.active.of_key(id) {
            if subtopology.inputs().any(|topic| holds.pauses(topic, partition)) {
                let tasks = unpaused.to_mut();
                tasks.active.remove(id, partition);
                if !subtopology.state_changelog_topics.is_empty() {
                    tasks.standby.insert(id, partition);
                }
            }
        }
    }
    unpaused
}

/// Marks the paused and the moved tasks, and the drained processes of the assignor's input.
pub(super) fn mark(
    candidates: &mut BTreeMap<MemberId, Candidate<'_>>,
    group: &StreamsGroup,
    topology: Option<&StreamsGroupTopologyValue>,
    holds: &Holds,
) {
    if holds.is_empty() {
        return;
    }
    let named = candidates.iter().filter(|(member_id, candidate)| holds.drains(candidate.metadata.names(member_id)));
    let drained: BTreeSet<_> = named.map(|(_, candidate)| &candidate.metadata.process_id).collect();
    for candidate in candidates.values_mut() {
        candidate.is_drained = drained.contains(&candidate.metadata.process_id);
        let moved = holds.moves().filter(|task| task.process_id == candidate.metadata.process_id.as_str());
        candidate.moved_in = moved.map(|task| (task.subtopology.as_str().into(), task.partition)).collect();
        let Some(target) = candidate.target else { continue };
        let warmups = candidate.current.map(|current| &current.assigned.warmup);
        candidate.paused =
            target.active.difference(&unpaused(target, topology, holds).active).filter(|id, partition| {
                !group.ownership.active.is_held(id, partition) && warmups.is_none_or(|it| !it.contains(id, partition))
            });
    }
}

/// A task that an operator has moved to a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pin {
    task: (SubtopologyId, i32),
    process_id: ProcessId,
    /// The members whose targets have the task, with its owner last.
    holders: Vec<MemberId>,
}

impl Pin {
    /// The moves of existing tasks to processes that can take them.
    pub(super) fn all(candidates: &BTreeMap<MemberId, Candidate<'_>>, spec: &GroupSpec) -> Vec<Self> {
        let eligible = || candidates.iter().filter(|(member_id, _)| spec.members.contains_key(*member_id));
        let moves = eligible().flat_map(|(_, it)| it.moved_in.iter().map(|task| (task, &it.metadata.process_id)));
        let moves = moves.filter(|((id, partition), _)| {
            spec.subtopologies.get(*id).is_some_and(|subtopology| *partition < subtopology.task_count)
        });
        let pins = moves.collect::<BTreeMap<_, _>>().into_iter().map(|((id, partition), process_id)| {
            let roles = eligible().filter_map(|(member_id, it)| Some((member_id, it.target?.by_role())));
            let roles = roles.flat_map(|(member_id, roles)| roles.map(|(role, tasks)| (role, tasks, member_id)));
            let mut holders: Vec<_> = roles.filter(|(_, tasks, _)| tasks.contains(id, partition)).collect();
            holders.sort_by_key(|(role, ..)| *role == Role::Active);
            let holders = holders.into_iter().map(|(.., member_id)| member_id.clone()).collect();
            Self { task: (id.clone(), partition), process_id: process_id.clone(), holders }
        });
        pins.collect()
    }

    /// Whether this moves `task` out of the process `process_id`.
    pub(super) fn takes_from(&self, process_id: &ProcessId, task: (&str, i32)) -> bool {
        (&*self.task.0, self.task.1) == task && self.process_id != *process_id
    }

    /// Takes the task out of the assignor's input. Tasks are numbered without gaps, so the last one gets its number. Pins
    /// must be hidden in descending order, and applied in ascending order.
    pub(super) fn hide(&self, spec: &mut GroupSpec) {
        let (id, partition) = &self.task;
        let task_count = &mut spec.subtopologies.get_mut(id).expect("the task exists").task_count;
        *task_count -= 1;
        let last = *task_count;
        for member in spec.members.values_mut() {
            let target = member.target.iter_mut().flat_map(|it| [&mut it.active, &mut it.standby, &mut it.warmup]);
            for tasks in target.chain([&mut member.active, &mut member.standby, &mut member.warmup]) {
                tasks.remove(id, *partition);
                renumber(tasks, id, last, *partition);
            }
            for offsets in [&mut member.task_offsets, &mut member.task_end_offsets] {
                offsets.remove(&self.task);
                let renumbered = offsets.remove(&(id.clone(), last));
                offsets.extend(renumbered.map(|offset| (self.task.clone(), offset)));
            }
        }
    }

    /// Makes the task active in its process. Its standbys stay with members that have its state, if there are enough.
    pub(super) fn apply(self, plan: &mut Plan, spec: &mut GroupSpec) {
        let Self { task: (id, partition), process_id, holders } = self;
        let subtopology = spec.subtopologies.get_mut(&id).expect("the task exists");
        let planned = plan.assignment.values_mut().flat_map(|it| [&mut it.active, &mut it.standby, &mut it.warmup]);
        for tasks in planned.chain(plan.moves.iter_mut().flat_map(|moves| moves.promotions.values_mut())) {
            renumber(tasks, &id, partition, subtopology.task_count);
        }
        subtopology.task_count += 1;

        let mut members: Vec<_> = spec.members.iter().zip(plan.assignment.values_mut()).collect();
        members.sort_by_cached_key(|((member_id, _), tasks)| {
            let rank = holders.iter().position(|holder| holder == *member_id).unwrap_or(usize::MAX);
            (rank, tasks.active.len() + tasks.standby.len())
        });
        let mut standby_count = if subtopology.is_stateful { spec.settings.num_standby_replicas } else { 0 };
        let mut processes = BTreeSet::new();
        for ((_, member), tasks) in members.into_iter().filter(|((_, it), _)| processes.insert(&it.process_id)) {
            if member.process_id == process_id {
                tasks.active.insert(&id, partition);
            } else if standby_count > 0 {
                standby_count -= 1;
                tasks.standby.insert(&id, partition);
            }
        }
    }
}

fn renumber(tasks: &mut TaskSet, id: &SubtopologyId, from: i32, to: i32) {
    if tasks.remove(id, from) {
        tasks.insert(id, to);
    }
}

/// The stateful tasks that members are to keep until their next owners have caught up. Each drained member has an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Handover(pub(super) BTreeMap<MemberId, TaskSet>);

impl Handover {
    /// Adds the kept tasks to a plan. `caught_up` returns the replicas of a member that have caught up.
    pub(super) fn apply<'a>(self, plan: &mut Plan, spec: &GroupSpec, caught_up: impl Fn(&MemberId) -> &'a TaskSet) {
        let mut kept_by_member: BTreeMap<MemberId, TaskSet> = BTreeMap::new();
        for (owner_id, tasks) in self.0 {
            let kept = kept_by_member.entry(owner_id).or_default();
            let members = spec.members.iter().zip(plan.assignment.values_mut());
            for ((member_id, member), assigned) in members.take_while(|_| !tasks.is_empty()) {
                let cold = assigned.active.intersection(&tasks).difference(caught_up(member_id));
                for (id, partition) in cold.iter().filter(|_| !member.is_silent) {
                    assigned.active.remove(id, partition);
                    assigned.warmup.insert(id, partition);
                    kept.insert(id, partition);
                    if let Some(moves) = &mut plan.moves {
                        moves.warmup_count += 1;
                        moves.promotions.entry(member.process_id.clone()).or_default().insert(id, partition);
                    }
                }
            }
        }
        for (owner_id, kept) in kept_by_member {
            let assigned = plan.assignment.entry(owner_id).or_default();
            assigned.active.extend(&kept);
            assigned.standby = assigned.standby.difference(&kept);
        }
    }
}
