//! A test's failure, its cause, and the evidence that faults are to blame.

use std::collections::BTreeSet;
use std::rc::Rc;

use serde::Serialize;
use streamkeeper_broker::faults::chaos::ChaosKind;
use streamkeeper_broker::faults::chaos::exploration::{Consequence, ConsequenceKind, TestOutcome};
use streamkeeper_broker::faults::chaos::plan::PlannedFault;

use super::excerpt::{excerpt, first_lines};
use super::run::{Exit, Injected, SuiteRun, TestLog};

/// The symptom of a test that did not end.
pub(super) const HANG: &str = "hang";
/// The length from which a word in a topic's name can count as random.
const RANDOM_WORD_BYTES_MIN: usize = 6;

/// A failed test in one run.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    /// The test that got the faults.
    pub(super) test: String,
    pub(super) injected: Vec<Injected>,
    pub(super) cause: Cause,
    /// The broker's account of the faults and their consequences.
    pub(super) observed: String,
    /// The failed test's error, or else the lines of the output that concern it.
    pub(super) quote: Vec<String>,
    pub(super) output: Rc<str>,
}

/// What tells one finding from another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Cause {
    /// This can be a later test than the one that got the faults.
    pub(super) failed_test: String,
    /// The place in that test, if its fixture reports it.
    pub(super) check: Option<String>,
    /// The consequences that the broker saw, such as `stored_twice:orders`. Without any, the faults take their place,
    /// such as `OffsetCommit:fence`.
    pub(super) symptoms: BTreeSet<String>,
}

/// The failures of a test that have one cause.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) failure: Failure,
    pub(super) standing: Standing,
    /// The faults of the further failures.
    pub(super) others: Vec<Vec<PlannedFault>>,
    /// The number of faults before shrinking.
    pub(super) first_fault_count: usize,
    pub(super) replays: u32,
    pub(super) failed_replays: u32,
    /// The number of runs without faults that passed.
    pub(super) controls: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Standing {
    Accepted,
    /// The failure did not recur often enough, or its investigation was interrupted.
    Unconfirmed,
    Confirmed,
}

impl Failure {
    /// Describes how `failed_test` failed after the faults in `test`.
    pub(super) fn of(run: &SuiteRun, test: &str, failed_test: &str) -> Self {
        let absent = TestLog::default();
        let log = run.tests.get(test).unwrap_or(&absent);
        let failed_log = run.tests.get(failed_test).unwrap_or(&absent);

        let mut symptoms: BTreeSet<String> = log.consequences.iter().map(symptom).collect();
        if symptoms.is_empty() {
            let faults = log.injected.iter().map(|injected| injected.fault);
            symptoms.extend(faults.map(fault_symptom));
        }
        if run.exit == Exit::TimedOut && failed_log.outcome != Some(TestOutcome::Failed) {
            symptoms.insert(HANG.to_owned());
        }
        Self {
            test: test.to_owned(),
            injected: log.injected.clone(),
            cause: Cause { failed_test: failed_test.to_owned(), check: failed_log.error.check.clone(), symptoms },
            observed: log.observed.clone(),
            quote: failed_log.error.message.as_deref().map_or_else(|| excerpt(&run.output, failed_test), first_lines),
            output: Rc::clone(&run.output),
        }
    }

    pub(super) fn faults(&self) -> Vec<PlannedFault> {
        self.injected.iter().map(|injected| injected.fault).collect()
    }
}

impl Finding {
    pub(super) fn new(failure: Failure) -> Self {
        Self {
            standing: Standing::Unconfirmed,
            others: Vec::new(),
            first_fault_count: failure.injected.len(),
            replays: 0,
            failed_replays: 0,
            controls: 0,
            failure,
        }
    }

    /// The faults of each failure.
    pub(super) fn fault_lists(&self) -> impl Iterator<Item = Vec<PlannedFault>> {
        std::iter::once(self.failure.faults()).chain(self.others.iter().cloned())
    }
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
fn stable_name(topic: &str) -> String {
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
    use super::*;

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
