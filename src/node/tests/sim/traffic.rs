//! What the broker receives from the members of consumer, share and streams groups: requests on their connections, and
//! the ends of those connections.

use streamkeeper_base::types::{GroupId, MemberId};
use streamkeeper_protocol::Response;
use streamkeeper_state::coordinator::{ClosedConnection, GroupType, Input as Groups};
use streamkeeper_state::{Connection, ConnectionId, RequestContext};

use super::world::RequestId;
use crate::{Input, Reply};

/// The running process of a member.
#[derive(Clone, Copy, Debug)]
pub(super) struct Process {
    /// Differs between the processes of one actor.
    pub(super) number: u64,
    pub(super) group_type: GroupType,
    /// Stands for the client's host and client id.
    pub(super) client_hash: u64,
    pub(super) is_static: bool,
    /// Whether the member has partitions or active tasks.
    pub(super) has_work: bool,
}

/// A process with its connections, at the time that it sends a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sender {
    pub(super) process: Process,
    pub(super) heartbeat: ConnectionId,
    pub(super) producer: ConnectionId,
}

/// One input of the broker.
#[derive(Debug)]
pub(super) enum Traffic {
    Member(MemberRequest),
    OtherRequest,
    Close(Close),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Close {
    pub(super) connection: ClosedConnection,
    pub(super) is_by_proxy: bool,
}

#[derive(Debug)]
pub(super) struct MemberRequest {
    pub(super) id: RequestId,
    pub(super) kind: RequestKind,
    pub(super) group: GroupId,
    pub(super) member: MemberId,
    pub(super) sender: Sender,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestKind {
    Heartbeat { epoch: i32 },
    OffsetCommit,
    TxnOffsetCommit,
}

impl Sender {
    /// Puts a request on the connection that it belongs to, and describes it.
    pub(super) fn attach(self, id: RequestId, input: &mut Input) -> Traffic {
        let heartbeat = |epoch| RequestKind::Heartbeat { epoch };
        let (kind, group, member) = match input {
            Input::Coordinator(Groups::ConsumerGroupHeartbeat(context)) => {
                let request = send_on(self.heartbeat, context);
                (heartbeat(request.member_epoch), &*request.group_id, &*request.member_id)
            }
            Input::Coordinator(Groups::ShareGroupHeartbeat(context)) => {
                let request = send_on(self.heartbeat, context);
                (heartbeat(request.member_epoch), &*request.group_id, &*request.member_id)
            }
            Input::Coordinator(Groups::StreamsGroupHeartbeat(context) | Groups::StreamsGroupJoin(context)) => {
                let request = send_on(self.heartbeat, context);
                (heartbeat(request.member_epoch), &*request.group_id, &*request.member_id)
            }
            Input::Coordinator(Groups::OffsetCommit(context)) => {
                let request = send_on(self.heartbeat, context);
                (RequestKind::OffsetCommit, &*request.group_id, &*request.member_id)
            }
            Input::TxnOffsetCommit(context) => {
                let request = send_on(self.producer, context);
                (RequestKind::TxnOffsetCommit, &*request.group_id, &*request.member_id)
            }
            _ => return Traffic::OtherRequest,
        };
        Traffic::Member(MemberRequest { id, kind, group: group.into(), member: member.into(), sender: self })
    }
}

fn send_on<R>(id: ConnectionId, context: &mut RequestContext<R>) -> &R {
    context.connection = Some(Connection { id, setup_ms: 0 });
    &context.request
}

/// Whether the reply accepts a [`MemberRequest`], or a part of it.
pub(super) fn is_accepted(reply: &Reply) -> bool {
    let Reply::Response(response) = reply else { return false };
    match response {
        Response::ConsumerGroupHeartbeat(response) => response.error_code == 0,
        Response::ShareGroupHeartbeat(response) => response.error_code == 0,
        Response::StreamsGroupHeartbeat(response) => response.error_code == 0,
        Response::OffsetCommit(response) => {
            response.topics.iter().flat_map(|topic| &topic.partitions).any(|partition| partition.error_code == 0)
        }
        Response::TxnOffsetCommit(response) => {
            response.topics.iter().flat_map(|topic| &topic.partitions).any(|partition| partition.error_code == 0)
        }
        _ => false,
    }
}
