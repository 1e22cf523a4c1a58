//! Applies an operator's holds to a streams group.
//!
//! A task is paused if one of its input partitions is. The stored target keeps it as an active task. Its member has it as a
//! standby task instead, so that its state stays warm. That needs no new epoch.

use std::borrow::Cow;

use streamkeeper_base::types::MetadataImage;
use streamkeeper_base::types::holds::Holds;

use super::StreamsGroup;
use super::records::{StreamsGroupCurrentMemberAssignmentValue, StreamsGroupTopologyValue};
use super::tasks::Tasks;
use crate::coordinator::consumer::Partitions;

/// What a member is to run of its target.
pub(super) fn unpaused<'a>(
    target: &'a Tasks,
    topology: Option<&StreamsGroupTopologyValue>,
    holds: &Holds,
) -> Cow<'a, Tasks> {
    let mut unpaused = Cow::Borrowed(target);
    for subtopology in topology.iter().filter(|_| !holds.is_empty()).flat_map(|topology| &topology.subtopologies) {
        let id = &subtopology.subtopology_id;
        for &partition in target.active.of_key(id) {
            if subtopology.inputs().any(|topic| holds.pauses(topic, partition)) {
                let tasks = unpaused.to_mut();
                tasks.active.remove(id, partition);
                if !subtopology.state_changelog_topics.is_empty() {
                    tasks.standby.insert(id, partition);
                }
            }
        }
    }
    unpaused
}

impl StreamsGroup {
    /// The partitions that members with these assignments may be reading.
    pub(in crate::coordinator) fn claimed_partitions(
        &self,
        image: &MetadataImage,
        assignments: &[&StreamsGroupCurrentMemberAssignmentValue],
    ) -> Partitions {
        let mut partitions = Partitions::default();
        for (topic, readers) in self.readers.iter().filter_map(|(name, readers)| Some((image.topic(name)?, readers))) {
            let tasks = assignments.iter().flat_map(|current| current.claims()).flat_map(|claims| claims.iter());
            let read = tasks.filter(|(subtopology, ..)| readers.contains(subtopology));
            partitions.insert_all(&topic.id, read.map(|(_, partition, _)| partition));
        }
        partitions
    }
}
