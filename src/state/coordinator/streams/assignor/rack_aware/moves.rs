//! Checks whether a standby may move to another member.

use super::locations::Locations;
use super::spread::{Coverage, Spread};
use crate::state::coordinator::streams::assignor::index::{MemberIdx, TaskIdx};
use crate::state::coordinator::streams::assignor::replicas::Replicas;

/// The move of one standby.
#[derive(Clone, Copy)]
pub(super) struct Move {
    pub(super) task: TaskIdx,
    pub(super) from: MemberIdx,
    pub(super) to: MemberIdx,
}

/// Checks moves. Consecutive checks of the same standby share their work.
pub(super) struct MoveCheck<'a> {
    locations: &'a Locations,
    /// The standby that `others` and `spread` describe.
    selected: Option<(TaskIdx, MemberIdx)>,
    /// The task's other replicas.
    others: Coverage<'a>,
    /// The task's spread before the move.
    spread: Spread,
}

impl<'a> MoveCheck<'a> {
    pub(super) fn new(locations: &'a Locations) -> Self {
        Self { locations, selected: None, others: Coverage::new(locations), spread: Spread::new() }
    }

    /// Must be called after a standby has moved.
    pub(super) fn invalidate(&mut self) {
        self.selected = None;
    }

    /// Whether the receiver's process has no other replica of the task, and the task keeps its spread.
    pub(super) fn allows(&mut self, replicas: &Replicas<'_>, candidate: Move) -> bool {
        let process = replicas.index.process_of(candidate.to);
        let is_within_process = process == replicas.index.process_of(candidate.from);
        is_within_process || (!replicas.is_hosting(process, candidate.task) && self.keeps_spread(replicas, candidate))
    }

    pub(super) fn keeps_spread(&mut self, replicas: &Replicas<'_>, candidate: Move) -> bool {
        if self.selected != Some((candidate.task, candidate.from)) {
            self.select(replicas, candidate.task, candidate.from);
        }
        self.others.push(self.locations.of(candidate.to));
        let is_kept = self.others.compare(&self.spread).is_ge();
        self.others.pop();
        is_kept
    }

    fn select(&mut self, replicas: &Replicas<'_>, task: TaskIdx, from: MemberIdx) {
        self.selected = Some((task, from));
        self.others.clear();
        for member in replicas.active[task].iter().chain(&replicas.standbys[task]) {
            if *member != from {
                self.others.push(self.locations.of(*member));
            }
        }
        self.others.push(self.locations.of(from));
        self.spread.clear();
        self.spread.extend(self.others.spread());
        self.others.pop();
    }
}
