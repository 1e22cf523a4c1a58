//! Chaos mode: injects the faults of a real cluster, by a plan or on a schedule that a seed fixes (see `docs/faults.md`).
//!
//! Every fault is triggered by a request. Even a short test therefore gets faults, and they hit the active clients.
//! This module only requests a crash. The server's host executes it.

mod catalog;
mod controller;
pub mod exploration;
mod exposure;
mod final_error;
mod options;
pub mod pattern;
pub mod plan;
mod reads;
mod report;
mod retries;
mod run;
mod schedule;
pub mod subject;
pub mod table;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

pub use catalog::Downtime;
use catalog::{Action, Effect, Sender};
pub(super) use controller::Required;
use controller::{BegunTest, Controller};
use exploration::{DIRECTORY_VARIABLE, Exploration, Language, Observation, TestEvent, TestResult};
pub use options::{Chaos, ChaosIntensity, ChaosKind};
use plan::{PlannedFault, Replay};
pub(super) use reads::follow_read;
pub use report::{ChaosEvent, ChaosReport, ChaosState};
use streamkeeper_base::types::GroupId;
use streamkeeper_base::types::printable::{EXCERPT_BYTES_MAX, abbreviated, quoted};
use streamkeeper_protocol::{ApiKey, Request};

use super::fault::Fault;
use super::injected::{Handling, Hit, InjectedFault};
use super::observer::Observer;
use super::revocation::RevokeTime;
use crate::faults::context::{Context, Software};
use run::Run;
use subject::Subject;
use table::{ChaosFault, Trigger};

/// How long the request that triggers a crash keeps its connection open, so that the client does not reconnect before
/// the crash. If the crash waits for a rebalance, the client must be able to take part in it.
const CRASH_WAIT: Duration = Duration::from_secs(2);
/// The longest wait of a fetch while faults are injected. kafka-go completes its long poll before it rejoins a group. On
/// the idle topics of a test, that would add 10 s to each recovery.
const FETCH_WAIT_MS_MAX: i64 = 1_000;
/// The time after a client's setup request in which its next one is expected.
const SETUP_GAP: Duration = Duration::from_millis(100);
/// With default settings, most clients have retried or rejoined this long after a fault.
const REACTION_TIME: Duration = Duration::from_secs(2);

/// Starts and pauses chaos mode, and reports the faults that it has injected.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct ChaosControl {
    controller: Mutex<Controller>,
    /// A copy of [`Controller::is_active`]. While this is false, requests skip the lock.
    is_active: AtomicBool,
    /// The downtime of the crash that is due or in progress.
    crash: watch::Sender<Option<Downtime>>,
    /// The time until which a client is probably sending setup requests.
    setup_end: Mutex<Option<Instant>>,
}

/// The fault that is due at a request.
enum Due {
    New { planned: PlannedFault, effect: Effect, event: ChaosEvent },
    Outage(Fault),
}

impl ChaosControl {
    /// Starts chaos from the beginning of its schedule, with an empty report. Options that a test's replay has replaced
    /// start only at the end of that test.
    pub fn start(&self, chaos: Chaos) {
        self.update(|controller| controller.start(chaos));
    }

    /// Stops injecting faults, and waits until a crash in progress has ended. Does nothing if chaos is off.
    pub async fn pause(&self) {
        self.set_paused(true);
        self.recovered().await;
    }

    /// Continues the schedule after a pause. Returns false if chaos is off.
    pub fn resume(&self) -> bool {
        self.set_paused(false)
    }

    /// Returns the faults that were injected since chaos started.
    #[must_use]
    pub fn report(&self) -> ChaosReport {
        self.controller.lock().run.as_ref().map(Run::current_report).unwrap_or_default()
    }

    /// Injects these faults in place of any seed's. Requests are counted from the start of the test, or else from now.
    pub(crate) fn replay(&self, faults: Replay) -> Result<(), String> {
        self.update(|controller| controller.replay(faults))
    }

    /// Returns the replayed faults that have not been injected, and stops requiring them.
    pub(super) fn take_required(&self) -> Vec<Required> {
        std::mem::take(&mut self.controller.lock().required)
    }

    /// Starts chaos with these options, or turns it off.
    #[doc(hidden)]
    pub fn reset(&self, chaos: Option<Chaos>) {
        self.update(|controller| controller.reset(chaos));
    }

    /// Pauses or resumes chaos. Returns false if it is off.
    #[doc(hidden)]
    pub fn set_paused(&self, is_paused: bool) -> bool {
        self.update(|controller| controller.set_paused(is_paused))
    }

    /// Follows the plan of `streamkeeper chaos`, if this process runs under that command.
    #[doc(hidden)]
    pub fn join_exploration(&self) {
        let Some(directory) = std::env::var_os(DIRECTORY_VARIABLE) else { return };
        let directory = Path::new(&directory);
        match Exploration::join(directory) {
            Ok(exploration) => self.update(|controller| controller.join(exploration)),
            Err(error) => tracing::error!(
                "no faults are injected, because the plan of `streamkeeper chaos` in {} cannot be used: {error}",
                directory.display()
            ),
        }
    }

    /// Whether `streamkeeper chaos` directs this broker.
    pub(crate) fn is_exploring(&self) -> bool {
        self.controller.lock().is_exploring()
    }

    pub(super) fn begin_test(&self, name: String, language: Option<Language>) -> BegunTest {
        self.update(|controller| controller.begin_test(name, language))
    }

    pub(super) fn end_test(&self, id: u64, result: TestResult, observed: Observation) -> bool {
        self.update(|controller| controller.end_test(id, result, observed))
    }

    /// See [`Controller::needs_observation`].
    pub(super) fn needs_observation(&self) -> bool {
        self.controller.lock().needs_observation()
    }

    /// See [`Controller::can_begin_run`].
    pub(super) fn can_begin_run(&self) -> bool {
        self.controller.lock().can_begin_run()
    }

    /// Passes an event of the current test to `streamkeeper chaos`.
    pub(super) fn log(&self, event: TestEvent) {
        self.controller.lock().log(event);
    }

    /// Tells `streamkeeper chaos` that the test has started an application.
    pub(crate) fn log_application(&self) {
        self.controller.lock().log_if_recording(TestEvent::ApplicationStarted);
    }

    /// Whether this is the first recorded request on its connection in this test.
    pub(super) fn is_new_connection(&self, context: &Context, api: ApiKey) -> bool {
        let mut controller = self.controller.lock();
        if !controller.is_recording() || !self.covers(api) || controller.spares(context, api) {
            return false;
        }
        controller.run.as_mut().is_some_and(|run| run.checked_connections.insert(context.client_port))
    }

    /// Records that a fault of the test has hit a request that would otherwise be counted.
    pub(super) fn log_preempted(&self, context: &Context, api: ApiKey, is_processed: bool) {
        let mut controller = self.controller.lock();
        if self.covers(api) && !controller.spares(context, api) {
            let miss = "too few requests arrived, because those that an injected fault hits are not counted";
            controller.missed(|fault| fault.api == api, miss);
            controller.log_if_recording(TestEvent::Preempted { is_processed });
        }
    }

    /// The end of the current test's latest outage.
    pub(super) fn outage_end(&self) -> Option<Instant> {
        self.controller.lock().run.as_ref()?.outage_end
    }

    /// When the broker last stopped refusing connections. This lies ahead while a refusal is due or in progress.
    pub(super) fn refusal_end(&self) -> Option<Instant> {
        if let Some(downtime) = self.refusal() {
            return Some(Instant::now() + downtime.length);
        }
        self.controller.lock().run.as_ref()?.refusal_end
    }

    fn refusal(&self) -> Option<Downtime> {
        let crash = *self.crash.borrow();
        crash.filter(|downtime| downtime.refuses)
    }

    pub(super) fn reaction_end(&self) -> Option<Instant> {
        self.controller.lock().run.as_ref()?.reaction_end
    }

    pub(super) fn coordinator_outage_end(&self) -> Option<Instant> {
        self.controller.lock().run.as_ref()?.coordinator_outage.as_ref().map(|(_, end)| *end)
    }

    fn update<T>(&self, change: impl FnOnce(&mut Controller) -> T) -> T {
        let mut controller = self.controller.lock();
        let result = change(&mut controller);
        self.is_active.store(controller.is_active(), Ordering::Relaxed);
        result
    }

    /// Waits until a crash is due and returns its downtime. The caller executes the crash, then calls
    /// [`Self::end_crash`].
    #[doc(hidden)]
    pub async fn next_crash(&self) -> Downtime {
        let mut crash = self.crash.subscribe();
        let downtime = crash.wait_for(Option::is_some).await.expect("`self` holds the sender");
        downtime.expect("the wait ends only with a downtime")
    }

    /// Whether requests are currently counted, and may get faults.
    #[doc(hidden)]
    pub fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    /// Whether a crash would now interrupt a client's setup requests.
    #[doc(hidden)]
    pub fn is_client_in_setup(&self) -> bool {
        self.setup_end.lock().is_some_and(|end| Instant::now() < end)
    }

    /// Whether a request with this API key ends a long poll that it would wait for on its connection. After a fault, a
    /// cluster's other brokers would tell a client at once where to retry. If librdkafka has to wait for that instead,
    /// it can lose its coordinator again and again, for tens of seconds.
    pub(crate) fn is_urgent(&self, api_key: i16) -> bool {
        let is_discovery = matches!(ApiKey::from_code(api_key), Some(ApiKey::Metadata | ApiKey::FindCoordinator));
        if !is_discovery || !self.is_active() {
            return false;
        }
        self.controller.lock().run.as_ref().is_some_and(|run| !run.report.injected.is_empty())
    }

    /// The longest time for which a fetch may wait, if chaos mode limits it.
    pub(crate) fn fetch_wait_ms_max(&self) -> Option<i64> {
        if !self.is_active() {
            return None;
        }
        let is_running = self.controller.lock().run.as_ref().is_some_and(|run| run.report.state == ChaosState::Running);
        is_running.then_some(FETCH_WAIT_MS_MAX)
    }

    fn extend_setup(&self, response_delay: Duration) {
        let mut end = self.setup_end.lock();
        *end = (*end).max(Some(Instant::now() + response_delay + SETUP_GAP));
    }

    #[doc(hidden)]
    pub fn end_crash(&self) {
        if self.refusal().is_some()
            && let Some(run) = &mut self.controller.lock().run
        {
            run.refusal_end = Some(Instant::now());
        }
        self.crash.send_replace(None);
    }

    /// Waits until no crash is due or in progress.
    pub(crate) async fn recovered(&self) {
        // This cannot fail, because `self` holds the sender.
        let _ = self.crash.subscribe().wait_for(Option::is_none).await;
    }

    /// Whether requests of this API are currently counted, and may get a fault.
    pub(super) fn covers(&self, api: ApiKey) -> bool {
        self.is_active() && api.traffic().is_some()
    }

    /// Triggers the fault that is due at a request.
    pub(super) async fn intercept(&self, observer: &Observer, context: &Context, request: &Request) -> Option<Hit> {
        let inject = |fault: Fault| InjectedFault::whole(&fault, context, request);
        match self.next_fault(observer, context, request)? {
            Due::Outage(fault) => Some(Hit { injected: inject(fault), id: observer.outage_of(request.api()) }),
            Due::New { planned, effect, event } => {
                if let (ChaosFault::FinalError | ChaosFault::Outage(_), Some(caller)) = (planned.fault, &context.caller)
                {
                    caller.application.excuse_failure();
                }
                if planned.fault == ChaosFault::FinalError {
                    self.keep_failing(observer, context, request);
                }
                let injected = match effect {
                    Effect::StopApp => Some(InjectedFault::held(request, context.caller.as_ref()?.stop()?)),
                    Effect::KillApp { is_processed } => {
                        let handling =
                            if is_processed { Handling::Process(request.clone()) } else { Handling::Discard };
                        Some(InjectedFault::unanswered(handling, Some(context.caller.as_ref()?.freeze()?)))
                    }
                    Effect::KillAppAfterCommit => {
                        context.caller.as_ref()?.kill_after_commit()?;
                        Some(InjectedFault::unanswered(Handling::Discard, None))
                    }
                    Effect::StaleMetadata => {
                        let Request::Metadata(metadata) = request else { return None };
                        Some(InjectedFault::replaced(request, context.handlers.metadata(metadata).into()))
                    }
                    Effect::Inject(fault) => inject(fault),
                    Effect::Crash(_) => inject(Fault::of(request.api()).lost_response().delay(CRASH_WAIT)),
                    Effect::Expire(timer) => {
                        let existed = context.handle.expire_now(timer).await;
                        if !matches!(existed, Ok(true)) {
                            // The member or the transaction is gone already.
                            return None;
                        }
                        None
                    }
                };
                self.record(planned, &event);
                Some(Hit { id: observer.record_chaos(&event, context, request), injected })
            }
        }
    }

    /// Counts a request. A crash is requested under the lock, so that a pause cannot miss it.
    fn next_fault(&self, observer: &Observer, context: &Context, request: &Request) -> Option<Due> {
        let api = request.api();
        let retry_fault = self.count_retry(observer, context, request).map(|()| catalog::final_error());
        let mut controller = self.controller.lock();
        if !self.covers(api) {
            return None;
        }
        let run = controller.run.as_mut()?;
        let ends_refusals = context.software != Software::Patient && std::mem::take(&mut run.may_refuse);
        let sender = Sender::of(context, run.may_refuse);
        if ends_refusals {
            controller.log_if_recording(TestEvent::Impatient(context.client_id.to_string()));
        }
        if catalog::is_setup(api) {
            self.extend_setup(Duration::ZERO);
        }
        if controller.spares(context, api) {
            return None;
        }
        let mut due = None;
        if !controller.ignores(api) {
            let (number, planned) = controller.run.as_mut()?.count_request(api, Subject::of(context, request));
            controller.record(request, context, &sender, number);
            let run = controller.run.as_mut()?;
            if let Some(fault) = retry_fault.or_else(|| run.outage(request)) {
                controller.missed(|it| Some(it) == planned, "an earlier fault was still failing its request");
                return Some(Due::Outage(fault));
            }
            due = planned.or_else(|| run.draw(request, &sender, number));
        }
        if catalog::creates_topic(request, context) {
            due = due.or(controller.count(Trigger::Creation, api));
        }

        let planned = due?;
        let run = controller.run.as_mut()?;
        let Some(Action { effect, detail }) = run.begin(planned, request, &sender) else {
            controller.missed(|it| it == planned, "it does not apply to the request with that number");
            return None;
        };
        if let ChaosFault::Delay(delay) = planned.fault
            && catalog::is_setup(api)
        {
            self.extend_setup(delay);
        }
        if let Effect::Crash(downtime) = effect {
            if self.crash.borrow().is_some() {
                controller.missed(|it| it == planned, "its request arrived during an earlier crash");
                return None;
            }
            self.crash.send_replace(Some(downtime));
        }
        Some(Due::New { planned, effect, event: new_event(run, planned, context, detail) })
    }

    /// Counts a fetch that returns records to a member of one of these groups. Returns the revocation of
    /// `partitions`, if one is due.
    pub(super) fn intercept_delivery(
        &self,
        context: &Context,
        groups: &BTreeSet<GroupId>,
        partitions: &BTreeSet<i32>,
    ) -> Option<(RevokeTime, ChaosEvent)> {
        let mut controller = self.controller.lock();
        if !self.is_active() || controller.spares(context, ApiKey::Fetch) {
            return None;
        }
        let planned = controller.count(Trigger::Delivery, ApiKey::Fetch)?;
        controller.run.as_mut()?.take(planned);

        let time =
            if planned.fault == ChaosFault::RevokeBefore { RevokeTime::BeforeFetch } else { RevokeTime::AfterFetch };
        let groups = groups.iter().map(|group| quoted(group)).collect::<Vec<_>>().join(" and ");
        let numbers = format!("{:?}", Vec::from_iter(partitions));
        let numbers = abbreviated(&numbers, EXCERPT_BYTES_MAX);
        let order = if time == RevokeTime::BeforeFetch { "before" } else { "after" };
        // The test may end before the member's next heartbeat, so the revocation may never happen.
        let detail = format!("scheduled a revocation of partitions {numbers} in group {groups} {order} records arrive");
        let event = new_event(controller.run.as_ref()?, planned, context, detail);
        drop(controller);
        self.record(planned, &event);
        Some((time, event))
    }

    fn record(&self, fault: PlannedFault, event: &ChaosEvent) {
        let mut controller = self.controller.lock();
        controller.required.retain(|required| required.fault != fault);
        // Chaos may have been turned off meanwhile.
        let Some(run) = &mut controller.run else { return };
        run.report.record(event.clone());
        run.reaction_end = Some(Instant::now() + REACTION_TIME);
        let description = format!("{} (client {:?})", event.detail, event.client_id);
        let position = run.position.take();
        controller.log(TestEvent::Injected { fault, description, position });
    }
}

fn new_event(run: &Run, planned: PlannedFault, context: &Context, detail: String) -> ChaosEvent {
    ChaosEvent {
        at_ms: u64::try_from(run.elapsed().as_millis()).unwrap_or(u64::MAX),
        kind: planned.fault.kind(),
        api: planned.api.name(),
        request: planned.request,
        client_id: abbreviated(&context.client_id, EXCERPT_BYTES_MAX).into_owned(),
        detail,
        fault: planned.to_string(),
    }
}
