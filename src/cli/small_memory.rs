//! Limits the overhead of threads and the allocator when the process has a small memory limit.

use std::io;

use streamkeeper_base::memory::process_limit;
use streamkeeper_platform::system::{memory_ulimit, restart_with_variables};
use tokio::runtime::{Builder, Runtime};

const MIB: usize = 1024 * 1024;
const BYTES_PER_THREAD: usize = 32 * MIB;
const BYTES_PER_ARENA: usize = 256 * MIB;
/// Up to this memory limit, the number of arenas is reduced. Above it, the default memory budget stops growing, so the
/// remaining memory covers the allocator's overhead.
const SMALL_LIMIT_BYTES: usize = 2048 * MIB;
/// Below this memory limit, each large buffer gets its own mapping. That costs page faults, but reduces fragmentation.
const TIGHT_LIMIT_BYTES: usize = 256 * MIB;
/// The stack of Tokio's threads, which parse nested input.
const STACK_BYTES: usize = 2 * MIB;
/// Tokio reads the number of worker threads from this variable.
const WORKERS_VARIABLE: &str = "TOKIO_WORKER_THREADS";

/// Re-executes this binary with less overhead in its allocator if the memory limit is small. The process id does not
/// change.
///
/// Without `unsafe`, the allocator can only be tuned through the environment at process start. Call this before reading
/// from any pipe, because the re-executed process cannot read the same input again.
pub(super) fn tune_allocator() {
    let Some(limit) = process_limit() else { return };
    // With musl, the binary's allocator is mimalloc.
    let mut variables = if cfg!(target_env = "musl") { mimalloc_variables() } else { glibc_variables(limit) };
    variables.retain(|(name, _)| std::env::var_os(name).is_none());
    if variables.is_empty() {
        return;
    }
    let assignments: Vec<_> = variables.iter().map(|(name, value)| format!("{name}={value}")).collect();
    if let Some(error) = restart_with_variables(variables) {
        tracing::warn!(%error, "could not limit the allocator's overhead; set {}", assignments.join(" "));
    }
}

/// mimalloc makes memory writable long before it uses it, and a `ulimit` counts all of that.
fn mimalloc_variables() -> Vec<(&'static str, String)> {
    if memory_ulimit().is_none() {
        return Vec::new();
    }
    vec![("MIMALLOC_ARENA_EAGER_COMMIT", "0".to_owned()), ("MIMALLOC_PAGE_COMMIT_ON_DEMAND", "1".to_owned())]
}

fn glibc_variables(limit: usize) -> Vec<(&'static str, String)> {
    let mut variables = Vec::new();
    if limit <= SMALL_LIMIT_BYTES {
        // Each arena retains the memory its threads have freed, which can triple the memory in use.
        variables.push(("MALLOC_ARENA_MAX", (limit / BYTES_PER_ARENA).max(1).to_string()));
    }
    if limit < TIGHT_LIMIT_BYTES {
        // sled's aligned buffers of 512 KiB fragment the heap to twice its contents, so they get their own mappings.
        variables.push(("MALLOC_MMAP_THRESHOLD_", (MIB / 2).to_string()));
        // Raise the trim threshold too. With a fixed mmap threshold, glibc by default shrinks the heap whenever 128 KiB
        // at its end are free.
        variables.push(("MALLOC_TRIM_THRESHOLD_", (4 * MIB).to_string()));
        // Stacks count toward `ulimit -d`, and this is the only way to shrink those of sled's threads.
        variables.push(("RUST_MIN_STACK", MIB.to_string()));
    }
    variables
}

/// Builds the broker's Tokio runtime.
///
/// It has one worker per core. Each thread has a stack and allocator caches, so the memory limit caps the number of
/// workers too. Each kind of blocking work limits its own threads. A limit on their total would let one kind delay another.
pub(super) fn runtime() -> io::Result<Runtime> {
    runtime_within(process_limit())
}

fn runtime_within(limit: Option<usize>) -> io::Result<Runtime> {
    let threads = limit.map_or(usize::MAX, |limit| limit / BYTES_PER_THREAD);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut builder = Builder::new_multi_thread();
    if std::env::var_os(WORKERS_VARIABLE).is_none() {
        builder.worker_threads(cores.min(threads.max(2)));
    }
    builder.thread_stack_size(STACK_BYTES).enable_all().build()
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Barrier};

    use super::*;

    /// This hangs if a task has to wait for the thread of another.
    #[test]
    fn all_kinds_of_blocking_work_run_at_once_under_a_small_limit() {
        const TASKS: usize = 20;
        let runtime = runtime_within(Some(128 * MIB)).unwrap();
        let barrier = Arc::new(Barrier::new(TASKS));
        let tasks = [(); TASKS].map(|()| {
            let barrier = Arc::clone(&barrier);
            runtime.spawn_blocking(move || barrier.wait().is_leader())
        });
        let leaders = tasks.into_iter().filter_map(|task| runtime.block_on(task).unwrap().then_some(()));
        assert_eq!(leaders.count(), 1);
    }
}
