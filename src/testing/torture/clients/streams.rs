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

    fn is_final(described: &DescribedStreamsGroup) -> bool {
        let counts = described.members.iter().map(|member| {
            let tasks = &member.target_assignment;
            [&tasks.active_tasks, &tasks.standby_tasks, &tasks.warmup_tasks]
                .map(|tasks| tasks.iter().map(|ids| ids.partitions.len()).sum())
        });
        is_balanced(&counts.collect::<Vec<_>>())
    }
}

/// Whether no move is due or under way, given each member's numbers of active, standby and warm-up tasks.
fn is_balanced(members: &[[usize; 3]]) -> bool {
    let is_even = |count: fn(&[usize; 3]) -> usize| {
        members.iter().map(count).max() <= members.iter().map(count).min().map(|least| least + 1)
    };
    is_even(|[active, ..]| *active)
        && is_even(|[active, standby, _]| active + standby)
        && members.iter().all(|[.., warmup]| *warmup == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uneven_standbys_and_warm_ups_are_not_final() {
        assert!(is_balanced(&[[3, 2, 0], [3, 3, 0], [2, 3, 0]]));
        assert!(!is_balanced(&[[2, 3, 0], [2, 2, 0], [2, 2, 0], [2, 1, 0]]));
        assert!(!is_balanced(&[[4, 4, 0], [4, 4, 1]]));
        assert!(!is_balanced(&[[5, 3, 0], [3, 5, 0]]));
    }
}
