//! Per-topic settings and the computation of their effective values.
//!
//! Kafka's counterpart is `LogConfig`. Every Kafka key is stored and reported by `DescribeConfigs`, including those
//! marked "Accepted, no effect".

use std::collections::BTreeMap;

use super::choices::{CleanupPolicy, CompressionType, MessageTimestampType};
use super::key::{Bounds, Key, Kind};
use super::table::config_table;
use super::{Config, ConfigError, pairs};
use crate::types::{MetadataImage, TopicImage};

/// This key has no field in [`TopicConfig`], because adding one would break programs that construct that struct.
pub const RETENTION_HOLD: Key = Key {
    name: "retention.hold.until",
    kind: Kind::Long,
    default: None,
    bounds: Bounds::AtLeast(0),
    is_dynamic: true,
    is_per_broker: false,
    is_internal: true,
    synonym: None,
    doc: "Suspends `retention.ms` and `retention.bytes` until this time, in milliseconds since 1970, except while the \
          disk is nearly full. Downtime of the broker extends the hold. `restore --topic` sets it. Kafka does not have it.",
};

config_table! {
    /// The effective settings of a topic.
    pub struct TopicConfig, rows TOPIC_KEYS and RETENTION_HOLD {
        /// Whether old segments are deleted, compacted, or both. With an empty list, all records are retained.
        cleanup_policy: Vec<CleanupPolicy> = "cleanup.policy", "delete", Bounds::OneOf(CleanupPolicy::NAMES), dynamic like "log.cleanup.policy";
        /// Accepted, no effect: gzip always uses a fixed compression level.
        compression_gzip_level: i32 = "compression.gzip.level", "-1", Bounds::BetweenOr(1, 9, -1), dynamic like "compression.gzip.level";
        /// Accepted, no effect: lz4 always uses a fixed compression level.
        compression_lz4_level: i32 = "compression.lz4.level", "9", Bounds::Between(1, 17), dynamic like "compression.lz4.level";
        /// Compression codec of stored batches. `producer` keeps the producer's codec. With any other value, batches
        /// that arrive with a different codec are re-encoded.
        compression_type: CompressionType = "compression.type", "producer", Bounds::OneOf(CompressionType::NAMES), dynamic like "compression.type";
        /// Accepted, no effect: zstd always uses a fixed compression level.
        compression_zstd_level: i32 = "compression.zstd.level", "3", Bounds::Between(-131_072, 22), dynamic like "compression.zstd.level";
        /// Time that compaction retains tombstones, in milliseconds.
        delete_retention_ms: i64 = "delete.retention.ms", "86400000", Bounds::AtLeast(0), dynamic like "log.cleaner.delete.retention.ms";
        /// Whether share groups may use this topic as a dead-letter topic.
        errors_deadletterqueue_group_enable: bool = "errors.deadletterqueue.group.enable", "false", Bounds::Any, dynamic;
        /// Accepted, no effect: the removal of a deleted segment's file is not delayed.
        file_delete_delay_ms: i64 = "file.delete.delay.ms", "60000", Bounds::AtLeast(0), dynamic like "log.segment.delete.delay.ms";
        /// Accepted, no effect: every write is fsynced. Rejected with `durability=relaxed`.
        flush_messages: i64 = "flush.messages", "9223372036854775807", Bounds::AtLeast(1), dynamic like "log.flush.interval.messages";
        /// Accepted, no effect: every write is fsynced. Rejected with `durability=relaxed`.
        flush_ms: i64 = "flush.ms", "9223372036854775807", Bounds::AtLeast(0), dynamic like "log.flush.interval.ms";
        /// Accepted, no effect: each partition has one replica.
        follower_replication_throttled_replicas: Vec<String> = "follower.replication.throttled.replicas", "", Bounds::ThrottledReplicas, dynamic;
        /// Bytes of records between two offset index entries.
        index_interval_bytes: i32 = "index.interval.bytes", "4096", Bounds::AtLeast(0), dynamic like "log.index.interval.bytes";
        /// Accepted, no effect: Kafka's tests use this setting for segments below the minimum of `segment.bytes`.
        internal_segment_bytes: Option<i32> = "internal.segment.bytes", unset, Bounds::Any, dynamic, internal;
        /// Accepted, no effect: each partition has one replica.
        leader_replication_throttled_replicas: Vec<String> = "leader.replication.throttled.replicas", "", Bounds::ThrottledReplicas, dynamic;
        /// Accepted, no effect: tiered storage is not supported.
        local_retention_bytes: i64 = "local.retention.bytes", "-2", Bounds::AtLeast(-2), dynamic like "log.local.retention.bytes";
        /// Accepted, no effect: tiered storage is not supported.
        local_retention_ms: i64 = "local.retention.ms", "-2", Bounds::AtLeast(-2), dynamic like "log.local.retention.ms";
        /// Age at which an uncompacted record makes its log eligible for compaction, in milliseconds. It is not a
        /// deadline.
        max_compaction_lag_ms: i64 = "max.compaction.lag.ms", "9223372036854775807", Bounds::AtLeast(1), dynamic like "log.cleaner.max.compaction.lag.ms";
        /// Maximum decompressed size of one record in a compressed batch, in bytes. A whole batch may decompress to
        /// this size or to 128 times `max.message.bytes` (capped at 128 MiB), whichever is larger.
        max_decompressed_message_bytes: i32 = "max.decompressed.message.bytes", "2147483639", Bounds::Between(1, 2_147_483_639), dynamic like "max.decompressed.message.bytes";
        /// Maximum size of a record batch after compression, in bytes.
        max_message_bytes: i32 = "max.message.bytes", "1048588", Bounds::AtLeast(0), dynamic like "message.max.bytes";
        /// Maximum amount by which a record's timestamp may be later than the broker's clock, in milliseconds.
        message_timestamp_after_max_ms: i64 = "message.timestamp.after.max.ms", "3600000", Bounds::AtLeast(0), dynamic like "log.message.timestamp.after.max.ms";
        /// Maximum amount by which a record's timestamp may be earlier than the broker's clock, in milliseconds.
        message_timestamp_before_max_ms: i64 = "message.timestamp.before.max.ms", "9223372036854775807", Bounds::AtLeast(0), dynamic like "log.message.timestamp.before.max.ms";
        /// Whether records keep the producer's timestamp (`CreateTime`) or get the time of the append
        /// (`LogAppendTime`).
        message_timestamp_type: MessageTimestampType = "message.timestamp.type", "CreateTime", Bounds::OneOf(MessageTimestampType::NAMES), dynamic like "log.message.timestamp.type";
        /// Fraction of uncompacted bytes at which the log becomes eligible for compaction.
        min_cleanable_dirty_ratio: f64 = "min.cleanable.dirty.ratio", "0.5", Bounds::BetweenDoubles(0.0, 1.0), dynamic like "log.cleaner.min.cleanable.ratio";
        /// Minimum time that a record stays uncompacted, in milliseconds.
        min_compaction_lag_ms: i64 = "min.compaction.lag.ms", "0", Bounds::AtLeast(0), dynamic like "log.cleaner.min.compaction.lag.ms";
        /// Accepted, no effect: each partition has one replica.
        min_insync_replicas: i32 = "min.insync.replicas", "1", Bounds::AtLeast(1), dynamic like "min.insync.replicas";
        /// Accepted, no effect: segment files grow as they are written.
        preallocate: bool = "preallocate", "false", Bounds::Any, dynamic like "log.preallocate";
        /// Accepted, no effect: tiered storage is not supported.
        remote_copy_lag_bytes: i64 = "remote.copy.lag.bytes", "-1", Bounds::AtLeast(-1), dynamic like "log.remote.copy.lag.bytes";
        /// Accepted, no effect: tiered storage is not supported.
        remote_copy_lag_ms: i64 = "remote.copy.lag.ms", "0", Bounds::AtLeast(-1), dynamic like "log.remote.copy.lag.ms";
        /// Accepted, no effect: tiered storage is not supported.
        remote_log_copy_disable: bool = "remote.log.copy.disable", "false", Bounds::Any, dynamic;
        /// Accepted, no effect: tiered storage is not supported.
        remote_log_delete_on_disable: bool = "remote.log.delete.on.disable", "false", Bounds::Any, dynamic;
        /// Must be `false`: tiered storage is not supported.
        remote_storage_enable: bool = "remote.storage.enable", "false", Bounds::Any, dynamic;
        /// Partition size above which old segments are deleted, in bytes. -1 means no limit.
        retention_bytes: i64 = "retention.bytes", "-1", Bounds::Any, dynamic like "log.retention.bytes";
        /// Retention time of records, in milliseconds. -1 means no limit.
        retention_ms: i64 = "retention.ms", "604800000", Bounds::AtLeast(-1), dynamic like "log.retention.ms";
        /// Size at which a segment is rolled, in bytes. On a volume smaller than 4 GiB the default is 1/32 of the
        /// volume or a quarter of `retention.bytes`, whichever is less, but at least `max.message.bytes`.
        segment_bytes: i32 = "segment.bytes", "1073741824", Bounds::AtLeast(1_048_576), dynamic like "log.segment.bytes";
        /// Accepted, no effect: the size of an index never causes a segment to roll.
        segment_index_bytes: i32 = "segment.index.bytes", "10485760", Bounds::AtLeast(4), dynamic like "log.index.size.max.bytes";
        /// Accepted, no effect: segments roll without jitter.
        segment_jitter_ms: i64 = "segment.jitter.ms", "0", Bounds::AtLeast(0), dynamic like "log.roll.jitter.ms";
        /// Age at which a segment is rolled, in milliseconds. A compacted topic uses `max.compaction.lag.ms` if that is
        /// lower.
        segment_ms: i64 = "segment.ms", "604800000", Bounds::AtLeast(1), dynamic like "log.roll.ms";
        /// Accepted, no effect: each partition has one replica.
        unclean_leader_election_enable: bool = "unclean.leader.election.enable", "false", Bounds::Any, dynamic like "unclean.leader.election.enable";
    }
}

impl TopicConfig {
    /// The effective settings of a topic, given the dynamic broker configs in the broker's `MetadataImage`.
    #[doc(hidden)]
    pub fn from_metadata(broker: &Config, image: &MetadataImage, topic: &TopicImage) -> Self {
        Self::effective(broker, &image.broker_configs, pairs(&topic.configs))
    }

    /// Computes a topic's effective settings. In order of precedence, values come from the topic's `overrides`, the
    /// `dynamic` broker configs and the broker's startup configuration.
    #[must_use]
    pub fn effective<'a>(
        broker: &Config,
        dynamic: &BTreeMap<String, String>,
        overrides: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        let mut effective = if dynamic.is_empty() {
            Self::from_broker(broker)
        } else {
            Self::from_broker(&broker.with_dynamic(dynamic))
        };
        let mut is_segment_size_set = dynamic.contains_key("log.segment.bytes");
        for (name, value) in overrides {
            is_segment_size_set |= name == "segment.bytes";
            // Stored values were validated when they were set. Ignore any that no longer parses.
            let _ = effective.assign(name, value);
        }

        let has_size_limit = effective.retention_bytes >= 0 && effective.is_delete();
        let size_limit = has_size_limit.then_some(effective.retention_bytes);
        if !is_segment_size_set
            && let Some(bytes) = broker.fitted_segment_bytes(size_limit, effective.max_message_bytes)
        {
            effective.segment_bytes = bytes;
        }
        effective
    }

    /// The settings of a topic without overrides.
    fn from_broker(broker: &Config) -> Self {
        Self {
            cleanup_policy: broker.log_cleanup_policy.clone(),
            compression_gzip_level: broker.compression_gzip_level,
            compression_lz4_level: broker.compression_lz4_level,
            compression_type: broker.compression_type,
            compression_zstd_level: broker.compression_zstd_level,
            delete_retention_ms: broker.log_cleaner_delete_retention_ms,
            file_delete_delay_ms: broker.log_segment_delete_delay_ms,
            flush_messages: broker.log_flush_interval_messages,
            flush_ms: broker.flush_ms(),
            index_interval_bytes: broker.log_index_interval_bytes,
            local_retention_bytes: broker.log_local_retention_bytes,
            local_retention_ms: broker.log_local_retention_ms,
            max_compaction_lag_ms: broker.log_cleaner_max_compaction_lag_ms,
            max_decompressed_message_bytes: broker.max_decompressed_message_bytes,
            max_message_bytes: broker.message_max_bytes,
            message_timestamp_after_max_ms: broker.log_message_timestamp_after_max_ms,
            message_timestamp_before_max_ms: broker.log_message_timestamp_before_max_ms,
            message_timestamp_type: broker.log_message_timestamp_type,
            min_cleanable_dirty_ratio: broker.log_cleaner_min_cleanable_ratio,
            min_compaction_lag_ms: broker.log_cleaner_min_compaction_lag_ms,
            min_insync_replicas: broker.min_insync_replicas,
            preallocate: broker.log_preallocate,
            remote_copy_lag_bytes: broker.log_remote_copy_lag_bytes,
            remote_copy_lag_ms: broker.log_remote_copy_lag_ms,
            retention_bytes: broker.log_retention_bytes,
            retention_ms: broker.retention_ms(),
            segment_bytes: broker.log_segment_bytes,
            segment_index_bytes: broker.log_index_size_max_bytes,
            segment_jitter_ms: broker.roll_jitter_ms(),
            segment_ms: broker.roll_ms(),
            unclean_leader_election_enable: broker.unclean_leader_election_enable,
            ..Self::default()
        }
    }

    /// Validates a topic's overrides: the keys must be known, and the values must be valid and consistent with each
    /// other and with the broker's defaults.
    ///
    /// # Errors
    /// [`ConfigError`] with Kafka's message.
    pub fn validate(
        broker: &Config,
        dynamic: &BTreeMap<String, String>,
        overrides: &BTreeMap<String, String>,
    ) -> Result<(), ConfigError> {
        Self::check_names(overrides.keys().map(String::as_str))?;
        for key in TOPIC_KEYS {
            if let Some(value) = overrides.get(key.name) {
                key.check(value)?;
            }
        }
        let effective = Self::effective(broker, dynamic, pairs(overrides));
        broker.check_flush("flush.messages", effective.flush_messages)?;
        broker.check_flush("flush.ms", effective.flush_ms)?;
        effective.check_conflicts()
    }

    /// Checks that every name is a topic setting.
    ///
    /// # Errors
    /// [`ConfigError`] for the first unknown name.
    pub fn check_names<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<(), ConfigError> {
        match names.into_iter().find(|name| Self::key(name).is_none()) {
            Some(name) => Err(ConfigError::new(name, format!("Unknown topic config name: {name}"))),
            None => Ok(()),
        }
    }

    fn check_conflicts(&self) -> Result<(), ConfigError> {
        if self.min_compaction_lag_ms > self.max_compaction_lag_ms {
            return Err(ConfigError::new(
                "min.compaction.lag.ms",
                format!(
                    "conflict topic config setting min.compaction.lag.ms ({}) > max.compaction.lag.ms ({})",
                    self.min_compaction_lag_ms, self.max_compaction_lag_ms
                ),
            ));
        }
        if self.remote_storage_enable {
            return Err(ConfigError::new(
                "remote.storage.enable",
                "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.",
            ));
        }
        Ok(())
    }

    /// Whether old segments are deleted by age and size.
    #[must_use]
    pub fn is_delete(&self) -> bool {
        self.cleanup_policy.contains(&CleanupPolicy::Delete)
    }

    /// Whether the topic is compacted.
    #[must_use]
    pub fn is_compact(&self) -> bool {
        self.cleanup_policy.contains(&CleanupPolicy::Compact)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BROKER_KEYS;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn error_message(overrides: &[(&str, &str)]) -> Option<String> {
        TopicConfig::validate(&Config::default(), &BTreeMap::new(), &map(overrides)).err().map(|error| error.message)
    }

    #[test]
    fn keys_and_defaults_match_kafka_4_4() {
        assert_eq!(TOPIC_KEYS.iter().filter(|key| key.name != RETENTION_HOLD.name).count(), 38);
        assert_eq!(TopicConfig::effective(&Config::default(), &BTreeMap::new(), []), TopicConfig::default());
        for key in TOPIC_KEYS {
            if let Some(default) = key.default {
                assert_eq!(key.check(default), Ok(()), "{}", key.name);
                assert_eq!(TopicConfig::default().text(key.name), Some(Some(default.to_owned())), "{}", key.name);
            }
            assert!(key.doc.trim().ends_with('.'), "{}", key.name);
        }
    }

    #[test]
    fn every_synonym_is_a_broker_key_of_the_same_type() {
        for key in TOPIC_KEYS {
            let Some(synonym) = key.synonym else { continue };
            let broker = BROKER_KEYS.iter().find(|row| row.name == synonym).expect(synonym);
            assert_eq!(broker.kind, key.kind, "{synonym}");
            if broker.default.is_some() {
                assert_eq!(broker.default, key.default, "{synonym}");
            }
        }
    }

    #[test]
    fn each_broker_synonym_sets_its_topic_key() {
        for key in TOPIC_KEYS {
            let Some(synonym) = key.synonym else { continue };
            let value = match key.name {
                "cleanup.policy" => "compact",
                "compression.type" => "zstd",
                "message.timestamp.type" => "LogAppendTime",
                "preallocate" | "unclean.leader.election.enable" => "true",
                "min.cleanable.dirty.ratio" => "0.25",
                "segment.bytes" => "2097152",
                _ => "7",
            };
            let effective = TopicConfig::effective(&Config::default(), &map(&[(synonym, value)]), []);
            assert_eq!(effective.text(key.name), Some(Some(value.to_owned())), "{}", key.name);
        }
    }

    #[test]
    fn topic_override_wins_over_dynamic_and_static_broker_configs() {
        let mut broker = Config::default();
        broker.set("log.retention.hours", "1").unwrap().unwrap();
        let none = BTreeMap::new();
        assert_eq!(TopicConfig::effective(&broker, &none, []).retention_ms, 3_600_000);
        let dynamic = map(&[("log.retention.ms", "12345")]);
        assert_eq!(TopicConfig::effective(&broker, &dynamic, []).retention_ms, 12_345);
        assert_eq!(TopicConfig::effective(&broker, &dynamic, [("retention.ms", "-1")]).retention_ms, -1);
        assert_eq!(TopicConfig::effective(&broker, &dynamic, [("retention.ms", "soon")]).retention_ms, 12_345);
    }

    #[test]
    fn invalid_topic_configs_are_rejected_with_kafkas_messages() {
        let cases = [
            (&[("nonsense", "x")][..], "Unknown topic config name: nonsense"),
            (
                &[("retention.ms", "soon")],
                "Invalid value soon for configuration retention.ms: Not a number of type LONG",
            ),
            (&[("retention.ms", "-2")], "Invalid value -2 for configuration retention.ms: Value must be at least -1"),
            (
                &[("min.compaction.lag.ms", "10"), ("max.compaction.lag.ms", "5")],
                "conflict topic config setting min.compaction.lag.ms (10) > max.compaction.lag.ms (5)",
            ),
            (
                &[("remote.storage.enable", "true")],
                "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.",
            ),
            (
                &[("cleanup.policy", "maybe")],
                "Invalid value maybe for configuration cleanup.policy: String must be one of: compact, delete",
            ),
            (
                &[("segment.bytes", "100")],
                "Invalid value 100 for configuration segment.bytes: Value must be at least 1048576",
            ),
        ];
        for (overrides, message) in cases {
            assert_eq!(error_message(overrides).as_deref(), Some(message));
        }
        assert_eq!(
            error_message(&[("cleanup.policy", ""), ("retention.ms", " 77 "), ("min.insync.replicas", "2")]),
            None
        );
    }

    #[test]
    fn topic_compaction_lag_is_checked_against_the_broker_default() {
        let dynamic = map(&[("log.cleaner.max.compaction.lag.ms", "5")]);
        let overrides = map(&[("min.compaction.lag.ms", "10")]);
        assert!(TopicConfig::validate(&Config::default(), &dynamic, &overrides).is_err());
        assert_eq!(error_message(&[("min.compaction.lag.ms", "10")]), None);
    }

    #[test]
    fn an_empty_cleanup_policy_neither_deletes_nor_compacts() {
        let effective = TopicConfig::effective(&Config::default(), &BTreeMap::new(), [("cleanup.policy", "")]);
        assert!(!effective.is_delete() && !effective.is_compact());
        assert!(TopicConfig::default().is_delete());
    }
}
