//! Finds what a topology change means for an application's stores, internal topics and offsets.
//!
//! A topology lists only the topics of each subtopology. It does not show which input feeds which store, nor serdes,
//! partitioners or local files. A store is identified by its changelog topic. If that is a source topic, the store's
//! name is unknown.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{Finding, Kind};
use super::indexed::{Indexed, TopicRole};
use super::topic_offsets::TopicOffsets;
use crate::state::coordinator::streams::configure::ConfiguredSubtopologies;
use crate::types::{MetadataImage, TopicName};

/// Topics, each with the id of a subtopology that uses it.
type Topics<'a> = BTreeMap<&'a TopicName, &'a str>;

/// The topics that have one role, before and after the change.
struct Versions<'a> {
    old: Topics<'a>,
    new: Topics<'a>,
}

impl<'a> Versions<'a> {
    fn removed(&self) -> impl Iterator<Item = &'a TopicName> {
        self.old.keys().copied().filter(|topic| !self.new.contains_key(topic))
    }

    fn added(&self) -> impl Iterator<Item = &'a TopicName> {
        self.new.keys().copied().filter(|topic| !self.old.contains_key(topic))
    }

    /// Yields each kept topic with its old and its new subtopology.
    fn kept(&self) -> impl Iterator<Item = (&'a TopicName, (&'a str, &'a str))> {
        self.new.iter().filter_map(|(topic, to)| Some((*topic, (*self.old.get(topic)?, *to))))
    }
}

/// How the input topics of a store's subtopology change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Inputs {
    Same,
    Extended,
    /// At least one input is no longer among them.
    Replaced,
}

struct Comparison<'a> {
    before: &'a Indexed<'a>,
    after: &'a Indexed<'a>,
    offsets: &'a TopicOffsets,
    sources: Versions<'a>,
    stores: Versions<'a>,
    repartitions: Versions<'a>,
    /// The old and the new subtopology of every kept store.
    store_moves: BTreeMap<(&'a str, &'a str), Inputs>,
    /// The generated names that disappear, without their numbers.
    shifted_names: BTreeSet<(&'a str, &'a str)>,
}

/// Returns the findings, the most serious first.
pub(super) fn find<'a>(
    before: &'a Indexed<'a>,
    after: &'a Indexed<'a>,
    image: &MetadataImage,
    offsets: &'a TopicOffsets,
) -> Vec<Finding> {
    let roles = [TopicRole::Source, TopicRole::Changelog, TopicRole::RepartitionSource];
    let [sources, stores, repartitions] =
        roles.map(|role| Versions { old: before.topics(role), new: after.topics(role) });
    let store_moves = store_moves(before, after, &stores);
    let shifted_names = stores.removed().chain(repartitions.removed()).filter_map(without_generated_number).collect();
    let comparison = Comparison { before, after, offsets, sources, stores, repartitions, store_moves, shifted_names };

    let mut findings = wrong_partition_counts(&after.configured, image);
    comparison.kept_stores(image, &mut findings);
    comparison.removed_stores(&mut findings);
    comparison.added_stores(image, &mut findings);
    comparison.repartition_topics(&mut findings);
    findings.extend(comparison.sources.added().map(|topic| Kind::SourceAdded.of(topic)));
    findings.extend(comparison.sources.removed().map(|topic| Kind::SourceRemoved.of(topic)));
    findings.sort_by_key(Finding::severity);
    findings
}

fn store_moves<'a>(
    before: &Indexed<'a>,
    after: &Indexed<'a>,
    stores: &Versions<'a>,
) -> BTreeMap<(&'a str, &'a str), Inputs> {
    let (old_inputs, new_inputs) = (before.inputs(), after.inputs());
    let mut moves = BTreeMap::new();
    for (_, (from, to)) in stores.kept() {
        moves.entry((from, to)).or_insert_with(|| match (old_inputs.get(from), new_inputs.get(to)) {
            (old, new) if old == new => Inputs::Same,
            (Some(old), Some(new)) if old.is_subset(new) => Inputs::Extended,
            _ => Inputs::Replaced,
        });
    }
    moves
}

impl Comparison<'_> {
    fn is_source(&self, topic: &TopicName) -> bool {
        self.sources.old.contains_key(topic) || self.sources.new.contains_key(topic)
    }

    /// Whether the topic has a generated name, and another one of the same kind disappears.
    fn is_shifted(&self, topic: &TopicName) -> bool {
        without_generated_number(topic).is_some_and(|name| self.shifted_names.contains(&name))
    }

    fn kept_stores(&self, image: &MetadataImage, findings: &mut Vec<Finding>) {
        for (topic, (from, to)) in self.stores.kept() {
            if image.topic(topic).is_none() {
                findings.push(Kind::ChangelogEmpty.of(topic));
                continue;
            }
            let has_records = self.offsets.has_records(topic);
            let inputs = self.store_moves.get(&(from, to));
            if without_generated_number(topic).is_some() {
                let is_suspect = self.is_shifted(topic) || inputs == Some(&Inputs::Replaced);
                findings.push(Kind::GeneratedNameKept.of(topic).unsafe_if(has_records && is_suspect));
            }
            let differs = |config| self.before.config(topic, config) != self.after.config(topic, config);
            // A window store requests `delete`, with or without `compact`. Under that policy, key-value state expires.
            let is_key_value = |topology: &Indexed<'_>| topology.config(topic, "cleanup.policy") == Some("compact");
            if is_key_value(self.before) != is_key_value(self.after) {
                findings.push(Kind::PolicyChanged.of(topic).unsafe_if(has_records || is_key_value(self.after)));
            } else if ["cleanup.policy", "retention.ms", "min.compaction.lag.ms"].into_iter().any(differs) {
                findings.push(Kind::RetentionChanged.of(topic));
            }
            if inputs != Some(&Inputs::Same) {
                findings.push(Kind::InputsChanged.of(topic));
            }
            if from != to {
                let kind = if self.is_source(topic) { Kind::SourceTableMoved } else { Kind::StoreMoved };
                findings.push(kind.of(topic));
            }
        }
    }

    fn removed_stores(&self, findings: &mut Vec<Finding>) {
        let adds_changelog = self.stores.added().any(|topic| !self.is_source(topic));
        for topic in self.stores.removed() {
            if self.is_source(topic) {
                let sums = self.offsets.of(topic);
                let is_lost = adds_changelog && self.sources.new.contains_key(topic) && sums.position > sums.start;
                findings.push(Kind::SourceNoLongerChangelog.of(topic).unsafe_if(is_lost));
            } else {
                let kind = if adds_changelog { Kind::ChangelogReplaced } else { Kind::ChangelogUnused };
                findings.push(kind.of(topic).unsafe_if(adds_changelog && self.offsets.has_records(topic)));
            }
        }
    }

    fn added_stores(&self, image: &MetadataImage, findings: &mut Vec<Finding>) {
        let drops_state = self.stores.removed().any(|topic| !self.is_source(topic) && self.offsets.has_records(topic));
        for topic in self.stores.added() {
            findings.push(if self.is_source(topic) {
                let is_truncated = self.sources.old.contains_key(topic) && self.offsets.of(topic).start > 0;
                Kind::SourceBecomesChangelog.of(topic).unsafe_if(drops_state && is_truncated)
            } else if self.offsets.has_records(topic) {
                Kind::LeftoverRecords.of(topic)
            } else if image.topic(topic).is_some() {
                Kind::ChangelogReused.of(topic)
            } else {
                Kind::ChangelogEmpty.of(topic)
            });
        }
    }

    fn repartition_topics(&self, findings: &mut Vec<Finding>) {
        let rerouted = self.store_moves.iter().filter(|(_, inputs)| **inputs == Inputs::Replaced);
        let (left, entered): (BTreeSet<&str>, BTreeSet<&str>) = rerouted.map(|(ids, _)| *ids).unzip();
        // For each new subtopology, the old ones from which it has stores.
        let mut origins: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (from, to) in self.store_moves.keys() {
            origins.entry(to).or_default().push(from);
        }
        for topic in self.repartitions.removed() {
            let lag = self.offsets.lag(topic);
            findings.push(Kind::RepartitionUnused { lag }.of(topic).unsafe_if(lag > 0));
        }
        for (topic, (from, to)) in self.repartitions.kept() {
            let lag = self.offsets.lag(topic);
            let meets_other_store = origins.get(to).is_some_and(|origins| origins[..] != [from]);
            let is_suspect = self.is_shifted(topic) || meets_other_store || left.contains(from) || entered.contains(to);
            if lag > 0 {
                findings.push(Kind::RepartitionUnread { lag }.of(topic).unsafe_if(is_suspect));
            }
        }
        let leftovers = self.repartitions.added().filter(|topic| self.offsets.lag(topic) > 0);
        findings.extend(leftovers.map(|topic| Kind::LeftoverRecords.of(topic)));
    }
}

/// Splits a name such as `app-KSTREAM-REDUCE-STATE-STORE-0000000003-changelog` around the operator's ten-digit number.
fn without_generated_number(topic: &TopicName) -> Option<(&str, &str)> {
    let (prefix, rest) = topic.as_str().rsplit_once("-00000")?;
    let (digits, suffix) = rest.split_at_checked(5)?;
    let follows_operator = prefix.ends_with(|char: char| char.is_ascii_uppercase());
    (follows_operator && digits.bytes().all(|byte| byte.is_ascii_digit())).then_some((prefix, suffix))
}

/// Returns the internal topics that exist with another partition count than the subtopologies need.
pub(super) fn wrong_partition_counts(subtopologies: &ConfiguredSubtopologies, image: &MetadataImage) -> Vec<Finding> {
    let changelogs = subtopologies.values().flat_map(|subtopology| subtopology.changelog_topics.values());
    let repartitions = subtopologies.values().flat_map(|subtopology| subtopology.repartition_source_topics.values());
    let findings = changelogs.chain(repartitions).filter_map(|topic| {
        let (existing, needed) = (image.topic(&topic.name)?.partition_count, topic.partition_count);
        (existing != needed).then(|| Kind::WrongPartitionCount { existing, needed }.of(&topic.name))
    });
    findings.collect()
}
