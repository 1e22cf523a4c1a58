//! Limits the memory of the tail cache, by evicting the oldest batches of any partition.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::Offset;
use streamkeeper_platform::budget::{Purpose, Reservation};

use super::LogOptions;
use super::batch::BatchSpan;
use super::partition::PartitionLog;
use super::tail::Tail;

/// The approximate memory overhead of one cached batch.
const BATCH_OVERHEAD_BYTES: usize = 160;

/// The memory that a cached batch takes.
pub(super) fn weight_of(batch: &[u8]) -> usize {
    batch.len().saturating_add(BATCH_OVERHEAD_BYTES)
}

/// The memory budget shared by all partitions' tails. The writer owns it.
pub(super) struct TailBudget {
    bytes_max: usize,
    memory: Reservation,
    /// Every cached batch, oldest first. A batch that its tail has already evicted stays charged until it reaches the
    /// front.
    queue: VecDeque<QueuedBatch>,
}

struct QueuedBatch {
    log: Arc<PartitionLog>,
    base_offset: Offset,
    weight: usize,
}

impl TailBudget {
    pub(super) fn new(options: &LogOptions) -> Self {
        let memory = options.memory.pool(Purpose::LogCache).charge(0);
        Self { bytes_max: options.tail_bytes_max, memory, queue: VecDeque::new() }
    }

    /// The newest batches are certain to be cached, up to this total weight.
    pub(super) fn guaranteed_bytes(&self) -> usize {
        self.bytes_max / 2
    }

    /// Appends a batch to its partition's tail, evicting the oldest batches of any partition if the budget is exceeded.
    pub(super) fn push(&mut self, log: &Arc<PartitionLog>, span: &BatchSpan, batch: &Bytes) {
        let weight = weight_of(batch);
        if weight > self.guaranteed_bytes() {
            // Skip this batch, because caching it would evict too much of the other partitions' tails. Clear its
            // partition's tail too, because a tail must be contiguous.
            log.with_tail(Tail::clear);
            return;
        }

        log.with_tail(|tail| tail.push(span, batch.clone()));
        let mut bytes = self.memory.bytes() + weight;
        self.queue.push_back(QueuedBatch { log: Arc::clone(log), base_offset: span.base_offset, weight });
        while bytes > self.bytes_max {
            let oldest = self.queue.pop_front().expect("only queued batches are charged");
            bytes -= oldest.weight;
            oldest.log.with_tail(|tail| tail.drop_oldest_if(oldest.base_offset));
        }
        self.memory.resize(bytes);
    }
}
