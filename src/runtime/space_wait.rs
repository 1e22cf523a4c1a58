//! Waits for disk space when a write fails with `ENOSPC` because another process has filled the disk.
//!
//! The writing thread blocks and retries the call. To the rest of the broker this looks like a slow disk: nothing is
//! acknowledged early, and a crash during the wait is the same as a crash in the middle of a write.

use std::fmt::Display;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use streamkeeper_storage::disk::{Disk, RetryPolicy, is_out_of_space};
use streamkeeper_storage::journal;
use tokio_util::sync::CancellationToken;

use super::disk_space::DiskMonitor;

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The retry policy for a full disk, shared by the committer, the segment writer and the checkpointer.
pub(crate) struct SpaceWait {
    disk: Arc<dyn Disk>,
    journal_dir: PathBuf,
    /// Set by `enable`. It is unset during recovery, so a startup without disk space fails with an error instead of
    /// waiting.
    enabled: OnceLock<(Arc<DiskMonitor>, CancellationToken)>,
}

impl SpaceWait {
    /// Creates a policy that does not retry until it is enabled.
    pub(crate) fn new(disk: Arc<dyn Disk>, journal_dir: PathBuf) -> Self {
        Self { disk, journal_dir, enabled: OnceLock::new() }
    }

    /// Enables retries until `stop` is cancelled. Calls are retried only while the free-space minimum (the floor) is
    /// above 0. Without a floor, the broker may have filled the disk itself, and nothing would free the space.
    pub(crate) fn enable(&self, space: Arc<DiskMonitor>, stop: CancellationToken) {
        let _ = self.enabled.set((space, stop));
    }

    /// Runs `call`, retrying while it fails with an error for which `is_full` is true.
    pub(crate) fn retry<T, E: Display>(
        &self,
        is_full: impl Fn(&E) -> bool,
        mut call: impl FnMut() -> Result<T, E>,
    ) -> Result<T, E> {
        let mut is_retry = false;
        let mut waiting = None;
        loop {
            let error = match call() {
                Ok(value) => {
                    if waiting.is_some() {
                        tracing::info!("disk space is available again; the waiting write has completed");
                    }
                    return Ok(value);
                }
                Err(error) => error,
            };
            if !is_full(&error) {
                return Err(error);
            }

            let Some((space, stop)) = self.enabled.get() else { return Err(error) };
            space.poll();
            if space.floor_bytes() == 0 || stop.is_cancelled() {
                return Err(error);
            }

            if !is_retry {
                is_retry = true;
                // Deleting the spare journal files may free enough space for this write. New appends cannot use up that
                // space, because admission control is already rejecting them.
                if let Err(error) = journal::remove_spares(&*self.disk, &self.journal_dir) {
                    tracing::warn!(%error, "spare journal files could not be removed");
                }
                continue;
            }
            if waiting.is_none() {
                waiting = Some(space.track_waiting_write());
                tracing::warn!(%error, "the disk is full; the write is retried until space, quota or inodes are freed");
            }
            std::thread::park_timeout(RETRY_INTERVAL);
        }
    }
}

impl RetryPolicy for SpaceWait {
    fn run<T>(&self, call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        self.retry(is_out_of_space, call)
    }
}
