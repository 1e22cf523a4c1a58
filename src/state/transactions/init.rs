//! `InitProducerId`: assigns a producer id and epoch, and fences any earlier producer with the same transactional id.

use std::collections::btree_map::Range;
use std::ops::Bound;

use streamkeeper_base::types::{ErrorCode, ProducerEpoch, ProducerId, TimestampMs, TransactionalId};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse};

use super::end::Ending;
use super::records::{Producer, Record, State, TransactionalIdValue};
use super::{Soft, TimerKey, TransactionCoordinator, id_bytes};
use crate::{Decision, Env, RequestContext, StoredSize};

/// At this epoch a producer gets a new id instead of an epoch bump, as in Kafka.
const LAST_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX - 1);
/// This epoch is higher than any that a producer gets, so it fences all producers.
const FENCING_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX);
/// The first `InitProducerId` version that supports `PRODUCER_FENCED`.
const FIRST_VERSION_WITH_PRODUCER_FENCED: i16 = 4;

/// The producer id and epoch that a transactional id gets.
struct Assignment {
    producer: Producer,
    /// See [`TransactionalIdValue::previous`].
    previous: Option<Producer>,
}

impl TransactionCoordinator {
    pub(super) fn init_producer_id(
        &self,
        soft: &mut Soft,
        env: &Env,
        context: &RequestContext<InitProducerIdRequest>,
    ) -> Decision<Self> {
        let request = &context.request;
        let required_lsn = self.producer_ids.lsn.max(self.lsn);
        let reject = |error| Decision::respond(context, build_response(error, Producer::NONE), required_lsn);
        let sent = Producer { id: ProducerId(request.producer_id), epoch: ProducerEpoch(request.producer_epoch) };
        let has_id = sent.id != Producer::NONE.id;
        let has_epoch = sent.epoch != Producer::NONE.epoch;
        if has_id != has_epoch {
            return reject(ErrorCode::InvalidRequest);
        }

        let Some(id) = request.transactional_id.as_deref() else {
            // As observed on Kafka, a non-transactional producer gets a new id even if it sends its current one.
            let mut records = Vec::new();
            return match self.new_producer(soft, &mut records) {
                Ok(producer) => {
                    let response = build_response(ErrorCode::None, producer);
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

        let id = TransactionalId::from(id);
        let request_producer = if has_id { Some(sent) } else { None };
        let mut decision = Decision { required_lsn, ..Decision::empty() };
        match self.init_transactional(soft, env, &id, request_producer, &mut decision) {
            Ok(Assignment { producer, previous }) => {
                let value = TransactionalIdValue {
                    producer,
                    previous,
                    timeout_ms: request.transaction_timeout_ms,
                    state: State::Empty,
                    started: TimestampMs(-1),
                    updated: env.wall(),
                };
                decision.records.push(Record::TransactionalId { id: id.clone(), value: Some(value) });
                decision.replies.push(context.reply(build_response(ErrorCode::None, producer)));
                soft.timers.cancel(&TimerKey::TransactionTimeout(id));
                decision
            }
            Err(ErrorCode::ProducerFenced) if context.version < FIRST_VERSION_WITH_PRODUCER_FENCED => {
                reject(ErrorCode::InvalidProducerEpoch)
            }
            Err(error) => reject(error),
        }
    }

    /// Chooses the producer id and epoch for a transactional id. Aborts its open transaction as part of `decision`.
    fn init_transactional(
        &self,
        soft: &mut Soft,
        env: &Env,
        id: &TransactionalId,
        request_producer: Option<Producer>,
        decision: &mut Decision<Self>,
    ) -> Result<Assignment, ErrorCode> {
        let Some(mut txn) = self.transactions.get(id).copied() else {
            if !self.memory(env).may_add_owner(id_bytes(id)) {
                return Err(ErrorCode::CoordinatorLoadInProgress);
            }
            let producer = self.new_producer(soft, &mut decision.records)?;
            return Ok(Assignment { producer, previous: None });
        };
        if let Some(sent) = request_producer
            && sent != txn.producer
            && !is_retry(&txn, sent)
        {
            return Err(ErrorCode::ProducerFenced);
        }

        if txn.state == State::Ongoing {
            // Kafka starts an abort and returns `CONCURRENT_TRANSACTIONS`, so that the client retries. We abort in this
            // decision and return the response that Kafka would give to the retry.
            let (aborted, completed) = self.complete(soft, env, &txn, Ending::FORCED_ABORT, &mut decision.records)?;
            txn = aborted;
            decision.effects.push(completed);
        }

        if request_producer.is_some_and(|sent| sent != txn.producer) {
            // The epoch was already bumped, either by the first attempt of this request or by the abort above.
            return Ok(Assignment { producer: txn.producer, previous: txn.previous });
        }
        let producer = self.next_producer(soft, txn.producer, &mut decision.records)?;
        Ok(Assignment { producer, previous: request_producer })
    }

    /// Fences the producers of the ids after `after` by setting the highest epoch. The next `InitProducerId` then
    /// allocates a new producer id.
    ///
    /// A single bump would not be enough. Lost changes may have bumped the epoch any number of times, so a running
    /// producer could already have the bumped epoch.
    pub(super) fn fence_producers(&self, env: &Env, after: Option<&TransactionalId>) -> Decision<Self> {
        let mut allowance = env.limits.step();
        let mut decision = Decision::empty();
        for (id, txn) in self.ids_after(after).filter(|(_, txn)| needs_fencing(txn)) {
            let producer = Producer { epoch: FENCING_EPOCH, ..txn.producer };
            let value = TransactionalIdValue { producer, previous: None, ..*txn };
            let record = Record::TransactionalId { id: id.clone(), value: Some(value) };
            let has_room = allowance.spend(record.stored_bytes());
            decision.records.push(record);
            if !has_room {
                break;
            }
        }
        decision
    }

    /// The end of the run of ids after `after` that need no fencing. The next step of fencing starts there.
    pub fn last_fenced(&self, after: Option<&TransactionalId>) -> Option<&TransactionalId> {
        self.ids_after(after).take_while(|(_, txn)| !needs_fencing(txn)).last().map(|(id, _)| id)
    }

    pub(super) fn ids_after(
        &self,
        after: Option<&TransactionalId>,
    ) -> Range<'_, TransactionalId, TransactionalIdValue> {
        self.transactions
            .range::<TransactionalId, _>((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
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

fn needs_fencing(txn: &TransactionalIdValue) -> bool {
    let is_fenced = txn.producer.epoch == FENCING_EPOCH && txn.previous.is_none();
    !is_fenced && txn.state != State::Ongoing
}

/// Whether the request retries an epoch bump whose response was lost. If a transaction is open, the producer has
/// already used the new epoch, so the request is not a retry.
fn is_retry(txn: &TransactionalIdValue, request_producer: Producer) -> bool {
    txn.previous == Some(request_producer) && txn.state != State::Ongoing
}

fn build_response(error: ErrorCode, producer: Producer) -> InitProducerIdResponse {
    message!(InitProducerIdResponse {
        error_code: error.code(),
        producer_id: producer.id.0,
        producer_epoch: producer.epoch.0,
    })
}
