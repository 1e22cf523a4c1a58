//! The `--describe` output of `kafka-share-groups`.

use streamkeeper_client::admin::{GroupDetails, GroupState};

use super::{Offsets, View, assignment_cell, coordinator_cell, partition_count};
use crate::ToolError;
use crate::output::Output;
use crate::table::{Cell, Table, Width};

pub(super) fn describe(
    output: &mut Output,
    group: &GroupDetails,
    view: View,
    verbose: bool,
    offsets: &mut Offsets,
) -> Result<(), ToolError> {
    let group_id = &group.group.group_id;
    if matches!(view, View::Members | View::State) && group.group.state == GroupState::Empty {
        output.warning(format_args!("\nShare group '{group_id}' has no active members."));
    }
    match view {
        View::State => output.table_after_blank(&state_table(group, verbose)),
        View::Members if group.members.is_empty() => {}
        View::Members => output.table_after_blank(&members_table(group, verbose)),
        View::Offsets | View::Topology => match self::offsets_table(group, verbose, offsets)? {
            Some(table) => output.table_after_blank(&table),
            None => output.notice(format_args!("\nShare group '{group_id}' has no offset information.")),
        },
    }
    Ok(())
}

fn offsets_table(group: &GroupDetails, verbose: bool, offsets: &mut Offsets) -> Result<Option<Table>, ToolError> {
    let group_id = group.group.group_id.as_str();
    let offsets = offsets.share.remove(group_id).transpose()?.unwrap_or_default();
    if offsets.is_empty() {
        return Ok(None);
    }
    let mut columns =
        vec![("GROUP", Width::Longest(15)), ("TOPIC", Width::Longest(15)), ("PARTITION", Width::Fixed(10))];
    if verbose {
        columns.push(("LEADER-EPOCH", Width::Fixed(13)));
    }
    columns.extend([("START-OFFSET", Width::Fixed(13)), ("LAG", Width::Unpadded)]);
    let mut table = Table::new(&columns);
    for (partition, offset) in &offsets {
        let mut cells: Vec<Cell> = vec![group_id.into(), partition.topic.as_str().into(), partition.partition.into()];
        if verbose {
            cells.push(offset.leader_epoch.into());
        }
        cells.extend([offset.start_offset.into(), offset.lag.into()]);
        table.row(cells);
    }
    Ok(Some(table))
}

fn members_table(group: &GroupDetails, verbose: bool) -> Table {
    let mut columns = vec![("GROUP", Width::Longest(15)), ("CONSUMER-ID", Width::Longest(15))];
    columns.extend([("HOST", Width::Longest(15)), ("CLIENT-ID", Width::Longest(15))]);
    columns.push(("#PARTITIONS", Width::Fixed(12)));
    if verbose {
        columns.push(("MEMBER-EPOCH", Width::Fixed(13)));
    }
    columns.push(("ASSIGNMENT", Width::Unpadded));
    let mut table = Table::new(&columns);
    for member in &group.members {
        let mut cells: Vec<Cell> = vec![group.group.group_id.as_str().into(), member.member_id.as_str().into()];
        cells.extend([member.host.as_str().into(), member.client_id.as_str().into()]);
        cells.push(partition_count(&member.assignment).into());
        if verbose {
            cells.push(member.member_epoch.into());
        }
        cells.push(assignment_cell(&member.assignment));
        table.row(cells);
    }
    table
}

fn state_table(group: &GroupDetails, verbose: bool) -> Table {
    let mut columns = vec![("GROUP", Width::Longest(15)), ("COORDINATOR (ID)", Width::Longest(25))];
    columns.push(("STATE", Width::Fixed(15)));
    if verbose {
        columns.extend([("GROUP-EPOCH", Width::Fixed(12)), ("ASSIGNMENT-EPOCH", Width::Fixed(17))]);
    }
    columns.push(("#MEMBERS", Width::Unpadded));
    let mut table = Table::new(&columns);
    let mut cells: Vec<Cell> = vec![group.group.group_id.as_str().into(), coordinator_cell(group, "  ")];
    cells.push(group.group.state.name().into());
    if verbose {
        cells.extend([group.group_epoch.into(), group.assignment_epoch.into()]);
    }
    cells.push(group.members.len().into());
    table.row(cells);
    table
}
