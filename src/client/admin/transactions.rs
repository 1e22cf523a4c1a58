//! A transactional producer for a single partition. It uses the protocol that brokers support since Kafka 2.5 (KIP-98,
//! KIP-360).

#![allow(clippy::missing_errors_doc, reason = "not a public API")]

use std::collections::BTreeMap;

use streamkeeper_base::types::{ErrorCode, ProducerEpoch, ProducerId};
use streamkeeper_batch::BatchBuilder;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use streamkeeper_protocol::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest, InitProducerIdRequest,
};

use super::error::Subject;
use super::{Admin, AdminError, CoordinatorRoute, TopicPartition, all};

const TRANSACTION_TIMEOUT_MS: i32 = 60_000;
pub(super) const INIT_PRODUCER_ID_VERSION: i16 = 4;
const ADD_PARTITIONS_VERSION: i16 = 3;
const END_TXN_VERSION: i16 = 3;

/// The sole writer for a transactional id. It must not be used after an error.
#[derive(Debug)]
#[doc(hidden)]
pub struct TransactionalWriter {
    admin: Admin,
    route: CoordinatorRoute,
    partition: TopicPartition,
    producer_id: ProducerId,
    epoch: ProducerEpoch,
    sequence: i32,
}

impl TransactionalWriter {
    /// Fences all earlier writers with this transactional id, and aborts any transaction that they left open.
    pub async fn take_over(admin: Admin, id: &str, partition: TopicPartition) -> Result<Self, AdminError> {
        let route = CoordinatorRoute::to_transaction(id);
        let mut writer =
            Self { admin, route, partition, producer_id: ProducerId(-1), epoch: ProducerEpoch(-1), sequence: 0 };
        writer.bump_epoch().await?;
        Ok(writer)
    }

    /// Writes the batches in one transaction. Returns the base offset of the last batch, or -1 if it is unknown.
    pub async fn write(&mut self, batches: Vec<BatchBuilder>) -> Result<i64, AdminError> {
        // An earlier `EndTxn` that got no response may still arrive and commit part of this transaction. Bumping the
        // epoch fences that request.
        if self.route.has_stray_requests {
            self.bump_epoch().await?;
        }
        self.add_partition().await?;
        let mut offset = -1;
        for batch in batches {
            offset = self.append(batch).await?;
        }
        let end = message!(EndTxnRequest {
            transactional_id: self.route.key.clone(),
            producer_id: self.producer_id.0,
            producer_epoch: self.epoch.0,
            committed: true,
        });
        self.admin
            .send_to_coordinator(&mut self.route, (&end, END_TXN_VERSION), |response| response.error_code)
            .await?;
        Ok(offset)
    }

    /// Initializes or bumps the producer epoch. The request carries the current epoch, so it fails if this writer has
    /// been fenced.
    async fn bump_epoch(&mut self) -> Result<(), AdminError> {
        let request = message!(InitProducerIdRequest {
            transactional_id: Some(self.route.key.clone()),
            transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
            producer_id: self.producer_id.0,
            producer_epoch: self.epoch.0,
        });
        let request = (&request, INIT_PRODUCER_ID_VERSION);
        let granted = self.admin.send_to_coordinator(&mut self.route, request, |response| response.error_code).await?;
        let had_producer_id = self.producer_id.0 >= 0;
        if had_producer_id && granted.producer_id != self.producer_id.0 {
            // A new producer id means that the transactional id has expired on the coordinator. Another writer may
            // have written in the meantime.
            return Err(self.partition_error(ErrorCode::InvalidProducerIdMapping, None));
        }
        self.producer_id = ProducerId(granted.producer_id);
        self.epoch = ProducerEpoch(granted.producer_epoch);
        self.sequence = 0;
        self.route.has_stray_requests = false;
        Ok(())
    }

    async fn add_partition(&mut self) -> Result<(), AdminError> {
        let TopicPartition { topic, partition } = &self.partition;
        let topic = message!(AddPartitionsToTxnTopic { name: topic.as_str().into(), partitions: vec![*partition] });
        let request = message!(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.route.key.clone(),
            v3_and_below_producer_id: self.producer_id.0,
            v3_and_below_producer_epoch: self.epoch.0,
            v3_and_below_topics: vec![topic],
        });
        let request = (&request, ADD_PARTITIONS_VERSION);
        self.admin.send_to_coordinator(&mut self.route, request, add_partition_error_code).await?;
        Ok(())
    }

    async fn append(&mut self, batch: BatchBuilder) -> Result<i64, AdminError> {
        let batch = batch.producer(self.producer_id, self.epoch, self.sequence).transactional();
        let bytes = batch.build().map_err(|error| self.partition_error(error.code(), Some(error.to_string())))?;
        let batches = BTreeMap::from([(self.partition.clone(), bytes.freeze())]);
        let results = self.admin.append_in(Some(&self.route.key), batches).await?;
        let offsets = all(results)?;
        // Sequence numbers wrap from `i32::MAX` to 0.
        self.sequence = self.sequence.wrapping_add(batch.record_count()) & i32::MAX;
        Ok(offsets.into_values().next().unwrap_or(-1))
    }

    fn partition_error(&self, code: ErrorCode, message: Option<String>) -> AdminError {
        AdminError::Refused { subject: Subject::Partition(self.partition.clone()), code, message }
    }
}

fn add_partition_error_code(response: &AddPartitionsToTxnResponse) -> i16 {
    let result = response.results_by_topic_v3_and_below.first().and_then(|topic| topic.results_by_partition.first());
    let Some(result) = result else { return ErrorCode::UnknownServerError.code() };
    if result.partition_error_code == ErrorCode::UnknownTopicOrPartition.code() {
        // The coordinator's metadata may not include a new topic yet, so make the error retriable.
        return ErrorCode::LeaderNotAvailable.code();
    }
    result.partition_error_code
}
