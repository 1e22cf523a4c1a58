//! Validates and converts the topology that a joining member sends (KIP-1071). Kafka's counterparts are
//! `StreamsTopology` and the request validation that precedes it.
//!
//! Checks that depend on the cluster's topics are in [`super::configure`].

pub(super) mod diff;
pub(super) mod hazards;
pub(super) mod indexed;
pub(super) mod topic_offsets;

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, Hash};

use crc32c::Crc32cHasher;
use streamkeeper_base::types::{ErrorCode, MetadataImage, TopicName};
use streamkeeper_protocol::StrBytes;
use streamkeeper_protocol::messages::streams_group_heartbeat_request as wire;

use self::indexed::Indexed;
use super::records::{CopartitionGroup, StreamsGroupTopologyValue, Subtopology, TopicInfo};
use crate::Limits;
use crate::coordinator::error::GroupError;
use crate::limits::TOPOLOGY_ELEMENTS_MAX;

/// A subtopology id is compared several times for each of its tasks. Kafka Streams uses small numbers.
const ID_BYTES_MAX: usize = 255;

/// Rejects a topology that is too large. This must precede the other checks, which cost more.
pub(crate) fn check_size(topology: &wire::Topology, limits: Limits) -> Result<(), GroupError> {
    let count: usize = topology.subtopologies.iter().map(element_count).sum();
    let max = limits.topology_elements;
    if count > max {
        let alternative = if count <= TOPOLOGY_ELEMENTS_MAX { ", or raise the broker's memory limit" } else { "" };
        return Err(invalid(format!(
            "The topology has {count} subtopologies, topics, topic configs and copartition entries, more than the \
             {max} that this broker supports. Split it into several applications{alternative}."
        )));
    }
    if topology.subtopologies.iter().any(|subtopology| subtopology.subtopology_id.len() > ID_BYTES_MAX) {
        return Err(invalid(format!("A subtopology id is longer than {ID_BYTES_MAX} bytes.")));
    }
    Ok(())
}

fn element_count(subtopology: &wire::Subtopology) -> usize {
    let names = [&subtopology.source_topics, &subtopology.source_topic_regex, &subtopology.repartition_sink_topics];
    let infos = subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics);
    let groups = subtopology.copartition_groups.iter().map(|group| {
        1 + group.source_topics.len() + group.source_topic_regex.len() + group.repartition_source_topics.len()
    });
    1 + infos.map(|info| 1 + info.topic_configs.len()).chain(groups).chain(names.map(Vec::len)).sum::<usize>()
}

/// Whether any subtopology has a source topic regex, which Kafka 4.4 does not support.
pub(crate) fn has_source_regex(topology: &wire::Topology) -> bool {
    topology.subtopologies.iter().any(|subtopology| !subtopology.source_topic_regex.is_empty())
}

/// Returns the name and count of the first changelog topic that specifies a partition count. Only the coordinator may
/// set that count.
pub(crate) fn changelog_with_partitions(topology: &wire::Topology) -> Option<(String, i32)> {
    let mut changelogs = topology.subtopologies.iter().flat_map(|subtopology| &subtopology.state_changelog_topics);
    let topic_with_count = changelogs.find(|topic| topic.partitions != 0)?;
    Some((topic_with_count.name.to_string(), topic_with_count.partitions))
}

/// Returns every topic name in the topology, including duplicates, for name validation and authorization.
pub fn all_topic_names(topology: &wire::Topology) -> impl Iterator<Item = &str> {
    topology.subtopologies.iter().flat_map(|subtopology| {
        let infos = subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics);
        let names = subtopology.source_topics.iter().chain(&subtopology.repartition_sink_topics);
        names.map(|name| &**name).chain(infos.map(|info| &*info.name))
    })
}

/// Validates a topology and converts it to the stored form. Subtopologies are sorted by id.
///
/// For most of the topologies rejected here, Kafka 4.4.0 returns `UNKNOWN_SERVER_ERROR`, which is fatal and gives no
/// reason.
pub(crate) fn from_wire(topology: &wire::Topology) -> Result<StreamsGroupTopologyValue, GroupError> {
    if topology.epoch < 0 {
        let text = format!("Topology epoch must be non-negative, but it is {}.", topology.epoch);
        return Err(GroupError::new(ErrorCode::InvalidRequest, text));
    }
    let mut ids = BTreeSet::new();
    for subtopology in &topology.subtopologies {
        let id = &*subtopology.subtopology_id;
        let is_new_id = ids.insert(id);
        if !is_new_id {
            return Err(invalid(format!("Subtopology {id} is defined more than once.")));
        }
        check_topic_infos(id, &subtopology.repartition_source_topics)?;
        check_topic_infos(id, &subtopology.state_changelog_topics)?;
        check_copartition_groups(subtopology)?;
    }
    let mut subtopologies: Vec<Subtopology> = topology.subtopologies.iter().map(stored_subtopology).collect();
    subtopologies.sort_by(|left, right| left.subtopology_id.cmp(&right.subtopology_id));
    Ok(StreamsGroupTopologyValue { epoch: topology.epoch, topology_id: None, subtopologies })
}

/// Whether `requested` is the same topology as the group's `stored` one. The order of a list has no meaning.
///
/// The draft dialect has no replication factors or copartition groups. If `stored` came from the draft, the comparison
/// ignores them.
pub(crate) fn is_same(requested: &StreamsGroupTopologyValue, stored: &StreamsGroupTopologyValue) -> bool {
    let is_from_draft = stored.topology_id.is_some() && stored.subtopologies.iter().all(is_draft_form);
    requested.epoch == stored.epoch && unordered(requested, is_from_draft) == unordered(stored, is_from_draft)
}

/// Whether two topologies are equal when reduced to the fields of the draft dialect. Epochs are ignored.
pub(crate) fn is_same_in_draft_form(requested: &StreamsGroupTopologyValue, stored: &StreamsGroupTopologyValue) -> bool {
    unordered(requested, true) == unordered(stored, true)
}

/// Whether two topologies have the same topics in the same places.
pub(crate) fn has_same_topics(requested: &StreamsGroupTopologyValue, stored: &StreamsGroupTopologyValue) -> bool {
    let no_topics = MetadataImage::default();
    Indexed::new(requested, &no_topics).users == Indexed::new(stored, &no_topics).users
}

pub(crate) fn checksum(value: impl Hash) -> u32 {
    u32::try_from(BuildHasherDefault::<Crc32cHasher>::default().hash_one(value)).expect("a CRC-32 has 32 bits")
}

/// Whether the subtopology uses only fields that the draft dialect has.
fn is_draft_form(subtopology: &Subtopology) -> bool {
    subtopology.copartition_groups.is_empty() && subtopology.internal_topics().all(|info| info.replication_factor == 0)
}

/// Returns what the client has sent, with a set for each list. Instances of one application can order the lists
/// differently.
fn unordered(topology: &StreamsGroupTopologyValue, only_draft_fields: bool) -> BTreeSet<impl Ord> {
    let subtopologies = topology.subtopologies.iter().map(move |subtopology| {
        let names = [&subtopology.source_topics, &subtopology.repartition_sink_topics].map(BTreeSet::from_iter);
        let internal = [&subtopology.repartition_source_topics, &subtopology.state_changelog_topics].map(|infos| {
            let settings = infos.iter().map(|info| {
                let replication_factor = if only_draft_fields { 0 } else { info.replication_factor };
                (&info.name, info.partitions, replication_factor, BTreeSet::from_iter(&info.topic_configs))
            });
            settings.collect::<BTreeSet<_>>()
        });
        let copartitioned = if only_draft_fields { BTreeSet::new() } else { copartitioned_topics(subtopology) };
        let regexes = BTreeSet::from_iter(&subtopology.source_topic_regex);
        (&subtopology.subtopology_id, names, regexes, internal, copartitioned)
    });
    subtopologies.collect()
}

/// Returns the copartition groups by topic name, because their indexes depend on the order of the topics.
fn copartitioned_topics(subtopology: &Subtopology) -> BTreeSet<BTreeSet<&TopicName>> {
    subtopology.copartition_groups.iter().map(|group| subtopology.topics_of(group)).collect()
}

/// The topics whose existence and partition counts matter: sources, repartition sources and changelogs.
pub(crate) fn required_topics(topology: &StreamsGroupTopologyValue) -> BTreeSet<TopicName> {
    let names = topology
        .subtopologies
        .iter()
        .flat_map(|subtopology| subtopology.sources().chain(subtopology.internal_topics().map(|info| &info.name)));
    names.cloned().collect()
}

fn invalid(text: String) -> GroupError {
    GroupError::new(ErrorCode::StreamsInvalidTopology, text)
}

fn check_topic_infos(subtopology: &str, topics: &[wire::TopicInfo]) -> Result<(), GroupError> {
    let mut names = BTreeSet::new();
    for topic in topics {
        let name = &*topic.name;
        let is_new_name = names.insert(name);
        if !is_new_name {
            return Err(invalid(format!("Topic {name} is listed more than once in subtopology {subtopology}.")));
        }
        if topic.partitions < 0 {
            let count = topic.partitions;
            return Err(invalid(format!(
                "Number of partitions of topic {name} must not be negative, but it is {count}."
            )));
        }
    }
    Ok(())
}

/// Checks that the indexes in each copartition group are within the subtopology's topic lists.
fn check_copartition_groups(subtopology: &wire::Subtopology) -> Result<(), GroupError> {
    let id = &*subtopology.subtopology_id;
    for group in &subtopology.copartition_groups {
        check_indexes(id, "source topics", &group.source_topics, &subtopology.source_topics)?;
        check_indexes(id, "source topic regexes", &group.source_topic_regex, &subtopology.source_topic_regex)?;
        let repartition_topics = &subtopology.repartition_source_topics;
        check_indexes(id, "repartition source topics", &group.repartition_source_topics, repartition_topics)?;
    }
    Ok(())
}

fn check_indexes<T>(id: &str, list_name: &str, indexes: &[i16], list: &[T]) -> Result<(), GroupError> {
    let count = list.len();
    for index in indexes {
        let is_in_range = usize::try_from(*index).is_ok_and(|index| index < count);
        if !is_in_range {
            return Err(invalid(format!(
                "A copartition group of subtopology {id} refers to index {index} of its {list_name}, of which there are {count}."
            )));
        }
    }
    Ok(())
}

fn stored_subtopology(subtopology: &wire::Subtopology) -> Subtopology {
    let stored_group = |group: &wire::CopartitionGroup| CopartitionGroup {
        source_topics: group.source_topics.clone(),
        source_topic_regex: group.source_topic_regex.clone(),
        repartition_source_topics: group.repartition_source_topics.clone(),
    };
    Subtopology {
        subtopology_id: (&*subtopology.subtopology_id).into(),
        source_topics: stored_names(&subtopology.source_topics),
        source_topic_regex: subtopology.source_topic_regex.iter().map(ToString::to_string).collect(),
        matched_topics: Vec::new(),
        state_changelog_topics: subtopology.state_changelog_topics.iter().map(stored_topic).collect(),
        repartition_sink_topics: stored_names(&subtopology.repartition_sink_topics),
        repartition_source_topics: subtopology.repartition_source_topics.iter().map(stored_topic).collect(),
        copartition_groups: subtopology.copartition_groups.iter().map(stored_group).collect(),
    }
}

fn stored_names(names: &[StrBytes]) -> Vec<TopicName> {
    names.iter().map(|name| TopicName::from(&**name)).collect()
}

fn stored_topic(topic: &wire::TopicInfo) -> TopicInfo {
    let configs = topic.topic_configs.iter().map(|config| (config.key.to_string(), config.value.to_string()));
    TopicInfo {
        name: TopicName::from(&*topic.name),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        topic_configs: configs.collect(),
    }
}

#[cfg(test)]
mod tests;
