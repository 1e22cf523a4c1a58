//! Spreads the restores of missing standbys over the processes.
//!
//! After a failure, the goal may want all new standbys on one process that has just joined. Their tasks would lack a
//! copy until that process has restored them all. Other processes therefore stand in, and warm-ups finish the move.

use super::pace::Shortcuts;
use crate::coordinator::streams::assignor::balanced::Placement;
use crate::coordinator::streams::assignor::balanced::locations::Locations;
use crate::coordinator::streams::assignor::balanced::state::{GroupState, Progress, Replica};
use crate::coordinator::streams::assignor::index::{IndexVec, ProcessIdx};
use crate::coordinator::streams::tasks::Role;

/// The number of replicas that each process restores.
type RestoreCounts = IndexVec<ProcessIdx, usize>;

/// Moves new standbys off the processes that have more than their share of restores. A standby stays in its location, so
/// the spread does not change.
pub(super) fn spread_out(
    state: &GroupState<'_>,
    locations: &Locations,
    shortcuts: &Shortcuts,
    placement: &mut Placement,
) {
    let mut counts = count(state, placement);
    for task in state.index.tasks(true) {
        for replica in state.replicas(task).iter().filter(|replica| replica.role == Some(Role::Warmup)) {
            counts[replica.process] += usize::from(!is_ready(replica) && !placement[task].contains(&replica.process));
        }
    }
    let mut limits = counts.map(|_| 0);
    for location in locations.all.items() {
        let restore_count: usize = location.processes.iter().map(|process| counts[*process]).sum();
        let thread_count: usize = location.processes.iter().map(|process| state.thread_count(*process)).sum();
        for process in &location.processes {
            let share = (restore_count * state.thread_count(*process)).div_ceil(thread_count);
            limits[*process] = share.max(state.settings.num_warmup_replicas);
        }
    }

    let is_movable = |process: ProcessIdx| shortcuts.can_warm_up[process] && !shortcuts.skips_warmup[process];
    for task in state.index.tasks(true) {
        for position in 1..placement[task].len() {
            let processes = &mut placement[task];
            let from = *processes.get(position).expect("the position is within the list");
            if counts[from] <= limits[from] || !is_movable(from) || state.replica(task, from).is_some() {
                continue;
            }
            let neighbors = locations.all[locations.of(from)].processes.iter().copied();
            let free = neighbors.filter(|to| counts[*to] < limits[*to] && !processes.contains(to));
            let Some(to) = free.max_by_key(|to| limits[*to] - counts[*to]) else { continue };
            processes.splice(position..=position, [to]);
            counts[from] -= 1;
            counts[to] += 1;
        }
    }
}

/// Counts the active and standby replicas of `placement` that must be restored.
pub(super) fn count(state: &GroupState<'_>, placement: &Placement) -> RestoreCounts {
    let mut counts = state.index.processes.map(|_| 0);
    for task in state.index.tasks(true) {
        for process in &placement[task] {
            counts[*process] += usize::from(!state.replica(task, *process).is_some_and(is_ready));
        }
    }
    counts
}

fn is_ready(replica: &Replica) -> bool {
    replica.is_running() || replica.progress == Progress::CaughtUp
}
