//! A single sample: the end offsets of all logs and the lag of each group.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;
use streamkeeper_base::memory::in_place;
use streamkeeper_base::types::{
    CollectMap, GroupId, MetadataImage, TimestampMs, TopicImage, TopicName, TopicPartition,
};
use streamkeeper_runtime::{Call, Handle, Unavailable};
use streamkeeper_state::coordinator::stats::{GroupStats, Position, StatsPage, StatsQuery};
use streamkeeper_storage::log::Logs;
use tokio::time::Instant;

use crate::server::lookups::{self, Lookup};

/// The cost of sampling one log, relative to sampling one committed offset.
const PARTITION_WEIGHT: usize = 5;
/// Maximum weight of a small sample. Processing a heavier one in a single pass would stall other connections on the
/// same worker thread.
const LARGE_WEIGHT: usize = 5_000;

/// The state of all groups and topics at roughly one point in time.
#[derive(Debug)]
pub(in crate::http) struct Sample {
    pub(in crate::http) taken_at: Instant,
    /// Sorted by group id.
    pub(in crate::http) groups: Vec<GroupSample>,
    pub(in crate::http) topics: BTreeMap<TopicName, TopicSample>,
    /// The runtime's monotonic time when the sample was taken.
    pub(super) now: TimestampMs,
    /// The cost of taking the sample, in the units of [`GroupStats::weight`].
    pub(super) weight: usize,
}

/// A group and its lag.
#[derive(Debug)]
pub(in crate::http) struct GroupSample {
    /// The coordinator's data on the group. The committed offsets have been moved to `topics`.
    pub(in crate::http) stats: GroupStats,
    pub(in crate::http) topics: Vec<TopicLag>,
    /// When the group's current `NotReady` reason was first observed.
    pub(super) not_ready_since: TimestampMs,
    /// Whether the group's per-partition series fit within `metrics.max.series` and are therefore exported.
    pub(super) has_partition_series: bool,
}

/// The lag of a group in a topic.
#[derive(Debug)]
pub(in crate::http) struct TopicLag {
    pub(in crate::http) topic: TopicName,
    pub(in crate::http) lag: i64,
    /// The number of partitions whose committed offset is beyond the log end.
    pub(in crate::http) beyond_end_count: usize,
    /// The partition with the highest lag. On a tie, the first one.
    pub(in crate::http) most_lagging: PartitionLag,
    /// Empty if the group exceeds `metrics.max.series` and was not viewed recently.
    pub(in crate::http) partitions: Vec<PartitionLag>,
    pub(super) partition_count: usize,
    pub(super) offset_sum: i64,
}

/// The lag of a group in a partition.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::http) struct PartitionLag {
    pub(in crate::http) partition: i32,
    pub(in crate::http) offset: i64,
    pub(in crate::http) lag: i64,
}

/// The logs of a topic.
#[derive(Debug)]
pub(in crate::http) struct TopicSample {
    /// Indexed by partition number.
    pub(in crate::http) partitions: Vec<LogSample>,
}

/// The offsets and size of a partition's log.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(in crate::http) struct LogSample {
    pub(in crate::http) partition: i32,
    pub(in crate::http) start: i64,
    pub(in crate::http) end: i64,
    last_stable: i64,
    bytes: u64,
}

/// Sends a query about groups to the coordinator.
pub(in crate::http) async fn query_stats(handle: &Handle, query: StatsQuery) -> Result<StatsPage, Unavailable> {
    handle.call(|to| Call::group_stats(to, query)).await
}

impl Sample {
    /// Takes a sample. All groups share a budget of `metrics.max.series` partitions, which is spent in order of group
    /// id. A group's per-partition lag is kept if all of its partitions fit in the remaining budget, or if the group is
    /// in `recently_viewed`.
    pub(super) async fn take(
        handle: &Handle,
        image: &MetadataImage,
        previous_sample: Option<&Self>,
        recently_viewed: &[GroupId],
        lookups: &[Arc<Lookup>],
    ) -> Result<Self, Unavailable> {
        let counts = image.topics.values().map(|topic| usize::try_from(topic.partition_count).unwrap_or(0));
        let weight = PARTITION_WEIGHT * (image.topics.len() + counts.sum::<usize>());
        let topics = image.topics.iter().map(|(name, topic)| (name.clone(), TopicSample::of(handle.logs(), topic)));
        let topics = in_place(weight > LARGE_WEIGHT, || topics.collect_map());
        let mut sample = Self { taken_at: Instant::now(), groups: Vec::new(), topics, now: handle.now(), weight };
        let mut series_left = usize::try_from(handle.config().metrics_max_series).unwrap_or(0);
        loop {
            let after = sample.groups.last().map(|group| group.stats.id.clone());
            let page = query_stats(handle, StatsQuery::After(after)).await?;
            for mut stats in page.groups {
                lookups::attribute_missing_topics(&mut stats.findings, lookups, image);
                sample.weight += stats.weight();
                let mut group = GroupSample::of(stats, &sample.topics, handle.logs(), sample.now);

                // A group that is still not ready for the same reason keeps its `not_ready_since`.
                let reason = group.stats.health.not_ready;
                if reason.is_some()
                    && let Some(previous) = previous_sample.and_then(|previous| previous.group(&group.stats.id))
                    && previous.stats.health.not_ready == reason
                {
                    group.not_ready_since = previous.not_ready_since;
                }

                let partition_count = group.topics.iter().map(|topic| topic.partition_count).sum();
                if let Some(remaining) = series_left.checked_sub(partition_count) {
                    series_left = remaining;
                    group.has_partition_series = true;
                } else if !recently_viewed.contains(&group.stats.id) {
                    group.topics.iter_mut().for_each(|topic| topic.partitions = Vec::new());
                }
                sample.groups.push(group);
            }
            if !page.has_more {
                return Ok(sample);
            }
            // Without this yield, this task and the sequencer would keep waking each other and starve socket I/O.
            tokio::task::yield_now().await;
        }
    }

    /// Whether processing the whole sample is expensive.
    pub(super) fn is_large(&self) -> bool {
        self.weight > LARGE_WEIGHT
    }

    pub(in crate::http) fn group(&self, id: &GroupId) -> Option<&GroupSample> {
        let index = self.groups.binary_search_by(|group| group.stats.id.cmp(id)).ok()?;
        self.groups.get(index)
    }
}

impl GroupSample {
    /// Computes a group's lag from the end offsets in `topics`.
    pub(in crate::http) fn of(
        mut stats: GroupStats,
        topics: &BTreeMap<TopicName, TopicSample>,
        logs: &Logs,
        now: TimestampMs,
    ) -> Self {
        let positions = std::mem::take(&mut stats.positions);
        let mut topic_lags = Vec::new();
        for (topic, topic_positions) in &positions {
            if let Some(topic_sample) = topics.get(&topic.name) {
                topic_lags.push(TopicLag::of(topic, topic_positions, topic_sample, logs));
            }
        }
        Self { stats, topics: topic_lags, not_ready_since: now, has_partition_series: false }
    }

    /// The total lag over all partitions, or `None` if the group has no offsets.
    pub(in crate::http) fn lag(&self) -> Option<i64> {
        self.topics.iter().map(|topic| topic.lag).reduce(i64::saturating_add)
    }

    /// The topic that contains the partition with the highest lag. On a tie, the first such topic.
    pub(in crate::http) fn most_lagging_topic(&self) -> Option<&TopicLag> {
        // `max_by_key` returns the last maximum, so search in reverse to get the first.
        self.topics.iter().rev().max_by_key(|topic| topic.most_lagging.lag)
    }
}

impl TopicLag {
    fn of(topic: &TopicImage, positions: &[Position], sampled: &TopicSample, logs: &Logs) -> Self {
        // The logs may have been sampled before the commit, so only the current log end is proof.
        let current_end = |partition| {
            let log = logs.get(TopicPartition { topic_id: topic.id, partition });
            log.map_or(0, |log| log.bounds().high_watermark.0)
        };
        let is_beyond_end = |&&Position { partition, offset, .. }: &&Position| {
            sampled.end(partition).is_some_and(|end| offset > end) && offset > current_end(partition)
        };
        let lag = |&Position { partition, offset, completed_count }: &Position| {
            let distance = sampled.end(partition).unwrap_or(0).saturating_sub(offset);
            PartitionLag { partition, offset, lag: distance.saturating_sub(completed_count).max(0) }
        };
        let partitions: Vec<PartitionLag> = positions.iter().map(lag).collect();
        // `max_by_key` returns the last maximum, so search in reverse to get the first.
        let most_lagging = partitions.iter().rev().max_by_key(|partition_lag| partition_lag.lag).copied();
        Self {
            topic: topic.name.clone(),
            lag: partitions.iter().map(|partition_lag| partition_lag.lag).fold(0, i64::saturating_add),
            beyond_end_count: positions.iter().filter(is_beyond_end).count(),
            most_lagging: most_lagging.unwrap_or_default(),
            partition_count: partitions.len(),
            offset_sum: partitions.iter().map(|partition_lag| partition_lag.offset).fold(0, i64::saturating_add),
            partitions,
        }
    }
}

impl TopicSample {
    /// Samples the current state of a topic's logs.
    pub(in crate::http) fn of(logs: &Logs, topic: &TopicImage) -> Self {
        let partitions = (0..topic.partition_count).map(|partition| {
            let log = logs.get(TopicPartition { topic_id: topic.id, partition });
            let (bounds, bytes) = log.map(|log| (log.bounds(), log.size_bytes())).unwrap_or_default();
            let start = bounds.log_start.0;
            let end = bounds.high_watermark.0;
            let last_stable = bounds.last_stable_offset.0;
            LogSample { partition, start, end, last_stable, bytes }
        });
        Self { partitions: partitions.collect() }
    }

    /// The high watermark of a partition, or `None` if the partition does not exist.
    pub(in crate::http) fn end(&self, partition: i32) -> Option<i64> {
        let index = usize::try_from(partition).ok()?;
        self.partitions.get(index).map(|log| log.end)
    }

    /// The total size of the topic's logs.
    pub(in crate::http) fn bytes(&self) -> u64 {
        self.partitions.iter().map(|log| log.bytes).sum()
    }

    /// The number of offsets between the log start offset and the high watermark, summed over all partitions.
    pub(in crate::http) fn offset_count(&self) -> i64 {
        self.partitions.iter().map(|log| log.end - log.start).sum()
    }
}
