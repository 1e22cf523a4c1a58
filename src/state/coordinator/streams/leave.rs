//! Handles members that leave, permanently or temporarily, and fences members whose session or rebalance timeout has
//! expired.

use streamkeeper_base::types::{GroupId, MemberId};
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_EPOCH, LEAVE_STATIC_EPOCH};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::group::initial_assignment;
use super::member::{self, tombstones};
use super::reconcile::MemberState;
use super::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMetadataValue,
};
use super::soft::steps::Steps;
use super::tasks::{ActiveTasks, TaskSet};
use super::{StreamsGroup, group};
use crate::coordinator::members::epochs::unknown_member;
use crate::coordinator::members::{schedule, static_members, timers};
use crate::coordinator::{Coordinator, GroupError, Record, Soft};
use crate::{Decision, Env};

/// Handles a heartbeat with member epoch -1 (leave) or -2 (temporary leave of a static member).
pub(super) fn handle(
    group: &StreamsGroup,
    soft: &mut Soft,
    env: &Env,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<(StreamsGroupHeartbeatResponse, Decision<Coordinator>), GroupError> {
    let group_id = GroupId::from(&*request.group_id);
    // A member that was fenced before its fatal error can still shut down the application.
    if request.shutdown_application && !group.members.is_empty() {
        let soft_group = soft.streams.entry(group_id.clone()).or_default();
        soft_group.shutdown_requested_by.get_or_insert_with(|| MemberId::from(&*request.member_id));
    }

    let member_id = resolve_member(group, request)?;
    let is_temporary = request.member_epoch == LEAVE_STATIC_EPOCH;
    let records = if is_temporary {
        soft.timers.cancel(&timers::rebalance(&group_id, member_id));
        leave_temporarily(group, &group_id, member_id)
    } else {
        fence_member(group, soft, env, &group_id, member_id)
    };
    let response = message!(StreamsGroupHeartbeatResponse {
        member_id: member_id.as_str().into(),
        member_epoch: if is_temporary { LEAVE_STATIC_EPOCH } else { LEAVE_EPOCH },
    });
    Ok((response, Decision { records, ..Decision::empty() }))
}

fn resolve_member<'a>(
    group: &'a StreamsGroup,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<&'a MemberId, GroupError> {
    if let Some(instance_id) = request.instance_id.as_deref() {
        return static_members::check_not_fenced(&group.instances, instance_id, &request.member_id);
    }
    match group.members.get_key_value(&*request.member_id) {
        Some((member_id, _)) => Ok(member_id),
        None => Err(unknown_member(&request.member_id, &request.group_id)),
    }
}

/// Fences a member: deletes its records, timers and soft state, and bumps the group epoch. A later heartbeat from
/// another member computes the assignment that redistributes its tasks.
pub(super) fn fence_member(
    group: &StreamsGroup,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    member_id: &MemberId,
) -> Vec<Record> {
    let is_last = group.members.len() == 1;
    let transactional_id = || member::transactional_id(group_id, group.members.get(member_id)?);
    soft.presence.assume_producer(env, &(group_id.clone(), member_id.clone()), transactional_id);
    timers::end_session(soft, group_id, member_id);
    if let Some(soft_group) = soft.streams.get_mut(group_id) {
        soft_group.members.remove(member_id);
    }
    if is_last {
        if let Some(soft_group) = soft.streams.get_mut(group_id) {
            soft_group.shutdown_requested_by = None;
            soft_group.joins_since_shutdown = 0;
            soft_group.endpoint_has_left = false;
            soft_group.steps = Steps::default();
        }
    } else if group.members.get(member_id).is_some_and(|metadata| metadata.user_endpoint.is_some()) {
        // Make the next heartbeat bump the endpoint information epoch, so that the other members drop this endpoint.
        // Kafka 4.4.0 bumps it only if the tasks move to a member with an endpoint.
        soft.streams.entry(group_id.clone()).or_default().endpoint_has_left = true;
    }

    let metadata = group.metadata.clone().unwrap_or_else(group::initial_metadata);
    let epoch = metadata.epoch.saturating_add(1);
    let mut records = Vec::from(tombstones(group_id, member_id));
    records.push(Record::StreamsGroupMetadata {
        group: group_id.clone(),
        value: Some(StreamsGroupMetadataValue { epoch, ..metadata }),
    });
    if is_last {
        // Advance the assignment epoch of the empty group. The next member to join does not wait for the assignment
        // interval (KAFKA-20442).
        records.push(Record::StreamsGroupTargetAssignmentMetadata {
            group: group_id.clone(),
            value: Some(StreamsGroupTargetAssignmentMetadataValue {
                assignment_epoch: epoch,
                assignment_timestamp: schedule::emptied_timestamp(env.wall()),
            }),
        });
    }
    records
}

/// The current assignment of a static member after a temporary leave. The member keeps its assigned tasks until it
/// rejoins or its session expires. Its tasks pending revocation count as revoked.
pub(super) fn after_temporary_leave(
    group: &StreamsGroup,
    member_id: &MemberId,
) -> StreamsGroupCurrentMemberAssignmentValue {
    let stored = group.current.get(member_id).cloned().unwrap_or_else(initial_assignment);
    let mut assigned = stored.assigned;
    assigned.active = ActiveTasks::at_epoch(&assigned.active.to_set(), JOIN_EPOCH);
    StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: LEAVE_STATIC_EPOCH,
        previous_member_epoch: stored.previous_member_epoch,
        state: MemberState::Stable.to_byte(),
        assigned,
        active_pending_revocation: ActiveTasks::default(),
        standby_pending_revocation: TaskSet::default(),
        warmup_pending_revocation: TaskSet::default(),
    }
}

fn leave_temporarily(group: &StreamsGroup, group_id: &GroupId, member_id: &MemberId) -> Vec<Record> {
    let next = after_temporary_leave(group, member_id);
    if group.current.get(member_id) == Some(&next) {
        return Vec::new();
    }
    vec![Record::StreamsGroupCurrentMemberAssignment {
        group: group_id.clone(),
        member: member_id.clone(),
        value: Some(next),
    }]
}
