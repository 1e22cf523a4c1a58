//! The cases in which a replica moves without a warm-up: with `sticky`, and if no warm-up is possible.

use crate::coordinator::streams::assignor::balanced::state::GroupState;
use crate::coordinator::streams::assignor::index::{IndexVec, ProcessIdx, TaskIdx};
use crate::coordinator::streams::assignor::spreads_standbys;

/// When a replica moves to a process that lacks its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::coordinator::streams::assignor) enum Pace {
    /// At once if a member has joined or the spread improves. Only the moves after a failure wait for a warm-up.
    Sticky,
    /// After a warm-up.
    HighlyAvailable,
}

pub(super) struct Shortcuts {
    /// False for a process that cannot report its progress, and for all if warm-ups are turned off.
    pub(super) can_warm_up: IndexVec<ProcessIdx, bool>,
    /// Whether a process gets its replicas of the goal at once.
    pub(super) skips_warmup: IndexVec<ProcessIdx, bool>,
    /// Whether a wider spread is reached by warm-ups.
    widens_by_warmups: bool,
}

impl Shortcuts {
    pub(super) fn new(state: &GroupState<'_>, pace: Pace) -> Self {
        let (index, settings) = (state.index, state.settings);
        let can_warm_up = |process: ProcessIdx| settings.num_warmup_replicas > 0 && !index.is_silent(process);
        let can_warm_up = IndexVec::new(index.processes.iter().map(|(process, _)| can_warm_up(process)).collect());
        let is_sticky_join = pace == Pace::Sticky && state.has_join && !state.is_failover;
        // The members of a failed zone time out one by one. Balancing in between could give up a task's last live copy.
        let is_safe_to_balance =
            state.has_join || !spreads_standbys(settings.num_standby_replicas, &settings.rack_aware_assignment_tags);
        // A group that has only changed its assignor, as in an upgrade of the broker, must not pause for a better balance.
        let is_worth_a_pause = |process| state.must_rebalance || state.tolerates_lag || index.is_idle(process);
        let skips_warmup = can_warm_up.iter().map(|(process, can_warm_up)| {
            if *can_warm_up { is_sticky_join } else { is_safe_to_balance && is_worth_a_pause(process) }
        });
        let skips_warmup = IndexVec::new(skips_warmup.collect());
        let widens_by_warmups = pace == Pace::HighlyAvailable && can_warm_up.items().contains(&true);
        Self { can_warm_up, skips_warmup, widens_by_warmups }
    }

    /// Whether the standbys of `task` go to their `goal` at once if that gives the task a wider spread. A task that has
    /// lost a replica keeps the others.
    pub(super) fn may_widen_at_once(&self, state: &GroupState<'_>, task: TaskIdx, goal: &[ProcessIdx]) -> bool {
        let assigned_count = state.replicas(task).iter().filter(|replica| replica.role.is_some()).count();
        !self.widens_by_warmups && assigned_count >= goal.len()
    }
}
