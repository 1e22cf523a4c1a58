//! Reads batches from the tail cache if it has them, and otherwise from a segment file.
//!
//! A read returns complete batches, optionally followed by a partial batch that fills the size limit. A read from disk
//! never spans segments. The first batch may start before the requested offset, in which case clients skip its leading
//! records.

use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::Offset;
use streamkeeper_storage::disk::DiskFile;

use super::batch::{BatchSpan, HEADER_BYTES, HeaderWalk, TRUSTED_BYTES_MAX, crc_in_file_is_valid, crc_is_valid};
use super::error::{LogError, ReadError, try_alloc_buffer};
use super::partition::PartitionLog;
use super::read_limit::{READ_BYTES_MAX, ReadBatches, ReadLimit};
use super::segment::Segment;

/// The typical distance from an index entry to the target batch.
pub(super) const SKIP_WINDOW_BYTES: usize = 4096 + HEADER_BYTES;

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
        segment: &Arc<Segment>,
        offset: Offset,
        limit: ReadLimit,
        end: Offset,
        edit: &dyn Fn(&mut [u8]),
    ) -> Result<ReadBatches, LogError> {
        let file = segment.open(self.location())?;
        let segment_bytes = segment.info().bytes;
        let (position, first) = self.find_batch(segment, &file, offset)?;
        if first.next_offset > end {
            // The log's bounds always lie on batch boundaries. So either the caller's bound is inside a batch or the
            // header is corrupt. Verify the checksum to rule out corruption.
            self.read_batch(segment, &file, position, &first)?;
            return Ok(ReadBatches::empty(offset));
        }

        let first_bytes = first.bytes as usize;
        if !limit.admits(0, first_bytes) {
            return Ok(ReadBatches::too_large(offset, first_bytes));
        }

        let remaining = usize::try_from(segment_bytes.saturating_sub(position)).unwrap_or(usize::MAX);
        let chunk_bytes = limit.max_bytes.min(READ_BYTES_MAX).max(first_bytes).min(remaining);
        let path = segment.log_path(self.dir());
        let buffers = &self.location().shared.read_buffers;
        let mut chunk = buffers.take(chunk_bytes, &path)?;
        file.read_exact_at(&mut chunk, position).map_err(LogError::io("read", &path))?;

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
                reason = "the batch has an unexpected base offset";
                break;
            }
            if !crc_is_valid(batch) {
                reason = "the checksum of the batch is wrong";
                break;
            }
            complete_bytes += bytes;
            next_offset = span.next_offset;
        }

        if complete_bytes == 0 {
            return Err(LogError::Corrupt { path, offset: first.base_offset, position, reason });
        }
        let used = complete_bytes + partial_bytes;
        edit(chunk.get_mut(..used).expect("the batches are part of the chunk"));
        Ok(ReadBatches::new(buffers.freeze(chunk, used), next_offset))
    }

    /// Returns the position and span of the batch that contains `offset`, which must be in the segment.
    pub(super) fn find_batch(
        &self,
        segment: &Segment,
        file: &Arc<dyn DiskFile>,
        offset: Offset,
    ) -> Result<(u64, BatchSpan), LogError> {
        let entry = segment.floor_of_offset(self.location(), offset)?;
        let start = segment.position_of(entry);
        let end = segment.info().bytes;
        let mut walk = HeaderWalk::new(Arc::clone(file), start.position, start.offset, end, SKIP_WINDOW_BYTES);
        loop {
            let next = walk.next().map_err(|error| error.in_file(&segment.log_path(self.dir())))?;
            match next {
                Some((_, span)) if span.next_offset <= offset => {}
                Some((position, span)) => {
                    // A valid header after the batch confirms its length, which saves reading the batch twice.
                    if span.bytes as usize > TRUSTED_BYTES_MAX && walk.next().is_err() {
                        self.verify_in_file(segment, &**file, position, &span)?;
                    }
                    return Ok((position, span));
                }
                None => {
                    // Offsets have no gaps, so the walk can only end before `offset` if a corrupt header understates
                    // its batch's offset range.
                    let path = segment.log_path(self.dir());
                    let position = walk.position();
                    let reason = "the last batch ends too early";
                    return Err(LogError::Corrupt { path, offset: walk.offset(), position, reason });
                }
            }
        }
    }

    /// Verifies a batch's checksum without a buffer of its size.
    fn verify_in_file(
        &self,
        segment: &Segment,
        file: &dyn DiskFile,
        position: u64,
        span: &BatchSpan,
    ) -> Result<(), LogError> {
        let path = segment.log_path(self.dir());
        let is_valid =
            crc_in_file_is_valid(file, position, span.bytes as usize).map_err(LogError::io("read", &path))?;
        if !is_valid {
            let reason = "the checksum of the batch is wrong";
            return Err(LogError::Corrupt { path, offset: span.base_offset, position, reason });
        }
        Ok(())
    }

    /// Reads and verifies one complete batch.
    pub(super) fn read_batch(
        &self,
        segment: &Segment,
        file: &Arc<dyn DiskFile>,
        position: u64,
        span: &BatchSpan,
    ) -> Result<Bytes, LogError> {
        if span.bytes as usize > TRUSTED_BYTES_MAX {
            self.verify_in_file(segment, &**file, position, span)?;
        }
        let path = segment.log_path(self.dir());
        let mut batch = try_alloc_buffer(span.bytes as usize, &path)?;
        file.read_exact_at(&mut batch, position).map_err(LogError::io("read", &path))?;
        if BatchSpan::parse(&batch).ok() != Some(*span) || !crc_is_valid(&batch) {
            let reason = "the checksum of the batch is wrong";
            return Err(LogError::Corrupt { path, offset: span.base_offset, position, reason });
        }
        Ok(batch.into())
    }
}
