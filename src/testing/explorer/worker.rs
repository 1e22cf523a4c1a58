//! The state of one job, and how it runs the suite: in a reused process while that is faithful, otherwise in a new one.

use std::cell::RefCell;
use std::collections::BTreeMap;

use super::error::ChaosError;
use super::explore::{Attempts, Explorer, Repetition};
use super::finding::{Failure, Finding};
use super::run::{Process, Runner, SuiteRun};

/// The number of tries for a run that flaky tests cut short.
const TRIES_MAX: u32 = 3;

pub(super) struct Worker<'a, R> {
    pub(super) explorer: &'a RefCell<Explorer>,
    runner: &'a mut R,
    /// The failures in shared runs that no single test's faults have reproduced yet, by failed test.
    pub(super) unexplained: BTreeMap<String, Failure>,
    /// The finding under investigation.
    pub(super) suspect: Option<Finding>,
}

impl<'a, R: Runner> Worker<'a, R> {
    pub(super) const fn new(explorer: &'a RefCell<Explorer>, runner: &'a mut R) -> Self {
        Self { explorer, runner, unexplained: BTreeMap::new(), suspect: None }
    }

    /// Runs the suite. A process is reused only if `process` allows it, and while that gives the same results.
    pub(super) async fn run(&mut self, attempts: &Attempts, process: Process) -> Result<SuiteRun, ChaosError> {
        let mut tries = 1;
        loop {
            let repeated = if process == Process::Reused { self.repeat(attempts).await? } else { None };
            let run = match repeated {
                Some(run) => run,
                None => self.execute(attempts, Process::New).await?,
            };
            let mut explorer = self.explorer.borrow_mut();
            explorer.observe(&run);
            let has_result = !explorer.is_cut_short(&run) || explorer.has_failed(&run);
            if has_result || tries == TRIES_MAX {
                return Ok(run);
            }
            tries += 1;
        }
    }

    /// Returns `None` if the run needs a new process.
    async fn repeat(&mut self, attempts: &Attempts) -> Result<Option<SuiteRun>, ChaosError> {
        if self.repetition() == Repetition::Unchecked {
            // Only a process's second round is a repetition.
            let is_faithful = self.check_repetition().await? && self.check_repetition().await?;
            if is_faithful && self.repetition() == Repetition::Unchecked {
                self.explorer.borrow_mut().repetition = Repetition::On;
            }
        }
        if self.repetition() != Repetition::On {
            return Ok(None);
        }
        let run = self.execute(attempts, Process::Reused).await?;
        let has_failed = self.explorer.borrow().has_failed(&run);
        if has_failed && !run.can_repeat {
            // The process hung or exited, so nothing can show that state from an earlier round was the cause.
            let isolated = self.execute(attempts, Process::New).await?;
            return Ok(Some(if self.explorer.borrow().has_failed(&isolated) { isolated } else { run }));
        }
        // Such state is the likely cause if the same process now also fails without faults.
        if has_failed && !self.check_repetition().await? {
            return Ok(None);
        }
        self.explorer.borrow_mut().repeated_runs += 1;
        Ok(Some(run))
    }

    async fn check_repetition(&mut self) -> Result<bool, ChaosError> {
        let run = self.execute(&Attempts::new(), Process::Reused).await?;
        let mut explorer = self.explorer.borrow_mut();
        let is_faithful = run.can_repeat && explorer.is_like_recording(&run);
        if !is_faithful {
            explorer.repetition = Repetition::Abandoned;
        }
        Ok(is_faithful)
    }

    fn repetition(&self) -> Repetition {
        self.explorer.borrow().repetition
    }

    async fn execute(&mut self, attempts: &Attempts, process: Process) -> Result<SuiteRun, ChaosError> {
        let plan = self.explorer.borrow().plan(attempts);
        let limit = self.explorer.borrow().limit;
        let run = self.runner.run(&plan, process, limit).await?;
        self.explorer.borrow_mut().runs += 1;
        Ok(SuiteRun { is_repeated: process == Process::Reused, ..run })
    }
}
