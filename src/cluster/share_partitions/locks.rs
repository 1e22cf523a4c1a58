//! Acquisition locks: which member holds which records of a share partition, and until when. Locks are soft state.

use std::ops::Range;

use streamkeeper_base::types::{MemberId, TimestampMs};

use super::window::{count, overlap};

/// An acquisition lock on a range of records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lock {
    pub(super) offsets: Range<i64>,
    pub(super) member: MemberId,
    pub(super) expires_at: TimestampMs,
}

/// The locks of one share partition, sorted by offset and non-overlapping.
#[derive(Debug)]
pub(super) struct Locks(Vec<Lock>);

impl Locks {
    pub(super) const fn empty() -> Self {
        Self(Vec::new())
    }

    pub(super) fn all(&self) -> &[Lock] {
        &self.0
    }

    /// How many records are locked.
    pub(super) fn record_count(&self) -> i64 {
        self.0.iter().map(|lock| count(&lock.offsets)).sum()
    }

    /// The indices of the locks that overlap `offsets`.
    fn overlapping_indices(&self, offsets: &Range<i64>) -> Range<usize> {
        let first = self.0.partition_point(|lock| lock.offsets.end <= offsets.start);
        let end = self.0.partition_point(|lock| lock.offsets.start < offsets.end);
        first..end.max(first)
    }

    fn overlapping(&self, offsets: &Range<i64>) -> &[Lock] {
        self.0.get(self.overlapping_indices(offsets)).expect("a search of the locks returns indices in range")
    }

    /// Whether `member` holds all of these offsets.
    pub(super) fn are_held_by(&self, offsets: &Range<i64>, member: &MemberId) -> bool {
        let member_locks = self.overlapping(offsets).iter().filter(|lock| lock.member == *member);
        let held_count: i64 = member_locks.map(|lock| count(&overlap(&lock.offsets, offsets))).sum();
        held_count == count(offsets)
    }

    /// The subranges of `offsets` that are not locked.
    pub(super) fn unlocked(&self, offsets: Range<i64>) -> impl Iterator<Item = Range<i64>> {
        // A gap starts where a lock ends, and ends where the next one starts.
        let locks = self.overlapping(&offsets);
        let starts = std::iter::once(offsets.start).chain(locks.iter().map(|lock| lock.offsets.end));
        let ends = locks.iter().map(|lock| lock.offsets.start).chain([offsets.end]);
        starts.zip(ends).map(|(start, end)| start..end).filter(|gap| !gap.is_empty())
    }

    /// Adds locks on offsets that no member holds.
    pub(super) fn acquire(&mut self, locks: Vec<Lock>) {
        for lock in &locks {
            assert!(self.overlapping(&lock.offsets).is_empty(), "a record is acquired by one member at a time");
        }
        for lock in locks {
            self.lock(lock);
        }
    }

    /// Adds a lock, replacing any existing locks on its offsets.
    pub(super) fn lock(&mut self, lock: Lock) {
        self.replace(&lock.offsets.clone(), Some(lock));
    }

    /// Unlocks these offsets, regardless of which member holds them.
    pub(super) fn unlock(&mut self, offsets: &Range<i64>) {
        self.replace(offsets, None);
    }

    fn replace(&mut self, offsets: &Range<i64>, lock: Option<Lock>) {
        // Keep the parts of the old locks that lie before and after `offsets`.
        let old = self.overlapping(offsets);
        let before = old.first().map(|old| Lock { offsets: old.offsets.start..offsets.start, ..old.clone() });
        let after = old.last().map(|old| Lock { offsets: offsets.end..old.offsets.end, ..old.clone() });
        let new = [before, lock, after].into_iter().flatten().filter(|lock| !lock.offsets.is_empty());
        self.0.splice(self.overlapping_indices(offsets), new);
    }

    /// Makes all of a member's locks expire at `now`.
    pub(super) fn expire_member(&mut self, member: &MemberId, now: TimestampMs) {
        for lock in &mut self.0 {
            if lock.member == *member {
                lock.expires_at = now;
            }
        }
    }

    /// Removes and returns the expired locks.
    pub(super) fn take_expired(&mut self, now: TimestampMs) -> Vec<Lock> {
        self.0.extract_if(.., |lock| lock.expires_at <= now).collect()
    }
}
