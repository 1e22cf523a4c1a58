//! The `--describe` output of `kafka-consumer-groups`.

use std::collections::BTreeSet;

use streamkeeper_client::admin::{GroupDetails, GroupState, MemberDetails, TopicPartition};

use super::{Offsets, View, assigned_partitions, assignment_cell, coordinator_cell, offset_of, partition_count};
use crate::output::Output;
use crate::table::{Cell, Table, Width};
use crate::{GroupTool, ToolError};

pub(super) fn describe(
    output: &mut Output,
    group: &GroupDetails,
    view: View,
    verbose: bool,
    offsets: &mut Offsets,
) -> Result<(), ToolError> {
    let table = match view {
        View::Members => Some(members_table(group, verbose)),
        View::State => Some(state_table(group, verbose)),
        View::Offsets | View::Topology => offsets_table(output, group, verbose, offsets)?,
    };
    let group_id = &group.group.group_id;
    match group.group.state {
        GroupState::Empty => {
            output.warning(format_args!("\nConsumer group '{group_id}' has no active members."));
        }
        GroupState::Stable | GroupState::Unknown => {}
        _ => output.warning(format_args!("\nWarning: Consumer group '{group_id}' is rebalancing.")),
    }
    if let Some(table) = table {
        output.table_after_blank(&table);
    }
    Ok(())
}

/// Builds one row per partition: first the assigned partitions, then the unassigned ones that have a committed offset.
fn offsets_table(
    output: &mut Output,
    group: &GroupDetails,
    verbose: bool,
    offsets: &mut Offsets,
) -> Result<Option<Table>, ToolError> {
    let group_id = group.group.group_id.as_str();
    let committed = offsets.take_committed(group_id)?;
    let mut members: Vec<&MemberDetails> = group.members.iter().collect();
    members.sort_by_key(|member| std::cmp::Reverse(partition_count(&member.assignment)));
    let mut rows: Vec<(TopicPartition, Option<&MemberDetails>)> = Vec::new();
    for member in members {
        rows.extend(assigned_partitions(&member.assignment).into_iter().map(|partition| (partition, Some(member))));
    }
    let owned: BTreeSet<TopicPartition> = rows.iter().map(|(partition, _)| partition.clone()).collect();
    let unowned = committed.keys().filter(|partition| !owned.contains(partition));
    rows.extend(unowned.map(|partition| (partition.clone(), None)));
    if rows.is_empty() {
        if !GroupTool::Consumer.manages(group.group.group_type, &group.protocol) {
            output.warning(format_args!("\nGroup '{group_id}' has no offsets. Its protocol is '{}'.", group.protocol));
        }
        return Ok(None);
    }
    if owned.iter().any(|partition| !committed.contains_key(partition)) {
        output.note("\nThe lag is unknown (-) where the group has not committed an offset yet.");
    }

    let mut columns =
        vec![("GROUP", Width::Longest(15)), ("TOPIC", Width::Longest(15)), ("PARTITION", Width::Fixed(10))];
    if verbose {
        columns.push(("LEADER-EPOCH", Width::Fixed(15)));
    }
    columns.extend([("CURRENT-OFFSET", Width::Fixed(15)), ("LOG-END-OFFSET", Width::Fixed(15))]);
    columns.extend([("LAG", Width::Fixed(15)), ("CONSUMER-ID", Width::Longest(15)), ("HOST", Width::Longest(15))]);
    columns.push(("CLIENT-ID", Width::Unpadded));
    let mut table = Table::new(&columns);
    for (partition, member) in rows {
        let current = committed.get(&partition);
        let end = offset_of(&offsets.latest, &partition);
        let lag = current.zip(end).map(|(current, end)| end.saturating_sub(current.offset));
        let epoch = current.and_then(|current| current.leader_epoch);
        let mut cells: Vec<Cell> = vec![group_id.into(), partition.topic.into(), partition.partition.into()];
        if verbose {
            cells.push(epoch.into());
        }
        cells.extend([current.map(|current| current.offset).into(), end.into(), lag.into()]);
        cells.extend([
            member.map(|member| member.member_id.as_str()).into(),
            member.map(|member| member.host.as_str()).into(),
            member.map(|member| member.client_id.as_str()).into(),
        ]);
        table.row(cells);
    }
    Ok(Some(table))
}

fn members_table(group: &GroupDetails, verbose: bool) -> Table {
    let has_static = group.members.iter().any(|member| member.instance_id.is_some());
    let has_classic = verbose && group.members.iter().any(|member| member.is_classic == Some(true));
    let mut columns = vec![("GROUP", Width::Longest(15)), ("CONSUMER-ID", Width::Longest(15))];
    if has_static {
        columns.push(("GROUP-INSTANCE-ID", Width::Longest(17)));
    }
    columns.extend([("HOST", Width::Longest(15)), ("CLIENT-ID", Width::Longest(15))]);
    if verbose {
        columns.extend([("#PARTITIONS", Width::Fixed(15)), ("CURRENT-EPOCH", Width::Fixed(15))]);
        columns.extend([("CURRENT-ASSIGNMENT", Width::Longest(20)), ("TARGET-EPOCH", Width::Fixed(15))]);
        columns.push(("TARGET-ASSIGNMENT", Width::Longest(20)));
        if has_classic {
            columns.push(("UPGRADED", Width::Unpadded));
        }
    } else {
        // One character wider than in verbose mode, to match Kafka's output.
        columns.push(("#PARTITIONS", Width::Fixed(16)));
    }
    let mut table = Table::new(&columns);
    for member in &group.members {
        let mut cells: Vec<Cell> = vec![group.group.group_id.as_str().into(), member.member_id.as_str().into()];
        if has_static {
            cells.push(member.instance_id.as_deref().into());
        }
        cells.extend([member.host.as_str().into(), member.client_id.as_str().into()]);
        cells.push(partition_count(&member.assignment).into());
        if verbose {
            cells.extend([member.member_epoch.into(), assignment_cell(&member.assignment)]);
            match &member.target_assignment {
                Some(target) => cells.extend([group.assignment_epoch.into(), assignment_cell(target)]),
                None => cells.extend([Cell::Missing, Cell::Missing]),
            }
            if has_classic {
                let is_upgraded = member.is_classic.map(|is_classic| !is_classic);
                cells.push(is_upgraded.map(|is_upgraded| is_upgraded.to_string()).into());
            }
        }
        table.row(cells);
    }
    table
}

fn state_table(group: &GroupDetails, verbose: bool) -> Table {
    let mut columns = vec![("GROUP", Width::Longest(15)), ("COORDINATOR (ID)", Width::Longest(25))];
    columns.extend([("ASSIGNMENT-STRATEGY", Width::Fixed(20)), ("STATE", Width::Fixed(20))]);
    if verbose {
        columns.extend([("GROUP-EPOCH", Width::Fixed(15)), ("TARGET-ASSIGNMENT-EPOCH", Width::Fixed(25))]);
    }
    columns.push(("#MEMBERS", Width::Unpadded));
    let mut table = Table::new(&columns);
    let mut cells: Vec<Cell> = vec![group.group.group_id.as_str().into(), coordinator_cell(group, "  ")];
    let assignor = Some(group.assignor.as_str()).filter(|assignor| !assignor.is_empty());
    cells.extend([assignor.into(), group.group.state.name().into()]);
    if verbose {
        cells.extend([group.group_epoch.into(), group.assignment_epoch.into()]);
    }
    cells.push(group.members.len().into());
    table.row(cells);
    table
}
