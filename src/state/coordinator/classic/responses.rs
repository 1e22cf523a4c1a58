//! Builds `JoinGroup`, `SyncGroup` and `Heartbeat` responses.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::join_group_response::JoinGroupResponseMember;
use streamkeeper_protocol::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, SyncGroupRequest, SyncGroupResponse,
};
use streamkeeper_protocol::{StrBytes, message};

use super::live::{LiveGroup, Member};
use crate::Caller;

/// The first `JoinGroup` version with a nullable protocol name. Earlier versions use the empty string instead.
const NULLABLE_PROTOCOL_SINCE: i16 = 7;
/// The generation id in error responses.
const NO_GENERATION: i32 = -1;

/// Selects the contents of a successful `JoinGroup` response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JoinResponseKind<'a> {
    /// Includes the member list if the recipient is the leader.
    Full,
    /// Never includes the member list.
    WithoutMembers,
    /// For a rejoining static leader: includes the member list and sets `skip_assignment` (KIP-814).
    SkipAssignment,
    /// For a rejoining static leader: omits the member list and reports its previous member id as the leader. Clients
    /// older than KIP-814 then act as followers and do not compute an assignment.
    PreviousLeader(&'a str),
}

/// Builds a successful `JoinGroup` response for the current generation.
pub(super) fn join_response(group: &LiveGroup, member_id: &str, kind: JoinResponseKind<'_>) -> JoinGroupResponse {
    let includes_members = match kind {
        JoinResponseKind::Full => group.is_leader(member_id),
        JoinResponseKind::SkipAssignment => true,
        JoinResponseKind::WithoutMembers | JoinResponseKind::PreviousLeader(_) => false,
    };
    let protocol = group.protocol.as_deref().unwrap_or_default();
    let mut members = Vec::new();
    if includes_members {
        let listed = group.members().values().filter(|member| !group.is_hidden(&member.metadata.member_id));
        members.extend(listed.map(|member| listed_member(member, protocol)));
    }
    let leader = match kind {
        JoinResponseKind::PreviousLeader(leader) => leader,
        JoinResponseKind::Full | JoinResponseKind::WithoutMembers | JoinResponseKind::SkipAssignment => {
            group.leader.as_deref().unwrap_or_default()
        }
    };
    message!(JoinGroupResponse {
        generation_id: group.generation,
        protocol_type: Some(group.protocol_type.as_str().into()),
        protocol_name: Some(protocol.into()),
        leader: leader.into(),
        skip_assignment: kind == JoinResponseKind::SkipAssignment,
        member_id: member_id.into(),
        members: members,
    })
}

/// A member as the leader sees it in its `JoinGroup` response.
fn listed_member(member: &Member, protocol: &str) -> JoinGroupResponseMember {
    let metadata = &member.metadata;
    message!(JoinGroupResponseMember {
        member_id: metadata.member_id.as_str().into(),
        group_instance_id: metadata.group_instance_id.as_ref().map(|instance_id| instance_id.as_str().into()),
        metadata: member.subscription(protocol).to_vec().into(),
    })
}

/// Builds a `JoinGroup` error response.
pub(super) fn join_error(version: i16, member_id: &str, code: ErrorCode) -> JoinGroupResponse {
    let protocol_name = if version >= NULLABLE_PROTOCOL_SINCE { None } else { Some(StrBytes::default()) };
    message!(JoinGroupResponse {
        error_code: code.code(),
        generation_id: NO_GENERATION,
        protocol_type: None,
        protocol_name: protocol_name,
        member_id: member_id.into(),
    })
}

/// Builds a `SyncGroup` response with the member's assignment.
pub(super) fn sync_response(group: &LiveGroup, member_id: &str) -> SyncGroupResponse {
    let assignment = group.members().get(member_id).map(|member| member.metadata.assignment.clone());
    message!(SyncGroupResponse {
        protocol_type: Some(group.protocol_type.as_str().into()),
        protocol_name: group.protocol.as_deref().map(Into::into),
        assignment: assignment.unwrap_or_default().into(),
    })
}

/// Builds a `SyncGroup` error response.
pub(in crate::coordinator) fn sync_error(code: ErrorCode) -> SyncGroupResponse {
    message!(SyncGroupResponse { error_code: code.code(), protocol_type: None, protocol_name: None })
}

impl LiveGroup {
    /// Fails a member's parked requests. A `JoinGroup` response has `returned_id` as its member id.
    pub(super) fn reject_parked(&mut self, member_id: &str, returned_id: &str, code: ErrorCode) {
        if let Some(caller) = self.take_join(member_id) {
            self.reject_join(caller, returned_id, code);
        }
        if let Some(caller) = self.take_sync(member_id) {
            self.reject_sync(caller, code);
        }
        if let Some(caller) = self.held_heartbeats.remove(member_id) {
            self.send_heartbeat_code(caller, code);
        }
    }

    /// Queues a `Heartbeat` response.
    pub(super) fn send_heartbeat_code(&mut self, caller: Caller<HeartbeatRequest>, code: ErrorCode) {
        self.outbox.push(caller.reply(message!(HeartbeatResponse { error_code: code.code() })));
    }

    /// Queues an error response to a `JoinGroup` request.
    pub(super) fn reject_join(&mut self, caller: Caller<JoinGroupRequest>, member_id: &str, code: ErrorCode) {
        self.outbox.push(caller.reply(join_error(caller.version, member_id, code)));
    }

    /// Queues an error response to a `SyncGroup` request.
    pub(super) fn reject_sync(&mut self, caller: Caller<SyncGroupRequest>, code: ErrorCode) {
        self.outbox.push(caller.reply(sync_error(code)));
    }
}
