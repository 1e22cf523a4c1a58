//! Stateless validation of a heartbeat request: topic names, and the fields required for each member epoch.
//!
//! Kafka does these checks in `KafkaApis` and `GroupCoordinatorService`. The checks run in the same order here, and the
//! first failure is returned.

use std::collections::BTreeSet;

use streamkeeper_base::types::{ErrorCode, topic_names};
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_STATIC_EPOCH};
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;
use streamkeeper_protocol::messages::streams_group_heartbeat_request::Topology;

use crate::Limits;
use crate::coordinator::GroupError;
use crate::coordinator::members::validation::{
    NO_REBALANCE_TIMEOUT, check_not_blank, check_null_or_not_blank, invalid,
};
use crate::coordinator::streams::topology;

/// Validates a heartbeat. A join must carry a topology or, in the draft dialect, a topology id.
pub(super) fn validate(
    request: &StreamsGroupHeartbeatRequest,
    has_topology_id: bool,
    limits: Limits,
) -> Result<(), GroupError> {
    if let Some(topology) = &request.topology {
        check_topology(topology, limits)?;
    }
    check_ids(request)?;
    if request.member_epoch == JOIN_EPOCH {
        check_join(request, has_topology_id)?;
    }
    check_epoch(request)?;
    check_tags(request)
}

pub(in crate::coordinator::streams) fn check_topology(topology: &Topology, limits: Limits) -> Result<(), GroupError> {
    topology::check_size(topology, limits)?;
    check_topic_names(topology)?;
    if topology::has_source_regex(topology) {
        return invalid("Regular expressions for source topics are not supported yet.");
    }
    Ok(())
}

/// Rejects Kafka's internal topics and invalid topic names.
pub(in crate::coordinator::streams) fn check_topic_names(topology: &Topology) -> Result<(), GroupError> {
    let internal = matching_names(topology, topic_names::is_internal);
    if !internal.is_empty() {
        return bad_topology(format!(
            "Use of Kafka internal topics {} in a Kafka Streams topology is prohibited.",
            internal.join(",")
        ));
    }
    let illegal = matching_names(topology, |name| topic_names::validation_error(name).is_some());
    if !illegal.is_empty() {
        return bad_topology(format!("Topic names {} are not valid topic names.", illegal.join(",")));
    }
    Ok(())
}

/// Returns the distinct topic names that match `is_bad`, in topology order.
fn matching_names(topology: &Topology, is_bad: impl Fn(&str) -> bool) -> Vec<&str> {
    let mut seen = BTreeSet::new();
    let mut names = Vec::new();
    for name in topology::all_topic_names(topology).filter(|name| is_bad(name)) {
        let is_first_mention = seen.insert(name);
        if is_first_mention {
            names.push(name);
        }
    }
    names
}

fn check_ids(request: &StreamsGroupHeartbeatRequest) -> Result<(), GroupError> {
    check_not_blank("MemberId", &request.member_id)?;
    check_not_blank("GroupId", &request.group_id)?;
    check_null_or_not_blank("InstanceId", request.instance_id.as_deref())?;
    check_null_or_not_blank("RackId", request.rack_id.as_deref())
}

fn check_join(request: &StreamsGroupHeartbeatRequest, has_topology_id: bool) -> Result<(), GroupError> {
    if request.rebalance_timeout_ms == NO_REBALANCE_TIMEOUT {
        return invalid("RebalanceTimeoutMs must be provided in first request.");
    }
    if !request.active_tasks.as_ref().is_some_and(Vec::is_empty) {
        return invalid("ActiveTasks must be empty when (re-)joining.");
    }
    if !request.standby_tasks.as_ref().is_some_and(Vec::is_empty) {
        return invalid("StandbyTasks must be empty when (re-)joining.");
    }
    if !request.warmup_tasks.as_ref().is_some_and(Vec::is_empty) {
        return invalid("WarmupTasks must be empty when (re-)joining.");
    }
    match &request.topology {
        Some(topology) => check_changelogs(topology),
        None if has_topology_id => Ok(()),
        None => invalid("Topology must be non-null when (re-)joining."),
    }
}

/// Rejects a changelog topic that specifies a partition count.
pub(in crate::coordinator::streams) fn check_changelogs(topology: &Topology) -> Result<(), GroupError> {
    if let Some((topic, partitions)) = topology::changelog_with_partitions(topology) {
        return bad_topology(format!(
            "Changelog topic {topic} must have an undefined partition count, but it is set to {partitions}."
        ));
    }
    Ok(())
}

/// Checks the member epoch and the fields that depend on it, and that the three task lists are all set or all null.
fn check_epoch(request: &StreamsGroupHeartbeatRequest) -> Result<(), GroupError> {
    let epoch = request.member_epoch;
    if epoch == LEAVE_STATIC_EPOCH && request.instance_id.is_none() {
        return invalid("InstanceId can't be null.");
    }
    if epoch < LEAVE_STATIC_EPOCH {
        return invalid(format!("MemberEpoch is {epoch}, but must be greater than or equal to -2."));
    }
    let roles_present = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks].map(Option::is_some);
    if roles_present.contains(&true) && roles_present.contains(&false) {
        return invalid("If one task-type is non-null, all must be non-null.");
    }
    if epoch != JOIN_EPOCH && request.topology.is_some() {
        return invalid("Topology can only be provided when (re-)joining.");
    }
    Ok(())
}

/// Rejects duplicate client tag keys. Kafka 4.4.0 returns `UNKNOWN_SERVER_ERROR` for them.
fn check_tags(request: &StreamsGroupHeartbeatRequest) -> Result<(), GroupError> {
    let mut keys = BTreeSet::new();
    for tag in request.client_tags.iter().flatten() {
        let is_new_key = keys.insert(&*tag.key);
        if !is_new_key {
            return invalid(format!("ClientTags contain a duplicate entry for key {}.", tag.key));
        }
    }
    Ok(())
}

fn bad_topology(text: String) -> Result<(), GroupError> {
    Err(GroupError::new(ErrorCode::StreamsInvalidTopology, text))
}
