//! The state of an exploration, which its workers share: each test's search, and the budget.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use streamkeeper_base::types::CollectMap;
use streamkeeper_protocol::ApiKey;
use streamkeeper_testkit::faults::chaos::exploration::{RunPlan, TestOutcome, WHOLE_COMMAND};
use streamkeeper_testkit::faults::chaos::plan::PlannedFault;
use streamkeeper_testkit::faults::chaos::table::writes_records;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::acceptance::Acceptance;
use super::error::ChaosError;
use super::finding::{Failure, Finding, Status};
use super::run::{Exit, Limit, Process, Runner, SuiteRun, TestLog};
use super::scope::Scope;
use super::search::{Attempt, Search, Verdict};
use super::selection::{Selecting, Selection};

/// How much longer a test may take with faults than without. This is twice a consumer's default session timeout.
const TIME_FOR_FAULTS: Duration = Duration::from_secs(90);
/// The least time after the budget in which runs may end, and failures may be confirmed.
const GRACE_MIN: Duration = Duration::from_mins(1);
/// Repeating and selecting tests each cost runs to check, so they need at least this many runs to pay.
const PAYING_RUNS_MIN: u8 = 5;

#[derive(Clone, Debug)]
pub struct Options {
    pub scope: Scope,
    /// [`Duration::MAX`] for no limit.
    pub time: Duration,
    pub runs: Option<u64>,
    pub isolates: bool,
    pub fails_fast: bool,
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
    /// See [`Options::fails_fast`].
    Finding,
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
    pub(super) selecting: Selecting,
    /// The confirmed findings that have not been printed.
    pub(super) news: Vec<Finding>,
    /// Cancelled at the first confirmed finding.
    pub(super) first_finding: CancellationToken,
    pub(super) stop: Option<Stop>,
    pub(super) started: Instant,
    pub(super) limit: Limit,
    /// The faults that were injected in runs that hung, each with its test.
    pub(super) hung_faults: Vec<(String, PlannedFault)>,
    /// The number of runs in progress that have one of those faults.
    pub(super) hang_replay_count: usize,
    /// The number of runs that have ended.
    pub(super) runs: u64,
    /// The number of results that come from a reused process.
    pub(super) repeated_runs: u64,
    /// The number of runs that have checked for flakiness, by test.
    pub(super) controls: BTreeMap<String, u32>,
    /// The number of runs with new faults that have started.
    search_runs: u64,
    /// How long the recording took.
    pub(super) recording_time: Duration,
    /// The shortest run in a new process. If it left out the tests, that is the time to start the command.
    pub(super) startup_time: Duration,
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
        let mut plan = RunPlan { is_recording: true, spared: options.acceptance.spared(), ..RunPlan::default() };
        let mut run = runner.run(&plan, &Selection::All, Process::New, time_left()).await?;
        let duration = started.elapsed();
        plan.is_one_test = run.exit != Exit::TimedOut && run.tests.values().any(|log| log.has_overlapped);
        if plan.is_one_test {
            run = runner.run(&plan, &Selection::All, Process::New, time_left()).await?;
        }

        let tests = run.tests.iter().filter(|(_, log)| log.outcome != Some(TestOutcome::Skipped));
        let mut explorer = Self {
            tests: tests
                .map(|(name, log)| (name.clone(), Search::new(name, log.clone(), &options.scope)))
                .collect_map(),
            recording: SuiteRun::default(),
            has_overlap: plan.is_one_test,
            repetition: Repetition::Off,
            selecting: Selecting::Off,
            news: Vec::new(),
            first_finding: CancellationToken::new(),
            stop: None,
            started,
            limit: Limit::Stall(duration * 3 + TIME_FOR_FAULTS + options.scope.outage_length()),
            runs: 1 + u64::from(plan.is_one_test),
            hung_faults: Vec::new(),
            hang_replay_count: 0,
            repeated_runs: 0,
            controls: BTreeMap::new(),
            search_runs: 0,
            recording_time: duration,
            startup_time: duration,
            options,
        };
        explorer.observe(&run);
        if explorer.allows_paying_runs() {
            explorer.selecting = Selecting::Unchecked;
        }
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
            _ if self.options.scope.replay.as_ref().is_some_and(|it| !self.tests.contains_key(&it.test)) => {
                Err(ChaosError::UnknownTest)
            }
            _ if self.verdicts().next().is_some() || self.options.scope.replay.is_some() => Ok(()),
            _ if self.recording.spared.is_empty() => Err(ChaosError::NoRequests),
            _ => Err(ChaosError::AllSpared),
        }
    }

    fn gains_from_repetition(&self, run_duration: Duration) -> bool {
        let has_time = self.options.time >= run_duration * PAYING_RUNS_MIN.into();
        let has_runs = self.allows_paying_runs() && self.remaining_runs() >= PAYING_RUNS_MIN.into();
        !self.options.isolates && has_time && has_runs
    }

    /// Whether starting the command for each run has cost as much as the two runs that check a repetition. A bug may show before that.
    pub(super) fn is_repetition_due(&self) -> bool {
        let spent = self.startup_time.saturating_mul(self.search_runs.try_into().unwrap_or(u32::MAX));
        self.repetition == Repetition::Unchecked && spent >= self.recording_time.saturating_sub(self.startup_time) * 2
    }

    fn allows_paying_runs(&self) -> bool {
        self.options.runs.is_none_or(|runs| runs >= PAYING_RUNS_MIN.into())
    }

    /// Whether new faults may be tried.
    pub(super) fn has_time(&self) -> bool {
        self.started.elapsed() < self.options.time
    }

    /// Returns the next attempt of each test, or `None` if there is none or the budget is used up.
    pub(super) fn next_attempts(&mut self) -> Option<Attempts> {
        if self.remaining_runs() == 0 {
            return None;
        }
        // Once the runs are used up, more time would not help.
        if self.options.runs.is_some_and(|runs| self.search_runs >= runs) {
            self.stop = Some(Stop::Runs);
        } else if !self.has_time() {
            self.stop = Some(Stop::Time);
        }
        if self.stop.is_some() {
            return None;
        }
        self.search_runs += 1;
        // A broken test waits while the others get their likeliest faults, if runs can leave it out.
        let defers_broken = self.selecting == Selecting::On && self.tests.values().any(Search::is_promising);
        let due = self.tests.iter_mut().filter(|(_, search)| !defers_broken || !search.has(Status::Confirmed));
        Some(due.filter_map(|(name, search)| Some((name.clone(), search.next_attempt()?))).collect_map())
    }

    pub(super) fn plan(&self, attempts: &Attempts) -> RunPlan {
        RunPlan {
            is_recording: attempts.is_empty(),
            is_one_test: self.has_overlap,
            trials: attempts.iter().map(|(name, attempt)| (name.clone(), attempt.fault)).collect_map(),
            spared: self.options.acceptance.spared(),
        }
    }

    /// Learns from a run which tests can pass, and which fail without faults.
    pub(super) fn observe(&mut self, run: &SuiteRun) {
        for (name, search) in &mut self.tests {
            search.has_passed |= run.outcome(name) == TestOutcome::Passed;
        }
        if run.has_faults() {
            return;
        }
        for test in self.failed_tests(run) {
            self.search(&test).instability = Some(self.failure(run, &test, &test));
            self.tests.values_mut().for_each(|search| search.retract(&test));
        }
    }

    /// See [`Failure::of`].
    pub(super) fn failure(&self, run: &SuiteRun, test: &str, failed_test: &str) -> Failure {
        Failure::of(run, &self.recording, test, failed_test)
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
        let is_missing = |name: &str| run.selection.includes(name) && run.outcome(name) == TestOutcome::Skipped;
        run.exit != Exit::Success && passed.any(|(name, _)| is_missing(name))
    }

    /// Whether a run has checked all that a fault in `test` can reach. A fault can turn a check into a skip.
    pub(super) fn has_result(&self, test: &str, run: &SuiteRun) -> bool {
        let is_checked = |name: &String| {
            let recorded = self.recording.tests.get(name).filter(|log| log.outcome == Some(TestOutcome::Passed));
            let Some(recorded) = recorded.filter(|_| self.is_stable(name)) else { return true };
            let has_new_skips = run.tests.get(name).is_some_and(|log| log.skipped_subtests > recorded.skipped_subtests);
            run.outcome(name) != TestOutcome::Skipped && !has_new_skips
        };
        let has_run = !self.is_stable(test) || run.outcome(test) != TestOutcome::Skipped;
        has_run && !self.is_cut_short(run) && self.reach(test).iter().all(is_checked)
    }

    /// Whether a run without faults had the brokers, the tests and the kinds of writes of the recording.
    pub(super) fn is_like_recording(&self, run: &SuiteRun) -> bool {
        let writes = |log: &TestLog| -> BTreeSet<ApiKey> {
            log.applicable.iter().map(|planned| planned.api).filter(|api| writes_records(*api)).collect()
        };
        let is_alike = |(name, recorded): (&String, &TestLog)| {
            let Some(log) = run.tests.get(name) else { return false };
            log.outcome == recorded.outcome && writes(log).is_superset(&writes(recorded))
        };
        let mut expected =
            self.recording.tests.iter().filter(|(name, _)| self.is_stable(name) && run.selection.includes(name));
        let has_brokers = run.selection != Selection::All || run.broker_count == self.recording.broker_count;
        has_brokers && !self.has_failed(run) && expected.all(is_alike)
    }

    /// Ends an attempt of a run in which no stable test failed.
    pub(super) fn record_pass(&mut self, test: &str, attempt: Attempt, run: &SuiteRun) {
        if self.has_result(test, run) {
            self.search(test).record(test, attempt, run);
        } else {
            self.search(test).record_absence(attempt);
        }
    }

    /// Adds a finding, unless the failed test has turned out to be flaky.
    pub(super) fn add(&mut self, finding: Finding) {
        if self.is_stable(&finding.failure.cause.failed_test) && self.search(&finding.failure.test).add(finding.clone())
        {
            self.news.push(finding);
            self.first_finding.cancel();
        }
    }

    /// The status of a failure, if it is not known as a bug that the user must fix.
    pub(super) fn excuse(&self, failure: &Failure) -> Option<Status> {
        let is_accepted = self.options.acceptance.accepts(&failure.cause);
        if is_accepted && failure.excuse != Some(Status::Uncommitted) { Some(Status::Accepted) } else { failure.excuse }
    }

    /// A test's search. A test that the recording lacks has no faults to try.
    pub(super) fn search(&mut self, test: &str) -> &mut Search {
        self.tests.entry(test.to_owned()).or_insert_with(|| Search::new(test, TestLog::default(), &self.options.scope))
    }

    pub(super) fn remaining_runs(&self) -> usize {
        self.tests.values().map(Search::remaining).max().unwrap_or(0)
    }

    pub(super) fn verdicts(&self) -> impl Iterator<Item = Verdict> {
        self.tests.values().filter_map(Search::verdict)
    }
}
