//! Kafka's internal coordinator topics, such as `__consumer_offsets`. Our coordinators keep their state in the KV
//! store, so these topics stay empty. The exception is `__consumer_offsets`: while clients read that topic, the group
//! coordinator's state is copied into it.
//!
//! Clients and health checks assume that these topics exist. Each is created the first time a client requests it by
//! name, regardless of the auto-creation settings. Until then its partitions cost nothing.

use streamkeeper_base::config::TopicConfig;
use streamkeeper_base::types::TopicName;
use streamkeeper_base::types::topic_names::OFFSETS_TOPIC;

use super::{ClusterMetadata, Record, TopicSpec, TopicValue};
use crate::{Decision, Env};

/// Kafka's default partition count for these topics.
const PARTITIONS: i32 = 50;
/// The segment size of `__consumer_offsets`. It bounds the disk usage, because an active segment is not compacted.
const OFFSETS_SEGMENT_BYTES: i32 = 4 << 20;

/// The settings with which to create the internal topic `name`.
pub(super) fn topic_spec(name: &TopicName) -> TopicSpec {
    let policy = if name.as_str() == "__share_group_state" { "delete" } else { "compact" };
    let configs = vec![("cleanup.policy".to_owned(), policy.to_owned())];
    TopicSpec { name: name.clone(), partition_count: PARTITIONS, replication_factor: 1, configs }
}

impl ClusterMetadata {
    /// Lowers the segment size of `__consumer_offsets`, unless the topic sets its own size.
    ///
    /// This runs before the topic is filled. It is not part of creating the topic, because a client or an earlier
    /// broker version may have created the topic.
    pub fn limit_offsets_topic_segments(&self, env: &Env) -> Decision<Self> {
        const SEGMENT_BYTES: &str = "segment.bytes";

        let Some(topic) = self.image.topic(OFFSETS_TOPIC) else { return Decision::empty() };
        if topic.configs.contains_key(SEGMENT_BYTES) {
            return Decision::empty();
        }
        if TopicConfig::from_metadata(&env.config, &self.image, topic).segment_bytes <= OFFSETS_SEGMENT_BYTES {
            return Decision::empty();
        }

        let mut configs = (*topic.configs).clone();
        configs.insert(SEGMENT_BYTES.to_owned(), OFFSETS_SEGMENT_BYTES.to_string());
        let value = TopicValue { name: topic.name.clone(), partition_count: topic.partition_count, configs };
        let record = Record::Topic { topic_id: topic.id, value: Some(value) };
        Decision { records: vec![record], ..Decision::empty() }
    }
}
