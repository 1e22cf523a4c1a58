//! The transaction coordinator state machine (see [`crate`]). It allocates producer ids and tracks transactions.
//!
//! Kafka's counterpart is `TransactionCoordinator`. Because there is one node and one journal, a transaction ends in a
//! single journal entry that holds its new state, the transaction markers of all partitions and its offsets. So Kafka's
//! `PrepareCommit` and `PrepareAbort` states and the `CONCURRENT_TRANSACTIONS` error never occur here.
//!
//! Both transaction protocol versions are supported. In version 2 (KIP-890: `Produce` 12, `TxnOffsetCommit` 5, `EndTxn`
//! 5), writing to a partition adds it to the transaction, and every transaction ends with an epoch bump. Older clients
//! add partitions explicitly and keep their epoch.

mod add_partitions;
mod describe;
mod end;
mod init;
mod invariants;
mod producer_ids;
mod records;
mod timers;

use std::collections::{BTreeMap, BTreeSet};

pub use add_partitions::{IfNotAdded, TxnWrite, offsets_partition};
pub(crate) use end::CompletedTxn;
use producer_ids::ProducerIds;
pub use records::{Producer, ProducerIdsValue, Record, State, TransactionalIdValue};
pub use timers::TimerKey;

use streamkeeper_base::memory::{StateKind, StateShare, overflow_bytes};
use streamkeeper_base::types::{Lsn, ProducerId, TimestampMs, TopicPartition, TransactionalId};
use streamkeeper_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest,
    InitProducerIdRequest, ListTransactionsRequest,
};

use crate::{CheckedResponse, Decision, Env, ReplyTo, RequestContext, StateMachine, Timers};

/// The memory of one partition in an open transaction.
const PARTITION_BYTES: usize = 64;

/// The memory of a transactional id, including the timer and the first partitions of an open transaction.
fn id_bytes(id: &str) -> usize {
    640 + 2 * id.len() + overflow_bytes(id, 0, 0)
}

/// The transaction coordinator's hard state.
#[derive(Debug, Default)]
pub struct TransactionCoordinator {
    producer_ids: ProducerIds,
    transactions: BTreeMap<TransactionalId, records::TransactionalIdValue>,
    /// The partitions in each producer's open transaction.
    partitions: BTreeMap<ProducerId, BTreeSet<TopicPartition>>,
    /// The estimated memory of `transactions` and `partitions`.
    memory_bytes: usize,
    /// The LSN of the latest change to any transactional id or transaction. Producer id reservations have their own
    /// LSN.
    lsn: Lsn,
}

/// In-memory state, rebuilt after a restart.
#[derive(Debug, Default)]
pub struct Soft {
    /// The next id to allocate. Ids within the reserved block need no record.
    next_producer_id: ProducerId,
    timers: Timers<TimerKey>,
    /// The last transactional id that the expiration scan has checked.
    expiry_cursor: Option<TransactionalId>,
}

/// Inputs to the transaction coordinator.
#[derive(Debug)]
pub enum Input {
    InitProducerId(RequestContext<InitProducerIdRequest>),
    AddPartitionsToTxn(RequestContext<AddPartitionsToTxnRequest>),
    AddOffsetsToTxn(RequestContext<AddOffsetsToTxnRequest>),
    EndTxn(RequestContext<EndTxnRequest>),
    DescribeTransactions(RequestContext<DescribeTransactionsRequest>),
    ListTransactions(RequestContext<ListTransactionsRequest>),
    /// Skips the producer ids that an earlier run may have allocated.
    SkipProducerIds,
    /// Fences all producers of the transactional ids after `after`, including producers whose initialization was lost.
    /// Stops when a step is full, and skips ids that are fenced already or have an open transaction.
    FenceProducers {
        after: Option<TransactionalId>,
    },
    /// Aborts the open transaction of a producer that is gone, unless it started after the wall-clock time `started_by`.
    /// A later transaction belongs to a producer that has reconnected or restarted.
    Abandoned {
        id: TransactionalId,
        started_by: TimestampMs,
    },
    /// A timer has expired.
    Expired(TimerKey),
}

impl Soft {
    /// Cancels the timer of an open transaction, and returns the input for its expiration. Returns `None` if `id` has no
    /// open transaction.
    pub fn expire_transaction(&mut self, id: &TransactionalId) -> Option<Input> {
        let key = TimerKey::TransactionTimeout(id.clone());
        let was_armed = self.timers.cancel(&key);
        was_armed.then_some(Input::Expired(key))
    }

    /// The id that the next new producer gets. Ids never decrease.
    pub fn next_producer_id(&self) -> ProducerId {
        self.next_producer_id
    }

    /// Ensures that all producer ids allocated from here on are at least `below`.
    pub fn skip_producer_ids(&mut self, below: ProducerId) {
        self.next_producer_id = self.next_producer_id.max(below);
    }
}

impl TransactionCoordinator {
    /// The LSN of the latest change. Every response about a transaction depends on it.
    pub fn lsn(&self) -> Lsn {
        self.lsn
    }

    /// The transactions' share of the memory for state.
    pub fn memory(&self, env: &Env) -> StateShare {
        env.state_share(StateKind::Transactions, self.memory_bytes)
    }

    /// The wall-clock start time of each open transaction. This visits only their timers, not every transactional id.
    pub fn open_transaction_starts<'a>(&'a self, soft: &'a Soft) -> impl Iterator<Item = TimestampMs> + 'a {
        soft.timers.due(TimestampMs(i64::MAX)).filter_map(|key| {
            let TimerKey::TransactionTimeout(id) = key else { return None };
            self.transactions.get(id).filter(|txn| txn.state == State::Ongoing).map(|txn| txn.started)
        })
    }

    /// The number of partitions, summed over all open transactions.
    pub fn partition_count(&self) -> usize {
        self.partitions.values().map(BTreeSet::len).sum()
    }

    /// The transactional ids that have an open transaction.
    pub fn open_transactions(&self) -> Vec<TransactionalId> {
        let open = self.transactions.iter().filter(|(_, txn)| txn.state == State::Ongoing);
        open.map(|(id, _)| id.clone()).collect()
    }
}

impl StateMachine for TransactionCoordinator {
    type Input = Input;
    type View<'a> = ();
    type Record = Record;
    type Reply = CheckedResponse;
    /// A transaction that this decision ends. The runtime adds its markers and offsets to the same journal entry.
    type Effect = CompletedTxn;
    type Soft = Soft;
    type Scope = ();

    fn decide(&self, soft: &mut Soft, env: &mut Env, (): (), input: Input) -> Decision<Self> {
        let decision = match input {
            Input::InitProducerId(context) => self.init_producer_id(soft, env, &context),
            Input::AddPartitionsToTxn(context) => self.add_partitions(env, &context),
            Input::AddOffsetsToTxn(context) => self.add_offsets(env, &context),
            Input::EndTxn(context) => self.end_txn(soft, env, &context),
            Input::DescribeTransactions(context) => self.describe(env, &context),
            Input::ListTransactions(context) => self.list(env, &context),
            Input::SkipProducerIds => {
                let record = self.producer_ids.skip(&mut soft.next_producer_id, env.wall(), &mut env.rng);
                Decision { records: vec![record], ..Decision::empty() }
            }
            Input::FenceProducers { after } => self.fence_producers(env, after.as_ref()),
            Input::Abandoned { id, started_by } => self.abort_abandoned(soft, env, &id, started_by),
            Input::Expired(TimerKey::TransactionTimeout(id)) => self.abort_timed_out(soft, env, &id),
            Input::Expired(TimerKey::IdExpiration) => self.expire_ids(soft, env),
        };
        self.assert_valid_changes(&decision);
        decision
    }

    fn replay(&mut self, lsn: Lsn, record: &Record) {
        match record {
            Record::ProducerIds { value } => {
                self.producer_ids.replay(lsn, *value);
                // A reservation has its own LSN, so it leaves `self.lsn` unchanged.
                return;
            }
            Record::TransactionalId { id, value: Some(value) } => {
                if self.transactions.insert(id.clone(), *value).is_none() {
                    self.memory_bytes += id_bytes(id);
                }
            }
            Record::TransactionalId { id, value: None } => {
                if self.transactions.remove(id).is_some() {
                    self.memory_bytes -= id_bytes(id);
                }
            }
            Record::Partition { producer_id, partition, value: () } => {
                if self.partitions.entry(*producer_id).or_default().insert(*partition) {
                    self.memory_bytes += PARTITION_BYTES;
                }
            }
            Record::NoPartitions { producer_id } => {
                let removed = self.partitions.remove(producer_id).unwrap_or_default();
                self.memory_bytes -= removed.len() * PARTITION_BYTES;
            }
        }
        self.lsn = self.lsn.max(lsn);
    }

    fn on_loaded(&self, env: &mut Env) -> Soft {
        let mut soft = Soft { next_producer_id: self.producer_ids.reserved_below, ..Soft::default() };
        self.arm_all(&mut soft, env);
        soft
    }

    fn next_deadline(soft: &Soft) -> Option<TimestampMs> {
        soft.timers.next_deadline()
    }

    fn pop_due(soft: &mut Soft, now: TimestampMs) -> Option<Input> {
        soft.timers.pop_due(now).map(Input::Expired)
    }

    fn scope(_input: &Input) {}

    fn reset(&self, soft: &mut Soft, env: &mut Env, _scope: ()) -> Vec<ReplyTo> {
        *soft = self.on_loaded(env);
        Vec::new()
    }
}

#[cfg(test)]
mod tests;
