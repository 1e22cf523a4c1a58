//! Handles `StreamsGroupHeartbeat` in the draft dialect.

use std::sync::Arc;

use streamkeeper_base::types::{GroupId, MemberId, TimestampMs};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::draft::Status;
use streamkeeper_protocol::messages::{
    DraftStreamsGroupHeartbeatRequest, DraftStreamsGroupHeartbeatResponse, StreamsGroupHeartbeatResponse,
};

use super::translate;
use crate::coordinator::members::validation::{check_not_blank, invalid};
use crate::coordinator::streams::soft::draft::{Initializer, LastSent};
use crate::coordinator::streams::wire::NO_ENDPOINT_EPOCH;
use crate::coordinator::streams::{SoftGroup, StreamsGroup, config, heartbeat};
use crate::coordinator::{Coordinator, GroupError, Soft};
use crate::{Decision, Env, RequestContext};

/// The released heartbeat version whose response has every field that the draft response needs.
const RELEASED_VERSION: i16 = 1;
/// The maximum length of a topology id, in bytes. The id is sent to every member, and the broker keeps a copy per
/// member.
const TOPOLOGY_ID_BYTES_MAX: usize = 1000;

/// Handles a join, a regular heartbeat or a leave.
pub(in crate::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<DraftStreamsGroupHeartbeatRequest>,
) -> Decision<Coordinator> {
    let required_lsn = coordinator.heartbeat_lsn(env, &context.request.group_id, context.request.member_epoch);
    match handle(coordinator, soft, env, context) {
        Ok((response, mut decision)) => {
            decision.replies.push(context.reply(response));
            decision.required_lsn = required_lsn;
            decision
        }
        Err(error) => {
            let error_response = message!(DraftStreamsGroupHeartbeatResponse {
                error_code: translate::heartbeat_error(error.code).code(),
                error_message: error.message.map(Into::into),
            });
            Decision::respond(context, error_response, required_lsn)
        }
    }
}

fn handle(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<DraftStreamsGroupHeartbeatRequest>,
) -> Result<(DraftStreamsGroupHeartbeatResponse, Decision<Coordinator>), GroupError> {
    let request = &context.request;
    let is_join = request.member_epoch == JOIN_EPOCH;
    let topology_id = request.topology_id.as_deref();
    check_topology_id(topology_id, is_join)?;
    let member_id = if is_join && request.member_id.is_empty() {
        translate::uuid_text(env.rng.uuid_bytes()).into()
    } else {
        MemberId::from(&*request.member_id)
    };

    // A heartbeat with a topology id is a full request (a join or a retry) and gets a full response.
    let is_full_request = topology_id.is_some();
    let endpoint_epoch = match last_sent(soft, &request.group_id, &member_id) {
        Some(last_sent) if !is_full_request => last_sent.endpoint_epoch,
        _ => NO_ENDPOINT_EPOCH,
    };
    let released = RequestContext {
        to: context.to,
        version: RELEASED_VERSION,
        client_id: Arc::clone(&context.client_id),
        client_host: Arc::clone(&context.client_host),
        authorizer: context.authorizer.clone(),
        connection: context.connection,
        principal: None,
        may_reset_offsets: false,
        request: translate::heartbeat(request, &member_id, endpoint_epoch)?,
    };
    let origin = heartbeat::Origin::Draft(topology_id);
    let (released_response, decision) = heartbeat::handle(coordinator, soft, env, &released, origin)?;
    if request.member_epoch < JOIN_EPOCH {
        let leave_response =
            message!(DraftStreamsGroupHeartbeatResponse { member_epoch: released_response.member_epoch });
        return Ok((leave_response, decision));
    }

    let group = coordinator.streams_group(&request.group_id);
    let member_topology = topology_id.or_else(|| stored_topology_id(group, &member_id));
    let group_id = GroupId::from(&*request.group_id);
    let soft_group = soft.streams.entry(group_id).or_default();
    let mut response =
        delta_response(group, soft_group, &member_id, member_topology, is_full_request, &released_response);
    if member_topology.is_some() {
        let interval_ms = config::group_config(env, &request.group_id).streams_heartbeat_interval_ms;
        response.should_initialize_topology = should_initialize(group, soft_group, &member_id, env.now, interval_ms);
    }
    if is_join {
        response.member_id = Some(member_id.as_str().into());
    }
    Ok((complete_response(response, released_response), decision))
}

fn stored_topology_id<'a>(group: Option<&'a StreamsGroup>, member_id: &MemberId) -> Option<&'a str> {
    let member = group?.members.get(member_id)?;
    member.topology_id.as_deref()
}

fn last_sent<'a>(soft: &'a Soft, group_id: &str, member_id: &MemberId) -> Option<&'a LastSent> {
    let soft_group = soft.streams.get(group_id)?;
    let soft_member = soft_group.members.get(member_id)?;
    soft_member.last_sent.as_ref()
}

fn check_topology_id(topology_id: Option<&str>, is_join: bool) -> Result<(), GroupError> {
    let Some(topology_id) = topology_id else {
        return if is_join { invalid("TopologyId must be provided when (re-)joining.") } else { Ok(()) };
    };
    check_not_blank("TopologyId", topology_id)?;
    let bytes = topology_id.len();
    if bytes > TOPOLOGY_ID_BYTES_MAX {
        return invalid(format!(
            "TopologyId has {bytes} bytes, more than the {TOPOLOGY_ID_BYTES_MAX} that are supported."
        ));
    }
    Ok(())
}

/// Builds a response with the group's topology id and the statuses. A full request always gets both. Otherwise, each is
/// included only if it has changed since the last response. `member_topology` is the id of the member's topology.
fn delta_response(
    group: Option<&StreamsGroup>,
    soft: &mut SoftGroup,
    member_id: &MemberId,
    member_topology: Option<&str>,
    is_full_request: bool,
    response: &StreamsGroupHeartbeatResponse,
) -> DraftStreamsGroupHeartbeatResponse {
    let group_topology = super::topology_id(group);
    let other_statuses = response.status.iter().flatten().filter_map(translate::status);
    let latest = LastSent {
        topology_id: group_topology.unwrap_or_default().to_owned(),
        statuses: topology_status(member_topology, group_topology).into_iter().chain(other_statuses).collect(),
        endpoint_epoch: response.endpoint_information_epoch,
    };

    let last_sent = &mut soft.members.entry(member_id.clone()).or_default().last_sent;
    let before = if is_full_request { None } else { last_sent.as_ref() };
    let mut delta = DraftStreamsGroupHeartbeatResponse::default();
    if before.is_none_or(|before| before.topology_id != latest.topology_id) {
        delta.group_topology_id = Some(latest.topology_id.as_str().into());
    }
    if before.is_none_or(|before| before.statuses != latest.statuses) {
        delta.status = Some(latest.statuses.clone());
    }
    *last_sent = Some(latest);
    delta
}

/// The status of a member whose topology id is not the group's.
fn topology_status(member_topology: Option<&str>, group_topology: Option<&str>) -> Option<Status> {
    let member_topology = member_topology?;
    let Some(expected) = group_topology else {
        let text = "The group is waiting for a member to initialize its topology.";
        return Some(translate::draft_status(translate::INITIALIZING, text));
    };
    if member_topology == expected {
        return None;
    }
    let text = format!("The member's topology {member_topology} is not the group's topology {expected}.");
    Some(translate::draft_status(translate::INCONSISTENT_TOPOLOGY, text))
}

/// Returns whether this member should send `StreamsGroupInitialize`, and records the chosen member.
fn should_initialize(
    group: Option<&StreamsGroup>,
    soft: &mut SoftGroup,
    member_id: &MemberId,
    now: TimestampMs,
    interval_ms: i32,
) -> bool {
    if super::topology_id(group).is_some() {
        return false;
    }
    let initializer = Initializer::next(soft.initializer.as_ref(), group, member_id, now, interval_ms);
    let is_chosen = initializer.member_id == *member_id;
    soft.initializer = Some(initializer);
    is_chosen
}

/// Completes `delta` with the member epoch, intervals, recovery lag, tasks and endpoints of the released `response`.
fn complete_response(
    delta: DraftStreamsGroupHeartbeatResponse,
    response: StreamsGroupHeartbeatResponse,
) -> DraftStreamsGroupHeartbeatResponse {
    DraftStreamsGroupHeartbeatResponse {
        member_epoch: response.member_epoch,
        heartbeat_interval_ms: response.heartbeat_interval_ms,
        acceptable_recovery_lag: i32::try_from(response.acceptable_recovery_lag).unwrap_or(i32::MAX),
        task_offset_interval_ms: response.task_offset_interval_ms,
        active_tasks: response.active_tasks.map(translate::assigned_tasks),
        standby_tasks: response.standby_tasks.map(translate::assigned_tasks),
        warmup_tasks: response.warmup_tasks.map(translate::assigned_tasks),
        partitions_by_user_endpoint: response.partitions_by_user_endpoint.as_deref().map(translate::endpoints),
        ..delta
    }
}
