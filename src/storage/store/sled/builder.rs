//! Builds a KV store from scratch. The result is compact, because it contains no obsolete sled pages.

use bytes::Bytes;
use streamkeeper_base::types::Lsn;

use super::copies::WorkingCopy;
use super::redundancy::Redundancy;
use super::{Change, DataDir, KvStore, SledStore, StoreError, batch_of};

/// Entries are buffered until they reach this size.
const BUFFER_BYTES: usize = 1 << 20;

/// A store under construction. Dropping it before `finish` removes its files.
pub struct StoreBuilder {
    store: SledStore,
    buffer: Vec<Change>,
    buffered_bytes: usize,
}

impl StoreBuilder {
    /// Starts a new store. The existing store stays active until `finish`, and is then deleted.
    pub fn begin(data: &DataDir) -> Result<Self, StoreError> {
        let dir = data.store_dir();
        let copy = WorkingCopy::empty(&dir, false)?;
        let mut store = SledStore::open_in(dir, copy)?;
        store.redundancy = Some(Redundancy::unwritten(data));
        Ok(Self { store, buffer: Vec::new(), buffered_bytes: 0 })
    }

    /// Adds an entry.
    pub fn put(&mut self, key: Bytes, value: Bytes) -> Result<(), StoreError> {
        self.buffered_bytes += key.len() + value.len();
        self.buffer.push(Change::Put { key, value });
        if self.buffered_bytes >= BUFFER_BYTES {
            // Several batches without an fsync are safe here, because this copy is never opened unless `finish`
            // completes.
            let batch = batch_of(&self.store.prepare_writes(Lsn(0), &self.buffer)?);
            self.store.db.write(&self.store.dir, batch)?;
            self.buffer.clear();
            self.buffered_bytes = 0;
        }
        Ok(())
    }

    /// Makes the new store durable and active, with its checkpoint at `lsn`.
    pub fn finish(mut self, lsn: Lsn) -> Result<SledStore, StoreError> {
        self.store.checkpoint(lsn, &self.buffer)?;
        Ok(self.store)
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::ClusterId;

    use super::*;

    /// A restore, repair or migration may handle more data than fits in memory.
    #[test]
    fn large_store_is_written_in_bounded_batches() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::open(dir.path(), || ClusterId::from("test")).unwrap();
        let mut store = StoreBuilder::begin(&data).unwrap();
        let keys = ["one", "two", "three", "four"].map(Bytes::from);
        let buffered = keys.clone().map(|key| {
            store.put(key, vec![7; 400_000].into()).unwrap();
            store.buffer.len()
        });
        assert_eq!(buffered, [1, 2, 0, 1], "buffered entries after each put");
        drop(store.finish(Lsn(5)).unwrap());
        let mut entries = Vec::new();
        let lsn = SledStore::open(&data).unwrap().load(&mut |key, value| {
            entries.push((Bytes::copy_from_slice(key), value.len()));
            Ok(())
        });
        assert_eq!(lsn.unwrap(), Lsn(5));
        entries.sort_by_key(|(key, _)| keys.iter().position(|candidate| candidate == key));
        assert_eq!(entries, keys.map(|key| (key, 400_000)));
    }
}
