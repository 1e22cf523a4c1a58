//! Operations that span the share partitions and other state machines. The changes of each operation go into one
//! journal entry.

use std::ops::Range;

use super::{Engine, Step, catch_panic, decide};
use crate::protocol::messages::DescribeShareGroupOffsetsRequest;
use crate::runtime::{Reply, persist};
use crate::state::coordinator::{self, Coordinator, Effect};
use crate::state::partitions::{self, PartitionStates};
use crate::state::share_partitions::{self, DeadLetters, Reset, SharePartitions};
use crate::state::{Decision, ReplyTo, RequestContext, StateMachine};
use crate::storage::journal::Item;
use crate::types::{ShareProgress, TopicPartition};

impl Engine {
    /// Applies a share partition decision. See [`Engine::apply_coordinator`] for `items`.
    pub(crate) fn apply_share_partitions(
        &mut self,
        decision: Decision<SharePartitions>,
        mut items: Vec<Item>,
        step: &mut Step,
    ) {
        self.replay_share_partitions(&decision.records, &mut items);
        self.finish(items, decision.required_lsn, decision.replies, Reply::SharePartitions, step);
    }

    fn replay_share_partitions(&mut self, records: &[share_partitions::Record], items: &mut Vec<Item>) {
        let lsn = self.last_lsn().next();
        for record in records {
            self.share_partitions.hard.replay(lsn, record);
            items.push(persist::share_partition_item(lsn, record));
        }
    }

    /// Applies `reset` to the share partitions and adds the resulting records to `items`.
    pub(crate) fn reset_share_partitions(&mut self, reset: &Reset<'_>, items: &mut Vec<Item>) {
        let records = self.share_partitions.hard.decide_reset(&mut self.share_partitions.soft, reset);
        self.replay_share_partitions(&records, items);
    }

    /// Applies the share partition resets that a coordinator decision implies: deleted groups, and start offsets that
    /// are set or deleted.
    pub(crate) fn update_share_partitions(&mut self, decision: &Decision<Coordinator>, items: &mut Vec<Item>) {
        for record in &decision.records {
            if let coordinator::Record::GroupDeleted { group } = record {
                self.reset_share_partitions(&Reset::RemoveGroup(group, None), items);
            }
        }
        for effect in &decision.effects {
            let reset = match effect {
                Effect::InitializeShareState { group, starts } => Reset::StartOffsets(group, starts),
                Effect::DeleteShareState { group, topic } => Reset::RemoveGroup(group, Some(*topic)),
                _ => continue,
            };
            self.reset_share_partitions(&reset, items);
        }
    }

    /// A share group's progress in each partition. A reply that includes it depends on the engine's last LSN.
    pub(crate) fn share_progress(&self, group: &str) -> Vec<ShareProgress> {
        let log_offsets = |partition| offsets_of(&self.partitions.hard, partition);
        self.share_partitions.hard.progress(&self.share_partitions.soft, &self.env, group, log_offsets)
    }

    /// Collects statistics about groups of all types, including the progress of share groups.
    pub(crate) fn group_stats(&mut self, to: ReplyTo, query: &coordinator::stats::StatsQuery, step: &mut Step) {
        let log_offsets = |partition| offsets_of(&self.partitions.hard, partition);
        let page = catch_panic(&mut self.coordinator, &mut self.env, None, Some(to), step, |machine, soft, env| {
            machine.stats(soft, env, query, &|group| {
                self.share_partitions.hard.progress(&self.share_partitions.soft, env, group, log_offsets)
            })
        });
        let Some(page) = page else { return };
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

/// A partition's offsets, from the log start offset to the log end offset.
fn offsets_of(states: &PartitionStates, partition: TopicPartition) -> Range<i64> {
    let state = states.partition_state(partition);
    state.log_start_offset.0..state.log_end_offset.0
}
