//! Looks up the member that sent a heartbeat, with the exceptions for static members that use the classic protocol.

use std::borrow::Cow;

use streamkeeper_protocol::member_epoch::JOIN_EPOCH;

use super::HeartbeatView;
use crate::coordinator::GroupError;
use crate::coordinator::consumer::ConsumerGroup;
use crate::coordinator::consumer::member::MemberRequest;
use crate::coordinator::consumer::records::ConsumerGroupCurrentMemberAssignmentValue;
use crate::coordinator::members::lookup::{self, ResolvedMember};

/// Looks up or creates the member for a join or a regular heartbeat.
pub(super) fn resolve_member<'a>(
    view: &HeartbeatView<'a, '_>,
    request: &MemberRequest,
) -> Result<ResolvedMember<'a, ConsumerGroup>, GroupError> {
    let group = view.group;
    let sender = request.sender(&view.group_id);
    // As in Kafka, this check precedes all others that depend on the group.
    lookup::check_size(group, view.env.config.group_consumer_max_size, sender.member_id, sender.instance_id)?;
    let owns_only_assigned = |current: &ConsumerGroupCurrentMemberAssignmentValue| {
        let Some(owned) = &request.owned else { return false };
        owned.iter().all(|(topic, partition)| current.assigned_partitions.contains(topic, partition))
    };

    // A classic static member joins without a member id. By sending one, it claims to be in the group already, and
    // `classic_members::join` has checked its instance id.
    let is_classic = request.classic.is_some();
    if is_classic && !request.is_id_generated {
        return lookup::by_member_id(group, view.presence, sender, &owns_only_assigned);
    }
    // The classic protocol cannot signal a temporary leave. If the joining member or the owner of the instance id is
    // classic, the owner is therefore replaced even though it has not left, and its revocation stays pending.
    if sender.epoch == JOIN_EPOCH
        && let Some(owner) = sender.instance_id.and_then(|instance_id| group.instances.get(instance_id))
        && (is_classic || group.is_classic_member(owner))
    {
        let current = ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: JOIN_EPOCH,
            previous_member_epoch: JOIN_EPOCH,
            ..group.current_of(owner).into_owned()
        };
        return Ok(ResolvedMember {
            current: Cow::Owned(current),
            ..lookup::successor(group, owner, sender.member_id)
        });
    }
    lookup::resolve(group, view.presence, view.env, sender, &owns_only_assigned)
}
