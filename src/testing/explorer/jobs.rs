//! The jobs of an exploration. Each runs the suite with a fault in every test, and finds the test whose fault caused a
//! failure.

use std::cell::RefCell;
use std::rc::Rc;

use futures_util::future::try_join_all;
use streamkeeper_base::types::CollectMap;

use super::error::ChaosError;
use super::explore::{Attempts, Explorer, Stop};
use super::finding::Finding;
use super::run::{Process, Runner, SuiteRun, is_write};
use super::search::{Attempt, Verdict};
use super::selection::Selection;
use super::worker::Worker;

/// A test that has never passed is run this often before it counts as failing, and not as flaky.
const FAILING_RUNS: u64 = 3;

/// Searches with one worker per runner, until the faults or the budget are used up, or `signal` completes.
pub(super) async fn explore(
    explorer: &RefCell<Explorer>,
    runners: &mut [impl Runner],
    signal: impl Future<Output = ()>,
) -> Result<(), ChaosError> {
    let time_left = explorer.borrow().options.deadline().saturating_sub(explorer.borrow().started.elapsed());
    let (fails_fast, first_finding) = (explorer.borrow().options.fails_fast, explorer.borrow().first_finding.clone());
    let mut workers: Vec<_> = runners.iter_mut().map(|runner| Worker::new(explorer, runner)).collect();
    let stop = tokio::select! {
        biased;
        () = signal => Stop::Signal,
        result = try_join_all(workers.iter_mut().map(Worker::search)) => return result.map(drop),
        () = first_finding.cancelled(), if fails_fast => Stop::Finding,
        () = tokio::time::sleep(time_left) => Stop::Deadline,
    };

    let mut explorer = explorer.borrow_mut();
    explorer.stop = Some(stop);
    for Worker { unexplained, suspect, .. } in workers {
        for finding in suspect.into_iter().chain(unexplained.into_values().map(Finding::new)) {
            if explorer.excuse(&finding.failure).is_none() {
                explorer.add(finding);
            }
        }
    }
    Ok(())
}

impl<R: Runner> Worker<'_, R> {
    async fn search(&mut self) -> Result<(), ChaosError> {
        while self.has_unproven_failure() {
            self.run(&Attempts::new(), &Selection::All, Process::New).await?;
        }
        self.check_selection().await?;
        loop {
            let Some(attempts) = self.explorer.borrow_mut().next_attempts() else { return Ok(()) };
            self.try_attempts(attempts).await?;
        }
    }

    fn has_unproven_failure(&self) -> bool {
        let explorer = self.explorer.borrow();
        explorer.runs < FAILING_RUNS && explorer.verdicts().any(|verdict| verdict == Verdict::Failing)
    }

    /// One test's fault can break another test. A failure therefore counts only in a run in which one test had a fault.
    async fn try_attempts(&mut self, attempts: Attempts) -> Result<(), ChaosError> {
        // Each group has the failed run that it was split from.
        let mut groups: Vec<(Attempts, Option<Rc<SuiteRun>>)> = vec![(attempts, None)];
        while let Some((mut group, earlier)) = groups.pop() {
            if let Some(earlier) = earlier.filter(|_| self.unexplained.is_empty()) {
                self.record_survivors(&mut group, &earlier);
            }
            if group.is_empty() {
                continue;
            }
            // A request that repetitions lack may occur in a new process, and a write may need the other tests.
            let process = if group.values().any(Attempt::is_last_try) { Process::New } else { Process::Reused };
            let selection = if group.values().any(|attempt| attempt.is_last_try() && is_write(attempt.fault.api)) {
                Selection::All
            } else {
                self.explorer.borrow().select(group.keys().chain(self.unexplained.keys()))
            };
            let mut run = self.run(&group, &selection, process).await?;
            let may_lack_culprit = !self.unexplained.is_empty() && group.keys().any(|test| run.fault(test).is_none());
            if may_lack_culprit && run.is_repeated && !self.explorer.borrow().has_failed(&run) {
                run = self.run(&group, &selection, Process::New).await?;
            }
            let failed_tests = self.explorer.borrow().failed_tests(&run);
            if failed_tests.is_empty() {
                groups.extend(self.record_passes(group, &run).into_iter().map(|group| (group, None)));
            } else if group.len() > 1 {
                let explorer = self.explorer.borrow();
                self.unexplained
                    .extend(failed_tests.iter().map(|test| (test.clone(), explorer.failure(&run, test, test))));
                let run = Rc::new(run);
                groups.extend(split(group, &failed_tests).into_iter().map(|group| (group, Some(Rc::clone(&run)))));
            } else if let Some((test, attempt)) = group.pop_first() {
                self.examine(&test, attempt, &run).await?;
            }
        }
        while let Some((_, failure)) = self.unexplained.pop_first() {
            self.investigate(failure, false, &Selection::All).await?;
        }
        Ok(())
    }

    /// Ends and removes the attempts for which a failed run has a result after all.
    fn record_survivors(&self, attempts: &mut Attempts, run: &SuiteRun) {
        let mut explorer = self.explorer.borrow_mut();
        attempts.retain(|test, attempt| {
            let has_survived = explorer.has_survived(test, run);
            if has_survived {
                explorer.record_pass(test, *attempt, run);
            }
            !has_survived
        });
    }

    /// Ends the attempts of a run without a failure. Returns those that need a run of their own, because another test's
    /// fault may have caused a skip.
    fn record_passes(&self, attempts: Attempts, run: &SuiteRun) -> Vec<Attempts> {
        let mut explorer = self.explorer.borrow_mut();
        let is_shared = attempts.len() > 1 && !explorer.is_cut_short(run);
        let mut repeated = Vec::new();
        for (test, attempt) in attempts {
            if is_shared && !explorer.has_result(&test, run) {
                repeated.push(Attempts::from([(test, attempt)]));
            } else {
                explorer.record_pass(&test, attempt, run);
            }
        }
        repeated
    }
}

/// Divides the attempts of a failed run. Each failed test gets its own run. If none has an attempt, the run is halved.
fn split(attempts: Attempts, failed_tests: &[String]) -> Vec<Attempts> {
    let (failed, passed): (Attempts, Attempts) =
        attempts.into_iter().partition(|(test, _)| failed_tests.contains(test));
    let size = if failed.is_empty() { passed.len().div_ceil(2) } else { passed.len().max(1) };
    let mut groups: Vec<Attempts> =
        Vec::from_iter(passed).chunks(size).map(|part| part.iter().cloned().collect_map()).collect();
    groups.extend(failed.into_iter().map(|attempt| Attempts::from([attempt])));
    groups
}
