//! Plans the changes that a heartbeat makes. Nothing is stored until the plan is complete, so each step reads the
//! results of earlier steps from the plan.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::HeartbeatView;
use super::lookup::{self, ResolvedMember};
use super::report::{self, ReportedOffsets};
use crate::protocol::member_epoch::JOIN_EPOCH;
use crate::protocol::messages::StreamsGroupHeartbeatRequest;
use crate::state::RequestContext;
use crate::state::coordinator::GroupError;
use crate::state::coordinator::members::schedule::is_interval_over;
use crate::state::coordinator::streams::configure::ConfiguredTopology;
use crate::state::coordinator::streams::group::NO_TOPOLOGY_EPOCH;
use crate::state::coordinator::streams::group_epoch::NextMetadata;
use crate::state::coordinator::streams::offload::AssignmentTask;
use crate::state::coordinator::streams::ownership::Ownership;
use crate::state::coordinator::streams::reconcile::{MemberState, ReconcileStep, reconcile};
use crate::state::coordinator::streams::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue,
    StreamsGroupTopologyValue,
};
use crate::state::coordinator::streams::soft::{SoftMember, configured};
use crate::state::coordinator::streams::target::{self, Candidate, Delay, Target};
use crate::state::coordinator::streams::tasks::{TaskSet, Tasks};
use crate::state::coordinator::streams::topology_update::OfferedTopology;
use crate::state::coordinator::streams::{StreamsGroup, config, member, source_regex, wire};
use crate::types::MemberId;

/// The changes that a heartbeat makes. A `next_` field is `None` if that record is unchanged.
pub(super) struct HeartbeatPlan<'a> {
    pub(super) group: &'a StreamsGroup,
    pub(super) is_new_group: bool,
    pub(super) is_join: bool,
    pub(super) member: ResolvedMember<'a>,
    pub(super) next_metadata: Option<StreamsGroupMemberMetadataValue>,
    pub(super) next_topology: Option<StreamsGroupTopologyValue>,
    pub(super) topology_epoch: i32,
    pub(super) configured: Arc<ConfiguredTopology>,
    pub(super) owned: Option<Tasks>,
    pub(super) offsets: ReportedOffsets,
    /// The warm-up tasks that have caught up.
    pub(super) warmed_up: TaskSet,
    pub(super) next_group_metadata: Option<StreamsGroupMetadataValue>,
    pub(super) starts_initial_delay: bool,
    pub(super) target: TargetUpdate,
    pub(super) next_current: Option<StreamsGroupCurrentMemberAssignmentValue>,
}

/// The heartbeat's effect on the target assignment.
pub(super) struct TargetUpdate {
    /// The assignment epoch after the heartbeat.
    pub(super) epoch: i32,
    /// The new target assignment, if this heartbeat computed one.
    pub(super) computed: Option<Target>,
    /// The reason a due assignment was delayed.
    pub(super) delay: Option<Delay>,
    /// The assignment to compute on a background thread.
    pub(super) offloaded: Option<Box<AssignmentTask>>,
}

impl TargetUpdate {
    /// Keeps the stored target assignment.
    fn unchanged(epoch: i32, delay: Option<Delay>) -> Self {
        Self { epoch, computed: None, delay, offloaded: None }
    }
}

impl HeartbeatPlan<'_> {
    /// Returns the member's metadata after the heartbeat.
    pub(super) fn metadata(&self) -> &StreamsGroupMemberMetadataValue {
        self.next_metadata.as_ref().unwrap_or(&self.member.metadata)
    }

    /// Returns the member's current assignment after the heartbeat.
    pub(super) fn current(&self) -> &StreamsGroupCurrentMemberAssignmentValue {
        self.next_current.as_ref().unwrap_or(&self.member.current)
    }

    /// Whether the heartbeat changes the member's assigned tasks.
    pub(super) fn assigned_tasks_change(&self) -> bool {
        self.current().assigned != self.member.current.assigned
    }
}

/// Plans a join or a regular heartbeat.
pub(super) fn build<'a>(
    view: &HeartbeatView<'a, '_>,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    offered: OfferedTopology,
) -> Result<HeartbeatPlan<'a>, GroupError> {
    let request = &context.request;
    lookup::check_size(view, request)?;
    let owned = wire::owned_tasks(request);
    let member = lookup::resolve_member(view, request, owned.as_ref())?;
    let next_metadata = member::updated(&member.metadata, context, view.group, view.topology_id);

    let next_topology = next_topology(view, offered)?;
    let topology = next_topology.as_ref().or(view.group.topology.as_ref());
    let topology_epoch = topology.map_or(NO_TOPOLOGY_EPOCH, |topology| topology.epoch);
    let configured = match topology {
        Some(topology) => configured(view.soft, topology, &view.env.image)?,
        None => Arc::new(ConfiguredTopology::absent()),
    };

    report::check_owned(request, &configured)?;
    let soft_member = soft_state_of(view, &member);
    let mut offsets = report::offsets(context, soft_member)?;
    report::resolve_unknown_lags(&mut offsets, view, &member, soft_member);
    let warmed_up = report::warmed_up(&member, &offsets, soft_member, view.config.streams_acceptable_recovery_lag);

    let metadata = next_metadata.as_ref().unwrap_or(&member.metadata);
    let member_changed = triggers_assignment(&member.metadata, metadata, request)
        // Reassign abandoned tasks now. Kafka 4.4.0 leaves them unassigned until something else triggers an assignment.
        || member.abandoned_metadata(view.group).is_some()
        || report::has_newly_caught_up(&warmed_up, soft_member);
    let next = NextMetadata::new(view.group, &view.config, &configured);
    let next_group_metadata = if member_changed || next.has_changed() { Some(next.bump_epoch()) } else { None };
    let starts_initial_delay =
        view.group.is_empty() && view.config.streams_initial_rebalance_delay_ms > 0 && !view.initial_delay_is_running;

    let mut plan = HeartbeatPlan {
        group: view.group,
        is_new_group: view.is_new_group,
        is_join: request.member_epoch == JOIN_EPOCH,
        topology_epoch,
        next_metadata,
        next_topology,
        configured,
        owned,
        offsets,
        warmed_up,
        next_group_metadata,
        starts_initial_delay,
        target: TargetUpdate::unchanged(view.group.assignment_epoch(), None),
        next_current: None,
        member,
    };
    plan.target = update_target(view, &plan)?;
    plan.next_current = reconcile_member(&plan)?;
    Ok(plan)
}

/// Returns the new topology if this heartbeat sets the group's first topology, or if the topics that match its source
/// regexes have changed.
fn next_topology(
    view: &HeartbeatView<'_, '_>,
    offered: OfferedTopology,
) -> Result<Option<StreamsGroupTopologyValue>, GroupError> {
    match offered {
        OfferedTopology::NothingNew => {}
        OfferedTopology::First(topology) => return Ok(Some(topology)),
        OfferedTopology::Changed(_) => {
            return Err(GroupError::invalid_request("Topology updates are not supported yet."));
        }
        OfferedTopology::Malformed(error) => return Err(error),
    }
    let Some(stored) = &view.group.topology else { return Ok(None) };
    let cached = view.soft.and_then(|soft| soft.configured.as_ref());
    if cached.is_some_and(|cached| cached.topics_version == view.env.image.topics_version) {
        return Ok(None);
    }
    Ok(source_regex::resolve(stored, &view.env.image, view.authorizer))
}

/// Whether a change of the member's metadata triggers a new assignment. As in Kafka 4.4.0, any change triggers one for
/// a dynamic member. For a static member, the change must be able to affect the assignment (KAFKA-20169).
fn triggers_assignment(
    before: &StreamsGroupMemberMetadataValue,
    after: &StreamsGroupMemberMetadataValue,
    request: &StreamsGroupHeartbeatRequest,
) -> bool {
    let is_static = request.instance_id.is_some();
    if is_static { member::affects_assignment(before, after) } else { before != after }
}

fn update_target(view: &HeartbeatView<'_, '_>, plan: &HeartbeatPlan<'_>) -> Result<TargetUpdate, GroupError> {
    let group = view.group;
    let stored_epoch = group.assignment_epoch();
    let group_metadata = plan.next_group_metadata.as_ref().or(group.metadata.as_ref());
    // An assignment is due only if the group epoch is ahead of the assignment epoch.
    let Some(group_metadata) = group_metadata.filter(|metadata| metadata.epoch > stored_epoch) else {
        return Ok(TargetUpdate::unchanged(stored_epoch, None));
    };
    if view.initial_delay_is_running || plan.starts_initial_delay {
        return Ok(TargetUpdate::unchanged(stored_epoch, Some(Delay::Initial)));
    }
    let interval_ms = view.config.streams_assignment_interval_ms;
    if !is_interval_over(group.assignment_timestamp(), interval_ms, view.env.wall()) {
        return Ok(TargetUpdate::unchanged(stored_epoch, Some(Delay::Interval)));
    }

    let candidates = candidates(view, plan);
    let computed = target::build(&candidates, &plan.configured, group_metadata, &view.config, view.env.wall())?;
    if computed.is_none() {
        return Ok(offload_target(view, plan, &candidates, group_metadata));
    }
    Ok(TargetUpdate { epoch: group_metadata.epoch, computed, delay: None, offloaded: None })
}

/// Offloads the assignment to a background thread, unless an assignment is already being computed or has just failed.
/// The old target assignment stays in effect until the result arrives.
fn offload_target(
    view: &HeartbeatView<'_, '_>,
    plan: &HeartbeatPlan<'_>,
    candidates: &BTreeMap<MemberId, Candidate<'_>>,
    group_metadata: &StreamsGroupMetadataValue,
) -> TargetUpdate {
    let assignor = config::assignor_name(&view.config).to_owned();
    let stored_epoch = view.group.assignment_epoch();
    let delay_reason = view.soft.and_then(|soft| soft.offload.delay_reason(group_metadata.epoch, view.env.now));
    if let Some(reason) = delay_reason {
        return TargetUpdate::unchanged(stored_epoch, Some(Delay::Offload { assignor, reason }));
    }
    let configs = &group_metadata.last_assignment_configs;
    let task = AssignmentTask {
        group: view.group_id.clone(),
        epoch: group_metadata.epoch,
        assignor: assignor.clone(),
        spec: target::spec(candidates, &plan.configured, configs, &view.config),
    };
    let delay = Delay::Offload { assignor, reason: "the computation is in progress".to_owned() };
    TargetUpdate { offloaded: Some(Box::new(task)), ..TargetUpdate::unchanged(stored_epoch, Some(delay)) }
}

/// Returns the members to assign tasks to, with this heartbeat's changes applied.
fn candidates<'p>(view: &HeartbeatView<'p, 'p>, plan: &'p HeartbeatPlan<'p>) -> BTreeMap<MemberId, Candidate<'p>> {
    let mut candidates = target::candidates(view.group, view.soft);
    if let Some(replaced) = &plan.member.replaces {
        candidates.remove(replaced);
    }
    let soft_member = soft_state_of(view, &plan.member);
    let stored_offsets = soft_member.map(|soft_member| &soft_member.task_offsets);
    let stored_end_offsets = soft_member.map(|soft_member| &soft_member.task_end_offsets);
    let candidate = Candidate {
        metadata: plan.metadata(),
        current: Some(&plan.member.current),
        target: plan.member.target,
        task_offsets: plan.offsets.offsets.as_ref().or(stored_offsets),
        task_end_offsets: plan.offsets.end_offsets.as_ref().or(stored_end_offsets),
        omits_offsets: plan.offsets.omits_offsets,
    };
    candidates.insert(plan.member.member_id.clone(), candidate);
    candidates
}

/// Returns the soft state of the member, or of the static member it replaces.
fn soft_state_of<'s>(view: &HeartbeatView<'_, 's>, member: &ResolvedMember<'_>) -> Option<&'s SoftMember> {
    let soft_group = view.soft?;
    let stored_id = member.replaces.as_ref().unwrap_or(&member.member_id);
    soft_group.members.get(stored_id)
}

/// Reconciles the member with its target assignment. Returns `None` if its current assignment is unchanged.
fn reconcile_member(plan: &HeartbeatPlan<'_>) -> Result<Option<StreamsGroupCurrentMemberAssignmentValue>, GroupError> {
    let current = &*plan.member.current;
    let target_epoch = plan.target.epoch;
    if MemberState::from_byte(current.state) == MemberState::Stable && current.member_epoch == target_epoch {
        return Ok(None);
    }
    let no_tasks = Tasks::default();
    let computed = plan.target.computed.as_ref().and_then(|(targets, _)| targets.get(&plan.member.member_id));
    let adjusted = adjusted_ownership(plan);
    let next = reconcile(&ReconcileStep {
        process_id: &plan.metadata().process_id,
        current,
        target_epoch,
        target: computed.or(plan.member.target).unwrap_or(&no_tasks),
        owned: plan.owned.as_ref(),
        ownership: adjusted.as_ref().unwrap_or(&plan.group.ownership),
    })?;
    if next == *current { Ok(None) } else { Ok(Some(next)) }
}

/// Returns the task ownership adjusted for a member that changes its process id or replaces a static member. Returns
/// `None` if the stored ownership is still correct.
fn adjusted_ownership(plan: &HeartbeatPlan<'_>) -> Option<Ownership> {
    let group = plan.group;
    let member = &plan.member;
    let process_id = &plan.metadata().process_id;
    let stored_process = group.members.get(&member.member_id).map(|metadata| &metadata.process_id);
    let is_unchanged = member.replaces.is_none() && stored_process.is_none_or(|stored| stored == process_id);
    if is_unchanged {
        return None;
    }

    let mut ownership = group.ownership.clone();
    let stored_ids: BTreeSet<&MemberId> = member.replaces.iter().chain([&member.member_id]).collect();
    for stored_id in stored_ids {
        if let (Some(metadata), Some(current)) = (group.members.get(stored_id), group.current.get(stored_id)) {
            ownership.remove(&metadata.process_id, current);
        }
    }
    ownership.add(process_id, &member.current);
    Some(ownership)
}
