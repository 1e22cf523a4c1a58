//! Takes back the active tasks that a step would newly give to members that are away, where they would not run.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::MemberId;

use crate::coordinator::streams::assignor::{Assignment, GroupSpec};
use crate::coordinator::streams::tasks::{SubtopologyId, TaskSet, Tasks};

type Task = (SubtopologyId, i32);

/// Leaves each such task with its owner. A task without one goes to a member that is present: preferably in the same
/// process, then one with a replica, then the least loaded. Returns the number of these tasks.
/// `assignment` has an entry for every member.
pub(super) fn withhold_tasks(group: &GroupSpec, assignment: &mut Assignment) -> usize {
    let gains = gains_of_away_members(group, assignment);
    if gains.is_empty() || group.members.values().all(|spec| spec.is_unresponsive) {
        return 0;
    }
    let is_gained = |task: &Task| gains.contains_key(task);
    let mut owners = BTreeMap::new();
    let mut replicas: BTreeMap<Task, Vec<&MemberId>> = BTreeMap::new();
    let mut by_load = BTreeSet::new();
    for ((id, spec), Tasks { active, standby, warmup }) in group.members.iter().zip(assignment.values()) {
        if !spec.is_unresponsive {
            by_load.insert((active.len(), id));
        }
        let owned = spec.target.iter().flat_map(|target| tasks(&target.active));
        owners.extend(owned.filter(is_gained).map(|task| (task, id)));
        for task in tasks(standby).chain(tasks(warmup)).filter(is_gained) {
            replicas.entry(task).or_default().push(id);
        }
    }

    let spec_of = |id: &MemberId| group.members.get(id).expect("only members have tasks");
    let process_of = |id: &MemberId| &spec_of(id).process_id;
    let siblings: BTreeMap<_, _> = by_load.iter().rev().map(|(_, id)| (process_of(id), *id)).collect();
    for (task, away) in &gains {
        let holders = replicas.get(task).map_or(&[][..], Vec::as_slice);
        let receiver = owners.get(task).or_else(|| siblings.get(process_of(away)));
        let receiver = receiver.or_else(|| holders.iter().find(|id| !spec_of(id).is_unresponsive));
        let receiver = *receiver.unwrap_or_else(|| &by_load.first().expect("a member is present").1);

        let (subtopology, partition) = task;
        // A process has one replica of a task, so the receiver's standby changes places with the active one. A copy on the
        // member that is away is otherwise worth more than a new standby.
        let is_standby = |tasks: &Tasks| tasks.standby.contains(subtopology, *partition);
        let was_standby = |id: &MemberId| spec_of(id).target.as_ref().is_some_and(is_standby);
        let keeps_copy = was_standby(away) && process_of(away) != process_of(receiver);
        let standbys = holders.iter().filter(|id| keeps_copy && assignment.get(**id).is_some_and(is_standby));
        let of_receiver = holders.iter().find(|id| process_of(id) == process_of(receiver));
        let mut takes_standby = false;
        if let Some(holder) = of_receiver.or_else(|| standbys.min_by_key(|id| was_standby(id))) {
            takes_standby = tasks_of(assignment, holder).standby.remove(subtopology, *partition);
            tasks_of(assignment, holder).warmup.remove(subtopology, *partition);
        }
        let of_away = tasks_of(assignment, away);
        of_away.active.remove(subtopology, *partition);
        if takes_standby {
            of_away.standby.insert(subtopology, *partition);
        }
        let active = &mut tasks_of(assignment, receiver).active;
        if by_load.remove(&(active.len(), receiver)) {
            by_load.insert((active.len() + 1, receiver));
        }
        active.insert(subtopology, *partition);
    }
    gains.len()
}

/// The active tasks that a member which is away neither has nor was already due to get.
fn gains_of_away_members<'a>(group: &'a GroupSpec, assignment: &Assignment) -> BTreeMap<Task, &'a MemberId> {
    let mut gains = BTreeMap::new();
    let members = group.members.iter().zip(assignment.values());
    for ((id, spec), assigned) in members.filter(|((_, spec), _)| spec.is_unresponsive) {
        let mut gained = assigned.active.difference(&spec.active);
        if let Some(target) = &spec.target {
            gained = gained.difference(&target.active);
        }
        gains.extend(tasks(&gained).map(|task| (task, id)));
    }
    gains
}

fn tasks(set: &TaskSet) -> impl Iterator<Item = Task> {
    set.iter().map(|(subtopology, partition)| (subtopology.clone(), partition))
}

fn tasks_of<'a>(assignment: &'a mut Assignment, member_id: &MemberId) -> &'a mut Tasks {
    assignment.get_mut(member_id).expect("every member has an assignment")
}
