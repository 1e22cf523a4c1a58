//! A group's lag in a partition. The metrics, the web UI, `explain`, the waits and the fixtures all take it from here.
//!
//! They differ in two documented ways. Without a committed offset, the sampler counts from the member's first fetch,
//! and a wait or a fixture from the log start offset. Only the latter read the log, to find out whether the lag is
//! nothing but transaction markers and aborted records.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::types::{Offset, TimestampMs, TopicImage, TopicName, TopicPartition};
use streamkeeper_log::{Bounds, PartitionLog};
use streamkeeper_node::Handle;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_state::coordinator::stats::{GroupStats, Position};

use crate::waits::reasons;
use crate::waits::records::has_records_from;

/// A healthy member commits a record within this time. It is twice the default commit interval of Kafka Streams.
pub(crate) const COMMIT_INTERVAL_MAX: Duration = Duration::from_mins(1);
/// How long a view of a group waits for a gateway to read its offsets. It then shows the previous ones.
pub(crate) const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);
/// The time in which a record gets from its producer to a consumer that keeps up.
const IN_FLIGHT_MS: i64 = 5_000;

/// The lag of a group in a partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct PartitionLag {
    pub partition: i32,
    pub committed: Option<i64>,
    /// The first offset that the group has yet to read and that has not been deleted. May be beyond the log end.
    pub start: i64,
    /// The number of offsets left to read.
    pub lag: i64,
    /// The number of offsets that have been deleted after the committed one.
    pub(crate) deleted_count: i64,
}

impl PartitionLag {
    /// Compares a position with the offsets of its `log`. Without a committed offset, the lag counts from `first_read`.
    pub fn new(position: &Position, first_read: i64, log: Range<i64>) -> Self {
        let start = position.offset.unwrap_or(first_read).max(log.start);
        let lag = log.end.saturating_sub(start).saturating_sub(position.completed_count).max(0);
        let deleted_count =
            position.offset.filter(|_| position.pending_producer.is_none()).map_or(0, |offset| start - offset);
        Self { partition: position.partition, committed: position.offset, start, lag, deleted_count }
    }
}

/// Whether a wall-clock time is within [`COMMIT_INTERVAL_MAX`] of the present.
pub(crate) fn is_recent(at: TimestampMs, wall: TimestampMs) -> bool {
    Duration::from_millis(wall.0.abs_diff(at.0)) < COMMIT_INTERVAL_MAX
}

/// A partition that a group reads, with the current state of its log.
#[derive(Clone)]
pub struct InputPartition {
    pub topic: TopicName,
    pub id: TopicPartition,
    pub position: Position,
    pub bounds: Bounds,
    /// `None` if the partition has never been written to or fetched, and in a gateway.
    pub(crate) log: Option<Arc<PartitionLog>>,
}

impl InputPartition {
    /// Returns `None` if a gateway does not know the log's bounds.
    pub(crate) fn new(handle: &Handle, topic: &TopicImage, position: Position) -> Option<Self> {
        let id = TopicPartition { topic_id: topic.id, partition: position.partition };
        let bounds = handle.bounds(id)?;
        Some(Self { topic: topic.name.clone(), id, position, bounds, log: handle.logs().get(id) })
    }

    /// The partitions that are assigned to a group or have a committed offset, sorted by topic and partition.
    pub fn all_of(handle: &Handle, group: &GroupStats) -> Vec<Self> {
        group.positions().filter_map(|(topic, position)| Self::new(handle, topic, position.clone())).collect()
    }

    fn offset_lag(&self) -> PartitionLag {
        PartitionLag::new(&self.position, 0, self.bounds.log_start.0..self.bounds.high_watermark.0)
    }

    /// The number of offsets left to read. It is 0 if only transaction markers and aborted records are left,
    /// which a gateway cannot tell.
    pub async fn lag(&self) -> i64 {
        let PartitionLag { start, lag, .. } = self.offset_lag();
        match &self.log {
            Some(log) if lag > 0 && !has_records_from(log, Offset(start)).await => 0,
            _ => lag,
        }
    }

    /// Whether the group has records left, or an offset that is about to change or beyond the log end.
    pub(crate) async fn is_behind(&self) -> bool {
        self.position.pending_producer.is_some() || self.is_beyond_end() || self.lag().await > 0
    }

    /// Whether the next record from `offset` on should have been committed by now. Either it is older than
    /// [`COMMIT_INTERVAL_MAX`], or it was already waiting at the last commit. A record that cannot be dated counts as such.
    pub(crate) async fn is_overdue(&self, offset: Offset, handle: &Handle) -> bool {
        let (id, wall, handle) = (self.id, handle.wall(), handle.clone());
        let Ok(Some(next)) = run_blocking(move || handle.next_records(id, offset)).await else {
            return self.log.is_some();
        };
        let Some(written_at) = next.timestamp else { return next.offset < self.bounds.high_watermark };
        let was_waiting = self.position.committed_at.is_some_and(|at| written_at.plus_ms(IN_FLIGHT_MS) < at);
        was_waiting || !is_recent(written_at, wall)
    }

    /// See [`PartitionLag::start`].
    pub(crate) fn start(&self) -> Offset {
        Offset(self.offset_lag().start)
    }

    pub(crate) fn deleted_count(&self) -> i64 {
        self.offset_lag().deleted_count
    }

    /// The number of offsets between the start and the log end, in either direction.
    pub(crate) fn distance(&self) -> u64 {
        self.start().0.abs_diff(self.bounds.high_watermark.0)
    }

    pub(crate) fn is_beyond_end(&self) -> bool {
        self.start() > self.bounds.high_watermark
    }

    pub(crate) fn describe(&self) -> String {
        reasons::position(&self.topic, &self.position, self.bounds.high_watermark.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_leaves_out_deleted_skipped_and_completed_offsets() {
        let lag = |offset, first_read, completed_count| {
            let position = Position { offset, completed_count, ..Position::default() };
            let PartitionLag { start, lag, .. } = PartitionLag::new(&position, first_read, 10..20);
            (start, lag)
        };
        assert_eq!([lag(Some(15), 18, 0), lag(Some(3), 0, 0), lag(Some(25), 0, 0)], [(15, 5), (10, 10), (25, 0)]);
        assert_eq!([lag(None, 0, 0), lag(None, 18, 0), lag(Some(15), 0, 2)], [(10, 10), (18, 2), (15, 3)]);
    }
}
