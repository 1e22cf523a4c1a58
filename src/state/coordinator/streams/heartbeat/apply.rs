//! Applies a heartbeat to the soft state: timers, reported task offsets, the endpoint information epoch and internal
//! topic creation.

use std::sync::Arc;

use streamkeeper_base::config::{GroupConfig, Period};
use streamkeeper_base::types::GroupId;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;

use super::plan::HeartbeatPlan;
use super::report;
use crate::coordinator::members::pace::FIRST_START_DELAY_MS;
use crate::coordinator::members::pace::HEARTBEATS_PER_SESSION;
use crate::coordinator::members::presence::{self, Heartbeat};
use crate::coordinator::streams::reconcile::MemberState;
use crate::coordinator::streams::soft::restores::Restores;
use crate::coordinator::streams::soft::{CachedTopology, SoftGroup, account_task_offsets};
use crate::coordinator::streams::status::Status;
use crate::coordinator::streams::{StreamsGroup, lookahead};
use crate::coordinator::{Effect, Soft, TimerKey, members};
use crate::{Env, RequestContext, Timers};

/// The minimum heartbeat interval, in milliseconds, while source topics are missing. The Java client shuts down if the
/// topics are still missing after two intervals, so a short interval would leave no time to create them.
const MISSING_TOPICS_INTERVAL_MS: i32 = 2_500;

/// Applies `plan` to the soft state. Returns the effects for the runtime to carry out.
pub(super) fn update_soft_state(
    soft: &mut Soft,
    env: &Env,
    config: &GroupConfig,
    group_id: &GroupId,
    plan: &HeartbeatPlan<'_>,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
) -> Vec<Effect> {
    let member_id = &plan.member.member_id;
    if plan.is_new_group || !soft.streams.contains_key(group_id) {
        soft.streams.insert(group_id.clone(), SoftGroup::default());
    }
    if let Some(replaced) = plan.member.replaces {
        members::timers::end_session(soft, group_id, replaced);
    }
    let group = soft.streams.get_mut(group_id).expect("the group's soft state exists or has just been added");

    inherit_soft_state(group, plan);
    let topics_change =
        group.configured.as_ref().is_some_and(|cached| cached.topology.metadata_hash != plan.configured.metadata_hash);
    group.configured =
        Some(CachedTopology { topics_version: env.image.topics_version, topology: Arc::clone(&plan.configured) });
    soft.meters.streams_warmups += newly_warmed_up_count(group, plan);
    store_report(group, plan, &context.request);
    for &predecessor in &plan.predecessors {
        group.members.entry(predecessor.clone()).or_default().may_be_replaced = true;
    }
    group.steps.has_news |= plan.offsets.has_news;
    if plan.target.has_run || plan.target.offloaded.is_some() {
        group.steps.begin(config, env.now);
    }
    if plan.target.has_run {
        group.steps.moves.clone_from(&plan.target.moves);
    }
    if let Some(moves) = group.steps.moves.as_mut().filter(|_| !plan.target.ended_moves.is_empty()) {
        group.steps.has_news |= lookahead::advance(moves, &plan.target.ended_moves);
    }
    if plan.is_join && group.shutdown_requested_by.is_some() {
        group.joins_since_shutdown = group.joins_since_shutdown.saturating_add(1);
    }
    if context.request.shutdown_application && group.shutdown_requested_by.is_none() {
        group.shutdown_requested_by = Some(member_id.clone());
    }
    if group.endpoint_has_left || endpoints_change(plan) || (topics_change && has_endpoint_with_tasks(plan.group)) {
        group.endpoint_has_left = false;
        group.endpoint_epoch = group.endpoint_epoch.wrapping_add(1);
    }

    if let Some(delay_ms) = plan.initial_delay_ms {
        members::timers::arm(&mut soft.timers, TimerKey::StreamsInitialRebalance(group_id.clone()), env.now, delay_ms);
    }
    update_rebalance_timeout(&mut soft.timers, env, group, group_id, plan);

    let missing = if plan.lost_state.is_none() { &plan.configured.missing_internal[..] } else { &[] };
    let effect = group.creations.request(group_id, missing, &context.authorizer, env.now);
    if plan.offsets.offsets.is_some() || plan.offsets.end_offsets.is_some() {
        account_task_offsets(soft, env, group_id, member_id);
    }
    effect.into_iter().collect()
}

/// Renews the member's session, and returns its heartbeat interval.
pub(super) fn renew_session(
    soft: &mut Soft,
    env: &Env,
    config: &GroupConfig,
    group_id: &GroupId,
    plan: &HeartbeatPlan<'_>,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
) -> i32 {
    let mut timing = config.streams_timing();
    if plan.problem() == Some(Status::MissingSourceTopics) {
        let minimum_ms = MISSING_TOPICS_INTERVAL_MS.min(timing.session_timeout.ms / HEARTBEATS_PER_SESSION);
        timing.heartbeat_interval = Period { ms: timing.heartbeat_interval.ms.max(minimum_ms), is_set: true };
    }
    // Kafka Streams logs a warning for each response with a status, so a lasting one does not come more often.
    let has_failed_topics = soft.streams.get(group_id).is_some_and(|group| group.creations.has_failures());
    timing.heartbeat_interval.is_set |=
        has_failed_topics || plan.lost_state.is_some() || plan.missing_tags(config).next().is_some();
    let delay_ends = soft.timers.deadline(&TimerKey::StreamsInitialRebalance(group_id.clone()));
    let is_long_delay = delay_ends.is_some_and(|at| at > env.now.plus_ms(i64::from(FIRST_START_DELAY_MS)));

    let current = plan.current();
    let heartbeat = Heartbeat {
        group_id,
        member_id: &plan.member.member_id,
        connection: context.connection,
        timing,
        is_new: !plan.group.members.contains_key(&plan.member.member_id),
        is_static: plan.metadata().instance_id.is_some(),
        has_work: !current.assigned.active.is_empty() || !current.active_pending_revocation.is_empty(),
        is_waiting: plan.is_waiting() && !is_long_delay,
    };
    presence::renew(soft, env, heartbeat)
}

/// Moves the soft state of a replaced member to its successor.
fn inherit_soft_state(group: &mut SoftGroup, plan: &HeartbeatPlan<'_>) {
    let Some(replaced) = plan.member.replaces else { return };
    if let Some(soft_member) = group.members.remove(replaced) {
        group.members.insert(plan.member.member_id.clone(), soft_member);
    } else {
        group.members.remove(&plan.member.member_id);
    }
}

fn store_report(group: &mut SoftGroup, plan: &HeartbeatPlan<'_>, request: &StreamsGroupHeartbeatRequest) {
    let reported = &plan.offsets;
    let member_id = &plan.member.member_id;
    let has_lists = reported.offsets.is_some() || reported.end_offsets.is_some();
    let has_state = has_lists || reported.omits_offsets || *reported.restores != Restores::default();
    if !has_state && plan.owned_fingerprint.is_none() && !group.members.contains_key(member_id) {
        return;
    }
    let member = group.members.entry(member_id.clone()).or_default();
    member.may_be_replaced = false;
    member.owned_fingerprint = plan.owned_fingerprint;
    member.omits_offsets = reported.omits_offsets;
    member.knows_offsets |= plan.is_join || report::has_both_lists(request);
    member.restores.clone_from(&reported.restores);
    if let Some(offsets) = &reported.offsets {
        member.task_offsets = Arc::clone(offsets);
    }
    if let Some(end_offsets) = &reported.end_offsets {
        member.task_end_offsets = Arc::clone(end_offsets);
    }
}

/// Returns how many warm-up tasks have caught up since the member's last heartbeat.
fn newly_warmed_up_count(group: &SoftGroup, plan: &HeartbeatPlan<'_>) -> u64 {
    let Some(target) = plan.member.target else { return 0 };
    let before = group.members.get(&plan.member.member_id).map(|member| &member.restores.caught_up);
    let caught_up =
        target.warmup.iter().filter(|(id, partition)| plan.offsets.restores.caught_up.contains(id, *partition));
    caught_up.filter(|(id, partition)| before.is_none_or(|before| !before.contains(id, *partition))).count() as u64
}

/// Whether the endpoint information changes for other members. Always `false` for a new group, which has no other
/// members.
fn endpoints_change(plan: &HeartbeatPlan<'_>) -> bool {
    if plan.is_new_group {
        return false;
    }
    let before = &plan.member.metadata.user_endpoint;
    let after = &plan.metadata().user_endpoint;
    let drops_own_endpoint = plan.member.abandoned.is_some_and(|metadata| metadata.user_endpoint.is_some());
    before != after || drops_own_endpoint || (after.is_some() && plan.assigned_tasks_change())
}

/// Whether the endpoint information lists partitions, which depend on the topics even if no task moves.
fn has_endpoint_with_tasks(group: &StreamsGroup) -> bool {
    let has_tasks = |member_id| group.current.get(member_id).is_some_and(|current| !current.assigned.is_empty());
    group.members.iter().any(|(member_id, metadata)| metadata.user_endpoint.is_some() && has_tasks(member_id))
}

/// Starts the rebalance timeout when the member has tasks to revoke, and cancels it when the member moves to another
/// state.
fn update_rebalance_timeout(
    timers: &mut Timers<TimerKey>,
    env: &Env,
    group: &mut SoftGroup,
    group_id: &GroupId,
    plan: &HeartbeatPlan<'_>,
) {
    let Some(next) = &plan.next_current else { return };
    let member_id = &plan.member.member_id;
    let key = TimerKey::Rebalance(group_id.clone(), member_id.clone());
    if MemberState::from_byte(next.state) == MemberState::UnrevokedTasks {
        timers.set(key, env.now.plus_ms(i64::from(plan.metadata().rebalance_timeout_ms)));
        group.members.entry(member_id.clone()).or_default().rebalance_epoch = Some(next.member_epoch);
    } else {
        timers.cancel(&key);
        if let Some(member) = group.members.get_mut(member_id) {
            member.rebalance_epoch = None;
        }
    }
}
