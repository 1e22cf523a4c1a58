//! snappy as Kafka clients write it: the Java client uses snappy-java's framing, and librdkafka writes one raw block.
//!
//! A frame consists of 0x82 `SNAPPY` 0x00, the version (i32), the lowest compatible version (i32), and then blocks,
//! each prefixed with its length (i32). A raw block cannot start with this magic, because its first element would be a
//! back-reference to before the start of the block.

use std::io::{self, BufRead, ErrorKind, Read, Write};

use bytes::Buf;

const MAGIC: &[u8; 8] = b"\x82SNAPPY\0";
const VERSION: i32 = 1;
const BLOCK_BYTES: u64 = 32 * 1024;

/// The maximum expansion ratio of a snappy block: a 3-byte element can copy 64 bytes.
const EXPANSION_MAX: usize = 22;

/// Decompresses one block at a time.
pub(super) struct Reader<'a> {
    rest: &'a [u8],
    is_framed: bool,
    block: Vec<u8>,
    /// The position of the next unread byte in `block`.
    position: usize,
    block_bytes_max: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(payload: &'a [u8], block_bytes_max: usize) -> io::Result<Self> {
        let mut rest = payload.strip_prefix(MAGIC).unwrap_or(payload);
        let is_framed = rest.len() < payload.len();
        if is_framed {
            let version = rest.try_get_i32().map_err(|_| invalid("a truncated frame header"))?;
            let _compatible_version = rest.try_get_i32().map_err(|_| invalid("a truncated frame header"))?;
            if version < VERSION {
                return Err(invalid("an unknown frame version"));
            }
        }
        Ok(Self { rest, is_framed, block: Vec::new(), position: 0, block_bytes_max })
    }

    /// The next compressed block and its decompressed size.
    fn take_block(&mut self) -> io::Result<(&'a [u8], usize)> {
        let len = if self.is_framed {
            let len = self.rest.try_get_i32().map_err(|_| invalid("a truncated block"))?;
            usize::try_from(len).map_err(|_| invalid("a negative block length"))?
        } else {
            self.rest.len()
        };
        let (compressed, rest) = self.rest.split_at_checked(len).ok_or_else(|| invalid("a truncated block"))?;
        self.rest = rest;
        // The block declares its decompressed size, which is allocated up front, so check that it is plausible.
        let declared_len = snap::raw::decompress_len(compressed)?;
        if declared_len > compressed.len().saturating_mul(EXPANSION_MAX) {
            return Err(invalid("a block whose declared size is implausibly large"));
        }
        Ok((compressed, declared_len))
    }

    fn next_block(&mut self) -> io::Result<()> {
        let (compressed, declared_len) = self.take_block()?;
        if declared_len > self.block_bytes_max {
            return Err(ErrorKind::FileTooLarge.into());
        }
        // Mark the block as consumed, so that its contents cannot be read if decompression fails.
        self.position = usize::MAX;
        if declared_len > self.block.capacity() {
            // Frees the old block before the new one is allocated.
            self.block = Vec::new();
            self.block.try_reserve_exact(declared_len)?;
        }
        self.block.resize(declared_len, 0);
        snap::raw::Decoder::new().decompress(compressed, &mut self.block)?;
        self.position = 0;
        Ok(())
    }
}

/// The memory that a [`Reader`] needs for `payload`: the size of its largest decompressed block.
pub(super) fn decoder_bytes(payload: &[u8]) -> usize {
    let Ok(mut reader) = Reader::new(payload, 0) else { return 0 };
    let mut largest = 0;
    while !reader.rest.is_empty() {
        let Ok((_, decompressed_len)) = reader.take_block() else { break };
        largest = largest.max(decompressed_len);
    }
    largest
}

impl BufRead for Reader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.position >= self.block.len() && !self.rest.is_empty() {
            self.next_block()?;
        }
        Ok(self.block.get(self.position..).unwrap_or_default())
    }

    fn consume(&mut self, amount: usize) {
        self.position = self.position.saturating_add(amount);
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.fill_buf()?.read(buffer)?;
        self.consume(len);
        Ok(len)
    }
}

/// Compresses `records` with snappy-java's framing.
pub(super) fn compress(records: &mut dyn BufRead, out: &mut dyn Write) -> io::Result<()> {
    out.write_all(MAGIC)?;
    // The version, then the lowest compatible version.
    out.write_all(&VERSION.to_be_bytes())?;
    out.write_all(&VERSION.to_be_bytes())?;
    let mut encoder = snap::raw::Encoder::new();
    let mut block = Vec::new();
    loop {
        block.clear();
        records.take(BLOCK_BYTES).read_to_end(&mut block)?;
        if block.is_empty() {
            return Ok(());
        }
        let compressed = encoder.compress_vec(&block)?;
        let len = i32::try_from(compressed.len()).map_err(|_| io::Error::from(ErrorKind::FileTooLarge))?;
        out.write_all(&len.to_be_bytes())?;
        out.write_all(&compressed)?;
    }
}

fn invalid(reason: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decompress(payload: &[u8]) -> io::Result<Vec<u8>> {
        let mut out = Vec::new();
        Reader::new(payload, 1 << 20)?.read_to_end(&mut out)?;
        Ok(out)
    }

    #[test]
    fn reads_an_unframed_block() {
        let records = b"librdkafka ".repeat(1000);
        let block = snap::raw::Encoder::new().compress_vec(&records).unwrap();
        assert_eq!(decompress(&block).unwrap(), records);
    }

    #[test]
    fn huge_declared_block_size_is_rejected_without_allocating() {
        // 4 GiB - 1 as the length, then one literal byte.
        let block = [0xff, 0xff, 0xff, 0xff, 0x0f, 0x00, b'x'];
        assert_eq!(decompress(&block).unwrap_err().kind(), ErrorKind::InvalidData);
        // A valid block that is larger than the reader's limit.
        let block = snap::raw::Encoder::new().compress_vec(&vec![0; (1 << 20) + 1]).unwrap();
        assert_eq!(decompress(&block).unwrap_err().kind(), ErrorKind::FileTooLarge);
    }

    #[test]
    fn malformed_frames_are_rejected() {
        let mut frame = Vec::new();
        compress(&mut &b"hello hello hello"[..], &mut frame).unwrap();
        assert_eq!(decompress(&frame).unwrap(), b"hello hello hello");
        for len in 1..frame.len() {
            // Truncating right after the 16-byte header leaves a valid frame with no blocks.
            let truncated = frame.get(..len).unwrap();
            assert!(len == 16 || decompress(truncated).is_err(), "truncated to {len}");
        }
        let mut negative = frame.clone();
        negative[16] = 0xff;
        assert!(decompress(&negative).is_err());
        let mut old_version = frame;
        old_version[11] = 0;
        assert!(decompress(&old_version).is_err());
    }
}
