//! `streamkeeper groups pause`, `resume`, `drain`, `undrain` and `remove-member`.

use std::collections::BTreeSet;

use streamkeeper_base::types::holds::{Action, Hold, Holds};
use streamkeeper_base::types::printable::pluralize;
use streamkeeper_client::admin::GroupDetails;

use super::spec::{FOR, MEMBER, REASON};
use super::{Release, check_obeys, drained_members, has_name, process_of, selection_of};
use crate::command::{Invocation, Session, to_stderr};
use crate::common_options::{GROUP, TOPIC};
use crate::group_lookup::not_found;
use crate::output::Output;
use crate::scope::parse_topics;
use crate::time::parse_duration;
use crate::{GroupTool, ToolError};

/// Runs a command on the group that the options name.
pub(super) fn run(
    invocation: Invocation<'_>,
    command: impl AsyncFnOnce(&mut Session, GroupDetails) -> Result<(), ToolError>,
) -> Result<Output, ToolError> {
    parse_topics(invocation.options.values(TOPIC))?;
    invocation.with_admin(GroupTool::Groups, &to_stderr("Error: "), async |session| {
        let group_id = session.options.value(GROUP).expect("the rules require the group").to_owned();
        let group = session.describe_one(&group_id).await?.ok_or_else(|| not_found(&group_id))?;
        command(session, group).await
    })
}

pub(super) async fn pause(session: &mut Session, group: GroupDetails) -> Result<(), ToolError> {
    let group_id = &group.group.group_id;
    check_obeys(&group)?;
    let topics = parse_topics(session.options.values(TOPIC))?;
    session.partitions_of(&topics).await?;
    let selection = selection_of(&topics);
    let hold = hold_of(session, Action::Pause(selection.clone()))?;
    session.add_hold(group_id, hold).await?;

    let partitions = selection.describe();
    session.output.record_change(format_args!("The pause of {partitions} stays until `groups resume`."));
    session.await_release(group_id, Release::Partitions(&selection)).await?;
    session.output.note(format_args!("Group {group_id} has stopped reading {partitions}."));
    Ok(())
}

pub(super) async fn resume(session: &mut Session, group: GroupDetails) -> Result<(), ToolError> {
    let group_id = &group.group.group_id;
    let Holds(ended) = session.end_holds(group_id, |hold| matches!(hold.action, Action::Pause(_))).await?;
    let state = if ended.is_empty() { "was not paused" } else { "is resumed" };
    session.output.note(format_args!("Group {group_id} {state}."));
    Ok(())
}

pub(super) async fn drain(session: &mut Session, group: GroupDetails) -> Result<(), ToolError> {
    let group_id = &group.group.group_id;
    let name = &session.options.value(MEMBER).expect("the rules require the member").to_owned();
    check_obeys(&group)?;
    check_has_member(&group, name)?;
    if name.contains([',', ';']) || name.trim() != name || name.is_empty() {
        return Err(ToolError::failed(format!("a hold cannot store the name '{name}'; use an instance id or a host")));
    }
    let holds = session.admin.holds(group_id).await?;
    let drained = holds.drained_names().chain([name.as_str()]).flat_map(|name| drained_members(&group, name));
    if drained.map(|member| &member.member_id).collect::<BTreeSet<_>>().len() == group.members.len() {
        let text =
            format!("no member of group '{group_id}' would be left to take over; start one, or use `groups pause`");
        return Err(ToolError::failed(text));
    }
    let hold = hold_of(session, Action::Drain(name.clone()))?;
    session.add_hold(group_id, hold).await?;

    session.output.record_change(format_args!("The drain of {name} stays until `groups undrain`."));
    let release = if group.topology.is_some() { Release::WarmHandover(name) } else { Release::Members(name) };
    session.await_release(group_id, release).await?;
    session.output.note(format_args!("{name} has no work left, and can be stopped."));
    Ok(())
}

pub(super) async fn undrain(session: &mut Session, group: GroupDetails) -> Result<(), ToolError> {
    let name = session.options.value(MEMBER).map(str::to_owned);
    session.release(&group.group.group_id, "drain", name).await
}

pub(super) async fn remove_member(session: &mut Session, mut group: GroupDetails) -> Result<(), ToolError> {
    let name = session.options.value(MEMBER).expect("the rules require the member").to_owned();
    check_has_member(&group, &name)?;
    group.members.retain(|member| has_name(member, &name));
    let processes = group.members.iter().map(|member| process_of(member).unwrap_or(&member.member_id));
    if processes.collect::<BTreeSet<_>>().len() > 1 {
        let count = group.members.len();
        return Err(ToolError::failed(format!("'{name}' names {count} members; give the member id of one")));
    }
    session.admin.remove_members(&group).await?;
    session.output.confirm(format_args!("Removed {}.", pluralize(group.members.len(), "member")));
    Ok(())
}

/// The hold with the duration and the reason of the options.
pub(super) fn hold_of(session: &Session, action: Action) -> Result<Hold, ToolError> {
    let duration_ms = session.options.value(FOR).map(parse_duration).transpose().map_err(ToolError::Usage)?;
    if duration_ms.is_some_and(|ms| ms <= 0) {
        return Err(ToolError::Usage("--for must be positive".to_owned()));
    }
    Ok(Hold { duration_ms, ..Hold::new(action, session.options.value(REASON).unwrap_or_default()) })
}

pub(super) fn check_has_member(group: &GroupDetails, name: &str) -> Result<(), ToolError> {
    if group.members.iter().any(|member| has_name(member, name)) {
        return Ok(());
    }
    let group_id = &group.group.group_id;
    Err(ToolError::failed(format!(
        "group '{group_id}' has no member '{name}'; list them with `groups describe --members`"
    )))
}
