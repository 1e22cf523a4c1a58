//! Creates the initial topics, and changes those whose option has changed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use streamkeeper_base::config::{Config, ConfigError, NewTopic, TopicConfig, keeps_more};
use streamkeeper_base::types::{MetadataImage, TopicImage};
use streamkeeper_coordinator::StartError;
use streamkeeper_http::requests::{ConfigChanges, Rejection, alter_topic, create_topics};
use streamkeeper_node::{Handle, Unavailable};

/// What an option says about a topic.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct TopicOption {
    partitions: Option<i32>,
    configs: BTreeMap<String, String>,
}

impl From<&NewTopic> for TopicOption {
    fn from(topic: &NewTopic) -> Self {
        Self { partitions: topic.partition_count, configs: topic.configs.clone() }
    }
}

/// The topics to create, and the configs to change.
pub(super) struct TopicChanges<'a> {
    missing: Vec<&'a NewTopic>,
    changed: Vec<(&'a str, ConfigChanges)>,
}

impl<'a> TopicChanges<'a> {
    /// `earlier` has the options of earlier startups, if they are known.
    pub(super) fn new(
        config: &Config,
        image: &MetadataImage,
        topics: &'a BTreeMap<String, NewTopic>,
        earlier: Option<&BTreeMap<String, TopicOption>>,
    ) -> Result<Self, StartError> {
        let defaults = TopicConfig::effective(config, &image.broker_configs, []);
        let validate =
            |configs: &BTreeMap<String, String>| TopicConfig::validate(config, &image.broker_configs, configs);
        let (mut missing, mut edited) = (Vec::new(), Vec::new());
        for topic in topics.values() {
            let cannot_create =
                |error: ConfigError| StartError::Topic { name: topic.name.clone(), reason: error.message };
            // An existing topic is not validated otherwise.
            TopicConfig::check_names(topic.configs.keys().map(String::as_str)).map_err(cannot_create)?;
            let Some(existing) = image.topic(&topic.name) else {
                validate(&topic.configs).map_err(cannot_create)?;
                missing.push(topic);
                continue;
            };
            let earlier = earlier.map(|earlier| earlier.get(&topic.name).cloned().unwrap_or_default());
            check_partitions(topic, existing, earlier.as_ref())?;
            let changes = config_changes(&defaults, topic, existing, earlier.as_ref())?;
            if !changes.is_empty() {
                let mut configs = BTreeMap::clone(&existing.configs);
                configs.retain(|key, _| !changes.contains_key(key));
                configs.extend(changes.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?))));
                validate(&configs).map_err(|error| cannot_change(&topic.name, &error.message))?;
                edited.push((topic.name.as_str(), changes));
            }
        }
        Ok(Self { missing, changed: edited })
    }

    /// Applies the changes, or none of them if one exceeds a limit. `topics` has all options.
    pub(super) async fn apply(&self, handle: &Handle, topics: &BTreeMap<String, NewTopic>) -> Result<(), StartError> {
        // The requests are not atomic across topics, so validate all of them first.
        for validate_only in [true, false] {
            let unavailable = |error: Unavailable| StartError::Internal(error.to_string());
            if !self.missing.is_empty()
                && let Some(Rejection { name, reason, .. }) =
                    create_topics(handle, &self.missing, validate_only).await.map_err(unavailable)?
            {
                return Err(StartError::Topic { name, reason });
            }
            for (name, configs) in &self.changed {
                if let Some(reason) = alter_topic(handle, name, configs, validate_only).await.map_err(unavailable)? {
                    return Err(cannot_change(name, &reason));
                }
            }
        }
        let image = handle.image();
        for (topic, existing) in topics.values().filter_map(|topic| Some((topic, image.topic(&topic.name)?))) {
            warn_if_different(topic, existing);
        }
        Ok(())
    }
}

fn cannot_change(topic: &str, reason: &str) -> StartError {
    ConfigError::new("create.topics", format!("cannot change topic {topic}: {reason}")).into()
}

/// Fails if the option has a new partition count that is not the topic's.
fn check_partitions(topic: &NewTopic, existing: &TopicImage, earlier: Option<&TopicOption>) -> Result<(), StartError> {
    let Some(count) = topic.partition_count else { return Ok(()) };
    let actual = existing.partition_count;
    // A client can only add partitions.
    let may_be_outdated = earlier.map_or(count < actual, |earlier| Some(count) == earlier.partitions);
    if count == actual || may_be_outdated {
        return Ok(());
    }
    let reason = format!(
        "it has {actual} partitions, not {count}, and another count would remap its keys; start with {}:{actual}, and \
         add partitions with `streamkeeper topics alter`",
        topic.name
    );
    Err(cannot_change(&topic.name, &reason))
}

/// The configs that the option has changed. Where it does not clearly ask for that, the topic never keeps less.
fn config_changes(
    defaults: &TopicConfig,
    topic: &NewTopic,
    existing: &TopicImage,
    earlier: Option<&TopicOption>,
) -> Result<ConfigChanges, StartError> {
    let default = |key: &str| defaults.text(key).flatten().unwrap_or_default();
    let keeps_more = |key: &str, value: &str, other: &str| {
        TopicConfig::key(key).and_then(|key| key.synonym).is_some_and(|setting| keeps_more(setting, value, other))
    };

    let mut changes = ConfigChanges::new();
    for (key, value) in &topic.configs {
        let is_new = match (earlier, existing.configs.get(key)) {
            (Some(earlier), _) => earlier.configs.get(key) != Some(value),
            (None, Some(actual)) if actual.trim() == value.trim() => false,
            (None, None) if !keeps_more(key, &default(key), value) => true,
            (None, actual) => {
                let actual = actual.map_or("unset", String::as_str);
                let reason = format!(
                    "{key} is {actual}, not {value}, and the data directory does not record which is newer; to keep \
                     it, remove {key} from the option; to change it, start once without {key}, and then add it again"
                );
                return Err(cannot_change(&topic.name, &reason));
            }
        };
        if is_new {
            changes.insert(key.clone(), Some(value.clone()));
        }
    }
    for (key, value) in earlier.iter().flat_map(|earlier| &earlier.configs) {
        if topic.configs.contains_key(key) || existing.configs.get(key) != Some(value) {
            continue;
        }
        if keeps_more(key, value, &default(key)) {
            tracing::warn!("topic {} keeps {key}={value}, because the default is stricter", topic.name);
        } else {
            changes.insert(key.clone(), None);
        }
    }
    Ok(changes)
}

/// Warns if a client has made a topic differ from its option.
fn warn_if_different(configured: &NewTopic, existing: &TopicImage) {
    let mut differences = Vec::new();
    if let Some(count) = configured.partition_count
        && count != existing.partition_count
    {
        differences.push(format!("it has {} partitions, not {count}", existing.partition_count));
    }
    for (key, value) in &configured.configs {
        match existing.configs.get(key) {
            Some(actual) if actual.trim() == value.trim() => {}
            Some(actual) => differences.push(format!("{key} is {actual}, not {value}")),
            None => differences.push(format!("{key} is unset, not {value}")),
        }
    }
    if !differences.is_empty() {
        tracing::warn!("topic {} differs from its option: {}", configured.name, differences.join("; "));
    }
}
