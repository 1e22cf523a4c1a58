//! Reads and writes a single record: length, attributes, timestamp delta, offset delta, key, value and headers.

use streamkeeper_base::types::TimestampMs;

use super::varint::{ByteSource, read_varint, read_varlong, write_varlong};
use super::{BatchError, FieldKind};

/// The key of the control record that ends a transaction: the version and the marker type, two bytes each.
#[doc(hidden)]
pub fn transaction_marker_key(is_commit: bool) -> [u8; 4] {
    [0, 0, 0, u8::from(is_commit)]
}

/// A record that borrows from the bytes of its batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// The record's offset relative to the batch's base offset.
    pub offset_delta: i32,
    /// The record's timestamp, or the append time if the batch uses `LogAppendTime`.
    pub timestamp: TimestampMs,
    /// The key, if any.
    pub key: Option<&'a [u8]>,
    /// The value, or `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// The record's headers.
    pub headers: Headers<'a>,
}

/// An iterator that parses a record's headers lazily.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headers<'a> {
    pub(super) count: u32,
    pub(super) bytes: &'a [u8],
}

impl Headers<'_> {
    /// The number of remaining headers.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.count
    }

    /// Whether no headers remain.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }
}

impl<'a> Iterator for Headers<'a> {
    type Item = (&'a [u8], Option<&'a [u8]>);

    fn next(&mut self) -> Option<Self::Item> {
        self.count = self.count.checked_sub(1)?;
        read_header(&mut self.bytes).ok()
    }
}

/// A parsed record. `B` is a slice if the input keeps field contents, and `()` otherwise.
pub(super) struct ParsedRecord<B> {
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) key: Option<B>,
    pub(super) value: Option<B>,
    pub(super) header_count: u32,
    /// The size of the headers, which are the last bytes of the record.
    pub(super) headers_len: usize,
}

/// Parses one record and checks that its fields fill exactly its declared length.
pub(super) fn parse_record<I: ByteSource>(
    input: &mut I,
    record_bytes_max: usize,
) -> Result<ParsedRecord<I::Bytes>, BatchError> {
    let size = read_varint(input)?;
    let size = usize::try_from(size).map_err(|_| BatchError::MalformedRecord("a negative length"))?;
    if size > record_bytes_max {
        return Err(BatchError::RecordTooLarge { size, max: record_bytes_max });
    }

    let mut body = RecordBody { input, remaining: size };
    // Record attributes are unused. As in Kafka, any value is accepted.
    let _attributes = body.byte()?;
    let timestamp_delta = read_varlong(&mut body)?;
    let offset_delta = read_varint(&mut body)?;
    let key = read_nullable(&mut body, FieldKind::Key)?;
    let value = read_nullable(&mut body, FieldKind::Value)?;

    let header_count = read_varint(&mut body)?;
    let header_count =
        u32::try_from(header_count).map_err(|_| BatchError::MalformedRecord("a negative number of headers"))?;
    let headers_len = body.remaining;
    body.input.count_item()?;
    for _ in 0..header_count {
        // A header takes at least two bytes, so an inflated count fails as soon as the record's bytes run out.
        read_header(&mut body)?;
        body.input.count_item()?;
    }
    if body.remaining > 0 {
        return Err(BatchError::MalformedRecord("trailing bytes after the last header"));
    }
    Ok(ParsedRecord { timestamp_delta, offset_delta, key, value, header_count, headers_len })
}

fn read_header<I: ByteSource>(input: &mut I) -> Result<(I::Bytes, Option<I::Bytes>), BatchError> {
    let key_len = read_varint(input)?;
    let key_len = usize::try_from(key_len).map_err(|_| BatchError::MalformedRecord("a header without a key"))?;
    let key = input.bytes(FieldKind::HeaderKey, key_len)?;
    Ok((key, read_nullable(input, FieldKind::HeaderValue)?))
}

/// Reads a length-prefixed field. As in Kafka, any negative length means null.
fn read_nullable<I: ByteSource>(input: &mut I, kind: FieldKind) -> Result<Option<I::Bytes>, BatchError> {
    let len = read_varint(input)?;
    let Ok(len) = usize::try_from(len) else { return Ok(None) };
    input.bytes(kind, len).map(Some)
}

/// An input limited to one record. Reading past the declared length is an error.
struct RecordBody<'i, I> {
    input: &'i mut I,
    remaining: usize,
}

impl<I> RecordBody<'_, I> {
    fn consume(&mut self, len: usize) -> Result<(), BatchError> {
        self.remaining =
            self.remaining.checked_sub(len).ok_or(BatchError::MalformedRecord("a field longer than its record"))?;
        Ok(())
    }
}

impl<I: ByteSource> ByteSource for RecordBody<'_, I> {
    type Bytes = I::Bytes;

    fn byte(&mut self) -> Result<u8, BatchError> {
        self.consume(1)?;
        self.input.byte()
    }

    fn bytes(&mut self, kind: FieldKind, len: usize) -> Result<I::Bytes, BatchError> {
        self.consume(len)?;
        self.input.bytes(kind, len)
    }

    fn is_at_end(&mut self) -> Result<bool, BatchError> {
        Ok(self.remaining == 0)
    }
}

/// The fields of a record to write.
pub(super) struct RecordFields<'a> {
    pub(super) timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
    pub(super) headers: &'a [(&'a [u8], Option<&'a [u8]>)],
}

/// Writes one record. `scratch` is a reusable buffer.
pub(super) fn write(fields: &RecordFields<'_>, scratch: &mut Vec<u8>, out: &mut Vec<u8>) -> Result<(), BatchError> {
    scratch.clear();
    // The record's attributes, which are unused.
    scratch.push(0);
    write_varlong(scratch, fields.timestamp_delta);
    write_varlong(scratch, i64::from(fields.offset_delta));
    write_nullable(scratch, fields.key)?;
    write_nullable(scratch, fields.value)?;
    write_varlong(scratch, i64::from(len_i32(fields.headers.len())?));
    for (key, value) in fields.headers {
        write_nullable(scratch, Some(key))?;
        write_nullable(scratch, *value)?;
    }
    write_varlong(out, i64::from(len_i32(scratch.len())?));
    out.extend_from_slice(scratch);
    Ok(())
}

fn write_nullable(out: &mut Vec<u8>, bytes: Option<&[u8]>) -> Result<(), BatchError> {
    let Some(bytes) = bytes else {
        write_varlong(out, -1);
        return Ok(());
    };
    write_varlong(out, i64::from(len_i32(bytes.len())?));
    out.extend_from_slice(bytes);
    Ok(())
}

fn len_i32(len: usize) -> Result<i32, BatchError> {
    i32::try_from(len).map_err(|_| BatchError::Unrepresentable("a record of more than 2 GiB"))
}
