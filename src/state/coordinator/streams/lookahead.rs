//! Plans the warm-ups of a large scale-out in advance, so that a step costs what it changes.
//!
//! A run of the assignor reads the whole group, and a step moves only a few tasks. So the assignor is asked which warm-ups it would
//! start if many more were allowed, and what it would do once they had caught up. Its answer is then carried out task by task.
//! That is safe, because the assignor keeps the copies of each task by itself. Its next run discards what is left.

use std::collections::{BTreeMap, VecDeque};

use streamkeeper_base::types::{MemberId, ProcessId};

use super::assignor::{Assignment, GroupSpec, PendingMoves, Plan};
use super::tasks::{Role, SubtopologyId, TaskSet, Tasks};

/// With fewer queued moves, the assignor runs at each step.
const QUEUED_COUNT_MIN: usize = 50;
/// One move is planned for this many tasks. That bounds both the memory and the assignor's runs in a scale-out.
const TASKS_PER_MOVE: usize = 8;

type Task = (SubtopologyId, i32);

/// A warm-up, and what follows when it has caught up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PlannedMove {
    task: Task,
    member_id: MemberId,
    /// The member's process, if it is to run the task.
    promoted_in: Option<ProcessId>,
    /// The members with the active and the standby replicas.
    before: Vec<(MemberId, Role)>,
    after: Vec<(MemberId, Role)>,
}

/// Returns the moves that follow `plan`, beginning with its own warm-ups. All other replicas of `spec` must have caught up.
pub(super) fn plan(
    mut spec: GroupSpec,
    plan: &Plan,
    assignor: impl Fn(&GroupSpec) -> Option<Plan>,
) -> Option<VecDeque<PlannedMove>> {
    let moves = plan.moves.as_ref().filter(|moves| moves.queued_count >= QUEUED_COUNT_MIN && moves.warmup_count > 0)?;
    spec.settings.num_warmup_replicas = spec.task_count() / TASKS_PER_MOVE;
    let warming = assignor(&spec)?.assignment;
    let mut moving = TaskSet::default();
    for (member, tasks) in spec.members.values_mut().zip(warming.values()) {
        moving.extend(&tasks.warmup);
        for (id, partition) in tasks.warmup.iter() {
            member.task_offsets.insert((id.clone(), partition), 0);
            member.task_end_offsets.insert((id.clone(), partition), 0);
        }
        Tasks { active: member.active, standby: member.standby, warmup: member.warmup } = tasks.clone();
        member.target = Some(tasks.clone());
    }
    let mut after = holders(&assignor(&spec)?.assignment, &moving);
    let mut before = holders(&plan.assignment, &moving);

    let mut planned = Vec::new();
    let process_of = |member_id: &MemberId| spec.members.get(member_id).map(|member| &member.process_id);
    for ((member_id, tasks), now) in warming.iter().zip(plan.assignment.values()) {
        // The members take turns, and active tasks move first.
        let mut turns = [0, 0];
        for (id, partition) in tasks.warmup.iter() {
            let (task, process_id) = ((id.clone(), partition), process_of(member_id));
            let (before, after) = (before.remove(&task)?, after.remove(&task)?);
            let has_replica = |holder: &&(MemberId, Role)| process_of(&holder.0) == process_id;
            let (None, Some(&(_, role))) = (before.iter().find(has_replica), after.iter().find(has_replica)) else {
                continue;
            };
            let turn = if role == Role::Active { &mut turns[0] } else { &mut turns[1] };
            *turn += 1;
            let order = (!now.warmup.contains(id, partition), role, *turn);
            let promoted_in = process_id.filter(|_| role == Role::Active).cloned();
            planned.push((order, PlannedMove { task, member_id: member_id.clone(), promoted_in, before, after }));
        }
    }
    planned.sort_by_key(|(order, _)| *order);
    let started_count = planned.partition_point(|((is_queued, ..), _)| !is_queued);
    let is_usable = started_count == moves.warmup_count && started_count < planned.len();
    is_usable.then(|| planned.into_iter().map(|(_, planned)| planned).collect())
}

fn holders(assignment: &Assignment, moving: &TaskSet) -> BTreeMap<Task, Vec<(MemberId, Role)>> {
    let mut holders: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (member_id, tasks) in assignment {
        for (role, tasks) in [(Role::Active, &tasks.active), (Role::Standby, &tasks.standby)] {
            for (id, partition) in tasks.iter().filter(|(id, partition)| moving.contains(id, *partition)) {
                holders.entry((id.clone(), partition)).or_default().push((member_id.clone(), role));
            }
        }
    }
    holders
}

/// Ends the planned moves whose warm-ups have caught up, and starts as many. Returns the positions of the former, and the
/// targets that change. `target_of` returns `None` for a member that is away.
pub(super) fn step<'a>(
    moves: &PendingMoves,
    has_caught_up: impl Fn(&MemberId, &Task) -> bool,
    target_of: impl Fn(&MemberId) -> Option<&'a Tasks>,
) -> Option<(Vec<usize>, Assignment)> {
    let mut changed = Assignment::new();
    let mut change = |member_id: &MemberId, (id, partition): &Task, role: Option<Role>| {
        let stored = target_of(member_id)?;
        let Tasks { active, standby, warmup } = changed.entry(member_id.clone()).or_insert_with(|| stored.clone());
        for (its_role, tasks) in [(Role::Active, active), (Role::Standby, standby), (Role::Warmup, warmup)] {
            if role == Some(its_role) {
                tasks.insert(id, *partition);
            } else {
                tasks.remove(id, *partition);
            }
        }
        Some(())
    };
    let mut ended = Vec::new();
    for (position, it) in moves.planned.iter().take(moves.warmup_count).enumerate() {
        if has_caught_up(&it.member_id, &it.task) {
            let mut leaving = it.before.iter().map(|(member_id, _)| member_id).chain([&it.member_id]);
            leaving.try_for_each(|member_id| change(member_id, &it.task, None))?;
            it.after.iter().try_for_each(|(member_id, role)| change(member_id, &it.task, Some(*role)))?;
            ended.push(position);
        }
    }
    for next in moves.planned.iter().skip(moves.warmup_count).take(ended.len()) {
        change(&next.member_id, &next.task, Some(Role::Warmup))?;
    }
    (!ended.is_empty()).then_some((ended, changed))
}

/// Records a [`step`]. Returns whether the assignor must run again, because no planned move is left to start.
pub(super) fn advance(moves: &mut PendingMoves, ended: &[usize]) -> bool {
    for started in moves.planned.iter().skip(moves.warmup_count).take(ended.len()) {
        moves.queued_count = moves.queued_count.saturating_sub(1);
        if let Some(process_id) = &started.promoted_in {
            moves.promotions.entry(process_id.clone()).or_default().insert(&started.task.0, started.task.1);
        }
    }
    for position in ended.iter().rev() {
        let PlannedMove { task, promoted_in, .. } = moves.planned.remove(*position).expect("the move was under way");
        if let Some(tasks) = promoted_in.and_then(|process_id| moves.promotions.get_mut(&process_id)) {
            tasks.remove(&task.0, task.1);
        }
    }
    let is_used_up = moves.planned.len() <= moves.warmup_count;
    if is_used_up {
        moves.planned.clear();
    }
    is_used_up
}
