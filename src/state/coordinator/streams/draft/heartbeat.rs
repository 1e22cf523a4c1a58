//! Handles `StreamsGroupHeartbeat` in the draft dialect.

use std::sync::Arc;

use super::initializer::Initializer;
use super::{invalid, translate};
use crate::protocol::member_epoch::JOIN_EPOCH;
use crate::protocol::message;
use crate::protocol::messages::draft::Status;
use crate::protocol::messages::{
    DraftStreamsGroupHeartbeatRequest, DraftStreamsGroupHeartbeatResponse, StreamsGroupHeartbeatResponse,
};
use crate::state::coordinator::streams::heartbeat::request::is_blank;
use crate::state::coordinator::streams::response::NO_ENDPOINT_EPOCH;
use crate::state::coordinator::streams::{SoftGroup, StreamsGroup, heartbeat};
use crate::state::coordinator::{Coordinator, GroupError, Soft};
use crate::state::{Decision, Env, RequestContext};
use crate::types::{GroupId, MemberId, TimestampMs};

/// The released heartbeat version whose response has every field that the draft response needs.
const RELEASED_VERSION: i16 = 1;
/// The maximum length of a topology id, in bytes. The id is sent to every member, and the broker keeps a copy per
/// member.
const TOPOLOGY_ID_BYTES_MAX: usize = 1000;

/// The values last sent to a member. Responses omit values that have not changed.
#[derive(Debug, Default)]
pub(in crate::state::coordinator::streams) struct LastSent {
    /// Empty while the group has no topology.
    topology_id: String,
    statuses: Vec<Status>,
    endpoint_epoch: i32,
}

/// Handles a join, a regular heartbeat or a leave.
pub(in crate::state::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<DraftStreamsGroupHeartbeatRequest>,
) -> Decision<Coordinator> {
    let required_lsn = heartbeat::required_lsn(coordinator, env, &context.request.group_id);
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
    let last_sent =
        soft.streams.get(&*request.group_id).and_then(|group| group.members.get(&member_id)?.last_sent.as_ref());
    let baseline = last_sent.filter(|_| topology_id.is_none());
    let endpoint_epoch = baseline.map_or(NO_ENDPOINT_EPOCH, |last_sent| last_sent.endpoint_epoch);
    let released = RequestContext {
        to: context.to,
        version: RELEASED_VERSION,
        client_id: Arc::clone(&context.client_id),
        client_host: Arc::clone(&context.client_host),
        authorizer: context.authorizer.clone(),
        request: translate::heartbeat(request, &member_id, endpoint_epoch)?,
    };
    let origin = topology_id.map_or(heartbeat::Origin::Member, heartbeat::Origin::Draft);
    let (released_response, decision) = heartbeat::handle(coordinator, soft, env, &released, origin)?;
    if request.member_epoch < JOIN_EPOCH {
        let leave_response =
            message!(DraftStreamsGroupHeartbeatResponse { member_epoch: released_response.member_epoch });
        return Ok((leave_response, decision));
    }
    let group = coordinator.streams_group(&request.group_id);
    let member_topology = topology_id.or_else(|| group?.members.get(&member_id)?.topology_id.as_deref());
    let group_id = GroupId::from(&*request.group_id);
    let soft_group = soft.streams.entry(group_id).or_default();
    let mut response =
        delta_response(group, soft_group, &member_id, member_topology, topology_id.is_some(), &released_response);
    response.should_initialize_topology = member_topology.is_some()
        && should_initialize(group, soft_group, &member_id, env.now, released_response.heartbeat_interval_ms);
    response.member_id = is_join.then(|| member_id.as_str().into());
    Ok((complete_response(response, released_response), decision))
}

fn check_topology_id(topology_id: Option<&str>, is_join: bool) -> Result<(), GroupError> {
    match topology_id {
        None if is_join => invalid("TopologyId must be provided when (re-)joining."),
        Some(topology_id) if is_blank(topology_id) => invalid("TopologyId can't be empty."),
        Some(topology_id) if topology_id.len() > TOPOLOGY_ID_BYTES_MAX => {
            let bytes = topology_id.len();
            invalid(format!("TopologyId has {bytes} bytes, more than the {TOPOLOGY_ID_BYTES_MAX} that are supported."))
        }
        _ => Ok(()),
    }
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
    let topology_status = match (member_topology, group_topology) {
        (Some(_), None) => Some(translate::draft_status(
            translate::INITIALIZING,
            "The group is waiting for a member to initialize its topology.",
        )),
        (Some(member_topology), Some(expected)) if member_topology != expected => Some(translate::draft_status(
            translate::INCONSISTENT_TOPOLOGY,
            format!("The member's topology {member_topology} is not the group's topology {expected}."),
        )),
        _ => None,
    };
    let other_statuses = response.status.iter().flatten().filter_map(translate::status);
    let latest = LastSent {
        topology_id: group_topology.unwrap_or_default().to_owned(),
        statuses: topology_status.into_iter().chain(other_statuses).collect(),
        endpoint_epoch: response.endpoint_information_epoch,
    };
    let last_sent = &mut soft.members.entry(member_id.clone()).or_default().last_sent;
    let before = last_sent.as_ref().filter(|_| !is_full_request);
    let response = message!(DraftStreamsGroupHeartbeatResponse {
        group_topology_id: before
            .is_none_or(|before| before.topology_id != latest.topology_id)
            .then(|| latest.topology_id.as_str().into()),
        status: before.is_none_or(|before| before.statuses != latest.statuses).then(|| latest.statuses.clone()),
    });
    *last_sent = Some(latest);
    response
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
    soft.initializer.insert(initializer).member_id == *member_id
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
