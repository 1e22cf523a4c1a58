//! Per-partition transaction state: open and aborted transactions, the last stable offset, and transaction markers.
//!
//! A producer's transaction starts with its first transactional batch and ends with a marker, a control batch that
//! takes up one offset (Kafka's `ProducerAppendInfo.appendEndTxnMarker`). All offsets below the first open transaction
//! are stable. Aborted transactions are indexed separately for `read_committed` consumers.

use streamkeeper_base::types::{ErrorCode, Lsn, Offset, ProducerEpoch, ProducerId, TimestampMs, TopicPartition};
use streamkeeper_batch::{BatchBuilder, BatchError, BatchHeader, BatchMeta, NewRecord, transaction_marker_key};
use streamkeeper_state::{Decision, Env, ReplyTo};

use super::{AbortedTransactionValue, NO_OFFSET, PartitionStates, ProducerState, Record, Reply, STORED_EPOCH, reject};

/// How many partitions of a transaction get a marker although its producer has never written to them.
const UNUSED_PARTITIONS_MAX: usize = 1_000;
/// Bounds the work of [`PartitionStates::end_of_records`], which runs for each standby task in a heartbeat.
const END_SEARCH_STEPS_MAX: usize = 100;

/// A commit or abort marker, written to each partition of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxnMarker {
    pub producer_id: ProducerId,
    /// The producer's epoch in the partition from this marker on.
    pub producer_epoch: ProducerEpoch,
    /// `true` for a commit, `false` for an abort.
    pub is_commit: bool,
    /// The transaction coordinator's epoch. 0 unless a `WriteTxnMarkers` request supplies another.
    pub coordinator_epoch: i32,
}

impl TxnMarker {
    /// Builds the control batch. Its key and value follow Kafka's `EndTransactionMarker`, version 0.
    pub fn batch(&self, now: TimestampMs, base_offset: Offset) -> Result<(BatchMeta, bytes::Bytes), BatchError> {
        let key = transaction_marker_key(self.is_commit);
        // The value is the version in two bytes, and the coordinator epoch in four.
        let mut value = [0; 6];
        let [_, _, epoch_bytes @ ..] = &mut value;
        *epoch_bytes = self.coordinator_epoch.to_be_bytes();

        let record = NewRecord { timestamp: now, key: Some(&key), value: Some(&value), ..NewRecord::default() };
        let mut builder = BatchBuilder::new()
            .producer(self.producer_id, self.producer_epoch, -1)
            .transactional()
            .control()
            .at(base_offset, STORED_EPOCH);
        builder.push(&record)?;
        let batch = builder.build()?.freeze();
        let meta = BatchMeta::from(&BatchHeader::parse(&batch)?);
        Ok((meta, batch))
    }
}

impl PartitionStates {
    /// Returns the first offset of the earliest open transaction, but at least the log start offset. Returns the log
    /// end offset if no transaction is open.
    pub fn last_stable_offset(&self, partition: TopicPartition) -> Offset {
        let state = self.partition_state(partition);
        let first_open = self.first_unstable_offset(partition, None);
        first_open.map_or(state.log_end_offset, |offset| offset.max(state.log_start_offset))
    }

    /// Returns the log end offset without the aborted transactions and the commit marker at the end of the log. This is an
    /// estimate for a partition with one producer at a time, such as a changelog.
    pub fn end_of_records(&self, partition: TopicPartition) -> Offset {
        let mut end = self.partition_state(partition).log_end_offset;
        for _ in 0..END_SEARCH_STEPS_MAX {
            let Some(aborted) = self.aborted.get(&(partition, Offset(end.0 - 1))) else { break };
            end = aborted.first_offset;
        }
        let producers = self.producers.range((partition, ProducerId(0))..=(partition, ProducerId(i64::MAX)));
        let has_markers = producers
            .rev()
            .take(END_SEARCH_STEPS_MAX)
            .any(|((_, id), producer)| producer.describe(*id).has_completed_txn);
        let ends_with_marker = has_markers && end.0 > 0 && self.first_unstable_offset(partition, None).is_none();
        Offset(end.0 - i64::from(ends_with_marker))
    }

    /// The first offset of the partition's earliest open transaction, ignoring the `excluded` producer's transaction.
    fn first_unstable_offset(&self, partition: TopicPartition, excluded: Option<ProducerId>) -> Option<Offset> {
        let range = (partition, Offset(i64::MIN))..=(partition, Offset(i64::MAX));
        let mut open = self.open_transactions.range(range).filter(|(_, producer_id)| Some(**producer_id) != excluded);
        open.next().map(|((_, offset), _)| *offset)
    }

    /// Returns the records that end a transaction in all its partitions.
    ///
    /// A marker has no effect on the records of a partition that the producer has never written to, but it can create the
    /// partition's files and state. Such partitions get a marker, as in Kafka, only while they are few and fit in memory.
    pub fn end_transaction_in_all(
        &self,
        env: &Env,
        partitions: impl IntoIterator<Item = TopicPartition>,
        marker: &TxnMarker,
    ) -> Vec<Record> {
        let mut unused_count = 0;
        let selected = partitions.into_iter().filter(|partition| {
            if self.producers.contains_key(&(*partition, marker.producer_id)) {
                return true;
            }
            unused_count += 1;
            unused_count <= UNUSED_PARTITIONS_MAX && self.has_memory_for_markers(env, partition.topic_id, unused_count)
        });
        selected.flat_map(|partition| self.end_transaction(env, partition, marker)).collect()
    }

    /// Returns the records that end a transaction in one partition, or none if the partition has been deleted.
    pub(super) fn end_transaction(&self, env: &Env, partition: TopicPartition, marker: &TxnMarker) -> Vec<Record> {
        if !env.image.has_partition(partition) {
            return Vec::new();
        }

        let base_offset = self.partition_state(partition).log_end_offset;
        let (meta, batch) =
            marker.batch(env.wall(), base_offset).expect("a marker is small, so it always fits in a batch");
        let mut records = Vec::new();

        // The abort is recorded before the marker, because readers must know that the transaction was aborted before
        // its offsets become stable.
        let producer = self.producers.get(&(partition, marker.producer_id));
        if !marker.is_commit
            && let Some(first_offset) = producer.and_then(ProducerState::txn_first_offset)
        {
            let next_offset = Offset(base_offset.0.saturating_add(1));
            let last_stable_offset =
                self.first_unstable_offset(partition, Some(marker.producer_id)).unwrap_or(next_offset);
            let value = AbortedTransactionValue { producer_id: marker.producer_id, first_offset, last_stable_offset };
            records.push(Record::Aborted { partition, last_offset: base_offset, value: Some(value) });
        }
        records.push(Record::Append { partition, base_offset, meta, batch });
        records
    }

    /// Writes a marker requested by an administrator (`WriteTxnMarkers`).
    pub(super) fn write_marker(
        &self,
        env: &Env,
        to: ReplyTo,
        partition: TopicPartition,
        marker: &TxnMarker,
    ) -> Decision<Self> {
        if !env.image.has_partition(partition) {
            return reject(env, to, ErrorCode::UnknownTopicOrPartition, NO_OFFSET, Lsn(0));
        }
        if let Some(producer) = self.producers.get(&(partition, marker.producer_id))
            && producer.epoch() > marker.producer_epoch
        {
            return reject(env, to, ErrorCode::InvalidProducerEpoch, NO_OFFSET, producer.lsn());
        }

        let state = self.partition_state(partition);
        let reply = Reply::Appended {
            base_offset: state.log_end_offset,
            log_append_time: TimestampMs(-1),
            log_start_offset: state.log_start_offset,
        };
        Decision {
            records: self.end_transaction(env, partition, marker),
            replies: vec![(to, reply)],
            ..Decision::empty()
        }
    }

    /// Lists the producers that have state in a partition.
    pub(super) fn describe_producers(&self, env: &Env, to: ReplyTo, partition: TopicPartition) -> Decision<Self> {
        let producers = self.producers.range((partition, ProducerId(i64::MIN))..=(partition, ProducerId(i64::MAX)));
        let descriptions = producers.map(|((_, producer_id), producer)| producer.describe(*producer_id)).collect();
        let required_lsn = self.partition_state(partition).lsn.max(env.image.lsn);
        Decision::reply(to, Reply::Producers(descriptions), required_lsn)
    }

    /// The aborted transactions of all partitions, each with the offset of its marker.
    pub fn aborted(&self) -> impl Iterator<Item = (TopicPartition, Offset, &AbortedTransactionValue)> {
        self.aborted.iter().map(|((partition, last_offset), value)| (*partition, *last_offset, value))
    }

    /// Removes the aborted transactions with these marker offsets, which have no records left in the log. Unknown
    /// offsets are ignored.
    pub(super) fn remove_aborted(&self, partition: TopicPartition, markers: &[Offset]) -> Decision<Self> {
        let existing = markers.iter().filter(|marker| self.aborted.contains_key(&(partition, **marker)));
        let records = existing.map(|marker| Record::Aborted { partition, last_offset: *marker, value: None }).collect();
        Decision { records, ..Decision::empty() }
    }
}

#[cfg(test)]
mod tests;
