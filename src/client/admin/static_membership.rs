//! Static membership (KIP-345) as the only member of a classic group.
//!
//! Each join gets a new member id. The coordinator then fences requests that carry an earlier member id.

use bytes::Bytes;
use streamkeeper_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper_protocol::messages::leave_group_request::MemberIdentity;
use streamkeeper_protocol::messages::{HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest};
use streamkeeper_protocol::{StrBytes, message};

use super::{Admin, AdminError, CoordinatorRoute};

// The first versions that have the instance id.
const JOIN_VERSION: i16 = 5;
const SYNC_VERSION: i16 = 3;
const HEARTBEAT_VERSION: i16 = 3;
const LEAVE_VERSION: i16 = 3;

/// The `JoinGroup` parameters. All clients that compete for the membership must use the same instance id and protocol.
/// The coordinator rejects a join with a different protocol while the group has a member.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct StaticMembershipOptions {
    pub instance_id: StrBytes,
    pub protocol_type: StrBytes,
    pub protocol: StrBytes,
    pub metadata: Bytes,
    pub session_timeout_ms: i32,
}

/// The identity of the current member.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct StaticMembership {
    pub generation: i32,
    pub member_id: StrBytes,
    pub instance_id: StrBytes,
}

impl Admin {
    /// Joins the group and fences the previous member. Joining an empty group takes `group.initial.rebalance.delay.ms`.
    #[doc(hidden)]
    pub async fn join_static(
        &mut self,
        route: &mut CoordinatorRoute,
        options: &StaticMembershipOptions,
    ) -> Result<StaticMembership, AdminError> {
        let protocol =
            message!(JoinGroupRequestProtocol { name: options.protocol.clone(), metadata: options.metadata.clone() });
        let join = message!(JoinGroupRequest {
            group_id: route.key.clone(),
            session_timeout_ms: options.session_timeout_ms,
            rebalance_timeout_ms: options.session_timeout_ms,
            group_instance_id: Some(options.instance_id.clone()),
            protocol_type: options.protocol_type.clone(),
            protocols: vec![protocol],
        });
        let joined = self.send_to_coordinator(route, (&join, JOIN_VERSION), |response| response.error_code).await?;
        let membership = StaticMembership {
            generation: joined.generation_id,
            member_id: joined.member_id.as_str().into(),
            instance_id: options.instance_id.clone(),
        };

        let sync = message!(SyncGroupRequest {
            group_id: route.key.clone(),
            generation_id: membership.generation,
            member_id: membership.member_id.clone(),
            group_instance_id: Some(membership.instance_id.clone()),
        });
        self.send_to_coordinator(route, (&sync, SYNC_VERSION), |response| response.error_code).await?;
        Ok(membership)
    }

    /// Sends a heartbeat, which renews the session.
    #[doc(hidden)]
    pub async fn heartbeat_static(
        &mut self,
        route: &mut CoordinatorRoute,
        membership: &StaticMembership,
    ) -> Result<(), AdminError> {
        let heartbeat = message!(HeartbeatRequest {
            group_id: route.key.clone(),
            generation_id: membership.generation,
            member_id: membership.member_id.clone(),
            group_instance_id: Some(membership.instance_id.clone()),
        });
        self.send_to_coordinator(route, (&heartbeat, HEARTBEAT_VERSION), |response| response.error_code).await?;
        Ok(())
    }

    /// Leaves the group. Has no effect if another client has taken over the membership.
    #[doc(hidden)]
    pub async fn leave_static(
        &mut self,
        route: &mut CoordinatorRoute,
        membership: &StaticMembership,
    ) -> Result<(), AdminError> {
        let member = message!(MemberIdentity {
            member_id: membership.member_id.clone(),
            group_instance_id: Some(membership.instance_id.clone()),
        });
        let leave = message!(LeaveGroupRequest { group_id: route.key.clone(), members: vec![member] });
        self.send_to_coordinator(route, (&leave, LEAVE_VERSION), |response| response.error_code).await?;
        Ok(())
    }
}
