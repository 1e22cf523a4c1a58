//! Holds the batches of a Produce request until it is known whether the producer gets an acknowledgement for them.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::{Offset, TopicId, TopicPartition};
use streamkeeper_batch::BatchHeader;
use streamkeeper_platform::budget::in_place;
use streamkeeper_protocol::messages::ProduceRequest;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::partitions::Partitions;
use crate::faults::context::Context;
use crate::faults::observer::Observer;
use crate::faults::observer::scan::Scanner;

/// Identifies records by their topic, key and value, which a retry keeps.
pub(in crate::faults) type Contents = BTreeSet<(TopicId, [u8; 16])>;

pub(super) struct HeldBatches {
    pub(super) batches: Vec<HeldBatch>,
    /// Counts the request's frame, which the batches keep in memory. Without it, only their headers are held.
    _memory: Option<OwnedSemaphorePermit>,
}

pub(super) struct HeldBatch {
    pub(super) partition: TopicPartition,
    pub(super) header: BatchHeader,
    pub(super) bytes: Option<Bytes>,
    /// The end of the log when the request arrived.
    pub(super) log_end: Offset,
}

impl HeldBatches {
    pub(super) fn of(
        context: &Context,
        request: &ProduceRequest,
        partitions: &Partitions,
        held_bytes: &Arc<Semaphore>,
    ) -> Self {
        let frame_bytes = u32::try_from(context.frame_bytes).unwrap_or(u32::MAX);
        let memory = Arc::clone(held_bytes).try_acquire_many_owned(frame_bytes).ok();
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

impl Observer {
    /// Decodes the records of a request.
    pub(in crate::faults) fn contents(&self, context: &Context, request: &ProduceRequest) -> Contents {
        let held = HeldBatches::of(context, request, &Partitions(context.handle.image()), &self.held_bytes);
        let (mut contents, mut scanner) = (Contents::new(), Scanner::default());
        for HeldBatch { partition, header, bytes, .. } in &held.batches {
            let Some(bytes) = bytes else { continue };
            // The batch may be invalid.
            let _ = in_place(true, || {
                scanner.records(header, bytes, context.handle.memory(), |_, fingerprint| {
                    contents.insert((partition.topic_id, fingerprint.content));
                })
            });
        }
        contents
    }
}
