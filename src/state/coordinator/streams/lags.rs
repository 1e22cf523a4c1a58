//! Reads the end offsets of a member's changelogs, against which `soft::restores` measures the lags of its replicas.

use std::ops::Range;

use super::configure::ConfiguredSubtopology;
use super::soft::restores::ChangelogEnds;
use super::tasks::SubtopologyId;
use crate::protocol::messages::StreamsGroupHeartbeatRequest;
use crate::state::coordinator::{Coordinator, Soft};
use crate::types::{MetadataImage, TopicPartition};

impl Coordinator {
    /// Stores the end offsets of the standby and warm-up tasks of the heartbeat's sender. A runtime that has the logs calls
    /// this before it passes the heartbeat on.
    pub(crate) fn read_changelog_ends(
        &self,
        soft: &mut Soft,
        image: &MetadataImage,
        request: &StreamsGroupHeartbeatRequest,
        log_range_of: impl Fn(TopicPartition) -> Range<i64>,
    ) {
        let Some(soft_group) = soft.streams.get_mut(&*request.group_id).filter(|group| group.tracks_restores) else {
            return;
        };
        let Some(member) = soft_group.members.get_mut(&*request.member_id) else { return };
        let Some(subtopologies) =
            soft_group.configured.as_ref().and_then(|cached| cached.topology.subtopologies.as_ref())
        else {
            return;
        };
        let end_offset = |subtopology: &ConfiguredSubtopology, partition: i32| {
            let mut sum = ChangelogEnds::default();
            for name in subtopology.changelog_topics.keys() {
                // A replica follows a source topic only up to the committed offset.
                let topic = image.topic(name).filter(|_| !subtopology.source_topics.contains(name))?;
                sum.add(&log_range_of(TopicPartition { topic_id: topic.id, partition }));
            }
            Some(sum)
        };

        let target = self.streams_group(&request.group_id).and_then(|group| group.target_of(&request.member_id));
        member.changelog_ends.clear();
        for (id, partition) in target.into_iter().flat_map(|target| target.standby.iter().chain(target.warmup.iter())) {
            if let Some(end_offset) = subtopologies.get(id).and_then(|subtopology| end_offset(subtopology, partition)) {
                member.changelog_ends.insert((SubtopologyId::clone(id), partition), end_offset);
            }
        }
    }
}
