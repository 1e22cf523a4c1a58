//! The next step toward a goal.
//!
//! A step never lowers a task's number of caught-up copies or of zones, and moves a running task only to a copy that has
//! caught up. The exceptions are in [`pace`]. What cannot be done yet is prepared by [`warmups`].

mod active;
mod pace;
mod restores;
mod warmups;

use std::cmp::Reverse;

pub(in crate::coordinator::streams::assignor) use self::pace::Pace;
use self::pace::Shortcuts;
use super::Placement;
use super::goal::Goal;
use super::spread::{Coverage, Spread};
use super::state::{GroupState, Progress, Replica};
use crate::coordinator::streams::assignor::PendingMoves;
use crate::coordinator::streams::assignor::index::{GroupIndex, IndexVec, ProcessIdx, TaskIdx};
use crate::coordinator::streams::tasks::Role;

/// The next assignment, by process.
pub(super) struct Step {
    pub(super) placement: Placement,
    pub(super) warmups: IndexVec<TaskIdx, Option<ProcessIdx>>,
    /// The tasks whose standby has caught up, and is promoted after other moves.
    is_deferred: IndexVec<TaskIdx, bool>,
    /// The processes that can be given warm-up tasks.
    can_warm_up: IndexVec<ProcessIdx, bool>,
}

pub(super) fn toward(state: &GroupState<'_>, goal: &Goal, pace: Pace) -> Step {
    let shortcuts = Shortcuts::new(state, pace);
    let mut chooser = Chooser { state, goal, shortcuts: &shortcuts, coverage: Coverage::new(&goal.locations) };
    let mut placement = goal.placement.clone();
    let mut is_deferred = state.index.per_task(|| false);
    for choice in active::choose(state, goal, &shortcuts) {
        chooser.choose(choice.task, choice.process, &mut placement[choice.task]);
        is_deferred[choice.task] = choice.is_deferred;
    }
    restores::spread_out(state, &goal.locations, &shortcuts, &mut placement);
    let warmups = warmups::choose(state, goal, &placement, &shortcuts.can_warm_up);
    Step { placement, warmups, is_deferred, can_warm_up: shortcuts.can_warm_up }
}

impl Step {
    /// Returns the role of `process` for `task`, if it has one.
    pub(super) fn role(&self, task: TaskIdx, process: ProcessIdx) -> Option<Role> {
        match self.placement[task].iter().position(|other| *other == process) {
            Some(0) => Some(Role::Active),
            Some(_) => Some(Role::Standby),
            None => (self.warmups[task] == Some(process)).then_some(Role::Warmup),
        }
    }

    /// Returns what separates this step from the goal.
    pub(super) fn pending_moves(&self, index: &GroupIndex<'_>, goal: &Placement) -> PendingMoves {
        let warmup_count = self.warmups.items().iter().flatten().count();
        let mut moves = PendingMoves { warmup_count, ..PendingMoves::default() };
        let mut promotions = index.processes.map(|_| Vec::new());
        for task in index.tasks(true) {
            let mut is_blocked = false;
            for (position, process) in goal[task].iter().enumerate() {
                let role = self.role(task, *process);
                if role == Some(Role::Active) || (role.is_some() && position > 0) {
                    continue;
                }
                if is_blocked || index.is_silent(*process) || (role.is_none() && !self.can_warm_up[*process]) {
                    moves.blocked_count += 1;
                    // The standbys move after the active replica.
                    is_blocked |= position == 0;
                } else if role.is_some() && !self.is_deferred[task] {
                    promotions[*process].push(task);
                } else {
                    moves.queued_count += 1;
                }
            }
        }
        for (process, tasks) in promotions.iter().filter(|(_, tasks)| !tasks.is_empty()) {
            moves.promotions.insert(index.process_id(process).clone(), index.task_set(tasks));
        }
        moves
    }
}

/// Chooses the standbys of one task at a time.
struct Chooser<'a> {
    state: &'a GroupState<'a>,
    goal: &'a Goal,
    shortcuts: &'a Shortcuts,
    coverage: Coverage<'a>,
}

/// How suitable a process is for the next standby of a task. Greater is better, and earlier fields matter more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
#[allow(clippy::struct_excessive_bools, reason = "the fields form a sort key")]
struct Suitability {
    is_copy: bool,
    /// The number of values of the first tag, with this process.
    zone_count: usize,
    is_caught_up: bool,
    /// A task that lacks a copy gets the one that is ready soonest, even if the goal is elsewhere.
    restored_offset: i64,
    is_being_restored: bool,
    is_wanted: bool,
    becomes_active: bool,
    is_standby: bool,
    /// The number of values of all tags, with this process.
    value_count: usize,
}

impl Chooser<'_> {
    /// Replaces the goal of `task` in `processes` with the next step.
    fn choose(&mut self, task: TaskIdx, active: ProcessIdx, processes: &mut Vec<ProcessIdx>) {
        let goal = &self.goal.placement[task];
        if self.state.replicas(task).iter().all(|replica| goal.contains(&replica.process)) {
            let position = goal.iter().position(|process| *process == active);
            processes.swap(0, position.expect("the active replica is in the goal or has state"));
            return;
        }

        *processes = self.with_standbys(task, active, false);
        if goal.first() == Some(&active) && self.shortcuts.may_widen_at_once(self.state, task, goal) {
            let spread: Spread = self.coverage.spread().collect();
            self.coverage.set(goal);
            if self.coverage.compare(&spread).is_gt() {
                *processes = self.with_standbys(task, active, true);
            }
        }
    }

    /// Returns `active` and the most suitable standbys, and leaves their spread in `coverage`.
    fn with_standbys(&mut self, task: TaskIdx, active: ProcessIdx, widens_at_once: bool) -> Vec<ProcessIdx> {
        let goal = &self.goal.placement[task];
        let others =
            self.state.replicas(task).iter().map(|replica| replica.process).filter(|process| !goal.contains(process));
        let mut processes = Vec::with_capacity(goal.len());
        processes.push(active);
        self.coverage.set(&processes);
        while processes.len() < goal.len() {
            let candidates = goal.iter().copied().chain(others.clone()).filter(|process| !processes.contains(process));
            let best = candidates.min_by_key(|process| Reverse(self.suitability(task, *process, widens_at_once)));
            let best = best.expect("the goal alone has enough processes");
            processes.push(best);
            self.coverage.push_process(best);
        }
        processes
    }

    fn suitability(&mut self, task: TaskIdx, process: ProcessIdx, widens_at_once: bool) -> Suitability {
        let goal_position = self.goal.placement[task].iter().position(|wanted| *wanted == process);
        let is_immediate = goal_position.is_some() && (widens_at_once || self.shortcuts.skips_warmup[process]);
        let replica = self.state.replica(task, process);
        let is_copy = is_immediate || replica.is_some_and(Replica::is_copy);
        let partial = replica.filter(|_| !is_copy);

        self.coverage.push_process(process);
        let zone_count = self.coverage.spread().next().unwrap_or(1);
        let value_count = self.coverage.spread().sum();
        self.coverage.pop();
        Suitability {
            is_copy,
            zone_count,
            is_caught_up: is_immediate || replica.is_some_and(|replica| replica.progress == Progress::CaughtUp),
            restored_offset: partial.map_or(0, |replica| replica.offset),
            is_being_restored: partial.is_some_and(|replica| replica.role.is_some()),
            is_wanted: goal_position.is_some(),
            becomes_active: goal_position == Some(0),
            is_standby: replica.is_some_and(|replica| replica.role == Some(Role::Standby)),
            value_count,
        }
    }
}
