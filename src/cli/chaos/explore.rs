//! Runs the suite until every test's search has ended or the budget is used up.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;

use super::excerpt::excerpt;
use super::investigation::Failure;
use super::search::{Attempt, AttemptResult, Scope, Search, Verdict};
use super::suite::{Exit, Suite, SuiteError, SuiteRun, TestLog};
use crate::server::chaos::exploration::{RunPlan, TestOutcome, WHOLE_COMMAND};
use crate::types::printable::printable_lines;

/// How much longer a test may take with faults than without. This is twice a consumer's default session timeout.
const TIME_PER_TEST: Duration = Duration::from_secs(90);
/// How often progress is printed if stderr is not a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    pub(super) time: Duration,
    pub(super) runs: Option<u64>,
    pub(super) jobs: usize,
}

/// The reason why the search ended with faults left to try.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Time,
    Runs,
    Signal,
}

/// The attempts of one run, by test.
type Attempts = BTreeMap<String, Attempt>;

pub(super) struct Explorer {
    pub(super) scope: Scope,
    pub(super) tests: BTreeMap<String, Search>,
    /// The number of tests that passed without a request from a Kafka client.
    pub(super) idle_tests: usize,
    /// Whether some requests arrived outside the tests.
    pub(super) has_other_requests: bool,
    /// Whether the command failed without faults, although none of the explored tests did.
    pub(super) has_other_failure: bool,
    /// Whether the whole command counts as one test because its tests run concurrently on one broker.
    pub(super) has_overlap: bool,
    pub(super) stop: Option<Stop>,
    pub(super) started: Instant,
    /// The number of runs that have ended.
    pub(super) runs: u64,
    budget: Budget,
    /// The exit status and the duration of the run without faults.
    first_exit: Exit,
    first_duration: Duration,
    /// The number of runs with new faults that have started.
    search_runs: u64,
    /// Attempts that each need a run of their own, because the command failed without naming a test.
    isolated: VecDeque<Attempts>,
    progress_due: Instant,
}

impl Explorer {
    /// Runs the suite without faults, and plans the search for each of its tests.
    pub(super) async fn record(suite: &Suite, scope: Scope, budget: Budget) -> Result<Self, SuiteError> {
        let started = Instant::now();
        notice("Running the tests without faults, to record their requests.\n");
        let mut run = suite.run(&RunPlan { is_recording: true, ..RunPlan::default() }, Duration::MAX).await?;
        let has_overlap = run.tests.values().any(|log| log.has_overlapped);
        if has_overlap {
            notice("Some tests run concurrently on one broker. Recording again, with the whole command as one test.\n");
            let plan = RunPlan { is_recording: true, is_one_test: true, ..RunPlan::default() };
            run = suite.run(&plan, Duration::MAX).await?;
        }

        let mut explorer = Self {
            scope,
            tests: BTreeMap::new(),
            idle_tests: 0,
            has_other_requests: false,
            has_other_failure: false,
            has_overlap,
            stop: None,
            started,
            runs: 1 + u64::from(has_overlap),
            budget,
            first_exit: run.exit,
            first_duration: run.duration,
            search_runs: 0,
            isolated: VecDeque::new(),
            progress_due: started,
        };
        explorer.add_tests(&run);
        if explorer.tests.is_empty() {
            notice(&printable_lines(&run.output));
            return Err(match run.exit {
                Exit::Failure | Exit::TimedOut => SuiteError::Failed,
                Exit::Success if run.tests.is_empty() => SuiteError::NoBroker,
                Exit::Success => SuiteError::NoRequests,
            });
        }
        Ok(explorer)
    }

    fn add_tests(&mut self, run: &SuiteRun) {
        let has_named_tests = run.tests.keys().any(|name| name != WHOLE_COMMAND);
        for (name, log) in &run.tests {
            if name == WHOLE_COMMAND && has_named_tests {
                self.has_other_requests = log.request_count > 0;
                continue;
            }
            let mut search = Search::new(log.clone(), &self.scope);
            match result_of(name, run) {
                AttemptResult::Absent => continue,
                AttemptResult::Failed(failure) => search.verdict = Some(Verdict::Flaky(failure)),
                AttemptResult::Passed { .. } if log.request_count == 0 => {
                    self.idle_tests += 1;
                    continue;
                }
                AttemptResult::Passed { .. } => {}
            }
            self.tests.insert(name.clone(), search);
        }
        self.has_other_failure = run.exit != Exit::Success && !has_failed_test(run);
    }

    pub(super) async fn explore(&mut self, suite: &Suite) -> Result<(), SuiteError> {
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < self.budget.jobs {
                let attempts = self.next_attempts();
                if attempts.is_empty() {
                    break;
                }
                let plan = self.plan(&attempts);
                let limit = self.time_limit(attempts.len());
                running.push(async move { (attempts, suite.run(&plan, limit).await) });
            }
            self.show_progress();
            let Some((attempts, run)) = running.next().await else { break };
            self.record_run(attempts, &run?);
        }
        if io::stderr().is_terminal() {
            notice("\n");
        }
        if self.remaining_runs() == 0 {
            self.stop = None;
        }
        Ok(())
    }

    fn next_attempts(&mut self) -> Attempts {
        if let Some(attempts) = self.isolated.pop_front() {
            return attempts;
        }
        if self.started.elapsed() >= self.budget.time {
            self.stop.get_or_insert(Stop::Time);
        }
        if self.budget.runs.is_some_and(|runs| self.search_runs >= runs) {
            self.stop.get_or_insert(Stop::Runs);
        }

        let mut attempts = Attempts::new();
        for (name, search) in &mut self.tests {
            if let Some(attempt) = search.next(self.stop.is_none()) {
                attempts.insert(name.clone(), attempt);
            }
        }
        let has_new_faults = attempts.values().any(|attempt| !matches!(attempt, Attempt::Replay(_)));
        self.search_runs += u64::from(has_new_faults);
        attempts
    }

    fn plan(&self, attempts: &Attempts) -> RunPlan {
        let trials = attempts.iter().map(|(name, attempt)| (name.clone(), attempt.trial(&self.scope))).collect();
        RunPlan { is_recording: false, is_one_test: attempts.contains_key(WHOLE_COMMAND), trials }
    }

    /// The time after which a run with faults in this many tests counts as hung.
    fn time_limit(&self, test_count: usize) -> Duration {
        let per_test = TIME_PER_TEST + self.scope.outage.unwrap_or_default();
        let test_count = u32::try_from(test_count).unwrap_or(u32::MAX);
        per_test.saturating_mul(test_count).saturating_add(self.first_duration * 3)
    }

    fn record_run(&mut self, attempts: Attempts, run: &SuiteRun) {
        self.runs += 1;
        // For example, a test's teardown failed, or the process hung after its last test.
        let is_unexplained = run.exit != self.first_exit && run.exit != Exit::Success && !has_failed_test(run);
        if is_unexplained && attempts.len() > 1 {
            self.isolated.extend(attempts.into_iter().map(|attempt| Attempts::from([attempt])));
            return;
        }

        for (name, search) in &mut self.tests {
            let result = match run.tests.get(name) {
                Some(log) if is_unexplained && attempts.contains_key(name) => {
                    AttemptResult::Failed(failure(name, log, run))
                }
                _ => result_of(name, run),
            };
            if let Some(attempt) = attempts.get(name) {
                search.record(attempt.clone(), result);
            }
        }
    }

    fn remaining_runs(&self) -> usize {
        self.tests.values().map(Search::remaining).max().unwrap_or(0)
    }

    fn show_progress(&mut self) {
        let is_terminal = io::stderr().is_terminal();
        let now = Instant::now();
        if !is_terminal && now < self.progress_due {
            return;
        }
        self.progress_due = now + PROGRESS_INTERVAL;

        let broken = self.tests.values().filter(|search| matches!(search.verdict, Some(Verdict::Broken(_)))).count();
        let mut open_searches = self.tests.values().filter(|search| search.verdict.is_none());
        let activity = match open_searches.find_map(|search| search.investigation.as_ref()) {
            Some(investigation) => investigation.activity(),
            None => "searching",
        };
        let line = format!(
            "{} s: {activity}, runs done {}, queued {}, broken tests {broken}",
            self.started.elapsed().as_secs(),
            self.runs,
            self.remaining_runs(),
        );
        notice(&if is_terminal { format!("\r{line:<79}") } else { line + "\n" });
    }
}

/// The result of one test in a run.
fn result_of(name: &str, run: &SuiteRun) -> AttemptResult {
    let Some(log) = run.tests.get(name) else { return AttemptResult::Absent };
    let has_passed = match log.outcome {
        Some(TestOutcome::Skipped) => return AttemptResult::Absent,
        Some(outcome) => outcome == TestOutcome::Passed,
        // The whole command has no outcome of its own, and neither has a test whose process was ended.
        None => run.exit == Exit::Success,
    };
    if has_passed {
        AttemptResult::Passed { injected_count: log.injected.len() }
    } else {
        AttemptResult::Failed(failure(name, log, run))
    }
}

fn failure(name: &str, log: &TestLog, run: &SuiteRun) -> Failure {
    Failure {
        injected: log.injected.clone(),
        observed: log.observed.clone(),
        output: excerpt(&run.output, name),
        has_timed_out: run.exit == Exit::TimedOut && log.outcome != Some(TestOutcome::Failed),
    }
}

/// Whether a test accounts for a failure of the command.
fn has_failed_test(run: &SuiteRun) -> bool {
    let mut named = run.tests.iter().filter(|(name, _)| *name != WHOLE_COMMAND).peekable();
    let is_one_test = named.peek().is_none();
    is_one_test || named.any(|(_, log)| matches!(log.outcome, None | Some(TestOutcome::Failed)))
}

/// Progress is not worth an error if stderr is closed.
fn notice(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}
