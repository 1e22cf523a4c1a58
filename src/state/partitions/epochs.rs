//! Tracks the start offset of each leader epoch in a partition, like Kafka's `LeaderEpochFileCache`.
//!
//! The current epoch is part of the cluster metadata ([`streamkeeper_base::types::MetadataImage::leader_epoch`]). A partition
//! records the epoch when its first batch in that epoch is written.

use streamkeeper_base::types::{Offset, TopicPartition};

use super::{LeaderEpochValue, PartitionStates, Record};
use crate::Env;

/// Maximum number of epochs kept per partition. Every restart followed by a write adds an epoch. Without a limit, a log
/// that is only compacted would keep its epochs forever. A removed epoch is reported as ending at the start of the
/// oldest retained epoch.
pub(super) const EPOCHS_MAX: usize = 100;

impl PartitionStates {
    /// Returns the records to write before an append: the start of the current epoch, if it is new to the partition,
    /// and tombstones for the oldest epochs beyond `EPOCHS_MAX`. Epoch 0 is never recorded.
    pub(super) fn maybe_start_epoch(&self, env: &Env, partition: TopicPartition) -> Vec<Record> {
        let epoch = env.image.leader_epoch;
        let mut epochs = self.leader_epochs.range((partition, i32::MIN)..=(partition, i32::MAX));
        let latest_epoch = epochs.next_back().map_or(0, |((_, latest), _)| *latest);
        if latest_epoch >= epoch {
            return Vec::new();
        }

        let start_offset = self.partition_state(partition).log_end_offset;
        let mut records =
            vec![Record::LeaderEpoch { partition, epoch, value: Some(LeaderEpochValue { start_offset }) }];

        // The iterator lacks two epochs: the latest one, which `next_back` consumed, and the new one.
        let epoch_count = epochs.clone().count() + 2;
        let excess = epoch_count.saturating_sub(EPOCHS_MAX);
        records.extend(epochs.take(excess).map(|(key, _)| tombstone(*key)));
        records
    }

    /// The start offset of every leader epoch in every partition.
    pub fn leader_epochs(&self) -> impl Iterator<Item = (TopicPartition, i32, Offset)> {
        self.leader_epochs.iter().map(|((partition, epoch), start)| (*partition, *epoch, *start))
    }

    /// Removes the epochs that end at or below the new log start offset.
    pub(super) fn remove_epochs_below(&self, partition: TopicPartition, log_start_offset: Offset) -> Vec<Record> {
        let epochs = self.leader_epochs.range((partition, i32::MIN)..=(partition, i32::MAX));
        // An epoch ends where the next one starts.
        let end_offsets = epochs.clone().skip(1).map(|(_, start)| *start);
        let ended_count = end_offsets.take_while(|end| *end <= log_start_offset).count();
        epochs.take(ended_count).map(|(key, _)| tombstone(*key)).collect()
    }
}

fn tombstone((partition, epoch): (TopicPartition, i32)) -> Record {
    Record::LeaderEpoch { partition, epoch, value: None }
}
