//! An open sled database, and the rules for syncing it.
//!
//! A read can write: it splits or merges the tree nodes that an earlier batch has left too large or too small. sled takes
//! these writes for durable without an fsync, and says so in the header of a later segment. After a power loss, its
//! recovery then skips a gap in them instead of stopping there, which corrupts the tree.
//!
//! This module uses hidden functions of sled, whose version is pinned.

use std::fs::File;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use super::no_unwind::{abort_on_panic, catch_silently};
use super::{StoreError, call_sled};

/// How often a waiting flush is checked for a failed write.
const WATCHDOG_INTERVAL: Duration = Duration::from_millis(200);
const WATCHDOG_STACK_BYTES: usize = 256 << 10;

pub(super) struct Database {
    db: Option<sled::Db>,
    /// The path of sled's file.
    path: PathBuf,
    /// sled's file, once this copy is the active one. An inactive copy need not survive a power loss.
    pub(super) active_file: Option<Arc<File>>,
    /// The end of sled's log at the last fsync.
    synced_position: AtomicI64,
    has_failed_sync: AtomicBool,
    /// Whether a failed batch has left a gap in the log. A flush would wait for it forever.
    has_gap: AtomicBool,
}

impl Database {
    pub(super) fn new(db: sled::Db, path: PathBuf) -> Self {
        Self {
            db: Some(db),
            path,
            active_file: None,
            synced_position: AtomicI64::new(i64::MIN),
            has_failed_sync: AtomicBool::new(false),
            has_gap: AtomicBool::new(false),
        }
    }

    /// Runs one lookup or one step of an iterator, and makes whatever it has written durable.
    pub(super) fn read<T>(&self, dir: &Path, read: impl FnOnce() -> sled::Result<T>) -> Result<T, StoreError> {
        let value = call_sled(dir, read);
        if let Some(file) = &self.active_file {
            let synced = call_sled(dir, || self.flush()).and_then(|_| self.sync(file));
            synced.inspect_err(|_| self.has_failed_sync.store(true, Ordering::Relaxed))?;
        }
        value
    }

    /// Applies a batch, and waits until sled has written it.
    pub(super) fn write(&self, dir: &Path, batch: sled::Batch) -> Result<(), StoreError> {
        call_sled(dir, || self.apply_atomically(batch))?;
        // If writing the batch's first message fails, sled does not wake the flush that waits for it. Another flush does.
        thread::scope(|scope| {
            let (_is_flushing, has_flushed) = mpsc::channel::<()>();
            let watch = move || {
                while has_flushed.recv_timeout(WATCHDOG_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
                    if self.context.global_error().is_err() {
                        let _ = self.flush();
                    }
                }
            };
            // The flush needs no watchdog unless the disk fails, so it also runs if no thread can be started.
            let _ = thread::Builder::new().stack_size(WATCHDOG_STACK_BYTES).spawn_scoped(scope, watch);
            call_sled(dir, || self.flush()).map(drop)
        })
    }

    /// If a read fails during a batch, sled cancels the marker that makes it atomic, and stores the part that it has
    /// applied. So reserve the place before that marker, and leave it unwritten after an error. Recovery stops at the gap.
    fn apply_atomically(&self, batch: sled::Batch) -> sled::Result<()> {
        let reserve = |_| self.context.pagecache.log.reserve(sled::LogKind::Link, 0, &0_u64, &sled::pin());
        let gap = self.active_file.as_ref().map(reserve).transpose()?;
        let result = abort_on_panic(|| self.apply_batch(batch));
        if result.is_err() && gap.is_some() {
            self.has_gap.store(true, Ordering::Relaxed);
            std::mem::forget(gap);
        }
        // Dropping the reservation fills it with a message that recovery skips.
        result
    }

    /// Fsyncs `file` if sled has written to it since the last fsync.
    pub(super) fn sync(&self, file: &File) -> Result<(), StoreError> {
        let position = self.written_position();
        if self.synced_position.swap(position, Ordering::Relaxed) != position {
            file.sync_data().map_err(StoreError::io("sync", &self.path))?;
            #[cfg(any(test, feature = "test-support"))]
            crate::store::power_loss::note_fsync();
        }
        Ok(())
    }

    /// The end of the part of the log that sled has written. The result of `flush` omits what sled writes by itself, as it
    /// does to read back a node that it has evicted from its cache.
    pub(super) fn written_position(&self) -> i64 {
        self.context.pagecache.log.stable_offset()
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
        if *self.has_gap.get_mut() {
            return std::mem::forget(self.db.take());
        }
        // Closing ends with an fsync, and sled panics if that fails. No checkpoint depends on it, because each has its own.
        if let Err(reason) = catch_silently(|| drop(self.db.take())) {
            tracing::warn!("cannot close the KV store; check the disk: {reason}");
        }
    }
}
