//! Runs blocking work without stalling the other connections on a tokio worker thread.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, thread};

use parking_lot::{Condvar, Mutex};
use streamkeeper_platform::budget::{Budget, Purpose};
use tokio::sync::{Semaphore, oneshot};

/// The maximum number of concurrent file reads.
const READS_MAX: usize = 8;
/// Each read has its own thread and buffers, so one concurrent read is allowed per this many bytes of the fetch memory
/// pool. Two reads are always allowed.
const BYTES_PER_READ: usize = 4 * 1024 * 1024;

/// How long a thread waits for another job before it returns to tokio.
const LINGER: Duration = Duration::from_millis(5);

type Job = Box<dyn FnOnce() + Send>;

/// A limited number of blocking threads for one kind of work. Clones share the limit.
///
/// A semaphore alone would not limit the threads. The next job gets its permit before the previous job's thread is idle,
/// so tokio would start another thread. Instead, the job is handed to a thread that is finishing or has just finished.
#[derive(Clone)]
pub(super) struct ThreadSet {
    permits: Arc<Semaphore>,
    threads: Arc<(Mutex<Threads>, Condvar)>,
}

impl fmt::Debug for ThreadSet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("ThreadSet").field("permits", &self.permits).finish_non_exhaustive()
    }
}

struct Threads {
    /// How many more threads may start.
    spare: usize,
    /// The number of threads that are waiting for a job.
    lingering: usize,
    /// Jobs that have a permit and wait for a running thread.
    handed_over: VecDeque<Job>,
}

impl ThreadSet {
    pub(super) fn new(count: usize) -> Self {
        let threads = Threads { spare: count, lingering: 0, handed_over: VecDeque::new() };
        Self { permits: Arc::new(Semaphore::new(count)), threads: Arc::new((Mutex::new(threads), Condvar::new())) }
    }

    /// Runs `work` on one of the threads, in order of arrival. Returns `None` if tokio is shutting down, and an error if
    /// `work` panicked.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<thread::Result<T>> {
        let permit = Arc::clone(&self.permits).acquire_owned().await.ok()?;
        let (sender, receiver) = oneshot::channel();
        self.start(Box::new(move || {
            let result = catch_unwind(AssertUnwindSafe(work));
            drop(permit);
            let _ = sender.send(result);
        }));
        receiver.await.ok()
    }

    fn start(&self, job: Job) {
        let (threads, job_added) = &*self.threads;
        let mut threads = threads.lock();
        if threads.spare == 0 || threads.lingering > threads.handed_over.len() {
            threads.handed_over.push_back(job);
            drop(threads);
            job_added.notify_one();
            return;
        }
        threads.spare -= 1;
        drop(threads);

        let set = self.clone();
        tokio::task::spawn_blocking(move || {
            job();
            while let Some(job) = set.next_job() {
                job();
            }
        });
    }

    /// Returns `None` if no job arrives in time. The calling thread then no longer counts as one of the set.
    fn next_job(&self) -> Option<Job> {
        let (threads, job_added) = &*self.threads;
        let mut threads = threads.lock();
        if threads.handed_over.is_empty() {
            threads.lingering += 1;
            job_added.wait_for(&mut threads, LINGER);
            threads.lingering -= 1;
        }
        let job = threads.handed_over.pop_front();
        threads.spare += usize::from(job.is_none());
        job
    }

    /// Occupies `count` threads until the result is dropped.
    #[cfg(test)]
    pub(super) async fn occupy(&self, count: usize) -> tokio::sync::OwnedSemaphorePermit {
        Arc::clone(&self.permits).acquire_many_owned(u32::try_from(count).unwrap()).await.unwrap()
    }
}

/// A small pool for reads that may block on the disk.
pub(super) struct ReadPool(ThreadSet);

impl ReadPool {
    pub(super) fn new(memory: &Budget) -> Self {
        let reads = (memory.pool(Purpose::Fetch).capacity() / BYTES_PER_READ).clamp(2, READS_MAX);
        Self(ThreadSet::new(reads))
    }

    /// Runs `work` on a blocking thread. Returns `None` if it panicked or tokio is shutting down.
    pub(super) async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        self.0.run(work).await?.ok()
    }

    /// Occupies all threads until the result is dropped. None may be in use at the call.
    #[cfg(test)]
    pub(super) fn occupy(&self) -> impl Future<Output = tokio::sync::OwnedSemaphorePermit> {
        self.0.occupy(self.0.permits.available_permits())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    /// Blocks in its destructor, which runs on the job's thread after the permit has been released.
    struct SlowToDrop(std::sync::mpsc::Receiver<()>);

    impl Drop for SlowToDrop {
        fn drop(&mut self) {
            let _ = self.0.recv();
        }
    }

    #[tokio::test]
    async fn a_job_waits_for_the_finishing_thread_instead_of_starting_another() {
        let set = ThreadSet::new(1);
        let (finish, finishing) = std::sync::mpsc::channel();
        let (begin, beginning) = std::sync::mpsc::channel();
        let (thread_id, first_thread) = oneshot::channel();
        let abandoned = set.run(move || {
            beginning.recv().unwrap();
            thread_id.send(thread::current().id()).unwrap();
            SlowToDrop(finishing)
        });
        assert!(abandoned.now_or_never().is_none());
        begin.send(()).unwrap();
        drop(set.occupy(1).await);

        let mut second = Box::pin(set.run(|| thread::current().id()));
        assert!(second.as_mut().now_or_never().is_none());
        finish.send(()).unwrap();
        assert_eq!(second.await.unwrap().unwrap(), first_thread.await.unwrap());
    }
}
