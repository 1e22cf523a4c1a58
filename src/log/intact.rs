//! Iterates over the readable batches of a segment file that may be corrupt.
//!
//! A record's contents can also look like a batch, so a valid checksum alone does not identify one. After an unreadable
//! batch, the next position comes from that batch's header, from the index, or else from a search for a run of batches
//! that no record could contain.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use streamkeeper_base::types::Offset;
use streamkeeper_batch::BatchHeader;
use streamkeeper_storage::disk::{Disk, DiskFile, OpenMode};

use super::batch::{BatchPosition, BatchSpan, HEADER_BYTES};
use super::cursor::{BatchCursor, WINDOW_BYTES, unobserved};
use super::error::LogError;
use super::index;

/// Twice the default limit on the size of a batch. A run of batches this long is assumed to be real, because it is too
/// long to be the contents of a record.
const LARGE_BYTES: u64 = 2 << 20;

/// A batch with the offsets that it covers.
pub type IntactBatch = (Range<Offset>, Vec<u8>);

pub struct IntactBatches {
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    bytes: u64,
    offsets: Range<Offset>,
    /// The position after the last batch that was returned.
    next: BatchPosition,
    /// The batch positions from the index, in order.
    indexed: Vec<BatchPosition>,
}

impl IntactBatches {
    /// Opens a segment that should cover `offsets` in its first `bytes`.
    pub(crate) fn open(disk: &dyn Disk, path: PathBuf, bytes: u64, offsets: Range<Offset>) -> Result<Self, LogError> {
        let file = disk.open(&path, OpenMode::Read).map_err(LogError::io("open", &path))?;
        Self::of(file, path, bytes, offsets)
    }

    /// Like [`IntactBatches::open`], for a file that is open.
    pub fn of(file: Arc<dyn DiskFile>, path: PathBuf, bytes: u64, offsets: Range<Offset>) -> Result<Self, LogError> {
        let bytes = file.len().map_err(LogError::io("read", &path))?.min(bytes);
        let next = BatchPosition { position: 0, offset: offsets.start };
        Ok(Self { path, file, bytes, next, offsets, indexed: Vec::new() })
    }

    /// Uses the first of these index files that is intact.
    pub(super) fn with_index(mut self, disk: &dyn Disk, paths: &[PathBuf]) -> Self {
        let Some((_, entries)) = paths.iter().find_map(|path| index::load(disk, path)) else { return self };
        for entry in entries {
            let offset = Offset(self.offsets.start.0.saturating_add(i64::from(entry.relative_offset)));
            self.indexed.push(BatchPosition { position: u64::from(entry.position), offset });
        }
        self
    }

    /// Returns the next readable batch. Any offsets between the previous batch and this one are lost.
    pub fn next(&mut self) -> Result<Option<IntactBatch>, LogError> {
        let mut start = self.next;
        while start.offset < self.offsets.end {
            if let Some((position, (offsets, batch))) = self.follow(start)? {
                self.next = BatchPosition { position: position + batch.len() as u64, offset: offsets.end };
                return Ok(Some((offsets, batch)));
            }
            let Some(found) = self.search(start)? else { break };
            start = found;
        }
        Ok(None)
    }

    /// Follows the headers and the index from `start` to the first readable batch. Returns its position and the batch.
    fn follow(&self, start: BatchPosition) -> Result<Option<(u64, IntactBatch)>, LogError> {
        let mut candidate = Some(start);
        while let Some(current) = candidate {
            if let Some(batch) = self.read_batch(current)? {
                return Ok(Some((current.position, batch)));
            }
            let header = self.read(current.position, HEADER_BYTES)?;
            let following = position_after(current, &header);
            let next_entry = self.indexed.partition_point(|entry| entry.position <= current.position);
            let indexed = self.indexed.get(next_entry).copied();
            // Skip the unreadable batch. Its header may be corrupt, whereas the index has a checksum, so follow the
            // header only if it leads to a position before the next index entry.
            candidate = match (indexed, following) {
                (Some(indexed), Some(following)) if following.position < indexed.position => Some(following),
                (indexed, following) => indexed.or(following),
            };
        }
        Ok(None)
    }

    /// A cursor that reads no more than the header or the batch that it is asked for.
    fn cursor(&self, start: BatchPosition) -> BatchCursor {
        BatchCursor::new(Arc::clone(&self.file), self.path.clone(), start, self.bytes).with_window(HEADER_BYTES)
    }

    /// Returns the batch at `start`, if it is intact.
    fn read_batch(&self, start: BatchPosition) -> Result<Option<IntactBatch>, LogError> {
        let mut cursor = self.cursor(start);
        let end = match cursor.next_batch(&unobserved) {
            Ok(Some(batch)) if batch.span.next_offset <= self.offsets.end => batch.span.next_offset,
            Ok(_) | Err(LogError::Corrupt { .. }) => return Ok(None),
            Err(error) => return Err(error),
        };
        Ok(Some((start.offset..end, cursor.into_window())))
    }

    /// Finds the first run of valid headers after `corrupt` that reaches the end of the segment or spans
    /// [`LARGE_BYTES`]. Returns the start of that run.
    fn search(&self, corrupt: BatchPosition) -> Result<Option<BatchPosition>, LogError> {
        let mut position = corrupt.position + 1;
        while let Some(candidate) = self.find_header(position, corrupt.offset)? {
            let mut cursor = self.cursor(candidate);
            // The position of the run's last batch. If the run breaks off, that batch's length may be wrong, so the
            // search resumes inside it.
            let mut last = candidate.position;
            loop {
                match cursor.next() {
                    Ok(Some((at, _))) if at - candidate.position >= LARGE_BYTES => return Ok(Some(candidate)),
                    Ok(Some((at, _))) => last = at,
                    Ok(None) if cursor.offset() >= self.offsets.end => return Ok(Some(candidate)),
                    Ok(None) | Err(LogError::Corrupt { .. }) => break,
                    Err(error) => return Err(error),
                }
            }
            position = last + 1;
        }
        Ok(None)
    }

    /// Searches from `position` on for bytes that could be a batch header with a base offset above `after`.
    fn find_header(&self, mut position: u64, after: Offset) -> Result<Option<BatchPosition>, LogError> {
        let is_in_range = |span: &BatchSpan| span.base_offset > after && span.base_offset < self.offsets.end;
        while position + HEADER_BYTES as u64 <= self.bytes {
            for header in self.read(position, WINDOW_BYTES)?.windows(HEADER_BYTES) {
                if let Ok(span) = BatchSpan::parse(header)
                    && is_in_range(&span)
                {
                    return Ok(Some(BatchPosition { position, offset: span.base_offset }));
                }
                position += 1;
            }
        }
        Ok(None)
    }

    /// Reads up to `bytes_max` bytes at `position`.
    fn read(&self, position: u64, bytes_max: usize) -> Result<Vec<u8>, LogError> {
        let remaining = usize::try_from(self.bytes.saturating_sub(position)).unwrap_or(usize::MAX);
        let mut data = vec![0; remaining.min(bytes_max)];
        if !data.is_empty() {
            self.file.read_exact_at(&mut data, position).map_err(LogError::io("read", &self.path))?;
        }
        Ok(data)
    }
}

/// Computes the position of the next batch, assuming that `header` is correct.
fn position_after(current: BatchPosition, header: &[u8]) -> Option<BatchPosition> {
    let header = BatchHeader::parse(header).ok()?;
    let offset_count = i64::from(header.last_offset_delta) + 1;
    if offset_count <= 0 {
        return None;
    }
    Some(BatchPosition {
        position: current.position.checked_add(header.total_len() as u64)?,
        offset: Offset(current.offset.0.checked_add(offset_count)?),
    })
}
