//! Reads the end offsets of a member's changelogs, against which `soft::restores` measures the lags of its replicas.

use std::ops::Range;

use streamkeeper_base::types::{MetadataImage, TopicPartition};
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;

use super::config::{self, AssignorKind};
use super::configure::ConfiguredSubtopology;
use super::soft::configured;
use super::soft::restores::ChangelogEnds;
use super::tasks::SubtopologyId;
use crate::Env;
use crate::coordinator::{Coordinator, Soft};

impl Coordinator {
    /// Stores the end offsets of the standby and warm-up tasks of the heartbeat's sender. A runtime that has the logs calls
    /// this before it passes the heartbeat on. It needs no soft state, so it covers the first heartbeat after a restart.
    ///
    /// `offsets_of` returns the range of a partition's records, and its log end offset.
    pub fn read_changelog_ends(
        &self,
        soft: &mut Soft,
        env: &Env,
        request: &StreamsGroupHeartbeatRequest,
        offsets_of: impl Fn(TopicPartition) -> (Range<i64>, i64),
    ) {
        let group_id = &*request.group_id;
        let soft_group = soft.streams.get(group_id);
        let settled_assignor = soft_group.and_then(|group| Some(group.settled.as_ref()?.assignor));
        if settled_assignor == Some(AssignorKind::Immediate) {
            return;
        }
        let Some((group_id, group)) = self.groups.get_key_value(group_id) else { return };
        let Some(group) = group.kind.as_streams() else { return };
        let Some((member_id, target)) = group.member_targets.get_key_value(&*request.member_id) else { return };
        let mut replicas = target.tasks.standby.iter().chain(target.tasks.warmup.iter()).peekable();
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
