//! The source of time: the system clock, or a manual clock that a test advances.
//!
//! A clock has two readings. [`Clock::now`] is monotonic and drives timers, regardless of changes to the system time.
//! [`Clock::wall`] is wall-clock time, used for timestamps that are stored or compared with external ones, such as
//! record timestamps. Wall-clock time is occasionally adjusted and may go backwards.
//!
//! A wrong clock must not delete data. Deletion by age therefore uses [`Clock::expiry_time`], in which time that the
//! broker has not seen pass counts only after a hold.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{array, mem};

use parking_lot::Mutex;
use streamkeeper_base::types::{ExpiryTime, SKIPS_MAX, Skip, TimestampMs};
use tokio::sync::Notify;

/// The largest change of the wall-clock time that counts at once.
const SKIP_MIN_MS: i64 = 60_000;
/// The running time for which a [`Skip`] is held.
#[doc(hidden)]
pub const HOLD_HOURS: i64 = 24;
#[doc(hidden)]
pub const HOLD_MS: i64 = HOLD_HOURS * 3_600_000;

/// A clock. Clones share the same time, so advancing one advances all of them.
#[derive(Clone, Debug)]
pub struct Clock {
    source: Source,
    adjustment: Arc<Adjustment>,
    skips: Arc<Mutex<Skips>>,
}

/// Tracks the wall-clock time that has passed without monotonic time.
#[derive(Debug, Default)]
struct Skips {
    /// How far the wall-clock time was ahead of the monotonic time at the last reading.
    ahead_ms: i64,
    /// Oldest first, each with the monotonic time at which its hold ends.
    held: Vec<(Skip, TimestampMs)>,
}

impl Skips {
    /// Notes that the wall-clock time has moved by `by_ms` to `wall`. Returns whether that starts a hold.
    fn add(&mut self, now: TimestampMs, wall: TimestampMs, by_ms: i64) -> bool {
        self.held.retain(|(_, until)| *until > now);
        // A record is stamped some time before the broker gets it.
        let end = wall.plus_ms(-SKIP_MIN_MS);
        if by_ms > SKIP_MIN_MS {
            let merged = if self.held.len() >= SKIPS_MAX { self.held.pop() } else { None };
            let length_ms = by_ms.saturating_add(merged.map_or(0, |(skip, _)| skip.length_ms));
            self.held.push((Skip { end, length_ms }, now.plus_ms(HOLD_MS)));
        } else if by_ms < -SKIP_MIN_MS {
            // A correction takes back the latest skips. If it is wrong itself, the next one is a skip.
            let mut back_ms = by_ms.saturating_neg();
            for (skip, _) in self.held.iter_mut().rev().filter(|(skip, _)| !skip.is_restore()) {
                let taken_ms = back_ms.min(skip.length_ms);
                *skip = Skip { end: skip.end.min(end), length_ms: skip.length_ms - taken_ms };
                back_ms = back_ms.saturating_sub(taken_ms);
            }
            self.held.retain(|(skip, _)| skip.length_ms > 0);
        }
        by_ms > SKIP_MIN_MS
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
        Self { source, adjustment: Arc::default(), skips: Arc::default() }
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

    /// The time that decides whether data is old enough to be deleted.
    #[doc(hidden)]
    pub fn expiry_time(&self) -> ExpiryTime {
        self.read().1
    }

    /// [`Clock::now`] and [`Clock::expiry_time`], from one reading.
    #[doc(hidden)]
    pub fn read(&self) -> (TimestampMs, ExpiryTime) {
        let mut skips = self.skips.lock();
        let (now, wall) = self.observe(&mut skips);
        let skips = array::from_fn(|index| skips.held.get(index).map(|it| it.0).unwrap_or_default());
        (now, ExpiryTime { wall, skips })
    }

    /// The wall-clock time, and each held skip with its remaining milliseconds, for [`Clock::resume`].
    #[doc(hidden)]
    pub fn held_skips(&self) -> (TimestampMs, Vec<(Skip, i64)>) {
        let mut skips = self.skips.lock();
        let (now, wall) = self.observe(&mut skips);
        (wall, skips.held.iter().map(|(skip, until)| (*skip, until.0.saturating_sub(now.0))).collect())
    }

    /// Continues the holds of an earlier run, and holds the time since it has `seen` the wall clock.
    #[doc(hidden)]
    pub fn resume(&self, seen: Option<TimestampMs>, held: &[(Skip, i64)]) {
        let mut skips = self.skips.lock();
        let (now, wall) = (self.now(), self.wall());
        let held = held.iter().map(|(skip, ms)| (*skip, now.plus_ms(*ms))).collect();
        *skips = Skips { ahead_ms: wall.0.saturating_sub(now.0), held };
        // A test restarts the broker with the same clock, which has seen the time in between.
        let passed_ms = seen.map_or(0, |seen| wall.0.saturating_sub(seen.0));
        let unseen_ms = passed_ms.saturating_sub(now.0.saturating_sub(self.start().0).min(passed_ms).max(0));
        if skips.add(now, wall, unseen_ms) {
            tracing::info!(
                downtime_seconds = unseen_ms / 1000,
                "the downtime counts towards retention only after {HOLD_HOURS} hours of running time"
            );
        }
    }

    /// Updates `skips`, and returns the monotonic and the wall-clock time.
    fn observe(&self, skips: &mut Skips) -> (TimestampMs, TimestampMs) {
        let (now, wall) = (self.now(), self.wall());
        let ahead_ms = wall.0.saturating_sub(now.0);
        let jump_ms = ahead_ms.saturating_sub(mem::replace(&mut skips.ahead_ms, ahead_ms));
        if skips.add(now, wall, jump_ms) {
            tracing::warn!(
                jump_seconds = jump_ms / 1000,
                "the system clock has jumped, or the host was suspended; for {HOLD_HOURS} hours, the skipped time does \
                 not count towards retention"
            );
        }
        (now, wall)
    }

    /// The monotonic time at which this clock was created.
    const fn start(&self) -> TimestampMs {
        match self.source {
            Source::System { started_at: start, .. } | Source::Fixed(start) => start,
            #[cfg(any(test, feature = "test-support"))]
            Source::Simulated(start, _) => start,
        }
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

    const HOUR_MS: i64 = 3_600_000;

    fn age_hours(clock: &Clock, stamped_at_hour: i64) -> i64 {
        clock.expiry_time().age_ms(TimestampMs(stamped_at_hour * HOUR_MS)) / HOUR_MS
    }

    /// The clock of a new process, which starts after `down_hours` and runs for `up_hours`.
    fn restarted(clock: &Clock, down_hours: i64, up_hours: u64) -> Clock {
        let (seen, held) = clock.held_skips();
        let next = Clock::manual(seen.plus_ms(down_hours * HOUR_MS));
        next.resume(Some(seen), &held);
        next.advance(Duration::from_hours(up_hours));
        next
    }

    #[test]
    fn forward_jump_ages_data_only_after_a_day() {
        let clock = Clock::manual(TimestampMs(1000 * HOUR_MS));
        let age_after = |jump_hours: i64, wait_hours| {
            clock.correct_wall(jump_hours * HOUR_MS);
            clock.expiry_time();
            clock.advance(Duration::from_hours(wait_hours));
            age_hours(&clock, 900)
        };
        assert_eq!(age_after(700, 1), 101);
        assert_eq!(age_after(-700, 1), 102, "the jump was corrected");
        assert_eq!(age_after(-20, 1), 83, "a backward jump counts at once");
        assert_eq!(age_after(20, 1), 84, "its correction is a forward jump");
        assert_eq!(age_after(0, 23), 127);
        assert_eq!(age_after(100, 23), 150);
        assert_eq!(age_after(1000, 1), 251, "a later jump neither delays the first one nor counts with it");
        assert_eq!(age_after(0, 23), 1274);
    }

    #[test]
    fn downtime_is_held_across_restarts_and_only_for_earlier_data() {
        let clock = restarted(&Clock::manual(TimestampMs(0)), 700, 10);
        assert_eq!([0, 5, 700].map(|hour| age_hours(&clock, hour)), [10, 5, 10]);
        assert_eq!(age_hours(&restarted(&clock, 0, 13), 0), 23);
        assert_eq!(age_hours(&restarted(&clock, 0, 14), 0), 724);
        let corrected = restarted(&clock, -700, 1);
        assert_eq!([0, 10].map(|hour| age_hours(&corrected, hour)), [11, 1]);
    }

    #[test]
    fn data_ages_on_a_broker_that_runs_for_an_hour_a_day() {
        let mut clock = Clock::manual(TimestampMs(0));
        for day in 1..=200 {
            clock = restarted(&clock, 23, 1);
            let age_days = age_hours(&clock, 0) / 24;
            assert!((day - 48..=(day - 22).max(1)).contains(&age_days), "{age_days} days old on day {day}");
        }
    }

    #[test]
    fn time_that_the_clock_has_seen_is_no_downtime() {
        let clock = Clock::manual(TimestampMs(0));
        let (seen, held) = clock.held_skips();
        clock.advance(Duration::from_hours(5));
        clock.resume(Some(seen), &held);
        assert_eq!(age_hours(&clock, 0), 5);
    }
}
