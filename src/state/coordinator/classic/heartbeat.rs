//! Handles `Heartbeat`, versions 0 to 4 (Kafka's `GroupMetadataManager.classicGroupHeartbeat`). An offset commit also
//! counts as a heartbeat.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::HeartbeatRequest;

use super::ClassicGroupState::{CompletingRebalance, Dead, Empty, PreparingRebalance, Stable};
use super::live::LiveGroup;
use crate::Env;
use crate::coordinator::{Soft, TimerKey};

/// Handles a `Heartbeat` request. Returns the error code of the response.
pub(in crate::coordinator) fn handle(soft: &mut Soft, env: &Env, request: &HeartbeatRequest) -> ErrorCode {
    if request.group_id.is_empty() {
        return ErrorCode::InvalidGroupId;
    }
    let Some(group) = soft.classic.get(&request.group_id) else { return ErrorCode::UnknownMemberId };
    if let Err(code) = group.check_member(&request.member_id, request.group_instance_id.as_deref()) {
        return code;
    }
    if !group.accepts_generation(&request.member_id, request.generation_id) {
        return ErrorCode::IllegalGeneration;
    }
    let code = match group.state {
        Empty | Dead => return ErrorCode::UnknownMemberId,
        // `REBALANCE_IN_PROGRESS` makes the member rejoin. Its session is still renewed, so that it lasts until then.
        PreparingRebalance => ErrorCode::RebalanceInProgress,
        CompletingRebalance | Stable => ErrorCode::None,
    };
    renew_session(soft, env, &request.group_id, &request.member_id);
    code
}

/// Renews the session of a member that has committed offsets. As in Kafka, a commit during the sync phase does not
/// renew it.
pub(in crate::coordinator) fn on_offset_commit(soft: &mut Soft, env: &Env, group_id: &str, member_id: &str) {
    let renews_session = |group: &LiveGroup| matches!(group.state, Stable | PreparingRebalance);
    if soft.classic.get(group_id).is_some_and(renews_session) {
        renew_session(soft, env, group_id, member_id);
    }
}

fn renew_session(soft: &mut Soft, env: &Env, group_id: &str, member_id: &str) {
    let Some((group_id, group)) = soft.classic.get_with_id(group_id) else { return };
    let Some((member_id, member)) = group.members().get_key_value(member_id) else { return };
    // A new member's first join has a separate timeout, which heartbeats do not extend.
    if member.is_new {
        return;
    }
    let deadline = env.now.plus_ms(i64::from(member.metadata.session_timeout));
    soft.timers.set(TimerKey::Session(group_id.clone(), member_id.clone()), deadline);
}
