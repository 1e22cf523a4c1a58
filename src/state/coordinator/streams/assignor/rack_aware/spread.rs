//! Measures the spread of a task's replicas, and searches for the best one.
//!
//! With one tag, any unused value is a right choice. With several, a choice can rule out the best spread, so the search
//! backtracks. That can take exponential time, and clients choose the tag values, so dead ends have a budget.

use std::cmp::Ordering;

use super::locations::Locations;
use crate::state::coordinator::streams::assignor::index::{Idx, IndexVec, LocationIdx, TagIdx, ValueIdx};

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
            uses: locations.values.map(|_| 0),
            covered: locations.value_counts.map(|_| 0),
        }
    }

    pub(super) fn push(&mut self, location: LocationIdx) {
        self.stack.push(location);
        for value in &self.locations.all[location].values {
            self.uses[*value] += 1;
            if self.uses[*value] == 1 {
                self.covered[self.locations.values[*value].tag] += 1;
            }
        }
    }

    pub(super) fn pop(&mut self) {
        let Some(location) = self.stack.pop() else { return };
        for value in &self.locations.all[location].values {
            self.uses[*value] -= 1;
            if self.uses[*value] == 0 {
                self.covered[self.locations.values[*value].tag] -= 1;
            }
        }
    }

    pub(super) fn clear(&mut self) {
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

/// Searches the locations for the standbys of one task at a time.
pub(super) struct Search<'a> {
    pub(super) coverage: Coverage<'a>,
    /// A location whose only process has the task's warm-up, and so cannot take a standby.
    blocked: Option<LocationIdx>,
    /// The number of values of each tag, without those that only the warm-up's process has.
    available: IndexVec<TagIdx, usize>,
    /// How many more locations the search may examine in vain.
    budget: usize,
}

impl<'a> Search<'a> {
    pub(super) fn new(locations: &'a Locations, budget: usize) -> Self {
        Self { coverage: Coverage::new(locations), blocked: None, available: locations.value_counts.clone(), budget }
    }

    /// Whether the budget has run out. The results of the search are then meaningless.
    pub(super) fn is_exhausted(&self) -> bool {
        self.budget == 0
    }

    /// Starts on a task, given the locations of its active and warm-up replicas.
    pub(super) fn start(&mut self, active: LocationIdx, warmup: Option<LocationIdx>) {
        let locations = self.coverage.locations;
        self.coverage.clear();
        self.coverage.push(active);
        if self.blocked.take().is_some() {
            self.available = locations.value_counts.clone();
        }
        let Some(warmup) = warmup else { return };
        if locations.all[warmup].process_count > 1 {
            return;
        }
        self.blocked = Some(warmup);
        for value in &locations.all[warmup].values {
            let value = &locations.values[*value];
            if value.process_count == 1 {
                self.available[value.tag] -= 1;
            }
        }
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
        let counts = self.coverage.covered.items().iter().zip(self.available.items());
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
        let found =
            candidates.find(|location| Some(*location) != self.blocked && self.coverage.is_widened_by(*location));
        if found.is_none() {
            self.budget = self.budget.saturating_sub(location_count);
        }
        found
    }
}
