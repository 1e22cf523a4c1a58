//! Fails the runtime when one of its tasks or threads panics.
//!
//! A panic in `replay` may leave hard state half changed, and a broker without one of its threads would hang. The
//! process must exit instead of appearing healthy.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;

use futures_util::FutureExt;
use streamkeeper_platform::line_queue::STDERR;
use tokio::sync::watch;

use super::{Failure, Status};

/// Spawns a task whose panic fails the runtime.
pub(super) fn spawn_task(
    name: &'static str,
    status: &watch::Sender<Status>,
    work: impl Future<Output = ()> + Send + 'static,
) -> tokio::task::JoinHandle<()> {
    let status = status.clone();
    tokio::spawn(async move {
        let has_panicked = AssertUnwindSafe(work).catch_unwind().await.is_err();
        if has_panicked {
            status.send_replace(Status::Failed(Failure::panicked(name)));
        }
    })
}

/// Spawns a thread whose panic fails the runtime. The thread holds `dir_lock` until `work` has ended.
pub fn spawn_thread(
    name: &'static str,
    status: &watch::Sender<Status>,
    dir_lock: &Arc<impl Send + Sync + 'static>,
    work: impl FnOnce() + Send + 'static,
) -> JoinHandle<()> {
    let status = status.clone();
    let dir_lock = Arc::clone(dir_lock);
    let run = move || {
        let has_panicked = catch_unwind(AssertUnwindSafe(work)).is_err();
        if has_panicked {
            status.send_replace(Status::Failed(Failure::panicked(name)));
        }
        drop(dir_lock);
    };
    started_or_abort(name, std::thread::Builder::new().name(name.to_owned()).spawn(run))
}

/// Aborts the process if a thread could not start, as a failed allocation does. A panic could hang, because printing a
/// backtrace needs memory, and closing the KV store needs threads.
pub(super) fn started_or_abort<T>(name: &str, spawned: io::Result<T>) -> T {
    spawned.unwrap_or_else(|error| {
        let advice = "raise the limits on memory and threads";
        let line = format!("streamkeeper: aborting, because the {name} thread cannot start: {error}; {advice}\n");
        let _ = STDERR.write_and_flush(line);
        std::process::abort()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_panic_of_a_task_fails_the_runtime() {
        let (status, observed) = watch::channel(Status::Serving);
        spawn_task("sequencer", &status, async {}).await.unwrap();
        assert_eq!(*observed.borrow(), Status::Serving);

        spawn_task("sequencer", &status, async { panic!("a bug in replay") }).await.unwrap();
        assert_eq!(*observed.borrow(), Status::Failed(Failure::panicked("sequencer")));
    }

    #[test]
    fn only_a_panic_of_a_thread_fails_the_runtime() {
        let (status, observed) = watch::channel(Status::Serving);
        let dir_lock = Arc::new(());
        spawn_thread("committer", &status, &dir_lock, || {}).join().unwrap();
        assert_eq!(*observed.borrow(), Status::Serving);

        spawn_thread("committer", &status, &dir_lock, || panic!("a bug in the journal")).join().unwrap();
        assert_eq!(*observed.borrow(), Status::Failed(Failure::panicked("committer")));
    }
}
