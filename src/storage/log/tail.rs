//! The tail cache: keeps the newest batches in memory, so that caught-up consumers cause no file I/O.
//!
//! Each partition caches a contiguous suffix of its log, and all partitions share one memory budget. Batches are not
//! copied into the cache, so a batch must not be a slice of a much larger allocation.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use super::LogOptions;
use super::batch::BatchSpan;
use super::partition::PartitionLog;
use super::read::{ReadBatches, ReadLimit};
use crate::memory::{Purpose, Reservation};
use crate::types::Offset;

/// The approximate memory overhead of one cached batch.
const BATCH_OVERHEAD_BYTES: usize = 160;

/// The memory that a cached batch takes.
pub(super) fn weight_of(batch: &[u8]) -> usize {
    batch.len().saturating_add(BATCH_OVERHEAD_BYTES)
}

/// The cached batches of one partition.
#[derive(Default)]
pub(super) struct Tail {
    batches: VecDeque<TailBatch>,
}

struct TailBatch {
    base_offset: Offset,
    next_offset: Offset,
    bytes: Bytes,
}

impl Tail {
    /// Reads batches below `end`, starting with the one that contains `offset`. Returns `None` if that batch is not
    /// cached.
    pub(super) fn read(&self, offset: Offset, limit: ReadLimit, end: Offset) -> Option<ReadBatches> {
        if self.batches.front()?.base_offset > offset {
            return None;
        }
        let first = self.batches.partition_point(|batch| batch.next_offset <= offset);
        let mut total = 0usize;
        let mut next_offset = offset;
        let mut count = 0usize;
        let mut partial = Bytes::new();
        for batch in self.batches.iter().skip(first).take_while(|batch| batch.next_offset <= end) {
            if !limit.admits(total, batch.bytes.len()) {
                partial = batch.bytes.slice(..limit.partial_bytes(total, batch.bytes.len()));
                break;
            }
            total += batch.bytes.len();
            next_offset = batch.next_offset;
            count += 1;
        }
        let chosen = self.batches.range(first..first + count);
        let bytes = match count {
            0 => Bytes::new(),
            1 if partial.is_empty() => chosen.map(|batch| batch.bytes.clone()).next().unwrap_or_default(),
            _ => {
                let mut joined = BytesMut::with_capacity(total + partial.len());
                chosen.for_each(|batch| joined.extend_from_slice(&batch.bytes));
                joined.extend_from_slice(&partial);
                joined.freeze()
            }
        };
        Some(ReadBatches { bytes, next_offset })
    }

    fn push(&mut self, span: &BatchSpan, bytes: Bytes) {
        self.batches.push_back(TailBatch { base_offset: span.base_offset, next_offset: span.next_offset, bytes });
    }

    /// Evicts the oldest batch if it has this base offset.
    fn drop_oldest_if(&mut self, base_offset: Offset) {
        if self.batches.front().is_some_and(|oldest| oldest.base_offset == base_offset) {
            self.batches.pop_front();
        }
    }

    /// Evicts the batches below `offset`, after compaction has replaced them in the segments.
    pub(super) fn forget_below(&mut self, offset: Offset) {
        while self.batches.pop_front_if(|oldest| oldest.next_offset <= offset).is_some() {}
    }

    pub(super) fn clear(&mut self) {
        self.batches = VecDeque::new();
    }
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

    /// The total weight of the newest batches, up to which all of them are certain to be cached.
    pub(super) fn guaranteed_bytes(&self) -> usize {
        self.bytes_max / 2
    }

    /// Appends a batch to its partition's tail, evicting the oldest batches of any partition if the budget is exceeded.
    pub(super) fn push(&mut self, log: &Arc<PartitionLog>, span: &BatchSpan, batch: &Bytes) {
        let weight = weight_of(batch);
        if weight > self.guaranteed_bytes() {
            // Caching this batch would evict too much of the other partitions' tails. A tail must be contiguous, so it
            // restarts after this batch.
            log.with_tail(Tail::clear);
            return;
        }
        log.with_tail(|tail| tail.push(span, batch.clone()));
        let mut bytes = self.memory.bytes() + weight;
        self.queue.push_back(QueuedBatch { log: Arc::clone(log), base_offset: span.base_offset, weight });
        while bytes > self.bytes_max {
            let Some(oldest) = self.queue.pop_front() else { break };
            bytes -= oldest.weight;
            oldest.log.with_tail(|tail| tail.drop_oldest_if(oldest.base_offset));
        }
        self.memory.resize(bytes);
    }
}
