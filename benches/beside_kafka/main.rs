//! Compares Streamkeeper with Apache Kafka and with the disk's limits on this host, in alternating rounds, and writes
//! a table and a plot. Needs Linux, Java, Maven, Go, a C compiler and librdkafka (`librdkafka-dev` in Debian).
//!
//! Run `cargo bench --bench beside_kafka [-- OPTIONS WORKLOAD...]`. The brokers keep their data in `TMPDIR`.

#![allow(clippy::indexing_slicing, clippy::cast_precision_loss, reason = "benchmark code")]
#![allow(clippy::disallowed_methods, reason = "the benchmark measures real time")]

mod clients;
mod consume;
mod disk;
mod groups;
mod idle;
mod latency;
mod load;
mod neighbors;
mod plot;
mod produce;
mod report;
mod restarts;
mod rounds;
mod servers;
#[path = "../../tests/support/mod.rs"]
mod support;
#[allow(dead_code, reason = "shared with the `instructions` benchmark")]
mod workloads;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use clap::builder::PossibleValuesParser;
use clap::{Parser, value_parser};
use rounds::Bench;

type Workload = (&'static str, fn(&mut Bench));

const WORKLOADS: [Workload; 20] = [
    ("restart", restarts::empty),
    ("java", clients::java),
    ("librdkafka", clients::librdkafka),
    ("produce", produce::small_requests),
    ("pipelined", produce::pipelined),
    ("sustained", produce::sustained),
    ("relaxed", produce::without_fsync),
    ("latency", latency::end_to_end),
    ("consume", consume::from_the_start),
    ("commit-member", groups::member_commits),
    ("commit-admin", groups::admin_commits),
    ("commit-64", groups::concurrent_commits),
    ("members", groups::joins_and_leaves),
    ("ephemeral", groups::ephemeral),
    ("heartbeats", groups::heartbeats),
    ("fetch-offsets", groups::offset_fetches),
    ("idle", idle::sessions),
    ("neighbors", neighbors::healthy_latency),
    ("million", restarts::million_offsets),
    ("wear", produce::flash_wear),
];

/// Compares Streamkeeper with Apache Kafka and with the disk's limits.
#[derive(Parser)]
struct Options {
    /// The workloads to run [default: all]
    #[arg(value_parser = PossibleValuesParser::new(WORKLOADS.map(|(name, _)| name)))]
    workloads: Vec<String>,
    /// The Streamkeeper binary to measure
    #[arg(long, default_value = env!("CARGO_BIN_EXE_streamkeeper"))]
    binary: PathBuf,
    /// A second Streamkeeper binary to compare with
    #[arg(long, value_name = "BINARY")]
    other: Option<PathBuf>,
    /// Leave out Kafka and kfake
    #[arg(long)]
    no_kafka: bool,
    /// The number of rounds. Some slow workloads run fewer, as the table states
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// The duration of a short round. Warm-ups and disk measurements scale with it
    #[arg(long, default_value = "2", value_parser = parse_seconds)]
    seconds: Duration,
    /// The duration of a round of `sustained`. `wear` runs for half of it, and `relaxed` for an eighth
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = parse_seconds)]
    sustained_seconds: Duration,
    /// The directory for results.md and results.svg
    #[arg(long, value_name = "DIR", default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/target/beside-kafka"))]
    output: PathBuf,
    /// Passed by `cargo bench`
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

fn parse_seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| (1..=3600).contains(seconds));
    seconds.map(Duration::from_secs).ok_or("expected a whole number from 1 to 3600")
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(future)
}

/// Runs a command that must succeed, and returns its stdout.
fn output_of(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{command:?} failed:\n{stdout}{stderr}");
    stdout.into_owned()
}

/// Parses the word at `index` of `text`.
fn number_at(text: &str, index: usize) -> f64 {
    let number = text.split_whitespace().nth(index).and_then(|word| word.parse().ok());
    number.unwrap_or_else(|| panic!("word {index} is not a number: {text}"))
}

fn main() -> ExitCode {
    let options = Options::parse();
    let is_selected = |name: &str| options.workloads.is_empty() || options.workloads.iter().any(|word| word == name);
    let selected: Vec<_> = WORKLOADS.into_iter().filter(|(name, _)| is_selected(name)).collect();

    // Find missing prerequisites now, not after ten minutes.
    disk::require_free_space();
    for binary in options.other.iter().chain([&options.binary]) {
        output_of(Command::new(binary).arg("--version"));
    }
    if is_selected("java") {
        clients::build_java_client();
    }
    if is_selected("librdkafka") {
        clients::build_librdkafka_client();
    }

    let mut bench = Bench::new(options);
    let mut failed = Vec::new();
    let started = Instant::now();
    for (name, workload) in selected {
        eprintln!("{:.0} s: {name}", started.elapsed().as_secs_f64());
        if catch_unwind(AssertUnwindSafe(|| workload(&mut bench))).is_err() {
            failed.push(name);
            bench.stop_servers();
        }
    }
    eprintln!("{:.0} s: wrote the results to {}", started.elapsed().as_secs_f64(), bench.options.output.display());

    if failed.is_empty() {
        return ExitCode::SUCCESS;
    }
    eprintln!("these workloads failed: {}", failed.join(", "));
    ExitCode::FAILURE
}
