//! Computes the topics that members subscribe to, by name and by regex.

use std::collections::BTreeSet;
use std::sync::Arc;

use streamkeeper_base::types::{MetadataImage, TopicId, TopicName};

use super::ConsumerGroup;
use super::records::ConsumerGroupMemberMetadataValue;
use super::subscription_regex::ResolvedRegex;
use crate::coordinator::members::topics::metadata_hash;

/// A group's subscribed topics, including a regex resolution that is not stored yet.
#[derive(Clone, Copy)]
pub(super) struct SubscribedTopics<'a> {
    pub(super) group: &'a ConsumerGroup,
    /// The regex that the current heartbeat resolved, which overrides the stored result.
    pub(super) resolved_regex: Option<&'a ResolvedRegex>,
}

impl<'a> SubscribedTopics<'a> {
    /// The topics that match a subscription regex.
    pub(super) fn of_regex(self, pattern: &str) -> Option<&'a Arc<BTreeSet<TopicName>>> {
        if let Some(resolved) = self.resolved_regex
            && *resolved.pattern == *pattern
            && let Some(next) = &resolved.next
        {
            return Some(&next.topics);
        }
        self.group.resolved_regexes.get(pattern).map(|stored| &stored.topics)
    }

    /// The member's subscribed topics, without duplicates.
    pub(super) fn of_member(
        self,
        metadata: &'a ConsumerGroupMemberMetadataValue,
    ) -> impl Iterator<Item = &'a TopicName> {
        let names = &metadata.subscribed_topic_names;
        let matched = metadata.subscribed_topic_regex.as_deref().and_then(|pattern| self.of_regex(pattern));
        names.iter().chain(matched.into_iter().flat_map(Arc::as_ref).filter(|topic| !names.contains(*topic)))
    }

    /// Whether the topic exists and the member subscribes to it.
    pub(super) fn is_subscribed(
        self,
        metadata: &ConsumerGroupMemberMetadataValue,
        image: &MetadataImage,
        topic: TopicId,
    ) -> bool {
        let Some(name) = image.topic_name(topic) else { return false };
        if metadata.subscribed_topic_names.contains(name) {
            return true;
        }
        let Some(pattern) = &metadata.subscribed_topic_regex else { return false };
        self.of_regex(pattern).is_some_and(|topics| topics.contains(name))
    }

    /// Hashes the existing topics that the group subscribes to, as if `removed_members` had left and `added_member` had
    /// joined.
    pub(super) fn metadata_hash(
        self,
        image: &MetadataImage,
        removed_members: &[&ConsumerGroupMemberMetadataValue],
        added_member: Option<&'a ConsumerGroupMemberMetadataValue>,
    ) -> i64 {
        let mut topics: BTreeSet<&TopicName> = BTreeSet::new();
        for (name, subscriber_count) in &*self.group.name_subscribers {
            let leaving = removed_members.iter().filter(|member| member.subscribed_topic_names.contains(name));
            if *subscriber_count > leaving.count() {
                topics.insert(name);
            }
        }
        for (pattern, subscriber_count) in &*self.group.regex_subscribers {
            let leaving =
                removed_members.iter().filter(|member| member.subscribed_topic_regex.as_deref() == Some(pattern));
            if *subscriber_count > leaving.count() {
                topics.extend(self.of_regex(pattern).into_iter().flat_map(Arc::as_ref));
            }
        }
        if let Some(member) = added_member {
            topics.extend(self.of_member(member));
        }

        metadata_hash(topics.into_iter().filter_map(|name| image.topic(name)).map(AsRef::as_ref))
    }
}
