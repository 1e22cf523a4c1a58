//! A model transactional producer (KIP-890). It writes records and offsets, then commits or aborts. It is sometimes
//! replaced mid-transaction by a new producer with the same transactional id.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{ErrorCode, ProducerEpoch, ProducerId, TopicPartition, TransactionalId};
use streamkeeper_batch::BatchBuilder;
use streamkeeper_cluster::partitions;
use streamkeeper_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use streamkeeper_protocol::messages::{EndTxnRequest, InitProducerIdRequest, TxnOffsetCommitRequest};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::transactions::{self, IfNotAdded, TxnWrite};

use super::actor::{Actor, Duplication, NEVER, RETRY_MS, SimContext, SimRequest, appended, batch, context, response};
use super::offset_committer;
use super::offset_oracle::OffsetOracle;
use super::oracle::{RecordTag, TxnStatus};
use super::world::DELAY_MS_MAX;
use crate::{ClusterInput, Input, Reply};

/// The number of partitions for which the producer commits offsets. It uses its transactional id as the group id.
const PARTITIONS: usize = 2;

/// The request to send next, or in flight.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    InitProducerId,
    Produce(TopicPartition, Vec<RecordTag>),
    /// Commits the transaction's number as the offset of the partition with this index.
    TxnOffsetCommit(usize),
    EndTxn {
        is_commit: bool,
    },
    /// A non-transactional offset commit: the partition index and the offset.
    OffsetCommit(usize, i64),
    OffsetFetch,
}

pub(super) struct TxnProducer {
    name: u64,
    timeout_ms: i32,
    producer_id: i64,
    epoch: i16,
    sequences: BTreeMap<TopicPartition, i32>,
    /// The open transaction's number and start time.
    open_txn: Option<(i64, i64)>,
    /// The index of the partition whose offset the open transaction commits, if any.
    txn_offset_partition: Option<usize>,
    records_written: u64,
    /// The numbers of all transactions begun so far.
    txn_numbers: BTreeSet<i64>,
    /// The last number used. Transaction numbers and committed offsets share this counter.
    last_number: i64,
    offset_oracles: [OffsetOracle; PARTITIONS],
    step: Step,
    /// Until this time, requests from a previous instance may still arrive and fence this one.
    contended_until: i64,
    /// When the producer last sent `InitProducerId`.
    init_at: i64,
    next_at: i64,
    pause_ms: i64,
    successes_after_faults: u32,
}

impl TxnProducer {
    pub(super) fn new(name: u64, ctx: &mut SimContext) -> Self {
        Self {
            name,
            timeout_ms: i32::try_from(ctx.random_between(2_000, 15_000)).unwrap(),
            producer_id: -1,
            epoch: -1,
            sequences: BTreeMap::new(),
            open_txn: None,
            txn_offset_partition: None,
            records_written: 0,
            txn_numbers: BTreeSet::new(),
            last_number: 0,
            offset_oracles: [OffsetOracle::default(); PARTITIONS],
            step: Step::InitProducerId,
            contended_until: 0,
            init_at: ctx.now,
            next_at: ctx.now,
            pause_ms: ctx.random_between(0, 300),
            successes_after_faults: 0,
        }
    }

    fn transactional_id(&self) -> String {
        format!("transactor-{}", self.name)
    }

    fn next_number(&mut self) -> i64 {
        self.last_number += 1;
        self.last_number
    }

    /// Picks the next step after a successful one.
    fn choose(&mut self, ctx: &mut SimContext) -> Step {
        let Some((transaction, _)) = self.open_txn else {
            return match ctx.rng.below(8) {
                0 => Step::OffsetFetch,
                1 | 2 => Step::OffsetCommit(random_partition(ctx), self.next_number()),
                _ => {
                    let number = self.next_number();
                    self.txn_numbers.insert(number);
                    self.open_txn = Some((number, ctx.now));
                    self.txn_offset_partition = None;
                    self.produce_step(number, ctx)
                }
            };
        };
        match ctx.rng.below(6) {
            0..=2 => self.produce_step(transaction, ctx),
            3 if self.txn_offset_partition.is_none() => Step::TxnOffsetCommit(random_partition(ctx)),
            _ => Step::EndTxn { is_commit: ctx.rng.below(4) > 0 },
        }
    }

    fn produce_step(&mut self, transaction: i64, ctx: &mut SimContext) -> Step {
        // Sometimes write to the topic that may be deleted mid-transaction.
        let scratch = if ctx.is_one_in(5) { ctx.partition("scratch") } else { None };
        let partition = scratch.or_else(|| ctx.partition("events")).expect("this topic is never deleted");
        let tags = (0..=ctx.rng.below(2)).map(|_| {
            self.records_written += 1;
            RecordTag { producer: self.name, transaction: transaction.unsigned_abs(), number: self.records_written }
        });
        Step::Produce(partition, tags.collect())
    }

    /// Abandons the open transaction and reinitializes, after being replaced or fenced.
    fn reinitialize(&mut self, ctx: &mut SimContext) {
        if let Some((transaction, _)) = self.open_txn.take() {
            let may_be_committed = self.step == Step::EndTxn { is_commit: true };
            let status = if may_be_committed { TxnStatus::Unknown } else { TxnStatus::Aborted };
            ctx.oracle.set_txn_status(self.name, transaction.unsigned_abs(), status);
        }
        self.step = Step::InitProducerId;
        self.next_at = ctx.now;
    }

    /// Handles an error, which is legitimate only if the transaction timed out or another instance fenced this one.
    fn on_error(&mut self, error: ErrorCode, ctx: &mut SimContext) {
        let has_timed_out =
            self.open_txn.is_some_and(|(_, started_at)| ctx.now - started_at >= i64::from(self.timeout_ms));
        ctx.coverage.hit(if has_timed_out { "a transaction times out" } else { "a producer is fenced" });
        assert!(
            has_timed_out || self.init_at <= self.contended_until,
            "{} at {:?}: {error:?}",
            self.transactional_id(),
            self.step
        );
        self.reinitialize(ctx);
    }

    fn on_txn_ended(&mut self, is_commit: bool, ctx: &mut SimContext) {
        let Some((transaction, _)) = self.open_txn.take() else { return };
        let status = if is_commit { TxnStatus::Committed } else { TxnStatus::Aborted };
        ctx.coverage.hit(if is_commit { "a transaction is committed" } else { "a transaction is aborted" });
        ctx.oracle.set_txn_status(self.name, transaction.unsigned_abs(), status);
        if is_commit && let Some(partition) = self.txn_offset_partition {
            self.offset_oracles[partition].on_commit_ack(transaction);
        }
        self.successes_after_faults += u32::from(ctx.faults_stopped);
    }
}

/// Request builders.
impl TxnProducer {
    fn init_producer_id(&self) -> SimRequest {
        let id = self.transactional_id();
        let timeout_ms = self.timeout_ms;
        SimRequest::new(move |to| {
            let request = message!(InitProducerIdRequest {
                transactional_id: Some(id.as_str().into()),
                transaction_timeout_ms: timeout_ms,
            });
            Input::Transactions(transactions::Input::InitProducerId(context(to, 5, request)))
        })
    }

    fn append(&self, partition: TopicPartition, tags: &[RecordTag], now: i64) -> SimRequest {
        let producer_id = ProducerId(self.producer_id);
        let producer_epoch = ProducerEpoch(self.epoch);
        let sequence = self.sequences.get(&partition).copied().unwrap_or(0);
        let builder = BatchBuilder::new().producer(producer_id, producer_epoch, sequence).transactional();
        let (meta, batch) = batch(now, builder, tags);
        let transactional_id = TransactionalId::from(self.transactional_id());
        let txn_write = TxnWrite { transactional_id, producer_id, producer_epoch, if_not_added: IfNotAdded::Add };
        SimRequest::new(move |to| {
            let batch = batch.clone();
            let append =
                partitions::Append { to, partition, meta, batch: batch.freeze(), has_epoch_per_transaction: true };
            Input::Extension(ClusterInput::TransactionalAppend(txn_write.clone(), append))
        })
    }

    fn txn_offset_commit(&self, partition: usize) -> SimRequest {
        let (number, _) = self.open_txn.expect("a transaction is open");
        let id = self.transactional_id();
        let producer_id = self.producer_id;
        let epoch = self.epoch;
        let index = i32::try_from(partition).unwrap();
        SimRequest::new(move |to| {
            let partition =
                message!(TxnOffsetCommitRequestPartition { partition_index: index, committed_offset: number });
            let topic = message!(TxnOffsetCommitRequestTopic { name: "events".into(), partitions: vec![partition] });
            let request = message!(TxnOffsetCommitRequest {
                transactional_id: id.as_str().into(),
                group_id: id.as_str().into(),
                producer_id: producer_id,
                producer_epoch: epoch,
                topics: vec![topic],
            });
            Input::TxnOffsetCommit(context(to, 5, request))
        })
    }

    fn end_txn(&self, is_commit: bool) -> SimRequest {
        let id = self.transactional_id();
        let producer_id = self.producer_id;
        let epoch = self.epoch;
        SimRequest::new(move |to| {
            let request = message!(EndTxnRequest {
                transactional_id: id.as_str().into(),
                producer_id: producer_id,
                producer_epoch: epoch,
                committed: is_commit,
            });
            Input::Transactions(transactions::Input::EndTxn(context(to, 5, request)))
        })
    }
}

/// Picks a partition to commit an offset for.
fn random_partition(ctx: &mut SimContext) -> usize {
    usize::try_from(ctx.rng.below(PARTITIONS as u64)).unwrap()
}

impl Actor for TxnProducer {
    fn next_at(&self) -> i64 {
        self.next_at
    }

    fn act(&mut self, ctx: &mut SimContext) -> Option<SimRequest> {
        let retry_at = ctx.retry_at_if_topic_missing();
        self.next_at = retry_at.unwrap_or(NEVER);
        if retry_at.is_some() {
            return None;
        }
        if self.step == Step::InitProducerId {
            self.init_at = ctx.now;
        }
        let group = self.transactional_id();
        Some(match self.step.clone() {
            Step::InitProducerId if ctx.now <= self.contended_until && !ctx.faults_stopped && ctx.is_one_in(2) => {
                // Simulate a zombie predecessor that also sends `InitProducerId`.
                self.contended_until = ctx.now + DELAY_MS_MAX;
                SimRequest { duplication: Duplication::Always, ..self.init_producer_id() }
            }
            Step::InitProducerId => self.init_producer_id(),
            Step::Produce(partition, tags) => self.append(partition, &tags, ctx.now),
            Step::TxnOffsetCommit(partition) => self.txn_offset_commit(partition),
            Step::EndTxn { is_commit } => {
                if is_commit && let Some((number, _)) = self.open_txn {
                    ctx.oracle.set_txn_status(self.name, number.unsigned_abs(), TxnStatus::Unknown);
                    if let Some(partition) = self.txn_offset_partition {
                        self.offset_oracles[partition].on_commit_sent(number);
                    }
                }
                self.end_txn(is_commit)
            }
            Step::OffsetCommit(partition, number) => {
                self.offset_oracles[partition].on_commit_sent(number);
                let partition = i32::try_from(partition).unwrap();
                SimRequest::new(move |to| offset_committer::commit(to, &group, number, partition..partition + 1))
            }
            Step::OffsetFetch => {
                SimRequest::new(move |to| offset_committer::fetch(to, &group, i32::try_from(PARTITIONS).unwrap()))
            }
        })
    }

    fn on_reply(&mut self, reply: Option<Reply>, ctx: &mut SimContext) {
        self.next_at = ctx.now + RETRY_MS;
        let Some(reply) = reply else { return };
        self.next_at = ctx.now + self.pause_ms;
        let error = match self.step.clone() {
            Step::Produce(partition, tags) => match appended(reply) {
                Ok(offset) => {
                    ctx.oracle.on_produce_ack(partition, offset, &tags);
                    *self.sequences.entry(partition).or_default() += i32::try_from(tags.len()).unwrap();
                    ErrorCode::None
                }
                // The topic was deleted, but the transaction continues.
                Err(ErrorCode::UnknownTopicOrPartition) => {
                    ctx.coverage.hit("a topic is deleted during a transaction");
                    ErrorCode::None
                }
                Err(error) => error,
            },
            step => match (step, response(reply)) {
                (Step::InitProducerId, Response::InitProducerId(response)) => {
                    assert_eq!(response.error_code, 0);
                    (self.producer_id, self.epoch) = (response.producer_id, response.producer_epoch);
                    self.sequences.clear();
                    ErrorCode::None
                }
                (Step::TxnOffsetCommit(partition), Response::TxnOffsetCommit(response)) => {
                    self.txn_offset_partition = Some(partition);
                    ErrorCode::from_code(response.topics[0].partitions[0].error_code).unwrap()
                }
                (Step::EndTxn { is_commit }, Response::EndTxn(response)) => {
                    if response.error_code == 0 {
                        (self.producer_id, self.epoch) = (response.producer_id, response.producer_epoch);
                        self.sequences.clear();
                        self.on_txn_ended(is_commit, ctx);
                    }
                    ErrorCode::from_code(response.error_code).unwrap()
                }
                (Step::OffsetCommit(partition, number), Response::OffsetCommit(response)) => {
                    assert_eq!(response.topics[0].partitions[0].error_code, 0);
                    self.offset_oracles[partition].on_commit_ack(number);
                    ErrorCode::None
                }
                (Step::OffsetFetch, Response::OffsetFetch(response)) => {
                    for fetched in response.groups[0].topics.iter().flat_map(|topic| &topic.partitions) {
                        let offset = fetched.committed_offset;
                        self.offset_oracles[usize::try_from(fetched.partition_index).unwrap()].check_fetched(offset);
                        if self.txn_numbers.contains(&offset) {
                            ctx.oracle.observe_txn(self.name, offset.unsigned_abs(), true);
                        }
                    }
                    ErrorCode::None
                }
                (step, response) => panic!("{step:?}: {response:?}"),
            },
        };
        if error != ErrorCode::None {
            return self.on_error(error, ctx);
        }
        if self.open_txn.is_none() && self.is_finished() {
            self.next_at = NEVER;
        } else {
            self.step = self.choose(ctx);
        }
    }

    fn restart(&mut self, ctx: &mut SimContext) -> bool {
        // Do not restart during a non-transactional commit. The new instance cannot fence such a commit, so a delayed
        // one could overwrite the new instance's commits.
        let can_restart = !matches!(self.step, Step::OffsetCommit(..));
        if can_restart {
            self.contended_until = ctx.now + DELAY_MS_MAX;
            self.reinitialize(ctx);
        }
        can_restart
    }

    fn is_finished(&self) -> bool {
        self.successes_after_faults >= 2 && self.open_txn.is_none()
    }
}
