//! The initial rebalance delay of a streams group, and the soft state of a group that is loaded or deleted. After a
//! restart, the delay is skipped.

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{GroupId, MemberId};

use super::soft::SoftGroup;
use super::{StreamsGroup, config, holds, target};
use crate::coordinator::members::pace::FIRST_START_DELAY_MS;
use crate::coordinator::members::timers;
use crate::coordinator::{Coordinator, Record, Soft, TimerKey, capacity};
use crate::{Decision, Env};

/// Arms the timers of a group that was just loaded.
pub(in crate::coordinator) fn arm_all(soft: &mut Soft, env: &Env, group_id: &GroupId, group: &StreamsGroup) {
    timers::arm_all(soft, env, group_id, group);
    for member_id in group.member_ids().filter(|member_id| group.is_revoking(member_id)) {
        let soft_group = soft.streams.entry(group_id.clone()).or_default();
        soft_group.members.entry(member_id.clone()).or_default().rebalance_epoch = Some(group.epoch_of(member_id));
    }
}

/// The initial rebalance delay. Instances that restart together need the whole default to get their own tasks back. A
/// group without committed offsets has no state to return to.
pub(super) fn initial_delay_ms(coordinator: &Coordinator, env: &Env, group_id: &str, config: &GroupConfig) -> i32 {
    let has_run = !env.has_offsets || coordinator.groups.get(group_id).is_some_and(|group| !group.offsets.is_empty());
    let delay = config.initial_delay();
    if has_run { delay.ms } else { delay.unless_set(FIRST_START_DELAY_MS) }
}

/// Whether the initial rebalance delay is running.
pub(super) fn initial_delay_is_running(soft: &Soft, group_id: &GroupId) -> bool {
    soft.timers.deadline(&TimerKey::StreamsInitialRebalance(group_id.clone())).is_some()
}

/// Drops the timer and soft state of a deleted group, which has no members.
pub(in crate::coordinator) fn clear_group(soft: &mut Soft, group_id: &GroupId) {
    soft.timers.cancel(&TimerKey::StreamsInitialRebalance(group_id.clone()));
    soft.streams.remove(group_id);
}

/// Computes the first assignment when the initial rebalance delay ends. Members receive it with their next heartbeats.
pub(in crate::coordinator) fn initial_delay_expired(
    coordinator: &Coordinator,
    soft: &Soft,
    env: &Env,
    group_id: &GroupId,
) -> Decision<Coordinator> {
    // If the group has a held join, leave the assignment to that join's release, which comes next. The release also
    // sees the topics that were created during the delay.
    if initial_delay_is_running(soft, group_id) || soft.held_joins.has_group(group_id) {
        return Decision::empty();
    }
    let Some(group) = coordinator.streams_group(group_id) else { return Decision::empty() };
    let soft_group = soft.streams.get(group_id);
    // Records that are too large are left to the next heartbeat, which reports the error.
    let records = first_assignment(group, soft_group, env, group_id)
        .filter(|records| capacity::check_fits(coordinator, env, records).is_ok());
    Decision { records: records.unwrap_or_default(), ..Decision::empty() }
}

/// Returns the records of the first assignment, or `None` if none is due. Also leaves the assignment to the next heartbeat
/// if the configured topology is not cached, or the computation must be offloaded.
fn first_assignment(
    group: &StreamsGroup,
    soft: Option<&SoftGroup>,
    env: &Env,
    group_id: &GroupId,
) -> Option<Vec<Record>> {
    let metadata = group.metadata.stored()?;
    if group.is_empty() || metadata.epoch <= group.assignment_epoch() {
        return None;
    }
    let cached = soft?.configured.as_ref()?;
    let configured = &cached.topology;
    let config = config::effective(env, group_id, group);
    // No member has tasks yet, so it does not matter which are unresponsive.
    let mut candidates = target::candidates(group, soft, |_| false);
    holds::mark(
        &mut candidates,
        group,
        group.topology.as_ref(),
        &Holds::on_assignment(&env.image, group_id, env.wall()),
    );
    let Ok(Some(plan)) = target::compute(&candidates, configured, metadata, &config, None) else { return None };
    let stored = |member_id: &MemberId| group.target_of(member_id);
    let target = target::to_store(plan.assignment, (group, metadata), stored, env.wall())?;
    Some(target.records(group_id, &stored))
}
