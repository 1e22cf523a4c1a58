//! Runs blocking work without stalling the other tasks of a tokio worker.

use std::any::Any;

use tokio::task::JoinError;

/// Like `spawn_blocking`, but erases the types, because tokio's task code is compiled again for each closure type.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    let erased: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(move || Box::new(work()));
    let output = tokio::task::spawn_blocking(erased).await?;
    Ok(*output.downcast::<T>().expect("the work returns a `T`"))
}
