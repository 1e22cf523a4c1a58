//! Finds the repartition and changelog topics of Kafka Streams applications, and deletes them for
//! `--delete-internal-topic` and `--delete-all-internal-topics`.

use std::sync::LazyLock;

use regex::Regex;

use super::ToolError;
use super::command::Session;
use super::exceptions::message;
use crate::client::admin::{GroupDetails, TopologyDetails};

/// The endings of the names of changelog, repartition and foreign-key join topics.
static INTERNAL_SUFFIX: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"(?x) - (?: changelog | repartition | subscription-(?:registration|response)-topic
                   | KTABLE-FK-JOIN-SUBSCRIPTION-(?:REGISTRATION|RESPONSE)-[0-9]+-topic ) $",
    )
    .expect("the regex is valid")
});

/// Whether a topic has this application's prefix and the ending of an internal topic.
pub(super) fn is_named_internal(topic: &str, application_id: &str) -> bool {
    topic.strip_prefix(application_id).is_some_and(|rest| rest.starts_with('-') && INTERNAL_SUFFIX.is_match(rest))
}

/// Whether a topic has the name of an internal topic of this application. `app-store-changelog` does not belong to
/// `app-store`, because a changelog's name includes the name of its store.
pub(super) fn belongs_to(topic: &str, application_id: &str) -> bool {
    let rest = topic.strip_prefix(application_id).and_then(|rest| rest.strip_prefix('-'));
    rest.is_some_and(|rest| INTERNAL_SUFFIX.is_match(rest) || rest.starts_with("KTABLE-FK-JOIN-"))
}

/// Returns the internal topics of a group.
pub(super) fn of(details: Option<&GroupDetails>) -> Vec<String> {
    let topology = details.and_then(|details| details.topology.as_ref());
    topology.map(TopologyDetails::internal_topics).unwrap_or_default()
}

/// Checks that each `--delete-internal-topic` is an internal topic of one of the groups.
pub(super) fn check(session: &Session, groups: &[(String, Option<GroupDetails>)]) -> Result<(), ToolError> {
    for topic in session.options.values("delete-internal-topic") {
        if !groups.iter().any(|(_, details)| of(details.as_ref()).contains(topic)) {
            let group_ids: Vec<&str> = groups.iter().map(|(group_id, _)| group_id.as_str()).collect();
            let reason = format!("'{topic}' is not an internal topic of the group '{}'", group_ids.join("', '"));
            return Err(ToolError::Failed(reason));
        }
    }
    Ok(())
}

/// Deletes the group's internal topics that are selected by `--delete-internal-topic` or
/// `--delete-all-internal-topics`.
pub(super) async fn delete_after_reset(session: &mut Session, details: Option<&GroupDetails>) -> Result<(), ToolError> {
    let mut topics = of(details);
    if !session.options.has("delete-all-internal-topics") {
        let selected = session.options.values("delete-internal-topic");
        topics.retain(|topic| selected.contains(topic));
    }
    let group_id = details.map(|details| details.group.group_id.clone()).unwrap_or_default();
    if let Err(reason) = delete(session, &topics).await? {
        session.output.failure(format_args!("Deleting internal topics for group '{group_id}' failed due to {reason}"));
    }
    Ok(())
}

/// Deletes topics, ignoring those that no longer exist. The inner error lists the topics that could not be deleted.
pub(super) async fn delete(session: &mut Session, topics: &[String]) -> Result<Result<(), String>, ToolError> {
    if topics.is_empty() {
        return Ok(Ok(()));
    }
    let names: Vec<&str> = topics.iter().map(String::as_str).collect();
    let deleted = session.admin.delete_topics(&names).await?;
    let failed = deleted.into_iter().filter_map(|(topic, result)| match result {
        Err(error) if error.code() != Some(crate::types::ErrorCode::UnknownTopicOrPartition) => {
            Some(format!("{topic}: {}", message(&error)))
        }
        _ => None,
    });
    let failed: Vec<String> = failed.collect();
    Ok(if failed.is_empty() { Ok(()) } else { Err(failed.join("; ")) })
}
