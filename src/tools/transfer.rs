//! `streamkeeper groups copy-offsets`, `export-offsets` and `import-offsets`: carry offsets between groups and files.
//!
//! An out-of-range offset is an error, and no offsets are changed.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use streamkeeper_base::types::CollectMap;
use streamkeeper_client::admin::{Admin, CommittedOffset, OffsetChange, Offsets, TopicPartition};

use super::command::Session;
use super::common_options::{GROUP, TOPIC};
use super::csv::{GroupOffsets, Rows, read_offsets, write_offsets};
use super::group_lookup::{check_inactive, not_found};
use super::group_options::{DRY_RUN, FILE, FROM, TO};
use super::holds::RunningReset;
use super::internal_topics::is_named_internal;
use super::output::Format;
use super::reset::{print, read_file};
use super::reset_scope::OffsetsByPartition;
use super::scope::{TopicArgument, parse_topics};
use super::stop_signals::until_signal;
use super::{GroupTool, ToolError};

/// The maximum number of new groups that a warning lists by name.
const NEW_GROUPS_LISTED: usize = 10;

/// Copies the offsets of one group to another.
pub(super) async fn copy(session: &mut Session) -> Result<(), ToolError> {
    let from = session.options.value(FROM).expect("the rules require --from").to_owned();
    let to = session.options.value(TO).expect("the rules require --to without a target cluster").to_owned();
    let topics = parse_topics(session.options.values(TOPIC))?;
    let described = session.describe(&[from.clone(), to.clone()]).await?;
    let mut groups = described.into_iter().map(|(_, details)| details);
    let source = groups.next().flatten().ok_or_else(|| not_found(&from))?;
    let target = groups.next().flatten();
    session.tool = GroupTool::for_group(&source);
    if let Some(target) = &target {
        // All types except share groups have committed offsets. A copy of a streams group starts as a classic group.
        let target_tool = GroupTool::for_group(target);
        if session.tool != GroupTool::Share && target_tool != GroupTool::Share {
            session.tool = target_tool;
        }
        session.check_type(target)?;
    }
    check_inactive(&to, target.as_ref())?;

    let is_share_group = session.tool == GroupTool::Share;
    let offsets = session.admin.group_offsets(&from, is_share_group).await?;
    let mut kept = session.admin.group_offsets(&to, is_share_group).await?;
    kept.retain(|partition, _| !offsets.contains_key(partition));
    if topics.is_empty() {
        warn_repartition_topics(session, &offsets, [from.as_str(), to.as_str()]);
    } else {
        kept.retain(|partition, _| topics.iter().any(|topic| topic.selects(partition)));
    }
    let offsets = select(session, &from, offsets, &topics).await?;
    // The target would skip records of a copied topic that the source has not read.
    let copied_topics: BTreeSet<&str> = offsets.keys().map(|partition| partition.topic.as_str()).collect();
    if let Some(partition) = kept.keys().find(|partition| copied_topics.contains(partition.topic.as_str())) {
        return Err(ToolError::failed(format!(
            "partition {partition}: {to} has an offset, but {from} has none; delete that offset, or name the \
             partitions to copy with --topic"
        )));
    }
    let log_offsets = session.partition_offsets(&offsets.keys().cloned().collect(), None).await?;
    check_offsets(&log_offsets, &offsets, |_| format!("group {from}"))?;
    session.check_has_no_state(&source).await?;
    session.check_state_follows(target.as_ref(), offsets.iter().map(|(it, to)| (it, Some(to.offset))), &[]).await?;
    for (partition, CommittedOffset { offset, .. }) in kept {
        session.output.warning(format_args!("WARN {partition}: {from} has no offset, so {to} keeps offset {offset}."));
    }
    apply(session, &[OffsetChange { group_id: to, is_share_group, set: offsets, ..OffsetChange::default() }]).await
}

/// Returns the offsets that `topics` selects, or all without it. Each named topic or partition must have an offset.
pub(super) async fn select(
    session: &mut Session,
    group_id: &str,
    mut offsets: Offsets,
    topics: &[TopicArgument],
) -> Result<Offsets, ToolError> {
    if !topics.is_empty() {
        let selected = session.partitions_of(topics).await?;
        offsets.retain(|partition, _| selected.contains(partition));
    }
    let missing = |what: &str| Err(ToolError::failed(format!("Group {group_id} has no offsets{what}")));
    for argument in topics {
        let mut named = argument.partitions.iter().map(|index| TopicPartition::new(&argument.topic, *index));
        if let Some(partition) = named.find(|partition| !offsets.contains_key(partition)) {
            return missing(&format!(" in partition {partition}"));
        }
        if !offsets.keys().any(|partition| argument.selects(partition)) {
            return missing(&format!(" in topic {}", argument.topic));
        }
    }
    if offsets.is_empty() { missing("") } else { Ok(offsets) }
}

/// Warns about the repartition topics of either group. Their offsets are still copied, because a deleted group that is
/// restored without them would repeat records.
fn warn_repartition_topics(session: &mut Session, offsets: &Offsets, group_ids: [&str; 2]) {
    let topics: BTreeSet<&str> = offsets.keys().map(|partition| partition.topic.as_str()).collect();
    for topic in topics {
        // A changelog with a committed offset is an input.
        if !topic.ends_with("-changelog") && group_ids.iter().any(|id| is_named_internal(topic, id)) {
            session.output.warning(format_args!(
                "WARN {topic} looks like a repartition topic. Rewinding it with the input replays each record twice, and \
                 a new application.id does not read it. To copy only the input topics, use --topic."
            ));
        }
    }
}

/// Prints a group's offsets as CSV, or as JSON if that is requested.
pub(super) async fn export(session: &mut Session) -> Result<(), ToolError> {
    let group_id = session.options.value(GROUP).expect("the rules require the group").to_owned();
    let topics = parse_topics(session.options.values(TOPIC))?;
    let details = session.describe_one(&group_id).await?.ok_or_else(|| not_found(&group_id))?;
    let offsets = session.admin.group_offsets(&group_id, GroupTool::for_group(&details) == GroupTool::Share).await?;
    let offsets = select(session, &group_id, offsets, &topics).await?;
    let offsets = offsets.into_iter().map(|(partition, committed)| (partition, committed.offset)).collect_map();
    if session.output.format() == Format::Json {
        for (TopicPartition { topic, partition }, offset) in offsets {
            session.output.object(json!({"group": group_id, "topic": topic, "partition": partition, "offset": offset}));
        }
    } else {
        let csv = write_offsets(&[GroupOffsets { group_id, offsets }], false, session.options.style);
        // Only Kafka's format ends with a blank line.
        session.output.data(csv.strip_suffix('\n').unwrap_or(&csv));
    }
    Ok(())
}

/// Imports offsets from a file.
pub(super) async fn import(session: &mut Session) -> Result<(), ToolError> {
    let file = session.options.value(FILE).expect("the rules require the file").to_owned();
    let rows: Rows = read_offsets(&file, &read_file(&file)?, session.options.values(GROUP), session.options.style)?;
    if rows.is_empty() {
        return Err(ToolError::failed(format!("{file} contains no offsets")));
    }

    let group_ids: Vec<String> = rows.keys().cloned().collect();
    let described = session.describe(&group_ids).await?;

    let partitions = rows.values().flat_map(BTreeMap::keys).cloned().collect();
    let log_offsets = session.partition_offsets(&partitions, None).await?;

    let mut new_groups = Vec::new();
    let (mut planned, mut running) = (Vec::new(), Vec::new());
    for ((group_id, group_rows), (_, details)) in rows.into_iter().zip(described) {
        if details.is_none() {
            new_groups.push(format!("'{group_id}'"));
        }
        // Committing offsets for an unknown group creates a simple consumer group.
        session.tool = details.as_ref().map_or(GroupTool::Consumer, GroupTool::for_group);
        let offsets = group_rows
            .iter()
            .map(|(partition, row)| (partition.clone(), CommittedOffset::new(row.offset)))
            .collect_map();
        let line = |partition: &TopicPartition| group_rows.get(partition).map_or(0, |row| row.line);
        check_offsets(&log_offsets, &offsets, |partition| format!("{file}, line {}", line(partition)))?;
        let is_share_group = session.tool == GroupTool::Share;
        let is_dry_run = session.options.has(DRY_RUN);
        let reset = if is_dry_run { None } else { RunningReset::of(details.as_ref(), offsets.keys())? };
        if !is_dry_run {
            session
                .check_state_follows(details.as_ref(), offsets.iter().map(|(it, to)| (it, Some(to.offset))), &[])
                .await?;
        }
        let may_have_members = is_dry_run || reset.is_some();
        running.extend(reset);
        planned.push(OffsetChange { group_id, is_share_group, may_have_members, set: offsets, delete: Vec::new() });
    }
    if session.options.values(GROUP).is_empty() {
        warn_new_groups(session, &new_groups);
    }
    session.while_paused(&running, async |session| apply(session, &planned).await).await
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
    offsets: &Offsets,
    location: impl Fn(&TopicPartition) -> String,
) -> Result<(), ToolError> {
    for (partition, CommittedOffset { offset, .. }) in offsets {
        let reason = match log_offsets.get(partition) {
            None => "does not exist".to_owned(),
            Some(bounds) if (bounds.earliest..=bounds.latest).contains(offset) => continue,
            Some(bounds) => format!("has offsets {} to {}, not {offset}", bounds.earliest, bounds.latest),
        };
        return Err(ToolError::failed(format!("{}: partition {partition} {reason}", location(partition))));
    }
    Ok(())
}

async fn apply(session: &mut Session, changes: &[OffsetChange]) -> Result<(), ToolError> {
    check_and_write(&mut session.admin, changes, session.options.has(DRY_RUN)).await?;
    let rows = changes.iter().map(|OffsetChange { group_id, set, .. }| GroupOffsets {
        group_id: group_id.clone(),
        offsets: set.iter().map(|(partition, committed)| (partition.clone(), committed.offset)).collect_map(),
    });
    print(session, &rows.collect::<Vec<_>>());
    Ok(())
}

/// Checks all changes, and then writes and verifies each. They must be sorted by group id.
pub(super) async fn check_and_write(
    admin: &mut Admin,
    changes: &[OffsetChange],
    is_dry_run: bool,
) -> Result<(), ToolError> {
    for change in changes {
        change.check(admin).await.map_err(|error| ToolError::failed(format!("{error}. Nothing was changed.")))?;
    }
    if is_dry_run {
        return Ok(());
    }
    let mut current = "";
    let written = until_signal(async {
        for change in changes {
            current = &change.group_id;
            change.apply(admin).await.map_err(|error| error.to_string())?;
        }
        Ok::<_, String>(())
    });
    written.await.map_err(|reason| {
        let others = if changes.len() > 1 { ", and the groups that sort before it have all theirs" } else { "" };
        ToolError::failed(format!(
            "{reason}. Group {current} may have some of its new offsets{others}. To finish, remove the cause and \
             run the command again."
        ))
    })
}
