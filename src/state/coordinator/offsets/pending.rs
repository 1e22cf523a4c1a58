//! Pending transactional offsets, as in Kafka's `OffsetMetadataManager`: offsets committed in a transaction that is
//! still open. `OffsetFetch` never returns them, and a `require_stable` fetch gets `UNSTABLE_OFFSET_COMMIT`.
//!
//! When the transaction commits, each pending offset becomes the committed offset unless a newer one has been committed
//! meanwhile. Offsets are ordered by when the broker received them, not by when their transactions ended.

use std::collections::BTreeMap;

use streamkeeper_base::memory::overflow_bytes;
use streamkeeper_base::types::{GroupId, Lsn, MetadataImage, ProducerId, TopicImage, TopicName};

use crate::Limits;
use crate::coordinator::members::Counts;
use crate::coordinator::{Coordinator, Group, OffsetCommitValue, Record};

/// The pending offsets of one group.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct PendingOffsets {
    by_partition: BTreeMap<(TopicName, i32), BTreeMap<ProducerId, Pending>>,
    /// The sum of [`pending_bytes`].
    bytes: usize,
}

/// The memory of a pending offset. Most of it is the first node of its partition's map.
fn pending_bytes(group: &GroupId, topic: &TopicName, value: &OffsetCommitValue) -> usize {
    1_400 + value.metadata.len() + overflow_bytes(group, topic.len(), value.metadata.len())
}

#[derive(Debug, PartialEq, Eq)]
struct Pending {
    lsn: Lsn,
    value: OffsetCommitValue,
}

impl PendingOffsets {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_partition.is_empty()
    }

    /// The estimated memory of all pending offsets.
    pub(in crate::coordinator) fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the partition has a pending offset under the topic's current id.
    pub(in crate::coordinator) fn contains(&self, topic: &TopicImage, partition: i32) -> bool {
        self.producer_of(topic, partition).is_some()
    }

    /// A producer that has such an offset.
    pub(in crate::coordinator) fn producer_of(&self, topic: &TopicImage, partition: i32) -> Option<ProducerId> {
        let mut by_producer = self.by_partition.get(&(topic.name.clone(), partition))?.iter();
        by_producer.find(|(_, pending)| pending.value.topic_id == topic.id).map(|(producer_id, _)| *producer_id)
    }

    /// Whether the partition has a pending offset under this topic name, for any topic id.
    pub(in crate::coordinator) fn contains_by_name(&self, topic: &TopicName, partition: i32) -> bool {
        self.by_partition.contains_key(&(topic.clone(), partition))
    }

    /// Returns tombstones for all of a partition's pending offsets.
    pub(super) fn tombstones(&self, group: &GroupId, topic: &TopicName, partition: i32) -> Vec<Record> {
        let by_producer = self.by_partition.get(&(topic.clone(), partition)).into_iter().flatten();
        by_producer.map(|(producer_id, _)| tombstone(group, topic, partition, *producer_id)).collect()
    }
}

fn tombstone(group: &GroupId, topic: &TopicName, partition: i32, producer_id: ProducerId) -> Record {
    Record::PendingOffset { group: group.clone(), topic: topic.clone(), partition, producer_id, value: None }
}

/// For each open transaction, the groups it has pending offsets in and the total size of those offsets.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct OpenTransactions(BTreeMap<ProducerId, OpenTransaction>);

#[derive(Debug, Default, PartialEq, Eq)]
struct OpenTransaction {
    /// The number of pending offsets in each group.
    groups: Counts<GroupId>,
    bytes: usize,
}

impl OpenTransactions {
    /// Applies a pending offset record, or its tombstone, to a group's pending offsets and to this index.
    pub(super) fn apply(
        &mut self,
        pending: &mut PendingOffsets,
        lsn: Lsn,
        group: &GroupId,
        (topic, partition): (&TopicName, i32),
        producer_id: ProducerId,
        value: Option<&OffsetCommitValue>,
    ) {
        let key = (topic.clone(), partition);
        let previous = if let Some(value) = value {
            self.add_offset(producer_id, group, completion_bytes(group, topic, value));
            pending.bytes += pending_bytes(group, topic, value);
            let new = Pending { lsn, value: value.clone() };
            pending.by_partition.entry(key).or_default().insert(producer_id, new)
        } else {
            let by_producer = pending.by_partition.get_mut(&key);
            let removed = by_producer.and_then(|by_producer| by_producer.remove(&producer_id));
            if pending.by_partition.get(&key).is_some_and(BTreeMap::is_empty) {
                pending.by_partition.remove(&key);
            }
            removed
        };
        if let Some(old) = previous {
            pending.bytes -= pending_bytes(group, topic, &old.value);
            self.remove_offset(producer_id, group, completion_bytes(group, topic, &old.value));
        }
    }

    /// Removes a deleted group's pending offsets from this index.
    pub(crate) fn on_group_deleted(&mut self, group: &GroupId, pending: &PendingOffsets) {
        for ((topic, _), by_producer) in &pending.by_partition {
            for (producer_id, pending) in by_producer {
                self.remove_offset(*producer_id, group, completion_bytes(group, topic, &pending.value));
            }
        }
    }

    fn add_offset(&mut self, producer_id: ProducerId, group: &GroupId, bytes: usize) {
        let transaction = self.0.entry(producer_id).or_default();
        transaction.bytes += bytes;
        transaction.groups.increment(group);
    }

    fn remove_offset(&mut self, producer_id: ProducerId, group: &GroupId, bytes: usize) {
        let transaction = self.0.get_mut(&producer_id).expect("every pending offset has a transaction");
        transaction.bytes -= bytes;
        transaction.groups.decrement(group);
        if transaction.groups.is_empty() {
            assert_eq!(transaction.bytes, 0, "the size of a transaction is that of its offsets");
            self.0.remove(&producer_id);
        }
    }

    /// Whether the transaction can add `records`, counting all its groups. Ending a transaction cannot be rejected or
    /// split, so its offsets are limited as they arrive. They get half of a decision, and the markers get the rest.
    pub(super) fn has_capacity(&self, limits: Limits, producer_id: ProducerId, records: &[Record]) -> bool {
        let mut bytes = self.0.get(&producer_id).map_or(0, |transaction| transaction.bytes);
        for record in records {
            if let Record::PendingOffset { group, topic, value: Some(value), .. } = record {
                bytes += completion_bytes(group, topic, value);
            }
        }
        records.is_empty() || bytes <= limits.decision_bytes / 2
    }
}

/// What a pending offset adds to the end of its transaction: the committed offset, and its own tombstone.
fn completion_bytes(group: &GroupId, topic: &TopicName, value: &OffsetCommitValue) -> usize {
    /// The size of both records without their strings.
    const FIXED_BYTES: usize = 256;
    2 * (group.len() + topic.len()) + value.metadata.len() + FIXED_BYTES
}

impl Coordinator {
    /// Whether the producer has pending offsets in any group.
    pub fn has_pending_offsets(&self, producer_id: ProducerId) -> bool {
        self.open_transactions.0.contains_key(&producer_id)
    }

    /// Returns the records that commit or abort a producer's pending offsets in all groups. `image` must be the latest
    /// metadata image, because offsets of deleted topics are dropped.
    pub fn end_transaction(&self, image: &MetadataImage, producer_id: ProducerId, is_commit: bool) -> Vec<Record> {
        let Some(transaction) = self.open_transactions.0.get(&producer_id) else { return Vec::new() };
        let mut records = Vec::new();
        for group_id in transaction.groups.keys() {
            let group = self.groups.get(group_id).expect("a group with pending offsets exists");
            for ((topic, partition), by_producer) in &group.pending.by_partition {
                let Some(pending) = by_producer.get(&producer_id) else { continue };
                // Write the offset before the tombstone, or replay would remove a simple group in between.
                if is_commit && takes_effect(group, image, topic, *partition, pending) {
                    let value = OffsetCommitValue { sent: Some(pending.lsn), ..pending.value.clone() };
                    records.push(Record::OffsetCommit {
                        group: group_id.clone(),
                        topic: topic.clone(),
                        partition: *partition,
                        value: Some(value),
                    });
                }
                records.push(tombstone(group_id, topic, *partition, producer_id));
            }
        }
        records
    }
}

/// Whether a pending offset replaces the committed one: its topic still exists and no newer offset has been committed.
fn takes_effect(group: &Group, image: &MetadataImage, topic: &TopicName, partition: i32, pending: &Pending) -> bool {
    let topic_exists = image.topic(topic).is_some_and(|topic| topic.id == pending.value.topic_id);
    topic_exists && pending.lsn > group.offsets.last_received_lsn(topic, partition)
}
