//! Tracks which of a member's replicas have caught up. A change lets the assignor take its next step.
//!
//! A Kafka 4.4 client learns a changelog's end offset from the records that it fetches. A slow replica therefore reports
//! an end offset that is too low. It reports none while one of the task's changelogs is empty, or has had no new record
//! since the replica was opened. So the broker compares each offset with its own logs too. If it cannot, as in a
//! gateway, a replica with an unknown lag counts as caught up after a while. Otherwise the task would never move.

use std::collections::BTreeMap;
use std::ops::Range;

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::TimestampMs;

use crate::coordinator::streams::assignor::{TaskOffsets, is_known_offset, lag};
use crate::coordinator::streams::tasks::{AssignedTasks, SubtopologyId, TaskSet, Tasks};

/// A replica has nothing left to restore if its offset is the same for this many task offset intervals.
const IDLE_INTERVALS: i64 = 2;
/// The longest wait, in task offset intervals. A replica that follows another, busy changelog is never idle.
const WAIT_INTERVALS_MAX: i64 = 10;

/// A promoted replica's lag is ignored for this many task offset intervals. While the client reopens its stores, it can
/// report the offsets of only some. Believing that would move the task back and forth.
const PROMOTION_INTERVALS: i64 = 2;

/// A client omits an offset that has not changed. After this many task offset intervals, its last report therefore still holds.
const UNCHANGED_INTERVALS: i64 = 2;

/// The end offset that stands for an unknown one.
const UNKNOWN_END: i64 = i64::MAX;

type Task = (SubtopologyId, i32);

/// The sum of the end offsets of a task's changelogs.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::coordinator::streams) struct ChangelogEnds {
    all: i64,
    /// The offset of a complete replica. It stops after the last committed record, or at 0 in a changelog without any.
    with_records: i64,
    /// The aborted records and markers after the last committed record. A client may count them in its end offset.
    trailing: i64,
}

/// What is known about a member after a heartbeat.
pub(in crate::coordinator::streams) struct Observation<'a> {
    pub(in crate::coordinator::streams) target: &'a Tasks,
    pub(in crate::coordinator::streams) assigned: &'a AssignedTasks,
    pub(in crate::coordinator::streams) offsets: &'a TaskOffsets,
    pub(in crate::coordinator::streams) end_offsets: &'a TaskOffsets,
    /// Whether `offsets` came with this heartbeat.
    pub(in crate::coordinator::streams) are_offsets_new: bool,
    /// The end offsets in the broker's logs.
    pub(in crate::coordinator::streams) changelog_ends: &'a BTreeMap<Task, ChangelogEnds>,
}

/// The progress of the replicas in a member's target assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::coordinator::streams) struct Restores {
    /// The standby and warm-up tasks that have caught up, or count as such.
    pub(in crate::coordinator::streams) caught_up: TaskSet,
    /// The tasks in any role whose lag is too high.
    pub(in crate::coordinator::streams) behind: TaskSet,
    /// The offset and the end offset of each task for which the assignor must not take the reported ones.
    pub(in crate::coordinator::streams) corrections: BTreeMap<Task, (i64, i64)>,
    unknown_lags: BTreeMap<Task, UnknownLag>,
    /// The lag of each replica at its last report, unless the report has it, and since when its changelogs have had
    /// newer records. It is only displayed.
    report_lags: BTreeMap<Task, (i64, Option<TimestampMs>)>,
    /// The active tasks that have recently been replicas with a known, acceptable lag, and when each was promoted.
    promotions: BTreeMap<Task, TimestampMs>,
}

/// The progress of a standby or warm-up task whose lag is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct UnknownLag {
    offset: i64,
    first_seen_at: TimestampMs,
    advanced_at: TimestampMs,
}

impl Restores {
    /// Returns the state after a heartbeat.
    pub(in crate::coordinator::streams) fn next(
        &self,
        seen: &Observation<'_>,
        config: &GroupConfig,
        now: TimestampMs,
    ) -> Self {
        let is_too_high = |lag: i64| lag > config.streams_acceptable_recovery_lag;
        let mut next = Self { promotions: self.recent_promotions(seen.target, config, now), ..Self::default() };
        // A client pauses its replicas while it restores an active task, so standing still means nothing then.
        let mut is_paused = false;
        for task in seen.end_offsets.keys().filter(|(id, partition)| seen.assigned.active.contains(id, *partition)) {
            is_paused = true;
            if !seen.reported_lag(task).is_some_and(is_too_high) {
                continue;
            }
            if next.promotions.contains_key(task) {
                next.corrections.insert(task.clone(), (0, UNKNOWN_END));
            } else {
                next.behind.insert(&task.0, task.1);
            }
        }

        for (id, partition) in seen.target.standby.iter().chain(seen.target.warmup.iter()) {
            let task = (SubtopologyId::clone(id), partition);
            let offset = seen.offsets.get(&task).copied().filter(|offset| is_known_offset(*offset)).unwrap_or(0);
            let reported = seen.reported_lag(&task);
            let is_proven = || self.caught_up.contains(id, partition) && !self.is_timed(&task);
            let may_lag = || seen.changelog_ends.get(&task).is_some_and(|ends| is_too_high(ends.lag_max(offset)));
            let is_conclusive = |lag: &i64| is_too_high(*lag) || reported.is_some() || is_proven() || !may_lag();
            let Some(lag) = seen.measured_lag(&task).filter(is_conclusive).or(reported) else {
                let counted_before = self.unknown_lags.contains_key(&task) && self.caught_up.contains(id, partition);
                if seen.assigned.role_of(id, partition).is_some() && (counted_before || !is_paused) {
                    let unknown = UnknownLag::next(self.unknown_lags.get(&task), offset, now);
                    if counted_before || unknown.ends_at(config) <= now {
                        next.caught_up.insert(id, partition);
                        next.corrections.insert(task.clone(), (offset, offset));
                    }
                    next.unknown_lags.insert(task, unknown);
                }
                continue;
            };

            let report_lag = self.next_report_lag(seen, &task, lag, config, now);
            if (Some(report_lag.0), report_lag.1) != (reported, None) {
                next.report_lags.insert(task.clone(), report_lag);
            }

            // An old offset shows that a replica has caught up, but not that it is behind.
            let is_certain =
                seen.are_offsets_new || reported.is_some_and(is_too_high) || self.behind.contains(id, partition);
            if is_too_high(lag) && !is_certain {
                next.corrections.insert(task, (offset, UNKNOWN_END));
                continue;
            }
            let tasks = if is_too_high(lag) { &mut next.behind } else { &mut next.caught_up };
            tasks.insert(id, partition);
            if reported != Some(lag) {
                next.corrections.insert(task, (offset, offset + lag));
            }
        }
        next
    }

    /// `lag` compares the reported offset with the present end, which the replica may have reached meanwhile.
    fn next_report_lag(
        &self,
        seen: &Observation<'_>,
        task: &Task,
        lag: i64,
        config: &GroupConfig,
        now: TimestampMs,
    ) -> (i64, Option<TimestampMs>) {
        let before = self.report_lags.get(task).copied().or_else(|| Some((seen.reported_lag(task)?, None)));
        let Some((old_lag, since)) = before.filter(|(old_lag, _)| !seen.are_offsets_new && *old_lag < lag) else {
            return (lag, None);
        };
        let since = since.unwrap_or(now);
        let has_stood_still =
            since.plus_ms(UNCHANGED_INTERVALS * i64::from(config.streams_task_offset_interval_ms)) <= now;
        (if has_stood_still { lag } else { old_lag }, Some(since).filter(|_| !has_stood_still))
    }

    pub(in crate::coordinator::streams) fn lag_at_report(&self, task: &Task) -> Option<i64> {
        self.report_lags.get(task).map(|(lag, _)| *lag)
    }

    fn recent_promotions(&self, target: &Tasks, config: &GroupConfig, now: TimestampMs) -> BTreeMap<Task, TimestampMs> {
        let recent_ms = PROMOTION_INTERVALS * i64::from(config.streams_task_offset_interval_ms);
        let mut promotions = self.promotions.clone();
        let promoted = self.caught_up.iter().filter(|(id, partition)| target.active.contains(id, *partition));
        let promoted = promoted.map(|(id, partition)| (SubtopologyId::clone(id), partition));
        promotions.extend(promoted.filter(|task| !self.is_timed(task)).map(|task| (task, now)));
        promotions.retain(|(id, partition), at| now < at.plus_ms(recent_ms) && target.active.contains(id, *partition));
        promotions
    }

    /// Whether the assignor has learned something since `before`. That a warm-up lags is what it assumes anyway, and that
    /// a replica is gone is its own doing. If it `has_planned` the next moves, it also expects replicas to catch up.
    pub(in crate::coordinator::streams) fn has_news(&self, before: &Self, target: &Tasks, has_planned: bool) -> bool {
        let has_restored_active = !before.behind.difference(&self.behind).is_disjoint(&target.active);
        let lags_unexpectedly = !self.behind.difference(&before.behind).is_subset(&target.warmup);
        has_restored_active || lags_unexpectedly || (!has_planned && !self.caught_up.is_subset(&before.caught_up))
    }

    /// Whether only the passing of time can make the task count as caught up.
    pub(in crate::coordinator::streams) fn is_timed(&self, task: &Task) -> bool {
        self.unknown_lags.contains_key(task)
    }

    /// Returns when a task whose lag is unknown counts as caught up, unless its offset changes.
    pub(in crate::coordinator::streams) fn assumed_at(&self, task: &Task, config: &GroupConfig) -> Option<TimestampMs> {
        Some(self.unknown_lags.get(task)?.ends_at(config))
    }
}

impl ChangelogEnds {
    /// The highest lag that a replica at `offset` can have. That sum may include an old offset in a changelog that
    /// retention has emptied since, which hides lag in the others. A sum that fits exactly is taken to include none.
    fn lag_max(&self, offset: i64) -> i64 {
        if offset == self.with_records {
            return 0;
        }
        (self.all - self.trailing - offset).min(self.with_records)
    }

    /// Adds a changelog whose committed records are within `records`.
    pub(in crate::coordinator::streams) fn add(&mut self, records: &Range<i64>, log_end: i64) {
        self.all = self.all.saturating_add(log_end);
        self.trailing = self.trailing.saturating_add(log_end - records.end);
        if !records.is_empty() {
            self.with_records = self.with_records.saturating_add(records.end);
        }
    }
}

impl Observation<'_> {
    fn reported_lag(&self, task: &Task) -> Option<i64> {
        lag(*self.offsets.get(task)?, *self.end_offsets.get(task)?)
    }

    /// Returns the lag behind the broker's logs of a task that the member follows, or the reported lag if that is higher.
    /// An offset beyond their end is not from these logs.
    fn measured_lag(&self, task: &Task) -> Option<i64> {
        let offset = *self.offsets.get(task).filter(|_| self.end_offsets.contains_key(task))?;
        let ends = self.changelog_ends.get(task).filter(|ends| offset <= ends.all)?;
        let reported = self.reported_lag(task).map(|lag| lag - ends.trailing);
        lag(offset, ends.with_records).max(reported)
    }
}

impl UnknownLag {
    fn next(before: Option<&Self>, offset: i64, now: TimestampMs) -> Self {
        match before {
            Some(before) if before.offset == offset => *before,
            Some(before) => Self { offset, advanced_at: now, ..*before },
            None => Self { offset, first_seen_at: now, advanced_at: now },
        }
    }

    fn ends_at(&self, config: &GroupConfig) -> TimestampMs {
        let interval_ms = i64::from(config.streams_task_offset_interval_ms);
        let idle_at = self.advanced_at.plus_ms(IDLE_INTERVALS * interval_ms);
        idle_at.min(self.first_seen_at.plus_ms(WAIT_INTERVALS_MAX * interval_ms))
    }
}
