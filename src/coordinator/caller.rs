//! A client of the embedded coordinator, and the Kafka requests that it can send.

use std::sync::Arc;

use streamkeeper_base::types::{Authorizer, ErrorCode, GroupId};
use streamkeeper_protocol::errors::error_response;
use streamkeeper_protocol::{Request, Response, messages};
use streamkeeper_runtime::close_notice::{CloseNotice, client_hash, next_connection_id};
use streamkeeper_runtime::standalone::Standalone;
use streamkeeper_runtime::{Input, Unavailable};
use streamkeeper_state::coordinator::{ClosedConnection, ConnectionEvent, Input as Groups};
use streamkeeper_state::metadata::{self, Input as Metadata};
use streamkeeper_state::transactions::Input as Transactions;
use streamkeeper_state::{Connection, ReplyTo, RequestContext};

use crate::CoordinatorError;
use crate::coordinator::Shared;

/// One client of a [`Coordinator`](crate::Coordinator), from [`Coordinator::connect`](crate::Coordinator::connect).
///
/// Descriptions of a group show its client id and host. Dropping it reports a disconnect: its members are then
/// removed within seconds, unless they send a heartbeat through another caller.
///
/// A response is returned once all state that it depends on is durable. As in Kafka's protocol, it has its errors as codes.
pub struct Caller {
    pub(crate) shared: Arc<Shared>,
    pub(crate) client_id: Arc<str>,
    client_host: Arc<str>,
    /// `None` for the coordinator's own caller, which never disconnects.
    connection: Option<(Connection, CloseNotice<Standalone>)>,
}

impl Caller {
    pub(crate) fn permanent(shared: Arc<Shared>) -> Self {
        Self { shared, client_id: "embedded".into(), client_host: "/127.0.0.1".into(), connection: None }
    }

    pub(crate) fn connect(shared: Arc<Shared>, client_id: &str, client_host: &str) -> Self {
        let (id, client_hash) = (next_connection_id(), client_hash((client_host, client_id)));
        // A caller stands for all of a client's connections, so its end is as sure a sign as that of a fetching one.
        let closed = ClosedConnection { id, client_hash, has_fetched: true, has_pending_heartbeat: false };
        let notice = shared.notice(Groups::Connection(ConnectionEvent::Closed(closed)));
        let connection = Some((Connection::new(id, client_hash), notice));
        Self { shared, client_id: client_id.into(), client_host: client_host.into(), connection }
    }

    /// Handles a request of any API that has a method here, in the version in which a client has sent it. Any other API
    /// or version gets `UNSUPPORTED_VERSION`, wherever its response has an error code.
    ///
    /// # Errors
    /// Returns a [`CoordinatorError`] if there is no response.
    pub async fn handle(&self, mut request: Request, version: i16) -> Result<Response, CoordinatorError> {
        let (oldest, newest) = request.api().served();
        let is_served = (oldest..=newest).contains(&version);
        if let Err(error) = if is_served { request.normalize() } else { Err(ErrorCode::UnsupportedVersion) } {
            return Ok(error_response(&request, version, error));
        }

        let handle = &self.shared.handle;
        match request {
            Request::DescribeConfigs(request) => {
                Ok(metadata::describe_configs(&handle.image(), handle.config(), &request, version).into())
            }
            Request::JoinGroup(request) => {
                let group = GroupId::from(&*request.group_id);
                // If the caller stops waiting, the rebalance must not count on this member.
                let mut abandoned = None;
                let response = handle.reserve().await?.submit(|to| {
                    abandoned = Some(self.shared.notice(Groups::JoinAbandoned(group, to)));
                    Input::Coordinator(Groups::JoinGroup(self.context(to, version, *request)))
                });
                let response = response.await;
                abandoned.into_iter().for_each(CloseNotice::cancel);
                Ok(response?)
            }
            request => Ok(self.submit(request, version).await?),
        }
    }

    pub(crate) fn context<R>(&self, to: ReplyTo, version: i16, request: R) -> RequestContext<R> {
        RequestContext {
            to,
            version,
            client_id: Arc::clone(&self.client_id),
            client_host: Arc::clone(&self.client_host),
            authorizer: Authorizer::default(),
            connection: self.connection.as_ref().map(|(connection, _)| *connection),
            principal: None,
            may_reset_offsets: false,
            request,
        }
    }
}

/// Each row has a method, its API's variant and messages, and the version that the method uses. After `=>` comes the
/// state machine's input, unless [`Caller::handle`] serves the API itself.
macro_rules! requests {
    ($(
        $(#[$doc:meta])*
        $method:ident: $name:ident($request:ident) -> $response:ident, version $version:literal $(=> $input:expr)?;
    )+) => {
        impl Caller {
            $(
                $(#[$doc])*
                ///
                #[doc = concat!("The request has version ", $version, ".")]
                ///
                /// # Errors
                /// Returns a [`CoordinatorError`] if there is no response.
                pub async fn $method(
                    &self,
                    request: messages::$request,
                ) -> Result<messages::$response, CoordinatorError> {
                    match self.handle(request.into(), $version).await? {
                        Response::$name(response) => Ok(*response),
                        _ => Err(Unavailable::unexpected_reply(stringify!($response)).into()),
                    }
                }
            )+

            async fn submit(&self, request: Request, version: i16) -> Result<Response, Unavailable> {
                let slot = self.shared.handle.reserve().await?;
                let response = match request {
                    $($(Request::$name(request) => slot.submit(|to| $input(self.context(to, version, *request)).into()),)?)+
                    other => return Ok(error_response(&other, version, ErrorCode::UnsupportedVersion)),
                };
                response.await
            }
        }
    };
}

requests! {
    /// Joins a classic group. The response comes once the other members have joined.
    join_group: JoinGroup(JoinGroupRequest) -> JoinGroupResponse, version 9;
    /// Submits or fetches the assignment of a classic group.
    sync_group: SyncGroup(SyncGroupRequest) -> SyncGroupResponse, version 5 => Groups::SyncGroup;
    /// Keeps a member in a classic group.
    heartbeat: Heartbeat(HeartbeatRequest) -> HeartbeatResponse, version 4 => Groups::Heartbeat;
    /// Leaves a classic group.
    leave_group: LeaveGroup(LeaveGroupRequest) -> LeaveGroupResponse, version 5 => Groups::LeaveGroup;
    /// Describes classic groups.
    describe_groups: DescribeGroups(DescribeGroupsRequest) -> DescribeGroupsResponse, version 6 => Groups::describe;

    /// Handles a heartbeat with which a member joins, stays in or leaves a consumer group (KIP-848).
    consumer_group_heartbeat: ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse,
        version 1 => Groups::ConsumerGroupHeartbeat;
    /// Describes consumer groups (KIP-848).
    consumer_group_describe: ConsumerGroupDescribe(ConsumerGroupDescribeRequest) -> ConsumerGroupDescribeResponse,
        version 1 => Groups::describe;

    /// Handles a heartbeat with which a member joins, stays in or leaves a streams group (KIP-1071).
    streams_group_heartbeat: StreamsGroupHeartbeat(StreamsGroupHeartbeatRequest) -> StreamsGroupHeartbeatResponse,
        version 1 => Groups::StreamsGroupHeartbeat;
    /// Describes streams groups (KIP-1071).
    streams_group_describe: StreamsGroupDescribe(StreamsGroupDescribeRequest) -> StreamsGroupDescribeResponse,
        version 1 => Groups::describe;
    /// Stores the description of a streams group's topology (KIP-1331).
    streams_group_topology_description_update:
        StreamsGroupTopologyDescriptionUpdate(StreamsGroupTopologyDescriptionUpdateRequest)
        -> StreamsGroupTopologyDescriptionUpdateResponse, version 0 => Groups::StreamsGroupTopologyDescriptionUpdate;

    /// Returns the type and state of groups of any type (KIP-1359).
    describe_groups_generic: DescribeGroupsGeneric(DescribeGroupsGenericRequest) -> DescribeGroupsGenericResponse,
        version 0 => Groups::describe;
    /// Lists groups of all types.
    list_groups: ListGroups(ListGroupsRequest) -> ListGroupsResponse, version 5 => Groups::ListGroups;
    /// Deletes groups.
    delete_groups: DeleteGroups(DeleteGroupsRequest) -> DeleteGroupsResponse, version 3 => Groups::DeleteGroups;

    /// Commits offsets.
    offset_commit: OffsetCommit(OffsetCommitRequest) -> OffsetCommitResponse, version 9 => Groups::OffsetCommit;
    /// Fetches committed offsets.
    offset_fetch: OffsetFetch(OffsetFetchRequest) -> OffsetFetchResponse, version 9 => Groups::OffsetFetch;
    /// Deletes committed offsets.
    offset_delete: OffsetDelete(OffsetDeleteRequest) -> OffsetDeleteResponse, version 0 => Groups::OffsetDelete;

    /// Returns the producer id and epoch of a transactional id, and fences its earlier holder.
    init_producer_id: InitProducerId(InitProducerIdRequest) -> InitProducerIdResponse,
        version 5 => Transactions::InitProducerId;
    /// Adds a group to a transaction. Only clients that commit in a version before 5 need this.
    add_offsets_to_txn: AddOffsetsToTxn(AddOffsetsToTxnRequest) -> AddOffsetsToTxnResponse,
        version 4 => Transactions::AddOffsetsToTxn;
    /// Commits offsets in a transaction. They count once the transaction commits.
    txn_offset_commit: TxnOffsetCommit(TxnOffsetCommitRequest) -> TxnOffsetCommitResponse,
        version 5 => Input::TxnOffsetCommit;
    /// Commits or aborts a transaction. The response has the producer's id and epoch for the next one.
    end_txn: EndTxn(EndTxnRequest) -> EndTxnResponse, version 5 => Transactions::EndTxn;

    /// Creates topics. The coordinator can only assign partitions and tasks of topics that exist.
    create_topics: CreateTopics(CreateTopicsRequest) -> CreateTopicsResponse, version 7 => Metadata::CreateTopics;
    /// Adds partitions to topics.
    create_partitions: CreatePartitions(CreatePartitionsRequest) -> CreatePartitionsResponse,
        version 3 => Metadata::CreatePartitions;
    /// Deletes topics, and their committed offsets.
    delete_topics: DeleteTopics(DeleteTopicsRequest) -> DeleteTopicsResponse, version 6 => Metadata::DeleteTopics;
    /// Changes the configs of groups, topics or the coordinator.
    incremental_alter_configs: IncrementalAlterConfigs(IncrementalAlterConfigsRequest) -> IncrementalAlterConfigsResponse,
        version 1 => Metadata::IncrementalAlterConfigs;
    /// Returns the configs of groups, topics or the coordinator.
    describe_configs: DescribeConfigs(DescribeConfigsRequest) -> DescribeConfigsResponse, version 4;
}
