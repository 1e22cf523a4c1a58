//! Indexes a topology by subtopology and by topic, so that it can be compared with another.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{CollectMap, MetadataImage, TopicName};

use crate::coordinator::streams::configure::{ConfiguredSubtopologies, from_source_topics};
use crate::coordinator::streams::records::{StreamsGroupTopologyValue, Subtopology, TopicInfo};

/// How a subtopology uses a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TopicRole {
    Source,
    RepartitionSink,
    RepartitionSource,
    Changelog,
}

/// A topology, indexed for the comparison.
pub(crate) struct Indexed<'a> {
    pub(super) subtopologies: BTreeMap<&'a str, &'a Subtopology>,
    /// The subtopologies that use each topic in each role.
    pub(super) users: BTreeMap<(TopicRole, &'a TopicName), BTreeSet<&'a str>>,
    pub(super) internal_topics: BTreeMap<&'a TopicName, &'a TopicInfo>,
    /// Empty if the partition counts cannot be derived from the source topics.
    pub(super) configured: ConfiguredSubtopologies,
}

impl<'a> Indexed<'a> {
    pub(crate) fn new(topology: &'a StreamsGroupTopologyValue, image: &MetadataImage) -> Self {
        let mut indexed = Self {
            subtopologies: BTreeMap::new(),
            users: BTreeMap::new(),
            internal_topics: BTreeMap::new(),
            configured: from_source_topics(topology, image).unwrap_or_default(),
        };
        for subtopology in &topology.subtopologies {
            let id = &*subtopology.subtopology_id;
            indexed.subtopologies.insert(id, subtopology);
            indexed.internal_topics.extend(subtopology.internal_topics().map(|info| (&info.name, info)));
            let names = |infos: &'a [TopicInfo]| infos.iter().map(|info| &info.name);
            indexed.add_user(id, TopicRole::Source, subtopology.sources());
            indexed.add_user(id, TopicRole::RepartitionSink, subtopology.repartition_sink_topics.iter());
            indexed.add_user(id, TopicRole::RepartitionSource, names(&subtopology.repartition_source_topics));
            indexed.add_user(id, TopicRole::Changelog, names(&subtopology.state_changelog_topics));
        }
        indexed
    }

    fn add_user(&mut self, id: &'a str, role: TopicRole, topics: impl Iterator<Item = &'a TopicName>) {
        for topic in topics {
            self.users.entry((role, topic)).or_default().insert(id);
        }
    }

    /// Returns the subtopologies that use `topic` in `role`.
    pub(crate) fn users_of(&self, role: TopicRole, topic: &'a TopicName) -> impl Iterator<Item = &'a str> {
        self.users.get(&(role, topic)).into_iter().flatten().copied()
    }

    pub(super) fn is_source(&self, topic: &TopicName) -> bool {
        self.users.contains_key(&(TopicRole::Source, topic))
    }

    /// Returns the subtopologies that read one of `topics`, directly or through repartition topics.
    pub(crate) fn downstream(&self, topics: impl Iterator<Item = &'a TopicName>) -> BTreeSet<&'a str> {
        let mut pending: Vec<&TopicName> = topics.collect();
        let mut seen: BTreeSet<&TopicName> = pending.iter().copied().collect();
        let mut reached = BTreeSet::new();
        while let Some(topic) = pending.pop() {
            let readers =
                self.users_of(TopicRole::Source, topic).chain(self.users_of(TopicRole::RepartitionSource, topic));
            for reader in readers.filter(|id| reached.insert(*id)).filter_map(|id| self.subtopologies.get(id)) {
                pending.extend(reader.repartition_sink_topics.iter().filter(|sink| seen.insert(*sink)));
            }
        }
        reached
    }

    /// Returns a config that the topology requests for an internal topic.
    pub(super) fn config(&self, topic: &TopicName, name: &str) -> Option<&'a str> {
        let (_, value) = self.internal_topics.get(topic)?.topic_configs.iter().find(|(key, _)| key == name)?;
        Some(value)
    }

    /// Returns the topics that have `role`, each with the first subtopology that uses it.
    pub(crate) fn topics(&self, role: TopicRole) -> BTreeMap<&'a TopicName, &'a str> {
        let with_role = self.users.iter().filter(|(key, _)| key.0 == role);
        with_role.filter_map(|(key, users)| Some((key.1, *users.first()?))).collect_map()
    }
}
