//! Publishes the estimated memory of the hard state, and warns when a kind of state nears its limit. The warning is needed
//! because several responses have no field for an error message.

use streamkeeper_base::memory::{StateKind, StateShare};

use super::engine::Engine;
use crate::metrics::Metrics;

#[derive(Default)]
pub(super) struct StateMonitor {
    /// For each kind of state: its share as last published, and whether the warning has been logged.
    shares: [(Option<StateShare>, bool); StateKind::ALL.len()],
    has_warned_of_groups: bool,
}

impl StateMonitor {
    pub(super) fn update(&mut self, engine: &Engine, metrics: &Metrics) {
        let count = engine.coordinator().group_count();
        let max = usize::try_from(engine.env.config.max_groups).unwrap_or(0);
        if count >= max && !self.has_warned_of_groups {
            self.has_warned_of_groups = true;
            tracing::warn!(
                "the broker has {count} groups and refuses new ones; delete unused groups, or raise max.groups"
            );
        } else if count < max - max / 10 {
            self.has_warned_of_groups = false;
        }

        for (share, (published, has_warned)) in engine.state_shares().into_iter().zip(&mut self.shares) {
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
                    "{} Requests that add to them may be refused.",
                    kind.shortage()
                );
            } else if used_bytes < limit_bytes / 2 {
                *has_warned = false;
            }
        }
    }
}
