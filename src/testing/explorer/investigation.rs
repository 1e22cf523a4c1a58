//! Confirms that a fault breaks a test, and checks that the test passes without it.

use streamkeeper_testkit::faults::chaos::exploration::TestOutcome;

use super::error::ChaosError;
use super::explore::Attempts;
use super::finding::{Failure, Finding, Status};
use super::run::{Process, Runner, SuiteRun};
use super::search::Attempt;
use super::selection::Selection;
use super::worker::Worker;

/// The fault must break the test this often again, in at most [`REPLAYS_MAX`] runs.
const CONFIRMATIONS: u32 = 2;
const REPLAYS_MAX: u32 = 5;
/// The number of runs without faults that must pass if every replay failed. Those of earlier findings count.
const CONTROL_RUNS: u32 = 4;
/// The number of new runs without faults if a replay passed, which makes it more likely that the test is flaky.
const CONTROL_RUNS_IF_INTERMITTENT: u32 = 10;

impl<R: Runner> Worker<'_, R> {
    /// Ends the attempt of a failed run in which only `test` had a fault.
    pub(super) async fn examine(&mut self, test: &str, attempt: Attempt, run: &SuiteRun) -> Result<(), ChaosError> {
        let failed_tests = self.explorer.borrow().failed_tests(run);
        let explained: Vec<Failure> =
            failed_tests.iter().filter_map(|failed| self.unexplained.remove(failed)).collect();
        let has_finding = self.investigate_run(test, run, &explained).await?;
        let mut explorer = self.explorer.borrow_mut();
        if !has_finding {
            explorer.record_pass(test, attempt, run);
            return Ok(());
        }
        let is_cut_short = explorer.is_cut_short(run);
        let search = explorer.search(test);
        search.coverage.lacks_later_tests |= is_cut_short;
        search.record(test, attempt, run);
        Ok(())
    }

    /// Adds the failures of a run in which only `test` had a fault to the findings. Returns false if all are flaky.
    /// `earlier` has the failures of the shared run that this one was split from.
    pub(super) async fn investigate_run(
        &mut self,
        test: &str,
        run: &SuiteRun,
        earlier: &[Failure],
    ) -> Result<bool, ChaosError> {
        let mut failed_tests = self.explorer.borrow().failed_tests(run);
        if let Some(own) = failed_tests.iter().position(|failed_test| failed_test == test) {
            failed_tests.swap(0, own);
        }
        let mut has_finding = false;
        for failed_test in &failed_tests {
            let failure = self.explorer.borrow().failure(run, test, failed_test);
            let is_same = |other: &Failure| other.fault() == failure.fault() && other.cause == failure.cause;
            let is_replay = !run.is_repeated && failure.injected.is_some() && earlier.iter().any(is_same);
            let status = self.investigate(failure, is_replay, &run.selection).await?;
            has_finding |= status.is_some();
            if status == Some(Status::Confirmed) {
                break;
            }
        }
        Ok(has_finding)
    }

    /// Adds a failure to the findings. Returns `None` if the failed test is flaky. `is_replay` is whether it has repeated
    /// an earlier failure in a new process, which is the first confirmation.
    pub(super) async fn investigate(
        &mut self,
        failure: Failure,
        is_replay: bool,
        selection: &Selection,
    ) -> Result<Option<Status>, ChaosError> {
        self.suspect = Some(Finding::new(failure.clone()));
        let mut status = if let Some(status) = self.known_status() {
            status
        } else {
            let suspect = self.suspect_mut();
            (suspect.replays, suspect.failed_replays) = (is_replay.into(), is_replay.into());
            self.confirm(selection).await?
        };
        if self.suspect().replays > 0 && *selection != Selection::All && self.explorer.borrow().has_dependent_test() {
            // The replays may have failed because they lacked a test.
            self.suspect = Some(Finding::new(failure));
            status = self.confirm(&Selection::All).await?;
        }

        let is_stable = self.is_stable();
        let finding = self.suspect.take().expect("it was set above");
        self.explorer.borrow_mut().add(Finding { status, ..finding });
        Ok(is_stable.then_some(status))
    }

    /// The suspect's status, if it needs no confirmation.
    fn known_status(&self) -> Option<Status> {
        let (explorer, suspect) = (self.explorer.borrow(), self.suspect());
        explorer.excuse(&suspect.failure).or_else(|| {
            let known =
                explorer.tests.get(&suspect.failure.test)?.findings.iter().find(|known| known.is_like(suspect))?;
            (known.status == Status::Confirmed).then_some(Status::Confirmed)
        })
    }

    async fn confirm(&mut self, selection: &Selection) -> Result<Status, ChaosError> {
        let is_decided = |finding: &Finding| finding.failed_replays == CONFIRMATIONS || finding.replays == REPLAYS_MAX;
        while self.suspect().failure.injected.is_some() && !is_decided(self.suspect()) && self.is_stable() {
            let failure = self.replay(selection).await?;
            let finding = self.suspect_mut();
            finding.replays += 1;
            if let Some(failure) = failure {
                finding.failed_replays += 1;
                // A new process has the test framework's complete output.
                if failure.cause == finding.failure.cause {
                    finding.failure = failure;
                }
            }
        }

        let failed_test = self.suspect().failure.cause.failed_test.clone();
        let is_confirmed = self.suspect().failed_replays == CONFIRMATIONS;
        let control_count = if is_confirmed && self.suspect().replays == CONFIRMATIONS {
            CONTROL_RUNS.saturating_sub(self.control_count(&failed_test)).max(1)
        } else {
            CONTROL_RUNS_IF_INTERMITTENT
        };
        for _ in 0..control_count {
            if !self.is_stable() {
                break;
            }
            self.control(&failed_test, selection).await?;
            self.suspect_mut().controls = self.control_count(&failed_test);
        }
        Ok(if is_confirmed { Status::Confirmed } else { Status::Unconfirmed })
    }

    /// Runs the tests without faults, to see whether `test` is flaky.
    pub(super) async fn control(&mut self, test: &str, selection: &Selection) -> Result<SuiteRun, ChaosError> {
        let run = self.run(&Attempts::new(), selection, Process::New).await?;
        *self.explorer.borrow_mut().controls.entry(test.to_owned()).or_default() += 1;
        Ok(run)
    }

    fn control_count(&self, test: &str) -> u32 {
        self.explorer.borrow().controls.get(test).copied().unwrap_or(0)
    }

    /// Runs the suspect's fault again. Returns the failure if the same test fails again, without an excuse.
    async fn replay(&mut self, selection: &Selection) -> Result<Option<Failure>, ChaosError> {
        let suspect = &self.suspect().failure;
        let attempts = Attempts::from_iter(suspect.fault().map(|fault| (suspect.test.clone(), Attempt::new(fault))));
        let run = self.run(&attempts, selection, Process::New).await?;
        let (explorer, Failure { test, cause, .. }) = (self.explorer.borrow(), &self.suspect().failure);
        let has_failed = run.outcome(&cause.failed_test) == TestOutcome::Failed;
        let failure = has_failed.then(|| explorer.failure(&run, test, &cause.failed_test));
        Ok(failure.filter(|failure| explorer.excuse(failure).is_none()))
    }

    /// Whether the test that failed has passed every run without faults.
    fn is_stable(&self) -> bool {
        self.explorer.borrow().is_stable(&self.suspect().failure.cause.failed_test)
    }

    fn suspect(&self) -> &Finding {
        self.suspect.as_ref().expect("an investigation is in progress")
    }

    fn suspect_mut(&mut self) -> &mut Finding {
        self.suspect.as_mut().expect("an investigation is in progress")
    }
}
