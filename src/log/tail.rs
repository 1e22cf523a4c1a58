//! The tail cache: keeps the newest batches in memory, so that caught-up consumers cause no file I/O.
//!
//! Each partition caches a contiguous suffix of its log, and all partitions share one memory budget. Batches are not
//! copied into the cache, so a batch must not be a slice of a much larger allocation.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use streamkeeper_base::types::Offset;

use super::batch::BatchSpan;
use super::read_limit::{ReadBatches, ReadLimit};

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
                if count == 0 {
                    return Some(ReadBatches::too_large(offset, batch.bytes.len()));
                }
                partial = batch.bytes.slice(..limit.partial_bytes(total, batch.bytes.len()));
                break;
            }
            total += batch.bytes.len();
            next_offset = batch.next_offset;
            count += 1;
        }

        let mut chosen = self.batches.range(first..first + count);
        let bytes = match count {
            0 => Bytes::new(),
            1 if partial.is_empty() => chosen.next().expect("one batch is chosen").bytes.clone(),
            _ => {
                let mut joined = BytesMut::with_capacity(total + partial.len());
                for batch in chosen {
                    joined.extend_from_slice(&batch.bytes);
                }
                joined.extend_from_slice(&partial);
                joined.freeze()
            }
        };
        Some(ReadBatches::new(bytes, next_offset))
    }

    pub(super) fn push(&mut self, span: &BatchSpan, bytes: Bytes) {
        self.batches.push_back(TailBatch { base_offset: span.base_offset, next_offset: span.next_offset, bytes });
    }

    /// Evicts the oldest batch if it has this base offset.
    pub(super) fn drop_oldest_if(&mut self, base_offset: Offset) {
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
