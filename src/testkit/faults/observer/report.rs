//! The part of the failure report that lists the faults, each with its consequences.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::TopicId;
use streamkeeper_base::types::printable::printable;
use streamkeeper_node::Handle;

use super::Observer;
use super::fault_log::{FaultId, FaultKind, FaultLog, LOGGED_MAX, LoggedFault, Origin};
use super::findings::{DeletedTopic, Finding, Findings, Notes};
use crate::faults::chaos::exploration::{Consequence, Observation};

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

/// A copy of the observer's history.
struct Snapshot {
    faults: FaultLog,
    notes: Notes,
    deleted: BTreeMap<TopicId, DeletedTopic>,
    /// The limits that were reached.
    limits: Vec<&'static str>,
}

/// The description of each consequence, by its cause.
type Consequences = BTreeMap<Option<FaultId>, Vec<String>>;

impl Observer {
    /// Returns the faults with their consequences, or an empty text if there is nothing to report. Blocks while it
    /// reads the logs.
    pub(in crate::faults) fn report(&self, handle: &Handle, scope: Option<&ReportScope>) -> Observation {
        let Snapshot { faults, notes, deleted, mut limits } = self.snapshot();
        let image = handle.image();
        let is_in_scope = |topic: &str| scope.is_none_or(|scope| scope.topics.contains(topic));
        let topics = image.topics.values().filter(|topic| is_in_scope(&topic.name));
        let topics: BTreeSet<TopicId> = topics.map(|topic| topic.id).collect();
        let mut found = Findings::of(&notes, handle, &topics, scope.map(|scope| &scope.groups));
        for (id, topic) in deleted {
            // The deletion may have failed.
            if !topics.contains(&id) && is_in_scope(&topic.name) {
                found.extend(topic.findings);
            }
        }

        let mut consequences = Consequences::new();
        let mut kinds = symptoms(&found.listed, &faults);
        for Finding { cause, text, .. } in found.listed {
            // The fault is unknown if it occurred before the test began.
            let cause = cause.filter(|id| faults.kind_of(*id).is_some());
            consequences.entry(cause).or_default().push(text);
        }
        if found.is_exhausted {
            limits.push(READ_LIMIT);
        } else if found.is_partial {
            limits.push(PARTIAL_SEARCH);
        }
        if !limits.is_empty() {
            kinds.clear();
        }
        let mut lines = fault_lines(&faults, &consequences, &found.unclear);
        lines.extend(limits.into_iter().map(str::to_owned));
        Observation {
            text: lines.iter().map(|line| printable(line) + "\n").collect(),
            consequences: kinds,
            ..Observation::default()
        }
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
            notes: history.notes(),
            deleted: history.deleted.clone(),
            limits: limits.into_iter().filter_map(|(is_reached, text)| is_reached.then_some(text)).collect(),
        }
    }
}

/// The symptoms of all findings, if chaos mode caused at least one. What the test does in every run, such as a seek or a
/// kill, cannot explain a failure by itself.
fn symptoms(findings: &[Finding], faults: &FaultLog) -> BTreeSet<Consequence> {
    let with_symptom = || findings.iter().filter_map(|finding| Some((finding.consequence.as_ref()?, finding.cause)));
    if !with_symptom().any(|(_, cause)| cause.is_some_and(|id| faults.is_due_to_chaos(id))) {
        return BTreeSet::new();
    }
    with_symptom().map(|(symptom, _)| symptom.clone()).collect()
}

/// `unclear` has the faults whose failed sends could not be followed.
fn fault_lines(faults: &FaultLog, consequences: &Consequences, unclear: &BTreeSet<FaultId>) -> Vec<String> {
    let mut lines = Vec::new();
    let mut harmful_count = 0;
    let mut harmless = Vec::new();
    let mut undecided = Vec::new();
    for (id, fault) in faults.iter() {
        let texts = consequences.get(&Some(*id));
        // Most tests stop their application, and the report shows an exit with the application's output.
        let is_routine = matches!(fault.origin, Origin::Test | Origin::Exit) && fault.kind == FaultKind::Restart;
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
                Origin::Injected(_) | Origin::Test | Origin::Exit => format!("  {}", name_with_hits(fault)),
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::chaos::exploration::ConsequenceKind;
    use crate::faults::observer::units::Tick;

    #[test]
    fn only_chaos_mode_can_make_a_consequence_a_symptom() {
        let chaos = Origin::Chaos { detail: String::new() };
        for (origin, count) in [(Origin::Test, 0), (Origin::Injected(1), 0), (Origin::Exit, 1), (chaos, 1)] {
            let mut fault = LoggedFault::of_test("kill".to_owned(), FaultKind::Restart, None);
            fault.origin = origin;
            let mut faults = FaultLog::default();
            let cause = faults.add(fault, Tick::default());
            let duplicate = Some(Consequence { kind: ConsequenceKind::DeliveredTwice, topic: "in".to_owned() });
            let finding = |cause, consequence| Finding { cause, consequence, text: String::new() };
            assert_eq!(symptoms(&[finding(cause, duplicate.clone())], &faults).len(), count);
            assert!(symptoms(&[finding(cause, None), finding(None, duplicate)], &faults).is_empty());
        }
    }
}
