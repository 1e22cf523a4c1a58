//! Keeps members out of a group whose application is being restored. Its offsets and changelogs do not match meanwhile.

use streamkeeper_base::config::RESTORE_UNFINISHED;
use streamkeeper_base::types::ErrorCode;

use super::{Coordinator, Input};
use crate::{Decision, Env};

/// Returns an error response if the input is a join of such a group. Kafka Streams treats the error as fatal, so no
/// instance waits for the restore and then continues with its old local state.
pub(super) fn reject_join(env: &Env, input: &Input) -> Option<Decision<Coordinator>> {
    // Each request type has its own `group_id` field.
    macro_rules! reject {
        ($context:ident) => {{
            let group_id = &*$context.request.group_id;
            let number = env.image.group_config(group_id, RESTORE_UNFINISHED.name)?;
            let message = format!(
                "The restore of this group is unfinished. Finish it with `streamkeeper restore --group`, and --number {number}."
            );
            // A classic member gets only the error code.
            tracing::warn!(group_id, "rejected a member: {message}");
            $context.error_reply(ErrorCode::PolicyViolation, &message)
        }};
    }
    let (to, response) = match input {
        Input::JoinGroup(context) => reject!(context),
        Input::StreamsGroupHeartbeat(context) | Input::StreamsGroupJoin(context)
            if context.request.member_epoch == 0 =>
        {
            reject!(context)
        }
        Input::DraftStreamsGroupHeartbeat(context) if context.request.member_epoch == 0 => reject!(context),
        Input::ConsumerGroupHeartbeat(context) if context.request.member_epoch == 0 => reject!(context),
        _ => return None,
    };
    Some(Decision::reply(to, response, env.image.lsn))
}
