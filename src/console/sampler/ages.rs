//! Lag in time: the age of each group's oldest unread record.
//!
//! The timestamp at a position is read from the log once, and cached until no group lags there or the log is compacted.
//! Each sample reads for a limited time. The positions that have stood still the longest go first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use streamkeeper_base::memory::Share;
use streamkeeper_base::types::{Offset, TimestampMs, TopicName, TopicPartition};
use streamkeeper_log::NextRecords;
use streamkeeper_node::Handle;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_platform::budget::in_place;
use tokio::time::Instant;

use super::sample::{GroupSample, Sample, TopicSample};

/// How long one sample may read.
const READ_TIME: Duration = Duration::from_millis(20);
/// The approximate memory for one position, in a sample and in two generations of the cache.
const POSITION_BYTES: usize = 384;
/// The cost of a position, in the units of a sample's weight.
pub(super) const POSITION_WEIGHT: usize = 4;

/// The maximum number of positions in a sample, in addition to one for each group.
pub(super) fn positions_max() -> usize {
    Share::CLIENT_TABLE.items(POSITION_BYTES)
}

type Key = (TopicPartition, Offset);

/// A position at which a group lags, with the log's offsets at the time of the sample.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unread {
    key: Key,
    end: Offset,
    last_stable: Offset,
    rewrite_count: u64,
}

/// What is known about the records from a position on.
#[derive(Clone, Copy, Debug)]
struct Entry {
    next: NextRecords,
    /// The last stable offset before the read. Records from there on may still be aborted.
    last_stable: Offset,
    /// The log's rewrite count before the read.
    rewrite_count: u64,
    /// The number of the sample since which the entry has waited for a read.
    waits_since: u64,
}

/// The cache of timestamps.
#[derive(Debug, Default)]
pub(super) struct Ages {
    entries: BTreeMap<Key, Entry>,
    sample_number: u64,
}

impl Unread {
    /// Lists the positions at which a group lags, highest lag first, up to `count_max`.
    pub(super) fn of(group: &GroupSample, topics: &BTreeMap<TopicName, TopicSample>, count_max: usize) -> Vec<Self> {
        let mut lagging = Vec::new();
        for topic_lag in group.topics.iter().filter(|topic| topic.lag > 0) {
            let Some(topic) = topics.get(&topic_lag.topic) else { continue };
            for position in topic_lag.partitions.iter().filter(|position| position.lag > 0) {
                let Some(log) = topic.log(position.partition) else { continue };
                let partition = TopicPartition { topic_id: topic.id, partition: position.partition };
                let key = (partition, Offset(position.start));
                let (end, last_stable) = (Offset(log.end), Offset(log.last_stable));
                lagging.push((position.lag, Self { key, end, last_stable, rewrite_count: log.rewrite_count }));
            }
        }
        lagging.sort_unstable_by_key(|(lag, _)| std::cmp::Reverse(*lag));
        lagging.iter().take(count_max).map(|(_, unread)| *unread).collect()
    }
}

impl Entry {
    fn needs_read(&self, unread: &Unread) -> bool {
        match self.next.timestamp {
            None => self.next.offset < unread.end,
            Some(_) => self.next.offset >= self.last_stable && unread.last_stable > self.last_stable,
        }
    }
}

impl Ages {
    /// Sets the `lag_ms` of each group. `unread` has the positions of the groups, in the same order.
    pub(super) async fn update(
        &mut self,
        handle: &Handle,
        sample: &mut Sample,
        unread: &[Vec<Unread>],
        previous: Option<&Sample>,
    ) {
        let is_large = sample.is_large();
        let queue = in_place(is_large, || self.replace_positions(unread));
        if !queue.is_empty() {
            let handle = handle.clone();
            let read = run_blocking(move || read_some(&handle, queue)).await.unwrap_or_default();
            for (key, entry) in read {
                self.entries.insert(key, Entry { waits_since: self.sample_number, ..entry });
            }
        }

        let wall = handle.wall();
        in_place(is_large, || {
            for (group, unread) in sample.groups.iter_mut().zip(unread).filter(|(group, _)| group.lag().is_some()) {
                group.lag_ms = self.oldest_ms(unread, wall, || previous?.group(&group.stats.id)?.lag_ms);
            }
        });
    }

    /// Keeps exactly these positions, and returns those to read, most urgent first.
    fn replace_positions(&mut self, unread: &[Vec<Unread>]) -> Vec<(Key, Entry)> {
        self.sample_number += 1;
        let known = std::mem::take(&mut self.entries);
        let mut queue = Vec::new();
        let mut highest_lags = BTreeSet::new();
        for positions in unread {
            highest_lags.extend(positions.first().map(|position| position.key));
            for position in positions {
                let entry = known.get(&position.key).filter(|entry| entry.rewrite_count == position.rewrite_count);
                let entry = entry.copied().unwrap_or(Entry {
                    next: NextRecords { offset: position.key.1, timestamp: None },
                    last_stable: position.last_stable,
                    rewrite_count: position.rewrite_count,
                    waits_since: self.sample_number,
                });
                if self.entries.insert(position.key, entry).is_none() && entry.needs_read(position) {
                    queue.push((position.key, entry));
                }
            }
        }
        // A slow group keeps moving, so its highest lag must not wait behind all other positions.
        queue.sort_by_cached_key(|(key, entry)| (!highest_lags.contains(key), entry.waits_since));
        queue
    }

    /// The age of the oldest record that has been read. If none has been read yet, the group keeps its previous age.
    fn oldest_ms(&self, unread: &[Unread], wall: TimestampMs, previous_ms: impl Fn() -> Option<i64>) -> Option<i64> {
        let entries = || unread.iter().filter_map(|position| Some((position, self.entries.get(&position.key)?)));
        let timestamps = || entries().filter_map(|(_, entry)| entry.next.timestamp);
        // A record without a timestamp has -1.
        if let Some(oldest) = timestamps().filter(|timestamp| timestamp.0 >= 0).min() {
            return Some(wall.0.saturating_sub(oldest.0).max(0));
        }
        if entries().any(|(position, entry)| entry.needs_read(position)) {
            return previous_ms();
        }
        timestamps().next().is_none().then_some(0)
    }
}

/// Reads for the first entries of `queue`, until the time is up, and returns those entries.
fn read_some(handle: &Handle, queue: Vec<(Key, Entry)>) -> Vec<(Key, Entry)> {
    let deadline = Instant::now() + READ_TIME;
    let mut read = Vec::new();
    for (key, mut entry) in queue {
        // After an error, a later sample tries again. Fetches report corruption.
        if let Some(bounds) = handle.bounds(key.0)
            && let Some(next) = handle.next_records(key.0, entry.next.offset)
        {
            entry = Entry { next, last_stable: bounds.last_stable_offset, ..entry };
        }
        read.push((key, entry));
        if Instant::now() >= deadline {
            break;
        }
    }
    read
}
