//! The KV store, which holds the latest value of each key as of the last checkpoint, and the data directory that
//! contains it.
//!
//! [`streamkeeper_base::stored`] defines the encoding of keys and values. [`SledStore`] is the durable implementation, and
//! [`ScratchStore`] serves ephemeral brokers. `migrations/README.md` specifies the format.

mod clear;
#[cfg(test)]
mod conformance;
mod error;
mod export;
mod files;
mod format;
mod loss_marker;
#[cfg(any(test, feature = "test-support"))]
pub mod mem;
pub mod migrate;
pub mod origin;
#[cfg(any(test, feature = "test-support"))]
pub mod power_loss;
mod replace;
pub mod retention_hold;
mod scratch;
mod sled;

use bytes::Bytes;
use streamkeeper_base::types::Lsn;

pub use self::error::StoreError;
pub use self::export::{EntryWriter, exported_entries};
pub use self::files::SideFile;
pub use self::format::{DataDir, entry_names};
pub use self::loss_marker::{LastRun, LossMarker};
#[cfg(any(test, feature = "test-support"))]
pub use self::mem::MemStore;
pub use self::scratch::ScratchStore;
#[cfg(any(test, feature = "test-support"))]
pub use self::sled::merge_unordered_edits;
pub use self::sled::{SledStore, StoreBuilder};

/// One write in a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Sets the key's value.
    Put { key: Bytes, value: Bytes },
    /// Deletes the key.
    Delete { key: Bytes },
    /// Deletes all keys with this prefix. A put under the prefix survives only if it comes later in the checkpoint.
    DeletePrefix { prefix: Bytes },
}

/// What an operator should know about a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreHealth {
    /// Whether its files were damaged when it was opened.
    pub was_rebuilt: bool,
    /// Whether the last attempt to write the second copy has failed.
    pub lacks_second_copy: bool,
}

/// A callback that receives each key and value during a load.
pub type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), StoreError>;

/// A key-value store that is updated by atomic checkpoints. Keys and values are byte strings of any length.
/// `Key::Checkpoint` is reserved for the store's own use.
pub trait KvStore: Send {
    /// The LSN of the last checkpoint, or 0 if there has been none.
    fn checkpoint_lsn(&mut self) -> Result<Lsn, StoreError>;

    /// Visits every entry in key order, except the checkpoint entry. Returns the LSN of the last checkpoint, or 0 if
    /// there has been none.
    fn load(&mut self, visit: Visit<'_>) -> Result<Lsn, StoreError>;

    /// Applies the changes atomically and in order. On success they are durable, and the next load returns `lsn`. After
    /// an error it is unknown whether they were applied, and the store must not be used again.
    fn checkpoint(&mut self, lsn: Lsn, changes: &[Change]) -> Result<(), StoreError>;

    /// Accepts the loaded checkpoint: repairs the store's files, and ensures that no later startup loads a newer one. Call
    /// it after the journal and the partition logs are known to continue it, and before they are changed.
    fn confirm(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Reserves up to `bytes_max` of disk space for a checkpoint of `changes`. Does not modify the store, so it may be
    /// retried after an error. The reservation is not a guarantee: sled releases it whenever it truncates free segments at
    /// the end of its file, and another process can then take the space.
    fn reserve(&mut self, _changes: &[Change], _bytes_max: u64) -> Result<(), StoreError> {
        Ok(())
    }

    fn health(&self) -> StoreHealth {
        StoreHealth::default()
    }

    /// The store's size on disk, which is also the space that the next startup needs for its working copy.
    fn disk_bytes(&self) -> u64;
}
