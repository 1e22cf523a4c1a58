//! One run of the test suite: how it is requested, and what its brokers have logged.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use streamkeeper_broker::faults::chaos::exploration::{
    Consequence, Language, LogEntry, RunPlan, TestError, TestEvent, TestOutcome, WHOLE_COMMAND,
};
use streamkeeper_broker::faults::chaos::pattern::NamePattern;
use streamkeeper_broker::faults::chaos::plan::PlannedFault;
use streamkeeper_protocol::ApiKey;
use streamkeeper_protocol::apis::Traffic;

use super::error::ChaosError;

/// Executes runs, one at a time.
pub(super) trait Runner {
    async fn run(&mut self, plan: &RunPlan, process: Process, limit: Limit) -> Result<SuiteRun, ChaosError>;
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
    /// [`WHOLE_COMMAND`] has what happened outside the announced tests.
    pub(super) tests: BTreeMap<String, TestLog>,
    pub(super) broker_count: usize,
    /// The number of requests before, between and after the tests of a broker.
    pub(super) other_request_count: usize,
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
    /// Whether a write arrived after one of its subtests. The fixture ends a test when the first of those begins.
    pub(super) has_late_writes: bool,
    /// The faults that apply to the recorded requests.
    pub(super) applicable: Vec<PlannedFault>,
    pub(super) request_count: usize,
    /// The number of applications that the test has started, and of those with a request that can get a fault.
    pub(super) application_count: usize,
    pub(super) active_application_count: usize,
    /// The APIs with requests that were not recorded, each with the number that were.
    pub(super) truncated: BTreeMap<String, u64>,
    /// The number of requests that the test's own faults have hit, and of those that the broker has processed.
    pub(super) preempted_count: usize,
    pub(super) processed_preempted_count: usize,
    pub(super) injected: Vec<Injected>,
    pub(super) observed: String,
    pub(super) consequences: BTreeSet<Consequence>,
    pub(super) error: TestError,
    /// `None` if the test did not end.
    pub(super) outcome: Option<TestOutcome>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Injected {
    pub(super) fault: PlannedFault,
    pub(super) description: String,
}

impl SuiteRun {
    /// Adds the log of one broker.
    pub(super) fn add_broker(&mut self, entries: Vec<LogEntry>) {
        self.broker_count += 1;
        self.note_late_writes(&entries);
        let has_tests = entries.iter().any(|entry| entry.test != WHOLE_COMMAND);
        for LogEntry { test, event } in entries {
            let is_between_tests = has_tests && test == WHOLE_COMMAND;
            let log = self.tests.entry(test).or_default();
            match event {
                TestEvent::Began(language) => log.language = language,
                TestEvent::Overlapped => log.has_overlapped = true,
                TestEvent::Request(_) | TestEvent::Truncated { .. } | TestEvent::Preempted { .. }
                    if is_between_tests =>
                {
                    self.other_request_count += 1;
                }
                TestEvent::Delivery(_) | TestEvent::ApplicationStarted if is_between_tests => {}
                TestEvent::Delivery(faults) => log.applicable.extend(faults),
                TestEvent::ApplicationStarted => log.application_count += 1,
                TestEvent::ApplicationActive => log.active_application_count += 1,
                TestEvent::Request(mut faults) => {
                    // In old API versions, two states of a coordinator have the same error.
                    faults.dedup();
                    log.request_count += usize::from(!faults.is_empty());
                    log.applicable.extend(faults);
                }
                TestEvent::Truncated { api, limit } => {
                    log.truncated.insert(api, limit);
                }
                TestEvent::Preempted { is_processed } => {
                    log.preempted_count += 1;
                    log.processed_preempted_count += usize::from(is_processed);
                }
                TestEvent::Spared(pattern) => {
                    self.spared.insert(pattern);
                }
                TestEvent::Injected { fault, description } => {
                    // Each broker of a test follows the same plan, and a plan has one fault for each request.
                    if !log.injected.iter().any(|other| other.fault.has_same_request(&fault)) {
                        log.injected.push(Injected { fault, description });
                    }
                }
                TestEvent::Observed(text) => log.observed.push_str(&text),
                TestEvent::Consequences(consequences) => log.consequences.extend(consequences),
                TestEvent::Error(_) | TestEvent::Ended(_) if log.outcome == Some(TestOutcome::Failed) => {}
                TestEvent::Ended(TestOutcome::Skipped) if log.outcome.is_some() => {}
                TestEvent::Error(error) => log.error = error,
                TestEvent::Ended(outcome) => log.outcome = Some(outcome),
            }
        }
    }

    fn note_late_writes(&mut self, entries: &[LogEntry]) {
        // The latest test, after its parents.
        let mut nesting: Vec<&str> = Vec::new();
        for LogEntry { test, event } in entries {
            if matches!(event, TestEvent::Began(_)) {
                nesting.retain(|parent| is_subtest(test, parent));
                nesting.push(test);
            } else if let (TestEvent::Request(faults), [.., parent, _]) = (event, nesting.as_slice())
                && test == WHOLE_COMMAND
                && faults.iter().any(|planned| is_write(planned.api))
            {
                self.tests.entry((*parent).to_owned()).or_default().has_late_writes = true;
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

    /// The faults that were injected into a test.
    pub(super) fn faults(&self, test: &str) -> Vec<PlannedFault> {
        self.tests.get(test).iter().flat_map(|log| &log.injected).map(|injected| injected.fault).collect()
    }
}

/// Go and `node:test` name a subtest after its parent.
fn is_subtest(test: &str, parent: &str) -> bool {
    parent != WHOLE_COMMAND
        && test.strip_prefix(parent).is_some_and(|rest| rest.starts_with('/') || rest.starts_with(" > "))
}

/// Whether an API's requests change state, and are sent because of what the test does.
pub(super) fn is_write(api: ApiKey) -> bool {
    matches!(api.traffic(), Some(Traffic::Write))
}

#[cfg(test)]
mod tests {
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
    fn a_write_after_a_subtest_is_noted_for_the_parent() {
        let is_noted = |second_test: &str, fault: &str| {
            let entry = |test: &str, event| LogEntry { test: test.to_owned(), event };
            let mut run = SuiteRun::default();
            run.add_broker(vec![
                entry("bills", TestEvent::Began(None)),
                entry(second_test, TestEvent::Began(None)),
                entry(WHOLE_COMMAND, TestEvent::Request(vec![fault.parse().unwrap()])),
            ]);
            run.tests["bills"].has_late_writes
        };
        assert!(is_noted("bills/one", "Produce#1:disconnect"));
        assert!(is_noted("bills > one", "Produce#1:disconnect"));
        assert!(!is_noted("bills/one", "Fetch#1:disconnect"));
        assert!(!is_noted("bills twice", "Produce#1:disconnect"));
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
