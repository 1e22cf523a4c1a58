//! Plans the changes that a heartbeat makes. Nothing is stored until the plan is complete, so each step reads the
//! results of earlier steps from the plan.

use std::collections::BTreeSet;
use std::sync::Arc;

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{MemberId, ProcessId};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;

use super::HeartbeatView;
use super::lookup::{self, ResolvedMember};
use super::report::{self, ReportedOffsets};
use crate::RequestContext;
use crate::coordinator::streams::assignor::PendingMoves;
use crate::coordinator::streams::config::AssignorKind;
use crate::coordinator::streams::configure::ConfiguredTopology;
use crate::coordinator::streams::group::NO_TOPOLOGY_EPOCH;
use crate::coordinator::streams::group_epoch::NextMetadata;
use crate::coordinator::streams::ownership::Ownership;
use crate::coordinator::streams::reconcile::{MemberState, ReconcileStep, is_reconciled, reconcile};
use crate::coordinator::streams::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue,
    StreamsGroupTopologyValue,
};
use crate::coordinator::streams::soft::configured;
use crate::coordinator::streams::status::Status;
use crate::coordinator::streams::target::{Delay, Target};
use crate::coordinator::streams::tasks::Tasks;
use crate::coordinator::streams::topology_update::OfferedTopology;
use crate::coordinator::streams::{LostState, StreamsGroup, holds, member, source_regex, wire};
use crate::coordinator::{AssignmentTask, GroupError};

/// The changes that a heartbeat makes. A `next_` field is `None` if that record is unchanged.
pub(super) struct HeartbeatPlan<'a> {
    pub(super) group: &'a StreamsGroup,
    pub(super) is_new_group: bool,
    pub(super) is_join: bool,
    pub(super) member: ResolvedMember<'a>,
    /// The members that are dead if this join comes from a restart of their process.
    pub(super) predecessors: Vec<&'a MemberId>,
    pub(super) next_metadata: Option<StreamsGroupMemberMetadataValue>,
    pub(super) next_topology: Option<StreamsGroupTopologyValue>,
    pub(super) topology_epoch: i32,
    pub(super) configured: Arc<ConfiguredTopology>,
    pub(super) holds: Holds,
    /// While state is lost, no internal topic is created.
    pub(super) lost_state: Option<LostState>,
    pub(super) owned: Option<Tasks>,
    /// The member's `SoftMember::owned_fingerprint` after the heartbeat.
    pub(super) owned_fingerprint: Option<u64>,
    pub(super) offsets: ReportedOffsets,
    pub(super) next_group_metadata: Option<StreamsGroupMetadataValue>,
    /// The length of the initial rebalance delay, if this heartbeat starts it.
    pub(super) initial_delay_ms: Option<i32>,
    pub(super) target: TargetUpdate,
    pub(super) next_current: Option<StreamsGroupCurrentMemberAssignmentValue>,
}

/// The heartbeat's effect on the target assignment.
#[derive(Default)]
pub(super) struct TargetUpdate {
    /// The new target assignment, if this heartbeat computed one.
    pub(super) computed: Option<Target>,
    /// Whether the assignor ran inline.
    pub(super) has_run: bool,
    /// The moves that remain after that run.
    pub(super) moves: Option<PendingMoves>,
    /// The planned moves that `computed` ends, if the assignor did not run (see `lookahead`).
    pub(super) ended_moves: Vec<usize>,
    /// The reason a due assignment was delayed.
    pub(super) delay: Option<Delay>,
    /// The assignment to compute on a background thread.
    pub(super) offloaded: Option<Box<AssignmentTask>>,
}

impl HeartbeatPlan<'_> {
    /// Completes the plan with the assignor's result, and reconciles the member with it.
    pub(super) fn complete(&mut self, mut target: TargetUpdate) -> Result<(), GroupError> {
        if let Some(bumped) = target.computed.as_mut().and_then(|computed| computed.bumped_group.take()) {
            self.next_group_metadata = Some(bumped);
        }
        self.target = target;
        self.next_current = reconcile_member(self)?;
        Ok(())
    }

    /// Returns the member's metadata after the heartbeat.
    pub(super) fn metadata(&self) -> &StreamsGroupMemberMetadataValue {
        self.next_metadata.as_ref().unwrap_or(&self.member.metadata)
    }

    /// Returns the member's current assignment after the heartbeat.
    pub(super) fn current(&self) -> &StreamsGroupCurrentMemberAssignmentValue {
        self.next_current.as_ref().unwrap_or(&self.member.current)
    }

    /// Returns the group's topology after the heartbeat.
    pub(super) fn topology(&self) -> Option<&StreamsGroupTopologyValue> {
        self.next_topology.as_ref().or(self.group.topology.as_ref())
    }

    /// Returns the epoch of the target assignment after the heartbeat.
    fn assignment_epoch(&self) -> i32 {
        self.target.computed.as_ref().map_or(self.group.assignment_epoch(), |target| target.metadata.assignment_epoch)
    }

    /// Whether the member waits for internal topics, for a target assignment, or for tasks that others still own.
    pub(super) fn is_waiting(&self) -> bool {
        self.problem() == Some(Status::MissingInternalTopics) && self.lost_state.is_none()
            || self.target.delay.is_some()
            || MemberState::from_byte(self.current().state) == MemberState::UnreleasedTasks
    }

    /// The tags for rack-aware assignment that the member lacks.
    pub(super) fn missing_tags<'c>(&self, config: &'c GroupConfig) -> impl Iterator<Item = &'c str> {
        let required = config.streams_rack_aware_assignment_tags.iter().map(String::as_str);
        required.filter(|tag| !self.metadata().client_tags.contains_key(*tag))
    }

    /// What keeps the topology from running, if anything does.
    pub(super) fn problem(&self) -> Option<Status> {
        self.configured.problem.as_ref().map(|problem| problem.status)
    }

    /// Whether the heartbeat changes the member's assigned tasks.
    pub(super) fn assigned_tasks_change(&self) -> bool {
        self.current().assigned != self.member.current.assigned
    }
}

/// Plans a join or a regular heartbeat, up to the target assignment. [`HeartbeatPlan::complete`] must follow.
pub(super) fn build<'a>(
    view: &HeartbeatView<'a, '_>,
    context: &RequestContext<StreamsGroupHeartbeatRequest>,
    offered: OfferedTopology,
) -> Result<HeartbeatPlan<'a>, GroupError> {
    let request = &context.request;
    let owned = wire::owned_tasks(request);
    let member = lookup::resolve_member(view, context, owned.as_ref())?;
    let next_metadata = member::updated(&member.metadata, context, view.group, view.topology_id);

    let next_topology = next_topology(view, offered)?;
    let topology = next_topology.as_ref().or(view.group.topology.as_ref());
    let topology_epoch = topology.map_or(NO_TOPOLOGY_EPOCH, |topology| topology.epoch);
    let configured = match topology {
        Some(topology) => configured(view.soft, topology, &view.env.image)?,
        None => Arc::new(ConfiguredTopology::absent()),
    };

    report::check_owned(request, &configured)?;
    let offsets = report::read(view, context, &member)?;
    let is_join = request.member_epoch == JOIN_EPOCH;
    let owned_fingerprint = if is_join || AssignorKind::of(&view.config) == AssignorKind::Immediate {
        None
    } else {
        owned.as_ref().map(Tasks::fingerprint).or_else(|| view.soft_state_of(&member)?.owned_fingerprint)
    };

    let metadata = next_metadata.as_ref().unwrap_or(&member.metadata);
    let member_changed = triggers_assignment(&member.metadata, metadata, request)
        // Reassign abandoned tasks now. Kafka 4.4.0 leaves them unassigned until something else triggers an assignment.
        || member.abandoned.is_some();
    let holds = Holds::on_assignment(&view.env.image, &view.group_id, view.env.wall());
    let next = NextMetadata::new(view.group, &view.config, &configured, &holds);
    let next_group_metadata = if member_changed || next.has_changed() { Some(next.bump_epoch()) } else { None };
    let starts_initial_delay = view.group.is_empty() && view.initial_delay_ms > 0 && !view.initial_delay_is_running;

    Ok(HeartbeatPlan {
        group: view.group,
        is_new_group: view.is_new_group,
        is_join,
        predecessors: predecessors(view, &member, &metadata.process_id),
        topology_epoch,
        next_metadata,
        next_topology,
        configured,
        holds,
        lost_state: None,
        owned,
        owned_fingerprint,
        offsets,
        next_group_metadata,
        initial_delay_ms: starts_initial_delay.then_some(view.initial_delay_ms),
        target: TargetUpdate::default(),
        next_current: None,
        member,
    })
}

/// Returns the other members of a new member's process, if the assignor can wait for their next heartbeats.
fn predecessors<'a>(
    view: &HeartbeatView<'a, '_>,
    member: &ResolvedMember<'_>,
    process_id: &ProcessId,
) -> Vec<&'a MemberId> {
    if !member.is_new || AssignorKind::of(&view.config) != AssignorKind::Stepwise {
        return Vec::new();
    }
    view.group.members_of(process_id.clone()).collect()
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

/// Reconciles the member with its target assignment. Returns `None` if its current assignment is unchanged.
fn reconcile_member(plan: &HeartbeatPlan<'_>) -> Result<Option<StreamsGroupCurrentMemberAssignmentValue>, GroupError> {
    let current = &*plan.member.current;
    let target_epoch = plan.assignment_epoch();
    let no_tasks = Tasks::default();
    let computed = plan.target.computed.as_ref().and_then(|target| target.assignment.get(&plan.member.member_id));
    let target = holds::unpaused(computed.or(plan.member.target).unwrap_or(&no_tasks), plan.topology(), &plan.holds);
    if is_reconciled(current, target_epoch, &target) {
        return Ok(None);
    }
    let adjusted = adjusted_ownership(plan);
    let next = reconcile(&ReconcileStep {
        process_id: &plan.metadata().process_id,
        current,
        target_epoch,
        target: &target,
        owned: plan.owned.as_ref(),
        ownership: adjusted.as_ref().unwrap_or(&plan.group.ownership),
    })?;
    if next == *current || awaits_report(plan, &next) { Ok(None) } else { Ok(Some(next)) }
}

/// Whether the step to `next` must wait until the member has reported its current assignment.
///
/// A client reports its tasks only if they differ from its last report. It may therefore never acknowledge a revocation
/// that returns it to that report, and the tasks would stop until the rebalance timeout.
fn awaits_report(plan: &HeartbeatPlan<'_>, next: &StreamsGroupCurrentMemberAssignmentValue) -> bool {
    MemberState::from_byte(next.state) == MemberState::UnrevokedTasks
        && plan.owned_fingerprint.is_some_and(|reported| reported == next.assigned.to_tasks().fingerprint())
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
    let stored_ids: BTreeSet<&MemberId> = member.replaces.into_iter().chain([&member.member_id]).collect();
    for stored_id in stored_ids {
        if let (Some(metadata), Some(current)) = (group.members.get(stored_id), group.current.get(stored_id)) {
            ownership.remove(&metadata.process_id, current);
        }
    }
    ownership.add(process_id, &member.current);
    Some(ownership)
}
