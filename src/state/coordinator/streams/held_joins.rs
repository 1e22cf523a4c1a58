//! Holds the response to a join until a short initial rebalance delay ends. Kafka has no counterpart.
//!
//! During that delay, Kafka responds without tasks, so the member gets its tasks one heartbeat interval later. Here, as
//! in Kafka, the join takes effect immediately, but its response waits. When the delay ends, the member is reconciled
//! as if it had sent its next heartbeat. Members that start together thus share the first assignment, and each gets its
//! tasks in its first response.
//!
//! If the member sends another heartbeat or is removed in the meantime, the join gets the response that was computed
//! when it arrived. Every held join has its own timer, so it gets a response even if its group is deleted.

use std::sync::Arc;

use super::heartbeat::{self, Origin};
use super::soft::held_joins::HeldJoin;
pub use super::soft::held_joins::HeldJoins;
use streamkeeper_base::types::{GroupId, MemberId, TimestampMs};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::wire::NO_ENDPOINT_EPOCH;
use super::{Logs, config, timers};
use crate::coordinator::members::validation::NO_REBALANCE_TIMEOUT;
use crate::coordinator::{Coordinator, Soft, TimerKey};
use crate::{Decision, Env, RequestContext};

/// The longest time for which a response is held. If the initial rebalance delay is longer, no response is held.
const HOLD_MS_MAX: i64 = 500;
/// The memory of a held join without its ids.
const HELD_JOIN_BYTES: usize = 2048;

/// Handles a join whose sender can wait for the response.
pub(in crate::coordinator) fn join(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    logs: Logs<'_>,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
) -> Decision<Coordinator> {
    let group_id = GroupId::from(&*context.request.group_id);
    let delay_ms = timers::initial_delay_ms(coordinator, env, &group_id, &config::group_config(env, &group_id));
    if !(1..=HOLD_MS_MAX).contains(&i64::from(delay_ms)) {
        return heartbeat::decide(coordinator, soft, env, logs, context);
    }
    let offsets = logs.read(coordinator, soft, env, &context.request);
    let member_id = MemberId::from(&*context.request.member_id);
    let (response, mut decision) =
        match heartbeat::handle(coordinator, soft, env, context, Origin::Member(&offsets, logs.local())) {
            Ok(accepted) => accepted,
            Err(error) => return heartbeat::reject(coordinator, soft, env, context, error),
        };

    decision.required_lsn = coordinator.heartbeat_lsn(env, &group_id, JOIN_EPOCH);
    // If held joins like this one would exceed the limit, it gets its response immediately.
    let bytes = HELD_JOIN_BYTES + 2 * (group_id.len() + member_id.len()) + context.client_id.len();
    let has_room = soft.held_joins.0.len() < env.limits.soft_bytes / bytes;
    match hold_deadline(soft, env, &group_id).filter(|_| has_room) {
        Some(deadline) => {
            soft.timers.set(TimerKey::StreamsHeldJoin(group_id.clone(), member_id.clone()), deadline);
            soft.held_joins.0.insert((group_id, member_id), HeldJoin::new(context, response));
        }
        None => decision.replies.push(context.reply(response)),
    }
    decision
}

/// Returns the end of the group's initial rebalance delay if a join is to be held until then.
fn hold_deadline(soft: &Soft, env: &Env, group_id: &GroupId) -> Option<TimestampMs> {
    let deadline = soft.timers.deadline(&TimerKey::StreamsInitialRebalance(group_id.clone()))?;
    // Check the delay again, because it may have started under a longer setting.
    if deadline > env.now.plus_ms(HOLD_MS_MAX) {
        return None;
    }
    Some(deadline)
}

/// Responds to a held join when the initial rebalance delay has ended.
pub(in crate::coordinator) fn release(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    member_id: &MemberId,
) -> Decision<Coordinator> {
    let key = (group_id.clone(), member_id.clone());
    // The join stays in the map while the heartbeat is handled. A panic then fails the join like any parked request.
    let Some(context) = soft.held_joins.0.get(&key).map(|held| held.next_heartbeat.clone()) else {
        return Decision::empty();
    };

    let outcome = heartbeat::handle(coordinator, soft, env, &context, Origin::HeldJoin);
    let Some(held) = soft.held_joins.0.remove(&key) else { return Decision::empty() };
    let (response, mut decision) = match outcome {
        Ok((response, decision)) => (merge(held.response, response), decision),
        // The join itself succeeded. The member gets the error with its next heartbeat.
        Err(_) => (held.response, Decision::empty()),
    };
    decision.replies.push(context.reply(response));
    decision.required_lsn = coordinator.heartbeat_lsn(env, group_id, JOIN_EPOCH);
    decision
}

/// Merges the held `join` response into the `next` heartbeat response. The coordinator sends tasks and description
/// requests only once, so `next` may lack them.
fn merge(
    join: StreamsGroupHeartbeatResponse,
    mut next: StreamsGroupHeartbeatResponse,
) -> StreamsGroupHeartbeatResponse {
    if next.active_tasks.is_none() {
        next.active_tasks = join.active_tasks;
        next.standby_tasks = join.standby_tasks;
        next.warmup_tasks = join.warmup_tasks;
    }
    next.topology_description_required |= join.topology_description_required;
    next
}

impl HeldJoin {
    fn new(join: &RequestContext<StreamsGroupHeartbeatRequest>, mut response: StreamsGroupHeartbeatResponse) -> Self {
        // Drop the endpoints, so that each held join does not store a copy of them all. `NO_ENDPOINT_EPOCH` makes the
        // next heartbeat response include the current endpoints.
        if response.partitions_by_user_endpoint.is_some() {
            response.partitions_by_user_endpoint = None;
            response.endpoint_information_epoch = NO_ENDPOINT_EPOCH;
        }
        let request = message!(StreamsGroupHeartbeatRequest {
            group_id: join.request.group_id.as_str().into(),
            member_id: response.member_id.clone(),
            member_epoch: response.member_epoch,
            endpoint_information_epoch: response.endpoint_information_epoch,
            rebalance_timeout_ms: NO_REBALANCE_TIMEOUT,
        });
        let next_heartbeat = RequestContext {
            to: join.to,
            version: join.version,
            client_id: Arc::clone(&join.client_id),
            client_host: Arc::clone(&join.client_host),
            authorizer: join.authorizer.clone(),
            // The connection may close during the hold.
            connection: None,
            principal: None,
            may_reset_offsets: false,
            request,
        };
        Self { next_heartbeat, response }
    }
}
