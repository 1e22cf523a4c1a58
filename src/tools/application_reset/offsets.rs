//! Computes and commits the new offsets of an application's input and intermediate topics.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use streamkeeper_client::admin::{Isolation, TopicDescription, TopicPartition};
use streamkeeper_client::records::earliest_and_latest_offsets;

use super::usage::ResetRequest;
use crate::ToolError;
use crate::advice::Missing;
use crate::command::Session;
use crate::csv::GroupOffsets;
use crate::error::Failure;
use crate::reset::set_offsets;
use crate::reset_plan::{Notice, PartitionOffsets, PlannedOffset, ResetTarget, only_older_records, plan};
use crate::reset_scope::OffsetsByPartition;
use crate::style::Style;

/// The new offsets, and the lines that Kafka's tool prints for them.
pub(super) struct OffsetPlan {
    group: GroupOffsets,
    report: Vec<String>,
}

impl OffsetPlan {
    /// Computes the new offsets. Changes nothing.
    pub(super) async fn new(
        session: &mut Session,
        request: &ResetRequest,
        existing: &BTreeMap<String, TopicDescription>,
    ) -> Result<Self, ToolError> {
        let ResetRequest { application_id, input_topics, intermediate_topics, .. } = request;
        let input_partitions = partitions("input", input_topics, existing)?;
        let mut intermediate_partitions = partitions("intermediate", intermediate_topics, existing)?;
        intermediate_partitions.retain(|partition| !input_partitions.contains(partition));
        let inputs = log_offsets(session, request, &input_partitions).await?;
        let intermediates = log_offsets(session, request, &intermediate_partitions).await?;

        let mut offsets = BTreeMap::new();
        let mut report = Vec::new();
        if !intermediate_topics.is_empty() {
            report
                .push("WARN: `--intermediate-topics` is deprecated and will be removed in a future release".to_owned());
        }
        if !input_topics.is_empty() {
            report.push(format!("Reset-offsets for input topics [{}]", input_topics.join(", ")));
        }
        if !intermediate_topics.is_empty() {
            report.push(format!("Seek-to-end for intermediate topics [{}]", intermediate_topics.join(", ")));
        }

        if !inputs.is_empty() {
            report
                .push(format!("Following input topics offsets will be reset to (for consumer group {application_id})"));
            if let Some((path, rows)) = &request.file
                && let Some((partition, row)) = rows.iter().find(|(partition, _)| !inputs.contains_key(partition))
            {
                let reason = format!("{partition} is not a partition of the topics in --input-topics");
                return Err(ToolError::failed(format!("{path}, line {}: {reason}", row.line)));
            }
            for (partition, log) in inputs {
                let target = target(request, &partition, log)?;
                let PlannedOffset { offset, notice: adjustment } = plan(target, &partition, log)?;
                if let Some(Notice::Adjusted { error, .. }) = adjustment {
                    session.output.deviate(None, error)?;
                }
                report.extend(notice(session.options.style, target, &partition, log));
                offsets.insert(partition, offset);
            }
            for (TopicPartition { topic, partition }, offset) in &offsets {
                report.push(format!("Topic: {topic} Partition: {partition} Offset: {offset}"));
            }
        }

        if !intermediates.is_empty() {
            report.push(format!(
                "Following intermediate topics offsets will be reset to end (for consumer group {application_id})"
            ));
            for (partition, log) in intermediates {
                report.push(format!("Topic: {}", partition.topic));
                offsets.insert(partition, log.latest);
            }
        }
        Ok(Self { group: GroupOffsets { group_id: application_id.clone(), offsets }, report })
    }

    /// Prints the new offsets and, unless this is a dry run, commits them.
    pub(super) async fn apply(self, session: &mut Session, is_dry_run: bool) -> Result<(), ToolError> {
        if self.group.offsets.is_empty() {
            session.output.notice("No input or intermediate topics specified. Skipping seek.");
            return Ok(());
        }
        for line in self.report {
            session.output.notice(line);
        }
        if !is_dry_run {
            set_offsets(session, &self.group).await?;
        }
        for (TopicPartition { topic, partition }, offset) in self.group.offsets {
            session
                .output
                .object(json!({ "action": "reset", "topic": topic, "partition": partition, "offset": offset }));
        }
        session.output.notice("Done.");
        Ok(())
    }
}

/// Returns all partitions of the topics. Fails if a topic does not exist.
fn partitions(
    kind: &str,
    topics: &[String],
    existing: &BTreeMap<String, TopicDescription>,
) -> Result<BTreeSet<TopicPartition>, ToolError> {
    let mut partitions = BTreeSet::new();
    for name in topics {
        let missing = || {
            Failure::new(format!("The {kind} topic '{name}' was not found. Nothing was changed."))
                .lacking(Missing::Topic(name.clone()))
        };
        let topic = existing.get(name).ok_or_else(missing)?;
        partitions.extend(topic.partitions.keys().map(|index| TopicPartition::new(name, *index)));
    }
    Ok(partitions)
}

/// Fetches the offsets that the reset is computed from.
async fn log_offsets(
    session: &mut Session,
    request: &ResetRequest,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<OffsetsByPartition, ToolError> {
    let is_shift = matches!(request.target, ResetTarget::ShiftBy(_));
    // A shift starts from the initial position if no offset is committed, so look up that position.
    let lookup = if is_shift { request.initial_position } else { Some(request.target) };
    let mut logs = session.partition_offsets(partitions, lookup).await?;
    if let Some(partition) = partitions.iter().find(|partition| !logs.contains_key(*partition)) {
        return Err(ToolError::failed(format!("The partition {partition} no longer exists. Nothing was changed.")));
    }
    if request.isolation == Isolation::ReadCommitted {
        let partitions = partitions.iter().cloned().collect::<Vec<_>>();
        let [_, stable] = earliest_and_latest_offsets(&mut session.admin, &partitions, request.isolation).await?;
        for (partition, log) in &mut logs {
            if let Some(stable) = stable.get(partition) {
                log.latest = log.latest.min(*stable);
            }
            log.at_time = log.at_time.filter(|offset| *offset < log.latest);
        }
    }
    if is_shift && !logs.is_empty() {
        let committed = session.current_offsets_of(&request.application_id).await?;
        for (partition, log) in &mut logs {
            log.committed = committed.get(partition).copied().flatten();
        }
    }
    Ok(logs)
}

/// Returns the target of one partition. A shift and a row of the file both become an absolute offset.
fn target(request: &ResetRequest, partition: &TopicPartition, log: PartitionOffsets) -> Result<ResetTarget, ToolError> {
    if let Some((path, rows)) = &request.file {
        let missing = || ToolError::failed(format!("{path} has no row for the input partition {partition}"));
        let row = rows.get(partition).ok_or_else(missing)?;
        return Ok(ResetTarget::Offset(row.offset));
    }
    let ResetTarget::ShiftBy(shift) = request.target else { return Ok(request.target) };
    let position = match (log.committed, request.initial_position) {
        (Some(committed), _) => committed,
        (None, Some(initial)) => plan(initial, partition, log)?.offset,
        (None, None) => {
            return Err(ToolError::failed(format!(
                "{partition} has no committed offset, and auto.offset.reset is none"
            )));
        }
    };
    Ok(ResetTarget::Offset(position.saturating_add(shift)))
}

/// Returns the notice for a target outside the log. Kafka's tool also prints it for a target at either end of the log.
fn notice(style: Style, target: ResetTarget, partition: &TopicPartition, log: PartitionOffsets) -> Option<String> {
    if let Some(text) = only_older_records(style, target, partition, log) {
        return Some(text);
    }
    let TopicPartition { topic, partition } = partition;
    match target {
        ResetTarget::Offset(_) if style == Style::Native => None,
        ResetTarget::Offset(offset) if offset >= log.latest => {
            Some(format!("New offset ({offset}) is higher than latest offset. Value will be set to {}", log.latest))
        }
        ResetTarget::Offset(offset) if offset <= log.earliest => {
            Some(format!("New offset ({offset}) is lower than earliest offset. Value will be set to {}", log.earliest))
        }
        ResetTarget::Time(_) if log.at_time.is_none() => Some(format!(
            "Partition {partition} from topic {topic} is empty, without a committed record. Falling back to latest \
             known offset."
        )),
        _ => None,
    }
}
