//! Measures the lag of a replica against the broker's own logs, if its member reports none (see `soft::restores`).

use super::configure::ConfiguredTopology;
use super::soft::restores::Restores;
use super::tasks::SubtopologyId;
use crate::state::coordinator::{Effect, Soft};
use crate::types::{GroupId, MemberId, MetadataImage, TopicPartition};

/// The replicas of a member that have an offset but no end offset.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LagQuery {
    group: GroupId,
    member: MemberId,
    /// Each task with its changelog partitions.
    tasks: Vec<((SubtopologyId, i32), Vec<TopicPartition>)>,
}

/// Returns the effect that measures the member's unknown lags, if it has any.
pub(super) fn request(
    (group, member): (&GroupId, &MemberId),
    restores: &Restores,
    configured: &ConfiguredTopology,
    image: &MetadataImage,
) -> Option<Effect> {
    let changelogs = |(id, partition): &(SubtopologyId, i32)| -> Option<Vec<TopicPartition>> {
        let names = configured.subtopologies.as_ref()?.get(id)?.changelog_topics.keys();
        names.map(|name| Some(TopicPartition { topic_id: image.topic(name)?.id, partition: *partition })).collect()
    };
    let tasks: Vec<_> = restores.measurable().filter_map(|task| Some((task.clone(), changelogs(task)?))).collect();
    if tasks.is_empty() {
        return None;
    }
    Some(Effect::MeasureLags(Box::new(LagQuery { group: group.clone(), member: member.clone(), tasks })))
}

impl Soft {
    /// Carries out [`Effect::MeasureLags`]. The member's next heartbeat acts on the result.
    pub(crate) fn measure_lags(&mut self, query: &LagQuery, log_end_offset: impl Fn(TopicPartition) -> i64) {
        let member = self.streams.get_mut(&query.group).and_then(|group| group.members.get_mut(&query.member));
        let Some(member) = member else { return };
        for (task, changelogs) in &query.tasks {
            let end_offset = changelogs.iter().map(|changelog| log_end_offset(*changelog)).fold(0, i64::saturating_add);
            member.restores.measure(task, end_offset);
        }
    }
}
