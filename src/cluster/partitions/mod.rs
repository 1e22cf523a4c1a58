//! The state machine (see [`crate`]) for partition state: each partition's log start offset, log end offset,
//! producer state, transactions and leader epochs.
//!
//! Offsets are assigned here, before a batch is journaled, so the journal, the segments and all readers agree on them.
//! A partition that has never been written to has no entry, and both of its offsets are 0. The cluster metadata
//! ([`Env::image`]) determines whether a partition exists.
//!
//! Loading first replays the checkpointed records (`LogStartOffset`, `LogEndOffset`, `Producer`) in any order. It then
//! replays the later journal records, with appends and producer expirations interleaved in LSN order.

mod aborted;
mod append;
mod epochs;
mod expire;
mod invariants;
mod memory;
mod producer;
mod records;
mod transactions;

#[cfg(test)]
mod model_tests;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;
use memory::{ABORTED_BYTES, EPOCH_BYTES, PARTITION_BYTES, PRODUCER_BYTES, TopicBytes};

pub use producer::ProducerDescription;
use producer::ProducerState;
pub use records::{
    AbortedTransactionValue, LeaderEpochValue, LogEndOffsetValue, LogStartOffsetValue, ProducerStateValue, Record,
};
pub use transactions::TxnMarker;

use streamkeeper_base::types::{ErrorCode, Lsn, Offset, ProducerId, TimestampMs, TopicId, TopicPartition};
pub(crate) use streamkeeper_batch::BatchMeta;

use streamkeeper_state::{Decision, Env, ReplyTo, StateMachine};

/// The hard state of all partitions.
#[derive(Debug, Default)]
pub struct PartitionStates {
    partitions: BTreeMap<TopicPartition, PartitionState>,
    /// The state of each idempotent producer in each partition it has written to.
    producers: BTreeMap<(TopicPartition, ProducerId), ProducerState>,
    /// Open transactions, keyed by first offset. Derived from `producers`.
    open_transactions: BTreeMap<(TopicPartition, Offset), ProducerId>,
    /// Aborted transactions, keyed by the offset of the abort marker.
    aborted: BTreeMap<(TopicPartition, Offset), AbortedTransactionValue>,
    /// The start offset of each leader epoch that began with a rollback.
    leader_epochs: BTreeMap<(TopicPartition, i32), Offset>,
    /// The estimated memory of `partitions`, `producers` and `leader_epochs`.
    writer_bytes: TopicBytes,
    /// The estimated memory of `aborted`.
    aborted_bytes: TopicBytes,
    /// LSN of the last change to any partition.
    lsn: Lsn,
}

/// The log start offset and log end offset of one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionState {
    /// The offset that the next record will be assigned.
    pub log_end_offset: Offset,
    /// The first offset that can still be read.
    pub log_start_offset: Offset,
    /// LSN of the last change to the log start offset.
    pub(crate) log_start_lsn: Lsn,
    /// LSN of the last change to either offset.
    pub(crate) lsn: Lsn,
}

/// Soft state: the progress of the producer expiration scan, and the aborted transactions still to be removed.
#[derive(Debug, Default)]
pub struct Soft {
    expiration_scan: expire::ExpirationScan,
    aborted_backlog: aborted::Backlog,
    /// Producers from this id on are newer than the startup and than the last deletion of a topic. An older producer may
    /// continue its sequence in an empty partition, because it has written to an earlier topic of the same name.
    pub first_new_producer_id: Option<ProducerId>,
}

/// Inputs to the partition state machine.
#[derive(Debug)]
pub enum Input {
    /// Append one validated batch.
    Append(Append),
    /// End a producer's transaction in one partition at an administrator's request (`WriteTxnMarkers`).
    WriteMarker { to: ReplyTo, partition: TopicPartition, marker: TxnMarker },
    /// List the producers that have state in a partition.
    DescribeProducers { to: ReplyTo, partition: TopicPartition },
    /// Advance the log start offset (`DeleteRecords`, retention). An offset of -1 means the log end offset.
    AdvanceLogStartOffset { to: ReplyTo, partition: TopicPartition, offset: Offset },
    /// Remove the aborted transactions with these marker offsets, because compaction has removed all their records.
    RemoveAborted { partition: TopicPartition, markers: Vec<Offset> },
    /// Run the next step of removing the aborted transactions that are below their partition's log start offset.
    ExpireAborted,
    /// Expire producers that have been idle for `producer.id.expiration.ms`, a bounded number at a time.
    ExpireProducers,
    /// Remove the state of a bounded number of producers that have no open transaction, whether idle or not. The caller
    /// repeats this input to remove all of them.
    RemoveProducers,
    /// Store that the current leader epoch starts at the end of these partitions, because later records may be lost.
    MarkRollback(Vec<TopicPartition>),
}

/// A request to append a validated batch to a partition's log.
#[derive(Debug)]
pub struct Append {
    pub to: ReplyTo,
    pub partition: TopicPartition,
    pub meta: BatchMeta,
    /// The encoded batch. The state machine fills in its base offset.
    pub batch: Bytes,
    /// Whether the producer's epoch is bumped for each transaction (KIP-890), so that each transaction starts at
    /// sequence 0.
    pub has_epoch_per_transaction: bool,
}

/// Replies from the partition state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The batch was appended, either now or (for a duplicate) earlier.
    Appended { base_offset: Offset, log_append_time: TimestampMs, log_start_offset: Offset },
    /// The resulting log start offset.
    LogStartOffset { low_watermark: Offset },
    /// The producers that have state in a partition.
    Producers(Vec<ProducerDescription>),
    /// The request was rejected. The log start offset is -1 in the cases where Kafka's response omits it.
    Rejected { error: ErrorCode, log_start_offset: Offset },
}

impl StateMachine for PartitionStates {
    type Input = Input;
    type View<'a> = ();
    type Record = Record;
    type Reply = Reply;
    type Effect = std::convert::Infallible;
    type Soft = Soft;
    type Scope = Option<TopicPartition>;

    fn decide(&self, soft: &mut Soft, env: &mut Env, (): (), input: Input) -> Decision<Self> {
        match input {
            Input::Append(append) => self.append(soft, env, append),
            Input::WriteMarker { to, partition, marker } => self.write_marker(env, to, partition, &marker),
            Input::DescribeProducers { to, partition } => self.describe_producers(env, to, partition),
            Input::AdvanceLogStartOffset { to, partition, offset } => {
                self.advance_log_start_offset(&mut soft.aborted_backlog, env, to, partition, offset)
            }
            Input::RemoveAborted { partition, markers } => self.remove_aborted(partition, &markers),
            Input::ExpireAborted => self.continue_aborted_backlog(&mut soft.aborted_backlog, env),
            Input::ExpireProducers => self.expire_producers(&mut soft.expiration_scan, env),
            Input::RemoveProducers => self.remove_producers(),
            Input::MarkRollback(partitions) => self.mark_rollback(env, &partitions),
        }
    }

    fn replay(&mut self, lsn: Lsn, record: &Record) {
        self.lsn = self.lsn.max(lsn);
        match record {
            Record::Append { partition, base_offset, meta, .. } => {
                self.replay_append(lsn, *partition, *base_offset, meta);
            }
            Record::LogStartOffset { partition, value } => self.replay_log_start_offset(lsn, *partition, *value),
            Record::LogEndOffset { partition, value } => self.replay_log_end_offset(lsn, *partition, *value),
            Record::Aborted { partition, last_offset, value: Some(value) } => {
                if self.aborted.insert((*partition, *last_offset), *value).is_none() {
                    self.aborted_bytes.add(partition.topic_id, ABORTED_BYTES);
                }
            }
            Record::Aborted { partition, last_offset, value: None } => {
                if self.aborted.remove(&(*partition, *last_offset)).is_some() {
                    self.aborted_bytes.subtract(partition.topic_id, ABORTED_BYTES);
                }
            }
            Record::LeaderEpoch { partition, epoch, value: Some(value) } => {
                if self.leader_epochs.insert((*partition, *epoch), value.start_offset).is_none() {
                    self.writer_bytes.add(partition.topic_id, EPOCH_BYTES);
                }
            }
            Record::LeaderEpoch { partition, epoch, value: None } => {
                if self.leader_epochs.remove(&(*partition, *epoch)).is_some() {
                    self.writer_bytes.subtract(partition.topic_id, EPOCH_BYTES);
                }
            }
            Record::Producer { partition, producer_id, value } => match value {
                Some(value) => self.replay_producer(*partition, *producer_id, |producer| {
                    *producer = ProducerState::from_value(lsn, value);
                }),
                None => self.remove_producer(*partition, *producer_id),
            },
        }
    }

    fn on_loaded(&self, env: &mut Env) -> Soft {
        Soft {
            expiration_scan: expire::ExpirationScan::on_loaded(self.lsn, env),
            aborted_backlog: self.rebuild_aborted_backlog(env),
            first_new_producer_id: None,
        }
    }

    fn next_deadline(soft: &Soft) -> Option<TimestampMs> {
        let deadlines = [soft.expiration_scan.next_deadline(), soft.aborted_backlog.next_deadline()];
        deadlines.into_iter().flatten().min()
    }

    fn pop_due(soft: &mut Soft, now: TimestampMs) -> Option<Input> {
        if soft.aborted_backlog.pop_due(now) {
            return Some(Input::ExpireAborted);
        }
        if soft.expiration_scan.pop_due(now) {
            return Some(Input::ExpireProducers);
        }
        None
    }

    fn scope(input: &Input) -> Option<TopicPartition> {
        match input {
            Input::Append(Append { partition, .. })
            | Input::AdvanceLogStartOffset { partition, .. }
            | Input::WriteMarker { partition, .. }
            | Input::DescribeProducers { partition, .. }
            | Input::RemoveAborted { partition, .. } => Some(*partition),
            Input::ExpireAborted | Input::ExpireProducers | Input::RemoveProducers | Input::MarkRollback(_) => None,
        }
    }

    fn reset(&self, soft: &mut Soft, env: &mut Env, scope: Option<TopicPartition>) -> Vec<ReplyTo> {
        if scope.is_none() {
            soft.expiration_scan.abort(env);
        }
        Vec::new()
    }
}

impl PartitionStates {
    /// Returns a partition's offsets, which are both 0 if it has never been written to.
    pub fn partition_state(&self, partition: TopicPartition) -> PartitionState {
        self.partitions.get(&partition).copied().unwrap_or_default()
    }

    /// The partition's log end offset in the form that a checkpoint stores, or `None` if the partition has never been
    /// written to.
    pub fn log_end_offset_value(&self, partition: TopicPartition) -> Option<LogEndOffsetValue> {
        let state = self.partitions.get(&partition)?;
        Some(LogEndOffsetValue { next_offset: state.log_end_offset })
    }

    /// A producer's state in the form that a checkpoint stores, or `None` if the producer has expired or has never
    /// written to the partition.
    pub fn producer_state_value(&self, partition: TopicPartition, producer: ProducerId) -> Option<ProducerStateValue> {
        self.producers.get(&(partition, producer)).map(ProducerState::to_value)
    }

    /// All partitions that have been written to. Used by log recovery.
    pub fn iter(&self) -> impl Iterator<Item = (TopicPartition, &PartitionState)> {
        self.partitions.iter().map(|(partition, state)| (*partition, state))
    }

    /// Removes all state of a topic. The runtime calls this when it replays the topic's deletion.
    pub fn remove_topic(&mut self, topic: TopicId) {
        let first = TopicPartition { topic_id: topic, partition: i32::MIN };
        let last = TopicPartition { topic_id: topic, partition: i32::MAX };
        let offsets = (first, Offset(i64::MIN))..=(last, Offset(i64::MAX));
        remove_range(&mut self.partitions, first..=last);
        remove_range(&mut self.open_transactions, offsets.clone());
        remove_range(&mut self.aborted, offsets);
        remove_range(&mut self.leader_epochs, (first, i32::MIN)..=(last, i32::MAX));
        remove_range(&mut self.producers, (first, ProducerId(i64::MIN))..=(last, ProducerId(i64::MAX)));
        self.writer_bytes.remove(topic);
        self.aborted_bytes.remove(topic);
    }

    /// Applies `change` to a producer's state and keeps the index of open transactions up to date.
    fn replay_producer(
        &mut self,
        partition: TopicPartition,
        producer_id: ProducerId,
        change: impl FnOnce(&mut ProducerState),
    ) {
        let producer = self.producers.entry((partition, producer_id)).or_insert_with(|| {
            self.writer_bytes.add(partition.topic_id, PRODUCER_BYTES);
            ProducerState::default()
        });
        let old_first_offset = producer.txn_first_offset();
        change(producer);
        let new_first_offset = producer.txn_first_offset();
        if old_first_offset == new_first_offset {
            return;
        }
        if let Some(offset) = old_first_offset {
            self.open_transactions.remove(&(partition, offset));
        }
        if let Some(offset) = new_first_offset {
            self.open_transactions.insert((partition, offset), producer_id);
        }
    }

    fn remove_producer(&mut self, partition: TopicPartition, producer_id: ProducerId) {
        let Some(removed) = self.producers.remove(&(partition, producer_id)) else { return };
        self.writer_bytes.subtract(partition.topic_id, PRODUCER_BYTES);
        if let Some(offset) = removed.txn_first_offset() {
            self.open_transactions.remove(&(partition, offset));
        }
    }

    fn replay_log_start_offset(&mut self, lsn: Lsn, partition: TopicPartition, value: Option<LogStartOffsetValue>) {
        self.replay_offsets(lsn, partition, |state| {
            state.log_start_offset = match value {
                Some(value) => state.log_start_offset.max(value.log_start),
                None => Offset(0),
            };
            state.log_start_lsn = lsn;
        });
    }

    fn replay_log_end_offset(&mut self, lsn: Lsn, partition: TopicPartition, value: Option<LogEndOffsetValue>) {
        self.replay_offsets(lsn, partition, |state| {
            state.log_end_offset = match value {
                Some(value) => state.log_end_offset.max(value.next_offset),
                None => Offset(0),
            };
        });
    }

    /// Applies `change` to a partition's state. If both offsets are then 0, removes the partition's entry.
    fn replay_offsets(&mut self, lsn: Lsn, partition: TopicPartition, change: impl FnOnce(&mut PartitionState)) {
        let state = self.partitions.entry(partition).or_insert_with(|| {
            self.writer_bytes.add(partition.topic_id, PARTITION_BYTES);
            PartitionState::default()
        });
        change(state);
        state.lsn = state.lsn.max(lsn);
        if state.log_end_offset == Offset(0) && state.log_start_offset == Offset(0) {
            self.partitions.remove(&partition);
            self.writer_bytes.subtract(partition.topic_id, PARTITION_BYTES);
        }
    }
}

/// The leader epoch written into stored batches. The real epoch is filled in when a batch is read.
const STORED_EPOCH: i32 = 0;
/// The log start offset in replies that do not report one.
const NO_OFFSET: Offset = Offset(-1);

fn remove_range<K: Ord, V>(map: &mut BTreeMap<K, V>, keys: RangeInclusive<K>) {
    map.extract_if(keys, |_, _| true).for_each(drop);
}

/// Builds an error reply. Besides `required_lsn`, the reply always depends on the metadata's LSN, because the metadata
/// determines whether the partition exists.
fn reject(
    env: &Env,
    to: ReplyTo,
    error: ErrorCode,
    log_start_offset: Offset,
    required_lsn: Lsn,
) -> Decision<PartitionStates> {
    Decision::reply(to, Reply::Rejected { error, log_start_offset }, required_lsn.max(env.image.lsn))
}

/// An immutable encoded record batch, as stored in the journal and the segments.
pub(crate) type Batch = Bytes;
