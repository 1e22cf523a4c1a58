//! Renders committed offsets and classic groups as the records that Kafka keeps in `__consumer_offsets`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use streamkeeper_base::types::topic_names::offsets_partition_of;
use streamkeeper_base::types::{GroupId, Lsn};
use streamkeeper_state::coordinator::classic::records::GroupMetadataValue;
use streamkeeper_state::coordinator::offsets::{CommittedOffset, TopicKey};
use streamkeeper_state::coordinator::{Coordinator, Group, GroupType, Record};

use super::format::{self, Key};

/// A page is full once its keys and values have this size.
pub const PAGE_BYTES: usize = 512 * 1024;
/// The maximum number of groups that one page of the state visits, including those that it skips.
const PAGE_GROUPS_MAX: usize = 10_000;

/// A key, and its value unless the record is a tombstone.
pub type PageRecord = (Vec<u8>, Option<Vec<u8>>);

/// The records for one journal entry, as a batch for each partition of the topic.
#[derive(Debug)]
pub struct Page {
    partition_count: i32,
    batches: BTreeMap<i32, Vec<PageRecord>>,
    bytes: usize,
}

/// Where the next page of the state begins.
#[derive(Clone, Debug)]
pub struct Cursor {
    group: GroupId,
    /// The first offset of the group that remains. `None` if the whole group remains, including its metadata.
    offset: Option<(TopicKey, i32)>,
}

/// The keys read from a range of one partition. A key needs a tombstone if the coordinator no longer has it.
#[derive(Debug, Default)]
pub struct SeenKeys {
    /// The keys whose last record has a value.
    with_value: BTreeSet<Vec<u8>>,
    /// The groups that have had an offset record since their last group tombstone. Readers of the topic learn of a
    /// group from its offsets, so these groups need a tombstone when they are deleted, even if they have no group
    /// record.
    groups: BTreeSet<GroupId>,
    bytes: usize,
}

impl SeenKeys {
    /// Takes note of the next record.
    pub fn add(&mut self, encoded: &[u8], is_tombstone: bool) {
        let Some(key) = Key::decode(encoded) else { return };
        if is_tombstone {
            let had_value = self.with_value.remove(encoded);
            if had_value {
                self.bytes -= encoded.len();
            }
        } else if !self.with_value.contains(encoded) {
            self.with_value.insert(encoded.to_vec());
            self.bytes += encoded.len();
        }
        match key {
            Key::Offset { group, .. } if !self.groups.contains(group) => {
                self.groups.insert(group.into());
                self.bytes += group.len();
            }
            Key::Group(group) if is_tombstone && self.groups.contains(group) => {
                self.groups.remove(group);
                self.bytes -= group.len();
            }
            Key::Offset { .. } | Key::Group(_) => {}
        }
    }

    /// Whether the tombstones of these keys could fill a page.
    pub const fn is_full(&self) -> bool {
        self.bytes >= PAGE_BYTES
    }
}

impl Page {
    pub const fn new(partition_count: i32) -> Self {
        Self { partition_count, batches: BTreeMap::new(), bytes: 0 }
    }

    /// Each partition that has records, with its batch.
    pub fn into_batches(self) -> BTreeMap<i32, Vec<PageRecord>> {
        self.batches
    }

    /// Whether a change may need tombstones in the topic.
    pub const fn is_deletion(record: &Record) -> bool {
        matches!(
            record,
            Record::OffsetCommit { value: None, .. }
                | Record::GroupMetadata { value: None, .. }
                | Record::GroupDeleted { .. }
        )
    }

    /// Adds the records for a change that `coordinator` is about to replay. Returns `false` if they do not all fit.
    pub fn add_change(&mut self, coordinator: &Coordinator, record: &Record) -> bool {
        match record {
            Record::OffsetCommit { group, topic, partition, value: Some(value) } => {
                self.add_offset(group, topic, &CommittedOffset::new(Lsn(0), *partition, value))
            }
            Record::OffsetCommit { group, topic, partition, value: None } => {
                self.add(Key::Offset { group, topic, partition: *partition }, None)
            }
            Record::GroupMetadata { group, value } => self.add_group(group, value.as_ref()),
            Record::GroupDeleted { group: id } => match coordinator.groups().get(id) {
                Some(group) => self.add_tombstones_of(id, group),
                // A simple group, which left the hard state with its last offset.
                None => self.add_group(id, None),
            },
            _ => true,
        }
    }

    /// Adds the state of the groups that last changed at or after `since`, beginning at `cursor`. Returns where to
    /// continue if the page does not reach the end.
    pub fn add_state(&mut self, coordinator: &Coordinator, since: Lsn, cursor: Option<&Cursor>) -> Option<Cursor> {
        let start = cursor.map_or(Bound::Unbounded, |cursor| Bound::Included(&cursor.group));
        for (visited, (id, group)) in coordinator.groups().range::<GroupId, _>((start, Bound::Unbounded)).enumerate() {
            if visited == PAGE_GROUPS_MAX || self.is_full() {
                return Some(Cursor { group: id.clone(), offset: None });
            }
            if group.lsn < since {
                continue;
            }

            let first = match cursor {
                Some(cursor) if cursor.group == *id => cursor.offset.as_ref(),
                _ => None,
            };
            if first.is_none()
                && let Some(metadata) = group.classic_metadata()
            {
                self.add_group(id, Some(metadata));
            }
            for (topic, offset) in group.offsets.iter_from(first) {
                let fits = self.add_offset(id, &topic.name, offset);
                if !fits {
                    return Some(Cursor { group: id.clone(), offset: Some((topic.clone(), offset.partition)) });
                }
            }
        }
        None
    }

    /// Adds the tombstones that `partition` lacks for the `keys` read from it. A key gets a tombstone if it has been
    /// deleted or if its group has moved to another partition. Offsets come first, because their keys sort first.
    pub fn add_missed_tombstones(&mut self, coordinator: &Coordinator, partition: i32, keys: SeenKeys) {
        let mut candidates = keys.with_value;
        let deleted_groups = keys.groups.iter().filter(|id| !coordinator.groups().contains_key(*id));
        candidates.extend(deleted_groups.filter_map(|id| Key::Group(id).encode()));
        for encoded in &candidates {
            let Some(key) = Key::decode(encoded) else { continue };
            // A group moves to another partition if partitions are added to the topic.
            let has_moved = offsets_partition_of(key.group(), self.partition_count) != partition;
            if has_moved || !has_value(coordinator, key) {
                self.push(partition, encoded, None);
            }
        }
    }

    const fn is_full(&self) -> bool {
        self.bytes >= PAGE_BYTES
    }

    /// Adds the tombstones of a group's offsets and then, for a classic group, the group's tombstone. Kafka uses the
    /// same order. Returns `false` if they do not all fit.
    fn add_tombstones_of(&mut self, id: &GroupId, group: &Group) -> bool {
        for (key, offset) in group.offsets.iter_from(None) {
            let fits = self.add(Key::Offset { group: id, topic: &key.name, partition: offset.partition }, None);
            if !fits {
                return false;
            }
        }
        if group.group_type() != GroupType::Classic {
            return true;
        }
        self.add_group(id, None)
    }

    fn add_offset(&mut self, group: &str, topic: &str, offset: &CommittedOffset) -> bool {
        self.add(Key::Offset { group, topic, partition: offset.partition }, format::offset_value(offset).as_deref())
    }

    fn add_group(&mut self, group: &str, metadata: Option<&GroupMetadataValue>) -> bool {
        self.add(Key::Group(group), metadata.and_then(format::group_value).as_deref())
    }

    /// Adds a record. Returns `false` if the page is already full. A key that Kafka's format cannot represent is
    /// skipped and counts as added.
    fn add(&mut self, key: Key<'_>, value: Option<&[u8]>) -> bool {
        if self.is_full() {
            return false;
        }
        if let Some(encoded) = key.encode() {
            self.push(offsets_partition_of(key.group(), self.partition_count), &encoded, value);
        }
        true
    }

    fn push(&mut self, partition: i32, key: &[u8], value: Option<&[u8]>) {
        self.bytes += key.len() + value.map_or(0, <[u8]>::len);
        self.batches.entry(partition).or_default().push((key.to_vec(), value.map(<[u8]>::to_vec)));
    }
}

/// Whether the coordinator's state has a value for this key.
fn has_value(coordinator: &Coordinator, key: Key<'_>) -> bool {
    let Some(group) = coordinator.groups().get(key.group()) else { return false };
    match key {
        Key::Offset { topic, partition, .. } => group.offsets.contains(&topic.into(), partition),
        Key::Group(_) => group.classic_metadata().is_some(),
    }
}
