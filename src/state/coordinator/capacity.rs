//! Enforces `max.groups`. The limit only blocks new groups and does not affect existing ones.

use super::{Coordinator, Input};
use crate::protocol::any_of;
use crate::state::{Decision, Env};
use crate::types::ErrorCode;

/// Returns an error response if the request could create a group beyond the limit.
pub(super) fn reject_if_full(coordinator: &Coordinator, env: &Env, input: &Input) -> Option<Decision<Coordinator>> {
    let max = env.config.max_groups;
    if coordinator.groups.len() < usize::try_from(max).unwrap_or(0) {
        return None;
    }
    // Each request type has its own `group_id` field.
    macro_rules! reject_if_new {
        ($context:ident) => {{
            if coordinator.groups.contains_key(&*$context.request.group_id) {
                return None;
            }
            let message =
                format!("The broker has reached its limit of {max} groups. Delete unused groups or raise max.groups.");
            $context.error_reply(ErrorCode::PolicyViolation, &message)
        }};
    }
    let (to, response) = match input {
        Input::JoinGroup(context) => reject_if_new!(context),
        Input::ConsumerGroupHeartbeat(context) => reject_if_new!(context),
        Input::ShareGroupHeartbeat(context) => reject_if_new!(context),
        Input::AlterShareGroupOffsets(context) => reject_if_new!(context),
        Input::StreamsGroupHeartbeat(context) | Input::StreamsGroupJoin(context) => reject_if_new!(context),
        Input::DraftStreamsGroupHeartbeat(context) => reject_if_new!(context),
        Input::OffsetCommit(context) => reject_if_new!(context),
        Input::TxnOffsetCommit(context, _) => reject_if_new!(context),
        // These inputs never create a group.
        any_of! { Input:
            SyncGroup Heartbeat LeaveGroup DeleteShareGroupOffsets StreamsGroupTopologyDescriptionUpdate
            StreamsGroupInitialize OffsetFetch OffsetDelete Describe ListGroups DeleteGroups Expired
            InternalTopicsCreated AssignmentComputed TopicsDeleted
        } => return None,
    };
    Some(Decision::reply(to, response, coordinator.last_lsn))
}
