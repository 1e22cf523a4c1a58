//! Derives a topic's segment settings from its configs.

use streamkeeper_base::config::{Config, TopicConfig};
use streamkeeper_base::types::{MetadataImage, TopicId};
use streamkeeper_log::SegmentSettings;

/// The settings that control when a topic's segments roll and how they are indexed.
pub fn segment_settings(image: &MetadataImage, config: &Config, topic: TopicId) -> SegmentSettings {
    let topic = match image.topic_by_id(topic) {
        Some(topic) => TopicConfig::from_metadata(config, image, topic),
        None => TopicConfig::effective(config, &image.broker_configs, []),
    };
    segment_settings_of(&topic)
}

/// The segment settings for a topic with this config.
pub(crate) fn segment_settings_of(topic: &TopicConfig) -> SegmentSettings {
    SegmentSettings {
        segment_bytes: u32::try_from(topic.segment_bytes).unwrap_or(0),
        segment_ms: if topic.is_compact() {
            // Only closed segments are compacted, so a segment must roll within the maximum compaction lag (Kafka's
            // `LogConfig.maxSegmentMs`).
            topic.segment_ms.min(topic.max_compaction_lag_ms)
        } else {
            topic.segment_ms
        },
        index_interval_bytes: u32::try_from(topic.index_interval_bytes).unwrap_or(0),
    }
}

/// Remembers the settings of the last topic, because consecutive appends usually go to the same one.
pub(super) struct SegmentSettingsCache<'a> {
    image: &'a MetadataImage,
    config: &'a Config,
    last: Option<(TopicId, SegmentSettings)>,
}

impl<'a> SegmentSettingsCache<'a> {
    pub(super) fn new(image: &'a MetadataImage, config: &'a Config) -> Self {
        Self { image, config, last: None }
    }

    pub(super) fn get(&mut self, topic: TopicId) -> SegmentSettings {
        if let Some((last_topic, settings)) = self.last
            && last_topic == topic
        {
            return settings;
        }
        let settings = segment_settings(self.image, self.config, topic);
        self.last = Some((topic, settings));
        settings
    }
}
