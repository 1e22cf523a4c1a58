//! `--reset-offsets` and `--export-offsets`.
//!
//! All lookups and validation happen before anything is changed or printed: first the type of each group (KIP-1359),
//! then topics and offsets.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::config::{check_decoded, properties_text, read_bounded, unicode_text};
use streamkeeper_base::memory::process_limit;
use streamkeeper_base::types::CollectMap;
use streamkeeper_base::types::printable::pluralize;
use streamkeeper_client::admin::{ByGroup, ByPartition, CommittedOffset, GroupDetails, TopicPartition};

use super::command::Session;
use super::common_options::{GROUP, TOPIC};
use super::csv::{GroupOffsets, Rows, formulas, read_offsets, write_offsets};
use super::error::Failure;
use super::group_command::Action;
use super::group_lookup::{self, not_found};
use super::group_options::{
    ALL_GROUPS, ALL_INPUT_TOPICS, DELETE_ALL_INTERNAL_TOPICS, DELETE_INTERNAL_TOPIC, DRY_RUN, EXECUTE, EXPORT,
    FROM_FILE, INPUT_TOPIC,
};
use super::holds::RunningReset;
use super::output::Format;
use super::reset_plan::{Notice, PartitionOffsets, ResetTarget, clamp_to_log, only_older_records, plan};
use super::reset_scope::{CurrentOffsets, input_topics};
use super::scope::{TopicArgument, parse_topics};
use super::style::Style;
use super::table::{Cell, Table, Width};
use super::{GroupTool, ToolError, advice, internal_topics};

const NOT_EXECUTED: &str = "WARN: No offsets are changed without --execute. Pass --dry-run to preview a reset; Kafka 5.0 will require one \
 of the two.";
pub(super) const NEEDS_DRY_RUN_OR_EXECUTE: &str =
    "Use either --dry-run to preview the new offsets, or --execute to apply them";
const DRY_RUN_NOTICE: &str = "\nDry run: nothing was changed. To set these offsets, use --execute.";
const EXPORT_IS_DEPRECATED: &str =
    "WARN: --export is deprecated and will be removed in Kafka 5.0. Use --export-offsets instead.";

/// The reset that the command line requests.
struct ResetSpec {
    topics: Vec<TopicArgument>,
    target: Option<ResetTarget>,
    /// The path and rows of `--from-file`, which replaces `topics` and `target`.
    file: Option<(String, Rows)>,
}

impl ResetSpec {
    fn selects_all_topics(&self) -> bool {
        self.file.is_none() && self.topics.is_empty()
    }

    fn is_relative(&self) -> bool {
        matches!(self.target, Some(ResetTarget::Current | ResetTarget::ShiftBy(_)))
    }
}

/// A group, with the partitions to reset and its offsets before the reset.
struct SelectedGroup<'a> {
    group_id: &'a str,
    partitions: BTreeSet<TopicPartition>,
    current: CurrentOffsets,
}

/// Computes the new offsets, applies them if `--execute` is given, and prints them.
pub(super) async fn run(session: &mut Session, action: Action) -> Result<(), ToolError> {
    let is_export = action == Action::ExportOffsets;
    let options = &session.options;
    let is_execute = options.has(EXECUTE);
    let topic_option = if options.has(TOPIC) { TOPIC } else { INPUT_TOPIC };
    let mut topics = parse_topics(options.values(topic_option))?;
    let target = ResetTarget::read(options, session.clock.wall())?;
    if options.has(EXPORT) {
        session.output.warning(EXPORT_IS_DEPRECATED);
    }
    if !is_export && !is_execute && !options.has(DRY_RUN) {
        session.output.deviate(Some(NOT_EXECUTED), NEEDS_DRY_RUN_OR_EXECUTE)?;
    }

    let group_ids = session.group_ids().await?;
    let mut file = None;
    if let Some(path) = session.options.value(FROM_FILE).map(str::to_owned) {
        let rows = read_offsets(&path, &read_file(&path)?, &group_ids, session.options.style)?;
        // The file determines the partitions.
        check_rows(session, &path, &rows, &std::mem::take(&mut topics))?;
        file = Some((path, rows));
    }
    let spec = ResetSpec { topics, target, file };

    let groups = session.describe(&group_ids).await?;
    let changes_only_offsets = session.tool != GroupTool::Share
        && !session.options.has_any(&[ALL_GROUPS, DELETE_ALL_INTERNAL_TOPICS, DELETE_INTERNAL_TOPIC]);
    let may_run = session.options.style == Style::Native && (changes_only_offsets || !is_execute);
    let mut eligible = Vec::new();
    for (group_id, details) in &groups {
        let is_eligible = is_export || may_run || check_inactive(session, group_id, details.as_ref());
        if is_eligible {
            eligible.push((group_id.as_str(), details.as_ref()));
        } else if session.tool == GroupTool::Share {
            return Ok(());
        }
    }
    let mut planned = plan_groups(session, &eligible, &spec).await?;

    if is_execute {
        internal_topics::check(session, &groups)?;
        let mut running = Vec::new();
        for (group, (_, details)) in planned.iter().zip(&eligible) {
            running.extend(RunningReset::of(*details, group.offsets.keys())?);
            let deleted = internal_topics::requested(session, *details);
            session
                .check_state_follows(*details, group.offsets.iter().map(|(it, to)| (it, Some(*to))), &deleted)
                .await?;
        }
        let execute = async |session: &mut Session| {
            // The members have committed since the plan was made.
            if spec.is_relative() && !running.is_empty() {
                planned = plan_groups(session, &eligible, &spec).await?;
            }
            apply(session, &planned, &eligible, &spec).await
        };
        session.while_paused(&running, execute).await?;
    }

    if is_export || session.options.has(EXPORT) {
        let with_group = session.options.has(ALL_GROUPS) || group_ids.len() > 1;
        // KIP-1359 specifies the output of `--export-offsets`.
        let style = if is_export { Style::Kafka } else { session.options.style };
        export(session, &planned, with_group, style);
    } else {
        print(session, &planned);
        if planned.iter().any(|group| !group.offsets.is_empty()) {
            session.output.note(if is_execute { "\nThese offsets were set." } else { DRY_RUN_NOTICE });
        }
    }
    Ok(())
}

async fn apply(
    session: &mut Session,
    planned: &[GroupOffsets],
    groups: &[(&str, Option<&GroupDetails>)],
    spec: &ResetSpec,
) -> Result<(), ToolError> {
    for (group, (_, details)) in planned.iter().zip(groups) {
        if !group.offsets.is_empty() {
            set_offsets(session, group).await?;
        } else if !spec.selects_all_topics() {
            // The named partitions were not reset, so keep the internal topics, which hold the derived state.
            continue;
        }
        if let Some(details) = details {
            internal_topics::delete_after_reset(session, details).await?;
        }
    }
    Ok(())
}

fn export(session: &mut Session, groups: &[GroupOffsets], with_group: bool, style: Style) {
    session.output.data(&write_offsets(groups, with_group, style));
    if style == Style::Kafka {
        for name in formulas(groups, with_group) {
            session.output.warning(format_args!(
                "WARN A spreadsheet may evaluate '{name}' as a formula. Import that column as text."
            ));
        }
    }
}

/// Checks that the file has rows for each named group, and only for the named topics.
fn check_rows(session: &mut Session, path: &str, rows: &Rows, topics: &[TopicArgument]) -> Result<(), ToolError> {
    let Session { options, output, .. } = session;
    if rows.is_empty() {
        output.deviate(None, format_args!("{path} contains no offsets"))?;
    }
    if let Some(group_id) = options.values(GROUP).iter().find(|group_id| !rows.contains_key(*group_id)) {
        output.deviate(None, format_args!("{path} contains no offsets for group '{group_id}'"))?;
    }
    let is_named = |partition| topics.is_empty() || topics.iter().any(|topic| topic.selects(partition));
    if let Some((partition, row)) = rows.values().flatten().find(|(partition, _)| !is_named(*partition)) {
        let text = format!("{path}, line {}: partition {partition} is not among the named topics", row.line);
        output.deviate(Some(&format!("WARN {text}, but --from-file resets it too.")), text)?;
    }
    Ok(())
}

/// Whether the command only prints offsets as CSV.
fn only_exports(session: &Session) -> bool {
    session.output.format() == Format::Csv && !session.options.has(EXECUTE)
}

/// Reads an offsets file as text, rejecting one that is too large to parse within the memory limit.
pub(super) fn read_file(path: &str) -> Result<String, ToolError> {
    const FILE_BYTES_MAX: usize = 256 * 1024 * 1024;
    /// The memory that parsing takes for each field, with a margin.
    const FIELD_BYTES: usize = 512;

    let memory = process_limit().unwrap_or(usize::MAX);
    let bytes = read_bounded(path, FILE_BYTES_MAX.min(memory / 8))
        .map_err(|error| ToolError::failed(format!("Unable to read file {path}: {error}")))?;
    let separator_count = bytes.iter().filter(|byte| b",;\t\r\n".contains(byte)).count();
    if separator_count > memory / FIELD_BYTES {
        let message = format!("{path} has too many rows or columns for {} MiB of memory; split it", memory >> 20);
        return Err(ToolError::failed(message));
    }
    // Do not guess a legacy encoding: a wrongly decoded group ID could name a different group.
    unicode_text(&bytes).map_err(|_| {
        let line = 1 + properties_text(&bytes).lines().position(|line| check_decoded(line).is_err()).unwrap_or(0);
        ToolError::failed(format!(
            "{path}, line {line}: not valid UTF-8 or UTF-16 with a byte order mark; save the file as \"CSV UTF-8\""
        ))
    })
}

/// Returns whether the group has no members, which a reset requires. Prints an error otherwise.
fn check_inactive(session: &mut Session, group_id: &str, details: Option<&GroupDetails>) -> bool {
    let Err(ToolError::Failed(failure)) = group_lookup::check_inactive(group_id, details) else { return true };
    let style = session.options.style;
    if session.tool == GroupTool::Share && style == Style::Kafka {
        session.output.stderr_error("", format_args!("Share group '{group_id}' is not empty."));
    } else {
        session.output.failure(failure.text(style));
    }
    false
}

/// Fetches the required offsets for all groups in one pass, and computes each group's new offsets.
async fn plan_groups(
    session: &mut Session,
    groups: &[(&str, Option<&GroupDetails>)],
    spec: &ResetSpec,
) -> Result<Vec<GroupOffsets>, ToolError> {
    let group_ids: Vec<&str> = groups.iter().map(|(group_id, _)| *group_id).collect();
    let is_relative = spec.is_relative();
    // Committed offsets are needed to resolve `--all-topics` and to validate the topics of a streams group.
    let needs_committed = spec.file.is_none() && (spec.topics.is_empty() || session.tool == GroupTool::Streams);
    let mut current =
        if is_relative || needs_committed { session.current_offsets(&group_ids).await? } else { ByGroup::new() };
    let named_partitions = session.partitions_of(&spec.topics).await?;
    // A reset of named topics can initialize a new group. The group must exist only if the command selects all of its
    // topics or exports its current offsets.
    let needs_group = spec.selects_all_topics() || (only_exports(session) && is_relative);

    let mut selected = Vec::new();
    for (group_id, details) in groups {
        let current = current.remove(*group_id).transpose()?.unwrap_or_default();
        let exists = details.is_some() || !current.is_empty();
        // With `--all-groups`, a missing group is not an error: it was deleted after it was listed.
        if needs_group && !exists && !session.options.has(ALL_GROUPS) {
            return Err(not_found(group_id));
        }
        let partitions = match &spec.file {
            Some((_, rows)) => rows.get(*group_id).into_iter().flat_map(BTreeMap::keys).cloned().collect(),
            None if spec.topics.is_empty() => session.reset_partitions(*details, &current, is_relative).await?,
            None if session.tool == GroupTool::Streams && !has_all_topics(*details, &current, &spec.topics) => {
                session.output.failure(format_args!("One or more topics are not part of the group '{group_id}'."));
                BTreeSet::new()
            }
            None => named_partitions.clone(),
        };
        let may_be_empty = session.options.has_any(&[ALL_GROUPS, DELETE_ALL_INTERNAL_TOPICS, DELETE_INTERNAL_TOPIC]);
        if spec.selects_all_topics() && partitions.is_empty() && !may_be_empty {
            let option = if session.options.has(ALL_INPUT_TOPICS) { INPUT_TOPIC } else { TOPIC };
            deviate(session, None, &format!("group '{group_id}' has no offsets; name a topic with --{option}"))?;
        }
        selected.push(SelectedGroup { group_id, partitions, current });
    }

    let all_partitions = selected.iter().flat_map(|group| &group.partitions).cloned().collect();
    let log_offsets = session.partition_offsets(&all_partitions, spec.target).await?;
    let mut planned = Vec::new();
    for SelectedGroup { group_id, partitions, current } in selected {
        let mut offsets = BTreeMap::new();
        for partition in partitions {
            let partition_offsets = log_offsets
                .get(&partition)
                .map(|log| PartitionOffsets { committed: current.get(&partition).copied().flatten(), ..*log });
            if let Some(offset) = plan_offset(session, group_id, &partition, partition_offsets, spec)? {
                offsets.insert(partition, offset);
            }
        }
        planned.push(GroupOffsets { group_id: group_id.to_owned(), offsets });
    }
    Ok(planned)
}

/// Whether every topic is an input topic of the streams group or has committed offsets.
fn has_all_topics(details: Option<&GroupDetails>, current: &CurrentOffsets, topics: &[TopicArgument]) -> bool {
    let mut group_topics: BTreeSet<String> = input_topics(details).into_iter().collect();
    group_topics.extend(current.keys().map(|partition| partition.topic.clone()));
    topics.iter().all(|topic| group_topics.contains(&topic.topic))
}

/// Computes the new offset of one partition. Returns `None` if the partition no longer exists.
fn plan_offset(
    session: &mut Session,
    group_id: &str,
    partition: &TopicPartition,
    partition_offsets: Option<PartitionOffsets>,
    spec: &ResetSpec,
) -> Result<Option<i64>, ToolError> {
    let mut row = None;
    if let Some((file, rows)) = &spec.file
        && let Some(group_rows) = rows.get(group_id)
        && let Some(found) = group_rows.get(partition)
    {
        row = Some((file, found));
    }
    let planned = match (partition_offsets, row, spec.target) {
        (Some(partition_offsets), Some((_, row)), _) => clamp_to_log(row.offset, partition, partition_offsets),
        (Some(log), None, Some(target)) => {
            if let Some(text) = only_older_records(session.options.style, target, partition, log) {
                session.output.warning(format_args!("WARN {text}"));
                return Ok(Some(log.latest));
            }
            plan(target, partition, log)?
        }
        (None, Some((file, row)), _) => {
            let message = format!("{file}, line {}: partition {partition} does not exist", row.line);
            return Err(ToolError::failed(message));
        }
        _ => {
            let warning = format!("WARN Skipping {partition}, which no longer exists.");
            deviate(session, Some(&warning), &format!("partition {partition} no longer exists"))?;
            return Ok(None);
        }
    };
    // KIP-1359 exports the log end offset of a partition without a committed offset. Such a partition does not block a
    // reset either, unless the command names it.
    let may_adjust = (only_exports(session) && spec.target == Some(ResetTarget::Current))
        || (spec.selects_all_topics() && partition_offsets.is_some_and(|offsets| offsets.committed.is_none()));
    match planned.notice {
        Some(Notice::Adjusted { warning, .. }) if may_adjust => session.output.warning(warning),
        Some(Notice::Adjusted { warning, error }) => {
            let location = row.map(|(file, row)| format!("{file}, line {}: ", row.line)).unwrap_or_default();
            deviate(session, Some(&warning), &(location + &error))?;
        }
        Some(Notice::Shortened(warning)) => session.output.warning(warning),
        Some(Notice::NoRecordAtTime(message)) => session.output.notice(format_args!("\n{message}")),
        None => {}
    }
    Ok(Some(planned.offset))
}

/// Like [`super::output::Output::deviate`], but an export that fails still prints the rows of Kafka's tool.
fn deviate(session: &mut Session, kafka_warning: Option<&str>, error: &str) -> Result<(), ToolError> {
    match session.output.deviate(kafka_warning, error) {
        Err(error) if only_exports(session) => {
            session.output.failure(error);
            Ok(())
        }
        result => result,
    }
}

/// Alters the offsets of a group that has no members, or whose partitions are paused.
pub(super) async fn set_offsets(session: &mut Session, group: &GroupOffsets) -> Result<(), ToolError> {
    let GroupOffsets { group_id, offsets } = group;
    let results: ByPartition<()> = if session.tool == GroupTool::Share {
        session.admin.alter_share_group_offsets(group_id, offsets).await?
    } else {
        let committed = offsets.iter().map(|(partition, offset)| (partition.clone(), CommittedOffset::new(*offset)));
        session.admin.alter_offsets(group_id, &committed.collect_map()).await?
    };
    let set_count = results.values().filter(|result| result.is_ok()).count();
    if set_count > 0 {
        session.output.record_change(format_args!("Set {} of group {group_id}.", pluralize(set_count, "offset")));
    }
    let Some(error) = results.values().find_map(|result| result.as_ref().err()) else { return Ok(()) };
    let failed = results.iter().filter(|(_, result)| result.is_err());
    let partitions: Vec<String> = failed.map(|(partition, _)| partition.to_string()).collect();
    let message = format!("Failed altering group offsets for the following partitions: [{}]", partitions.join(", "));
    let native = format!("cannot set the offsets of {}: {}", partitions.join(", "), advice::admin_error(error));
    Err(Failure::new(format!("{} {message}", super::exceptions::message(error))).natively(native).into())
}

/// Prints the new offsets as a table.
pub(super) fn print(session: &mut Session, groups: &[GroupOffsets]) {
    let widths = match session.tool {
        GroupTool::Streams => [Width::Fixed(30), Width::Fixed(30), Width::Fixed(10), Width::Fixed(15)],
        _ => [Width::Longest(15), Width::Longest(15), Width::Fixed(10), Width::Unpadded],
    };
    let [group, topic, partition, new_offset] = widths;
    let columns = [("GROUP", group), ("TOPIC", topic), ("PARTITION", partition), ("NEW-OFFSET", new_offset)];
    let mut table = Table::new(&columns);
    for GroupOffsets { group_id, offsets } in groups {
        for (TopicPartition { topic, partition }, offset) in offsets {
            let cells = [group_id.as_str().into(), topic.as_str().into(), (*partition).into(), Cell::from(*offset)];
            table.row(cells);
        }
    }
    session.output.table_after_blank(&table);
}
