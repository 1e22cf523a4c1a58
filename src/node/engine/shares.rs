//! Operations that span the share partitions and other state machines. The changes of each operation go into one
//! journal entry.
//!
//! The exception is the share state of a deleted topic or group, which can be too large for that. The part that does not
//! fit is *orphaned*, and a sweep removes it in steps. A restart resumes the sweep.

use std::ops::Range;

use streamkeeper_base::types::{GroupId, Lsn, TopicId, TopicPartition};
use streamkeeper_cluster::partitions::{self, PartitionStates};
use streamkeeper_cluster::share_partitions::{self, DeadLetters, Record, SharePartitions};
use streamkeeper_protocol::messages::DescribeShareGroupOffsetsRequest;
use streamkeeper_state::coordinator::{self, Coordinator, Effect};
use streamkeeper_state::{Decision, ReplyTo, RequestContext, StateMachine, StoredSize};
use streamkeeper_storage::journal::Item;

use super::appends::{apply_partitions, replay_partitions};
use super::{Engine, Step, catch_panic, decide};
use crate::{ClusterInput, ClusterReply, Input, Reply, persist};

/// Applies a share partition decision. See [`apply_partitions`] for `items`.
pub(crate) fn apply_share_partitions(
    engine: &mut Engine,
    decision: Decision<SharePartitions>,
    mut items: Vec<Item>,
    step: &mut Step,
) {
    replay_share_partitions(engine, &decision.records, &mut items);
    engine.finish(
        items,
        decision.required_lsn,
        decision.replies,
        |reply| Reply::Extension(ClusterReply::SharePartitions(reply)),
        step,
    );
}

fn replay_share_partitions(engine: &mut Engine, records: &[Record], items: &mut Vec<Item>) {
    let lsn = engine.last_lsn().next();
    for record in records {
        engine.extension.share_partitions.hard.replay(lsn, record);
        items.push(persist::item(lsn, record));
    }
}

/// Applies the changes to share partitions that a coordinator decision implies: deleted groups, and start offsets
/// that are set or deleted. `items` already holds the start offsets that are set.
pub(crate) fn update_share_partitions(
    engine: &mut Engine,
    decision: &Decision<Coordinator>,
    items: &mut Vec<Item>,
    step: &mut Step,
) {
    for record in start_offsets(decision) {
        reset_share_partition(engine, &record);
    }

    let shares = &engine.extension.share_partitions.hard;
    let mut removals = Vec::new();
    for record in &decision.records {
        if let coordinator::Record::GroupDeleted { group } = record {
            removals.extend(shares.group_removals(group));
        }
    }
    for effect in &decision.effects {
        if let Effect::DeleteShareState { group, topic } = effect {
            removals.push(Record::TopicRemoved { group: group.clone(), topic: *topic });
        }
    }
    remove_shares(engine, removals, items, step);
}

/// Replays one step's worth of `removals` and adds them to `items`. Leaves the others to the sweep.
pub(super) fn remove_shares(engine: &mut Engine, removals: Vec<Record>, items: &mut Vec<Item>, step: &mut Step) {
    let mut allowance = engine.env.limits.step();
    for record in removals {
        if allowance.is_exceeded() {
            step.later.push(Input::Extension(ClusterInput::RemoveOrphanedShares { after: None }));
            return;
        }
        allowance.spend(record.stored_bytes());
        reset_share_partition(engine, &record);
        items.push(persist::item(engine.last_lsn.next(), &record));
    }
}

fn reset_share_partition(engine: &mut Engine, record: &Record) {
    engine.extension.share_partitions.soft.drop_locks_of(record);
    engine.extension.share_partitions.hard.replay(engine.last_lsn.next(), record);
}

/// Runs one step of the sweep, over the orphans after `after`.
pub(super) fn remove_orphaned_shares(engine: &mut Engine, after: Option<&(TopicId, GroupId)>, step: &mut Step) {
    let mut allowance = engine.env.limits.step();
    let mut removals = Vec::new();
    for (topic, group) in orphaned_shares(engine, after) {
        let record = Record::TopicRemoved { group: group.clone(), topic: *topic };
        let has_room = allowance.spend(record.stored_bytes());
        removals.push(record);
        if !has_room {
            step.later
                .push(Input::Extension(ClusterInput::RemoveOrphanedShares { after: Some((*topic, group.clone())) }));
            break;
        }
    }

    let mut items = Vec::new();
    remove_shares(engine, removals, &mut items, step);
    engine.finish(items, Lsn(0), Vec::new(), Reply::Done, step);
}

/// The input that resumes a sweep that a restart has interrupted.
pub(crate) fn interrupted_share_removal(engine: &Engine) -> Option<ClusterInput> {
    orphaned_shares(engine, None).next().map(|_| ClusterInput::RemoveOrphanedShares { after: None })
}

fn orphaned_shares<'a>(
    engine: &'a Engine,
    after: Option<&(TopicId, GroupId)>,
) -> impl Iterator<Item = &'a (TopicId, GroupId)> {
    engine.extension.share_partitions.hard.topics_and_groups(after).filter(|(topic, group)| {
        engine.image().topic_by_id(*topic).is_none() || !engine.coordinator.hard.has_share_state(group, *topic)
    })
}

pub(crate) fn describe_share_offsets(
    engine: &mut Engine,
    context: &RequestContext<DescribeShareGroupOffsetsRequest>,
    step: &mut Step,
) {
    let log_offsets = |partition| offsets_of(&engine.extension.partitions.hard, partition);
    let response = catch_panic(
        &mut engine.extension.share_partitions,
        &mut engine.env,
        None,
        Some(context.to),
        step,
        |machine, soft, env| machine.describe_offsets(soft, env, &context.request, log_offsets),
    );
    let Some(response) = response else { return };
    let replies = vec![context.reply(response)];
    engine.finish(Vec::new(), engine.last_lsn(), replies, Reply::response, step);
}

/// Atomically appends dead letters to their topic and archives the source records. Without `append`, only archives
/// the records.
pub(crate) fn complete_dead_letters(
    engine: &mut Engine,
    to: ReplyTo,
    letters: &DeadLetters,
    append: Option<partitions::Append>,
    step: &mut Step,
) {
    let mut append_records = Vec::new();
    if let Some(append) = append {
        let input = partitions::Input::Append(append);
        let Some(decision) = decide(&mut engine.extension.partitions, &mut engine.env, input, Some(to), step) else {
            return;
        };
        let is_rejected = decision.records.is_empty();
        if is_rejected {
            apply_partitions(engine, decision, Vec::new(), step);
            return;
        }
        append_records = decision.records;
    }

    let scope = Some(letters.group.clone());
    let completion = catch_panic(
        &mut engine.extension.share_partitions,
        &mut engine.env,
        scope,
        Some(to),
        step,
        |machine, soft, _| machine.complete_dead_letters(soft, letters, !append_records.is_empty()),
    );
    let Some(share_decision) = completion else { return };

    // The letters are no longer pending if the group was deleted or its offsets were reset. Skip the append then.
    let are_pending = share_decision.is_some();
    let mut items = Vec::new();
    if are_pending {
        replay_partitions(engine, append_records, &mut items);
    }
    let mut decision = share_decision.unwrap_or_else(Decision::empty);
    decision.replies.push((to, share_partitions::Reply::Changed));
    apply_share_partitions(engine, decision, items, step);
}

/// The records for the start offsets that a coordinator decision sets.
pub(super) fn start_offsets(decision: &Decision<Coordinator>) -> impl Iterator<Item = Record> {
    let by_group = decision.effects.iter().filter_map(|effect| match effect {
        Effect::InitializeShareState { group, starts } => Some((group, starts)),
        _ => None,
    });
    by_group
        .flat_map(|(group, starts)| starts.iter().map(|(partition, start)| Record::start(group, *partition, *start)))
}

/// A partition's offsets, from the log start offset to the log end offset.
pub(super) fn offsets_of(states: &PartitionStates, partition: TopicPartition) -> Range<i64> {
    let state = states.partition_state(partition);
    state.log_start_offset.0..state.log_end_offset.0
}
