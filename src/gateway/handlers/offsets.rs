//! Offset requests for streams groups with members. The local coordinator validates the member, and the upstream
//! cluster stores the offsets.
//!
//! Commits are forwarded under the gateway's static membership, so that they can be fenced (see `memberships.rs`).

use std::collections::BTreeMap;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_base::types::access::Operation;
use streamkeeper_client::admin::StaticMembership;
use streamkeeper_protocol::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use streamkeeper_protocol::messages::{
    OffsetCommitRequest, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchRequest, TxnOffsetCommitRequest,
};
use streamkeeper_protocol::versions::OFFSET_FETCH_BATCHED_SINCE;
use streamkeeper_protocol::{Exchange, Response, StrBytes, message};
use streamkeeper_state::coordinator::remote::{self, GatewayNews, GatewayQuery, GroupStatus};

use super::resets::MayBeLate;
use super::{Groups, HandlerResult, Session, UNEXPECTED_REPLY, check_code};
use crate::error::is_membership_fenced;

/// Maximum number of attempts for a commit. A fenced commit is retried under a new static membership. After the last
/// attempt, the client gets a retriable error.
const ATTEMPTS_MAX: usize = 3;

/// A request that commits offsets: `OffsetCommit` or `TxnOffsetCommit`.
pub(super) trait Commit: Exchange<Response: Into<Response>> + MayBeLate + Sized {
    /// The first version with a `group_instance_id` field.
    const INSTANCE_ID_SINCE: i16;

    fn group(&self) -> &str;
    fn attempt(&self) -> remote::CommitAttempt;
    fn transactional_id(&self) -> Option<StrBytes>;
    fn as_member(&self, member: &StaticMembership) -> Self;
    fn errors(response: &Self::Response) -> Vec<ErrorCode>;
}

macro_rules! commit {
    ($request:ty, instance id since $since:literal, checked as version $version:literal, transactional id $transactional_id:expr) => {
        impl Commit for $request {
            const INSTANCE_ID_SINCE: i16 = $since;

            fn group(&self) -> &str {
                &self.group_id
            }

            fn attempt(&self) -> remote::CommitAttempt {
                let partitions = self.topics.iter().flat_map(|topic| {
                    topic.partitions.iter().map(|partition| (topic.name.clone(), partition.partition_index))
                });
                remote::CommitAttempt {
                    group: self.group_id.clone(),
                    member: self.member_id.clone(),
                    epoch: self.generation_id_or_member_epoch,
                    version: $version,
                    is_transactional: self.transactional_id().is_some(),
                    partitions: partitions.collect(),
                }
            }

            fn transactional_id(&self) -> Option<StrBytes> {
                $transactional_id(self)
            }

            fn as_member(&self, member: &StaticMembership) -> Self {
                let mut request = self.clone();
                request.generation_id_or_member_epoch = member.generation;
                request.member_id = member.member_id.clone();
                request.group_instance_id = Some(member.instance_id.clone());
                request
            }

            fn errors(response: &Self::Response) -> Vec<ErrorCode> {
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                partitions.filter_map(|partition| check_code(partition.error_code).err()).collect()
            }
        }
    };
}

// A member sends the newest request version that the upstream cluster supports, and that version may predate member
// epochs. The local coordinator therefore ignores the request's version, and validates every commit under the rules of
// a fixed version that supports member epochs.
commit!(OffsetCommitRequest, instance id since 7, checked as version 9, transactional id |_| None);
commit!(TxnOffsetCommitRequest, instance id since 3, checked as version 5, transactional id |it: &Self| Some(it.transactional_id.clone()));

impl Session<'_> {
    /// Forwards the commit on the client's connection, so that a transactional commit stays in the application's
    /// transaction.
    pub(super) async fn commit_offsets<C: Commit>(&mut self, request: &C) -> HandlerResult {
        let gateway = self.gateway;
        let group = request.group();
        let is_live = self.is_live(group).await?;
        if !is_live || self.version < C::INSTANCE_ID_SINCE {
            return Ok(None);
        }
        self.authorize_group_read(group).await?;

        for _ in 0..ATTEMPTS_MAX {
            let held = gateway.memberships.acquire(group).await?;
            let mut in_flight = held.begin_commit().await;
            let attempt = request.attempt();
            let member = attempt.member.clone();
            gateway.coordinator.validate(GatewayQuery::ValidateCommit(attempt)).await?;
            if let Some(transactional_id) = request.transactional_id() {
                let producer = GatewayNews::Producer { member, transactional_id, connection: self.connection };
                gateway.coordinator.tell(group, producer).await;
            }
            let late = gateway.coordinator.late_offsets(request.offsets()).await?;
            let mut forwarded = request.as_member(&held.member);
            forwarded.remove(&late)?;
            // Abandon the commit if the client has disconnected. Forwarding it could overwrite a newer commit that was
            // acknowledged on another connection.
            if self.broker.client_closed.is_cancelled() {
                break;
            }

            in_flight.rejoin_on_drop = true;
            let mut response = self.call_broker(&forwarded, self.version).await?;
            C::acknowledge(&mut response, late);
            let errors = C::errors(&response);
            let is_fenced = errors.iter().copied().any(is_membership_fenced);
            in_flight.rejoin_on_drop = is_fenced || errors.into_iter().any(may_still_apply);
            if !is_fenced {
                return Ok(Some(response.into()));
            }
        }
        Err(ErrorCode::CoordinatorLoadInProgress.into())
    }

    /// Forwards the request without its member id and epoch, because the upstream cluster does not know the member. The
    /// upstream cluster checks the permissions. The local coordinator validates the member, and notes that it has read
    /// the offsets of a reset.
    pub(super) async fn fetch_offsets(&mut self, request: &OffsetFetchRequest) -> HandlerResult {
        let mut ids: Vec<_> = request.groups.iter().map(|group| group.group_id.clone()).collect();
        ids.extend((self.version < OFFSET_FETCH_BATCHED_SINCE).then(|| request.group_id.clone()));
        let statuses = self.gateway.coordinator.group_statuses(ids).await?;
        if !statuses.contains(&GroupStatus::Live) {
            return Ok(None);
        }

        let (mut upstream_request, mut local_request) = (request.clone(), request.clone());
        local_request.groups.clear();
        for (group, _) in upstream_request.groups.iter_mut().zip(statuses).filter(|(_, it)| *it == GroupStatus::Live) {
            local_request.groups.push(group.clone());
            (group.member_id, group.member_epoch) = (None, -1);
        }
        let mut response = self.call_broker(&upstream_request, self.version).await?;
        let Response::OffsetFetch(local) = self.call_coordinator(Groups::OffsetFetch, local_request).await? else {
            return Err(UNEXPECTED_REPLY.into());
        };
        let errors = local.groups.iter().filter_map(|it| Some((&it.group_id, check_code(it.error_code).err()?)));
        let rejected: BTreeMap<_, _> = errors.collect();
        for result in response.groups.iter_mut().filter(|entry| entry.error_code == 0) {
            if let Some(code) = rejected.get(&result.group_id) {
                result.error_code = code.code();
                result.topics.clear();
            }
        }
        Ok(Some(response.into()))
    }

    /// Rejects the deletion while the group has members. The upstream cluster cannot check the members'
    /// subscriptions, because it sees only the gateway's static member. That member counts as subscribed to every
    /// topic.
    pub(super) async fn delete_offsets(&mut self, request: &OffsetDeleteRequest) -> HandlerResult {
        if !self.is_live(&request.group_id).await? {
            return Ok(None);
        }
        self.authorize_group(Operation::Delete, &request.group_id).await?;
        let code = ErrorCode::GroupSubscribedToTopic.code();
        let rejected = |index| message!(OffsetDeleteResponsePartition { partition_index: index, error_code: code });
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| rejected(partition.partition_index)).collect();
            message!(OffsetDeleteResponseTopic { name: topic.name.clone(), partitions: partitions })
        });
        Ok(Some(message!(OffsetDeleteResponse { topics: topics.collect() }).into()))
    }

    /// Whether `group` is a streams group with members. If the group is empty, this also releases its static
    /// membership, which would otherwise block admin requests.
    pub(super) async fn is_live(&self, group: &str) -> Result<bool, ErrorCode> {
        let status = self.gateway.coordinator.group_status(group).await?;
        if status == GroupStatus::Empty {
            self.gateway.memberships.leave_if_empty(group).await;
        }
        Ok(status == GroupStatus::Live)
    }
}

/// Whether a commit that failed with `code` may still take effect, because the upstream coordinator may have written it
/// without having replicated it yet.
pub(super) fn may_still_apply(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::RequestTimedOut
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::UnknownServerError
    )
}
