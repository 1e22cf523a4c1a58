//! The `highly_available` assignor (named in KIP-1071, with the aims of KIP-441). `sticky` uses it too, for a group that
//! spreads its standbys over zones. Kafka 4.4.0 has no counterpart on the broker.
//!
//! Replicas belong to processes, because the members of a process share a state directory.
//!
//! 1. [`goal`] decides where the replicas should end up. It is balanced, spread over zones, and reuses existing state.
//! 2. [`step`] moves toward the goal as far as it can without giving up a replica that has caught up.
//! 3. [`threads`] distributes the replicas of each process over its members.
//! 4. [`away`] keeps new active tasks from members that are away.
//!
//! The goal is not stored. The next assignment computes it again, and is drawn to the same goal by the state that has
//! been restored in the meantime.

mod away;
mod goal;
mod locations;
mod spread;
mod state;
mod step;
mod threads;

pub(super) use self::goal::SHARES_MAX;
use self::state::GroupState;
pub(super) use self::step::Pace;
use super::index::{GroupIndex, IndexVec, ProcessIdx, TaskIdx};
use super::{AssignorError, GroupSpec, Plan};

/// For each task, the process of its active replica, followed by the processes of its standbys.
type Placement = IndexVec<TaskIdx, Vec<ProcessIdx>>;

/// Returns the next assignment, and the moves that remain after it.
pub(super) fn plan(group: &GroupSpec, pace: Pace) -> Result<Plan, AssignorError> {
    if group.members.is_empty() {
        return Err(AssignorError::new("The group has no members."));
    }
    let index = GroupIndex::new(group);
    let tolerates_lag = pace == Pace::Sticky || group.settings.num_warmup_replicas == 0;
    let state = GroupState::new(&index, &group.settings, tolerates_lag);
    let goal = goal::compute(&state);
    let step = step::toward(&state, &goal, pace);
    let mut assignment = threads::distribute(&state, &goal.placement, &step);
    let mut moves = step.pending_moves(&index, &goal.placement);
    moves.queued_count += away::withhold_tasks(group, &mut assignment);
    Ok(Plan { assignment, moves: Some(moves) })
}

#[cfg(test)]
mod tests;
