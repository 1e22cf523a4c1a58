//! Tracks archived records that are waiting to be written to a group's dead-letter topic (KIP-1191).
//!
//! A pending dead letter is hard state. The journal entry that appends it to the topic also marks it as done, so each
//! dead letter is written exactly once.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use streamkeeper_base::types::{GroupId, TopicId, TopicPartition};
use streamkeeper_state::{Decision, ReplyTo};

use super::window::{RecordState, count};
use super::{Reply, SharePartitions, Soft};

/// Maximum number of dead letters in one reply.
const DEAD_LETTERS_MAX: usize = 1_000;

/// Pending dead letters of one share partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetters {
    pub group: GroupId,
    pub partition: TopicPartition,
    /// The offset and state of each record, in offset order. Each state is `Rejected` or `Exhausted`.
    pub records: Vec<(i64, RecordState)>,
}

/// Serves the groups round-robin, and within each group its partitions.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    /// The partition that each group supplied in this round.
    this_round: BTreeMap<GroupId, TopicPartition>,
    last_round: BTreeMap<GroupId, TopicPartition>,
}

impl Cursor {
    pub(super) fn advance<'a>(
        &mut self,
        pending: &'a BTreeSet<(GroupId, TopicPartition)>,
    ) -> Option<&'a (GroupId, TopicPartition)> {
        let highest = TopicPartition { topic_id: TopicId::from_bytes([u8::MAX; 16]), partition: i32::MAX };
        let start = self.this_round.last_key_value().map_or(Unbounded, |(group, _)| Excluded((group.clone(), highest)));
        let first_of_group @ (group, _) = pending.range((start, Unbounded)).next().or_else(|| {
            self.last_round = std::mem::take(&mut self.this_round);
            pending.first()
        })?;
        let following = self.last_round.get(group).and_then(|last| {
            pending.range((Excluded((group.clone(), *last)), Included((group.clone(), highest)))).next()
        });
        let next @ (_, partition) = following.unwrap_or(first_of_group);
        self.this_round.insert(group.clone(), *partition);
        Some(next)
    }
}

impl SharePartitions {
    pub(super) fn next_dead_letters(&self, soft: &mut Soft, to: ReplyTo) -> Decision<Self> {
        let Some((group, partition)) = soft.dead_letter_cursor.advance(&self.dead_letters) else {
            // Park the request until there are dead letters.
            let replaced = soft.dead_letter_writer.replace(to);
            if let Some(earlier) = replaced {
                soft.woken.push(earlier);
            }
            return Decision::empty();
        };

        let stored = self.stored(group, *partition).expect("replay indexes only stored share partitions");
        let runs = stored.value.runs_from(0).filter(|(_, state)| state.is_dead_letter());
        let records = runs.flat_map(|(offsets, state)| offsets.map(move |offset| (offset, state)));
        let records = records.take(DEAD_LETTERS_MAX).collect();
        let letters = DeadLetters { group: group.clone(), partition: *partition, records };
        Decision::reply(to, Reply::DeadLetters(letters), stored.lsn)
    }

    /// Marks dead letters as done. `is_written` is `true` if the same journal entry writes them to the dead-letter
    /// topic, and `false` if the queue is now disabled. Returns `None` if any of them is no longer pending, which happens
    /// when the offsets were reset or the group was deleted.
    pub fn complete_dead_letters(
        &self,
        soft: &mut Soft,
        letters: &DeadLetters,
        is_written: bool,
    ) -> Option<Decision<Self>> {
        let stored = &self.stored(&letters.group, letters.partition)?.value;
        let mut changes = Vec::with_capacity(letters.records.len());
        for (offset, state) in &letters.records {
            let offsets = *offset..offset.saturating_add(1);
            let is_pending = stored.states(offsets.clone()).any(|(_, current)| current == *state);
            if !is_pending {
                return None;
            }
            changes.push((offsets, RecordState::Done));
        }

        let meter = if is_written { &mut soft.meters.dead_lettered } else { &mut soft.meters.dead_letter_failed };
        *meter += changes.iter().map(|(offsets, _)| count(offsets)).sum::<i64>();
        let records = soft.transition(&letters.group, letters.partition, stored, &changes).into_iter().collect();
        Some(Decision { records, replies: soft.take_woken().collect(), ..Decision::empty() })
    }
}
