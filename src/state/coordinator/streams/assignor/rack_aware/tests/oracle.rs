//! Judges an assignment by brute force, without the assignor's code.

use std::collections::{BTreeMap, BTreeSet};

use crate::state::coordinator::streams::assignor::{Assignment, GroupSpec};
use crate::state::coordinator::streams::tasks::SubtopologyId;
use crate::types::MemberId;

pub(super) type Task = (SubtopologyId, i32);

/// The members that have one stateful task.
#[derive(Clone, Debug, Default)]
pub(super) struct Placement {
    pub(super) active: MemberId,
    pub(super) standbys: Vec<MemberId>,
    pub(super) warmups: Vec<MemberId>,
}

pub(super) fn placements(group: &GroupSpec, assignment: &Assignment) -> BTreeMap<Task, Placement> {
    let mut placements: BTreeMap<Task, Placement> = BTreeMap::new();
    for (member, tasks) in assignment {
        for (id, partition) in tasks.active.iter().filter(|(id, _)| group.subtopologies[*id].is_stateful) {
            placements.entry((id.clone(), partition)).or_default().active = member.clone();
        }
        for (id, partition) in tasks.standby.iter() {
            placements.entry((id.clone(), partition)).or_default().standbys.push(member.clone());
        }
        for (id, partition) in tasks.warmup.iter() {
            placements.entry((id.clone(), partition)).or_default().warmups.push(member.clone());
        }
    }
    placements
}

impl Placement {
    pub(super) fn spread(&self, group: &GroupSpec) -> Vec<usize> {
        let value_count = |tag: &String| {
            let replicas = self.standbys.iter().chain([&self.active]);
            let values: BTreeSet<_> =
                replicas.filter_map(|member| group.members[member].client_tags.get(tag)).collect();
            values.len().max(1)
        };
        group.settings.rack_aware_assignment_tags.iter().map(value_count).collect()
    }

    /// Returns every valid choice of standbys for the same active and warm-up replicas.
    pub(super) fn alternatives(&self, group: &GroupSpec) -> Vec<Self> {
        let mut choices = vec![Self { standbys: Vec::new(), ..self.clone() }];
        for _ in 0..group.settings.num_standby_replicas {
            let longer: Vec<Self> = choices.iter().flat_map(|choice| choice.extensions(group)).collect();
            if longer.is_empty() {
                break;
            }
            choices = longer;
        }
        choices
    }

    /// Returns the alternatives that have the same spread.
    pub(super) fn equivalents(&self, group: &GroupSpec) -> Vec<Self> {
        let spread = self.spread(group);
        let mut choices = self.alternatives(group);
        choices.retain(|choice| choice.spread(group) == spread);
        choices
    }

    fn extensions(&self, group: &GroupSpec) -> Vec<Self> {
        let replicas = self.standbys.iter().chain(&self.warmups).chain([&self.active]);
        let taken: Vec<_> = replicas.map(|member| &group.members[member].process_id).collect();
        let mut extensions = Vec::new();
        for (member, spec) in &group.members {
            if Some(member) > self.standbys.last() && !taken.contains(&&spec.process_id) {
                let mut extension = self.clone();
                extension.standbys.push(member.clone());
                extensions.push(extension);
            }
        }
        extensions
    }
}

/// Returns each member's number of active and standby tasks.
pub(super) fn loads(assignment: &Assignment) -> BTreeMap<MemberId, usize> {
    assignment.iter().map(|(member, tasks)| (member.clone(), tasks.active.len() + tasks.standby.len())).collect()
}

/// The sum of the squared loads, which is lowest for the most even distribution.
pub(super) fn unevenness(loads: impl Iterator<Item = usize>) -> usize {
    loads.map(|load| load * load).sum()
}

/// Returns the lowest unevenness of all assignments with the same active tasks and the same spreads.
pub(super) fn lowest_unevenness(group: &GroupSpec, assignment: &Assignment) -> usize {
    let members: Vec<&MemberId> = assignment.keys().collect();
    let active_counts: Vec<usize> = assignment.values().map(|tasks| tasks.active.len()).collect();
    let mut reachable = BTreeSet::from([active_counts]);
    for placement in placements(group, assignment).values() {
        let mut next = BTreeSet::new();
        for choice in placement.equivalents(group) {
            for mut loads in reachable.iter().cloned() {
                for standby in &choice.standbys {
                    loads[members.binary_search(&standby).unwrap()] += 1;
                }
                next.insert(loads);
            }
        }
        reachable = next;
    }
    reachable.into_iter().map(|loads| unevenness(loads.into_iter())).min().unwrap()
}
