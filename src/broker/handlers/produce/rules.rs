//! The topic configs that batches are validated against, cached across requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use streamkeeper_base::config::{CompressionType, Config, MessageTimestampType, TopicConfig};
use streamkeeper_base::types::{MetadataImage, TimestampMs, TopicId, TopicImage, TopicName};
use streamkeeper_batch::{Compression, Rules, TimestampType};

type Configs = Arc<BTreeMap<String, String>>;

/// The configs of one topic that affect batch validation.
#[derive(Debug)]
pub struct TopicRules {
    topic_id: TopicId,
    name: TopicName,
    /// [`TopicRules::of_partition`] fills in the fields that do not come from configs.
    template: Rules<'static>,
}

impl TopicRules {
    pub fn new(broker: &Config, image: &MetadataImage, topic: &TopicImage) -> Self {
        let config = TopicConfig::from_metadata(broker, image, topic);
        let timestamp_type = match config.message_timestamp_type {
            MessageTimestampType::LogAppendTime => TimestampType::LogAppendTime,
            MessageTimestampType::CreateTime => TimestampType::CreateTime,
        };
        let template = Rules {
            topic: "",
            partition: 0,
            max_message_bytes: config.max_message_bytes,
            max_decompressed_message_bytes: config.max_decompressed_message_bytes,
            segment_bytes: config.segment_bytes,
            is_compacted: config.is_compact(),
            timestamp_type,
            before_max_ms: config.message_timestamp_before_max_ms,
            after_max_ms: config.message_timestamp_after_max_ms,
            compression_type: target_codec(config.compression_type),
            now: TimestampMs(0),
            produce_version: 0,
        };
        Self { topic_id: topic.id, name: topic.name.clone(), template }
    }

    pub(super) fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    pub(super) fn has_compression_type(&self) -> bool {
        self.template.compression_type.is_some()
    }

    pub fn of_partition(&self, partition: i32, now: TimestampMs, produce_version: i16) -> Rules<'_> {
        Rules { topic: &self.name, partition, now, produce_version, ..self.template }
    }
}

/// The rules of the topics that have been produced to. An entry is valid until its topic configs or the broker configs
/// change.
#[derive(Debug, Default)]
pub(crate) struct RulesCache {
    by_topic: Mutex<BTreeMap<TopicId, Cached>>,
}

#[derive(Debug)]
struct Cached {
    topic_configs: Configs,
    broker_configs: Configs,
    rules: Arc<TopicRules>,
}

impl RulesCache {
    pub(super) fn of(&self, broker: &Config, image: &MetadataImage, topic: &TopicImage) -> Arc<TopicRules> {
        let mut by_topic = self.by_topic.lock();
        if let Some(cached) = by_topic.get(&topic.id)
            && Arc::ptr_eq(&cached.topic_configs, &topic.configs)
            && Arc::ptr_eq(&cached.broker_configs, &image.broker_configs)
        {
            return Arc::clone(&cached.rules);
        }

        // Prune only when more than half of the entries belong to deleted topics, so that the scan costs amortized O(1)
        // per entry.
        if by_topic.len() > 2 * image.topics.len() {
            by_topic.retain(|id, _| image.topics_by_id.contains_key(id));
        }

        let rules = Arc::new(TopicRules::new(broker, image, topic));
        let cached = Cached {
            topic_configs: Arc::clone(&topic.configs),
            broker_configs: Arc::clone(&image.broker_configs),
            rules: Arc::clone(&rules),
        };
        by_topic.insert(topic.id, cached);
        rules
    }
}

/// The codec that a topic stores its batches with. `None` if each batch keeps its own.
const fn target_codec(compression_type: CompressionType) -> Option<Compression> {
    match compression_type {
        CompressionType::Producer => None,
        CompressionType::Uncompressed => Some(Compression::None),
        CompressionType::Gzip => Some(Compression::Gzip),
        CompressionType::Snappy => Some(Compression::Snappy),
        CompressionType::Lz4 => Some(Compression::Lz4),
        CompressionType::Zstd => Some(Compression::Zstd),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compression_type_selects_the_codec() {
        let codec_of = |name| {
            let config = TopicConfig::effective(&Config::default(), &BTreeMap::new(), [("compression.type", name)]);
            target_codec(config.compression_type)
        };
        assert_eq!(codec_of("producer"), None);
        assert_eq!(codec_of("uncompressed"), Some(Compression::None));
        for name in ["gzip", "snappy", "lz4", "zstd"] {
            assert_eq!(codec_of(name).map(Compression::name), Some(name));
        }
    }
}
