//! Streams group accessors for tests in other modules.

use crate::protocol::messages::streams_group_heartbeat_request::Topology;
use crate::state::coordinator::Soft;
use crate::state::coordinator::streams::assignor::PendingMoves;
use crate::state::coordinator::streams::configure::configure;
use crate::state::coordinator::streams::group::initial_assignment;
use crate::state::coordinator::streams::records::{StreamsGroupMemberMetadataValue, StreamsGroupTopologyValue};
use crate::state::coordinator::streams::tasks::{SubtopologyId, Tasks};
use crate::state::coordinator::streams::{StreamsGroup, StreamsGroupState, topology};
use crate::types::{MemberId, MetadataImage};

/// What a group stores about one member.
pub(crate) struct MemberView<'a> {
    pub(crate) id: &'a MemberId,
    pub(crate) epoch: i32,
    pub(crate) metadata: &'a StreamsGroupMemberMetadataValue,
    pub(crate) assigned: Tasks,
    pub(crate) revoking: Tasks,
    pub(crate) target: Tasks,
}

/// Whether `stored` has the subtopologies that a member has `sent`.
pub(crate) fn is_topology(stored: &StreamsGroupTopologyValue, sent: &Topology) -> bool {
    topology::from_wire(sent).expect("a valid topology").subtopologies == stored.subtopologies
}

impl Soft {
    /// Returns the moves that remained after the last run of the group's assignor, if it works in steps.
    pub(crate) fn pending_moves(&self, group_id: &str) -> Option<&PendingMoves> {
        self.streams.get(group_id)?.steps.moves.as_ref()
    }
}

impl StreamsGroup {
    pub(crate) fn stored_topology(&self) -> Option<&StreamsGroupTopologyValue> {
        self.topology.as_ref()
    }

    /// Returns the rack-aware assignment tags as of the group epoch.
    pub(crate) fn rack_aware_tags(&self) -> Vec<&str> {
        let Some(metadata) = &self.metadata else { return Vec::new() };
        let tags = metadata.last_assignment_configs.get("rack.aware.assignment.tags");
        tags.map(|tags| tags.split(',').collect()).unwrap_or_default()
    }

    pub(crate) fn member_views(&self) -> Vec<MemberView<'_>> {
        let mut views = Vec::new();
        for (id, metadata) in &self.members {
            let current = self.current.get(id).cloned().unwrap_or_else(initial_assignment);
            let assigned = current.assigned;
            views.push(MemberView {
                id,
                epoch: current.member_epoch,
                metadata,
                assigned: Tasks {
                    active: assigned.active.to_set(),
                    standby: assigned.standby,
                    warmup: assigned.warmup,
                },
                revoking: Tasks {
                    active: current.active_pending_revocation.to_set(),
                    standby: current.standby_pending_revocation,
                    warmup: current.warmup_pending_revocation,
                },
                target: self.target_of(id).cloned().unwrap_or_default(),
            });
        }
        views
    }

    pub(crate) fn has_member(&self, member_id: &str) -> bool {
        self.members.contains_key(member_id)
    }

    /// Returns the group epoch and the assignment epoch.
    pub(crate) fn epochs(&self) -> (i32, i32) {
        (self.epoch(), self.assignment_epoch())
    }

    /// Whether the group's topics are ready, and were so at its last assignment.
    pub(crate) fn has_tasks(&self, image: &MetadataImage) -> bool {
        let is_ready = |topology| configure(topology, image).is_ok_and(|configured| configured.is_ready());
        self.state() != StreamsGroupState::NotReady && self.topology.as_ref().is_some_and(is_ready)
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
