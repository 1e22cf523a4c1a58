//! Stores an assignment that was computed on a background thread, because the group has many subscriptions.
//!
//! The group may have changed meanwhile. The result is still stored, with the epoch that it was computed for, so that a
//! group that keeps changing gets assignments. The later changes then wait for the next one.

use streamkeeper_base::types::GroupId;

use super::assignor::Assignment;
use super::{ConsumerGroup, Partitions};
use crate::coordinator::members::{TargetMetadata, target_records};
use crate::coordinator::{Coordinator, Soft, capacity};
use crate::{Decision, Env};

/// Whether the group waits for the assignment of this epoch.
pub(in crate::coordinator) fn is_in_flight(soft: &Soft, (group_id, epoch): (&GroupId, i32)) -> bool {
    soft.consumers.get(group_id).is_some_and(|group| group.offload.is_in_flight(epoch))
}

/// Handles the outcome of a computation. Members receive the assignment with their next heartbeats.
pub(in crate::coordinator) fn on_computed(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    (group_id, epoch): (&GroupId, i32),
    outcome: Result<Assignment, String>,
) -> Decision<Coordinator> {
    let offload = soft.consumers.get_mut(group_id).map(|group| &mut group.offload);
    let Some(offload) = offload.filter(|offload| offload.is_in_flight(epoch)) else { return Decision::empty() };
    offload.finish();
    let Some(group) = coordinator.consumer_group(group_id) else { return Decision::empty() };

    let records = outcome.and_then(|mut targets| {
        if !is_applicable(group, epoch, &targets) {
            return Ok(Vec::new());
        }
        targets.retain(|member_id, _| group.members.contains_key(member_id));
        let metadata = TargetMetadata { assignment_epoch: epoch, assignment_timestamp: env.wall() };
        let records = target_records::<ConsumerGroup>(group_id, &targets, metadata, &|id| group.target_of(id));
        capacity::check_assignment_fits(coordinator, env, &records)?;
        Ok(records)
    });
    match records {
        Ok(records) => Decision { records, ..Decision::empty() },
        Err(text) => {
            offload.record_failure(epoch, text, env.now);
            Decision::empty()
        }
    }
}

/// Whether `targets` may be stored. A static member that has rejoined with a new id is missing from them. It has not
/// bumped the group epoch, and its inherited partitions may also be in another member's target.
fn is_applicable(group: &ConsumerGroup, epoch: i32, targets: &Assignment) -> bool {
    let is_another_due = epoch < group.epoch();
    let mut missing = group.members.keys().filter(|member_id| !targets.contains_key(*member_id));
    group.assignment_epoch() < epoch
        && epoch <= group.epoch()
        && missing.all(|member_id| is_another_due && group.target_of(member_id).is_none_or(Partitions::is_empty))
}
