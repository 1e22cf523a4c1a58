//! A simulated test suite with planted bugs. It writes the logs that its brokers would write.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use streamkeeper_broker::faults::chaos::exploration::{
    Consequence, ConsequenceKind, LogEntry, RunPlan, TestError, TestEvent, TestOutcome, Trial, WHOLE_COMMAND,
};
use streamkeeper_broker::faults::chaos::plan::{ChaosFault, PlannedFault};
use streamkeeper_protocol::ApiKey;

use crate::explorer::ChaosError;
use crate::explorer::run::{Exit, Limit, Process, Runner, SuiteRun};

/// Faults that together break a test.
#[derive(Clone, Debug)]
pub(super) struct Bug {
    pub(super) faults: Vec<PlannedFault>,
    /// The index of the test that fails.
    pub(super) victim: usize,
    /// The topic that gets a duplicate. It identifies the bug.
    pub(super) topic: String,
    pub(super) hangs: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Test {
    /// A test named [`WHOLE_COMMAND`] has its own broker, and is not announced.
    pub(super) name: String,
    pub(super) request_count: u64,
    pub(super) bugs: Vec<Bug>,
    /// For each further request that the test's own fault hits, whether the broker processes it.
    pub(super) preempted: Vec<bool>,
    /// Only a new process is slow enough to send this heartbeat.
    pub(super) has_heartbeat: bool,
    /// The test fails in each job's every nth new process, whatever the faults.
    pub(super) failure_period: Option<u32>,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) tests: Vec<Test>,
    pub(super) stops_at_failure: bool,
    pub(super) can_repeat: bool,
    /// From this round of a process on, leaked state fails every test.
    pub(super) leak_round: Option<u32>,
    /// A bug breaks its test only this often.
    pub(super) failures_left: Cell<Option<u32>>,
    /// The tests that have failed because of their period.
    pub(super) flaked: RefCell<BTreeSet<String>>,
    /// Each test's single faults that were injected.
    pub(super) tried: RefCell<BTreeSet<(String, String)>>,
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

pub(super) const fn faults_at(request: u64) -> [PlannedFault; 2] {
    [lost_response(request), PlannedFault { fault: ChaosFault::Disconnect, ..lost_response(request) }]
}

impl Test {
    /// The first seed loses every response, and the others close every connection.
    fn faults(&self, plan: &RunPlan) -> Vec<PlannedFault> {
        match plan.trials.get(&self.name) {
            None => Vec::new(),
            Some(Trial::Faults(faults)) => faults.clone(),
            Some(Trial::Seed { seed, .. }) => {
                (1..=self.request_count).map(|request| faults_at(request)[usize::from(*seed > 1)]).collect()
            }
        }
    }
}

impl<'a> Job<'a> {
    pub(super) const fn new(model: &'a Model) -> Self {
        Self { model, new_processes: 0, round: 0 }
    }

    /// Logs a test's requests and faults, and adds the bugs that they trigger.
    fn send(&self, test: &'a Test, plan: &RunPlan, triggered: &mut Vec<&'a Bug>) -> Vec<TestEvent> {
        let mut events = vec![TestEvent::Began(None)];
        let has_heartbeat = test.has_heartbeat && self.round <= 1;
        if plan.is_recording {
            events.extend(test.preempted.iter().map(|&is_processed| TestEvent::Preempted { is_processed }));
            events.extend(has_heartbeat.then(|| TestEvent::Request(vec![FENCE])));
            events.extend((1..=test.request_count).map(|request| TestEvent::Request(faults_at(request).to_vec())));
        }
        let mut faults = test.faults(plan);
        faults.retain(|fault| has_heartbeat || *fault != FENCE);
        events.extend(faults.iter().map(|&fault| TestEvent::Injected { fault, description: String::new() }));
        if let [fault] = faults[..] {
            self.model.tried.borrow_mut().insert((test.name.clone(), fault.to_string()));
        }
        for bug in test.bugs.iter().filter(|bug| bug.faults.iter().all(|fault| faults.contains(fault))) {
            let left = self.model.failures_left.get();
            if left != Some(0) {
                self.model.failures_left.set(left.map(|left| left - 1));
                let consequence = Consequence { kind: ConsequenceKind::StoredTwice, topic: bug.topic.clone() };
                events.push(TestEvent::Consequences([consequence].into()));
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
    async fn run(&mut self, plan: &RunPlan, process: Process, limit: Limit) -> Result<SuiteRun, ChaosError> {
        self.new_processes += u32::from(process == Process::New);
        self.round = if process == Process::New { 0 } else { self.round + 1 };
        let mut run = SuiteRun { can_repeat: self.model.can_repeat, ..SuiteRun::default() };
        let mut shared_log = vec![LogEntry { test: WHOLE_COMMAND.to_owned(), event: TestEvent::Began(None) }];
        let mut triggered = Vec::new();
        for (index, test) in self.model.tests.iter().enumerate() {
            let mut events = self.send(test, plan, &mut triggered);
            let mut bugs = triggered.iter().filter(|bug| bug.victim == index).peekable();
            let fails = bugs.peek().is_some() || self.fails_by_itself(test);
            if bugs.any(|bug| bug.hangs) {
                run.exit = Exit::TimedOut;
            } else if fails {
                run.exit = Exit::Failure;
            }
            if test.name != WHOLE_COMMAND && run.exit != Exit::TimedOut {
                events.push(TestEvent::Error(TestError { message: Some(test.name.clone()), check: None }));
                events.push(TestEvent::Ended(if fails { TestOutcome::Failed } else { TestOutcome::Passed }));
            }
            let entries = events.into_iter().map(|event| LogEntry { test: test.name.clone(), event });
            if test.name == WHOLE_COMMAND {
                run.add_broker(entries.collect());
            } else {
                shared_log.extend(entries);
            }
            if run.exit == Exit::TimedOut || (fails && self.model.stops_at_failure) {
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
