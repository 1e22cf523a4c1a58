//! A consumer group's hard state: its record values and the indexes derived from them.
//!
//! No field depends on the order in which the records were replayed. The group state (`Stable` and so on) is always
//! derived and never stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::config::ConsumerAssignor;
use streamkeeper_base::types::{MemberId, TopicId, TopicName};

use super::reconcile::MemberState;
use super::records::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMetadataValue, ConsumerGroupRegularExpressionValue,
};
use super::{AssignedPartitions, assignor};
use crate::coordinator::members::epochs::FIRST_EPOCH;
use crate::coordinator::members::{BaseGroup, Claims, Counts, Holders};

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
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ConsumerGroup {
    /// The epochs, the members and their assignments (record types 3 and 5 to 8).
    pub(super) base: BaseGroup<Self>,
    /// The topics that match each subscription regex (record type 16).
    pub(super) resolved_regexes: BTreeMap<Arc<str>, ConsumerGroupRegularExpressionValue>,
    /// The members that hold each partition, either assigned or pending revocation.
    pub(super) holders: Holders<TopicId, MemberId>,
    /// The number of members that use the classic protocol.
    pub(super) classic_member_count: usize,
    /// The number of members that subscribe to each topic by name.
    pub(super) name_subscribers: Counts<TopicName>,
    /// The number of members that use each subscription regex.
    pub(super) regex_subscribers: Counts<Arc<str>>,
}

impl Default for ConsumerGroupMetadataValue {
    fn default() -> Self {
        Self { epoch: FIRST_EPOCH, metadata_hash: 0 }
    }
}

impl Default for ConsumerGroupCurrentMemberAssignmentValue {
    fn default() -> Self {
        Self {
            member_epoch: 0,
            previous_member_epoch: 0,
            state: MemberState::Stable.to_byte(),
            assigned_partitions: AssignedPartitions::default(),
            partitions_pending_revocation: AssignedPartitions::default(),
        }
    }
}

impl ConsumerGroupCurrentMemberAssignmentValue {
    /// Whether the member may be reading any partition.
    pub(super) fn has_work(&self) -> bool {
        !self.assigned_partitions.is_empty() || !self.partitions_pending_revocation.is_empty()
    }

    pub(super) fn claims(&self) -> Claims<'_, TopicId> {
        [&self.assigned_partitions, &self.partitions_pending_revocation]
    }
}

impl ConsumerGroup {
    /// Whether any member subscribes to the topic, by name or by regex.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        // A slow regex has no result at first. Its offsets must not expire meanwhile.
        let is_matched = |pattern: &Arc<str>| {
            self.resolved_regexes.get(pattern).is_none_or(|resolved| resolved.topics.contains(topic))
        };
        self.name_subscribers.contains_key(topic) || self.regex_subscribers.keys().any(is_matched)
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
        if self.is_reconciled() { ConsumerGroupState::Stable } else { ConsumerGroupState::Reconciling }
    }

    /// Whether all of the group's records have been deleted, in which case the group no longer exists.
    pub(in crate::coordinator) fn has_no_records(&self) -> bool {
        self.base.has_no_records() && self.resolved_regexes.is_empty()
    }
}
