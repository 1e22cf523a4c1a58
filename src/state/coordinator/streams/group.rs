//! The hard state of a streams group. Kafka's counterpart is `StreamsGroup`.
//!
//! Every field is either a record value or derived from record values, independently of replay order. The group state
//! (`Stable`, `Reconciling` and so on) is computed and never stored.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::{MemberId, ProcessId, TimestampMs, TopicName};

use super::ownership::Ownership;
use super::reconcile::MemberState;
use super::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue,
    StreamsGroupTargetAssignmentMemberValue, StreamsGroupTargetAssignmentMetadataValue,
    StreamsGroupTopologyDescriptionValue, StreamsGroupTopologyValue,
};
use super::state::StreamsGroupState;
use super::tasks::{ActiveTasks, AssignedTasks, SubtopologyId, TaskSet, Tasks};
use crate::coordinator::changes::MemberClient;
use crate::coordinator::members::Counts;
use crate::coordinator::members::epochs::FIRST_EPOCH;
use crate::coordinator::members::static_members::StaticMembers;
use crate::coordinator::members::{pace, schedule};

/// The topology epoch that means "no topology".
pub(super) const NO_TOPOLOGY_EPOCH: i32 = -1;

/// A streams group's hard state.
///
/// A member exists while it has an entry in `members`. Target and current assignments for other member ids are kept but
/// have no effect until that entry is replayed.
#[derive(Debug, Default, PartialEq)]
pub struct StreamsGroup {
    /// The group epoch and related metadata (record type 17).
    pub(super) metadata: Option<StreamsGroupMetadataValue>,
    /// The topology (record type 23).
    pub(in crate::coordinator) topology: Option<StreamsGroupTopologyValue>,
    /// The topology description (record type 145).
    pub(super) topology_description: Option<StreamsGroupTopologyDescriptionValue>,
    /// The metadata of each member (record type 19).
    pub(super) members: BTreeMap<MemberId, StreamsGroupMemberMetadataValue>,
    /// The epoch and timestamp of the target assignment (record type 20).
    pub(super) target: Option<StreamsGroupTargetAssignmentMetadataValue>,
    /// The target assignment of each member (record type 21).
    pub(super) member_targets: BTreeMap<MemberId, StreamsGroupTargetAssignmentMemberValue>,
    /// The current assignment of each member (record type 22).
    pub(super) current: BTreeMap<MemberId, StreamsGroupCurrentMemberAssignmentValue>,
    /// The processes that hold each task.
    pub(super) ownership: Ownership,
    /// The members, ordered by their process.
    pub(super) by_process: BTreeSet<(ProcessId, MemberId)>,
    /// The static members by instance id.
    pub(super) instances: StaticMembers,
    /// The number of `Stable` members at each member epoch.
    pub(super) reconciled_counts: Counts<i32>,
    /// The subtopologies that read each source or repartition source topic.
    pub(super) readers: BTreeMap<TopicName, Vec<SubtopologyId>>,
}

/// Returns the group metadata to assume while a group has no metadata record.
pub(super) fn initial_metadata() -> StreamsGroupMetadataValue {
    StreamsGroupMetadataValue {
        epoch: FIRST_EPOCH,
        metadata_hash: 0,
        validated_topology_epoch: NO_TOPOLOGY_EPOCH,
        last_assignment_configs: BTreeMap::new(),
        stored_description_topology_epoch: NO_TOPOLOGY_EPOCH,
        failed_description_topology_epoch: NO_TOPOLOGY_EPOCH,
    }
}

/// Returns the current assignment to assume while a member has no current assignment record.
pub(super) fn initial_assignment() -> StreamsGroupCurrentMemberAssignmentValue {
    StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: 0,
        previous_member_epoch: 0,
        state: MemberState::Stable.to_byte(),
        assigned: AssignedTasks::default(),
        active_pending_revocation: ActiveTasks::default(),
        standby_pending_revocation: TaskSet::default(),
        warmup_pending_revocation: TaskSet::default(),
    }
}

impl StreamsGroup {
    /// Whether the group has members, and its target assignment has no tasks yet.
    pub(in crate::coordinator) fn awaits_tasks(&self) -> bool {
        !self.members.is_empty() && self.member_targets.values().all(|target| target.tasks.is_empty())
    }

    /// Whether the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(in crate::coordinator) fn member_ids(&self) -> impl Iterator<Item = &MemberId> {
        self.members.keys()
    }

    /// Returns the number of warm-up tasks that members hold.
    pub(crate) fn warmup_count(&self) -> usize {
        self.ownership.warmup.count()
    }

    /// Whether `topic` is a source or repartition source topic of the group. An empty group has no subscriptions.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.is_empty() && self.readers.contains_key(topic)
    }

    /// The group epoch.
    pub(super) fn epoch(&self) -> i32 {
        self.metadata.as_ref().map_or(FIRST_EPOCH, |metadata| metadata.epoch)
    }

    /// The epoch of the target assignment.
    pub(super) fn assignment_epoch(&self) -> i32 {
        self.target.as_ref().map_or(FIRST_EPOCH, |target| target.assignment_epoch)
    }

    /// When the target assignment was computed. 0 if there has been none since the group was created or last became
    /// empty.
    pub(super) fn assignment_timestamp(&self) -> TimestampMs {
        self.target.as_ref().map_or(TimestampMs(0), |target| schedule::assigned_at(target.assignment_timestamp))
    }

    pub(in crate::coordinator) fn client_of(&self, member_id: &MemberId) -> Option<MemberClient> {
        let member = self.members.get(member_id)?;
        Some(MemberClient::new(&member.client_id, &member.client_host, member.instance_id.as_ref()))
    }

    pub(in crate::coordinator) fn active_tasks_of(&self, member_id: &MemberId) -> Option<TaskSet> {
        Some(self.current.get(member_id)?.assigned.active.to_set())
    }

    pub(super) fn members_of(&self, process_id: ProcessId) -> impl Iterator<Item = &MemberId> {
        let members = self.by_process.range((process_id.clone(), MemberId::from(""))..);
        members.take_while(move |(other, _)| *other == process_id).map(|(_, member_id)| member_id)
    }

    /// The minimum time between two target assignments.
    pub(super) fn assignment_interval_ms(&self, config: &GroupConfig) -> i32 {
        pace::assignment_interval_ms(config.streams_timing(), self.members.len())
    }

    /// When the last member left, or 0 if the group has had an assignment since.
    pub(in crate::coordinator) fn emptied_at(&self) -> TimestampMs {
        self.target.as_ref().map_or(TimestampMs(0), |target| schedule::emptied_at(target.assignment_timestamp))
    }

    /// Returns a member's target assignment, if it has one.
    pub(super) fn target_of(&self, member_id: &str) -> Option<&Tasks> {
        self.member_targets.get(member_id).map(|target| &target.tasks)
    }

    /// The member epoch, or 0 if the member has none yet.
    pub(super) fn epoch_of(&self, member_id: &str) -> i32 {
        self.current.get(member_id).map_or(0, |current| current.member_epoch)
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
        let metadata = self.metadata.as_ref()?;
        let topology = self.topology.as_ref()?;
        if metadata.stored_description_topology_epoch != topology.epoch {
            return None;
        }
        self.topology_description.as_ref()
    }

    /// Whether the topology's topics were ready at the last heartbeat.
    pub(super) fn has_validated(&self, topology: &StreamsGroupTopologyValue) -> bool {
        self.metadata.as_ref().is_some_and(|metadata| metadata.validated_topology_epoch == topology.epoch)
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
        let reconciled = self.reconciled_counts.of(&self.assignment_epoch());
        if reconciled < self.members.len() { StreamsGroupState::Reconciling } else { StreamsGroupState::Stable }
    }

    /// The changelogs that existed at the last heartbeat. An empty group has none, because it may have been reset.
    pub fn changelogs_in_use(&self) -> impl Iterator<Item = &str> {
        let running = self.topology.as_ref().filter(|topology| !self.is_empty() && self.has_validated(topology));
        let subtopologies = running.into_iter().flat_map(|topology| &topology.subtopologies);
        subtopologies.flat_map(|subtopology| &subtopology.state_changelog_topics).map(|topic| topic.name.as_str())
    }

    /// Whether all of the group's records have been deleted, so that the group no longer exists.
    pub(in crate::coordinator) fn has_no_records(&self) -> bool {
        self.metadata.is_none()
            && self.topology.is_none()
            && self.topology_description.is_none()
            && self.target.is_none()
            && self.members.is_empty()
            && self.member_targets.is_empty()
            && self.current.is_empty()
    }
}
