//! Slows down whoever guesses passwords.
//!
//! The verdicts for one address leave one after the other, each failure later than the one before; so many connections guess no
//! faster than one. A right password waits in the same line, or the lack of a quick answer would be the answer. Only a user whose
//! last login from there was right goes past it, so that an application does not suffer for its neighbour.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The delay doubles so many times.
const DOUBLINGS_MAX: u32 = 4;
/// Who would wait longer than this gets no verdict.
const LINE_MAX: Duration = Duration::from_secs(8);
/// Failures are forgotten after so long without one.
const MEMORY_TIME: Duration = Duration::from_mins(1);
/// So many addresses with failures are remembered, and so many right logins.
const ENTRIES_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct Attempts(Mutex<Known>);

#[derive(Default)]
struct Known {
    failures: BTreeMap<IpAddr, Failures>,
    regulars: BTreeSet<(IpAddr, String)>,
}

#[derive(Clone, Copy)]
struct Failures {
    count: u32,
    /// When the last one is told.
    until: Instant,
}

/// What counts as one address: with IPv6 anybody has a whole /64.
pub(super) fn network(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V4(_) => ip,
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(),
    }
}

impl Attempts {
    /// Notes a login, with its `failure` if it is one. Tells when the client may learn of it; `None` for never.
    pub(super) fn turn(&self, ip: IpAddr, user: &str, failure: Option<&str>, delay: Duration) -> Option<Instant> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (now, who) = (Instant::now(), (network(ip), user.to_owned()));
        if failure.is_some() {
            known.regulars.remove(&who);
        } else if known.regulars.contains(&who) {
            return Some(now);
        }
        let before = known.failures.get(&who.0).copied().filter(|failures| now < failures.until + MEMORY_TIME);
        let (count, free) = before.map_or((0, now), |before| (before.count, before.until.max(now)));
        if free > now + LINE_MAX {
            return None;
        }
        let Some(why) = failure else {
            if known.regulars.len() >= ENTRIES_MAX {
                known.regulars.pop_first();
            }
            known.regulars.insert(who);
            return Some(free);
        };
        if before.is_none() && known.failures.len() >= ENTRIES_MAX {
            let oldest = known.failures.iter().min_by_key(|(_, failures)| failures.until).map(|(ip, _)| *ip);
            known.failures.remove(&oldest?);
        }
        let (until, count) = (free + delay * (1 << count.min(DOUBLINGS_MAX)), count.saturating_add(1));
        known.failures.insert(who.0, Failures { count, until });
        drop(known);
        if count <= 8 || count.is_power_of_two() {
            let user: String = user.chars().take(100).collect();
            tracing::warn!(%ip, ?user, failures = count, "a login has failed: {why}");
        }
        Some(until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait_ms(attempts: &Attempts, ip: &str, user: &str, is_right: bool) -> Option<u128> {
        let turn = attempts.turn(ip.parse().unwrap(), user, (!is_right).then_some("wrong"), Duration::from_millis(100));
        turn.map(|turn| (turn - Instant::now()).as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn guesses_wait_in_one_line_that_is_forgotten_after_a_quiet_minute() {
        let attempts = Attempts::default();
        let waits: Vec<_> =
            (1..99).map_while(|host| wait_ms(&attempts, &format!("fd00::{host}"), "ann", false)).collect();
        assert_eq!(waits, [100, 300, 700, 1500, 3100, 4700, 6300, 7900, 9500]);
        assert_eq!(wait_ms(&attempts, "fd00::1", "ann", true), None, "a hit looks like a miss");
        assert_eq!(wait_ms(&attempts, "fd00:1::1", "ann", true), Some(0));
        tokio::time::advance(Duration::from_secs(70)).await;
        assert_eq!(wait_ms(&attempts, "fd00::1", "ann", false), Some(100));
    }

    #[tokio::test(start_paused = true)]
    async fn who_was_right_the_last_time_goes_past_the_line() {
        let attempts = Attempts::default();
        let logins = [("ann", true), ("bob", false), ("ann", true), ("ann", false), ("ann", true)];
        let waits = logins.map(|(user, is_right)| wait_ms(&attempts, "127.0.0.1", user, is_right).unwrap());
        assert_eq!(waits, [0, 100, 0, 300, 300]);
    }

    #[tokio::test(start_paused = true)]
    async fn no_number_of_addresses_fills_the_memory() {
        let attempts = Attempts::default();
        for number in 0..ENTRIES_MAX + 5 {
            wait_ms(&attempts, &format!("fd00:{number:x}::"), "ann", true);
            wait_ms(&attempts, &format!("fd00:{number:x}::"), "bob", false);
        }
        let known = attempts.0.lock().unwrap();
        assert_eq!((known.failures.len(), known.regulars.len()), (ENTRIES_MAX, ENTRIES_MAX));
    }
}
