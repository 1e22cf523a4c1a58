//! Places the standbys of each task so that it has the best spread that its active replica allows.

use super::handover::Draft;
use super::locations::Locations;
use super::spread::{Search, Spread};
use super::state::GroupState;
use crate::state::coordinator::streams::assignor::index::{IndexVec, LocationIdx, MemberIdx, TaskIdx};

/// The search budget of a group, and what each stateful task adds to it. The unit is one location examined.
const BUDGET_BASE: usize = 2_000_000;
const BUDGET_PER_TASK: usize = 200;

/// For each task, how many of its standbys already have its state. They come first in its list of standbys.
pub(super) type KeptCounts = IndexVec<TaskIdx, usize>;

/// Places all standbys, without regard to load. Returns `None` if the search exceeds its budget.
pub(super) fn place(state: &GroupState<'_>, locations: &Locations, draft: &mut Draft<'_>) -> Option<KeptCounts> {
    let index = state.index;
    let budget = BUDGET_PER_TASK.saturating_mul(index.stateful_task_count()).saturating_add(BUDGET_BASE);
    let mut placer =
        Placer { state, locations, draft, search: Search::new(locations, budget), target: Spread::new(), slots: 0 };
    let mut best_spreads = locations.all.map(|_| None);
    let mut cursors = first_positions(locations);
    let mut kept_counts = index.per_task(|| 0);
    for task in index.stateful_tasks_by_partition() {
        let Some(active) = placer.draft.replicas.active[task] else { continue };
        let location = locations.of(active);
        placer.start(task, location, &mut best_spreads[location]);
        placer.keep(task);
        kept_counts[task] = placer.draft.replicas.standbys[task].len();
        placer.deal(task, &mut cursors[location]);
        if placer.search.is_exhausted() {
            return None;
        }
    }
    Some(kept_counts)
}

/// Returns the position in the ring of each location's first member.
fn first_positions(locations: &Locations) -> IndexVec<LocationIdx, usize> {
    let mut positions = locations.all.map(|_| 0);
    for (position, member) in locations.ring.iter().enumerate().rev() {
        positions[locations.of(*member)] = position;
    }
    positions
}

/// Places the standbys of one task at a time.
struct Placer<'a, 'd> {
    state: &'a GroupState<'a>,
    locations: &'a Locations,
    draft: &'a mut Draft<'d>,
    search: Search<'a>,
    /// The best spread of the task.
    target: Spread,
    /// The number of standbys that the task still needs.
    slots: usize,
}

impl Placer<'_, '_> {
    /// `shared_best` caches the best spread of the tasks that are active at `location` and have no warm-up.
    fn start(&mut self, task: TaskIdx, location: LocationIdx, shared_best: &mut Option<Spread>) {
        let warmup = self.draft.replicas.warmups[task];
        let free_processes = self.state.index.processes.len() - 1 - usize::from(warmup.is_some());
        self.slots = self.state.settings.num_standby_replicas.min(free_processes);
        self.search.start(location, warmup.map(|member| self.locations.of(member)));
        if warmup.is_some() {
            self.target = self.search.best(self.slots);
        } else {
            self.target.clone_from(shared_best.get_or_insert_with(|| self.search.best(self.slots)));
        }
    }

    /// Offers the task to its standbys, then to its previous owner, then to other members that have its state.
    fn keep(&mut self, task: TaskIdx) {
        let state = self.state;
        let others = state.holders(task).filter(|holder| !holder.is_standby).map(|holder| holder.member);
        for member in state.standbys(task).chain(state.owners[task]).chain(others) {
            self.offer(task, member);
        }
    }

    /// Offers the task to the members in turn. Each location deals its tasks with its own cursor, so that the standbys
    /// that take over from a failed location are evenly distributed.
    fn deal(&mut self, task: TaskIdx, cursor: &mut usize) {
        let ring = &self.locations.ring;
        // One round is enough, because a member that is rejected once would be rejected again.
        for _ in 0..ring.len() {
            if self.slots == 0 {
                return;
            }
            *cursor = (*cursor + 1) % ring.len();
            let member = *ring.get(*cursor).expect("the cursor wraps around");
            self.offer(task, member);
        }
    }

    /// Gives `member` a standby of `task` if the task needs one and can still reach its best spread.
    fn offer(&mut self, task: TaskIdx, member: MemberIdx) {
        if self.slots == 0 || self.draft.replicas.is_hosting(self.state.index.process_of(member), task) {
            return;
        }
        if self.search.try_push(self.locations.of(member), self.slots - 1, &self.target) {
            self.slots -= 1;
            self.draft.replicas.standbys[task].push(member);
            self.draft.loads[member] += 1;
        }
    }
}
