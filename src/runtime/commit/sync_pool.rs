//! The threads that write and sync the segments of large batches. Concurrent syncs share the device's cache flushes.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use parking_lot::{Condvar, Mutex};

use super::staged::{SYNCS_MAX, SyncJob};

/// A job makes only a few nested calls. A small stack counts less against a limit on the process's data.
const STACK_BYTES: usize = 512 * 1024;

/// Up to [`SYNCS_MAX`] threads. Each starts when it is first needed, and runs until the pool is dropped.
#[derive(Default)]
pub(super) struct SyncPool {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<SyncJob>,
    is_closed: bool,
}

impl SyncPool {
    /// Queues `jobs`. `pending` is the number of jobs that may be unfinished, including these.
    pub(super) fn submit(&mut self, jobs: Vec<SyncJob>, pending: usize) {
        for job in jobs {
            if self.threads.len() < pending.min(SYNCS_MAX) {
                self.start_thread();
            }
            if self.threads.is_empty() {
                job.run();
                continue;
            }
            self.shared.queue.lock().jobs.push_back(job);
            self.shared.changed.notify_one();
        }
    }

    /// Tries to start a thread. A failure is ignored: the existing threads run the jobs, or `submit` does if there are
    /// no threads.
    fn start_thread(&mut self) {
        let shared = Arc::clone(&self.shared);
        let builder = thread::Builder::new().name("log-sync".to_owned()).stack_size(STACK_BYTES);
        let started = builder.spawn(move || {
            while let Some(job) = shared.next_job() {
                // A job that panics sends no result, which fails its batch.
                let _ = catch_unwind(AssertUnwindSafe(|| job.run()));
            }
        });
        if let Ok(thread) = started {
            self.threads.push(thread);
        }
    }
}

impl Drop for SyncPool {
    /// Discards the queued jobs and waits for the running ones, so that nothing is written after the committer has exited.
    fn drop(&mut self) {
        *self.shared.queue.lock() = Queue { jobs: VecDeque::new(), is_closed: true };
        self.shared.changed.notify_all();
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl Shared {
    /// Waits for a job. Returns `None` once the pool is dropped.
    fn next_job(&self) -> Option<SyncJob> {
        let mut queue = self.queue.lock();
        while queue.jobs.is_empty() && !queue.is_closed {
            self.changed.wait(&mut queue);
        }
        queue.jobs.pop_front()
    }
}
