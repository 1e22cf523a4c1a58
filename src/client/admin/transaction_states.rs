//! Lists and describes transactions (KIP-664), and fences their producers.

#![allow(clippy::missing_errors_doc, reason = "not a public API")]

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::describe_transactions_response::TransactionState;
use streamkeeper_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, InitProducerIdRequest, ListTransactionsRequest,
};
use streamkeeper_protocol::{Exchange, message};

use super::error::{Subject, check};
use super::transactions::INIT_PRODUCER_ID_VERSION;
use super::{Admin, AdminError, CoordinatorRoute, TopicPartition};

const ONGOING: &str = "Ongoing";
/// The states in which a partition may still lack the transaction's marker.
const OPEN_STATES: [&str; 4] = [ONGOING, "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];
const IDS_PER_REQUEST_MAX: usize = 1000;

/// A transactional id and its latest transaction.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct TransactionDescription {
    pub transactional_id: String,
    /// Kafka's name of the state, such as `Ongoing`.
    pub state: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub timeout_ms: i32,
    /// When the transaction began, by the coordinator's clock. `None` unless it is open.
    pub start_time_ms: Option<i64>,
    /// Sorted. The broker omits the topics that the user may not describe.
    pub partitions: Vec<TopicPartition>,
}

impl TransactionDescription {
    fn of(state: &TransactionState) -> Self {
        let mut partitions = Vec::new();
        for topic in &state.topics {
            let named = |index: &i32| TopicPartition { topic: topic.topic.to_string(), partition: *index };
            partitions.extend(topic.partitions.iter().map(named));
        }
        partitions.sort();
        let is_open = OPEN_STATES.contains(&&*state.transaction_state);
        Self {
            transactional_id: state.transactional_id.to_string(),
            state: state.transaction_state.to_string(),
            producer_id: state.producer_id,
            producer_epoch: state.producer_epoch,
            timeout_ms: state.transaction_timeout_ms,
            start_time_ms: is_open.then_some(state.transaction_start_time_ms),
            partitions,
        }
    }

    /// Whether the transaction is open and its outcome is undecided.
    pub fn is_ongoing(&self) -> bool {
        self.state == ONGOING
    }
}

impl Admin {
    /// Describes the transactional ids on all brokers, sorted by id.
    #[doc(hidden)]
    pub async fn list_transactions(&mut self, only_open: bool) -> Result<Vec<TransactionDescription>, AdminError> {
        let mut retries = self.cluster.begin_call();
        loop {
            match self.list_transactions_once(only_open).await {
                Err(error) if error.is_retriable() => retries.wait(Some(error)).await?,
                listed => return listed,
            }
        }
    }

    async fn list_transactions_once(&mut self, only_open: bool) -> Result<Vec<TransactionDescription>, AdminError> {
        self.cluster.refresh().await?;
        let states = if only_open { OPEN_STATES.map(Into::into).to_vec() } else { Vec::new() };
        let list = message!(ListTransactionsRequest { state_filters: states });
        let mut found = BTreeMap::new();
        for node_id in self.cluster.nodes().keys().copied().collect::<Vec<_>>() {
            let listed = self.cluster.send(Some(node_id), i16::MAX, |_| list.clone()).await?;
            check(listed.error_code, None, || Subject::Request(ListTransactionsRequest::NAME))?;
            // A listing has no start times. The broker that lists an id is its coordinator.
            for chunk in listed.transaction_states.chunks(IDS_PER_REQUEST_MAX) {
                let ids = chunk.iter().map(|state| state.transactional_id.clone()).collect();
                let describe = message!(DescribeTransactionsRequest { transactional_ids: ids });
                let described = self.cluster.send(Some(node_id), i16::MAX, |_| describe.clone()).await?;
                for state in &described.transaction_states {
                    // An id may expire, and a transaction may end, after it was listed.
                    if state.error_code != ErrorCode::TransactionalIdNotFound.code() {
                        check(state.error_code, None, || Subject::Request(DescribeTransactionsRequest::NAME))?;
                        found.insert(state.transactional_id.to_string(), TransactionDescription::of(state));
                    }
                }
            }
        }
        Ok(found.into_values().filter(|found| !only_open || found.start_time_ms.is_some()).collect())
    }

    /// Describes a transactional id. Fails with `TRANSACTIONAL_ID_NOT_FOUND` if the cluster does not know it.
    #[doc(hidden)]
    pub async fn describe_transaction(&mut self, id: &str) -> Result<TransactionDescription, AdminError> {
        let request = message!(DescribeTransactionsRequest { transactional_ids: vec![id.into()] });
        let code_of = |response: &DescribeTransactionsResponse| {
            response.transaction_states.first().map_or(ErrorCode::None.code(), |state| state.error_code)
        };
        let mut route = CoordinatorRoute::to_transaction(id);
        let response = self.send_to_coordinator(&mut route, (&request, i16::MAX), code_of).await?;
        let described = response.transaction_states.first().map(TransactionDescription::of);
        described.ok_or(AdminError::NotAnswered(Subject::Request(DescribeTransactionsRequest::NAME)))
    }

    /// Fences the producer of a transactional id, which aborts the transaction that it has open at that moment. The
    /// response does not tell whether there was one. Kafka's counterpart is `forceTerminateTransaction`.
    #[doc(hidden)]
    pub async fn fence_producer(&mut self, transaction: &TransactionDescription) -> Result<(), AdminError> {
        let mut route = CoordinatorRoute::to_transaction(&transaction.transactional_id);
        // No transaction will use this timeout, but it must not exceed the broker's `transaction.max.timeout.ms`.
        let timeout_ms = transaction.timeout_ms.min(self.cluster.request_timeout_ms());
        let request = message!(InitProducerIdRequest {
            transactional_id: Some(route.key.clone()),
            transaction_timeout_ms: timeout_ms,
        });
        let request = (&request, INIT_PRODUCER_ID_VERSION);
        let result = self.send_to_coordinator(&mut route, request, |response| response.error_code).await;
        // Kafka returns a retriable error while it aborts, so the abort may have begun before a timeout.
        let is_in_doubt = route.has_stray_requests || matches!(result, Err(AdminError::TimedOut { .. }));
        self.cluster.is_change_in_doubt.fetch_or(is_in_doubt, Ordering::Relaxed);
        result.map(drop)
    }
}
