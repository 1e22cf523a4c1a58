//! Applies an operator's holds to a consumer group.
//!
//! The stored target keeps the paused partitions, so they return to their members. Members reconcile with the rest of it,
//! without a new epoch. A drain changes the assignor's input, so it is part of the group's metadata hash.

use std::borrow::Cow;

use streamkeeper_base::types::holds::{Holds, MemberNames};

use super::records::{ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue};
use super::{ConsumerGroup, Partitions};
use crate::Env;
use crate::coordinator::members::partitions::PartitionEpochs;

/// The part of a member's target that is not paused.
pub(super) fn unpaused<'a>(target: &'a Partitions, env: &Env, group_id: &str) -> Cow<'a, Partitions> {
    let holds = Holds::on_assignment(&env.image, group_id, env.wall());
    if holds.is_empty() {
        return Cow::Borrowed(target);
    }
    let is_paused = |topic, partition| env.image.topic_name(topic).is_some_and(|name| holds.pauses(name, partition));
    Cow::Owned(target.filter(|topic, partition| !is_paused(*topic, partition)))
}

/// A hash of the drained names, which is 0 without any.
pub(super) fn drains_hash(env: &Env, group_id: &str) -> i64 {
    let holds = Holds::on_assignment(&env.image, group_id, env.wall());
    let bytes = holds.drained_names().flat_map(|name| name.bytes().chain([u8::MAX]));
    bytes.fold(0, |hash: i64, byte| hash.wrapping_mul(257).wrapping_add(byte.into()))
}

pub(super) fn is_drained(holds: &Holds, member_id: &str, member: &ConsumerGroupMemberMetadataValue) -> bool {
    let (instance_id, client_id, host) = (member.instance_id.as_deref(), &member.client_id, &member.client_host);
    holds.drains(MemberNames { member_id, instance_id, process_id: None, client_id, host })
}

impl ConsumerGroup {
    /// The partitions that members with these assignments may be reading.
    pub(in crate::coordinator) fn claimed_partitions(
        assignments: &[&ConsumerGroupCurrentMemberAssignmentValue],
    ) -> Partitions {
        let claims = assignments.iter().flat_map(|current| current.claims()).flat_map(PartitionEpochs::iter);
        claims.map(|(topic, partition, _)| (*topic, partition)).collect()
    }
}
