//! Handles `Heartbeat`, versions 0 to 4 (Kafka's `GroupMetadataManager.classicGroupHeartbeat`). An offset commit also
//! counts as a heartbeat.

use streamkeeper_base::types::{ErrorCode, GroupId, MemberId};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{HeartbeatRequest, HeartbeatResponse, OffsetCommitRequest};

use super::ClassicGroupState::{PreparingRebalance, Stable};
use super::groups;
use crate::coordinator::members::classic_requests::CONSUMER;
use crate::coordinator::members::presence::ClassicKind;
use crate::coordinator::{Coordinator, Soft, TimerKey};
use crate::{Connection, Decision, Env, RequestContext};

pub(in crate::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<HeartbeatRequest>,
) -> Decision<Coordinator> {
    let request = &context.request;
    let group_id = match check(soft, request) {
        Ok(group_id) => group_id.clone(),
        Err(code) => {
            let response = message!(HeartbeatResponse { error_code: code.code() });
            return Decision::respond(context, response, coordinator.lsn_of(&request.group_id));
        }
    };
    let member_id = renew(soft, env, (&group_id, &request.member_id), context.connection, ClassicKind::Heartbeat);
    let member_id = member_id.expect("the member has been checked");
    groups::decide(coordinator, soft, env, &group_id, &|update| update.hold_or_respond(context, &member_id))
}

/// Returns the stored id of the sender's group.
fn check<'a>(soft: &'a Soft, request: &HeartbeatRequest) -> Result<&'a GroupId, ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    let (group_id, group) = soft.classic.get_with_id(&request.group_id).ok_or(ErrorCode::UnknownMemberId)?;
    group.check_member(&request.member_id, request.group_instance_id.as_deref())?;
    let is_current = group.accepts_generation(&request.member_id, request.generation_id);
    if is_current { Ok(group_id) } else { Err(ErrorCode::IllegalGeneration) }
}

/// Renews the session of a member that has committed offsets. As in Kafka, a commit during the sync phase does not
/// renew it.
pub(in crate::coordinator) fn on_offset_commit(
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<OffsetCommitRequest>,
) {
    let request = &context.request;
    if soft.classic.get(&request.group_id).is_some_and(|group| matches!(group.state, Stable | PreparingRebalance)) {
        renew(soft, env, (&request.group_id, &request.member_id), context.connection, ClassicKind::Commit);
    }
}

/// Returns the id of the member, if it exists.
fn renew(
    soft: &mut Soft,
    env: &Env,
    (group_id, member_id): (&str, &str),
    connection: Option<Connection>,
    kind: ClassicKind,
) -> Option<MemberId> {
    let (group_id, group) = soft.classic.get_with_id(group_id)?;
    let (member_id, member) = group.members().get_key_value(member_id)?;
    // A new member's first join has a separate timeout, which heartbeats do not extend.
    if !member.is_new {
        let deadline = env.now.plus_ms(i64::from(member.metadata.session_timeout));
        soft.timers.set(TimerKey::Session(group_id.clone(), member_id.clone()), deadline);
    }
    if group.protocol_type == CONSUMER {
        soft.presence.on_classic_request(&mut soft.timers, env, member.request(group_id, connection, kind));
    }
    Some(member_id.clone())
}
