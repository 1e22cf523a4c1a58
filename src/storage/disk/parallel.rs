//! Runs several fsyncs at a time, so that they can share the device's cache flushes.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use super::Disk;

/// Calls `sync` for each target, with as many temporary threads as `disk` profits from. Returns one of the errors.
pub fn sync_all<T: Sync, E: Send>(
    disk: &dyn Disk,
    targets: &[T],
    sync: impl Fn(&T) -> Result<(), E> + Sync,
) -> Result<(), E> {
    let next = AtomicUsize::new(0);
    let work = || {
        while let Some(target) = targets.get(next.fetch_add(1, Ordering::Relaxed)) {
            sync(target)?;
        }
        Ok(())
    };
    thread::scope(|scope| {
        let thread_count = targets.len().min(disk.concurrent_syncs_max());
        let spawn = |_| thread::Builder::new().name("sync".to_owned()).spawn_scoped(scope, work).ok();
        // If a thread cannot be started, the others do its share.
        let helpers: Vec<_> = (1..thread_count).filter_map(spawn).collect();
        let mut result = work();
        for helper in helpers {
            result = result.and(helper.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        result
    })
}
