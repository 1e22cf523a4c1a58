//! The heartbeats of a simulated Kafka Streams instance (KIP-1071), for the demo and the crash test.

use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;
use streamkeeper_protocol::messages::streams_group_heartbeat_request::{Subtopology, TaskIds, TopicInfo, Topology};

/// The id of the only subtopology. A task is therefore identified by its partition.
pub const SUBTOPOLOGY: &str = "0";
/// How long a member may take to revoke its tasks.
pub const REBALANCE_TIMEOUT_MS: i32 = 60_000;

/// The changelog topic of the application's only store.
pub fn changelog_topic(group: &str) -> String {
    format!("{group}-counts-changelog")
}

/// A member of an application that reads one topic into one store. It is the only member of its process.
pub struct SimulatedMember<'a> {
    pub group: &'a str,
    pub source_topic: &'a str,
    pub id: &'a str,
    pub instance_id: Option<&'a str>,
    pub epoch: i32,
    pub active: Vec<i32>,
    pub warmup: Vec<i32>,
}

impl SimulatedMember<'_> {
    /// Builds the heartbeat with which the member joins, stays or leaves, depending on its epoch.
    pub fn heartbeat(self) -> StreamsGroupHeartbeatRequest {
        let mut request = message!(StreamsGroupHeartbeatRequest {
            group_id: self.group.into(),
            member_id: self.id.into(),
            member_epoch: self.epoch,
            instance_id: self.instance_id.map(Into::into),
            rebalance_timeout_ms: -1,
        });
        if self.epoch == JOIN_EPOCH {
            request.endpoint_information_epoch = -1;
            request.rebalance_timeout_ms = REBALANCE_TIMEOUT_MS;
            request.process_id = Some(format!("process of {}", self.id).into());
            request.topology = Some(self.topology());
        }
        if self.epoch >= JOIN_EPOCH {
            request.active_tasks = Some(task_ids(self.active));
            request.standby_tasks = Some(Vec::new());
            request.warmup_tasks = Some(task_ids(self.warmup));
        }
        request
    }

    fn topology(&self) -> Topology {
        let subtopology = message!(Subtopology {
            subtopology_id: SUBTOPOLOGY.into(),
            source_topics: vec![self.source_topic.into()],
            state_changelog_topics: vec![message!(TopicInfo { name: changelog_topic(self.group).into() })],
        });
        message!(Topology { epoch: 1, subtopologies: vec![subtopology] })
    }
}

fn task_ids(partitions: Vec<i32>) -> Vec<TaskIds> {
    if partitions.is_empty() {
        return Vec::new();
    }
    vec![message!(TaskIds { subtopology_id: SUBTOPOLOGY.into(), partitions: partitions })]
}
