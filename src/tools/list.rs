//! `--list`: lists groups, optionally filtered by state, type or protocol.

use std::collections::BTreeSet;

use super::command::Session;
use super::options::Options;
use super::table::{Cell, Table, Width};
use super::usage::Action;
use super::{Tool, ToolError};
use crate::client::admin::{GroupListing, GroupState, GroupType, ListGroupsOptions};

/// The shorthand filters of `kafka-groups`. None of them can be combined with another filter.
const SHORTHAND_FILTERS: [&str; 3] = ["consumer", "share", "streams"];

/// Lists the groups that match the options.
pub(super) async fn run(session: &mut Session) -> Result<(), ToolError> {
    if session.tool == Tool::Groups {
        return list_all(session).await;
    }
    let states = states(session.tool, &session.options)?;
    let types = types(&session.options)?;
    let mut groups = tool_groups(session).await?;
    groups.retain(|group| {
        (states.is_empty() || group.state.is_some_and(|state| states.contains(&state)))
            && (types.is_empty() || types.contains(&type_of(group)))
    });
    let id = |group: &GroupListing| Cell::from(group.group_id.as_str());
    let state = |group: &GroupListing| Cell::from(group.state.map(GroupState::name));
    let (with_state, with_type) = (session.options.has("state"), session.options.has("type"));
    let longest = groups.iter().map(|group| group.group_id.chars().count()).max().unwrap_or(0).max(15);
    let mut table = match session.tool {
        Tool::Consumer if with_state || with_type => {
            let mut columns = vec![("GROUP", Width::Fixed(longest + 10))];
            columns.extend(with_type.then_some(("TYPE", Width::Fixed(20))));
            columns.extend(with_state.then_some(("STATE", Width::Fixed(20))));
            Table::new(&columns)
        }
        _ if with_state => Table::new(&[("GROUP", Width::Fixed(longest)), ("STATE", Width::Unpadded)]),
        _ => Table::new(&[("GROUP", Width::Unpadded)]),
    };
    for group in &groups {
        let type_cell = with_type.then(|| Cell::from(type_of(group).name()));
        table.row([Some(id(group)), type_cell, with_state.then(|| state(group))].into_iter().flatten());
    }
    if with_state || with_type {
        session.output.table(&table);
    } else {
        session.output.table_without_header(&table);
    }
    Ok(())
}

/// Validates the values of `--state` and `--type`.
pub(super) fn check(tool: Tool, options: &Options) -> Result<(), ToolError> {
    states(tool, options)?;
    types(options).map(|_| ())
}

/// Lists the groups of this tool's type.
pub(super) async fn tool_groups(session: &mut Session) -> Result<Vec<GroupListing>, ToolError> {
    let mut groups = session.admin.list_groups(&ListGroupsOptions::default()).await?;
    groups.retain(|group| session.tool.manages(type_of(group), &group.protocol));
    Ok(groups)
}

/// Returns the group's type. Brokers that do not report a type have only classic groups.
fn type_of(group: &GroupListing) -> GroupType {
    group.group_type.unwrap_or(GroupType::Classic)
}

fn states(tool: Tool, options: &Options) -> Result<BTreeSet<GroupState>, ToolError> {
    use GroupState::{Assigning, CompletingRebalance, Dead, Empty, NotReady, PreparingRebalance, Reconciling, Stable};
    let valid: &[GroupState] = match tool {
        Tool::Share => &[Empty, Stable, Dead],
        Tool::Streams => &[Empty, Reconciling, Dead, Assigning, NotReady, Stable],
        _ => &[PreparingRebalance, Empty, Assigning, Stable, CompletingRebalance, Dead, Reconciling],
    };
    let Some(list) = options.value("state") else { return Ok(BTreeSet::new()) };
    let parse = |name: &str| GroupState::parse(name).filter(|state| valid.contains(state));
    list.split(',').map(parse).collect::<Option<_>>().ok_or_else(|| {
        let valid: Vec<&str> = valid.iter().map(|state| state.name()).collect();
        ToolError::Usage(format!("Invalid state list '{list}'. Valid states are: {}", valid.join(", ")))
    })
}

fn types(options: &Options) -> Result<BTreeSet<GroupType>, ToolError> {
    let Some(list) = options.value("type") else { return Ok(BTreeSet::new()) };
    let parse = |name: &str| {
        GroupType::parse(name).filter(|group_type| [GroupType::Consumer, GroupType::Classic].contains(group_type))
    };
    list.split(',')
        .map(parse)
        .collect::<Option<_>>()
        .ok_or_else(|| ToolError::Usage(format!("Invalid types list '{list}'. Valid types are: Consumer, Classic")))
}

/// Validates the options of `kafka-groups`.
pub(super) fn check_kafka_groups(_: Tool, options: &Options) -> Result<Action, ToolError> {
    if !options.has("list") {
        return Err(ToolError::Usage("Command must include exactly one action: --list.".to_owned()));
    }
    let mut filters = SHORTHAND_FILTERS.iter().chain(&["group-type", "protocol"]).filter(|name| options.has(name));
    if let (Some(one), Some(other)) = (filters.next().filter(|name| SHORTHAND_FILTERS.contains(name)), filters.next()) {
        return Err(ToolError::Usage(format!("Option \"[{one}]\" can't be used with option \"[{other}]\"")));
    }
    group_type(options).map(|_| Action::List)
}

fn group_type(options: &Options) -> Result<Option<GroupType>, ToolError> {
    let parse = |name| {
        let group_type = GroupType::parse(name).filter(|group_type| *group_type != GroupType::Unknown);
        group_type.ok_or_else(|| ToolError::Usage("--group-type must be a valid group type.".to_owned()))
    };
    options.value("group-type").map(parse).transpose()
}

/// Lists groups of any type, as `kafka-groups` does.
async fn list_all(session: &mut Session) -> Result<(), ToolError> {
    let options = &session.options;
    let group_type = group_type(options)?;
    let protocol = options.value("protocol");
    let is_selected = |group: &GroupListing| {
        let kind = type_of(group);
        group_type.is_none_or(|filter| filter == kind)
            && protocol.is_none_or(|filter| filter == group.protocol)
            && (!options.has("consumer") || Tool::Consumer.manages(kind, &group.protocol))
            && (!options.has("share") || Tool::Share.manages(kind, &group.protocol))
            && (!options.has("streams") || Tool::Streams.manages(kind, &group.protocol))
    };
    let mut groups = session.admin.list_groups(&ListGroupsOptions::default()).await?;
    groups.retain(is_selected);
    // All columns have the width of the longest value in any column.
    let lengths = groups.iter().map(|group| group.group_id.chars().count().max(group.protocol.chars().count()));
    let width = Width::Fixed(lengths.max().unwrap_or(0).max(20));
    let mut table = Table::new(&[("GROUP", width), ("TYPE", width), ("PROTOCOL", width)]);
    for group in &groups {
        let cells = [group.group_id.as_str(), type_of(group).name(), group.protocol.as_str()];
        table.row(cells.map(Cell::from));
    }
    session.output.table(&table);
    Ok(())
}
