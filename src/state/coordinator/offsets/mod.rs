//! Committed offsets for all group types: `OffsetCommit`, `TxnOffsetCommit`, `OffsetFetch`, `OffsetDelete` and offset
//! expiration. Kafka's counterpart is `OffsetMetadataManager`.
//!
//! Rules that depend on the group type are in [`group_rules`]. The other modules treat all types alike.

pub(crate) mod commit;
pub(crate) mod delete;
mod drained_groups;
pub mod expiry;
pub(super) mod fence;
pub(crate) mod fetch;
mod group_rules;
mod pending;
pub(super) mod remote;
mod state;
mod step;
pub(crate) mod topic_deletion;
mod topic_lookup;
mod topic_offsets;
pub mod txn_commit;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub(crate) use drained_groups::DrainedGroups;
pub(crate) use pending::{OpenTransactions, PendingOffsets};
pub(crate) use state::OffsetIndex;
pub(super) use state::offset_bytes;
pub use state::{GroupOffsets, TopicKey};
pub use topic_offsets::CommittedOffset;

use streamkeeper_base::types::{GroupId, Lsn, ProducerId, TopicName};

use super::{Coordinator, OffsetCommitValue};

/// Replays [`Record::OffsetCommit`](super::Record::OffsetCommit). An offset for an unknown group creates a simple
/// group. Deleting a simple group's last offset removes the group, although [`DrainedGroups`] keeps its id for a while.
pub(super) fn replay(
    coordinator: &mut Coordinator,
    lsn: Lsn,
    group_id: &GroupId,
    topic: &TopicName,
    partition: i32,
    value: Option<&OffsetCommitValue>,
) {
    if value.is_some() && !coordinator.groups.contains_key(group_id) {
        coordinator.groups.insert(group_id.clone(), super::Group::default());
    }
    let Some(group) = coordinator.groups.get_mut(group_id) else { return };
    replay_in_group(group, &mut coordinator.offset_index, lsn, (group_id, topic, partition), value);
    if group.holds_no_state() {
        coordinator.groups.remove(group_id);
    }
}

/// Applies an offset record or its tombstone to an existing group. The caller creates or removes the group.
pub(super) fn replay_in_group(
    group: &mut super::Group,
    offset_index: &mut OffsetIndex,
    lsn: Lsn,
    key: state::OffsetKey<'_>,
    value: Option<&OffsetCommitValue>,
) {
    group.lsn = group.lsn.max(lsn);
    match value {
        Some(value) => group.offsets.insert(offset_index, lsn, key, value),
        None => group.offsets.remove(offset_index, key),
    }
}

/// Replays [`Record::PendingOffset`](super::Record::PendingOffset). Like a committed offset, a pending offset can
/// create a simple group, and its tombstone can remove one.
pub(super) fn replay_pending(
    coordinator: &mut Coordinator,
    lsn: Lsn,
    group_id: &GroupId,
    topic_partition: (&TopicName, i32),
    producer_id: ProducerId,
    value: Option<&OffsetCommitValue>,
) {
    if value.is_some() && !coordinator.groups.contains_key(group_id) {
        coordinator.groups.insert(group_id.clone(), super::Group::default());
    }
    let Some(group) = coordinator.groups.get_mut(group_id) else { return };
    group.lsn = group.lsn.max(lsn);
    coordinator.open_transactions.apply(&mut group.pending, lsn, group_id, topic_partition, producer_id, value);
    if group.holds_no_state() {
        coordinator.groups.remove(group_id);
    }
}
