//! The recent attempts to change a group's topology, for explanations.

use std::sync::Arc;

use streamkeeper_base::config::TopologyUpdates;
use streamkeeper_base::types::TimestampMs;

use crate::coordinator::streams::topology::diff::TopologyDiff;

/// How long an attempt is reported.
const REPORTED_MS: i64 = 24 * 3_600_000;
/// How long a member counts as waiting after its last attempt. Clients retry about once a second.
const WAITING_MS: i64 = 60_000;

/// A join with a changed topology. The topology itself is not kept, so the size is bounded.
#[derive(Debug, PartialEq, Eq)]
pub struct TopologyChange {
    pub at: TimestampMs,
    pub outcome: Outcome,
    pub diff: TopologyDiff,
    /// Why the offered topology cannot run on the existing topics.
    pub problem: Option<String>,
    pub had_live_members: bool,
    /// Whether the group's override matched the change.
    pub(crate) is_overridden: bool,
}

impl TopologyChange {
    /// Says how to get an unsafe change accepted.
    pub fn override_hint(&self) -> Option<String> {
        const KEY: &str = TopologyUpdates::OVERRIDE_KEY;
        let code = self.diff.override_code.as_ref().filter(|_| !self.is_overridden)?;
        Some(format!("Setting {KEY}={code} on the group accepts the unsafe effects."))
    }

    fn reported_until(&self) -> TimestampMs {
        self.at.plus_ms(if self.outcome == Outcome::Waiting { WAITING_MS } else { REPORTED_MS })
    }
}

/// What became of a changed topology.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Accepted,
    /// The member retries its join until the group has no live members.
    Waiting,
    /// Rejected, because the group accepts no changes.
    Disabled,
    /// Rejected, because of [`TopologyChange::problem`].
    Unusable,
    /// Rejected, because it may lose or mix data.
    Unsafe,
    /// Rejected, because members kept running the stored topology.
    StillRunning,
}

/// The last accepted change, and the last attempt after it.
#[derive(Debug, Default)]
pub(in crate::coordinator::streams) struct TopologyChanges {
    accepted: Option<Arc<TopologyChange>>,
    attempted: Option<Arc<TopologyChange>>,
}

impl TopologyChanges {
    pub(in crate::coordinator::streams) fn record(&mut self, change: Arc<TopologyChange>) {
        if change.outcome == Outcome::Accepted {
            *self = Self { accepted: Some(change), attempted: None };
        } else {
            self.attempted = Some(change);
        }
    }

    pub(super) fn bytes(&self) -> usize {
        let changes = self.attempted.iter().chain(&self.accepted);
        changes.map(|change| change.diff.bytes_max() + change.problem.as_ref().map_or(0, String::len)).sum()
    }

    /// Returns the changes that are still reported, newest first.
    pub(in crate::coordinator::streams) fn recent(&self, now: TimestampMs) -> Vec<Arc<TopologyChange>> {
        let changes = self.attempted.iter().chain(&self.accepted);
        changes.filter(|change| now < change.reported_until()).cloned().collect()
    }
}
