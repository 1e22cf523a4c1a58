//! Runs the state machine of the partitions, also for the appends that other state machines cause.

use streamkeeper_base::types::{Offset, TopicPartition};
use streamkeeper_cluster::partitions::{self, PartitionStates};
use streamkeeper_log::AbortedTxn;
use streamkeeper_protocol::tags::Protection;
use streamkeeper_state::transactions::TxnWrite;
use streamkeeper_state::{Decision, ReplyTo, StateMachine};
use streamkeeper_storage::journal::Item;

use super::{Engine, Step, catch_panic, decide};
use crate::appender::Update;
use crate::{ClusterReply, Reply, events, persist};

/// Advances a log start offset, for a `DeleteRecords` request with this protection, or else for retention.
pub(super) fn trim(
    engine: &mut Engine,
    (to, partition, offset): (ReplyTo, TopicPartition, Offset),
    request: Option<Protection>,
    caller: Option<ReplyTo>,
    step: &mut Step,
) {
    let input = partitions::Input::AdvanceLogStartOffset { to, partition, offset };
    let Some(decision) = decide(&mut engine.extension.partitions, &mut engine.env, input, caller, step) else { return };
    let loss = match engine.guard_topics(|guard| guard.trim(partition, request)) {
        Ok(loss) => loss.filter(|_| !decision.records.is_empty()),
        Err(error) => {
            let reply = partitions::Reply::Rejected { error, log_start_offset: Offset(-1) };
            return apply_partitions(engine, Decision::reply(to, reply, engine.last_lsn), Vec::new(), step);
        }
    };
    let reason = if request.is_some() { "DeleteRecords request" } else { "retention" };
    let (image, states) = (&engine.env.image, &engine.extension.partitions.hard);
    events::log_deleted_records(&mut step.events, image, states, &decision.records, reason);
    let mut items = Vec::new();
    engine.add_losses(loss.as_slice(), &mut items);
    apply_partitions(engine, decision, items, step);
}

/// Verifies that the partition is in the transaction, or adds it if `txn_write` allows that, and appends the batch.
/// As in Kafka, an added partition stays in the transaction even if the batch is rejected.
pub(crate) fn transactional_append(
    engine: &mut Engine,
    txn_write: &TxnWrite,
    append: partitions::Append,
    caller: Option<ReplyTo>,
    step: &mut Step,
) {
    let partitions::Append { to, partition, .. } = append;
    let verification = catch_panic(&mut engine.transactions, &mut engine.env, (), caller, step, |txn, _, env| {
        txn.verify_write(env, txn_write, partition)
    });
    let Some(txn_result) = verification else { return };
    let txn_records = match txn_result {
        Ok(records) => records,
        Err(error) => {
            let reply = partitions::Reply::Rejected { error, log_start_offset: Offset(-1) };
            let required_lsn = engine.transactions.hard.lsn();
            engine.finish(
                Vec::new(),
                required_lsn,
                vec![(to, reply)],
                |reply| Reply::Extension(ClusterReply::Partitions(reply)),
                step,
            );
            return;
        }
    };

    let decision =
        decide(&mut engine.extension.partitions, &mut engine.env, partitions::Input::Append(append), caller, step);
    let items = engine.replay_txn(&txn_records);
    apply_partitions(engine, decision.unwrap_or_else(Decision::empty), items, step);
}

/// Applies a partition decision. `items` holds the changes to other state machines that are already applied and
/// belong in the same journal entry.
pub(super) fn apply_partitions(
    engine: &mut Engine,
    decision: Decision<PartitionStates>,
    mut items: Vec<Item>,
    step: &mut Step,
) {
    replay_partitions(engine, decision.records, &mut items);
    engine.finish(
        items,
        decision.required_lsn,
        decision.replies,
        |reply| Reply::Extension(ClusterReply::Partitions(reply)),
        step,
    );
}

/// Replays partition records at the next LSN and adds them to `items`. Also queues the updates for log readers.
pub(super) fn replay_partitions(engine: &mut Engine, records: Vec<partitions::Record>, items: &mut Vec<Item>) {
    let lsn = engine.last_lsn.next();
    for record in records {
        engine.extension.partitions.hard.assert_valid_next(&record);
        engine.extension.partitions.hard.replay(lsn, &record);
        let update = log_update(engine, &record);
        engine.extension.updates.extend(update);
        items.push(persist::partition_item(lsn, record));
    }
}

/// The update that log readers need for a record that has just been replayed, if any.
fn log_update(engine: &Engine, record: &partitions::Record) -> Option<Update> {
    match record {
        partitions::Record::Append { partition, .. } => Some(Update::LogEnd {
            partition: *partition,
            high_watermark: engine.extension.partitions.hard.partition_state(*partition).log_end_offset,
            last_stable_offset: engine.extension.partitions.hard.last_stable_offset(*partition),
        }),
        partitions::Record::LogStartOffset { partition, value: Some(value) } => {
            Some(Update::LogStart(*partition, value.log_start))
        }
        partitions::Record::Aborted { partition, last_offset, value: Some(value) } => {
            Some(Update::Aborted(*partition, to_aborted_txn(*last_offset, value)))
        }
        partitions::Record::Aborted { partition, last_offset, value: None } => {
            Some(Update::AbortedForgotten(*partition, *last_offset))
        }
        _ => None,
    }
}

/// Converts a stored aborted transaction to the form that log readers use.
pub(crate) fn to_aborted_txn(last_offset: Offset, value: &partitions::AbortedTransactionValue) -> AbortedTxn {
    AbortedTxn {
        producer_id: value.producer_id,
        first_offset: value.first_offset,
        last_offset,
        last_stable_offset: value.last_stable_offset,
    }
}
