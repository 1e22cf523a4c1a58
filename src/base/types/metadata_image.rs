//! An immutable snapshot of topics and dynamic configs, shared by all readers (Kafka's `MetadataImage`).
//!
//! The metadata state machine builds a new image after each change, sharing all unchanged parts with the previous one.
//! State machines decide on the latest image. Readers outside the sequencer see an image only once its `lsn` is
//! durable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::holds::{HOLDS_CONFIG, Holds};
use super::{ClusterId, GroupId, Lsn, PersistentMap, TopicId, TopicName, TopicPartition};

/// The lowest leader epoch that a broker issues. It is far above the epochs of a Kafka cluster, which count from 0.
pub const LEADER_EPOCH_MIN: i32 = 10_000_000;

/// The metadata of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicImage {
    pub id: TopicId,
    pub name: TopicName,
    /// The number of partitions, which are numbered from 0.
    pub partition_count: i32,
    /// The topic's config overrides, without defaults.
    pub configs: Arc<BTreeMap<String, String>>,
}

/// A snapshot of the cluster metadata. It is cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct MetadataImage {
    /// The LSN of the last change included.
    pub lsn: Lsn,
    /// Changes whenever the set of topics or a partition count changes. Config changes do not affect it.
    pub topics_version: u64,
    pub cluster_id: ClusterId,
    pub node_id: i32,
    /// The leader epoch of all partitions. It increases at every startup.
    pub leader_epoch: i32,
    pub topics: PersistentMap<TopicName, Arc<TopicImage>>,
    pub topics_by_id: PersistentMap<TopicId, Arc<TopicImage>>,
    /// Group config overrides (resource type `GROUP`).
    pub group_configs: PersistentMap<GroupId, Arc<BTreeMap<String, String>>>,
    /// The holds in these configs, including expired ones.
    pub holds: PersistentMap<GroupId, Holds>,
    /// The groups whose holds skip a record.
    pub skipping_groups: Arc<BTreeSet<GroupId>>,
    /// The effective dynamic broker configs (resource type `BROKER`). Per-node values override cluster-wide ones.
    pub broker_configs: Arc<BTreeMap<String, String>>,
    /// The dynamic broker configs set for this node.
    pub node_configs: Arc<BTreeMap<String, String>>,
    /// The cluster-wide dynamic broker configs (empty resource name).
    pub cluster_configs: Arc<BTreeMap<String, String>>,
}

impl MetadataImage {
    pub fn has_partition(&self, partition: TopicPartition) -> bool {
        let topic = self.topic_by_id(partition.topic_id);
        topic.is_some_and(|topic| (0..topic.partition_count).contains(&partition.partition))
    }

    pub fn topic(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.topics.get(name)
    }

    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<TopicImage>> {
        self.topics_by_id.get(&id)
    }

    pub fn topic_name(&self, id: TopicId) -> Option<&TopicName> {
        self.topic_by_id(id).map(|topic| &topic.name)
    }

    /// A group's override for a config key, if any.
    pub fn group_config(&self, group: &str, key: &str) -> Option<&str> {
        self.group_configs.get(group)?.get(key).map(String::as_str)
    }

    /// Replaces a group's config overrides, which must be valid.
    pub fn set_group_configs(&mut self, group: &GroupId, configs: BTreeMap<String, String>) {
        let holds: Holds = configs.get(HOLDS_CONFIG).and_then(|text| text.parse().ok()).unwrap_or_default();
        if holds.skips().next().is_some() {
            Arc::make_mut(&mut self.skipping_groups).insert(group.clone());
        } else if self.skipping_groups.contains(group) {
            Arc::make_mut(&mut self.skipping_groups).remove(group);
        }
        self.holds.remove(group);
        self.group_configs.remove(group);
        if !holds.is_empty() {
            self.holds.insert(group.clone(), holds);
        }
        if !configs.is_empty() {
            self.group_configs.insert(group.clone(), Arc::new(configs));
        }
    }

    /// Adds a topic, or replaces the one with the same name and id.
    pub fn insert_topic(&mut self, topic: TopicImage) {
        let topic = Arc::new(topic);
        self.topics_by_id.insert(topic.id, Arc::clone(&topic));
        self.topics.insert(topic.name.clone(), topic);
    }

    pub fn remove_topic(&mut self, name: &str) -> Option<Arc<TopicImage>> {
        let topic = self.topics.remove(name)?;
        self.topics_by_id.remove(&topic.id)
    }
}
