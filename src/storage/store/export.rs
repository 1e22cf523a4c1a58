//! Writes the KV store's entries to a stream and reads them back, for backups and ephemeral brokers.
//! `migrations/backups.md` specifies the format.

use std::fs::File;
use std::io::{self, BufRead, Read, Seek, SeekFrom, Write};
use std::path::Path;

use bytes::Bytes;
use crc32c::Crc32cWriter;
use lz4_flex::frame::{BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
use parking_lot::Mutex;
use streamkeeper_base::types::Lsn;

use super::{KvStore, StoreError};

/// Maximum length of a key or a value. No journal entry is larger.
const FIELD_BYTES_MAX: u32 = 128 << 20;

/// All entries of a KV store, in a temporary file without a name.
#[derive(Debug)]
pub struct ExportedStore {
    /// The LSN of the store's checkpoint.
    pub lsn: Lsn,
    pub bytes: u64,
    /// The checksum of the bytes before they were written.
    pub crc32c: u32,
    file: Mutex<File>,
}

impl ExportedStore {
    /// Exports `store` to a file in `dir`.
    pub fn create(store: &mut dyn KvStore, dir: &Path) -> Result<Self, StoreError> {
        let failed = |error| StoreError::io("export the KV store to", dir)(error);
        let mut file = tempfile::tempfile_in(dir).map_err(failed)?;
        let mut out = EntryWriter::new(Crc32cWriter::new(&file));
        let lsn = store.load(&mut |key, value| out.write(key, value).map_err(failed))?;
        let crc32c = out.finish().map_err(failed)?.crc32c();
        let bytes = file.stream_position().map_err(failed)?;
        Ok(Self { lsn, bytes, crc32c, file: Mutex::new(file) })
    }

    pub fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        let mut file = self.file.lock();
        file.seek(SeekFrom::Start(position))?;
        file.read_exact(buffer)
    }
}

/// Writes a stream of entries.
pub(super) struct EntryWriter<W: Write>(FrameEncoder<W>);

impl<W: Write> EntryWriter<W> {
    pub(super) fn new(out: W) -> Self {
        Self(FrameEncoder::with_frame_info(FrameInfo::new().block_size(BlockSize::Max256KB), out))
    }

    pub(super) fn write(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        for field in [key, value] {
            let len = u32::try_from(field.len()).map_err(io::Error::other)?;
            self.0.write_all(&len.to_be_bytes())?;
            self.0.write_all(field)?;
        }
        Ok(())
    }

    pub(super) fn finish(self) -> io::Result<W> {
        Ok(self.0.finish()?)
    }
}

/// Returns the keys and values in a stream of entries, such as the contents of an [`ExportedStore`].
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{Change, MemStore};

    #[test]
    fn entries_round_trip() {
        let large = Bytes::from(vec![7; 1 << 20]);
        for entries in [vec![], vec![(Bytes::from("a"), Bytes::new()), (Bytes::from("b"), large)]] {
            let changes: Vec<_> = entries.iter().cloned().map(|(key, value)| Change::Put { key, value }).collect();
            let mut store = MemStore::default();
            store.checkpoint(Lsn(9), &changes).unwrap();
            let exported = ExportedStore::create(&mut store, &std::env::temp_dir()).unwrap();
            let mut out = vec![0; usize::try_from(exported.bytes).unwrap()];
            exported.read_exact_at(&mut out, 0).unwrap();
            assert_eq!((exported.lsn, exported.crc32c), (Lsn(9), crc32c::crc32c(&out)));
            assert_eq!(exported_entries(&out[..]).collect::<io::Result<Vec<_>>>().unwrap(), entries);
        }
    }
}
