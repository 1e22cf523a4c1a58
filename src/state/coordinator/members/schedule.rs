//! The minimum interval between two target assignments.

use crate::types::TimestampMs;

/// Whether the assignment interval has elapsed since the assignment at `last`. Also returns `true` if `last` is 0,
/// which means that the group has had no assignment since it was last empty, or if the wall clock (`wall`) has gone
/// back to before `last`.
pub(in crate::state::coordinator) fn is_interval_over(last: TimestampMs, interval_ms: i32, wall: TimestampMs) -> bool {
    if last == TimestampMs(0) || interval_ms == 0 {
        return true;
    }
    let clock_went_backwards = wall < last;
    clock_went_backwards || wall >= last.plus_ms(i64::from(interval_ms))
}
