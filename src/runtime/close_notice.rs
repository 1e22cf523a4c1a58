//! Identifies a client's connection, and tells the runtime that it has closed.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::atomic::{AtomicU64, Ordering};

use streamkeeper_state::ConnectionId;
use tokio_util::sync::CancellationToken;

use crate::{Extension, Handle, Input};

pub fn next_connection_id() -> ConnectionId {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    ConnectionId(NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Hashes what identifies a client across its connections.
pub fn client_hash(identity: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(identity)
}

/// Submits an input when it is dropped, on any thread. It must be created within a tokio runtime.
pub struct CloseNotice<X: Extension> {
    input: Option<Box<dyn FnOnce() -> Input<X> + Send + Sync>>,
    handle: Handle<X>,
    /// Cancelled when the server stops.
    stop: CancellationToken,
    runtime: tokio::runtime::Handle,
}

impl<X: Extension> CloseNotice<X> {
    pub fn new(
        handle: &Handle<X>,
        stop: &CancellationToken,
        input: impl FnOnce() -> Input<X> + Send + Sync + 'static,
    ) -> Self {
        let runtime = tokio::runtime::Handle::current();
        Self { input: Some(Box::new(input)), handle: handle.clone(), stop: stop.clone(), runtime }
    }

    pub fn cancel(mut self) {
        self.input = None;
    }
}

impl<X: Extension> Drop for CloseNotice<X> {
    fn drop(&mut self) {
        let Some(input) = self.input.take() else { return };
        // A shutdown is not the client's failure. It must not count as a failed delivery of acquired records.
        if self.stop.is_cancelled() {
            return;
        }

        let handle = self.handle.clone();
        self.runtime.spawn(self.stop.clone().run_until_cancelled_owned(async move {
            if let Ok(slot) = handle.reserve().await {
                slot.submit_detached(input());
            }
        }));
    }
}
