//! Timers as plain data: a deadline per key. Nothing fires on its own, so the owner polls with `pop_due`.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::TimestampMs;

/// The settings with which a session timer was armed. They apply until the next heartbeat, even if the config changes.
#[derive(Clone, Copy, Debug)]
pub(super) struct SessionTiming {
    pub(super) timeout_ms: i32,
    pub(super) heartbeat_interval_ms: i32,
}

/// Deadlines by key.
#[derive(Clone, Debug)]
pub struct Timers<K> {
    by_key: BTreeMap<K, (TimestampMs, Option<SessionTiming>)>,
    by_time: BTreeSet<(TimestampMs, K)>,
}

impl<K: Ord + Clone> Default for Timers<K> {
    fn default() -> Self {
        Self { by_key: BTreeMap::new(), by_time: BTreeSet::new() }
    }
}

impl<K: Ord + Clone> Timers<K> {
    /// Arms `key`, replacing any existing deadline.
    pub fn set(&mut self, key: K, deadline: TimestampMs) {
        self.insert(key, deadline, None);
    }

    /// Arms `key` for a session that starts or is renewed at `now`.
    pub(super) fn set_session(&mut self, key: K, now: TimestampMs, timeout_ms: i32, heartbeat_interval_ms: i32) {
        let timing = SessionTiming { timeout_ms, heartbeat_interval_ms };
        self.insert(key, now.plus_ms(i64::from(timeout_ms)), Some(timing));
    }

    fn insert(&mut self, key: K, deadline: TimestampMs, timing: Option<SessionTiming>) {
        let Some(armed) = self.by_key.get_mut(&key) else {
            self.by_key.insert(key.clone(), (deadline, timing));
            self.by_time.insert((deadline, key));
            return;
        };
        let (old_deadline, _) = std::mem::replace(armed, (deadline, timing));
        let old_entry = (old_deadline, key);
        self.by_time.remove(&old_entry);
        let (_, key) = old_entry;
        self.by_time.insert((deadline, key));
    }

    /// Disarms `key`. Returns whether it was armed.
    pub fn cancel(&mut self, key: &K) -> bool {
        let Some((deadline, _)) = self.by_key.remove(key) else { return false };
        self.by_time.remove(&(deadline, key.clone()));
        true
    }

    /// The deadline of `key`, if it is armed.
    #[must_use]
    pub fn deadline(&self, key: &K) -> Option<TimestampMs> {
        self.by_key.get(key).map(|(deadline, _)| *deadline)
    }

    /// The deadline and the timing of `key`, if it was armed with `set_session`.
    pub(super) fn session(&self, key: &K) -> Option<(TimestampMs, SessionTiming)> {
        let (deadline, timing) = *self.by_key.get(key)?;
        Some((deadline, timing?))
    }

    /// The earliest deadline.
    #[must_use]
    pub fn next_deadline(&self) -> Option<TimestampMs> {
        self.by_time.first().map(|(deadline, _)| *deadline)
    }

    /// Removes and returns the earliest timer if it has expired.
    pub fn pop_due(&mut self, now: TimestampMs) -> Option<K> {
        if self.next_deadline()? > now {
            return None;
        }
        let (_, key) = self.by_time.pop_first()?;
        self.by_key.remove(&key);
        Some(key)
    }

    /// Disarms every key that matches `predicate`.
    pub fn cancel_matching(&mut self, mut predicate: impl FnMut(&K) -> bool) {
        self.by_time.retain(|(_, key)| !predicate(key));
        self.by_key.retain(|key, _| !predicate(key));
    }

    /// The keys that have expired by `now`.
    pub(crate) fn due(&self, now: TimestampMs) -> impl Iterator<Item = &K> {
        self.by_time.iter().take_while(move |(deadline, _)| *deadline <= now).map(|(_, key)| key)
    }

    /// The number of armed timers.
    #[cfg(any(test, feature = "test-support"))]
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_key.len()
    }

    /// Whether no timer is armed.
    #[cfg(test)]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rearmed_timer_fires_once_at_the_new_deadline() {
        let mut timers = Timers::default();
        timers.set("session", TimestampMs(10));
        timers.set("rebalance", TimestampMs(20));
        timers.set("session", TimestampMs(30));
        assert_eq!(timers.next_deadline(), Some(TimestampMs(20)));
        assert_eq!(timers.pop_due(TimestampMs(19)), None);
        assert_eq!(timers.pop_due(TimestampMs(30)), Some("rebalance"));
        assert_eq!(timers.pop_due(TimestampMs(30)), Some("session"));
        assert_eq!(timers.pop_due(TimestampMs(99)), None);
        assert!(timers.is_empty());
    }

    #[test]
    fn a_cancelled_timer_never_fires() {
        let mut timers = Timers::default();
        timers.set(1, TimestampMs(10));
        assert!(timers.cancel(&1));
        assert!(!timers.cancel(&1));
        assert_eq!(timers.next_deadline(), None);
        assert_eq!(timers.pop_due(TimestampMs(99)), None);
    }
}
