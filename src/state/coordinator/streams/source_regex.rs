//! Resolves source topic regexes, which only the KIP-1071 draft dialect supports.
//!
//! The matching topics are stored with the topology, because offset commits and offset expiry depend on them. The first
//! heartbeat after a topic is created or deleted resolves the regexes again.

use std::collections::BTreeSet;

use regex::{Regex, RegexBuilder};
use streamkeeper_base::types::{Authorizer, ErrorCode, MetadataImage, TopicName};

use super::records::{StreamsGroupTopologyValue, Subtopology};
use crate::coordinator::GroupError;

/// The maximum size of a compiled regex, in bytes.
const PATTERN_BYTES_MAX: usize = 64 * 1024;
/// The maximum number of regexes in a topology. Each one is matched against every topic in the cluster.
const PATTERNS_MAX: usize = 20;

/// Rejects a topology with too many regexes, or with one that is invalid or too complex.
pub(super) fn check(topology: &StreamsGroupTopologyValue) -> Result<(), GroupError> {
    let reject = |text| Err(GroupError::new(ErrorCode::StreamsInvalidTopology, text));
    let patterns: Vec<&String> =
        topology.subtopologies.iter().flat_map(|subtopology| &subtopology.source_topic_regex).collect();
    if patterns.len() > PATTERNS_MAX {
        return reject(format!(
            "The topology has {} source topic patterns, more than the {PATTERNS_MAX} that are supported.",
            patterns.len()
        ));
    }

    for pattern in patterns {
        let Err(error) = compile_anchored(pattern) else { continue };
        if matches!(error, regex::Error::CompiledTooBig(_)) {
            return reject(format!("The source topic pattern {pattern} is too complex."));
        }
        return reject(format!(
            "The source topic pattern {pattern} is not a valid regular expression; look-around and back-references are not supported."
        ));
    }
    Ok(())
}

/// Returns the topology with its regexes resolved against `image`, or `None` if the matching topics are unchanged.
pub(super) fn resolve(
    topology: &StreamsGroupTopologyValue,
    image: &MetadataImage,
    authorizer: &Authorizer,
) -> Option<StreamsGroupTopologyValue> {
    if topology.subtopologies.iter().all(|subtopology| subtopology.source_topic_regex.is_empty()) {
        return None;
    }
    let internal: BTreeSet<&TopicName> = topology.subtopologies.iter().flat_map(internal_topics).collect();
    let mut next = topology.clone();
    for subtopology in &mut next.subtopologies {
        let patterns: Vec<Regex> =
            subtopology.source_topic_regex.iter().filter_map(|pattern| compile_anchored(pattern).ok()).collect();
        let explicit: BTreeSet<&TopicName> = subtopology.source_topics.iter().collect();
        let is_source = |topic: &&TopicName| {
            patterns.iter().any(|pattern| pattern.is_match(topic))
                && !internal.contains(topic)
                && !explicit.contains(topic)
                && authorizer.can_describe_topic(topic)
        };
        subtopology.matched_topics =
            if patterns.is_empty() { Vec::new() } else { image.topics.keys().filter(is_source).cloned().collect() };
    }
    if next == *topology { None } else { Some(next) }
}

/// Returns the subtopology's first regex if the subtopology has no input topics. The inputs include the topics that
/// matched a regex, so the returned regex matched nothing.
pub(super) fn unmatched_regex(subtopology: &Subtopology) -> Option<&str> {
    let has_input = subtopology.inputs().next().is_some();
    if has_input {
        return None;
    }
    subtopology.source_topic_regex.first().map(String::as_str)
}

/// Returns the subtopology's internal topics, which never count as source topics even if a regex matches them.
fn internal_topics(subtopology: &Subtopology) -> impl Iterator<Item = &TopicName> {
    subtopology.internal_topics().map(|info| &info.name).chain(&subtopology.repartition_sink_topics)
}

/// Compiles a regex that must match the whole topic name.
fn compile_anchored(pattern: &str) -> Result<Regex, regex::Error> {
    let build = |pattern: &str| RegexBuilder::new(pattern).size_limit(PATTERN_BYTES_MAX).build();
    // Compile the bare pattern first, because the parentheses added for anchoring would make an invalid one such as
    // `a)(b` valid.
    build(pattern)?;
    build(&format!("^(?:{pattern})$"))
}
