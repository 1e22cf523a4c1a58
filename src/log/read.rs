//! Reads batches from the tail cache if it has them, and otherwise from a segment file.
//!
//! A read returns complete batches, optionally followed by a partial batch that fills the size limit. A read from disk
//! never spans segments. The first batch may start before the requested offset, in which case clients skip its leading
//! records.

use streamkeeper_base::types::Offset;

use super::batch::{BatchPosition, BatchSpan, HEADER_BYTES, crc_is_valid};
use super::cursor::{BatchCursor, SKIP_WINDOW_BYTES, WRONG_BASE_OFFSET, WRONG_CHECKSUM};
use super::error::{LogError, ReadError};
use super::index::IndexEntry;
use super::partition::PartitionLog;
use super::read_limit::{READ_BYTES_MAX, ReadBatches, ReadLimit};
use super::segment::Segment;

impl PartitionLog {
    /// Reads batches, starting with the one that contains `offset`. Only batches that lie entirely below both `upper`
    /// and the high watermark are returned.
    ///
    /// Blocks on disk I/O if the batches are not in memory.
    pub fn read(&self, offset: Offset, limit: ReadLimit, upper: Offset) -> Result<ReadBatches, ReadError> {
        self.read_with(offset, limit, upper, &|_| ())
    }

    /// Reads batches as [`PartitionLog::read`] does. If they come from a file, `edit` can change them while their
    /// buffer is still mutable. Editing the result instead would require a copy.
    pub(super) fn read_with(
        &self,
        offset: Offset,
        limit: ReadLimit,
        upper: Offset,
        edit: &dyn Fn(&mut [u8]),
    ) -> Result<ReadBatches, ReadError> {
        if let Some(batches) = self.read_from_memory(offset, limit, upper)? {
            return Ok(batches);
        }
        loop {
            let replacements = self.replacements();
            let end = upper.min(self.bounds_for(offset)?.high_watermark);
            let Some(segment) = self.segment_of(offset) else {
                // The segment was removed after the bounds were checked. Check them again to tell whether the log
                // start offset has advanced or the topic was deleted.
                self.bounds_for(offset)?;
                return Err(ReadError::Deleted);
            };
            match self.read_segment(&segment, offset, limit, end, edit) {
                Ok(batches) => return Ok(batches),
                // A segment was replaced during the read, which may have removed its files. Retry.
                Err(_) if self.replacements() != replacements => {}
                Err(error) => {
                    // Check the bounds first, so that deleted records or a deleted topic are not reported as a storage
                    // error.
                    self.bounds_for(offset)?;
                    return Err(ReadError::Log(error));
                }
            }
        }
    }

    /// Reads from the tail cache without blocking. Returns `None` if the batches would have to be read from a file.
    pub fn read_from_memory(
        &self,
        offset: Offset,
        limit: ReadLimit,
        upper: Offset,
    ) -> Result<Option<ReadBatches>, ReadError> {
        let end = upper.min(self.bounds_for(offset)?.high_watermark);
        if offset >= end {
            return Ok(Some(ReadBatches::empty(offset)));
        }
        Ok(self.with_tail(|tail| tail.read(offset, limit, end)))
    }

    fn read_segment(
        &self,
        segment: &Segment,
        offset: Offset,
        limit: ReadLimit,
        end: Offset,
        edit: &dyn Fn(&mut [u8]),
    ) -> Result<ReadBatches, LogError> {
        let mut cursor = self.cursor_near(segment, offset)?;
        let (position, first) = cursor.find(offset)?;
        if first.next_offset > end {
            // The log's bounds always lie on batch boundaries. So either the caller's bound is inside a batch or the
            // header is corrupt. Verify the checksum to rule out corruption.
            cursor.verify(position, &first)?;
            return Ok(ReadBatches::empty(offset));
        }

        let first_bytes = first.bytes as usize;
        if !limit.admits(0, first_bytes) {
            return Ok(ReadBatches::too_large(offset, first_bytes));
        }

        let chunk_bytes = limit.max_bytes.min(READ_BYTES_MAX).max(first_bytes).min(cursor.bytes_from(position));
        let buffers = &self.location().shared.read_buffers;
        let mut chunk = buffers.take(chunk_bytes, cursor.path())?;
        cursor.read_into(&mut chunk, position)?;

        // A corrupt batch ends the read. It is an error only for a read that starts with that batch.
        let mut reason = "the batch changed while it was being read";
        let mut complete_bytes = 0usize;
        let mut partial_bytes = 0usize;
        let mut next_offset = first.base_offset;
        while let Some(rest) = chunk.get(complete_bytes..)
            && rest.len() >= HEADER_BYTES
        {
            let Ok(span) = BatchSpan::parse(rest) else { break };
            let bytes = span.bytes as usize;
            if span.next_offset > end {
                break;
            }
            if bytes > rest.len() || !limit.admits(complete_bytes, bytes) {
                partial_bytes = limit.partial_bytes(complete_bytes, rest.len());
                break;
            }
            let (batch, _) = rest.split_at(bytes);
            if span.base_offset != next_offset {
                reason = WRONG_BASE_OFFSET;
                break;
            }
            if !crc_is_valid(batch) {
                reason = WRONG_CHECKSUM;
                break;
            }
            complete_bytes += bytes;
            next_offset = span.next_offset;
        }

        if complete_bytes == 0 {
            return Err(cursor.corrupt_at(BatchPosition { position, offset: first.base_offset }, reason));
        }
        let used = complete_bytes + partial_bytes;
        edit(chunk.get_mut(..used).expect("the batches are part of the chunk"));
        Ok(ReadBatches::new(buffers.freeze(chunk, used), next_offset))
    }

    /// Returns a cursor from which the batch that contains `offset` is a few batches away.
    pub(super) fn cursor_near(&self, segment: &Segment, offset: Offset) -> Result<BatchCursor, LogError> {
        let entry = segment.floor_of_offset(self.location(), offset)?;
        Ok(self.cursor_at(segment, entry)?.with_window(SKIP_WINDOW_BYTES))
    }

    /// Returns a cursor over a segment's batches, from one of its index entries on.
    pub(super) fn cursor_at(&self, segment: &Segment, entry: IndexEntry) -> Result<BatchCursor, LogError> {
        let file = segment.open(self.location())?;
        let info = segment.info();
        let cursor = BatchCursor::new(file, segment.log_path(self.dir()), segment.position_of(entry), info.bytes);
        Ok(cursor.ending_at(info.next_offset))
    }
}
