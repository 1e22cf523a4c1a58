//! Requests from streams group members: heartbeats (KIP-1071) and topology descriptions (KIP-1331).

use std::collections::BTreeSet;

use streamkeeper_base::types::{ErrorCode, TopicName};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupTopologyDescriptionUpdateRequest};
use streamkeeper_protocol::tags::is_trial;
use streamkeeper_state::coordinator::remote::{GatewayNews, GroupStatus};
use streamkeeper_state::coordinator::streams::{TopicOffsets, all_topic_names};

use super::{Groups, HandlerResult, RequestError, Session};

impl Session<'_> {
    pub(super) async fn heartbeat(&mut self, request: &StreamsGroupHeartbeatRequest) -> HandlerResult {
        let gateway = self.gateway;
        let group = request.group_id.as_str();
        self.authorize_group_read(group).await?;
        self.check_fits_journal()?;

        let mut membership = None;
        let mut offsets = TopicOffsets::default();
        // A join needs a static membership. Skip a join that lacks a topology or a group id, because the coordinator
        // will reject it.
        if let Some(topology) = &request.topology
            && request.member_epoch == JOIN_EPOCH
            && !group.trim().is_empty()
        {
            let topics: BTreeSet<TopicName> = all_topic_names(topology).map(TopicName::from).collect();
            self.authorize_topics_describe(&topics).await?;
            if gateway.coordinator.group_status(group).await? != GroupStatus::Live {
                Box::pin(self.adopt_native_group(group)).await?;
            }
            if !is_trial(&request.unknown_tagged_fields) {
                membership = Some(gateway.memberships.acquire_for_join(group).await?);
            }
            gateway.refresh_topics(&topics).await?;
            offsets = gateway.topic_offsets(request).await?;
        }
        let (response, to_create) =
            gateway.coordinator.heartbeat(|to| self.context(to, request.clone()), offsets).await?;
        drop(membership);

        // Most errors are fatal to the application, and a fenced gateway could derive one from stale state. So confirm
        // that this gateway is still active before returning an error.
        if response.error_code != 0 {
            gateway.coordinator.confirm_ownership().await?;
        }
        if !to_create.is_empty() {
            self.create_internal_topics(group, &to_create).await;
        }
        // The member will fetch the offsets of its new tasks next, possibly through another gateway. No commit by a
        // previous owner may take effect after that fetch, so drain or fence the commits in flight first.
        if response.active_tasks.as_ref().is_some_and(|tasks| !tasks.is_empty()) {
            gateway.memberships.drain_or_fence_commits(group).await?;
        }
        // The group may be empty after a leave, which has a negative epoch, or after a rejected join.
        if request.member_epoch <= JOIN_EPOCH {
            gateway.memberships.leave_if_empty(group).await;
        }
        Ok(Some(response.into()))
    }

    /// Copies the topology and the configs of a streams group of the upstream cluster, before the static membership converts it.
    /// The join is retried while that group has members, which may be killed instances whose sessions have yet to expire.
    async fn adopt_native_group(&mut self, group: &str) -> Result<(), RequestError> {
        let gateway = self.gateway;
        let Some(native) = gateway.native_groups(&[group]).await?.remove(group) else { return Ok(()) };
        if !native.members.is_empty() {
            let text = format!("Group {group} has members that connect to the cluster directly. Stop them all.");
            gateway.ports.warn(self.ip, "a join waits for a streams group of the upstream cluster", &text);
            return Err(RequestError::with_message(ErrorCode::CoordinatorLoadInProgress, text));
        }
        self.copy_native_configs(group).await?;
        if let Some(topology) = native.topology.filter(|topology| !topology.subtopologies.is_empty()) {
            gateway.coordinator.tell(group, GatewayNews::RanNatively(topology.to_wire())).await;
        }
        Ok(gateway.coordinator.confirm_ownership().await?)
    }

    pub(super) async fn update_topology_description(
        &mut self,
        request: &StreamsGroupTopologyDescriptionUpdateRequest,
    ) -> HandlerResult {
        self.authorize_group_read(&request.group_id).await?;
        self.check_fits_journal()?;
        let response = self.call_coordinator(Groups::StreamsGroupTopologyDescriptionUpdate, request.clone()).await?;
        Ok(Some(response))
    }
}
