//! A single sample: the end offsets of all logs and the lag of each group.

use std::collections::BTreeMap;

use serde::Serialize;
use streamkeeper_base::config::TopicConfig;
use streamkeeper_base::types::{
    CollectMap, GroupId, MetadataImage, TimestampMs, TopicId, TopicImage, TopicName, TopicPartition,
};
use streamkeeper_broker::{ConnectionRegistry, lookups};
use streamkeeper_log::Traffic;
use streamkeeper_node::{Call, Handle, Unavailable};
use streamkeeper_platform::budget::in_place;
use streamkeeper_state::coordinator::members::departures::Stall;
use streamkeeper_state::coordinator::stats::{GroupStats, InputTopic, Position};
use tokio::time::Instant;

use super::ages::{self, Ages, Unread};
use super::starts::{FirstFetches, KeptStarts, Starts};
use crate::explain::is_gateway;
use crate::lag::PartitionLag;
use crate::members::instance_name;

/// The cost of sampling one log, relative to sampling one committed offset.
const PARTITION_WEIGHT: usize = 5;
/// Maximum weight of a small sample. Processing a heavier one in a single pass would stall other connections on the
/// same worker thread.
const LARGE_WEIGHT: usize = 5_000;

/// The state of all groups and topics at roughly one point in time.
#[derive(Debug)]
pub(crate) struct Sample {
    pub(crate) taken_at: Instant,
    /// Sorted by group id.
    pub(crate) groups: Vec<GroupSample>,
    pub(crate) topics: BTreeMap<TopicName, TopicSample>,
    /// The runtime's monotonic time when the sample was taken.
    pub(super) now: TimestampMs,
    /// The cost of taking the sample, in the units of [`GroupStats::weight`].
    pub(super) weight: usize,
    /// The sequence number of the last fetch before the sample.
    pub(super) fetch_sequence: u64,
    pub(super) node_id: i32,
    pub(super) open_transaction_count: usize,
    /// The age of the oldest open transaction, or 0 if there is none.
    pub(super) oldest_transaction_ms: i64,
}

/// A group and its lag.
#[derive(Debug)]
pub(crate) struct GroupSample {
    /// The coordinator's data on the group. A [`Sample`] keeps the input topics, but not their positions.
    pub(crate) stats: GroupStats,
    /// The topics in which the lag of some partition is known.
    pub(crate) topics: Vec<TopicLag>,
    /// The age of the oldest unread record, or 0 if there is none. `None` if it is unknown.
    pub(crate) lag_ms: Option<i64>,
    /// The lag in the partitions of each client and host. The threads of a Kafka Streams instance are one client.
    pub(super) instance_lags: BTreeMap<(String, String), i64>,
    /// For each paused partition with lag: its retention time, and the share of its retention size that is unread.
    paused_retention: Vec<(i64, f64)>,
    /// Where the group starts in the partitions without a committed offset.
    pub(super) starts: Starts,
    /// When the group's current `NotReady` reason was first observed.
    pub(super) not_ready_since: TimestampMs,
    /// Whether the group's per-partition series fit within `metrics.max.series` and are therefore exported.
    pub(super) has_partition_series: bool,
}

/// The lag of a group in a topic.
#[derive(Debug)]
pub(crate) struct TopicLag {
    pub(crate) topic: TopicName,
    pub(crate) lag: i64,
    /// The number of partitions whose committed offset is beyond the log end.
    pub(crate) beyond_end_count: usize,
    /// See [`GroupSample::deleted_count`].
    deleted_count: i64,
    /// The partition with the highest lag. On a tie, the first one.
    pub(crate) most_lagging: PartitionLag,
    /// Empty if the group exceeds `metrics.max.series` and was not viewed recently.
    pub(crate) partitions: Vec<PartitionLag>,
    pub(super) partition_count: usize,
    /// The number of partitions with a committed offset, and the sum of those offsets.
    pub(super) committed_count: usize,
    pub(super) offset_sum: i64,
}

/// The logs of a topic.
#[derive(Debug)]
pub(crate) struct TopicSample {
    /// Sorted by partition. A gateway leaves out those whose bounds it does not know.
    pub(crate) partitions: Vec<LogSample>,
    pub(super) id: TopicId,
    pub(super) traffic: Traffic,
}

/// The offsets and size of a partition's log.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct LogSample {
    pub(crate) partition: i32,
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(super) last_stable: i64,
    pub(super) bytes: u64,
    #[serde(skip)]
    pub(super) rewrite_count: u64,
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
        connections: &ConnectionRegistry,
        (ages, kept_starts): (&mut Ages, &KeptStarts),
    ) -> Result<Self, Unavailable> {
        let counts = image.topics.values().map(|topic| usize::try_from(topic.partition_count).unwrap_or(0));
        let weight = PARTITION_WEIGHT * (image.topics.len() + counts.sum::<usize>());
        let topics = image.topics.iter().map(|(name, topic)| (name.clone(), TopicSample::of(handle, topic)));
        let topics = in_place(weight > LARGE_WEIGHT, || topics.collect_map());
        let lookups = connections.lookups.all();
        let fetch_sequence = connections.fetches.last_sequence();
        let was_large = previous_sample.is_some_and(Self::is_large);
        let mut first_fetches =
            in_place(was_large, || FirstFetches::collect(&connections.fetches, previous_sample, kept_starts));
        let mut sample = Self {
            taken_at: Instant::now(),
            groups: Vec::new(),
            topics,
            now: handle.now(),
            weight: weight + first_fetches.weight,
            fetch_sequence,
            node_id: image.node_id,
            open_transaction_count: 0,
            oldest_transaction_ms: 0,
        };
        let mut unread = Vec::new();
        let mut positions_left = ages::positions_max();
        let mut series_left = usize::try_from(handle.config().metrics_max_series).unwrap_or(0);
        loop {
            let after = sample.groups.last().map(|group| group.stats.id.clone());
            let page = handle.call(|to| Call::group_stats(to, after)).await?;
            if let Some(started) = page.oldest_transaction_start {
                sample.open_transaction_count = page.open_transaction_count;
                sample.oldest_transaction_ms = handle.wall().0.saturating_sub(started.0);
            }
            for mut stats in page.groups {
                lookups::attribute_missing_topics(&mut stats.findings, &lookups, image);
                sample.weight += stats.weight;
                let previous = previous_sample.and_then(|previous| previous.group(&stats.id));
                let known_starts = first_fetches.starts_of(&stats, previous.map(|it| &it.starts), image, sample.now);
                let mut group = GroupSample::of(stats, known_starts, &sample.topics, handle, sample.now);
                group.instance_lags = group.lag_by_instance(&sample.topics);
                group.paused_retention = group.retention_of_paused(handle, image, &sample.topics);
                group.stats.inputs.iter_mut().for_each(|input| input.positions = Vec::new());

                let positions = Unread::of(&group, &sample.topics, 1 + positions_left);
                positions_left -= positions.len().saturating_sub(1);
                sample.weight += ages::POSITION_WEIGHT * positions.len();
                unread.push(positions);

                // A group that is still not ready for the same reason keeps its `not_ready_since`.
                let reason = group.stats.health.not_ready;
                if reason.is_some()
                    && let Some(previous) = previous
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
                ages.update(handle, &mut sample, &unread, previous_sample).await;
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

    pub(crate) fn group(&self, id: &GroupId) -> Option<&GroupSample> {
        let index = self.groups.binary_search_by(|group| group.stats.id.cmp(id)).ok()?;
        self.groups.get(index)
    }
}

impl GroupSample {
    /// Computes a group's lag from its positions and the offsets in `topics`.
    pub(super) fn of(
        stats: GroupStats,
        known_starts: Starts,
        topics: &BTreeMap<TopicName, TopicSample>,
        handle: &Handle,
        now: TimestampMs,
    ) -> Self {
        let mut group = Self {
            stats,
            topics: Vec::new(),
            lag_ms: None,
            instance_lags: BTreeMap::new(),
            paused_retention: Vec::new(),
            starts: known_starts,
            not_ready_since: now,
            has_partition_series: false,
        };
        let inputs = group.stats.inputs.iter();
        group.topics =
            inputs.filter_map(|input| group.topic_lag(input, topics.get(&input.topic.name)?, handle)).collect();
        let mut loops = std::mem::take(&mut group.stats.findings.crash_loops);
        loops.retain(|stall| !group.has_skipped(stall));
        group.stats.findings.crash_loops = loops;
        group
    }

    fn lag_by_instance(&self, topics: &BTreeMap<TopicName, TopicSample>) -> BTreeMap<(String, String), i64> {
        let mut by_client = BTreeMap::<(&str, &str), i64>::new();
        for InputTopic { topic, positions } in &self.stats.inputs {
            let Some(logs) = topics.get(&topic.name) else { continue };
            let owned = positions.iter().filter_map(|it| Some((it.owner.as_ref()?, self.partition_lag(logs, it)?)));
            for (owner, PartitionLag { lag, .. }) in owned {
                *by_client.entry((&owner.client_id, &owner.client_host)).or_default() += lag;
            }
        }
        let mut lags = BTreeMap::new();
        for ((client_id, host), lag) in by_client {
            *lags.entry((instance_name(client_id, client_id), host.trim_start_matches('/').to_owned())).or_default() +=
                lag;
        }
        lags
    }

    #[allow(clippy::cast_precision_loss, reason = "the ratio is an estimate")]
    fn retention_of_paused(
        &self,
        handle: &Handle,
        image: &MetadataImage,
        topics: &BTreeMap<TopicName, TopicSample>,
    ) -> Vec<(i64, f64)> {
        let mut retention = Vec::new();
        // A gateway does not know the topics' retention.
        let is_relevant = !self.stats.holds.is_empty() && !is_gateway(handle);
        for InputTopic { topic, positions } in self.stats.inputs.iter().filter(|_| is_relevant) {
            let config = TopicConfig::from_metadata(handle.config(), image, topic);
            let Some(logs) = topics.get(&topic.name).filter(|_| config.is_delete()) else { continue };
            let paused = positions.iter().filter(|it| self.stats.holds.pauses(&topic.name, it.partition));
            let backlogs = paused.filter_map(|it| Some((self.partition_lag(logs, it)?.lag, logs.log(it.partition)?)));
            retention.extend(backlogs.filter(|(lag, _)| *lag > 0).map(|(lag, log)| {
                let unread_bytes = log.bytes as f64 * lag as f64 / (log.end - log.start) as f64;
                (config.retention_ms, unread_bytes / config.retention_bytes as f64)
            }));
        }
        retention
    }

    /// `None` unless a paused partition has unread records that retention will delete. An unlimited retention is -1.
    #[allow(clippy::cast_precision_loss, reason = "the ratio is an estimate")]
    pub(super) fn paused_retention_ratio(&self) -> Option<f64> {
        let age_ms = self.lag_ms.unwrap_or(0) as f64;
        let ratios =
            self.paused_retention.iter().flat_map(|(retention_ms, size)| [age_ms / *retention_ms as f64, *size]);
        ratios.filter(|ratio| ratio.is_finite() && *ratio > 0.0).reduce(f64::max)
    }

    /// Whether the partition's owner has started after the records at which its predecessors went away.
    pub(crate) fn has_skipped(&self, stall: &Stall) -> bool {
        stall.committed.is_none() && self.first_read(stall.partition).is_some_and(|offset| offset >= stall.end)
    }

    /// The number of offsets that were deleted before the group committed them. A single one in a partition does not
    /// count, because it may have been the transaction marker after the last record.
    pub(crate) fn deleted_count(&self) -> i64 {
        self.topics.iter().map(|topic| topic.deleted_count).fold(0, i64::saturating_add)
    }

    /// Returns `None` if the lag is known in no partition of the topic.
    fn topic_lag(
        &self,
        InputTopic { topic, positions }: &InputTopic,
        sampled: &TopicSample,
        handle: &Handle,
    ) -> Option<TopicLag> {
        let mut partitions = Vec::with_capacity(positions.len());
        partitions.extend(positions.iter().filter_map(|position| self.partition_lag(sampled, position)));
        let committed = || partitions.iter().filter_map(|lag| Some((lag.partition, lag.committed?)));
        // The logs may have been sampled before the commit, so only the current log end is proof.
        let current_end = |partition| {
            handle.bounds(TopicPartition { topic_id: topic.id, partition }).map_or(i64::MAX, |it| it.high_watermark.0)
        };
        let is_beyond_end = |&(partition, offset): &(i32, i64)| {
            sampled.log(partition).is_some_and(|log| offset > log.end) && offset > current_end(partition)
        };
        Some(TopicLag {
            topic: topic.name.clone(),
            lag: partitions.iter().map(|partition| partition.lag).fold(0, i64::saturating_add),
            beyond_end_count: committed().filter(is_beyond_end).count(),
            deleted_count: partitions
                .iter()
                .map(|it| it.deleted_count)
                .filter(|count| *count > 1)
                .fold(0, i64::saturating_add),
            // `max_by_key` returns the last maximum, so search in reverse to get the first.
            most_lagging: *partitions.iter().rev().max_by_key(|partition| partition.lag)?,
            partition_count: partitions.len(),
            committed_count: committed().count(),
            offset_sum: committed().map(|(_, offset)| offset).fold(0, i64::saturating_add),
            partitions,
        })
    }

    /// The lag at a position, or `None` if it has no committed offset and its start is unknown.
    pub(crate) fn partition_lag(&self, topic: &TopicSample, position: &Position) -> Option<PartitionLag> {
        let log = topic.log(position.partition)?;
        let id = TopicPartition { topic_id: topic.id, partition: position.partition };
        let first_read = position.offset.or_else(|| self.first_read(id))?;
        Some(PartitionLag::new(position, first_read, log.start..log.end))
    }

    /// The offset from which the lag counts in a partition without a committed offset, if it is known.
    pub(crate) fn first_read(&self, partition: TopicPartition) -> Option<i64> {
        if self.stats.starts_at_earliest { Some(0) } else { self.starts.get(&partition)?.offset }
    }

    /// The total lag over all partitions, or `None` if it is known in none.
    pub(crate) fn lag(&self) -> Option<i64> {
        self.topics.iter().map(|topic| topic.lag).reduce(i64::saturating_add)
    }

    /// The topic that contains the partition with the highest lag. On a tie, the first such topic.
    pub(crate) fn most_lagging_topic(&self) -> Option<&TopicLag> {
        // `max_by_key` returns the last maximum, so search in reverse to get the first.
        self.topics.iter().rev().max_by_key(|topic| topic.most_lagging.lag)
    }
}

impl TopicSample {
    /// Samples the current state of a topic's logs.
    pub(crate) fn of(handle: &Handle, topic: &TopicImage) -> Self {
        let mut traffic = Traffic::default();
        let partitions = (0..topic.partition_count).filter_map(|partition| {
            let id = TopicPartition { topic_id: topic.id, partition };
            let (bounds, bytes, rewrite_count) = match handle.logs().get(id) {
                Some(log) => {
                    log.traffic.add_to(&mut traffic);
                    (log.bounds(), log.size_bytes(), log.rewrite_count())
                }
                None => (handle.bounds(id)?, 0, 0),
            };
            let start = bounds.log_start.0;
            let end = bounds.high_watermark.0;
            let last_stable = bounds.last_stable_offset.0;
            Some(LogSample { partition, start, end, last_stable, bytes, rewrite_count })
        });
        Self { partitions: partitions.collect(), id: topic.id, traffic }
    }

    pub(crate) fn log(&self, partition: i32) -> Option<&LogSample> {
        let at_index = self.partitions.get(usize::try_from(partition).ok()?).filter(|log| log.partition == partition);
        at_index.or_else(|| {
            self.partitions.get(self.partitions.binary_search_by_key(&partition, |log| log.partition).ok()?)
        })
    }

    /// The total size of the topic's logs.
    pub(crate) fn bytes(&self) -> u64 {
        self.partitions.iter().map(|log| log.bytes).sum()
    }

    /// The number of offsets between the log start offset and the high watermark, summed over all partitions.
    pub(crate) fn offset_count(&self) -> i64 {
        self.partitions.iter().map(|log| log.end - log.start).sum()
    }
}
