//! Adds partitions to a transaction, explicitly (`AddPartitionsToTxn`, `AddOffsetsToTxn`) or on the first write
//! (KIP-890).
//!
//! As in Kafka, a group's offsets are added as a partition of `__consumer_offsets`. Here that topic need not exist and
//! gets no transaction markers. Its partitions are stored under the zero topic id.

use std::collections::BTreeSet;

use streamkeeper_base::types::topic_names::offsets_partition_of;
use streamkeeper_base::types::{
    ErrorCode, MetadataImage, ProducerEpoch, ProducerId, TopicId, TopicPartition, TransactionalId,
};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use streamkeeper_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use streamkeeper_protocol::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
};

use super::records::{Producer, Record, State, TransactionalIdValue};
use super::{PARTITION_BYTES, TransactionCoordinator};
use crate::{Decision, Env, RequestContext};

/// The placeholder id of `__consumer_offsets`.
pub(super) const OFFSETS_TOPIC_ID: TopicId = TopicId::ZERO;
/// The default of Kafka's `offsets.topic.num.partitions`.
const OFFSETS_PARTITIONS: i32 = 50;
/// Maximum number of partitions in a transaction. Ending a transaction cannot be rejected or split, so its markers must
/// fit in one journal entry.
const PARTITIONS_MAX: usize = 250_000;
/// The first `AddPartitionsToTxn` version that batches transactions. Only brokers send these versions.
const FIRST_BATCHED_VERSION: i16 = 4;
/// The first version of `AddPartitionsToTxn`, `AddOffsetsToTxn` and `EndTxn` that supports `PRODUCER_FENCED`.
const FIRST_VERSION_WITH_PRODUCER_FENCED: i16 = 2;

/// The `__consumer_offsets` partition in which Kafka would store a group's offsets.
pub fn offsets_partition(group_id: &str) -> TopicPartition {
    TopicPartition { topic_id: OFFSETS_TOPIC_ID, partition: offsets_partition_of(group_id, OFFSETS_PARTITIONS) }
}

/// How to handle a write to a partition that is not yet in the transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfNotAdded {
    /// Add the partition implicitly (transaction version 2).
    Add,
    /// Fail with this error, because the client should have added the partition first.
    Reject(ErrorCode),
}

/// The transaction and producer that a transactional write belongs to.
#[derive(Clone, Debug)]
pub struct TxnWrite {
    pub transactional_id: TransactionalId,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub if_not_added: IfNotAdded,
}

impl TransactionCoordinator {
    /// Verifies that a producer may write to a partition in its transaction. Returns the records that add the
    /// partition, if it is not in the transaction yet.
    pub fn verify_write(
        &self,
        env: &Env,
        write: &TxnWrite,
        partition: TopicPartition,
    ) -> Result<Vec<Record>, ErrorCode> {
        if write.transactional_id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        let producer = Producer { id: write.producer_id, epoch: write.producer_epoch };
        let txn = self.validate_producer(&write.transactional_id, producer, ErrorCode::InvalidProducerEpoch)?;
        if self.contains_partition(txn, partition) {
            return Ok(Vec::new());
        }
        match write.if_not_added {
            IfNotAdded::Add => {
                self.check_room(env, txn, 1)?;
                Ok(self.partition_records(env, &write.transactional_id, txn, [partition]))
            }
            IfNotAdded::Reject(error) => Err(error),
        }
    }

    pub(super) fn add_partitions(
        &self,
        env: &Env,
        context: &RequestContext<AddPartitionsToTxnRequest>,
    ) -> Decision<Self> {
        let request = &context.request;
        let mut records = Vec::new();
        let mut response = AddPartitionsToTxnResponse::default();
        if context.version >= FIRST_BATCHED_VERSION {
            for transaction in &request.transactions {
                let topics = self.add_to_transaction(env, transaction, ErrorCode::ProducerFenced, &mut records);
                response.results_by_transaction.push(message!(AddPartitionsToTxnResult {
                    transactional_id: transaction.transactional_id.clone(),
                    topic_results: topics,
                }));
            }
        } else {
            let transaction = message!(AddPartitionsToTxnTransaction {
                transactional_id: request.v3_and_below_transactional_id.clone(),
                producer_id: request.v3_and_below_producer_id,
                producer_epoch: request.v3_and_below_producer_epoch,
                topics: request.v3_and_below_topics.clone(),
            });
            let fenced_code = fenced_error(context.version);
            response.results_by_topic_v3_and_below =
                self.add_to_transaction(env, &transaction, fenced_code, &mut records);
        }
        Decision { records, ..Decision::respond(context, response, self.lsn.max(env.image.lsn)) }
    }

    /// Adds partitions to one transaction, atomically.
    fn add_to_transaction(
        &self,
        env: &Env,
        request: &AddPartitionsToTxnTransaction,
        fenced_code: ErrorCode,
        records: &mut Vec<Record>,
    ) -> Vec<AddPartitionsToTxnTopicResult> {
        // A set, because the request may repeat partitions.
        let mut partitions = BTreeSet::new();
        let mut is_any_unknown = false;
        for topic in &request.topics {
            for index in &topic.partitions {
                if let Some(partition) = find_partition(&env.image, topic, *index) {
                    partitions.insert(partition);
                } else {
                    is_any_unknown = true;
                }
            }
        }
        if is_any_unknown {
            return topic_results(&request.topics, |topic, index| match find_partition(&env.image, topic, index) {
                Some(_) => ErrorCode::OperationNotAttempted,
                None => ErrorCode::UnknownTopicOrPartition,
            });
        }

        if request.transactional_id.is_empty() {
            return topic_results(&request.topics, |_, _| ErrorCode::InvalidRequest);
        }
        let id = TransactionalId::from(&*request.transactional_id);
        let producer = Producer { id: ProducerId(request.producer_id), epoch: ProducerEpoch(request.producer_epoch) };
        let txn = match self.validate_producer(&id, producer, fenced_code) {
            Ok(value) => value,
            Err(error) => return topic_results(&request.topics, |_, _| error),
        };
        if request.verify_only {
            return topic_results(&request.topics, |topic, index| match find_partition(&env.image, topic, index) {
                Some(partition) if self.contains_partition(txn, partition) => ErrorCode::None,
                _ => ErrorCode::TransactionAbortable,
            });
        }

        partitions.retain(|partition| !self.contains_partition(txn, *partition));
        if let Err(error) = self.check_room(env, txn, partitions.len()) {
            return topic_results(&request.topics, |_, _| error);
        }
        records.extend(self.partition_records(env, &id, txn, partitions));
        topic_results(&request.topics, |_, _| ErrorCode::None)
    }

    pub(super) fn add_offsets(&self, env: &Env, context: &RequestContext<AddOffsetsToTxnRequest>) -> Decision<Self> {
        let request = &context.request;
        let id = TransactionalId::from(&*request.transactional_id);
        let producer = Producer { id: ProducerId(request.producer_id), epoch: ProducerEpoch(request.producer_epoch) };
        let respond = |error: ErrorCode| {
            let response = message!(AddOffsetsToTxnResponse { error_code: error.code() });
            Decision::<Self>::respond(context, response, self.lsn)
        };
        if id.is_empty() {
            return respond(ErrorCode::InvalidRequest);
        }
        let txn = match self.validate_producer(&id, producer, fenced_error(context.version)) {
            Ok(txn) => txn,
            Err(error) => return respond(error),
        };

        let records = self.partition_records(env, &id, txn, [offsets_partition(&request.group_id)]);
        Decision { records, ..respond(ErrorCode::None) }
    }

    /// Returns a transactional id's state after checking the producer id and epoch. An epoch mismatch fails with
    /// `fenced_code`.
    pub(super) fn validate_producer(
        &self,
        id: &TransactionalId,
        producer: Producer,
        fenced_code: ErrorCode,
    ) -> Result<&TransactionalIdValue, ErrorCode> {
        let txn = self.transactions.get(id).ok_or(ErrorCode::InvalidProducerIdMapping)?;
        if txn.producer.id != producer.id {
            return Err(ErrorCode::InvalidProducerIdMapping);
        }
        if txn.producer.epoch != producer.epoch {
            return Err(fenced_code);
        }
        Ok(txn)
    }

    fn check_room(&self, env: &Env, txn: &TransactionalIdValue, new_count: usize) -> Result<(), ErrorCode> {
        let count = self.partitions.get(&txn.producer.id).map_or(0, BTreeSet::len);
        if count + new_count > PARTITIONS_MAX {
            return Err(ErrorCode::UnknownServerError);
        }
        if !self.memory(env).may_grow(count * PARTITION_BYTES, new_count * PARTITION_BYTES) {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        Ok(())
    }

    fn contains_partition(&self, txn: &TransactionalIdValue, partition: TopicPartition) -> bool {
        let added = self.partitions.get(&txn.producer.id);
        txn.state == State::Ongoing && added.is_some_and(|added| added.contains(&partition))
    }

    /// Returns the records that add partitions to the producer's transaction, starting a transaction if none is open.
    fn partition_records(
        &self,
        env: &Env,
        id: &TransactionalId,
        txn: &TransactionalIdValue,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Vec<Record> {
        let producer_id = txn.producer.id;
        let mut records = Vec::new();
        if txn.state != State::Ongoing {
            let value =
                TransactionalIdValue { state: State::Ongoing, started: env.wall(), updated: env.wall(), ..*txn };
            records.push(Record::TransactionalId { id: id.clone(), value: Some(value) });
        }
        let new_partitions = partitions.into_iter().filter(|partition| !self.contains_partition(txn, *partition));
        records.extend(new_partitions.map(|partition| Record::Partition { producer_id, partition, value: () }));
        records
    }
}

/// The error code for a fenced producer in this API version. `InitProducerId` has its own version threshold.
pub(super) fn fenced_error(version: i16) -> ErrorCode {
    if version >= FIRST_VERSION_WITH_PRODUCER_FENCED {
        ErrorCode::ProducerFenced
    } else {
        ErrorCode::InvalidProducerEpoch
    }
}

fn find_partition(image: &MetadataImage, topic: &AddPartitionsToTxnTopic, index: i32) -> Option<TopicPartition> {
    let topic_image = image.topic(&topic.name)?;
    if !(0..topic_image.partition_count).contains(&index) {
        return None;
    }
    Some(TopicPartition { topic_id: topic_image.id, partition: index })
}

fn topic_results(
    topics: &[AddPartitionsToTxnTopic],
    error_of: impl Fn(&AddPartitionsToTxnTopic, i32) -> ErrorCode,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let mut results = Vec::with_capacity(topics.len());
    for topic in topics {
        let partitions = topic.partitions.iter().map(|index| {
            message!(AddPartitionsToTxnPartitionResult {
                partition_index: *index,
                partition_error_code: error_of(topic, *index).code(),
            })
        });
        results.push(message!(AddPartitionsToTxnTopicResult {
            name: topic.name.clone(),
            results_by_partition: partitions.collect(),
        }));
    }
    results
}
