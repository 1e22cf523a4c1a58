//! The identity of a transactional producer, and the requests that depend only on it.

use std::collections::BTreeSet;

use streamkeeper_base::types::{ErrorCode, ProducerEpoch, ProducerId};
use streamkeeper_client::Client;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{EndTxnRequest, EndTxnResponse, InitProducerIdRequest};

use super::{WorkerError, check_error};
use crate::torture::{Violation, ViolationKind};

/// A producer id with its epoch.
pub(super) type Identity = (ProducerId, ProducerEpoch);

pub(super) struct TransactionalProducer {
    transactional_id: String,
    identity: Option<Identity>,
    /// Every identity that `InitProducerId` has returned.
    issued: BTreeSet<Identity>,
}

impl TransactionalProducer {
    pub(super) fn new(transactional_id: &str) -> Self {
        Self { transactional_id: transactional_id.to_owned(), identity: None, issued: BTreeSet::new() }
    }

    pub(super) fn location(&self) -> String {
        format!("transactional id {}", self.transactional_id)
    }

    /// The identity for the next transaction.
    pub(super) async fn identity(&mut self, broker: &mut Client) -> Result<Identity, WorkerError> {
        match self.identity {
            Some(identity) => Ok(identity),
            None => self.init(broker).await,
        }
    }

    /// Sends `InitProducerId`, as a producer does at startup. This fences the previous epoch and aborts its open
    /// transaction.
    pub(super) async fn init(&mut self, broker: &mut Client) -> Result<Identity, WorkerError> {
        let request = message!(InitProducerIdRequest {
            transactional_id: Some(self.transactional_id.as_str().into()),
            transaction_timeout_ms: 60_000,
        });
        let response = broker.call(&request, 4).await?;
        check_error(&self.location(), response.error_code)?;
        let identity = (ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch));
        let is_new = self.issued.insert(identity);
        if !is_new {
            let detail = format!("id {} with epoch {} was issued twice", response.producer_id, response.producer_epoch);
            return Err(Violation::new(ViolationKind::Lost, self.location(), detail).into());
        }
        self.identity = Some(identity);
        Ok(identity)
    }

    /// Commits or aborts the open transaction.
    pub(super) async fn end(&mut self, broker: &mut Client, is_commit: bool) -> Result<(), WorkerError> {
        let identity = self.identity(broker).await?;
        let response = self.send_end(broker, identity, is_commit).await?;
        check_error(&self.location(), response.error_code)?;
        self.identity = Some((ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch)));
        Ok(())
    }

    /// Checks that the broker rejects this producer's commit. A broker that may have lost writes must fence the
    /// producer.
    pub(super) async fn check_fenced(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let Some(identity) = self.identity.take() else { return Ok(()) };
        let response = self.send_end(broker, identity, true).await?;
        let code = response.error_code;
        let error = ErrorCode::from_code(code);
        if matches!(error, Some(ErrorCode::ProducerFenced | ErrorCode::InvalidProducerIdMapping)) {
            return Ok(());
        }
        let detail = format!("the producer was not fenced after a power loss: its commit got error code {code}");
        Err(Violation::new(ViolationKind::InvalidResponse, self.location(), detail).into())
    }

    async fn send_end(
        &self,
        broker: &mut Client,
        (id, epoch): Identity,
        is_commit: bool,
    ) -> Result<EndTxnResponse, WorkerError> {
        let request = message!(EndTxnRequest {
            transactional_id: self.transactional_id.as_str().into(),
            producer_id: id.0,
            producer_epoch: epoch.0,
            committed: is_commit,
        });
        Ok(broker.call(&request, 5).await?)
    }
}
