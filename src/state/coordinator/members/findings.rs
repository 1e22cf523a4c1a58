//! Diagnostics that explain why a stable group may consume less than its users expect.

use std::collections::BTreeSet;

use crate::protocol::shortened;
use crate::types::{MetadataImage, TopicName};

/// The maximum number of names kept per list. Further names are only counted.
const NAMES_MAX: usize = 5;
/// The maximum number of members per group whose client id and host are collected.
const CLIENTS_MAX: usize = 64;
/// The maximum length of a collected client id. Clients with a longer id are skipped.
const CLIENT_ID_BYTES_MAX: usize = 256;

/// Likely problems in a group.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// Subscribed topics that do not exist.
    pub(crate) missing_topics: NameSample,
    /// Subscription regexes that match no topic.
    pub(crate) unmatched_regexes: NameSample,
    /// Members of a stable group without any partition or task.
    pub(crate) idle_members: NameSample,
    /// The number of members that have missed their recent heartbeats. Excludes classic members, because their
    /// heartbeat interval is unknown.
    pub(crate) overdue_count: usize,
    /// The number of partitions or active tasks across all members. May be 0 if no member is idle.
    pub(crate) assigned_count: usize,
    /// Set if the group has classic consumers. Such a consumer may leave a missing topic out of its subscription, so
    /// missing topics are detected from the consumers' `Metadata` requests instead.
    pub(crate) classic_consumers: Option<ClassicConsumers>,
}

/// The first few names of a list, and the length of the whole list.
#[derive(Debug, Default)]
pub(crate) struct NameSample {
    pub(crate) first: Vec<String>,
    pub(crate) count: usize,
}

/// The information needed to attribute a `Metadata` request to a group.
#[derive(Debug)]
pub(crate) struct ClassicConsumers {
    /// The client id and host of each consumer.
    pub(crate) clients: BTreeSet<(String, String)>,
    /// The subscribed topics that exist.
    pub(crate) topics: BTreeSet<TopicName>,
}

impl NameSample {
    /// Counts a name, and keeps it if `first` is not full. The caller must add each name only once.
    pub(crate) fn add(&mut self, name: &str) {
        self.count += 1;
        if self.first.len() < NAMES_MAX {
            self.first.push(shortened(name.to_owned()));
        }
    }

    /// Formats the list as `a, b` or `a, b and 3 more`.
    pub(crate) fn listed(&self) -> String {
        let names = self.first.join(", ");
        match self.count - self.first.len() {
            0 => names,
            more => format!("{names} and {more} more"),
        }
    }

    /// Collects the `topics` that do not exist.
    pub(in crate::state::coordinator) fn missing<'a>(
        topics: impl Iterator<Item = &'a str>,
        image: &MetadataImage,
    ) -> Self {
        topics.filter(|name| image.topic(name).is_none()).collect()
    }
}

impl<'a> FromIterator<&'a str> for NameSample {
    fn from_iter<I: IntoIterator<Item = &'a str>>(names: I) -> Self {
        let mut sample = Self::default();
        for name in names {
            sample.add(name);
        }
        sample
    }
}

impl ClassicConsumers {
    /// Takes the client id and host of each member, and the group's subscribed topics.
    pub(in crate::state::coordinator) fn new<'a>(
        clients: impl Iterator<Item = (&'a String, &'a String)>,
        topics: impl Iterator<Item = &'a str>,
        image: &MetadataImage,
    ) -> Self {
        let clients = clients.take(CLIENTS_MAX).filter(|(id, _)| id.len() <= CLIENT_ID_BYTES_MAX);
        Self {
            clients: clients.map(|(id, host)| (id.clone(), host.clone())).collect(),
            topics: topics.filter_map(|name| Some(image.topic(name)?.name.clone())).collect(),
        }
    }
}
