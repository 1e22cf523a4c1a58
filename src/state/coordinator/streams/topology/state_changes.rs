//! Finds what a topology change means for an application's stores, internal topics and offsets.

use std::collections::{BTreeMap, BTreeSet};

use super::diff::{Indexed, TopicRole, excerpt};
use crate::types::{MetadataImage, TopicName};

/// One consequence of a topology change. A store is identified by its changelog topic.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum StateChange {
    /// An internal topic exists with another partition count than the offered topology needs. It `is_input` if it is
    /// also a source topic, as the changelog of an optimized table is.
    WrongPartitionCount {
        topic: TopicName,
        existing: i32,
        needed: i32,
        is_input: bool,
    },
    /// Nothing uses this changelog any more. `renamed_to` is the new changelog that seems to replace it.
    StoreOrphaned {
        topic: TopicName,
        renamed_to: Option<TopicName>,
    },
    /// Nothing uses this repartition topic any more.
    RepartitionOrphaned(TopicName),
    /// The store moves to another subtopology. Its task ids change, and with them its local directories.
    StoreMoved {
        topic: TopicName,
        from: String,
        to: String,
    },
    /// The store's changelog does not exist, because the store is new or the topic was deleted.
    StoreStartsEmpty(TopicName),
    /// The store is new, but its changelog exists, for example after a rollback. Unless it `is_input`, it is stale.
    StoreRestored {
        topic: TopicName,
        is_input: bool,
    },
    SourceAdded(TopicName),
    SourceRemoved(TopicName),
}

/// Topics, each with the id of a subtopology that uses it.
type Topics<'a> = BTreeMap<&'a TopicName, &'a str>;

/// Returns the consequences, the most serious first.
pub(super) fn find<'a>(before: &Indexed<'a>, after: &Indexed<'a>, image: &MetadataImage) -> Vec<StateChange> {
    let old_sources = before.topics(TopicRole::Source);
    let new_sources = after.topics(TopicRole::Source);
    let inputs: BTreeSet<&TopicName> = old_sources.keys().chain(new_sources.keys()).copied().collect();
    let old_stores = before.topics(TopicRole::Changelog);
    let new_stores = after.topics(TopicRole::Changelog);
    let old_repartitions = before.topics(TopicRole::RepartitionSource);
    let new_repartitions = after.topics(TopicRole::RepartitionSource);
    let is_orphaned = |topic: &TopicName| {
        let is_used = inputs.contains(topic) || new_stores.contains_key(topic) || new_repartitions.contains_key(topic);
        !is_used && image.topic(topic).is_some()
    };

    let mut changes = wrong_partition_counts(after, &inputs, image);
    let added_stores = without(&new_stores, &old_stores);
    let renames = renames(&without(&old_stores, &new_stores), &added_stores);
    for topic in old_stores.keys().copied().filter(|topic| is_orphaned(topic)) {
        let renamed_to = renames.get(topic).copied().cloned();
        changes.push(StateChange::StoreOrphaned { topic: topic.clone(), renamed_to });
    }
    let orphaned = old_repartitions.keys().copied().filter(|topic| is_orphaned(topic));
    changes.extend(orphaned.cloned().map(StateChange::RepartitionOrphaned));
    for (topic, to) in &new_stores {
        let topic = TopicName::clone(topic);
        let Some(changelog) = image.topic(&topic) else {
            changes.push(StateChange::StoreStartsEmpty(topic));
            continue;
        };
        let is_usable = after.configured.get(*to).is_none_or(|owner| owner.task_count == changelog.partition_count);
        if !is_usable {
            continue;
        }
        match old_stores.get(&topic) {
            Some(from) if from == to => {}
            Some(from) => changes.push(StateChange::StoreMoved { from: excerpt(from), to: excerpt(to), topic }),
            None => changes.push(StateChange::StoreRestored { is_input: inputs.contains(&topic), topic }),
        }
    }
    changes.extend(without(&new_sources, &old_sources).into_keys().cloned().map(StateChange::SourceAdded));
    let removed_sources = without(&old_sources, &new_sources).into_keys().filter(|topic| image.topic(topic).is_some());
    changes.extend(removed_sources.cloned().map(StateChange::SourceRemoved));
    changes
}

fn without<'a>(topics: &Topics<'a>, excluded: &Topics<'a>) -> Topics<'a> {
    let mut remaining = topics.clone();
    remaining.retain(|topic, _| !excluded.contains_key(topic));
    remaining
}

fn wrong_partition_counts(
    offered: &Indexed<'_>,
    inputs: &BTreeSet<&TopicName>,
    image: &MetadataImage,
) -> Vec<StateChange> {
    let mut changes = Vec::new();
    for subtopology in offered.configured.values() {
        for topic in subtopology.repartition_source_topics.values().chain(subtopology.changelog_topics.values()) {
            let Some(existing) = image.topic(&topic.name) else { continue };
            if existing.partition_count != topic.partition_count {
                changes.push(StateChange::WrongPartitionCount {
                    topic: topic.name.clone(),
                    existing: existing.partition_count,
                    needed: topic.partition_count,
                    is_input: inputs.contains(&topic.name),
                });
            }
        }
    }
    changes
}

/// Guesses which added store replaces which removed one.
///
/// Kafka Streams numbers unnamed stores, so an added operator changes the digits in their names. Failing such a match,
/// a subtopology that loses one store and gains one has probably renamed it.
fn renames<'a>(removed: &Topics<'a>, added: &Topics<'a>) -> BTreeMap<&'a TopicName, &'a TopicName> {
    let mut renames = unique_pairs(removed, added, |topic, _| topic.replace(|char: char| char.is_ascii_digit(), ""));
    let paired: Topics<'a> = renames.iter().flat_map(|(from, to)| [(*from, ""), (*to, "")]).collect();
    renames.extend(unique_pairs(&without(removed, &paired), &without(added, &paired), |_, subtopology| subtopology));
    renames
}

/// Pairs a removed and an added topic if they are the only ones with their key.
fn unique_pairs<'a, K: Ord>(
    removed: &Topics<'a>,
    added: &Topics<'a>,
    key: impl Fn(&'a str, &'a str) -> K,
) -> BTreeMap<&'a TopicName, &'a TopicName> {
    let by_key = |topics: &Topics<'a>| {
        let mut by_key: BTreeMap<K, Vec<&'a TopicName>> = BTreeMap::new();
        for (&topic, &subtopology) in topics {
            by_key.entry(key(topic.as_str(), subtopology)).or_default().push(topic);
        }
        by_key
    };
    let added = by_key(added);
    let mut pairs = BTreeMap::new();
    for (key, candidates) in by_key(removed) {
        if let ([from], Some([to])) = (candidates.as_slice(), added.get(&key).map(Vec::as_slice)) {
            pairs.insert(*from, *to);
        }
    }
    pairs
}
