//! The streams group protocol (KIP-1071) for the test's group members.

use streamkeeper_client::simulated_member::SimulatedMember;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{
    DescribedStreamsGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
};

use super::ORDERS;
use super::members::{GroupProtocol, HeartbeatResult, Member};

/// A Streams application with one stateful subtopology.
pub(super) struct Streams;

impl GroupProtocol for Streams {
    type Heartbeat = StreamsGroupHeartbeatRequest;
    type Describe = StreamsGroupDescribeRequest;
    type Described = DescribedStreamsGroup;
    const GROUP_TYPE: &'static str = "streams group";
    const BALANCES_IN_STEPS: bool = true;
    /// The members report no task offsets. This version tells a restarted broker so, which then waits for none.
    const HEARTBEAT_VERSION: i16 = 0;

    fn heartbeat(&self, group: &str, id: &str, member: &Member) -> StreamsGroupHeartbeatRequest {
        let member = SimulatedMember {
            group,
            source_topic: ORDERS,
            id,
            instance_id: member.instance_id.as_deref(),
            epoch: member.epoch,
            active: member.partitions.clone(),
            warmup: Vec::new(),
        };
        member.heartbeat()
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
