//! Measures the spread of a task's replicas, and searches for the best one.
//!
//! The *spread* of a task is, for each tag, the number of values among its active and standby replicas. Spreads are
//! compared tag by tag, so the first tag matters most.
//!
//! With one tag, any unused value is a right choice. With several, a choice can rule out the best spread, so the search
//! backtracks. That can take exponential time, and clients choose the tag values, so dead ends have a budget.

use std::cmp::Ordering;

use super::Placement;
use super::locations::Locations;
use crate::coordinator::streams::assignor::index::{Idx, IndexVec, LocationIdx, ProcessIdx, TagIdx, TaskIdx, ValueIdx};

/// For each tag, the number of values that a task's replicas are certain to cover. A replica that lacks the tag may be
/// anywhere, so it adds nothing, but the number is at least 1.
pub(super) type Spread = Vec<usize>;

/// A stack of replica locations, and the tag values that they cover.
pub(super) struct Coverage<'a> {
    locations: &'a Locations,
    stack: Vec<LocationIdx>,
    uses: IndexVec<ValueIdx, usize>,
    covered: IndexVec<TagIdx, usize>,
}

impl<'a> Coverage<'a> {
    pub(super) fn new(locations: &'a Locations) -> Self {
        Self {
            locations,
            stack: Vec::new(),
            uses: locations.tags_of_values.map(|_| 0),
            covered: locations.value_counts.map(|_| 0),
        }
    }

    /// Replaces the stack with the locations of `processes`.
    pub(super) fn set(&mut self, processes: &[ProcessIdx]) {
        self.clear();
        for process in processes {
            self.push_process(*process);
        }
    }

    pub(super) fn push_process(&mut self, process: ProcessIdx) {
        self.push(self.locations.of(process));
    }

    fn push(&mut self, location: LocationIdx) {
        self.stack.push(location);
        for value in &self.locations.all[location].values {
            self.uses[*value] += 1;
            if self.uses[*value] == 1 {
                self.covered[self.locations.tags_of_values[*value]] += 1;
            }
        }
    }

    pub(super) fn pop(&mut self) {
        let Some(location) = self.stack.pop() else { return };
        for value in &self.locations.all[location].values {
            self.uses[*value] -= 1;
            if self.uses[*value] == 0 {
                self.covered[self.locations.tags_of_values[*value]] -= 1;
            }
        }
    }

    fn clear(&mut self) {
        while !self.stack.is_empty() {
            self.pop();
        }
    }

    pub(super) fn spread(&self) -> impl Iterator<Item = usize> {
        self.covered.items().iter().map(|count| (*count).max(1))
    }

    pub(super) fn compare(&self, other: &[usize]) -> Ordering {
        self.spread().cmp(other.iter().copied())
    }

    fn is_widened_by(&self, location: LocationIdx) -> bool {
        self.locations.all[location].values.iter().any(|value| self.uses[*value] == 0)
    }
}

/// The move of one replica.
#[derive(Clone, Copy)]
pub(super) struct Move {
    pub(super) task: TaskIdx,
    pub(super) from: ProcessIdx,
    pub(super) to: ProcessIdx,
}

/// Checks moves. Consecutive checks of the same replica share their work.
pub(super) struct MoveCheck<'a> {
    /// The replica that `others` and `spread` describe.
    selected: Option<(TaskIdx, ProcessIdx)>,
    /// The task's other replicas.
    others: Coverage<'a>,
    /// The task's spread before the move.
    spread: Spread,
}

impl<'a> MoveCheck<'a> {
    pub(super) fn new(locations: &'a Locations) -> Self {
        Self { selected: None, others: Coverage::new(locations), spread: Spread::new() }
    }

    /// Must be called after a replica has moved.
    pub(super) fn invalidate(&mut self) {
        self.selected = None;
    }

    /// Whether the receiver has no replica of the task, and the task keeps its spread.
    pub(super) fn allows(&mut self, placement: &Placement, candidate: Move) -> bool {
        !placement[candidate.task].contains(&candidate.to) && self.keeps_spread(placement, candidate)
    }

    pub(super) fn keeps_spread(&mut self, placement: &Placement, Move { task, from, to }: Move) -> bool {
        if self.others.locations.of(from) == self.others.locations.of(to) {
            return true;
        }
        if self.selected != Some((task, from)) {
            self.select(placement, task, from);
        }
        self.others.push_process(to);
        let is_kept = self.others.compare(&self.spread).is_ge();
        self.others.pop();
        is_kept
    }

    fn select(&mut self, placement: &Placement, task: TaskIdx, from: ProcessIdx) {
        self.selected = Some((task, from));
        self.others.clear();
        for process in placement[task].iter().filter(|process| **process != from) {
            self.others.push_process(*process);
        }
        self.others.push_process(from);
        self.spread.clear();
        self.spread.extend(self.others.spread());
        self.others.pop();
    }
}

/// Searches the locations for the standbys of one task at a time.
pub(super) struct Search<'a> {
    coverage: Coverage<'a>,
    /// How many more locations the search may examine in vain.
    budget: usize,
}

impl<'a> Search<'a> {
    pub(super) fn new(locations: &'a Locations, budget: usize) -> Self {
        Self { coverage: Coverage::new(locations), budget }
    }

    /// Whether the budget has run out. The results of the search are then meaningless.
    pub(super) fn is_exhausted(&self) -> bool {
        self.budget == 0
    }

    /// Starts on a task, given the location of its active replica.
    pub(super) fn start(&mut self, active: LocationIdx) {
        self.coverage.clear();
        self.coverage.push(active);
    }

    /// Returns the best spread that `slots` more replicas can reach.
    pub(super) fn best(&mut self, slots: usize) -> Spread {
        let mut best = Spread::new();
        self.maximize(slots, 0, &mut best);
        best
    }

    /// Adds a replica at `location` if `slots` further replicas can then still reach `target`.
    pub(super) fn try_push(&mut self, location: LocationIdx, slots: usize, target: &[usize]) -> bool {
        self.coverage.push(location);
        let is_viable = self.can_reach(slots, 0, target);
        if !is_viable {
            self.coverage.pop();
        }
        is_viable
    }

    /// Raises `best` to the best spread that `slots` replicas at the locations from `first` on can reach.
    fn maximize(&mut self, slots: usize, first: usize, best: &mut Spread) {
        if self.coverage.compare(best).is_gt() {
            *best = self.coverage.spread().collect();
        }
        let mut next = first;
        while self.compare_upper_bound(slots, best).is_gt() {
            let Some(location) = self.next_candidate(next) else { return };
            next = location.position() + 1;
            self.coverage.push(location);
            self.maximize(slots - 1, next, best);
            self.coverage.pop();
        }
    }

    fn can_reach(&mut self, slots: usize, first: usize, target: &[usize]) -> bool {
        if self.coverage.compare(target).is_ge() {
            return true;
        }
        if self.compare_upper_bound(slots, target).is_lt() {
            return false;
        }
        let mut next = first;
        while let Some(location) = self.next_candidate(next) {
            next = location.position() + 1;
            self.coverage.push(location);
            let is_reached = self.can_reach(slots - 1, next, target);
            self.coverage.pop();
            if is_reached {
                return true;
            }
        }
        false
    }

    /// Compares `other` with the spread that results if each of `slots` replicas adds a value to every tag. With no
    /// slots, that is the present spread.
    fn compare_upper_bound(&self, slots: usize, other: &[usize]) -> Ordering {
        let counts = self.coverage.covered.items().iter().zip(self.coverage.locations.value_counts.items());
        let bound = counts.map(|(covered, available)| (covered + slots).min(*available).max(1));
        bound.cmp(other.iter().copied())
    }

    /// Returns the next location from `first` on that adds a value. If there is none, the search is at a dead end.
    fn next_candidate(&mut self, first: usize) -> Option<LocationIdx> {
        if self.is_exhausted() {
            return None;
        }
        let location_count = self.coverage.locations.all.len();
        let mut candidates = (first..location_count).map(LocationIdx::new);
        let found = candidates.find(|location| self.coverage.is_widened_by(*location));
        if found.is_none() {
            self.budget = self.budget.saturating_sub(location_count);
        }
        found
    }
}
