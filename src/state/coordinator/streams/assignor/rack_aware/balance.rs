//! Moves standbys from members with many tasks to members with few, without changing the spread of any task.
//!
//! A standby moves only to a member that has at least two tasks fewer, either directly or by a chain in which each
//! member passes one standby to the next. Every move lowers the sum of the squared loads, so balancing ends, and a
//! balanced assignment stays as it is.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, VecDeque};

use super::handover::Draft;
use super::locations::Locations;
use super::moves::{Move, MoveCheck};
use super::standbys::KeptCounts;
use super::state::GroupState;
use crate::state::coordinator::streams::assignor::index::{GroupIndex, IndexVec, LocationIdx, MemberIdx, TaskIdx};

/// The most values that a tag may have to divide the members into regions.
const REGION_VALUES_MAX: usize = 16;

/// Balances the standbys. New standbys move first, because they have no state to lose.
pub(super) fn run(state: &GroupState<'_>, locations: &Locations, kept_counts: &KeptCounts, draft: &mut Draft<'_>) {
    if is_even(draft) {
        return;
    }
    let regions = Locations::new(state.index, &locations.tags_with_at_most(REGION_VALUES_MAX));
    let mut balancer = Balancer::new(state.index, locations, &regions, draft);
    balancer.make_movable(|task, position| position >= kept_counts[task]);
    balancer.balance();
    if is_even(balancer.draft) || state.is_failover {
        return;
    }
    balancer.make_movable(|task, position| position < kept_counts[task]);
    balancer.return_to_local_state(state);
    balancer.balance();
}

fn lowest_load(draft: &Draft<'_>) -> usize {
    draft.loads.items().iter().copied().min().unwrap_or(0)
}

fn is_even(draft: &Draft<'_>) -> bool {
    let lowest = lowest_load(draft);
    draft.loads.items().iter().all(|load| *load <= lowest + 1)
}

/// The members that a search for a chain has not reached, by region.
type Unreached = IndexVec<LocationIdx, Vec<MemberIdx>>;

struct Balancer<'a, 'd> {
    index: &'a GroupIndex<'a>,
    /// The locations by only the tags that have few values. Searching by these keeps a tag such as the host name from
    /// multiplying the work.
    regions: &'a Locations,
    draft: &'a mut Draft<'d>,
    /// The members of each region with their loads, least loaded first.
    by_load: IndexVec<LocationIdx, BTreeSet<(usize, MemberIdx)>>,
    /// The standbys that each member may give up.
    movable: IndexVec<MemberIdx, VecDeque<TaskIdx>>,
    /// The regions that could take none of a member's standbys. This is only a hint for direct moves, because the
    /// search for chains ignores it.
    dead_ends: IndexVec<MemberIdx, BTreeSet<LocationIdx>>,
    exact: MoveCheck<'a>,
    /// Rules out a whole region at once.
    coarse: MoveCheck<'a>,
}

impl<'a, 'd> Balancer<'a, 'd> {
    fn new(
        index: &'a GroupIndex<'a>,
        locations: &'a Locations,
        regions: &'a Locations,
        draft: &'a mut Draft<'d>,
    ) -> Self {
        let with_load = |member: &MemberIdx| (draft.loads[*member], *member);
        let by_load = regions.all.map(|region| region.members.iter().map(with_load).collect());
        let movable = index.members.map(|_| VecDeque::new());
        Self {
            index,
            regions,
            draft,
            by_load,
            movable,
            dead_ends: index.members.map(|_| BTreeSet::new()),
            exact: MoveCheck::new(locations),
            coarse: MoveCheck::new(regions),
        }
    }

    /// Makes more standbys movable. `is_movable` gets a task and a position in its list of standbys.
    fn make_movable(&mut self, is_movable: impl Fn(TaskIdx, usize) -> bool) {
        for (task, standbys) in self.draft.replicas.standbys.iter() {
            for (position, member) in standbys.iter().enumerate() {
                if is_movable(task, position) {
                    self.movable[*member].push_back(task);
                    self.dead_ends[*member].clear();
                }
            }
        }
    }

    /// Moves standbys from overloaded members to members that still have their state, as after a restart.
    fn return_to_local_state(&mut self, state: &GroupState<'_>) {
        let average = self.draft.loads.items().iter().sum::<usize>() / self.index.members.len();
        for task in self.index.stateful_tasks_by_partition() {
            for holder in state.holders(task) {
                let to = holder.member;
                if self.draft.loads[to] >= average {
                    continue;
                }
                for from in self.draft.replicas.standbys[task].clone() {
                    let candidate = Move { task, from, to };
                    if self.draft.loads[from] > average && self.exact.allows(&self.draft.replicas, candidate) {
                        self.apply(candidate);
                        break;
                    }
                }
            }
        }
    }

    fn balance(&mut self) {
        while self.move_directly() || self.move_along_chains() {}
    }

    /// Lets the most loaded member give up a standby, until none can. Returns whether a standby moved.
    fn move_directly(&mut self) -> bool {
        let lowest = lowest_load(self.draft);
        let mut donors: BinaryHeap<_> = self.draft.loads.iter().map(|(member, load)| (*load, member)).collect();
        let mut has_moved = false;
        while let Some((load, donor)) = donors.pop() {
            if load <= lowest + 1 {
                break;
            }
            let Some(next) = self.find_move(donor) else { continue };
            self.apply(next);
            donors.push((self.draft.loads[donor], donor));
            has_moved = true;
        }
        has_moved
    }

    /// Finds a move to the least loaded region that can take a standby of `from`.
    fn find_move(&mut self, from: MemberIdx) -> Option<Move> {
        if self.movable[from].is_empty() {
            return None;
        }
        let load_max = self.draft.loads[from].checked_sub(2)?;
        let least_loaded = self.by_load.items().iter().filter_map(BTreeSet::first);
        let mut receivers: Vec<_> = least_loaded.filter(|(load, _)| *load <= load_max).copied().collect();
        receivers.sort_unstable();
        for (_, receiver) in receivers {
            let region = self.regions.of(receiver);
            if self.dead_ends[from].contains(&region) {
                continue;
            }
            if let Some(found) = self.find_move_near(receiver, from, load_max) {
                return Some(found);
            }
            self.dead_ends[from].insert(region);
        }
        None
    }

    /// Finds a move to a member of the region of `least_loaded` that has at most `load_max` tasks.
    fn find_move_near(&mut self, least_loaded: MemberIdx, from: MemberIdx, load_max: usize) -> Option<Move> {
        let region = self.regions.of(least_loaded);
        for _ in 0..self.movable[from].len() {
            let task = *self.movable[from].front()?;
            if self.coarse.keeps_spread(&self.draft.replicas, Move { task, from, to: least_loaded }) {
                for (_, to) in self.by_load[region].iter().take_while(|(load, _)| *load <= load_max) {
                    let candidate = Move { task, from, to: *to };
                    if self.exact.allows(&self.draft.replicas, candidate) {
                        return Some(candidate);
                    }
                }
            }
            // The next search starts with the standbys that have not been tried.
            self.movable[from].rotate_left(1);
        }
        None
    }

    /// Looks for one chain from each overloaded member. Returns whether a standby moved.
    fn move_along_chains(&mut self) -> bool {
        let lowest = lowest_load(self.draft);
        let mut donors = self.regions.ring.clone();
        donors.retain(|member| self.draft.loads[*member] > lowest + 1);
        donors.sort_by_key(|member| Reverse(self.draft.loads[*member]));
        let mut open: Unreached = self.regions.all.map(|region| region.members.clone());
        let mut has_moved = false;
        for donor in donors {
            let region = self.regions.of(donor);
            let Some(position) = open[region].iter().position(|member| *member == donor) else { continue };
            let mut unreached = open.clone();
            unreached[region].swap_remove(position);
            let Some(chain) = self.find_chain(donor, &mut unreached) else {
                // The members that this search reached lead nowhere for a less loaded donor either.
                open = unreached;
                continue;
            };
            for link in chain {
                self.apply(link);
            }
            has_moved = true;
        }
        has_moved
    }

    /// Searches breadth first for a chain from `donor` to a member with at least two tasks fewer. A chain moves each
    /// task at most once, so that its moves are independent.
    fn find_chain(&mut self, donor: MemberIdx, unreached: &mut Unreached) -> Option<Vec<Move>> {
        let load_max = self.draft.loads[donor].checked_sub(2)?;
        let mut arrivals: IndexVec<MemberIdx, Option<Move>> = self.index.members.map(|_| None);
        let mut queue = VecDeque::from([donor]);
        while let Some(from) = queue.pop_front() {
            let mut chain: Vec<Move> = std::iter::successors(arrivals[from], |link| arrivals[link.from]).collect();
            for task in self.movable[from].clone() {
                if chain.iter().any(|link| link.task == task) {
                    continue;
                }
                for to in self.reach(task, from, unreached) {
                    if self.draft.loads[to] <= load_max {
                        chain.push(Move { task, from, to });
                        return Some(chain);
                    }
                    arrivals[to] = Some(Move { task, from, to });
                    queue.push_back(to);
                }
            }
        }
        None
    }

    /// Removes from `unreached` the members that can take the standby of `task` on `from`, and returns them.
    fn reach(&mut self, task: TaskIdx, from: MemberIdx, unreached: &mut Unreached) -> Vec<MemberIdx> {
        let replicas = &self.draft.replicas;
        let mut reached = Vec::new();
        for members in unreached.items_mut() {
            let Some(first) = members.first() else { continue };
            if self.coarse.keeps_spread(replicas, Move { task, from, to: *first }) {
                reached.extend(members.extract_if(.., |to| self.exact.allows(replicas, Move { task, from, to: *to })));
            }
        }
        reached
    }

    fn apply(&mut self, Move { task, from, to }: Move) {
        for standby in &mut self.draft.replicas.standbys[task] {
            if *standby == from {
                *standby = to;
            }
        }
        if let Some(position) = self.movable[from].iter().position(|movable| *movable == task) {
            self.movable[from].remove(position);
        }
        self.movable[to].push_front(task);
        self.dead_ends[to].clear();
        self.exact.invalidate();
        self.coarse.invalidate();
        self.set_load(from, self.draft.loads[from] - 1);
        self.set_load(to, self.draft.loads[to] + 1);
    }

    fn set_load(&mut self, member: MemberIdx, load: usize) {
        let members = &mut self.by_load[self.regions.of(member)];
        members.remove(&(self.draft.loads[member], member));
        members.insert((load, member));
        self.draft.loads[member] = load;
    }
}
