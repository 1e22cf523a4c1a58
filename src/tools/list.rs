//! `--list`: lists groups, optionally filtered by state, type or protocol.

use std::collections::BTreeSet;

use streamkeeper_client::admin::{GroupState, GroupType, ListGroupsOptions};

use super::command::Session;
use super::group_lookup::type_of;
use super::group_options::{CONSUMER, GROUP_TYPE, PROTOCOL, SHARE, STATE, STREAMS, TYPE};
use super::options::Options;
use super::table::{Cell, Table, Width};
use super::{GroupTool, ToolError};

/// Lists the groups that match the options.
pub(super) async fn run(session: &mut Session) -> Result<(), ToolError> {
    if session.tool == GroupTool::Groups {
        return list_all(session).await;
    }
    let states = states(session.tool, &session.options)?;
    let types = types(&session.options)?;
    let mut groups = session.list_groups().await?;
    if !states.is_empty() {
        groups.retain(|group| group.state.is_some_and(|state| states.contains(&state)));
    }
    if !types.is_empty() {
        groups.retain(|group| types.contains(&type_of(group)));
    }

    let with_state = session.options.has(STATE);
    let with_type = session.options.has(TYPE);
    let longest = groups.iter().map(|group| group.group_id.chars().count()).max().unwrap_or(0).max(15);
    let mut table = match session.tool {
        GroupTool::Consumer if with_state || with_type => {
            let mut columns = vec![("GROUP", Width::Fixed(longest + 10))];
            if with_type {
                columns.push(("TYPE", Width::Fixed(20)));
            }
            if with_state {
                columns.push(("STATE", Width::Fixed(20)));
            }
            Table::new(&columns)
        }
        _ if with_state => Table::new(&[("GROUP", Width::Fixed(longest)), ("STATE", Width::Unpadded)]),
        _ => Table::new(&[("GROUP", Width::Unpadded)]),
    };
    for group in &groups {
        let mut cells = vec![Cell::from(group.group_id.as_str())];
        if with_type {
            cells.push(type_of(group).name().into());
        }
        if with_state {
            cells.push(group.state.map(GroupState::name).into());
        }
        table.row(cells);
    }
    if with_state || with_type {
        session.output.table(&table);
    } else {
        session.output.table_without_header(&table);
    }
    Ok(())
}

/// Validates the values of the filters.
pub(super) fn check(tool: GroupTool, options: &Options) -> Result<(), ToolError> {
    states(tool, options)?;
    types(options)?;
    group_type(options)?;
    Ok(())
}

fn states(tool: GroupTool, options: &Options) -> Result<BTreeSet<GroupState>, ToolError> {
    use GroupState::{Assigning, CompletingRebalance, Dead, Empty, NotReady, PreparingRebalance, Reconciling, Stable};
    let valid: &[GroupState] = match tool {
        GroupTool::Share => &[Empty, Stable, Dead],
        GroupTool::Streams => &[Empty, Reconciling, Dead, Assigning, NotReady, Stable],
        _ => &[PreparingRebalance, Empty, Assigning, Stable, CompletingRebalance, Dead, Reconciling],
    };
    let Some(list) = options.value(STATE) else { return Ok(BTreeSet::new()) };
    let parse = |name: &str| GroupState::parse(name).filter(|state| valid.contains(state));
    list.split(',').map(parse).collect::<Option<_>>().ok_or_else(|| {
        let valid: Vec<&str> = valid.iter().map(|state| state.name()).collect();
        ToolError::Usage(format!("Invalid state list '{list}'. Valid states are: {}", valid.join(", ")))
    })
}

fn types(options: &Options) -> Result<BTreeSet<GroupType>, ToolError> {
    let Some(list) = options.value(TYPE) else { return Ok(BTreeSet::new()) };
    let parse = |name: &str| {
        GroupType::parse(name).filter(|group_type| [GroupType::Consumer, GroupType::Classic].contains(group_type))
    };
    list.split(',')
        .map(parse)
        .collect::<Option<_>>()
        .ok_or_else(|| ToolError::Usage(format!("Invalid types list '{list}'. Valid types are: Consumer, Classic")))
}

fn group_type(options: &Options) -> Result<Option<GroupType>, ToolError> {
    let Some(name) = options.value(GROUP_TYPE) else { return Ok(None) };
    match GroupType::parse(name) {
        None | Some(GroupType::Unknown) => Err(ToolError::Usage("--group-type must be a valid group type.".to_owned())),
        Some(group_type) => Ok(Some(group_type)),
    }
}

/// Lists groups of any type, as `kafka-groups` does.
async fn list_all(session: &mut Session) -> Result<(), ToolError> {
    let options = &session.options;
    let group_type = group_type(options)?;
    let mut groups = session.admin.list_groups(&ListGroupsOptions::default()).await?;
    if let Some(group_type) = group_type {
        groups.retain(|group| type_of(group) == group_type);
    }
    if let Some(protocol) = options.value(PROTOCOL) {
        groups.retain(|group| group.protocol == protocol);
    }
    for (option, tool) in [(CONSUMER, GroupTool::Consumer), (SHARE, GroupTool::Share), (STREAMS, GroupTool::Streams)] {
        if options.has(option) {
            groups.retain(|group| tool.manages(type_of(group), &group.protocol));
        }
    }
    // All columns have the width of the longest group ID or protocol.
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
