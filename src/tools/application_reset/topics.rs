//! Finds the internal topics of a Kafka Streams application by their names. The broker knows the topology only for
//! streams groups, and not for applications that use the classic protocol.

use std::collections::BTreeMap;

use streamkeeper_client::admin::{GroupDetails, TopicDescription};

use super::usage::ResetRequest;
use crate::ToolError;
use crate::command::Session;
use crate::error::Failure;
use crate::exceptions::ILLEGAL_ARGUMENT;
use crate::internal_topics::{Application, Ownership, is_named_internal};
use crate::reset_scope::input_topics;

/// Returns the topics to delete.
pub(super) async fn select(
    session: &mut Session,
    request: &ResetRequest,
    group: Option<&GroupDetails>,
    existing: &BTreeMap<String, TopicDescription>,
) -> Result<Vec<String>, ToolError> {
    if !request.internal_topics.is_empty() {
        return specified(request, group, existing);
    }

    let application = Application::look_up(&mut session.admin, &request.application_id, group).await?;
    let mut selected = Vec::new();
    for topic in existing.keys().filter(|topic| may_be_internal(request, topic)) {
        match application.ownership(topic) {
            Ownership::Internal => selected.push(topic.clone()),
            Ownership::Input => {
                session
                    .output
                    .warning(format_args!("WARN Keeping {topic}, which is an input topic of the application."));
            }
            Ownership::Output => {
                session
                    .output
                    .warning(format_args!("WARN Keeping {topic}, which is an output topic of the application."));
            }
            Ownership::OtherApplication(id) => session.output.warning(format_args!(
                "WARN Keeping {topic}, which appears to belong to the application '{id}'. To delete it, name it in \
                 --internal-topics."
            )),
        }
    }
    Ok(selected)
}

/// Validates the topics of `--internal-topics`, and returns each of them once.
fn specified(
    request: &ResetRequest,
    group: Option<&GroupDetails>,
    existing: &BTreeMap<String, TopicDescription>,
) -> Result<Vec<String>, ToolError> {
    let sources = input_topics(group);
    let mut topics = Vec::new();
    for topic in &request.internal_topics {
        let is_valid = existing.contains_key(topic) && may_be_internal(request, topic) && !sources.contains(topic);
        if !is_valid {
            let message = format!(
                "Invalid topic specified in the --internal-topics option: {topic}. Do a dry run without the \
                 --internal-topics option to see the list of all internal topics that can be deleted."
            );
            return Err(Failure::exception(ILLEGAL_ARGUMENT, message).into());
        }
        // Brokers reject a request that names a topic twice.
        if !topics.contains(topic) {
            topics.push(topic.clone());
        }
    }
    Ok(topics)
}

/// Whether a topic has the name of an internal topic, and the command line does not give it as an input.
fn may_be_internal(request: &ResetRequest, topic: &String) -> bool {
    let is_input = request.input_topics.contains(topic) || request.intermediate_topics.contains(topic);
    !is_input && is_named_internal(topic, &request.application_id)
}
