//! Writes the KV store's entries to a stream and reads them back, for backups and ephemeral brokers.
//! `migrations/backups.md` specifies the format.

use std::io::{self, BufRead, Read, Write};

use bytes::Bytes;
use lz4_flex::frame::{BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

/// Maximum length of a key or a value. No journal entry is larger.
const FIELD_BYTES_MAX: u32 = 128 << 20;

/// Writes a stream of entries.
pub struct EntryWriter<W: Write>(FrameEncoder<W>);

impl<W: Write> EntryWriter<W> {
    pub fn new(out: W) -> Self {
        Self(FrameEncoder::with_frame_info(FrameInfo::new().block_size(BlockSize::Max256KB), out))
    }

    pub fn write(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        for field in [key, value] {
            let len = u32::try_from(field.len()).map_err(io::Error::other)?;
            self.0.write_all(&len.to_be_bytes())?;
            self.0.write_all(field)?;
        }
        Ok(())
    }

    pub fn finish(self) -> io::Result<W> {
        Ok(self.0.finish()?)
    }
}

/// Returns the keys and values in a stream of entries.
pub fn exported_entries(input: impl Read) -> impl Iterator<Item = io::Result<(Bytes, Bytes)>> {
    let mut input = FrameDecoder::new(input);
    std::iter::from_fn(move || match input.fill_buf() {
        Ok([]) => None,
        Ok(_) => Some(read_entry(&mut input)),
        Err(error) => Some(Err(error)),
    })
}

fn read_entry(input: &mut impl Read) -> io::Result<(Bytes, Bytes)> {
    let key = read_field(input)?;
    let value = read_field(input)?;
    Ok((key, value))
}

fn read_field(input: &mut impl Read) -> io::Result<Bytes> {
    let mut len = [0; 4];
    input.read_exact(&mut len)?;
    let len = u32::from_be_bytes(len);
    let mut field = Vec::new();
    input.take(len.min(FIELD_BYTES_MAX).into()).read_to_end(&mut field)?;
    if field.len() == len as usize { Ok(field.into()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}
