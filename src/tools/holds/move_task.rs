//! `streamkeeper groups move`.

use std::collections::BTreeSet;

use streamkeeper_base::types::holds::{Action, MovedTask};
use streamkeeper_client::admin::{GroupDetails, GroupState, MemberDetails};

use super::commands::{check_has_member, hold_of};
use super::spec::{TASK, TO};
use super::{POLL_INTERVAL, drained_members, has_name, process_of};
use crate::ToolError;
use crate::command::Session;
use crate::group_lookup::not_found;

pub(super) async fn run(session: &mut Session, mut group: GroupDetails) -> Result<(), ToolError> {
    let group_id = &group.group.group_id.clone();
    let task_id = session.options.value(TASK).map(str::to_owned);
    let Some(name) = session.options.value(TO).map(str::to_owned) else {
        return session.release(group_id, "move", task_id).await;
    };
    if group.topology.is_none() {
        let text = format!("group '{group_id}' is not a streams group, so it has no tasks; use `groups drain`");
        return Err(ToolError::failed(text));
    }
    check_has_member(&group, &name)?;
    let named = group.members.iter().filter(|member| has_name(member, &name));
    let processes = Vec::from_iter(named.filter_map(process_of).collect::<BTreeSet<_>>());
    let &[process_id] = processes.as_slice() else {
        return Err(ToolError::failed(format!("'{name}' names {} instances; give a process id", processes.len())));
    };
    let task_id = task_id.expect("the rules require the task");
    let task = MovedTask::parse(&task_id, process_id).map_err(ToolError::Usage)?;
    if !group.members.iter().any(|member| is_to_run(member, &task)) {
        let text = format!("group '{group_id}' runs no task {task_id}; list them with `groups describe --members`");
        return Err(ToolError::failed(text));
    }
    check_can_take(session, &group, &task).await?;
    let hold = hold_of(session, Action::Move(task.clone()))?;
    session.add_hold(group_id, hold).await?;

    session.output.record_change(format_args!("The move of {task_id} stays until `groups move --release`."));
    let has_arrived = |member: &MemberDetails| process_of(member) == Some(&task.process_id) && is_to_run(member, &task);
    while group.group.state != GroupState::Stable || !group.members.iter().any(has_arrived) {
        tokio::time::sleep(POLL_INTERVAL).await;
        group = session.describe_one(group_id).await?.ok_or_else(|| not_found(group_id))?;
        if !check_can_take(session, &group, &task).await? {
            return Err(ToolError::failed(format!("the move of {task_id} has ended before the task has arrived")));
        }
    }
    session.output.note(format_args!("Task {task_id} is on {name}."));
    Ok(())
}

fn is_to_run(member: &MemberDetails, task: &MovedTask) -> bool {
    let partitions = member.streams.as_ref().and_then(|streams| streams.target_tasks.active.get(&task.subtopology));
    partitions.is_some_and(|partitions| partitions.contains(&task.partition))
}

/// Rejects a move to a drained instance. Returns whether the group has the move.
async fn check_can_take(session: &mut Session, group: &GroupDetails, task: &MovedTask) -> Result<bool, ToolError> {
    let holds = session.admin.holds(&group.group.group_id).await?;
    let mut drained = holds.drained_names().flat_map(|name| drained_members(group, name));
    if drained.any(|member| process_of(member) == Some(&task.process_id)) {
        return Err(ToolError::failed("that instance is drained; end the drain with `groups undrain`"));
    }
    Ok(holds.moves().any(|moved| moved == task))
}
