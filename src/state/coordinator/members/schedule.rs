//! The timestamp of a target assignment, and the minimum interval between two target assignments.
//!
//! A group that becomes empty has no assignment. It stores the negated time of that event instead, from which the
//! retention of its offsets counts.

use streamkeeper_base::types::TimestampMs;

/// The timestamp to store for a group that becomes empty at `wall`.
pub(super) fn emptied_timestamp(wall: TimestampMs) -> TimestampMs {
    TimestampMs(-wall.0.max(0))
}

/// When the assignment with this stored timestamp was computed, or 0 if there is none.
pub(in crate::coordinator) fn assigned_at(stored: TimestampMs) -> TimestampMs {
    stored.max(TimestampMs(0))
}

/// When the group with this stored timestamp became empty, or 0 if it has had an assignment since.
pub(super) fn emptied_at(stored: TimestampMs) -> TimestampMs {
    TimestampMs(stored.0.saturating_neg().max(0))
}

/// Whether the assignment interval has elapsed since the assignment at `last`. Also returns `true` if `last` is 0,
/// which means that the group has had no assignment since it was last empty, or if the wall clock (`wall`) has gone
/// back to before `last`.
pub(in crate::coordinator) fn is_interval_over(last: TimestampMs, interval_ms: i32, wall: TimestampMs) -> bool {
    if last == TimestampMs(0) || interval_ms == 0 {
        return true;
    }
    let clock_went_backwards = wall < last;
    clock_went_backwards || wall >= last.plus_ms(i64::from(interval_ms))
}
