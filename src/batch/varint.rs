//! Kafka's variable-length integers (zigzag encoding, seven bits per byte), and the byte sources for record parsing.

use std::io::BufRead;

use super::{BatchError, Compression};
use crate::compression::Codec;

/// The variable-length fields of a record, in storage order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum FieldKind {
    Key,
    Value,
    HeaderKey,
    HeaderValue,
}

/// A source of record bytes: a slice or a decompressor.
pub(super) trait ByteSource {
    /// The result of reading a field: a slice, or `()` if the source discards field contents.
    type Bytes;

    /// Reads the next byte.
    fn byte(&mut self) -> Result<u8, BatchError>;

    /// Reads a field of `len` bytes.
    fn bytes(&mut self, kind: FieldKind, len: usize) -> Result<Self::Bytes, BatchError>;

    /// Whether the source is exhausted.
    fn is_at_end(&mut self) -> Result<bool, BatchError>;

    /// Counts a record or a header against the source's limit, if it has one.
    fn count_item(&mut self) -> Result<(), BatchError> {
        Ok(())
    }
}

impl<'a> ByteSource for &'a [u8] {
    type Bytes = &'a [u8];

    fn byte(&mut self) -> Result<u8, BatchError> {
        let (first, rest) = self.split_first().ok_or(BatchError::Truncated)?;
        *self = rest;
        Ok(*first)
    }

    fn bytes(&mut self, _: FieldKind, len: usize) -> Result<&'a [u8], BatchError> {
        let (taken, rest) = self.split_at_checked(len).ok_or(BatchError::Truncated)?;
        *self = rest;
        Ok(taken)
    }

    fn is_at_end(&mut self) -> Result<bool, BatchError> {
        Ok(self.is_empty())
    }
}

/// Streams decompressed bytes without keeping them. Reading more than `max` bytes is an error.
pub(super) struct Stream<'a> {
    reader: Box<dyn BufRead + 'a>,
    codec: Compression,
    max: usize,
    remaining: usize,
    /// The number of records and headers so far.
    pub(super) item_count: usize,
    pub(super) items_max: usize,
}

impl<'a> Stream<'a> {
    pub(super) fn new(codec: Compression, payload: &'a [u8], max: usize) -> Result<Self, BatchError> {
        Ok(Self {
            reader: codec.reader(payload, max)?,
            codec,
            max,
            remaining: max,
            item_count: 0,
            items_max: usize::MAX,
        })
    }

    pub(super) fn bytes_read(&self) -> usize {
        self.max - self.remaining
    }

    /// Consumes `len` bytes, calling `visit` with each chunk as it is decompressed.
    pub(super) fn chunks(&mut self, mut len: usize, mut visit: impl FnMut(&[u8])) -> Result<(), BatchError> {
        while len > 0 {
            let buffered = self.fill()?;
            let chunk = buffered.get(..len).unwrap_or(buffered);
            let chunk_len = chunk.len();
            if chunk_len == 0 {
                return Err(BatchError::Truncated);
            }
            visit(chunk);
            self.consume(chunk_len)?;
            len -= chunk_len;
        }
        Ok(())
    }

    pub(super) fn fill(&mut self) -> Result<&[u8], BatchError> {
        let codec = self.codec;
        let max = self.max;
        self.reader.fill_buf().map_err(|error| codec.error(&error, max))
    }

    pub(super) fn consume(&mut self, len: usize) -> Result<(), BatchError> {
        self.remaining = self.remaining.checked_sub(len).ok_or(BatchError::DecompressedTooLarge { max: self.max })?;
        self.reader.consume(len);
        Ok(())
    }
}

impl ByteSource for Stream<'_> {
    type Bytes = ();

    fn byte(&mut self) -> Result<u8, BatchError> {
        let byte = *self.fill()?.first().ok_or(BatchError::Truncated)?;
        self.consume(1)?;
        Ok(byte)
    }

    fn bytes(&mut self, _: FieldKind, len: usize) -> Result<(), BatchError> {
        self.chunks(len, |_| ())
    }

    fn is_at_end(&mut self) -> Result<bool, BatchError> {
        Ok(self.fill()?.is_empty())
    }

    fn count_item(&mut self) -> Result<(), BatchError> {
        self.item_count = self.item_count.saturating_add(1);
        if self.item_count > self.items_max { Err(BatchError::TooManyItems { max: self.items_max }) } else { Ok(()) }
    }
}

/// Reads an i32 of at most five bytes. As in Kafka, bits that do not fit are dropped.
pub(super) fn read_varint(input: &mut impl ByteSource) -> Result<i32, BatchError> {
    let mut bits = 0u32;
    for shift in (0..32).step_by(7) {
        let byte = input.byte()?;
        bits |= u32::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok((bits >> 1).cast_signed() ^ -((bits & 1).cast_signed()));
        }
    }
    Err(BatchError::MalformedRecord("a varint of more than five bytes"))
}

/// Reads an i64 of at most ten bytes.
pub(super) fn read_varlong(input: &mut impl ByteSource) -> Result<i64, BatchError> {
    let mut bits = 0u64;
    for shift in (0..64).step_by(7) {
        let byte = input.byte()?;
        bits |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok((bits >> 1).cast_signed() ^ -((bits & 1).cast_signed()));
        }
    }
    Err(BatchError::MalformedRecord("a varlong of more than ten bytes"))
}

/// Writes an i32 or i64. Both have the same encoding.
pub(super) fn write_varlong(out: &mut Vec<u8>, value: i64) {
    let mut bits = ((value << 1) ^ (value >> 63)).cast_unsigned();
    while bits >= 0x80 {
        out.push(u8::try_from(bits & 0x7f).unwrap_or(0) | 0x80);
        bits >>= 7;
    }
    out.push(u8::try_from(bits).unwrap_or(0));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(value: i64) -> Vec<u8> {
        let mut out = Vec::new();
        write_varlong(&mut out, value);
        out
    }

    #[test]
    fn small_numbers_of_either_sign_take_one_byte() {
        assert_eq!(encode(0), [0x00]);
        assert_eq!(encode(-1), [0x01]);
        assert_eq!(encode(1), [0x02]);
        assert_eq!(encode(63), [0x7e]);
        assert_eq!(encode(-64), [0x7f]);
        assert_eq!(encode(64), [0x80, 0x01]);
        assert_eq!(encode(i64::from(i32::MAX)), [0xfe, 0xff, 0xff, 0xff, 0x0f]);
        assert_eq!(encode(i64::from(i32::MIN)), [0xff, 0xff, 0xff, 0xff, 0x0f]);
        assert_eq!(encode(i64::MIN), [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01]);
    }

    #[test]
    fn varints_round_trip() {
        for value in [0, 1, -1, 300, -300, i32::MAX, i32::MIN] {
            assert_eq!(read_varint(&mut &*encode(i64::from(value))), Ok(value));
        }
        for value in [0, -7, 1 << 40, i64::MAX, i64::MIN] {
            assert_eq!(read_varlong(&mut &*encode(value)), Ok(value));
        }
    }

    #[test]
    fn overlong_and_truncated_varints_are_handled_as_in_kafka() {
        // Observed with Kafka 4.4.0: redundant bytes and bits beyond the 32nd are accepted, but a sixth byte is not.
        assert_eq!(read_varint(&mut &[0x82, 0x80, 0x80, 0x80, 0x00][..]), Ok(1));
        assert_eq!(read_varint(&mut &[0x80, 0x80, 0x80, 0x80, 0x10][..]), Ok(0));
        assert!(read_varint(&mut &[0xff; 11][..]).is_err());
        assert!(read_varlong(&mut &[0xff; 11][..]).is_err());
        assert_eq!(read_varint(&mut &[0x80][..]), Err(BatchError::Truncated));
    }
}
