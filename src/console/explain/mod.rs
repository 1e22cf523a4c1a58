//! Human-readable explanations of a group's state, served at `GET /groups/GROUP/explain` and printed by
//! `streamkeeper explain`.
//!
//! The coordinator returns structured data, and [`messages`] turns it into sentences.

mod commands;
pub(super) mod diagnoses;
mod holds;
pub(super) mod lag;
mod messages;
pub mod report;
mod tags;
pub(super) mod warnings;

use std::fmt;

use serde::{Deserialize, Serialize};
use streamkeeper_base::config::similar;
use streamkeeper_base::types::{GroupId, MetadataImage, TopicName};
use streamkeeper_http::requests::submit;
use streamkeeper_http::responses::HttpError;
use streamkeeper_node as runtime;
use streamkeeper_node::{Handle, Input, Unavailable};
use streamkeeper_platform::budget::in_place;
use streamkeeper_protocol::messages::ListGroupsRequest;
use streamkeeper_protocol::{Response, StrBytes, message};
use streamkeeper_state::coordinator::{self, GroupDescription, GroupType};

use self::commands::Commands;
use self::diagnoses::Diagnosis;
pub use messages::format_span;
pub(crate) use messages::{state_reason, wait_texts};

/// The first `ListGroups` version that filters by state.
const LIST_GROUPS_VERSION: i16 = 4;
/// Maximum number of group or topic names searched for a "did you mean" suggestion.
const NEAREST_CANDIDATES_MAX: usize = 10_000;
/// Maximum length of a name in a "did you mean" search. Longer names are skipped.
const NEAREST_NAME_BYTES_MAX: usize = 128;

/// The explanation of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// The group id.
    pub(crate) group: String,
    /// `classic`, `consumer`, `share` or `streams`.
    #[serde(rename = "type")]
    pub(crate) group_type: String,
    /// The group state, as in `ListGroups`.
    pub(crate) state: String,
    /// A sentence that explains the state.
    pub why: String,
    /// The first cause, shortened for a list of groups.
    #[serde(skip)]
    pub(crate) headline: Option<String>,
    /// Problems that the state does not show, the gravest first.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub warnings: Vec<String>,
    /// A crash loop, and the topology changes and the shutdown request of a streams group, with the steps that resolve them.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub(crate) diagnoses: Vec<Diagnosis>,
    /// What the group or its members are waiting for. Each entry completes the phrase "Waiting for".
    pub waits: Vec<String>,
    /// Why records are unread, the cause with the most lag first.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub lag: Vec<String>,
    pub members: Vec<Member>,
    /// The task assignment of a streams group.
    pub(crate) tasks: Vec<AssignedTasks>,
    /// The partition assignment of a classic, consumer or share group.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub(crate) partitions: Vec<AssignedPartitions>,
    /// The progress of a share group in each partition.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub(crate) deliveries: Vec<SharePartitionProgress>,
    /// The most recent rejected join and its reason.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub refused_join: Option<String>,
    /// The last changes that administrators made to the group's offsets and settings, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub(crate) changes: Vec<String>,
    /// The most recent decisions, newest first.
    pub(crate) decisions: Vec<Decision>,
}

/// A group member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The member id.
    pub id: String,
    pub client_id: String,
    /// The client's host.
    pub host: String,
    /// The member epoch, or the generation in a classic group. -2 for a static member that has left temporarily.
    pub(crate) epoch: i32,
}

impl Member {
    /// Formats the member as one line. `epoch_label` is "epoch" or "generation".
    fn line(&self, epoch_label: &str) -> String {
        format!("{} at {epoch_label} {}, client {} on {}", self.id, self.epoch, self.client_id, self.host)
    }
}

/// Tasks of one subtopology that are assigned to one member, with the same role and assignment epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AssignedTasks {
    /// The subtopology id.
    pub(crate) subtopology: String,
    /// The tasks' partitions.
    pub(crate) partitions: Vec<i32>,
    /// `active`, `standby` or `warm-up`.
    pub(crate) role: String,
    /// The member id.
    pub(crate) member: String,
    /// The member epoch at which the tasks were assigned, or 0 after a static leave. Set for active tasks only.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub(crate) since_epoch: Option<i32>,
}

/// Partitions of one topic that are assigned to one member, with the same assignment epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AssignedPartitions {
    pub(crate) topic: String,
    pub(crate) partitions: Vec<i32>,
    /// The member id.
    pub(crate) member: String,
    /// The epoch at which the partitions were assigned, or 0 after a static leave. Set for consumer groups only.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub(crate) since_epoch: Option<i32>,
}

/// The progress of a share group in one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SharePartitionProgress {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    /// The share-partition start offset. All earlier records are acknowledged or archived.
    pub(crate) start_offset: i64,
    /// The log end offset.
    pub(crate) end_offset: i64,
    /// The number of records that are not yet acknowledged or archived.
    pub(crate) lag: i64,
    /// How many of the `lag` records are currently acquired by members.
    pub(crate) in_flight: i64,
    /// How many of the `lag` records have been released for redelivery at least once.
    pub(crate) returned: i64,
}

/// An entry in the group's history: a change and whether it led to a new assignment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Decision {
    /// The time of the decision, in milliseconds since the Unix epoch.
    pub(crate) at_ms: i64,
    /// The age of the decision, formatted for display.
    pub(crate) ago: String,
    /// The group epoch after the decision. For a classic group, the generation at that time.
    pub(crate) epoch: i32,
    /// The causes and the outcome.
    pub(crate) text: String,
}

/// Queries the coordinator for the description of a group. Returns `None` if the group does not exist.
pub async fn query_group(handle: &Handle, group: &str) -> Result<Option<GroupDescription>, Unavailable> {
    let group = GroupId::from(group);
    handle.call(|to| runtime::Call::explain(to, group)).await
}

/// Whether this is the runtime of a gateway, which has no data directory.
pub(super) fn is_gateway(handle: &Handle) -> bool {
    handle.disk().is_none()
}

/// The message for an unknown group. A gateway does not know the groups that its cluster coordinates.
pub(super) fn unknown_group(handle: &Handle, group: &str) -> String {
    if is_gateway(handle) {
        format!("this gateway has no streams group {group}, but the cluster may have another group with that id")
    } else {
        format!("group {group} does not exist")
    }
}

/// Queries a group's description, and suggests a similar id if the group does not exist.
pub async fn find_group(handle: &Handle, group: &str) -> Result<GroupDescription, HttpError> {
    if let Some(description) = query_group(handle, group).await? {
        return Ok(description);
    }
    let nearest = nearest_group(handle, group).await?;
    Err(HttpError::not_found(with_suggestion(unknown_group(handle, group), nearest.as_deref())))
}

/// Appends a "did you mean" suggestion to a message about an unknown name.
pub fn with_suggestion(message: String, nearest: Option<&str>) -> String {
    match nearest {
        Some(name) => format!("{message} (did you mean {name}?)"),
        None => message,
    }
}

/// Returns a topic name that is close to `target`, ignoring internal topics.
pub fn nearest_topic(image: &MetadataImage, target: &str) -> Option<String> {
    let names = image.topics.keys().map(TopicName::as_str).filter(|name| !name.starts_with("__"));
    nearest_name(target, names, image.topics.len())
}

fn nearest_name<'a>(target: &str, names: impl Iterator<Item = &'a str>, name_count: usize) -> Option<String> {
    if target.len() > NEAREST_NAME_BYTES_MAX {
        return None;
    }
    let names = names.filter(|name| name.len() <= NEAREST_NAME_BYTES_MAX).take(NEAREST_CANDIDATES_MAX);
    let is_long_search = name_count > 100;
    in_place(is_long_search, || similar(target, names).map(str::to_owned))
}

/// Returns a group id that is close to `target`.
pub(super) async fn nearest_group(handle: &Handle, target: &str) -> Result<Option<String>, Unavailable> {
    let groups = group_ids(handle, &[]).await?;
    Ok(nearest_name(target, groups.iter().map(|group| &**group), groups.len()))
}

/// Lists the groups that are in one of `states`, or all groups if `states` is empty.
pub async fn group_ids(handle: &Handle, states: &[&str]) -> Result<Vec<StrBytes>, Unavailable> {
    let request = message!(ListGroupsRequest { states_filter: states.iter().map(|state| (*state).into()).collect() });
    let input = |context| Input::Coordinator(coordinator::Input::ListGroups(context));
    match submit(handle, LIST_GROUPS_VERSION, request, input).await? {
        Response::ListGroups(response) => Ok(response.groups.into_iter().map(|group| group.group_id).collect()),
        _ => Err(Unavailable::unexpected_reply("Response::ListGroups")),
    }
}

impl fmt::Display for Explanation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "{} ({}) is {}. {}", self.group, self.group_type, self.state, self.why)?;
        for diagnosis in &self.diagnoses {
            write!(out, "\n{diagnosis}")?;
        }
        let epoch_label = if self.group_type == GroupType::Classic.name() { "generation" } else { "epoch" };
        let sections: [(&str, Vec<String>); 10] = [
            ("Warnings", self.warnings.clone()),
            ("Waiting for", self.waits.clone()),
            ("Lag", self.lag.clone()),
            ("Members", self.members.iter().map(|member| member.line(epoch_label)).collect()),
            ("Tasks", self.tasks.iter().map(ToString::to_string).collect()),
            ("Partitions", self.partitions.iter().map(ToString::to_string).collect()),
            ("Deliveries", self.deliveries.iter().map(ToString::to_string).collect()),
            ("Last rejected join", self.refused_join.clone().into_iter().collect()),
            ("Recent changes", self.changes.clone()),
            ("Recent decisions", self.decisions.iter().map(|decision| decision.line(epoch_label)).collect()),
        ];
        for (title, lines) in sections.iter().filter(|(_, lines)| !lines.is_empty()) {
            writeln!(out, "\n{title}:")?;
            for line in lines {
                writeln!(out, "  {line}")?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for AssignedTasks {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tasks: Vec<String> =
            self.partitions.iter().map(|partition| format!("{}_{partition}", self.subtopology)).collect();
        write!(out, "{}: {} on {}", tasks.join(" "), self.role, self.member)?;
        if let Some(epoch @ 1..) = self.since_epoch {
            write!(out, " since epoch {epoch}")?;
        }
        Ok(())
    }
}

impl fmt::Display for AssignedPartitions {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partitions: Vec<String> =
            self.partitions.iter().map(|partition| format!("{}-{partition}", self.topic)).collect();
        write!(out, "{}: {}", partitions.join(" "), self.member)?;
        if let Some(epoch @ 1..) = self.since_epoch {
            write!(out, " since epoch {epoch}")?;
        }
        Ok(())
    }
}

impl fmt::Display for SharePartitionProgress {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, partition, start_offset, end_offset, lag, in_flight, returned } = self;
        write!(out, "{topic}-{partition}: start offset {start_offset}, log end offset {end_offset}, ")?;
        write!(out, "backlog {lag}, in flight {in_flight}, released {returned}")
    }
}

impl Decision {
    /// Formats the decision as one line. `epoch_label` is "epoch" or "generation".
    fn line(&self, epoch_label: &str) -> String {
        format!("{} ago, {epoch_label} {}: {}", self.ago, self.epoch, self.text)
    }
}
