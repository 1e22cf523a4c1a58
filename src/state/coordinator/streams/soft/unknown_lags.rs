//! Decides when a warm-up task whose lag is unknown counts as caught up.
//!
//! A Kafka 4.4 client learns a changelog's end offset from the records that it fetches. If one of a task's changelogs
//! is empty, the client therefore reports an unknown end offset for as long as it stays empty. Waiting for that lag
//! would keep the task from ever moving, and would keep other tasks from warming up.

use std::collections::BTreeMap;

use crate::state::coordinator::streams::assignor::{TaskOffsets, lag};
use crate::state::coordinator::streams::tasks::{SubtopologyId, TaskSet};
use crate::types::TimestampMs;

/// A replica has nothing left to restore if its offset is the same for this many task offset intervals.
const IDLE_INTERVALS: i64 = 2;
/// The longest wait, in task offset intervals. A replica that follows another, busy changelog is never idle.
const WAIT_INTERVALS_MAX: i64 = 10;

/// A member's warm-up tasks that have a known offset and an unknown end offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::state::coordinator::streams) struct UnknownLags(BTreeMap<(SubtopologyId, i32), Progress>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Progress {
    offset: i64,
    first_seen_at: TimestampMs,
    advanced_at: TimestampMs,
}

impl UnknownLags {
    /// Returns the state after a heartbeat.
    pub(in crate::state::coordinator::streams) fn next(
        &self,
        warmups: &TaskSet,
        offsets: &TaskOffsets,
        end_offsets: &TaskOffsets,
        now: TimestampMs,
    ) -> Self {
        let mut next = BTreeMap::new();
        for (id, partition) in warmups.iter() {
            let task = (SubtopologyId::clone(id), partition);
            let Some(&offset) = offsets.get(&task) else { continue };
            let Some(&end_offset) = end_offsets.get(&task) else { continue };
            if lag(offset, end_offset).is_some() {
                continue;
            }
            let progress = match self.0.get(&task) {
                Some(before) if before.offset == offset => *before,
                Some(before) => Progress { offset, advanced_at: now, ..*before },
                None => Progress { offset, first_seen_at: now, advanced_at: now },
            };
            next.insert(task, progress);
        }
        Self(next)
    }

    /// Returns the offsets of the tasks that count as caught up. They stand in for the unknown end offsets.
    pub(in crate::state::coordinator::streams) fn assumed_end_offsets(
        &self,
        task_offset_interval_ms: i32,
        now: TimestampMs,
    ) -> TaskOffsets {
        let interval_ms = i64::from(task_offset_interval_ms);
        let mut assumed = TaskOffsets::new();
        for (task, progress) in &self.0 {
            let is_idle = progress.advanced_at.plus_ms(IDLE_INTERVALS * interval_ms) <= now;
            let is_overdue = progress.first_seen_at.plus_ms(WAIT_INTERVALS_MAX * interval_ms) <= now;
            if is_idle || is_overdue {
                assumed.insert(task.clone(), progress.offset);
            }
        }
        assumed
    }
}
