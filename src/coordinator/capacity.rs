//! How many groups there may be (`max.groups`). Those that exist go on as before.

use super::{Coordinator, Input};
use crate::machine::{Asked, Decision, Env};
use crate::protocol::Request;
use crate::protocol::errors::{error_response, tell_member};
use crate::types::ErrorCode;

/// The answer to a request that could make one group too many.
pub(super) fn refusal(coordinator: &Coordinator, env: &Env, input: &Input) -> Option<Decision<Coordinator>> {
    let max = env.config.max_groups;
    if coordinator.groups.len() < usize::try_from(max).unwrap_or(0) {
        return None;
    }
    macro_rules! refuse {
        ($($api:ident),+) => {
            match input {
                $(Input::$api(Asked { to, version, request, .. }, ..) if !coordinator.groups.contains_key(&*request.group_id) => {
                    (*to, error_response(&Request::from(request.clone()), *version, ErrorCode::PolicyViolation))
                })+
                _ => return None,
            }
        };
    }
    let (to, mut response) = refuse!(
        JoinGroup,
        ConsumerGroupHeartbeat,
        ShareGroupHeartbeat,
        AlterShareGroupOffsets,
        StreamsGroupHeartbeat,
        DraftStreamsGroupHeartbeat,
        OffsetCommit,
        TxnOffsetCommit
    );
    tell_member(&mut response, format!("There may be {max} groups: delete some, or raise max.groups."));
    Some(Decision::answer(to, response, coordinator.last_lsn))
}
