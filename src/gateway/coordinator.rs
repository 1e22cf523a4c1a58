//! Typed calls to the gateway's local group coordinator. Errors are the codes to return to the client.

use std::collections::BTreeSet;

use streamkeeper_base::types::{ErrorCode, GroupId, IS_CHECKED_BUILD, Lsn, TopicName, TransactionalId};
use streamkeeper_node::{Call, ClusterInput, Handle, Input, Unavailable, calls, remote};
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use streamkeeper_protocol::{Response, StrBytes};
use streamkeeper_state::coordinator::remote::{
    ForwardedOffsets, GatewayNews, GatewayQuery, GatewayReply, GroupInventory, GroupStatus, NamedOffset,
};
use streamkeeper_state::coordinator::streams::TopicOffsets;
use streamkeeper_state::metadata::TopicSpec;
use streamkeeper_state::{ReplyTo, RequestContext};

/// The error for a reply or response of an unexpected shape, which indicates a bug.
pub(super) const UNEXPECTED_REPLY: ErrorCode = ErrorCode::UnknownServerError;

#[derive(Clone)]
pub(super) struct Coordinator(pub(super) Handle);

impl Coordinator {
    /// Submits a Kafka request and returns its response.
    pub(super) async fn request(&self, make_input: impl FnOnce(ReplyTo) -> Input) -> Result<Response, ErrorCode> {
        let slot = self.0.reserve().await.map_err(Unavailable::coordinator_error_code)?;
        slot.submit(make_input).await.map_err(Unavailable::coordinator_error_code)
    }

    /// See [`remote::Input::Heartbeat`].
    pub(super) async fn heartbeat(
        &self,
        make_input: impl FnOnce(ReplyTo) -> RequestContext<StreamsGroupHeartbeatRequest>,
        offsets: TopicOffsets,
    ) -> Result<(StreamsGroupHeartbeatResponse, Vec<TopicSpec>), ErrorCode> {
        self.call(|to| calls::gateway_heartbeat(make_input(to), offsets)).await
    }

    /// See [`remote::Input::ConfirmOwnership`].
    pub(super) async fn confirm_ownership(&self) -> Result<(), ErrorCode> {
        self.call(|to| Call::completion(Input::Extension(ClusterInput::Remote(remote::Input::ConfirmOwnership(to)))))
            .await
    }

    pub(super) async fn group_status(&self, group: &str) -> Result<GroupStatus, ErrorCode> {
        self.group_statuses(vec![group.into()]).await?.pop().ok_or(UNEXPECTED_REPLY)
    }

    pub(super) async fn group_statuses(&self, groups: Vec<StrBytes>) -> Result<Vec<GroupStatus>, ErrorCode> {
        let group_count = groups.len();
        let reply = self.query(GatewayQuery::Statuses(groups)).await?;
        let GatewayReply::Statuses(statuses) = reply else { return Err(UNEXPECTED_REPLY) };
        assert!(!IS_CHECKED_BUILD || statuses.len() == group_count, "each group has a status");
        Ok(statuses)
    }

    pub(super) async fn inventory(&self) -> Result<GroupInventory, ErrorCode> {
        let reply = self.query(GatewayQuery::Inventory).await?;
        let GatewayReply::Inventory(inventory) = reply else { return Err(UNEXPECTED_REPLY) };
        Ok(inventory)
    }

    /// See [`GatewayQuery::TopicsToInspect`].
    pub(super) async fn topics_to_inspect(
        &self,
        join: StreamsGroupHeartbeatRequest,
    ) -> Result<(Lsn, BTreeSet<TopicName>), ErrorCode> {
        let reply = self.query(GatewayQuery::TopicsToInspect(Box::new(join))).await?;
        let GatewayReply::TopicsToInspect(lsn, topics) = reply else { return Err(UNEXPECTED_REPLY) };
        Ok((lsn, topics))
    }

    /// See [`GatewayQuery::Inputs`].
    pub(super) async fn inputs(
        &self,
        group: Option<GroupId>,
    ) -> Result<(Lsn, Vec<(GroupId, BTreeSet<TopicName>)>), ErrorCode> {
        let reply = self.query(GatewayQuery::Inputs(group)).await?;
        let GatewayReply::Inputs(lsn, inputs) = reply else { return Err(UNEXPECTED_REPLY) };
        Ok((lsn, inputs))
    }

    /// See [`GatewayQuery::LateOffsets`].
    pub(super) async fn late_offsets(&self, commit: ForwardedOffsets) -> Result<BTreeSet<NamedOffset>, ErrorCode> {
        let reply = self.query(GatewayQuery::LateOffsets(commit)).await?;
        let GatewayReply::LateOffsets(late) = reply else { return Err(UNEXPECTED_REPLY) };
        Ok(late)
    }

    /// Runs a `ValidateCommit` or `ValidateReset` query. Returns `Ok` if the offsets may be committed.
    pub(super) async fn validate(&self, query: GatewayQuery) -> Result<(), ErrorCode> {
        let reply = self.query(query).await?;
        let GatewayReply::Validation(result) = reply else { return Err(UNEXPECTED_REPLY) };
        result
    }

    /// See [`GatewayQuery::ValidateAbort`].
    pub(super) async fn is_abandoned(&self, id: &TransactionalId) -> bool {
        self.validate(GatewayQuery::ValidateAbort(id.clone())).await.is_ok()
    }

    pub(super) async fn tell(&self, group: &str, news: GatewayNews) {
        self.notify(Input::Extension(ClusterInput::Remote(remote::Input::News(group.into(), news)))).await;
    }

    /// Submits an input without waiting for a reply. Does nothing if the runtime has stopped.
    pub(super) async fn notify(&self, input: Input) {
        if let Ok(slot) = self.0.reserve().await {
            slot.submit_detached(input);
        }
    }

    async fn query(&self, query: GatewayQuery) -> Result<GatewayReply, ErrorCode> {
        self.call(|to| calls::gateway_query(to, query)).await
    }

    async fn call<T>(&self, build: impl FnOnce(ReplyTo) -> Call<T>) -> Result<T, ErrorCode> {
        self.0.call(build).await.map_err(Unavailable::coordinator_error_code)
    }
}
