//! Limits the overhead of threads and the allocator when the process has a small memory limit.

use std::io;

use tokio::runtime::{Builder, Runtime};

use crate::memory::process_limit;
use crate::platform::system::restart_with_glibc_variable;

const MIB: usize = 1024 * 1024;
const BYTES_PER_THREAD: usize = 32 * MIB;
const BYTES_PER_ARENA: usize = 256 * MIB;
/// The number of arenas is reduced only if the memory limit is at most this size. With a higher limit, the default
/// memory budget grows no further, so the remaining memory covers the allocator's overhead.
const SMALL_LIMIT_BYTES: usize = 2048 * MIB;
const ARENA_MAX_VARIABLE: &str = "MALLOC_ARENA_MAX";
/// Tokio reads the number of worker threads from this variable.
const WORKERS_VARIABLE: &str = "TOKIO_WORKER_THREADS";

/// Re-executes this binary with fewer glibc arenas if the memory limit is small. The process id does not change.
///
/// Each arena retains the memory its threads have freed, which can triple the memory in use. Without `unsafe`, the
/// number of arenas can only be limited through the environment at process start. Call this before reading from any
/// pipe, because the re-executed process cannot read the same input again.
pub(super) fn limit_arenas() {
    let Some(limit) = process_limit().filter(|limit| *limit <= SMALL_LIMIT_BYTES) else { return };
    if std::env::var_os(ARENA_MAX_VARIABLE).is_some() {
        return;
    }
    let arenas = (limit / BYTES_PER_ARENA).max(1).to_string();
    if let Some(error) = restart_with_glibc_variable(ARENA_MAX_VARIABLE, &arenas) {
        tracing::warn!(%error, "could not limit the allocator's overhead; set {ARENA_MAX_VARIABLE}={arenas}");
    }
}

/// Builds the broker's Tokio runtime.
///
/// One core is left to the committer. On two cores, a single worker also avoids waking another worker for most requests,
/// which takes a third of their CPU time. Each thread has a stack and allocator caches, so the memory limit caps the
/// number of threads too.
pub(super) fn runtime() -> io::Result<Runtime> {
    let threads = process_limit().map_or(usize::MAX, |limit| limit / BYTES_PER_THREAD);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut builder = Builder::new_multi_thread();
    if std::env::var_os(WORKERS_VARIABLE).is_none() {
        builder.worker_threads((cores - 1).clamp(1, threads.max(2)));
    }
    builder.max_blocking_threads(threads.clamp(6, 512)).enable_all().build()
}
