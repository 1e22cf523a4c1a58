//! The stored state of one share partition: its start offset, and the state and delivery count of the records from
//! there on.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// The start offset of a share partition that has not been fetched from yet. The first fetch sets it according to
/// `share.auto.offset.reset`.
pub(crate) const NO_START_OFFSET: i64 = -1;

/// The stored state of a share partition (record type 150). It is part of the on-disk format, so any change needs a new
/// struct with a new version.
///
/// Acquisitions are not stored. After a restart an acquired record is available again, and the interrupted delivery
/// does not add to its delivery count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SharePartitionValue {
    /// The share-partition start offset (SPSO). All records below it are done.
    pub start_offset: i64,
    /// The record states, contiguous from the start offset. Records after the last run have no completed delivery.
    pub runs: Vec<Run>,
}

/// Consecutive records with the same state and delivery count, like a state batch in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// The offset after the run's last record.
    pub end_offset: i64,
    pub state: RecordState,
}

/// The delivery state of a record. The number is its delivery count, excluding any delivery in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RecordState {
    /// Available for delivery, or currently acquired. Acquisitions are tracked only by the locks in the soft state.
    Available(i16),
    /// Never delivered again: accepted, archived, skipped, or deleted by retention.
    Done,
    /// Rejected, and waiting to be written to the dead-letter topic.
    Rejected(i16),
    /// At the delivery count limit, and waiting to be written to the dead-letter topic.
    Exhausted(i16),
}

/// The state of a record with a delivery count of 0.
pub(super) const UNDELIVERED: RecordState = RecordState::Available(0);

/// A range of offsets and their state.
pub(super) type StateRange = (Range<i64>, RecordState);

impl RecordState {
    pub(super) const fn is_dead_letter(self) -> bool {
        matches!(self, Self::Rejected(_) | Self::Exhausted(_))
    }

    pub(super) const fn is_available(self) -> bool {
        matches!(self, Self::Available(_))
    }
}

impl SharePartitionValue {
    /// A share partition that starts at `start_offset` and has delivered nothing.
    pub(crate) const fn starting_at(start_offset: i64) -> Self {
        Self { start_offset, runs: Vec::new() }
    }

    /// The offset after the last run.
    pub(super) fn end_offset(&self) -> i64 {
        self.runs.last().map_or(self.start_offset, |run| run.end_offset)
    }

    /// The runs that end after `from`, followed by an unbounded run of undelivered records. The first run is returned
    /// whole, so it may start before `from`.
    pub(super) fn runs_from(&self, from: i64) -> impl Iterator<Item = StateRange> {
        let ended_count = self.runs.partition_point(|run| run.end_offset <= from);
        let (before, rest) = self.runs.split_at(ended_count);
        let mut start = before.last().map_or(self.start_offset, |run| run.end_offset);
        let runs = rest.iter().copied().chain([Run { end_offset: i64::MAX, state: UNDELIVERED }]);
        runs.map(move |run| {
            let offsets = start..run.end_offset;
            start = run.end_offset;
            (offsets, run.state)
        })
    }

    /// The states of `offsets`, omitting any below the start offset.
    pub(super) fn states(&self, offsets: Range<i64>) -> impl Iterator<Item = StateRange> {
        let runs = self.runs_from(offsets.start).map(move |(run, state)| (overlap(&run, &offsets), state));
        runs.take_while(|(run, _)| !run.is_empty())
    }

    /// Returns a copy with `changes` applied. The changes must be sorted, non-overlapping, and at or above the start
    /// offset.
    pub(super) fn with_changes(&self, changes: &[StateRange]) -> Self {
        let mut next = Self::starting_at(self.start_offset);
        for (offsets, state) in changes {
            next.copy_states(self, offsets.start);
            next.extend(offsets.end, *state);
        }
        next.copy_states(self, self.end_offset());

        if self.has_ascending_runs() {
            assert!(next.start_offset >= self.start_offset, "the start offset never decreases");
            assert!(next.has_ascending_runs(), "the runs stay in order");
        }
        next
    }

    /// Appends the states that `source` has between the end of this value and `end_offset`.
    fn copy_states(&mut self, source: &Self, end_offset: i64) {
        for (offsets, state) in source.states(self.end_offset()..end_offset) {
            self.extend(offsets.end, state);
        }
    }

    /// Whether each run ends after it begins. A value loaded from disk may violate this.
    fn has_ascending_runs(&self) -> bool {
        let ends = self.runs.iter().map(|run| run.end_offset);
        std::iter::once(self.start_offset).chain(ends).is_sorted_by(|end, next| end < next)
    }

    /// Appends a run, merging it with the previous one where possible. A leading `Done` run advances the start offset
    /// instead. Runs that were released separately are not merged, because a run's length determines how its next
    /// delivery is throttled.
    fn extend(&mut self, end_offset: i64, state: RecordState) {
        let is_released = state.is_available() && state != UNDELIVERED;
        match self.runs.last_mut() {
            None if state == RecordState::Done => self.start_offset = end_offset,
            Some(last) if last.state == state && !is_released => last.end_offset = end_offset,
            _ => self.runs.push(Run { end_offset, state }),
        }
    }
}

/// The intersection of two ranges, which may be empty.
pub(super) fn overlap(first: &Range<i64>, second: &Range<i64>) -> Range<i64> {
    first.start.max(second.start)..first.end.min(second.end)
}

/// The number of offsets in a range.
pub(super) fn count(offsets: &Range<i64>) -> i64 {
    offsets.end.saturating_sub(offsets.start).max(0)
}
