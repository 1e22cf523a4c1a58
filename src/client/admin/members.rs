//! Sends `ConsumerGroupHeartbeat` requests to the group coordinator (KIP-848).

use super::cluster::Versions;
use super::error::{Subject, check};
use super::offsets::single_result;
use super::{Admin, AdminError, ByGroup, Node};
use crate::protocol::StrBytes;
use crate::protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

impl Admin {
    pub(crate) async fn consumer_heartbeat(
        &mut self,
        heartbeat: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, AdminError> {
        let group_id = heartbeat.group_id.to_string();
        let build = |_: &[StrBytes], _| heartbeat.clone();
        let read = |response: &ConsumerGroupHeartbeatResponse, _: &Node, _: &[String]| {
            let subject = || Subject::Group(group_id.clone());
            let checked = check(response.error_code, response.error_message.as_deref(), subject);
            ByGroup::from([(group_id.clone(), checked.map(|()| response.clone()))])
        };
        let results = self.cluster.send_to_coordinators(&[&group_id], Versions::SINGLE, build, read).await?;
        single_result(&group_id, results)
    }
}
