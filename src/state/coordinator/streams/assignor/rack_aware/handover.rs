//! Decides which tasks go to their final owner now, and which wait for that member to warm up.

use std::cmp::Reverse;

use super::goal::Goal;
use super::locations::Locations;
use super::spread::{Coverage, Spread};
use super::state::GroupState;
use crate::state::coordinator::streams::assignor::index::{IndexVec, MemberIdx, TaskIdx};
use crate::state::coordinator::streams::assignor::replicas::Replicas;

/// When a stateful task moves to a member that lacks its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::state::coordinator::streams::assignor) enum Handover {
    /// At once if members have joined, unless the group is still recovering from a failover.
    Immediate,
    /// Always after a warm-up.
    AfterWarmup,
}

/// An assignment under construction.
pub(super) struct Draft<'a> {
    pub(super) replicas: Replicas<'a>,
    /// The number of active and standby tasks on each member. A task that waits for a warm-up counts for its final
    /// owner, so that standbys do not move to that member and back.
    pub(super) loads: IndexVec<MemberIdx, usize>,
}

/// A task that waits on its interim owner for its final owner to warm up.
#[derive(Clone, Copy)]
struct PendingMove {
    task: TaskIdx,
    interim_owner: MemberIdx,
    final_owner: MemberIdx,
}

/// Assigns the active and warm-up tasks.
pub(super) fn plan<'a>(state: &GroupState<'a>, locations: &Locations, goal: &Goal, handover: Handover) -> Draft<'a> {
    let is_recovering = state.is_failover || state.warmups.items().iter().any(Option::is_some);
    let has_join = state.index.members.items().iter().any(|member| member.spec.pending.is_none());
    let uses_warmups = handover == Handover::AfterWarmup || is_recovering || !has_join;
    let is_scaling_out = has_join && !state.is_failover;
    let mut draft = Draft { replicas: Replicas::new(state.index), loads: goal.task_counts.clone() };
    draft.replicas.active.clone_from(&goal.owners);
    let mut running = goal.task_counts.clone();
    let mut pending_moves = Vec::new();
    for task in state.index.stateful_tasks_by_partition() {
        let Some(final_owner) = goal.owners[task] else { continue };
        let Some(interim_owner) = interim_owner(state, task, final_owner, &running) else { continue };
        let spec = state.index.members[final_owner].spec;
        let can_warm_up = !spec.is_silent && state.settings.num_warmup_replicas > 0;
        if can_warm_up && uses_warmups {
            pending_moves.push(PendingMove { task, interim_owner, final_owner });
        } else if !is_scaling_out && !state.is_new(final_owner) {
            // No warm-up will trigger the move, so the task stays until a member joins.
            draft.loads[final_owner] -= 1;
            draft.loads[interim_owner] += 1;
        } else {
            continue;
        }
        draft.replicas.active[task] = Some(interim_owner);
        running[final_owner] -= 1;
        running[interim_owner] += 1;
    }

    // Warm-ups that are already in progress take priority. Their sort key is `false`, which sorts first.
    pending_moves.sort_by_key(|pending| state.warmups[pending.task] != Some(pending.final_owner));
    for pending in pending_moves.into_iter().take(state.settings.num_warmup_replicas) {
        let task = task_to_warm_up(state, locations, goal, &draft.replicas, pending);
        draft.replicas.warmups[task] = Some(pending.final_owner);
    }
    draft
}

/// Returns the member that has better state for `task` than the process of `final_owner`, if there is one.
fn interim_owner(
    state: &GroupState<'_>,
    task: TaskIdx,
    final_owner: MemberIdx,
    running: &IndexVec<MemberIdx, usize>,
) -> Option<MemberIdx> {
    let is_elsewhere = |member: MemberIdx| state.index.process_of(member) != state.index.process_of(final_owner);
    let is_caught_up = state.is_caught_up(task, final_owner);
    if let Some(owner) = state.owners[task] {
        return (is_elsewhere(owner) && !is_caught_up).then_some(owner);
    }
    if is_caught_up && state.warmups[task] == Some(final_owner) {
        return None;
    }
    let best = state.holders(task).min_by_key(|holder| {
        (Reverse(state.freshness(task, holder)), is_elsewhere(holder.member), running[holder.member])
    })?;
    is_elsewhere(best.member).then_some(best.member)
}

/// Returns the task that carries out a move. Any task of the same subtopology on the interim owner balances the group
/// equally well, so this picks one whose standbys are far from the final owner and can stay where they are.
fn task_to_warm_up(
    state: &GroupState<'_>,
    locations: &Locations,
    goal: &Goal,
    replicas: &Replicas<'_>,
    pending: PendingMove,
) -> TaskIdx {
    let index = state.index;
    let has_state = state.holders(pending.task).any(|holder| holder.member == pending.final_owner);
    if has_state || state.warmups[pending.task] == Some(pending.final_owner) {
        return pending.task;
    }
    let is_substitute = |task: &TaskIdx| {
        goal.owners[*task] == Some(pending.interim_owner)
            && replicas.active[*task] == Some(pending.interim_owner)
            && replicas.warmups[*task].is_none()
            && index.is_same_subtopology(*task, pending.task)
    };
    let mut coverage = Coverage::new(locations);
    let mut spread_after_move = |task: TaskIdx| -> Spread {
        coverage.clear();
        coverage.push(locations.of(pending.final_owner));
        for standby in state.standbys(task) {
            coverage.push(locations.of(standby));
        }
        coverage.spread().collect()
    };
    let substitutes = index.task_indexes(&index.members[pending.interim_owner].spec.active).filter(is_substitute);
    // Of equal tasks, `max_by_key` returns the last.
    substitutes.chain([pending.task]).max_by_key(|task| spread_after_move(*task)).unwrap_or(pending.task)
}
