//! Places the standbys of each task so that it has the best spread that its active replica allows.

use crate::coordinator::streams::assignor::balanced::Placement;
use crate::coordinator::streams::assignor::balanced::locations::Locations;
use crate::coordinator::streams::assignor::balanced::spread::Search;
use crate::coordinator::streams::assignor::balanced::state::GroupState;
use crate::coordinator::streams::assignor::index::{ProcessIdx, TaskIdx};
use crate::coordinator::streams::tasks::Role;

/// The search budget of a group, and what each stateful task adds to it. The unit is one location examined.
const BUDGET_BASE: usize = 2_000_000;
const BUDGET_PER_TASK: usize = 200;

/// Places the standbys of `tasks`, without regard to load. Returns `None` if the search exceeds its budget.
pub(super) fn place(
    state: &GroupState<'_>,
    locations: &Locations,
    ring: &[ProcessIdx],
    tasks: &[TaskIdx],
    placement: &mut Placement,
) -> Option<()> {
    let mut search = Search::new(locations, BUDGET_PER_TASK.saturating_mul(tasks.len()).saturating_add(BUDGET_BASE));
    let mut best_spreads = locations.all.map(|_| None);
    // Each process deals the standbys of its tasks with its own cursor, so that many processes take over if it fails.
    let mut cursors = state.index.processes.map(|_| 0);
    for (position, process) in ring.iter().enumerate().rev() {
        cursors[*process] = position;
    }
    for task in tasks {
        let processes = &mut placement[*task];
        let active = *processes.first().expect("the active replicas are placed first");
        let mut slots = state.standby_count();
        search.start(locations.of(active));
        let best_spread = best_spreads[locations.of(active)].get_or_insert_with(|| search.best(slots));

        // A warm-up is what an earlier goal has chosen. Following that choice keeps its restore from being wasted.
        let replicas = state.replicas(*task);
        let warmups = replicas.iter().filter(|replica| replica.role == Some(Role::Warmup));
        let with_state = warmups.chain(replicas).map(|replica| replica.process);
        // One round is enough, because a process that is rejected once would be rejected again.
        let in_turn = (0..ring.len()).filter_map(|_| {
            cursors[active] = (cursors[active] + 1) % ring.len();
            ring.get(cursors[active]).copied()
        });
        for process in with_state.chain(in_turn) {
            if !processes.contains(&process) && search.try_push(locations.of(process), slots - 1, best_spread) {
                processes.push(process);
                slots -= 1;
            }
            if slots == 0 {
                break;
            }
        }
        if search.is_exhausted() {
            return None;
        }
    }
    Some(())
}
