//! Chaos mode: keeps injecting the faults of a real cluster, on a schedule that a seed fixes (see `docs/chaos.md`).
//!
//! Every fault is triggered by a request. Even a short test therefore gets faults, and they hit the active clients.
//! This module only requests a crash. The server's host executes it.

mod catalog;
mod options;
mod report;
mod schedule;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use catalog::{Action, Effect};
pub use options::{Chaos, ChaosIntensity, ChaosKind};
pub use report::{ChaosEvent, ChaosReport, ChaosState};
use schedule::{Schedule, Scheduled};

use super::fault::Fault;
use super::injected::InjectedFault;
use crate::protocol::{ApiKey, Request};
use crate::server::context::Context;
use crate::types::printable::{EXCERPT_BYTES_MAX, abbreviated};

/// How long the request that triggers a crash keeps its connection open. The crash closes it much earlier. Without this
/// delay, the client could reconnect before the crash.
const CRASH_WAIT: Duration = Duration::from_secs(10);

/// Starts and pauses chaos mode, and reports the faults that it has injected.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct ChaosControl {
    /// `None` if chaos is off.
    run: Mutex<Option<Run>>,
    /// Whether the state is [`ChaosState::Running`]. While this is false, requests skip the lock.
    is_running: AtomicBool,
    /// The downtime of the crash that is due or in progress.
    crash: watch::Sender<Option<Duration>>,
}

// This marker trait is part of the public API. The locks of `parking_lot` lack it only because they are never poisoned.
impl std::panic::RefUnwindSafe for ChaosControl {}

#[derive(Debug)]
struct Run {
    started: Instant,
    schedule: Schedule,
    report: ChaosReport,
}

impl ChaosControl {
    /// Starts chaos from the beginning of its schedule, with an empty report.
    pub fn start(&self, chaos: Chaos) {
        self.reset(Some(chaos));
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
        match &*self.run.lock() {
            Some(run) => ChaosReport { skipped: run.schedule.skipped, ..run.report.clone() },
            None => ChaosReport::default(),
        }
    }

    /// Starts chaos with these options, or turns it off.
    pub(crate) fn reset(&self, chaos: Option<Chaos>) {
        let mut run = self.run.lock();
        *run = chaos.map(|chaos| {
            tracing::info!(seed = chaos.seed, intensity = chaos.intensity.name(), "chaos started");
            let schedule = Schedule::new(chaos.clone());
            let report = ChaosReport { state: ChaosState::Running, options: Some(chaos), ..ChaosReport::default() };
            Run { started: Instant::now(), schedule, report }
        });
        self.is_running.store(run.is_some(), Ordering::Relaxed);
    }

    /// Pauses or resumes chaos. Returns false if it is off.
    pub(crate) fn set_paused(&self, is_paused: bool) -> bool {
        let mut run = self.run.lock();
        let Some(run) = run.as_mut() else { return false };
        run.report.state = if is_paused { ChaosState::Paused } else { ChaosState::Running };
        self.is_running.store(!is_paused, Ordering::Relaxed);
        true
    }

    /// Waits until a crash is due and returns its downtime. The caller executes the crash, then calls
    /// [`Self::end_crash`].
    pub(crate) async fn next_crash(&self) -> Duration {
        let mut crash = self.crash.subscribe();
        let downtime = crash.wait_for(Option::is_some).await.expect("`self` holds the sender");
        downtime.expect("the wait ends only with a downtime")
    }

    pub(crate) fn end_crash(&self) {
        self.crash.send_replace(None);
    }

    /// Waits until no crash is due or in progress.
    pub(crate) async fn recovered(&self) {
        // This cannot fail, because `self` holds the sender.
        let _ = self.crash.subscribe().wait_for(Option::is_none).await;
    }

    /// Whether requests of this API may currently get a fault.
    pub(super) fn covers(&self, api: ApiKey) -> bool {
        self.is_running.load(Ordering::Relaxed) && api.traffic().is_some()
    }

    /// Triggers the fault that is scheduled for a request. Returns the part that applies to the request itself.
    pub(super) async fn intercept(&self, context: &Context, request: &Request) -> Option<InjectedFault> {
        let (effect, event) = self.next_fault(context, request)?;
        let fault = match effect {
            Effect::Inject(fault) => Some(fault),
            Effect::Crash(_) => Some(Fault::of(request.api()).lost_response().delay(CRASH_WAIT)),
            Effect::Expire(timer) => {
                // The member or the transaction may be gone already.
                let Ok(existed) = context.handle().expire_now(timer).await else { return None };
                if !existed {
                    return None;
                }
                // The request itself is processed normally.
                None
            }
        };
        // Chaos may have been turned off meanwhile.
        let mut guard = self.run.lock();
        let run = guard.as_mut()?;
        run.report.record(event);
        drop(guard);

        let fault = fault?;
        InjectedFault::whole(&fault, context, request)
    }

    /// Advances the schedule. A crash is requested under the lock, so that a pause cannot miss it.
    fn next_fault(&self, context: &Context, request: &Request) -> Option<(Effect, ChaosEvent)> {
        let mut run = self.run.lock();
        if !self.covers(request.api()) {
            return None;
        }
        let run = run.as_mut()?;
        let now = run.started.elapsed();
        let Scheduled { kind, request: number, action } = run.schedule.next(request, context.version, now)?;
        let Action { effect, detail } = action;
        if let Effect::Crash(downtime) = effect {
            let was_crashing = self.crash.send_replace(Some(downtime)).is_some();
            if was_crashing {
                return None;
            }
        }

        let at_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        let client_id = abbreviated(&context.client_id, EXCERPT_BYTES_MAX).into_owned();
        Some((effect, ChaosEvent { at_ms, kind, api: request.api().name(), request: number, client_id, detail }))
    }
}
