//! Decodes zstd frames (RFC 8878), and computes from their headers how much memory the decoder needs.
//!
//! A decoder allocates the window that a frame declares. Streaming encoders declare their level's window regardless of
//! the input size: 2 MiB by default and 128 MiB at level 22. A frame never needs a window larger than its content, so
//! the declared window of a payload's first frame is reduced before decoding.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use bytes::Buf;
use zstd::zstd_safe::zstd_sys::ZSTD_ErrorCode;

const MAGIC: u32 = 0xfd2f_b528;
/// Skippable frames have 16 magic numbers, which differ in the lowest four bits.
const SKIPPABLE_MAGIC: u32 = 0x184d_2a50;
const SINGLE_SEGMENT: u8 = 0b0010_0000;
const CHECKSUM: u8 = 0b0000_0100;
/// The type of a block that is stored uncompressed.
const RAW_BLOCK: u64 = 0;
/// The type of a block that repeats one byte.
const RLE_BLOCK: u64 = 1;
/// The combined size of the magic number, the frame header descriptor and the window descriptor.
const START_LEN: usize = 6;
const BLOCK_BYTES_MAX: u64 = 128 * 1024;
const WINDOW_LOG_MIN: u32 = 10;
/// The base-2 logarithm of the maximum window size, which the highest compression level uses. The decoder rejects a
/// larger window without allocating it.
const WINDOW_LOG_MAX: u32 = 27;
/// The memory for a decoder's context and block buffers, excluding the window.
const DECODER_BYTES: usize = 560 * 1024;

/// The sizes declared by a frame's header and block headers.
#[derive(Default)]
struct Frame {
    window: u64,
    is_single_segment: bool,
    /// An upper bound on the decompressed size.
    content_max: u64,
}

impl Frame {
    /// Advances past one frame. Returns `None` if it is malformed or truncated, keeping the fields parsed so far.
    fn read(&mut self, rest: &mut &[u8]) -> Option<()> {
        let magic = rest.try_get_u32_le().ok()?;
        if magic & !0xf == SKIPPABLE_MAGIC {
            let len = rest.try_get_u32_le().ok()?;
            return skip(rest, len.into());
        }
        let flags = rest.try_get_u8().ok()?;
        if magic != MAGIC {
            return None;
        }

        self.is_single_segment = flags & SINGLE_SEGMENT != 0;
        if !self.is_single_segment {
            let descriptor = rest.try_get_u8().ok()?;
            let base = 1u64 << (WINDOW_LOG_MIN + u32::from(descriptor >> 3));
            self.window = base + base / 8 * u64::from(descriptor & 7);
        }
        // The values 0 to 3 mean an id of 0, 1, 2 or 4 bytes.
        let dictionary_id_len = (1 << (flags & 3)) >> 1;
        skip(rest, dictionary_id_len)?;
        let size_flag = flags >> 6;
        let size_len = if size_flag == 0 { usize::from(self.is_single_segment) } else { 1 << size_flag };
        let size = if size_len == 0 { 0 } else { rest.try_get_uint_le(size_len).ok()? };
        if self.is_single_segment {
            // The window is the content size. A two-byte size field stores that size minus 256.
            self.window = if size_len == 2 { size + 256 } else { size };
        }

        loop {
            let header = rest.try_get_uint_le(3).ok()?;
            let is_last = header & 1 == 1;
            let kind = (header >> 1) & 3;
            let len = header >> 3;
            let (stored_len, content_len) = match kind {
                RAW_BLOCK => (len, len),
                RLE_BLOCK => (1, len),
                _ => (len, BLOCK_BYTES_MAX),
            };
            self.content_max += content_len;
            skip(rest, stored_len)?;
            if is_last {
                return skip(rest, if flags & CHECKSUM == 0 { 0 } else { 4 });
            }
        }
    }

    /// The base-2 logarithm of a window that fits this frame's content. Returns `None` if the declared window must
    /// stay: it is already small enough, it is implied by a single segment, or it is so large that the decoder must
    /// reject it.
    fn smaller_window_log(&self) -> Option<u32> {
        let needed = self.content_max.max(BLOCK_BYTES_MAX).checked_next_power_of_two()?;
        let is_smaller = !self.is_single_segment && needed < self.window && self.window <= 1 << WINDOW_LOG_MAX;
        is_smaller.then(|| needed.ilog2())
    }
}

fn skip(rest: &mut &[u8], len: u64) -> Option<()> {
    let len = usize::try_from(len).ok()?;
    *rest = rest.get(len..)?;
    Some(())
}

/// The memory that [`reader`] needs for `payload`.
pub(super) fn decoder_bytes(payload: &[u8]) -> usize {
    let mut rest = payload;
    let mut largest_window = 0;
    while !rest.is_empty() {
        let is_first = rest.len() == payload.len();
        let mut frame = Frame::default();
        let is_complete = frame.read(&mut rest).is_some();
        // `reader` reduces the window of the first frame only.
        let window = match frame.smaller_window_log() {
            Some(log) if is_first => 1 << log,
            _ => frame.window,
        };
        // A window above the maximum needs no memory, because the decoder rejects it without allocating.
        if window <= 1 << WINDOW_LOG_MAX {
            largest_window = largest_window.max(window);
        }
        if !is_complete {
            break;
        }
    }
    DECODER_BYTES.saturating_add(usize::try_from(largest_window).unwrap_or(usize::MAX))
}

/// A reader of the decompressed bytes.
pub(super) fn reader(payload: &[u8]) -> io::Result<Box<dyn BufRead + '_>> {
    let mut first = Frame::default();
    // Ignore a malformed frame here, because the decoder reports it.
    let _ = first.read(&mut &*payload);
    if let Some(window_log) = first.smaller_window_log()
        && let Ok(descriptor) = u8::try_from((window_log - WINDOW_LOG_MIN) << 3)
        && let Some((start, rest)) = payload.split_first_chunk::<START_LEN>()
    {
        let mut start = *start;
        let [.., window_descriptor] = &mut start;
        *window_descriptor = descriptor;
        return decoder(Read::chain(Cursor::new(start), rest));
    }
    decoder(payload)
}

fn decoder<'a>(input: impl BufRead + 'a) -> io::Result<Box<dyn BufRead + 'a>> {
    // Without a dictionary, creating a decoder fails only if allocation fails.
    let mut decoder = zstd::stream::read::Decoder::with_buffer(input).map_err(|_| io::ErrorKind::OutOfMemory)?;
    decoder.window_log_max(WINDOW_LOG_MAX)?;
    Ok(Box::new(BufReader::new(decoder)))
}

/// Whether the zstd library failed to allocate.
pub(super) fn is_out_of_memory(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<zstd::Error>());
    cause.is_some_and(|cause| cause.is(ZSTD_ErrorCode::ZSTD_error_memory_allocation))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn streamed(window_log: u32, content: &[u8]) -> Vec<u8> {
        let mut encoder = zstd::stream::write::Encoder::new(Vec::new(), 1).unwrap();
        encoder.window_log(window_log).unwrap();
        encoder.include_checksum(true).unwrap();
        encoder.write_all(content).unwrap();
        encoder.finish().unwrap()
    }

    fn decompress(payload: &[u8]) -> Vec<u8> {
        let mut content = Vec::new();
        reader(payload).unwrap().read_to_end(&mut content).unwrap();
        content
    }

    #[test]
    fn window_is_reduced_to_fit_the_content() {
        for (window_log, len, window) in [(27, 10, 1 << 17), (27, 300_000, 1 << 19), (18, 900_000, 1 << 18)] {
            let content = b"0123456789".repeat(len / 10);
            let payload = streamed(window_log, &content);
            assert_eq!(decoder_bytes(&payload), DECODER_BYTES + window);
            assert_eq!(decompress(&payload), content);
        }
    }

    #[test]
    fn single_segment_frame_needs_its_content_size() {
        for len in [5, 300, 70_000] {
            let payload = zstd::bulk::compress(&vec![7; len], 1).unwrap();
            assert_eq!(decoder_bytes(&payload), DECODER_BYTES + len);
        }
    }

    #[test]
    fn large_window_counts_in_later_and_truncated_frames() {
        let skippable = [0x53, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 9];
        let payload = [&streamed(20, b"first")[..], &skippable, &streamed(24, b" second")].concat();
        assert_eq!(decompress(&payload), b"first second");
        for len in [payload.len(), payload.len() - 6] {
            assert_eq!(decoder_bytes(&payload[..len]), DECODER_BYTES + (1 << 24));
        }
    }
}
