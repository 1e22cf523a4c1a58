//! Offloads assignments to a background thread. This applies to all custom assignors, and to the built-in ones when a
//! group is large enough to stall the sequencer.
//!
//! The heartbeat that finds an assignment due emits [`Effect::ComputeAssignment`], with at most one in flight per
//! group. Until the result arrives, members keep their tasks and get the `ASSIGNMENT_DELAYED` status.
//!
//! If the group epoch has changed by then, the result is discarded and the next heartbeat requests a new assignment. A
//! heartbeat also requests a new one after a restart, because the in-flight request is soft state.

use super::assignor::{Assignment, GroupSpec};
use super::group::NO_TOPOLOGY_EPOCH;
use super::{StreamsGroup, target};
use crate::state::coordinator::{Coordinator, Effect, Soft, capacity};
use crate::state::{Decision, Env};
use crate::types::GroupId;

/// A request to compute an assignment on a background thread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AssignmentTask {
    pub(crate) group: GroupId,
    /// The group epoch that the assignment is for.
    pub(crate) epoch: i32,
    /// The name of the assignor.
    pub(crate) assignor: String,
    /// The assignor's input.
    pub(crate) spec: GroupSpec,
}

/// Marks the assignment as in flight and returns the effect that computes it.
pub(super) fn begin(soft: &mut Soft, task: Box<AssignmentTask>) -> Effect {
    soft.streams.entry(task.group.clone()).or_default().offload.begin(task.epoch);
    Effect::ComputeAssignment(task)
}

/// Handles the result of [`Effect::ComputeAssignment`]. Members receive the assignment with their next heartbeats.
pub(in crate::state::coordinator) fn on_computed(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    (group_id, epoch): (&GroupId, i32),
    outcome: Result<Assignment, String>,
) -> Decision<Coordinator> {
    let Some(soft_group) = soft.streams.get_mut(group_id) else { return Decision::empty() };
    if !soft_group.offload.is_in_flight(epoch) {
        return Decision::empty();
    }
    soft_group.offload.finish();

    let Some(group) = coordinator.streams_group(group_id) else { return Decision::empty() };
    let targets = match outcome {
        Ok(targets) => targets,
        Err(text) => {
            soft_group.offload.record_failure(epoch, text, env.now);
            return Decision::empty();
        }
    };
    if !is_current(group, epoch, &targets) {
        return Decision::empty();
    }

    let targets = target::add_missing_members(targets, group.members.keys());
    let target = target::with_epoch(targets, epoch, env.wall());
    let records = target::records(group_id, &target, |member_id| group.target_of(member_id));
    if capacity::check_fits(coordinator, env, &records).is_err() {
        soft_group.offload.record_failure(epoch, "its assignment is too large to store".to_owned(), env.now);
        return Decision::empty();
    }
    Decision { records, ..Decision::empty() }
}

/// Whether the result still applies to the group. Member ids are compared too, because a static member can rejoin with
/// a new id without bumping the group epoch.
fn is_current(group: &StreamsGroup, epoch: i32, targets: &Assignment) -> bool {
    let eligible = group.members.iter().filter(|(_, metadata)| metadata.topology_epoch != NO_TOPOLOGY_EPOCH);
    let eligible_ids = eligible.map(|(member_id, _)| member_id);
    group.epoch() == epoch && group.assignment_epoch() < epoch && targets.keys().eq(eligible_ids)
}
