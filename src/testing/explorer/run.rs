//! One run of the test suite: how it is requested, and what its brokers have logged.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use streamkeeper_protocol::ApiKey;
use streamkeeper_protocol::apis::Traffic;
use streamkeeper_testkit::faults::chaos::exploration::{
    Consequence, Language, LogEntry, RunPlan, Tally, TestError, TestEvent, TestOutcome, WHOLE_COMMAND,
};
use streamkeeper_testkit::faults::chaos::pattern::NamePattern;
use streamkeeper_testkit::faults::chaos::plan::PlannedFault;
use streamkeeper_testkit::faults::chaos::subject::{Position, Subject};

use super::error::ChaosError;
use super::selection::Selection;

/// Executes runs, one at a time.
pub(super) trait Runner {
    async fn run(
        &mut self,
        plan: &RunPlan,
        selection: &Selection,
        process: Process,
        limit: Limit,
    ) -> Result<SuiteRun, ChaosError>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Process {
    /// The command runs from its start to its exit.
    New,
    /// The test framework repeats the tests, and then waits for the next run.
    Reused,
}

/// When a run counts as hung.
#[derive(Clone, Copy, Debug)]
pub(super) enum Limit {
    Total(Duration),
    /// No test has ended for this long.
    Stall(Duration),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Exit {
    #[default]
    Success,
    Failure,
    TimedOut,
}

#[derive(Default)]
pub(super) struct SuiteRun {
    pub(super) exit: Exit,
    /// The command's stdout and stderr.
    pub(super) output: Rc<str>,
    /// [`WHOLE_COMMAND`] has what happened outside each broker's tests.
    pub(super) tests: BTreeMap<String, TestLog>,
    pub(super) broker_count: usize,
    pub(super) selection: Selection,
    /// The faults that were left out for clients that may be `KafkaJS`, as `API:FAULT`, by the client's id.
    pub(super) exempt: BTreeMap<String, BTreeSet<String>>,
    /// The ids of the clients because of which a test gets no refused connections.
    pub(super) impatient: BTreeSet<String>,
    /// The patterns that have spared a client.
    pub(super) spared: BTreeSet<NamePattern>,
    /// Whether the next run can be a repetition. After [`Process::New`], that needs another start.
    pub(super) can_repeat: bool,
    /// Whether the run comes from [`Process::Reused`].
    pub(super) is_repeated: bool,
}

/// What the brokers logged for one test in one run. A test may use several brokers.
#[derive(Clone, Debug, Default)]
pub(super) struct TestLog {
    pub(super) language: Option<Language>,
    pub(super) has_overlapped: bool,
    /// The tests that begin with this one's data, or whose setup can read it.
    pub(super) followers: BTreeSet<String>,
    /// The faults that apply to the recorded requests.
    pub(super) applicable: Vec<PlannedFault>,
    /// Like `applicable`, for the requests outside the tests of a broker that has any.
    pub(super) setup: Vec<PlannedFault>,
    pub(super) request_count: usize,
    /// The number of applications that the test has started, and of those with a request that can get a fault.
    pub(super) application_count: usize,
    pub(super) active_application_count: usize,
    /// The ids of the clients that may belong to an application, but did not use its address.
    pub(super) bypassing: BTreeSet<String>,
    /// The APIs with requests that were not recorded, each with the number that were.
    pub(super) truncated: BTreeMap<String, u64>,
    /// The number of requests that the test's own faults have hit, and of those that the broker has processed.
    pub(super) preempted_count: usize,
    pub(super) processed_preempted_count: usize,
    pub(super) injected: Option<Injected>,
    pub(super) observed: String,
    pub(super) consequences: BTreeSet<Consequence>,
    pub(super) tallies: BTreeMap<String, Tally>,
    pub(super) skipped_subtests: u32,
    pub(super) error: TestError,
    /// `None` if the test did not end.
    pub(super) outcome: Option<TestOutcome>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Injected {
    pub(super) fault: PlannedFault,
    pub(super) description: String,
    pub(super) position: Option<Position>,
    /// For a fault outside the tests, where it came on each broker that has tests.
    pub(super) places: BTreeSet<Place>,
}

/// A moment outside the tests of one broker.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    /// The broker's tests, in their order.
    pub(super) tests: Rc<[String]>,
    /// How many of them have begun.
    begun_count: usize,
}

impl fmt::Display for Place {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (earlier, later) = self.tests.split_at(self.begun_count);
        match (earlier.last(), later.first()) {
            (Some(previous), Some(next)) => write!(out, "in the setup or teardown between {previous} and {next}"),
            (Some(previous), None) => write!(out, "in the teardown or setup after {previous}"),
            (None, next) => write!(out, "in the setup before {}", next.map_or("", String::as_str)),
        }
    }
}

impl TestLog {
    /// The faults that apply to any recorded request.
    pub(super) fn faults(&self) -> impl Iterator<Item = &PlannedFault> {
        self.applicable.iter().chain(&self.setup)
    }

    pub(super) fn has_subject(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Topic(topic) => self.tallies.contains_key(topic),
            Subject::Group(group) => self.tallies.values().any(|tally| tally.groups.contains_key(group)),
        }
    }

    /// Adds an event that concerns only this test. An event outside the tests has a `place`, if its broker has tests.
    fn add(&mut self, event: TestEvent, place: Option<Place>) {
        let is_setup = place.is_some();
        let recorded = if is_setup { &mut self.setup } else { &mut self.applicable };
        match event {
            TestEvent::Began(language) => self.language = language.or(self.language),
            TestEvent::Overlapped => self.has_overlapped = true,
            TestEvent::Request(mut faults) => {
                // In old API versions, two states of a coordinator have the same error.
                faults.dedup();
                self.request_count += usize::from(!faults.is_empty());
                recorded.extend(faults);
            }
            TestEvent::Triggered(faults) => recorded.extend(faults),
            // Such an application may send its first request during a test.
            TestEvent::ApplicationStarted if is_setup => {}
            TestEvent::ApplicationStarted => self.application_count += 1,
            TestEvent::ApplicationActive => self.active_application_count += 1,
            TestEvent::Bypassed(client_id) => drop(self.bypassing.insert(client_id)),
            TestEvent::Truncated { api, limit } => drop(self.truncated.insert(api, limit)),
            TestEvent::Preempted { is_processed } => {
                self.preempted_count += 1;
                self.processed_preempted_count += usize::from(is_processed);
            }
            // Each broker of a test follows the same plan.
            TestEvent::Injected { fault, description, position } => {
                let injected = Injected { fault, description, position, places: BTreeSet::new() };
                self.injected.get_or_insert(injected).places.extend(place);
            }
            TestEvent::Observed(observed) => {
                self.observed.push_str(&observed.text);
                self.consequences.extend(observed.consequences);
                for (topic, tally) in observed.tallies {
                    let total = self.tallies.entry(topic).or_default();
                    total.distinct_count = total.distinct_count.saturating_add(tally.distinct_count);
                    total.groups.extend(tally.groups);
                    total.has_producer |= tally.has_producer;
                    total.originals.extend(tally.originals);
                }
            }
            TestEvent::SkippedSubtests(count) => self.skipped_subtests = self.skipped_subtests.saturating_add(count),
            TestEvent::Error(_) | TestEvent::Ended(_) if self.outcome == Some(TestOutcome::Failed) => {}
            TestEvent::Ended(TestOutcome::Skipped) if self.outcome.is_some() => {}
            TestEvent::Error(error) => self.error = error,
            TestEvent::Ended(outcome) => self.outcome = Some(outcome),
            TestEvent::Reset | TestEvent::Spared(_) | TestEvent::Exempt { .. } | TestEvent::Impatient(_) => {}
        }
    }
}

impl SuiteRun {
    /// Adds the log of one broker.
    pub(super) fn add_broker(&mut self, entries: Vec<LogEntry>) {
        self.broker_count += 1;
        self.link_followers(&entries);
        let beginnings = entries.iter().filter(|entry| begins_test(entry));
        let mut place = Place { tests: beginnings.map(|entry| entry.test.clone()).collect(), begun_count: 0 };
        for LogEntry { test, event } in entries {
            match &event {
                TestEvent::Began(_) if test != WHOLE_COMMAND => place.begun_count += 1,
                TestEvent::Spared(pattern) => drop(self.spared.insert(pattern.clone())),
                TestEvent::Impatient(client_id) => drop(self.impatient.insert(client_id.clone())),
                TestEvent::Exempt { client_id, faults } => {
                    let names = faults.iter().map(|planned| format!("{}:{}", planned.api.name(), planned.fault.name()));
                    self.exempt.entry(client_id.clone()).or_default().extend(names);
                }
                _ => {}
            }
            let place = (test == WHOLE_COMMAND && !place.tests.is_empty()).then(|| place.clone());
            self.tests.entry(test).or_default().add(event, place);
        }
    }

    /// A test follows the previous one on its broker, unless there was a reset and no request between them.
    fn link_followers(&mut self, entries: &[LogEntry]) {
        let mut previous: Option<&String> = None;
        let (mut was_reset, mut had_request) = (false, false);
        for entry @ LogEntry { test, event } in entries {
            match event {
                _ if begins_test(entry) => {
                    if let Some(previous) = previous.replace(test).filter(|_| had_request || !was_reset) {
                        self.tests.entry(previous.clone()).or_default().followers.insert(test.clone());
                    }
                }
                TestEvent::Ended(_) => (was_reset, had_request) = (false, false),
                TestEvent::Reset => was_reset = true,
                TestEvent::Request(_) => had_request = true,
                _ => {}
            }
        }
    }

    /// A test's outcome. It is `Skipped` if the run does not tell.
    pub(super) fn outcome(&self, test: &str) -> TestOutcome {
        let of_command = if self.exit == Exit::Success { TestOutcome::Passed } else { TestOutcome::Failed };
        if test != WHOLE_COMMAND {
            // A test has no outcome of its own if its process was ended.
            return self.tests.get(test).map_or(TestOutcome::Skipped, |log| log.outcome.unwrap_or(of_command));
        }
        if let Some(outcome) = self.tests.get(test).and_then(|log| log.outcome) {
            return outcome;
        }
        let explains_exit = |log: &TestLog| match self.exit {
            Exit::Success => false,
            Exit::Failure => matches!(log.outcome, None | Some(TestOutcome::Failed)),
            Exit::TimedOut => log.outcome.is_none(),
        };
        if self.named_tests().any(|(_, log)| explains_exit(log)) { TestOutcome::Skipped } else { of_command }
    }

    /// Records that these tests failed, one per line. Those that no broker knows count as the rest of the command.
    pub(super) fn add_other_failures(&mut self, names: &str) {
        let mut others = Vec::new();
        for name in names.lines().collect::<BTreeSet<_>>() {
            if let Some(log) = self.tests.get_mut(name).filter(|log| log.outcome == Some(TestOutcome::Passed)) {
                log.outcome = Some(TestOutcome::Failed);
                log.error.check = Some("after its broker stopped".to_owned());
            } else {
                others.push(name);
            }
        }
        if others.is_empty() {
            return;
        }
        let log = self.tests.entry(WHOLE_COMMAND.to_owned()).or_default();
        log.outcome = Some(TestOutcome::Failed);
        log.error.check = Some(others.join("\n"));
    }

    pub(super) fn named_tests(&self) -> impl Iterator<Item = (&String, &TestLog)> {
        self.tests.iter().filter(|(name, _)| *name != WHOLE_COMMAND)
    }

    /// The fault that was injected into a test.
    pub(super) fn fault(&self, test: &str) -> Option<PlannedFault> {
        Some(self.tests.get(test)?.injected.as_ref()?.fault)
    }

    pub(super) fn has_faults(&self) -> bool {
        self.tests.values().any(|log| log.injected.is_some())
    }
}

fn begins_test(entry: &LogEntry) -> bool {
    entry.test != WHOLE_COMMAND && matches!(entry.event, TestEvent::Began(_))
}

/// Whether an API's requests change state, and are sent because of what the test does.
pub(super) fn is_write(api: ApiKey) -> bool {
    matches!(api.traffic(), Some(Traffic::Write))
}

#[cfg(test)]
mod tests {
    use streamkeeper_testkit::faults::chaos::exploration::Observation;

    use super::*;

    /// Each event comes from its own broker.
    fn run_of(events: impl IntoIterator<Item = TestEvent>) -> SuiteRun {
        let mut run = SuiteRun::default();
        for event in events {
            run.add_broker(vec![LogEntry { test: "bills".to_owned(), event }]);
        }
        run
    }

    #[test]
    fn a_request_has_each_fault_once() {
        let fault: PlannedFault = "TxnOffsetCommit#1:error=COORDINATOR_NOT_AVAILABLE".parse().unwrap();
        let run = run_of([TestEvent::Request(vec![fault, fault])]);
        assert_eq!(run.tests["bills"].applicable, [fault]);
    }

    #[test]
    fn a_skip_does_not_override_a_pass() {
        for outcomes in [[TestOutcome::Passed, TestOutcome::Skipped], [TestOutcome::Skipped, TestOutcome::Passed]] {
            assert_eq!(run_of(outcomes.map(TestEvent::Ended)).outcome("bills"), TestOutcome::Passed);
        }
    }

    #[test]
    fn a_test_follows_another_unless_only_a_reset_is_between_them() {
        let follows = |between: Vec<TestEvent>| {
            let first = [TestEvent::Began(None), TestEvent::Reset, TestEvent::Ended(TestOutcome::Passed)];
            let first = first.into_iter().map(|event| LogEntry { test: "bills".to_owned(), event });
            let between = between.into_iter().map(|event| LogEntry { test: WHOLE_COMMAND.to_owned(), event });
            let second = LogEntry { test: "orders".to_owned(), event: TestEvent::Began(None) };
            let mut run = SuiteRun::default();
            run.add_broker(first.chain(between).chain([second]).collect());
            run.tests["bills"].followers.contains("orders")
        };
        assert!(follows(Vec::new()));
        assert!(follows(vec![TestEvent::Request(Vec::new()), TestEvent::Reset]));
        assert!(!follows(vec![TestEvent::Reset]));
    }

    #[test]
    fn the_tallies_of_all_periods_outside_the_tests_are_added() {
        let observed = |distinct_count| {
            let tallies = [("prices".to_owned(), Tally { distinct_count, ..Tally::default() })].into();
            TestEvent::Observed(Observation { tallies, ..Observation::default() })
        };
        assert_eq!(run_of([observed(0), observed(2), observed(1)]).tests["bills"].tallies["prices"].distinct_count, 3);
    }

    #[test]
    fn a_failure_after_the_broker_has_stopped_belongs_to_its_test() {
        let mut run = SuiteRun { exit: Exit::Failure, ..run_of([TestEvent::Ended(TestOutcome::Passed)]) };
        run.add_other_failures("bills\n");
        assert_eq!([run.outcome("bills"), run.outcome(WHOLE_COMMAND)], [TestOutcome::Failed, TestOutcome::Skipped]);
        run.add_other_failures("orders\n");
        assert_eq!(run.outcome(WHOLE_COMMAND), TestOutcome::Failed);
    }
}
