//! The goal: where the replicas of every task should end up.
//!
//! It is decided in three rounds, and an earlier round takes priority. Each round puts its replicas where their state is,
//! deals the rest, and then [balances](balance) them.
//!
//! 1. Each process gets its threads' share of the stateful active tasks, rounded up or down.
//! 2. Stateless tasks bring each process to its share of all active tasks.
//! 3. Standbys get the best spread that the active replica allows, and even out the stateful replicas as far as that
//!    spread permits.

mod balance;
mod cycles;
mod movable;
mod shares;
mod standbys;

use self::shares::Shares;
use super::Placement;
use super::locations::Locations;
use super::state::GroupState;
use crate::coordinator::streams::assignor::index::{ProcessIdx, TaskIdx};

pub(super) struct Goal {
    pub(super) placement: Placement,
    /// The locations over which the replicas are spread.
    pub(super) locations: Locations,
    /// The shares of the stateful active tasks.
    pub(super) shares: Shares,
}

impl Goal {
    pub(super) fn active(&self, task: TaskIdx) -> ProcessIdx {
        *self.placement[task].first().expect("every task has an active replica")
    }
}

pub(super) fn compute(state: &GroupState<'_>) -> Goal {
    let has_standbys = state.standby_count() > 0;
    let tags = if has_standbys { state.settings.rack_aware_assignment_tags.as_slice() } else { &[] };
    if let Some(goal) = compute_with_tags(state, tags) {
        return goal;
    }
    tracing::warn!(?tags, "the client tags have too many combinations to search; spreading by the first tag only");
    let first_tag = tags.get(..1).unwrap_or_default();
    compute_with_tags(state, first_tag).expect("a search with one tag has no dead ends")
}

/// Returns `None` if the search for the best spread exceeds its budget.
fn compute_with_tags(state: &GroupState<'_>, tags: &[String]) -> Option<Goal> {
    let index = state.index;
    let locations = Locations::new(index, tags);
    let ring = locations.ring(index);
    let stateful: Vec<TaskIdx> = index.tasks(true).collect();
    let stateless: Vec<TaskIdx> = index.tasks(false).collect();
    let mut placement = index.per_task(Vec::new);
    let mut dealer = ring.iter().copied().cycle();
    let anywhere = Locations::new(index, &[]);

    let all_shares = Shares::new(state, index.task_count());
    let stateful_shares = Shares::new(state, stateful.len()).leaving_room_for(&all_shares, state, &stateful);
    let mut loads = index.processes.map(|_| 0);
    for (tasks, shares) in [(&stateful, &stateful_shares), (&stateless, &all_shares)] {
        place_active(state, tasks, &mut dealer, &mut placement);
        loads = balance::run(state, &anywhere, shares, &mut placement, loads, (tasks, 0));
        cycles::undo(state, tasks, &mut placement);
    }

    if state.standby_count() > 0 {
        standbys::place(state, &locations, &ring, &stateful, &mut placement)?;
        let shares = Shares::new(state, stateful.len() * (1 + state.standby_count()));
        let mut loads = index.processes.map(|_| 0);
        for active in stateful.iter().filter_map(|task| placement[*task].first()) {
            loads[*active] += 1;
        }
        balance::run(state, &locations, &shares, &mut placement, loads, (&stateful, 1));
    }
    Some(Goal { placement, locations, shares: stateful_shares })
}

/// Places the active replica of each task on its best replica, without regard to load.
fn place_active(
    state: &GroupState<'_>,
    tasks: &[TaskIdx],
    dealer: &mut impl Iterator<Item = ProcessIdx>,
    placement: &mut Placement,
) {
    for task in tasks {
        let best = state.best_replica(*task).map(|replica| replica.process);
        placement[*task].extend(best.or_else(|| dealer.next()));
    }
}
