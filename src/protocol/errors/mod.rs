//! Builds error responses for requests that fail as a whole.
//!
//! Kafka's counterpart is `AbstractRequest.getErrorResponse`, as of 4.4.0. Some APIs have a top-level error code,
//! others repeat the code for every requested item, and for a few it depends on the version.

mod admin;
mod data;
mod groups;
mod injected;
mod share_state;
mod topics;
mod transactions;

use std::collections::BTreeSet;

pub(crate) use groups::find_coordinator as find_coordinator_error;
pub(crate) use injected::{Injection, injection};

use super::messages::{
    AddOffsetsToTxnResponse, AddRaftVoterResponse, AlterShareGroupOffsetsResponse, ApiVersionsResponse,
    ConsumerGroupHeartbeatResponse, CreateDelegationTokenResponse, DeleteShareGroupOffsetsResponse,
    DescribeAclsResponse, DescribeClientQuotasResponse, DescribeClusterResponse, DescribeDelegationTokenResponse,
    DescribeQuorumResponse, DescribeUserScramCredentialsResponse, DraftStreamsGroupHeartbeatResponse, EndTxnResponse,
    ExpireDelegationTokenResponse, HeartbeatResponse, InitProducerIdResponse, LeaveGroupResponse,
    ListConfigResourcesResponse, ListGroupsResponse, ListPartitionReassignmentsResponse, ListTransactionsResponse,
    OffsetDeleteResponse, RemoveRaftVoterResponse, RenewDelegationTokenResponse, SaslAuthenticateResponse,
    SaslHandshakeResponse, ShareAcknowledgeResponse, ShareFetchResponse, ShareGroupHeartbeatResponse,
    StreamsGroupHeartbeatResponse, StreamsGroupInitializeResponse, StreamsGroupTopologyDescriptionUpdateResponse,
    SyncGroupResponse, UnregisterBrokerResponse, UnregisterControllerResponse, UpdateFeaturesResponse,
};
use super::{ErrorMessages, Request, Response, message};
use crate::types::ErrorCode;

/// Builds the response that rejects `request` as a whole, with `error` in the fields that Kafka uses in this `version`.
#[must_use]
#[allow(clippy::too_many_lines, reason = "a line for each API")]
pub fn error_response(request: &Request, version: i16, error: ErrorCode) -> Response {
    let code = error.code();
    match request {
        Request::Produce(request) => data::produce(request, code).into(),
        Request::Fetch(request) => data::fetch(request, version, code).into(),
        Request::ListOffsets(request) => data::list_offsets(request, code).into(),
        Request::DeleteRecords(request) => data::delete_records(request, code).into(),
        Request::OffsetForLeaderEpoch(request) => data::offset_for_leader_epoch(request, code).into(),
        Request::OffsetCommit(request) => groups::offset_commit(request, code).into(),
        Request::OffsetFetch(request) => groups::offset_fetch(request, version, code).into(),
        Request::FindCoordinator(request) => groups::find_coordinator(request, version, error).into(),
        Request::JoinGroup(request) => groups::join_group(request, version, code).into(),
        Request::SyncGroup(_) => message!(SyncGroupResponse { error_code: code }).into(),
        Request::Heartbeat(_) => message!(HeartbeatResponse { error_code: code }).into(),
        Request::LeaveGroup(_) => message!(LeaveGroupResponse { error_code: code }).into(),
        Request::DescribeGroups(request) => groups::describe_groups(request, code).into(),
        Request::DeleteGroups(request) => groups::delete_groups(request, code).into(),
        Request::ConsumerGroupDescribe(request) => groups::consumer_group_describe(request, code).into(),
        Request::StreamsGroupDescribe(request) => groups::streams_group_describe(request, code).into(),
        Request::DescribeGroupsGeneric(request) => groups::describe_groups_generic(request, code).into(),
        Request::AddPartitionsToTxn(request) => transactions::add_partitions(request, version, code).into(),
        Request::TxnOffsetCommit(request) => transactions::txn_offset_commit(request, code).into(),
        Request::WriteTxnMarkers(request) => transactions::write_markers(request, code).into(),
        Request::DescribeProducers(request) => transactions::describe_producers(request, code).into(),
        Request::DescribeTransactions(request) => transactions::describe_transactions(request, code).into(),
        Request::Metadata(request) => topics::metadata(request, version, code).into(),
        Request::CreateTopics(request) => topics::create_topics(request, code).into(),
        Request::DeleteTopics(request) => topics::delete_topics(request, version, code).into(),
        Request::CreatePartitions(request) => topics::create_partitions(request, code).into(),
        Request::DescribeConfigs(request) => topics::describe_configs(request, code).into(),
        Request::IncrementalAlterConfigs(request) => topics::incremental_alter_configs(request, code).into(),
        Request::DescribeTopicPartitions(request) => topics::describe_topic_partitions(request, code).into(),
        Request::AlterConfigs(request) => topics::alter_configs(request, code).into(),
        Request::CreateAcls(request) => admin::create_acls(request, code).into(),
        Request::DeleteAcls(request) => admin::delete_acls(request, code).into(),
        Request::AlterClientQuotas(request) => admin::alter_client_quotas(request, code).into(),
        Request::AlterUserScramCredentials(request) => admin::alter_scram_credentials(request, code).into(),
        Request::ElectLeaders(request) => admin::elect_leaders(request, version, code).into(),
        Request::AlterPartitionReassignments(request) => admin::alter_partition_reassignments(request, code).into(),
        Request::AlterReplicaLogDirs(request) => admin::alter_replica_log_dirs(request, code).into(),
        Request::InitializeShareGroupState(request) => share_state::initialize(request, code).into(),
        Request::ReadShareGroupState(request) => share_state::read(request, code).into(),
        Request::WriteShareGroupState(request) => share_state::write(request, code).into(),
        Request::DeleteShareGroupState(request) => share_state::delete(request, code).into(),
        Request::ReadShareGroupStateSummary(request) => share_state::read_summary(request, code).into(),
        Request::CreateDelegationToken(_) => message!(CreateDelegationTokenResponse { error_code: code }).into(),
        Request::RenewDelegationToken(_) => message!(RenewDelegationTokenResponse { error_code: code }).into(),
        Request::ExpireDelegationToken(_) => message!(ExpireDelegationTokenResponse { error_code: code }).into(),
        Request::UnregisterBroker(_) => message!(UnregisterBrokerResponse { error_code: code }).into(),
        Request::UnregisterController(_) => message!(UnregisterControllerResponse { error_code: code }).into(),
        Request::AddRaftVoter(_) => message!(AddRaftVoterResponse { error_code: code }).into(),
        Request::RemoveRaftVoter(_) => message!(RemoveRaftVoterResponse { error_code: code }).into(),
        Request::DescribeAcls(_) => message!(DescribeAclsResponse { error_code: code }).into(),
        Request::DescribeLogDirs(_) => admin::describe_log_dirs(version, code).into(),
        Request::DescribeDelegationToken(_) => message!(DescribeDelegationTokenResponse { error_code: code }).into(),
        Request::ListPartitionReassignments(_) => {
            message!(ListPartitionReassignmentsResponse { error_code: code }).into()
        }
        Request::DescribeClientQuotas(_) => {
            message!(DescribeClientQuotasResponse { error_code: code, entries: None }).into()
        }
        Request::DescribeUserScramCredentials(_) => {
            message!(DescribeUserScramCredentialsResponse { error_code: code }).into()
        }
        Request::DescribeQuorum(_) => message!(DescribeQuorumResponse { error_code: code }).into(),
        Request::UpdateFeatures(_) => message!(UpdateFeaturesResponse { error_code: code }).into(),
        Request::ListGroups(_) => message!(ListGroupsResponse { error_code: code }).into(),
        Request::OffsetDelete(_) => message!(OffsetDeleteResponse { error_code: code }).into(),
        Request::ConsumerGroupHeartbeat(_) => message!(ConsumerGroupHeartbeatResponse { error_code: code }).into(),
        Request::ShareGroupHeartbeat(_) => message!(ShareGroupHeartbeatResponse { error_code: code }).into(),
        Request::ShareFetch(_) => message!(ShareFetchResponse { error_code: code }).into(),
        Request::ShareAcknowledge(_) => message!(ShareAcknowledgeResponse { error_code: code }).into(),
        Request::AlterShareGroupOffsets(_) => message!(AlterShareGroupOffsetsResponse { error_code: code }).into(),
        Request::DeleteShareGroupOffsets(_) => message!(DeleteShareGroupOffsetsResponse { error_code: code }).into(),
        Request::ShareGroupDescribe(request) => groups::share_group_describe(request, code).into(),
        Request::DescribeShareGroupOffsets(request) => groups::describe_share_group_offsets(request, code).into(),
        Request::StreamsGroupHeartbeat(_) => message!(StreamsGroupHeartbeatResponse { error_code: code }).into(),
        Request::DraftStreamsGroupHeartbeat(_) => {
            message!(DraftStreamsGroupHeartbeatResponse { error_code: code }).into()
        }
        Request::DraftStreamsGroupDescribe(request) => groups::draft_streams_group_describe(request, code).into(),
        Request::StreamsGroupInitialize(_) => message!(StreamsGroupInitializeResponse { error_code: code }).into(),
        Request::AddOffsetsToTxn(_) => message!(AddOffsetsToTxnResponse { error_code: code }).into(),
        Request::EndTxn(_) => message!(EndTxnResponse { error_code: code }).into(),
        Request::ListTransactions(_) => message!(ListTransactionsResponse { error_code: code }).into(),
        Request::StreamsGroupTopologyDescriptionUpdate(_) => {
            message!(StreamsGroupTopologyDescriptionUpdateResponse { error_code: code }).into()
        }
        Request::ListConfigResources(_) => message!(ListConfigResourcesResponse { error_code: code }).into(),
        Request::DescribeCluster(_) => message!(DescribeClusterResponse { error_code: code }).into(),
        Request::ApiVersions(_) => message!(ApiVersionsResponse { error_code: code }).into(),
        Request::SaslHandshake(_) => message!(SaslHandshakeResponse { error_code: code }).into(),
        Request::SaslAuthenticate(_) => message!(SaslAuthenticateResponse { error_code: code }).into(),
        Request::InitProducerId(_) => {
            message!(InitProducerIdResponse { error_code: code, producer_id: -1, producer_epoch: -1 }).into()
        }
    }
}

/// Sets the error message of a rejected request, if its API has a field for one. If there are very many items, only the
/// first ones get the message.
pub(crate) fn set_error_message(response: &mut Response, message: &str) {
    let mut messages = ErrorMessages::new();
    response.for_each_error_message(&mut |field| *field = messages.add(|| message.to_owned()));
}

/// The top-level error code of a response, or 0 if the API has none.
#[must_use]
pub fn top_level_error(response: &Response) -> i16 {
    response.top_level_error()
}

/// The distinct nonzero error codes of a response's items, such as partitions, topics, groups or members.
#[must_use]
pub fn part_errors(response: &Response) -> BTreeSet<i16> {
    let mut codes = BTreeSet::new();
    response.for_each_item_error(&mut |code| {
        if *code != 0 {
            codes.insert(*code);
        }
    });
    codes
}

/// The names of all distinct errors in a response, at any level.
pub(crate) fn error_names(response: &Response) -> impl Iterator<Item = &'static str> {
    let mut codes = part_errors(response);
    codes.extend(Some(top_level_error(response)).filter(|code| *code != 0));
    codes.into_iter().map(|code| ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError).name())
}

#[cfg(test)]
mod tests;
