//! Holds the batches of a Produce request until it is known whether the producer gets an acknowledgement for them.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::OwnedSemaphorePermit;

use super::ObservedRequest;
use super::partitions::Partitions;
use crate::faults::context::Context;
use crate::faults::observer::History;
use crate::faults::observer::fault_log::{FaultId, FaultKind};
use crate::faults::observer::sends::{FailedSend, Fate, Records};
use crate::faults::observer::transactions::Producer;
use crate::protocol::Response;
use crate::protocol::batch::BatchHeader;
use crate::protocol::messages::ProduceRequest;
use crate::types::{Offset, TopicPartition};

pub(super) struct HeldBatches {
    batches: Vec<HeldBatch>,
    /// Counts the request's frame, which the batches keep in memory. Without it, only their headers are held.
    _memory: Option<OwnedSemaphorePermit>,
}

struct HeldBatch {
    partition: TopicPartition,
    header: BatchHeader,
    bytes: Option<Bytes>,
    /// The end of the log when the request arrived.
    log_end: Offset,
}

impl HeldBatches {
    pub(super) fn of(context: &Context, request: &ProduceRequest, partitions: &Partitions) -> Self {
        let held_bytes = Arc::clone(&context.faults.observer.held_bytes);
        let memory = held_bytes.try_acquire_many_owned(u32::try_from(context.frame_bytes).unwrap_or(u32::MAX)).ok();
        let mut batches = Vec::new();
        for topic in &request.topic_data {
            for data in &topic.partition_data {
                let Some(partition) = partitions.find(&topic.name, topic.topic_id, data.index) else { continue };
                let Some(records) = &data.records else { continue };
                let Ok(header) = BatchHeader::parse(records) else { continue };
                let log = context.handle.logs().get(partition);
                let log_end = log.map_or(Offset(0), |log| log.bounds().high_watermark);
                let bytes = memory.is_some().then(|| records.clone());
                batches.push(HeldBatch { partition, header, bytes, log_end });
            }
        }
        Self { batches, _memory: memory }
    }
}

impl ObservedRequest {
    pub(super) fn end_produce(&self, held: HeldBatches, sent: Option<&Response>) {
        let partitions = self.partitions();
        let acknowledged = partitions.accepted(sent);
        let stored = partitions.accepted(self.real_response());
        let history = &mut *self.observer().history.lock();
        if self.arrived_at < history.since {
            return;
        }
        let is_delayed = self.fault.is_some_and(|fault| history.faults.kind_of(fault) == Some(FaultKind::Delay));
        for HeldBatch { partition, header, bytes, log_end } in held.batches {
            if let Some(offset) = acknowledged.get(&partition) {
                history.acknowledged(partition, &header, *offset);
                if !is_delayed {
                    continue;
                }
            }
            let Some(bytes) = bytes else {
                history.sends.has_overflowed = true;
                continue;
            };
            let fate = if acknowledged.contains_key(&partition) {
                Fate::Late
            } else if self.is_rejected {
                Fate::Rejected
            } else if stored.contains_key(&partition) {
                Fate::Stored
            } else {
                Fate::Unknown
            };
            let failed = FailedSend {
                cause: self.cause_of_failure(history, &header),
                client_id: Arc::clone(&self.peer.client.id),
                partition,
                log_end,
                arrived_at: self.arrived_at,
                failed_at: self.observer().tick(),
                fate,
                records: Records::Batch(header, bytes),
            };
            history.sends.add(failed, &self.handle);
        }
    }

    /// The fault that kept a batch from being acknowledged. It may have hit another request.
    fn cause_of_failure(&self, history: &History, header: &BatchHeader) -> Option<FaultId> {
        let is_delay = |fault| history.faults.kind_of(fault) == Some(FaultKind::Delay);
        if self.fault.is_some_and(|fault| !is_delay(fault)) {
            return self.fault;
        }
        let connection = &self.peer.connection;
        if let Some(fault) = connection.closing_fault.get() {
            return Some(*fault);
        }
        if let Some(crash) = history.faults.crash_since(connection.opened_at) {
            return Some(crash);
        }
        if self.fault.is_none() && header.has_producer() {
            return history.sends.last_cause(header.producer_id);
        }
        self.fault
    }
}

impl History {
    fn acknowledged(&mut self, partition: TopicPartition, header: &BatchHeader, offset: Offset) {
        if header.has_producer() {
            self.sends.acknowledged(partition, header);
        }
        if header.attributes.is_transactional() {
            let producer = Producer { id: header.producer_id.0, epoch: header.producer_epoch.0 };
            self.transactions.wrote(producer, partition, offset);
        }
    }
}
