//! The copy of the KV store that a backup reads.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use crc32c::Crc32cWriter;
use parking_lot::Mutex;
use streamkeeper_base::types::Lsn;
use streamkeeper_storage::store::{EntryWriter, KvStore, StoreError};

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

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use streamkeeper_storage::store::{Change, MemStore, exported_entries};

    use super::*;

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
