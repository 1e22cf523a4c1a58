//! The part of the failure report that lists the faults, each with its consequences.

use std::collections::{BTreeMap, BTreeSet};

use super::Observer;
use super::consumers::{ConsumerFinding, ConsumerFindingKind};
use super::fault_log::{FaultId, FaultKind, FaultLog, LOGGED_MAX, LoggedFault, Origin};
use super::ranges::OffsetSet;
use super::retries::{Affected, SendFinding, SendFindingKind, SendFindings};
use super::scan::Scanner;
use super::sends::Sends;
use crate::faults::chaos::exploration::{Consequence, ConsequenceKind, Observation};
use crate::runtime::Handle;
use crate::types::printable::{pluralize, printable, quoted};
use crate::types::{MetadataImage, TopicId, TopicPartition};

/// The maximum number of faults that are listed with their consequences, and of those listed without any.
const FAULTS_MAX: usize = 30;
/// The maximum number of consequences that are listed for one fault.
const CONSEQUENCES_MAX: usize = 10;

const CONSUMERS_LIMIT: &str =
    "The broker stopped following consumers at its memory limit, so their later fetches and commits are not covered.";
const TRANSACTIONS_LIMIT: &str = "The broker did not follow all transactions, because too many were open.";
const SENDS_LIMIT: &str = "The broker could not keep all failed sends, so it cannot tell which were never retried.";
const READ_LIMIT: &str = "The topics are too large to be checked completely, so consequences may be missing.";
const PARTIAL_SEARCH: &str = "The broker cannot tell whether all failed sends were retried, because they have too many \
    records, or because records have been deleted or compacted since.";

/// The groups and topics of one test on a shared broker.
#[derive(Debug)]
pub(crate) struct ReportScope {
    pub(crate) groups: BTreeSet<String>,
    pub(crate) topics: BTreeSet<String>,
}

/// A copy of the observer's notes, so that requests do not wait while the logs are read.
struct Snapshot {
    faults: FaultLog,
    consumers: BTreeMap<ConsumerFinding, OffsetSet>,
    sends: Sends,
    /// The limits that were reached.
    limits: Vec<&'static str>,
}

/// The description of each consequence, by its cause.
type Consequences = BTreeMap<Option<FaultId>, Vec<String>>;

impl Observer {
    /// Returns the faults with their consequences, or an empty text if there is nothing to report. Blocks while it
    /// reads the logs.
    pub(in crate::faults) fn report(&self, handle: &Handle, scope: Option<&ReportScope>) -> Observation {
        let Snapshot { faults, consumers, sends, mut limits } = self.snapshot();
        let image = handle.image();
        let topics = image.topics.values().filter(|topic| scope.is_none_or(|it| it.topics.contains(&*topic.name)));
        let topics: BTreeSet<TopicId> = topics.map(|topic| topic.id).collect();
        let mut scanner = Scanner::default();
        let mut consequences = Consequences::new();
        let mut kinds = BTreeSet::new();
        let mut add =
            |cause: Option<FaultId>, kind: Option<ConsequenceKind>, partition: TopicPartition, text: String| {
                let topic = image.topic_name(partition.topic_id).map(ToString::to_string).unwrap_or_default();
                kinds.extend(kind.map(|kind| Consequence { kind, topic }));
                // The fault is unknown if it occurred before the test began.
                let cause = cause.filter(|id| faults.kind_of(*id).is_some());
                consequences.entry(cause).or_default().push(text);
            };

        for (finding, offsets) in &consumers {
            let has_group = |scope: &ReportScope| finding.group.as_deref().is_some_and(|id| scope.groups.contains(id));
            if !topics.contains(&finding.partition.topic_id) && !scope.is_some_and(has_group) {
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
        let found = SendFindings::of(&sends, &topics, handle, &mut scanner);
        for (finding, affected) in &found.findings {
            let kind = match finding.kind {
                SendFindingKind::StoredTwice { .. } => ConsequenceKind::StoredTwice,
                SendFindingKind::Missing | SendFindingKind::Aborted => ConsequenceKind::Lost,
                SendFindingKind::Unacknowledged => ConsequenceKind::Unacknowledged,
            };
            add(finding.cause, Some(kind), finding.partition, describe_send(finding, affected, &image));
        }

        if scanner.is_exhausted() {
            limits.push(READ_LIMIT);
        } else if found.is_partial {
            limits.push(PARTIAL_SEARCH);
        }
        // What happened without a fault, such as a deliberate seek, cannot explain a failure by itself.
        if !limits.is_empty() || consequences.keys().all(Option::is_none) {
            kinds.clear();
        }
        let mut lines = fault_lines(&faults, &consequences, &found.unclear);
        lines.extend(limits.into_iter().map(str::to_owned));
        Observation { text: lines.iter().map(|line| printable(line) + "\n").collect(), consequences: kinds }
    }

    fn snapshot(&self) -> Snapshot {
        let history = self.history.lock();
        let limits = [
            (history.consumers.is_full(), CONSUMERS_LIMIT),
            (history.transactions.has_overflowed, TRANSACTIONS_LIMIT),
            (history.sends.has_overflowed, SENDS_LIMIT),
        ];
        Snapshot {
            faults: history.faults.clone(),
            consumers: history.consumers.findings(),
            sends: history.sends.clone(),
            limits: limits.into_iter().filter_map(|(is_reached, text)| is_reached.then_some(text)).collect(),
        }
    }
}

/// `unclear` has the faults whose failed sends could not be followed.
fn fault_lines(faults: &FaultLog, consequences: &Consequences, unclear: &BTreeSet<FaultId>) -> Vec<String> {
    let mut lines = Vec::new();
    let mut harmful_count = 0;
    let mut harmless = Vec::new();
    let mut undecided = Vec::new();
    for (id, fault) in faults.iter() {
        let texts = consequences.get(&Some(*id));
        // Most tests stop their application.
        let is_routine = fault.origin == Origin::Test && fault.kind == FaultKind::Restart;
        if unclear.contains(id) {
            undecided.push(name_with_hits(fault));
        } else if texts.is_none() && !is_routine {
            harmless.push(name_with_hits(fault));
        }
        let Some(texts) = texts else { continue };
        harmful_count += 1;
        if harmful_count <= FAULTS_MAX {
            lines.push(match &fault.origin {
                Origin::Chaos { detail } => format!("  {} ({detail})", fault.name),
                Origin::Injected(_) | Origin::Test => format!("  {}", name_with_hits(fault)),
            });
            lines.extend(first_of(texts, CONSEQUENCES_MAX).map(|text| format!("    {text}")));
        }
    }
    if harmful_count > 0 {
        lines.insert(0, "Faults with consequences:".to_owned());
    }
    if harmful_count > FAULTS_MAX {
        lines.push(format!("  and {} more", harmful_count - FAULTS_MAX));
    }

    if let Some(texts) = consequences.get(&None) {
        lines.push("Seen without a related fault:".to_owned());
        lines.extend(first_of(texts, CONSEQUENCES_MAX).map(|text| format!("  {text}")));
    }
    lines.extend(summary("Faults with sends whose retries cannot be told from other, equal records", &undecided));
    lines.extend(summary("Faults with no loss or duplicate seen", &harmless));
    if faults.has_overflowed {
        lines.push(format!("Only the first {LOGGED_MAX} faults were recorded."));
    }
    lines
}

/// Lists faults in one line. Returns `None` if there are none.
fn summary(title: &str, names: &[String]) -> Option<String> {
    if names.is_empty() {
        return None;
    }
    let names: Vec<String> = first_of(names, FAULTS_MAX).collect();
    Some(format!("{title}: {}", names.join(", ")))
}

/// The first texts, followed by the number of the others if there are any.
fn first_of(texts: &[String], count_max: usize) -> impl Iterator<Item = String> {
    let omitted = texts.len().saturating_sub(count_max);
    let rest = (omitted > 0).then(|| format!("and {omitted} more"));
    texts.iter().take(count_max).cloned().chain(rest)
}

fn name_with_hits(fault: &LoggedFault) -> String {
    if fault.hits == 1 { fault.name.clone() } else { format!("{} {} times", fault.name, fault.hits) }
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
        SendFindingKind::Missing => {
            format!("Never retried: {records} for {partition} from client {client}, missing from the topic")
        }
        SendFindingKind::Unacknowledged => {
            format!("Never retried: {offsets} of {partition} from client {client}, stored but not acknowledged")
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
