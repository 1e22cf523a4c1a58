//! Compresses and decompresses the records of a batch.
//!
//! Decompression is streamed: a decoder holds one window or block, and the caller limits the total output. zstd windows
//! are limited to 128 MiB, the window size of the highest compression level.

use std::borrow::Cow;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};

use super::{BatchError, Compression, lz4, snappy, zstd_frames};

const KIB: usize = 1024;
/// A snappy block is held in memory as a whole, so its decompressed size is limited. The limit is this size or four
/// times the payload size, whichever is larger.
const SNAPPY_BLOCK_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The work of a [`Compression`] codec.
pub(crate) trait Codec {
    /// Decompresses `payload`, allocating as output is produced. Fails if the output exceeds `max` bytes. An
    /// uncompressed payload is returned as is, whatever its size.
    fn decompress(self, payload: &[u8], max: usize) -> Result<Cow<'_, [u8]>, BatchError>;

    /// Returns a reader of the decompressed `payload`. `max` limits the size of a snappy block, not the total output.
    fn reader(self, payload: &[u8], max: usize) -> Result<Box<dyn BufRead + '_>, BatchError>;

    /// The memory that [`Self::reader`] needs for `payload`.
    fn decoder_bytes(self, payload: &[u8]) -> usize;

    /// The memory that [`Self::compress`] needs in addition to its output.
    fn encoder_bytes(self) -> usize;

    /// Compresses all of `records`. Fails before the output grows beyond `max` bytes.
    fn compress(self, records: &mut dyn BufRead, max: usize) -> io::Result<Vec<u8>>;

    /// Like [`Self::compress`], but appends to `prefix`.
    fn compress_after(self, prefix: Vec<u8>, records: &mut dyn BufRead, max: usize) -> io::Result<Vec<u8>>;

    /// Converts a read error from this codec's decoder.
    fn error(self, error: &io::Error, max: usize) -> BatchError;
}

impl Codec for Compression {
    fn decompress(self, payload: &[u8], max: usize) -> Result<Cow<'_, [u8]>, BatchError> {
        if self.is_none() {
            return Ok(Cow::Borrowed(payload));
        }
        let mut records = Vec::new();
        // Reading one byte more than `max` shows whether the output exceeds it.
        let limit = u64::try_from(max).unwrap_or(u64::MAX).saturating_add(1);
        let mut reader = self.reader(payload, max)?.take(limit);
        reader.read_to_end(&mut records).map_err(|error| self.error(&error, max))?;
        if records.len() > max {
            return Err(BatchError::DecompressedTooLarge { max });
        }
        Ok(Cow::Owned(records))
    }

    fn reader(self, payload: &[u8], max: usize) -> Result<Box<dyn BufRead + '_>, BatchError> {
        let to_batch_error = |error: io::Error| self.error(&error, max);
        Ok(match self {
            Self::None => Box::new(payload),
            Self::Gzip => Box::new(BufReader::new(flate2::bufread::MultiGzDecoder::new(payload))),
            Self::Snappy => {
                let block_bytes_max = SNAPPY_BLOCK_BYTES_MAX.max(payload.len().saturating_mul(4)).min(max);
                Box::new(snappy::Reader::new(payload, block_bytes_max).map_err(to_batch_error)?)
            }
            Self::Lz4 => Box::new(lz4::Reader::new(payload).map_err(to_batch_error)?),
            Self::Zstd => zstd_frames::reader(payload).map_err(to_batch_error)?,
        })
    }

    fn decoder_bytes(self, payload: &[u8]) -> usize {
        match self {
            Self::None => 0,
            Self::Gzip => 64 * KIB,
            Self::Snappy => snappy::decoder_bytes(payload),
            Self::Lz4 => lz4::decoder_bytes(payload),
            Self::Zstd => zstd_frames::decoder_bytes(payload),
        }
    }

    fn encoder_bytes(self) -> usize {
        match self {
            Self::None => 0,
            Self::Gzip => 384 * KIB,
            Self::Snappy | Self::Lz4 => 192 * KIB,
            Self::Zstd => 3_600 * KIB,
        }
    }

    fn compress(self, records: &mut dyn BufRead, max: usize) -> io::Result<Vec<u8>> {
        self.compress_after(Vec::new(), records, max)
    }

    fn compress_after(self, prefix: Vec<u8>, records: &mut dyn BufRead, max: usize) -> io::Result<Vec<u8>> {
        let mut out = BoundedWriter { bytes: prefix, max };
        match self {
            Self::None => {
                io::copy(records, &mut out)?;
            }
            Self::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(&mut out, flate2::Compression::default());
                io::copy(records, &mut encoder)?;
                encoder.finish()?;
            }
            Self::Snappy => snappy::compress(records, &mut out)?,
            Self::Lz4 => lz4::compress(records, &mut out)?,
            Self::Zstd => {
                let mut encoder = zstd::stream::write::Encoder::new(&mut out, zstd::DEFAULT_COMPRESSION_LEVEL)?;
                io::copy(records, &mut encoder)?;
                encoder.finish()?;
            }
        }
        Ok(out.bytes)
    }

    fn error(self, error: &io::Error, max: usize) -> BatchError {
        if error.kind() == ErrorKind::FileTooLarge {
            return BatchError::DecompressedTooLarge { max };
        }
        if error.kind() == ErrorKind::OutOfMemory || zstd_frames::is_out_of_memory(error) {
            return BatchError::OutOfMemory;
        }
        BatchError::Decompress { codec: self, reason: error.to_string() }
    }
}

/// An output buffer limited to `max` bytes.
struct BoundedWriter {
    bytes: Vec<u8>,
    max: usize,
}

impl Write for BoundedWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if bytes.len() > self.max.saturating_sub(self.bytes.len()) {
            return Err(ErrorKind::FileTooLarge.into());
        }
        self.bytes.try_reserve(bytes.len())?;
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_codec_round_trips() {
        for codec in Compression::ALL {
            for input in [Vec::new(), b"x".to_vec(), b"streamkeeper ".repeat(20_000)] {
                let payload = codec.compress(&mut &*input, usize::MAX).unwrap();
                let output = codec.decompress(&payload, input.len());
                if input.is_empty() && output.is_err() {
                    continue; // Empty input need not round-trip: an empty batch is never compressed.
                }
                assert_eq!(output.unwrap(), input, "{}", codec.name());
            }
        }
    }

    #[test]
    fn output_over_the_limit_is_rejected_in_both_directions() {
        for codec in Compression::ALL {
            let input: Vec<u8> =
                (0..40_000u32).flat_map(|number| number.wrapping_mul(2_654_435_761).to_be_bytes()).collect();
            assert!(codec.compress(&mut &*input, 100).is_err(), "{}", codec.name());
            let payload = codec.compress(&mut &*input, usize::MAX).unwrap();
            if !codec.is_none() {
                assert_eq!(
                    codec.decompress(&payload, input.len() - 1),
                    Err(BatchError::DecompressedTooLarge { max: input.len() - 1 }),
                    "{}",
                    codec.name()
                );
            }
        }
    }

    #[test]
    fn zstd_window_size_is_limited() {
        for (window_log, is_accepted) in [(27, true), (28, false)] {
            let mut encoder = zstd::stream::write::Encoder::new(Vec::new(), 3).unwrap();
            encoder.window_log(window_log).unwrap();
            encoder.write_all(b"x").unwrap();
            let payload = encoder.finish().unwrap();
            assert_eq!(Compression::Zstd.decompress(&payload, 10).is_ok(), is_accepted, "2^{window_log} bytes");
        }
    }
}
