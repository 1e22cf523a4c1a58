//! Finds the repartition and changelog topics of Kafka Streams applications, and deletes them for
//! `--delete-internal-topic` and `--delete-all-internal-topics`.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use streamkeeper_client::admin::{
    Admin, AdminError, DescribeGroupsOptions, GroupDetails, ListGroupsOptions, TopologyDescription,
    TopologyDescriptionStatus, TopologyDetails,
};

use super::ToolError;
use super::command::Session;
use super::exceptions::message;
use super::group_options::{DELETE_ALL_INTERNAL_TOPICS, DELETE_INTERNAL_TOPIC};
use super::reset_scope::input_topics;

/// The endings of the names of changelog, repartition and foreign-key join topics.
static INTERNAL_SUFFIX: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"(?x) - (?: changelog | repartition | subscription-(?:registration|response)-topic
                   | KTABLE-FK-JOIN-SUBSCRIPTION-(?:REGISTRATION|RESPONSE)-[0-9]+-topic ) $",
    )
    .expect("the regex is valid")
});

/// Whether a topic has this application's prefix and the ending of an internal topic.
pub fn is_named_internal(topic: &str, application_id: &str) -> bool {
    has_prefix(topic, application_id) && has_internal_suffix(topic)
}

/// Whether a topic has the ending of an internal topic.
fn has_internal_suffix(topic: &str) -> bool {
    INTERNAL_SUFFIX.is_match(topic)
}

/// Whether the topics of two applications could be mistaken for each other.
pub fn are_similar(id: &str, other_id: &str) -> bool {
    has_prefix(other_id, id) || has_prefix(id, other_id)
}

/// Whether a name starts with the application ID and a hyphen.
fn has_prefix(name: &str, application_id: &str) -> bool {
    name.strip_prefix(application_id).is_some_and(|rest| rest.starts_with('-'))
}

/// Whether a topic has the name of an internal topic of this application. `app-store-changelog` does not belong to
/// `app-store`, because a changelog's name includes the name of its store.
fn belongs_to(topic: &str, application_id: &str) -> bool {
    let Some(rest) = topic.strip_prefix(&format!("{application_id}-")) else { return false };
    INTERNAL_SUFFIX.is_match(rest) || rest.starts_with("KTABLE-FK-JOIN-")
}

/// The real role of a topic that is named like an internal topic of an application.
#[derive(Debug, PartialEq, Eq)]
pub enum Ownership {
    Internal,
    /// The application reads the topic as its input.
    Input,
    /// The application writes its results to the topic.
    Output,
    /// The topic belongs to the application with this ID.
    OtherApplication(String),
}

/// What the cluster knows about the topics of an application. A name alone does not prove that a topic is internal.
pub struct Application {
    id: String,
    pub inputs: BTreeSet<String>,
    /// The sink topics. Empty without a topology description.
    pub outputs: BTreeSet<String>,
    /// The internal topics in the topology. Empty with the classic protocol.
    pub declared: Vec<String>,
    /// The groups whose topics could be mistaken for this application's, because one ID is a prefix of the other. Each
    /// entry has the group's ID and the internal topics in its topology.
    pub similar: Vec<(String, Vec<String>)>,
}

impl Application {
    /// Looks up an application. `details` describes its group, if that exists.
    pub async fn look_up(admin: &mut Admin, id: &str, details: Option<&GroupDetails>) -> Result<Self, AdminError> {
        let mut inputs = BTreeSet::from_iter(input_topics(details));
        if details.is_some() {
            // The classic protocol has no topology that lists the inputs. Kafka Streams commits offsets only for topics
            // that it processes, so a `-changelog` topic with a committed offset is an input.
            let offsets = admin.group_offsets(id, false).await?;
            let committed = offsets.into_keys().map(|partition| partition.topic);
            inputs.extend(committed.filter(|topic| topic.ends_with("-changelog")));
        }

        // Only the description has global tables and sinks.
        let has_topology = details.is_some_and(|details| details.topology.is_some());
        let description = if has_topology { description_of(admin, id).await? } else { TopologyDescription::default() };
        inputs.extend(description.global_stores.into_iter().flat_map(|(source, _)| source.source_topics));
        let nodes = description.subtopologies.into_iter().flat_map(|(_, nodes)| nodes);
        let outputs = nodes.filter_map(|node| node.sink_topic).collect();

        let groups = admin.list_groups(&ListGroupsOptions::default()).await?;
        let group_ids = groups.iter().map(|group| group.group_id.as_str());
        let similar_ids: Vec<&str> = group_ids.filter(|other| are_similar(id, other)).collect();
        let described = admin.describe_groups_in_detail(&similar_ids, &DescribeGroupsOptions::default()).await?;
        // A group that cannot be described gets an empty list of topics, so `ownership` judges it by its ID alone.
        let similar = described.into_iter().map(|(other, details)| (other, of(details.ok().as_ref()))).collect();
        Ok(Self { id: id.to_owned(), inputs, outputs, declared: of(details), similar })
    }

    /// Decides whose topic it is. The topic must pass [`is_named_internal`].
    pub fn ownership(&self, topic: &String) -> Ownership {
        if self.declared.contains(topic) {
            return Ownership::Internal;
        }
        if self.inputs.contains(topic) {
            return Ownership::Input;
        }
        if self.outputs.contains(topic) {
            return Ownership::Output;
        }
        for (other, declared) in &self.similar {
            // `shop-eu-counts-changelog` fits both `shop` and `shop-eu`. The longer ID is the more likely owner.
            let fits_better = other.len() > self.id.len() || !belongs_to(topic, &self.id);
            if declared.contains(topic) || (belongs_to(topic, other) && fits_better) {
                return Ownership::OtherApplication(other.clone());
            }
        }
        Ownership::Internal
    }
}

/// Returns a streams group's topology description, or an empty one if the broker returns none.
async fn description_of(admin: &mut Admin, group_id: &str) -> Result<TopologyDescription, AdminError> {
    let options = DescribeGroupsOptions { include_topology_description: true, ..Default::default() };
    let described = admin.describe_groups_in_detail(&[group_id], &options).await?;
    let details = described.into_values().next().transpose()?;
    match details.map(|details| details.topology_description) {
        Some(TopologyDescriptionStatus::Available(description)) => Ok(description),
        _ => Ok(TopologyDescription::default()),
    }
}

/// Returns the internal topics in a group's topology.
pub(super) fn of(details: Option<&GroupDetails>) -> Vec<String> {
    let topology = details.and_then(|details| details.topology.as_ref());
    topology.map(TopologyDetails::internal_topics).unwrap_or_default()
}

/// Checks that each `--delete-internal-topic` is an internal topic of one of the groups.
pub(super) fn check(session: &Session, groups: &[(String, Option<GroupDetails>)]) -> Result<(), ToolError> {
    for topic in session.options.values(DELETE_INTERNAL_TOPIC) {
        if !groups.iter().any(|(_, details)| of(details.as_ref()).contains(topic)) {
            let group_ids: Vec<&str> = groups.iter().map(|(group_id, _)| group_id.as_str()).collect();
            let reason = format!("'{topic}' is not an internal topic of the group '{}'", group_ids.join("', '"));
            return Err(ToolError::failed(reason));
        }
    }
    Ok(())
}

/// Returns the topics that `--delete-all-internal-topics` selects. As in Kafka, a topic of the topology is selected
/// only if it is also named like an internal topic. A topic with any other name may belong to another application.
pub(super) fn select_all(session: &mut Session, details: &GroupDetails) -> Vec<String> {
    let group_id = &details.group.group_id;
    let mut selected = Vec::new();
    for topic in of(Some(details)) {
        if is_named_internal(&topic, group_id) {
            selected.push(topic);
        } else {
            session.output.warning(format_args!(
                "WARN Keeping {topic}, which is not named like an internal topic of the group '{group_id}'."
            ));
        }
    }
    selected
}

/// The group's internal topics that the options name.
pub(super) fn requested(session: &Session, details: Option<&GroupDetails>) -> Vec<String> {
    let (selects_all, named) =
        (session.options.has(DELETE_ALL_INTERNAL_TOPICS), session.options.values(DELETE_INTERNAL_TOPIC));
    of(details).into_iter().filter(|topic| selects_all || named.contains(topic)).collect()
}

/// Deletes the group's internal topics that are selected by `--delete-internal-topic` or
/// `--delete-all-internal-topics`.
pub(super) async fn delete_after_reset(session: &mut Session, details: &GroupDetails) -> Result<(), ToolError> {
    let selects_all = session.options.has(DELETE_ALL_INTERNAL_TOPICS);
    let topics = if selects_all { select_all(session, details) } else { requested(session, Some(details)) };
    if topics.is_empty() {
        return Ok(());
    }
    let group_id = &details.group.group_id;
    let deleted = delete(session, &topics).await?;
    if let Err(reason) = deleted {
        session.output.failure(format_args!("Deleting internal topics for group '{group_id}' failed due to {reason}"));
    }
    Ok(())
}

/// Deletes an application's topics, ignoring those that no longer exist. The inner error lists the topics that could
/// not be deleted.
pub(super) async fn delete(session: &mut Session, topics: &[String]) -> Result<Result<(), String>, ToolError> {
    session.output.note("Before you start the application, delete its directory in each instance's state.dir.");
    if topics.is_empty() {
        return Ok(Ok(()));
    }
    let names: Vec<&str> = topics.iter().map(String::as_str).collect();
    let deleted = session.admin.delete_topics(&names).await?;

    let mut failed = Vec::new();
    for (topic, result) in deleted {
        if let Err(error) = result
            && !error.is_unknown_topic()
        {
            failed.push(format!("{topic}: {}", message(&error)));
        }
    }
    Ok(if failed.is_empty() { Ok(()) } else { Err(failed.join("; ")) })
}
