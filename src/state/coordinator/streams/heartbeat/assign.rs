//! Runs the assignor during a heartbeat: because the group has changed, or as a probe (see `soft::steps`).

use std::collections::BTreeMap;

use streamkeeper_base::types::MemberId;

use super::HeartbeatView;
use super::plan::{HeartbeatPlan, TargetUpdate};
use crate::coordinator::GroupError;
use crate::coordinator::members::schedule::is_interval_over;
use crate::coordinator::streams::config::{self, AssignorKind};
use crate::coordinator::streams::records::StreamsGroupMetadataValue;
use crate::coordinator::streams::soft::steps::Steps;
use crate::coordinator::streams::target::{self, Candidate, Delay};
use crate::coordinator::streams::tasks::TaskSet;
use crate::coordinator::streams::{holds, lookahead};
use crate::coordinator::{AssignmentTask, TaskInput};

impl TargetUpdate {
    fn delayed(delay: Delay) -> Self {
        Self { delay: Some(delay), ..Self::default() }
    }
}

pub(super) fn update_target(
    view: &HeartbeatView<'_, '_>,
    plan: &HeartbeatPlan<'_>,
) -> Result<TargetUpdate, GroupError> {
    let group = view.group;
    let Some(metadata) = plan.next_group_metadata.as_ref().or(group.metadata.stored()) else {
        return Ok(TargetUpdate::default());
    };
    let interval_ms = group.assignment_interval_ms(&view.config);
    // While members keep joining a large group, every result is discarded. Without a pause, the assignor would never rest.
    let discarded = view.soft.map(|soft| &soft.steps).filter(|steps| steps.was_discarded);
    let is_interval_over = is_interval_over(group.assignment_timestamp(), interval_ms, view.env.wall())
        && discarded.is_none_or(|steps| steps.is_older_than(interval_ms, view.env.now));
    if target::is_probe(group, metadata) {
        let is_wanted = is_computing(view, metadata.epoch) || (is_interval_over && should_probe(view, plan));
        if !is_wanted {
            return Ok(is_interval_over.then(|| planned_step(view, plan, metadata)).flatten().unwrap_or_default());
        }
    } else if view.initial_delay_is_running || plan.initial_delay_ms.is_some() {
        return Ok(TargetUpdate::delayed(Delay::Initial));
    } else if !is_interval_over {
        return Ok(TargetUpdate::delayed(Delay::Interval));
    }

    // Listing a large group's members takes milliseconds, and all of them may send a heartbeat during one computation.
    if let Some(delay) = offload_delay(view, metadata.epoch) {
        return Ok(TargetUpdate::delayed(delay));
    }
    let candidates = candidates(view, plan);
    let Some(result) = target::compute(&candidates, &plan.configured, metadata, &view.config, view.soft)? else {
        return Ok(offload(view, plan, &candidates, metadata));
    };
    let stored = |member_id: &MemberId| candidates.get(member_id)?.target;
    let computed = target::to_store(result.assignment, (group, metadata), stored, view.env.wall());
    Ok(TargetUpdate { computed, has_run: true, moves: result.moves, ..TargetUpdate::default() })
}

/// Takes the next step without the assignor, if it is planned and nothing else has happened.
fn planned_step(
    view: &HeartbeatView<'_, '_>,
    plan: &HeartbeatPlan<'_>,
    metadata: &StreamsGroupMetadataValue,
) -> Option<TargetUpdate> {
    let soft = view.soft.filter(|soft| !soft.steps.has_news && !plan.offsets.has_news && !plan.is_join)?;
    let is_sender = |member_id: &MemberId| *member_id == plan.member.member_id;
    let (ended_moves, changed) = lookahead::step(
        soft.steps.moves.as_ref()?,
        |member_id, (id, partition)| {
            let stored = || soft.members.get(member_id).map(|member| &member.restores);
            let restores = if is_sender(member_id) { Some(&plan.offsets.restores) } else { stored() };
            restores.is_some_and(|restores| restores.caught_up.contains(id, *partition))
        },
        |member_id| view.group.target_of(member_id).filter(|_| !view.is_unresponsive(member_id)),
    )?;
    let computed = target::to_store(changed, (view.group, metadata), |id| view.group.target_of(id), view.env.wall());
    Some(TargetUpdate { computed, ended_moves, ..TargetUpdate::default() })
}

/// Whether this heartbeat runs the assignor although the group has not changed.
fn should_probe(view: &HeartbeatView<'_, '_>, plan: &HeartbeatPlan<'_>) -> bool {
    let no_steps = Steps::default();
    let steps = view.soft.map_or(&no_steps, |soft| &soft.steps);
    let works_in_steps = AssignorKind::of(&view.config) == AssignorKind::Stepwise;
    let is_due = plan.offsets.has_news || steps.is_probe_due(works_in_steps, &view.config, view.env.now);
    let is_allowed = steps.is_older_than(view.group.assignment_interval_ms(&view.config), view.env.now);
    is_due && is_allowed && plan.configured.is_ready()
}

fn is_computing(view: &HeartbeatView<'_, '_>, epoch: i32) -> bool {
    view.soft.is_some_and(|soft| soft.offload.is_in_flight(epoch))
}

/// Returns the delay if an offloaded assignment is being computed or has just failed.
fn offload_delay(view: &HeartbeatView<'_, '_>, epoch: i32) -> Option<Delay> {
    let offload = &view.soft?.offload;
    let reason = offload.delay_reason(config::assignor_name(&view.config), epoch, view.env.now)?;
    Some(Delay::Offload { assignor: offload.assignor.clone(), reason })
}

/// Offloads the assignment to a background thread. The old target assignment stays in effect until the result arrives.
fn offload(
    view: &HeartbeatView<'_, '_>,
    plan: &HeartbeatPlan<'_>,
    candidates: &BTreeMap<MemberId, Candidate<'_>>,
    metadata: &StreamsGroupMetadataValue,
) -> TargetUpdate {
    let assignor = config::assignor_name(&view.config).to_owned();
    let task = AssignmentTask {
        group: view.group_id.clone(),
        epoch: metadata.epoch,
        assignor: assignor.clone(),
        input: TaskInput::Streams(target::input(candidates, &plan.configured, metadata, &view.config, view.soft)),
    };
    let delay = Delay::Offload { assignor, reason: "the computation is in progress".to_owned() };
    TargetUpdate { offloaded: Some(Box::new(task)), ..TargetUpdate::delayed(delay) }
}

/// Returns the members to assign tasks to, with this heartbeat's changes applied.
fn candidates<'p>(view: &HeartbeatView<'p, 'p>, plan: &'p HeartbeatPlan<'p>) -> BTreeMap<MemberId, Candidate<'p>> {
    let mut candidates = target::candidates(view.group, view.soft, |member_id| view.is_unresponsive(member_id));
    for member_id in &plan.predecessors {
        candidates.get_mut(*member_id).expect("every member is a candidate").may_be_replaced = true;
    }
    if let Some(replaced) = plan.member.replaces {
        candidates.remove(replaced);
    }
    let soft_member = view.soft_state_of(&plan.member);
    let stored_offsets = soft_member.map(|soft_member| &soft_member.task_offsets);
    let stored_end_offsets = soft_member.map(|soft_member| &soft_member.task_end_offsets);
    let candidate = Candidate {
        metadata: plan.metadata(),
        current: Some(&plan.member.current),
        target: plan.member.target,
        paused: TaskSet::default(),
        moved_in: TaskSet::default(),
        is_drained: false,
        task_offsets: plan.offsets.offsets.as_ref().or(stored_offsets),
        task_end_offsets: plan.offsets.end_offsets.as_ref().or(stored_end_offsets),
        restores: Some(&plan.offsets.restores),
        omits_offsets: plan.offsets.omits_offsets,
        is_unresponsive: false,
        may_be_replaced: false,
    };
    candidates.insert(plan.member.member_id.clone(), candidate);
    holds::mark(&mut candidates, view.group, plan.topology(), &plan.holds);
    candidates
}
