//! The leader epochs that readers see, by which a client detects log truncation (KIP-320).
//!
//! Each run of the broker has its own epoch, and every batch that it serves carries that epoch. A client's epoch
//! therefore names the run in which the client read its last record. What it read then is still valid up to the log's
//! end at the next rollback, or else at the start of this run. The latter also covers a rollback that left no sign,
//! such as that of a file system snapshot.
//!
//! An epoch above the current one is that of a run with a fast clock, which a rollback has made this directory forget.
//!
//! Batches are stored without their epoch. A batch's checksum does not cover it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI32, Ordering};

use bytes::BytesMut;
use parking_lot::RwLock;
use streamkeeper_base::types::{LEADER_EPOCH_MIN, Offset, TopicPartition};
use streamkeeper_batch::{BatchHeader, set_leader_epoch};

use super::Logs;
use super::partition::PartitionLog;
use super::read_limit::ReadBatches;

#[derive(Debug, Default)]
pub(super) struct LeaderEpochs {
    current: AtomicI32,
    /// The start offsets of the current epoch, and of those that began with a rollback.
    starts: RwLock<BTreeMap<(TopicPartition, i32), Offset>>,
}

impl Logs {
    /// Begins an epoch at the end of each log. `stored` has the start offsets of the epochs that began with a rollback.
    pub fn begin_leader_epoch(&self, epoch: i32, stored: impl Iterator<Item = (TopicPartition, i32, Offset)>) {
        let logs = self.partitions.read();
        let ends = logs.iter().map(|(partition, log)| (*partition, epoch, log.bounds().high_watermark));
        let starts = stored.chain(ends).map(|(partition, epoch, start)| ((partition, epoch), start));
        *self.shared.epochs.starts.write() = starts.collect();
        self.shared.epochs.current.store(epoch, Ordering::Relaxed);
    }

    /// The leader epoch of all partitions.
    pub fn leader_epoch(&self) -> i32 {
        self.shared.epochs.current.load(Ordering::Relaxed)
    }
}

impl PartitionLog {
    /// The offset up to which the records that a client read in `epoch` are still in the log. Returns `None` if `epoch`
    /// is negative.
    pub fn end_of_leader_epoch(&self, epoch: i32) -> Option<Offset> {
        if epoch < 0 {
            return None;
        }
        let LeaderEpochs { current, starts } = &self.shared().epochs;
        let current = current.load(Ordering::Relaxed);
        // No run has such a small epoch, so it says nothing about this log. Go clients send 0 if they know none.
        if epoch == current || epoch < LEADER_EPOCH_MIN {
            return Some(self.bounds().high_watermark);
        }
        let (starts, partition) = (starts.read(), self.partition());
        let rollback = if epoch < current {
            starts.range((partition, epoch + 1)..=(partition, current)).next()
        } else {
            starts.range((partition, 0)..(partition, current)).next_back()
        };
        Some(rollback.map_or(Offset(0), |(_, start)| *start))
    }

    /// Fills in the leader epoch of batches that were read.
    pub(super) fn with_leader_epochs(&self, batches: ReadBatches) -> ReadBatches {
        let current = self.shared().epochs.current.load(Ordering::Relaxed);
        if !BatchHeader::parse(&batches.bytes).is_ok_and(|header| header.leader_epoch != current) {
            return batches;
        }
        // The buffer is copied only if it is shared, for example when it is a single batch from the tail cache.
        let mut stamped = batches.bytes.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..]));
        self.set_leader_epochs(&mut stamped);
        ReadBatches { bytes: stamped.freeze(), ..batches }
    }

    pub(super) fn set_leader_epochs(&self, mut batches: &mut [u8]) {
        let current = self.shared().epochs.current.load(Ordering::Relaxed);
        while let Ok(header) = BatchHeader::parse(batches) {
            let _ = set_leader_epoch(batches, current);
            let Some(next) = batches.get_mut(header.total_len()..) else { break };
            batches = next;
        }
    }
}
