//! Lets tests wait for a group or topic to meet a condition: `GET /groups/GROUP/wait` and `GET /topics/TOPIC/wait`.
//!
//! The condition is checked again after each durable change. A few relevant changes are not durable, such as a member
//! fetching its assignment, but they follow soon after a durable one. To catch those, the waiter also polls with
//! exponential backoff.

pub mod changelogs;
mod condition;
mod consuming;
mod goals;
pub(super) mod groups;
mod hints;
mod inputs;
pub mod reasons;
pub mod records;
pub mod routes;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use condition::CheckResult;
pub use condition::{WaitCondition, WaitOutcome};
use consuming::ConsumingCheck;
pub use goals::{Goal, Requirement};
pub use goals::{GroupGoal, GroupWait};
use streamkeeper_broker::{ConnectionRegistry, Running, ServerState};
use streamkeeper_client::Admin;
use streamkeeper_node::Unavailable;

use inputs::InputTopics;
use records::RecordCounter;

/// The minimum and maximum time between two checks, unless `PAUSE_FACTOR` requires a longer pause.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// The pause after a check is at least this multiple of the check's duration, so that waiting for a large group does
/// not starve other requests.
const PAUSE_FACTOR: u32 = 10;
/// The limit on that pause. A long check has mostly waited, for the disk or for a gateway's upstream cluster.
const LONG_PAUSE_MAX: Duration = Duration::from_secs(2);
const STALLED_MEMBER: &str = "a member has not finished the rebalance that chaos began, because it is blocked or nothing \
    polls it. If the test polls this consumer, close it before the wait";

/// The reason a wait ended before its condition was met.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WaitError {
    /// The wait timed out. The message explains why the condition was not met.
    #[error("{0}")]
    TimedOut(String),
    /// The server is stopping.
    #[error("the server is stopping")]
    Stopping,
    /// The condition can never be met.
    #[error("{0}")]
    Invalid(String),
}

/// A single wait.
pub struct Waiter {
    pub state: watch::Receiver<ServerState>,
    /// Ends the wait when the server stops.
    pub stop: CancellationToken,
    pub timeout: Duration,
    pub connections: Arc<ConnectionRegistry>,
    pub faults: Option<Arc<dyn Disturbances>>,
}

/// What injected faults mean for a wait.
pub trait Disturbances: Send + Sync {
    /// Whether an application is restarting, a commit is still failing, or `group` lacks revoked partitions. The stored state
    /// then proves nothing.
    fn is_recovering(&self, group: Option<&str>) -> bool;

    /// Whether a member of the group has not finished its revocation in time.
    fn has_stalled_member(&self, group: &str) -> bool;

    /// The end of the last fault during which an application can make no progress.
    fn standstill_end(&self) -> Option<Instant>;

    /// Why an application that the test runs has failed, if one has.
    fn failure(&self) -> Option<String>;
}

impl Waiter {
    /// Waits until the condition is met, the timeout expires or the server stops.
    pub async fn wait_for(mut self, condition: WaitCondition) -> Result<WaitOutcome, WaitError> {
        if let Some(conflict) = condition.conflict() {
            return Err(WaitError::Invalid(conflict.to_owned()));
        }
        let stop = self.stop.clone();
        let polled = stop.run_until_cancelled(self.poll(&condition)).await;
        polled.unwrap_or(Err(WaitError::Stopping))
    }

    fn is_recovering(&self, condition: &WaitCondition) -> bool {
        let group = if let WaitCondition::Group { group, .. } = condition { Some(group.as_str()) } else { None };
        self.faults.as_ref().is_some_and(|faults| faults.is_recovering(group))
    }

    /// Checks the condition until it is met or the timeout expires. That starts again after a fault that stops all progress.
    async fn poll(&mut self, condition: &WaitCondition) -> Result<WaitOutcome, WaitError> {
        let mut counter = RecordCounter::default();
        let mut consuming = ConsumingCheck::new(Arc::clone(&self.connections));
        let mut inputs = InputTopics::new(Arc::clone(&self.connections));
        let mut upstream = None;
        let began = Instant::now();
        let mut reason = "the server is starting".to_owned();
        let mut backoff = PAUSE_MIN;
        loop {
            let running = self.state.borrow_and_update().running().cloned();
            let started = Instant::now();
            let failure = self.faults.as_ref().and_then(|faults| faults.failure());
            let mut changes = None;
            if let Some(running) = &running {
                // Subscribe before the check, so that a change during the check is not missed.
                let mut receiver = running.handle.changes();
                receiver.mark_unchanged();
                changes = Some(receiver);
                let was_recovering = self.is_recovering(condition);
                let time_left = self.timeout.saturating_sub(began.elapsed());
                let checked =
                    check(running, condition, &mut counter, &mut consuming, &mut inputs, &mut upstream, time_left);
                match checked.await {
                    Ok(CheckResult::Met(_)) if was_recovering || self.is_recovering(condition) => {
                        tokio::time::sleep(pause_after(started.elapsed())).await;
                        continue;
                    }
                    Ok(CheckResult::Met(outcome)) => return Ok(outcome),
                    Ok(CheckResult::NotMet(unmet_reason)) => reason = unmet_reason,
                    // Keep waiting: the runtime may be restarting.
                    Err(unavailable) => reason = unavailable.to_string(),
                }
            }

            if let Some(failure) = failure {
                return Err(WaitError::TimedOut(format!("{failure}, and {reason}")));
            }
            let standstill_end = self.faults.as_ref().and_then(|faults| faults.standstill_end());
            let deadline = began.max(standstill_end.unwrap_or(began)) + self.timeout;
            let checked_at = Instant::now();
            if checked_at >= deadline {
                if let (WaitCondition::Group { group, .. }, Some(faults)) = (condition, &self.faults)
                    && faults.has_stalled_member(group)
                {
                    reason = format!("{STALLED_MEMBER}. Meanwhile, {reason}");
                } else if let Some(running) = &running {
                    reason = hints::append(&running.handle, &self.connections, condition, reason).await;
                }
                return Err(WaitError::TimedOut(reason));
            }

            let min_pause = pause_after(checked_at - started);
            tokio::time::sleep_until(deadline.min(checked_at + min_pause)).await;
            // A change resets the backoff. Without a change, the backoff doubles.
            backoff = tokio::select! {
                () = next_change(changes) => PAUSE_MIN,
                _ = self.state.changed() => PAUSE_MIN,
                () = tokio::time::sleep_until(deadline.min(checked_at + backoff)) => PAUSE_MAX.min(backoff * 2),
            };
        }
    }
}

/// Completes at a runtime's next durable change. Never completes if there is no runtime, or once it has stopped.
async fn next_change<T>(changes: Option<watch::Receiver<T>>) {
    if let Some(mut changes) = changes {
        let result = changes.changed().await;
        if result.is_ok() {
            return;
        }
    }
    std::future::pending::<()>().await;
}

fn pause_after(check_duration: Duration) -> Duration {
    (check_duration * PAUSE_FACTOR).clamp(PAUSE_MIN, LONG_PAUSE_MAX)
}

async fn check(
    running: &Running,
    condition: &WaitCondition,
    counter: &mut RecordCounter,
    consuming: &mut ConsumingCheck,
    inputs: &mut InputTopics,
    upstream: &mut Option<Box<Admin>>,
    time_left: Duration,
) -> Result<CheckResult, Unavailable> {
    match condition {
        WaitCondition::Group { group, wait, topic } => {
            let result =
                groups::check(&running.handle, group, (*wait, topic.as_deref()), consuming, inputs, time_left).await?;
            if wait.goal == Goal::Empty
                && matches!(result, CheckResult::Met(_))
                && let Some(template) = &running.upstream
            {
                let admin = upstream.get_or_insert_with(|| Box::new(template.fork()));
                return Ok(Box::pin(groups::check_empty_upstream(admin, group, time_left)).await.unwrap_or(result));
            }
            Ok(result)
        }
        WaitCondition::Records { topic, count } => {
            let image = running.handle.image();
            // The reason for a timeout must not include records that have been removed meanwhile.
            if time_left.is_zero() {
                *counter = RecordCounter::default();
            }
            let records = counter.count(running.handle.logs(), &image, topic, *count).await;
            Ok(CheckResult::of_count(topic, records, *count))
        }
    }
}
