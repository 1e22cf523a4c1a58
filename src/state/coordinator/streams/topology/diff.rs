//! Compares a group's stored topology with one that a member offers. Kafka has no counterpart.
//!
//! The result has a bounded size, because the coordinator keeps it for explanations.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use streamkeeper_base::types::printable::{EXCERPT_BYTES_MAX, abbreviated};
use streamkeeper_base::types::{CollectMap, MetadataImage, TopicName};

use super::hazards::{self, Hazard, HazardKind};
use super::indexed::{Indexed, TopicRole};
use super::topic_offsets::TopicOffsets;
use super::{checksum, copartitioned_topics};
use crate::coordinator::streams::configure::{ConfiguredSubtopologies, from_source_topics};
use crate::coordinator::streams::lineage::override_code;
use crate::coordinator::streams::records::{
    PreviousTopology, StreamsGroupLineageValue, StreamsGroupTopologyValue, TopicInfo,
};

/// The maximum number of entries in each list of a [`TopologyDiff`]. Further entries are only counted.
const ENTRIES_MAX: usize = 200;

/// How two topologies differ, and which data the change may lose or mix.
#[derive(Debug, PartialEq, Eq)]
pub struct TopologyDiff {
    pub differences: Bounded<Difference>,
    pub hazards: Bounded<Hazard>,
    /// Identifies the two topologies, the number of earlier changes and the data at stake. `None` without hazards.
    pub(crate) override_code: Option<String>,
    /// What the group remembers if it accepts the change.
    pub(crate) replaced: PreviousTopology,
}

/// The first entries of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bounded<T> {
    pub first: Vec<T>,
    pub omitted_count: usize,
}

/// One difference between two topologies. Long subtopology ids and settings are abbreviated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// An internal topic exists with another partition count than the topology needs.
    PartitionCount {
        topic: TopicName,
        existing: i32,
        needed: i32,
    },
    Epoch {
        from: i32,
        to: i32,
    },
    SubtopologyAdded(String),
    SubtopologyRemoved(String),
    TopicAdded {
        role: TopicRole,
        topic: TopicName,
        subtopology: String,
    },
    TopicRemoved {
        role: TopicRole,
        topic: TopicName,
        subtopology: String,
    },
    /// The topic has the same role in another subtopology.
    TopicMoved {
        role: TopicRole,
        topic: TopicName,
        from: String,
        to: String,
    },
    TaskCount {
        subtopology: String,
        from: i32,
        to: i32,
    },
    Copartitioning {
        subtopology: String,
    },
    /// The partition count, the replication factor or a config of an internal topic. `None` means not specified.
    TopicSetting {
        topic: TopicName,
        name: String,
        from: Option<String>,
        to: Option<String>,
    },
    /// Nothing differs but a source regex.
    Other,
}

impl fmt::Display for Difference {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PartitionCount { topic, existing, needed } => {
                write!(out, "Topic {topic} has a partition count of {existing}, but the topology needs {needed}.")
            }
            Self::Epoch { from, to } => write!(out, "The topology epoch changes from {from} to {to}."),
            Self::SubtopologyAdded(id) => write!(out, "Subtopology {id} is added."),
            Self::SubtopologyRemoved(id) => write!(out, "Subtopology {id} is removed."),
            Self::TopicAdded { role, topic, subtopology } => {
                write!(out, "{} {topic} is added to subtopology {subtopology}.", role_name(*role))
            }
            Self::TopicRemoved { role, topic, subtopology } => {
                write!(out, "{} {topic} is removed from subtopology {subtopology}.", role_name(*role))
            }
            Self::TopicMoved { role, topic, from, to } => {
                write!(out, "{} {topic} moves from subtopology {from} to {to}.", role_name(*role))
            }
            Self::TaskCount { subtopology, from, to } => {
                write!(out, "Subtopology {subtopology} needs a task count of {to}. The old topology would need {from}.")
            }
            Self::Copartitioning { subtopology } => {
                write!(out, "The copartitioned topics of subtopology {subtopology} change.")
            }
            Self::TopicSetting { topic, name, from, to } => {
                let from = from.as_deref().unwrap_or("the default");
                let to = to.as_deref().unwrap_or("the default");
                write!(
                    out,
                    "The requested {name} of topic {topic} changes from {from} to {to}. An existing topic is not altered."
                )
            }
            Self::Other => write!(out, "Only a source regex changes."),
        }
    }
}

const fn role_name(role: TopicRole) -> &'static str {
    match role {
        TopicRole::Source => "Source topic",
        TopicRole::RepartitionSink => "Repartition sink",
        TopicRole::RepartitionSource => "Repartition source",
        TopicRole::Changelog => "Changelog",
    }
}

impl TopologyDiff {
    /// While the group `is_running`, its repartition topics may yet be read, so their lag is not part of the code.
    pub(crate) fn new(
        (stored, lineage): (&StreamsGroupTopologyValue, &StreamsGroupLineageValue),
        offered: &StreamsGroupTopologyValue,
        image: &MetadataImage,
        offsets: &TopicOffsets,
        is_running: bool,
    ) -> Self {
        let before = Indexed::new(stored, image);
        let after = Indexed::new(offered, image);
        let mut differences = wrong_partition_counts(&after.configured, image);
        if stored.epoch != offered.epoch {
            differences.push(Difference::Epoch { from: stored.epoch, to: offered.epoch });
        }
        differences.extend(subtopology_differences(&before, &after));
        differences.extend(topic_differences(&before, &after));
        if lineage.is_topology_imported {
            differences.retain(|difference| !matches!(difference, Difference::Copartitioning { .. }));
        } else {
            differences.extend(setting_differences(&before, &after));
        }
        if differences.is_empty() {
            differences.push(Difference::Other);
        }
        let mut hazards = hazards::find(&before, &after, image, offsets);

        let roles = [TopicRole::Source, TopicRole::RepartitionSource];
        let inputs =
            [&before, &after].into_iter().flat_map(|it| roles.map(|role| it.topics(role).into_keys())).flatten();
        let commits = inputs.map(|topic| (topic, offsets.of(topic).commits_crc)).filter(|(_, crc)| *crc != 0);
        let offsets_checksum = checksum(commits.collect::<BTreeSet<_>>());
        // An imported topology has the same checksum as its original.
        let [old, new] = [(stored, &before), (offered, &after)].map(|(topology, indexed)| {
            let configs = indexed.internal_topics.values().map(|topic| BTreeSet::from_iter(&topic.topic_configs));
            checksum((topology.epoch, &indexed.users, configs.collect::<Vec<_>>()))
        });
        if let Some(previous) = lineage.previous_topology.filter(|previous| previous.checksum == new) {
            let only_removes = after.internal_topics.keys().all(|topic| before.internal_topics.contains_key(topic));
            let is_harmless = |hazard: &Hazard| only_removes && !after.internal_topics.contains_key(&hazard.topic);
            hazards.retain(|hazard| previous.offsets_checksum != offsets_checksum && !is_harmless(hazard));
        }

        // The code must outlast the running version, so it has only the offsets that this version does not move.
        let at_stake = hazards.iter().filter_map(|Hazard { topic, kind }| {
            let end = match kind {
                HazardKind::Unread { .. } if is_running => return None,
                HazardKind::Unread { .. } | HazardKind::Leftover => offsets.of(topic).end,
                _ => 0,
            };
            Some((topic, image.topic(topic).map(|topic| topic.id), end))
        });
        let at_stake: Vec<_> = at_stake.collect();
        Self {
            override_code: (!at_stake.is_empty()).then(|| override_code((old, new, lineage.change_count, &at_stake))),
            replaced: PreviousTopology { checksum: old, offsets_checksum },
            differences: Bounded::new(differences),
            hazards: Bounded::new(hazards),
        }
    }

    /// An upper bound on the memory of the diff. An entry has at most one topic name and three excerpts.
    pub(crate) fn bytes_max(&self) -> usize {
        const TOPIC_NAME_BYTES_MAX: usize = 249;
        let entry_bytes = size_of::<Difference>() + TOPIC_NAME_BYTES_MAX + 3 * EXCERPT_BYTES_MAX;
        size_of::<Self>() + (self.differences.first.len() + self.hazards.first.len()) * entry_bytes
    }
}

/// Returns the internal topics whose partition counts do not match those of the source topics, if there are any.
pub(crate) fn mismatched_topics(
    topology: &StreamsGroupTopologyValue,
    image: &MetadataImage,
) -> Option<Bounded<Difference>> {
    let wrong = wrong_partition_counts(&from_source_topics(topology, image)?, image);
    (!wrong.is_empty()).then(|| Bounded::new(wrong))
}

fn wrong_partition_counts(subtopologies: &ConfiguredSubtopologies, image: &MetadataImage) -> Vec<Difference> {
    let changelogs = subtopologies.values().flat_map(|subtopology| subtopology.changelog_topics.values());
    let repartitions = subtopologies.values().flat_map(|subtopology| subtopology.repartition_source_topics.values());
    let wrong = changelogs.chain(repartitions).filter_map(|topic| {
        let (existing, needed) = (image.topic(&topic.name)?.partition_count, topic.partition_count);
        (existing != needed).then(|| Difference::PartitionCount { topic: topic.name.clone(), existing, needed })
    });
    wrong.collect()
}

impl<T> Bounded<T> {
    fn new(mut entries: Vec<T>) -> Self {
        let omitted_count = entries.len().saturating_sub(ENTRIES_MAX);
        entries.truncate(ENTRIES_MAX);
        entries.shrink_to_fit();
        Self { first: entries, omitted_count }
    }

    /// One sentence for each entry, and one for those that are omitted.
    pub fn sentences(&self, sentence: impl Fn(&T) -> String) -> Vec<String> {
        let omitted = (self.omitted_count > 0).then(|| format!("… and {} more.", self.omitted_count));
        self.first.iter().map(sentence).chain(omitted).collect()
    }
}

/// Bounds a text that the client chose.
fn excerpt(text: &str) -> String {
    abbreviated(text, EXCERPT_BYTES_MAX).into_owned()
}

fn subtopology_differences(before: &Indexed<'_>, after: &Indexed<'_>) -> Vec<Difference> {
    let removed = before.subtopologies.keys().filter(|id| !after.subtopologies.contains_key(*id));
    let mut differences: Vec<Difference> = removed.map(|id| Difference::SubtopologyRemoved(excerpt(id))).collect();
    for (id, offered) in &after.subtopologies {
        let Some(stored) = before.subtopologies.get(id) else {
            differences.push(Difference::SubtopologyAdded(excerpt(id)));
            continue;
        };
        if let (Some(from), Some(to)) = (before.configured.get(*id), after.configured.get(*id))
            && from.task_count != to.task_count
        {
            let subtopology = excerpt(id);
            differences.push(Difference::TaskCount { subtopology, from: from.task_count, to: to.task_count });
        }
        if copartitioned_topics(stored) != copartitioned_topics(offered) {
            differences.push(Difference::Copartitioning { subtopology: excerpt(id) });
        }
    }
    differences
}

fn topic_differences<'a>(before: &Indexed<'a>, after: &Indexed<'a>) -> Vec<Difference> {
    let no_users = BTreeSet::new();
    let keys: BTreeSet<_> = before.users.keys().chain(after.users.keys()).copied().collect();
    let mut differences = Vec::new();
    for (role, topic) in keys {
        let old_users = before.users.get(&(role, topic)).unwrap_or(&no_users);
        let new_users = after.users.get(&(role, topic)).unwrap_or(&no_users);
        let removed: Vec<String> = old_users.difference(new_users).map(|id| excerpt(id)).collect();
        let added: Vec<String> = new_users.difference(old_users).map(|id| excerpt(id)).collect();
        if let ([from], [to]) = (removed.as_slice(), added.as_slice()) {
            differences.push(Difference::TopicMoved { role, topic: topic.clone(), from: from.clone(), to: to.clone() });
            continue;
        }
        for subtopology in removed {
            differences.push(Difference::TopicRemoved { role, topic: topic.clone(), subtopology });
        }
        for subtopology in added {
            differences.push(Difference::TopicAdded { role, topic: topic.clone(), subtopology });
        }
    }
    differences
}

fn setting_differences<'a>(before: &Indexed<'a>, after: &Indexed<'a>) -> Vec<Difference> {
    let mut differences = Vec::new();
    for (topic, offered) in &after.internal_topics {
        let Some(stored) = before.internal_topics.get(topic) else { continue };
        let old_settings = settings(stored);
        let new_settings = settings(offered);
        let names: BTreeSet<&str> = old_settings.keys().chain(new_settings.keys()).copied().collect();
        for name in names.into_iter().filter(|name| old_settings.get(name) != new_settings.get(name)) {
            differences.push(Difference::TopicSetting {
                topic: TopicName::clone(topic),
                name: excerpt(name),
                from: old_settings.get(name).map(|value| excerpt(value)),
                to: new_settings.get(name).map(|value| excerpt(value)),
            });
        }
    }
    differences
}

/// Returns everything that the topology specifies for an internal topic.
fn settings(topic: &TopicInfo) -> BTreeMap<&str, String> {
    let configs = topic.topic_configs.iter().map(|(name, value)| (name.as_str(), value.clone()));
    let mut settings: BTreeMap<&str, String> = configs.collect_map();
    if topic.partitions != 0 {
        settings.insert("partition count", topic.partitions.to_string());
    }
    if topic.replication_factor != 0 {
        settings.insert("replication factor", topic.replication_factor.to_string());
    }
    settings
}
