//! A share group's hard state: the values of its records, which can be replayed in any order.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{GroupId, MemberId, MetadataImage, TimestampMs, TopicId, TopicImage, TopicName};

use super::Partitions;
use super::records::{
    ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue, ShareGroupMetadataValue,
    ShareGroupStatePartitionMetadataValue, ShareGroupTargetAssignmentMemberValue,
    ShareGroupTargetAssignmentMetadataValue,
};
use crate::coordinator::Record;
use crate::coordinator::changes::MemberClient;
use crate::coordinator::members::epochs::FIRST_EPOCH;
use crate::coordinator::members::replay::put;
use crate::coordinator::members::topics::metadata_hash;

/// The state of a share group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ShareGroupState {
    Empty,
    /// The group has members, whether or not they have been assigned partitions.
    Stable,
}

impl ShareGroupState {
    /// The name on the wire.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Stable => "Stable",
        }
    }
}

/// A share group's hard state. Only a `GroupDeleted` record removes it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ShareGroup {
    pub(super) metadata: ShareGroupMetadataValue,
    pub(super) members: BTreeMap<MemberId, ShareGroupMemberMetadataValue>,
    pub(super) target: ShareGroupTargetAssignmentMetadataValue,
    pub(super) member_targets: BTreeMap<MemberId, ShareGroupTargetAssignmentMemberValue>,
    pub(super) current: BTreeMap<MemberId, ShareGroupCurrentMemberAssignmentValue>,
    /// The partitions whose share state is initialized. Only these are assigned.
    pub(super) initialized: Partitions,
}

impl Default for ShareGroup {
    fn default() -> Self {
        Self {
            metadata: ShareGroupMetadataValue { epoch: FIRST_EPOCH, metadata_hash: 0 },
            members: BTreeMap::new(),
            target: ShareGroupTargetAssignmentMetadataValue {
                assignment_epoch: FIRST_EPOCH,
                assignment_timestamp: TimestampMs(0),
            },
            member_targets: BTreeMap::new(),
            current: BTreeMap::new(),
            initialized: Partitions::default(),
        }
    }
}

impl ShareGroup {
    pub(in crate::coordinator) fn client_of(&self, member_id: &MemberId) -> Option<MemberClient> {
        let member = self.members.get(member_id)?;
        Some(MemberClient::new(&member.client_id, &member.client_host, None))
    }

    /// Applies a share group record.
    pub(in crate::coordinator) fn apply(&mut self, record: &Record) {
        match record {
            Record::ShareGroupMetadata { value: Some(value), .. } => self.metadata = *value,
            Record::ShareGroupTargetAssignmentMetadata { value: Some(value), .. } => self.target = *value,
            Record::ShareGroupStatePartitionMetadata { value: Some(value), .. } => {
                self.initialized.clone_from(&value.initialized_topics);
            }
            Record::ShareGroupMemberMetadata { member, value, .. } => put(&mut self.members, member, value.as_ref()),
            Record::ShareGroupTargetAssignmentMember { member, value, .. } => {
                put(&mut self.member_targets, member, value.as_ref());
            }
            Record::ShareGroupCurrentMemberAssignment { member, value, .. } => {
                put(&mut self.current, member, value.as_ref());
            }
            _ => {}
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(in crate::coordinator) fn member_ids(&self) -> impl Iterator<Item = &MemberId> {
        self.members.keys()
    }

    pub(in crate::coordinator) fn has_initialized(&self, topic: TopicId) -> bool {
        !self.initialized.of_key(&topic).is_empty()
    }

    pub(crate) fn state(&self) -> ShareGroupState {
        if self.is_empty() { ShareGroupState::Empty } else { ShareGroupState::Stable }
    }

    pub(in crate::coordinator) fn has_member(&self, member_id: &str) -> bool {
        self.members.contains_key(member_id)
    }

    /// The group epoch and the target assignment epoch.
    pub(in crate::coordinator) fn epochs(&self) -> (i32, i32) {
        (self.metadata.epoch, self.target.assignment_epoch)
    }

    pub(super) fn target_of(&self, member_id: &str) -> Option<&Partitions> {
        self.member_targets.get(member_id).map(|target| &target.topic_partitions)
    }

    /// The subscriptions of all members.
    pub(super) fn subscriptions(&self) -> Subscriptions<'_> {
        self.members.iter().map(|(member_id, metadata)| (member_id, &metadata.subscribed_topic_names)).collect()
    }

    /// A hash that changes whenever the assignable partitions of these topics change.
    pub(super) fn hash_of(&self, topics: &[&TopicImage]) -> i64 {
        let initialized: usize = topics.iter().map(|topic| self.initialized.of_key(&topic.id).len()).sum();
        Self::hash_with_initialized(metadata_hash(topics.iter().copied()), initialized)
    }

    /// Returns what a `hash` from `hash_of` becomes after `count` more partitions have been initialized.
    pub(super) fn hash_with_initialized(hash: i64, count: usize) -> i64 {
        hash.wrapping_add_unsigned(count as u64)
    }

    /// Builds the record of the initialized partitions after applying `change`. Deleted topics are dropped.
    pub(super) fn initialized_record(
        &self,
        group: &GroupId,
        image: &MetadataImage,
        change: impl FnOnce(&mut Partitions),
    ) -> Record {
        let mut initialized_topics = self.initialized.filter(|topic, _| image.topics_by_id.contains_key(topic));
        change(&mut initialized_topics);
        let value = Some(ShareGroupStatePartitionMetadataValue { initialized_topics });
        Record::ShareGroupStatePartitionMetadata { group: group.clone(), value }
    }
}

/// The subscribed topics of each member.
pub(super) type Subscriptions<'a> = BTreeMap<&'a MemberId, &'a BTreeSet<TopicName>>;

/// The subscribed topics that exist, sorted by name.
pub(super) fn subscribed_topics<'a>(
    subscriptions: &Subscriptions<'_>,
    image: &'a MetadataImage,
) -> Vec<&'a TopicImage> {
    let names: BTreeSet<&TopicName> = subscriptions.values().copied().flatten().collect();
    names.into_iter().filter_map(|name| image.topic(name)).map(|topic| &**topic).collect()
}
