//! The source of time: the system clock, or a manual clock that a test advances.
//!
//! A clock has two readings. [`Clock::now`] is monotonic and drives timers, regardless of changes to the system time.
//! [`Clock::wall`] is wall-clock time, used for timestamps that are stored or compared with external ones, such as
//! record timestamps. Wall-clock time is occasionally adjusted and may go backwards.
//!
//! A wrong clock must not delete data. Deletion by age therefore uses [`Clock::expiry_time`], which ignores a jump of
//! the wall-clock time until it has lasted for a day.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::types::TimestampMs;

/// The largest forward adjustment of the wall-clock time that does not count as a jump.
const JUMP_MIN_MS: i64 = 60_000;
/// How long a jump must last before it is accepted.
const JUMP_WAIT_HOURS: i64 = 24;

/// A clock. Clones share the same time, so advancing one advances all of them.
#[derive(Clone, Debug)]
pub struct Clock {
    source: Source,
    adjustment: Arc<Adjustment>,
    jumps: Arc<Mutex<Jumps>>,
}

/// Tracks how far the wall-clock time is ahead of the monotonic time.
#[derive(Debug, Default)]
struct Jumps {
    accepted_ms: i64,
    /// The lowest reading since a jump, and the monotonic time of that jump.
    pending: Option<(i64, TimestampMs)>,
}

impl Jumps {
    /// Takes a reading, and returns the part of it that is not accepted yet.
    fn observe(&mut self, now: TimestampMs, ahead_ms: i64) -> i64 {
        // A backward jump counts at once. Its correction is then a jump too, which protects the records in between.
        if ahead_ms.saturating_sub(self.accepted_ms) <= JUMP_MIN_MS {
            *self = Self { accepted_ms: ahead_ms, pending: None };
            return 0;
        }
        let (lowest_ms, since) = self.pending.unwrap_or_else(|| {
            tracing::warn!(
                jump_seconds = ahead_ms.saturating_sub(self.accepted_ms) / 1000,
                "the system clock has jumped, or the host was suspended; for {JUMP_WAIT_HOURS} hours, the skipped time \
                 does not count towards retention"
            );
            (ahead_ms, now)
        });
        let lowest_ms = lowest_ms.min(ahead_ms);
        if now >= since.plus_ms(JUMP_WAIT_HOURS * 3_600_000) {
            *self = Self { accepted_ms: lowest_ms, pending: None };
        } else {
            self.pending = Some((lowest_ms, since));
        }
        ahead_ms.saturating_sub(self.accepted_ms)
    }
}

/// The underlying time, before manual adjustments.
#[derive(Clone, Copy, Debug)]
enum Source {
    /// The system time at creation plus the elapsed monotonic time, so a jump in system time never expires a session.
    System { started_at: TimestampMs, started: Instant },
    /// A fixed time.
    Fixed(TimestampMs),
    /// Tokio's clock, which a simulation advances as fast as it can.
    #[cfg(any(test, feature = "test-support"))]
    Simulated(TimestampMs, tokio::time::Instant),
}

/// The manual adjustments made to a clock.
#[derive(Debug, Default)]
struct Adjustment {
    /// Added to both monotonic and wall-clock time.
    ahead_ms: AtomicI64,
    /// Added to wall-clock time only.
    wall_ms: AtomicI64,
    /// Wakes the tasks in `sleep_until`.
    wake: Notify,
}

/// A copy of a clock's manual adjustments, which can be restored later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockShift {
    ahead_ms: i64,
    wall_ms: i64,
}

impl Clock {
    /// The host's system clock.
    #[must_use]
    #[allow(clippy::disallowed_methods, reason = "this is the only module that reads the system clock")]
    pub fn system() -> Self {
        Self::of(Source::System { started_at: system_time(), started: Instant::now() })
    }

    /// A clock that stays at `start` until it is advanced.
    #[must_use]
    pub fn manual(start: TimestampMs) -> Self {
        Self::of(Source::Fixed(start))
    }

    /// A clock that starts at `start` and follows tokio's clock.
    #[cfg(any(test, feature = "test-support"))]
    #[doc(hidden)]
    pub fn simulated(start: TimestampMs) -> Self {
        Self::of(Source::Simulated(start, tokio::time::Instant::now()))
    }

    /// Whether this clock was created by [`Clock::manual`].
    #[doc(hidden)]
    pub const fn is_manual(&self) -> bool {
        matches!(self.source, Source::Fixed(_))
    }

    fn of(source: Source) -> Self {
        Self { source, adjustment: Arc::default(), jumps: Arc::default() }
    }

    /// Monotonic time, for timers. It starts at the system time and is unaffected by later changes to it, so only
    /// differences are meaningful.
    #[must_use]
    pub fn now(&self) -> TimestampMs {
        let source = match self.source {
            Source::System { started_at, started } => started_at.plus_ms(millis(started.elapsed())),
            Source::Fixed(start) => start,
            #[cfg(any(test, feature = "test-support"))]
            Source::Simulated(start, started) => start.plus_ms(millis(started.elapsed())),
        };
        source.plus_ms(self.adjustment.ahead_ms.load(Ordering::Acquire))
    }

    /// Wall-clock time in milliseconds since the Unix epoch. Use it for timestamps that are stored or compared with
    /// external ones.
    #[must_use]
    pub fn wall(&self) -> TimestampMs {
        let source = match self.source {
            Source::System { .. } => system_time(),
            Source::Fixed(start) => start,
            #[cfg(any(test, feature = "test-support"))]
            Source::Simulated(start, started) => start.plus_ms(millis(started.elapsed())),
        };
        let ClockShift { ahead_ms, wall_ms } = self.shift();
        source.plus_ms(ahead_ms.saturating_add(wall_ms))
    }

    /// How far wall-clock time is ahead of the monotonic time `now`.
    #[doc(hidden)]
    pub fn wall_ahead_ms(&self, now: TimestampMs) -> i64 {
        self.wall().0.saturating_sub(now.0)
    }

    /// The part of [`Clock::wall_ahead_ms`] that comes from a recent jump.
    #[doc(hidden)]
    pub fn recent_jump_ms(&self, now: TimestampMs, wall_ahead_ms: i64) -> i64 {
        self.jumps.lock().observe(now, wall_ahead_ms)
    }

    /// Wall-clock time without a recent forward jump. Use it to decide whether data is old enough to be deleted.
    #[doc(hidden)]
    pub fn expiry_time(&self) -> TimestampMs {
        let now = self.now();
        let ahead_ms = self.wall_ahead_ms(now);
        now.plus_ms(ahead_ms.saturating_sub(self.recent_jump_ms(now, ahead_ms)))
    }

    /// Advances both monotonic and wall-clock time. A system clock keeps running from the new time, and a manual clock
    /// stays there.
    pub fn advance(&self, by: Duration) {
        add(&self.adjustment.ahead_ms, millis(by));
        self.adjustment.wake.notify_waiters();
    }

    /// Adjusts wall-clock time forwards or backwards, as NTP would. Timers are not affected. Deletion
    /// by age ignores a jump of more than a minute for a day.
    pub fn correct_wall(&self, by_ms: i64) {
        add(&self.adjustment.wall_ms, by_ms);
    }

    /// The manual adjustments made so far.
    #[doc(hidden)]
    pub fn shift(&self) -> ClockShift {
        let Adjustment { ahead_ms, wall_ms, .. } = &*self.adjustment;
        ClockShift { ahead_ms: ahead_ms.load(Ordering::Acquire), wall_ms: wall_ms.load(Ordering::Acquire) }
    }

    /// Restores earlier adjustments. This can move time backwards, so no runtime may be using the clock.
    #[doc(hidden)]
    pub fn set_shift(&self, shift: ClockShift) {
        self.adjustment.ahead_ms.store(shift.ahead_ms, Ordering::Release);
        self.adjustment.wall_ms.store(shift.wall_ms, Ordering::Release);
    }

    /// Waits until [`Clock::now`] reaches `deadline`.
    pub async fn sleep_until(&self, deadline: TimestampMs) {
        loop {
            // Register before reading the time, so that a concurrent `advance` is not missed.
            let advanced = self.adjustment.wake.notified();
            let remaining_ms = deadline.0.saturating_sub(self.now().0);
            if remaining_ms <= 0 {
                return;
            }

            let remaining = Duration::from_millis(remaining_ms.unsigned_abs());
            match self.source {
                Source::System { .. } => tokio::select! {
                    () = tokio::time::sleep(remaining) => return,
                    () = advanced => {}
                },
                Source::Fixed(_) => advanced.await,
                #[cfg(any(test, feature = "test-support"))]
                Source::Simulated(..) => return tokio::time::sleep(remaining).await,
            }
        }
    }
}

fn add(sum: &AtomicI64, delta: i64) {
    // The update cannot fail, because the closure always returns `Some`.
    let _ = sum.fetch_update(Ordering::AcqRel, Ordering::Acquire, |old| Some(old.saturating_add(delta)));
}

#[allow(clippy::disallowed_methods, reason = "this is the only module that reads the system clock")]
fn system_time() -> TimestampMs {
    TimestampMs(millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()))
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn manual_clock_wakes_sleepers_when_advanced() {
        let clock = Clock::manual(TimestampMs(1_000));
        let sleeper = tokio::spawn({
            let clock = clock.clone();
            async move { clock.sleep_until(TimestampMs(46_000)).await }
        });
        clock.advance(Duration::from_secs(44));
        assert_eq!(clock.now(), TimestampMs(45_000));
        clock.advance(Duration::from_secs(1));
        sleeper.await.expect("the sleeping task finishes");
    }

    #[tokio::test]
    async fn system_clock_keeps_running_after_being_advanced() {
        let clock = Clock::system();
        let now = clock.now();
        let wall = clock.wall();
        let sleeper = tokio::spawn({
            let clock = clock.clone();
            async move { clock.sleep_until(now.plus_ms(3_600_000)).await }
        });
        tokio::task::yield_now().await;
        clock.advance(Duration::from_hours(1));
        sleeper.await.expect("the sleeping task finishes");
        assert!(clock.now() >= now.plus_ms(3_600_000) && clock.wall() >= wall.plus_ms(3_600_000));
        let moved = clock.now();
        clock.sleep_until(moved.plus_ms(2)).await;
        assert!(clock.now() > moved);
    }

    #[test]
    fn wall_clock_adjustment_does_not_affect_timers() {
        let clock = Clock::manual(TimestampMs(10_000));
        clock.correct_wall(-7_000);
        assert_eq!((clock.now(), clock.wall()), (TimestampMs(10_000), TimestampMs(3_000)));
        clock.advance(Duration::from_secs(1));
        assert_eq!((clock.now(), clock.wall()), (TimestampMs(11_000), TimestampMs(4_000)));
    }

    #[test]
    fn expiry_time_follows_a_forward_jump_only_after_a_day() {
        const HOUR_MS: i64 = 3_600_000;
        let clock = Clock::manual(TimestampMs(0));
        let hour_after = |jump_hours: i64, wait_hours| {
            clock.correct_wall(jump_hours * HOUR_MS);
            clock.expiry_time();
            clock.advance(Duration::from_hours(wait_hours));
            clock.expiry_time().0 / HOUR_MS
        };
        assert_eq!(hour_after(700, 1), 1);
        assert_eq!(hour_after(-700, 30), 31, "the jump was corrected");
        assert_eq!(hour_after(-20, 1), 12, "a backward jump counts at once");
        assert_eq!(hour_after(20, 1), 13, "its correction is a forward jump");
        assert_eq!(hour_after(0, 23), 56);
        assert_eq!(hour_after(100, 23), 79);
        assert_eq!(hour_after(1000, 1), 180, "a later jump neither delays the first one nor counts with it");
        assert_eq!(hour_after(0, 24), 1204);
    }
}
