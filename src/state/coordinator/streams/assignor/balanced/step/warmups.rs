//! Chooses which of the goal's missing replicas warm up now. A task has at most one warm-up at a time.

use std::cmp::Reverse;

use super::restores;
use crate::coordinator::streams::assignor::balanced::Placement;
use crate::coordinator::streams::assignor::balanced::goal::Goal;
use crate::coordinator::streams::assignor::balanced::spread::Coverage;
use crate::coordinator::streams::assignor::balanced::state::GroupState;
use crate::coordinator::streams::assignor::index::{IndexVec, ProcessIdx, TaskIdx};

/// How urgent a warm-up is. Greater is more urgent, and earlier fields matter more.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Urgency {
    is_in_progress: bool,
    effect: Effect,
    /// Existing state catches up quickly, and is deleted if it stays unused.
    worth: u8,
    adds_zone: bool,
    becomes_active: bool,
}

/// What a warm-up achieves by itself. The moves of a chain must be made from its end. Otherwise the next goal may undo
/// them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    /// It gives a standby to a process that must first pass another on.
    StartsChain,
    /// It gives a standby to a process that has too few, but takes it from one that has none to spare.
    EndsChain,
    /// It moves an active task, adds a zone, or moves a standby from a process with too many to one with too few.
    Improves,
}

pub(super) fn choose(
    state: &GroupState<'_>,
    goal: &Goal,
    placement: &Placement,
    can_warm_up: &IndexVec<ProcessIdx, bool>,
) -> IndexVec<TaskIdx, Option<ProcessIdx>> {
    let mut coverage = Coverage::new(&goal.locations);
    let mut by_process = state.index.processes.map(|_| Vec::new());
    let goal_loads = loads(state, &goal.placement);
    let loads = loads(state, placement);
    for task in state.index.tasks(true) {
        // The active replica goes first. Until it has moved, the old one takes a place that may be needed for the spread.
        let count = if placement[task].first() == goal.placement[task].first() { usize::MAX } else { 1 };
        let wanted = goal.placement[task].iter().copied().enumerate().take(count);
        let missing = wanted.filter(|(_, process)| can_warm_up[*process] && !placement[task].contains(process));
        let first = missing.min_by_key(|(_, process)| Reverse(state.worth(task, *process)));
        let Some((position, process)) = first else { continue };

        coverage.set(&goal.placement[task]);
        let best_zone_count = coverage.spread().next();
        coverage.set(&placement[task]);
        let adds_zone = coverage.spread().next() < best_zone_count;
        let has_surplus =
            |giver: &ProcessIdx| !goal.placement[task].contains(giver) && loads[*giver] > goal_loads[*giver];
        let has_shortage = loads[process] < goal_loads[process];
        let effect = if adds_zone || position == 0 || (has_shortage && placement[task].iter().any(has_surplus)) {
            Effect::Improves
        } else if has_shortage {
            Effect::EndsChain
        } else {
            Effect::StartsChain
        };
        let urgency = Urgency {
            is_in_progress: state.replica(task, process).is_some_and(|replica| replica.role.is_some()),
            effect,
            worth: state.worth(task, process),
            adds_zone,
            becomes_active: position == 0,
        };
        by_process[process].push((Reverse(urgency), task));
    }

    // Warm-ups of equal urgency take turns between the processes, which restore in parallel.
    let limit = state.settings.num_warmup_replicas;
    let mut candidates = Vec::new();
    for tasks in by_process.items_mut() {
        tasks.sort_unstable();
    }
    for (process, tasks) in by_process.iter() {
        let with_turn = tasks.iter().take(limit).enumerate();
        candidates.extend(with_turn.map(|(turn, (urgency, task))| (*urgency, turn, *task, process)));
    }
    candidates.sort_unstable();

    // A new warm-up must not delay the active and standby replicas that its process is still restoring.
    let mut restore_counts = restores::count(state, placement);
    let mut has_room = |urgency: Urgency, process: ProcessIdx| {
        restore_counts[process] += 1;
        urgency.is_in_progress || restore_counts[process] <= limit
    };
    let chosen = candidates.into_iter().filter(|(Reverse(urgency), .., process)| has_room(*urgency, *process));
    let mut warmups = state.index.per_task(|| None);
    for (.., task, process) in chosen.take(limit) {
        warmups[task] = Some(process);
    }
    warmups
}

/// Returns the number of stateful replicas on each process.
fn loads(state: &GroupState<'_>, placement: &Placement) -> IndexVec<ProcessIdx, usize> {
    let mut loads = state.index.processes.map(|_| 0);
    for process in state.index.tasks(true).flat_map(|task| &placement[task]) {
        loads[*process] += 1;
    }
    loads
}
