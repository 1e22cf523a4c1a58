//! `streamkeeper groups pause`, `resume` and `remove-member`.

use std::collections::BTreeSet;

use streamkeeper_base::types::holds::{Action, Hold, Holds};
use streamkeeper_base::types::printable::pluralize;
use streamkeeper_client::admin::{GroupDetails, MemberDetails};

use super::spec::{FOR, MEMBER, REASON};
use super::{check_obeys, selection_of};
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
    session.await_release(group_id, &selection).await?;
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

pub(super) async fn remove_member(session: &mut Session, mut group: GroupDetails) -> Result<(), ToolError> {
    let name = session.options.value(MEMBER).expect("the rules require the member").to_owned();
    group.members = named_members(&group, &name)?;
    let process_of = |member: &MemberDetails| member.streams.as_ref().map_or(&member.member_id, |it| &it.process_id).clone();
    if group.members.iter().map(process_of).collect::<BTreeSet<_>>().len() > 1 {
        let count = group.members.len();
        return Err(ToolError::failed(format!("'{name}' names {count} members; give the member id of one")));
    }
    session.admin.remove_members(&group).await?;
    session.output.confirm(format_args!("Removed {}.", pluralize(group.members.len(), "member")));
    Ok(())
}

/// The hold with the duration and the reason of the options.
fn hold_of(session: &Session, action: Action) -> Result<Hold, ToolError> {
    let duration_ms = session.options.value(FOR).map(parse_duration).transpose().map_err(ToolError::Usage)?;
    if duration_ms.is_some_and(|ms| ms <= 0) {
        return Err(ToolError::Usage("--for must be positive".to_owned()));
    }
    Ok(Hold { duration_ms, ..Hold::new(action, session.options.value(REASON).unwrap_or_default()) })
}

/// The members with this name, of which there must be at least one.
fn named_members(group: &GroupDetails, name: &str) -> Result<Vec<MemberDetails>, ToolError> {
    let has_name = |member: &&MemberDetails| {
        let process_id = member.streams.as_ref().map(|streams| streams.process_id.as_str());
        let names = [member.member_id.as_str(), &member.client_id, member.host.trim_start_matches('/')];
        names.contains(&name) || [member.instance_id.as_deref(), process_id].contains(&Some(name))
    };
    let members: Vec<_> = group.members.iter().filter(has_name).cloned().collect();
    if members.is_empty() {
        let group_id = &group.group.group_id;
        let text = format!("group '{group_id}' has no member '{name}'; list them with `groups describe --members`");
        return Err(ToolError::failed(text));
    }
    Ok(members)
}
