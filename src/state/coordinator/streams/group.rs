//! The hard state of a streams group. Kafka's counterpart is `StreamsGroup`.
//!
//! Every field is either a record value or derived from record values, independently of replay order. The group state
//! (`Stable`, `Reconciling` and so on) is computed and never stored.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{MemberId, MetadataImage, ProcessId, TopicName};

use super::ownership::Ownership;
use super::reconcile::MemberState;
use super::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupLineageValue, StreamsGroupMetadataValue,
    StreamsGroupTopologyDescriptionValue, StreamsGroupTopologyValue,
};
use super::state::StreamsGroupState;
use super::tasks::{ActiveTasks, AssignedTasks, SubtopologyId, TaskSet, Tasks};
use crate::coordinator::members::epochs::FIRST_EPOCH;
use crate::coordinator::members::{BaseGroup, Claims};

/// The topology epoch that means "no topology".
pub(super) const NO_TOPOLOGY_EPOCH: i32 = -1;

/// A streams group's hard state.
#[derive(Debug, Default, PartialEq)]
pub struct StreamsGroup {
    /// The epochs, the members and their assignments (record types 17 and 19 to 22).
    pub(super) base: BaseGroup<Self>,
    /// The topology (record type 23).
    pub(in crate::coordinator) topology: Option<StreamsGroupTopologyValue>,
    /// The topology description (record type 145).
    pub(super) topology_description: Option<StreamsGroupTopologyDescriptionValue>,
    /// The origin of the group's state (record type 147).
    pub(in crate::coordinator) lineage: Option<StreamsGroupLineageValue>,
    /// The processes that hold each task.
    pub(super) ownership: Ownership,
    /// The members, ordered by their process.
    pub(super) by_process: BTreeSet<(ProcessId, MemberId)>,
    /// The subtopologies that read each source or repartition source topic.
    pub(super) readers: BTreeMap<TopicName, Vec<SubtopologyId>>,
}

impl Default for StreamsGroupMetadataValue {
    fn default() -> Self {
        Self {
            epoch: FIRST_EPOCH,
            metadata_hash: 0,
            validated_topology_epoch: NO_TOPOLOGY_EPOCH,
            last_assignment_configs: BTreeMap::new(),
            stored_description_topology_epoch: NO_TOPOLOGY_EPOCH,
            failed_description_topology_epoch: NO_TOPOLOGY_EPOCH,
        }
    }
}

impl Default for StreamsGroupCurrentMemberAssignmentValue {
    fn default() -> Self {
        Self {
            member_epoch: 0,
            previous_member_epoch: 0,
            state: MemberState::Stable.to_byte(),
            assigned: AssignedTasks::default(),
            active_pending_revocation: ActiveTasks::default(),
            standby_pending_revocation: TaskSet::default(),
            warmup_pending_revocation: TaskSet::default(),
        }
    }
}

impl StreamsGroupCurrentMemberAssignmentValue {
    pub(super) fn claims(&self) -> Claims<'_, SubtopologyId> {
        [&self.assigned.active, &self.active_pending_revocation]
    }
}

impl StreamsGroup {
    /// Whether the group has members, and its target assignment has no tasks yet.
    pub(in crate::coordinator) fn awaits_tasks(&self) -> bool {
        !self.members.is_empty() && self.member_targets.values().all(Tasks::is_empty)
    }

    /// Returns the number of warm-up tasks that members hold.
    pub(crate) fn warmup_count(&self) -> usize {
        self.ownership.warmup.count()
    }

    /// Whether `topic` is a source or repartition source topic of the group. An empty group has no subscriptions.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.is_empty() && self.readers.contains_key(topic)
    }

    pub(in crate::coordinator) fn active_tasks_of(&self, member_id: &MemberId) -> Option<TaskSet> {
        Some(self.current.get(member_id)?.assigned.active.to_set())
    }

    pub(super) fn members_of(&self, process_id: ProcessId) -> impl Iterator<Item = &MemberId> {
        let members = self.by_process.range((process_id.clone(), MemberId::from(""))..);
        members.take_while(move |(other, _)| *other == process_id).map(|(_, member_id)| member_id)
    }

    /// Whether a member using the KIP-1071 draft dialect has initialized or confirmed the topology.
    pub(super) fn uses_draft(&self) -> bool {
        self.topology.as_ref().is_some_and(|topology| topology.topology_id.is_some())
    }

    /// Returns the topology epoch if the group's topology has this id, otherwise -1.
    pub(super) fn epoch_of_topology(&self, topology_id: &str) -> i32 {
        match &self.topology {
            Some(topology) if topology.topology_id.as_deref() == Some(topology_id) => topology.epoch,
            _ => NO_TOPOLOGY_EPOCH,
        }
    }

    /// Returns the stored description if it belongs to the group's current topology epoch.
    pub(super) fn current_description(&self) -> Option<&StreamsGroupTopologyDescriptionValue> {
        let metadata = self.metadata.stored()?;
        let topology = self.topology.as_ref()?;
        if metadata.stored_description_topology_epoch != topology.epoch {
            return None;
        }
        self.topology_description.as_ref()
    }

    /// Whether the topology's topics were ready at the last heartbeat.
    pub(super) fn has_validated(&self, topology: &StreamsGroupTopologyValue) -> bool {
        self.metadata.stored().is_some_and(|metadata| metadata.validated_topology_epoch == topology.epoch)
    }

    /// Derives the group state from the records.
    pub fn state(&self) -> StreamsGroupState {
        if self.is_empty() {
            return StreamsGroupState::Empty;
        }
        let Some(topology) = &self.topology else { return StreamsGroupState::Initializing };
        if !self.has_validated(topology) {
            return StreamsGroupState::NotReady;
        }
        if self.epoch() > self.assignment_epoch() {
            return StreamsGroupState::Assigning;
        }
        if self.is_reconciled() { StreamsGroupState::Stable } else { StreamsGroupState::Reconciling }
    }

    /// Whether one of the group's changelogs exists. Its state is valid only together with the group's offsets.
    pub(in crate::coordinator) fn has_state(&self, image: &MetadataImage) -> bool {
        let subtopologies = self.topology.iter().flat_map(|topology| &topology.subtopologies);
        subtopologies.flat_map(|it| &it.state_changelog_topics).any(|topic| image.topic(&topic.name).is_some())
    }

    /// Whether all of the group's records have been deleted, so that the group no longer exists.
    pub(in crate::coordinator) fn has_no_records(&self) -> bool {
        self.base.has_no_records()
            && self.topology.is_none()
            && self.topology_description.is_none()
            && self.lineage.is_none()
    }
}
