//! The offsets that show which internal topics hold data. They are read before a group takes a topology.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use streamkeeper_base::types::{Lsn, TopicName, TopicPartition};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;

use super::{check_size, from_wire, is_same};
use crate::Env;
use crate::coordinator::Coordinator;
use crate::coordinator::streams::records::Subtopology;

/// The offsets of the internal and source topics of two topologies.
#[derive(Clone, Debug, Default)]
pub struct TopicOffsets {
    /// The group's LSN before the offsets were read, if they were read outside the sequencer. They are stale if the
    /// group has changed since.
    pub group_lsn: Option<Lsn>,
    topics: BTreeMap<TopicName, OffsetSums>,
    has_commits: bool,
}

/// The offsets of a topic, summed over its partitions.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OffsetSums {
    pub(super) start: i64,
    /// Where the group continues to read. This is the start if it has committed no offset.
    pub(super) position: i64,
    pub(super) end: i64,
    /// A checksum of the committed offsets, or 0 without any. Unlike `position`, retention does not change it.
    pub(super) commits_crc: u32,
}

impl TopicOffsets {
    pub fn add_partition(&mut self, topic: &TopicName, log: Range<i64>, committed: Option<i64>) {
        let position = committed.filter(|offset| (log.start..=log.end).contains(offset)).unwrap_or(log.start);
        self.has_commits |= committed.is_some();
        let sums = self.topics.entry(topic.clone()).or_default();
        sums.start = sums.start.saturating_add(log.start);
        sums.position = sums.position.saturating_add(position);
        sums.end = sums.end.saturating_add(log.end);
        if let Some(committed) = committed {
            sums.commits_crc = crc32c::crc32c_append(sums.commits_crc, &committed.to_be_bytes());
        }
    }

    /// All sums are 0 for a topic that does not exist.
    pub(super) fn of(&self, topic: &TopicName) -> OffsetSums {
        self.topics.get(topic).copied().unwrap_or_default()
    }

    pub(super) fn has_records(&self, topic: &TopicName) -> bool {
        let sums = self.of(topic);
        sums.end > sums.start
    }

    /// Whether the group has no offsets, so that it reads the records in its `sources` from the start.
    pub(crate) fn starts_over<'a>(&self, mut sources: impl Iterator<Item = &'a TopicName>) -> bool {
        !self.has_commits && sources.any(|topic| self.has_records(topic))
    }

    /// The number of unread offsets, including those of transaction markers and aborted records.
    pub(super) fn lag(&self, topic: &TopicName) -> i64 {
        let sums = self.of(topic);
        sums.end.saturating_sub(sums.position)
    }
}

impl Coordinator {
    /// Returns the topics whose offsets are needed to judge a request, or `None` if it brings no new topology.
    pub(crate) fn topics_to_inspect(
        &self,
        env: &Env,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Option<BTreeSet<TopicName>> {
        let requested = request.topology.as_ref().filter(|_| request.member_epoch == JOIN_EPOCH)?;
        let stored = self.streams_group(&request.group_id).and_then(|group| group.topology.as_ref());
        check_size(requested, env.limits).ok()?;
        let offered =
            from_wire(requested).ok().filter(|offered| !stored.is_some_and(|stored| is_same(offered, stored)))?;
        let subtopologies = stored.into_iter().chain([&offered]).flat_map(|topology| &topology.subtopologies);
        let internal = || subtopologies.clone().flat_map(Subtopology::internal_topics).map(|topic| &topic.name);
        // A first topology has nothing at stake unless one of its internal topics exists.
        if stored.is_none() && internal().all(|topic| env.image.topic(topic).is_none()) {
            return None;
        }
        let sources = subtopologies.clone().flat_map(|subtopology| &subtopology.source_topics);
        Some(internal().chain(sources).cloned().collect())
    }

    /// Reads the offsets of [`Coordinator::topics_to_inspect`], in a runtime that has the logs.
    pub(crate) fn read_topic_offsets(
        &self,
        env: &Env,
        request: &StreamsGroupHeartbeatRequest,
        log_of: impl Fn(TopicPartition) -> Range<i64>,
    ) -> TopicOffsets {
        let mut offsets = TopicOffsets::default();
        for topic in self.topics_to_inspect(env, request).iter().flatten().filter_map(|name| env.image.topic(name)) {
            let group = self.groups.get(&*request.group_id);
            for partition in 0..topic.partition_count {
                let committed = group.and_then(|group| Some(group.offsets.get(topic, partition)?.offset));
                offsets.add_partition(&topic.name, log_of(TopicPartition { topic_id: topic.id, partition }), committed);
            }
        }
        offsets
    }
}
