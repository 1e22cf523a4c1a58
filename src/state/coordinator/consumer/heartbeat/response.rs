//! Builds the `ConsumerGroupHeartbeat` response.

use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::ConsumerGroupHeartbeatResponse;
use streamkeeper_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use streamkeeper_protocol::{message, wire_uuid};

use super::plan::HeartbeatPlan;
use crate::coordinator::GroupError;
use crate::coordinator::consumer::Partitions;
use crate::coordinator::consumer::member::MemberRequest;

/// An error response, with default values in all other fields.
pub(super) fn from_error(error: GroupError) -> ConsumerGroupHeartbeatResponse {
    message!(ConsumerGroupHeartbeatResponse {
        error_code: error.code.code(),
        error_message: error.message.map(Into::into),
    })
}

pub(super) fn for_leave(request: &MemberRequest) -> ConsumerGroupHeartbeatResponse {
    message!(ConsumerGroupHeartbeatResponse {
        member_id: Some(request.member_id.as_str().into()),
        member_epoch: request.member_epoch,
    })
}

/// The response to a join or a regular heartbeat.
pub(super) fn from_plan(
    plan: &HeartbeatPlan<'_>,
    heartbeat_interval_ms: i32,
    request: &MemberRequest,
) -> ConsumerGroupHeartbeatResponse {
    let assigned = plan.current().assigned_partitions.to_set();
    message!(ConsumerGroupHeartbeatResponse {
        member_id: Some(plan.member.member_id.as_str().into()),
        member_epoch: plan.current().member_epoch,
        heartbeat_interval_ms: heartbeat_interval_ms,
        assignment: if includes_assignment(plan, request, &assigned) { Some(assignment(&assigned)) } else { None },
    })
}

/// Whether the response must include the assignment. It must if the member is joining, the request is a full request,
/// the assignment changed, the previous response was lost, or the owned partitions differ from the assigned ones. Kafka
/// 4.4.0 does not check the last two conditions.
fn includes_assignment(plan: &HeartbeatPlan<'_>, request: &MemberRequest, assigned: &Partitions) -> bool {
    request.member_epoch == JOIN_EPOCH
        || request.is_full()
        || plan.current().assigned_partitions != plan.member.current.assigned_partitions
        || plan.member.lost_response
        || request.owned.as_ref().is_some_and(|owned| owned != assigned)
}

fn assignment(partitions: &Partitions) -> Assignment {
    let topics = partitions.by_key().map(|(topic, partitions)| {
        message!(TopicPartitions { topic_id: wire_uuid(*topic), partitions: partitions.iter().copied().collect() })
    });
    message!(Assignment { topic_partitions: topics.collect() })
}
