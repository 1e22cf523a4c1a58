//! Creates the configured topics at startup, before clients are served.

use std::collections::BTreeMap;

use streamkeeper_base::config::{NewTopic, TopicConfig};
use streamkeeper_base::types::TopicImage;
use streamkeeper_coordinator::StartError;
use streamkeeper_runtime::{Handle, Unavailable};

use crate::http::requests::{Rejection, create_topics};

/// Creates the missing topics. If any of them is invalid, none is created.
pub(super) async fn create_missing(handle: &Handle, topics: &BTreeMap<String, NewTopic>) -> Result<(), StartError> {
    let image = handle.image();
    let mut missing = Vec::new();
    for topic in topics.values() {
        // An existing topic is not validated otherwise.
        TopicConfig::check_names(topic.configs.keys().map(String::as_str))
            .map_err(|error| StartError::Topic { name: topic.name.clone(), reason: error.message })?;
        match image.topic(&topic.name) {
            Some(existing) => warn_if_different(topic, existing),
            None => missing.push(topic),
        }
    }
    let Some(first) = missing.first() else { return Ok(()) };
    let unavailable = |error: Unavailable| StartError::Topic { name: first.name.clone(), reason: error.to_string() };
    // `CreateTopics` is not atomic across topics, so validate all of them first.
    for validate_only in [true, false] {
        let rejection = create_topics(handle, &missing, validate_only).await.map_err(unavailable)?;
        if let Some(Rejection { name, reason, .. }) = rejection {
            return Err(StartError::Topic { name, reason });
        }
    }
    Ok(())
}

/// Warns if an existing topic differs from the configured one. The topic is not altered, because adding partitions
/// would remap keys.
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
        tracing::warn!("topic {} already exists and is left unchanged: {}", configured.name, differences.join("; "));
    }
}
