//! Estimates the memory that groups take, and rejects changes that do not fit into their share of `memory.state.bytes`.
//!
//! The estimates depend only on the stored records, so they are the same after a restart. They include the soft state
//! that follows from those records, such as timers. `benches/state_cost.py` measures the real costs.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use streamkeeper_base::memory::{StateKind, StateShare, overflow_bytes};
use streamkeeper_base::types::GroupId;

use super::capacity::NO_ROOM;
use super::streams::StreamsGroup;
use super::{Coordinator, Group, GroupError, GroupKind, Record, offsets};
use crate::{Env, StoredSize};

/// A group that has only offsets, without those and its id.
const SIMPLE_GROUP_BYTES: usize = 512;
/// Any other group. Most of it is the first node of each of its maps.
pub(super) const TYPED_GROUP_BYTES: usize = 6 * 1024;
/// A record without its ids and its value. A member has three records.
const RECORD_BYTES: usize = 384;
/// A decoded value and its indexes take up to this many times the encoded size.
const VALUE_FACTOR: usize = 8;
/// The factor for a member's target assignment. It covers the current assignment and the index of owners too, because those
/// grow later and cannot be rejected.
const TARGET_FACTOR: usize = 40;
/// The factor for a share group's list of partitions. Four bytes of it stand for a whole share partition, with the few
/// records in flight that it may always have.
const SHARE_PARTITIONS_FACTOR: usize = 256;
/// The memory of a member's target assignment with about 40 partitions or tasks.
const SMALL_ASSIGNMENT_BYTES_MAX: usize = 8 * 1024;

/// The encoded size of a task in an assignment.
const TASK_BYTES: usize = 4;

/// The memory that is set aside for streams groups that have been admitted and wait for their first assignment. Without it,
/// a burst of new groups would fill the share, and none of them could be assigned.
#[derive(Debug, Default)]
pub(super) struct AwaitedAssignments {
    by_group: BTreeMap<GroupId, usize>,
    bytes: usize,
}

impl AwaitedAssignments {
    /// Sets memory aside for the assignment of a group that gets its first member, or fails if it would not fit.
    pub(super) fn reserve(
        &mut self,
        coordinator: &Coordinator,
        env: &Env,
        group_id: &GroupId,
        task_count: usize,
    ) -> Result<(), GroupError> {
        let bytes = task_count * TASK_BYTES * (TARGET_FACTOR + 1);
        if bytes <= SMALL_ASSIGNMENT_BYTES_MAX {
            return Ok(());
        }
        self.bytes -= self.by_group.remove(group_id).unwrap_or(0);
        let share = coordinator.memory(env);
        let fits =
            |reserved: usize| StateShare { used_bytes: share.used_bytes + reserved, ..share }.may_add_owner(bytes);
        if !fits(self.bytes) {
            self.by_group.retain(|id, _| coordinator.streams_group(id).is_some_and(StreamsGroup::awaits_tasks));
            self.bytes = self.by_group.values().sum();
            if !fits(self.bytes) {
                return Err(GroupError::new(NO_ROOM, StateKind::Groups.shortage()));
            }
        }
        self.by_group.insert(group_id.clone(), bytes);
        self.bytes += bytes;
        Ok(())
    }
}

/// The estimated memory of each of a group's records, except offsets.
#[derive(Debug, Default)]
pub(super) struct RecordSizes {
    /// Keyed by a hash of the record's key. A collision only makes the estimate smaller.
    by_key: BTreeMap<u64, usize>,
    bytes: usize,
}

impl RecordSizes {
    /// Accounts for a record that has been replayed.
    pub(super) fn apply(&mut self, record: &Record) {
        let Some(key) = key_hash(record) else { return };
        let bytes = bytes_of(record);
        let replaced = if bytes == 0 { self.by_key.remove(&key) } else { self.by_key.insert(key, bytes) };
        self.bytes = self.bytes + bytes - replaced.unwrap_or(0);
    }
}

fn key_hash(record: &Record) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    record.key_in_group()?.hash(&mut hasher);
    Some(hasher.finish())
}

/// The memory that a record's key takes once the record is replayed. A pending offset counts as the committed offset that
/// it will become.
fn bytes_of(record: &Record) -> usize {
    if let Record::OffsetCommit { group, topic, value, .. } | Record::PendingOffset { group, topic, value, .. } = record
    {
        return value.as_ref().map_or(0, |value| offsets::offset_bytes(group, topic, &value.metadata));
    }
    let Some((_, part)) = record.key_in_group().filter(|_| !record.is_tombstone()) else { return 0 };
    let factor = match record {
        Record::ShareGroupStatePartitionMetadata { group, .. } => {
            SHARE_PARTITIONS_FACTOR + overflow_bytes(group, 0, 0) / 4
        }
        Record::ConsumerGroupTargetAssignmentMember { .. } | Record::StreamsGroupTargetAssignmentMember { .. } => {
            TARGET_FACTOR
        }
        Record::ConsumerGroupCurrentMemberAssignment { .. } | Record::StreamsGroupCurrentMemberAssignment { .. } => 1,
        _ => VALUE_FACTOR,
    };
    let (_, value_bytes) = record.key_and_value_bytes();
    // The factor covers the KV store's memory for a large value.
    let key_bytes = record.group().len() + 2 * part.len() + overflow_bytes(record.group(), part.len(), 0);
    RECORD_BYTES + key_bytes + factor * value_bytes
}

/// Returns the record's memory if it may be rejected: it holds what a client has supplied, or a large part of what a client
/// has subscribed to. All other records are always written, so that small groups can always rebalance.
fn requested_bytes(record: &Record) -> Option<usize> {
    use Record as R;
    match record {
        R::OffsetCommit { .. }
        | R::PendingOffset { .. }
        | R::GroupMetadata { .. }
        | R::ConsumerGroupMemberMetadata { .. }
        | R::ShareGroupMemberMetadata { .. }
        | R::ShareGroupStatePartitionMetadata { .. }
        | R::StreamsGroupMemberMetadata { .. }
        | R::StreamsGroupTopology { .. }
        | R::StreamsGroupTopologyDescription { .. } => Some(bytes_of(record)),
        R::ConsumerGroupRegularExpression { .. }
        | R::ConsumerGroupTargetAssignmentMember { .. }
        | R::StreamsGroupTargetAssignmentMember { .. } => {
            Some(bytes_of(record)).filter(|bytes| *bytes > SMALL_ASSIGNMENT_BYTES_MAX)
        }
        _ => None,
    }
}

impl Group {
    /// The group's estimated memory, including its offsets.
    pub(super) fn memory_bytes(&self, group_id: &str) -> usize {
        let base = if matches!(self.kind, GroupKind::Simple) { SIMPLE_GROUP_BYTES } else { TYPED_GROUP_BYTES };
        base + 4 * group_id.len() + self.record_sizes.bytes + self.offsets.memory_bytes() + self.pending.memory_bytes()
    }

    /// The memory that `record` frees by replacing the current value of its key.
    fn replaced_bytes(&self, record: &Record) -> usize {
        match record {
            // Each transaction adds its own pending offset.
            Record::PendingOffset { topic, partition, .. } if self.pending.contains_by_name(topic, *partition) => 0,
            Record::OffsetCommit { group, topic, partition, .. }
            | Record::PendingOffset { group, topic, partition, .. } => {
                self.offsets.bytes_of((group, topic, *partition))
            }
            _ => key_hash(record).and_then(|key| self.record_sizes.by_key.get(&key).copied()).unwrap_or(0),
        }
    }
}

impl Coordinator {
    /// The groups' share of the memory for state.
    pub fn memory(&self, env: &Env) -> StateShare {
        env.state_share(StateKind::Groups, self.memory_bytes)
    }

    /// Whether the group may grow by `added_bytes` of encoded member metadata that is not stored yet.
    pub(super) fn may_grow(&self, env: &Env, group_id: &str, added_bytes: usize) -> bool {
        self.memory(env).may_grow(self.memory_bytes_of(group_id), VALUE_FACTOR * added_bytes)
    }

    /// Fails if `records`, which belong to one group, make it larger than it may be.
    pub(super) fn check_memory(&self, env: &Env, records: &[Record]) -> Result<(), GroupError> {
        let Some(group_id) = records.first().map(Record::group) else { return Ok(()) };
        let written_bytes: usize = records.iter().filter_map(requested_bytes).sum();
        let share = self.memory(env);
        if share.is_ample(written_bytes) {
            return Ok(());
        }
        let group = self.groups.get(group_id);
        let requested = records.iter().filter(|record| requested_bytes(record).is_some());
        let replaced_bytes = group.map_or(0, |group| requested.map(|record| group.replaced_bytes(record)).sum());
        if share.may_grow(self.memory_bytes_of(group_id), written_bytes.saturating_sub(replaced_bytes)) {
            return Ok(());
        }
        Err(GroupError::new(NO_ROOM, StateKind::Groups.shortage()))
    }

    pub(super) fn memory_bytes_of(&self, group_id: &str) -> usize {
        self.groups.get(group_id).map_or(0, |group| group.memory_bytes(group_id))
    }
}
