//! Replays the KV store into the engine. A large store is decoded on two threads.
//!
//! The calling thread scans the store and cuts it into chunks, and a second thread decodes and replays them in order.
//! While the second thread lags, the calling thread decodes each chunk before it queues the chunk.

use std::sync::mpsc::{TrySendError, sync_channel};
use std::thread;

use streamkeeper_base::stored::Key;
use streamkeeper_base::types::Lsn;
use streamkeeper_storage::store::{KvStore, StoreError};

use crate::Extension;
use crate::checkpoint::dirty::DirtyState;
use crate::engine::Engine;
use crate::panics::started_or_abort;
use crate::persist::{PersistError, read_value};

const CHUNK_BYTES: usize = 64 * 1024;
const CHUNKS_QUEUED_MAX: usize = 4;
/// A smaller store is not worth starting a thread.
const PARALLEL_STORE_BYTES_MIN: u64 = 1024 * 1024;

/// Consecutive entries of the store.
struct Chunk<X: Extension> {
    /// The keys and values that are not decoded yet.
    bytes: Vec<u8>,
    /// The length of each of those keys and values.
    lengths: Vec<(usize, usize)>,
    records: Vec<(Lsn, X::Record)>,
}

impl<X: Extension> Chunk<X> {
    fn new(bytes: Vec<u8>) -> Self {
        Self { bytes, lengths: Vec::new(), records: Vec::new() }
    }

    fn decode(&mut self) -> Result<(), PersistError> {
        self.records.reserve_exact(self.lengths.len());
        let mut rest = self.bytes.as_slice();
        // The last key that was decoded in full, with its encoding.
        let mut previous: Option<(&[u8], Key)> = None;
        for (key_len, value_len) in self.lengths.drain(..) {
            let key_bytes = rest.split_off(..key_len).expect("the chunk holds each key");
            let value = rest.split_off(..value_len).expect("the chunk holds each value");
            // The offset commits of one group and topic share their strings, which saves allocations.
            let sibling =
                previous.as_ref().and_then(|(encoding, previous_key)| previous_key.sibling(encoding, key_bytes));
            let key = if let Some(key) = sibling {
                key
            } else {
                let key = Key::decode(key_bytes)?;
                previous = Some((key_bytes, key.clone()));
                key
            };
            self.records.push(read_value::<X>(key, key_bytes, Some(value))?);
        }
        Ok(())
    }

    fn replay(mut self, engine: &mut Engine<X>) -> Result<(), PersistError> {
        self.decode()?;
        for (lsn, record) in &self.records {
            engine.load(*lsn, record);
        }
        Ok(())
    }
}

/// Replays the store with the journal's latest values applied on top. Returns the number of keys.
pub fn replay<X: Extension>(
    engine: &mut Engine<X>,
    store: &mut dyn KvStore,
    journal: &mut DirtyState,
) -> Result<usize, StoreError> {
    if store.disk_bytes() < PARALLEL_STORE_BYTES_MIN {
        return scan(store, journal, &mut |chunk| chunk.replay(engine));
    }

    let (queue, chunks) = sync_channel::<Chunk<X>>(CHUNKS_QUEUED_MAX);
    thread::scope(|scope| {
        let work = || chunks.into_iter().try_for_each(|chunk| chunk.replay(engine));
        let replayer = started_or_abort("replay", thread::Builder::new().spawn_scoped(scope, work));
        let keys = scan(store, journal, &mut |chunk| {
            // Ignore a closed queue. It means that the replayer has failed, and `join` below returns the error.
            let sent = queue.try_send(chunk);
            if let Err(TrySendError::Full(mut chunk)) = sent {
                chunk.decode()?;
                let _ = queue.send(chunk);
            }
            Ok(())
        });
        drop(queue);
        let outcome = replayer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        outcome?;
        keys
    })
}

fn scan<X: Extension>(
    store: &mut dyn KvStore,
    journal: &mut DirtyState,
    visit: &mut dyn FnMut(Chunk<X>) -> Result<(), PersistError>,
) -> Result<usize, StoreError> {
    let mut chunk = Chunk::new(Vec::new());
    let mut keys = 0;
    journal.overlay(store, &mut |key, value| {
        if chunk.bytes.len() + key.len() + value.len() > CHUNK_BYTES {
            let next = Chunk::new(Vec::with_capacity(CHUNK_BYTES));
            visit(std::mem::replace(&mut chunk, next))?;
        }
        chunk.bytes.extend_from_slice(key);
        chunk.bytes.extend_from_slice(value);
        chunk.lengths.push((key.len(), value.len()));
        keys += 1;
        Ok(())
    })?;
    visit(chunk)?;
    Ok(keys)
}
