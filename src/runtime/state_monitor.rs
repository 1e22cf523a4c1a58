//! Publishes the estimated memory of the hard state, and warns when a kind of state nears its limit. The warning is needed
//! because several responses have no field for an error message.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use streamkeeper_base::memory::{StateKind, StateShare};

use super::engine::Engine;
use crate::Extension;
use crate::metrics::Metrics;

#[derive(Default)]
pub(super) struct StateMonitor {
    /// For each kind of state: its share as last published, and how many of its warnings have been logged.
    shares: [(Option<StateShare>, usize); StateKind::ALL.len()],
    pub(crate) is_short_of_group_memory: Arc<AtomicBool>,
    has_warned_of_groups: bool,
    state_bytes_setting: Option<i64>,
}

impl StateMonitor {
    pub(super) fn update<X: Extension>(&mut self, engine: &Engine<X>, metrics: &Metrics) {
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

        let (setting, bytes_max) = (engine.env.config.memory_state_bytes, engine.env.limits.state_bytes_max);
        if std::mem::replace(&mut self.state_bytes_setting, setting) != setting
            && setting.is_some_and(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX) > bytes_max)
        {
            tracing::warn!("memory.state.bytes counts as {bytes_max}; for more, raise the memory limit of the process");
        }

        for (share, (published, warning_count)) in engine.state_shares().into_iter().zip(&mut self.shares) {
            if published.replace(share) == Some(share) {
                continue;
            }
            metrics.memory.set_state(share);

            let StateShare { kind, used_bytes, limit_bytes } = share;
            if kind == StateKind::Groups {
                self.is_short_of_group_memory.store(share.is_full(), Ordering::Relaxed);
            }
            if used_bytes < limit_bytes / 2 {
                *warning_count = 0;
            }
            // A single owner is stopped just below three quarters.
            let warnings = [
                (used_bytes > limit_bytes / 3 * 2, "Requests that add to them may be refused."),
                (share.is_full(), "New ones are now refused, and their clients wait or fail."),
            ];
            while let Some((true, consequence)) = warnings.get(*warning_count) {
                *warning_count += 1;
                tracing::warn!(used_bytes, limit_bytes, "{} {consequence}", kind.shortage());
            }
        }
    }
}
