//! The configs of a topic during and after its restore.
//!
//! The temporary configs are removed last. They therefore also record that a restore is unfinished.

use std::collections::BTreeMap;

use streamkeeper_base::config::{NewTopic, RETENTION_HOLD, TOPIC_KEYS, keeps_more};
use streamkeeper_base::types::CollectMap;
use streamkeeper_client::admin::{Admin, ConfigResourceType, all};
use streamkeeper_platform::clock::{Clock, HOLD_MS};

use super::Backup;
use super::survey::Survey;
use crate::BackupError;
use crate::contents::StoredTopic;

pub(super) type Configs = BTreeMap<String, String>;

const CLEANUP_POLICY: &str = "cleanup.policy";
const SEGMENT_BYTES: &str = "segment.bytes";
/// With these configs, the broker accepts every record, changes none and deletes none.
const TEMPORARY: [(&str, &str); 7] = [
    (CLEANUP_POLICY, ""),
    ("compression.type", "producer"),
    ("max.decompressed.message.bytes", "2147483639"),
    ("max.message.bytes", "2147483647"),
    ("message.timestamp.after.max.ms", "9223372036854775807"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
    ("message.timestamp.type", "CreateTime"),
];
/// Records that would expire this soon after the restore are held too.
const EXPIRY_MARGIN_MS: i64 = 600_000;
/// The wire value of the config source `DYNAMIC_TOPIC_CONFIG`.
const SOURCE_TOPIC: i8 = 1;

pub(super) struct ConfigPlan {
    /// The topic's own configs in the backup.
    stored: Configs,
    /// The retention that the topic had from its broker's defaults, where this broker's defaults may keep less.
    pub(super) kept: Configs,
    /// The own configs of the broker's topic.
    present: Configs,
    /// The values that will apply. A broker default is unknown if the broker's topic overrides it.
    effective: Configs,
}

impl ConfigPlan {
    /// If the topic does not exist, this also has the broker validate its creation.
    pub(super) async fn read(
        admin: &mut Admin,
        (backup, topic): (&Backup, &StoredTopic),
        name: &str,
        exists: bool,
    ) -> Result<Self, BackupError> {
        let mut stored = topic.configs.clone();
        stored.remove(RETENTION_HOLD.name);
        let (present, mut effective) = if exists {
            own_and_inherited(admin, name).await?
        } else {
            (Configs::new(), admin.validate_topic(&new_topic(topic, name, stored.clone())).await?)
        };
        let mut kept = Configs::new();
        for key in TOPIC_KEYS.iter().filter(|key| !stored.contains_key(key.name)) {
            if let Some((setting, value)) =
                key.synonym.and_then(|it| backup.manifest.origin.retention.get_key_value(it))
                && effective.get(key.name).is_none_or(|default| keeps_more(setting, value, default))
            {
                kept.insert(key.name.to_owned(), value.clone());
            }
        }
        effective.extend(stored.clone().into_iter().chain(kept.clone()));
        Ok(Self { stored, kept, present, effective })
    }

    pub(super) fn is_unfinished(&self) -> bool {
        are_temporary(&self.present) && self.differences().next().is_some()
    }

    /// Describes each config in which the broker's topic differs from the backup.
    pub(super) fn differences(&self) -> impl Iterator<Item = String> {
        let only_stored = self.stored.keys().filter(|key| !self.present.contains_key(*key));
        let is_added = |key: &str| key == RETENTION_HOLD.name || self.kept.get(key) == self.present.get(key);
        let keys = self.present.keys().filter(move |key| !is_added(key)).chain(only_stored);
        keys.filter_map(|key| {
            let [present, stored] = [&self.present, &self.stored].map(|it| it.get(key).map_or("not set", |it| it));
            (present != stored).then(|| format!("{key} ({present} on the broker, {stored} in the backup)"))
        })
    }

    pub(super) fn temporary(&self, survey: &Survey) -> Configs {
        let mut configs = self.stored.clone();
        let known = |key: &str| self.effective.get(key).or(self.present.get(key));
        configs.extend(TEMPORARY.map(|(key, value)| (key.to_owned(), value.to_owned())));
        // On a small volume, the default segment size would follow `max.message.bytes`.
        if let Some(bytes) = known(SEGMENT_BYTES).and_then(|text| text.trim().parse::<u64>().ok()) {
            configs.insert(SEGMENT_BYTES.to_owned(), bytes.max(survey.largest_batch_bytes).to_string());
        }
        configs
    }

    /// The backup's configs and retention, with a retention hold if the records need one now.
    pub(super) fn lasting(&self, survey: &Survey) -> Configs {
        let mut configs = self.stored.clone();
        configs.extend(self.kept.clone());
        let now = Clock::system().wall();
        let age_ms = survey.oldest_timestamp.map(|oldest| now.0.saturating_sub(oldest.0) + EXPIRY_MARGIN_MS);
        let bytes = survey.partitions.values().map(|partition| partition.bytes.cast_signed()).max();
        let exceeds = |key, value: Option<i64>| self.limit(key).is_some_and(|limit| value > Some(limit));
        if exceeds("retention.ms", age_ms) || exceeds("retention.bytes", bytes) {
            configs.insert(RETENTION_HOLD.name.to_owned(), now.plus_ms(HOLD_MS).0.to_string());
        }
        configs
    }

    /// A retention limit, or `None` if there is none. An unknown limit counts as 0.
    pub(super) fn limit(&self, key: &str) -> Option<i64> {
        let deletes = self.effective.get(CLEANUP_POLICY).is_none_or(|policy| policy.contains("delete"));
        let limit = self.effective.get(key).and_then(|text| text.trim().parse().ok()).unwrap_or(0);
        (deletes && limit >= 0).then_some(limit)
    }

    /// Whether the broker's default makes the topic compacted, and the backup does not record the defaults of its broker.
    pub(super) fn is_compacted_by_default(&self, backup: &Backup) -> bool {
        backup.manifest.origin.retention.is_empty()
            && !self.stored.contains_key(CLEANUP_POLICY)
            && self.effective.get(CLEANUP_POLICY).is_some_and(|policy| policy.contains("compact"))
    }
}

pub(super) fn are_temporary(configs: &Configs) -> bool {
    TEMPORARY.iter().all(|(key, value)| configs.get(*key).is_some_and(|it| it == value))
}

pub(super) fn new_topic(topic: &StoredTopic, name: &str, configs: Configs) -> NewTopic {
    let mut new_topic = NewTopic::new(name).partitions(topic.partition_count);
    new_topic.configs = configs;
    new_topic
}

/// Replaces all of a topic's own configs.
pub(super) async fn replace(admin: &mut Admin, name: &str, configs: &Configs) -> Result<(), BackupError> {
    let (present, _) = own_and_inherited(admin, name).await?;
    let mut changes = present.keys().map(|key| (key.as_str(), None)).collect_map();
    changes.extend(configs.iter().map(|(key, value)| (key.as_str(), Some(value.as_str()))));
    Ok(admin.alter_topic_configs(name, &changes).await?)
}

async fn own_and_inherited(admin: &mut Admin, name: &str) -> Result<(Configs, Configs), BackupError> {
    let described = all(admin.describe_configs(ConfigResourceType::Topic, &[name.to_owned()]).await?)?;
    let (mut own, mut inherited) = (Configs::new(), Configs::new());
    for entry in described.into_values().flatten() {
        // The temporary configs hide this default. Unlike the others, it has no synonyms in other units.
        if let Some(default) = entry.synonyms.iter().find(|synonym| &*synonym.name == "log.cleanup.policy") {
            inherited.insert(CLEANUP_POLICY.to_owned(), default.value.clone().unwrap_or_default().to_string());
        }
        let configs = if entry.config_source == SOURCE_TOPIC { &mut own } else { &mut inherited };
        configs.insert(entry.name.to_string(), entry.value.unwrap_or_default().to_string());
    }
    Ok((own, inherited))
}
