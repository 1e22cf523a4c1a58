//! The standbys that may move for the sake of balance, and a quick test that rules out most of their moves.
//!
//! The test is what makes it affordable to go through all replicas of a large group many times.

use std::cmp::Reverse;
use std::collections::VecDeque;

use crate::coordinator::streams::assignor::balanced::Placement;
use crate::coordinator::streams::assignor::balanced::locations::Locations;
use crate::coordinator::streams::assignor::balanced::spread::Move;
use crate::coordinator::streams::assignor::balanced::state::{GroupState, Replica};
use crate::coordinator::streams::assignor::index::{Idx, IndexVec, ProcessIdx, TaskIdx, ZoneIdx};
use crate::coordinator::streams::tasks::Role;

/// A set of zones, with one bit for each. The zones are the values of the first tag.
pub(super) type ZoneSet = u32;

/// The zone of the processes that lack the first tag. It is the only one if that tag has too many values for a set.
const NO_ZONE: usize = 0;

/// A replica on the process in whose list it is.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) task: TaskIdx,
    pub(super) worth: u8,
}

/// What limits the moves of a task's replicas.
#[derive(Clone, Copy, Default)]
struct Summary {
    /// The zones that have a replica.
    covered: ZoneSet,
    /// The zones whose replica can leave without narrowing the spread.
    redundant: ZoneSet,
    /// The worth of the best state that the placement does not use.
    spare_worth: u8,
}

pub(super) struct Movable<'a> {
    state: &'a GroupState<'a>,
    /// Each process gives up its replicas from the front.
    pub(super) entries: IndexVec<ProcessIdx, VecDeque<Entry>>,
    pub(super) zones: IndexVec<ProcessIdx, ZoneIdx>,
    summaries: IndexVec<TaskIdx, Summary>,
}

pub(super) fn zone_bit(zone: ZoneIdx) -> ZoneSet {
    1 << zone.position()
}

/// A replica that is placed on its warm-up stays there. Otherwise successive goals could keep abandoning each other's
/// warm-ups.
fn is_warmup(replica: Option<&Replica>) -> bool {
    replica.is_some_and(|replica| replica.role == Some(Role::Warmup))
}

impl<'a> Movable<'a> {
    /// Lists the standbys of `tasks`. A process gives up those of its busiest thread first, and draws evenly on its
    /// subtopologies.
    pub(super) fn new(
        state: &'a GroupState<'a>,
        locations: &Locations,
        placement: &Placement,
        tasks: &[TaskIdx],
    ) -> Self {
        let index = state.index;
        let zone = |process: ProcessIdx| locations.first_value(process, ZoneSet::BITS as usize - 1);
        let zones =
            index.processes.iter().map(|(process, _)| ZoneIdx::new(zone(process).map_or(NO_ZONE, |zone| zone + 1)));
        let mut movable = Self {
            state,
            entries: index.processes.map(|_| VecDeque::new()),
            zones: IndexVec::new(zones.collect()),
            summaries: index.per_task(Summary::default),
        };

        let mut ranked = index.processes.map(|_| Vec::new());
        let mut member_counts = index.members.map(|_| 0_u32);
        let mut tasks: Vec<_> = tasks.iter().map(|task| (index.relative_partition(*task), *task)).collect();
        tasks.sort();
        for (_, task) in &tasks {
            movable.summarize(*task, placement);
            for process in placement[*task].iter().skip(1) {
                let replica = state.replica(*task, *process);
                if is_warmup(replica) {
                    continue;
                }
                let rank = replica.and_then(|replica| replica.member).map_or(u32::MAX, |member| {
                    member_counts[member] += 1;
                    member_counts[member]
                });
                ranked[*process].push((rank, Entry { task: *task, worth: replica.map_or(0, |replica| replica.worth) }));
            }
        }
        for (ranked, entries) in ranked.items_mut().zip(movable.entries.items_mut()) {
            ranked.reverse();
            ranked.sort_by_key(|(rank, _)| Reverse(*rank));
            entries.extend(ranked.iter().map(|(_, entry)| *entry));
        }
        movable
    }

    /// Returns the zones to which a replica on `from` may move if it loses at most `loss_max`. The result may include
    /// zones where no process can take it.
    pub(super) fn destinations(&self, entry: Entry, from: ProcessIdx, loss_max: u8) -> ZoneSet {
        let summary = self.summaries[entry.task];
        let own = zone_bit(self.zones[from]);
        if entry.worth > summary.spare_worth + loss_max {
            0
        } else if summary.redundant & own != 0 {
            ZoneSet::MAX
        } else {
            !summary.covered | own
        }
    }

    /// Whether the task has state that the placement does not use.
    pub(super) fn has_spare(&self, task: TaskIdx) -> bool {
        self.summaries[task].spare_worth > 0
    }

    /// Records a move that `placement` already has.
    pub(super) fn record(&mut self, Move { task, from, to }: Move, placement: &Placement) {
        let position = self.entries[from].iter().position(|entry| entry.task == task);
        self.entries[from].remove(position.expect("only movable replicas move"));
        if !is_warmup(self.state.replica(task, to)) {
            self.entries[to].push_back(Entry { task, worth: self.state.worth(task, to) });
        }
        self.summarize(task, placement);
    }

    fn summarize(&mut self, task: TaskIdx, placement: &Placement) {
        let no_zone = zone_bit(ZoneIdx::new(NO_ZONE));
        let mut summary = Summary { covered: 0, redundant: no_zone, spare_worth: 0 };
        for process in &placement[task] {
            let zone = zone_bit(self.zones[*process]);
            summary.redundant |= summary.covered & zone;
            summary.covered |= zone;
        }
        // One zone is no better than none.
        if (summary.covered & !no_zone).is_power_of_two() {
            summary.redundant = ZoneSet::MAX;
        }
        summary.covered |= no_zone;
        let spare = self.state.replicas(task).iter().find(|replica| !placement[task].contains(&replica.process));
        summary.spare_worth = spare.map_or(0, |replica| replica.worth);
        self.summaries[task] = summary;
    }
}
