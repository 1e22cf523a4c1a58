//! Checks the observer's notes against the logs, and describes what happened to the records.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::printable::{pluralize, quoted};
use streamkeeper_base::types::{MetadataImage, TopicId, TopicName, TopicPartition};
use streamkeeper_node::Handle;

use super::consumers::{ConsumerFinding, ConsumerFindingKind};
use super::fault_log::FaultId;
use super::ranges::OffsetSet;
use super::retries::{Affected, SendFinding, SendFindingKind, SendFindings};
use super::scan::Scanner;
use super::sends::Sends;
use crate::faults::chaos::exploration::{Consequence, ConsequenceKind};

/// A copy of the observer's notes, so that requests do not wait while the logs are read.
pub(super) struct Notes {
    pub(super) consumers: BTreeMap<ConsumerFinding, OffsetSet>,
    pub(super) sends: Sends,
}

#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) cause: Option<FaultId>,
    /// `None` if the finding is no symptom by itself.
    pub(super) consequence: Option<Consequence>,
    pub(super) text: String,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Findings {
    pub(super) listed: Vec<Finding>,
    /// The faults of the sends whose records could not be followed among equal ones.
    pub(super) unclear: BTreeSet<FaultId>,
    /// Whether a search did not cover all records.
    pub(super) is_partial: bool,
    /// Whether the logs were too large to be read.
    pub(super) is_exhausted: bool,
}

/// The findings that a topic had when its deletion was requested.
#[derive(Clone, Debug)]
pub(super) struct DeletedTopic {
    pub(super) name: TopicName,
    pub(super) findings: Findings,
}

impl Findings {
    /// Returns the findings in `topics`, and those of `groups` in any topic. Blocks while it reads the logs.
    pub(super) fn of(
        notes: &Notes,
        handle: &Handle,
        topics: &BTreeSet<TopicId>,
        groups: Option<&BTreeSet<String>>,
    ) -> Self {
        let image = handle.image();
        let mut scanner = Scanner::default();
        let mut listed = Vec::new();
        let mut add = |cause, kind: Option<ConsequenceKind>, partition: TopicPartition, text| {
            let topic = image.topic_name(partition.topic_id).map(ToString::to_string).unwrap_or_default();
            listed.push(Finding { cause, consequence: kind.map(|kind| Consequence { kind, topic }), text });
        };

        for (finding, offsets) in &notes.consumers {
            let has_group = finding.group.as_deref().zip(groups).is_some_and(|(id, groups)| groups.contains(id));
            if !topics.contains(&finding.partition.topic_id) && !has_group {
                continue;
            }
            let Some(log) = handle.logs().get(finding.partition) else { continue };
            let offsets = scanner.trim(&log, offsets);
            if !offsets.is_empty() {
                let kind = match finding.kind {
                    ConsumerFindingKind::DeliveredTwice { .. } => Some(ConsequenceKind::DeliveredTwice),
                    ConsumerFindingKind::CommittedUnfetched => Some(ConsequenceKind::Skipped),
                    ConsumerFindingKind::ResumedAfter => None,
                };
                add(finding.cause, kind, finding.partition, describe_consumer(finding, &offsets, &image));
            }
        }
        let found = SendFindings::of(&notes.sends, topics, handle, &mut scanner);
        for (finding, affected) in &found.findings {
            let kind = match finding.kind {
                SendFindingKind::StoredTwice { .. } => ConsequenceKind::StoredTwice,
                SendFindingKind::Missing { .. } | SendFindingKind::Aborted => ConsequenceKind::Lost,
                SendFindingKind::Unacknowledged { .. } => ConsequenceKind::Unacknowledged,
            };
            add(finding.cause, Some(kind), finding.partition, describe_send(finding, affected, &image));
        }
        Self { listed, unclear: found.unclear, is_partial: found.is_partial, is_exhausted: scanner.is_exhausted() }
    }

    pub(super) fn extend(&mut self, other: Self) {
        self.listed.extend(other.listed);
        self.unclear.extend(other.unclear);
        self.is_partial |= other.is_partial;
        self.is_exhausted |= other.is_exhausted;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.listed.is_empty() && self.unclear.is_empty() && !self.is_partial && !self.is_exhausted
    }
}

fn describe_consumer(finding: &ConsumerFinding, offsets: &OffsetSet, image: &MetadataImage) -> String {
    let records = format!("{offsets} of {}", partition_name(finding.partition, image));
    let group = finding.group.as_deref().map(quoted);
    let name = group.as_deref().unwrap_or_default();
    let (first, second) = match &finding.kind {
        ConsumerFindingKind::DeliveredTwice { first, second } => (first, second),
        ConsumerFindingKind::CommittedUnfetched => {
            return format!("Committed without being fetched: {records}, by group {name}");
        }
        ConsumerFindingKind::ResumedAfter => {
            return format!("Resumed after: {records}, so group {name} does not repeat any unfinished work there");
        }
    };
    let clients = if first == second {
        format!("client {}", quoted(first))
    } else {
        format!("client {}, then client {}", quoted(first), quoted(second))
    };
    match group {
        Some(group) => format!("Delivered twice: {records}, to group {group} ({clients})"),
        None => format!("Delivered twice: {records}, to {clients}"),
    }
}

fn describe_send(finding: &SendFinding, affected: &Affected, image: &MetadataImage) -> String {
    let Affected { count, offsets, again_at } = affected;
    let label = |was_retried| if was_retried { "Retried without success" } else { "Never retried" };
    let partition = partition_name(finding.partition, image);
    let client = quoted(&finding.client_id);
    let records = pluralize(*count, "record");
    match finding.kind {
        SendFindingKind::StoredTwice { again_in, is_identical } => {
            let again_in = partition_name(TopicPartition { partition: again_in, ..finding.partition }, image);
            let copies = format!("{offsets} of {partition} from client {client}, again at {again_at} of {again_in}");
            if is_identical {
                format!("Stored twice: {copies}")
            } else {
                format!("Possibly stored twice: {copies} (a retry, or a new record with the same key and value)")
            }
        }
        SendFindingKind::Missing { was_retried } => {
            format!("{}: {records} for {partition} from client {client}, missing from the topic", label(was_retried))
        }
        SendFindingKind::Unacknowledged { was_retried } => {
            format!(
                "{}: {offsets} of {partition} from client {client}, stored but not acknowledged",
                label(was_retried)
            )
        }
        SendFindingKind::Aborted => {
            format!("Aborted and never written again: {records} for {partition} from client {client}")
        }
    }
}

fn partition_name(partition: TopicPartition, image: &MetadataImage) -> String {
    match image.topic_name(partition.topic_id) {
        Some(name) => format!("{name}-{}", partition.partition),
        None => format!("partition {} of a deleted topic", partition.partition),
    }
}
