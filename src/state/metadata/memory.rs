//! Estimates the memory of topics and configs, and checks that a change fits into `memory.state.bytes`.

use std::collections::BTreeMap;

use streamkeeper_base::memory::{StateKind, StateShare, overflow_bytes};
use streamkeeper_base::types::{ErrorCode, TopicImage};

use super::error::MetadataError;
use super::{ClusterMetadata, Record};
use crate::Env;

/// A topic or a group's configs, without the name and the configs.
const RESOURCE_BYTES: usize = 900;
/// A partition without records. It takes memory only once it has been fetched or listed.
const PARTITION_BYTES: usize = 200;
/// The first node of a map of configs.
const CONFIGS_BYTES: usize = 600;
/// A config without its name and value.
const CONFIG_BYTES: usize = 96;

pub(super) fn topic_bytes(topic: &TopicImage) -> usize {
    resource_bytes(&topic.name, &topic.configs) + partition_bytes(topic.partition_count)
}

fn partition_bytes(count: i32) -> usize {
    usize::try_from(count).unwrap_or(0) * PARTITION_BYTES
}

fn group_bytes(group: &str, configs: &BTreeMap<String, String>) -> usize {
    resource_bytes(group, configs) + overflow_bytes(group, 0, 0)
}

/// The memory of a topic without its partitions, or of a group's configs.
fn resource_bytes(name: &str, configs: &BTreeMap<String, String>) -> usize {
    let config_bytes: usize = configs.iter().map(|(name, value)| CONFIG_BYTES + name.len() + value.len()).sum();
    RESOURCE_BYTES + 2 * name.len() + if configs.is_empty() { 0 } else { CONFIGS_BYTES + config_bytes }
}

impl ClusterMetadata {
    /// The topics' share of the memory for state.
    pub fn memory(&self, env: &Env) -> StateShare {
        env.state_share(StateKind::Topics, self.memory_bytes)
    }

    /// The memory of a group's configs, or 0 if it has none.
    pub(super) fn group_config_bytes(&self, group: &str) -> usize {
        self.image.group_configs.get(group).map_or(0, |configs| group_bytes(group, configs))
    }

    /// Adds the growth by `record` to `share`, which covers the decision's earlier records. Fails if it does not fit.
    pub(super) fn reserve(&self, share: &mut StateShare, record: &Record) -> Result<(), MetadataError> {
        let (old_bytes, new_bytes) = match record {
            Record::Topic { topic_id, value: Some(value) } => {
                let old = self.image.topic_by_id(*topic_id);
                let old_bytes = old.map_or(0, |topic| topic_bytes(topic));
                (old_bytes, resource_bytes(&value.name, &value.configs) + partition_bytes(value.partition_count))
            }
            Record::GroupConfig { group, value: Some(value) } => {
                (self.group_config_bytes(group), group_bytes(group, &value.configs))
            }
            Record::Topic { value: None, .. }
            | Record::GroupConfig { value: None, .. }
            | Record::Cluster { .. }
            | Record::BrokerConfig { .. } => return Ok(()),
        };
        let added_bytes = new_bytes.saturating_sub(old_bytes);
        let fits =
            if old_bytes == 0 { share.may_add_owner(added_bytes) } else { share.may_grow(old_bytes, added_bytes) };
        if !fits {
            return Err(MetadataError::new(ErrorCode::PolicyViolation, StateKind::Topics.shortage()));
        }
        share.used_bytes += added_bytes;
        Ok(())
    }
}
