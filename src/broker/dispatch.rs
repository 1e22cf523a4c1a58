//! Routes each API to its handler. Kafka's counterpart is `KafkaApis.handle`.

use streamkeeper_base::types::{ErrorCode, GroupId};
use streamkeeper_cluster::access::{self, Input as Access};
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_node::{CloseNotice, ClusterInput, Input, Slot, Unavailable};
use streamkeeper_protocol::apis::Payload;
use streamkeeper_protocol::errors::{error_response, set_error_message};
use streamkeeper_protocol::messages::{JoinGroupRequest, JoinGroupResponse};
use streamkeeper_protocol::{ApiKey, Exchange, Request, Response, message};
use streamkeeper_state::coordinator::{DescribeRequest, Input as Coordinator};
use streamkeeper_state::metadata::Input as Metadata;
use streamkeeper_state::transactions::Input as Transactions;

use super::authorization::authorize;
use super::context::Context;
use super::handlers::{
    alter_configs, alter_credentials, api_versions, classic_heartbeat, cluster, delegation_tokens, delete_records,
    fetch, find_coordinator, list_offsets, list_transactions, log_dirs, metadata, offset_commit,
    offset_for_leader_epoch, produce, sasl, share, streams_heartbeat, transactions, unregister, update_features,
};
use super::unavailable::unavailable_response;

/// Whether a request of this API must be the only one in flight on its connection.
///
/// A Fetch may wait a long time and its response may be large. If it were built early, the response would stay in
/// memory until all earlier requests had completed.
pub(super) fn is_exclusive(api_key: i16) -> bool {
    ApiKey::from_code(api_key).is_some_and(|api| api.payload() == Payload::Records)
}

/// Whether a request of this API may be parked until other members of its group arrive. Once such a request has been
/// decided, its payload is part of the group's state.
pub(super) const fn is_parked(api: ApiKey) -> bool {
    matches!(api, ApiKey::JoinGroup | ApiKey::SyncGroup)
}

/// Defines the routing table. The generated matches are exhaustive, so an API that is missing from the table does not
/// compile.
///
/// - `submitted` requests go to a state machine unchanged, in arrival order.
/// - `checked` requests also go to the runtime in arrival order, but through a handler that can first run stateless
///   checks.
/// - `direct` requests bypass the runtime and are served from durable state.
/// - `unsupported` APIs are advertised only because clients infer the Kafka version from the API list.
macro_rules! routes {
    (
        submitted { $($machine:ident as $input:path: $($api:ident),+;)+ }
        checked { $($checked:ident => $submit:expr;)+ }
        direct { $($direct:ident => $start:expr;)+ }
        unsupported { $($($unsupported:ident),+ => $reason:literal;)+ }
    ) => {
        /// Whether a request needs a slot in the runtime's queue, and is submitted before the connection's next request
        /// starts.
        pub(super) const fn needs_slot(api: ApiKey) -> bool {
            match api {
                $($(ApiKey::$api)|+)|+ $(| ApiKey::$checked)+ => true,
                $(ApiKey::$direct)|+ $($(| ApiKey::$unsupported)+)+ => false,
            }
        }

        /// Starts a request that needs no slot in the runtime's queue.
        pub(super) fn start(context: &Context, request: Request) -> Work {
            authorize(context, request, |request| match request {
                $(Request::$direct(request) => direct(context, *request, $start),)+
                $($(Request::$unsupported(_))|+ => unsupported(context, &request, $reason),)+
                _ => Work::Done(Outcome::Close("this request needs a slot")),
            })
        }

        /// Submits a request to the runtime. Its position in the processing order is fixed when this returns.
        pub(super) fn submit(context: &Context, request: Request, slot: Slot) -> Work {
            authorize(context, request, |request| match request {
                $($(Request::$api(request) => {
                    Work::Submitted(slot.submit(|to| $input($machine::$api(context.wrap(to, *request)))))
                })+)+
                $(Request::$checked(request) => checked(context, *request, slot, $submit),)+
                _ => Work::Done(Outcome::Close("this request needs no slot")),
            })
        }
    };
}

/// Waits for the reply to a request that may be parked until other group members arrive. The wait ends if the server
/// stops.
///
/// The frame is freed during the wait. `stub` keeps the fields that an error response needs.
pub(super) fn parked<T: Into<Response> + 'static>(
    context: &Context,
    stub: Request,
    pending: impl Future<Output = Result<Response, Unavailable>> + Send + 'static,
) -> Work<T> {
    let stop = context.stop.clone();
    let version = context.version;
    Work::relaying(async move {
        let outcome = tokio::select! {
            biased;
            outcome = pending => outcome,
            () = stop.cancelled() => Err(Unavailable::Stopping),
        };
        outcome.or_else(|reason| Ok(unavailable_response(&stub, version, reason)))
    })
}

fn join_group(context: &Context, request: JoinGroupRequest, slot: Slot) -> Work<JoinGroupResponse> {
    let stub = message!(JoinGroupRequest { member_id: request.member_id.as_str().into() }).into();
    let group_id = GroupId::from(&*request.group_id);
    let mut notice = None;
    let pending = slot.submit(|to| {
        let abandoned = move || Input::Coordinator(Coordinator::JoinAbandoned(group_id, to));
        notice = Some(CloseNotice::new(context.handle(), &context.stop, abandoned));
        Input::Coordinator(Coordinator::JoinGroup(context.wrap(to, request)))
    });
    parked(context, stub, async move {
        let outcome = pending.await;
        if let Some(notice) = notice {
            notice.cancel();
        }
        outcome
    })
}

fn describe_groups<R: Exchange + DescribeRequest>(context: &Context, request: R, slot: Slot) -> Work<R::Response> {
    Work::Submitted(slot.submit(|to| Input::Coordinator(Coordinator::describe(context.wrap(to, request)))))
}

fn unsupported(context: &Context, request: &Request, reason: &str) -> Work {
    let mut response = error_response(request, context.version, ErrorCode::UnsupportedVersion);
    set_error_message(&mut response, reason);
    Work::respond(response)
}

/// Calls a handler. This function's signature ensures that the handler's response type matches the request type.
fn direct<R: Exchange<Response: Into<Response> + 'static>>(
    context: &Context,
    request: R,
    start: fn(&Context, R) -> Work<R::Response>,
) -> Work {
    start(context, request).erase()
}

/// Calls a handler that submits to the runtime. As with [`direct`], the signature checks the response type.
fn checked<R: Exchange<Response: Into<Response> + 'static>>(
    context: &Context,
    request: R,
    slot: Slot,
    submit: fn(&Context, R, Slot) -> Work<R::Response>,
) -> Work {
    submit(context, request, slot).erase()
}

fn access_input(input: Access) -> Input {
    ClusterInput::Access(input).into()
}

routes! {
    submitted {
        Coordinator as Input::Coordinator: OffsetFetch, OffsetDelete, ListGroups, DeleteGroups, LeaveGroup,
            ConsumerGroupHeartbeat, StreamsGroupTopologyDescriptionUpdate, DraftStreamsGroupHeartbeat,
            StreamsGroupInitialize, ShareGroupHeartbeat, AlterShareGroupOffsets, DeleteShareGroupOffsets;
        Access as access_input: CreateAcls, DeleteAcls, AlterClientQuotas;
        Metadata as Input::Metadata: CreateTopics, DeleteTopics, CreatePartitions;
        Transactions as Input::Transactions: InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, EndTxn, DescribeTransactions;
    }
    checked {
        OffsetCommit => offset_commit::submit;
        Heartbeat => classic_heartbeat::submit;
        JoinGroup => join_group;
        SyncGroup => |context, request, slot| {
            let stub = Request::SyncGroup(Box::default());
            parked(context, stub, slot.submit(|to| Input::Coordinator(Coordinator::SyncGroup(context.wrap(to, request)))))
        };
        DescribeGroups => describe_groups;
        DescribeGroupsGeneric => describe_groups;
        DraftStreamsGroupDescribe => describe_groups;
        StreamsGroupDescribe => describe_groups;
        ShareGroupDescribe => describe_groups;
        ConsumerGroupDescribe => describe_groups;
        StreamsGroupHeartbeat => streams_heartbeat::submit;
        Produce => |context, request, slot| produce::submit(context, &request, slot);
        IncrementalAlterConfigs => alter_configs::incremental;
        AlterConfigs => alter_configs::legacy;
        AlterUserScramCredentials => alter_credentials::submit;
        DeleteRecords => delete_records::submit;
        TxnOffsetCommit => offset_commit::submit_transactional;
        ShareFetch => |context, request, slot| share::fetch(context, &request, slot);
        ShareAcknowledge => |context, request, slot| share::acknowledge(context, &request, slot);
        DescribeShareGroupOffsets => |context, request, slot| {
            Work::Submitted(slot.submit(|to| Input::Extension(ClusterInput::DescribeShareGroupOffsets(context.wrap(to, request)))))
        };
        ListTransactions => list_transactions::submit;
        WriteTxnMarkers => transactions::write_markers;
        DescribeProducers => transactions::describe_producers;
    }
    direct {
        ApiVersions => |context, request| api_versions::handle(context, &request);
        Metadata => metadata::start;
        FindCoordinator => |context, request| Work::respond(find_coordinator::handle(context, &request));
        SaslHandshake => |_, _| Work::respond(sasl::handshake());
        SaslAuthenticate => |_, _| Work::respond(sasl::authenticate());
        DescribeConfigs => |context, request| Work::respond(cluster::describe_configs(context, &request));
        ListConfigResources => |context, request| Work::respond(cluster::list_config_resources(context, &request));
        DescribeCluster => |context, request| Work::respond(cluster::describe_cluster(context, &request));
        DescribeTopicPartitions => metadata::describe_partitions;
        ElectLeaders => |context, request| Work::respond(cluster::elect_leaders(context, &request));
        ListPartitionReassignments => |_, _| Work::respond(cluster::replicas::list_partition_reassignments());
        AlterPartitionReassignments => |context, request| {
            Work::respond(cluster::alter_partition_reassignments(context, &request))
        };
        DescribeQuorum => |context, request| Work::respond(cluster::describe_quorum(context, &request));
        UpdateFeatures => |context, request| Work::respond(update_features::handle(context, &request));
        DescribeLogDirs => log_dirs::describe;
        DescribeClientQuotas => |context, request| {
            Work::respond(access::describe_quotas(&context.handle().access(), context.handle().config(), &request))
        };
        DescribeAcls => |context, request| {
            Work::respond(access::describe_acls(&context.handle().access().acls, context.handle().config(), request))
        };
        DescribeDelegationToken => |context, _| Work::respond(delegation_tokens::describe(&context.principal));
        CreateDelegationToken => |context, request| {
            Work::respond(delegation_tokens::create(&context.principal, context.version, request))
        };
        RenewDelegationToken => |context, _| Work::respond(delegation_tokens::renew(&context.principal));
        ExpireDelegationToken => |context, _| Work::respond(delegation_tokens::expire(&context.principal));
        AlterReplicaLogDirs => |context, request| Work::respond(log_dirs::alter(context, &request));
        UnregisterBroker => |context, request| Work::respond(unregister::broker(context, request.broker_id));
        UnregisterController => |context, request| Work::respond(unregister::controller(context, request.controller_id));
        DescribeUserScramCredentials => |context, request| {
            Work::respond(access::describe_credentials(&context.handle().access(), context.handle().config(), &request))
        };
        Fetch => fetch::start;
        ListOffsets => list_offsets::start;
        OffsetForLeaderEpoch => |context, request| Work::respond(offset_for_leader_epoch::handle(context, request));
    }
    unsupported {
        AddRaftVoter, RemoveRaftVoter => "This broker is a single node: it has no quorum to change.";
        InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState, ReadShareGroupStateSummary
            => "Share group state is internal.";
    }
}
