//! `Image`, the public counterpart of the broker's internal `MetadataImage`. Both hold topics and dynamic configs, but
//! `Image` uses plain `BTreeMap`s, while `MetadataImage` uses persistent maps that are cheap to clone.
//!
//! The broker itself never builds an `Image`. `TopicImage` is used by both types.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{ClusterId, GroupId, Lsn, TopicId, TopicName};

/// The metadata of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicImage {
    /// The topic id.
    pub id: TopicId,
    /// The topic name.
    pub name: TopicName,
    /// The number of partitions, which are numbered from 0.
    pub partition_count: i32,
    /// The topic's config overrides, without defaults.
    pub configs: Arc<BTreeMap<String, String>>,
}

/// A snapshot of the cluster metadata as plain maps, for users of the library. The broker itself uses `MetadataImage`
/// instead.
#[derive(Clone, Debug, Default)]
pub struct Image {
    /// The LSN of the last change included.
    pub lsn: Lsn,
    /// Changes whenever the set of topics or a partition count changes. Config changes do not affect it.
    pub topics_version: u64,
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// This node's id.
    pub node_id: i32,
    /// The leader epoch of all partitions. It increases at every startup with existing data.
    pub leader_epoch: i32,
    /// Topics by name.
    pub topics: BTreeMap<TopicName, Arc<TopicImage>>,
    /// Topic names by id.
    pub topic_names: BTreeMap<TopicId, TopicName>,
    /// Group config overrides (resource type `GROUP`).
    pub group_configs: BTreeMap<GroupId, Arc<BTreeMap<String, String>>>,
    /// The effective dynamic broker configs (resource type `BROKER`). Per-node values override cluster-wide ones.
    pub broker_configs: Arc<BTreeMap<String, String>>,
    /// The dynamic broker configs set for this node.
    pub node_configs: Arc<BTreeMap<String, String>>,
    /// The cluster-wide dynamic broker configs (empty resource name).
    pub cluster_configs: Arc<BTreeMap<String, String>>,
}

impl Image {
    /// Looks up a topic by name.
    #[must_use]
    pub fn topic(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.topics.get(name)
    }

    /// Looks up a topic by id.
    #[must_use]
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<TopicImage>> {
        let name = self.topic_names.get(&id)?;
        self.topics.get(name)
    }

    /// A group's override for a config key, if any.
    #[must_use]
    pub fn group_config(&self, group: &str, key: &str) -> Option<&str> {
        self.group_configs.get(group)?.get(key).map(String::as_str)
    }
}
