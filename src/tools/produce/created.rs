//! Changes the configs of a topic that a copy has created, so that the topic accepts and keeps every record.
//!
//! A source may hold records that its current configs would reject, because it accepted them before a change. A limit is
//! lifted only when such a record arrives, so that other copies need no permission to alter configs.

use std::collections::BTreeMap;
use std::time::Duration;

use streamkeeper_base::types::{CollectMap, TimestampMs};
use streamkeeper_client::admin::all;
use streamkeeper_client::records::Record;
use streamkeeper_client::{Admin, AdminError};

use super::targets::BATCH_HEADER_BYTES;
use crate::advice::admin_error;
use crate::output::eprint_now;

pub(super) type Configs = BTreeMap<String, String>;

/// Covers the time until a record is sent, and a difference between the clocks of this host and the broker.
const TIMESTAMP_MARGIN_MS: i64 = 60_000;
/// How often, and at which interval, to check whether the brokers have applied a change.
const CHECKS_MAX: usize = 50;
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct CreatedTopic {
    name: String,
    /// The topic's own configs after the copy.
    lasting: Configs,
    /// The configs that replace them until the copy ends.
    temporary: Configs,
    /// Whether a change has failed. No further one is tried.
    is_unalterable: bool,
}

impl CreatedTopic {
    pub(super) fn new(name: &str, lasting: Configs) -> Self {
        Self { name: name.to_owned(), lasting, temporary: Configs::new(), is_unalterable: false }
    }

    /// Lifts the limits in `configs` that would reject the record, until [`CreatedTopic::restore`].
    pub(super) async fn admit(&mut self, admin: &mut Admin, configs: &Configs, record: &Record, now: TimestampMs) {
        let changes = self.changes_for(configs, record, now);
        if changes.is_empty() {
            return;
        }
        let previous = self.temporary.clone();
        // A signal may cancel the request after the broker has applied it.
        self.temporary.extend(changes.clone());
        if !self.alter(admin, &changes, " until the copy ends, because it would reject a record").await {
            self.temporary = previous;
        }
    }

    fn changes_for(&self, configs: &Configs, record: &Record, now: TimestampMs) -> Configs {
        let current = |name: &str| self.temporary.get(name).or(configs.get(name));
        let exceeds = |name: &str, value: i64| {
            current(name).and_then(|limit| limit.trim().parse().ok()).is_some_and(|limit: i64| value > limit)
        };
        let mut changes = Vec::new();

        if record.key.is_none() && current("cleanup.policy").is_some_and(|policy| policy.contains("compact")) {
            changes.push(("cleanup.policy", "delete".to_owned()));
            changes.push(("retention.bytes", "-1".to_owned()));
            changes.push(("retention.ms", "-1".to_owned()));
        }

        let bytes = i32::try_from(record.size_estimate() + BATCH_HEADER_BYTES).unwrap_or(i32::MAX);
        if exceeds("max.message.bytes", bytes.into()) {
            // Doubling bounds the number of changes.
            changes.push(("max.message.bytes", bytes.saturating_mul(2).to_string()));
        }

        // A negative timestamp stands for none.
        if record.timestamp.0 >= 0 {
            let age_ms = now.0 - record.timestamp.0;
            let distances = [("message.timestamp.before.max.ms", age_ms), ("message.timestamp.after.max.ms", -age_ms)];
            for (name, distance_ms) in distances {
                if exceeds(name, distance_ms.saturating_add(TIMESTAMP_MARGIN_MS)) {
                    changes.push((name, i64::MAX.to_string()));
                }
            }
        }
        changes.into_iter().map(|(name, value)| (name.to_owned(), value)).collect_map()
    }

    /// Removes a retention limit permanently, also from `configs`. Returns whether that succeeded.
    pub(super) async fn remove_limit(&mut self, admin: &mut Admin, configs: &mut Configs, limit: &str) -> bool {
        let changes = Configs::from([(limit.to_owned(), "-1".to_owned())]);
        let is_removed = self.alter(admin, &changes, ", because its records would expire at once").await;
        if is_removed {
            configs.extend(changes.clone());
            self.lasting.extend(changes);
        }
        is_removed
    }

    /// Applies changes, and reports them with a `suffix`. Returns whether that succeeded.
    async fn alter(&mut self, admin: &mut Admin, changes: &Configs, suffix: &str) -> bool {
        if self.is_unalterable {
            return false;
        }
        let name = &self.name;
        let pairs: Vec<String> = changes.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let pairs = pairs.join(", ");
        match set_configs(admin, name, changes).await {
            Ok(()) => eprint_now(format_args!("Set {pairs} on topic {name}{suffix}.")),
            Err(error) => {
                eprint_now(format_args!("WARN Cannot set {pairs} on topic {name}: {}", admin_error(&error)));
                self.is_unalterable = true;
            }
        }
        !self.is_unalterable
    }

    /// Ends the temporary configs.
    pub(super) async fn restore(&self, admin: &mut Admin) -> Result<(), String> {
        if self.temporary.is_empty() {
            return Ok(());
        }
        let lasting = |key: &str| self.lasting.get(key).map(String::as_str);
        let changes = self.temporary.keys().map(|key| (key.as_str(), lasting(key))).collect_map();
        admin.alter_topic_configs(&self.name, &changes).await.map_err(|error| {
            let keys: Vec<&str> = changes.keys().copied().collect();
            format!(
                "topic {} may still have temporary values of {}: {}",
                self.name,
                keys.join(", "),
                admin_error(&error)
            )
        })
    }
}

/// Sets configs, and waits until they are visible, because Kafka's brokers apply them after the response.
async fn set_configs(admin: &mut Admin, topic: &str, configs: &Configs) -> Result<(), AdminError> {
    let changes = configs.iter().map(|(key, value)| (key.as_str(), Some(value.as_str()))).collect_map();
    admin.alter_topic_configs(topic, &changes).await?;
    for _ in 0..CHECKS_MAX {
        // A failed read shows nothing, so it is repeated too.
        if let Ok(entries) = admin.topic_configs(&[topic]).await.and_then(all)
            && entries
                .into_values()
                .flatten()
                .all(|entry| configs.get(&entry.name).is_none_or(|value| entry.value.as_ref() == Some(value)))
        {
            break;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    Ok(())
}
