//! Iterators over the records of a batch.

use std::borrow::Cow;

use streamkeeper_base::types::TimestampMs;

use super::record::{Headers, Record, parse_record};
use super::varint::{ByteSource, Stream};
use super::{BatchError, BatchHeader, TimestampType};
use crate::compression::Codec;

/// Decompresses the records of a complete batch, for use with [`RecordIter`]. Memory is allocated only as output is
/// produced.
///
/// # Errors
/// [`BatchError`] if the batch is truncated, or its records cannot be decompressed or decompress to more than `max`
/// bytes.
pub fn records<'a>(header: &BatchHeader, batch: &'a [u8], max: usize) -> Result<Cow<'a, [u8]>, BatchError> {
    let codec = header.attributes.compression()?;
    let payload = header.payload(batch)?;
    codec.decompress(payload, max)
}

/// An iterator's position in a batch, and the header fields needed to compute record timestamps.
pub(super) struct RecordCursor {
    record_count: i32,
    records_left: i32,
    base_timestamp: i64,
    log_append_time: Option<TimestampMs>,
    /// Set at the end of the batch and after an error.
    is_done: bool,
}

impl RecordCursor {
    pub(super) fn new(header: &BatchHeader) -> Self {
        let log_append_time = match header.attributes.timestamp_type() {
            TimestampType::CreateTime => None,
            TimestampType::LogAppendTime => Some(header.max_timestamp),
        };
        Self {
            record_count: header.record_count,
            records_left: header.record_count,
            base_timestamp: header.base_timestamp.0,
            log_append_time,
            is_done: false,
        }
    }

    /// Reads the next record with `read`. After the last record, checks that no bytes remain. Returns `None` at the end
    /// of the batch and on every call after an error.
    pub(super) fn step<I: ByteSource, R>(
        &mut self,
        input: &mut I,
        read: impl FnOnce(&Self, &mut I) -> Result<R, BatchError>,
    ) -> Option<Result<R, BatchError>> {
        if self.is_done {
            return None;
        }
        let result = if self.records_left > 0 {
            self.records_left -= 1;
            Some(read(self, input).map_err(|error| match error {
                BatchError::Truncated => BatchError::WrongCount(self.record_count),
                other => other,
            }))
        } else {
            match input.is_at_end() {
                Ok(true) => None,
                Ok(false) => Some(Err(BatchError::WrongCount(self.record_count))),
                Err(error) => Some(Err(error)),
            }
        };
        self.is_done = !matches!(result, Some(Ok(_)));
        result
    }

    pub(super) fn timestamp(&self, delta: i64) -> TimestampMs {
        // Wrap on overflow, as Java does. Validation then checks the bounds of the wrapped timestamp.
        self.log_append_time.unwrap_or(TimestampMs(self.base_timestamp.wrapping_add(delta)))
    }
}

/// Iterates over the decompressed records of a batch. Iteration stops after the first error. A record count that
/// differs from the header's is an error.
pub struct RecordIter<'a> {
    cursor: RecordCursor,
    bytes: &'a [u8],
}

impl<'a> RecordIter<'a> {
    /// Creates an iterator over `bytes`, the output of [`records`] for the batch with this header.
    #[must_use]
    #[doc(hidden)]
    pub fn new(header: &BatchHeader, bytes: &'a [u8]) -> Self {
        Self { cursor: RecordCursor::new(header), bytes }
    }
}

impl<'a> Iterator for RecordIter<'a> {
    type Item = Result<Record<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.cursor.step(&mut self.bytes, |cursor, bytes| {
            let record_start = *bytes;
            let parsed = parse_record(bytes, usize::MAX)?;
            let headers_end = record_start.len() - bytes.len();
            let headers = record_start.get(headers_end - parsed.headers_len..headers_end).unwrap_or_default();
            Ok(Record {
                offset_delta: parsed.offset_delta,
                timestamp: cursor.timestamp(parsed.timestamp_delta),
                key: parsed.key,
                value: parsed.value,
                headers: Headers { count: parsed.header_count, bytes: headers },
            })
        })
    }
}

/// A record's metadata, without its key, value or headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordShape {
    /// The record's offset relative to the batch's base offset.
    pub offset_delta: i32,
    /// The record's timestamp, or the append time if the batch uses `LogAppendTime`.
    pub timestamp: TimestampMs,
    /// Whether the record has a key.
    pub has_key: bool,
}

/// Scans the records of a batch while decompressing it. Memory use does not depend on record size. Errors are reported
/// as by [`RecordIter`].
pub struct RecordShapes<'a> {
    cursor: RecordCursor,
    input: ShapeInput<'a>,
}

enum ShapeInput<'a> {
    /// Parsing a slice is several times as fast as parsing a stream.
    Uncompressed(&'a [u8]),
    Compressed {
        stream: Stream<'a>,
        record_bytes_max: usize,
    },
}

impl<'a> RecordShapes<'a> {
    /// Starts scanning `batch`, a complete batch that starts with `header`. For a compressed batch, `max` limits the
    /// total decompressed size and `record_bytes_max` the size of each record.
    ///
    /// # Errors
    /// [`BatchError`] if the batch is truncated or its decoder cannot be initialized.
    #[doc(hidden)]
    pub fn new(header: &BatchHeader, batch: &'a [u8], max: usize, record_bytes_max: usize) -> Result<Self, BatchError> {
        let codec = header.attributes.compression()?;
        let payload = header.payload(batch)?;
        // An uncompressed payload is already in memory, so the limits do not apply.
        let input = if codec.is_none() {
            ShapeInput::Uncompressed(payload)
        } else {
            ShapeInput::Compressed { stream: Stream::new(codec, payload, max)?, record_bytes_max }
        };
        Ok(Self { cursor: RecordCursor::new(header), input })
    }

    /// Limits the number of records and headers in a compressed batch.
    pub(super) fn limit_items(&mut self, max: usize) {
        if let ShapeInput::Compressed { stream, .. } = &mut self.input {
            stream.items_max = max;
        }
    }

    /// How many bytes, and how many records and headers, have been decompressed so far.
    pub(super) fn decompressed(&self) -> (usize, usize) {
        match &self.input {
            ShapeInput::Uncompressed(_) => (0, 0),
            ShapeInput::Compressed { stream, .. } => (stream.bytes_read(), stream.item_count),
        }
    }
}

impl Iterator for RecordShapes<'_> {
    type Item = Result<RecordShape, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        match &mut self.input {
            ShapeInput::Uncompressed(bytes) => next_shape(&mut self.cursor, bytes, usize::MAX),
            ShapeInput::Compressed { stream, record_bytes_max } => {
                next_shape(&mut self.cursor, stream, *record_bytes_max)
            }
        }
    }
}

fn next_shape(
    cursor: &mut RecordCursor,
    input: &mut impl ByteSource,
    record_bytes_max: usize,
) -> Option<Result<RecordShape, BatchError>> {
    cursor.step(input, |cursor, input| {
        let parsed = parse_record(input, record_bytes_max)?;
        Ok(RecordShape {
            offset_delta: parsed.offset_delta,
            timestamp: cursor.timestamp(parsed.timestamp_delta),
            has_key: parsed.key.is_some(),
        })
    })
}
