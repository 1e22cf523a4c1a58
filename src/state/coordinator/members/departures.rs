//! Detects crash loops: one owner of a partition after another goes away without having committed its unread records.
//!
//! This is part of a group's history, so it is soft state and never influences a decision.

use std::collections::BTreeMap;

use streamkeeper_base::types::{TimestampMs, TopicPartition};

/// This many departures at one offset are a crash loop.
const LOOP_DEPARTURES: u32 = 3;
/// A loop is over after this time without a departure. It is twice the longest restart backoff of Kubernetes.
const LOOP_PAUSE_MS: i64 = 10 * 60_000;
/// The approximate memory for one partition.
const PARTITION_BYTES: usize = 160;

/// The partitions that had unread records when their owners went away.
#[derive(Clone, Debug, Default)]
pub(in crate::coordinator) struct Departures {
    /// Each with the value of `join_count` at its last departure.
    partitions: BTreeMap<TopicPartition, (Stall, u64)>,
    join_count: u64,
    last_at: TimestampMs,
}

/// The successive owners of a partition that have gone away at one committed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    pub partition: TopicPartition,
    pub committed: Option<i64>,
    /// The first unread offset.
    pub offset: i64,
    /// The end of the partition's records at the first departure.
    pub end: i64,
    pub departure_count: u32,
    pub first_at: TimestampMs,
    pub last_at: TimestampMs,
}

impl Stall {
    pub(in crate::coordinator) fn is_over(&self, committed: Option<i64>, now: TimestampMs) -> bool {
        committed != self.committed || now >= self.last_at.plus_ms(LOOP_PAUSE_MS)
    }
}

impl Departures {
    pub(in crate::coordinator) fn record_join(&mut self) {
        self.join_count += 1;
    }

    /// Adds one departure. A leave counts only if a member has joined since the previous departure, because the members
    /// of an application that shuts down hand a partition on too.
    pub(in crate::coordinator) fn record(&mut self, departure: Stall, is_leave: bool) {
        let now = departure.last_at;
        if now >= self.last_at.plus_ms(LOOP_PAUSE_MS) {
            self.partitions.clear();
        }
        self.last_at = now;
        let next = match self.partitions.get(&departure.partition) {
            Some((stall, _)) if stall.is_over(departure.committed, now) => departure,
            Some((_, join_count)) if is_leave && *join_count == self.join_count => return,
            Some((stall, _)) => {
                Stall { departure_count: stall.departure_count.saturating_add(1), last_at: now, ..*stall }
            }
            None => departure,
        };
        self.partitions.insert(departure.partition, (next, self.join_count));
    }

    /// The stalls with enough departures for a crash loop. They may be over.
    pub(in crate::coordinator) fn loops(&self) -> impl Iterator<Item = Stall> {
        self.partitions.values().map(|(stall, _)| *stall).filter(|stall| stall.departure_count >= LOOP_DEPARTURES)
    }

    pub(super) fn bytes(&self) -> usize {
        self.partitions.len() * PARTITION_BYTES
    }
}
