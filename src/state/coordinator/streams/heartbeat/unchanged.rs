//! The fast path for a heartbeat that changes nothing, which is nearly every heartbeat of a stable group. It only restarts
//! the member's session timeout.
//!
//! The full path decides whether a group is [`Settled`]. The fast path checks the rest: the request and the member. In a
//! checked build, the full path then handles the heartbeat too, and must agree.

use std::sync::{Arc, Weak};

use super::plan::HeartbeatPlan;
use super::{Origin, handle, report, required_lsn};
use crate::config::{Config, GroupConfig};
use crate::protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use crate::state::coordinator::members::timers;
use crate::state::coordinator::streams::reconcile::MemberState;
use crate::state::coordinator::streams::soft::SoftGroup;
use crate::state::coordinator::streams::{StreamsGroup, member, response, topology_description};
use crate::state::coordinator::{Coordinator, Soft};
use crate::state::{Decision, Env, RequestContext};
use crate::types::{GroupId, IS_CHECKED_BUILD, MemberId, MetadataImage};

/// Records that a group's topics are ready and its assignment is up to date. This holds until its epoch, the metadata
/// image or the broker's config changes.
#[derive(Debug)]
pub(in crate::state::coordinator::streams) struct Settled {
    epoch: i32,
    /// Compared by address. An `Arc` that has a `Weak` moves when it is changed, and its old address is not reused.
    image: Weak<MetadataImage>,
    broker_config: Weak<Config>,
    config: GroupConfig,
}

impl Settled {
    /// Returns `None` unless the heartbeat that `plan` describes has found its group settled.
    pub(super) fn of(plan: &HeartbeatPlan<'_>, config: GroupConfig, env: &Env) -> Option<Box<Self>> {
        let group = plan.group;
        let is_unchanged = plan.next_group_metadata.is_none() && plan.next_topology.is_none();
        let is_ready = plan.configured.is_ready() && plan.configured.missing_internal.is_empty();
        if !is_unchanged || !is_ready || group.epoch() != group.assignment_epoch() || group.uses_draft() {
            return None;
        }
        let image = Arc::downgrade(&env.image);
        Some(Box::new(Self { epoch: group.epoch(), image, broker_config: Arc::downgrade(&env.config), config }))
    }

    fn holds(&self, group: &StreamsGroup, env: &Env) -> bool {
        self.epoch == group.epoch()
            && self.image.as_ptr() == Arc::as_ptr(&env.image)
            && self.broker_config.as_ptr() == Arc::as_ptr(&env.config)
            && !group.uses_draft()
    }
}

/// Handles a heartbeat if it certainly changes nothing. Otherwise returns `None` and has no effect.
pub(in crate::state::coordinator::streams) fn try_decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
) -> Option<Decision<Coordinator>> {
    let request = &context.request;
    if !reports_nothing(request) || !soft.held_joins.is_empty() {
        return None;
    }
    let (group_id, stored) = coordinator.groups.get_key_value(&*request.group_id)?;
    let group = stored.kind.as_streams()?;
    let soft_group = soft.streams.get(group_id)?;
    let settled = soft_group.settled.as_deref()?;
    if !settled.holds(group, env) || has_news(soft_group, request) {
        return None;
    }
    let member_id = unchanged_member(group, soft_group, settled, env, context)?;

    let config = &settled.config;
    let mut response =
        response::with_settings(request.member_id.clone(), request.member_epoch, config, context.version);
    response.endpoint_information_epoch = soft_group.endpoint_epoch;
    timers::arm(&mut soft.timers, timers::session(group_id, member_id), env.now, config.streams_session_timeout_ms);
    let lsn = stored.lsn.max(env.image.lsn);
    if IS_CHECKED_BUILD {
        assert_eq!(lsn, required_lsn(coordinator, env, group_id));
        assert_full_path_agrees(coordinator, soft, env, context, (group_id, member_id), &response);
    }
    Some(Decision::respond(context, response, lsn))
}

/// Whether the request omits everything that the full path would have to validate or store.
fn reports_nothing(request: &StreamsGroupHeartbeatRequest) -> bool {
    request.topology.is_none()
        && request.active_tasks.is_none()
        && request.standby_tasks.is_none()
        && request.warmup_tasks.is_none()
        && request.task_offsets.is_none()
        && request.task_end_offsets.is_none()
        && request.client_tags.is_none()
        && request.rack_id.is_none()
        && !request.shutdown_application
}

/// Whether the group's soft state has something to send to the member, or needs an update.
fn has_news(soft_group: &SoftGroup, request: &StreamsGroupHeartbeatRequest) -> bool {
    soft_group.shutdown_requested_by.is_some()
        || soft_group.endpoint_has_left
        || soft_group.endpoint_epoch != request.endpoint_information_epoch
        || soft_group.creations.has_failures()
}

/// Returns the member's id if the member has its target assignment and gets no status.
fn unchanged_member<'a>(
    group: &'a StreamsGroup,
    soft_group: &SoftGroup,
    settled: &Settled,
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
) -> Option<&'a MemberId> {
    let request = &context.request;
    let (member_id, metadata) = group.members.get_key_value(&*request.member_id)?;
    let current = group.current.get(member_id)?;
    let is_reconciled = MemberState::from_byte(current.state) == MemberState::Stable;
    if !is_reconciled || current.member_epoch != settled.epoch || request.member_epoch != settled.epoch {
        return None;
    }
    let is_fenced = request.instance_id.as_deref().is_some_and(|id| group.instances.get(id) != Some(member_id));
    if is_fenced || member::updated(metadata, context, group, None).is_some() {
        return None;
    }
    let topology_epoch = group.topology.as_ref()?.epoch;
    let required_tags = &settled.config.streams_rack_aware_assignment_tags;
    if metadata.topology_epoch < topology_epoch
        || !required_tags.iter().all(|tag| metadata.client_tags.contains_key(tag))
    {
        return None;
    }
    let soft_member = soft_group.members.get(member_id);
    let has_warmups = group.target_of(member_id).is_some_and(|target| !target.warmup.is_empty())
        || soft_member.is_some_and(|member| !member.warmed_up.is_empty());
    let stored_omits_offsets = soft_member.is_some_and(|member| member.omits_offsets);
    if has_warmups || report::lacks_offset_support(context, soft_member) != stored_omits_offsets {
        return None;
    }
    let is_needed =
        topology_description::is_needed(env, group.metadata.as_ref(), metadata, topology_epoch, context.version);
    if is_needed && soft_group.description_backoff.is_due(topology_epoch, env.now) {
        return None;
    }
    Some(member_id)
}

fn assert_full_path_agrees(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    (group_id, member_id): (&GroupId, &MemberId),
    response: &StreamsGroupHeartbeatResponse,
) {
    let soft_state = |soft: &Soft| {
        let group = soft.streams.get(group_id).expect("a settled group has soft state");
        let member = group.members.get(member_id).map(|member| (member.omits_offsets, member.warmed_up.len()));
        let deadlines = [timers::session, timers::rebalance].map(|key| soft.timers.deadline(&key(group_id, member_id)));
        let topics_version = group.configured.as_ref().map(|configured| configured.topics_version);
        (member, deadlines, topics_version, group.endpoint_epoch, group.settled.is_some(), soft.meters)
    };
    let before = soft_state(soft);
    let (expected, decision) = handle(coordinator, soft, env, context, Origin::Member).expect("the heartbeat is valid");
    assert_eq!(*response, expected, "the fast path gives the full path's response");
    assert!(decision.records.is_empty() && decision.effects.is_empty() && decision.replies.is_empty(), "{decision:?}");
    assert_eq!(before, soft_state(soft), "the fast path leaves the full path's soft state");
}
