//! Measures the thread time spent on a client's requests, for its request quota. The state machines never see this
//! time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// Accumulated processing time in nanoseconds, shared by all clones. The default value is disabled and measures
/// nothing.
#[derive(Clone, Debug, Default)]
pub struct BusyTime(Option<Arc<AtomicU64>>);

/// Adds the elapsed time to its `BusyTime` when dropped.
pub struct Stopwatch {
    total_ns: Arc<AtomicU64>,
    started: Instant,
}

impl BusyTime {
    /// Creates a `BusyTime` that is enabled and starts at zero.
    pub fn enabled() -> Self {
        Self(Some(Arc::default()))
    }

    /// Starts a measurement. Returns `None` if measuring is disabled.
    pub fn start(&self) -> Option<Stopwatch> {
        let total_ns = Arc::clone(self.0.as_ref()?);
        Some(Stopwatch { total_ns, started: Instant::now() })
    }

    /// Returns the time accumulated since the last call.
    pub fn take(&self) -> Duration {
        let Some(total_ns) = &self.0 else { return Duration::ZERO };
        Duration::from_nanos(total_ns.swap(0, Ordering::Relaxed))
    }
}

impl Drop for Stopwatch {
    fn drop(&mut self) {
        let elapsed_ns = u64::try_from(self.started.elapsed().as_nanos()).unwrap_or(0);
        self.total_ns.fetch_add(elapsed_ns, Ordering::Relaxed);
    }
}
