//! Tracks which of a member's replicas have caught up. A change lets the assignor take its next step.
//!
//! A Kafka 4.4 client learns a changelog's end offset from the records that it fetches. It therefore reports an unknown
//! end offset while one of the task's changelogs is empty, or has had no new record since the replica was opened. The
//! broker then compares the offset with its own logs. Where that does not help, as in a gateway, a replica counts as
//! caught up after a while. Otherwise the task would never move.

use std::collections::BTreeMap;

use crate::config::GroupConfig;
use crate::state::coordinator::streams::assignor::{TaskOffsets, is_known_offset, lag};
use crate::state::coordinator::streams::tasks::{AssignedTasks, SubtopologyId, TaskSet, Tasks};
use crate::types::TimestampMs;

/// A replica has nothing left to restore if its offset is the same for this many task offset intervals.
const IDLE_INTERVALS: i64 = 2;
/// The longest wait, in task offset intervals. A replica that follows another, busy changelog is never idle.
const WAIT_INTERVALS_MAX: i64 = 10;

type Task = (SubtopologyId, i32);

/// What is known about a member after a heartbeat.
pub(in crate::state::coordinator::streams) struct Observation<'a> {
    pub(in crate::state::coordinator::streams) target: &'a Tasks,
    pub(in crate::state::coordinator::streams) assigned: &'a AssignedTasks,
    pub(in crate::state::coordinator::streams) offsets: &'a TaskOffsets,
    pub(in crate::state::coordinator::streams) end_offsets: &'a TaskOffsets,
}

/// The progress of the replicas in a member's target assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::state::coordinator::streams) struct Restores {
    /// The standby and warm-up tasks that have caught up, or count as such.
    pub(in crate::state::coordinator::streams) caught_up: TaskSet,
    /// The tasks in any role whose reported lag is too high.
    pub(in crate::state::coordinator::streams) behind: TaskSet,
    unknown_lags: BTreeMap<Task, UnknownLag>,
}

/// The progress of a standby or warm-up task whose lag is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct UnknownLag {
    offset: i64,
    /// Whether the member has reported the offset, and that it does not know the end offset.
    is_reported: bool,
    /// The lag behind the broker's logs, as of an earlier heartbeat.
    measured: Option<i64>,
    first_seen_at: TimestampMs,
    advanced_at: TimestampMs,
}

impl Restores {
    /// Returns the state after a heartbeat.
    pub(in crate::state::coordinator::streams) fn next(
        &self,
        seen: &Observation<'_>,
        config: &GroupConfig,
        now: TimestampMs,
    ) -> Self {
        let lag_of = |task: &Task| lag(*seen.offsets.get(task)?, *seen.end_offsets.get(task)?);
        let is_behind = |task: &Task| lag_of(task).is_some_and(|lag| lag > config.streams_acceptable_recovery_lag);
        let mut next = Self::default();
        // A client pauses its replicas while it restores an active task, so standing still means nothing then.
        let mut is_paused = false;
        for task in seen.end_offsets.keys().filter(|(id, partition)| seen.assigned.active.contains(id, *partition)) {
            is_paused = true;
            if is_behind(task) {
                next.behind.insert(&task.0, task.1);
            }
        }

        for (id, partition) in seen.target.standby.iter().chain(seen.target.warmup.iter()) {
            let task = (SubtopologyId::clone(id), partition);
            if lag_of(&task).is_some() {
                let tasks = if is_behind(&task) { &mut next.behind } else { &mut next.caught_up };
                tasks.insert(id, partition);
                continue;
            }
            let counted_before = self.unknown_lags.contains_key(&task) && self.caught_up.contains(id, partition);
            if seen.assigned.role_of(id, partition).is_none() || (is_paused && !counted_before) {
                continue;
            }
            let reported = seen.offsets.get(&task).copied().filter(|offset| is_known_offset(*offset));
            let is_reported = reported.is_some() && seen.end_offsets.contains_key(&task);
            let offset = reported.unwrap_or(0);
            let unknown = match self.unknown_lags.get(&task) {
                Some(before) if before.offset == offset => UnknownLag { is_reported, ..*before },
                Some(before) => UnknownLag { offset, is_reported, advanced_at: now, ..*before },
                None => UnknownLag { offset, is_reported, measured: None, first_seen_at: now, advanced_at: now },
            };
            let is_near_end = unknown.measured.is_some_and(|lag| lag <= config.streams_acceptable_recovery_lag);
            if counted_before || is_near_end || unknown.ends_at(config) <= now {
                next.caught_up.insert(id, partition);
            }
            next.unknown_lags.insert(task, unknown);
        }
        next
    }

    /// Whether the assignor has learned something since `before`. That a warm-up lags is what it assumes anyway, and that
    /// a replica is gone is its own doing.
    pub(in crate::state::coordinator::streams) fn has_news(&self, before: &Self, target: &Tasks) -> bool {
        let has_restored_active = !before.behind.difference(&self.behind).is_disjoint(&target.active);
        let lags_unexpectedly = !self.behind.difference(&before.behind).is_subset(&target.warmup);
        has_restored_active || lags_unexpectedly || !self.caught_up.is_subset(&before.caught_up)
    }

    /// Returns the tasks for which [`Self::measure`] can tell whether they have caught up.
    pub(in crate::state::coordinator::streams) fn measurable(&self) -> impl Iterator<Item = &Task> {
        let reported = self.unknown_lags.iter().filter(|(_, unknown)| unknown.is_reported).map(|(task, _)| task);
        reported.filter(|(id, partition)| !self.caught_up.contains(id, *partition))
    }

    /// Records the sum of the end offsets of the task's changelogs. An offset beyond it is not from these logs.
    pub(in crate::state::coordinator::streams) fn measure(&mut self, task: &Task, end_offset: i64) {
        if let Some(unknown) = self.unknown_lags.get_mut(task) {
            unknown.measured = Some(end_offset - unknown.offset).filter(|lag| *lag >= 0);
        }
    }

    /// Returns the offsets of the tasks that count as caught up although their lag is unknown.
    pub(in crate::state::coordinator::streams) fn assumed_offsets(&self) -> impl Iterator<Item = (Task, i64)> {
        let assumed = self.unknown_lags.iter().filter(|((id, partition), _)| self.caught_up.contains(id, *partition));
        assumed.map(|(task, unknown)| (task.clone(), unknown.offset))
    }

    /// Returns when a task whose lag is unknown counts as caught up, unless its offset changes.
    pub(in crate::state::coordinator::streams) fn assumed_at(
        &self,
        task: &Task,
        config: &GroupConfig,
    ) -> Option<TimestampMs> {
        Some(self.unknown_lags.get(task)?.ends_at(config))
    }
}

impl UnknownLag {
    fn ends_at(&self, config: &GroupConfig) -> TimestampMs {
        let interval_ms = i64::from(config.streams_task_offset_interval_ms);
        let idle_at = self.advanced_at.plus_ms(IDLE_INTERVALS * interval_ms);
        idle_at.min(self.first_seen_at.plus_ms(WAIT_INTERVALS_MAX * interval_ms))
    }
}
