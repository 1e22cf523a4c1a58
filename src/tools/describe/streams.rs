//! The `--describe` output of `kafka-streams-groups`.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::CollectMap;
use streamkeeper_client::admin::{GroupDetails, GroupState, Tasks, TopicPartition, TopologyDescriptionStatus};

use super::{Offsets, View, coordinator_cell, join_sorted, offset_of};
use crate::command::Session;
use crate::output::Output;
use crate::style::Style;
use crate::table::{Cell, Table, Width};
use crate::{ToolError, topology};

pub(super) fn describe(
    output: &mut Output,
    group: &GroupDetails,
    view: View,
    verbose: bool,
    offsets: &mut Offsets,
) -> Result<(), ToolError> {
    let group_id = &group.group.group_id;
    match view {
        View::Topology => match &group.topology_description {
            TopologyDescriptionStatus::Available(description) => output.data(&topology::text(description)),
            TopologyDescriptionStatus::Failed => output.failure(format_args!(
                "The broker failed to fetch the topology description for streams group '{group_id}'. See the broker \
                 logs for details."
            )),
            _ => output.failure(format_args!("No topology description is stored for streams group '{group_id}'.")),
        },
        View::State => {
            if group.group.state == GroupState::Empty {
                match output.style() {
                    Style::Kafka => {
                        output.notice(format_args!("\nError: Streams group '{group_id}' has no active members."));
                    }
                    Style::Native => output.warning(no_members_message(group_id)),
                }
            }
            output.table(&state_table(group, verbose));
        }
        View::Members if group.members.is_empty() => output.warning(no_members_message(group_id)),
        View::Members => output.table(&members_table(group, verbose)),
        View::Offsets => {
            // Unlike Kafka's tool, show the offsets even if the group has no members. Users want to see where a
            // stopped application left off.
            if group.members.is_empty() {
                output.warning(no_members_message(group_id));
            }
            output.table(&self::offsets_table(group, verbose, offsets)?);
        }
    }
    Ok(())
}

fn no_members_message(group_id: &str) -> String {
    format!("Streams group '{group_id}' has no active members.")
}

/// Builds one row per source or repartition topic partition. Without a committed offset, lag is measured from the log
/// start offset.
fn offsets_table(group: &GroupDetails, verbose: bool, offsets: &mut Offsets) -> Result<Table, ToolError> {
    let group_id = group.group.group_id.as_str();
    let committed = offsets.take_committed(group_id)?;

    let mut columns =
        vec![("GROUP", Width::Longest(15)), ("TOPIC", Width::Longest(15)), ("PARTITION", Width::Fixed(10))];
    if verbose {
        columns.extend([("CURRENT-OFFSET", Width::Fixed(15)), ("LEADER-EPOCH", Width::Fixed(15))]);
        columns.extend([("LOG-END-OFFSET", Width::Fixed(15)), ("OFFSET-LAG", Width::Fixed(15))]);
    } else {
        columns.push(("OFFSET-LAG", Width::Unpadded));
    }
    let mut table = Table::new(&columns);
    for partition in offsets.sources.remove(group_id).unwrap_or_default() {
        let current = committed.get(&partition);
        let end = offset_of(&offsets.latest, &partition);
        let from = current.map(|current| current.offset).or_else(|| offset_of(&offsets.earliest, &partition));
        let lag = end.zip(from).map(|(end, from)| end.saturating_sub(from));
        let mut cells: Vec<Cell> = vec![group_id.into(), partition.topic.into(), partition.partition.into()];
        if verbose {
            let epoch = current.and_then(|current| current.leader_epoch);
            cells.extend([current.map(|current| current.offset).into(), epoch.into(), end.into()]);
        }
        cells.push(lag.into());
        table.row(cells);
    }
    Ok(table)
}

/// Returns the partitions of each group's source and repartition topics.
pub(super) async fn source_partitions(
    session: &mut Session,
    groups: &[GroupDetails],
) -> Result<BTreeMap<String, BTreeSet<TopicPartition>>, ToolError> {
    let topics: BTreeMap<&str, BTreeSet<&str>> =
        groups.iter().map(|group| (group.group.group_id.as_str(), source_topics(group))).collect_map();
    let names: BTreeSet<&str> = topics.values().flatten().copied().collect();
    let described = session.admin.describe_topics(&Vec::from_iter(names)).await?;

    let mut by_group = BTreeMap::new();
    for (group_id, topics) in topics {
        let mut partitions = BTreeSet::new();
        for topic in topics {
            let Some(Ok(description)) = described.get(topic) else { continue };
            partitions.extend(description.partitions.keys().map(|index| TopicPartition::new(topic, *index)));
        }
        by_group.insert(group_id.to_owned(), partitions);
    }
    Ok(by_group)
}

fn source_topics(group: &GroupDetails) -> BTreeSet<&str> {
    let mut topics = BTreeSet::new();
    for subtopology in group.topology.iter().flat_map(|topology| &topology.subtopologies) {
        topics.extend(subtopology.source_topics.iter().map(String::as_str));
        topics.extend(subtopology.repartition_source_topics.iter().map(|topic| topic.name.as_str()));
    }
    topics
}

fn members_table(group: &GroupDetails, verbose: bool) -> Table {
    let mut columns = vec![("GROUP", Width::Longest(15))];
    if verbose {
        columns.extend([("TARGET-ASSIGNMENT-EPOCH", Width::Fixed(25)), ("TOPOLOGY-EPOCH", Width::Fixed(14))]);
    }
    columns.push(("MEMBER", Width::Longest(15)));
    if verbose {
        columns.extend([("MEMBER-PROTOCOL", Width::Fixed(15)), ("MEMBER-EPOCH", Width::Fixed(15))]);
    }
    columns.extend([
        ("PROCESS", Width::Longest(15)),
        ("CLIENT-ID", Width::Longest(15)),
        ("ASSIGNMENTS", Width::Unpadded),
    ]);
    let mut table = Table::new(&columns);
    for member in &group.members {
        let streams = member.streams.clone().unwrap_or_default();
        let mut cells: Vec<Cell> = vec![group.group.group_id.as_str().into()];
        if verbose {
            cells.extend([group.assignment_epoch.into(), streams.topology_epoch.into()]);
        }
        cells.push(member.member_id.as_str().into());
        let mut tasks = format_tasks(&streams.tasks, "");
        if verbose {
            let protocol = if member.is_classic == Some(true) { "classic" } else { "streams" };
            cells.extend([protocol.into(), member.member_epoch.into()]);
            tasks += &self::format_tasks(&streams.target_tasks, "TARGET-");
        }
        cells.extend([streams.process_id.into(), member.client_id.as_str().into(), tasks.into()]);
        table.row(cells);
    }
    table
}

/// Formats tasks as `ACTIVE: 0:[0,2]; 1:[0,2]; `, including the trailing space.
fn format_tasks(tasks: &Tasks, prefix: &str) -> String {
    let mut parts = Vec::new();
    for (role, tasks) in [("ACTIVE", &tasks.active), ("STANDBY", &tasks.standby), ("WARMUP", &tasks.warmup)] {
        if tasks.values().any(|partitions| !partitions.is_empty()) {
            parts.push(format!("{prefix}{role}: "));
        }
        for (id, partitions) in tasks.iter().filter(|(_, partitions)| !partitions.is_empty()) {
            parts.push(format!("{id}:[{}]; ", join_sorted(partitions)));
        }
    }
    parts.concat()
}

fn state_table(group: &GroupDetails, verbose: bool) -> Table {
    let mut columns = vec![("GROUP", Width::Longest(15)), ("COORDINATOR (ID)", Width::Longest(25))];
    columns.extend([("ASSIGNOR", Width::Longest(15)), ("STATE", Width::Fixed(25))]);
    if verbose {
        columns.extend([("GROUP-EPOCH", Width::Fixed(15)), ("TARGET-ASSIGNMENT-EPOCH", Width::Fixed(25))]);
    }
    columns.push(("#MEMBERS", Width::Unpadded));
    let mut table = Table::new(&columns);
    let mut cells: Vec<Cell> = vec![group.group.group_id.as_str().into(), coordinator_cell(group, " ")];
    cells.extend([group.assignor.as_str().into(), group.group.state.name().into()]);
    if verbose {
        cells.extend([group.group_epoch.into(), group.assignment_epoch.into()]);
    }
    cells.push(group.members.len().into());
    table.row(cells);
    table
}
