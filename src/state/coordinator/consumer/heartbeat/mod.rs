//! Handles `ConsumerGroupHeartbeat` (KIP-848; Kafka's `GroupMetadataManager.consumerGroupHeartbeat`).
//!
//! A heartbeat is processed in three phases. The first validates the request against the group and the topics and
//! produces a `HeartbeatPlan` or an error, without changing any state. The second builds the records from the plan. The
//! third applies the plan to the soft state and builds the response. A rejected heartbeat therefore changes nothing, except
//! that a rejected join is recorded in the group's history.

mod apply;
mod lookup;
mod plan;
mod records;
mod request;
mod response;

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::{GroupId, base64};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use super::member::MemberRequest;
use super::soft::SoftGroup;
use super::{ConsumerGroup, SlowRegexes};
use crate::coordinator::members::config::group_config;
use crate::coordinator::members::leave;
use crate::coordinator::members::presence::Presence;
use crate::coordinator::{Coordinator, Effect, GroupError, GroupType, Soft, capacity};
use crate::{Decision, Env, RequestContext};

/// The read-only state from which a heartbeat is planned.
struct HeartbeatView<'a, 's> {
    env: &'s Env,
    config: GroupConfig,
    group_id: GroupId,
    /// The group, or an empty group if this heartbeat creates it.
    group: &'a ConsumerGroup,
    is_new_group: bool,
    soft: Option<&'s SoftGroup>,
    slow_regexes: &'s SlowRegexes,
    presence: &'s Presence,
}

/// Handles a join, a regular heartbeat or a leave. A `group_lookup` of `Ok(None)` means that the heartbeat may create
/// the group.
pub(in crate::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<ConsumerGroupHeartbeatRequest>,
    group_lookup: Result<Option<&ConsumerGroup>, GroupError>,
) -> Decision<Coordinator> {
    let required_lsn = coordinator.heartbeat_lsn(env, &context.request.group_id, context.request.member_epoch);
    match handle(coordinator, soft, env, context, group_lookup) {
        Ok((response, mut decision)) => {
            decision.replies.push(context.reply(response));
            decision.required_lsn = required_lsn;
            decision
        }
        Err(error) => {
            if context.request.member_epoch == JOIN_EPOCH
                && let Some(group) = soft.consumers.get_mut(&*context.request.group_id)
            {
                group.history.record_rejected_join(env.now, &context.request.member_id, &error);
            }
            Decision::respond(context, response::from_error(error), required_lsn)
        }
    }
}

fn handle(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<ConsumerGroupHeartbeatRequest>,
    group_lookup: Result<Option<&ConsumerGroup>, GroupError>,
) -> Result<(ConsumerGroupHeartbeatResponse, Decision<Coordinator>), GroupError> {
    GroupType::Consumer.check_enabled(&env.config)?;
    request::validate(context, &env.config.group_consumer_assignors)?;
    let mut request = MemberRequest::from_heartbeat(context);
    let group_id = coordinator.shared_id(&context.request.group_id);
    let existing_group = group_lookup?;
    if request.member_epoch < JOIN_EPOCH
        && let Some(group) = existing_group
    {
        let records = leave::handle(group, soft, env, request.sender(&group_id))?;
        return Ok((response::for_leave(&request), Decision { records, ..Decision::empty() }));
    }
    if request.member_id.is_empty() {
        request.member_id = new_member_id(env);
    }
    let (response, mut decision) = update_member(coordinator, soft, env, group_id, existing_group, &request)?;
    decision.effects.extend(soft.slow_regexes.schedule_step());
    Ok((response, decision))
}

/// Applies a join or a regular heartbeat and reconciles the member as far as currently possible. Classic `JoinGroup`
/// requests also use this function and convert its response.
pub(super) fn update_member(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    group_id: GroupId,
    existing_group: Option<&ConsumerGroup>,
    request: &MemberRequest,
) -> Result<(ConsumerGroupHeartbeatResponse, Decision<Coordinator>), GroupError> {
    let empty = ConsumerGroup::default();
    let view = HeartbeatView {
        env,
        config: group_config(env, &group_id),
        group: existing_group.unwrap_or(&empty),
        is_new_group: existing_group.is_none(),
        // Ignore soft state left over from an earlier group with the same id.
        soft: if existing_group.is_some() { soft.consumers.get(&group_id) } else { None },
        slow_regexes: &soft.slow_regexes,
        presence: &soft.presence,
        group_id,
    };
    let plan = plan::build(&view, request)?;
    let records = records::from_plan(&view.group_id, &plan);
    if !records.is_empty() {
        if plan.member.is_new {
            capacity::check_room(env, &view.group_id, &plan.member.member_id, view.group.members.len())?;
        }
        capacity::check_fits(coordinator, env, &records)?;
    }
    let HeartbeatView { config, group_id, .. } = view;
    apply::update_soft_state(soft, env, &group_id, &plan);
    let interval_ms = apply::renew_session(soft, env, &config, &group_id, &plan, request.connection);
    let response = response::from_plan(&plan, interval_ms, request);
    let effects = plan.offloaded.map(Effect::ComputeAssignment).into_iter().collect();
    Ok((response, Decision { records, effects, ..Decision::empty() }))
}

/// Generates an id for a member that did not supply one.
pub(super) fn new_member_id(env: &mut Env) -> String {
    base64::encode(&env.rng.uuid_bytes())
}
