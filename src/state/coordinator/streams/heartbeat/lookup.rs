//! Looks up the group and the member of a heartbeat.

use streamkeeper_base::types::{ErrorCode, GroupId};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;

use super::HeartbeatView;
use crate::RequestContext;
use crate::coordinator::members::lookup::{self, Sender};
use crate::coordinator::streams::StreamsGroup;
use crate::coordinator::streams::records::StreamsGroupCurrentMemberAssignmentValue;
use crate::coordinator::streams::tasks::Tasks;
use crate::coordinator::{Coordinator, GroupError, GroupKind, GroupType, Soft};

pub(super) type ResolvedMember<'a> = lookup::ResolvedMember<'a, StreamsGroup>;

pub(super) fn sender<'a>(group_id: &'a GroupId, request: &'a StreamsGroupHeartbeatRequest) -> Sender<'a> {
    let instance_id = request.instance_id.as_deref();
    Sender { group_id, member_id: &request.member_id, instance_id, epoch: request.member_epoch }
}

/// Looks up the streams group. Returns `None` if the request is a join that may create it.
pub(super) fn resolve_group<'a>(
    coordinator: &'a Coordinator,
    soft: &Soft,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<Option<&'a StreamsGroup>, GroupError> {
    let group_id = &*request.group_id;
    let is_join = request.member_epoch == JOIN_EPOCH;
    match coordinator.groups.get(group_id).map(|group| &group.kind) {
        Some(GroupKind::Streams(group)) => Ok(Some(group)),
        _ if is_join && coordinator.can_create(soft, group_id, GroupType::Streams) => Ok(None),
        Some(GroupKind::Simple | GroupKind::Classic(_) | GroupKind::Consumer(_) | GroupKind::Share(_)) => {
            Err(GroupError::wrong_group_type(group_id, GroupType::Streams.name()))
        }
        None if request.member_epoch < JOIN_EPOCH => Err(GroupError::group_not_found(group_id)),
        None => Err(GroupError::new(ErrorCode::GroupIdNotFound, format!("Streams group {group_id} not found."))),
    }
}

/// Looks up or creates the member for a join or a regular heartbeat.
pub(super) fn resolve_member<'a>(
    view: &HeartbeatView<'a, '_>,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    owned: Option<&Tasks>,
) -> Result<ResolvedMember<'a>, GroupError> {
    if let Some(successor) = resolve_restarted(view, context) {
        return Ok(successor);
    }
    let sender = sender(&view.group_id, &context.request);
    if sender.epoch == JOIN_EPOCH {
        lookup::check_size(view.group, view.env.config.group_streams_max_size, sender.member_id, sender.instance_id)?;
    }
    lookup::resolve(view.group, view.presence, view.env, sender, &|current| {
        owned.is_some_and(|owned| is_subset_of_assigned(current, owned))
    })
}

/// Resolves the join of a dynamic member whose instance has restarted with its state directory. It replaces the
/// disconnected member that has its process id and its client id, which names the stream thread.
fn resolve_restarted<'a>(
    view: &HeartbeatView<'a, '_>,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
) -> Option<ResolvedMember<'a>> {
    let request = &context.request;
    let members = &view.group.members;
    if request.member_epoch != JOIN_EPOCH || request.instance_id.is_some() || members.contains_key(&*request.member_id)
    {
        return None;
    }
    let process_id = request.process_id.as_deref()?;
    let predecessor = view.group.members_of(process_id.into()).find(|member_id| {
        let dynamic = members.get(*member_id).filter(|other| other.instance_id.is_none());
        dynamic.is_some_and(|other| other.client_id == *context.client_id)
            && view.presence.is_replaceable(view.env, &view.group_id, member_id)
    })?;
    Some(lookup::successor(view.group, predecessor, &request.member_id))
}

/// Whether every owned task is assigned to the member in the same role.
fn is_subset_of_assigned(current: &StreamsGroupCurrentMemberAssignmentValue, owned: &Tasks) -> bool {
    let assigned = &current.assigned;
    owned.active.iter().all(|(id, partition)| assigned.active.contains(id, partition))
        && owned.standby.is_subset(&assigned.standby)
        && owned.warmup.is_subset(&assigned.warmup)
}
