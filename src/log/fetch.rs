//! Prepares batches for a fetch response: removes empty batches and fills in leader epochs.
//!
//! The empty batches that cover compacted offsets are internal to the log. Clients handle gaps in offsets, but some
//! wait forever if a response contains only empty batches. A fetch therefore skips ahead to the first remaining record.

use bytes::{Bytes, BytesMut};
use streamkeeper_base::types::Offset;
use streamkeeper_batch::BatchHeader;

use super::error::ReadError;
use super::partition::PartitionLog;
use super::read_limit::{ReadBatches, ReadLimit};

impl PartitionLog {
    /// Like [`PartitionLog::read`], but omits empty batches and fills in leader epochs. If only empty batches remain
    /// before the end, they are returned so that the client's position can reach the end.
    pub fn fetch(&self, offset: Offset, limit: ReadLimit, upper: Offset) -> Result<ReadBatches, ReadError> {
        // The last read that returned only empty batches. The next read continues after it.
        let mut skipped = ReadBatches::empty(offset);
        loop {
            let batches =
                self.read_with(skipped.next_offset, limit, upper, &|batches| self.set_leader_epochs(batches))?;
            let bytes = without_empty_batches(&batches.bytes);
            if !bytes.is_empty() {
                // Drop the other reference first, or setting the epochs would copy the buffer.
                drop(batches.bytes);
                return Ok(self.with_leader_epochs(ReadBatches::new(bytes, batches.next_offset)));
            }
            if batches.next_offset == skipped.next_offset {
                let is_at_end = batches.next_offset >= upper.min(self.bounds().high_watermark);
                if is_at_end {
                    return Ok(self.with_leader_epochs(skipped));
                }
                return Ok(ReadBatches { required_bytes: batches.required_bytes, ..ReadBatches::empty(offset) });
            }
            skipped = batches;
        }
    }

    /// Fetches from the tail cache without blocking. Returns `None` if the batches would have to be read from a file.
    /// There are no empty batches to omit, because the cache holds batches as they were appended.
    pub fn fetch_from_memory(
        &self,
        offset: Offset,
        limit: ReadLimit,
        upper: Offset,
    ) -> Result<Option<ReadBatches>, ReadError> {
        let cached = self.read_from_memory(offset, limit, upper)?;
        Ok(cached.map(|batches| self.with_leader_epochs(batches)))
    }
}

/// Returns the batches that have records, and any trailing partial batch. The result is empty if no complete batch has
/// records.
fn without_empty_batches(batches: &Bytes) -> Bytes {
    let mut kept_ranges = Vec::new();
    let mut range_start = 0;
    let mut position = 0;
    let mut has_records = false;
    while let Some(rest) = batches.get(position..)
        && let Ok(header) = BatchHeader::parse(rest)
    {
        let next = position.saturating_add(header.total_len());
        if header.record_count == 0 {
            kept_ranges.push(range_start..position);
            range_start = next;
        } else if next <= batches.len() {
            has_records = true;
        }
        position = next;
    }

    if !has_records {
        return Bytes::new();
    }
    if kept_ranges.is_empty() {
        return batches.clone();
    }

    kept_ranges.push(range_start.min(batches.len())..batches.len());
    let mut joined = BytesMut::new();
    for part in kept_ranges.into_iter().filter_map(|range| batches.get(range)) {
        joined.extend_from_slice(part);
    }
    joined.freeze()
}
