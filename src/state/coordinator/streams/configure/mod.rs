//! Configures a topology against the cluster's topics (KIP-1071): computes the task counts and the partition counts of
//! internal topics, and finds missing or incorrectly partitioned topics.
//!
//! Kafka's counterparts are `InternalTopicManager`, `ConfiguredTopology` and `ConfiguredSubtopology`. The result is
//! soft state. It is recomputed after a restart and whenever the metadata hash changes.

mod copartition;
mod counts;
mod internal;
mod repartition;
#[cfg(test)]
pub(crate) mod testing;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use streamkeeper_base::types::{ErrorCode, MetadataImage, TopicName};

use self::counts::PartitionCounts;
use super::group::NO_TOPOLOGY_EPOCH;
use super::hash::metadata_hash;
use super::records::{StreamsGroupTopologyValue, Subtopology};
use super::source_regex;
use super::status::Status;
use super::tasks::SubtopologyId;
use crate::coordinator::InternalTopic;
use crate::coordinator::error::GroupError;

/// The maximum number of tasks in a topology. The limit keeps an assignment from blocking the sequencer for long.
pub(crate) const TASKS_MAX: i64 = 200_000;

/// The configured subtopologies of a topology, by id.
pub(crate) type ConfiguredSubtopologies = BTreeMap<SubtopologyId, ConfiguredSubtopology>;

/// A topology configured against one metadata image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConfiguredTopology {
    pub(crate) topology_epoch: i32,
    /// The metadata hash of the topics it was configured against.
    pub(crate) metadata_hash: i64,
    /// `None` if the group has no topology, or if there is a problem other than missing internal topics.
    pub(crate) subtopologies: Option<ConfiguredSubtopologies>,
    /// The first problem found.
    pub(crate) problem: Option<TopicProblem>,
    /// The internal topics to create, sorted by name.
    pub(crate) missing_internal: Vec<InternalTopic>,
}

/// A subtopology with all partition counts resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConfiguredSubtopology {
    /// The number of tasks, which is the highest partition count among the input topics.
    pub(crate) task_count: i32,
    /// Whether the subtopology has changelog topics. Only stateful tasks can have standbys.
    pub(crate) is_stateful: bool,
    /// The external source topics.
    pub(crate) source_topics: BTreeSet<TopicName>,
    /// The repartition topics that the subtopology reads.
    pub(crate) repartition_source_topics: BTreeMap<TopicName, InternalTopic>,
    /// The repartition topics that the subtopology writes.
    pub(crate) repartition_sink_topics: BTreeSet<TopicName>,
    /// The changelog topics of its state stores.
    pub(crate) changelog_topics: BTreeMap<TopicName, InternalTopic>,
}

/// A problem that prevents task assignment. It is reported to every member as a status and can be temporary, for
/// example until a topic is created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicProblem {
    /// `MissingSourceTopics`, `IncorrectlyPartitionedTopics` or `MissingInternalTopics`.
    pub(crate) status: Status,
    /// The status detail, in Kafka's wording.
    pub(crate) detail: String,
}

impl ConfiguredTopology {
    /// Returns the placeholder for a group that has no topology yet.
    pub(crate) fn absent() -> Self {
        Self {
            topology_epoch: NO_TOPOLOGY_EPOCH,
            metadata_hash: 0,
            subtopologies: None,
            problem: None,
            missing_internal: Vec::new(),
        }
    }

    /// Whether tasks can be assigned.
    pub(crate) fn is_ready(&self) -> bool {
        self.problem.is_none() && self.subtopologies.is_some()
    }

    /// Returns the number of tasks in all subtopologies.
    pub(crate) fn total_task_count(&self) -> usize {
        let subtopologies = self.subtopologies.iter().flat_map(BTreeMap::values);
        subtopologies.map(|subtopology| usize::try_from(subtopology.task_count).unwrap_or(0)).sum()
    }

    /// Returns the task count of a subtopology, or `None` if it is unknown or not configured.
    pub(crate) fn task_count(&self, subtopology: &str) -> Option<i32> {
        let subtopologies = self.subtopologies.as_ref()?;
        subtopologies.get(subtopology).map(|configured| configured.task_count)
    }
}

/// Configures a topology against the topics in `image`. An error means that the topology itself is invalid, regardless
/// of which topics exist.
pub(crate) fn configure(
    topology: &StreamsGroupTopologyValue,
    image: &MetadataImage,
) -> Result<ConfiguredTopology, GroupError> {
    let mut configured = ConfiguredTopology {
        topology_epoch: topology.epoch,
        metadata_hash: metadata_hash(topology, image),
        ..ConfiguredTopology::absent()
    };
    match configure_subtopologies(topology, image) {
        Ok(subtopologies) => match internal::missing(&subtopologies, image) {
            Ok(missing) => {
                configured.subtopologies = Some(subtopologies);
                configured.problem = internal::missing_problem(&missing);
                configured.missing_internal = missing;
            }
            Err(problem) => configured.problem = Some(problem),
        },
        Err(ConfigureError::Topics(problem)) => configured.problem = Some(problem),
        Err(ConfigureError::Topology(error)) => return Err(error),
    }
    Ok(configured)
}

/// Returns the subtopologies as they would be if no internal topic existed yet, or `None` if the topology is invalid or
/// its source topics are not ready. An existing repartition topic would hide the counts that later subtopologies need.
pub(crate) fn from_source_topics(
    topology: &StreamsGroupTopologyValue,
    image: &MetadataImage,
) -> Option<ConfiguredSubtopologies> {
    let mut sources = MetadataImage::default();
    for name in topology.subtopologies.iter().flat_map(Subtopology::sources) {
        sources.topics.insert(name.clone(), Arc::clone(image.topic(name)?));
    }
    configure_subtopologies(topology, &sources).ok()
}

/// Runs the configuration steps. Their order determines which problem is reported when there are several.
fn configure_subtopologies(
    topology: &StreamsGroupTopologyValue,
    image: &MetadataImage,
) -> Result<ConfiguredSubtopologies, ConfigureError> {
    // Kafka processes subtopologies in id order. A topology from a request is already sorted, but a stored one may not
    // be.
    let mut by_id: Vec<&Subtopology> = topology.subtopologies.iter().collect();
    by_id.sort_by_key(|subtopology| &subtopology.subtopology_id);

    check_source_topics(&by_id, image)?;
    let mut counts = PartitionCounts::new(image);
    repartition::compute_counts(&by_id, &mut counts)?;
    copartition::enforce(&by_id, &mut counts)?;
    let mut configured = ConfiguredSubtopologies::new();
    for subtopology in &by_id {
        configured.insert(subtopology.subtopology_id.clone(), internal::configure_one(subtopology, &counts)?);
    }

    let task_count: i64 = configured.values().map(|subtopology| i64::from(subtopology.task_count)).sum();
    if task_count > TASKS_MAX {
        let text = format!("The topology has {task_count} tasks, more than the {TASKS_MAX} that are supported.");
        return Err(invalid(text));
    }
    Ok(configured)
}

fn check_source_topics(subtopologies: &[&Subtopology], image: &MetadataImage) -> Result<(), ConfigureError> {
    let sources = subtopologies.iter().flat_map(|subtopology| subtopology.sources());
    let missing: BTreeSet<&TopicName> = sources.filter(|topic| image.topic(topic).is_none()).collect();
    let problem = |detail| Err(ConfigureError::Topics(TopicProblem { status: Status::MissingSourceTopics, detail }));
    if !missing.is_empty() {
        return problem(format!("Source topics {} are missing.", summarize_topics(missing)));
    }
    if let Some(pattern) = subtopologies.iter().find_map(|subtopology| source_regex::unmatched_regex(subtopology)) {
        return problem(format!("Source topics that match {pattern} are missing."));
    }
    Ok(())
}

/// The reason configuration stopped.
#[derive(Debug, PartialEq, Eq)]
enum ConfigureError {
    /// Topics are missing or incorrectly partitioned. Reported as a status.
    Topics(TopicProblem),
    /// The topology itself is invalid. Reported as an error.
    Topology(GroupError),
}

fn invalid(text: impl Into<String>) -> ConfigureError {
    ConfigureError::Topology(GroupError::new(ErrorCode::StreamsInvalidTopology, text))
}

fn incorrectly_partitioned(detail: String) -> TopicProblem {
    TopicProblem { status: Status::IncorrectlyPartitionedTopics, detail }
}

/// Lists the first three topics and counts the rest. `topics` must be sorted.
fn summarize_topics<'a>(topics: impl IntoIterator<Item = &'a TopicName>) -> String {
    const LISTED_MAX: usize = 3;
    let mut topics = topics.into_iter();
    let listed: Vec<&str> = topics.by_ref().take(LISTED_MAX).map(TopicName::as_str).collect();
    match topics.count() {
        0 => listed.join(", "),
        more => format!("{} and {more} additional topics", listed.join(", ")),
    }
}

#[cfg(test)]
mod tests;
