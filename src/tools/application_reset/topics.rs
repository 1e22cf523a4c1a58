//! Finds the internal topics of a Kafka Streams application by their names. The broker knows the topology only for
//! streams groups, and not for applications that use the classic protocol.

use std::collections::{BTreeMap, BTreeSet};

use super::usage::ResetRequest;
use crate::client::admin::{GroupDetails, TopicDescription};
use crate::tools::ToolError;
use crate::tools::command::Session;
use crate::tools::internal_topics::{Application, Ownership, is_named_internal};
use crate::tools::reset_scope::input_topics;

/// Returns the topics to delete.
pub(super) async fn select(
    session: &mut Session,
    request: &ResetRequest,
    group: Option<&GroupDetails>,
    existing: &BTreeMap<String, TopicDescription>,
) -> Result<Vec<String>, ToolError> {
    let is_internal = |topic: &&String| {
        let is_input = request.input_topics.contains(topic) || request.intermediate_topics.contains(topic);
        !is_input && is_named_internal(topic, &request.application_id)
    };
    if !request.internal_topics.is_empty() {
        let sources = input_topics(group);
        let is_valid =
            |topic: &&String| existing.contains_key(*topic) && is_internal(topic) && !sources.contains(topic);
        let Some(invalid) = request.internal_topics.iter().find(|topic| !is_valid(topic)) else {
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
    let application = Application::look_up(session, &request.application_id, group).await?;
    let mut selected = Vec::new();
    for topic in existing.keys().filter(is_internal) {
        match application.ownership(topic) {
            Ownership::Internal => selected.push(topic.clone()),
            Ownership::Input => {
                session
                    .output
                    .warning(format_args!("WARN Keeping {topic}, which is an input topic of the application."));
            }
            Ownership::OtherApplication(id) => session.output.warning(format_args!(
                "WARN Keeping {topic}, which appears to belong to the application '{id}'. To delete it, name it in \
                 --internal-topics."
            )),
        }
    }
    Ok(selected)
}
