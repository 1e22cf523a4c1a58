//! Hard state for committed offsets: each group's offsets, and an index across all groups.
//!
//! Kafka's counterpart is `OffsetMetadataManager.Offsets`. There is one committed offset per topic *name* and
//! partition. The topic *id* is stored with the offset, so that a re-created topic starts without offsets.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Bound, Range};

use streamkeeper_base::memory::overflow_bytes;
use streamkeeper_base::types::{GroupId, Lsn, TopicId, TopicImage, TopicName};

use super::topic_offsets::{CommittedOffset, TopicOffsets, capacity_increment};
use crate::coordinator::OffsetCommitValue;
use crate::coordinator::members::invariants::{Violation, require};

/// The memory of a group's entry for one topic, including the index, but without the offsets.
const TOPIC_BYTES: usize = 192;

/// The memory of a committed offset, including spare capacity and the allocator's overhead.
pub(in crate::coordinator) fn offset_bytes(group: &str, topic: &str, metadata: &str) -> usize {
    let bytes = if metadata.is_empty() { 64 } else { 96 + metadata.len() };
    bytes + overflow_bytes(group, topic.len(), metadata.len())
}

/// A topic's name and id at the time of the commit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicKey {
    pub name: TopicName,
    /// Zero if the id was unknown.
    pub(crate) id: TopicId,
}

impl TopicKey {
    /// Whether the offsets under this key belong to the topic that has the key's name and this id. Offsets that were
    /// stored without an id belong to any topic of that name.
    pub(crate) fn refers_to(&self, id: TopicId) -> bool {
        self.id == id || self.id.is_zero()
    }
}

/// Group, topic and partition.
pub(in crate::coordinator) type OffsetKey<'a> = (&'a GroupId, &'a TopicName, i32);

/// One group's committed offsets, sorted by topic and partition. The topics are not in a map, because most groups
/// consume so few that a B-tree's first node would be larger than the data.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct GroupOffsets {
    topics: VecDeque<(TopicKey, TopicOffsets)>,
    count: usize,
    /// The sum of [`offset_bytes`].
    bytes: usize,
}

/// A position in a reverse iteration over a group's offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) topic: TopicKey,
    pub(super) partition: i32,
}

impl GroupOffsets {
    /// The number of offsets across all topics.
    pub(crate) fn len(&self) -> usize {
        self.count
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The estimated memory of all offsets.
    pub(in crate::coordinator) fn memory_bytes(&self) -> usize {
        self.bytes + self.topics.len() * TOPIC_BYTES
    }

    /// The estimated memory of the partition's offset under this topic name, or 0 if it has none.
    pub(in crate::coordinator) fn bytes_of(&self, (group, name, partition): OffsetKey<'_>) -> usize {
        let committed_offsets = self.by_name(name).filter_map(|(_, offsets)| offsets.get(partition));
        committed_offsets.map(|offset| offset_bytes(group, name, offset.metadata())).sum()
    }

    /// Returns a partition's committed offset, ignoring offsets of a deleted topic that had the same name.
    pub(crate) fn get(&self, topic: &TopicImage, partition: i32) -> Option<&CommittedOffset> {
        let mut entries = self.by_name(&topic.name).filter(|(key, _)| key.refers_to(topic.id));
        entries.find_map(|(_, offsets)| offsets.get(partition))
    }

    /// The LSN at which the partition's latest offset was received, for any topic id. Zero if there is no offset.
    pub(super) fn last_received_lsn(&self, name: &TopicName, partition: i32) -> Lsn {
        let committed_offsets = self.by_name(name).filter_map(|(_, offsets)| offsets.get(partition));
        committed_offsets.map(|offset| offset.received_lsn).max().unwrap_or_default()
    }

    /// Whether the partition has an offset under this topic name, for any topic id.
    pub fn contains(&self, name: &TopicName, partition: i32) -> bool {
        self.by_name(name).any(|(_, offsets)| offsets.get(partition).is_some())
    }

    /// Iterates over all offsets in topic and partition order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&TopicKey, std::slice::Iter<'_, CommittedOffset>)> {
        self.topics.iter().map(|(key, offsets)| (key, offsets.iter()))
    }

    /// Iterates over the offsets in topic and partition order, beginning at `first`.
    pub fn iter_from<'a>(
        &'a self,
        first: Option<&'a (TopicKey, i32)>,
    ) -> impl Iterator<Item = (&'a TopicKey, &'a CommittedOffset)> {
        let start = first.map_or(0, |(topic, _)| self.topics.partition_point(|(key, _)| key < topic));
        self.topics.range(start..).flat_map(move |(key, offsets)| {
            let skipped = match first {
                Some((topic, partition)) if topic == key => offsets.below(*partition).len(),
                _ => 0,
            };
            offsets.iter().skip(skipped).map(move |offset| (key, offset))
        })
    }

    /// Returns the offsets stored under a topic name, one entry per topic id.
    pub(super) fn by_name(&self, name: &TopicName) -> impl Iterator<Item = &(TopicKey, TopicOffsets)> {
        self.topics.range(self.index_range(name))
    }

    /// Iterates in reverse over the offsets that precede `before`. Removing offsets in this order avoids shifting
    /// entries.
    pub(super) fn iter_back<'a>(
        &'a self,
        before: Option<&'a Position>,
    ) -> impl Iterator<Item = (&'a TopicKey, &'a CommittedOffset)> {
        let end = match before {
            Some(position) => self.topics.partition_point(|(key, _)| *key <= position.topic),
            None => self.topics.len(),
        };
        self.topics.range(..end).rev().flat_map(move |(key, offsets)| {
            let remaining = match before {
                Some(position) if position.topic == *key => offsets.below(position.partition),
                _ => offsets.as_slice(),
            };
            remaining.iter().rev().map(move |offset| (key, offset))
        })
    }

    /// Checks the order of the topics, the count and the group's entries in `index`.
    pub(in crate::coordinator) fn check(&self, group: &GroupId, index: &OffsetIndex) -> Result<(), Violation> {
        require(self.topics.iter().is_sorted_by(|(key, _), (next, _)| key < next), "the topics are sorted")?;
        let (mut count, mut bytes) = (0, 0);
        for (key, offsets) in &self.topics {
            require(!offsets.is_empty(), "a topic without offsets is removed")?;
            let is_indexed = index.groups.get(&key.name).is_some_and(|groups| groups.contains(group));
            require(is_indexed, "the index has the group under each of its topics")?;
            count += offsets.as_slice().len();
            bytes += offsets
                .as_slice()
                .iter()
                .map(|offset| offset_bytes(group, &key.name, offset.metadata()))
                .sum::<usize>();
        }
        require(self.bytes == bytes, "the size of every offset is counted")?;
        require(count == self.count, "every offset is counted")
    }

    /// The index range of all entries with this topic name.
    fn index_range(&self, name: &TopicName) -> Range<usize> {
        let start = self.topics.partition_point(|(key, _)| key.name < *name);
        let count = self.topics.range(start..).take_while(|(key, _)| key.name == *name).count();
        start..start + count
    }

    fn position(&self, name: &TopicName, id: TopicId) -> Result<usize, usize> {
        self.topics.binary_search_by(|(key, _)| (&key.name, key.id).cmp(&(name, id)))
    }

    fn get_mut(&mut self, name: &TopicName, id: TopicId, partition: i32) -> Option<&mut CommittedOffset> {
        let index = self.position(name, id).ok()?;
        let (_, offsets) = self.topics.get_mut(index)?;
        offsets.get_mut(partition)
    }

    pub(super) fn insert(
        &mut self,
        offset_index: &mut OffsetIndex,
        lsn: Lsn,
        (group, name, partition): OffsetKey<'_>,
        value: &OffsetCommitValue,
    ) {
        let offset = CommittedOffset::new(lsn, partition, value);
        self.bytes += offset_bytes(group, name, &value.metadata);
        if let Some(committed) = self.get_mut(name, value.topic_id, partition) {
            let replaced = std::mem::replace(committed, offset);
            self.bytes -= offset_bytes(group, name, replaced.metadata());
            return;
        }
        if self.by_name(name).any(|(key, _)| key.id != value.topic_id) {
            // The topic may have been re-created. Replace the offset stored under the old id instead of keeping both.
            self.remove(offset_index, (group, name, partition));
        }

        let is_new = match self.position(name, value.topic_id) {
            Ok(index) => {
                let (_, offsets) = self.topics.get_mut(index).expect("the search has found this index");
                offsets.insert(offset)
            }
            Err(index) => {
                let key = TopicKey { name: offset_index.add_group(name, group), id: value.topic_id };
                if self.topics.len() == self.topics.capacity() {
                    self.topics.reserve_exact(capacity_increment(self.topics.len()));
                }
                self.topics.insert(index, (key, TopicOffsets::single(offset)));
                true
            }
        };
        self.count += usize::from(is_new);
        offset_index.count += usize::from(is_new);
    }

    pub(super) fn remove(&mut self, offset_index: &mut OffsetIndex, (group, name, partition): OffsetKey<'_>) {
        self.bytes -= self.bytes_of((group, name, partition));
        for index in self.index_range(name).rev() {
            let (_, offsets) =
                self.topics.get_mut(index).expect("the index is valid, as only later entries were removed");
            let was_removed = offsets.remove(partition);
            if offsets.is_empty() {
                self.topics.remove(index);
                if self.index_range(name).is_empty() {
                    offset_index.remove_group(name, group);
                }
            }
            self.count -= usize::from(was_removed);
            offset_index.count -= usize::from(was_removed);
        }
    }
}

/// The total offset count, and an index from topic name to groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OffsetIndex {
    count: usize,
    /// The groups that have offsets for each topic name. The groups' `TopicKey`s share the allocation of this map's
    /// key.
    groups: BTreeMap<TopicName, BTreeSet<GroupId>>,
}

impl OffsetIndex {
    /// The number of committed offsets across all groups.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Iterates in order over the groups that have offsets for this topic name, starting after `after`.
    pub(super) fn groups_of(
        &self,
        name: &TopicName,
        after: Option<&GroupId>,
    ) -> impl Iterator<Item = &GroupId> + use<'_> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        self.groups.get(name).map(|groups| groups.range::<GroupId, _>(range)).unwrap_or_default()
    }

    /// Removes a deleted group's offsets from this index.
    pub(crate) fn on_group_deleted(&mut self, group: &GroupId, offsets: &GroupOffsets) {
        self.count -= offsets.count;
        for (key, _) in &offsets.topics {
            self.remove_group(&key.name, group);
        }
    }

    /// Adds `group` to the topic's entry. Returns the shared copy of the topic name.
    fn add_group(&mut self, name: &TopicName, group: &GroupId) -> TopicName {
        let entry = self.groups.entry(name.clone());
        let shared_name = entry.key().clone();
        entry.or_default().insert(group.clone());
        shared_name
    }

    fn remove_group(&mut self, name: &TopicName, group: &GroupId) {
        let Some(groups) = self.groups.get_mut(name) else { return };
        groups.remove(group);
        if groups.is_empty() {
            self.groups.remove(name);
        }
    }
}
