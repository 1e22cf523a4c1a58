//! A test's failure, its cause, and the evidence that faults are to blame.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde::Serialize;
use streamkeeper_testkit::faults::chaos::ChaosKind;
use streamkeeper_testkit::faults::chaos::exploration::{Consequence, ConsequenceKind, TestOutcome};
use streamkeeper_testkit::faults::chaos::plan::PlannedFault;

use super::excerpt::{excerpt, first_lines, go_check};
use super::failed_send;
use super::run::{Exit, Injected, Place, SuiteRun, TestLog};

/// The symptom of a test that did not end.
pub(super) const HANG: &str = "hang";
/// Marks the loss of an undecided failure, so that its `accept` line covers no certain loss.
pub(super) const MAYBE: &str = "maybe_";
/// The length from which a word in a topic's name can count as random.
const RANDOM_WORD_BYTES_MIN: usize = 6;

/// A failed test in one run.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    /// The test that got the fault.
    pub(super) test: String,
    pub(super) injected: Option<Injected>,
    pub(super) cause: Cause,
    /// Set if a failed send explains the failure, and the broker has seen no bug.
    pub(super) excuse: Option<Status>,
    /// The broker's account of the faults and their consequences.
    pub(super) observed: String,
    /// The failed test's error, or else the lines of the output that concern it.
    pub(super) quote: Vec<String>,
    pub(super) output: Rc<str>,
}

/// What a user can accept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Cause {
    /// This can be a later test than the one that got the fault.
    pub(super) failed_test: String,
    /// The place in that test, if its fixture reports it.
    pub(super) check: Option<String>,
    /// The consequences that the broker saw, such as `stored_twice:orders`. Without any, the fault takes their place,
    /// such as `OffsetCommit:fence`.
    pub(super) symptoms: BTreeSet<String>,
}

/// The failures of a test at one check. If the check is unknown, they have the same symptoms.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) failure: Failure,
    pub(super) status: Status,
    /// The further failures.
    pub(super) others: Vec<(PlannedFault, Cause)>,
    pub(super) replays: u32,
    pub(super) failed_replays: u32,
    /// The number of runs without faults that passed.
    pub(super) controls: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Status {
    Accepted,
    /// A send failed for good, and the application has left its input uncommitted. Nothing restarts a client inside the
    /// test, so that is all that correct code can do.
    Uncommitted,
    /// A send failed for good, and the broker cannot see whether the application has handled that.
    Undecided,
    /// The failure did not recur often enough, or its investigation was interrupted.
    Unconfirmed,
    Confirmed,
}

impl Failure {
    /// Describes how `failed_test` failed after the fault in `test`.
    pub(super) fn of(run: &SuiteRun, recording: &SuiteRun, test: &str, failed_test: &str) -> Self {
        let absent = TestLog::default();
        let log = run.tests.get(test).unwrap_or(&absent);
        let recorded = recording.tests.get(test).unwrap_or(&absent);
        let failed_log = run.tests.get(failed_test).unwrap_or(&absent);
        let has_ended = failed_log.outcome == Some(TestOutcome::Failed);

        let excuse = failed_send::excuse(log, recorded);
        let mut symptoms = symptoms(log, recorded);
        if excuse == Some(Status::Undecided) {
            let qualify = |it: String| if it.starts_with("lost:") { format!("{MAYBE}{it}") } else { it };
            symptoms = symptoms.into_iter().map(qualify).collect();
        }
        if run.exit == Exit::TimedOut && !has_ended {
            symptoms.insert(HANG.to_owned());
        }
        let quote = failed_log.error.message.as_deref().map_or_else(|| excerpt(&run.output, failed_test), first_lines);
        let check = failed_log.error.check.clone().or_else(|| go_check(&quote).filter(|_| has_ended));
        // Each broker gets the fault, but only that of the failed test matters.
        let mut injected = log.injected.clone();
        let has_failed_test = |place: &Place| place.tests.iter().any(|name| name == failed_test);
        if let Some(injected) = injected.as_mut().filter(|injected| injected.places.iter().any(has_failed_test)) {
            injected.places.retain(has_failed_test);
        }
        Self {
            test: test.to_owned(),
            injected,
            cause: Cause { failed_test: failed_test.to_owned(), check, symptoms },
            excuse,
            observed: log.observed.clone(),
            quote,
            output: Rc::clone(&run.output),
        }
    }

    pub(super) fn fault(&self) -> Option<PlannedFault> {
        self.injected.as_ref().map(|injected| injected.fault)
    }
}

impl Finding {
    pub(super) const fn new(failure: Failure) -> Self {
        Self { status: Status::Unconfirmed, others: Vec::new(), replays: 0, failed_replays: 0, controls: 0, failure }
    }

    /// The fault and the cause of each failure.
    pub(super) fn cases(&self) -> impl Iterator<Item = (PlannedFault, &Cause)> {
        let first = self.failure.fault().map(|fault| (fault, &self.failure.cause));
        first.into_iter().chain(self.others.iter().map(|(fault, cause)| (*fault, cause)))
    }

    /// Whether the two are reported as one.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let (one, another) = (&self.failure.cause, &other.failure.cause);
        let is_same_place = one.failed_test == another.failed_test && one.check == another.check;
        let is_same_class = self.status == other.status || (self.is_problem() && other.is_problem());
        is_same_place && is_same_class && (one.check.is_some() || one.symptoms == another.symptoms)
    }

    /// Whether the failure is a bug if its fault has caused it.
    pub(super) const fn is_problem(&self) -> bool {
        matches!(self.status, Status::Unconfirmed | Status::Confirmed)
    }
}

fn symptoms(log: &TestLog, recorded: &TestLog) -> BTreeSet<String> {
    let Some(injected) = &log.injected else { return BTreeSet::new() };
    let mut symptoms: BTreeSet<String> = log.consequences.iter().map(symptom).collect();
    if symptoms.is_empty() {
        symptoms.insert(fault_symptom(injected.fault));
    }
    // The broker does not see the records that an application drops, and the other symptoms must not stand for that.
    let is_loss =
        |consequence: &Consequence| matches!(consequence.kind, ConsequenceKind::Lost | ConsequenceKind::Skipped);
    if !log.consequences.iter().any(is_loss) {
        let counts = record_counts(log);
        let mut shorter = record_counts(recorded);
        shorter.retain(|topic, expected| counts.get(topic).unwrap_or(&0) < expected);
        symptoms.extend(shorter.keys().map(|topic| format!("fewer_records:{topic}")));
    }
    symptoms
}

/// The number of different records by the stable name of their topic.
fn record_counts(log: &TestLog) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for (topic, tally) in &log.tallies {
        *counts.entry(stable_name(topic)).or_default() += tally.distinct_count;
    }
    counts
}

fn fault_symptom(PlannedFault { api, fault, .. }: PlannedFault) -> String {
    match fault.kind() {
        // An application has one way to shut down, whichever request the signal came at.
        kind @ ChaosKind::StopApp => format!("*:{}", kind.name()),
        _ => format!("{}:{}", api.name(), fault.name()),
    }
}

fn symptom(Consequence { kind, topic }: &Consequence) -> String {
    let kind = match kind {
        ConsequenceKind::StoredTwice => "stored_twice",
        ConsequenceKind::DeliveredTwice => "delivered_twice",
        ConsequenceKind::Lost => "lost",
        ConsequenceKind::Unacknowledged => "unacknowledged",
        ConsequenceKind::Skipped => "skipped",
    };
    format!("{kind}:{}", stable_name(topic))
}

/// Replaces the part of a topic's name that probably differs from run to run, such as a UUID or a time, with `*`.
pub(super) fn stable_name(topic: &str) -> String {
    let is_hex = |word: &str| word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let mut name = String::new();
    let mut is_in_random_part = false;
    for part in topic.split_inclusive(['-', '_', '.']) {
        let word = part.trim_end_matches(['-', '_', '.']);
        let was_in_random_part = is_in_random_part;
        is_in_random_part = is_hex(word) && (was_in_random_part || word.len() >= RANDOM_WORD_BYTES_MIN);
        if !is_in_random_part {
            name.push_str(part);
        } else if !was_in_random_part {
            name.push('*');
        }
    }
    name
}

#[cfg(test)]
mod tests {
    use streamkeeper_testkit::faults::chaos::exploration::{LogEntry, Tally, TestEvent};

    use super::*;

    #[test]
    fn a_shorter_output_is_a_symptom_beside_the_duplicates() {
        let log = |output: &str, distinct_count| {
            let tallies = [("input", 4), (output, distinct_count)];
            let tallies =
                tallies.map(|(it, distinct_count)| (it.to_owned(), Tally { distinct_count, ..Tally::default() }));
            let fault = "OffsetCommit#1:fence".parse().unwrap();
            TestLog {
                injected: Some(Injected { fault, description: String::new(), position: None, places: BTreeSet::new() }),
                consequences: [Consequence { kind: ConsequenceKind::DeliveredTwice, topic: "input".to_owned() }].into(),
                tallies: tallies.into(),
                ..TestLog::default()
            }
        };
        let symptoms = |count| Vec::from_iter(symptoms(&log("output-1798761699", count), &log("output-1798761600", 4)));
        assert_eq!(symptoms(4), ["delivered_twice:input"]);
        assert_eq!(symptoms(2), ["delivered_twice:input", "fewer_records:output-*"]);
    }

    #[test]
    fn a_fault_outside_the_tests_is_placed_on_the_broker_of_the_failed_test() {
        let mut run = SuiteRun::default();
        for test in ["bills", "orders", "prices"] {
            let fault = "Produce#1:lost_response".parse().unwrap();
            let injected = LogEntry {
                test: String::new(),
                event: TestEvent::Injected { fault, description: String::new(), position: None },
            };
            run.add_broker(vec![injected, LogEntry { test: test.to_owned(), event: TestEvent::Began(None) }]);
        }
        let places = Failure::of(&run, &run, "", "orders").injected.unwrap().places;
        assert_eq!(places.iter().map(Place::to_string).collect::<Vec<_>>(), ["in the setup before orders"]);
    }

    #[test]
    fn all_stops_have_one_symptom() {
        let faults = ["Heartbeat#2:stop_app", "Fetch#1:stop_app_after_read", "Produce#1:kill_app"];
        let symptoms = faults.map(|text| fault_symptom(text.parse().unwrap()));
        assert_eq!(symptoms, ["*:stop_app", "*:stop_app", "Produce:kill_app"]);
    }

    #[test]
    fn only_the_random_part_of_a_topic_is_replaced() {
        assert_eq!(stable_name("orders.v2-feed"), "orders.v2-feed");
        assert_eq!(stable_name("orders_1798761600"), "orders_*");
        assert_eq!(stable_name("app-0b1dd88e-abcd-4f60-9dbb-b77d290f30fb-counts"), "app-*counts");
    }
}
