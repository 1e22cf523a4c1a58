//! Builds the configured subtopologies and compares their internal topics with the existing ones. Kafka's counterparts
//! are `ChangelogTopics` and the last steps of `InternalTopicManager`.

use std::collections::BTreeMap;

use streamkeeper_base::types::{CollectMap, MetadataImage, TopicName};

use super::counts::PartitionCounts;
use super::{ConfigureError, ConfiguredSubtopology, TopicProblem, incorrectly_partitioned, invalid, summarize_topics};
use crate::coordinator::InternalTopic;
use crate::coordinator::streams::records::{Subtopology, TopicInfo};
use crate::coordinator::streams::status::Status;
use crate::coordinator::streams::tasks::SubtopologyId;

/// Builds a configured subtopology from the computed partition counts.
pub(super) fn configure_one(
    subtopology: &Subtopology,
    counts: &PartitionCounts<'_>,
) -> Result<ConfiguredSubtopology, ConfigureError> {
    let Some(task_count) = subtopology.inputs().filter_map(|topic| counts.get(topic)).max() else {
        let id = &subtopology.subtopology_id;
        return Err(invalid(format!("No source topics found for subtopology {id}")));
    };
    let repartition = |info: &TopicInfo| {
        let count = match info.partitions {
            0 => counts.computed(&info.name).expect("`compute_counts` has given every repartition topic a count"),
            fixed => fixed,
        };
        (info.name.clone(), internal_topic(info, count))
    };
    let changelog = |info: &TopicInfo| (info.name.clone(), internal_topic(info, task_count));
    Ok(ConfiguredSubtopology {
        task_count,
        is_stateful: !subtopology.state_changelog_topics.is_empty(),
        source_topics: subtopology.sources().cloned().collect(),
        repartition_source_topics: subtopology.repartition_source_topics.iter().map(repartition).collect_map(),
        repartition_sink_topics: subtopology.repartition_sink_topics.iter().cloned().collect(),
        changelog_topics: subtopology.state_changelog_topics.iter().map(changelog).collect_map(),
    })
}

fn internal_topic(info: &TopicInfo, partition_count: i32) -> InternalTopic {
    InternalTopic {
        name: info.name.clone(),
        partition_count,
        replication_factor: info.replication_factor,
        configs: info.topic_configs.iter().cloned().collect_map(),
    }
}

/// Returns the internal topics to create, sorted by name. Fails if an existing internal topic has the wrong partition
/// count.
pub(super) fn missing(
    subtopologies: &BTreeMap<SubtopologyId, ConfiguredSubtopology>,
    image: &MetadataImage,
) -> Result<Vec<InternalTopic>, TopicProblem> {
    let internal_topics = subtopologies.values().flat_map(|subtopology| {
        subtopology.repartition_source_topics.values().chain(subtopology.changelog_topics.values())
    });
    let expected: BTreeMap<&TopicName, &InternalTopic> =
        internal_topics.map(|topic| (&topic.name, topic)).collect_map();
    let mut missing = Vec::new();
    for (name, topic) in expected {
        let Some(existing) = image.topic(name) else {
            missing.push(topic.clone());
            continue;
        };
        if existing.partition_count != topic.partition_count {
            return Err(incorrectly_partitioned(format!(
                "Existing topic {name} has different number of partitions: expected {}, found {}",
                topic.partition_count, existing.partition_count
            )));
        }
    }
    Ok(missing)
}

/// Returns the `MISSING_INTERNAL_TOPICS` problem, or `None` if no topic is missing.
pub(super) fn missing_problem(missing: &[InternalTopic]) -> Option<TopicProblem> {
    if missing.is_empty() {
        return None;
    }
    let detail = format!("Internal topics are missing: {}", summarize_topics(missing.iter().map(|topic| &topic.name)));
    Some(TopicProblem { status: Status::MissingInternalTopics, detail })
}
