//! Log lines for changes to topics and configs.

use std::collections::BTreeMap;

use streamkeeper_base::config::{BROKER_KEYS, GROUP_KEYS, GroupConfig, Key, TOPIC_KEYS};
use streamkeeper_base::types::{MetadataImage, TopicId};
use streamkeeper_protocol::shortened;
use streamkeeper_state::metadata::{ConfigValue, Record, TopicValue};
use tracing::field::display;

use super::{Events, truncated};
use crate::event;

type Configs = BTreeMap<String, String>;

/// Logs what `record` is about to change in `image`.
pub(crate) fn log_metadata(events: &mut Events, image: &MetadataImage, record: &Record) {
    let no_configs = Configs::new();
    let diff = |before: &Configs, after: Option<&ConfigValue>, keys| {
        config_changes(before, after.map_or(&no_configs, |value| &value.configs), keys)
    };
    match record {
        // The leader epoch is already in the startup log line.
        Record::Cluster { .. } => {}
        Record::Topic { topic_id, value } => log_topic(events, image, *topic_id, value.as_ref()),
        Record::GroupConfig { group, value } => {
            let before = image.group_configs.get(group).map_or(&no_configs, |configs| &**configs);
            if let Some(changes) = diff(before, value.as_ref(), GROUP_KEYS) {
                event!(events, group_id = truncated(group), changes, "group config changed");
            }
        }
        Record::BrokerConfig { default, value } => {
            let (scope, before) =
                if *default { ("cluster", &image.cluster_configs) } else { ("broker", &image.node_configs) };
            if let Some(changes) = diff(before, value.as_ref(), BROKER_KEYS) {
                event!(events, scope, changes, "broker config changed");
            }
        }
    }
}

fn log_topic(events: &mut Events, image: &MetadataImage, id: TopicId, after: Option<&TopicValue>) {
    match (image.topic_by_id(id), after) {
        (None, None) => {}
        (None, Some(after)) => {
            let configs = config_changes(&Configs::new(), &after.configs, TOPIC_KEYS);
            event!(
                events,
                topic = &*after.name,
                id = display(id),
                partitions = after.partition_count,
                configs,
                "topic created"
            );
        }
        (Some(before), None) => event!(events, topic = &*before.name, id = display(id), "topic deleted"),
        (Some(before), Some(after)) => {
            let topic = &*after.name;
            if before.partition_count != after.partition_count {
                event!(events, topic, from = before.partition_count, to = after.partition_count, "partitions added");
            }
            if let Some(changes) = config_changes(&before.configs, &after.configs, TOPIC_KEYS) {
                event!(events, topic, changes, "topic config changed");
            }
        }
    }
}

/// Lists the differences, if any. A value is shown only if its key is in `keys` and is not sensitive.
fn config_changes(before: &Configs, after: &Configs, keys: &[Key]) -> Option<String> {
    let names = after.keys().chain(before.keys().filter(|name| !after.contains_key(*name)));
    let mut changes = Vec::new();
    for name in names {
        let old = before.get(name).map(String::as_str);
        let new = after.get(name).map(String::as_str);
        if old == new {
            continue;
        }

        let is_key = |key: &Key| key.name == name || key.name == GroupConfig::released_name(name);
        let is_public = keys.iter().any(|key| is_key(key) && !key.is_sensitive());
        let shown = |value| if is_public { truncated(value) } else { "[hidden]" };
        let was = match old {
            Some(old) => format!(" (was {})", shown(old)),
            None => String::new(),
        };
        changes.push(match new {
            Some(new) => format!("{name}={}{was}", shown(new)),
            None => format!("{name} removed{was}"),
        });
    }

    if changes.is_empty() {
        return None;
    }
    Some(shortened(changes.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(pairs: &[(&str, &str)]) -> Configs {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn only_differences_are_listed() {
        let before = configs(&[("cleanup.policy", "compact"), ("retention.ms", "5"), ("segment.ms", "7")]);
        let after = configs(&[("cleanup.policy", "compact"), ("retention.bytes", "9"), ("retention.ms", "6")]);
        assert_eq!(
            config_changes(&before, &after, TOPIC_KEYS).as_deref(),
            Some("retention.bytes=9, retention.ms=6 (was 5), segment.ms removed (was 7)")
        );
        assert_eq!(config_changes(&before, &before, TOPIC_KEYS), None);
    }

    #[test]
    fn passwords_and_the_values_of_unknown_keys_are_hidden() {
        for name in ["ssl.key.password", "listener.name.ssl.sasl.jaas.config", "my.plugin.secret"] {
            let changes = config_changes(&configs(&[(name, "old")]), &configs(&[(name, "new")]), BROKER_KEYS);
            assert_eq!(changes, Some(format!("{name}=[hidden] (was [hidden])")));
        }
    }
}
