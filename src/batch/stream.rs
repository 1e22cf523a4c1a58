//! Reads the records of a batch within the memory budget. Fields are delivered in chunks, so a record need not fit in
//! memory.

use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_platform::budget::{Budget, Purpose, Reservation};

use super::iter::RecordCursor;
use super::record::parse_record;
use super::varint::{ByteSource, FieldKind, Stream};
use super::{BatchError, BatchHeader, Compression};
use crate::compression::Codec;

/// A part of a field. An empty field has one empty chunk, and a null field has none.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct Chunk<'a> {
    pub kind: FieldKind,
    /// The declared length of the whole field.
    pub field_len: usize,
    /// Whether the field starts with this chunk.
    pub is_first: bool,
    pub bytes: &'a [u8],
}

/// A record without its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct RecordInfo {
    pub offset: Offset,
    pub timestamp: TimestampMs,
    pub has_key: bool,
    pub is_tombstone: bool,
    pub header_count: u32,
}

/// Streams the records of one batch. It holds a [`Purpose::Decompression`] reservation, so its owner must not block.
#[doc(hidden)]
pub struct RecordStream<'a> {
    base_offset: Offset,
    cursor: RecordCursor,
    stream: Stream<'a>,
    _memory: Option<Reservation>,
}

impl<'a> RecordStream<'a> {
    /// Starts streaming `batch`, a complete batch that starts with `header`. Blocks until the memory that the codec
    /// needs is available.
    pub fn new(header: &BatchHeader, batch: &'a [u8], budget: &Budget) -> Result<Self, BatchError> {
        let codec = header.attributes.compression()?;
        let payload = header.payload(batch)?;
        let memory = reserve(budget, codec, payload, 0)?;
        let stream = Stream::new(codec, payload, usize::MAX)?;
        Ok(Self { base_offset: header.base_offset, cursor: RecordCursor::new(header), stream, _memory: memory })
    }

    /// Calls `visit` with each chunk of the next record, then returns the record's metadata.
    pub fn next(&mut self, visit: impl FnMut(Chunk<'_>)) -> Result<Option<RecordInfo>, BatchError> {
        let base_offset = self.base_offset;
        let mut input = VisitingInput { stream: &mut self.stream, visit };
        let record = self.cursor.step(&mut input, |cursor, input| {
            let parsed = parse_record(input, usize::MAX)?;
            Ok(RecordInfo {
                offset: Offset(base_offset.0.saturating_add(parsed.offset_delta.into())),
                timestamp: cursor.timestamp(parsed.timestamp_delta),
                has_key: parsed.key.is_some(),
                is_tombstone: parsed.value.is_none(),
                header_count: parsed.header_count,
            })
        });
        record.transpose()
    }

    /// How many bytes have been decompressed so far.
    pub fn bytes_read(&self) -> usize {
        self.stream.bytes_read()
    }
}

/// Reserves the memory to decompress `payload`, plus `extra` bytes. Returns `None` if no memory is needed.
///
/// `extra` does not count against the per-operation limit, so any batch that passed validation can also be rewritten.
pub(super) fn reserve(
    budget: &Budget,
    codec: Compression,
    payload: &[u8],
    extra: usize,
) -> Result<Option<Reservation>, BatchError> {
    let bytes = decoder_bytes_within(budget, codec, payload)?.saturating_add(extra);
    if bytes == 0 {
        return Ok(None);
    }
    Ok(Some(budget.pool(Purpose::Decompression).reserve_sync(bytes)))
}

/// The memory to decompress `payload`. Fails if it exceeds the per-operation limit.
pub(super) fn decoder_bytes_within(budget: &Budget, codec: Compression, payload: &[u8]) -> Result<usize, BatchError> {
    let needed = codec.decoder_bytes(payload);
    let max = budget.operation_bytes_max();
    if needed > max {
        return Err(BatchError::MemoryLimit { needed, max });
    }
    Ok(needed)
}

struct VisitingInput<'s, 'a, F> {
    stream: &'s mut Stream<'a>,
    visit: F,
}

impl<F: FnMut(Chunk<'_>)> ByteSource for VisitingInput<'_, '_, F> {
    type Bytes = ();

    fn byte(&mut self) -> Result<u8, BatchError> {
        self.stream.byte()
    }

    fn bytes(&mut self, kind: FieldKind, field_len: usize) -> Result<(), BatchError> {
        if field_len == 0 {
            (self.visit)(Chunk { kind, field_len, is_first: true, bytes: &[] });
        }
        let mut is_first = true;
        self.stream.chunks(field_len, |bytes| {
            (self.visit)(Chunk { kind, field_len, is_first, bytes });
            is_first = false;
        })
    }

    fn is_at_end(&mut self) -> Result<bool, BatchError> {
        self.stream.is_at_end()
    }
}
