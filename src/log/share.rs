//! Reads for share groups: returns the individual batches that contain the requested offsets.

use bytes::Bytes;
use std::ops::Range;
use streamkeeper_base::types::Offset;

use super::error::ReadError;
use super::partition::PartitionLog;
use super::read_limit::ReadLimit;

/// The size of the requested records is unknown, so the first read is this small and each later read is larger.
const FIRST_READ_BYTES: usize = 16 * 1024;
const READ_GROWTH: usize = 4;
/// How many offsets a read skips beyond its ranges. This is the default of a consumer's `max.poll.records`.
const SKIP_AHEAD_OFFSETS: i64 = 500;

/// A batch for a share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareBatch {
    pub offsets: Range<i64>,
    /// The batch as sent to the client. `None` if the batch is empty, if it is aborted and the isolation level is
    /// `read_committed`, or if it is a marker beyond the requested offsets.
    pub bytes: Option<Bytes>,
    pub is_control: bool,
}

/// The result of a share group read.
#[derive(Debug, Default)]
pub struct ShareBatches {
    pub batches: Vec<ShareBatch>,
    /// The part of the size limit that is used. Omitted batches count too, because they share the same buffers.
    pub used_bytes: usize,
    /// The size of the next batch, if it was not read because it exceeds the rest of the limit.
    pub required_bytes: Option<usize>,
}

/// Options for a share group read.
#[derive(Clone, Copy, Debug)]
pub struct ShareRead {
    pub max_bytes: usize,
    /// Whether to omit aborted batches. Share consumers receive no list of aborted transactions, so the broker does the
    /// filtering.
    pub is_read_committed: bool,
    /// Whether the read may block on disk I/O.
    pub may_block: bool,
}

impl PartitionLog {
    /// Returns the batches that overlap `ranges`, which must be sorted, up to the size limit. Returns `None` if that
    /// needs disk I/O and `may_block` is not set.
    ///
    /// If none of them has records to deliver, the read also skips such batches after `ranges`. Otherwise a fetch of one
    /// record would need a read for each aborted batch and marker.
    pub fn read_for_share_group(
        &self,
        ranges: &[Range<i64>],
        options: ShareRead,
    ) -> Result<Option<ShareBatches>, ReadError> {
        let upper = self.bounds().readable_end(options.is_read_committed);
        let mut pending = ranges.iter().peekable();
        let mut result = ShareBatches::default();
        let mut next_offset = i64::MIN;
        let mut read_bytes = FIRST_READ_BYTES;
        let mut skip_end =
            ranges.last().map_or(i64::MIN, |last| last.end.saturating_add(SKIP_AHEAD_OFFSETS).min(upper.0));
        while pending.peek().is_some() || next_offset < skip_end {
            let remaining = options.max_bytes.saturating_sub(result.used_bytes);
            let from = Offset(pending.peek().map_or(next_offset, |range| range.start.max(next_offset)));
            // A batch that is known to fit is read even if it is larger than one read.
            let at_least_one = result.required_bytes.is_some();
            let limit = ReadLimit { max_bytes: read_bytes.min(remaining), at_least_one, allow_partial: false };
            let read = match self.read_from_memory(from, limit, upper)? {
                Some(read) => read,
                None if options.may_block => match self.read(from, limit, upper) {
                    // Return the intact batches. The read that starts after them reports the error.
                    Err(ReadError::Log(_)) if !result.batches.is_empty() => {
                        result.required_bytes = None;
                        break;
                    }
                    read => read?,
                },
                None => return Ok(None),
            };
            result.required_bytes = read.required_bytes;
            if read.required_bytes.is_some_and(|bytes| bytes <= remaining) {
                continue;
            }
            if read.next_offset <= from {
                break;
            }

            let aborted =
                if options.is_read_committed { self.aborted_txns(from, read.next_offset) } else { Vec::new() };
            // Fail if the log start offset has passed `from` in the meantime. The log discards aborted transactions
            // below its start offset, so `aborted` could be incomplete.
            self.bounds_for(from)?;
            let stamped = self.with_leader_epochs(read).bytes;
            for item in streamkeeper_batch::split(&stamped) {
                let (header, batch) = item.expect("the read has returned only complete, valid batches");
                let is_skipped = header.record_count == 0 || aborted.iter().any(|txn| txn.contains(&header));
                let is_control = header.attributes.is_control();
                if !is_skipped && !is_control {
                    skip_end = i64::MIN;
                }
                let range = pending.peek();
                if range.is_none() && next_offset >= skip_end {
                    break;
                }

                result.used_bytes = result.used_bytes.saturating_add(batch.len());
                next_offset = header.last_offset().0.saturating_add(1);
                if range.is_none_or(|range| range.start < next_offset) {
                    let bytes = if is_skipped || range.is_none() { None } else { Some(stamped.slice_ref(batch)) };
                    result.batches.push(ShareBatch { offsets: header.base_offset.0..next_offset, bytes, is_control });
                }
                // Skip the ranges that do not extend past this batch.
                while pending.next_if(|range| range.end <= next_offset).is_some() {}
            }
            read_bytes = read_bytes.saturating_mul(READ_GROWTH);
        }
        Ok(Some(result))
    }
}
