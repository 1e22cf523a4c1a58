//! Undoes moves of active tasks that cancel each other out, such as two processes that swap tasks.
//!
//! Chains are found one at a time, so a later one may run against an earlier one.

use crate::coordinator::streams::assignor::balanced::Placement;
use crate::coordinator::streams::assignor::balanced::spread::Move;
use crate::coordinator::streams::assignor::balanced::state::GroupState;
use crate::coordinator::streams::assignor::index::TaskIdx;

/// Returns each of `tasks` whose move is part of a cycle to its best replica. No process's load changes.
pub(super) fn undo(state: &GroupState<'_>, tasks: &[TaskIdx], placement: &mut Placement) {
    let mut departures = state.index.processes.map(|_| Vec::new());
    for task in tasks {
        let Some((best, to)) = state.best_replica(*task).zip(placement[*task].first()) else { continue };
        if best.process != *to {
            departures[best.process].push(Move { task: *task, from: best.process, to: *to });
        }
    }

    // A depth-first search that follows each move once. `depths` has the position in `path` of each process on it.
    let mut depths = state.index.processes.map(|_| None);
    let mut path: Vec<Move> = Vec::new();
    for (start, _) in state.index.processes.iter() {
        loop {
            let at = path.last().map_or(start, |last| last.to);
            let Some(next) = departures[at].pop() else {
                let Some(dead_end) = path.pop() else { break };
                depths[dead_end.from] = None;
                continue;
            };
            depths[at] = Some(path.len());
            path.push(next);
            for undone in path.split_off(depths[next.to].unwrap_or(path.len())) {
                placement[undone.task] = vec![undone.from];
                depths[undone.from] = None;
            }
        }
    }
}
