//! Waiting for memory in synchronous code, which may run on any thread, including one of the async runtime.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use tokio::runtime::{Handle, RuntimeFlavor};

use super::{Pool, Reservation};

/// How long a tokio worker blocks before it hands its tasks to a new thread. Most waits are shorter, and threads cost
/// memory too.
const HANDOVER_DELAY: Duration = Duration::from_millis(50);

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

impl Pool {
    /// Reserves `bytes`, blocking the current thread.
    ///
    /// Use this only for a pool whose reservations are never held across an `await`. Otherwise a holder might need the
    /// blocked thread in order to release its memory.
    pub fn reserve_sync(&self, bytes: usize) -> Reservation {
        if let Some(reservation) = self.try_reserve(bytes) {
            return reservation;
        }

        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        // Without `unconstrained`, tokio's cooperative scheduling could defer the wake-up until this task yields. The
        // task cannot yield while it blocks the thread.
        let mut waiting = pin!(tokio::task::unconstrained(self.reserve(bytes)));
        let mut poll = || waiting.as_mut().poll(&mut Context::from_waker(&waker));
        if let Poll::Ready(reservation) = poll() {
            return reservation;
        }

        thread::park_timeout(HANDOVER_DELAY);
        if let Poll::Ready(reservation) = poll() {
            return reservation;
        }

        let wait = || loop {
            match poll() {
                Poll::Ready(reservation) => return reservation,
                Poll::Pending => thread::park(),
            }
        };
        in_place(true, wait)
    }
}

/// Runs `work` on the current thread. If `is_long` is set and tokio is multi-threaded, the thread's other tasks move to
/// other workers first.
pub fn in_place<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long && Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread) {
        tokio::task::block_in_place(work)
    } else {
        work()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait_for_another_thread() {
        let pool = Pool::new(100);
        let held = pool.try_reserve(100);
        thread::scope(|scope| {
            scope.spawn(|| {
                while !pool.is_contended() {
                    thread::yield_now();
                }
                drop(held);
            });
            assert_eq!(pool.reserve_sync(50).bytes(), 50);
        });
    }

    #[test]
    fn reserve_sync_waits_on_a_plain_thread() {
        wait_for_another_thread();
    }

    #[tokio::test]
    async fn reserve_sync_waits_on_a_current_thread_runtime() {
        wait_for_another_thread();
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_worker_keeps_its_other_tasks_running_during_a_long_wait() {
        let pool = Pool::new(100);
        let held = pool.try_reserve(100);
        let task = tokio::spawn(async move {
            tokio::spawn(async move { drop(held) });
            pool.reserve_sync(50).bytes()
        });
        assert_eq!(task.await.unwrap(), 50);
    }
}
