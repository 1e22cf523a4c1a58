//! Pauses writes to the data directory so that it can be copied. The copy is equivalent to the state after a crash.
//!
//! The committer blocks after a group commit. `Handle::pause` also pauses compaction and waits for any checkpoint in
//! progress. Two kinds of writes continue:
//!
//! - Buffered batches may reach their segments. This is harmless, because the journal has those batches too.
//! - Trimming may replace a file. The copy then starts over.

use std::sync::Arc;

use streamkeeper_runtime::engine::inputs::Pause;
use streamkeeper_storage::store::KvStore;
use tokio::sync::{OwnedRwLockReadGuard, oneshot};

use crate::{Handle, Input, Unavailable};

/// Writes stay paused until this guard is dropped.
#[derive(Debug)]
pub struct PauseGuard {
    /// Dropping this sender wakes the committer.
    _end: oneshot::Sender<()>,
    _compaction: Option<Arc<OwnedRwLockReadGuard<()>>>,
}

impl Handle {
    /// Pauses writes. On return, every acknowledged change is in the data directory.
    ///
    /// # Errors
    /// [`Unavailable`] if the runtime has stopped.
    pub async fn pause(&self) -> Result<PauseGuard, Unavailable> {
        let compaction = match &self.shared.backups {
            Some(backups) => Some(backups.pause_compaction().await),
            None => None,
        };

        let (begun, begun_rx) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let slot = self.reserve().await?;
        slot.submit_detached(Input::Pause(Pause { begun, ended }));
        let guard = PauseGuard { _end: end, _compaction: compaction };

        let last_checkpoint = begun_rx.await.map_err(|_| self.stop_reason())?;
        self.checkpointed(last_checkpoint).await?;
        Ok(guard)
    }

    /// Runs blocking work on the checkpointer's thread, which owns the KV store.
    ///
    /// # Errors
    /// [`Unavailable`] if the runtime has stopped.
    pub async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut dyn KvStore) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        let (sender, receiver) = oneshot::channel();
        let task = Box::new(move |store: &mut dyn KvStore| {
            let _ = sender.send(work(store));
        });

        self.run_on_checkpointer(task).await?;
        receiver.await.map_err(|_| self.stop_reason())
    }
}
