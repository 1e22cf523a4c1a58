//! Computes a group's target assignment and builds its records. Kafka's counterpart is `TargetAssignmentBuilder`.

use std::collections::BTreeMap;

use super::assignor::{
    Assignment, GroupSpec, MemberSpec, SubtopologySpec, TaskOffsets, built_in_by_own_name, validate,
};
use super::configure::ConfiguredTopology;
use super::group::NO_TOPOLOGY_EPOCH;
use super::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue,
    StreamsGroupTargetAssignmentMemberValue, StreamsGroupTargetAssignmentMetadataValue,
};
use super::soft::{SoftGroup, SoftMember};
use super::tasks::{SubtopologyId, Tasks};
use super::{StreamsGroup, config};
use crate::config::GroupConfig;
use crate::state::coordinator::{GroupError, Record};
use crate::types::{ErrorCode, GroupId, IS_CHECKED_BUILD, MemberId, TimestampMs};

/// The maximum product of member count and task count for which a built-in assignor runs inline on the sequencer.
const INLINE_SIZE_MAX: usize = 1_000_000;
/// With rack-aware tags, an assignment of more tasks than this is computed on a background thread.
const INLINE_RACK_AWARE_TASKS_MAX: usize = 10_000;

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
pub(super) struct Candidate<'a> {
    pub(super) metadata: &'a StreamsGroupMemberMetadataValue,
    pub(super) current: Option<&'a StreamsGroupCurrentMemberAssignmentValue>,
    pub(super) target: Option<&'a Tasks>,
    pub(super) task_offsets: Option<&'a TaskOffsets>,
    pub(super) task_end_offsets: Option<&'a TaskOffsets>,
    pub(super) omits_offsets: bool,
}

/// Collects the assignment input of every member.
pub(super) fn candidates<'a>(
    group: &'a StreamsGroup,
    soft: Option<&'a SoftGroup>,
) -> BTreeMap<MemberId, Candidate<'a>> {
    let to_candidate = |(member_id, metadata): (&MemberId, &'a StreamsGroupMemberMetadataValue)| {
        let soft_member: Option<&SoftMember> = soft.and_then(|soft| soft.members.get(member_id));
        let candidate = Candidate {
            metadata,
            current: group.current.get(member_id),
            target: group.target_of(member_id),
            task_offsets: soft_member.map(|member| &member.task_offsets),
            task_end_offsets: soft_member.map(|member| &member.task_end_offsets),
            omits_offsets: soft_member.is_some_and(|member| member.omits_offsets),
        };
        (member_id.clone(), candidate)
    };
    group.members.iter().map(to_candidate).collect()
}

/// The target assignment of every member, with its epoch and timestamp.
pub(super) type Target = (Assignment, StreamsGroupTargetAssignmentMetadataValue);

/// Builds the target assignment for the group epoch in `metadata`. Returns `None` if the computation must be offloaded.
pub(super) fn build(
    candidates: &BTreeMap<MemberId, Candidate<'_>>,
    configured: &ConfiguredTopology,
    metadata: &StreamsGroupMetadataValue,
    config: &GroupConfig,
    wall: TimestampMs,
) -> Result<Option<Target>, GroupError> {
    if must_offload(config, candidates.len(), configured.total_task_count()) && can_assign(candidates, configured) {
        return Ok(None);
    }
    let targets = compute(candidates, configured, &metadata.last_assignment_configs, config)?;
    Ok(Some(with_epoch(targets, metadata.epoch, wall)))
}

/// Whether the assignment must be computed on a background thread.
fn must_offload(config: &GroupConfig, member_count: usize, task_count: usize) -> bool {
    let is_custom = built_in_by_own_name(config::assignor_name(config)).is_none();
    let tag_count = config.streams_rack_aware_assignment_tags.len();
    let size = member_count.saturating_mul(task_count).saturating_mul(tag_count.max(1));
    // Balancing replicas over zones can take quadratic time in the number of tasks.
    let is_long_search = tag_count > 0 && task_count > INLINE_RACK_AWARE_TASKS_MAX;
    is_custom || is_long_search || size > INLINE_SIZE_MAX
}

/// Attaches the assignment epoch and timestamp to a computed assignment.
pub(super) fn with_epoch(targets: Assignment, epoch: i32, wall: TimestampMs) -> Target {
    let metadata = StreamsGroupTargetAssignmentMetadataValue { assignment_epoch: epoch, assignment_timestamp: wall };
    (targets, metadata)
}

/// Runs a built-in assignor. Every member gets an empty target if the topics are not ready or no member runs the
/// group's topology.
fn compute(
    candidates: &BTreeMap<MemberId, Candidate<'_>>,
    configured: &ConfiguredTopology,
    assignment_configs: &BTreeMap<String, String>,
    config: &GroupConfig,
) -> Result<Assignment, GroupError> {
    if !can_assign(candidates, configured) {
        return Ok(add_missing_members(Assignment::new(), candidates.keys()));
    }
    let assignor = built_in_by_own_name(config::assignor_name(config)).ok_or_else(assignor_failed)?;
    let spec = spec(candidates, configured, assignment_configs, config);
    let mut targets = assignor.assign(&spec).map_err(|_| assignor_failed())?;
    if IS_CHECKED_BUILD {
        targets = validate(&spec, targets).expect("a built-in assignor returns a valid assignment");
    }
    Ok(add_missing_members(targets, candidates.keys()))
}

/// Whether the topology is ready and at least one member can run its tasks.
fn can_assign(candidates: &BTreeMap<MemberId, Candidate<'_>>, configured: &ConfiguredTopology) -> bool {
    configured.is_ready() && candidates.values().any(Candidate::is_eligible)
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
pub(super) fn spec(
    candidates: &BTreeMap<MemberId, Candidate<'_>>,
    configured: &ConfiguredTopology,
    assignment_configs: &BTreeMap<String, String>,
    config: &GroupConfig,
) -> GroupSpec {
    let eligible = candidates.iter().filter(|(_, candidate)| candidate.is_eligible());
    let subtopologies = configured.subtopologies.iter().flatten();
    let subtopologies = subtopologies.map(|(id, subtopology)| {
        (SubtopologyId::clone(id), SubtopologySpec::new(subtopology.task_count, subtopology.is_stateful))
    });
    let is_rack_aware = !config.streams_rack_aware_assignment_tags.is_empty();
    GroupSpec {
        members: eligible.map(|(member_id, candidate)| (member_id.clone(), candidate.spec(is_rack_aware))).collect(),
        subtopologies: subtopologies.collect(),
        settings: config::assignment_settings(assignment_configs, config),
    }
}

/// Returns a record for each member whose target changed, followed by the target assignment metadata record. `stored`
/// looks up a member's previous target.
pub(super) fn records<'a>(
    group_id: &GroupId,
    (targets, metadata): &Target,
    stored: impl Fn(&MemberId) -> Option<&'a Tasks>,
) -> Vec<Record> {
    let mut records = Vec::new();
    for (member_id, tasks) in targets {
        if stored(member_id) != Some(tasks) {
            records.push(member_record(group_id, member_id, tasks.clone()));
        }
    }
    let value = Some(metadata.clone());
    records.push(Record::StreamsGroupTargetAssignmentMetadata { group: group_id.clone(), value });
    records
}

/// Returns the target assignment record of one member.
pub(super) fn member_record(group_id: &GroupId, member_id: &MemberId, tasks: Tasks) -> Record {
    Record::StreamsGroupTargetAssignmentMember {
        group: group_id.clone(),
        member: member_id.clone(),
        value: Some(StreamsGroupTargetAssignmentMemberValue { tasks }),
    }
}

/// The error for a failed assignor. Like Kafka's, it has no message.
fn assignor_failed() -> GroupError {
    ErrorCode::UnknownServerError.into()
}

impl Candidate<'_> {
    /// Whether the member runs the group's topology and can therefore be assigned tasks.
    fn is_eligible(&self) -> bool {
        self.metadata.topology_epoch != NO_TOPOLOGY_EPOCH
    }

    fn spec(&self, is_rack_aware: bool) -> MemberSpec {
        let assigned = self.current.map(|current| &current.assigned);
        let mut spec = MemberSpec {
            instance_id: self.metadata.instance_id.clone(),
            process_id: self.metadata.process_id.clone(),
            rack_id: self.metadata.rack_id.clone(),
            client_tags: self.metadata.client_tags.clone(),
            active: assigned.map(|tasks| tasks.active.to_set()).unwrap_or_default(),
            standby: assigned.map(|tasks| tasks.standby.clone()).unwrap_or_default(),
            warmup: assigned.map(|tasks| tasks.warmup.clone()).unwrap_or_default(),
            task_offsets: self.task_offsets.cloned().unwrap_or_default(),
            task_end_offsets: self.task_end_offsets.cloned().unwrap_or_default(),
            is_silent: self.omits_offsets,
            pending: None,
        };
        if is_rack_aware && let Some(target) = self.target {
            spec.pending = Some(Tasks {
                active: target.active.difference(&spec.active),
                standby: target.standby.difference(&spec.standby),
                warmup: target.warmup.difference(&spec.warmup),
            });
        }
        spec
    }
}
