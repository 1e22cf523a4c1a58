//! How long threads have worked for one client, for its quota of request time. No core sees it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// A sum of nanoseconds. Its clones add to the same one; the default measures nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct BusyTime(Option<Arc<AtomicU64>>);

/// Runs until it is dropped.
pub(crate) struct Stopwatch(Arc<AtomicU64>, Instant);

impl BusyTime {
    /// One that measures.
    pub(crate) fn measured() -> Self {
        Self(Some(Arc::default()))
    }

    pub(crate) fn start(&self) -> Option<Stopwatch> {
        self.0.as_ref().map(|sum| Stopwatch(Arc::clone(sum), Instant::now()))
    }

    /// What has been added since the last call.
    pub(crate) fn take(&self) -> Duration {
        Duration::from_nanos(self.0.as_ref().map_or(0, |sum| sum.swap(0, Ordering::Relaxed)))
    }
}

impl Drop for Stopwatch {
    fn drop(&mut self) {
        self.0.fetch_add(u64::try_from(self.1.elapsed().as_nanos()).unwrap_or(0), Ordering::Relaxed);
    }
}
