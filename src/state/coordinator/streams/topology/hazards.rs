//! The rule for topology changes: every topic that holds state or unread records must provably keep its place.
//!
//! A topology lists only the topics of each subtopology. A store is identified by its changelog, and the records
//! between two subtopologies by their repartition topic. Such a topic keeps its place if it keeps its name, if the same
//! topics feed it, and if its name cannot have passed to another operator. New source topics may feed it too.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use streamkeeper_base::types::{CollectMap, MetadataImage, TopicName};

use super::indexed::{Indexed, TopicRole};
use super::topic_offsets::TopicOffsets;

/// The configs that Kafka Streams derives from a store's type and window size.
const STORE_CONFIGS: [&str; 3] = ["cleanup.policy", "retention.ms", "min.compaction.lag.ms"];

/// A topic whose data a topology change may lose or mix. One is enough to reject the change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hazard {
    pub(crate) topic: TopicName,
    pub kind: HazardKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HazardKind {
    /// The new topology lacks the changelog.
    Dropped,
    /// Other topics feed the changelog's subtopology.
    Rerouted,
    /// The changelog keeps a generated name, while other generated names appear or disappear.
    Renumbered,
    /// One of the changelog's `STORE_CONFIGS` changes.
    Reconfigured,
    /// A repartition topic with lag is dropped, rerouted or renumbered.
    Unread { lag: i64 },
    /// An internal topic that is new to the group already holds data.
    Leftover,
}

impl fmt::Display for Hazard {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let topic = &self.topic;
        match self.kind {
            HazardKind::Dropped => write!(out, "Topic {topic} is no longer a changelog, so its store's state is lost."),
            HazardKind::Rerouted => {
                write!(
                    out,
                    "Other topics feed the store in {topic}, so records may miss their state or find another's."
                )
            }
            HazardKind::Renumbered => write!(
                out,
                "Changelog {topic} keeps a generated name while others appear or disappear, so another store may \
                 continue from its state."
            ),
            HazardKind::Reconfigured => write!(
                out,
                "The store in {topic} requests another cleanup policy or retention, so it may misread its state or \
                 lose it early."
            ),
            HazardKind::Unread { lag } => write!(
                out,
                "Repartition topic {topic} had a lag of {lag}, and the same operators may no longer read those records."
            ),
            HazardKind::Leftover => write!(
                out,
                "Topic {topic} is new to the group but already has records, which may not match the group's offsets."
            ),
        }
    }
}

/// Returns the hazards of replacing `before` with `after`.
pub(super) fn find(
    before: &Indexed<'_>,
    after: &Indexed<'_>,
    image: &MetadataImage,
    offsets: &TopicOffsets,
) -> Vec<Hazard> {
    let routes = Routes::new(before, after);
    // Unread records are on their way to a store, so they make even an empty one count.
    let has_lag = before.topics(TopicRole::RepartitionSource).keys().any(|topic| offsets.lag(topic) > 0);
    let mut hazards = Vec::new();
    for (topic, displacement) in routes.displacements(TopicRole::Changelog) {
        let has_state =
            if before.is_source(topic) { offsets.of(topic).position > 0 } else { offsets.has_records(topic) };
        let differs = |config| before.config(topic, config) != after.config(topic, config);
        // An existing topic keeps its configs, so they also matter for the records that are still to come.
        let is_reconfigured = after.internal_topics.contains_key(topic)
            && image.topic(topic).is_some()
            && STORE_CONFIGS.into_iter().any(differs);
        let kind =
            displacement.filter(|_| has_state || has_lag).or(is_reconfigured.then_some(HazardKind::Reconfigured));
        hazards.extend(kind.map(|kind| Hazard { topic: topic.clone(), kind }));
    }
    for (topic, displacement) in routes.displacements(TopicRole::RepartitionSource) {
        let lag = offsets.lag(topic);
        if displacement.is_some() && lag > 0 {
            hazards.push(Hazard { topic: topic.clone(), kind: HazardKind::Unread { lag } });
        }
    }
    for (role, topic) in after.users.keys().filter(|key| !before.users.contains_key(*key)) {
        let holds_data = match role {
            TopicRole::Changelog => !after.is_source(topic) && offsets.has_records(topic),
            TopicRole::RepartitionSource => offsets.lag(topic) > 0,
            TopicRole::Source | TopicRole::RepartitionSink => false,
        };
        hazards.extend(holds_data.then(|| Hazard { topic: TopicName::clone(topic), kind: HazardKind::Leftover }));
    }
    hazards
}

/// How records reach the subtopologies before and after the change.
struct Routes<'a> {
    before: &'a Indexed<'a>,
    after: &'a Indexed<'a>,
    /// A number for the set of topics that each subtopology reads, apart from new source topics. Equal sets have equal
    /// numbers, so that a comparison takes constant time.
    old_inputs: BTreeMap<&'a str, usize>,
    new_inputs: BTreeMap<&'a str, usize>,
    /// The new subtopologies downstream of a repartition topic whose writers read other topics than before.
    rerouted: BTreeSet<&'a str>,
    /// The new subtopologies downstream of an old source topic. No other can have an operator of the old topology.
    fed_by_old_sources: BTreeSet<&'a str>,
}

impl<'a> Routes<'a> {
    fn new(before: &'a Indexed<'a>, after: &'a Indexed<'a>) -> Self {
        let is_new_source = |topic: &TopicName| after.is_source(topic) && !before.is_source(topic);
        let mut numbers = BTreeMap::new();
        let [old_inputs, new_inputs]: [BTreeMap<&str, usize>; 2] = [before, after].map(|topology| {
            let numbered = topology.subtopologies.iter().map(|(id, subtopology)| {
                let inputs: BTreeSet<&TopicName> = subtopology.inputs().filter(|topic| !is_new_source(topic)).collect();
                let next = numbers.len();
                (*id, *numbers.entry(inputs).or_insert(next))
            });
            numbered.collect_map()
        });
        let has_other_writers = |topic: &&TopicName| {
            let [old, new] = [(before, &old_inputs), (after, &new_inputs)].map(|(topology, inputs)| {
                topology.users_of(TopicRole::RepartitionSink, topic).map(|id| inputs.get(id)).collect::<BTreeSet<_>>()
            });
            old != new
        };
        let rerouted =
            after.downstream(after.topics(TopicRole::RepartitionSource).into_keys().filter(has_other_writers));
        let fed_by_old_sources = after.downstream(before.topics(TopicRole::Source).into_keys());
        Self { before, after, old_inputs, new_inputs, rerouted, fed_by_old_sources }
    }

    /// Yields each topic that had `role`, with the reason why it may not keep its place, if there is one.
    fn displacements(&self, role: TopicRole) -> impl Iterator<Item = (&'a TopicName, Option<HazardKind>)> {
        let (old, new) = (self.before.topics(role), self.after.topics(role));
        let removed = old.keys().filter(|topic| !new.contains_key(*topic));
        let added = new.iter().filter(|(topic, id)| !old.contains_key(*topic) && self.fed_by_old_sources.contains(*id));
        let names_may_shift = removed.chain(added.map(|(topic, _)| topic)).any(|topic| has_generated_name(topic));
        old.into_iter().map(move |(topic, from)| {
            let displacement = match new.get(topic) {
                None => Some(HazardKind::Dropped),
                Some(_) if names_may_shift && has_generated_name(topic) => Some(HazardKind::Renumbered),
                Some(to) if self.old_inputs.get(from) != self.new_inputs.get(to) || self.rerouted.contains(to) => {
                    Some(HazardKind::Rerouted)
                }
                Some(_) => None,
            };
            (topic, displacement)
        })
    }
}

/// Whether the name has an operator's ten-digit number, as in `app-KSTREAM-REDUCE-STATE-STORE-0000000003-changelog`.
fn has_generated_name(topic: &TopicName) -> bool {
    topic.as_str().rsplit_once("-00000").is_some_and(|(prefix, rest)| {
        let has_number = rest.get(..5).is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));
        has_number && prefix.ends_with(|char: char| char.is_ascii_uppercase())
    })
}
