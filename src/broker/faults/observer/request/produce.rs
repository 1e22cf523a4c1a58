//! Holds the batches of a Produce request until it is known whether the producer gets an acknowledgement for them.

use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::{Offset, TopicPartition};
use streamkeeper_protocol::batch::BatchHeader;
use streamkeeper_protocol::messages::ProduceRequest;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::partitions::Partitions;
use crate::faults::context::Context;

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
