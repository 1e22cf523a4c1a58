//! Finds the internal topics of a Kafka Streams application by their names. The broker knows the topology only for
//! streams groups, and not for applications that use the classic protocol.

use std::collections::{BTreeMap, BTreeSet};

use super::usage::ResetRequest;
use crate::cli::tools::ToolError;
use crate::cli::tools::command::Session;
use crate::cli::tools::internal_topics::{belongs_to, is_named_internal};
use crate::client::admin::{ListGroupsOptions, TopicDescription};

/// Returns the topics to delete.
pub(super) async fn select(
    session: &mut Session,
    request: &ResetRequest,
    existing: &BTreeMap<String, TopicDescription>,
) -> Result<Vec<String>, ToolError> {
    let prefix = format!("{}-", request.application_id);
    let is_internal = |topic: &&String| {
        let is_input = request.input_topics.contains(topic) || request.intermediate_topics.contains(topic);
        !is_input && is_named_internal(topic, &request.application_id)
    };
    if !request.internal_topics.is_empty() {
        let mut specified = request.internal_topics.iter();
        let Some(invalid) = specified.find(|topic| !(existing.contains_key(*topic) && is_internal(topic))) else {
            // Brokers reject a request that names a topic twice.
            let mut seen = BTreeSet::new();
            return Ok(request.internal_topics.iter().filter(|topic| seen.insert(*topic)).cloned().collect());
        };
        return Err(ToolError::Failed(format!(
            "java.lang.IllegalArgumentException: Invalid topic specified in the --internal-topics option: {invalid}. \
             Do a dry run without the --internal-topics option to see the list of all internal topics that can be \
             deleted."
        )));
    }
    // The topics of the application `counts-v2` also have the prefix of the application `counts`.
    let groups = session.admin.list_groups(&ListGroupsOptions::default()).await?.into_iter();
    let similar_ids: Vec<String> = groups.map(|group| group.group_id).filter(|id| id.starts_with(&prefix)).collect();
    let mut selected = Vec::new();
    for topic in existing.keys().filter(is_internal) {
        match similar_ids.iter().find(|id| belongs_to(topic, id)) {
            Some(id) => session.output.warning(format_args!(
                "WARN Keeping {topic}, which appears to belong to the application '{id}'. To delete it, name it in \
                 --internal-topics."
            )),
            None => selected.push(topic.clone()),
        }
    }
    Ok(selected)
}
