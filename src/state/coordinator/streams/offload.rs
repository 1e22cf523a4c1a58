//! Offloads assignments to a background thread. This applies to all custom assignors, and to the built-in ones when a
//! group is large enough to stall the sequencer.
//!
//! The heartbeat that finds an assignment due emits [`Effect::ComputeAssignment`], with at most one in flight per
//! group. Until the result arrives, members keep their tasks and get the `ASSIGNMENT_DELAYED` status.
//!
//! If the group epoch has changed by then, the result is discarded. It still starts an assignment interval, after which a
//! heartbeat requests a new assignment. So does one after a restart, because the in-flight request is soft state.

use streamkeeper_base::types::{GroupId, MemberId, TimestampMs};

use super::assignor::{Assignment, Plan};
use super::group::NO_TOPOLOGY_EPOCH;
use super::{StreamsGroup, target};
use crate::coordinator::{AssignmentTask, Coordinator, Effect, Record, Soft, capacity};
use crate::{Decision, Env};

/// Marks the assignment as in flight and returns the effect that computes it.
pub(super) fn begin(soft: &mut Soft, task: Box<AssignmentTask>) -> Effect {
    soft.streams.entry(task.group.clone()).or_default().offload.begin(&task.assignor, task.epoch);
    Effect::ComputeAssignment(task)
}

/// Handles the result of [`Effect::ComputeAssignment`]. Members receive the assignment with their next heartbeats.
pub(in crate::coordinator) fn on_computed(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    (group_id, epoch): (&GroupId, i32),
    outcome: Result<Plan, String>,
) -> Decision<Coordinator> {
    let Some(soft_group) = soft.streams.get_mut(group_id) else { return Decision::empty() };
    if !soft_group.offload.is_in_flight(epoch) {
        return Decision::empty();
    }
    soft_group.offload.finish();

    let Some(group) = coordinator.streams_group(group_id) else { return Decision::empty() };
    // Unless the result is stored, a probe has to be repeated.
    let had_news = std::mem::replace(&mut soft_group.steps.has_news, true);
    let plan = match outcome {
        Ok(plan) => plan,
        Err(text) => {
            soft_group.offload.record_failure(epoch, text, env.now);
            return Decision::empty();
        }
    };
    if !is_current(group, epoch, &plan.assignment) {
        soft_group.steps.was_discarded = true;
        return Decision::empty();
    }

    let records = records(group_id, group, plan.assignment, env.wall());
    if let Err(text) = capacity::check_assignment_fits(coordinator, env, &records) {
        soft_group.offload.record_failure(epoch, text, env.now);
        return Decision::empty();
    }
    soft_group.steps.moves = plan.moves;
    soft_group.steps.has_news = had_news;
    Decision { records, ..Decision::empty() }
}

/// Returns the records that store an assignment. There are none for a probe that changes nothing.
fn records(group_id: &GroupId, group: &StreamsGroup, assignment: Assignment, wall: TimestampMs) -> Vec<Record> {
    let assignment = target::add_missing_members(assignment, group.members.keys());
    let stored = |member_id: &MemberId| group.target_of(member_id);
    let metadata = group.metadata.stored();
    let Some(mut target) = metadata.and_then(|metadata| target::to_store(assignment, (group, metadata), stored, wall))
    else {
        return Vec::new();
    };
    let bumped = target.bumped_group.take();
    let bumped = bumped.map(|metadata| Record::StreamsGroupMetadata { group: group_id.clone(), value: Some(metadata) });
    bumped.into_iter().chain(target.records(group_id, &stored)).collect()
}

/// Whether the result still applies to the group. Member ids are compared too, because a static member can rejoin with
/// a new id without bumping the group epoch.
fn is_current(group: &StreamsGroup, epoch: i32, targets: &Assignment) -> bool {
    let eligible = group.members.iter().filter(|(_, metadata)| metadata.topology_epoch != NO_TOPOLOGY_EPOCH);
    let eligible_ids = eligible.map(|(member_id, _)| member_id);
    group.epoch() == epoch && targets.keys().eq(eligible_ids)
}
