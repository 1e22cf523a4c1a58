//! What the broker receives from the members of groups: requests on their connections, and news of those connections.

use streamkeeper_base::types::{ErrorCode, GroupId, MemberId};
use streamkeeper_protocol::Response;
use streamkeeper_state::coordinator::{ConnectionEvent, GroupType, Input as Groups};
use streamkeeper_state::{Connection, ConnectionId, Library, RequestContext};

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
    /// Set if the responses to a classic member may be held.
    pub(super) library: Option<Library>,
}

impl Process {
    /// Whether it uses the classic protocol, in a group of any type.
    pub(super) fn is_classic(self) -> bool {
        self.group_type == GroupType::Classic
    }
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

/// A close, or other news of a connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Close {
    pub(super) event: ConnectionEvent,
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
    Heartbeat {
        epoch: i32,
    },
    ClassicJoin,
    /// `SyncGroup` or `Heartbeat`.
    Classic,
    OffsetCommit,
    TxnOffsetCommit,
}

impl Sender {
    /// Puts a request on the connection that it belongs to, and describes it.
    pub(super) fn attach(self, id: RequestId, input: &mut Input) -> Traffic {
        let heartbeat = |epoch| RequestKind::Heartbeat { epoch };
        let (kind, group, member) = match input {
            Input::Coordinator(Groups::ConsumerGroupHeartbeat(context)) => {
                let request = self.send_on(self.heartbeat, context);
                (heartbeat(request.member_epoch), &*request.group_id, &*request.member_id)
            }
            Input::Coordinator(Groups::ShareGroupHeartbeat(context)) => {
                let request = self.send_on(self.heartbeat, context);
                (heartbeat(request.member_epoch), &*request.group_id, &*request.member_id)
            }
            Input::Coordinator(Groups::StreamsGroupHeartbeat(context) | Groups::StreamsGroupJoin(context)) => {
                let request = self.send_on(self.heartbeat, context);
                (heartbeat(request.member_epoch), &*request.group_id, &*request.member_id)
            }
            Input::Coordinator(Groups::JoinGroup(context)) => {
                let request = self.send_on(self.heartbeat, context);
                (RequestKind::ClassicJoin, &*request.group_id, &*request.member_id)
            }
            Input::Coordinator(Groups::SyncGroup(context)) => {
                let request = self.send_on(self.heartbeat, context);
                (RequestKind::Classic, &*request.group_id, &*request.member_id)
            }
            Input::Coordinator(Groups::Heartbeat(context)) => {
                let request = self.send_on(self.heartbeat, context);
                (RequestKind::Classic, &*request.group_id, &*request.member_id)
            }
            Input::Coordinator(Groups::OffsetCommit(context)) => {
                let request = self.send_on(self.heartbeat, context);
                (RequestKind::OffsetCommit, &*request.group_id, &*request.member_id)
            }
            Input::TxnOffsetCommit(context) => {
                let request = self.send_on(self.producer, context);
                (RequestKind::TxnOffsetCommit, &*request.group_id, &*request.member_id)
            }
            _ => return Traffic::OtherRequest,
        };
        Traffic::Member(MemberRequest { id, kind, group: group.into(), member: member.into(), sender: self })
    }

    fn send_on<R>(self, id: ConnectionId, context: &mut RequestContext<R>) -> &R {
        let Process { client_hash, library, .. } = self.process;
        context.connection = Some(Connection { pipelining_library: library, ..Connection::new(id, client_hash) });
        &context.request
    }
}

/// Whether the reply accepts a [`MemberRequest`], or a part of it.
pub(super) fn is_accepted(reply: &Reply) -> bool {
    let Reply::Response(response) = reply else { return false };
    match response {
        Response::ConsumerGroupHeartbeat(response) => response.error_code == 0,
        Response::ShareGroupHeartbeat(response) => response.error_code == 0,
        Response::StreamsGroupHeartbeat(response) => response.error_code == 0,
        Response::JoinGroup(response) => response.error_code == 0,
        Response::SyncGroup(response) => response.error_code == 0,
        Response::Heartbeat(response) => [0, ErrorCode::RebalanceInProgress.code()].contains(&response.error_code),
        Response::OffsetCommit(response) => {
            response.topics.iter().flat_map(|topic| &topic.partitions).any(|partition| partition.error_code == 0)
        }
        Response::TxnOffsetCommit(response) => {
            response.topics.iter().flat_map(|topic| &topic.partitions).any(|partition| partition.error_code == 0)
        }
        _ => false,
    }
}
