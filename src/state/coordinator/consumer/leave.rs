//! Removes members that leave or time out, and handles the temporary leave of a static member.

use std::sync::Arc;

use streamkeeper_base::types::{GroupId, MemberId};
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_STATIC_EPOCH};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::ConsumerGroupHeartbeatResponse;

use super::group::initial_assignment;
use super::member::{MemberRequest, tombstones};
use super::reconcile::MemberState;
use super::records::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMetadataValue, ConsumerGroupTargetAssignmentMetadataValue,
};
use super::subscription::SubscribedTopics;
use super::{AssignedPartitions, ConsumerGroup};
use crate::coordinator::members::epochs::unknown_member;
use crate::coordinator::members::{schedule, static_members, timers};
use crate::coordinator::{Coordinator, GroupError, Record, Soft};
use crate::{Decision, Env};

/// Handles a heartbeat with a leave epoch (-1 or -2).
pub(super) fn handle(
    group: &ConsumerGroup,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    request: &MemberRequest,
) -> Result<(ConsumerGroupHeartbeatResponse, Decision<Coordinator>), GroupError> {
    let existing_id = match request.instance_id.as_deref() {
        Some(instance_id) => Some(static_members::check_not_fenced(&group.instances, instance_id, &request.member_id)?),
        None => group.members.get_key_value(&*request.member_id).map(|(member_id, _)| member_id),
    };
    let member_id = existing_id.ok_or_else(|| unknown_member(&request.member_id, group_id))?;
    let records = if request.member_epoch == LEAVE_STATIC_EPOCH {
        soft.timers.cancel(&timers::rebalance(group_id, member_id));
        leave_temporarily(group, group_id, member_id)
    } else {
        fence_member(group, soft, env, group_id, member_id)
    };
    let response = message!(ConsumerGroupHeartbeatResponse {
        member_id: Some(member_id.as_str().into()),
        member_epoch: request.member_epoch,
    });
    Ok((response, Decision { records, ..Decision::empty() }))
}

/// Removes a member that left or timed out: deletes its records, cancels its timers and bumps the group epoch. Its
/// partitions are reassigned when a later heartbeat computes the next target assignment.
///
/// Kafka's counterpart is `consumerGroupFenceMember`.
pub(super) fn fence_member(
    group: &ConsumerGroup,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    member_id: &MemberId,
) -> Vec<Record> {
    timers::end_session(soft, group_id, member_id);
    let is_last = group.members.len() == 1;
    let metadata = group.members.get(member_id);
    let mut records = Vec::from(tombstones(group_id, member_id));

    if let Some(pattern) = metadata.and_then(|metadata| metadata.subscribed_topic_regex.as_deref())
        && group.regex_subscribers.get(pattern) == Some(&1)
    {
        if let Some(soft_group) = soft.consumers.get_mut(group_id) {
            soft_group.regex_versions.remove(pattern);
        }
        let pattern = Arc::from(pattern);
        records.push(Record::ConsumerGroupRegularExpression { group: group_id.clone(), pattern, value: None });
    }

    let epoch = group.epoch().saturating_add(1);
    let topics = SubscribedTopics { group, resolved_regex: None };
    let metadata_hash = topics.metadata_hash(&env.image, metadata.as_slice(), None);
    records.push(Record::ConsumerGroupMetadata {
        group: group_id.clone(),
        value: Some(ConsumerGroupMetadataValue { epoch, metadata_hash }),
    });
    if is_last {
        // Keep an empty group's assignment epoch equal to its group epoch. The next member to join does not have to
        // wait for the assignment interval.
        records.push(Record::ConsumerGroupTargetAssignmentMetadata {
            group: group_id.clone(),
            value: Some(ConsumerGroupTargetAssignmentMetadataValue {
                assignment_epoch: epoch,
                assignment_timestamp: schedule::emptied_timestamp(env.wall()),
            }),
        });
    }
    records
}

/// The current assignment of a static member after a temporary leave. The member keeps its assigned partitions until it
/// rejoins or its session expires. Its partitions pending revocation count as revoked.
///
/// The member that replaces it starts at epoch 0, so the assignment epochs of the partitions are reset to 0.
pub(super) fn after_temporary_leave(
    group: &ConsumerGroup,
    member_id: &MemberId,
) -> ConsumerGroupCurrentMemberAssignmentValue {
    let stored = group.current.get(member_id).cloned().unwrap_or_else(initial_assignment);
    ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: LEAVE_STATIC_EPOCH,
        state: MemberState::Stable.to_byte(),
        assigned_partitions: AssignedPartitions::at_epoch(&stored.assigned_partitions.to_set(), JOIN_EPOCH),
        partitions_pending_revocation: AssignedPartitions::default(),
        ..stored
    }
}

fn leave_temporarily(group: &ConsumerGroup, group_id: &GroupId, member_id: &MemberId) -> Vec<Record> {
    let next = after_temporary_leave(group, member_id);
    if group.current.get(member_id) == Some(&next) {
        return Vec::new();
    }
    vec![Record::ConsumerGroupCurrentMemberAssignment {
        group: group_id.clone(),
        member: member_id.clone(),
        value: Some(next),
    }]
}
