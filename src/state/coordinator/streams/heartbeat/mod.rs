//! Handles `StreamsGroupHeartbeat` (KIP-1071). Kafka's counterpart is `GroupMetadataManager.streamsGroupHeartbeat`.
//!
//! A heartbeat is handled in three phases. The first reads the request, the group and the metadata image, and produces
//! a [`HeartbeatPlan`] or an error without changing any state. The second applies the plan to the soft state. The
//! third builds the records and the response.
//!
//! A rejected heartbeat therefore changes nothing, except that a rejected join is added to the group's history. A
//! heartbeat that would change nothing skips these phases ([`unchanged`]).

mod apply;
mod assign;
mod endpoints;
mod lookup;
mod plan;
mod records;
mod report;
pub(super) mod request;
mod response;
pub(in crate::coordinator) mod unchanged;

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::{Authorizer, GroupId, MemberId};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use self::lookup::ResolvedMember;
use self::plan::HeartbeatPlan;
use super::lineage::{Join, LostState};
use super::records::StreamsGroupLineageValue;
use super::soft::{SoftGroup, SoftMember, held_joins};
use super::topology_update::{self, OfferedTopology};
use super::{LocalLogs, Logs, StreamsGroup, TopicOffsets, config, history, offload, timers, topology_description};
use crate::coordinator::members::explain::session_wait;
use crate::coordinator::members::leave;
use crate::coordinator::members::presence::Presence;
use crate::coordinator::{Coordinator, GroupError, GroupType, Soft, TimerKey, capacity};
use crate::{Decision, Env, RequestContext, Timers};

/// Where a heartbeat comes from.
#[derive(Clone, Copy)]
pub(super) enum Origin<'a> {
    /// A member that sends an ordinary heartbeat, join or leave, with the offsets and the logs that it is judged by.
    Member(&'a TopicOffsets, Option<&'a dyn LocalLogs>),
    /// A member that uses the draft dialect, with the id that it sends instead of a topology.
    Draft(Option<&'a str>),
    /// The coordinator, which completes a member's held join.
    HeldJoin,
}

/// The read-only state from which a heartbeat is planned.
struct HeartbeatView<'a, 's> {
    env: &'s Env,
    authorizer: &'s Authorizer,
    config: GroupConfig,
    group_id: GroupId,
    /// The group, or an empty placeholder if this heartbeat creates it or replaces its topology.
    group: &'a StreamsGroup,
    is_new_group: bool,
    soft: Option<&'s SoftGroup>,
    timers: &'s Timers<TimerKey>,
    presence: &'s Presence,
    /// The initial rebalance delay that a join to the empty group starts.
    initial_delay_ms: i32,
    /// Whether the initial rebalance delay is still running.
    initial_delay_is_running: bool,
    /// The member's topology id, which a draft-dialect member sends instead of the topology.
    topology_id: Option<&'s str>,
}

impl<'s> HeartbeatView<'_, 's> {
    /// Returns the soft state of the member, or of the static member it replaces.
    fn soft_state_of(&self, member: &ResolvedMember<'_>) -> Option<&'s SoftMember> {
        self.soft?.members.get(member.replaces.unwrap_or(&member.member_id))
    }

    /// Whether the member has missed heartbeats, is disconnected or has left temporarily.
    fn is_unresponsive(&self, member_id: &MemberId) -> bool {
        session_wait(self.timers, &self.group_id, member_id, self.group.epoch_of(member_id), self.env.now).is_some()
            || self.presence.is_disconnected(&self.group_id, member_id)
    }
}

/// Handles a join, a regular heartbeat or a leave.
pub(in crate::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    logs: Logs<'_>,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
) -> Decision<Coordinator> {
    let offsets = logs.read(coordinator, soft, env, &context.request);
    if let Some(error) = report::request_forgotten_offsets(coordinator, soft, env, context) {
        return reject(coordinator, soft, env, context, error);
    }
    match handle(coordinator, soft, env, context, Origin::Member(&offsets, logs.local())) {
        Ok((response, mut decision)) => {
            decision.replies.push(context.reply(response));
            decision.required_lsn =
                coordinator.heartbeat_lsn(env, &context.request.group_id, context.request.member_epoch);
            decision
        }
        Err(error) => reject(coordinator, soft, env, context, error),
    }
}

/// Responds with an error.
pub(super) fn reject(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    error: GroupError,
) -> Decision<Coordinator> {
    if context.request.member_epoch == JOIN_EPOCH {
        history::record_rejected_join(coordinator, soft, env.now, &context.request, &error);
    }
    let required_lsn = coordinator.heartbeat_lsn(env, &context.request.group_id, context.request.member_epoch);
    Decision::respond(context, response::from_error(error), required_lsn)
}

/// Returns the response to a heartbeat, with its records and effects. If the member's join is still held, the decision
/// also has the reply to that join.
pub(super) fn handle(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    origin: Origin<'_>,
) -> Result<(StreamsGroupHeartbeatResponse, Decision<Coordinator>), GroupError> {
    let (response, mut decision) = update_member(coordinator, soft, env, context, origin)?;
    if !matches!(origin, Origin::HeldJoin) {
        decision.replies.extend(held_joins::release_early(soft, &context.request));
    }
    Ok((response, decision))
}

fn update_member(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    origin: Origin<'_>,
) -> Result<(StreamsGroupHeartbeatResponse, Decision<Coordinator>), GroupError> {
    let (topology_id, offsets, logs) = match origin {
        Origin::Member(offsets, logs) => (None, offsets, logs),
        Origin::Draft(topology_id) => (topology_id, &TopicOffsets::default(), None),
        Origin::HeldJoin => (None, &TopicOffsets::default(), None),
    };
    let request = &context.request;
    GroupType::Streams.check_enabled(&env.config)?;
    request::validate(request, topology_id.is_some(), env.limits)?;
    let existing = lookup::resolve_group(coordinator, soft, request)?;
    if request.member_epoch < JOIN_EPOCH
        && let Some(group) = existing
    {
        return handle_leave(group, soft, env, request);
    }

    let empty_group = StreamsGroup::default();
    let group_id = coordinator.shared_id(&request.group_id);
    let stored = existing.unwrap_or(&empty_group);
    let offered = OfferedTopology::of(request, stored, env);
    let update = topology_update::prepare(coordinator, soft, env, &group_id, context, &offered, offsets)?;
    // After an update, the group already has the offered topology.
    let offered = if update.is_some() { OfferedTopology::NothingNew } else { offered };
    let group = update.as_ref().map_or(stored, |update| &update.next_group);
    let config = config::effective(env, &group_id, group);
    let view = HeartbeatView {
        env,
        authorizer: &context.authorizer,
        initial_delay_ms: timers::initial_delay_ms(coordinator, env, &group_id, &config),
        config,
        group,
        is_new_group: existing.is_none(),
        // Ignore soft state left over from a deleted group with the same id, or from a replaced topology.
        soft: if existing.is_some() && update.is_none() { soft.streams.get(&group_id) } else { None },
        timers: &soft.timers,
        presence: &soft.presence,
        initial_delay_is_running: existing.is_some() && timers::initial_delay_is_running(soft, &group_id),
        topology_id,
        group_id,
    };
    let mut plan = plan::build(&view, context, offered)?;
    let join = (plan.is_join && !matches!(origin, Origin::HeldJoin)).then_some((request, offsets, logs));
    let next_lineage = follow_lineage(coordinator, &view, stored, &mut plan, join)?;
    let target = assign::update_target(&view, &plan)?;
    plan.complete(target)?;
    let HeartbeatView { config, group_id, .. } = view;
    let mut records = records::from_plan(&group_id, &plan);
    if let Some(update) = &update {
        records.splice(..0, update.records(stored, &group_id));
    }
    records.extend(next_lineage.map(|lineage| lineage.into_record(&group_id)));
    if plan.member.is_new {
        capacity::check_room(env, &group_id, &plan.member.member_id, group.members.len())?;
    }
    capacity::check_fits(coordinator, env, &records)?;
    if stored.members.is_empty() {
        soft.awaited_assignments.reserve(coordinator, env, &group_id, plan.configured.total_task_count())?;
    }

    let log_update = update.as_ref().map(|update| update.apply(stored, soft, &group_id));
    let mut effects = apply::update_soft_state(soft, env, &config, &group_id, &plan, context);
    let interval_ms = apply::renew_session(soft, env, &config, &group_id, &plan, context);
    effects.extend(log_update);
    if let Some(task) = plan.target.offloaded.take() {
        effects.push(offload::begin(soft, task));
    }

    let soft_group = soft.streams.get_mut(&group_id).expect("applying a plan creates the group's soft state");
    let mut response = response::from_plan(&plan, soft_group, env, &config, context, interval_ms);
    if lacks_description(&plan, env, context.version) {
        response.topology_description_required =
            soft_group.description_backoff.try_attempt(plan.topology_epoch, env.now);
    }
    soft_group.settled = unchanged::settled(&plan, config, env);
    Ok((response, Decision { records, effects, ..Decision::empty() }))
}

/// Applies the rule at a join, or notes lost state in the plan of another heartbeat. Returns the lineage if it changes.
fn follow_lineage(
    coordinator: &Coordinator,
    view: &HeartbeatView<'_, '_>,
    stored: &StreamsGroup,
    plan: &mut HeartbeatPlan<'_>,
    join: Option<(&StreamsGroupHeartbeatRequest, &TopicOffsets, Option<&dyn LocalLogs>)>,
) -> Result<Option<StreamsGroupLineageValue>, GroupError> {
    let HeartbeatView { env, group, group_id, .. } = view;
    if let Some(((request, offsets, logs), topology)) = join.zip(plan.topology()) {
        let mut next = group.lineage.clone().unwrap_or_default();
        Join { request, topology, is_first: stored.topology.is_none(), offsets, logs }.check(
            coordinator,
            env,
            &mut next,
        )?;
        return Ok(
            Some(next).filter(|next| next != stored.lineage.as_ref().unwrap_or(&StreamsGroupLineageValue::default()))
        );
    }
    let Some(lineage) = &group.lineage else { return Ok(None) };
    plan.lost_state = coordinator.groups.get(group_id).and_then(|group| LostState::of_group(group_id, group, env));
    Ok(lineage.after_heartbeat(&plan.metadata().process_id, env.image.leader_epoch))
}

fn handle_leave(
    group: &StreamsGroup,
    soft: &mut Soft,
    env: &Env,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<(StreamsGroupHeartbeatResponse, Decision<Coordinator>), GroupError> {
    let group_id = GroupId::from(&*request.group_id);
    // A member that was fenced before its fatal error can still shut down the application.
    if request.shutdown_application && !group.is_empty() {
        let soft_group = soft.streams.entry(group_id.clone()).or_default();
        soft_group.shutdown_requested_by.get_or_insert_with(|| MemberId::from(&*request.member_id));
    }

    let records = leave::handle(group, soft, env, lookup::sender(&group_id, request))?;
    let response = message!(StreamsGroupHeartbeatResponse {
        member_id: request.member_id.clone(),
        member_epoch: request.member_epoch,
    });
    Ok((response, Decision { records, ..Decision::empty() }))
}

/// Whether the group will lack the description of its topology after the heartbeat, and the member can send it.
fn lacks_description(plan: &HeartbeatPlan<'_>, env: &Env, version: i16) -> bool {
    let group_metadata = plan.next_group_metadata.as_ref().or(plan.group.metadata.stored());
    topology_description::is_needed(env, group_metadata, plan.metadata(), plan.topology_epoch, version)
}
