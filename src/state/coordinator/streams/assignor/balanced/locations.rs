//! Groups the processes by *location*: their combination of values of the rack-aware assignment tags.

use std::collections::BTreeMap;

use crate::coordinator::streams::assignor::MemberSpec;
use crate::coordinator::streams::assignor::index::{
    GroupIndex, Idx, IndexVec, LocationIdx, ProcessIdx, TagIdx, ValueIdx,
};

/// A combination of tag values that at least one process has.
pub(super) struct Location {
    /// A tag that the processes lack has no entry.
    pub(super) values: Vec<ValueIdx>,
    pub(super) processes: Vec<ProcessIdx>,
}

/// The locations of a group's processes. Without tags, there is one.
pub(super) struct Locations {
    pub(super) all: IndexVec<LocationIdx, Location>,
    /// The tag that each value, such as one zone, belongs to.
    pub(super) tags_of_values: IndexVec<ValueIdx, TagIdx>,
    /// The number of values that each tag has in the group.
    pub(super) value_counts: IndexVec<TagIdx, usize>,
    of_process: IndexVec<ProcessIdx, LocationIdx>,
}

impl Locations {
    pub(super) fn new(index: &GroupIndex<'_>, tags: &[String]) -> Self {
        let mut locations = Self {
            all: IndexVec::new(Vec::new()),
            tags_of_values: IndexVec::new(Vec::new()),
            value_counts: IndexVec::new(vec![0; tags.len()]),
            of_process: IndexVec::new(Vec::new()),
        };
        let mut known_values = BTreeMap::new();
        let mut known_locations = BTreeMap::new();
        for (process, members) in index.processes.iter() {
            // The members of a process have the same tags, unless it has restarted with others.
            let specs = members.iter().map(|member| index.members[*member].spec);
            let all_may_be_dead = specs.clone().all(MemberSpec::may_be_dead);
            let deciding = specs.filter(|spec| all_may_be_dead || !spec.may_be_dead());
            let mut values = Vec::new();
            for (position, key) in tags.iter().enumerate() {
                let Some(text) = deciding.clone().find_map(|spec| spec.client_tags.get(key)) else { continue };
                let tag = TagIdx::new(position);
                values.push(*known_values.entry((tag, text)).or_insert_with(|| locations.add_value(tag)));
            }
            let location = *known_locations.entry(values).or_insert_with_key(|values| locations.add_location(values));
            locations.all[location].processes.push(process);
            locations.of_process.push(location);
        }
        locations
    }

    pub(super) fn of(&self, process: ProcessIdx) -> LocationIdx {
        self.of_process[process]
    }

    /// Returns the rank of the process's value among those of the first tag, unless that tag has more than `count_max`.
    pub(super) fn first_value(&self, process: ProcessIdx, count_max: usize) -> Option<usize> {
        let first_tag = TagIdx::new(0);
        let value = *self.all[self.of(process)].values.first()?;
        if self.tags_of_values[value] != first_tag || self.value_counts[first_tag] > count_max {
            return None;
        }
        Some(self.tags_of_values.items().iter().take(value.position()).filter(|tag| **tag == first_tag).count())
    }

    /// Lists each process once per member, in an order that alternates between locations and between their processes.
    pub(super) fn ring(&self, index: &GroupIndex<'_>) -> Vec<ProcessIdx> {
        let repeated = |process: &ProcessIdx| vec![*process; index.processes[*process].len()];
        let by_location =
            self.all.map(|location| alternate(&location.processes.iter().map(repeated).collect::<Vec<_>>()));
        alternate(by_location.items())
    }

    fn add_value(&mut self, tag: TagIdx) -> ValueIdx {
        self.value_counts[tag] += 1;
        self.tags_of_values.push(tag)
    }

    fn add_location(&mut self, values: &[ValueIdx]) -> LocationIdx {
        self.all.push(Location { values: values.to_vec(), processes: Vec::new() })
    }
}

/// Merges lists so that the items of each list are evenly spaced.
pub(super) fn alternate(lists: &[Vec<ProcessIdx>]) -> Vec<ProcessIdx> {
    let total: usize = lists.iter().map(Vec::len).sum();
    let mut spaced = Vec::with_capacity(total);
    for list in lists {
        for (rank, process) in list.iter().enumerate() {
            spaced.push((rank.saturating_mul(total) / list.len(), *process));
        }
    }
    spaced.sort_by_key(|(position, _)| *position);
    spaced.into_iter().map(|(_, process)| process).collect()
}
