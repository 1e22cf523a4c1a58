//! Timestamp lookups for `ListOffsets`: the first record at or after a timestamp, and the record with the largest
//! timestamp (Kafka's `UnifiedLog.fetchOffsetByTimestamp`).
//!
//! The index and the batch headers locate the batch, and only that batch is decompressed. A batch's checksum is
//! verified before the batch is skipped because of its timestamp.
//!
//! The result is always a readable record: below the upper bound, and at or above the log start offset. (Kafka may
//! return an offset below the log start offset after `DeleteRecords`.)

use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_batch::{BatchError, BatchHeader, RecordStream};
use streamkeeper_platform::budget::Budget;

use super::batch::{BatchPosition, BatchSpan};
use super::cursor::{BatchCursor, unobserved};
use super::error::{LogError, ReadError};
use super::partition::PartitionLog;
use super::segment::Segment;
use super::segment_info::LargestTimestamp;

/// A record found by its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampOffset {
    pub offset: Offset,
    pub timestamp: TimestampMs,
}

/// The result of [`PartitionLog::next_records`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextRecords {
    /// There are no records to consume between the start of the search and this offset.
    pub offset: Offset,
    /// The largest timestamp of the batch at `offset`, or `None` if the search ended without a batch.
    pub timestamp: Option<TimestampMs>,
}

/// The maximum number of batches that one call of [`PartitionLog::next_records`] skips.
const SKIPPED_BATCHES_MAX: usize = 256;

/// The offsets that a lookup may return: `start` inclusive, `end` exclusive.
#[derive(Clone, Copy)]
struct OffsetRange {
    start: Offset,
    end: Offset,
}

impl PartitionLog {
    /// The first record with a timestamp of at least `timestamp`, below `upper` and the high watermark.
    pub fn offset_for_timestamp(
        &self,
        timestamp: TimestampMs,
        upper: Offset,
    ) -> Result<Option<TimestampOffset>, ReadError> {
        self.search_readable(upper, |range| {
            for segment in self.segments_from(range.start) {
                let info = segment.info();
                if info.base_offset >= range.end {
                    break;
                }
                if info.largest_timestamp() < timestamp {
                    continue;
                }
                let record = self.first_record_from(&segment, timestamp, range)?;
                if record.is_some() {
                    return Ok(record);
                }
            }
            Ok(None)
        })
    }

    /// The first record that has the largest timestamp, among those below `upper` and the high watermark.
    pub fn max_timestamp(&self, upper: Offset) -> Result<Option<TimestampOffset>, ReadError> {
        self.search_readable(upper, |range| {
            let mut best: Option<TimestampOffset> = None;
            for segment in self.segments_from(range.start) {
                let info = segment.info();
                let beats_best = |timestamp| best.is_none_or(|best| timestamp > best.timestamp);
                if info.base_offset >= range.end {
                    break;
                }
                let Some(largest) = info.largest else { continue };
                if !beats_best(largest.timestamp) {
                    continue;
                }
                let Some(record) = self.largest_in(&segment, largest, range)? else { continue };
                if beats_best(record.timestamp) {
                    best = Some(record);
                }
            }
            Ok(best)
        })
    }

    /// Finds the first batch from `from` on that has records to consume, skipping markers and aborted transactions.
    /// Reads only a bounded number of headers in one segment, so the caller may have to continue the search.
    pub fn next_records(&self, from: Offset) -> Result<NextRecords, ReadError> {
        let bounds = self.bounds();
        self.search_readable(bounds.high_watermark, |range| {
            let mut offset = from.max(range.start);
            let Some(segment) = self.segment_of(offset).filter(|_| offset < range.end) else {
                return Ok(NextRecords { offset, timestamp: None });
            };
            // Usually the first batch in the range is the result.
            let mut scan = self.scan(self.cursor_near(&segment, offset)?, OffsetRange { start: offset, ..range });
            for _ in 0..SKIPPED_BATCHES_MAX {
                let Some((position, batch)) = scan.next()? else { break };
                let header = scan.cursor.header(position);
                let is_aborted = batch.next_offset <= bounds.last_stable_offset
                    && self.aborted_txns(batch.base_offset, batch.next_offset).iter().any(|txn| txn.contains(&header));
                if header.record_count > 0 && !header.attributes.is_control() && !is_aborted {
                    return Ok(NextRecords { offset, timestamp: Some(batch.max_timestamp) });
                }
                offset = batch.next_offset;
            }
            Ok(NextRecords { offset, timestamp: None })
        })
    }

    /// Runs `search` on the readable offset range, and retries if it fails because segments were concurrently deleted
    /// or replaced.
    fn search_readable<T>(
        &self,
        upper: Offset,
        search: impl Fn(OffsetRange) -> Result<T, LogError>,
    ) -> Result<T, ReadError> {
        loop {
            if self.is_deleted() {
                return Err(ReadError::Deleted);
            }
            let replacements = self.replacements();
            let bounds = self.bounds();
            let result = search(OffsetRange { start: bounds.log_start, end: upper.min(bounds.high_watermark) });
            let has_log_changed =
                self.bounds().log_start > bounds.log_start || self.replacements() != replacements || self.is_deleted();
            if result.is_ok() || !has_log_changed {
                return Ok(result?);
            }
        }
    }

    fn first_record_from(
        &self,
        segment: &Segment,
        timestamp: TimestampMs,
        range: OffsetRange,
    ) -> Result<Option<TimestampOffset>, LogError> {
        let entry = segment.floor_of_timestamp(self.location(), timestamp)?;
        self.scan(self.cursor_at(segment, entry)?, range).first_at_least(timestamp)
    }

    /// Finds the record with the largest timestamp in the part of `segment` that lies within `range`.
    fn largest_in(
        &self,
        segment: &Segment,
        largest: LargestTimestamp,
        range: OffsetRange,
    ) -> Result<Option<TimestampOffset>, LogError> {
        if range.start <= largest.batch_offset && largest.batch_offset < range.end {
            let mut cursor = self.cursor_near(segment, largest.batch_offset)?;
            let (position, batch) = cursor.find(largest.batch_offset)?;
            if batch.next_offset <= range.end {
                let one_batch = OffsetRange { start: range.start, end: batch.next_offset };
                cursor.seek(BatchPosition { position, offset: batch.base_offset });
                return self.scan(cursor, one_batch).first_at_least(largest.timestamp);
            }
        }

        // The batch with the segment's largest timestamp is outside the range, because it is deleted or not yet
        // visible.
        if range.start <= segment.base_offset() {
            return self.largest_before_end(segment, range);
        }
        let entry = segment.floor_of_offset(self.location(), range.start)?;
        self.scan(self.cursor_at(segment, entry)?, range).largest()
    }

    /// Finds the largest timestamp in a segment whose start is within `range` but whose end is not. The last index
    /// entry within the range records the largest timestamp of all earlier batches, so only the batches from that entry
    /// on are scanned.
    fn largest_before_end(&self, segment: &Segment, range: OffsetRange) -> Result<Option<TimestampOffset>, LogError> {
        let last_entry = segment.floor_of_offset(self.location(), range.end)?;
        let largest_after_entry = self.scan(self.cursor_at(segment, last_entry)?, range).largest()?;
        let largest_before_entry = last_entry.largest_before;
        let is_largest_after_entry = largest_after_entry.is_some_and(|record| record.timestamp > largest_before_entry);
        if largest_before_entry.0 < 0 || is_largest_after_entry {
            return Ok(largest_after_entry);
        }
        let record = self.first_record_from(segment, largest_before_entry, range)?;
        Ok(record.or(largest_after_entry))
    }

    fn scan(&self, cursor: BatchCursor, range: OffsetRange) -> RangeScan<'_> {
        RangeScan { cursor, range, memory: self.memory() }
    }
}

/// A scan over the batches of one segment that lie within an offset range.
struct RangeScan<'a> {
    cursor: BatchCursor,
    range: OffsetRange,
    memory: &'a Budget,
}

impl RangeScan<'_> {
    fn next(&mut self) -> Result<Option<(u64, BatchSpan)>, LogError> {
        loop {
            match self.cursor.next()? {
                Some((_, batch)) if batch.next_offset <= self.range.start => {}
                Some((position, batch)) if batch.next_offset > self.range.end => {
                    self.cursor.verify(position, &batch)?;
                    return Ok(None);
                }
                next => return Ok(next),
            }
        }
    }

    /// Returns the batch's first record that is within the range and satisfies `predicate`.
    fn find_record(
        &mut self,
        position: u64,
        span: &BatchSpan,
        predicate: impl FnMut(TimestampOffset) -> bool,
    ) -> Result<Option<TimestampOffset>, LogError> {
        let batch = self.cursor.read(position, *span, &unobserved)?;
        let result = find_record(&batch.header, batch.bytes, self.range.start, self.memory, predicate);
        result
            .map_err(|error| LogError::from_batch_error(self.cursor.path().into(), span.base_offset, position, &error))
    }

    /// The first record that has at least this timestamp.
    fn first_at_least(mut self, timestamp: TimestampMs) -> Result<Option<TimestampOffset>, LogError> {
        while let Some((position, batch)) = self.next()? {
            if batch.max_timestamp < timestamp {
                self.cursor.verify(position, &batch)?;
                continue;
            }
            // The header's maximum timestamp may exceed that of every record. In that case the search continues with
            // the next batch.
            let found = self.find_record(position, &batch, |record| record.timestamp >= timestamp)?;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// The first record that has the largest timestamp.
    fn largest(mut self) -> Result<Option<TimestampOffset>, LogError> {
        let mut best: Option<TimestampOffset> = None;
        while let Some((position, batch)) = self.next()? {
            let timestamp_of = |best: Option<TimestampOffset>| best.map_or(TimestampMs(-1), |best| best.timestamp);
            if batch.max_timestamp > timestamp_of(best) {
                // The predicate always returns `false`, so that `find_record` visits every record.
                self.find_record(position, &batch, |record| {
                    if record.timestamp > timestamp_of(best) {
                        best = Some(record);
                    }
                    false
                })?;
            } else {
                self.cursor.verify(position, &batch)?;
            }
        }
        Ok(best)
    }
}

/// Streams a batch's records and returns the first match at or after `start`. Memory use is independent of record size.
fn find_record(
    header: &BatchHeader,
    batch: &[u8],
    start: Offset,
    memory: &Budget,
    mut predicate: impl FnMut(TimestampOffset) -> bool,
) -> Result<Option<TimestampOffset>, BatchError> {
    let mut records = RecordStream::new(header, batch, memory)?;
    while let Some(record) = records.next(|_| ())? {
        let offset = record.offset;
        let candidate = TimestampOffset { offset, timestamp: record.timestamp };
        if offset >= start && predicate(candidate) {
            return Ok(Some(candidate));
        }
    }
    Ok(None)
}
