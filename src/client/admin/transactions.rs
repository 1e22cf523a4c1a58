//! A producer of transactions on one partition, in the protocol that every broker since 2.5 has (KIP-98, KIP-360).

use std::collections::BTreeMap;

use super::error::Subject;
use super::{Admin, AdminError, Route, TopicPartition, all};
use crate::protocol::batch::BatchBuilder;
use crate::protocol::message;
use crate::protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use crate::protocol::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest, InitProducerIdRequest,
};
use crate::types::{ErrorCode, ProducerEpoch, ProducerId};

const TIMEOUT_MS: i32 = 60_000;

/// The one writer of a transactional id. After an error it is of no more use.
#[derive(Debug)]
pub(crate) struct TransactionalWriter {
    admin: Admin,
    route: Route,
    partition: TopicPartition,
    id: ProducerId,
    epoch: ProducerEpoch,
    sequence: i32,
}

impl TransactionalWriter {
    /// Shuts out every earlier writer, and aborts what that has left open.
    pub(crate) async fn take_over(admin: Admin, id: &str, partition: TopicPartition) -> Result<Self, AdminError> {
        let route = Route::to_transaction(id);
        let mut writer = Self { admin, route, partition, id: ProducerId(-1), epoch: ProducerEpoch(-1), sequence: 0 };
        writer.next_epoch().await?;
        Ok(writer)
    }

    /// Writes all of these or none. Tells the offset at which the last one begins, or -1.
    pub(crate) async fn write(&mut self, batches: Vec<BatchBuilder>) -> Result<i64, AdminError> {
        // An `EndTxn` that was sent twice may arrive late, and would commit the first half of this transaction.
        if self.route.has_strays {
            self.next_epoch().await?;
        }
        self.add_partition().await?;
        let mut offset = -1;
        for batch in batches {
            offset = self.append(batch).await?;
        }
        let end = message!(EndTxnRequest {
            transactional_id: self.route.key.clone(),
            producer_id: self.id.0,
            producer_epoch: self.epoch.0,
            committed: true,
        });
        self.admin.ask_coordinator(&mut self.route, (&end, 3), |answer| answer.error_code).await?;
        Ok(offset)
    }

    /// With an epoch of its own this is refused to a writer that has been shut out.
    async fn next_epoch(&mut self) -> Result<(), AdminError> {
        let request = message!(InitProducerIdRequest {
            transactional_id: Some(self.route.key.clone()),
            transaction_timeout_ms: TIMEOUT_MS,
            producer_id: self.id.0,
            producer_epoch: self.epoch.0,
        });
        let given = self.admin.ask_coordinator(&mut self.route, (&request, 4), |answer| answer.error_code).await?;
        if self.id.0 >= 0 && given.producer_id != self.id.0 {
            // The coordinator had forgotten the id, and with it whether others have written meanwhile.
            return Err(self.refused(ErrorCode::InvalidProducerIdMapping, None));
        }
        (self.id, self.epoch) = (ProducerId(given.producer_id), ProducerEpoch(given.producer_epoch));
        (self.sequence, self.route.has_strays) = (0, false);
        Ok(())
    }

    async fn add_partition(&mut self) -> Result<(), AdminError> {
        let TopicPartition { topic, partition } = &self.partition;
        let topic = message!(AddPartitionsToTxnTopic { name: topic.as_str().into(), partitions: vec![*partition] });
        let request = message!(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.route.key.clone(),
            v3_and_below_producer_id: self.id.0,
            v3_and_below_producer_epoch: self.epoch.0,
            v3_and_below_topics: vec![topic],
        });
        self.admin.ask_coordinator(&mut self.route, (&request, 3), added).await.map(drop)
    }

    async fn append(&mut self, batch: BatchBuilder) -> Result<i64, AdminError> {
        let batch = batch.producer(self.id, self.epoch, self.sequence).transactional();
        let bytes = batch.build().map_err(|error| self.refused(error.code(), Some(error.to_string())))?;
        let batches = BTreeMap::from([(self.partition.clone(), bytes.freeze())]);
        let offsets = all(self.admin.append_in(Some(&self.route.key), batches).await?)?;
        self.sequence = self.sequence.wrapping_add(batch.record_count()) & i32::MAX;
        Ok(offsets.into_values().next().unwrap_or(-1))
    }

    fn refused(&self, code: ErrorCode, message: Option<String>) -> AdminError {
        AdminError::Refused { subject: Subject::Partition(self.partition.clone()), code, message }
    }
}

fn added(answer: &AddPartitionsToTxnResponse) -> i16 {
    let result = answer.results_by_topic_v3_and_below.first().and_then(|topic| topic.results_by_partition.first());
    match result.map_or(ErrorCode::UnknownServerError.code(), |result| result.partition_error_code) {
        // The coordinator has not heard of a new topic yet.
        code if code == ErrorCode::UnknownTopicOrPartition.code() => ErrorCode::LeaderNotAvailable.code(),
        code => code,
    }
}
