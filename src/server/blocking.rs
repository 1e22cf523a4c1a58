//! Runs blocking work without stalling the other connections on a tokio worker thread.

use std::sync::Arc;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;

use crate::memory::{Budget, Purpose};

/// The maximum number of concurrent file reads.
const READS_MAX: usize = 8;
/// Each read has its own thread and buffers, so one concurrent read is allowed per this many bytes of the fetch memory
/// pool. Two reads are always allowed.
const BYTES_PER_READ: usize = 4 * 1024 * 1024;

/// A small pool for reads that may block on the disk.
#[derive(Debug)]
pub(super) struct ReadPool {
    permits: Arc<Semaphore>,
}

impl ReadPool {
    pub(super) fn new(memory: &Budget) -> Self {
        let reads = (memory.pool(Purpose::Fetch).capacity() / BYTES_PER_READ).clamp(2, READS_MAX);
        Self { permits: Arc::new(Semaphore::new(reads)) }
    }

    /// Runs `work` on a blocking thread. Returns `None` if it panicked or tokio is shutting down.
    pub(super) async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let permit = Arc::clone(&self.permits).acquire_owned().await.ok()?;
        let task = tokio::task::spawn_blocking(move || {
            let result = work();
            drop(permit);
            result
        });
        task.await.ok()
    }
}

/// Runs `work` on the current thread. If `is_long` is set and tokio is multi-threaded, the thread's other tasks move to
/// other workers first.
pub(crate) fn in_place<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long && Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread) {
        tokio::task::block_in_place(work)
    } else {
        work()
    }
}
