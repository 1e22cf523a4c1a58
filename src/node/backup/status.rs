//! Tracks the outcomes of backups, for the metrics and for the next backup.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use streamkeeper_base::types::TimestampMs;
use streamkeeper_storage::disk::RealDisk;

use super::last_backup;
use crate::Options;
use crate::metrics::Metrics;

const REMOTE_SETTING: &str = "http.backup.enable";

pub(super) struct BackupStatus {
    disk: RealDisk,
    data_dir: PathBuf,
    metrics: Arc<Metrics>,
    /// When the last complete backup began. The lock also serializes the writes to the status files.
    last_success: Mutex<Option<TimestampMs>>,
    attempt_count: AtomicU64,
    /// The highest number of an attempt that has succeeded.
    newest_success: AtomicU64,
}

impl BackupStatus {
    pub(super) fn load(options: &Options) -> Self {
        let data_dir = options.data_dir.clone();
        let last_success = last_backup::read(&data_dir);
        options.metrics.backup.set_status(last_success, last_backup::is_incomplete(&data_dir));

        if options.config.explicit_text(REMOTE_SETTING).is_some_and(|text| text.trim().eq_ignore_ascii_case("true")) {
            options.metrics.backup.set_enabled();
        }

        let disk = options.durability.disk();
        let metrics = Arc::clone(&options.metrics);
        let last_success = Mutex::new(last_success);
        Self { disk, data_dir, metrics, last_success, attempt_count: 0.into(), newest_success: 0.into() }
    }
}

/// A backup in progress. It counts as failed if it is dropped before [`Attempt::succeed`].
pub(super) struct Attempt {
    status: Arc<BackupStatus>,
    number: u64,
    /// When the last complete backup before this one began.
    pub(super) previous_success: Option<TimestampMs>,
    has_succeeded: bool,
}

impl Attempt {
    /// Records on disk that a backup is incomplete. Blocks.
    pub(super) fn begin(status: Arc<BackupStatus>) -> Self {
        let last_success = status.last_success.lock();
        status.metrics.backup.set_enabled();
        // Ignore the error, because a full disk must not prevent a backup. The only cost is that a restart forgets
        // whether this backup failed.
        let _ = last_backup::write_incomplete(&status.data_dir);
        let previous_success = *last_success;
        drop(last_success);
        let number = status.attempt_count.fetch_add(1, Ordering::Relaxed) + 1;
        Self { status, number, previous_success, has_succeeded: false }
    }

    /// Records the success in the metrics and on disk. Blocks.
    pub(super) fn succeed(&mut self, began: TimestampMs, corrupt_files: u32) {
        self.has_succeeded = true;
        self.status.newest_success.fetch_max(self.number, Ordering::Relaxed);
        let mut last_success = self.status.last_success.lock();
        *last_success = Some(began);
        self.status.metrics.backup.record_success(began, corrupt_files);
        if let Err(error) = last_backup::write(&self.status.disk, &self.status.data_dir, began) {
            tracing::warn!(%error, "the time of this backup cannot be stored, and will be forgotten at the next startup");
        }
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        if !self.has_succeeded {
            // An interrupted backup ends only at its timeout, which can be after its retry has succeeded.
            let is_superseded = self.status.newest_success.load(Ordering::Relaxed) > self.number;
            let backup = if is_superseded { "an earlier backup" } else { "backup" };
            tracing::warn!("{backup} failed or was interrupted; the output of `streamkeeper backup` gives the reason");
            self.status.metrics.backup.record_failure(is_superseded);
        }
    }
}
