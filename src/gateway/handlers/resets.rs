//! An operator's change of a streams group's offsets. The local coordinator applies a broker's rules
//! (`state/coordinator/offsets/fence.rs`), and the upstream cluster authorizes the client and stores the offsets.

use std::collections::BTreeSet;
use std::time::Duration;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_node::Input;
use streamkeeper_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use streamkeeper_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use streamkeeper_protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, TxnOffsetCommitRequest,
};
use streamkeeper_protocol::{Exchange, Response, message};
use streamkeeper_state::RequestContext;
use streamkeeper_state::coordinator::remote::{ForwardedOffsets, GatewayQuery, GroupStatus, NamedOffset};

use super::offsets::{Commit, may_still_apply};
use super::{Groups, HandlerResult, Session, UNEXPECTED_REPLY, check_code};
use crate::error::is_membership_fenced;

/// The first version of `OffsetFetch` that reports the offsets of open transactions.
const REQUIRE_STABLE_VERSION: i16 = 7;
/// How long a reset waits for the previous offsets, which only its event in the history needs.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(1);

/// A commit that may be late: it has a valid epoch, but would undo a reset.
pub(super) trait MayBeLate: Exchange {
    fn offsets(&self) -> ForwardedOffsets;
    /// Keeps the late offsets from being stored.
    fn remove(&mut self, late: &BTreeSet<NamedOffset>) -> Result<(), ErrorCode>;
    /// Reports the removed offsets as committed.
    fn acknowledge(_: &mut Self::Response, _late: BTreeSet<NamedOffset>) {}
}

macro_rules! offsets_of {
    ($request:expr) => {{
        let offsets = $request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|it| (topic.name.clone(), it.partition_index, it.committed_offset))
        });
        let (group, member) = ($request.group_id.clone(), $request.member_id.clone());
        ForwardedOffsets { group, member, offsets: offsets.collect() }
    }};
}

impl MayBeLate for OffsetCommitRequest {
    fn offsets(&self) -> ForwardedOffsets {
        offsets_of!(self)
    }

    fn remove(&mut self, late: &BTreeSet<NamedOffset>) -> Result<(), ErrorCode> {
        self.topics.retain_mut(|topic| {
            topic
                .partitions
                .retain(|it| !late.contains(&(topic.name.clone(), it.partition_index, it.committed_offset)));
            !topic.partitions.is_empty()
        });
        Ok(())
    }

    fn acknowledge(response: &mut OffsetCommitResponse, late: BTreeSet<NamedOffset>) {
        for (name, index, _) in late {
            let partition = message!(OffsetCommitResponsePartition { partition_index: index });
            match response.topics.iter_mut().find(|topic| topic.name == name) {
                Some(topic) => topic.partitions.push(partition),
                None => response
                    .topics
                    .push(message!(OffsetCommitResponseTopic { name: name, partitions: vec![partition] })),
            }
        }
    }
}

impl MayBeLate for TxnOffsetCommitRequest {
    fn offsets(&self) -> ForwardedOffsets {
        offsets_of!(self)
    }

    /// The output would be committed without its offset, so the transaction must abort.
    fn remove(&mut self, late: &BTreeSet<NamedOffset>) -> Result<(), ErrorCode> {
        if late.is_empty() { Ok(()) } else { Err(ErrorCode::IllegalGeneration) }
    }
}

impl Session<'_> {
    pub(super) async fn commit_or_reset(&mut self, request: &OffsetCommitRequest) -> HandlerResult {
        let is_from_member = !request.member_id.is_empty() || request.generation_id_or_member_epoch >= 0;
        if is_from_member || self.version < OffsetCommitRequest::INSTANCE_ID_SINCE {
            return self.commit_offsets(request).await;
        }
        let (gateway, group) = (self.gateway, request.group_id.as_str());
        if gateway.coordinator.group_status(group).await? == GroupStatus::Unknown {
            return Ok(None);
        }
        self.authorize_group_read(group).await?;
        self.check_fits_journal()?;
        let _ = gateway.coordinator.0.refresh_offsets(group, SAMPLE_TIMEOUT).await;
        if self.is_live(group).await? {
            return Ok(Some(self.reset_running(request).await?.into()));
        }
        let response = self.call_broker(request, self.version).await?;
        // A stopped group needs no fence, so a failure costs only the event.
        let _ = self.record_reset(request, &response).await;
        Ok(Some(response.into()))
    }

    /// No member's commit is in flight from the validation until the fence is durable. A heartbeat that assigns the
    /// partitions meanwhile waits for the reset or fences it, as it does with any commit.
    async fn reset_running(&mut self, request: &OffsetCommitRequest) -> Result<OffsetCommitResponse, ErrorCode> {
        let retry = ErrorCode::CoordinatorLoadInProgress;
        let gateway = self.gateway;
        let validate = || gateway.coordinator.validate(GatewayQuery::ValidateReset(request.offsets()));
        // A reset that is going to fail does not delay the members' commits.
        validate().await?;
        let held = gateway.memberships.acquire(&request.group_id).await.map_err(|error| error.code)?;
        let mut in_flight = held.begin_only_commit().await.ok_or(retry)?;
        validate().await?;
        self.check_no_pending_offsets(request).await?;
        if self.broker.client_closed.is_cancelled() {
            return Err(retry);
        }

        in_flight.rejoin_on_drop = true;
        let response = self.call_broker(&request.as_member(&held.member), self.version).await?;
        let errors = OffsetCommitRequest::errors(&response);
        let is_fenced = errors.iter().copied().any(is_membership_fenced);
        in_flight.rejoin_on_drop = is_fenced || errors.into_iter().any(may_still_apply);
        if is_fenced {
            return Err(retry);
        }
        self.record_reset(request, &response).await?;
        Ok(response)
    }

    async fn check_no_pending_offsets(&mut self, request: &OffsetCommitRequest) -> Result<(), ErrorCode> {
        let topics = request.topics.iter().map(|topic| {
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index).collect();
            message!(OffsetFetchRequestTopic { name: topic.name.clone(), partition_indexes: indexes })
        });
        let fetch = message!(OffsetFetchRequest {
            group_id: request.group_id.clone(),
            topics: Some(topics.collect()),
            require_stable: true,
        });
        let response = self.call_broker(&fetch, REQUIRE_STABLE_VERSION).await?;
        check_code(response.error_code)?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let is_pending = partitions.any(|partition| partition.error_code == ErrorCode::UnstableOffsetCommit.code());
        if is_pending { Err(ErrorCode::RebalanceInProgress) } else { Ok(()) }
    }

    /// Commits the offsets that the cluster has accepted to the local coordinator, which fences them and adds the event.
    async fn record_reset(
        &self,
        request: &OffsetCommitRequest,
        response: &OffsetCommitResponse,
    ) -> Result<(), ErrorCode> {
        let accepted = response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().filter(|it| it.error_code == 0).map(|it| (&topic.name, it.partition_index))
        });
        let accepted: BTreeSet<_> = accepted.collect();
        let mut request = request.clone();
        for topic in &mut request.topics {
            topic.partitions.retain(|partition| accepted.contains(&(&topic.name, partition.partition_index)));
            topic.partitions.iter_mut().for_each(|partition| partition.committed_metadata = None);
        }
        let context = |to| RequestContext { may_reset_offsets: true, ..self.context(to, request) };
        let recorded = self.gateway.coordinator.request(|to| Input::Coordinator(Groups::OffsetCommit(context(to))));
        let Response::OffsetCommit(recorded) = recorded.await? else { return Err(UNEXPECTED_REPLY) };
        // If the pause has ended meanwhile, the offsets are stored but not fenced, so the outcome is unknown.
        let errors = OffsetCommitRequest::errors(&recorded);
        let is_fenced = errors.iter().all(|code| *code == ErrorCode::UnknownTopicOrPartition);
        if is_fenced { Ok(()) } else { Err(ErrorCode::RequestTimedOut) }
    }
}
