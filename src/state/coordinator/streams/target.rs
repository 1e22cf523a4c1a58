//! Computes a group's target assignment and builds its records. Kafka's counterpart is `TargetAssignmentBuilder`.

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::{ErrorCode, GroupId, IS_CHECKED_BUILD, MemberId, TimestampMs};

use super::assignor::{Assignment, BuiltIn, GroupSpec, MemberSpec, Plan, SubtopologySpec, TaskOffsets, validate};
use super::config::AssignorKind;
use super::configure::ConfiguredTopology;
use super::group::NO_TOPOLOGY_EPOCH;
use super::holds::{Handover, Pin};
use super::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue,
};
use super::soft::restores::Restores;
use super::soft::{SoftGroup, SoftMember};
use super::tasks::{ActiveTasks, SubtopologyId, TaskSet, Tasks};
use super::{StreamsGroup, assignor, config, lookahead};
use crate::coordinator::members::{TargetMetadata, target_records};
use crate::coordinator::{GroupError, Record};

/// The highest cost at which a built-in assignor runs on the sequencer, which it then holds for a few milliseconds. The
/// unit is the work of `sticky` for one replica or one reported offset.
const INLINE_COST_MAX: usize = 20_000;
/// The cost of a member.
const MEMBER_COST: usize = 10;
/// The cost of a replica for an assignor that works in steps, which searches for chains of moves.
const STEPWISE_REPLICA_COST: usize = 10;
/// An assignor's memory for a replica, and for a reported offset.
const REPLICA_BYTES: usize = 320;
const OFFSET_BYTES: usize = 96;
/// The cost and the memory of an instance's share of a subtopology, for an assignor that works in steps.
const SHARE_COST: usize = 3;
const SHARE_BYTES: usize = 160;

/// The reason a due target assignment has not been computed yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Delay {
    /// The initial rebalance delay is running, to let more members join.
    Initial,
    /// The assignment interval has not elapsed since the last assignment.
    Interval,
    /// An offloaded assignment is still being computed or has failed.
    Offload { assignor: String, reason: String },
}

/// The member state from which the assignor's input is built.
#[allow(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Candidate<'a> {
    pub(super) metadata: &'a StreamsGroupMemberMetadataValue,
    pub(super) current: Option<&'a StreamsGroupCurrentMemberAssignmentValue>,
    pub(super) target: Option<&'a Tasks>,
    /// The active tasks of `target` that a hold keeps from running. They count as the member's, so that they stay.
    pub(super) paused: TaskSet,
    /// The tasks that an operator has moved to the member's process.
    pub(super) moved_in: TaskSet,
    pub(super) is_drained: bool,
    pub(super) task_offsets: Option<&'a Arc<TaskOffsets>>,
    pub(super) task_end_offsets: Option<&'a Arc<TaskOffsets>>,
    pub(super) restores: Option<&'a Arc<Restores>>,
    pub(super) omits_offsets: bool,
    pub(super) is_unresponsive: bool,
    pub(super) may_be_replaced: bool,
}

/// The input of an assignor before the active tasks and reported offsets are copied into it. They are most of a large
/// group's input, so the thread that runs the assignor copies them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignorInput {
    spec: GroupSpec,
    /// In the order of the members of `spec`.
    uncopied: Vec<Uncopied>,
    pins: Vec<Pin>,
    handover: Handover,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Uncopied {
    active: ActiveTasks,
    offsets: Arc<TaskOffsets>,
    end_offsets: Arc<TaskOffsets>,
    restores: Arc<Restores>,
}

impl AssignorInput {
    /// The estimated peak memory of a built-in assignor, with its input and its result.
    pub(crate) fn memory_bytes(&self) -> usize {
        let GroupSpec { members, subtopologies, settings } = &self.spec;
        let standby_count = settings.num_standby_replicas.min(members.len());
        let replica_counts = subtopologies.values().map(|subtopology| {
            let copies = if subtopology.is_stateful { 1 + standby_count } else { 1 };
            copies * usize::try_from(subtopology.task_count).expect("a task count is not negative")
        });
        let offset_counts = self.uncopied.iter().map(|member| member.offsets.len() + member.end_offsets.len());
        let share_bytes = SHARE_BYTES * assignor::share_count(subtopologies.len(), members.len());
        REPLICA_BYTES * replica_counts.sum::<usize>() + OFFSET_BYTES * offset_counts.sum::<usize>() + share_bytes
    }

    /// Runs an assignor, whose plan must list every member of its input.
    pub(crate) fn plan<E>(mut self, assignor: impl Fn(&GroupSpec) -> Result<Plan, E>) -> Result<Plan, E> {
        let (pins, handover) = (std::mem::take(&mut self.pins), std::mem::take(&mut self.handover));
        let restores = self.spec.members.keys().zip(&self.uncopied).filter(|_| !handover.0.is_empty());
        let restores: BTreeMap<_, _> =
            restores.map(|(id, member)| (id.clone(), Arc::clone(&member.restores))).collect();
        let mut members = self.spec.members.values().zip(&self.uncopied);
        let only_warms_up = members.all(|(spec, member)| {
            let no_tasks = TaskSet::default();
            !spec.may_be_dead()
                && member.restores.behind.is_subset(spec.target.as_ref().map_or(&no_tasks, |it| &it.warmup))
        });
        let may_look_ahead = only_warms_up && pins.is_empty() && handover.0.is_empty();
        let mut spec = self.into_spec();
        for pin in pins.iter().rev() {
            pin.hide(&mut spec);
        }
        let mut plan = assignor(&spec)?;
        for pin in pins {
            pin.apply(&mut plan, &mut spec);
        }
        handover.apply(&mut plan, &spec, |id| &restores.get(id).expect("each member has its restores").caught_up);
        if may_look_ahead
            && let Some(planned) = lookahead::plan(spec, &plan, |spec| assignor(spec).ok())
            && let Some(moves) = &mut plan.moves
        {
            moves.planned = planned;
        }
        Ok(plan)
    }

    pub(crate) fn into_spec(mut self) -> GroupSpec {
        for (member, uncopied) in self.spec.members.values_mut().zip(self.uncopied) {
            member.active = uncopied.active.to_set();
            member.task_offsets = Arc::unwrap_or_clone(uncopied.offsets);
            member.task_end_offsets = Arc::unwrap_or_clone(uncopied.end_offsets);
            for (task, (offset, end_offset)) in &uncopied.restores.corrections {
                member.task_offsets.insert(task.clone(), *offset);
                member.task_end_offsets.insert(task.clone(), *end_offset);
            }
        }
        self.spec
    }
}

/// Collects the assignment input of every member.
pub(super) fn candidates<'a>(
    group: &'a StreamsGroup,
    soft: Option<&'a SoftGroup>,
    is_unresponsive: impl Fn(&MemberId) -> bool,
) -> BTreeMap<MemberId, Candidate<'a>> {
    let to_candidate = |(member_id, metadata): (&MemberId, &'a StreamsGroupMemberMetadataValue)| {
        let soft_member: Option<&SoftMember> = soft.and_then(|soft| soft.members.get(member_id));
        let candidate = Candidate {
            metadata,
            current: group.current.get(member_id),
            target: group.target_of(member_id),
            paused: TaskSet::default(),
            moved_in: TaskSet::default(),
            is_drained: false,
            task_offsets: soft_member.map(|member| &member.task_offsets),
            task_end_offsets: soft_member.map(|member| &member.task_end_offsets),
            restores: soft_member.map(|member| &member.restores),
            omits_offsets: soft_member.is_some_and(|member| member.omits_offsets),
            is_unresponsive: is_unresponsive(member_id),
            may_be_replaced: soft_member.is_some_and(|member| member.may_be_replaced),
        };
        (member_id.clone(), candidate)
    };
    group.members.iter().map(to_candidate).collect()
}

/// A new target assignment.
pub(super) struct Target {
    pub(super) assignment: Assignment,
    pub(super) metadata: TargetMetadata,
    /// The group metadata with the next epoch. A probe that changes the assignment needs an epoch of its own.
    pub(super) bumped_group: Option<StreamsGroupMetadataValue>,
}

impl Target {
    /// `stored` looks up a member's previous target.
    pub(super) fn records<'a>(
        &self,
        group_id: &GroupId,
        stored: &dyn Fn(&MemberId) -> Option<&'a Tasks>,
    ) -> Vec<Record> {
        target_records::<StreamsGroup>(group_id, &self.assignment, self.metadata, stored)
    }
}

/// Runs the group's assignor inline. Returns `None` if the computation must be offloaded. Every member gets an empty
/// target if the topics are not ready or no member runs the group's topology.
pub(super) fn compute(
    candidates: &BTreeMap<MemberId, Candidate<'_>>,
    configured: &ConfiguredTopology,
    metadata: &StreamsGroupMetadataValue,
    config: &GroupConfig,
    soft: Option<&SoftGroup>,
) -> Result<Option<Plan>, GroupError> {
    if !configured.is_ready() || !candidates.values().any(Candidate::is_eligible) {
        return Ok(Some(add_missing_members(Assignment::new(), candidates.keys()).into()));
    }
    let Some(assignor) = BuiltIn::named(config::assignor_name(config)) else { return Ok(None) };
    if cost(candidates, configured, config) > INLINE_COST_MAX {
        return Ok(None);
    }
    let Plan { assignment, moves } = input(candidates, configured, metadata, config, soft).plan(|spec| {
        let Plan { mut assignment, moves } = assignor.plan(spec).map_err(|_| assignor_failed())?;
        if IS_CHECKED_BUILD {
            assignment = validate(spec, assignment).expect("a built-in assignor returns a valid assignment");
        }
        Ok::<_, GroupError>(Plan { assignment, moves })
    })?;
    Ok(Some(Plan { assignment: add_missing_members(assignment, candidates.keys()), moves }))
}

/// Estimates the work of a built-in assignor.
fn cost(
    candidates: &BTreeMap<MemberId, Candidate<'_>>,
    configured: &ConfiguredTopology,
    config: &GroupConfig,
) -> usize {
    let member_count = candidates.len();
    let standby_count = usize::try_from(config.streams_num_standby_replicas).unwrap_or(0).min(member_count);
    let has_several_tags = config.streams_rack_aware_assignment_tags.len() > 1;
    let replica_cost = match AssignorKind::of(config) {
        AssignorKind::Immediate | AssignorKind::Custom => 1,
        // With several tags, the search for the best spread may try every combination of members.
        AssignorKind::Stepwise if has_several_tags => {
            STEPWISE_REPLICA_COST.max(member_count.saturating_pow(u32::try_from(standby_count).unwrap_or(u32::MAX)))
        }
        AssignorKind::Stepwise => STEPWISE_REPLICA_COST,
    };
    let replica_count = configured.total_task_count().saturating_mul(1 + standby_count);
    let offset_count: usize = candidates.values().filter_map(|member| Some(member.task_offsets?.len())).sum();
    let share_count = assignor::share_count(configured.subtopologies.iter().flatten().count(), member_count);
    let share_cost = if AssignorKind::of(config) == AssignorKind::Stepwise { share_count * SHARE_COST } else { 0 };
    replica_count.saturating_mul(replica_cost).saturating_add(offset_count + share_cost + member_count * MEMBER_COST)
}

/// Returns the target to store for a computed assignment, or `None` for a probe that changes nothing. `stored` looks up a
/// member's target.
pub(super) fn to_store<'a>(
    assignment: Assignment,
    (group, metadata): (&StreamsGroup, &StreamsGroupMetadataValue),
    stored: impl Fn(&MemberId) -> Option<&'a Tasks>,
    wall: TimestampMs,
) -> Option<Target> {
    let is_probe = is_probe(group, metadata);
    if is_probe && assignment.iter().all(|(member_id, tasks)| stored(member_id) == Some(tasks)) {
        return None;
    }
    let epoch = metadata.epoch.saturating_add(is_probe.into());
    Some(Target {
        assignment,
        metadata: TargetMetadata { assignment_epoch: epoch, assignment_timestamp: wall },
        bumped_group: is_probe.then(|| StreamsGroupMetadataValue { epoch, ..metadata.clone() }),
    })
}

/// Whether the epoch of `metadata` already has an assignment, so that a run of the assignor is a probe.
pub(super) fn is_probe(group: &StreamsGroup, metadata: &StreamsGroupMetadataValue) -> bool {
    metadata.epoch <= group.assignment_epoch()
}

/// Adds an empty target for each member missing from `targets`. A member that does not run the group's topology is
/// always missing, because it is not passed to the assignor.
pub(super) fn add_missing_members<'a>(
    mut targets: Assignment,
    members: impl Iterator<Item = &'a MemberId>,
) -> Assignment {
    for member_id in members {
        if !targets.contains_key(member_id) {
            targets.insert(member_id.clone(), Tasks::default());
        }
    }
    targets
}

/// Builds the assignor's input.
pub(super) fn input(
    candidates: &BTreeMap<MemberId, Candidate<'_>>,
    configured: &ConfiguredTopology,
    metadata: &StreamsGroupMetadataValue,
    config: &GroupConfig,
    soft: Option<&SoftGroup>,
) -> AssignorInput {
    let eligible = candidates.iter().filter(|(_, candidate)| candidate.is_eligible());
    let subtopologies = configured.subtopologies.iter().flatten();
    let subtopologies = subtopologies.map(|(id, subtopology)| {
        let has_small_state = soft.and_then(|soft| soft.small_state.as_ref()).is_some_and(|small| small.contains(id));
        let (task_count, is_stateful) = (subtopology.task_count, subtopology.is_stateful);
        (SubtopologyId::clone(id), SubtopologySpec { task_count, is_stateful, has_small_state })
    });
    let spec = GroupSpec {
        members: eligible.clone().map(|(member_id, candidate)| (member_id.clone(), candidate.spec())).collect(),
        subtopologies: subtopologies.collect(),
        settings: config::assignment_settings(&metadata.last_assignment_configs, config),
    };
    // Only such assignors follow the progress of warm-up tasks.
    let may_warm_up = AssignorKind::of(config) != AssignorKind::Immediate && spec.settings.num_warmup_replicas > 0;
    let is_stateful = |id: &str| may_warm_up && spec.subtopologies.get(id).is_some_and(|it| it.is_stateful);
    let pins = Pin::all(candidates, &spec);
    let kept = candidates.iter().filter(|(_, it)| it.runs_topology() && (it.is_drained || !pins.is_empty()));
    let kept = kept.map(|(member_id, candidate)| {
        let leaves = |id: &str, partition| {
            let is_moved = pins.iter().any(|pin| pin.takes_from(&candidate.metadata.process_id, (id, partition)));
            is_stateful(id) && (candidate.is_drained || is_moved)
        };
        let tasks = candidate.target.filter(|_| !candidate.is_unresponsive).map(|target| target.active.filter(leaves));
        (member_id.clone(), tasks.unwrap_or_default())
    });
    let handover = Handover(kept.collect());
    AssignorInput { spec, uncopied: eligible.map(|(_, candidate)| candidate.uncopied()).collect(), pins, handover }
}

/// The error for a failed assignor. Like Kafka's, it has no message.
fn assignor_failed() -> GroupError {
    ErrorCode::UnknownServerError.into()
}

impl Candidate<'_> {
    fn runs_topology(&self) -> bool {
        self.metadata.topology_epoch != NO_TOPOLOGY_EPOCH
    }

    /// Whether the assignor may give tasks to the member.
    fn is_eligible(&self) -> bool {
        self.runs_topology() && !self.is_drained
    }

    fn uncopied(&self) -> Uncopied {
        let mut active = self.current.map(|current| current.assigned.active.clone()).unwrap_or_default();
        for (subtopology, partition) in self.paused.iter() {
            active.insert(subtopology, partition, 0);
        }
        Uncopied {
            active,
            offsets: self.task_offsets.cloned().unwrap_or_default(),
            end_offsets: self.task_end_offsets.cloned().unwrap_or_default(),
            restores: self.restores.cloned().unwrap_or_default(),
        }
    }

    /// Returns the member's input without the [`Uncopied`] parts.
    fn spec(&self) -> MemberSpec {
        let assigned = self.current.map(|current| &current.assigned);
        let mut standby = assigned.map(|tasks| tasks.standby.clone()).unwrap_or_default();
        for (subtopology, partition) in self.paused.iter() {
            standby.remove(subtopology, partition);
        }
        MemberSpec {
            instance_id: self.metadata.instance_id.clone(),
            process_id: self.metadata.process_id.clone(),
            rack_id: self.metadata.rack_id.clone(),
            client_tags: self.metadata.client_tags.clone(),
            active: TaskSet::default(),
            standby,
            warmup: assigned.map(|tasks| tasks.warmup.clone()).unwrap_or_default(),
            task_offsets: TaskOffsets::new(),
            task_end_offsets: TaskOffsets::new(),
            is_silent: self.omits_offsets,
            target: self.target.cloned(),
            is_unresponsive: self.is_unresponsive,
            may_be_replaced: self.may_be_replaced,
        }
    }
}
