//! Decides when the assignor of an unchanged group runs again, to take its next step.
//!
//! Such a run is a *probe*. It bumps the group epoch only if the assignment changes, so a probe that was not needed
//! costs no rebalance. Nothing here has to survive a restart: a group without this state is probed at once.

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::TimestampMs;

use crate::coordinator::streams::assignor::PendingMoves;

/// The heartbeat intervals after a step by which a member has reported a long restore: one to receive the task, one to
/// open its stores, and one to report. An active task without a report counts as restored.
const HEARTBEATS_UNTIL_REPORT: i32 = 3;

/// The last run of a group's assignor.
#[derive(Debug, Default)]
pub(in crate::coordinator::streams) struct Steps {
    /// The moves that remained after it, if the assignor works in steps.
    pub(in crate::coordinator::streams) moves: Option<PendingMoves>,
    /// When it started.
    ran_at: Option<TimestampMs>,
    /// The values that it had of the settings whose change does not bump the group epoch.
    settings: (i32, i64),
    /// Whether a member has since reported something that the assignor may act on.
    pub(in crate::coordinator::streams) has_news: bool,
    /// Whether its result was discarded, because the group had changed meanwhile.
    pub(in crate::coordinator::streams) was_discarded: bool,
}

fn settings(config: &GroupConfig) -> (i32, i64) {
    (config.streams_num_warmup_replicas, config.streams_acceptable_recovery_lag)
}

impl Steps {
    /// Records the start of a run. The moves of the last run stay until this one has a result.
    pub(in crate::coordinator::streams) fn begin(&mut self, config: &GroupConfig, now: TimestampMs) {
        self.ran_at = Some(now);
        self.settings = settings(config);
        self.has_news = false;
        self.was_discarded = false;
        self.moves.iter_mut().for_each(|moves| moves.planned.clear());
    }

    pub(in crate::coordinator::streams) fn has_planned_moves(&self) -> bool {
        self.moves.as_ref().is_some_and(|moves| !moves.planned.is_empty())
    }

    pub(in crate::coordinator::streams) fn has_pending_moves(&self) -> bool {
        self.moves.as_ref().is_some_and(|moves| *moves != PendingMoves::default())
    }

    /// Whether a probe is due. While moves are pending, probes also run without news.
    pub(in crate::coordinator::streams) fn is_probe_due(
        &self,
        works_in_steps: bool,
        config: &GroupConfig,
        now: TimestampMs,
    ) -> bool {
        let is_outdated = self.moves.is_some() != works_in_steps;
        let is_stale = self.settings != settings(config) || self.is_older_than(self.probe_interval_ms(config), now);
        self.has_news || is_outdated || (is_stale && self.has_pending_moves())
    }

    /// Moves that are queued although more warm-ups are allowed may wait for the restore of an active task. Its end is no
    /// news if it was short, so the probes have to find it.
    fn probe_interval_ms(&self, config: &GroupConfig) -> i32 {
        let limit = usize::try_from(config.streams_num_warmup_replicas).unwrap_or(0);
        let report_ms = config.streams_heartbeat_interval_ms.saturating_mul(HEARTBEATS_UNTIL_REPORT);
        match &self.moves {
            Some(moves) if moves.queued_count > 0 && moves.warmup_count < limit => {
                report_ms.min(config.streams_task_offset_interval_ms)
            }
            _ => config.streams_task_offset_interval_ms,
        }
    }

    pub(in crate::coordinator::streams) fn is_older_than(&self, ms: i32, now: TimestampMs) -> bool {
        self.ran_at.is_none_or(|ran_at| ran_at.plus_ms(i64::from(ms)) <= now)
    }
}
