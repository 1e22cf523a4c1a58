//! Applies an operator's holds to a consumer group.
//!
//! The stored target keeps the paused partitions, so they return to their members. Members reconcile with the rest of it,
//! without a new epoch.

use std::borrow::Cow;

use streamkeeper_base::types::holds::Holds;

use super::records::ConsumerGroupCurrentMemberAssignmentValue;
use super::{ConsumerGroup, Partitions};
use crate::Env;

/// The part of a member's target that is not paused.
pub(super) fn unpaused<'a>(target: &'a Partitions, env: &Env, group_id: &str) -> Cow<'a, Partitions> {
    let holds = Holds::of(&env.image, group_id, env.wall());
    if holds.is_empty() {
        return Cow::Borrowed(target);
    }
    let is_paused = |topic, partition| env.image.topic_name(topic).is_some_and(|name| holds.pauses(name, partition));
    Cow::Owned(target.filter(|topic, partition| !is_paused(*topic, partition)))
}

impl ConsumerGroup {
    /// The partitions that members with these assignments may be reading.
    pub(in crate::coordinator) fn claimed_partitions(
        assignments: &[&ConsumerGroupCurrentMemberAssignmentValue],
    ) -> Partitions {
        let claims = assignments.iter().flat_map(|current| current.claims()).flat_map(|claims| claims.iter());
        claims.map(|(topic, partition, _)| (*topic, partition)).collect()
    }
}
