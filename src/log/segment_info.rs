//! Summary information about a segment, which retention, rolling and lookups use without reading the segment's file.

use streamkeeper_base::types::{Offset, TimestampMs};

use super::batch::BatchSpan;
use super::names::{CompactedName, SegmentName};

/// The largest timestamp of a segment and the first batch that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LargestTimestamp {
    pub(crate) timestamp: TimestampMs,
    /// The base offset of that batch.
    pub(crate) batch_offset: Offset,
}

/// The offset range, size and timestamps of one segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentInfo {
    /// The first offset, which also names the segment's files.
    pub base_offset: Offset,
    /// The exclusive end offset, which is the base offset of the next segment.
    pub(crate) next_offset: Offset,
    /// The total size of the batches.
    pub(crate) bytes: u64,
    /// `None` if no batch has a timestamp.
    pub(crate) largest: Option<LargestTimestamp>,
    /// The maximum timestamp of the first batch, or -1 if it has none. `segment.ms` is measured from it.
    pub(crate) first_timestamp: TimestampMs,
    /// The number of times the segment's contents have been compacted.
    pub(crate) compactions: u32,
}

impl SegmentInfo {
    pub(super) fn empty(base_offset: Offset) -> Self {
        Self {
            base_offset,
            next_offset: base_offset,
            bytes: 0,
            largest: None,
            first_timestamp: TimestampMs(-1),
            compactions: 0,
        }
    }

    /// The name of the segment's files.
    pub(super) fn name(&self) -> SegmentName {
        let compacted = CompactedName { next_offset: self.next_offset, compactions: self.compactions };
        SegmentName { base_offset: self.base_offset, compacted: self.is_compacted().then_some(compacted) }
    }

    pub(super) fn is_compacted(&self) -> bool {
        self.compactions > 0
    }

    /// Whether this info matches a file of this length. An uncompacted segment's file may have trailing bytes, which
    /// recovery truncates. A compacted segment's length must match exactly.
    pub(super) fn matches_file_len(&self, file_len: u64) -> bool {
        if self.is_compacted() { self.bytes == file_len } else { self.bytes <= file_len }
    }

    /// Whether `segment` can be this one, or this one with more batches.
    pub(super) fn is_prefix_of(&self, segment: &Self) -> bool {
        let has_grown = self.name() == segment.name()
            && self.first_timestamp == segment.first_timestamp
            && self.next_offset < segment.next_offset
            && self.bytes < segment.bytes;
        self == segment || has_grown
    }

    /// Updates the info for an appended batch.
    pub(super) fn add(&mut self, batch: &BatchSpan) {
        let timestamp = batch.max_timestamp;
        if self.bytes == 0 {
            self.first_timestamp = timestamp;
        }
        if timestamp.0 >= 0 && timestamp > self.largest_timestamp() {
            self.largest = Some(LargestTimestamp { timestamp, batch_offset: batch.base_offset });
        }
        self.next_offset = batch.next_offset;
        self.bytes += u64::from(batch.bytes);
    }

    /// Whether the segment lies entirely below `log_start`. An empty segment never does, because it is waiting for its
    /// first batch.
    pub(super) fn is_below(&self, log_start: Offset) -> bool {
        self.next_offset > self.base_offset && self.next_offset <= log_start
    }

    /// The largest timestamp, or -1 if there is none.
    pub(crate) fn largest_timestamp(&self) -> TimestampMs {
        self.largest.map_or(TimestampMs(-1), |largest| largest.timestamp)
    }
}
