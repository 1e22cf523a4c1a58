//! The progress of an assignment that is computed on a background thread (see `coordinator::offload`).

use streamkeeper_base::types::TimestampMs;

/// The back-off after a failed assignment, in milliseconds. A new group epoch or another assignor ends it early.
const RETRY_BACKOFF_MS: i64 = 10_000;

/// The state of a group's offloaded assignment.
#[derive(Debug, Default)]
pub(in crate::coordinator) struct Offload {
    /// The name of the assignor of the latest computation.
    pub(in crate::coordinator) assignor: String,
    /// The group epoch of the assignment that is being computed.
    in_flight: Option<i32>,
    /// Set if the last computation failed.
    failure: Option<Failure>,
}

#[derive(Debug)]
struct Failure {
    epoch: i32,
    text: String,
    retry_at: TimestampMs,
}

impl Offload {
    /// Returns the reason not to request an assignment for `epoch` from `assignor` now, if there is one.
    pub(in crate::coordinator) fn delay_reason(&self, assignor: &str, epoch: i32, now: TimestampMs) -> Option<String> {
        if self.in_flight.is_some() {
            return Some("the computation is in progress".to_owned());
        }
        let failure = self.failure.as_ref()?;
        if self.assignor != assignor || failure.epoch != epoch || now >= failure.retry_at {
            return None;
        }
        Some(format!("{}; retrying after {} s or when the group changes", failure.text, RETRY_BACKOFF_MS / 1000))
    }

    /// Whether the assignment for `epoch` is being computed.
    pub(in crate::coordinator) fn is_in_flight(&self, epoch: i32) -> bool {
        self.in_flight == Some(epoch)
    }

    pub(in crate::coordinator) fn begin(&mut self, assignor: &str, epoch: i32) {
        assignor.clone_into(&mut self.assignor);
        self.in_flight = Some(epoch);
    }

    /// Ends the computation, and forgets any earlier failure.
    pub(in crate::coordinator) fn finish(&mut self) {
        self.in_flight = None;
        self.failure = None;
    }

    /// Starts the back-off after a failed computation.
    pub(in crate::coordinator) fn record_failure(&mut self, epoch: i32, text: String, now: TimestampMs) {
        self.failure = Some(Failure { epoch, text, retry_at: now.plus_ms(RETRY_BACKOFF_MS) });
    }
}
