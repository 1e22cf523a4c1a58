//! The broker's side of an online backup: a consistent view of its data that stays readable while clients keep writing.
//!
//! A view is the KV store at one checkpoint, plus the segments as they were when that checkpoint started. It needs no
//! journal, and commits do not pause for it:
//!
//! 1. [`Handle::begin_backup`] pauses compaction and trimming, and defers deletions.
//! 2. The sequencer starts a checkpoint, unless nothing has changed since the last one.
//! 3. The committer lists the segment files and their lengths.
//! 4. After the checkpoint, the checkpointer exports the KV store to a temporary file.
//!
//! Step 1 only keeps the listed files from disappearing. The view is consistent without that step, so compaction
//! and deletions may safely resume if the disk is about to fill up. The backup then fails if it needs a file that is
//! gone.

pub mod access;
mod export;
pub mod last_backup;
pub mod listing;
mod status;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use streamkeeper_base::types::{ClusterId, TimestampMs, TopicId, random_seed};
use streamkeeper_log::{Logs, SegmentFile};
use streamkeeper_runtime::checkpoint::{AtCheckpoint, StoreTask};
use streamkeeper_runtime::disk_space::DiskMonitor;
use streamkeeper_storage::disk::hint;
use streamkeeper_storage::store::StoreError;
use tokio::sync::{OwnedRwLockReadGuard, RwLock, oneshot};
use tokio_util::sync::{CancellationToken, DropGuard};

pub use self::export::ExportedStore;
use self::status::{Attempt, BackupStatus};
use super::{Handle, Input, Options, Unavailable};
use crate::blocking::run_blocking;

/// Segment files, each with the number of bytes that belong to a view.
pub(crate) type Segments = Vec<(SegmentFile, u64)>;

/// Why a backup could not begin or continue.
#[derive(Debug, thiserror::Error)]
pub enum ViewError {
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error("a gateway has no data directory; back up its cluster instead")]
    NoData,
    #[error("the broker is stopping or busy with other backups; try again")]
    Dropped,
    #[error(transparent)]
    Export(#[from] StoreError),
    #[error(
        "{0} is missing or has shrunk. Retention or compaction can cause that during a backup, so try again. If the same \
         file is named again, stop the broker and run `streamkeeper repair DIR --from BACKUPS` on its data directory"
    )]
    Gone(String),
    #[error("cannot read {file}: {source}{}", hint(source))]
    Read { file: String, source: io::Error },
}

/// The state that a runtime's backups share.
pub(super) struct Backups {
    /// Backups lock this for reading. The log cleaner locks it for writing, and unlocks it between two steps.
    pub(super) compaction_lock: Arc<RwLock<()>>,
    /// The read guard of `compaction_lock`, shared by all backups. If a second backup took its own guard, it would
    /// queue behind the waiting cleaner, and so wait until the first backup ends.
    compaction_guard: tokio::sync::Mutex<Weak<OwnedRwLockReadGuard<()>>>,
    /// Backups lock this for reading. Trimming tries to lock it for writing, but never waits.
    pub(super) trim_lock: Arc<RwLock<()>>,
    space: Arc<DiskMonitor>,
    data_dir: PathBuf,
    /// Cancelled when the runtime stops.
    stop: CancellationToken,
    /// A random id of this runtime.
    run: u64,
    status: Arc<BackupStatus>,
}

impl Backups {
    pub(super) fn new(space: &Arc<DiskMonitor>, options: &Options, stop: CancellationToken) -> Self {
        Self {
            compaction_lock: Arc::default(),
            compaction_guard: tokio::sync::Mutex::default(),
            trim_lock: Arc::default(),
            space: Arc::clone(space),
            data_dir: options.data_dir.clone(),
            stop,
            run: random_seed(),
            status: Arc::new(BackupStatus::load(options)),
        }
    }

    pub(super) async fn pause_compaction(&self) -> Arc<OwnedRwLockReadGuard<()>> {
        let mut shared = self.compaction_guard.lock().await;
        let guard = match shared.upgrade() {
            Some(guard) => guard,
            None => Arc::new(Arc::clone(&self.compaction_lock).read_owned().await),
        };
        *shared = Arc::downgrade(&guard);
        guard
    }

    /// Keeps the segment files until the guard is dropped, the disk needs their space or the runtime stops.
    async fn hold_files(self: &Arc<Self>, handle: Handle) -> DropGuard {
        let logs = Arc::clone(handle.logs());
        let trimming = Arc::clone(&self.trim_lock).read_owned().await;
        let compaction = self.pause_compaction().await;
        let deletions = logs.hold_deletions();

        let released = self.stop.child_token();
        let backups = Arc::clone(self);
        let guard = released.clone().drop_guard();
        tokio::spawn(async move {
            released.run_until_cancelled(backups.space.wait_until_critical()).await;
            drop(trimming);
            drop(compaction);
            drop(deletions);

            let delete: StoreTask = Box::new(move |_| {
                if let Err(error) = logs.run_deferred_deletes() {
                    tracing::warn!(%error, "files that were kept for a backup could not be removed");
                }
            });
            let _ = handle.run_on_checkpointer(delete).await;
        });
        guard
    }
}

/// The broker's data as of one LSN. Dropping the view resumes compaction and deletions.
pub struct BackupView {
    pub(crate) cluster_id: ClusterId,
    /// The view contains everything that was acknowledged before this time.
    pub(crate) time: TimestampMs,
    pub state: ExportedStore,
    pub segments: Segments,
    /// All topics, including those without segments.
    pub(crate) topic_ids: Vec<TopicId>,
    retention: BTreeMap<String, String>,
    logs: Arc<Logs>,
    backups: Arc<Backups>,
    attempt: Attempt,
    _hold: DropGuard,
}

impl Handle {
    /// Returns a view that contains every acknowledged change.
    pub async fn begin_backup(&self) -> Result<BackupView, ViewError> {
        let Some(backups) = self.shared.backups.clone() else { return Err(ViewError::NoData) };
        let status = Arc::clone(&backups.status);
        let attempt = run_blocking(|| Attempt::begin(status)).await.map_err(|_| ViewError::Dropped)?;
        let time = self.wall();
        let logs = Arc::clone(self.logs());
        let hold = backups.hold_files(self.clone()).await;

        // On a nearly full disk, the remaining space is reserved for the journal.
        let temp_dir = if backups.space.is_below_floor() { std::env::temp_dir() } else { backups.data_dir.clone() };
        let (reply, contents) = oneshot::channel();
        let slot = self.reserve().await?;
        let listed_logs = Arc::clone(&logs);
        slot.submit_detached(Input::AtCheckpoint(AtCheckpoint(Box::new(move || {
            let segments = listed_logs.segment_files();
            Box::new(move |store| drop(reply.send((ExportedStore::create(store, &temp_dir), segments))))
        }))));
        let (state, segments) = contents.await.map_err(|_| ViewError::Dropped)?;

        let cluster_id = self.image().cluster_id.clone();
        let topic_ids = self.image().topics.values().map(|topic| topic.id).collect();
        let retention = self.config().with_dynamic(&self.image().broker_configs).retention();
        Ok(BackupView {
            cluster_id,
            time,
            state: state?,
            segments,
            topic_ids,
            retention,
            logs,
            backups,
            attempt,
            _hold: hold,
        })
    }
}

impl BackupView {
    /// A random id of the runtime. In views with the same id, segment files of the same name differ only in length.
    pub(crate) fn run(&self) -> u64 {
        self.backups.run
    }

    /// Reads from the exported KV store. Blocks.
    pub fn read_state(&self, buffer: &mut [u8], position: u64) -> Result<(), ViewError> {
        let result = self.state.read_exact_at(buffer, position);
        result.map_err(|source| ViewError::Read { file: "the copy of the KV store".to_owned(), source })
    }

    /// Reads from a segment file. Blocks.
    pub fn read_segment(&self, file: SegmentFile, buffer: &mut [u8], position: u64) -> Result<(), ViewError> {
        let result = self.logs.open_segment_file(file).and_then(|opened| opened.read_exact_at(buffer, position));
        // Once this runtime has stopped, the next one may store other data under the same file name. Check for a stop
        // after the read, so that such data is never returned.
        if self.backups.stop.is_cancelled() {
            return Err(Unavailable::Stopping.into());
        }
        result.map_err(|source| match source.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof => ViewError::Gone(file.relative_path()),
            _ => ViewError::Read { file: file.relative_path(), source },
        })
    }

    /// When the last complete backup began. In a restored broker, this may be the backup that it was restored from.
    pub(crate) fn previous_backup(&self) -> Option<TimestampMs> {
        self.attempt.previous_success
    }

    /// Records that the view has been copied completely. Blocks.
    pub fn record_success(&mut self, corrupt_files: u32) {
        self.attempt.succeed(self.time, corrupt_files);
    }
}
