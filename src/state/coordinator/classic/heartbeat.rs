//! Handles `Heartbeat`, versions 0 to 4 (Kafka's `GroupMetadataManager.classicGroupHeartbeat`). An offset commit also
//! counts as a heartbeat.

use streamkeeper_base::types::{ErrorCode, GroupId};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{HeartbeatRequest, HeartbeatResponse, OffsetCommitRequest};

use super::ClassicGroupState::{PreparingRebalance, Stable};
use super::groups::{self, LiveGroups};
use super::live::{LiveGroup, Member};
use crate::coordinator::members::classic_requests::CONSUMER;
use crate::coordinator::members::presence::{ClassicKind, ClassicRequest, Presence};
use crate::coordinator::{Coordinator, Soft, TimerKey};
use crate::{Decision, Env, RequestContext, Timers};

pub(in crate::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<HeartbeatRequest>,
) -> Decision<Coordinator> {
    let request = &context.request;
    let (group_id, group, member) = match check(&soft.classic, request) {
        Ok(sender) => sender,
        Err(code) => {
            let response = message!(HeartbeatResponse { error_code: code.code() });
            return Decision::respond(context, response, coordinator.lsn_of(&request.group_id));
        }
    };
    let renewal = member.request(group_id, context.connection, ClassicKind::Heartbeat);
    renew(&mut soft.timers, &mut soft.presence, env, (group, member), renewal);
    let (group_id, member_id) = (group_id.clone(), member.metadata.member_id.clone());
    groups::decide(coordinator, soft, env, &group_id, &|update| update.hold_or_respond(context, &member_id))
}

/// Returns the sender, with its group and that group's stored id.
fn check<'a>(
    groups: &'a LiveGroups,
    request: &HeartbeatRequest,
) -> Result<(&'a GroupId, &'a LiveGroup, &'a Member), ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    let (group_id, group) = groups.get_with_id(&request.group_id).ok_or(ErrorCode::UnknownMemberId)?;
    let member = group.check_member(&request.member_id, request.group_instance_id.as_deref())?;
    let is_current = group.accepts_generation(&request.member_id, request.generation_id);
    if is_current { Ok((group_id, group, member)) } else { Err(ErrorCode::IllegalGeneration) }
}

/// Renews the session of a member that has committed offsets. As in Kafka, a commit during the sync phase does not
/// renew it.
pub(in crate::coordinator) fn on_offset_commit(
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<OffsetCommitRequest>,
) {
    if let Some((group_id, group)) = soft.classic.get_with_id(&context.request.group_id)
        && matches!(group.state, Stable | PreparingRebalance)
        && let Some(member) = group.members().get(&*context.request.member_id)
    {
        let renewal = member.request(group_id, context.connection, ClassicKind::Commit);
        renew(&mut soft.timers, &mut soft.presence, env, (group, member), renewal);
    }
}

fn renew(
    timers: &mut Timers<TimerKey>,
    presence: &mut Presence,
    env: &Env,
    (group, member): (&LiveGroup, &Member),
    request: ClassicRequest<'_>,
) {
    // A new member's first join has a separate timeout, which heartbeats do not extend.
    if !member.is_new {
        let deadline = env.now.plus_ms(request.session_timeout_ms.into());
        timers.set(TimerKey::Session(request.group_id.clone(), request.member_id.clone()), deadline);
    }
    if group.protocol_type == CONSUMER {
        presence.on_classic_request(timers, env, request);
    }
}
