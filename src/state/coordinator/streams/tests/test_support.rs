//! Streams group accessors for tests in other modules.

use crate::state::coordinator::streams::configure::configure;
use crate::state::coordinator::streams::tasks::SubtopologyId;
use crate::state::coordinator::streams::{StreamsGroup, StreamsGroupState};
use crate::types::MetadataImage;

impl StreamsGroup {
    pub(crate) fn has_member(&self, member_id: &str) -> bool {
        self.members.contains_key(member_id)
    }

    /// Returns the group epoch and the assignment epoch.
    pub(crate) fn epochs(&self) -> (i32, i32) {
        (self.epoch(), self.assignment_epoch())
    }

    /// Returns all tasks, or `None` unless the group is stable and its topics are ready.
    pub(crate) fn stable_tasks(&self, image: &MetadataImage) -> Option<Vec<(SubtopologyId, i32)>> {
        if self.state() != StreamsGroupState::Stable {
            return None;
        }
        let topology = self.topology.as_ref()?;
        let configured = configure(topology, image).expect("a valid topology");
        if !configured.is_ready() {
            return None;
        }
        let subtopologies = configured.subtopologies?.into_iter();
        let task_ids =
            |count, id: SubtopologyId| (0..count).map(move |partition| (SubtopologyId::clone(&id), partition));
        Some(subtopologies.flat_map(|(id, subtopology)| task_ids(subtopology.task_count, id)).collect())
    }
}
