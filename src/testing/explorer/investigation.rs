//! Shrinks a failure to the fewest faults, confirms it, and checks that the test passes without them.

use streamkeeper_broker::faults::chaos::exploration::TestOutcome;
use streamkeeper_broker::faults::chaos::plan::PlannedFault;

use super::error::ChaosError;
use super::explore::Attempts;
use super::finding::{Failure, Finding, Standing};
use super::run::{Process, Runner, SuiteRun};
use super::search::Attempt;
use super::worker::Worker;

/// The maximum number of runs that shrink one failure.
const SHRINK_RUNS_MAX: u32 = 100;
/// The shrunk faults must break the test this often again, in at most [`REPLAYS_MAX`] runs.
const CONFIRMATIONS: u32 = 2;
const REPLAYS_MAX: u32 = 5;
/// The number of runs without faults that must pass if every replay failed. Those of earlier findings count.
const CONTROL_RUNS: u32 = 4;
/// The number of new runs without faults if a replay passed, which makes it more likely that the test is flaky.
const CONTROL_RUNS_IF_INTERMITTENT: u32 = 10;

/// The faults that a failure comes down to.
pub(super) struct Culprits {
    faults: Vec<PlannedFault>,
    standing: Standing,
}

impl<R: Runner> Worker<'_, R> {
    /// Ends the attempt of a failed run in which only `test` had faults.
    pub(super) async fn examine(&mut self, test: &str, attempt: Attempt, run: &SuiteRun) -> Result<(), ChaosError> {
        let mut failed_tests = self.explorer.borrow().failed_tests(run);
        if let Some(own) = failed_tests.iter().position(|failed_test| failed_test == test) {
            failed_tests.swap(0, own);
        }
        let mut culprits = Vec::new();
        for failed_test in &failed_tests {
            let Some(found) = self.investigate(Failure::of(run, test, failed_test)).await? else { continue };
            culprits.extend(found.faults);
            if found.standing == Standing::Confirmed {
                break;
            }
        }

        let mut explorer = self.explorer.borrow_mut();
        if culprits.is_empty() {
            explorer.record_pass(Attempts::from([(test.to_owned(), attempt)]), run);
            return Ok(());
        }
        let is_cut_short = explorer.is_cut_short(run);
        let search = explorer.search(test);
        search.coverage.lacks_later_tests |= is_cut_short;
        search.record(test, &attempt, run);
        let mut faults = run.faults(test);
        // The failure may have hidden what a seed's other faults do.
        faults.retain(|fault| !culprits.contains(fault));
        search.queue_replay(faults);
        Ok(())
    }

    /// Adds a failure to the findings. Returns `None` if the failed test is flaky.
    pub(super) async fn investigate(&mut self, failure: Failure) -> Result<Option<Culprits>, ChaosError> {
        if let Some(culprits) = self.known_culprits(&failure) {
            return Ok(Some(culprits));
        }
        self.suspect = Some(Finding::new(failure));
        self.shrink().await?;
        let standing = match self.known_standing() {
            Some(standing) => standing,
            None => self.confirm().await?,
        };

        let culprits = self.is_stable().then(|| Culprits { faults: self.suspect().failure.faults(), standing });
        let finding = self.suspect.take().expect("it was set above");
        self.explorer.borrow_mut().add(Finding { standing, ..finding });
        Ok(culprits)
    }

    /// Finds faults among several that are already known to fail the same check.
    fn known_culprits(&self, failure: &Failure) -> Option<Culprits> {
        let faults = failure.faults();
        let is_part =
            |known: &Vec<PlannedFault>| known.len() < faults.len() && known.iter().all(|it| faults.contains(it));
        for finding in &self.explorer.borrow().tests.get(&failure.test)?.findings {
            let known = &finding.failure.cause;
            let is_same_check = known.failed_test == failure.cause.failed_test && known.check == failure.cause.check;
            let faults: Vec<PlannedFault> = finding.fault_lists().filter(is_part).flatten().collect();
            if is_same_check && finding.standing != Standing::Unconfirmed && !faults.is_empty() {
                return Some(Culprits { faults, standing: finding.standing });
            }
        }
        None
    }

    /// Omits parts of the faults while the test still fails. After the last part, it starts again with shorter parts.
    async fn shrink(&mut self) -> Result<(), ChaosError> {
        let mut start = 0;
        let mut length = self.suspect().first_fault_count.div_ceil(2);
        let mut runs = 0;
        while runs < SHRINK_RUNS_MAX && self.has_time_to_shrink() && self.is_stable() {
            let mut faults = self.suspect().failure.faults();
            let count = faults.len();
            if start >= count || (start == 0 && length >= count) {
                if length <= 1 {
                    break;
                }
                start = 0;
                length = length.div_ceil(2);
                continue;
            }
            faults.drain(start..count.min(start + length));
            runs += 1;
            match self.replay(faults, Process::Reused).await? {
                Some(failure) => self.suspect_mut().failure = failure,
                None => start += length,
            }
        }
        Ok(())
    }

    /// Half of the time between the budget and the deadline is kept for the confirmation.
    fn has_time_to_shrink(&self) -> bool {
        let explorer = self.explorer.borrow();
        explorer.started.elapsed() < explorer.options.time / 2 + explorer.options.deadline() / 2
    }

    /// The standing of the suspect's cause, if it needs no confirmation.
    fn known_standing(&self) -> Option<Standing> {
        let explorer = self.explorer.borrow();
        let Failure { test, cause, .. } = &self.suspect().failure;
        if explorer.options.acceptance.accepts(cause) {
            return Some(Standing::Accepted);
        }
        let known = explorer.tests.get(test)?.findings.iter().find(|finding| finding.failure.cause == *cause)?;
        (known.standing == Standing::Confirmed).then_some(Standing::Confirmed)
    }

    async fn confirm(&mut self) -> Result<Standing, ChaosError> {
        let faults = self.suspect().failure.faults();
        let is_decided = |finding: &Finding| finding.failed_replays == CONFIRMATIONS || finding.replays == REPLAYS_MAX;
        while !faults.is_empty() && !is_decided(self.suspect()) && self.is_stable() {
            let failure = self.replay(faults.clone(), Process::New).await?;
            let failure = failure.filter(|failure| !self.explorer.borrow().options.acceptance.accepts(&failure.cause));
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

        let is_confirmed = self.suspect().failed_replays == CONFIRMATIONS;
        let control_count = if is_confirmed && self.suspect().replays == CONFIRMATIONS {
            CONTROL_RUNS.saturating_sub(self.explorer.borrow().controls).max(1)
        } else {
            CONTROL_RUNS_IF_INTERMITTENT
        };
        for _ in 0..control_count {
            if !self.is_stable() {
                break;
            }
            self.run(&Attempts::new(), Process::New).await?;
            let mut explorer = self.explorer.borrow_mut();
            explorer.controls += 1;
            self.suspect_mut().controls = explorer.controls;
        }
        Ok(if is_confirmed { Standing::Confirmed } else { Standing::Unconfirmed })
    }

    /// Runs the suspect's test with these faults. Returns the failure if the same test fails again.
    async fn replay(&mut self, faults: Vec<PlannedFault>, process: Process) -> Result<Option<Failure>, ChaosError> {
        let attempts = Attempts::from([(self.suspect().failure.test.clone(), Attempt::Replay(faults))]);
        let run = self.run(&attempts, process).await?;
        let Failure { test, cause, .. } = &self.suspect().failure;
        let has_failed = run.outcome(&cause.failed_test) == TestOutcome::Failed;
        Ok(has_failed.then(|| Failure::of(&run, test, &cause.failed_test)))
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
