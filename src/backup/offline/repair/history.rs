//! Tells how much of a partition's log a backup shares with the data directory.
//!
//! A rollback begins a leader epoch, and each partition records where. Two logs that have the same epoch are equal up to
//! the earlier of its two ends, as in Kafka's truncation detection (KIP-101).

use std::collections::BTreeMap;
use std::ops::Range;

use streamkeeper_base::stored::Key;
use streamkeeper_base::types::{Lsn, Offset, ProducerId, TopicPartition};
use streamkeeper_cluster::partitions::Record;
use streamkeeper_cluster::stored;
use streamkeeper_node::persist;
use streamkeeper_storage::store::StoreError;

/// What a KV store knows about the appends to one partition.
#[derive(Default)]
pub(super) struct History {
    pub(super) end: Offset,
    /// The start offset of each leader epoch, and the LSN at which it began. Epochs count seconds, so two histories can
    /// have the same epoch, but hardly at the same LSN.
    epochs: BTreeMap<i32, (Offset, Lsn)>,
    /// The end offset of each aborted or open transaction, by its producer and first offset.
    uncommitted: BTreeMap<(ProducerId, Offset), Offset>,
}

/// The histories of some partitions.
pub(super) struct Histories(BTreeMap<TopicPartition, History>);

impl Histories {
    pub(super) fn of(partitions: impl Iterator<Item = TopicPartition>) -> Self {
        Self(partitions.map(|partition| (partition, History::default())).collect())
    }

    pub(super) fn get(&self, partition: TopicPartition) -> &History {
        self.0.get(&partition).expect("each damaged partition has a history")
    }

    /// Adds an entry of a KV store.
    pub(super) fn load(&mut self, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        let Ok(
            Key::LogEndOffset(partition)
            | Key::LeaderEpoch(partition, _)
            | Key::AbortedTransaction(partition, _)
            | Key::Producer(partition, _),
        ) = Key::decode(key)
        else {
            return Ok(());
        };
        let Some(history) = self.0.get_mut(&partition) else { return Ok(()) };
        let (lsn, stored::Record::Partitions(record)) = persist::read(key, Some(value))? else { return Ok(()) };
        match record {
            Record::LogEndOffset { value: Some(value), .. } => history.end = value.next_offset,
            Record::LeaderEpoch { epoch, value: Some(value), .. } => {
                history.epochs.insert(epoch, (value.start_offset, lsn));
            }
            Record::Aborted { last_offset, value: Some(value), .. } => {
                history.uncommitted.insert((value.producer_id, value.first_offset), last_offset);
            }
            Record::Producer { producer_id, value: Some(value), .. } => {
                history.uncommitted.extend(value.open_since.map(|first| ((producer_id, first), Offset(i64::MAX))));
            }
            _ => {}
        }
        Ok(())
    }
}

impl History {
    /// The offset below which this log and the `current` one were written by the same appends.
    pub(super) fn shared_end(&self, current: &Self) -> Offset {
        let shared = self.epochs.iter().rev().find(|(epoch, start)| current.epochs.get(epoch) == Some(start));
        // Epoch 0 is not recorded. It has the records from before the first rollback.
        let epoch = shared.map_or(0, |(epoch, _)| *epoch);
        self.end_of(epoch).min(current.end_of(epoch))
    }

    fn end_of(&self, epoch: i32) -> Offset {
        self.epochs.iter().find(|(next, _)| **next > epoch).map_or(self.end, |(_, (start, _))| *start)
    }

    /// The offsets of the transactions that are aborted or open here, but neither in the `current` log.
    pub(super) fn untracked(&self, current: &Self) -> Vec<Range<Offset>> {
        let untracked = self.uncommitted.iter().filter(|(key, _)| !current.uncommitted.contains_key(key));
        untracked.map(|((_, first), end)| *first..*end).collect()
    }
}
