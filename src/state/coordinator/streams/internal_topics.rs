//! Requests the creation of a group's internal topics and tracks the results. Kafka's counterpart is
//! `AutoTopicCreationManager`.
//!
//! A topic is not requested again while its creation is in flight, or for two heartbeat intervals after a failure.
//! During that back-off, every heartbeat status includes the error.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use streamkeeper_base::types::{Authorizer, GroupId, TimestampMs, TopicName};
use streamkeeper_protocol::shortened;

use super::config;
use crate::Env;
use crate::coordinator::{Effect, InternalTopic, Soft};

/// The maximum number of failed topics listed in a status detail.
const LISTED_FAILURES_MAX: usize = 3;

/// The in-flight and failed creations of a group's internal topics.
#[derive(Debug, Default)]
pub(super) struct TopicCreations {
    in_flight: BTreeSet<TopicName>,
    failed: BTreeMap<TopicName, Failure>,
    /// The missing topics that the most recent caller is not authorized to create.
    unauthorized: BTreeSet<TopicName>,
}

#[derive(Debug)]
struct Failure {
    text: String,
    expires: TimestampMs,
}

impl TopicCreations {
    /// Whether a creation has failed or was not authorized.
    pub(super) fn has_failures(&self) -> bool {
        !self.failed.is_empty() || !self.unauthorized.is_empty()
    }

    /// Requests the missing topics that are neither in flight nor backing off. Requests nothing unless the caller is
    /// authorized to create all missing topics.
    pub(super) fn request(
        &mut self,
        group_id: &GroupId,
        missing: &[InternalTopic],
        authorizer: &Authorizer,
        now: TimestampMs,
    ) -> Option<Effect> {
        self.failed.retain(|_, failure| failure.expires > now);
        let missing_names = missing.iter().map(|topic| &topic.name);
        self.unauthorized = missing_names.filter(|name| !authorizer.can_create_topic(name)).cloned().collect();
        if !self.unauthorized.is_empty() {
            return None;
        }

        let is_due =
            |topic: &&InternalTopic| !self.in_flight.contains(&topic.name) && !self.failed.contains_key(&topic.name);
        let topics: Vec<InternalTopic> = missing.iter().filter(is_due).cloned().collect();
        if topics.is_empty() {
            return None;
        }
        self.in_flight.extend(topics.iter().map(|topic| topic.name.clone()));
        Some(Effect::CreateInternalTopics { group: group_id.clone(), topics })
    }

    /// Returns the status detail suffix that explains why missing topics were not created, or an empty string. A
    /// failure is listed until a call to `request` finds that it has expired.
    pub(super) fn failure_detail(&self, missing: &[InternalTopic]) -> String {
        if !self.unauthorized.is_empty() {
            let names: Vec<&str> = self.unauthorized.iter().map(TopicName::as_str).collect();
            return shortened(format!("; Unauthorized to CREATE on topics {}.", names.join(", ")));
        }

        let mut failures: BTreeMap<&TopicName, &Failure> = BTreeMap::new();
        for topic in missing {
            failures.extend(self.failed.get_key_value(&topic.name));
        }
        if failures.is_empty() {
            return String::new();
        }

        let listed = failures.iter().take(LISTED_FAILURES_MAX);
        let listed: Vec<String> = listed.map(|(topic, failure)| format!("{topic} ({})", failure.text)).collect();
        let mut text = format!("; Creation failed: {}", listed.join(", "));
        if failures.len() > LISTED_FAILURES_MAX {
            // Writing to a string cannot fail.
            let _ = write!(text, " and {} more", failures.len() - LISTED_FAILURES_MAX);
        }
        text.push('.');
        text
    }

    fn record_result(&mut self, topic: TopicName, failure: Option<Failure>) {
        let was_in_flight = self.in_flight.remove(&topic);
        if !was_in_flight {
            return;
        }
        if let Some(failure) = failure {
            self.failed.insert(topic, failure);
        }
    }
}

/// Records the result of [`Effect::CreateInternalTopics`]. The group's next heartbeat either finds the topics or
/// reports why they are still missing.
pub(in crate::coordinator) fn on_created(
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    outcome: Vec<(TopicName, Option<String>)>,
) {
    let Some(group) = soft.streams.get_mut(group_id) else { return };
    let heartbeat_interval_ms = config::group_config(env, group_id).streams_heartbeat_interval_ms;
    let expires = env.now.plus_ms(i64::from(heartbeat_interval_ms).saturating_mul(2));
    for (topic, error) in outcome {
        group.creations.record_result(topic, error.map(|text| Failure { text, expires }));
    }
}
