//! Rack-aware assignment, which both built-in assignors use for a group that has `rack.aware.assignment.tags` and
//! standby replicas. Kafka 4.4.0 has no counterpart on the broker.
//!
//! The *location* of a process is its combination of tag values. The *spread* of a task is, for each tag, the number of
//! values among its active and standby replicas. Spreads are compared tag by tag, so the first tag matters most.
//!
//! 1. [`goal`] balances the active tasks and moves as few as possible.
//! 2. [`handover`] keeps a task on a member that has its state while the new owner warms up.
//! 3. [`standbys`] gives each task the best spread that its active replica allows, and reuses existing state.
//! 4. [`balance`] evens out the members' task counts with moves that preserve the spread.
//!
//! An assignment that finds replicas missing is a *failover*. It promotes standbys even if that upsets the
//! balance, which warm-up tasks or the next join then restore. It also moves no existing standby for the sake of balance: the members of
//! a failed zone time out one by one, so that standby may be the task's only live replica.

mod balance;
mod goal;
mod handover;
mod locations;
mod moves;
mod spread;
mod standbys;
mod state;

pub(super) use self::handover::Handover;
use self::locations::Locations;
use self::state::GroupState;
use super::index::GroupIndex;
use super::{Assignment, GroupSpec};

/// Whether the group has replicas to spread, and tags and members to spread them over.
pub(super) fn applies_to(group: &GroupSpec) -> bool {
    let settings = &group.settings;
    !settings.rack_aware_assignment_tags.is_empty() && settings.num_standby_replicas > 0 && !group.members.is_empty()
}

/// Assigns a group for which [`applies_to`] holds.
pub(super) fn assign(group: &GroupSpec, handover: Handover) -> Assignment {
    let index = GroupIndex::new(group);
    let state = GroupState::new(&index, &group.settings);
    let tags = group.settings.rack_aware_assignment_tags.as_slice();
    if let Some(assignment) = assign_by_tags(&state, tags, handover) {
        return assignment;
    }
    tracing::warn!(?tags, "the client tags have too many combinations to search; spreading by the first tag only");
    let first_tag = tags.get(..1).unwrap_or_default();
    assign_by_tags(&state, first_tag, handover).expect("a search with one tag has no dead ends")
}

/// Returns `None` if the search for the best spread exceeds its budget.
fn assign_by_tags(state: &GroupState<'_>, tags: &[String], handover: Handover) -> Option<Assignment> {
    let locations = Locations::new(state.index, tags);
    let goal = goal::compute(state, &locations);
    let mut draft = handover::plan(state, &locations, &goal, handover);
    let kept_counts = standbys::place(state, &locations, &mut draft)?;
    balance::run(state, &locations, &kept_counts, &mut draft);
    Some(draft.replicas.into_assignment())
}

#[cfg(test)]
mod tests;
