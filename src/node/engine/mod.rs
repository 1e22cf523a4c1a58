//! The broker's engine: the coordinator's, extended by partitions, share delivery, ACLs and schemas.

mod admin;
mod admission;
pub(crate) mod appends;
mod inputs;
pub(crate) mod offsets_topic;
pub(crate) mod remote;
mod shares;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use streamkeeper_base::memory::{StateKind, StateShare};
use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::versions::Encoded;
use streamkeeper_base::types::{
    ErrorCode, Lsn, Offset, ShareMeters, ShareProgress, TimestampMs, TopicPartition, TransactionalId,
};
use streamkeeper_batch::BatchHeader;
use streamkeeper_cluster::access::{self, AccessControl};
use streamkeeper_cluster::partitions::{self, PartitionStates, TxnMarker};
use streamkeeper_cluster::registry::SchemaRegistry;
use streamkeeper_cluster::share_partitions::SharePartitions;
use streamkeeper_runtime::checkpoint::dirty::{Appended, DirtyState};
use streamkeeper_runtime::engine::{MachineState, catch_panic, decide};
use streamkeeper_runtime::history::Requester;
use streamkeeper_runtime::lost_writes::DataOrigin;
use streamkeeper_runtime::{Extension, OpenError};
use streamkeeper_state::coordinator::{self, Coordinator};
use streamkeeper_state::transactions::TransactionCoordinator;
use streamkeeper_state::{Decision, Env, ReplyTo, StateMachine};
use streamkeeper_storage::journal::{Entry, Item};

use crate::appender::{Appender, Update};
use crate::persist::{self, Record};
use crate::recovery::Recovered;
use crate::successor;
pub use inputs::{ClusterInput, ClusterReply};

pub type Engine = streamkeeper_runtime::engine::Engine<Cluster>;
pub(crate) type Step = streamkeeper_runtime::engine::Step<Cluster>;

/// The state machines that the broker adds to the coordinator's.
#[derive(Debug, Default)]
pub struct Cluster {
    pub(crate) access: MachineState<AccessControl>,
    pub(crate) registry: MachineState<SchemaRegistry>,
    pub partitions: MachineState<PartitionStates>,
    pub(crate) share_partitions: MachineState<SharePartitions>,
    /// In a gateway, the sampled offsets of the logs in its cluster.
    remote_logs: BTreeMap<TopicPartition, Range<i64>>,
    offsets_subscription: Option<offsets_topic::Subscription>,
    /// Where a gateway takes the transactions of dead members.
    pub(crate) abandoned: Option<tokio::sync::mpsc::Sender<TransactionalId>>,
    /// The updates of the logs that the runtime has not taken yet.
    updates: Vec<Update>,
    /// The LSNs of the last images that the runtime has taken.
    access_lsn: Lsn,
    registry_lsn: Lsn,
}

impl Extension for Cluster {
    type Input = ClusterInput;
    type Reply = ClusterReply;
    type Record = Record;
    type Logs = Appender;

    const PERIODIC_CHECK: Option<ClusterInput> = Some(ClusterInput::Partitions(partitions::Input::ExpireProducers));

    fn step(engine: &mut Engine, input: ClusterInput, caller: Option<ReplyTo>, step: &mut Step) {
        if let Some(append) = admission::append_of(&input)
            && !engine.extension.partitions.hard.has_memory_for(&engine.env, append)
        {
            let reply =
                partitions::Reply::Rejected { error: ErrorCode::KafkaStorageError, log_start_offset: Offset(-1) };
            return appends::apply_partitions(
                engine,
                Decision::reply(append.to, reply, engine.last_lsn),
                Vec::new(),
                step,
            );
        }

        match input {
            ClusterInput::Access(input) => admin::step_access(engine, input, caller, step),
            ClusterInput::Registry(input) => admin::step_registry(engine, input, caller, step),
            ClusterInput::Partitions(input) => {
                if let Some(decision) = decide(&mut engine.extension.partitions, &mut engine.env, input, caller, step) {
                    appends::apply_partitions(engine, decision, Vec::new(), step);
                }
            }
            ClusterInput::Trim { to, partition, offset, request } => {
                appends::trim(engine, (to, partition, offset), request, caller, step);
            }
            ClusterInput::TransactionalAppend(txn_write, append) => {
                appends::transactional_append(engine, &txn_write, append, caller, step);
            }
            ClusterInput::SharePartitions(input) => {
                if let Some(decision) =
                    decide(&mut engine.extension.share_partitions, &mut engine.env, input, caller, step)
                {
                    shares::apply_share_partitions(engine, decision, Vec::new(), step);
                }
            }
            ClusterInput::RemoveOrphanedShares { after } => {
                shares::remove_orphaned_shares(engine, after.as_ref(), step);
            }
            ClusterInput::DescribeShareGroupOffsets(describe) => {
                shares::describe_share_offsets(engine, &describe, step);
            }
            ClusterInput::CompleteDeadLetters { to, letters, append } => {
                shares::complete_dead_letters(engine, to, &letters, append, step);
            }
            ClusterInput::OffsetsTopic { to, input } => offsets_topic::step_offsets_topic(engine, to, input, step),
            ClusterInput::Remote(input) => remote::step_remote(engine, input, step),
        }
    }

    fn aborts_elsewhere(&self, id: &TransactionalId) -> bool {
        self.abandoned.as_ref().is_some_and(|abandoned| abandoned.try_send(id.clone()).is_ok())
    }

    fn read<E: Encoded>(key: Key, value: Option<E>) -> Result<Option<Record>, E::Error> {
        Record::read(key, value)
    }

    fn replay(engine: &mut Engine, lsn: Lsn, record: &Record) {
        match record {
            Record::Coordinator(record) => engine.coordinator.hard.replay(lsn, record),
            Record::Metadata(record) => engine.metadata.hard.replay(lsn, record),
            Record::Transactions(record) => engine.transactions.hard.replay(lsn, record),
            Record::Access(record) => engine.extension.access.hard.replay(lsn, record),
            Record::Registry(record) => engine.extension.registry.hard.replay(lsn, record),
            Record::Partitions(record) => engine.extension.partitions.hard.replay(lsn, record),
            Record::SharePartitions(record) => engine.extension.share_partitions.hard.replay(lsn, record),
        }
    }

    fn rebuild_soft_state(&mut self, env: &mut Env) {
        self.partitions.rebuild_soft_state(env);
        self.share_partitions.rebuild_soft_state(env);
        self.access.rebuild_soft_state(env);
        self.registry.rebuild_soft_state(env);
        self.access_lsn = self.access.hard.image().lsn;
        self.registry_lsn = self.registry.hard.image().lsn;
    }

    fn next_deadline(&self) -> Option<TimestampMs> {
        [self.partitions.next_deadline(), self.share_partitions.next_deadline()].into_iter().flatten().min()
    }

    fn pop_due(&mut self, now: TimestampMs) -> Option<ClusterInput> {
        let due = self.partitions.pop_due(now).map(ClusterInput::Partitions);
        due.or_else(|| self.share_partitions.pop_due(now).map(ClusterInput::SharePartitions))
    }

    fn interrupted_work(engine: &Engine) -> Option<ClusterInput> {
        shares::interrupted_share_removal(engine)
    }

    fn grows_data(input: &ClusterInput) -> bool {
        admission::grows_data(input)
    }

    fn appended_bytes(input: &ClusterInput) -> Option<usize> {
        Some(admission::append_of(input)?.batch.len())
    }

    fn requester(input: &ClusterInput) -> Option<Requester> {
        Some(match input {
            ClusterInput::Access(access::Input::CreateAcls(context)) => Requester::of(context),
            ClusterInput::Access(access::Input::DeleteAcls(context)) => Requester::of(context),
            ClusterInput::Access(access::Input::AlterUserScramCredentials(context)) => Requester::of(context),
            ClusterInput::Access(access::Input::AlterClientQuotas(context)) => Requester::of(context),
            _ => return None,
        })
    }

    fn memory(&self, env: &Env, kind: StateKind) -> StateShare {
        if kind == StateKind::Access { self.access.hard.memory(env) } else { self.partitions.hard.memory(env) }
    }

    fn take_updates(&mut self) -> Vec<Update> {
        let (access, registry) = (self.access.hard.image(), self.registry.hard.image());
        if std::mem::replace(&mut self.access_lsn, access.lsn) != access.lsn {
            self.updates.push(Update::Access(Arc::clone(access)));
        }
        if std::mem::replace(&mut self.registry_lsn, registry.lsn) != registry.lsn {
            self.updates.push(Update::Registry(Arc::clone(registry)));
        }
        std::mem::take(&mut self.updates)
    }

    fn read_header(batch: &[u8]) -> Option<Appended> {
        let header = BatchHeader::parse(batch).ok()?;
        Some(Appended { end: header.next_offset(), bytes: header.total_len(), producer_id: header.producer_id })
    }

    fn prepare_checkpoint(&self, dirty: &mut DirtyState) {
        let states = &self.partitions.hard;
        let ends = dirty.appended_partitions().filter_map(|partition| {
            Some(partitions::Record::LogEndOffset { partition, value: Some(states.log_end_offset_value(partition)?) })
        });
        let producers = dirty.producers().filter(|(partition, _)| states.log_end_offset_value(*partition).is_some());
        let producers = producers.map(|(partition, producer_id)| partitions::Record::Producer {
            partition,
            producer_id,
            value: states.producer_state_value(partition, producer_id),
        });
        let lsn = dirty.last_lsn();
        let items = ends.chain(producers).map(|record| persist::item(lsn, &record)).collect();
        dirty.track::<Self>(&Entry { lsn, items });
    }

    fn guard_against_lost_writes(recovered: &mut Recovered, origin: DataOrigin) -> Result<(), OpenError> {
        successor::guard_against_lost_writes(recovered, origin)
    }

    fn log_offsets(&self, _: &Env, partition: TopicPartition) -> Range<i64> {
        let sampled = self.remote_logs.get(&partition).cloned();
        sampled.unwrap_or_else(|| shares::offsets_of(&self.partitions.hard, partition))
    }

    fn end_of_records(&self, partition: TopicPartition) -> Option<i64> {
        self.remote_logs.is_empty().then(|| self.partitions.hard.end_of_records(partition).0)
    }

    fn end_of_copies(&self, env: &Env, partition: TopicPartition, since: Option<i32>) -> i64 {
        let rollback = since.and_then(|epoch| self.partitions.hard.rollback_after(partition, epoch));
        rollback.map_or_else(|| self.log_offsets(env, partition).end, |offset| offset.0)
    }

    fn share_progress(&self, env: &Env, group: &str) -> Vec<ShareProgress> {
        let MachineState { hard, soft } = &self.share_partitions;
        hard.progress(soft, env, group, |partition| self.log_offsets(env, partition))
    }

    fn share_counts(&self) -> (usize, ShareMeters) {
        (self.share_partitions.soft.session_count(), *self.share_partitions.soft.meters())
    }

    fn replay_groups(engine: &mut Engine, records: &[coordinator::Record], items: &mut Vec<Item>) {
        offsets_topic::replay_and_publish(engine, records, items);
    }

    fn implied_items(lsn: Lsn, decision: &Decision<Coordinator>) -> impl Iterator<Item = Item> {
        shares::start_offsets(decision).map(move |record| persist::item(lsn, &record))
    }

    fn follow_groups(engine: &mut Engine, decision: &Decision<Coordinator>, items: &mut Vec<Item>, step: &mut Step) {
        shares::update_share_partitions(engine, decision, items, step);
    }

    fn follow_deleted_topics(engine: &mut Engine, items: &mut Vec<Item>, step: &mut Step) {
        let mut share_removals = Vec::new();
        for topic in &step.deleted_topics {
            engine.extension.partitions.hard.remove_topic(*topic);
            note_first_new_producer(engine);
            share_removals.extend(engine.extension.share_partitions.hard.topic_removals(*topic));
        }
        shares::remove_shares(engine, share_removals, items, step);
    }

    fn write_markers(
        engine: &mut Engine,
        ended: &<TransactionCoordinator as StateMachine>::Effect,
        caller: Option<ReplyTo>,
        items: &mut Vec<Item>,
        step: &mut Step,
    ) -> Option<()> {
        let marker = TxnMarker {
            producer_id: ended.producer_id,
            producer_epoch: ended.producer_epoch,
            is_commit: ended.is_commit,
            coordinator_epoch: 0,
        };
        let markers =
            catch_panic(&mut engine.extension.partitions, &mut engine.env, None, caller, step, |states, _, env| {
                states.end_transaction_in_all(env, ended.partitions.iter().copied(), &marker)
            })?;
        appends::replay_partitions(engine, markers, items);
        Some(())
    }
}

/// Tells the partitions from which producer id on they know all of a producer's batches.
pub(crate) fn note_first_new_producer(engine: &mut Engine) {
    engine.extension.partitions.soft.first_new_producer_id = Some(engine.transactions.soft.next_producer_id());
}
