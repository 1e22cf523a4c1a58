//! Chooses the process that runs each stateful task in the next step.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use super::pace::Shortcuts;
use crate::coordinator::streams::assignor::balanced::goal::Goal;
use crate::coordinator::streams::assignor::balanced::state::{GroupState, Progress, Replica};
use crate::coordinator::streams::assignor::index::{IndexVec, ProcessIdx, TaskIdx};
use crate::coordinator::streams::tasks::Role;

pub(super) struct Choice {
    pub(super) task: TaskIdx,
    pub(super) process: ProcessIdx,
    /// Whether the task could move to its goal now, but waits for other moves.
    pub(super) is_deferred: bool,
}

/// The promotions on each process that can be deferred, each with the process that runs the task now.
type Arrivals<'a> = IndexVec<ProcessIdx, Vec<(ProcessIdx, &'a mut Choice)>>;

pub(super) fn choose(state: &GroupState<'_>, goal: &Goal, shortcuts: &Shortcuts) -> Vec<Choice> {
    let choose = |task| Choice { task, process: nearest(state, goal, shortcuts, task), is_deferred: false };
    let mut choices: Vec<Choice> = state.index.tasks(true).map(choose).collect();
    let awaits_restore = |choice: &Choice| {
        let wanted = goal.active(choice.task);
        choice.process != wanted && shortcuts.can_warm_up[wanted]
    };
    if choices.iter().any(awaits_restore) {
        defer_promotions(state, goal, shortcuts, &mut choices);
    }
    choices
}

/// Returns the process of the goal if the task can move there, and otherwise the one that runs it in the meantime.
fn nearest(state: &GroupState<'_>, goal: &Goal, shortcuts: &Shortcuts, task: TaskIdx) -> ProcessIdx {
    let wanted = goal.active(task);
    if shortcuts.skips_warmup[wanted] || (state.index.has_small_state(task) && !state.may_have_dead_members[wanted]) {
        return wanted;
    }
    let next = by_progress(state, task, wanted);
    if !state.may_have_dead_members[next] || state.active_replica(task).is_some_and(|active| active.process == next) {
        return next;
    }
    // A dead member revokes nothing, so the task could pause there until a session expires.
    let mut caught_up = state.replicas(task).iter().filter(|replica| replica.progress == Progress::CaughtUp);
    let reachable = caught_up.find(|replica| replica.is_running() || !state.may_have_dead_members[replica.process]);
    reachable.map_or(next, |replica| replica.process)
}

/// Returns `wanted`, unless another process has enough of a head start.
fn by_progress(state: &GroupState<'_>, task: TaskIdx, wanted: ProcessIdx) -> ProcessIdx {
    let replica = state.replica(task, wanted);
    if replica.is_some_and(|replica| replica.progress == Progress::CaughtUp) {
        return wanted;
    }
    let Some(best) = proven_copy(state, task).or_else(|| state.best_replica(task)) else { return wanted };
    // If the task must be restored anyway, a small head start is not worth a second move.
    let must_restore = !best.is_running() && best.progress != Progress::CaughtUp;
    let head_start = best.offset - replica.map_or(0, |replica| replica.offset);
    let is_as_far = must_restore && head_start <= state.settings.acceptable_recovery_lag;
    let next = if is_as_far { wanted } else { best.process };

    // The task does not leave a member that sends heartbeats for one that does not.
    let is_next_away = state.replica(task, next).is_some_and(|replica| state.is_away(replica));
    let staying = state.active_replica(task).filter(|active| is_next_away && !state.is_away(active));
    staying.map_or(next, |active| active.process)
}

/// Returns a replica that is known to have caught up, if the active one may have no state. That matters after a restart
/// of its process, and if it has not started while the task must give up a standby.
fn proven_copy<'a>(state: &'a GroupState<'_>, task: TaskIdx) -> Option<&'a Replica> {
    let replicas = state.replicas(task);
    let standby_count = replicas.iter().filter(|replica| replica.role == Some(Role::Standby)).count();
    let active = state.active_replica(task);
    let may_be_lost = !state.tolerates_lag && active.is_some_and(|active| state.may_be_lost(active));
    let risks_last_copy = standby_count > state.standby_count() && active.is_none_or(|active| !active.is_active_now);
    if !may_be_lost && !risks_last_copy {
        return None;
    }
    replicas.iter().find(|replica| replica.progress == Progress::CaughtUp)
}

/// Keeps running tasks where they are, as far as the promotion of their standbys does not improve this step's balance.
///
/// A promotion can be one link of a chain whose other moves wait for warm-ups. The next goal may use another chain, and
/// so move the task back. Promotions that always improve the balance come to an end.
fn defer_promotions(state: &GroupState<'_>, goal: &Goal, shortcuts: &Shortcuts, choices: &mut [Choice]) {
    let mut loads = state.index.processes.map(|_| 0);
    let mut arrivals: Arrivals<'_> = state.index.processes.map(|_| Vec::new());
    for choice in choices {
        let (task, to) = (choice.task, choice.process);
        loads[to] += 1;
        let is_standby = state.replica(task, to).is_some_and(|replica| replica.role == Some(Role::Standby));
        if is_standby
            && !shortcuts.skips_warmup[to]
            && let Some(from) = state.active_replica(task).filter(|from| from.is_running() && !state.is_away(from))
            && proven_copy(state, task).is_none()
        {
            arrivals[to].push((from.process, choice));
        }
    }

    loop {
        let receivers = arrivals.iter().filter(|(_, promotions)| !promotions.is_empty());
        let fullest = receivers.map(|(process, _)| (goal.shares.level(process, loads[process]), process)).max();
        let Some((level, receiver)) = fullest else { return };
        if let Some(donor) =
            defer_chain(&mut arrivals, receiver, |from| goal.shares.level(from, loads[from] + 1) <= level)
        {
            loads[receiver] -= 1;
            loads[donor] += 1;
        }
    }
}

/// Defers a chain of promotions that leads to `receiver` from a process for which `has_room` holds, and returns that
/// process. If there is none, it removes the chains to `receiver`, because an emptier receiver cannot defer them either.
fn defer_chain(
    arrivals: &mut Arrivals<'_>,
    receiver: ProcessIdx,
    has_room: impl Fn(ProcessIdx) -> bool,
) -> Option<ProcessIdx> {
    // For each process that the search has reached, the place in `arrivals` of its promotion toward `receiver`.
    let mut departures = BTreeMap::from([(receiver, None)]);
    let mut queue = VecDeque::from([receiver]);
    while let Some(to) = queue.pop_front() {
        for (position, from) in arrivals[to].iter().map(|(from, _)| *from).enumerate() {
            let Entry::Vacant(entry) = departures.entry(from) else { continue };
            entry.insert(Some((to, position)));
            if has_room(from) {
                let mut at = from;
                while let Some((next, position)) = departures.remove(&at).flatten() {
                    let (_, choice) = arrivals[next].swap_remove(position);
                    (choice.process, choice.is_deferred) = (at, true);
                    at = next;
                }
                return Some(from);
            }
            queue.push_back(from);
        }
    }
    for process in departures.into_keys() {
        arrivals[process].clear();
    }
    None
}
