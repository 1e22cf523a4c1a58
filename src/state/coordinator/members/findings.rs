//! Diagnostics that explain why a stable group may consume less than its users expect.

use std::collections::BTreeSet;

use streamkeeper_base::types::{MetadataImage, TopicName};
use streamkeeper_protocol::shortened;

use super::departures::Stall;
use crate::coordinator::streams::LostState;

/// The maximum number of names kept per list. Further names are only counted.
const NAMES_MAX: usize = 5;
/// The maximum number of members per group whose client id and host are collected.
const CLIENTS_MAX: usize = 64;
/// The maximum length of a collected client id. Clients with a longer id are skipped.
const CLIENT_ID_BYTES_MAX: usize = 256;

/// Likely problems in a group.
#[derive(Debug, Default)]
pub struct Findings {
    /// Subscribed topics that do not exist.
    pub missing_topics: NameSample,
    /// Subscription regexes that match no topic.
    pub unmatched_regexes: NameSample,
    /// Members of a stable group without any partition or task.
    pub idle_members: NameSample,
    /// The number of members that have missed their recent heartbeats.
    pub overdue_count: usize,
    /// Members whose connection has closed or whose host is silent, and that have not been removed yet.
    pub disconnected_members: NameSample,
    /// The partitions whose owners keep going away.
    pub crash_loops: Vec<Stall>,
    pub lost_state: Option<LostState>,
    /// The number of partitions or active tasks across all members. May be 0 if no member is idle.
    pub assigned_count: usize,
    /// Whether records of a share group wait for their dead letters.
    pub has_pending_dead_letters: bool,
    /// Set if the group has classic consumers. Such a consumer may leave a missing topic out of its subscription, so
    /// missing topics are detected from the consumers' `Metadata` requests instead.
    pub classic_consumers: Option<ClassicConsumers>,
}

/// The first few names of a list, and the length of the whole list.
#[derive(Debug, Default)]
pub struct NameSample {
    pub first: Vec<String>,
    pub count: usize,
}

/// The information needed to attribute a `Metadata` request to a group.
#[derive(Debug)]
pub struct ClassicConsumers {
    /// The client id and host of each consumer.
    pub clients: BTreeSet<(String, String)>,
    /// The subscribed topics that exist.
    pub topics: BTreeSet<TopicName>,
}

impl NameSample {
    /// Counts a name, and keeps it if `first` is not full. The caller must add each name only once.
    pub fn add(&mut self, name: &str) {
        self.count += 1;
        if self.first.len() < NAMES_MAX {
            self.first.push(shortened(name.to_owned()));
        }
    }

    /// Formats the list as `a, b` or `a, b and 3 more`.
    pub fn listed(&self) -> String {
        let names = self.first.join(", ");
        match self.count - self.first.len() {
            0 => names,
            more => format!("{names} and {more} more"),
        }
    }

    /// Collects the `topics` that do not exist.
    pub(in crate::coordinator) fn missing<'a>(topics: impl Iterator<Item = &'a str>, image: &MetadataImage) -> Self {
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
    pub(in crate::coordinator) fn new<'a>(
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
