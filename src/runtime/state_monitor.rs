//! Publishes the estimated memory of the hard state, and warns when a kind of state nears its limit. The warning is needed
//! because several responses have no field for an error message.

use streamkeeper_base::memory::{StateKind, StateShare};

use super::engine::Engine;
use crate::metrics::Metrics;

/// For each kind of state: its share as last published, and whether the warning has been logged.
#[derive(Default)]
pub(super) struct StateMonitor([(Option<StateShare>, bool); StateKind::ALL.len()]);

impl StateMonitor {
    pub(super) fn update(&mut self, engine: &Engine, metrics: &Metrics) {
        for (share, (published, has_warned)) in engine.state_shares().into_iter().zip(&mut self.0) {
            if published.replace(share) == Some(share) {
                continue;
            }
            metrics.memory.set_state(share);

            let StateShare { kind, used_bytes, limit_bytes } = share;
            // A single owner is stopped just below three quarters.
            if used_bytes > limit_bytes / 3 * 2 && !*has_warned {
                *has_warned = true;
                tracing::warn!(
                    used_bytes,
                    limit_bytes,
                    "{} Requests that add to them may fail with POLICY_VIOLATION.",
                    kind.shortage()
                );
            } else if used_bytes < limit_bytes / 2 {
                *has_warned = false;
            }
        }
    }
}
