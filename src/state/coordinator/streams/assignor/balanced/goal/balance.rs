//! Moves standbys from processes above their share to processes below it, without changing the spread of any task.
//!
//! A replica moves only to a lower [`Level`], either directly or by a chain in which each process passes one replica to
//! the next. A balanced placement therefore stays as it is. Moves that lose less state are used up before any that lose
//! more, so a replica is restored from the start only if no chain of existing replicas can take its place.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, VecDeque};

use super::movable::{Entry, Movable, ZoneSet, zone_bit};
use super::shares::{Level, Shares};
use crate::coordinator::streams::assignor::balanced::Placement;
use crate::coordinator::streams::assignor::balanced::locations::Locations;
use crate::coordinator::streams::assignor::balanced::spread::{Move, MoveCheck};
use crate::coordinator::streams::assignor::balanced::state::{GroupState, Replica};
use crate::coordinator::streams::assignor::index::{Idx, IndexVec, ProcessIdx, TaskIdx, ZoneIdx};

/// The number of replicas on each process.
type Loads = IndexVec<ProcessIdx, usize>;

/// The processes that a search for a chain has not reached.
type Unreached = IndexVec<ZoneIdx, Vec<ProcessIdx>>;

struct Balancer<'a> {
    state: &'a GroupState<'a>,
    shares: &'a Shares,
    placement: &'a mut Placement,
    loads: Loads,
    /// The processes of each zone, by the level of their next replica.
    by_level: IndexVec<ZoneIdx, BTreeSet<(Level, ProcessIdx)>>,
    movable: Movable<'a>,
    check: MoveCheck<'a>,
    /// The number of bands by which a move must lower its replica.
    bands_min: u8,
    /// The most [worth](Replica::worth) that a move may lose.
    loss_max: u8,
}

/// Balances the replicas of `tasks` by moving their standbys.
pub(super) fn run(
    state: &GroupState<'_>,
    locations: &Locations,
    shares: &Shares,
    placement: &mut Placement,
    tasks: &[TaskIdx],
) {
    let mut loads = state.index.processes.map(|_| 0);
    for process in tasks.iter().flat_map(|task| &placement[*task]) {
        loads[*process] += 1;
    }
    if is_balanced(shares, &loads, 0) {
        return;
    }
    let movable = Movable::new(state, locations, placement, tasks);
    let zone_count = movable.zones.items().iter().max().map_or(0, |zone| zone.position() + 1);
    let mut by_level = IndexVec::new(vec![BTreeSet::new(); zone_count]);
    for (process, load) in loads.iter() {
        by_level[movable.zones[process]].insert((shares.level(process, load + 1), process));
    }
    let check = MoveCheck::new(locations);
    let mut balancer =
        Balancer { state, shares, placement, loads, by_level, movable, check, bands_min: 0, loss_max: 0 };
    // A surplus goes to a shortage first. Other moves fix only one of the two.
    for bands_min in [2, 1, 0] {
        balancer.bands_min = bands_min;
        balancer.balance();
    }
}

fn is_descent(from: Level, to: Level, bands_min: u8) -> bool {
    from > to && from.band - to.band >= bands_min
}

fn highest_level(shares: &Shares, loads: &Loads) -> Level {
    loads.iter().map(|(process, load)| shares.level(process, *load)).max().expect("a group has processes")
}

fn is_balanced(shares: &Shares, loads: &Loads, bands_min: u8) -> bool {
    let highest = highest_level(shares, loads);
    !loads.iter().any(|(process, load)| is_descent(highest, shares.level(process, load + 1), bands_min))
}

impl<'a> Balancer<'a> {
    fn balance(&mut self) {
        if is_balanced(self.shares, &self.loads, self.bands_min) {
            return;
        }
        for loss_max in self.useful_losses() {
            self.loss_max = loss_max;
            while !is_balanced(self.shares, &self.loads, self.bands_min) {
                self.move_directly();
                if !self.move_along_chains() {
                    break;
                }
            }
        }
    }

    /// Returns the limits on the loss that allow more moves than the limit before, from the first that lets any replica
    /// reach a process that needs one.
    fn useful_losses(&self) -> Vec<u8> {
        let highest = highest_level(self.shares, &self.loads);
        let is_needy = |process: ProcessIdx| is_descent(highest, self.next_level(process), self.bands_min);
        let is_needy = IndexVec::new(self.loads.iter().map(|(process, _)| is_needy(process)).collect());
        let mut losses: u8 = 1 << Replica::WORTH_MAX;
        let mut first = Replica::WORTH_MAX;
        for entry in self.movable.entries.items().iter().flatten() {
            losses |= 1 << entry.worth;
            first = first.min(entry.worth);
            if !self.movable.has_spare(entry.task) {
                continue;
            }
            for replica in self.state.replicas(entry.task) {
                let loss = entry.worth.saturating_sub(replica.worth);
                losses |= 1 << loss;
                if is_needy[replica.process] && !self.placement[entry.task].contains(&replica.process) {
                    first = first.min(loss);
                }
            }
        }
        (first..=Replica::WORTH_MAX).filter(|loss| losses & (1 << loss) != 0).collect()
    }

    /// Lets the fullest process give up a replica, until each has offered all of its replicas.
    fn move_directly(&mut self) {
        let with_level = |process: ProcessIdx| (self.level(process), process, self.movable.entries[process].len());
        let mut donors: BinaryHeap<_> = self.loads.iter().map(|(process, _)| with_level(process)).collect();
        while let Some((level, from, mut untried_count)) = donors.pop() {
            let needy_zones = self.needy_zones(level);
            if needy_zones == 0 {
                return;
            }
            while let Some(entry) = self.movable.entries[from].front().copied().filter(|_| untried_count > 0) {
                untried_count -= 1;
                let zones = needy_zones & self.movable.destinations(entry, from, self.loss_max);
                if let Some(to) = (zones != 0).then(|| self.find_receiver(entry, from, zones)).flatten() {
                    self.apply(Move { task: entry.task, from, to });
                    donors.push((self.level(from), from, untried_count));
                    break;
                }
                self.movable.entries[from].rotate_left(1);
            }
        }
    }

    /// Returns the emptiest process in `zones` to which the replica may move.
    fn find_receiver(&mut self, entry: Entry, from: ProcessIdx, zones: ZoneSet) -> Option<ProcessIdx> {
        let task = entry.task;
        let level = self.level(from);
        let bands_min = self.bands_min;
        let is_better = |candidate: Level, best: Option<(Level, ProcessIdx)>| {
            is_descent(level, candidate, bands_min) && best.is_none_or(|(best, _)| candidate < best)
        };
        let mut best = None;
        for to in self.holders(entry) {
            if is_better(self.next_level(to), best) && self.check.allows(self.placement, Move { task, from, to }) {
                best = Some((self.next_level(to), to));
            }
        }
        if entry.worth <= self.loss_max {
            for (_, processes) in self.by_level.iter().filter(|(zone, _)| zones & zone_bit(*zone) != 0) {
                let mut candidates = processes.iter().copied().take_while(|(level, _)| is_better(*level, best));
                best =
                    candidates.find(|(_, to)| self.check.allows(self.placement, Move { task, from, to: *to })).or(best);
            }
        }
        best.map(|(_, to)| to)
    }

    /// Looks for a chain from each process that is too full. Returns whether a replica moved.
    fn move_along_chains(&mut self) -> bool {
        let mut donors: Vec<_> =
            self.loads.iter().map(|(process, _)| Reverse((self.level(process), process))).collect();
        donors.sort_unstable();
        let mut open: Unreached =
            self.by_level.map(|processes| processes.iter().map(|(_, process)| *process).collect());
        let mut has_moved = false;
        for Reverse((_, donor)) in donors {
            if self.needy_zones(self.level(donor)) == 0 {
                continue;
            }
            let zone = self.movable.zones[donor];
            let Some(position) = open[zone].iter().position(|process| *process == donor) else { continue };
            let mut unreached = open.clone();
            unreached[zone].remove(position);
            let mut chain = self.find_chain(donor, &mut unreached);
            if chain.is_none() {
                // The processes that this search reached lead nowhere for an emptier donor either.
                open = unreached;
            }
            while let Some(links) = chain {
                for link in &links {
                    self.apply(*link);
                }
                has_moved = true;
                chain = self.repeat_chain(&links);
            }
        }
        has_moved
    }

    /// Searches breadth first for a chain from `donor`, and returns its moves from the last to the first. A chain moves
    /// each task at most once, so that its moves are independent.
    fn find_chain(&mut self, donor: ProcessIdx, unreached: &mut Unreached) -> Option<Vec<Move>> {
        let open_zones = |unreached: &Unreached| {
            unreached.iter().filter(|(_, processes)| !processes.is_empty()).map(|(zone, _)| zone_bit(zone)).sum()
        };
        let mut zones_left: ZoneSet = open_zones(unreached);
        let mut arrivals: IndexVec<ProcessIdx, Option<Move>> = self.loads.map(|_| None);
        let mut queue = VecDeque::from([donor]);
        while let Some(from) = queue.pop_front() {
            let mut chain: Vec<Move> = std::iter::successors(arrivals[from], |link| arrivals[link.from]).collect();
            for entry in self.movable.entries[from].clone() {
                let task = entry.task;
                let zones = zones_left & self.movable.destinations(entry, from, self.loss_max);
                if zones == 0 || chain.iter().any(|link| link.task == task) {
                    continue;
                }
                for to in self.reach(entry, from, zones, unreached) {
                    if is_descent(self.level(donor), self.next_level(to), self.bands_min) {
                        chain.insert(0, Move { task, from, to });
                        return Some(chain);
                    }
                    arrivals[to] = Some(Move { task, from, to });
                    queue.push_back(to);
                    zones_left = open_zones(unreached);
                }
            }
        }
        None
    }

    /// Removes from `unreached` the processes in `zones` to which the replica may move, and returns them.
    fn reach(&mut self, entry: Entry, from: ProcessIdx, zones: ZoneSet, unreached: &mut Unreached) -> Vec<ProcessIdx> {
        let task = entry.task;
        let mut reached = Vec::new();
        if self.may_restart_in_chain(entry) {
            for (zone, _) in self.by_level.iter().filter(|(zone, _)| zones & zone_bit(*zone) != 0) {
                let is_allowed = |to: &mut ProcessIdx| self.check.allows(self.placement, Move { task, from, to: *to });
                reached.extend(unreached[zone].extract_if(.., is_allowed));
            }
            return reached;
        }
        for to in self.holders(entry) {
            if self.check.allows(self.placement, Move { task, from, to }) {
                let processes = &mut unreached[self.movable.zones[to]];
                reached.extend(processes.iter().position(|process| *process == to).map(|at| processes.swap_remove(at)));
            }
        }
        reached
    }

    /// Returns another chain over the same processes, if it is of use. That saves a search per replica in a group with
    /// few processes and many tasks.
    fn repeat_chain(&mut self, links: &[Move]) -> Option<Vec<Move>> {
        let (last, first) = links.first().zip(links.last())?;
        if !is_descent(self.level(first.from), self.next_level(last.to), self.bands_min) {
            return None;
        }
        let mut chain: Vec<Move> = Vec::with_capacity(links.len());
        for &Move { from, to, .. } in links {
            let mut untried_count = self.movable.entries[from].len();
            loop {
                untried_count = untried_count.checked_sub(1)?;
                let entry = *self.movable.entries[from].front()?;
                let link = Move { task: entry.task, from, to };
                let is_cheap = self.may_restart_in_chain(entry) || self.holders(entry).any(|holder| holder == to);
                let is_new = chain.iter().all(|other| other.task != entry.task);
                if is_cheap && is_new && self.check.allows(self.placement, link) {
                    chain.push(link);
                    break;
                }
                self.movable.entries[from].rotate_left(1);
            }
        }
        Some(chain)
    }

    /// Whether a chain may move the replica to a process without its state. Giving up a restore in progress and starting
    /// another is no better than one direct move, so that comes last.
    fn may_restart_in_chain(&self, entry: Entry) -> bool {
        self.loss_max == Replica::WORTH_MAX || entry.worth <= self.loss_max.min(Replica::UNUSED_WORTH_MAX)
    }

    /// Returns the zones with a process that is empty enough to take a replica at `level`.
    fn needy_zones(&self, level: Level) -> ZoneSet {
        let is_needy = |processes: &BTreeSet<(Level, ProcessIdx)>| {
            processes.first().is_some_and(|(emptiest, _)| is_descent(level, *emptiest, self.bands_min))
        };
        self.by_level.iter().filter(|(_, processes)| is_needy(processes)).map(|(zone, _)| zone_bit(zone)).sum()
    }

    /// Returns the processes that have enough of the task's state to take the replica.
    fn holders(&self, entry: Entry) -> impl Iterator<Item = ProcessIdx> + use<'a> {
        let worth_min = entry.worth.saturating_sub(self.loss_max);
        let replicas = self.state.replicas(entry.task).iter();
        replicas.take_while(move |replica| replica.worth >= worth_min).map(|replica| replica.process)
    }

    fn level(&self, process: ProcessIdx) -> Level {
        self.shares.level(process, self.loads[process])
    }

    fn next_level(&self, process: ProcessIdx) -> Level {
        self.shares.level(process, self.loads[process] + 1)
    }

    fn apply(&mut self, next: Move) {
        for process in self.placement[next.task].iter_mut().filter(|process| **process == next.from) {
            *process = next.to;
        }
        self.movable.record(next, self.placement);
        self.check.invalidate();
        self.set_load(next.from, self.loads[next.from] - 1);
        self.set_load(next.to, self.loads[next.to] + 1);
    }

    fn set_load(&mut self, process: ProcessIdx, load: usize) {
        let before = (self.next_level(process), process);
        self.loads[process] = load;
        let after = (self.next_level(process), process);
        let processes = &mut self.by_level[self.movable.zones[process]];
        processes.remove(&before);
        processes.insert(after);
    }
}
