//! A seat: the place of the only member of a classic group, which is a static one (KIP-345).
//!
//! Whoever takes it gets a new member id. From then on the coordinator refuses what comes with an earlier one.

use bytes::Bytes;

use super::{Admin, AdminError, Route};
use crate::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use crate::protocol::messages::leave_group_request::MemberIdentity;
use crate::protocol::messages::{HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest};
use crate::protocol::{StrBytes, message};

/// What all say who want the same seat. Whoever says another protocol is refused while it is held.
#[derive(Clone, Debug)]
pub(crate) struct SeatTerms {
    pub(crate) instance_id: StrBytes,
    pub(crate) protocol_type: StrBytes,
    pub(crate) protocol: StrBytes,
    pub(crate) metadata: Bytes,
    pub(crate) session_timeout_ms: i32,
}

/// Who the holder is.
#[derive(Clone, Debug)]
pub(crate) struct Seat {
    pub(crate) generation: i32,
    pub(crate) member_id: StrBytes,
    pub(crate) instance_id: StrBytes,
}

impl Admin {
    /// Takes the seat, from whoever has it. In an empty group that takes `group.initial.rebalance.delay.ms`.
    pub(crate) async fn take_seat(&mut self, route: &mut Route, terms: &SeatTerms) -> Result<Seat, AdminError> {
        let protocol =
            message!(JoinGroupRequestProtocol { name: terms.protocol.clone(), metadata: terms.metadata.clone() });
        let join = message!(JoinGroupRequest {
            group_id: route.key.clone(),
            session_timeout_ms: terms.session_timeout_ms,
            rebalance_timeout_ms: terms.session_timeout_ms,
            group_instance_id: Some(terms.instance_id.clone()),
            protocol_type: terms.protocol_type.clone(),
            protocols: vec![protocol],
        });
        let joined = self.ask_coordinator(route, (&join, 5), |answer| answer.error_code).await?;
        let (generation, member_id) = (joined.generation_id, joined.member_id.as_str().into());
        let seat = Seat { generation, member_id, instance_id: terms.instance_id.clone() };
        let sync = message!(SyncGroupRequest {
            group_id: route.key.clone(),
            generation_id: seat.generation,
            member_id: seat.member_id.clone(),
            group_instance_id: Some(seat.instance_id.clone()),
        });
        self.ask_coordinator(route, (&sync, 3), |answer| answer.error_code).await?;
        Ok(seat)
    }

    /// Keeps it for another session timeout.
    pub(crate) async fn keep_seat(&mut self, route: &mut Route, seat: &Seat) -> Result<(), AdminError> {
        let heartbeat = message!(HeartbeatRequest {
            group_id: route.key.clone(),
            generation_id: seat.generation,
            member_id: seat.member_id.clone(),
            group_instance_id: Some(seat.instance_id.clone()),
        });
        self.ask_coordinator(route, (&heartbeat, 3), |answer| answer.error_code).await.map(drop)
    }

    /// Leaves it. Whoever has taken it meanwhile keeps it.
    pub(crate) async fn leave_seat(&mut self, route: &mut Route, seat: &Seat) -> Result<(), AdminError> {
        let member = message!(MemberIdentity {
            member_id: seat.member_id.clone(),
            group_instance_id: Some(seat.instance_id.clone()),
        });
        let leave = message!(LeaveGroupRequest { group_id: route.key.clone(), members: vec![member] });
        self.ask_coordinator(route, (&leave, 3), |answer| answer.error_code).await.map(drop)
    }
}
