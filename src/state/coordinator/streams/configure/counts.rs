//! The partition counts known so far while a topology is being configured.

use std::collections::BTreeMap;

use streamkeeper_base::types::{MetadataImage, TopicName};

/// The partition counts of existing topics and the counts computed for internal topics.
#[derive(Debug)]
pub(super) struct PartitionCounts<'a> {
    image: &'a MetadataImage,
    computed: BTreeMap<&'a TopicName, i32>,
}

impl<'a> PartitionCounts<'a> {
    pub(super) fn new(image: &'a MetadataImage) -> Self {
        Self { image, computed: BTreeMap::new() }
    }

    /// Returns the topic's actual partition count if it exists, otherwise the computed one.
    pub(super) fn get(&self, topic: &TopicName) -> Option<i32> {
        self.existing(topic).or_else(|| self.computed(topic))
    }

    /// Returns the partition count of an existing topic.
    pub(super) fn existing(&self, topic: &TopicName) -> Option<i32> {
        self.image.topic(topic).map(|topic| topic.partition_count)
    }

    /// Returns the count computed for an internal topic, whether or not the topic exists.
    pub(super) fn computed(&self, topic: &TopicName) -> Option<i32> {
        self.computed.get(topic).copied()
    }

    /// Sets or replaces the computed count of an internal topic.
    pub(super) fn set(&mut self, topic: &'a TopicName, count: i32) {
        self.computed.insert(topic, count);
    }
}
