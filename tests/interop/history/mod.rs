//! The history checker, which README.md beside this file describes. Real clients send, poll and transact unique values
//! under faults, and `check` searches what they saw for anomalies.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

mod check;
mod event;
mod options;
mod proxy;
mod recorder;
mod runner;
mod servers;
mod worker;
mod workload;

use std::path::{Path, PathBuf};
use std::time::Duration;

use self::check::{Anomaly, Report, check};
use self::options::{Broker, Fault, Options};

fn check_file(history: &Path) -> Report {
    let report = check(|| event::read(history));
    print!("{report}");
    report
}

/// Runs the workload and checks its history. Unless `is_expected` accepts the anomalies, this fails and keeps the run's
/// files.
fn run_and_check(options: &Options, is_expected: impl Fn(&[Anomaly]) -> bool) -> Result<(), String> {
    // Build the programs before anything can time out.
    for name in options.workers.iter().map(String::as_str).chain([workload::FINAL_READER]) {
        worker::program(name);
    }
    let dir = tempfile::Builder::new().prefix("history-").tempdir_in(env!("CARGO_TARGET_TMPDIR"));
    let dir: PathBuf = dir.expect("the run's directory is created").keep();
    let history = dir.join("history.jsonl");
    println!("seed          {}\nhistory       {}", options.seed, history.display());

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(runner::run(options, &dir, &history));
    // This kills the remaining workers and completes the history.
    drop(runtime);

    let anomalies = check_file(&history).anomalies();
    if !is_expected(&anomalies) {
        return Err(format!("found {anomalies:?}; the history and the logs are in {}", dir.display()));
    }
    // A worker that has just been killed may still be creating files.
    let _ = std::fs::remove_dir_all(dir);
    Ok(())
}

fn expect_no_anomalies(has_gateway: bool) {
    let options = Options::from_env(has_gateway);
    match options::variable("FILE") {
        Some(history) => assert_eq!(check_file(Path::new(&history)).anomalies(), []),
        None => run_and_check(&options, <[Anomaly]>::is_empty).expect("no anomalies"),
    }
}

#[test]
fn broker_has_no_anomalies() {
    expect_no_anomalies(false);
}

#[test]
#[ignore = "takes a minute; `.ci/run release` runs it"]
fn gateway_has_no_anomalies() {
    expect_no_anomalies(true);
}

/// Kafka acknowledges writes before they are fsynced, and relies on replicas instead.
#[test]
#[ignore = "takes a minute; `.ci/run release` runs it"]
fn single_kafka_broker_loses_writes_in_a_power_loss() {
    let mut options = Options {
        broker: Broker::Command(servers::kafka_command("4.4.0")),
        faults: vec![Fault::PowerLoss],
        duration: Duration::ZERO,
        expects_recovery: false,
        ..Options::from_env(false)
    };
    // One power loss may spare every record, or keep Kafka from restarting.
    let is_found = (0..10).any(|_| {
        options.seed = options.seed.wrapping_add(1);
        run_and_check(&options, |anomalies| anomalies.contains(&Anomaly::LostWrite)).is_ok()
    });
    assert!(is_found, "no write was lost in ten runs");
}
