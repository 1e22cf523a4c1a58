//! An open sled database, and the rule for reading from it.
//!
//! A read can write: it splits or merges the tree nodes that an earlier batch has left too large or too small. sled takes
//! these writes for durable without an fsync, and says so in the header of a later segment. After a power loss, its
//! recovery then skips a gap in them instead of stopping there, which corrupts the tree.

use std::fs::File;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::no_unwind::catch_silently;
use super::{StoreError, call_sled};

pub(super) struct Database {
    db: Option<sled::Db>,
    /// sled's file, once this copy is the active one. An inactive copy need not survive a power loss.
    pub(super) active_file: Option<Arc<File>>,
    has_failed_sync: AtomicBool,
}

impl Database {
    pub(super) fn new(db: sled::Db) -> Self {
        Self { db: Some(db), active_file: None, has_failed_sync: AtomicBool::new(false) }
    }

    /// Runs one lookup or one step of an iterator, and makes whatever it has written durable.
    pub(super) fn read<T>(&self, dir: &Path, read: impl FnOnce() -> sled::Result<T>) -> Result<T, StoreError> {
        let value = call_sled(dir, read);
        if let Some(file) = &self.active_file {
            let sync = || if self.flush()? > 0 { Ok(file.sync_data()?) } else { Ok(()) };
            call_sled(dir, sync).inspect_err(|_| self.has_failed_sync.store(true, Ordering::Relaxed))?;
        }
        value
    }

    /// Whether the writes of a read may not have reached the disk. No checkpoint may follow them.
    pub(super) fn has_failed_sync(&self) -> bool {
        self.has_failed_sync.load(Ordering::Relaxed)
    }
}

impl Deref for Database {
    type Target = sled::Db;

    fn deref(&self) -> &sled::Db {
        self.db.as_ref().expect("only drop takes the database")
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        // Closing ends with an fsync, and sled panics if that fails. No checkpoint depends on it, because each has its own.
        if let Err(reason) = catch_silently(|| drop(self.db.take())) {
            tracing::warn!("cannot close the KV store; check the disk: {reason}");
        }
    }
}
