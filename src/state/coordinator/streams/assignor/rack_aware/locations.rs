//! Groups the processes by their values of the rack-aware assignment tags.

use std::collections::BTreeMap;

use crate::state::coordinator::streams::assignor::index::{
    GroupIndex, Idx, IndexVec, LocationIdx, MemberIdx, TagIdx, ValueIdx,
};

/// One value of one tag, such as one zone.
pub(super) struct TagValue {
    pub(super) tag: TagIdx,
    pub(super) process_count: usize,
}

/// A combination of tag values that at least one process has.
pub(super) struct Location {
    /// A tag that the processes lack has no entry.
    pub(super) values: Vec<ValueIdx>,
    pub(super) process_count: usize,
    pub(super) members: Vec<MemberIdx>,
}

/// The locations of a group's members.
pub(super) struct Locations {
    pub(super) all: IndexVec<LocationIdx, Location>,
    pub(super) values: IndexVec<ValueIdx, TagValue>,
    /// The number of values that each tag has in the group.
    pub(super) value_counts: IndexVec<TagIdx, usize>,
    /// All members, in an order that alternates between locations and between the processes of a location.
    pub(super) ring: Vec<MemberIdx>,
    tags: Vec<String>,
    of_member: IndexVec<MemberIdx, LocationIdx>,
}

impl Locations {
    pub(super) fn new(index: &GroupIndex<'_>, tags: &[String]) -> Self {
        let mut locations = Self {
            all: IndexVec::new(Vec::new()),
            values: IndexVec::new(Vec::new()),
            value_counts: IndexVec::new(vec![0; tags.len()]),
            ring: Vec::new(),
            tags: tags.to_vec(),
            of_member: index.members.map(|_| LocationIdx::new(0)),
        };
        let mut known_values = BTreeMap::new();
        let mut known_locations = BTreeMap::new();
        for members in index.processes.items() {
            let mut values = Vec::new();
            for (position, key) in tags.iter().enumerate() {
                // Kafka Streams gives all members of a process the same tags. If they differ, the lowest id decides.
                let text = members.iter().find_map(|member| index.members[*member].spec.client_tags.get(key));
                let Some(text) = text else { continue };
                let tag = TagIdx::new(position);
                values.push(*known_values.entry((tag, text)).or_insert_with(|| locations.add_value(tag)));
            }
            let location = *known_locations.entry(values).or_insert_with_key(|values| locations.add_location(values));
            locations.add_process(location, members);
        }
        locations.ring = locations.interleave(index);
        locations
    }

    pub(super) fn of(&self, member: MemberIdx) -> LocationIdx {
        self.of_member[member]
    }

    /// Returns the tags that have at most `count` values.
    pub(super) fn tags_with_at_most(&self, count: usize) -> Vec<String> {
        let with_counts = self.tags.iter().zip(self.value_counts.items());
        with_counts.filter(|(_, values)| **values <= count).map(|(tag, _)| tag.clone()).collect()
    }

    fn add_value(&mut self, tag: TagIdx) -> ValueIdx {
        self.value_counts[tag] += 1;
        self.values.push(TagValue { tag, process_count: 0 })
    }

    fn add_location(&mut self, values: &[ValueIdx]) -> LocationIdx {
        self.all.push(Location { values: values.to_vec(), process_count: 0, members: Vec::new() })
    }

    fn add_process(&mut self, idx: LocationIdx, members: &[MemberIdx]) {
        let location = &mut self.all[idx];
        location.process_count += 1;
        location.members.extend(members);
        for value in &location.values {
            self.values[*value].process_count += 1;
        }
        for member in members {
            self.of_member[*member] = idx;
        }
    }

    fn interleave(&self, index: &GroupIndex<'_>) -> Vec<MemberIdx> {
        let mut by_location = self.all.map(|_| Vec::new());
        for member in alternate(index.processes.items()) {
            by_location[self.of(member)].push(member);
        }
        alternate(by_location.items())
    }
}

/// Merges lists so that the members of each list are evenly spaced.
fn alternate(lists: &[Vec<MemberIdx>]) -> Vec<MemberIdx> {
    let total: usize = lists.iter().map(Vec::len).sum();
    let mut spaced = Vec::with_capacity(total);
    for list in lists {
        for (rank, member) in list.iter().enumerate() {
            spaced.push((rank.saturating_mul(total) / list.len(), *member));
        }
    }
    spaced.sort_by_key(|(position, _)| *position);
    spaced.into_iter().map(|(_, member)| member).collect()
}
