//! A share group's hard state: the values of its records, which can be replayed in any order.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{GroupId, MemberId, MetadataImage, TopicId, TopicImage, TopicName};

use super::Partitions;
use super::records::{ShareGroupMetadataValue, ShareGroupStatePartitionMetadataValue};
use crate::coordinator::Record;
use crate::coordinator::members::BaseGroup;
use crate::coordinator::members::epochs::FIRST_EPOCH;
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
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ShareGroup {
    pub(super) base: BaseGroup<Self>,
    /// The partitions whose share state is initialized. Only these are assigned.
    pub(super) initialized: Partitions,
}

impl Default for ShareGroupMetadataValue {
    fn default() -> Self {
        Self { epoch: FIRST_EPOCH, metadata_hash: 0 }
    }
}

impl ShareGroup {
    /// Applies a share group record.
    pub(in crate::coordinator) fn apply(&mut self, record: &Record) {
        match record {
            Record::ShareGroupStatePartitionMetadata { value: Some(value), .. } => {
                self.initialized.clone_from(&value.initialized_topics);
            }
            _ => self.base.apply(record),
        }
    }

    pub(in crate::coordinator) fn has_initialized(&self, topic: TopicId) -> bool {
        !self.initialized.of_key(&topic).is_empty()
    }

    pub(crate) fn state(&self) -> ShareGroupState {
        if self.is_empty() { ShareGroupState::Empty } else { ShareGroupState::Stable }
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
