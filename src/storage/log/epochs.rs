//! The start offset of each leader epoch of a partition (Kafka's `LeaderEpochFileCache`).
//!
//! This list is an in-memory copy for readers. The durable copy is part of the partition state.
//!
//! Batches are stored without their leader epoch, which is filled in when they are read. That is possible because a
//! batch's checksum does not cover the epoch.

use bytes::{Bytes, BytesMut};
use streamkeeper_base::types::Offset;
use streamkeeper_protocol::batch::{BatchHeader, set_leader_epoch};

/// The epochs that have records, each with its start offset, in order. Offsets before the first entry belong to epoch
/// 0.
#[derive(Debug, Default)]
pub(super) struct LeaderEpochs(Vec<(i32, Offset)>);

impl LeaderEpochs {
    /// Adds an epoch. Epochs arrive in order, and a duplicate is ignored.
    pub(super) fn add(&mut self, epoch: i32, start: Offset) {
        if self.0.last().is_none_or(|(last, _)| *last < epoch) {
            self.0.push((epoch, start));
        }
    }

    /// The epoch of the record at this offset.
    pub(super) fn at(&self, offset: Offset) -> i32 {
        let after = self.0.partition_point(|(_, start)| *start <= offset);
        self.epoch_before(after)
    }

    /// The epoch of the entry before the one at `index`.
    fn epoch_before(&self, index: usize) -> i32 {
        let Some(previous) = index.checked_sub(1) else { return 0 };
        self.0.get(previous).map_or(0, |(epoch, _)| *epoch)
    }

    /// Returns the latest epoch at or below `epoch` that has records, and its end offset. `current` is the current
    /// epoch, which may have no records yet. Returns `None` if `epoch` is negative or above `current`.
    pub(super) fn end_of(&self, epoch: i32, current: i32, log_end: Offset) -> Option<(i32, Offset)> {
        if !(0..=current).contains(&epoch) {
            return None;
        }
        if epoch == current {
            return Some((epoch, log_end));
        }
        let after = self.0.partition_point(|(entry_epoch, _)| *entry_epoch <= epoch);
        let end = self.0.get(after).map_or(log_end, |(_, start)| *start);
        Some((self.epoch_before(after), end))
    }

    /// Removes the epochs that end at or below `log_start`.
    pub(super) fn forget_below(&mut self, log_start: Offset) {
        let after = self.0.partition_point(|(_, start)| *start <= log_start);
        self.0.drain(..after.saturating_sub(1));
    }

    /// Sets the leader epoch in the header of each batch. `next_offset` is the offset after the last batch.
    pub(super) fn stamp(&self, batches: Bytes, next_offset: Offset) -> Bytes {
        // Stored batches have epoch 0, so any other epoch was set while they were read.
        let is_stamped = BatchHeader::parse(&batches).is_ok_and(|header| header.leader_epoch > 0);
        let are_all_of_epoch_0 = self.0.first().is_none_or(|(_, start)| *start >= next_offset);
        if is_stamped || are_all_of_epoch_0 {
            return batches;
        }
        // The buffer is copied only if it is shared, for example when it is a single batch from the tail cache.
        let mut stamped = batches.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..]));
        self.stamp_in_place(&mut stamped);
        stamped.freeze()
    }

    pub(super) fn stamp_in_place(&self, mut batches: &mut [u8]) {
        while let Ok(header) = BatchHeader::parse(batches) {
            let _ = set_leader_epoch(batches, self.at(header.base_offset));
            let Some(next) = batches.get_mut(header.total_len()..) else { break };
            batches = next;
        }
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_protocol::batch::{BatchBuilder, NewRecord, split};

    use super::*;

    fn epochs() -> LeaderEpochs {
        let mut epochs = LeaderEpochs::default();
        for (epoch, start) in [(5, 10), (9, 30), (5, 10), (20, 31)] {
            epochs.add(epoch, Offset(start));
        }
        epochs
    }

    #[test]
    fn an_epoch_ends_where_the_next_one_begins() {
        let epochs = epochs();
        assert_eq!([0, 9, 10, 29, 30, 31, 99].map(|offset| epochs.at(Offset(offset))), [0, 0, 5, 5, 9, 20, 20]);
        let end = |epoch| epochs.end_of(epoch, 40, Offset(50)).map(|(floor_epoch, end)| (floor_epoch, end.0));
        assert_eq!([0, 4, 5, 8, 9].map(end), [(0, 10), (0, 10), (5, 30), (5, 30), (9, 31)].map(Some));
        assert_eq!([20, 39, 40].map(end), [(20, 50), (20, 50), (40, 50)].map(Some), "epoch 40 has no records yet");
        assert_eq!([-1, 41].map(end), [None, None]);
        assert_eq!(LeaderEpochs::default().end_of(0, 0, Offset(7)), Some((0, Offset(7))));
    }

    #[test]
    fn epoch_containing_the_log_start_is_kept() {
        let mut epochs = epochs();
        epochs.forget_below(Offset(9));
        assert_eq!(epochs.0.len(), 3);
        epochs.forget_below(Offset(30));
        assert_eq!(epochs.0, [(9, Offset(30)), (20, Offset(31))]);
    }

    #[test]
    fn batches_are_stamped_with_their_leader_epoch() {
        let batches = [(9, 1), (10, 20), (30, 1)].map(|(base_offset, count)| {
            let mut batch = BatchBuilder::new().at(Offset(base_offset), 0);
            (0..count).for_each(|_| batch.push(&NewRecord::default()).unwrap());
            batch.build().unwrap()
        });
        let joined = Bytes::from(batches.concat());
        let shared = joined.clone();
        let stamped = epochs().stamp(joined, Offset(31));
        let mut offsets_and_epochs = Vec::new();
        for item in split(&stamped) {
            let (header, batch) = item.unwrap();
            assert!(header.check_crc(batch).is_ok());
            offsets_and_epochs.push((header.base_offset.0, header.leader_epoch));
        }
        assert_eq!(offsets_and_epochs, [(9, 0), (10, 5), (30, 9)]);
        assert_eq!(shared, batches.concat(), "the shared buffer is unchanged");
    }
}
