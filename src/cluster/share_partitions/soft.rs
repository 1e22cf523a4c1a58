//! The soft state of share partitions: sessions, acquisition locks and their timers, parked requests, and counters.

use std::collections::BTreeMap;

use streamkeeper_base::types::{GroupId, ShareMeters, TimestampMs, TopicPartition};
use streamkeeper_state::{Evictable, ReplyTo, Timers};

use super::locks::Locks;
use super::sessions::{Session, SessionId, SessionOwners};
use super::window::{SharePartitionValue, StateRange};
use super::{Record, Reply, dead_letters, partitions_of};

/// In-memory state that is lost on restart.
#[derive(Debug, Default)]
pub struct Soft {
    pub(super) sessions: BTreeMap<SessionId, Session>,
    pub(super) session_sizes: Evictable<SessionId>,
    pub(super) session_owners: SessionOwners,
    /// The acquisition locks of each group. Partitions without locks have no entry.
    pub(super) locks: BTreeMap<GroupId, BTreeMap<TopicPartition, Locks>>,
    /// The number of locks in all share partitions.
    pub(super) lock_count: usize,
    /// The earliest time at which a lack of [room](super::room) is logged again.
    pub(super) next_room_warning: TimestampMs,
    /// The earliest lock expiry of each share partition.
    pub(super) timers: Timers<(GroupId, TopicPartition)>,
    /// The parked request of the dead-letter writer.
    pub(super) dead_letter_writer: Option<ReplyTo>,
    pub(super) dead_letter_cursor: dead_letters::Cursor,
    /// Parked requests that have been woken. They get `Reply::Changed` with the current decision.
    pub(super) woken: Vec<ReplyTo>,
    pub(super) meters: ShareMeters,
}

impl Soft {
    pub fn meters(&self) -> &ShareMeters {
        &self.meters
    }

    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    pub(super) fn locks(&self, group: &str, partition: TopicPartition) -> &Locks {
        static NONE: Locks = Locks::empty();
        self.locks.get(group).and_then(|partitions| partitions.get(&partition)).unwrap_or(&NONE)
    }

    pub(super) fn locked_partitions(&self, group: &str) -> Vec<TopicPartition> {
        self.locks.get(group).into_iter().flat_map(BTreeMap::keys).copied().collect()
    }

    /// Applies `change` to a partition's locks and updates the timer and the counts. All lock changes must go
    /// through this method.
    pub(super) fn change_locks<T>(
        &mut self,
        group: &GroupId,
        partition: TopicPartition,
        change: impl FnOnce(&mut Locks) -> T,
    ) -> T {
        let entry = self.locks.entry(group.clone());
        // The timers share this copy of the id, instead of keeping one from each request.
        let group = &entry.key().clone();
        let partitions = entry.or_default();
        let locks = partitions.entry(partition).or_insert_with(Locks::empty);
        let before = locks.record_count();
        self.lock_count -= locks.all().len();
        let result = change(locks);
        self.lock_count += locks.all().len();
        self.meters.in_flight += locks.record_count() - before;

        if let Some(first_expiry) = locks.all().iter().map(|lock| lock.expires_at).min() {
            self.timers.set((group.clone(), partition), first_expiry);
            return result;
        }
        self.timers.cancel(&(group.clone(), partition));
        partitions.remove(&partition);
        if partitions.is_empty() {
            self.locks.remove(group);
        }
        result
    }

    pub(super) fn drop_locks(&mut self, group: &GroupId, partition: TopicPartition) {
        self.change_locks(group, partition, |locks| *locks = Locks::empty());
    }

    /// Drops the locks of the share partitions whose state `record` replaces or removes.
    pub fn drop_locks_of(&mut self, record: &Record) {
        match record {
            Record::SharePartition { group, partition, .. } => self.drop_locks(group, *partition),
            Record::TopicRemoved { group, topic } => {
                let Some(locked) = self.locks.get(group) else { return };
                let partitions: Vec<_> = locked.range(partitions_of(*topic)).map(|(partition, _)| *partition).collect();
                for partition in partitions {
                    self.drop_locks(group, partition);
                }
            }
        }
    }

    /// Unlocks the offsets in `changes`, wakes the affected parked requests, and returns the journal record with the
    /// share partition's new state. Returns `None` if `changes` is empty.
    pub(super) fn transition(
        &mut self,
        group: &GroupId,
        partition: TopicPartition,
        before: &SharePartitionValue,
        changes: &[StateRange],
    ) -> Option<Record> {
        if changes.is_empty() {
            return None;
        }

        // Unlock in reverse order, so that fewer elements of the vector are shifted.
        self.change_locks(group, partition, |locks| {
            for (offsets, _) in changes.iter().rev() {
                locks.unlock(offsets);
            }
        });

        let value = before.with_changes(changes);
        let has_released = changes.iter().any(|(_, state)| state.is_available());
        let has_advanced = value.start_offset > before.start_offset;
        self.wake(group, partition, has_released, has_advanced);
        if changes.iter().any(|(_, state)| state.is_dead_letter()) {
            self.woken.extend(self.dead_letter_writer.take());
        }
        Some(Record::SharePartition { group: group.clone(), partition, value })
    }

    pub(super) fn take_woken(&mut self) -> impl Iterator<Item = (ReplyTo, Reply)> {
        self.woken.drain(..).map(|to| (to, Reply::Changed))
    }
}
