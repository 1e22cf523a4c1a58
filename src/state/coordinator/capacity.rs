//! Limits the number of groups, the members of a group with long ids, and the size of a change.

use streamkeeper_base::memory::StateKind;
use streamkeeper_base::types::{ErrorCode, GroupId};
use streamkeeper_protocol::any_of;

use super::memory::TYPED_GROUP_BYTES;
use super::offsets::expiry;
use super::{Coordinator, GroupError, Input, Record, Soft};
use crate::{Decision, Env, StoredSize};

/// A change to a whole group writes up to three keys per member. One key per member may take a decision divided by this.
const MEMBER_KEYS_DIVISOR: usize = 4;

/// The error of a member's request that the broker has no room for. Clients retry it, so they continue once there is room.
pub(super) const NO_ROOM: ErrorCode = ErrorCode::CoordinatorLoadInProgress;
/// The same for a tool's request, which should fail at once.
pub(super) const NO_ROOM_FOR_TOOL: ErrorCode = ErrorCode::PolicyViolation;

/// Rejects a new member of a consumer, share or streams group that has `member_count` members, if a change to all members
/// might no longer fit in a decision. The group could then never rebalance. Every member's keys repeat the group id.
pub(super) fn check_room(
    env: &Env,
    group_id: &GroupId,
    member_id: &str,
    member_count: usize,
) -> Result<(), GroupError> {
    let key = Record::ConsumerGroupMemberMetadata { group: group_id.clone(), member: member_id.into(), value: None };
    let member_count_max = (env.limits.decision_bytes / MEMBER_KEYS_DIVISOR / key.stored_bytes()).max(1);
    if member_count < member_count_max {
        return Ok(());
    }
    let text = format!("A group with ids of this length can have at most {member_count_max} members.");
    Err(GroupError::new(ErrorCode::GroupMaxSizeReached, text))
}

/// Fails if one request may not write `records`. A handler calls this before it changes any soft state. Kafka returns the
/// same error code when the records exceed its batch size.
pub(super) fn check_fits(coordinator: &Coordinator, env: &Env, records: &[Record]) -> Result<(), GroupError> {
    if !env.limits.fits(records) {
        let max = env.limits.decision_bytes;
        let text = format!("The change to the group exceeds {max} bytes. Use fewer members or shorter names.");
        return Err(GroupError::new(ErrorCode::UnknownServerError, text));
    }
    coordinator.check_memory(env, records)
}

/// Like [`check_fits`], for the result of an offloaded assignor. The error is the reason why the group waits.
pub(super) fn check_assignment_fits(coordinator: &Coordinator, env: &Env, records: &[Record]) -> Result<(), String> {
    check_fits(coordinator, env, records).map_err(|error| {
        let limit = if error.code == NO_ROOM { "memory.state.bytes" } else { "the size limit of one change" };
        format!("its assignment is too large for {limit}")
    })
}

/// Returns an error response if the request could create a group beyond `max.groups` or `memory.state.bytes`.
///
/// Near the memory limit, a new group also hastens the deletion of empty groups, which a client may be leaking.
pub(super) fn reject_if_full(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    input: &Input,
) -> Option<Decision<Coordinator>> {
    let max = env.config.max_groups;
    let is_at_max = coordinator.groups.len() >= usize::try_from(max).unwrap_or(0);
    let memory = coordinator.memory(env);
    if !is_at_max && memory.is_ample(TYPED_GROUP_BYTES) {
        return None;
    }
    let message = || {
        if is_at_max {
            return format!(
                "The broker has reached its limit of {max} groups. Delete unused groups or raise max.groups."
            );
        }
        StateKind::Groups.shortage()
    };
    // Each request type has its own `group_id` field.
    macro_rules! reject_if_new {
        ($context:ident, $code:expr) => {{
            if coordinator.groups.contains_key(&*$context.request.group_id) {
                return None;
            }
            expiry::hasten_sweep(soft, env);
            if !is_at_max && memory.may_add_owner(TYPED_GROUP_BYTES) {
                return None;
            }
            $context.error_reply($code, &message())
        }};
    }
    let (to, response) = match input {
        Input::JoinGroup(context) => reject_if_new!(context, NO_ROOM),
        Input::ConsumerGroupHeartbeat(context) => reject_if_new!(context, NO_ROOM),
        Input::ShareGroupHeartbeat(context) => reject_if_new!(context, NO_ROOM),
        Input::AlterShareGroupOffsets(context) => reject_if_new!(context, NO_ROOM_FOR_TOOL),
        Input::StreamsGroupHeartbeat(context) | Input::StreamsGroupJoin(context) => reject_if_new!(context, NO_ROOM),
        Input::DraftStreamsGroupHeartbeat(context) => reject_if_new!(context, NO_ROOM),
        Input::OffsetCommit(context) => reject_if_new!(context, NO_ROOM_FOR_TOOL),
        Input::TxnOffsetCommit(context, _) => reject_if_new!(context, NO_ROOM),
        // These inputs never create a group.
        any_of! { Input:
            SyncGroup Heartbeat LeaveGroup DeleteShareGroupOffsets StreamsGroupTopologyDescriptionUpdate
            StreamsGroupInitialize OffsetFetch OffsetDelete Describe ListGroups DeleteGroups Expired
            InternalTopicsCreated AssignmentComputed ResetSessions RegexScan TopicsDeleted JoinAbandoned Connection
        } => return None,
    };
    Some(Decision::reply(to, response, coordinator.last_lsn))
}
