//! Reads a range of a partition's batches, for the parts of the broker that look at records themselves.

use std::ops::Range;

use bytes::Bytes;
use streamkeeper_base::types::Offset;
use streamkeeper_batch::BatchHeader;
use streamkeeper_platform::budget::in_place;

use super::aborted::AbortedTxn;
use super::error::ReadError;
use super::partition::PartitionLog;
use super::read_limit::{ReadBatches, ReadLimit};

/// The batches of one read. There is at least one, and all are complete.
pub struct LogChunk {
    pub bytes: Bytes,
    /// The offset after the last batch.
    pub next_offset: Offset,
    aborted: Vec<AbortedTxn>,
}

/// A batch of a [`LogChunk`].
pub struct StoredBatch<'a> {
    pub header: BatchHeader,
    /// The entire batch, including the header.
    pub bytes: &'a [u8],
    pub is_aborted: bool,
}

impl PartitionLog {
    /// Reads the batches in `offsets`, `max_bytes` or one batch at a time. The first batch may start before the range. The
    /// iteration ends at the high watermark, at a batch that extends past the range, or after an error.
    ///
    /// A task may call this, because its worker thread is replaced while it waits for the disk.
    pub fn chunks(
        &self,
        offsets: Range<Offset>,
        max_bytes: usize,
    ) -> impl Iterator<Item = Result<LogChunk, ReadError>> {
        let mut next = Some(offsets.start);
        std::iter::from_fn(move || {
            let from = next.take().filter(|from| *from < offsets.end)?;
            let chunk = self.read_chunk(from, max_bytes, offsets.end).transpose()?;
            next = chunk.as_ref().ok().map(|chunk| chunk.next_offset);
            Some(chunk)
        })
    }

    fn read_chunk(&self, from: Offset, max_bytes: usize, end: Offset) -> Result<Option<LogChunk>, ReadError> {
        let limit = ReadLimit { max_bytes, at_least_one: true, allow_partial: false };
        let ReadBatches { bytes, next_offset, .. } = match self.read_from_memory(from, limit, end)? {
            Some(read) => read,
            None => in_place(true, || self.read(from, limit, end))?,
        };
        Ok((next_offset > from).then(|| LogChunk { bytes, next_offset, aborted: self.aborted_txns(from, next_offset) }))
    }
}

impl LogChunk {
    pub fn batches(&self) -> impl Iterator<Item = StoredBatch<'_>> {
        streamkeeper_batch::split(&self.bytes).map(|batch| {
            let (header, bytes) = batch.expect("the read has returned only complete, valid batches");
            let is_aborted = self.aborted.iter().any(|txn| txn.contains(&header));
            StoredBatch { header, bytes, is_aborted }
        })
    }

    /// The batches that are neither transaction markers nor aborted.
    pub fn visible_batches(&self) -> impl Iterator<Item = StoredBatch<'_>> {
        self.batches().filter(|batch| !batch.header.attributes.is_control() && !batch.is_aborted)
    }
}
