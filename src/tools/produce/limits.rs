//! The limits of the target topics: the size of a batch, and the retention that would delete copied records.

use std::collections::BTreeMap;

use streamkeeper_base::config::NewTopic;
use streamkeeper_base::types::{CollectMap, TimestampMs};
use streamkeeper_client::Admin;
use streamkeeper_client::admin::all;
use streamkeeper_client::records::Record;

use crate::output::eprint_now;

const HOUR_MS: i64 = 3_600_000;
/// Kafka's defaults, which are assumed for a topic whose configs cannot be read.
const DEFAULT_RETENTION_MS: i64 = 7 * 24 * HOUR_MS;
const DEFAULT_BATCH_BYTES_MAX: usize = 1_048_588;
const UNLIMITED: &str = "-1";
const BATCH_HEADER_BYTES: usize = 61;
/// The size limit is not looked up for a record of at most this size, because the client may lack that permission.
const SMALL_RECORD_BYTES: usize = 1024;

/// Looks up the configs of each topic once, when they are first needed.
pub(super) struct Limits {
    topics: BTreeMap<String, Topic>,
    /// A record from before this time is a copy that brings its own timestamp.
    started_at: TimestampMs,
}

#[derive(Default)]
struct Topic {
    /// Empty if the configs cannot be read.
    configs: BTreeMap<String, String>,
    partition_count: usize,
    /// Whether the topic was missing at the lookup.
    is_new: bool,
    /// The size of the copied records, by the partition that they name.
    copied_bytes: BTreeMap<Option<i32>, usize>,
}

impl Limits {
    pub(super) fn new(started_at: TimestampMs) -> Self {
        Self { topics: BTreeMap::new(), started_at }
    }

    async fn topic(&mut self, admin: &mut Admin, name: &str) -> &mut Topic {
        if !self.topics.contains_key(name) {
            self.topics.insert(name.to_owned(), Topic::look_up(admin, name).await.unwrap_or_default());
        }
        self.topics.get_mut(name).expect("a missing topic has just been added")
    }

    /// The topic's `max.message.bytes`, if it can be read.
    pub(super) async fn batch_bytes_max(&mut self, admin: &mut Admin, topic: &str) -> Option<usize> {
        self.topic(admin, topic).await.number("max.message.bytes")
    }

    /// Whether the broker may reject a batch that has only this record. That also depends on the compression.
    pub(super) async fn may_be_too_large(&mut self, admin: &mut Admin, topic: &str, record: &Record) -> bool {
        let bytes = record.size_estimate();
        bytes > SMALL_RECORD_BYTES
            && bytes + BATCH_HEADER_BYTES > self.batch_bytes_max(admin, topic).await.unwrap_or(DEFAULT_BATCH_BYTES_MAX)
    }

    /// Rejects a copied record if the topic's retention would at once delete it, or the records copied before it.
    /// If the record would create the topic, creates it without that limit instead.
    pub(super) async fn check_retention(
        &mut self,
        admin: &mut Admin,
        name: &str,
        partition: Option<i32>,
        record: &Record,
    ) -> Result<(), String> {
        let started_at = self.started_at;
        // A negative timestamp stands for none.
        if !(0..started_at.0).contains(&record.timestamp.0) {
            return Ok(());
        }
        let topic = self.topic(admin, name).await;
        let Some((problem, config)) = topic.exceeded_limit(started_at.0 - record.timestamp.0, partition, record) else {
            return Ok(());
        };
        if topic.is_new && create_unlimited(admin, name, config).await == Some(()) {
            eprint_now(format_args!(
                "Created topic {name} with {config}={UNLIMITED}, because its records would expire at once."
            ));
            topic.configs.insert(config.to_owned(), UNLIMITED.to_owned());
            return Ok(());
        }
        Err(format!(
            "the retention of topic {name} would delete records at once, because {problem}; create or alter the topic \
             with a higher {config}, or use --ignore-retention"
        ))
    }
}

/// Creates a topic in place of the broker, with no limit in `config`. Returns `None` if the broker would not create the
/// topic, or has done so already.
async fn create_unlimited(admin: &mut Admin, name: &str, config: &str) -> Option<()> {
    admin.broker_settings().await.ok()?.get("auto.create.topics.enable").filter(|value| *value == "true")?;
    let topic = NewTopic::new(name).config(config, UNLIMITED);
    admin.create_topics(&[topic]).await.and_then(all).ok().map(drop)
}

impl Topic {
    async fn look_up(admin: &mut Admin, name: &str) -> Option<Self> {
        match admin.describe_topics(&[name]).await.and_then(all) {
            Ok(mut described) => {
                let partition_count = described.remove(name)?.partitions.len();
                let entries = admin.topic_configs(&[name]).await.and_then(all).ok()?.remove(name)?;
                let configs = entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?))).collect_map();
                Some(Self { configs, partition_count, ..Self::default() })
            }
            Err(error) if error.is_unknown_topic() => {
                let configs = admin.validate_topic(&NewTopic::new(name)).await.ok()?;
                Some(Self { configs, is_new: true, ..Self::default() })
            }
            Err(_) => None,
        }
    }

    fn number<T: std::str::FromStr>(&self, config: &str) -> Option<T> {
        self.configs.get(config)?.trim().parse().ok()
    }

    /// Counts a copied record. Returns the reason and the config if the record exceeds the retention.
    fn exceeded_limit(
        &mut self,
        age_ms: i64,
        partition: Option<i32>,
        record: &Record,
    ) -> Option<(String, &'static str)> {
        if self.configs.get("cleanup.policy").is_some_and(|policy| !policy.contains("delete")) {
            return None;
        }
        let keeps_timestamps = self.configs.get("message.timestamp.type").is_none_or(|kind| kind == "CreateTime");
        let retention_ms = self.number::<i64>("retention.ms");
        if keeps_timestamps && (0..age_ms).contains(&retention_ms.unwrap_or(DEFAULT_RETENTION_MS)) {
            let limit = match retention_ms {
                Some(ms) => format!("retention.ms is {ms}"),
                None => "retention.ms cannot be read (it needs DescribeConfigs), so 7 days are assumed".to_owned(),
            };
            return Some((format!("this one is {age_ms} ms old and {limit}"), "retention.ms"));
        }

        let limit: usize = self.number("retention.bytes")?;
        let copied = self.copied_bytes.entry(partition).or_default();
        *copied += [&record.key, &record.value].into_iter().flatten().map(bytes::Bytes::len).sum::<usize>();
        let partition_count = if partition.is_some() { 1 } else { self.partition_count.max(1) };
        let problem = || (format!("the input exceeds its retention.bytes of {limit}"), "retention.bytes");
        (*copied > limit.saturating_mul(partition_count)).then(problem)
    }
}
