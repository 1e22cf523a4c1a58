//! The streams group protocol (KIP-1071) for the test's group members.

use super::ORDERS;
use super::members::{GroupProtocol, HeartbeatResult, Member, REBALANCE_TIMEOUT_MS};
use crate::protocol::member_epoch::JOIN_EPOCH;
use crate::protocol::message;
use crate::protocol::messages::streams_group_heartbeat_request::{Subtopology, TaskIds, TopicInfo, Topology};
use crate::protocol::messages::{
    DescribedStreamsGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
};

const SUBTOPOLOGY: &str = "0";

/// A Streams application with one stateful subtopology.
pub(super) struct Streams;

fn topology(group: &str) -> Topology {
    let changelog = message!(TopicInfo { name: format!("{group}-counts-changelog").into() });
    let subtopology = message!(Subtopology {
        subtopology_id: SUBTOPOLOGY.into(),
        source_topics: vec![ORDERS.into()],
        state_changelog_topics: vec![changelog],
    });
    message!(Topology { epoch: 1, subtopologies: vec![subtopology] })
}

impl GroupProtocol for Streams {
    type Heartbeat = StreamsGroupHeartbeatRequest;
    type Describe = StreamsGroupDescribeRequest;
    type Described = DescribedStreamsGroup;
    const GROUP_TYPE: &'static str = "streams group";
    const BALANCES_IN_STEPS: bool = true;
    /// The members report no task offsets. This version tells a restarted broker so, which then waits for none.
    const HEARTBEAT_VERSION: i16 = 0;

    fn heartbeat(&self, group: &str, id: &str, member: &Member) -> StreamsGroupHeartbeatRequest {
        let tasks = message!(TaskIds { subtopology_id: SUBTOPOLOGY.into(), partitions: member.partitions.clone() });
        let mut request = message!(StreamsGroupHeartbeatRequest {
            group_id: group.into(),
            member_id: id.into(),
            member_epoch: member.epoch,
            instance_id: member.instance_id.as_deref().map(Into::into),
            rebalance_timeout_ms: -1,
        });
        if !member.is_leaving() {
            request.active_tasks = Some(if member.partitions.is_empty() { Vec::new() } else { vec![tasks] });
            request.standby_tasks = Some(Vec::new());
            request.warmup_tasks = Some(Vec::new());
        }
        if member.epoch == JOIN_EPOCH {
            request.endpoint_information_epoch = -1;
            request.rebalance_timeout_ms = REBALANCE_TIMEOUT_MS;
            request.process_id = Some(format!("process of {id}").into());
            request.topology = Some(topology(group));
        }
        request
    }

    fn read_heartbeat(&mut self, response: StreamsGroupHeartbeatResponse) -> HeartbeatResult {
        let assigned = response.active_tasks;
        HeartbeatResult {
            error_code: response.error_code,
            epoch: response.member_epoch,
            partitions: assigned.map(|active| active.into_iter().flat_map(|tasks| tasks.partitions).collect()),
        }
    }

    fn describe(&self, group: &str) -> StreamsGroupDescribeRequest {
        message!(StreamsGroupDescribeRequest { group_ids: vec![group.into()] })
    }

    fn described(response: StreamsGroupDescribeResponse) -> Vec<DescribedStreamsGroup> {
        response.groups
    }

    fn state(described: &DescribedStreamsGroup) -> (i16, &str) {
        (described.error_code, &described.group_state)
    }
}
