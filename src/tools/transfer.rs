//! `streamkeeper groups copy-offsets` and `import-offsets`: set a group's offsets from another group or from a file.
//!
//! Unlike a reset, these commands never clamp an offset. An out-of-range offset is an error, and no offsets are
//! changed.

use std::collections::BTreeMap;

use super::command::Session;
use super::csv::{GroupOffsets, Rows, read_offsets};
use super::group_lookup::{check_inactive, not_found};
use super::reset::{print, read_file, set_offsets};
use super::reset_scope::OffsetsByPartition;
use super::scope::parse_topics;
use super::{GroupTool, ToolError, mirror};
use crate::client::admin::TopicPartition;

/// The maximum number of new groups that a warning lists by name.
const NEW_GROUPS_LISTED: usize = 10;

/// Copies the offsets of one group to another.
pub(super) async fn copy(session: &mut Session) -> Result<(), ToolError> {
    if mirror::options::has_target(&session.options) {
        return mirror::copy(session).await;
    }

    let from = session.options.value("from").expect("the rules require --from").to_owned();
    let to = session.options.value("to").expect("the rules require --to without a target cluster").to_owned();
    let topics = parse_topics(session.options.values("topic"))?;
    let described = session.describe(&[from.clone(), to.clone()]).await?;
    let mut groups = described.into_iter().map(|(_, details)| details);
    let source = groups.next().flatten().ok_or_else(|| not_found(&from))?;
    let target = groups.next().flatten();
    session.tool = GroupTool::for_group(&source);
    if let Some(target) = &target {
        session.check_type(target)?;
    }
    check_inactive(&to, target.as_ref())?;

    let current = session.current_offsets_of(&from).await?;
    let mut offsets: BTreeMap<TopicPartition, i64> = BTreeMap::new();
    for (partition, offset) in current {
        // A share group has no offset in a partition that it has not started reading.
        if let Some(offset) = offset {
            offsets.insert(partition, offset);
        }
    }
    if !topics.is_empty() {
        let selected = session.partitions_of(&topics).await?;
        offsets.retain(|partition, _| selected.contains(partition));
    }
    if offsets.is_empty() {
        return Err(ToolError::failed(format!("Group {from} has no offsets to copy")));
    }
    let log_offsets = session.partition_offsets(&offsets.keys().cloned().collect(), None).await?;
    check_offsets(&log_offsets, &offsets, |_| format!("group {from}"))?;
    apply(session, vec![(session.tool, GroupOffsets { group_id: to, offsets })]).await
}

/// Imports offsets from a file.
pub(super) async fn import(session: &mut Session) -> Result<(), ToolError> {
    let file = session.options.value("file").expect("the rules require the file").to_owned();
    let rows: Rows = read_offsets(&file, &read_file(&file)?, session.options.values("group"))?;
    if rows.is_empty() {
        session.output.warning(format_args!("WARN {file} contains no offsets; nothing was imported."));
    }

    let group_ids: Vec<String> = rows.keys().cloned().collect();
    let described = session.describe(&group_ids).await?;

    let partitions = rows.values().flat_map(BTreeMap::keys).cloned().collect();
    let log_offsets = session.partition_offsets(&partitions, None).await?;

    let mut new_groups = Vec::new();
    let mut planned = Vec::new();
    for ((group_id, group_rows), (_, details)) in rows.into_iter().zip(described) {
        check_inactive(&group_id, details.as_ref())?;
        if details.is_none() {
            new_groups.push(format!("'{group_id}'"));
        }
        // Committing offsets for an unknown group creates a simple consumer group.
        let tool = details.as_ref().map_or(GroupTool::Consumer, GroupTool::for_group);
        let offsets = group_rows.iter().map(|(partition, row)| (partition.clone(), row.offset)).collect();
        let line = |partition: &TopicPartition| group_rows.get(partition).map_or(0, |row| row.line);
        check_offsets(&log_offsets, &offsets, |partition| format!("{file}, line {}", line(partition)))?;
        planned.push((tool, GroupOffsets { group_id, offsets }));
    }
    if session.options.values("group").is_empty() {
        warn_new_groups(session, &new_groups);
    }
    apply(session, planned).await
}

/// Warns about groups in the file that do not exist yet, because a misspelled ID would silently create a new group.
fn warn_new_groups(session: &mut Session, new_groups: &[String]) {
    let (listed, others) = new_groups.split_at(new_groups.len().min(NEW_GROUPS_LISTED));
    if !listed.is_empty() {
        let suffix = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        session.output.warning(format_args!("WARN Groups that did not exist before: {}{suffix}.", listed.join(", ")));
    }
}

/// Rejects offsets that are outside the log. `location` describes an offset's origin for the error message.
fn check_offsets(
    log_offsets: &OffsetsByPartition,
    offsets: &BTreeMap<TopicPartition, i64>,
    location: impl Fn(&TopicPartition) -> String,
) -> Result<(), ToolError> {
    for (partition, offset) in offsets {
        let reason = match log_offsets.get(partition) {
            None => "does not exist".to_owned(),
            Some(bounds) if (bounds.earliest..=bounds.latest).contains(offset) => continue,
            Some(bounds) => format!("has offsets {} to {}, not {offset}", bounds.earliest, bounds.latest),
        };
        return Err(ToolError::failed(format!("{}: partition {partition} {reason}", location(partition))));
    }
    Ok(())
}

async fn apply(session: &mut Session, planned: Vec<(GroupTool, GroupOffsets)>) -> Result<(), ToolError> {
    let mut groups = Vec::new();
    for (tool, group) in planned {
        session.tool = tool;
        if !session.options.has("dry-run") {
            set_offsets(session, &group).await?;
        }
        groups.push(group);
    }
    print(session, &groups);
    Ok(())
}
