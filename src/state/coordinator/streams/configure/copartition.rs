//! Enforces that copartitioned topics have equal partition counts. Kafka's counterpart is
//! `CopartitionedTopicsEnforcer`.
//!
//! External source topics determine the count. Repartition topics are adjusted to match, unless the topology fixes
//! their count.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::TopicName;

use super::counts::PartitionCounts;
use super::{ConfigureError, incorrectly_partitioned, invalid};
use crate::coordinator::streams::records::Subtopology;

/// Checks every copartition group and adjusts the partition counts of its repartition topics.
pub(super) fn enforce<'a>(
    subtopologies: &[&'a Subtopology],
    counts: &mut PartitionCounts<'a>,
) -> Result<(), ConfigureError> {
    let mut repartition: BTreeMap<&TopicName, IsFixed> = BTreeMap::new();
    for info in subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics) {
        *repartition.entry(&info.name).or_default() |= info.partitions != 0;
    }
    for subtopology in subtopologies {
        for group in &subtopology.copartition_groups {
            enforce_group(&subtopology.topics_of(group), &repartition, counts)?;
        }
    }
    Ok(())
}

/// Whether the topology specifies a repartition topic's partition count.
type IsFixed = bool;

fn enforce_group<'a>(
    group: &BTreeSet<&'a TopicName>,
    repartition: &BTreeMap<&'a TopicName, IsFixed>,
    counts: &mut PartitionCounts<'a>,
) -> Result<(), ConfigureError> {
    let mut external = BTreeMap::new();
    let mut internal = BTreeMap::new();
    let mut fixed = BTreeMap::new();
    for topic in group {
        let Some(count) = counts.get(topic) else { continue };
        let Some(is_fixed) = repartition.get(topic) else {
            external.insert(*topic, count);
            continue;
        };
        internal.insert(*topic, count);
        if *is_fixed {
            fixed.insert(*topic, count);
        }
    }

    // External topics take precedence, then repartition topics with a fixed count, then the largest computed count.
    let mut required = equal_count(&external).map_err(|CountMismatch| mismatch_error(&external))?;
    if required.is_none() {
        required = equal_count(&fixed).map_err(|CountMismatch| mismatch_error(&internal))?;
    }
    if required.is_none() {
        required = max_partition_count(&internal)?;
    }
    let Some(required) = required else { return Ok(()) };

    if let Some((topic, count)) = fixed.iter().find(|(_, count)| **count != required) {
        return Err(ConfigureError::Topics(incorrectly_partitioned(format!(
            "Number of partitions [{count}] of repartition topic [{topic}] \
             doesn't match number of partitions [{required}] of the source topic."
        ))));
    }
    for topic in internal.keys() {
        counts.set(topic, required);
    }
    Ok(())
}

struct CountMismatch;

/// Returns the partition count that all `topics` share, or `None` if `topics` is empty.
fn equal_count(topics: &BTreeMap<&TopicName, i32>) -> Result<Option<i32>, CountMismatch> {
    let first = topics.values().next().copied();
    if topics.values().all(|count| Some(*count) == first) { Ok(first) } else { Err(CountMismatch) }
}

fn max_partition_count(topics: &BTreeMap<&TopicName, i32>) -> Result<Option<i32>, ConfigureError> {
    match topics.values().max() {
        None => Ok(None),
        Some(0) => {
            let names: Vec<&str> = topics.keys().map(|topic| topic.as_str()).collect();
            let names = names.join(", ");
            Err(invalid(format!("All topics in the copartition group had undefined partition number: [{names}]")))
        }
        Some(count) => Ok(Some(*count)),
    }
}

fn mismatch_error(topics: &BTreeMap<&TopicName, i32>) -> ConfigureError {
    let entries: Vec<String> = topics.iter().map(|(topic, count)| format!("{topic}={count}")).collect();
    let joined = entries.join(", ");
    ConfigureError::Topics(incorrectly_partitioned(format!(
        "Following topics do not have the same number of partitions: [{{{joined}}}]"
    )))
}
