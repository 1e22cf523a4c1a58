//! Sends the heartbeats of consumer groups (KIP-848) and streams groups (KIP-1071) to the group coordinator.

use streamkeeper_protocol::StrBytes;
use streamkeeper_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
};

use super::cluster::Versions;
use super::erased::AdminRequest;
use super::error::{Subject, check};
use super::offsets::single_result;
use super::{Admin, AdminError, ByGroup, Node};

impl Admin {
    pub(crate) async fn consumer_heartbeat(
        &mut self,
        heartbeat: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, AdminError> {
        self.heartbeat(&heartbeat.group_id, heartbeat, |it| (it.error_code, it.error_message.as_deref())).await
    }

    #[doc(hidden)]
    pub async fn streams_heartbeat(
        &mut self,
        heartbeat: &StreamsGroupHeartbeatRequest,
    ) -> Result<StreamsGroupHeartbeatResponse, AdminError> {
        self.heartbeat(&heartbeat.group_id, heartbeat, |it| (it.error_code, it.error_message.as_deref())).await
    }

    async fn heartbeat<R: AdminRequest<Response: Clone> + Clone>(
        &mut self,
        group_id: &str,
        heartbeat: &R,
        error_of: fn(&R::Response) -> (i16, Option<&str>),
    ) -> Result<R::Response, AdminError> {
        let build = |_: &[StrBytes], _| heartbeat.clone();
        let read = |response: &R::Response, _: &Node, _: &[String]| {
            let (code, message) = error_of(response);
            let checked = check(code, message, || Subject::Group(group_id.to_owned()));
            ByGroup::from([(group_id.to_owned(), checked.map(|()| response.clone()))])
        };
        let results = self.cluster.send_to_coordinators(&[group_id], Versions::SINGLE, build, read).await?;
        single_result(group_id, results)
    }
}
