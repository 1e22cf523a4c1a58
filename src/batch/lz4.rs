//! The lz4 frame format, restricted to the subset that Kafka's Java reader (`Lz4BlockInputStream`) accepts.
//!
//! Every consumer must be able to read stored batches, so frames that the Java reader cannot read (linked blocks, a
//! dictionary, the legacy format, a missing end mark) are rejected before decompression. As in Java, only the first
//! frame is read and trailing bytes are ignored.

use std::io::{self, BufRead, ErrorKind, Read, Write};

use bytes::Buf;
use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

const MAGIC: u32 = 0x184d_2204;
const VERSION_MASK: u8 = 0b1100_0000;
const VERSION: u8 = 0b0100_0000;
const INDEPENDENT_BLOCKS: u8 = 0b0010_0000;
const BLOCK_CHECKSUMS: u8 = 0b0001_0000;
const CONTENT_SIZE: u8 = 0b0000_1000;
const CONTENT_CHECKSUM: u8 = 0b0000_0100;
const DICTIONARY: u8 = 0b0000_0001;
const NOT_COMPRESSED: u32 = 0x8000_0000;
const CONTENT_SIZE_BYTES: usize = 8;
const HEADER_CHECKSUM_BYTES: usize = 1;
const CHECKSUM_BYTES: usize = 4;

/// Decompresses one block at a time. A block is at most 4 MiB.
pub(super) struct Reader<'a> {
    decoder: FrameDecoder<&'a [u8]>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(payload: &'a [u8]) -> io::Result<Self> {
        let mut rest = payload;
        skip_frame(&mut rest).ok_or_else(|| invalid("not a complete frame of independent blocks"))?;
        let frame = payload.get(..payload.len() - rest.len()).unwrap_or_default();
        Ok(Self { decoder: FrameDecoder::new(frame) })
    }
}

/// The memory that a [`Reader`] needs for `payload`: two blocks of the declared size, one compressed and one
/// decompressed.
pub(super) fn decoder_bytes(payload: &[u8]) -> usize {
    const BLOCK_SIZE_AT: usize = 5;
    // Ids 4 to 7 mean 64 KiB, 256 KiB, 1 MiB and 4 MiB.
    let size_id = payload.get(BLOCK_SIZE_AT).map_or(0, |descriptor| (descriptor >> 4) & 7);
    let block_bytes = 1 << (8 + 2 * size_id);
    2 * block_bytes
}

/// Skips one frame using its block lengths. Returns `None` if the frame is truncated or unsupported.
fn skip_frame(rest: &mut &[u8]) -> Option<()> {
    if rest.try_get_u32_le().ok()? != MAGIC {
        return None;
    }
    let flags = rest.try_get_u8().ok()?;
    let _block_size = rest.try_get_u8().ok()?;
    let has = |flag: u8| flags & flag != 0;
    let is_supported = flags & VERSION_MASK == VERSION && has(INDEPENDENT_BLOCKS) && !has(DICTIONARY);
    if !is_supported {
        return None;
    }
    if has(CONTENT_SIZE) {
        skip(rest, CONTENT_SIZE_BYTES)?;
    }
    skip(rest, HEADER_CHECKSUM_BYTES)?;

    loop {
        let len = rest.try_get_u32_le().ok()?;
        if len == 0 {
            break;
        }
        let block_bytes = usize::try_from(len & !NOT_COMPRESSED).ok()?;
        skip(rest, block_bytes)?;
        if has(BLOCK_CHECKSUMS) {
            skip(rest, CHECKSUM_BYTES)?;
        }
    }
    if has(CONTENT_CHECKSUM) {
        skip(rest, CHECKSUM_BYTES)?;
    }
    Some(())
}

fn skip(rest: &mut &[u8], len: usize) -> Option<()> {
    *rest = rest.get(len..)?;
    Some(())
}

impl BufRead for Reader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.decoder.fill_buf()?.is_empty() && !self.decoder.get_ref().is_empty() {
            // The output has ended but input remains: the decoder has mistaken an empty block for the end of the frame.
            return Err(invalid("an empty block"));
        }
        self.decoder.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.decoder.consume(amount);
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.fill_buf()?.read(buffer)?;
        self.consume(len);
        Ok(len)
    }
}

/// Writes one frame of independent 64 KiB blocks, as the Java client does.
pub(super) fn compress(records: &mut dyn BufRead, out: &mut dyn Write) -> io::Result<()> {
    let frame = FrameInfo::new().block_size(BlockSize::Max64KB).block_mode(BlockMode::Independent);
    let mut encoder = FrameEncoder::with_frame_info(frame, out);
    io::copy(records, &mut encoder)?;
    encoder.finish()?;
    Ok(())
}

fn invalid(reason: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decompress(payload: &[u8]) -> io::Result<Vec<u8>> {
        let mut out = Vec::new();
        Reader::new(payload)?.read_to_end(&mut out)?;
        Ok(out)
    }

    fn frame_of(info: FrameInfo, records: &[u8]) -> Vec<u8> {
        let mut encoder = FrameEncoder::with_frame_info(info.block_size(BlockSize::Max64KB), Vec::new());
        encoder.write_all(records).unwrap();
        encoder.finish().unwrap()
    }

    fn independent() -> FrameInfo {
        FrameInfo::new().block_mode(BlockMode::Independent)
    }

    #[test]
    fn accepts_optional_checksums_and_content_size() {
        let records = b"sarama and friends ".repeat(9000);
        for info in [
            independent(),
            independent().block_checksums(true),
            independent().content_checksum(true),
            independent().content_size(Some(u64::try_from(records.len()).unwrap())).block_checksums(true),
        ] {
            assert_eq!(decompress(&frame_of(info, &records)).unwrap(), records);
        }
    }

    #[test]
    fn rejects_frames_that_the_java_reader_rejects() {
        let records = b"0123456789".repeat(10_000);
        assert!(decompress(&frame_of(FrameInfo::new().block_mode(BlockMode::Linked), &records)).is_err(), "linked");
        let legacy = frame_of(independent().legacy_frame(true), b"x");
        assert!(decompress(&legacy).is_ok(), "the encoder ignores the legacy format option");
        let mut legacy = legacy;
        legacy[..4].copy_from_slice(&0x184c_2102_u32.to_le_bytes());
        assert!(decompress(&legacy).is_err(), "legacy");
        let frame = frame_of(independent(), &records);
        for len in 0..frame.len() {
            assert!(decompress(&frame[..len]).is_err(), "truncated to {len}");
        }
    }

    #[test]
    fn bytes_after_the_frame_are_ignored() {
        let mut payload = frame_of(independent(), b"first");
        payload.extend(frame_of(independent(), b"second"));
        assert_eq!(decompress(&payload).unwrap(), b"first");
        payload.extend(b"xyz");
        assert_eq!(decompress(&payload).unwrap(), b"first");
    }

    #[test]
    fn empty_block_is_rejected_instead_of_hiding_later_blocks() {
        let frame = frame_of(independent(), b"secret");
        let header_len = 7;
        for empty in [&[0x00, 0x00, 0x00, 0x80][..], &[0x01, 0x00, 0x00, 0x00, 0x00][..]] {
            let mut payload = frame[..header_len].to_vec();
            payload.extend(empty);
            payload.extend(&frame[header_len..]);
            assert!(decompress(&payload).is_err());
        }
    }
}
