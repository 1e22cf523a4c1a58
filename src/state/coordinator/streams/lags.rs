//! Reads the end offsets of a member's changelogs, against which `soft::restores` measures the lags of its replicas.

use super::assignor::TaskOffsets;
use super::configure::ConfiguredSubtopology;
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
        log_end_offset: impl Fn(TopicPartition) -> i64,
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
            let mut sum: i64 = 0;
            for name in subtopology.changelog_topics.keys() {
                // A replica follows a source topic only up to the committed offset.
                let topic = image.topic(name).filter(|_| !subtopology.source_topics.contains(name))?;
                sum = sum.saturating_add(log_end_offset(TopicPartition { topic_id: topic.id, partition }));
            }
            Some(sum)
        };

        let target = self.streams_group(&request.group_id).and_then(|group| group.target_of(&request.member_id));
        member.changelog_ends = TaskOffsets::new();
        for (id, partition) in target.into_iter().flat_map(|target| target.standby.iter().chain(target.warmup.iter())) {
            if let Some(end_offset) = subtopologies.get(id).and_then(|subtopology| end_offset(subtopology, partition)) {
                member.changelog_ends.insert((SubtopologyId::clone(id), partition), end_offset);
            }
        }
    }
}
