//! Finds the topics that a group reads, for the time in which its assignment does not show them: during a rebalance,
//! and while it has no members.

use std::collections::BTreeSet;
use std::sync::Arc;

use streamkeeper_base::types::{MetadataImage, TopicName, TopicPartition};
use streamkeeper_broker::ConnectionRegistry;
use streamkeeper_state::coordinator::members::history::{Cause, History};
use streamkeeper_state::coordinator::streams::records::Subtopology;
use streamkeeper_state::coordinator::{Details, GroupDescription};

use super::changelogs::may_be_own_changelog;

/// The state that one wait keeps between its checks.
pub(super) struct InputTopics {
    connections: Arc<ConnectionRegistry>,
    /// The topics of the last complete assignment, and of the partial ones since.
    assigned: BTreeSet<TopicName>,
}

impl InputTopics {
    pub(super) const fn new(connections: Arc<ConnectionRegistry>) -> Self {
        Self { connections, assigned: BTreeSet::new() }
    }

    /// Remembers the group's assignment. `is_complete` says that the group has members and is not rebalancing.
    pub(super) fn update(&mut self, group: &GroupDescription, is_complete: bool) {
        if is_complete {
            self.assigned.clear();
        }
        let topics = group.members.iter().flat_map(|member| member.partitions.iter()).map(|(topic, ..)| &**topic);
        self.assigned.extend(topics.filter(|topic| !may_be_own_changelog(group, topic)).map(TopicName::from));
    }

    /// The topics that the group is known to read in full.
    pub(super) fn topics(&self, group: &GroupDescription, image: &MetadataImage) -> BTreeSet<TopicName> {
        // Consumers that assign partitions to themselves may read only some partitions of a topic.
        if matches!(group.details, Details::Simple { .. } | Details::Share(_)) {
            return BTreeSet::new();
        }
        let mut topics = self.assigned.clone();
        let committed = group.stats.inputs.iter().filter(|input| input.has_offsets());
        topics.extend(committed.map(|input| input.topic.name.clone()));
        if let Some(streams) = group.streams() {
            topics.extend(streams.subtopologies.iter().flat_map(Subtopology::inputs).cloned());
        } else if has_lost_member(&group.history) {
            topics.extend(self.fetched_with_committed(group, image));
        }
        topics
    }

    /// The topics of the open connections that have fetched a partition with a committed offset. A fenced consumer is
    /// among them, and may not have committed anything in some of its topics.
    fn fetched_with_committed(&self, group: &GroupDescription, image: &MetadataImage) -> Vec<TopicName> {
        let committed = group.stats.positions().filter(|(_, position)| position.offset.is_some());
        let partitions =
            committed.map(|(topic, position)| TopicPartition { topic_id: topic.id, partition: position.partition });
        let topic_ids = self.connections.fetches.topics_fetched_with(&partitions.collect());
        topic_ids.into_iter().filter_map(|id| image.topic_name(id)).cloned().collect()
    }
}

/// Whether the last member to go was fenced, instead of leaving by itself.
fn has_lost_member(history: &History) -> bool {
    for cause in history.decisions.iter().flat_map(|entry| &entry.causes).rev() {
        match cause {
            Cause::SessionTimedOut(_)
            | Cause::Disconnected(_)
            | Cause::Unreachable(_)
            | Cause::FenceInjected(_)
            | Cause::RevocationTimedOut(_)
            | Cause::MissedRebalance(_) => return true,
            Cause::Left(_) => return false,
            _ => {}
        }
    }
    false
}
