//! Decides which run of chaos mode is current, as tests begin and end and the broker is reset.

use std::collections::BTreeMap;

use streamkeeper_protocol::{ApiKey, Request};

use super::catalog::{self, Sender};
use super::exploration::{
    Exploration, Language, Observation, TestEvent, TestOutcome, TestResult, WHOLE_COMMAND, is_sent_while_idle,
    recorded_max,
};
use super::options::Chaos;
use super::plan::{PLANNED_MAX, PlannedFault, Replay};
use super::report::ChaosState;
use super::run::Run;
use super::table::{FAULTS, Trigger};
use crate::faults::context::Context;

/// The maximum number of tests that can run at once. A further test displaces the oldest.
const TESTS_MAX: usize = 1_000;

/// A test that has begun.
pub(crate) struct BegunTest {
    pub(crate) id: u64,
    /// Whether the requests are counted from the start again. They are not while another test is running.
    pub(crate) is_new_run: bool,
}

/// A replayed fault that has not been injected.
#[derive(Debug)]
pub(crate) struct Required {
    pub(crate) fault: PlannedFault,
    /// Why it has not.
    pub(crate) miss: &'static str,
}

#[derive(Debug, Default)]
pub(super) struct Controller {
    /// `None` if chaos is off and no test is running.
    pub(super) run: Option<Run>,
    /// The seed that a replay has replaced until the end of its test.
    replaced_seed: Option<Chaos>,
    /// These outlast their run, so that their test fails even then.
    pub(super) required: Vec<Required>,
    last_test_id: u64,
    /// The names of the running tests, by id.
    tests: BTreeMap<u64, String>,
    /// Set if `streamkeeper chaos` directs this broker. Its plan then takes the place of any seed.
    exploration: Option<Exploration>,
    /// While an explored test is running, the run of [`WHOLE_COMMAND`]. It continues after each test.
    suspended_run: Option<Run>,
}

impl Controller {
    /// Whether requests are counted, and may get faults.
    pub(super) fn is_active(&self) -> bool {
        self.run.as_ref().is_some_and(|run| run.report.state != ChaosState::Paused)
    }

    pub(super) const fn is_exploring(&self) -> bool {
        self.exploration.is_some()
    }

    pub(super) fn join(&mut self, exploration: Exploration) {
        self.run = Some(explored_run(&exploration, WHOLE_COMMAND));
        self.exploration = Some(exploration);
        self.log(TestEvent::Began(None));
    }

    /// Starts the schedule of a seed.
    pub(super) fn start(&mut self, chaos: Chaos) {
        if self.exploration.is_some() {
            tracing::info!(seed = chaos.seed, "the seed is not used, because `streamkeeper chaos` chooses the faults");
            return;
        }
        // A fixture sends its seed again after each reset, which must not end a replay.
        if self.replaced_seed.as_ref() != Some(&chaos) {
            self.replaced_seed = None;
            self.run = Some(Run::seeded(chaos));
        }
    }

    /// Returns to the broker's own chaos options after a reset. A plan continues, because it covers a whole test.
    pub(super) fn reset(&mut self, chaos: Option<Chaos>) {
        self.log_if_recording(TestEvent::Reset);
        let has_plan = self.run.as_ref().is_some_and(|run| !run.is_seeded());
        if self.exploration.is_some() || (has_plan && !self.tests.is_empty()) {
            self.set_paused(false);
        } else {
            self.run = chaos.map(Run::seeded);
        }
    }

    /// Pauses or resumes chaos. Returns false if it is off.
    pub(super) fn set_paused(&mut self, is_paused: bool) -> bool {
        let Some(run) = &mut self.run else { return false };
        if run.report.state == ChaosState::Off {
            return false;
        }
        run.report.state = if is_paused { ChaosState::Paused } else { ChaosState::Running };
        true
    }

    pub(super) fn replay(&mut self, faults: Replay) -> Result<(), String> {
        if self.exploration.is_some() {
            tracing::info!("the faults are not replayed, because `streamkeeper chaos` chooses the faults");
            return Ok(());
        }
        let run = self.run.get_or_insert_with(Run::counting);
        let seed = run.report.options.clone();
        let planned = faults.faults.clone();
        run.replay(faults)?;
        self.required.extend(planned.into_iter().map(|fault| Required { fault, miss: "no suitable request arrived" }));
        self.required.drain(..self.required.len().saturating_sub(PLANNED_MAX));
        if seed.is_some() && !self.tests.is_empty() {
            self.replaced_seed = seed;
        }
        Ok(())
    }

    /// Records why the replayed faults that meet a condition have missed a request.
    pub(super) fn missed(&mut self, is_affected: impl Fn(PlannedFault) -> bool, miss: &'static str) {
        for required in self.required.iter_mut().filter(|required| is_affected(required.fault)) {
            required.miss = miss;
        }
    }

    pub(super) fn begin_test(&mut self, name: String, language: Option<Language>) -> BegunTest {
        self.last_test_id += 1;
        let id = self.last_test_id;
        if self.is_one_test() {
            return BegunTest { id, is_new_run: false };
        }

        let is_alone = self.tests.is_empty();
        if let Some(exploration) = &mut self.exploration {
            exploration.log(&name, TestEvent::Began(language));
            if !is_alone {
                exploration.log(&name, TestEvent::Overlapped);
            }
        }
        if is_alone {
            let previous = self.run.replace(self.run_for_test(&name));
            self.suspended_run = previous.filter(|_| self.is_exploring());
        }
        if self.tests.len() == TESTS_MAX {
            self.tests.pop_first();
        }
        self.tests.insert(id, name);
        BegunTest { id, is_new_run: is_alone }
    }

    /// Ends a test and its plan. Returns false if no test had this id.
    pub(super) fn end_test(&mut self, id: u64, result: TestResult, observed: Observation) -> bool {
        let Some(name) = self.tests.remove(&id) else { return (1..=self.last_test_id).contains(&id) };
        if let Some(exploration) = &mut self.exploration {
            exploration.log(&name, TestEvent::Observed(observed));
            exploration.log(&name, TestEvent::SkippedSubtests(result.skipped_subtests));
            if result.outcome == TestOutcome::Failed {
                exploration.log(&name, TestEvent::Error(result.error));
            }
            exploration.log(&name, TestEvent::Ended(result.outcome));
        }
        if !self.tests.is_empty() {
            return true;
        }
        if self.is_exploring() {
            self.run = self.suspended_run.take();
            self.run.iter_mut().for_each(Run::end_outages);
            self.set_paused(false);
        } else {
            self.run = self.run.take().filter(Run::is_seeded).or_else(|| self.replaced_seed.take().map(Run::seeded));
        }
        true
    }

    /// Whether the requests from now on can belong to another test than those so far.
    pub(super) fn can_begin_run(&self) -> bool {
        self.tests.is_empty() && !self.is_one_test()
    }

    /// Whether a request is left to chance. Between tests, the number of idle requests depends only on timing.
    pub(super) fn ignores(&self, api: ApiKey) -> bool {
        let is_between_tests = self.is_exploring() && self.can_begin_run() && self.last_test_id > 0;
        is_between_tests && is_sent_while_idle(api)
    }

    /// Whether a client's request gets no faults. Of an application that the test is stopping, only sends get any,
    /// because a closing consumer does not retry.
    pub(super) fn spares(&mut self, context: &Context, api: ApiKey) -> bool {
        if api != ApiKey::Produce && context.caller.as_ref().is_some_and(|caller| caller.application.is_stopping()) {
            return true;
        }
        let explored = self.exploration.iter().flat_map(|exploration| &exploration.plan.spared);
        let mut patterns = explored.chain(self.run.iter().flat_map(|run| &run.spared));
        let Some(pattern) = patterns.find(|pattern| pattern.matches(&context.client_id)) else { return false };
        if self.is_recording() {
            self.log(TestEvent::Spared(pattern.clone()));
        }
        true
    }

    /// Logs the faults that apply to a request, if `streamkeeper chaos` is recording.
    pub(super) fn record(&mut self, request: &Request, context: &Context, sender: &Sender<'_>, number: u64) {
        if !self.is_recording() {
            return;
        }
        let is_new = |run: &mut Run| context.caller.is_some() && run.active_applications.insert(context.port);
        if self.run.as_mut().is_some_and(is_new) {
            self.log(TestEvent::ApplicationActive);
        }
        let api = request.api();
        let limit = recorded_max(api);
        if number <= limit {
            let explored = catalog::explored_faults(request, number, sender);
            let plan = |faults: Vec<_>| faults.into_iter().map(|fault| PlannedFault { api, request: number, fault });
            self.log(TestEvent::Request(plan(explored.faults).collect()));
            if !explored.exempt.is_empty() {
                let client_id = context.client_id.to_string();
                self.log(TestEvent::Exempt { client_id, faults: plan(explored.exempt).collect() });
            }
        } else if number == limit + 1 {
            self.log(TestEvent::Truncated { api: api.name().to_owned(), limit });
        }
    }

    /// Counts and records a trigger other than [`Trigger::Request`]. Returns its fault, which stays in the plan.
    pub(super) fn count(&mut self, trigger: Trigger, api: ApiKey) -> Option<PlannedFault> {
        let (number, planned) = self.run.as_mut()?.count(trigger, api);
        if number <= recorded_max(api) {
            let rows = FAULTS.iter().filter(|row| row.trigger == trigger);
            let faults = rows.map(|row| PlannedFault { api, request: number, fault: row.fault });
            self.log_if_recording(TestEvent::Triggered(faults.collect()));
        }
        planned
    }

    pub(super) fn log_if_recording(&mut self, event: TestEvent) {
        if self.is_recording() {
            self.log(event);
        }
    }

    /// Logs an event of the current test, if `streamkeeper chaos` directs this broker.
    pub(super) fn log(&mut self, event: TestEvent) {
        if let Some(exploration) = &mut self.exploration {
            exploration.log(current_test(&self.tests), event);
        }
    }

    /// Whether `streamkeeper chaos` needs an account of the current test. It compares one that has a fault with its recording.
    pub(super) fn needs_observation(&self) -> bool {
        let Some(Exploration { plan, .. }) = &self.exploration else { return false };
        plan.is_recording || plan.trials.contains_key(current_test(&self.tests))
    }

    pub(super) fn is_recording(&self) -> bool {
        self.exploration.as_ref().is_some_and(|exploration| exploration.plan.is_recording)
    }

    fn is_one_test(&self) -> bool {
        self.exploration.as_ref().is_some_and(|exploration| exploration.plan.is_one_test)
    }

    /// A seed's schedule starts again with each test, so that the test can be repeated alone.
    fn run_for_test(&self, name: &str) -> Run {
        if let Some(exploration) = &self.exploration {
            return explored_run(exploration, name);
        }
        let Some(report) = self.run.as_ref().map(|run| &run.report) else { return Run::counting() };
        let Some(chaos) = &report.options else { return Run::counting() };
        let mut run = Run::seeded(chaos.clone());
        run.report.state = report.state;
        run
    }
}

/// The test to which requests belong. Between two tests, the broker cannot tell one's teardown from the other's setup.
fn current_test(running: &BTreeMap<u64, String>) -> &str {
    running.values().next().map_or(WHOLE_COMMAND, String::as_str)
}

fn explored_run(exploration: &Exploration, test: &str) -> Run {
    Run::planned(Vec::from_iter(exploration.plan.trials.get(test).copied()))
}
