//! Server-side partition assignors for consumer groups (KIP-848; Kafka's `UniformAssignor` and `RangeAssignor`).
//!
//! An assignor is a pure function that computes the target assignment and returns the same result on every host. Member
//! epochs, current ownership and the order in which partitions move are left to [`super::reconcile`].

mod range;
mod uniform;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use streamkeeper_base::config::ConsumerAssignor;
use streamkeeper_base::types::{MemberId, TopicId};

use super::Partitions;

/// The name of the assignor that spreads partitions evenly and moves as few as possible.
pub const UNIFORM: &str = ConsumerAssignor::Uniform.name();
/// The name of the assignor that gives each member a contiguous range of every topic's partitions.
pub const RANGE: &str = ConsumerAssignor::Range.name();

/// A target assignment: the partitions of every member.
pub type Assignment = BTreeMap<MemberId, Partitions>;

/// The input to an assignor.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct GroupSpec<'a> {
    /// The members, by member id.
    pub members: BTreeMap<&'a MemberId, MemberSpec<'a>>,
    /// The partition count of every subscribed topic.
    pub topics: BTreeMap<TopicId, i32>,
}

/// A member as an assignor sees it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MemberSpec<'a> {
    /// The instance id of a static member.
    pub instance_id: Option<&'a str>,
    /// The member's subscribed topics. Each must be in the group's `topics`.
    pub subscribed: Arc<BTreeSet<TopicId>>,
    /// The member's partitions in the previous target assignment, if any.
    pub assigned: Option<&'a Partitions>,
}

/// Selects the assignor that the most members request, among those `offered` by the broker. A tie goes to the tied
/// assignor that is offered first. If no member requests an offered assignor, the first in `offered` is used.
pub(super) fn preferred<'m>(
    offered: &[ConsumerAssignor],
    requested: impl Iterator<Item = Option<&'m str>>,
) -> ConsumerAssignor {
    let mut votes = vec![0_usize; offered.len()];
    for assignor in requested.flatten() {
        if let Some(index) = offered.iter().position(|offered| offered.name() == assignor) {
            *votes.get_mut(index).expect("every offered assignor has a count") += 1;
        }
    }
    // `max_by_key` returns the last of several maxima, so the reversal favours the assignor that is offered first.
    let winner = offered.iter().zip(votes).rev().max_by_key(|(_, votes)| *votes);
    winner.map_or(ConsumerAssignor::Uniform, |(assignor, _)| *assignor)
}

/// Assigns every partition of every topic to exactly one subscriber.
#[must_use]
pub fn assign(name: &str, group: &GroupSpec<'_>) -> Assignment {
    if group.members.is_empty() {
        return Assignment::new();
    }
    if name == RANGE { range::assign(group) } else { uniform::assign(group) }
}

impl<'a> MemberSpec<'a> {
    /// Creates the spec of a dynamic (non-static) member.
    #[must_use]
    pub const fn new(subscribed: Arc<BTreeSet<TopicId>>, assigned: Option<&'a Partitions>) -> Self {
        Self { instance_id: None, subscribed, assigned }
    }
}

impl GroupSpec<'_> {
    /// Whether all members subscribe to the same topics.
    fn is_homogeneous(&self) -> bool {
        let mut members = self.members.values();
        let Some(first) = members.next() else { return true };
        members
            .all(|member| Arc::ptr_eq(&member.subscribed, &first.subscribed) || member.subscribed == first.subscribed)
    }
}

/// Returns the subscribers of each topic, in topic order. `subscriptions` has one entry per member, and a subscriber is
/// an index into it.
fn subscribers<'a>(
    topics: &BTreeMap<TopicId, i32>,
    subscriptions: impl Iterator<Item = &'a Arc<BTreeSet<TopicId>>>,
) -> Vec<Vec<usize>> {
    let mut subscribers = vec![Vec::new(); topics.len()];
    let mut previous_subscription = None;
    let mut topic_indexes = Vec::new();
    for (member, subscribed) in subscriptions.enumerate() {
        // Members usually share one subscription set, so reuse the previous member's topic indexes.
        let is_same_as_previous = previous_subscription.is_some_and(|previous| Arc::ptr_eq(previous, subscribed));
        if !is_same_as_previous {
            let mut remaining = subscribed.iter().peekable();
            let subscribed_topics = topics.keys().enumerate().filter(|(_, topic)| {
                while remaining.next_if(|other| other < topic).is_some() {}
                remaining.peek() == Some(topic)
            });
            topic_indexes = subscribed_topics.map(|(index, _)| index).collect();
            previous_subscription = Some(subscribed);
        }
        for topic_index in &topic_indexes {
            subscribers.get_mut(*topic_index).expect("every topic has an entry").push(member);
        }
    }
    subscribers
}
