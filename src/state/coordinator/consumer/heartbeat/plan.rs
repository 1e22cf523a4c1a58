//! Plans the changes that a heartbeat makes. Each step sees the results of the earlier steps, which are not stored yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::types::MemberId;
use streamkeeper_base::types::holds::Holds;

use super::{HeartbeatView, lookup};
use crate::coordinator::consumer::assignor::{self, Assignment};
use crate::coordinator::consumer::holds::{drains_hash, unpaused};
use crate::coordinator::consumer::member::{self, MemberRequest};
use crate::coordinator::consumer::reconcile::{MemberState, ReconcileStep, reconcile};
use crate::coordinator::consumer::records::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue,
};
use crate::coordinator::consumer::subscription::SubscribedTopics;
use crate::coordinator::consumer::subscription_regex::{self, ResolvedRegex};
use crate::coordinator::consumer::target::{AssignorInput, Candidate};
use crate::coordinator::consumer::{ConsumerGroup, Partitions};
use crate::coordinator::members::TargetMetadata;
use crate::coordinator::members::lookup::ResolvedMember;
use crate::coordinator::members::schedule::is_interval_over;
use crate::coordinator::{AssignmentTask, GroupError, TaskInput};

/// The changes that a heartbeat makes. `None` in a `next_` field means that the record is unchanged.
pub(super) struct HeartbeatPlan<'a> {
    pub(super) group: &'a ConsumerGroup,
    pub(super) is_new_group: bool,
    pub(super) member: ResolvedMember<'a, ConsumerGroup>,
    pub(super) next_metadata: Option<ConsumerGroupMemberMetadataValue>,
    /// Set if this heartbeat resolved the member's subscription regex.
    pub(super) resolved_regex: Option<ResolvedRegex>,
    /// A subscription regex that no member uses after this heartbeat.
    pub(super) unused_regex: Option<Arc<str>>,
    pub(super) drains_hash: i64,
    pub(super) next_group_metadata: Option<ConsumerGroupMetadataValue>,
    /// The new target assignment of all members and its metadata, if this heartbeat computed one.
    pub(super) next_target: Option<(Assignment, TargetMetadata)>,
    /// The assignment to compute on a background thread instead.
    pub(super) offloaded: Option<Box<AssignmentTask>>,
    pub(super) next_current: Option<ConsumerGroupCurrentMemberAssignmentValue>,
}

impl HeartbeatPlan<'_> {
    /// The member's metadata after the heartbeat.
    pub(super) fn metadata(&self) -> &ConsumerGroupMemberMetadataValue {
        self.next_metadata.as_ref().unwrap_or(&self.member.metadata)
    }

    /// The member's current assignment after the heartbeat.
    pub(super) fn current(&self) -> &ConsumerGroupCurrentMemberAssignmentValue {
        self.next_current.as_ref().unwrap_or(&self.member.current)
    }

    /// Whether the member waits for a target assignment, or for partitions that others still own.
    pub(super) fn is_waiting(&self) -> bool {
        let epoch = self.next_group_metadata.as_ref().map_or(self.group.epoch(), |metadata| metadata.epoch);
        let awaits_target = self.next_target.is_none() && epoch > self.group.assignment_epoch();
        awaits_target || MemberState::from_byte(self.current().state) == MemberState::UnreleasedPartitions
    }

    fn topics(&self) -> SubscribedTopics<'_> {
        SubscribedTopics { group: self.group, resolved_regex: self.resolved_regex.as_ref() }
    }

    /// Whether the heartbeat changes the member's subscription or the topics that its regex matches.
    fn subscription_changes(&self) -> bool {
        self.resolved_regex.as_ref().is_some_and(|resolved| resolved.next.is_some())
            || member::changes_subscription(&self.member.metadata, self.metadata())
    }
}

/// Plans a join or a regular heartbeat.
pub(super) fn build<'a>(
    view: &HeartbeatView<'a, '_>,
    request: &MemberRequest,
) -> Result<HeartbeatPlan<'a>, GroupError> {
    let member = lookup::resolve_member(view, request)?;
    let next_metadata = member::updated_metadata(&member.metadata, request);
    let pattern = next_metadata.as_ref().unwrap_or(&member.metadata).subscribed_topic_regex.as_deref();
    let resolved_regex = match pattern {
        Some(pattern) => subscription_regex::resolve_if_stale(
            view.group,
            view.soft,
            view.slow_regexes,
            view.env,
            &request.authorizer,
            pattern,
        )?,
        None => None,
    };
    let mut plan = HeartbeatPlan {
        group: view.group,
        is_new_group: view.is_new_group,
        member,
        next_metadata,
        resolved_regex,
        unused_regex: None,
        drains_hash: drains_hash(view.env, &view.group_id),
        next_group_metadata: None,
        next_target: None,
        offloaded: None,
        next_current: None,
    };
    plan.unused_regex = unused_regex(&plan);
    plan.next_group_metadata = bump_group_epoch(view, &plan);
    plan_target(view, &mut plan);
    plan.next_current = reconcile_member(view, &plan, request.owned.as_ref())?;
    Ok(plan)
}

/// The member metadata records that this heartbeat overwrites or deletes.
fn replaced_metadata<'p>(plan: &'p HeartbeatPlan<'_>) -> Vec<&'p ConsumerGroupMemberMetadataValue> {
    let stored = &plan.group.members;
    let mut replaced = Vec::new();
    replaced.extend(stored.get(&plan.member.member_id));
    if let Some(other) = plan.member.replaces
        && *other != plan.member.member_id
    {
        replaced.extend(stored.get(other));
    }
    replaced
}

/// Returns the subscription regex, if any, that loses its last subscriber through this heartbeat. That subscriber is
/// this member or the member it replaces.
fn unused_regex(plan: &HeartbeatPlan<'_>) -> Option<Arc<str>> {
    let replaced = replaced_metadata(plan);
    let next = plan.metadata().subscribed_topic_regex.as_deref();
    for metadata in &replaced {
        let Some(pattern) = metadata.subscribed_topic_regex.as_deref() else { continue };
        if Some(pattern) == next {
            continue;
        }
        let leaving = replaced.iter().filter(|other| other.subscribed_topic_regex.as_deref() == Some(pattern));
        if plan.group.regex_subscribers.get(pattern) == Some(&leaving.count()) {
            return Some(pattern.into());
        }
    }
    None
}

/// Returns the new group metadata if the group epoch must be bumped because of a change to the membership, the
/// subscription, the selected assignor, the topics or the drains.
fn bump_group_epoch(view: &HeartbeatView<'_, '_>, plan: &HeartbeatPlan<'_>) -> Option<ConsumerGroupMetadataValue> {
    let stored = &view.group.metadata;
    let checked = view.soft.map(|soft| (soft.topics_version, soft.drains_hash));
    let has_same_topics = checked == Some((Some(view.env.image.topics_version), plan.drains_hash));
    let subscription_changes = plan.subscription_changes();
    // An existing member that takes over another member's instance id abandons its own partitions, which must be
    // reassigned.
    let abandons_partitions = plan.member.abandoned.is_some();

    let metadata_hash = if has_same_topics && !subscription_changes && !abandons_partitions {
        stored.metadata_hash
    } else {
        plan.topics().metadata_hash(&view.env.image, &replaced_metadata(plan), Some(plan.metadata())) ^ plan.drains_hash
    };
    let needs_bump = plan.member.is_new
        || abandons_partitions
        || subscription_changes
        || changes_assignor(view, plan)
        || metadata_hash != stored.metadata_hash;
    needs_bump.then(|| ConsumerGroupMetadataValue { epoch: stored.epoch.saturating_add(1), metadata_hash })
}

/// Whether the group selects a different assignor because this member changed the assignor that it requests.
fn changes_assignor(view: &HeartbeatView<'_, '_>, plan: &HeartbeatPlan<'_>) -> bool {
    if plan.member.metadata.server_assignor == plan.metadata().server_assignor {
        return false;
    }
    let offered = &view.env.config.group_consumer_assignors;
    let before = view.group.members.values().map(|metadata| metadata.server_assignor.as_deref());
    let after = candidates(plan).into_values().map(|candidate| candidate.metadata.server_assignor.as_deref());
    assignor::preferred(offered, before) != assignor::preferred(offered, after)
}

/// Computes a new target assignment if one is due, or offloads that. Until then, members reconcile against the old one.
fn plan_target(view: &HeartbeatView<'_, '_>, plan: &mut HeartbeatPlan<'_>) {
    let HeartbeatView { group, env, .. } = *view;
    let epoch = plan.next_group_metadata.as_ref().map_or(group.epoch(), |metadata| metadata.epoch);
    let interval_ms = group.assignment_interval_ms(&view.config);
    let is_due =
        epoch > group.assignment_epoch() && is_interval_over(group.assignment_timestamp(), interval_ms, env.wall());
    if !is_due || view.soft.is_some_and(|soft| soft.offload_delay(epoch, env.now).is_some()) {
        return;
    }

    let candidates = candidates(plan);
    let requested = candidates.values().map(|candidate| candidate.metadata.server_assignor.as_deref());
    let assignor = assignor::preferred(&env.config.group_consumer_assignors, requested).name();
    let holds = Holds::on_assignment(&env.image, &view.group_id, env.wall());
    let input = AssignorInput::new(&candidates, plan.topics(), &env.image, &holds);
    // A classic member joins to get the assignment, and would have to join again.
    let may_offload = plan.metadata().classic_member_metadata.is_none();
    if may_offload && input.subscription_count() > env.limits.inline_subscriptions {
        let (group, assignor) = (view.group_id.clone(), assignor.to_owned());
        plan.offloaded = Some(Box::new(AssignmentTask { group, epoch, assignor, input: TaskInput::Consumer(input) }));
    } else {
        let metadata = TargetMetadata { assignment_epoch: epoch, assignment_timestamp: env.wall() };
        plan.next_target = Some((input.assign(assignor), metadata));
    }
}

/// All members of the group, with this member as it will be after the heartbeat.
fn candidates<'p>(plan: &'p HeartbeatPlan<'_>) -> BTreeMap<&'p MemberId, Candidate<'p>> {
    let others = plan.group.members.iter().filter(|(member_id, _)| Some(*member_id) != plan.member.replaces);
    let mut candidates: BTreeMap<_, _> = others
        .map(|(member_id, metadata)| (member_id, Candidate { metadata, target: plan.group.target_of(member_id) }))
        .collect();
    candidates.insert(&plan.member.member_id, Candidate { metadata: plan.metadata(), target: plan.member.target });
    candidates
}

/// Reconciles the member with its target assignment. Returns its new current assignment if that changes.
fn reconcile_member(
    view: &HeartbeatView<'_, '_>,
    plan: &HeartbeatPlan<'_>,
    owned: Option<&Partitions>,
) -> Result<Option<ConsumerGroupCurrentMemberAssignmentValue>, GroupError> {
    let group = plan.group;
    let current = &*plan.member.current;
    let target_epoch = match &plan.next_target {
        Some((_, metadata)) => metadata.assignment_epoch,
        None => group.assignment_epoch(),
    };
    let empty = Partitions::default();
    let new_target = plan.next_target.as_ref().and_then(|(targets, _)| targets.get(&plan.member.member_id));
    let target = unpaused(new_target.or(plan.member.target).unwrap_or(&empty), view.env, &view.group_id);
    let is_reconciled = MemberState::from_byte(current.state) == MemberState::Stable
        && current.member_epoch == target_epoch
        && current.assigned_partitions.equals(&target);
    if is_reconciled && !plan.subscription_changes() {
        return Ok(None);
    }

    let is_this_member = |other: &MemberId| *other == plan.member.member_id || Some(other) == plan.member.replaces;
    let next = reconcile(&ReconcileStep {
        current,
        target_epoch,
        target: &target,
        owned,
        is_subscribed: &|topic| plan.topics().is_subscribed(plan.metadata(), &view.env.image, topic),
        is_held_by_other: &|topic, partition| !group.holders.of(&topic, partition).iter().all(is_this_member),
    })?;
    if next == *current { Ok(None) } else { Ok(Some(next)) }
}
