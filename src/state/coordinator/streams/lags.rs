//! Reads the end offsets of a member's changelogs, against which `soft::restores` measures the lags of its replicas.
//! Also finds the subtopologies whose changelogs are too short to need a warm-up.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use streamkeeper_base::types::{MetadataImage, TimestampMs, TopicImage, TopicPartition};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;

use super::config::{self, AssignorKind};
use super::configure::ConfiguredSubtopology;
use super::soft::configured;
use super::soft::restores::ChangelogEnds;
use super::tasks::SubtopologyId;
use crate::Env;
use crate::coordinator::{Coordinator, Soft};

/// How long the sizes of a group's changelogs are reused. Otherwise each heartbeat of a rebalance would read them all.
const SIZES_VALID_MS: i64 = 1_000;

/// The subtopologies in which even an empty replica has an acceptable lag.
#[derive(Debug)]
pub(super) struct SmallState {
    read_at: TimestampMs,
    subtopologies: BTreeSet<SubtopologyId>,
}

impl SmallState {
    pub(super) fn contains(&self, subtopology: &str) -> bool {
        self.subtopologies.contains(subtopology)
    }
}

impl Coordinator {
    /// Stores the end offsets of the standby and warm-up tasks of the heartbeat's sender. It needs no soft state, so
    /// it covers the first heartbeat after a restart.
    ///
    /// `offsets_of` returns the range of a partition's records, and its log end offset.
    pub(super) fn read_changelog_ends(
        &self,
        soft: &mut Soft,
        env: &Env,
        request: &StreamsGroupHeartbeatRequest,
        offsets_of: impl Fn(TopicPartition) -> (Range<i64>, i64),
    ) {
        self.find_small_state(soft, env, request, &offsets_of);
        let group_id = &*request.group_id;
        let soft_group = soft.streams.get(group_id);
        let settled_assignor = soft_group.and_then(|group| Some(group.settled.as_ref()?.assignor));
        if settled_assignor == Some(AssignorKind::Immediate) {
            return;
        }
        let Some((group_id, group)) = self.groups.get_key_value(group_id) else { return };
        let Some(group) = group.kind.as_streams() else { return };
        let Some((member_id, target)) = group.member_targets.get_key_value(&*request.member_id) else { return };
        let mut replicas = target.standby.iter().chain(target.warmup.iter()).peekable();
        let assignor = || AssignorKind::of(&config::effective(env, group_id, group));
        if replicas.peek().is_none() || settled_assignor.unwrap_or_else(assignor) == AssignorKind::Immediate {
            return;
        }
        let Some(Ok(topology)) = group.topology.as_ref().map(|topology| configured(soft_group, topology, &env.image))
        else {
            return;
        };

        let ends = replicas.filter_map(|(id, partition)| {
            let ends = changelog_ends(topology.subtopologies.as_ref()?.get(id)?, partition, &env.image, &offsets_of)?;
            Some(((SubtopologyId::clone(id), partition), ends))
        });
        let soft_group = soft.streams.entry(group_id.clone()).or_default();
        soft_group.members.entry(member_id.clone()).or_default().changelog_ends = ends.collect();
    }

    /// Updates the group's [`SmallState`] if this heartbeat may lead to a move, and drops it otherwise.
    fn find_small_state(
        &self,
        soft: &mut Soft,
        env: &Env,
        request: &StreamsGroupHeartbeatRequest,
        offsets_of: impl Fn(TopicPartition) -> (Range<i64>, i64),
    ) {
        let group_id = &*request.group_id;
        let Some((group, soft)) = self.streams_group(group_id).zip(soft.streams.get_mut(group_id)) else { return };
        let is_changing = request.member_epoch == JOIN_EPOCH || group.epoch() > group.assignment_epoch();
        let may_move = is_changing || soft.steps.has_pending_moves();
        soft.small_state.take_if(|small| !may_move || small.read_at.plus_ms(SIZES_VALID_MS) <= env.now);
        if !may_move || soft.small_state.is_some() {
            return;
        }
        let Some(Ok(topology)) = group.topology.as_ref().map(|topology| configured(Some(soft), topology, &env.image))
        else {
            return;
        };
        let lag_max = config::effective(env, group_id, group).streams_acceptable_recovery_lag;
        let subtopologies = topology.subtopologies.iter().flatten();
        let small = subtopologies.filter(|(_, subtopology)| is_small(subtopology, lag_max, &env.image, &offsets_of));
        let subtopologies = small.map(|(id, _)| SubtopologyId::clone(id)).collect();
        soft.small_state = Some(Box::new(SmallState { read_at: env.now, subtopologies }));
    }
}

/// Whether the changelogs of each task span at most `lag_max` offsets.
///
/// If neither they nor the inputs have ever had a record, they prove nothing. Members may report state that is not in
/// this broker's logs.
fn is_small(
    subtopology: &ConfiguredSubtopology,
    lag_max: i64,
    image: &MetadataImage,
    offsets_of: impl Fn(TopicPartition) -> (Range<i64>, i64),
) -> bool {
    let mut is_written = false;
    for partition in 0..subtopology.task_count {
        let mut span: i64 = 0;
        for name in subtopology.changelog_topics.keys() {
            let Some(topic) = image.topic(name) else { return false };
            let (records, log_end) = offsets_of(TopicPartition { topic_id: topic.id, partition });
            span = span.saturating_add(log_end - records.start);
            is_written |= log_end > 0;
        }
        if span > lag_max {
            return false;
        }
    }
    let inputs = subtopology.source_topics.iter().chain(subtopology.repartition_source_topics.keys());
    let has_records = |topic: &Arc<TopicImage>| {
        (0..topic.partition_count).any(|partition| offsets_of(TopicPartition { topic_id: topic.id, partition }).1 > 0)
    };
    is_written || inputs.filter_map(|name| image.topic(name)).any(has_records)
}

fn changelog_ends(
    subtopology: &ConfiguredSubtopology,
    partition: i32,
    image: &MetadataImage,
    offsets_of: impl Fn(TopicPartition) -> (Range<i64>, i64),
) -> Option<ChangelogEnds> {
    let mut sum = ChangelogEnds::default();
    for name in subtopology.changelog_topics.keys() {
        // A replica follows a source topic only up to the committed offset.
        let topic = image.topic(name).filter(|_| !subtopology.source_topics.contains(name))?;
        let (records, log_end) = offsets_of(TopicPartition { topic_id: topic.id, partition });
        sum.add(&records, log_end);
    }
    Some(sum)
}
