//! Stateless validation of a heartbeat request, mainly of the fields that each member epoch requires (Kafka's
//! `GroupCoordinatorService`). The checks run in Kafka's order, and the first failure is returned.

use streamkeeper_base::config::ConsumerAssignor;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_STATIC_EPOCH};
use streamkeeper_protocol::messages::ConsumerGroupHeartbeatRequest;

use crate::RequestContext;
use crate::coordinator::GroupError;
use crate::coordinator::members::validation::{
    NO_REBALANCE_TIMEOUT, check_not_blank, check_null_or_not_blank, invalid,
};

/// The first version in which the client generates its own member id (KIP-1082).
const CLIENT_MEMBER_ID_SINCE: i16 = 1;

/// Validates a heartbeat without accessing any group. `assignors` are the server assignors that members may request.
pub(super) fn validate(
    context: &RequestContext<ConsumerGroupHeartbeatRequest>,
    assignors: &[ConsumerAssignor],
) -> Result<(), GroupError> {
    let request = &context.request;
    let epoch = request.member_epoch;
    let may_omit_member_id = context.version < CLIENT_MEMBER_ID_SINCE && epoch == JOIN_EPOCH;
    if !may_omit_member_id {
        check_not_blank("MemberId", &request.member_id)?;
    }
    check_not_blank("GroupId", &request.group_id)?;
    check_null_or_not_blank("InstanceId", request.instance_id.as_deref())?;
    check_null_or_not_blank("RackId", request.rack_id.as_deref())?;

    if epoch == JOIN_EPOCH {
        validate_join(request)?;
    }
    if epoch == LEAVE_STATIC_EPOCH && request.instance_id.is_none() {
        return invalid("InstanceId can't be null.");
    }
    if epoch < LEAVE_STATIC_EPOCH {
        return invalid("MemberEpoch is invalid.");
    }

    if let Some(assignor) = request.server_assignor.as_deref()
        && !assignors.iter().any(|offered| offered.name() == assignor)
    {
        let names: Vec<&str> = assignors.iter().map(|offered| offered.name()).collect();
        let text = format!("ServerAssignor {assignor} is not supported. Supported assignors: {}.", names.join(", "));
        return Err(GroupError::new(ErrorCode::UnsupportedAssignor, text));
    }
    Ok(())
}

fn validate_join(request: &ConsumerGroupHeartbeatRequest) -> Result<(), GroupError> {
    if request.rebalance_timeout_ms == NO_REBALANCE_TIMEOUT {
        return invalid("RebalanceTimeoutMs must be provided in first request.");
    }
    if !request.topic_partitions.as_ref().is_some_and(Vec::is_empty) {
        return invalid("TopicPartitions must be empty when (re-)joining.");
    }
    if request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none() {
        return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.");
    }
    Ok(())
}
