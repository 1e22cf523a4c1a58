//! Reports a share group's start offsets and lag, for `DescribeShareGroupOffsets`, `streamkeeper explain` and metrics.

use std::ops::Range;

use streamkeeper_base::types::{MetadataImage, ShareProgress, TopicId, TopicPartition};
use streamkeeper_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use streamkeeper_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use streamkeeper_protocol::messages::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse};
use streamkeeper_protocol::{ResponseMeter, TooLarge, message, wire_uuid};
use streamkeeper_state::Env;

use super::window::{NO_START_OFFSET, RecordState, SharePartitionValue, UNDELIVERED, count};
use super::{SharePartitions, Soft, group_config};

impl SharePartitions {
    /// The progress of each of a group's partitions, ordered by topic id and partition index. `log_range_of` returns
    /// the offset range of a partition's log.
    pub fn progress(
        &self,
        soft: &Soft,
        env: &Env,
        group: &str,
        log_range_of: impl Fn(TopicPartition) -> Range<i64>,
    ) -> Vec<ShareProgress> {
        let Some(partitions) = self.groups.get(group) else { return Vec::new() };
        let locks_max = i64::from(group_config(env, group).share_partition_max_record_locks);

        let mut entries = Vec::new();
        for (partition, stored) in partitions {
            let stored = &stored.value;
            let log = log_range_of(*partition);
            let Some(topic) = env.image.topic_name(partition.topic_id) else { continue };

            let locks = soft.locks(group, *partition);
            let locked_up_to = locks.all().last().map_or(0, |lock| lock.offsets.end);
            let delivered_up_to = locked_up_to.max(stored.end_offset());
            let window_end = stored.start_offset.saturating_add(locks_max);
            let is_window_full = window_end <= delivered_up_to && delivered_up_to < log.end;
            let held_back_by = match locks.all().first() {
                Some(lock) if is_window_full && lock.offsets.start == stored.start_offset => {
                    Some((lock.member.clone(), lock.expires_at))
                }
                _ => None,
            };

            let has_start = stored.start_offset != NO_START_OFFSET;
            entries.push(ShareProgress {
                topic: topic.clone(),
                partition: *partition,
                start_offset: has_start.then_some(stored.start_offset.max(log.start)),
                end_offset: log.end,
                lag: count_records(stored, &log, |state| state != RecordState::Done),
                in_flight: locks.record_count(),
                returned: count_records(stored, &log, |state| state.is_available() && state != UNDELIVERED),
                dead_letters: count_records(stored, &log, RecordState::is_dead_letter),
                held_back_by,
            });
        }
        entries
    }

    /// Handles `DescribeShareGroupOffsets`. An unknown group, topic or partition is reported with no start offset and
    /// no error.
    pub fn describe_offsets(
        &self,
        soft: &Soft,
        env: &Env,
        request: &DescribeShareGroupOffsetsRequest,
        log_range_of: impl Fn(TopicPartition) -> Range<i64>,
    ) -> DescribeShareGroupOffsetsResponse {
        let mut meter = ResponseMeter::new(env.config.response_bytes_max());
        let mut groups = Vec::with_capacity(request.groups.len());
        for requested in &request.groups {
            let described = meter.add(|| {
                let progress = self.progress(soft, env, &requested.group_id, &log_range_of);
                describe_topics(requested, &progress, &env.image)
            });
            let mut group = message!(DescribeShareGroupOffsetsResponseGroup { group_id: requested.group_id.clone() });
            if let Ok(topics) = described {
                group.topics = topics;
            } else {
                group.error_code = TooLarge::CODE.code();
                group.error_message = meter.message();
            }
            groups.push(group);
        }
        message!(DescribeShareGroupOffsetsResponse { groups: groups })
    }
}

/// The number of the log's records whose state is selected. It is 0 for a share partition without a start offset.
fn count_records(stored: &SharePartitionValue, log: &Range<i64>, is_selected: fn(RecordState) -> bool) -> i64 {
    if stored.start_offset == NO_START_OFFSET {
        return 0;
    }
    let runs = stored.states(log.clone()).filter(|(_, state)| is_selected(*state));
    runs.map(|(offsets, _)| count(&offsets)).sum()
}

fn describe_topics(
    requested: &DescribeShareGroupOffsetsRequestGroup,
    progress: &[ShareProgress],
    image: &MetadataImage,
) -> Vec<DescribeShareGroupOffsetsResponseTopic> {
    if let Some(topics) = &requested.topics {
        let described = topics
            .iter()
            .map(|topic| describe_topic(&topic.topic_name, topic.partitions.iter().copied(), progress, image));
        return described.collect();
    }

    let mut topics = Vec::new();
    for entries in progress.chunk_by(|entry, next| entry.topic == next.topic) {
        let first = entries.first().expect("a chunk is never empty");
        let indexes = entries.iter().map(|entry| entry.partition.partition);
        topics.push(describe_topic(&first.topic, indexes, progress, image));
    }
    topics
}

fn describe_topic(
    name: &str,
    indexes: impl Iterator<Item = i32>,
    progress: &[ShareProgress],
    image: &MetadataImage,
) -> DescribeShareGroupOffsetsResponseTopic {
    let topic_id = image.topic(name).map_or(TopicId::ZERO, |topic| topic.id);
    let partitions =
        indexes.map(|partition| describe_partition(TopicPartition { topic_id, partition }, progress, image));
    message!(DescribeShareGroupOffsetsResponseTopic {
        topic_name: name.into(),
        topic_id: wire_uuid(topic_id),
        partitions: partitions.collect(),
    })
}

fn describe_partition(
    partition: TopicPartition,
    progress: &[ShareProgress],
    image: &MetadataImage,
) -> DescribeShareGroupOffsetsResponsePartition {
    let mut described = message!(DescribeShareGroupOffsetsResponsePartition {
        partition_index: partition.partition,
        start_offset: NO_START_OFFSET,
        leader_epoch: 0,
        lag: -1,
    });
    if let Ok(index) = progress.binary_search_by_key(&partition, |entry| entry.partition)
        && let Some(entry) = progress.get(index)
        && let Some(start_offset) = entry.start_offset
    {
        described.start_offset = start_offset;
        described.leader_epoch = image.leader_epoch;
        described.lag = entry.lag;
    }
    described
}
