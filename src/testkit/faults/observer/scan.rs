//! Reads the logs for a report, within a limit on the total work.

use std::ops::{ControlFlow, Range};

use ring::digest::{Context, SHA256};
use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_batch::{BatchHeader, FieldKind, RecordStream};
use streamkeeper_log::{PartitionLog, StoredBatch};
use streamkeeper_platform::budget::Budget;

use super::ranges::OffsetSet;

/// The number of bytes that one report may read and decompress.
const COST_MAX: usize = 256 * 1024 * 1024;
/// The cost of a record apart from its bytes.
const RECORD_COST: usize = 256;
const READ_BYTES: usize = 64 * 1024;
/// The number of offsets at the end of a range that are searched for its last record.
const TAIL_OFFSETS: i64 = 1_000;

/// Identifies a record independently of its batch, which a client may build and compress again for a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fingerprint {
    /// A digest of the key and the value.
    pub(super) content: [u8; 16],
    /// A checksum of the headers.
    pub(super) headers: u32,
    pub(super) timestamp: TimestampMs,
}

#[derive(Debug, Default)]
pub(super) struct Scanner {
    cost: usize,
}

impl Scanner {
    pub(super) const fn is_exhausted(&self) -> bool {
        self.cost > COST_MAX
    }

    /// Visits the batches that overlap a range, except for transaction markers. Returns whether that covered every
    /// record that was ever stored there. It does not if the visitor stops, or if records were removed.
    pub(super) fn batches(
        &mut self,
        log: &PartitionLog,
        range: Range<Offset>,
        mut visit: impl FnMut(&mut Self, StoredBatch<'_>) -> ControlFlow<()>,
    ) -> bool {
        let bounds = log.bounds();
        let end = range.end.min(bounds.high_watermark);
        let mut next = range.start.max(bounds.log_start);
        let mut is_complete = next == range.start;
        let mut chunks = log.chunks(next..bounds.high_watermark, READ_BYTES);
        while next < end {
            if self.is_exhausted() {
                return false;
            }
            let Some(Ok(chunk)) = chunks.next() else { return false };
            self.cost += chunk.bytes.len();
            for batch in chunk.batches() {
                let header = &batch.header;
                is_complete &= header.base_offset <= next && header.record_count > header.last_offset_delta;
                next = header.next_offset();
                if header.base_offset >= end {
                    return is_complete;
                }
                if header.attributes.is_control() || header.record_count == 0 {
                    continue;
                }
                if visit(self, batch).is_break() {
                    return false;
                }
            }
        }
        is_complete
    }

    /// Visits the records of a batch. Stops at an invalid record, and once the work limit is reached.
    pub(super) fn records(
        &mut self,
        header: &BatchHeader,
        batch: &[u8],
        memory: &Budget,
        mut visit: impl FnMut(Offset, Fingerprint),
    ) -> ControlFlow<()> {
        let Ok(mut stream) = RecordStream::new(header, batch, memory) else { return ControlFlow::Break(()) };
        let mut charged = 0;
        while !self.is_exhausted() {
            let mut content = Context::new(&SHA256);
            let mut headers = 0;
            let record = stream.next(|chunk| match chunk.kind {
                FieldKind::Key | FieldKind::Value => {
                    if chunk.is_first {
                        content.update(&[u8::from(chunk.kind == FieldKind::Key)]);
                        content.update(&chunk.field_len.to_le_bytes());
                    }
                    content.update(chunk.bytes);
                }
                FieldKind::HeaderKey | FieldKind::HeaderValue => headers = crc32c::crc32c_append(headers, chunk.bytes),
            });
            self.cost += RECORD_COST + stream.bytes_read().saturating_sub(charged);
            charged = stream.bytes_read();
            let record = match record {
                Ok(Some(record)) => record,
                Ok(None) => return ControlFlow::Continue(()),
                Err(_) => break,
            };
            let content = *content.finish().as_ref().first_chunk().expect("SHA-256 has 32 bytes");
            visit(record.offset, Fingerprint { content, headers, timestamp: record.timestamp });
        }
        ControlFlow::Break(())
    }

    /// Narrows each range to its first and last record that a `read_committed` consumer can receive.
    pub(super) fn trim(&mut self, log: &PartitionLog, offsets: &OffsetSet) -> OffsetSet {
        let mut trimmed = OffsetSet::default();
        for range in offsets.ranges() {
            let mut found = None;
            self.batches(log, range.clone(), |_, batch| {
                if batch.is_aborted {
                    return ControlFlow::Continue(());
                }
                found = Some(batch.header.base_offset);
                ControlFlow::Break(())
            });
            let Some(first) = found else { continue };
            let bounds = log.bounds();
            let start = first.max(range.start).max(bounds.log_start);
            let limit = range.end.min(bounds.high_watermark);

            let mut end = start.max(Offset(limit.0 - TAIL_OFFSETS));
            self.batches(log, end..limit, |_, batch| {
                if !batch.is_aborted {
                    end = batch.header.next_offset().min(limit);
                }
                ControlFlow::Continue(())
            });
            trimmed.insert(start..end);
        }
        trimmed
    }
}
