//! Operations that span the share partitions and other state machines. The changes of each operation go into one
//! journal entry.
//!
//! The exception is the share state of a deleted topic or group, which can be too large for that. The part that does not
//! fit is *orphaned*, and a sweep removes it in steps. A restart resumes the sweep.

use std::ops::Range;

use streamkeeper_base::types::{GroupId, Lsn, ShareProgress, TopicId, TopicPartition};
use streamkeeper_protocol::messages::DescribeShareGroupOffsetsRequest;
use streamkeeper_state::coordinator::{self, Coordinator, Effect};
use streamkeeper_state::partitions::{self, PartitionStates};
use streamkeeper_state::share_partitions::{self, DeadLetters, Record, SharePartitions};
use streamkeeper_state::{Decision, ReplyTo, RequestContext, StateMachine, StoredSize};
use streamkeeper_storage::journal::Item;

use super::{Engine, Step, catch_panic, decide};
use crate::{Input, Reply, persist};

impl Engine {
    /// Applies a share partition decision. See [`Engine::apply_partitions`] for `items`.
    pub(crate) fn apply_share_partitions(
        &mut self,
        decision: Decision<SharePartitions>,
        mut items: Vec<Item>,
        step: &mut Step,
    ) {
        self.replay_share_partitions(&decision.records, &mut items);
        self.finish(items, decision.required_lsn, decision.replies, Reply::SharePartitions, step);
    }

    fn replay_share_partitions(&mut self, records: &[Record], items: &mut Vec<Item>) {
        let lsn = self.last_lsn().next();
        for record in records {
            self.share_partitions.hard.replay(lsn, record);
            items.push(persist::item(lsn, record));
        }
    }

    /// Applies the changes to share partitions that a coordinator decision implies: deleted groups, and start offsets
    /// that are set or deleted. `items` already holds the start offsets that are set.
    pub(crate) fn update_share_partitions(
        &mut self,
        decision: &Decision<Coordinator>,
        items: &mut Vec<Item>,
        step: &mut Step,
    ) {
        for record in start_offsets(decision) {
            self.reset_share_partition(&record);
        }

        let shares = &self.share_partitions.hard;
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
        self.remove_shares(removals, items, step);
    }

    /// Replays one step's worth of `removals` and adds them to `items`. Leaves the others to the sweep.
    pub(super) fn remove_shares(&mut self, removals: Vec<Record>, items: &mut Vec<Item>, step: &mut Step) {
        let mut allowance = self.env.limits.step();
        for record in removals {
            if allowance.is_exceeded() {
                step.later.push(Input::RemoveOrphanedShares { after: None });
                return;
            }
            allowance.spend(record.stored_bytes());
            self.reset_share_partition(&record);
            items.push(persist::item(self.last_lsn.next(), &record));
        }
    }

    fn reset_share_partition(&mut self, record: &Record) {
        self.share_partitions.soft.drop_locks_of(record);
        self.share_partitions.hard.replay(self.last_lsn.next(), record);
    }

    /// Runs one step of the sweep, over the orphans after `after`.
    pub(super) fn remove_orphaned_shares(&mut self, after: Option<&(TopicId, GroupId)>, step: &mut Step) {
        let mut allowance = self.env.limits.step();
        let mut removals = Vec::new();
        for (topic, group) in self.orphaned_shares(after) {
            let record = Record::TopicRemoved { group: group.clone(), topic: *topic };
            let has_room = allowance.spend(record.stored_bytes());
            removals.push(record);
            if !has_room {
                step.later.push(Input::RemoveOrphanedShares { after: Some((*topic, group.clone())) });
                break;
            }
        }

        let mut items = Vec::new();
        self.remove_shares(removals, &mut items, step);
        self.finish(items, Lsn(0), Vec::new(), Reply::Done, step);
    }

    /// The input that resumes a sweep that a restart has interrupted.
    pub(crate) fn interrupted_share_removal(&self) -> Option<Input> {
        self.orphaned_shares(None).next().map(|_| Input::RemoveOrphanedShares { after: None })
    }

    fn orphaned_shares(&self, after: Option<&(TopicId, GroupId)>) -> impl Iterator<Item = &(TopicId, GroupId)> {
        self.share_partitions.hard.topics_and_groups(after).filter(|(topic, group)| {
            self.image().topic_by_id(*topic).is_none() || !self.coordinator.hard.has_share_state(group, *topic)
        })
    }

    /// A share group's progress in each partition. A reply that includes it depends on the engine's last LSN.
    pub(crate) fn share_progress(&self, group: &str) -> Vec<ShareProgress> {
        let log_offsets = |partition| offsets_of(&self.partitions.hard, partition);
        self.share_partitions.hard.progress(&self.share_partitions.soft, &self.env, group, log_offsets)
    }

    /// Collects statistics about groups of all types, including the progress of share groups.
    pub(crate) fn group_stats(&mut self, to: ReplyTo, after: Option<&GroupId>, step: &mut Step) {
        let log_offsets = |partition| offsets_of(&self.partitions.hard, partition);
        let page = catch_panic(&mut self.coordinator, &mut self.env, None, Some(to), step, |machine, soft, env| {
            machine.stats(soft, env, after, &|group| {
                self.share_partitions.hard.progress(&self.share_partitions.soft, env, group, log_offsets)
            })
        });
        let Some(mut page) = page else { return };
        if after.is_none() {
            for started in self.transactions.hard.open_transaction_starts(&self.transactions.soft) {
                page.open_transaction_count += 1;
                page.oldest_transaction_start = Some(page.oldest_transaction_start.unwrap_or(started).min(started));
            }
        }
        let replies = vec![(to, Box::new(page))];
        self.finish(Vec::new(), self.last_lsn(), replies, Reply::GroupStats, step);
    }

    pub(crate) fn describe_share_offsets(
        &mut self,
        context: &RequestContext<DescribeShareGroupOffsetsRequest>,
        step: &mut Step,
    ) {
        let log_offsets = |partition| offsets_of(&self.partitions.hard, partition);
        let response = catch_panic(
            &mut self.share_partitions,
            &mut self.env,
            None,
            Some(context.to),
            step,
            |machine, soft, env| machine.describe_offsets(soft, env, &context.request, log_offsets),
        );
        let Some(response) = response else { return };
        let replies = vec![context.reply(response)];
        self.finish(Vec::new(), self.last_lsn(), replies, Reply::response, step);
    }

    /// Atomically appends dead letters to their topic and archives the source records. Without `append`, only archives
    /// the records.
    pub(crate) fn complete_dead_letters(
        &mut self,
        to: ReplyTo,
        letters: &DeadLetters,
        append: Option<partitions::Append>,
        step: &mut Step,
    ) {
        let mut append_records = Vec::new();
        if let Some(append) = append {
            let input = partitions::Input::Append(append);
            let Some(decision) = decide(&mut self.partitions, &mut self.env, input, Some(to), step) else { return };
            let is_rejected = decision.records.is_empty();
            if is_rejected {
                self.apply_partitions(decision, Vec::new(), step);
                return;
            }
            append_records = decision.records;
        }

        let scope = Some(letters.group.clone());
        let completion =
            catch_panic(&mut self.share_partitions, &mut self.env, scope, Some(to), step, |machine, soft, _| {
                machine.complete_dead_letters(soft, letters, !append_records.is_empty())
            });
        let Some(share_decision) = completion else { return };

        // The letters are no longer pending if the group was deleted or its offsets were reset. Skip the append then.
        let are_pending = share_decision.is_some();
        let mut items = Vec::new();
        if are_pending {
            self.replay_partitions(append_records, &mut items, step);
        }
        let mut decision = share_decision.unwrap_or_else(Decision::empty);
        decision.replies.push((to, share_partitions::Reply::Changed));
        self.apply_share_partitions(decision, items, step);
    }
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
