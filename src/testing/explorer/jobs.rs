//! The jobs of an exploration. Each runs the suite with a fault in every test, and finds the test whose fault caused a
//! failure.

use std::cell::RefCell;

use futures_util::future::try_join_all;
use streamkeeper_base::types::CollectMap;

use super::error::ChaosError;
use super::explore::{Attempts, Explorer, Stop};
use super::finding::{Failure, Finding};
use super::run::{Process, Runner};
use super::search::{Attempt, Verdict};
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
    let mut workers: Vec<_> = runners.iter_mut().map(|runner| Worker::new(explorer, runner)).collect();
    let stop = tokio::select! {
        biased;
        () = signal => Stop::Signal,
        result = try_join_all(workers.iter_mut().map(Worker::search)) => return result.map(drop),
        () = tokio::time::sleep(time_left) => Stop::Deadline,
    };

    let mut explorer = explorer.borrow_mut();
    explorer.stop = Some(stop);
    for Worker { unexplained, suspect, .. } in workers {
        for finding in suspect.into_iter().chain(unexplained.into_values().map(Finding::new)) {
            if !explorer.options.acceptance.accepts(&finding.failure.cause) {
                explorer.add(finding);
            }
        }
    }
    Ok(())
}

impl<R: Runner> Worker<'_, R> {
    async fn search(&mut self) -> Result<(), ChaosError> {
        while self.has_unproven_failure() {
            self.run(&Attempts::new(), Process::New).await?;
        }
        loop {
            let Some(attempts) = self.explorer.borrow_mut().next_attempts() else { return Ok(()) };
            self.try_attempts(attempts).await?;
        }
    }

    fn has_unproven_failure(&self) -> bool {
        let explorer = self.explorer.borrow();
        explorer.runs < FAILING_RUNS && explorer.verdicts().any(|verdict| verdict == Verdict::Failing)
    }

    /// One test's fault can break another test. A run with a failure therefore counts only if one test had faults.
    async fn try_attempts(&mut self, attempts: Attempts) -> Result<(), ChaosError> {
        let mut groups = vec![attempts];
        while let Some(mut group) = groups.pop() {
            // A request that repetitions lack may occur in a new process.
            let process = if group.values().any(Attempt::is_last_try) { Process::New } else { Process::Reused };
            let run = self.run(&group, process).await?;
            let failed_tests = self.explorer.borrow().failed_tests(&run);
            if failed_tests.is_empty() {
                self.explorer.borrow_mut().record_pass(group, &run);
            } else if group.len() > 1 {
                self.unexplained.extend(failed_tests.iter().map(|test| (test.clone(), Failure::of(&run, test, test))));
                groups.extend(split(group, &failed_tests));
            } else if let Some((test, attempt)) = group.pop_first() {
                self.unexplained.retain(|failed_test, _| !failed_tests.contains(failed_test));
                self.examine(&test, attempt, &run).await?;
            }
        }
        while let Some((_, failure)) = self.unexplained.pop_first() {
            self.investigate(failure).await?;
        }
        Ok(())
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
