//! Fault injection for tests: makes the next requests of an API fail, or delays or drops their responses.
//!
//! The broker calls this module only through [`hook`].
//!
//! # Invariants
//!
//! - While no fault is pending and chaos is inactive, [`Faults::has_any`] takes no lock.
//! - At most one pending fault hits a request: the oldest that matches. Chaos intercepts only the other requests.
//! - At most [`FAULTS_MAX`] faults are pending, and each has passed [`Fault::check`].
//! - This module only requests a crash, and only one at a time. The server's host executes it.
//! - The observer records nothing without test control, and it never changes a request or a response.

pub mod applications;
pub mod chaos;
mod context;
mod coordinator;
mod fault;
mod follow;
mod hook;
mod injected;
mod membership;
mod observer;
mod revocation;
mod selector;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use streamkeeper_base::types::printable::quoted;
use streamkeeper_console::Disturbances;
use streamkeeper_node::Handle;
use streamkeeper_platform::budget::in_place;
use streamkeeper_protocol::messages::DeleteTopicsRequest;
use streamkeeper_protocol::{ApiKey, Request};
use tokio::sync::Notify;
use tokio::time::Instant;

use applications::Applications;
use chaos::exploration::{Language, Observation, TestEvent, TestResult};
use chaos::{ChaosControl, Required};
pub(crate) use context::{Context, Software};
pub(crate) use coordinator::CoordinatorState;
pub use fault::Fault;
pub(crate) use fault::{FaultEffect, FaultTarget};
use injected::Applied;
pub(crate) use injected::{Handling, Hit, InjectedFault};
pub(crate) use membership::Membership;
use observer::Observer;
pub(crate) use observer::ReportScope;
pub(crate) use observer::{ObservedConnection, ObservedRequest};
use revocation::Revocations;
pub(crate) use selector::Selector;
use selector::Split;

/// The maximum number of pending faults, and the number of finished faults that can still be waited for.
const FAULTS_MAX: usize = 1_000;
/// The id that ends a test which has never begun, such as one on an attached broker.
pub(crate) const UNANNOUNCED_TEST: u64 = 0;
/// The lines of an application's output in a finding of `streamkeeper chaos`.
const FINDING_LINES_MAX: usize = 15;
/// How often a wait for a fault checks the applications.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The reason a fault was rejected, or a wait for a fault failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FaultError {
    /// The fault's options do not fit together, or the fault can never reach the requested number of hits.
    #[error("{0}")]
    Invalid(String),
    /// Too many faults are pending.
    #[error("the limit of {FAULTS_MAX} active faults is reached; delete some first")]
    TooMany,
    /// No fault has this id.
    #[error("fault {0} does not exist")]
    NotFound(u64),
    /// The wait timed out. The message explains why the fault was not hit.
    #[error("{0}")]
    TimedOut(String),
}

/// The faults that are waiting to be injected.
#[derive(Debug, Default)]
pub struct Faults {
    pending: Mutex<PendingFaults>,
    /// The number of pending faults, so that requests skip the lock when there are none.
    count: AtomicUsize,
    /// Notified when a fault is hit or removed.
    changed: Notify,
    /// Decides on the requests that no pending fault affects.
    #[doc(hidden)]
    pub chaos: ChaosControl,
    #[doc(hidden)]
    pub observer: Observer,
    pub(crate) applications: Applications,
    revocations: Revocations,
}

#[derive(Debug, Default)]
struct PendingFaults {
    last_id: u64,
    /// The faults up to this id were added before the current test.
    last_id_before_test: u64,
    /// In the order in which they were added.
    faults: Vec<Entry>,
    /// The most recent faults that were used up or removed.
    finished: VecDeque<Entry>,
}

#[derive(Debug)]
struct Entry {
    id: u64,
    /// `fault.times` is the number of injections that remain.
    fault: Fault,
    hits: u32,
    /// Why the fault did not match the latest request. A hit clears this.
    last_miss: Option<String>,
    /// The id of the older fault that last hit a request which this one matches too. A hit clears this.
    preempted_by: Option<u64>,
    /// Whether its test fails unless it gets a hit.
    is_required: bool,
}

impl Faults {
    /// Adds a fault after the existing ones and returns its id, or `None` if [`Faults::try_add`] rejects it.
    pub fn add(&self, fault: Fault) -> Option<u64> {
        self.try_add(fault).inspect_err(|error| tracing::warn!("a fault was rejected: {error}")).ok()
    }

    /// Adds a fault after the existing ones and returns its id.
    ///
    /// # Errors
    /// Returns a [`FaultError`] if 1,000 faults are already pending, or if the fault's options do not fit together,
    /// such as a topic for an API without topics.
    pub fn try_add(&self, fault: Fault) -> Result<u64, FaultError> {
        fault.check().map_err(FaultError::Invalid)?;
        let mut pending = self.pending.lock();
        if pending.faults.len() >= FAULTS_MAX {
            return Err(FaultError::TooMany);
        }
        pending.last_id += 1;
        let id = pending.last_id;
        let is_required = fault.times > 0;
        pending.faults.push(Entry { id, fault, hits: 0, last_miss: None, preempted_by: None, is_required });
        self.finish(&mut pending, |entry| entry.fault.times == 0);
        Ok(id)
    }

    /// Returns the pending faults with their ids. Each fault's `times` is the number of injections that remain.
    #[must_use]
    pub fn list(&self) -> Vec<(u64, Fault)> {
        self.pending.lock().faults.iter().map(|entry| (entry.id, entry.fault.clone())).collect()
    }

    /// Removes a fault. Returns whether it was pending.
    pub fn remove(&self, id: u64) -> bool {
        let mut pending = self.pending.lock();
        pending.entries().filter(|entry| entry.id == id).for_each(|entry| entry.is_required = false);
        self.finish(&mut pending, |entry| entry.id == id) > 0
    }

    /// Removes all pending faults. The test may then pass although a fault so far, or a replayed one, never hits.
    pub fn clear(&self) {
        self.take_misses(0);
        self.discard();
    }

    /// Removes all pending faults, but still fails the test for those that have never hit.
    #[doc(hidden)]
    pub fn discard(&self) {
        self.finish(&mut self.pending.lock(), |_| true);
    }

    /// Waits until a fault has affected at least `hits` requests, and returns how many it has affected.
    ///
    /// # Errors
    /// Returns a [`FaultError`] if the fault does not exist or can never reach `hits`, or if `timeout` elapses first.
    pub async fn wait(&self, id: u64, hits: u32, timeout: Duration) -> Result<u32, FaultError> {
        let began = Instant::now();
        loop {
            let changed = self.changed.notified();
            let failure = self.applications.failure();
            let reason = match self.check_hits(id, hits) {
                Err(FaultError::TimedOut(reason)) => reason,
                result => return result,
            };
            if let Some(failure) = failure {
                return Err(FaultError::TimedOut(format!("{failure}, and {reason}")));
            }
            // The timeout starts again after a fault that stops all progress.
            let left = timeout.saturating_sub(began.max(self.standstill_end().unwrap_or(began)).elapsed());
            if left.is_zero() {
                return Err(FaultError::TimedOut(reason));
            }
            let _ = tokio::time::timeout(left.min(CHECK_INTERVAL), changed).await;
        }
    }

    /// The result that a wait would have if it ended now. [`FaultError::TimedOut`] means that more hits can still come.
    fn check_hits(&self, id: u64, wanted: u32) -> Result<u32, FaultError> {
        let pending = self.pending.lock();
        let entry = pending.faults.iter().chain(&pending.finished).find(|entry| entry.id == id);
        let entry @ Entry { fault, hits, .. } = entry.ok_or(FaultError::NotFound(id))?;
        if *hits >= wanted {
            return Ok(*hits);
        }
        let progress = format!("fault {id} has {hits} of {wanted} hits");
        if wanted - hits > fault.times {
            let left = fault.times;
            return Err(FaultError::Invalid(format!("{progress} and can affect only {left} more requests")));
        }
        Err(FaultError::TimedOut(format!("{progress}: {}", entry.miss())))
    }

    /// Whether a pending fault or chaos may affect requests of this API.
    pub(crate) fn has_any(&self, api: ApiKey) -> bool {
        if self.chaos.covers(api) {
            return true;
        }
        let has_pending = self.count.load(Ordering::Relaxed) > 0;
        has_pending && self.pending.lock().faults.iter().any(|entry| entry.fault.covers(api))
    }

    /// Returns the fault that hits a request, if any.
    pub(crate) async fn intercept(&self, context: &Context, request: Request) -> Option<Hit> {
        if context.caller.is_none()
            && self.chaos.is_new_connection(context, request.api())
            && in_place(true, || self.applications.may_own(context.client_port))
        {
            self.chaos.log(TestEvent::Bypassed(context.client_id.to_string()));
        }
        if let Some(hit) = self.take_matching(context, &request) {
            let is_processed = hit.injected.as_ref().is_none_or(InjectedFault::is_processed);
            self.chaos.log_preempted(context, request.api(), is_processed);
            return Some(hit);
        }
        self.chaos.intercept(&self.observer, context, &request).await
    }

    fn recovery_end(&self) -> Option<Instant> {
        self.applications.restart_end().max(self.chaos.coordinator_outage_end())
    }

    /// Waits until the clients have had time to react to the latest fault. A stop before that would hide its effect.
    pub(crate) async fn await_reaction(&self) {
        if let Some(end) = self.chaos.reaction_end().max(self.chaos.coordinator_outage_end()) {
            tokio::time::sleep_until(end).await;
        }
        self.revocations.finished().await;
    }

    /// Waits until no fault of the last requests can disturb what follows.
    pub(crate) async fn settle(&self) {
        self.chaos.recovered().await;
        self.revocations.settle().await;
    }

    /// Lists the faults since the test began, each with its consequences. The text is empty if there is nothing to
    /// report. `scope` limits the consequences to those of one test.
    pub(crate) fn report(&self, handle: &Handle, scope: Option<&ReportScope>) -> String {
        in_place(true, || self.observer.report(handle, scope)).text
    }

    /// Keeps the consequences of faults in topics that are about to be deleted.
    pub(crate) fn before_deletion(&self, handle: &Handle, request: &DeleteTopicsRequest) {
        if self.observer.has_faults() {
            in_place(true, || self.observer.check_before_deletion(handle, request));
        }
        if self.chaos.needs_observation() {
            in_place(true, || self.observer.tally_before_deletion(handle, request));
        }
    }

    /// Begins a test, and returns its id. `handle` is `None` if the broker is down.
    pub(crate) fn begin_test(&self, name: String, language: Option<Language>, handle: Option<&Handle>) -> u64 {
        if self.chaos.can_begin_run() {
            self.end_observation(handle);
        }
        let begun = self.chaos.begin_test(name, language);
        if begun.is_new_run {
            self.begin_observation(handle);
            self.applications.forget_closed();
            let mut pending = self.pending.lock();
            pending.last_id_before_test = pending.last_id;
        }
        begun.id
    }

    /// Ends a test. Returns false if no test had this id. `handle` is `None` if the broker is down.
    pub(crate) fn end_test(&self, id: u64, result: TestResult, handle: Option<&Handle>) -> bool {
        let was_running = !self.chaos.can_begin_run();
        let exists = id == UNANNOUNCED_TEST || self.chaos.end_test(id, result, self.report_for_exploration(handle));
        if was_running && self.chaos.can_begin_run() && self.chaos.is_exploring() {
            self.begin_observation(handle);
        }
        exists
    }

    /// Why the test that has just ended must not pass: a fault of its own has never hit, so it has not tested that fault.
    ///
    /// Of tests that overlap, the last one gets the objection. There is none under `streamkeeper chaos`, whose faults change
    /// the requests of a test.
    pub(crate) fn take_objection(&self, test_id: u64) -> Option<String> {
        if !self.chaos.can_begin_run() || self.chaos.is_exploring() {
            return None;
        }
        let after_id = if test_id == UNANNOUNCED_TEST { 0 } else { self.pending.lock().last_id_before_test };
        let misses = self.take_misses(after_id);
        let advice = "correct the fault, or clear the faults at the end of the test if it need not hit";
        (!misses.is_empty()).then(|| format!("{}; {advice}", misses.join("; ")))
    }

    /// Describes the replayed faults, and the injected ones after `after_id`, that have never hit. Each is described once.
    fn take_misses(&self, after_id: u64) -> Vec<String> {
        let describe = |Required { fault, miss }| format!("the replayed fault {fault} never hit: {miss}");
        let mut misses: Vec<_> = self.chaos.take_required().into_iter().map(describe).collect();
        for entry in self.pending.lock().entries().filter(|entry| entry.id > after_id) {
            if std::mem::take(&mut entry.is_required) && entry.hits == 0 {
                misses.push(format!("fault {} never hit: {}", entry.id, entry.miss()));
            }
        }
        misses
    }

    /// Forgets what the broker has observed so far.
    fn begin_observation(&self, handle: Option<&Handle>) {
        self.observer.clear();
        if let Some(handle) = handle.filter(|_| self.chaos.is_exploring()) {
            self.observer.start_tallies(handle);
        }
    }

    /// Tells `streamkeeper chaos` what the broker has observed, before a test, a reset or a stop discards it.
    #[doc(hidden)]
    pub fn end_observation(&self, handle: Option<&Handle>) {
        self.chaos.log(TestEvent::Observed(self.report_for_exploration(handle)));
    }

    /// The report for `streamkeeper chaos`. It is empty unless that command can use it, because it reads the logs.
    fn report_for_exploration(&self, handle: Option<&Handle>) -> Observation {
        let Some(handle) = handle.filter(|_| self.chaos.needs_observation()) else { return Observation::default() };
        let mut observed = Observation::default();
        if self.observer.has_faults() {
            observed = in_place(true, || self.observer.report(handle, None));
            observed.text.push_str(&self.applications.output(FINDING_LINES_MAX));
        }
        Observation { tallies: in_place(true, || self.observer.tallies(handle)), ..observed }
    }

    /// Consumes one occurrence of the first pending fault that matches a request.
    fn take_matching(&self, context: &Context, request: &Request) -> Option<Hit> {
        let api = request.api();
        let mut pending = self.pending.lock();
        let mut entries = pending.faults.iter_mut().filter(|entry| entry.fault.covers(api));
        while let Some(entry) = entries.next() {
            match entry.hit(context, request) {
                Ok(Applied { injected, is_hit }) => {
                    let id =
                        if is_hit { self.observer.record_hit(entry.id, &entry.fault, context, request) } else { None };
                    for later in entries {
                        match later.select(context, request) {
                            Ok(_) => later.preempted_by = Some(entry.id),
                            Err(miss) => later.missed(api, &miss),
                        }
                    }
                    self.finish(&mut pending, |entry| entry.fault.times == 0);
                    return Some(Hit { id, injected: Some(injected) });
                }
                Err(miss) => entry.missed(api, &miss),
            }
        }
        None
    }

    /// Ends the pending faults that meet a condition, and returns how many there were.
    fn finish(&self, pending: &mut PendingFaults, is_finished: impl Fn(&Entry) -> bool) -> usize {
        let PendingFaults { faults, finished, .. } = pending;
        let count = faults.len();
        for mut entry in faults.extract_if(.., |entry| is_finished(entry)) {
            entry.fault.times = 0;
            finished.push_front(entry);
        }
        finished.truncate(FAULTS_MAX);
        self.count.store(faults.len(), Ordering::Relaxed);
        self.changed.notify_waiters();
        count - faults.len()
    }
}

impl PendingFaults {
    fn entries(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.faults.iter_mut().chain(&mut self.finished)
    }
}

#[doc(hidden)]
impl Disturbances for Faults {
    fn is_recovering(&self, group: Option<&str>) -> bool {
        let revocation_end = group.and_then(|group| self.revocations.end(Some(group)));
        self.recovery_end().max(revocation_end).is_some_and(|end| Instant::now() < end)
    }

    fn has_stalled_member(&self, group: &str) -> bool {
        self.revocations.has_stalled(group)
    }

    fn standstill_end(&self) -> Option<Instant> {
        self.chaos.outage_end().max(self.chaos.refusal_end()).max(self.recovery_end()).max(self.revocations.end(None))
    }

    fn failure(&self) -> Option<String> {
        self.applications.failure()
    }
}

impl Entry {
    /// Why the fault has had no further hit.
    fn miss(&self) -> String {
        if let Some(id) = self.preempted_by {
            return format!("fault {id} hit its request first, and a request gets only one fault");
        }
        match (&self.last_miss, self.fault.target) {
            (Some(miss), _) => miss.clone(),
            (None, FaultTarget::Api(api)) => format!("no further {} request arrived", api.name()),
            (None, FaultTarget::Coordinator(_)) => "no further request to a coordinator arrived".to_owned(),
        }
    }

    fn missed(&mut self, api: ApiKey, reason: &str) {
        self.last_miss = Some(format!("the last {} request {reason}", api.name()));
    }

    /// Like [`Selector::split`], and also checks the client.
    fn select(&self, context: &Context, request: &Request) -> Result<Option<Split>, String> {
        if self.fault.client_id.as_deref().is_some_and(|id| id != &*context.client_id) {
            return Err(format!("was from client {}", quoted(&context.client_id)));
        }
        self.fault.selector.split(context, request)
    }

    /// Applies the fault to a request. If the request does not match, the error describes why.
    fn hit(&mut self, context: &Context, request: &Request) -> Result<Applied, String> {
        let split = self.select(context, request)?;
        let Some(applied) = InjectedFault::apply(&self.fault, context, request, split) else {
            return Err("had nothing that the error applies to".to_owned());
        };
        if applied.is_hit {
            self.fault.times -= 1;
            self.hits += 1;
            self.last_miss = None;
            self.preempted_by = None;
        }
        Ok(applied)
    }
}
