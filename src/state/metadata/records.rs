//! Metadata records. The value structs are an on-disk format and must not change once released.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{GroupId, TopicId, TopicName};

/// A metadata change. A `None` value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// Cluster-wide state.
    Cluster { value: Option<ClusterValue> },
    /// Creates, updates or deletes a topic.
    Topic { topic_id: TopicId, value: Option<TopicValue> },
    /// A group's config overrides.
    GroupConfig { group: GroupId, value: Option<ConfigValue> },
    /// Dynamic broker configs. `default` selects the cluster-wide defaults (resource name "").
    BrokerConfig { default: bool, value: Option<ConfigValue> },
}

/// Cluster-wide state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterValue {
    pub leader_epoch: i32,
}

/// A topic's name, partition count and config overrides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TopicValue {
    pub name: TopicName,
    pub partition_count: i32,
    pub configs: BTreeMap<String, String>,
}

/// The explicitly set configs of one resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConfigValue {
    pub configs: BTreeMap<String, String>,
}
