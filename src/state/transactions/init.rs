//! `InitProducerId`: assigns a producer id and epoch, and fences any earlier producer with the same transactional id.

use super::end::Ending;
use super::records::{Producer, Record, State, TransactionalIdValue};
use super::{CompletedTxn, Soft, TransactionCoordinator};
use crate::protocol::message;
use crate::protocol::messages::{InitProducerIdRequest, InitProducerIdResponse};
use crate::state::{Decision, Env, RequestContext};
use crate::types::{ErrorCode, ProducerEpoch, ProducerId, TimestampMs, TransactionalId};

/// At this epoch a producer gets a new id instead of an epoch bump, as in Kafka.
const LAST_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX - 1);
/// No producer ever gets this epoch, so it fences them all.
const FENCING_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX);
/// The first `InitProducerId` version that supports `PRODUCER_FENCED`.
const FIRST_VERSION_WITH_PRODUCER_FENCED: i16 = 4;

impl TransactionCoordinator {
    pub(super) fn init_producer_id(
        &self,
        soft: &mut Soft,
        env: &Env,
        context: &RequestContext<InitProducerIdRequest>,
    ) -> Decision<Self> {
        let request = &context.request;
        let reject = |error| Decision::respond(context, error_response(error), self.producer_ids.lsn.max(self.lsn));
        if (request.producer_id == -1) != (request.producer_epoch == -1) {
            return reject(ErrorCode::InvalidRequest);
        }
        let Some(id) = request.transactional_id.as_deref() else {
            // As observed on Kafka, a non-transactional producer gets a new id even if it sends its current one.
            let mut records = Vec::new();
            return match self.producer_ids.allocate(&mut soft.next_producer_id, &mut records) {
                Ok(id) => {
                    let response = success_response(Producer { id, epoch: ProducerEpoch(0) });
                    Decision { records, ..Decision::respond(context, response, self.producer_ids.lsn) }
                }
                Err(error) => reject(error),
            };
        };
        if id.is_empty() {
            return reject(ErrorCode::InvalidRequest);
        }
        if !(1..=env.config.transaction_max_timeout_ms).contains(&request.transaction_timeout_ms) {
            return reject(ErrorCode::InvalidTransactionTimeout);
        }
        match self.init_transactional(soft, env, &TransactionalId::from(id), request) {
            Ok((records, effects, producer)) => {
                let replies = vec![context.reply(success_response(producer))];
                Decision { records, replies, effects, required_lsn: self.producer_ids.lsn.max(self.lsn) }
            }
            Err(ErrorCode::ProducerFenced) if context.version < FIRST_VERSION_WITH_PRODUCER_FENCED => {
                reject(ErrorCode::InvalidProducerEpoch)
            }
            Err(error) => reject(error),
        }
    }

    fn init_transactional(
        &self,
        soft: &mut Soft,
        env: &Env,
        id: &TransactionalId,
        request: &InitProducerIdRequest,
    ) -> Result<(Vec<Record>, Vec<CompletedTxn>, Producer), ErrorCode> {
        let request_producer = (request.producer_id != -1)
            .then_some(Producer { id: ProducerId(request.producer_id), epoch: ProducerEpoch(request.producer_epoch) });
        let mut records = Vec::new();
        let mut effects = Vec::new();
        let (producer, previous) = match self.transactions.get(id) {
            None => (self.new_producer(soft, &mut records)?, None),
            Some(stored) => {
                let mut txn = *stored;
                if request_producer.is_some_and(|sent| sent != txn.producer && !is_retry(&txn, sent)) {
                    return Err(ErrorCode::ProducerFenced);
                }
                if txn.state == State::Ongoing {
                    // Kafka starts an abort and returns `CONCURRENT_TRANSACTIONS`, so that the client retries. We abort
                    // in this decision and return the response that Kafka would give to the retry.
                    let (aborted, completed) = self.complete(soft, env, &txn, Ending::FORCED_ABORT, &mut records)?;
                    txn = aborted;
                    effects = vec![completed];
                }
                match request_producer {
                    // The epoch was already bumped, either by the first attempt of this request or by the abort above.
                    Some(sent) if sent != txn.producer => (txn.producer, txn.previous),
                    _ => (
                        self.next_producer(soft, txn.producer, &mut records)?,
                        request_producer.and(Some(txn.producer)),
                    ),
                }
            }
        };
        let value = TransactionalIdValue {
            producer,
            previous,
            timeout_ms: request.transaction_timeout_ms,
            state: State::Empty,
            started: TimestampMs(-1),
            updated: env.wall(),
        };
        records.push(Record::TransactionalId { id: id.clone(), value: Some(value) });
        soft.timers.cancel(&super::TimerKey::TransactionTimeout(id.clone()));
        Ok((records, effects, producer))
    }

    /// Lost changes may have bumped an epoch any number of times, so another bump could match a running producer. This
    /// exhausts the epochs instead, and the next `InitProducerId` allocates a new producer id.
    pub(super) fn fence_producers(&self, ids: Vec<TransactionalId>) -> Decision<Self> {
        let mut decision = Decision::empty();
        for id in ids {
            let Some(txn) = self.transactions.get(&id) else { continue };
            assert!(txn.state != State::Ongoing, "open transactions are aborted first");
            let producer = Producer { epoch: FENCING_EPOCH, ..txn.producer };
            let value = TransactionalIdValue { producer, previous: None, ..*txn };
            decision.records.push(Record::TransactionalId { id, value: Some(value) });
        }
        decision
    }

    /// Bumps the epoch, or allocates a new producer id if the epoch is exhausted.
    pub(super) fn next_producer(
        &self,
        soft: &mut Soft,
        producer: Producer,
        records: &mut Vec<Record>,
    ) -> Result<Producer, ErrorCode> {
        if producer.epoch >= LAST_EPOCH {
            return self.new_producer(soft, records);
        }
        Ok(Producer { epoch: ProducerEpoch(producer.epoch.0.saturating_add(1)), ..producer })
    }

    fn new_producer(&self, soft: &mut Soft, records: &mut Vec<Record>) -> Result<Producer, ErrorCode> {
        let id = self.producer_ids.allocate(&mut soft.next_producer_id, records)?;
        Ok(Producer { id, epoch: ProducerEpoch(0) })
    }
}

/// Whether the request retries an epoch bump whose response was lost. If a transaction is open, the producer has
/// already used the new epoch, so the request is not a retry.
fn is_retry(txn: &TransactionalIdValue, request_producer: Producer) -> bool {
    txn.previous == Some(request_producer) && txn.state != State::Ongoing
}

fn success_response(producer: Producer) -> InitProducerIdResponse {
    build_response(ErrorCode::None, producer)
}

fn error_response(error: ErrorCode) -> InitProducerIdResponse {
    build_response(error, Producer::NONE)
}

fn build_response(error: ErrorCode, producer: Producer) -> InitProducerIdResponse {
    message!(InitProducerIdResponse {
        error_code: error.code(),
        producer_id: producer.id.0,
        producer_epoch: producer.epoch.0,
    })
}
