//! The goal: where the replicas of every task should end up.
//!
//! It is decided in two rounds, and the first takes priority.
//!
//! 1. Each process gets its threads' share of the [active] tasks: of each subtopology, of the stateful ones, and of all.
//! 2. [Standbys](standbys) get the best spread that the active replica allows. They then [balance] the stateful replicas
//!    as far as that spread permits.

mod active;
mod balance;
mod flow;
mod movable;
mod shares;
mod standbys;

pub(in crate::coordinator::streams::assignor) use self::active::SHARES_MAX;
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
    let mut placement = active::place(state, &ring);
    if state.standby_count() > 0 {
        standbys::place(state, &locations, &ring, &stateful, &mut placement)?;
        let shares = Shares::new(state, stateful.len() * (1 + state.standby_count()));
        balance::run(state, &locations, &shares, &mut placement, &stateful);
    }
    Some(Goal { placement, locations, shares: Shares::new(state, stateful.len()) })
}
