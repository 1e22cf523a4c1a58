//! Handles `LeaveGroup`, versions 0 to 5 (KIP-345). Kafka's counterpart is `GroupMetadataManager.classicGroupLeave`.

use std::borrow::Cow;

use streamkeeper_base::types::{ErrorCode, GroupId, MemberId};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::leave_group_request::MemberIdentity;
use streamkeeper_protocol::messages::leave_group_response::MemberResponse;
use streamkeeper_protocol::messages::{LeaveGroupRequest, LeaveGroupResponse};

use super::groups;
use super::update::GroupUpdate;
use crate::coordinator::members::history::{Cause, truncated_id};
use crate::coordinator::{Coordinator, Soft};
use crate::{Decision, Env, RequestContext};

/// The first version with batched leaves: the request lists members, and the response has an error code for each.
const MEMBERS_SINCE: i16 = 3;

/// Handles a `LeaveGroup` request. If the group is empty or does not exist, every member gets `UNKNOWN_MEMBER_ID`.
pub(in crate::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<LeaveGroupRequest>,
) -> Decision<Coordinator> {
    let request = &context.request;
    let leaving = &leaving_members(context)[..];
    let required_lsn = coordinator.lsn_of(&request.group_id);
    if request.group_id.is_empty() {
        let response = message!(LeaveGroupResponse { error_code: ErrorCode::InvalidGroupId.code() });
        return Decision::respond(context, response, required_lsn);
    }
    if soft.classic.get(&request.group_id).is_none() {
        let codes = vec![ErrorCode::UnknownMemberId; leaving.len()];
        return Decision::respond(context, build_response(context.version, leaving, &codes), required_lsn);
    }
    let group_id = GroupId::from(&*request.group_id);
    groups::decide(coordinator, soft, env, &group_id, &|update| {
        let mut codes = Vec::with_capacity(leaving.len());
        for identity in leaving {
            let error = update.leave(identity).err();
            codes.push(error.unwrap_or(ErrorCode::None));
        }
        update.group.outbox.push(context.reply(build_response(context.version, leaving, &codes)));
    })
}

/// Returns the members that the request removes, for any request version.
pub(in crate::coordinator) fn leaving_members(
    context: &RequestContext<LeaveGroupRequest>,
) -> Cow<'_, [MemberIdentity]> {
    if context.version >= MEMBERS_SINCE {
        return Cow::Borrowed(&context.request.members);
    }
    Cow::Owned(vec![message!(MemberIdentity { member_id: context.request.member_id.clone() })])
}

/// Builds a `LeaveGroup` response. `codes` has one error code per leaving member.
pub(in crate::coordinator) fn build_response(
    version: i16,
    leaving: &[MemberIdentity],
    codes: &[ErrorCode],
) -> LeaveGroupResponse {
    if version < MEMBERS_SINCE {
        let code = codes.first().copied().unwrap_or(ErrorCode::None);
        return message!(LeaveGroupResponse { error_code: code.code() });
    }
    let members = leaving.iter().zip(codes).map(|(identity, code)| {
        message!(MemberResponse {
            member_id: identity.member_id.clone(),
            group_instance_id: identity.group_instance_id.clone(),
            error_code: code.code(),
        })
    });
    message!(LeaveGroupResponse { members: members.collect() })
}

impl GroupUpdate<'_> {
    fn leave(&mut self, identity: &MemberIdentity) -> Result<(), ErrorCode> {
        let instance_id = identity.group_instance_id.as_deref();
        if identity.member_id.is_empty() {
            // An admin client can remove a static member by its instance id alone.
            let member_id = instance_id.and_then(|instance_id| self.group.static_member_id(instance_id)).cloned();
            let static_member_id = member_id.ok_or(ErrorCode::UnknownMemberId)?;
            self.record_cause(Cause::Left(truncated_id(&static_member_id)));
            self.remove_and_rebalance(&static_member_id);
            return Ok(());
        }
        let member_id = MemberId::from(&*identity.member_id);
        let was_pending = self.group.pending_members.remove(&member_id);
        if was_pending {
            self.cancel_session(&member_id);
            self.maybe_complete_join();
            return Ok(());
        }
        self.group.check_member(&member_id, instance_id)?;
        // An error for its held heartbeat would tell the client that it has lost its partitions.
        self.release(&member_id);
        self.record_cause(Cause::Left(truncated_id(&member_id)));
        self.remove_and_rebalance(&member_id);
        Ok(())
    }
}
