//! Tracks the offsets to which each partition has been rolled back, like Kafka's `LeaderEpochFileCache`.
//!
//! Only a leader epoch that begins with a rollback is stored, so an ordinary restart adds nothing.

use streamkeeper_base::types::{Offset, TopicPartition};
use streamkeeper_state::{Decision, Env};

use super::{LeaderEpochValue, PartitionStates, Record};

impl PartitionStates {
    /// Stores that the current epoch starts at the end of these partitions. It replaces an epoch without records.
    pub(super) fn mark_rollback(&self, env: &Env, partitions: &[TopicPartition]) -> Decision<Self> {
        let mut records = Vec::new();
        for &partition in partitions {
            let start_offset = self.partition_state(partition).log_end_offset;
            let last = self.epochs_of(partition).next_back().filter(|(_, start)| *start == start_offset);
            records.extend(last.map(|(epoch, _)| Record::LeaderEpoch { partition, epoch, value: None }));
            let value = Some(LeaderEpochValue { start_offset });
            records.push(Record::LeaderEpoch { partition, epoch: env.image.leader_epoch, value });
        }
        Decision { records, ..Decision::empty() }
    }

    /// The start offset of every stored leader epoch in every partition.
    pub fn leader_epochs(&self) -> impl Iterator<Item = (TopicPartition, i32, Offset)> {
        self.leader_epochs.iter().map(|((partition, epoch), start)| (*partition, *epoch, *start))
    }

    /// The lowest offset to which a partition has been rolled back after this leader epoch.
    pub fn rollback_after(&self, partition: TopicPartition, leader_epoch: i32) -> Option<Offset> {
        self.epochs_of(partition).filter(|(epoch, _)| *epoch > leader_epoch).map(|(_, start)| start).min()
    }

    /// Removes the epochs that end at or below the new log start offset.
    pub(super) fn remove_epochs_below(&self, partition: TopicPartition, log_start_offset: Offset) -> Vec<Record> {
        // An epoch ends where the next one starts.
        let ends = self.epochs_of(partition).skip(1).take_while(|(_, end)| *end <= log_start_offset);
        let ended = self.epochs_of(partition).zip(ends);
        ended.map(|((epoch, _), _)| Record::LeaderEpoch { partition, epoch, value: None }).collect()
    }

    fn epochs_of(&self, partition: TopicPartition) -> impl DoubleEndedIterator<Item = (i32, Offset)> {
        let epochs = self.leader_epochs.range((partition, i32::MIN)..=(partition, i32::MAX));
        epochs.map(|((_, epoch), start)| (*epoch, *start))
    }
}
