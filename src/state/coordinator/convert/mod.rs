//! Converts groups from one type to another, and routes each classic protocol request by the type of its group.
//!
//! A group id has one type at a time. An empty classic group can be replaced by a consumer or streams group, and an
//! empty consumer or streams group by a classic group. Committed offsets are kept. A share group neither replaces
//! another group nor can be replaced.

mod migration;
#[cfg(test)]
mod tests;

pub(super) use migration::downgrade;

use streamkeeper_base::config::MigrationPolicy;
use streamkeeper_base::types::{ErrorCode, GroupId};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{
    ConsumerGroupHeartbeatRequest, HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, LeaveGroupRequest,
    SyncGroupRequest,
};

use super::classic::responses::sync_error;
use super::consumer::classic_members::{self, JoinError};
use super::consumer::{self, ConsumerGroup};
use super::group::GroupType;
use super::{Coordinator, GroupError, GroupKind, Record, Soft, classic, streams};
use crate::{Decision, Env, RequestContext};

/// If the records create a group under the id of an empty group of another type, prepends the tombstones of the old
/// group. Nothing is prepended if the records already include one of the old group's type.
pub(super) fn replace_empty_group(coordinator: &Coordinator, soft: &mut Soft, records: &mut Vec<Record>) {
    let creates_group = |record: &&Record| record.group_type().is_some() && !record.is_tombstone();
    let Some(first_record) = records.iter().find(creates_group) else { return };
    let group_id = first_record.group().clone();
    let Some(group) = coordinator.groups.get(&group_id) else { return };
    if Some(group.kind.group_type()) == first_record.group_type() || !soft.is_group_empty(&group_id, group) {
        return;
    }

    let tombstones = match &group.kind {
        GroupKind::Simple | GroupKind::Share(_) => return,
        GroupKind::Classic(_) => {
            classic::groups::unload(soft, &group_id);
            vec![Record::GroupMetadata { group: group_id, value: None }]
        }
        GroupKind::Consumer(group) => {
            soft.consumers.remove(&group_id);
            group.tombstones(&group_id)
        }
        GroupKind::Streams(group) => {
            streams::timers::clear_group(soft, &group_id);
            let lineage =
                group.lineage.is_some().then(|| Record::StreamsGroupLineage { group: group_id.clone(), value: None });
            lineage.into_iter().chain(streams_tombstones(group_id)).collect()
        }
    };
    let has_old_type_records = records.iter().any(|record| record.group_type() == Some(group.kind.group_type()));
    if !has_old_type_records {
        records.splice(0..0, tombstones);
    }
}

/// The tombstones for the records that any streams group without members may have.
fn streams_tombstones(group: GroupId) -> Vec<Record> {
    vec![
        Record::StreamsGroupTopologyDescription { group: group.clone(), value: None },
        Record::StreamsGroupTopology { group: group.clone(), value: None },
        Record::StreamsGroupTargetAssignmentMetadata { group: group.clone(), value: None },
        Record::StreamsGroupMetadata { group, value: None },
    ]
}

/// Routes `JoinGroup` by group type.
pub(super) fn join_group(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<JoinGroupRequest>,
) -> Decision<Coordinator> {
    let request = &context.request;
    if let Err(code) = classic::join::check(request, &env.config) {
        return classic::join::reject(coordinator, context, &request.member_id, code);
    }
    if let Some(group) = non_empty_consumer_group(coordinator, &request.group_id) {
        return join_consumer_group(coordinator, soft, env, context, group);
    }
    let is_classic = match coordinator.find(soft, &request.group_id).map(|group| &group.kind) {
        Some(GroupKind::Simple | GroupKind::Classic(_)) => true,
        Some(GroupKind::Consumer(_) | GroupKind::Share(_) | GroupKind::Streams(_)) | None => false,
    };
    if !is_classic && !coordinator.can_create(soft, &request.group_id, GroupType::Classic) {
        return classic::join::reject(coordinator, context, "", ErrorCode::InconsistentGroupProtocol);
    }
    if !is_classic && !request.member_id.is_empty() {
        return classic::join::reject(coordinator, context, &request.member_id, ErrorCode::UnknownMemberId);
    }
    classic::join::decide(coordinator, soft, env, context)
}

/// Returns the group if it is a non-empty consumer group, which may have members that use the classic protocol.
fn non_empty_consumer_group<'a>(coordinator: &'a Coordinator, group_id: &str) -> Option<&'a ConsumerGroup> {
    coordinator.consumer_group(group_id).filter(|group| !group.is_empty())
}

fn join_consumer_group(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<JoinGroupRequest>,
    group: &ConsumerGroup,
) -> Decision<Coordinator> {
    if env.config.group_consumer_migration_policy.value() == MigrationPolicy::Disabled {
        return classic::join::reject(coordinator, context, "", ErrorCode::InconsistentGroupProtocol);
    }
    let required_lsn = coordinator.lsn_of(&context.request.group_id).max(env.image.lsn);
    match classic_members::join(coordinator, group, soft, env, context) {
        Ok((response, records)) => Decision { records, ..Decision::respond(context, response, required_lsn) },
        Err(JoinError::MemberIdRequired(member_id)) => {
            classic::join::reject(coordinator, context, &member_id, ErrorCode::MemberIdRequired)
        }
        Err(JoinError::Rejected(code)) => classic::join::reject(coordinator, context, "", code),
    }
}

/// Routes `SyncGroup` by group type.
pub(super) fn sync_group(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<SyncGroupRequest>,
) -> Decision<Coordinator> {
    let Some(group) = non_empty_consumer_group(coordinator, &context.request.group_id) else {
        return classic::sync::decide(coordinator, soft, env, context);
    };
    let response = if classic::sync::lacks_protocol(context) {
        sync_error(ErrorCode::InconsistentGroupProtocol)
    } else {
        classic_members::sync(group, soft, env, context).unwrap_or_else(sync_error)
    };
    let required_lsn = coordinator.lsn_of(&context.request.group_id).max(env.image.lsn);
    Decision::respond(context, response, required_lsn)
}

/// Routes `Heartbeat` by group type.
pub(super) fn heartbeat(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<HeartbeatRequest>,
) -> Decision<Coordinator> {
    let Some(group) = non_empty_consumer_group(coordinator, &context.request.group_id) else {
        return classic::heartbeat::decide(coordinator, soft, env, context);
    };
    let code = classic_members::heartbeat(group, soft, env, context).err().unwrap_or(ErrorCode::None);
    let response = message!(HeartbeatResponse { error_code: code.code() });
    Decision::respond(context, response, coordinator.lsn_of(&context.request.group_id))
}

/// Routes `LeaveGroup` by group type.
pub(super) fn leave_group(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<LeaveGroupRequest>,
) -> Decision<Coordinator> {
    let Some(group) = non_empty_consumer_group(coordinator, &context.request.group_id) else {
        return classic::leave::decide(coordinator, soft, env, context);
    };
    let identities = classic::leave::leaving_members(context);
    let group_id = GroupId::from(&*context.request.group_id);
    let (codes, mut decision) = classic_members::leave(group, soft, env, &group_id, &identities);
    decision.replies.push(context.reply(classic::leave::build_response(context.version, &identities, &codes)));
    decision.required_lsn = coordinator.lsn_of(&group_id);
    decision
}

/// Routes `ConsumerGroupHeartbeat` by group type. A join may upgrade a classic group to a consumer group.
pub(super) fn consumer_heartbeat(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<ConsumerGroupHeartbeatRequest>,
) -> Decision<Coordinator> {
    let group_id = &*context.request.group_id;
    let is_join = context.request.member_epoch == JOIN_EPOCH;
    let found = match coordinator.groups.get(group_id).map(|group| &group.kind) {
        Some(GroupKind::Consumer(group)) => Ok(Some(&**group)),
        _ if is_join && coordinator.can_create(soft, group_id, GroupType::Consumer) => Ok(None),
        Some(GroupKind::Classic(_)) if is_join => return migration::upgrade(coordinator, soft, env, context),
        Some(_) => Err(GroupError::wrong_group_type(group_id, GroupType::Consumer.name())),
        None => Err(GroupError::new(ErrorCode::GroupIdNotFound, format!("Consumer group {group_id} not found."))),
    };
    consumer::heartbeat::decide(coordinator, soft, env, context, found)
}
