//! Keeps the batches that producers sent without getting an acknowledgement, or whose acknowledgement a fault delayed.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::{CollectMap, Offset, ProducerId, TopicId, TopicPartition};
use streamkeeper_batch::BatchHeader;
use streamkeeper_node::Handle;

use super::fault_log::FaultId;
use super::units::Tick;

/// The maximum number of failed sends that are kept.
const SENDS_MAX: usize = 10_000;
/// The maximum total size of their batches.
const BYTES_MAX: usize = 32 * 1024 * 1024;

/// What became of a batch that was not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    Stored,
    /// Only the log can tell, as after a crash.
    Unknown,
    /// The batch was acknowledged late, so the application may have sent its records again.
    Late,
    Rejected,
    /// The batch was acknowledged, but its transaction was aborted.
    Aborted,
}

/// The records of a failed send.
#[derive(Clone, Debug)]
pub(super) enum Records {
    /// A batch as the producer sent it.
    Batch(BatchHeader, Bytes),
    /// The records of this producer's transaction that starts at [`FailedSend::log_end`], if it was aborted.
    Transaction(ProducerId),
}

#[derive(Clone, Debug)]
pub(super) struct FailedSend {
    pub(super) cause: Option<FaultId>,
    pub(super) client_id: Arc<str>,
    pub(super) partition: TopicPartition,
    /// The end of the log when the request arrived. Records below it are neither the send nor its retries.
    pub(super) log_end: Offset,
    pub(super) arrived_at: Tick,
    pub(super) failed_at: Tick,
    pub(super) fate: Fate,
    pub(super) records: Records,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sends {
    /// In the order in which they failed.
    pub(super) failed: Vec<FailedSend>,
    /// The ends of a topic's logs when its first send failed. A retry may go to any partition.
    pub(super) log_ends: BTreeMap<TopicId, BTreeMap<i32, Offset>>,
    bytes: usize,
    /// Whether a failed send is missing.
    pub(super) has_overflowed: bool,
}

impl Sends {
    pub(super) fn add(&mut self, mut send: FailedSend, handle: &Handle) {
        if self.failed.len() == SENDS_MAX || self.bytes + send.bytes() > BYTES_MAX {
            self.has_overflowed = true;
            return;
        }
        self.bytes += send.bytes();
        if let Records::Batch(_, batch) = &mut send.records {
            // A slice would keep the whole frame in memory.
            *batch = Bytes::copy_from_slice(batch);
        }
        let topic_id = send.partition.topic_id;
        self.log_ends.entry(topic_id).or_insert_with(|| {
            let logs = handle.logs_of(topic_id);
            logs.iter().map(|log| (log.partition().partition, log.bounds().high_watermark)).collect_map()
        });
        self.failed.push(send);
    }

    /// Forgets the failed sends that an idempotent producer has retried with this batch. The broker has stored their
    /// records exactly once.
    pub(super) fn acknowledged(&mut self, partition: TopicPartition, retry: &BatchHeader) {
        let first = i64::from(retry.base_sequence);
        let sequences = first..first + i64::from(retry.record_count);
        let is_retried = |send: &mut FailedSend| {
            let Records::Batch(header, _) = &send.records else { return false };
            send.partition == partition
                && header.producer_id == retry.producer_id
                && header.producer_epoch == retry.producer_epoch
                && sequences.contains(&i64::from(header.base_sequence))
        };
        for send in self.failed.extract_if(.., is_retried) {
            self.bytes -= send.bytes();
        }
    }

    /// The cause of an idempotent producer's last failed send. Its following batches are rejected as out of order.
    pub(super) fn last_cause(&self, producer_id: ProducerId) -> Option<FaultId> {
        let is_of_producer = |send: &&FailedSend| matches!(&send.records, Records::Batch(header, _) if header.producer_id == producer_id);
        self.failed.iter().filter(|send| send.fate != Fate::Late).rfind(is_of_producer)?.cause
    }
}

impl FailedSend {
    fn bytes(&self) -> usize {
        match &self.records {
            Records::Batch(_, batch) => batch.len() + self.client_id.len(),
            Records::Transaction(_) => self.client_id.len(),
        }
    }
}
