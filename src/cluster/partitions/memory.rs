//! Estimates the memory of each topic's partition state, and checks that a batch fits into `memory.state.bytes`.

use std::collections::BTreeMap;

use streamkeeper_base::memory::{StateKind, StateShare};
use streamkeeper_base::types::{ProducerId, TopicId};
use streamkeeper_state::Env;

use super::{Append, PartitionStates};

/// A partition with records, including its log and its first segment.
pub(super) const PARTITION_BYTES: usize = 2_600;
/// One producer in one partition.
pub(super) const PRODUCER_BYTES: usize = 640;
/// An aborted transaction in one partition, including the log's index of it.
pub(super) const ABORTED_BYTES: usize = 256;
/// A stored leader epoch of one partition, including the log's copy.
pub(super) const EPOCH_BYTES: usize = 256;

/// An amount of memory for each topic.
#[derive(Debug, Default)]
pub(super) struct TopicBytes {
    by_topic: BTreeMap<TopicId, usize>,
    total: usize,
}

impl TopicBytes {
    pub(super) fn add(&mut self, topic: TopicId, bytes: usize) {
        *self.by_topic.entry(topic).or_default() += bytes;
        self.total += bytes;
    }

    pub(super) fn subtract(&mut self, topic: TopicId, bytes: usize) {
        let topic_bytes = self.by_topic.get_mut(&topic).expect("the bytes have been added");
        *topic_bytes -= bytes;
        self.total -= bytes;
        if *topic_bytes == 0 {
            self.by_topic.remove(&topic);
        }
    }

    pub(super) fn remove(&mut self, topic: TopicId) {
        self.total -= self.by_topic.remove(&topic).unwrap_or(0);
    }

    fn of(&self, topic: TopicId) -> usize {
        self.by_topic.get(&topic).copied().unwrap_or(0)
    }
}

impl PartitionStates {
    /// The partitions' share of the memory for state.
    pub fn memory(&self, env: &Env) -> StateShare {
        env.state_share(StateKind::Partitions, self.writer_bytes.total + self.aborted_bytes.total)
    }

    /// Whether there is memory for `count` markers that are each the first write to their partition.
    pub(super) fn has_memory_for_markers(&self, env: &Env, topic: TopicId, count: usize) -> bool {
        self.memory(env).may_grow(self.writer_bytes.of(topic), count * (PARTITION_BYTES + PRODUCER_BYTES))
    }

    /// Whether there is memory for the state that a client's batch adds: a partition's first records, a new producer, or
    /// a transaction that may be aborted. Those of a topic's transactions count apart, so that leaked producers do not
    /// stop the transactions of its existing producers.
    pub fn has_memory_for(&self, env: &Env, Append { partition, meta, .. }: &Append) -> bool {
        let share = self.memory(env);
        if share.is_ample(PARTITION_BYTES + PRODUCER_BYTES + ABORTED_BYTES) {
            return true;
        }
        let producer = self.producers.get(&(*partition, meta.producer_id));
        let is_new_partition = !self.partitions.contains_key(partition);
        let is_new_producer = meta.producer_id >= ProducerId(0) && producer.is_none();
        let is_new_transaction =
            meta.is_transactional && producer.is_none_or(|producer| producer.txn_first_offset().is_none());

        let added_bytes =
            usize::from(is_new_partition) * PARTITION_BYTES + usize::from(is_new_producer) * PRODUCER_BYTES;
        let topic = partition.topic_id;
        share.may_grow(self.writer_bytes.of(topic), added_bytes)
            && share.may_grow(self.aborted_bytes.of(topic), usize::from(is_new_transaction) * ABORTED_BYTES)
    }
}
