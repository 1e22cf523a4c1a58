//! Runs a deterministic simulation over a range of seeds.
//!
//! `STREAMKEEPER_SIM_SEEDS` sets the number of seeds or a range (`300..900`). `SEED` reruns a single seed and prints
//! its trace. `STREAMKEEPER_ALL_CASES` makes the randomized tests run all their cases instead of a sample.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

/// Prints the command that repeats a run if it panics.
struct SeedGuard<'a> {
    seed: u64,
    test: &'a str,
}

impl Drop for SeedGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("to repeat this failure: SEED={} cargo unit {} -- --nocapture", self.seed, self.test);
        }
    }
}

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number"))
}

/// The number of random cases to run out of `count`: all with `STREAMKEEPER_ALL_CASES`, and otherwise a fifth.
pub fn sample_size(count: u64) -> u64 {
    if std::env::var_os("STREAMKEEPER_ALL_CASES").is_some() { count } else { count.div_ceil(5) }
}

/// The seeds selected by the environment, or a sample of the first `count` by default.
fn selected_seeds(count: u64) -> Range<u64> {
    let Ok(text) = std::env::var("STREAMKEEPER_SIM_SEEDS") else { return 0..sample_size(count) };
    let (first, end) = text.split_once("..").unwrap_or(("0", &text));
    first.parse().expect("a number")..end.parse().expect("a number")
}

/// Runs a sample of `count` seeds in parallel, unless the environment selects others. `run` receives the seed and
/// whether to print a trace. `run` returns the time that the simulation took to converge, in milliseconds. The longest
/// time is printed at the end.
pub fn for_each(count: u64, run: impl Fn(u64, bool) -> i64 + Sync) {
    // The test harness names each test's thread after the test.
    let thread = std::thread::current();
    let test = thread.name().filter(|name| *name != "main").unwrap_or("sim_");
    let run_one = |seed, print_trace| {
        let _guard = SeedGuard { seed, test };
        run(seed, print_trace)
    };
    if let Some(seed) = env_number("SEED") {
        println!("SEED={seed}: {}", run_one(seed, true));
        return;
    }
    let seeds = selected_seeds(count);
    let next = AtomicU64::new(seeds.start);
    let slowest_ms = AtomicU64::new(0);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        break;
                    }
                    let converged_ms = run_one(seed, false);
                    slowest_ms.fetch_max(converged_ms.unsigned_abs(), Ordering::Relaxed);
                }
            });
        }
    });
    println!("seeds {seeds:?}; the slowest run converged after {} ms", slowest_ms.into_inner());
}
