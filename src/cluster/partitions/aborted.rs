//! Removes aborted transactions below the log start offset, a bounded number per step.
//!
//! The first step is part of the journal entry that advances the log start offset, and a timer runs the remaining
//! steps. The backlog is soft state and is rebuilt on load.

use std::collections::BTreeSet;

use streamkeeper_base::types::{Offset, TimestampMs, TopicPartition};
use streamkeeper_state::{Decision, Env};

use super::{PartitionStates, Record};

/// Maximum number of aborted transactions that one step removes.
const REMOVED_PER_STEP: usize = 1_000;
/// The pause between two steps, which lets the sequencer handle requests.
const STEP_INTERVAL_MS: i64 = 1;

/// The partitions that still have aborted transactions below their log start offset.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    partitions: BTreeSet<TopicPartition>,
    due: Option<TimestampMs>,
}

impl Backlog {
    pub(super) fn next_deadline(&self) -> Option<TimestampMs> {
        self.due
    }

    pub(super) fn pop_due(&mut self, now: TimestampMs) -> bool {
        self.due.take_if(|due| *due <= now).is_some()
    }

    fn add(&mut self, partition: TopicPartition, env: &Env) {
        self.partitions.insert(partition);
        self.due.get_or_insert(env.now.plus_ms(STEP_INTERVAL_MS));
    }
}

impl PartitionStates {
    /// Rebuilds the backlog after a load.
    pub(super) fn rebuild_aborted_backlog(&self, env: &Env) -> Backlog {
        let mut backlog = Backlog::default();
        for (partition, state) in &self.partitions {
            if self.aborted_below(*partition, state.log_start_offset).next().is_some() {
                backlog.add(*partition, env);
            }
        }
        backlog
    }

    /// Runs the next removal step.
    pub(super) fn continue_aborted_backlog(&self, backlog: &mut Backlog, env: &Env) -> Decision<Self> {
        let Some(partition) = backlog.partitions.pop_first() else { return Decision::empty() };
        let log_start_offset = self.partition_state(partition).log_start_offset;
        let records = self.remove_aborted_below(backlog, env, partition, log_start_offset);
        // If any partition remains, schedule the next step. Adding the partition again only arms the timer.
        if let Some(next) = backlog.partitions.first() {
            backlog.add(*next, env);
        }
        Decision { records, ..Decision::empty() }
    }

    /// Removes up to `REMOVED_PER_STEP` aborted transactions below the log start offset. If more remain, adds the
    /// partition to the backlog.
    pub(super) fn remove_aborted_below(
        &self,
        backlog: &mut Backlog,
        env: &Env,
        partition: TopicPartition,
        log_start_offset: Offset,
    ) -> Vec<Record> {
        let mut markers = self.aborted_below(partition, log_start_offset);
        let tombstone = |last_offset| Record::Aborted { partition, last_offset, value: None };
        let records = markers.by_ref().take(REMOVED_PER_STEP).map(tombstone).collect();
        if markers.next().is_some() {
            backlog.add(partition, env);
        }
        records
    }

    /// The marker offsets of the partition's aborted transactions that end below `log_start_offset`.
    fn aborted_below(&self, partition: TopicPartition, log_start_offset: Offset) -> impl Iterator<Item = Offset> {
        let keys = (partition, Offset(i64::MIN))..(partition, log_start_offset);
        self.aborted.range(keys).map(|((_, marker), _)| *marker)
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::{Lsn, ProducerId, TopicId};
    use streamkeeper_state::{ReplyTo, StateMachine};

    use super::*;
    use crate::partitions::tests::Fixture;
    use crate::partitions::{AbortedTransactionValue, Input, LogEndOffsetValue};

    /// A fixture with two partitions of 2,500 aborted transactions each. Each log start offset has just advanced past
    /// all but 10 of them, which ran the first removal step.
    fn after_delete_records() -> Fixture {
        let mut fixture = Fixture::new();
        for partition in [0, 1].map(|partition| TopicPartition { topic_id: TopicId::from_bytes([1; 16]), partition }) {
            let end = Some(LogEndOffsetValue { next_offset: Offset(2_500) });
            fixture.states.replay(Lsn(1), &Record::LogEndOffset { partition, value: end });
            for offset in (0..2_500).map(Offset) {
                let value = AbortedTransactionValue {
                    producer_id: ProducerId(1),
                    first_offset: offset,
                    last_stable_offset: offset,
                };
                fixture.states.replay(Lsn(1), &Record::Aborted { partition, last_offset: offset, value: Some(value) });
            }
            let decision =
                fixture.decide(Input::AdvanceLogStartOffset { to: ReplyTo(1), partition, offset: Offset(2_490) });
            assert!(
                matches!(decision.records[0], Record::LogStartOffset { .. }),
                "the log start offset must advance first"
            );
            assert_eq!(decision.records.len(), 1 + REMOVED_PER_STEP);
        }
        fixture
    }

    /// Runs the timer until the backlog is empty and returns the number of records in each step.
    fn run_steps(fixture: &mut Fixture) -> Vec<usize> {
        let step = || {
            fixture.env.now = fixture.env.now.plus_ms(STEP_INTERVAL_MS);
            let input = PartitionStates::pop_due(&mut fixture.soft, fixture.env.now)?;
            Some(fixture.decide(input).records.len())
        };
        std::iter::from_fn(step).collect()
    }

    #[test]
    fn aborted_transactions_below_log_start_are_removed_in_steps_even_after_restart() {
        let interrupted = after_delete_records();
        for mut fixture in [after_delete_records(), Fixture::loaded(interrupted.states, interrupted.lsn)] {
            assert_eq!(run_steps(&mut fixture), [1_000, 490, 1_000, 490]);
            assert_eq!(fixture.states.aborted().count(), 20);
            assert!(fixture.states.aborted().all(|(_, marker, _)| marker >= Offset(2_490)));
        }
    }

    #[test]
    fn deleting_the_topic_clears_its_backlog() {
        let mut fixture = after_delete_records();
        fixture.states.remove_topic(TopicId::from_bytes([1; 16]));
        assert_eq!(run_steps(&mut fixture), [0, 0]);
    }
}
