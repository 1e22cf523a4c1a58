//! Entry point of the `streamkeeper` binary. The CLI itself is the crate in `cli/`.

use std::process::ExitCode;

/// Replaces musl's allocator, which serializes all threads on one lock.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    streamkeeper_cli::main()
}
