//! The state of an exploration, which its workers share: each test's search, and the budget.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use streamkeeper_base::types::CollectMap;
use streamkeeper_broker::faults::chaos::exploration::{RunPlan, TestOutcome, WHOLE_COMMAND};
use streamkeeper_protocol::ApiKey;
use tokio::time::Instant;

use super::acceptance::Acceptance;
use super::error::ChaosError;
use super::finding::{Failure, Finding};
use super::run::{Exit, Limit, Process, Runner, SuiteRun, TestLog, is_write};
use super::scope::Scope;
use super::search::{Attempt, Search, Verdict};

/// How much longer a test may take with faults than without. This is twice a consumer's default session timeout.
const TIME_FOR_FAULTS: Duration = Duration::from_secs(90);
/// The least time after the budget in which runs may end, and failures may be confirmed.
const GRACE_MIN: Duration = Duration::from_mins(1);
/// Repetition costs two runs to check, so it needs at least this many runs to pay.
const REPEATED_RUNS_MIN: u8 = 5;

#[derive(Clone, Debug)]
pub struct Options {
    pub scope: Scope,
    pub time: Duration,
    pub runs: Option<u64>,
    pub isolates: bool,
    pub acceptance: Acceptance,
}

/// The reason why the exploration ended early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Time,
    Runs,
    /// A run was still in progress at [`Options::deadline`].
    Deadline,
    Signal,
}

/// Whether runs reuse a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repetition {
    Off,
    Unchecked,
    On,
    /// A repetition without faults differed from the recording.
    Abandoned,
}

/// The attempts of one run, by test.
pub(super) type Attempts = BTreeMap<String, Attempt>;

pub struct Explorer {
    pub(super) options: Options,
    pub(super) tests: BTreeMap<String, Search>,
    pub(super) recording: SuiteRun,
    /// Whether the whole command counts as one test because its tests run concurrently on one broker.
    pub(super) has_overlap: bool,
    pub(super) repetition: Repetition,
    pub(super) stop: Option<Stop>,
    pub(super) started: Instant,
    pub(super) limit: Limit,
    /// The number of runs that have ended.
    pub(super) runs: u64,
    /// The number of results that come from a reused process.
    pub(super) repeated_runs: u64,
    /// The number of runs that have checked for flakiness.
    pub(super) controls: u32,
    /// The number of runs with new faults that have started.
    search_runs: u64,
}

impl Options {
    /// The time after which even a run in progress is stopped.
    pub(super) fn deadline(&self) -> Duration {
        self.time.saturating_add(self.time.max(GRACE_MIN))
    }
}

impl Explorer {
    /// Runs the suite without faults, and plans the search for each of its tests.
    pub(super) async fn record(runner: &mut impl Runner, options: Options) -> Result<Self, ChaosError> {
        let started = Instant::now();
        let time_left = || Limit::Total(options.deadline().saturating_sub(started.elapsed()));
        let mut plan =
            RunPlan { is_recording: true, spared: options.acceptance.spared(), ..options.scope.blank_plan() };
        let mut run = runner.run(&plan, Process::New, time_left()).await?;
        let duration = started.elapsed();
        plan.is_one_test = run.exit != Exit::TimedOut && run.tests.values().any(|log| log.has_overlapped);
        if plan.is_one_test {
            run = runner.run(&plan, Process::New, time_left()).await?;
        }

        let tests = run.tests.iter().filter(|(_, log)| log.outcome != Some(TestOutcome::Skipped));
        let mut explorer = Self {
            tests: tests.map(|(name, log)| (name.clone(), Search::new(log.clone(), &options.scope))).collect_map(),
            recording: SuiteRun::default(),
            has_overlap: plan.is_one_test,
            repetition: Repetition::Off,
            stop: None,
            started,
            limit: Limit::Stall(duration * 3 + TIME_FOR_FAULTS + options.scope.outage.unwrap_or_default()),
            runs: 1 + u64::from(plan.is_one_test),
            repeated_runs: 0,
            controls: 0,
            search_runs: 0,
            options,
        };
        explorer.observe(&run);
        if run.can_repeat && explorer.gains_from_repetition(duration) {
            explorer.repetition = Repetition::Unchecked;
        }
        explorer.recording = run;
        Ok(explorer)
    }

    /// Checks that the recording allows a search.
    pub(super) fn check_recording(&self) -> Result<(), ChaosError> {
        match self.recording.exit {
            Exit::TimedOut => {
                let running = self.recording.named_tests().find(|(_, log)| log.outcome.is_none());
                let place = running.map_or("outside the tests".to_owned(), |(name, _)| format!("in {name}"));
                Err(ChaosError::Unfinished { seconds: self.options.deadline().as_secs(), place })
            }
            Exit::Failure if self.recording.broker_count == 0 => Err(ChaosError::Failed),
            Exit::Success if self.recording.broker_count == 0 => Err(ChaosError::NoBroker),
            _ if self.verdicts().next().is_some() => Ok(()),
            _ if self.recording.spared.is_empty() => Err(ChaosError::NoRequests),
            _ => Err(ChaosError::AllSpared),
        }
    }

    fn gains_from_repetition(&self, run_duration: Duration) -> bool {
        let Options { time, runs, isolates, .. } = self.options;
        let has_time = time >= run_duration * REPEATED_RUNS_MIN.into();
        let has_runs = runs.is_none_or(|runs| runs >= REPEATED_RUNS_MIN.into());
        !isolates && has_time && has_runs && self.remaining_runs() >= REPEATED_RUNS_MIN.into()
    }

    /// Returns the next attempt of each test, or `None` if there is none or the budget is used up.
    pub(super) fn next_attempts(&mut self) -> Option<Attempts> {
        if self.remaining_runs() == 0 {
            return None;
        }
        // Once the runs are used up, more time would not help.
        if self.options.runs.is_some_and(|runs| self.search_runs >= runs) {
            self.stop = Some(Stop::Runs);
        } else if self.started.elapsed() >= self.options.time {
            self.stop = Some(Stop::Time);
        }
        if self.stop.is_some() {
            return None;
        }
        self.search_runs += 1;
        Some(
            self.tests
                .iter_mut()
                .filter_map(|(name, search)| Some((name.clone(), search.next_attempt()?)))
                .collect_map(),
        )
    }

    pub(super) fn plan(&self, attempts: &Attempts) -> RunPlan {
        let Options { scope, acceptance, .. } = &self.options;
        RunPlan {
            is_recording: attempts.is_empty(),
            is_one_test: self.has_overlap,
            trials: attempts.iter().map(|(name, attempt)| (name.clone(), attempt.trial(scope))).collect_map(),
            spared: acceptance.spared(),
            ..scope.blank_plan()
        }
    }

    /// Learns from a run which tests can pass, and which fail without faults.
    pub(super) fn observe(&mut self, run: &SuiteRun) {
        for (name, search) in &mut self.tests {
            search.has_passed |= run.outcome(name) == TestOutcome::Passed;
        }
        if run.tests.values().any(|log| !log.injected.is_empty()) {
            return;
        }
        for test in self.failed_tests(run) {
            self.search(&test).instability = Some(Failure::of(run, &test, &test));
            self.tests.values_mut().for_each(|search| search.retract(&test));
        }
    }

    /// The tests that failed in a run, except those that also fail without faults.
    pub(super) fn failed_tests(&self, run: &SuiteRun) -> Vec<String> {
        let names = run.named_tests().map(|(name, _)| name.as_str()).chain([WHOLE_COMMAND]);
        names
            .filter(|name| run.outcome(name) == TestOutcome::Failed && self.is_stable(name))
            .map(str::to_owned)
            .collect()
    }

    pub(super) fn has_failed(&self, run: &SuiteRun) -> bool {
        !self.failed_tests(run).is_empty()
    }

    pub(super) fn is_stable(&self, test: &str) -> bool {
        self.tests.get(test).is_none_or(|search| search.instability.is_none())
    }

    /// Whether a failure kept later tests from running.
    pub(super) fn is_cut_short(&self, run: &SuiteRun) -> bool {
        let mut passed = self.recording.named_tests().filter(|(_, log)| log.outcome == Some(TestOutcome::Passed));
        run.exit != Exit::Success && passed.any(|(name, _)| run.outcome(name) == TestOutcome::Skipped)
    }

    /// Whether a run without faults had the brokers, the tests and the kinds of writes of the recording.
    pub(super) fn is_like_recording(&self, run: &SuiteRun) -> bool {
        let writes = |log: &TestLog| -> BTreeSet<ApiKey> {
            log.applicable.iter().map(|planned| planned.api).filter(|api| is_write(*api)).collect()
        };
        let is_alike = |(name, recorded): (&String, &TestLog)| {
            let Some(log) = run.tests.get(name) else { return false };
            log.outcome == recorded.outcome && writes(log).is_superset(&writes(recorded))
        };
        let mut stable = self.recording.tests.iter().filter(|(name, _)| self.is_stable(name));
        run.broker_count == self.recording.broker_count && !self.has_failed(run) && stable.all(is_alike)
    }

    /// Ends the attempts of a run in which no stable test failed.
    pub(super) fn record_pass(&mut self, attempts: Attempts, run: &SuiteRun) {
        let is_cut_short = self.is_cut_short(run);
        for (test, attempt) in attempts {
            if is_cut_short || run.outcome(&test) == TestOutcome::Skipped {
                self.search(&test).record_absence(attempt);
            } else {
                self.search(&test).record(&test, &attempt, run);
            }
        }
    }

    /// Adds a finding, unless the failed test has turned out to be flaky.
    pub(super) fn add(&mut self, finding: Finding) {
        if self.is_stable(&finding.failure.cause.failed_test) {
            self.search(&finding.failure.test).add(finding);
        }
    }

    /// A test's search. A test that the recording lacks has no faults to try.
    pub(super) fn search(&mut self, test: &str) -> &mut Search {
        self.tests.entry(test.to_owned()).or_insert_with(|| Search::new(TestLog::default(), &self.options.scope))
    }

    pub(super) fn remaining_runs(&self) -> usize {
        self.tests.values().map(Search::remaining).max().unwrap_or(0)
    }

    pub(super) fn verdicts(&self) -> impl Iterator<Item = Verdict> {
        self.tests.values().filter_map(Search::verdict)
    }
}
