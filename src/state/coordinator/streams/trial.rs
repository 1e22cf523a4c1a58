//! Answers a trial join, which asks whether the group would accept a topology once its members have stopped. It changes
//! nothing. Kafka has no counterpart.
//!
//! The response has the error that the join would get. Each of its statuses is a line of the report.

use streamkeeper_base::config::TopologyUpdates;
use streamkeeper_base::types::{ErrorCode, GroupId};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::streams_group_heartbeat_response::Status;
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::heartbeat::request;
use super::lineage::Join;
use super::soft::topology_changes::{Outcome, TopologyChange};
use super::topology::diff::Difference;
use super::topology::hazards::HazardKind;
use super::topology::indexed::TopicRole;
use super::topology_update::{self, OfferedTopology};
use super::{Logs, StreamsGroup, TopicOffsets, topology};
use crate::coordinator::{Coordinator, GroupError, Soft};
use crate::{Decision, Env, RequestContext};

pub(in crate::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    logs: Logs<'_>,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
) -> Decision<Coordinator> {
    let offsets = logs.read(coordinator, soft, env, &context.request);
    let mut lines = Vec::new();
    let error = judge(coordinator, env, context, &offsets, &mut lines).err();
    let lines = lines.into_iter().map(|line| message!(Status { status_detail: line.into() }));
    let response = message!(StreamsGroupHeartbeatResponse {
        error_code: error.as_ref().map_or(0, |error| error.code.code()),
        error_message: error.and_then(|error| error.message).map(Into::into),
        status: Some(lines.collect()),
    });
    Decision::respond(context, response, env.image.lsn.max(coordinator.lsn_of(&context.request.group_id)))
}

fn judge(
    coordinator: &Coordinator,
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    offsets: &TopicOffsets,
    lines: &mut Vec<String>,
) -> Result<(), GroupError> {
    let request = &context.request;
    let requested =
        request.topology.as_ref().ok_or_else(|| GroupError::invalid_request("A trial needs a topology."))?;
    request::check_topology(requested, env.limits)?;
    let offered = topology::from_wire(requested)?;
    let group_id = GroupId::from(&*request.group_id);
    let no_group = StreamsGroup::default();
    let group = coordinator.streams_group(&group_id).unwrap_or(&no_group);

    match OfferedTopology::of(request, group, env) {
        OfferedTopology::Changed(_) => {
            let is_running = !group.is_empty();
            let change = topology_update::judge(env, context, group, &offered, offsets, is_running);
            lines.extend(change.diff.differences.sentences(ToString::to_string));
            lines.extend(change.diff.hazards.sentences(|hazard| match hazard.kind {
                HazardKind::Unread { .. } if is_running => format!("Let the old version catch up first: {hazard}"),
                _ => format!("Unsafe: {hazard}"),
            }));
            check_settings(&change)?;
            let is_store_removed =
                |it: &Difference| matches!(it, Difference::TopicRemoved { role: TopicRole::Changelog, .. });
            if change.diff.differences.first.iter().any(is_store_removed) {
                lines.push("A removed store misses all further input. To bring it back takes an override.".to_owned());
            }
            lines.push("Stop all instances of the old version before the new one starts.".to_owned());
        }
        _ if group.topology.is_none() => lines.push("The group has no topology yet.".to_owned()),
        _ => lines.push("The topology is unchanged, so instances can be replaced one by one.".to_owned()),
    }
    let join = Join { request, topology: &offered, is_first: group.topology.is_none(), offsets, logs: None };
    join.check(coordinator, env, &mut group.lineage.clone().unwrap_or_default())
}

/// Fails with all that keeps the group from accepting a change.
fn check_settings(change: &TopologyChange) -> Result<(), GroupError> {
    let mut reasons: Vec<_> =
        change.problem.iter().map(|it| format!("It cannot run on the existing topics. {it}")).collect();
    if change.outcome == Outcome::Disabled {
        let (key, value) = (TopologyUpdates::GROUP_KEY, TopologyUpdates::WhenEmpty.name());
        reasons.push(format!("Setting {key}={value} on the group lets it take a changed topology."));
    }
    reasons.extend(change.override_hint().map(|hint| format!("docs/topology-changes.md has the safe ways. {hint}")));
    if reasons.is_empty() { Ok(()) } else { Err(GroupError::new(ErrorCode::StreamsInvalidTopology, reasons.join(" "))) }
}
