//! Replays records into the metadata image.
//!
//! Keys may arrive in any order, because loading replays only the latest value of each key. A tombstone for an unknown
//! key is ignored.

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::types::{Lsn, TopicId, TopicImage, TopicName};

use super::configs::merged_broker_configs;
use super::memory::topic_bytes;
use super::{ClusterMetadata, ConfigValue, Record, TopicValue, names};

impl ClusterMetadata {
    pub(super) fn apply(&mut self, lsn: Lsn, record: &Record) {
        match record {
            Record::Cluster { value } => {
                Arc::make_mut(&mut self.image).leader_epoch = value.map_or(0, |value| value.leader_epoch);
            }
            Record::Topic { topic_id, value: Some(value) } => self.put_topic(*topic_id, value),
            Record::Topic { topic_id, value: None } => self.remove_topic(*topic_id),
            Record::GroupConfig { group, value } => {
                self.memory_bytes -= self.group_config_bytes(group);
                let configs = value.as_ref().map(|value| value.configs.clone()).unwrap_or_default();
                Arc::make_mut(&mut self.image).set_group_configs(group, configs);
                self.memory_bytes += self.group_config_bytes(group);
            }
            Record::BrokerConfig { default, value } => self.put_broker_configs(*default, value.as_ref()),
        }
        if lsn > self.image.lsn {
            Arc::make_mut(&mut self.image).lsn = lsn;
        }
    }

    fn put_topic(&mut self, id: TopicId, value: &TopicValue) {
        self.reusable_ids.remove(&value.name);
        let partition_count = value.partition_count;
        let previous = self.image.topic_by_id(id).filter(|topic| topic.name == value.name);
        let previous_count = previous.map(|previous| previous.partition_count);
        self.memory_bytes -= previous.map_or(0, |previous| topic_bytes(previous));
        if previous_count.is_none() {
            // Remove any topic that has this id under another name.
            self.remove_topic(id);
            // Names are unique. A re-created topic can be replayed before the old topic's tombstone, so remove the old
            // one now.
            if let Some(displaced) = self.image.topic(&value.name) {
                self.remove_topic(displaced.id);
            }
            self.collisions.insert(&value.name);
        }

        self.total_partitions += i64::from(partition_count) - i64::from(previous_count.unwrap_or(0));
        let image = Arc::make_mut(&mut self.image);
        let configs = Arc::new(value.configs.clone());
        let topic = TopicImage { id, name: value.name.clone(), partition_count, configs };
        self.memory_bytes += topic_bytes(&topic);
        image.insert_topic(topic);
        if previous_count != Some(partition_count) {
            image.topics_version = image.topics_version.wrapping_add(1);
        }
    }

    fn remove_topic(&mut self, id: TopicId) {
        let Some(topic) = self.image.topic_by_id(id).cloned() else { return };
        let image = Arc::make_mut(&mut self.image);
        image.remove_topic(&topic.name);
        image.topics_version = image.topics_version.wrapping_add(1);
        self.total_partitions -= i64::from(topic.partition_count);
        self.memory_bytes -= topic_bytes(&topic);
        self.collisions.remove(&topic.name);
    }

    fn put_broker_configs(&mut self, is_default: bool, value: Option<&ConfigValue>) {
        let configs = Arc::new(value.map(|value| value.configs.clone()).unwrap_or_default());
        let image = Arc::make_mut(&mut self.image);
        let target = if is_default { &mut image.cluster_configs } else { &mut image.node_configs };
        *target = configs;
        image.broker_configs = Arc::new(merged_broker_configs(&image.cluster_configs, &image.node_configs));
    }
}

/// Topic names indexed by collision key, like Kafka's `topicsWithCollisionChars`.
#[derive(Debug, Default)]
pub(super) struct CollisionIndex(BTreeMap<String, Vec<TopicName>>);

impl CollisionIndex {
    /// Returns a topic whose name differs from `name` only in `.` versus `_`.
    pub(super) fn collision(&self, name: &str) -> Option<&TopicName> {
        let key = names::collision_key(name)?;
        self.0.get(&key)?.iter().find(|other| other.as_str() != name)
    }

    pub(super) fn insert(&mut self, name: &TopicName) {
        let Some(key) = names::collision_key(name) else { return };
        let names = self.0.entry(key).or_default();
        if !names.contains(name) {
            names.push(name.clone());
        }
    }

    fn remove(&mut self, name: &TopicName) {
        let Some(key) = names::collision_key(name) else { return };
        if let Some(names) = self.0.get_mut(&key) {
            names.retain(|other| other != name);
            if names.is_empty() {
                self.0.remove(&key);
            }
        }
    }
}
