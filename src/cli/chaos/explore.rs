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
const TIME_FOR_FAULTS: Duration = Duration::from_secs(90);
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

#[expect(clippy::struct_excessive_bools, reason = "independent facts for the report")]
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
    /// Whether a run failed outside the several tests that had faults in it.
    pub(super) has_unattributed_failure: bool,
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
    /// Attempts that each need a run of their own, because their shared run failed outside their tests.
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

        let mut explorer = Self::new(&run, scope, budget, started);
        explorer.has_overlap = has_overlap;
        explorer.runs += u64::from(has_overlap);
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

    fn new(run: &SuiteRun, scope: Scope, budget: Budget, started: Instant) -> Self {
        let mut explorer = Self {
            scope,
            tests: BTreeMap::new(),
            idle_tests: 0,
            has_other_requests: false,
            has_other_failure: run.exit != Exit::Success && !has_failed_test(run),
            has_overlap: false,
            has_unattributed_failure: false,
            stop: None,
            started,
            runs: 1,
            budget,
            first_exit: run.exit,
            first_duration: run.duration,
            search_runs: 0,
            isolated: VecDeque::new(),
            progress_due: started,
        };
        explorer.add_tests(run);
        explorer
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
                let limit = self.time_limit();
                running.push(async move { (attempts, suite.run(&plan, limit).await) });
            }
            self.show_progress();
            let Some((attempts, run)) = running.next().await else { break };
            self.record_run(attempts, &run?);
        }
        if io::stderr().is_terminal() {
            notice("\n");
        }
        if self.remaining_runs() == 0 && self.isolated.is_empty() {
            self.stop = None;
        }
        Ok(())
    }

    fn next_attempts(&mut self) -> Attempts {
        if self.started.elapsed() >= self.budget.time {
            self.stop.get_or_insert(Stop::Time);
        }
        if self.budget.runs.is_some_and(|runs| self.search_runs >= runs) {
            self.stop.get_or_insert(Stop::Runs);
        }

        // A replay gets a run of its own, because one test's fault can break other tests.
        for (name, search) in &mut self.tests {
            if let Some(replay) = search.next_replay() {
                return Attempts::from([(name.clone(), replay)]);
            }
        }
        if self.stop.is_some() {
            return Attempts::new();
        }

        let attempts = self.isolated.pop_front().unwrap_or_else(|| self.next_new_attempts());
        self.search_runs += u64::from(!attempts.is_empty());
        attempts
    }

    fn next_new_attempts(&mut self) -> Attempts {
        let mut attempts = Attempts::new();
        for (name, search) in &mut self.tests {
            if let Some(attempt) = search.next_attempt() {
                attempts.insert(name.clone(), attempt);
            }
        }
        attempts
    }

    fn plan(&self, attempts: &Attempts) -> RunPlan {
        let trials = attempts.iter().map(|(name, attempt)| (name.clone(), attempt.trial(&self.scope))).collect();
        RunPlan { is_recording: false, is_one_test: attempts.contains_key(WHOLE_COMMAND), trials }
    }

    /// The time without progress after which a run counts as hung.
    fn time_limit(&self) -> Duration {
        self.first_duration * 3 + TIME_FOR_FAULTS + self.scope.outage.unwrap_or_default()
    }

    fn record_run(&mut self, attempts: Attempts, run: &SuiteRun) {
        self.runs += 1;
        let side_effect = self.side_effect(&attempts, run);
        if side_effect.is_some() && attempts.len() > 1 {
            self.has_unattributed_failure = true;
            self.isolated.extend(attempts.into_iter().map(|attempt| Attempts::from([attempt])));
            return;
        }

        for (name, attempt) in attempts {
            let result = match (side_effect, run.tests.get(&name)) {
                (Some(failed_test), Some(log)) => AttemptResult::Failed(failure(failed_test, log, run)),
                _ => result_of(&name, run),
            };
            self.tests.get_mut(&name).expect("each attempt comes from a test").record(attempt, result);
        }
    }

    /// Finds a failure outside the tests with faults, if these all passed. For example, a fault has stopped a consumer
    /// that a later test needs, or a teardown has failed. Returns the failed test's name, or [`WHOLE_COMMAND`].
    fn side_effect<'a>(&self, attempts: &Attempts, run: &'a SuiteRun) -> Option<&'a str> {
        let has_failed = |name: &str| matches!(result_of(name, run), AttemptResult::Failed(_));
        if attempts.keys().any(|name| has_failed(name)) {
            return None;
        }
        for name in run.tests.keys().filter(|name| *name != WHOLE_COMMAND) {
            let verdict = self.tests.get(name).and_then(|search| search.verdict.as_ref());
            let is_flaky = matches!(verdict, Some(Verdict::Flaky(_)));
            if !is_flaky && has_failed(name) {
                return Some(name);
            }
        }
        let is_new_failure = run.exit != self.first_exit && run.exit != Exit::Success;
        (is_new_failure && !has_failed_test(run)).then_some(WHOLE_COMMAND)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::chaos::suite::Injected;
    use crate::server::chaos::ChaosKind;
    use crate::server::chaos::plan::{PlannedFault, parse_plan};

    /// Runs a suite with the tests `a`, `b` and `idle`. `fails` gets a test's name and the faults of test `a`.
    fn run(attempts: &Attempts, fails: impl Fn(&str, &[PlannedFault]) -> bool) -> SuiteRun {
        let faults_of = |name: &str| match attempts.get(name) {
            Some(Attempt::Single(fault)) => vec![*fault],
            Some(Attempt::Replay(faults)) => faults.clone(),
            Some(Attempt::Seed(_)) | None => Vec::new(),
        };
        let mut run =
            SuiteRun { exit: Exit::Success, duration: Duration::ZERO, output: String::new(), tests: [].into() };
        for name in ["a", "b", "idle"] {
            let mut log = TestLog { outcome: Some(TestOutcome::Passed), ..TestLog::default() };
            if name != "idle" {
                log.applicable = parse_plan("Produce#1:lost_response Produce#2:lost_response").unwrap();
                log.request_count = 2;
            }
            log.injected =
                faults_of(name).into_iter().map(|fault| Injected { fault, description: String::new() }).collect();
            if fails(name, &faults_of("a")) {
                log.outcome = Some(TestOutcome::Failed);
                run.exit = Exit::Failure;
            }
            run.tests.insert(name.to_owned(), log);
        }
        run
    }

    /// Returns the names of the broken tests.
    fn broken_tests(fails: impl Fn(&str, &[PlannedFault]) -> bool) -> Vec<String> {
        let scope = Scope { kinds: ChaosKind::ALL.to_vec(), outage: None, seeds: 0 };
        let budget = Budget { time: Duration::MAX, runs: None, jobs: 1 };
        let mut explorer = Explorer::new(&run(&Attempts::new(), &fails), scope, budget, Instant::now());
        loop {
            let attempts = explorer.next_attempts();
            if attempts.is_empty() {
                break;
            }
            let run = run(&attempts, &fails);
            explorer.record_run(attempts, &run);
        }
        explorer.tests.retain(|_, search| matches!(search.verdict, Some(Verdict::Broken(_))));
        explorer.tests.into_keys().collect()
    }

    #[test]
    fn a_test_is_not_blamed_for_the_fault_of_another() {
        assert_eq!(broken_tests(|_, faults| !faults.is_empty()), ["a"]);
    }

    #[test]
    fn a_fault_that_breaks_only_a_later_test_is_found() {
        assert_eq!(broken_tests(|name, faults| name == "idle" && !faults.is_empty()), ["a"]);
    }
}
