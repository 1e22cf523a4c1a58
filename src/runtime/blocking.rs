//! Runs blocking work without stalling the other tasks of a tokio worker.

use std::any::Any;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinError;

/// Runs `work` on the current thread. If `is_long` is set and tokio is multi-threaded, the thread's other tasks move to
/// other workers first.
pub(crate) fn in_place<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long && Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread) {
        tokio::task::block_in_place(work)
    } else {
        work()
    }
}

/// Like `spawn_blocking`, but erases the types, because tokio's task code is compiled again for each closure type.
pub(crate) async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    let erased: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(move || Box::new(work()));
    let output = tokio::task::spawn_blocking(erased).await?;
    Ok(*output.downcast::<T>().expect("the work returns a `T`"))
}
