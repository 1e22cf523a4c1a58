//! A simulated test suite with planted bugs. It writes the logs that its brokers would write.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use streamkeeper_protocol::ApiKey;
use streamkeeper_testkit::faults::chaos::exploration::{
    Consequence, ConsequenceKind, LogEntry, Observation, RunPlan, TestError, TestEvent, TestOutcome, WHOLE_COMMAND,
};
use streamkeeper_testkit::faults::chaos::plan::PlannedFault;
use streamkeeper_testkit::faults::chaos::table::ChaosFault;

use crate::explorer::ChaosError;
use crate::explorer::run::{Exit, Limit, Process, Runner, SuiteRun};
use crate::explorer::selection::Selection;

/// A fault that breaks a test.
#[derive(Clone, Debug)]
pub(super) struct Bug {
    /// `None` if the test breaks without a fault.
    pub(super) fault: Option<PlannedFault>,
    /// The index of the test that breaks.
    pub(super) victim: usize,
    /// The topic that gets a duplicate. It identifies the bug.
    pub(super) topic: String,
    pub(super) harm: Harm,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Harm {
    Failure,
    Hang,
    SkippedSubtest,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Start {
    #[default]
    Reset,
    /// The test begins with the data of the previous one.
    Kept,
    /// This is no test, but a fixture that runs outside the tests. It is named [`WHOLE_COMMAND`].
    Setup,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Test {
    /// A test named [`WHOLE_COMMAND`] is not announced, and has its own broker unless it is the setup.
    pub(super) name: String,
    pub(super) start: Start,
    /// The indexes of the tests without which this one fails.
    pub(super) needs: Vec<usize>,
    pub(super) request_count: u64,
    pub(super) bugs: Vec<Bug>,
    /// For each further request that the test's own fault hits, whether the broker processes it.
    pub(super) preempted: Vec<bool>,
    /// Only a new process is slow enough to send this heartbeat.
    pub(super) has_heartbeat: bool,
    /// The number of subtests that are skipped in every run.
    pub(super) skipped_subtests: u32,
    /// The place where the test fails, as its fixture reports it.
    pub(super) check: Option<String>,
    /// The test fails in each job's every nth new process, whatever the faults.
    pub(super) failure_period: Option<u32>,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) tests: Vec<Test>,
    pub(super) stops_at_failure: bool,
    pub(super) can_repeat: bool,
    pub(super) can_select: bool,
    /// From this round of a process on, leaked state fails every test.
    pub(super) leak_round: Option<u32>,
    /// A bug breaks its test only this often.
    pub(super) failures_left: Cell<Option<u32>>,
    /// The tests that have failed because of their period.
    pub(super) flaked: RefCell<BTreeSet<String>>,
    /// Each test's faults that were injected.
    pub(super) tried: RefCell<BTreeSet<(String, String)>>,
    /// The name of a test for each time that it ran.
    pub(super) executed: RefCell<Vec<String>>,
}

pub(super) struct Job<'a> {
    model: &'a Model,
    new_processes: u32,
    round: u32,
}

pub(super) const FENCE: PlannedFault = PlannedFault { api: ApiKey::Heartbeat, request: 1, fault: ChaosFault::Fence };

pub(super) const fn lost_response(request: u64) -> PlannedFault {
    PlannedFault { api: ApiKey::Produce, request, fault: ChaosFault::LostResponse }
}

/// The last of them breaks a fast handler that commits too early.
pub(super) fn faults_at(request: u64) -> [PlannedFault; 3] {
    let faults = [ChaosFault::LostResponse, ChaosFault::Disconnect, ChaosFault::KillAppAfterCommit];
    faults.map(|fault| PlannedFault { fault, ..lost_response(request) })
}

impl<'a> Job<'a> {
    pub(super) const fn new(model: &'a Model) -> Self {
        Self { model, new_processes: 0, round: 0 }
    }

    /// Logs a test's requests and its fault, and adds the bugs that this triggers.
    fn send(&self, test: &'a Test, plan: &RunPlan, triggered: &mut Vec<&'a Bug>) -> Vec<TestEvent> {
        self.model.executed.borrow_mut().push(test.name.clone());
        let mut events = vec![TestEvent::Began(None)];
        let has_heartbeat = test.has_heartbeat && self.round <= 1;
        if plan.is_recording {
            events.extend(test.preempted.iter().map(|&is_processed| TestEvent::Preempted { is_processed }));
            events.extend(has_heartbeat.then(|| TestEvent::Request(vec![FENCE])));
            events.extend((1..=test.request_count).map(|request| TestEvent::Request(faults_at(request).to_vec())));
        }
        let fault = plan.trials.get(&test.name).copied().filter(|fault| has_heartbeat || *fault != FENCE);
        if let Some(fault) = fault {
            events.push(TestEvent::Injected { fault, description: String::new(), position: None });
            self.model.tried.borrow_mut().insert((test.name.clone(), fault.to_string()));
        }
        for bug in test.bugs.iter().filter(|bug| bug.fault == fault) {
            let left = self.model.failures_left.get();
            if left != Some(0) {
                self.model.failures_left.set(left.map(|left| left - 1));
                let consequence = Consequence { kind: ConsequenceKind::StoredTwice, topic: bug.topic.clone() };
                events.push(TestEvent::Observed(Observation {
                    consequences: [consequence].into(),
                    ..Observation::default()
                }));
                triggered.push(bug);
            }
        }
        events
    }

    fn fails_by_itself(&self, test: &Test) -> bool {
        let flakes = test
            .failure_period
            .is_some_and(|period| period == 1 || (self.round == 0 && self.new_processes.is_multiple_of(period)));
        if flakes {
            self.model.flaked.borrow_mut().insert(test.name.clone());
        }
        flakes || self.model.leak_round.is_some_and(|round| self.round >= round)
    }
}

impl Runner for Job<'_> {
    async fn run(
        &mut self,
        plan: &RunPlan,
        selection: &Selection,
        process: Process,
        limit: Limit,
    ) -> Result<SuiteRun, ChaosError> {
        self.new_processes += u32::from(process == Process::New);
        self.round = if process == Process::New { 0 } else { self.round + 1 };
        let Model { tests, can_repeat, can_select, stops_at_failure, .. } = self.model;
        let is_run = |test: &Test| !can_select || test.name == WHOLE_COMMAND || selection.includes(&test.name);
        let mut run = SuiteRun { can_repeat: *can_repeat, ..SuiteRun::default() };
        let mut shared_log = vec![LogEntry { test: WHOLE_COMMAND.to_owned(), event: TestEvent::Began(None) }];
        let mut triggered = Vec::new();
        for (index, test) in tests.iter().enumerate().filter(|(_, test)| is_run(test)) {
            let mut events = self.send(test, plan, &mut triggered);
            let suffers = |harm| triggered.iter().any(|bug| bug.victim == index && bug.harm == harm);
            let lacks_test = test.needs.iter().any(|needed| !is_run(&tests[*needed]));
            let fails = suffers(Harm::Failure) || suffers(Harm::Hang) || lacks_test || self.fails_by_itself(test);
            if suffers(Harm::Hang) {
                run.exit = Exit::TimedOut;
            } else if fails {
                run.exit = Exit::Failure;
            }
            if test.name != WHOLE_COMMAND && run.exit != Exit::TimedOut {
                events
                    .push(TestEvent::SkippedSubtests(test.skipped_subtests + u32::from(suffers(Harm::SkippedSubtest))));
                events
                    .push(TestEvent::Error(TestError { message: Some(test.name.clone()), check: test.check.clone() }));
                events.push(TestEvent::Ended(if fails { TestOutcome::Failed } else { TestOutcome::Passed }));
            }
            let entries = events.into_iter().map(|event| LogEntry { test: test.name.clone(), event });
            if test.name == WHOLE_COMMAND && test.start != Start::Setup {
                run.add_broker(entries.collect());
            } else {
                let previous = shared_log.last().unwrap().test.clone();
                shared_log.extend(
                    (test.start == Start::Reset).then_some(LogEntry { test: previous, event: TestEvent::Reset }),
                );
                shared_log.extend(entries);
            }
            if run.exit == Exit::TimedOut || (fails && *stops_at_failure) {
                break;
            }
        }
        run.add_broker(shared_log);

        let (Limit::Total(time_max) | Limit::Stall(time_max)) = limit;
        if run.exit == Exit::TimedOut {
            self.round = 0;
            run.can_repeat = false;
        }
        tokio::time::sleep(if run.exit == Exit::TimedOut { time_max } else { Duration::from_secs(1) }).await;
        Ok(run)
    }
}
