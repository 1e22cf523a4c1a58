//! Runs the applications in `examples/chaos` under chaos mode. Each correct version must pass with every seed. Each
//! version with a bug must pass without chaos and fail with it.
//!
//! One test runs two examples with a few seeds. The ignored tests run those in `STREAMKEEPER_CHAOS_SEEDS`, by default
//! 50, and the first ten of them for the bugs.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]
#![allow(clippy::disallowed_methods, reason = "other processes run in real time")]

use std::fs::{self, File};
use std::io::Write;
use std::ops::Range;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::seeds;
use crate::support::{Launcher, Process, http, send_signal};
use crate::toolchains::{java, python};

/// The input is the numbers from 1 to this.
const RECORDS: u64 = 100;
/// The maximum number of runs of one example at a time.
const CONCURRENT_SEEDS: usize = 10;
const EXIT_TIMEOUT: Duration = Duration::from_mins(3);

struct Example {
    file: &'static str,
    /// The correct output for the input up to this number.
    output_for: fn(u64) -> u64,
    allows_duplicates: bool,
    /// The waits that show that the application has finished.
    waits: &'static [&'static str],
}

const CAUGHT_UP: &str = "/groups/example/wait?for=caught-up";
const ALL_WRITTEN: &str = "/topics/output/wait?records=100";

/// A running application. Killed when dropped.
struct Application(Child);

impl Drop for Application {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The result of one seed.
struct Run {
    is_correct: bool,
    /// The output, the chaos report and the application's log.
    details: String,
}

fn tool(broker: &Process, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(arguments).args(["--bootstrap-server", broker.bootstrap()]);
    command
}

/// Starts a broker with the input, and then chaos if there is a seed.
fn start_broker(dir: &Path, seed: Option<u64>) -> Process {
    let arguments = ["--dev", "--test-control", "--topic", "input", "--topic", "output"];
    let broker = arguments.into_iter().fold(Launcher::ephemeral(dir).quiet(), Launcher::argument).start();
    let mut produce = tool(&broker, &["produce", "input"]);
    let mut producer = produce.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().expect("the producer starts");
    let mut stdin = producer.stdin.take().expect("stdin is piped");
    (1..=RECORDS).try_for_each(|number| writeln!(stdin, "{number}")).expect("the producer reads its input");
    drop(stdin);
    assert!(producer.wait().expect("the producer exits").success());
    if let Some(seed) = seed {
        assert_eq!(http::post(broker.http(), "/test/v1/chaos", &json!({ "seed": seed })).0, 200);
    }
    broker
}

impl Example {
    fn is_streams(&self) -> bool {
        self.file == "RunningTotal.java"
    }

    /// Starts the application against each broker. Odd seeds use the newer group protocol.
    fn start(&self, brokers: &[Process], seeds: &[Option<u64>], has_bug: bool, dir: &Path) -> Vec<Application> {
        let path = format!("{}/examples/chaos/{}", env!("CARGO_MANIFEST_DIR"), self.file);
        let log = File::create(dir.join("log")).expect("a file can be created");
        let newer = if self.is_streams() { "streams" } else { "consumer" };
        let protocols = seeds.iter().map(|seed| if seed.is_some_and(|seed| seed % 2 == 1) { newer } else { "classic" });
        let targets =
            protocols.zip(brokers).map(|(protocol, broker)| ["--group-protocol", protocol, broker.bootstrap()]);
        let spawn = |mut command: Command, targets: Vec<&str>| {
            if has_bug {
                command.arg("--bug");
            }
            command.args(targets).stderr(log.try_clone().expect("the log is open"));
            Application(command.spawn().expect("the application starts"))
        };
        if self.is_streams() {
            let mut command = java("4.4.0", &path);
            command.env("_JAVA_OPTIONS", format!("-Xmx1g -Djava.io.tmpdir={}", dir.display()));
            vec![spawn(command, targets.flatten().collect())]
        } else {
            targets.map(|target| spawn(python(&path), target.to_vec())).collect()
        }
    }

    /// Runs the application once for each seed, all at the same time.
    fn run(&self, seeds: &[Option<u64>], has_bug: bool) -> Vec<Run> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let log = || fs::read_to_string(dir.path().join("log")).expect("the log is readable");
        let brokers: Vec<Process> = seeds.iter().map(|seed| start_broker(dir.path(), *seed)).collect();
        let mut applications = self.start(&brokers, seeds, has_bug, dir.path());
        let finish = |broker: &Process| {
            let waits = self.waits.iter().map(|wait| format!("{wait}&timeout_ms=600000"));
            let mut responses = waits.map(|wait| http::json(broker.http(), "GET", &wait, ""));
            let stall = responses.find(|(status, _)| *status != 200);
            let (_, report) = http::post(broker.http(), "/test/v1/chaos/pause", &json!({}));
            assert!(stall.is_none(), "{} stalled: {stall:?}\n{report}\n{}", self.file, log());
            report
        };
        let reports: Vec<Value> = std::thread::scope(|scope| {
            let threads: Vec<_> = brokers.iter().map(|broker| scope.spawn(|| finish(broker))).collect();
            threads.into_iter().map(|thread| thread.join().expect("the application finishes")).collect()
        });
        // A consumer completes its current record before it exits. The producer exits by itself.
        for Application(child) in &mut applications {
            if self.waits.contains(&CAUGHT_UP) {
                send_signal(child.id(), "TERM");
            }
            let deadline = Instant::now() + EXIT_TIMEOUT;
            while child.try_wait().expect("the application can be waited for").is_none() {
                assert!(Instant::now() < deadline, "{} did not exit: {}", self.file, log());
                std::thread::sleep(Duration::from_millis(50));
            }
        }
        let check = |(broker, report): (&Process, Value)| {
            let (is_correct, output) = self.check_output(broker);
            let last_ms = report["events"].as_array().and_then(|events| events.last()).map(|event| &event["at_ms"]);
            let seed = &report["seed"];
            let injected = &report["injected"];
            let last_ms = last_ms.unwrap_or(&Value::Null);
            println!("{} bug={has_bug} seed={seed} correct={is_correct} last_fault_ms={last_ms} {injected}", self.file);
            Run { is_correct, details: format!("{output:?}\n{report}\n{}", log()) }
        };
        brokers.iter().zip(reports).map(check).collect()
    }

    /// Returns whether the committed output is correct, and the output.
    fn check_output(&self, broker: &Process) -> (bool, Vec<u64>) {
        let consumed = tool(broker, &["consume", "output", "--isolation-level", "read_committed"]).output();
        let consumed = consumed.expect("the consumer starts");
        assert!(consumed.status.success(), "{consumed:?}");
        let lines = String::from_utf8_lossy(&consumed.stdout);
        let mut output: Vec<u64> = lines.lines().map(|line| line.parse().expect("a number")).collect();
        if self.allows_duplicates {
            output.sort_unstable();
            output.dedup();
        }
        (output.iter().copied().eq((1..=RECORDS).map(self.output_for)), output)
    }

    fn assert_correct_version_passes(&self, seeds: Range<u64>) {
        for run in self.run_all(seeds.map(Some), false) {
            assert!(run.is_correct, "{} failed: {}", self.file, run.details);
        }
    }

    /// Checks that the version with the bug passes without chaos, and fails with at least `required` of the seeds.
    fn assert_only_chaos_exposes_the_bug(&self, seeds: Range<u64>, required: usize) {
        let mut runs = self.run_all(seeds.map(Some).chain([None]), true);
        let calm = runs.pop().expect("the run without chaos");
        assert!(calm.is_correct, "{} failed without chaos: {}", self.file, calm.details);
        let failed = runs.iter().filter(|run| !run.is_correct).count();
        assert!(failed >= required, "only {failed} of {} seeds exposed the bug in {}", runs.len(), self.file);
    }

    fn run_all(&self, seeds: impl Iterator<Item = Option<u64>>, has_bug: bool) -> Vec<Run> {
        seeds.collect::<Vec<_>>().chunks(CONCURRENT_SEEDS).flat_map(|seeds| self.run(seeds, has_bug)).collect()
    }
}

fn total(last: u64) -> u64 {
    (1..=last).sum()
}

macro_rules! examples {
    ($($name:ident: $file:literal, $output_for:expr, duplicates $allows_duplicates:literal, $waits:expr;)+) => {
        $(mod $name {
            use super::*;

            pub const EXAMPLE: Example =
                Example { file: $file, output_for: $output_for, allows_duplicates: $allows_duplicates, waits: &$waits };

            #[test]
            #[ignore = "takes minutes; `.ci/run release` runs it"]
            fn correct_version_passes_with_every_seed() {
                EXAMPLE.assert_correct_version_passes(seeds());
            }

            #[test]
            #[ignore = "takes minutes; `.ci/run release` runs it"]
            fn nine_in_ten_seeds_expose_the_bug() {
                let seeds = seeds().start..seeds().end.min(seeds().start + 10);
                EXAMPLE.assert_only_chaos_exposes_the_bug(seeds.clone(), (seeds.count() * 9).div_ceil(10));
            }
        })+
    };
}

examples! {
    commit_order: "commit_order.py", |number| number, duplicates true, [CAUGHT_UP];
    idempotence: "idempotence.py", |number| number, duplicates false, [ALL_WRITTEN];
    transaction_scope: "transaction_scope.py", |number| number, duplicates false, [CAUGHT_UP];
    rebalance_state: "rebalance_state.py", total, duplicates true, [CAUGHT_UP];
    kafka_streams: "RunningTotal.java", total, duplicates false, [ALL_WRITTEN, CAUGHT_UP];
}

/// Runs one consumer and one producer. The other examples take more CPU time than is free beside the other tests.
#[test]
fn chaos_tells_correct_applications_from_those_with_bugs() {
    std::thread::scope(|scope| {
        for example in [&commit_order::EXAMPLE, &idempotence::EXAMPLE] {
            scope.spawn(|| {
                example.assert_correct_version_passes(0..2);
                example.assert_only_chaos_exposes_the_bug(0..4, 1);
            });
        }
    });
}
