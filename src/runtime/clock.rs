//! Where time comes from: the system, or a test that moves it by hand.
//!
//! There are two times. [`Clock::now`] is for timers: it goes on evenly whatever happens to the system's time.
//! [`Clock::wall`] is the system's time: what is stored, and what is compared with times from outside, such as those of
//! records, goes by it. It is set right now and then, and may go back.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use tokio::sync::Notify;

use crate::types::TimestampMs;

/// A clock. Clones show the same time, and all go when one is moved.
#[derive(Clone, Debug)]
pub struct Clock {
    source: Source,
    moved: Arc<Moved>,
}

/// What a clock shows if nobody moves it.
#[derive(Clone, Copy, Debug)]
enum Source {
    /// The system's time at the start, moved on by the monotonic clock: a step of the system time never ends a session.
    System { started_at: TimestampMs, started: Instant },
    /// It stands.
    Still(TimestampMs),
    /// That of tokio, which a simulation runs through as fast as it can.
    #[cfg(test)]
    Simulated(TimestampMs, tokio::time::Instant),
}

/// How far a clock was moved by hand.
#[derive(Debug, Default)]
struct Moved {
    /// Both times.
    ahead_ms: AtomicI64,
    /// The system's time besides.
    wall_ms: AtomicI64,
    /// Wakes who sleeps by the clock.
    wake: Notify,
}

/// How far a clock has been moved, to be moved there again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClockShift {
    ahead_ms: i64,
    wall_ms: i64,
}

impl Clock {
    /// The clock of this machine.
    #[must_use]
    #[allow(clippy::disallowed_methods, reason = "this is the one place where time is read")]
    pub fn system() -> Self {
        Self::of(Source::System { started_at: system_time(), started: Instant::now() })
    }

    /// A clock that stands at `start` until it is moved.
    #[must_use]
    pub fn manual(start: TimestampMs) -> Self {
        Self::of(Source::Still(start))
    }

    /// A clock that goes from `start` with the time of tokio.
    #[cfg(test)]
    pub(crate) fn simulated(start: TimestampMs) -> Self {
        Self::of(Source::Simulated(start, tokio::time::Instant::now()))
    }

    fn of(source: Source) -> Self {
        Self { source, moved: Arc::default() }
    }

    /// The time of timers. It begins with the system's time and never jumps by itself; only its differences mean something.
    #[must_use]
    pub fn now(&self) -> TimestampMs {
        let source = match self.source {
            Source::System { started_at, started } => started_at.plus_ms(millis(started.elapsed())),
            Source::Still(start) => start,
            #[cfg(test)]
            Source::Simulated(start, started) => start.plus_ms(millis(started.elapsed())),
        };
        source.plus_ms(self.moved.ahead_ms.load(Ordering::Acquire))
    }

    /// The system's time, in milliseconds since 1970: the one to store and to compare with times from outside.
    #[must_use]
    pub fn wall(&self) -> TimestampMs {
        let source = match self.source {
            Source::System { .. } => system_time(),
            Source::Still(start) => start,
            #[cfg(test)]
            Source::Simulated(start, started) => start.plus_ms(millis(started.elapsed())),
        };
        let ClockShift { ahead_ms, wall_ms } = self.shift();
        source.plus_ms(ahead_ms.saturating_add(wall_ms))
    }

    /// How far the system's time is ahead of `now`.
    pub(crate) fn wall_ahead_ms(&self, now: TimestampMs) -> i64 {
        self.wall().0.saturating_sub(now.0)
    }

    /// Moves both times ahead. The system's clock goes on by itself from there; a manual one stands again.
    pub fn advance(&self, by: Duration) {
        add(&self.moved.ahead_ms, millis(by));
        self.moved.wake.notify_waiters();
    }

    /// Corrects what the clock shows as the system's time, forwards or back, as a time server would. No timer notices.
    pub fn correct_wall(&self, by_ms: i64) {
        add(&self.moved.wall_ms, by_ms);
    }

    /// How far it has been moved so far.
    pub(crate) fn shift(&self) -> ClockShift {
        let Moved { ahead_ms, wall_ms, .. } = &*self.moved;
        ClockShift { ahead_ms: ahead_ms.load(Ordering::Acquire), wall_ms: wall_ms.load(Ordering::Acquire) }
    }

    /// Moves it to where it was, also back: nothing may run by it meanwhile.
    pub(crate) fn set_shift(&self, shift: ClockShift) {
        self.moved.ahead_ms.store(shift.ahead_ms, Ordering::Release);
        self.moved.wall_ms.store(shift.wall_ms, Ordering::Release);
    }

    /// Returns once [`Clock::now`] is `deadline` or later.
    pub async fn sleep_until(&self, deadline: TimestampMs) {
        loop {
            // Before the look at the time, so that no move is missed.
            let moved = self.moved.wake.notified();
            let Ok(left) = u64::try_from(deadline.0.saturating_sub(self.now().0)) else { return };
            match self.source {
                _ if left == 0 => return,
                Source::System { .. } => tokio::select! {
                    () = tokio::time::sleep(Duration::from_millis(left)) => return,
                    () = moved => {}
                },
                Source::Still(_) => moved.await,
                #[cfg(test)]
                Source::Simulated(..) => return tokio::time::sleep(Duration::from_millis(left)).await,
            }
        }
    }
}

fn add(sum: &AtomicI64, more: i64) {
    let _ = sum.fetch_update(Ordering::AcqRel, Ordering::Acquire, |sum| Some(sum.saturating_add(more)));
}

#[allow(clippy::disallowed_methods, reason = "this is the one place where time is read")]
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
    async fn a_manual_clock_wakes_its_sleepers_when_moved() {
        let clock = Clock::manual(TimestampMs(1_000));
        let sleeper = tokio::spawn({
            let clock = clock.clone();
            async move { clock.sleep_until(TimestampMs(46_000)).await }
        });
        clock.advance(Duration::from_secs(44));
        assert_eq!(clock.now(), TimestampMs(45_000));
        clock.advance(Duration::from_secs(1));
        sleeper.await.expect("the sleeper ends");
    }

    #[tokio::test]
    async fn the_systems_clock_goes_on_by_itself_from_where_it_is_moved() {
        let clock = Clock::system();
        let (now, wall) = (clock.now(), clock.wall());
        let sleeper = tokio::spawn({
            let clock = clock.clone();
            async move { clock.sleep_until(now.plus_ms(3_600_000)).await }
        });
        tokio::task::yield_now().await;
        clock.advance(Duration::from_hours(1));
        sleeper.await.expect("the sleeper ends");
        assert!(clock.now() >= now.plus_ms(3_600_000) && clock.wall() >= wall.plus_ms(3_600_000));
        let moved = clock.now();
        clock.sleep_until(moved.plus_ms(2)).await;
        assert!(clock.now() > moved);
    }

    #[test]
    fn a_correction_moves_no_timer() {
        let clock = Clock::manual(TimestampMs(10_000));
        clock.correct_wall(-7_000);
        assert_eq!((clock.now(), clock.wall()), (TimestampMs(10_000), TimestampMs(3_000)));
        clock.advance(Duration::from_secs(1));
        assert_eq!((clock.now(), clock.wall()), (TimestampMs(11_000), TimestampMs(4_000)));
    }
}
