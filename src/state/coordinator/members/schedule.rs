//! The minimum interval between two target assignments.

use crate::types::TimestampMs;

/// Whether the assignment interval has elapsed since the assignment at `last`. Also returns `true` in two special
/// cases. If `last` is 0, the group has had no assignment since it was last empty. If `last` is later than the
/// wall-clock time `wall`, the clock went backwards.
pub(in crate::state::coordinator) fn is_interval_over(last: TimestampMs, interval_ms: i32, wall: TimestampMs) -> bool {
    if last == TimestampMs(0) || interval_ms == 0 {
        return true;
    }
    let clock_went_backwards = wall < last;
    clock_went_backwards || wall >= last.plus_ms(i64::from(interval_ms))
}
