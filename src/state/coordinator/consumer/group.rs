//! A consumer group's hard state: its record values and the indexes derived from them.
//!
//! No field depends on the order in which the records were replayed. The group state (`Stable` and so on) is always
//! derived and never stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::config::{ConsumerAssignor, GroupConfig};
use streamkeeper_base::types::{MemberId, TimestampMs, TopicId, TopicName};

use super::reconcile::MemberState;
use super::records::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue,
    ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataValue,
};
use super::{Partitions, assignor};
use crate::coordinator::changes::MemberClient;
use crate::coordinator::members::epochs::FIRST_EPOCH;
use crate::coordinator::members::static_members::StaticMembers;
use crate::coordinator::members::{Counts, Holders};
use crate::coordinator::members::{pace, schedule};

/// The state of a consumer group, derived from its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConsumerGroupState {
    /// No members.
    Empty,
    /// The group epoch is greater than the target assignment epoch.
    Assigning,
    /// At least one member has not reached its target assignment.
    Reconciling,
    /// Every member has reached its target assignment.
    Stable,
    /// Never entered. It exists because Kafka reports it in lists and metrics.
    Dead,
}

impl ConsumerGroupState {
    pub const ALL: &[Self] = &[Self::Empty, Self::Assigning, Self::Reconciling, Self::Stable, Self::Dead];

    /// The name on the wire.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
            Self::Dead => "Dead",
        }
    }
}

/// A consumer group's hard state.
///
/// A member exists only while it has a member metadata record. If a member's target or current assignment is replayed
/// first, the assignment is kept but has no effect until the metadata record arrives.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ConsumerGroup {
    /// The group epoch and metadata hash (record type 3).
    pub(super) metadata: Option<ConsumerGroupMetadataValue>,
    /// The metadata of each member (record type 5).
    pub(super) members: BTreeMap<MemberId, ConsumerGroupMemberMetadataValue>,
    /// The target assignment's epoch and timestamp (record type 6).
    pub(super) target: Option<ConsumerGroupTargetAssignmentMetadataValue>,
    /// The target assignment of each member (record type 7).
    pub(super) member_targets: BTreeMap<MemberId, ConsumerGroupTargetAssignmentMemberValue>,
    /// The current assignment of each member (record type 8).
    pub(super) current: BTreeMap<MemberId, ConsumerGroupCurrentMemberAssignmentValue>,
    /// The topics that match each subscription regex (record type 16).
    pub(super) resolved_regexes: BTreeMap<Arc<str>, ConsumerGroupRegularExpressionValue>,
    /// The static members by instance id.
    pub(super) instances: StaticMembers,
    /// The number of members in the `Stable` state at each member epoch.
    pub(super) reconciled: Counts<i32>,
    /// The members that hold each partition, either assigned or pending revocation.
    pub(super) holders: Holders<TopicId, MemberId>,
    /// The number of members that use the classic protocol.
    pub(super) classic_member_count: usize,
    /// The number of members that subscribe to each topic by name.
    pub(super) name_subscribers: Counts<TopicName>,
    /// The number of members that use each subscription regex.
    pub(super) regex_subscribers: Counts<Arc<str>>,
}

/// The metadata of a group that has no metadata record yet.
pub(super) fn initial_metadata() -> ConsumerGroupMetadataValue {
    ConsumerGroupMetadataValue { epoch: FIRST_EPOCH, metadata_hash: 0 }
}

/// The current assignment of a member that has no such record yet.
pub(super) fn initial_assignment() -> ConsumerGroupCurrentMemberAssignmentValue {
    ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: 0,
        previous_member_epoch: 0,
        state: MemberState::Stable.to_byte(),
        assigned_partitions: super::AssignedPartitions::default(),
        partitions_pending_revocation: super::AssignedPartitions::default(),
    }
}

impl ConsumerGroup {
    /// Whether the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(in crate::coordinator) fn member_ids(&self) -> impl Iterator<Item = &MemberId> {
        self.members.keys()
    }

    /// Whether any member subscribes to the topic, by name or by regex.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        // A slow regex has no result at first. Its offsets must not expire meanwhile.
        let is_matched = |pattern: &Arc<str>| {
            self.resolved_regexes.get(pattern).is_none_or(|resolved| resolved.topics.contains(topic))
        };
        self.name_subscribers.contains_key(topic) || self.regex_subscribers.keys().any(is_matched)
    }

    /// The group epoch.
    pub(in crate::coordinator) fn epoch(&self) -> i32 {
        self.metadata.as_ref().map_or(FIRST_EPOCH, |metadata| metadata.epoch)
    }

    /// The epoch of the target assignment.
    pub(super) fn assignment_epoch(&self) -> i32 {
        self.target.as_ref().map_or(FIRST_EPOCH, |target| target.assignment_epoch)
    }

    /// The time the target assignment was computed, or 0 if none has been computed since the group was last empty or
    /// was upgraded from a classic group.
    pub(super) fn assignment_timestamp(&self) -> TimestampMs {
        self.target.as_ref().map_or(TimestampMs(0), |target| schedule::assigned_at(target.assignment_timestamp))
    }

    pub(in crate::coordinator) fn client_of(&self, member_id: &MemberId) -> Option<MemberClient> {
        let member = self.members.get(member_id)?;
        Some(MemberClient::new(&member.client_id, &member.client_host, member.instance_id.as_ref()))
    }

    /// The minimum time between two target assignments.
    pub(super) fn assignment_interval_ms(&self, config: &GroupConfig) -> i32 {
        pace::assignment_interval_ms(config.consumer_timing(), self.members.len())
    }

    /// When the last member left, or 0 if the group has had an assignment since.
    pub(in crate::coordinator) fn emptied_at(&self) -> TimestampMs {
        self.target.as_ref().map_or(TimestampMs(0), |target| schedule::emptied_at(target.assignment_timestamp))
    }

    /// The member's target assignment, if one has been computed.
    pub(super) fn target_of(&self, member_id: &str) -> Option<&Partitions> {
        self.member_targets.get(member_id).map(|target| &target.topic_partitions)
    }

    /// Whether the member exists and uses the classic protocol.
    pub(super) fn is_classic_member(&self, member_id: &str) -> bool {
        self.members.get(member_id).is_some_and(|metadata| metadata.classic_member_metadata.is_some())
    }

    /// Whether the member has partitions whose revocation it has not acknowledged.
    pub(super) fn is_revoking(&self, member_id: &MemberId) -> bool {
        let state = self.current.get(member_id).map(|current| MemberState::from_byte(current.state));
        state == Some(MemberState::UnrevokedPartitions)
    }

    /// The member epoch, or 0 if the member has none yet.
    pub(in crate::coordinator) fn epoch_of(&self, member_id: &str) -> i32 {
        self.current.get(member_id).map_or(0, |current| current.member_epoch)
    }

    /// Of the assignors in `offered`, the one requested by the most members.
    pub(super) fn assignor(&self, offered: &[ConsumerAssignor]) -> ConsumerAssignor {
        assignor::preferred(offered, self.members.values().map(|metadata| metadata.server_assignor.as_deref()))
    }

    /// Derives the group state.
    pub(crate) fn state(&self) -> ConsumerGroupState {
        if self.is_empty() {
            return ConsumerGroupState::Empty;
        }
        if self.epoch() > self.assignment_epoch() {
            return ConsumerGroupState::Assigning;
        }
        let reconciled = self.reconciled.of(&self.assignment_epoch());
        if reconciled < self.members.len() { ConsumerGroupState::Reconciling } else { ConsumerGroupState::Stable }
    }

    /// Whether all of the group's records have been deleted, in which case the group no longer exists.
    pub(in crate::coordinator) fn has_no_records(&self) -> bool {
        self.metadata.is_none()
            && self.target.is_none()
            && self.members.is_empty()
            && self.member_targets.is_empty()
            && self.current.is_empty()
            && self.resolved_regexes.is_empty()
    }
}
