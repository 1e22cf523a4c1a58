//! The topics that records are written to: creates them for a copy, and checks that they suit the records.

use std::collections::BTreeMap;

use streamkeeper_base::config::{NewTopic, TopicConfig};
use streamkeeper_base::types::{CollectMap, ErrorCode, TimestampMs};
use streamkeeper_client::Admin;
use streamkeeper_client::admin::all;
use streamkeeper_client::records::{Record, partition_of};
use streamkeeper_platform::clock::Clock;

use super::created::{Configs, CreatedTopic};
use crate::advice::admin_error;
use crate::json_record::{COPIED_CONFIGS, InputRecord, Source};
use crate::output::eprint_now;

const HOUR_MS: i64 = 3_600_000;
/// Kafka's defaults, which are assumed for a topic whose configs cannot be read.
const DEFAULT_RETENTION_MS: i64 = 7 * 24 * HOUR_MS;
const DEFAULT_BATCH_BYTES_MAX: usize = 1_048_588;
pub(super) const BATCH_HEADER_BYTES: usize = 61;
/// The size limit is not looked up for a record of at most this size, because the client may lack that permission.
const SMALL_RECORD_BYTES: usize = 1024;

/// Looks up the configs of each topic once, when they are first needed.
pub(super) struct Targets {
    topics: BTreeMap<String, Topic>,
    /// A record from before this time is a copy that brings its own timestamp.
    started_at: TimestampMs,
    clock: Clock,
}

#[derive(Default)]
struct Topic {
    /// Empty if the configs cannot be read.
    configs: Configs,
    partition_count: usize,
    /// Whether the topic was missing at the lookup.
    is_missing: bool,
    /// Set if this command has created the topic.
    created: Option<CreatedTopic>,
    /// The size of the copied records, by the partition that they name.
    copied_bytes: BTreeMap<Option<i32>, usize>,
}

impl Targets {
    pub(super) fn new(clock: Clock) -> Self {
        Self { topics: BTreeMap::new(), started_at: clock.wall(), clock }
    }

    async fn topic(&mut self, admin: &mut Admin, name: &str) -> Result<&mut Topic, String> {
        if !self.topics.contains_key(name) {
            self.topics.insert(name.to_owned(), Topic::look_up(admin, name).await?);
        }
        Ok(self.topics.get_mut(name).expect("a missing topic has just been added"))
    }

    /// The topic's `max.message.bytes`, if it can be read.
    pub(super) async fn batch_bytes_max(&mut self, admin: &mut Admin, topic: &str) -> Option<usize> {
        self.topic(admin, topic).await.ok()?.number("max.message.bytes")
    }

    /// Whether the broker may reject a batch that has only this record. That also depends on the compression.
    pub(super) async fn may_be_too_large(&mut self, admin: &mut Admin, topic: &str, record: &Record) -> bool {
        let bytes = record.size_estimate();
        bytes > SMALL_RECORD_BYTES
            && bytes + BATCH_HEADER_BYTES > self.batch_bytes_max(admin, topic).await.unwrap_or(DEFAULT_BATCH_BYTES_MAX)
    }

    /// The age of a record that brings its own timestamp.
    fn age_ms(&self, record: &Record) -> Option<i64> {
        // A negative timestamp stands for none.
        (0..self.started_at.0).contains(&record.timestamp.0).then(|| self.started_at.0 - record.timestamp.0)
    }

    /// Creates a missing topic like the record's source, and without a time limit if the record would expire at once.
    /// If neither applies, the broker creates the topic.
    pub(super) async fn create_if_missing(
        &mut self,
        admin: &mut Admin,
        name: &str,
        line: &InputRecord,
        checks_retention: bool,
    ) -> Result<(), String> {
        let age_ms = self.age_ms(&line.record).filter(|_| checks_retention);
        if line.source.is_none() && age_ms.is_none() {
            return Ok(());
        }
        let topic = self.topic(admin, name).await?;
        if !topic.is_missing {
            return Ok(());
        }

        let mut new_topic = NewTopic::new(name);
        if let Some(source) = &line.source {
            let Source { partition_count: Some(count), configs: Some(configs) } = source else {
                return Err(format!(
                    "topic {name} does not exist, and the line lacks partition_count or topic_configs; create the topic \
                     with the partition count, cleanup.policy and retention of the source"
                ));
            };
            new_topic.partition_count = Some(*count);
            // The source has Kafka's default for a config that the line omits. This broker may have another.
            let defaults = COPIED_CONFIGS.iter().filter_map(|name| Some((*name, TopicConfig::key(name)?.default?)));
            let differing = defaults.filter(|(name, value)| topic.configs.get(*name).is_some_and(|it| it != value));
            new_topic.configs.extend(differing.map(|(name, value)| (name.to_owned(), value.to_owned())));
            new_topic.configs.extend(configs.clone());
            topic.configs.extend(new_topic.configs.clone());
        }
        let expires = age_ms.is_some_and(|age_ms| topic.expires(age_ms));
        if expires {
            new_topic = new_topic.config("retention.ms", "-1");
        } else if line.source.is_none() {
            return Ok(());
        }

        self.topics.remove(name);
        if create(admin, &new_topic).await? {
            let topic = self.topic(admin, name).await?;
            // The client may lack the permission to read them back.
            topic.configs.extend(new_topic.configs.clone());
            topic.created = line.source.is_some().then(|| CreatedTopic::new(name, new_topic.configs));
            if expires {
                eprint_now(format_args!(
                    "Created topic {name} with retention.ms=-1, because its records would expire at once."
                ));
            }
        }
        Ok(())
    }

    /// If the topic was created like a source, lifts the limits that would reject this record of the source.
    pub(super) async fn admit(&mut self, admin: &mut Admin, name: &str, line: &InputRecord) {
        if let Some(Topic { created: Some(created), configs, .. }) = self.topics.get_mut(name)
            && line.source.is_some()
        {
            created.admit(admin, configs, &line.record, self.clock.wall()).await;
        }
    }

    /// Restores the limits that [`Targets::admit`] has lifted.
    pub(super) async fn restore_limits(&self, admin: &mut Admin) -> Result<(), String> {
        let mut errors = Vec::new();
        for created in self.topics.values().filter_map(|topic| topic.created.as_ref()) {
            errors.extend(created.restore(admin).await.err());
        }
        if errors.is_empty() { Ok(()) } else { Err(errors.join("; ")) }
    }

    /// Returns the partition of a record. Rejects a copy if later records of its key may go to another partition.
    pub(super) async fn place(
        &mut self,
        admin: &mut Admin,
        name: &str,
        line: &InputRecord,
        has_same_key: bool,
    ) -> Result<Option<i32>, String> {
        let (Some(source), Some(partition)) = (&line.source, line.partition) else { return Ok(line.partition) };
        let count = self.topic(admin, name).await?.partition_count.max(1);
        let is_partition_of = |key: &[u8]| usize::try_from(partition) == Ok(partition_of(key, count));
        let signed_count = i32::try_from(count).unwrap_or(i32::MAX);
        let problem = match (line.record.key.as_deref().filter(|_| count > 1), source.partition_count) {
            (Some(_), Some(other)) if other != signed_count => {
                format!("its source has {other} partition(s) and topic {name} has {count}")
            }
            (Some(_), _) if !has_same_key => "it gets another schema id".to_owned(),
            (Some(key), None) if !is_partition_of(key) => {
                format!("the line lacks partition_count and the key's hash does not select partition {partition}")
            }
            _ => return Ok(Some(partition % signed_count)),
        };
        let can_keep = source.partition_count.is_none_or(|other| other <= signed_count);
        let alternative = if can_keep { ", or --keep-partitions" } else { "" };
        Err(format!(
            "later records of this key may go to another partition, because {problem}; use --by-key to partition as the \
             Java client does{alternative}"
        ))
    }

    /// Rejects a copied record if the topic's retention would at once delete it, or the records copied before it.
    /// A topic that was created like a source loses that limit instead.
    pub(super) async fn check_retention(
        &mut self,
        admin: &mut Admin,
        name: &str,
        line: &InputRecord,
    ) -> Result<(), String> {
        let Some(age_ms) = self.age_ms(&line.record) else { return Ok(()) };
        let topic = self.topic(admin, name).await?;
        while let Some((problem, config)) = topic.exceeded_limit(age_ms, line.partition, &line.record) {
            if let Some(created) = &mut topic.created
                && created.remove_limit(admin, &mut topic.configs, config).await
            {
                continue;
            }
            return Err(format!(
                "the retention of topic {name} would delete records at once, because {problem}; create or alter the \
                 topic with a higher {config}, or use --ignore-retention"
            ));
        }
        Ok(())
    }
}

/// Creates a topic in place of the broker. Returns `false` if it exists by now.
async fn create(admin: &mut Admin, topic: &NewTopic) -> Result<bool, String> {
    let name = &topic.name;
    let settings = admin.broker_settings().await.unwrap_or_default();
    if settings.get("auto.create.topics.enable").is_some_and(|value| value.eq_ignore_ascii_case("false")) {
        return Err(format!("topic {name} does not exist, and auto.create.topics.enable is false; create it first"));
    }
    let failed = |error| format!("cannot create topic {name}: {}", admin_error(&error));
    let id = match admin.create_topic_with_id(topic).await {
        Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => None,
        result => Some(result.map_err(failed)?),
    };
    admin.await_topic(name, id.unwrap_or_default()).await.map_err(failed)?;
    Ok(id.is_some())
}

impl Topic {
    async fn look_up(admin: &mut Admin, name: &str) -> Result<Self, String> {
        match admin.describe_topics(&[name]).await.and_then(all) {
            Ok(described) => {
                let partition_count = described.values().map(|topic| topic.partitions.len()).sum();
                let entries = admin.topic_configs(&[name]).await.and_then(all).unwrap_or_default();
                let configs = entries.into_values().flatten().filter_map(|entry| Some((entry.name, entry.value?)));
                Ok(Self { configs: configs.collect_map(), partition_count, ..Self::default() })
            }
            Err(error) if error.is_unknown_topic() => {
                let configs = admin.validate_topic(&NewTopic::new(name)).await.unwrap_or_default();
                Ok(Self { configs, is_missing: true, ..Self::default() })
            }
            Err(error) => Err(admin_error(&error)),
        }
    }

    fn number<T: std::str::FromStr>(&self, config: &str) -> Option<T> {
        self.configs.get(config)?.trim().parse().ok()
    }

    fn deletes(&self) -> bool {
        self.configs.get("cleanup.policy").is_none_or(|policy| policy.contains("delete"))
    }

    /// Whether a record of this age exceeds `retention.ms`.
    fn expires(&self, age_ms: i64) -> bool {
        let keeps_timestamps = self.configs.get("message.timestamp.type").is_none_or(|kind| kind == "CreateTime");
        let retention_ms = self.number("retention.ms").unwrap_or(DEFAULT_RETENTION_MS);
        self.deletes() && keeps_timestamps && (0..age_ms).contains(&retention_ms)
    }

    /// Counts a copied record. Returns the reason and the config if the record exceeds the retention.
    fn exceeded_limit(
        &mut self,
        age_ms: i64,
        partition: Option<i32>,
        record: &Record,
    ) -> Option<(String, &'static str)> {
        if self.expires(age_ms) {
            let limit = match self.number::<i64>("retention.ms") {
                Some(ms) => format!("retention.ms is {ms}"),
                None => "retention.ms cannot be read (it needs DescribeConfigs), so 7 days are assumed".to_owned(),
            };
            return Some((format!("this one is {age_ms} ms old and {limit}"), "retention.ms"));
        }

        let limit: usize = self.number("retention.bytes").filter(|_| self.deletes())?;
        let copied = self.copied_bytes.entry(partition).or_default();
        *copied += [&record.key, &record.value].into_iter().flatten().map(bytes::Bytes::len).sum::<usize>();
        let partition_count = if partition.is_some() { 1 } else { self.partition_count.max(1) };
        let problem = || (format!("the input exceeds its retention.bytes of {limit}"), "retention.bytes");
        (*copied > limit.saturating_mul(partition_count)).then(problem)
    }
}
