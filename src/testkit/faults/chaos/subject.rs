//! Numbers a request among those for its topic or group, so that a replay survives the addition of other requests.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use streamkeeper_protocol::apis::ItemKey;
use streamkeeper_protocol::{ApiKey, Request};

use crate::faults::context::Context;
use crate::faults::selector::with_topic_name;

/// The maximum number of pairs of an API and a subject that are counted.
const COUNTS_MAX: usize = 10_000;
/// A group with a longer id is no subject.
const GROUP_BYTES_MAX: usize = 255;

/// What a request is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Subject {
    /// Only Produce requests have a topic as their subject.
    Topic(String),
    Group(String),
}

/// A request's number among those of its API with this subject.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Position {
    pub subject: Subject,
    pub request: u64,
}

/// The number of requests so far, by their API and subject.
#[derive(Debug, Default)]
pub(super) struct SubjectCounts(BTreeMap<(ApiKey, Subject), u64>);

impl Subject {
    pub(super) fn of(context: &Context, request: &Request) -> BTreeSet<Self> {
        let is_send = request.api() == ApiKey::Produce;
        let mut subjects = BTreeSet::new();
        if !is_send && !request.api().item_keys().contains(&ItemKey::Group) {
            return subjects;
        }
        let image = context.handle.image();
        request.clone().retain_items(context.version, &mut |item| {
            if is_send {
                let topic = with_topic_name(item, &image).topic.filter(|topic| image.topic(topic).is_some());
                subjects.extend(topic.map(|topic| Self::Topic(topic.to_owned())));
            } else {
                let group = item.group_id.filter(|group| group.len() <= GROUP_BYTES_MAX);
                subjects.extend(group.map(|group| Self::Group(group.to_owned())));
            }
            true
        });
        subjects
    }
}

impl SubjectCounts {
    pub(super) fn get(&self, api: ApiKey, subject: &Subject) -> Option<u64> {
        self.0.get(&(api, subject.clone())).copied()
    }

    /// Counts a request. Returns `None` if too many subjects are counted.
    pub(super) fn count(&mut self, api: ApiKey, subject: Subject) -> Option<Position> {
        let earlier = self.get(api, &subject);
        if earlier.is_none() && self.0.len() == COUNTS_MAX {
            return None;
        }
        let request = earlier.unwrap_or(0) + 1;
        self.0.insert((api, subject.clone()), request);
        Some(Position { subject, request })
    }
}
