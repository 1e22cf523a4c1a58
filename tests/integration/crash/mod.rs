//! Crash recovery, mostly tested with `streamkeeper torture`, and startup on a corrupt data directory.
//!
//! `STREAMKEEPER_CRASH_ROUNDS` sets the number of crashes. `STREAMKEEPER_SEED` selects other random choices, including
//! other configurations.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

mod corruption;
mod lost_writes;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::support::Launcher;
#[cfg(target_os = "linux")]
use crate::support::tools::require;
use serde_json::Value;
use streamkeeper::torture::{Workload, WorkloadControl, WorkloadRng};
use streamkeeper::{Config, Server};
use tempfile::TempDir;

/// Reads a number from an environment variable.
fn number_from_env(variable: &str) -> Option<u64> {
    let value = std::env::var(variable).ok()?;
    Some(value.parse().unwrap_or_else(|_| panic!("{variable}={value} is not a number")))
}

/// The seed from the environment, or `default`.
pub(crate) fn seed_or(default: u64) -> u64 {
    let seed = number_from_env("STREAMKEEPER_SEED").unwrap_or(default);
    println!("STREAMKEEPER_SEED={seed}");
    seed
}

/// A temporary directory with spaces and, where allowed, a colon in its name, to catch quoting bugs.
fn awkward_dir() -> TempDir {
    let prefix = if cfg!(windows) { "an odd directory " } else { "an odd: directory " };
    tempfile::Builder::new().prefix(prefix).tempdir().expect("a temporary directory")
}

fn count_files(dir: &Path) -> usize {
    std::fs::read_dir(dir).expect("the directory is readable").count()
}

fn torture_command(dir: &Path, rounds: u64, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(["torture", "--output", "json", "--rounds", &rounds.to_string()]);
    command.arg("--dir").arg(dir).args(arguments);
    command
}

/// Runs `streamkeeper torture` and returns its exit code, JSON report and stderr.
fn torture(dir: &Path, rounds: u64, arguments: &[&str]) -> (Option<i32>, Value, String) {
    let output = torture_command(dir, rounds, arguments).output().expect("the binary starts");
    let report = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output.status.code(), report, String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Asserts that no crash loses acknowledged data, and that every kind of client made progress. Returns the report.
fn check_survives(mode: &str, rounds: u64, seed: u64) -> Value {
    let dir = awkward_dir();
    let rounds = number_from_env("STREAMKEEPER_CRASH_ROUNDS").unwrap_or(rounds);
    let (code, report, stderr) = torture(dir.path(), rounds, &["--mode", mode, "--seed", &seed_or(seed).to_string()]);
    if code != Some(0) {
        let kept_dir = dir.keep();
        panic!("{stderr}{report:#}\nsee {}", kept_dir.display());
    }
    assert_eq!((&report["mode"], &report["rounds"]), (&mode.into(), &rounds.into()));
    let kinds =
        Workload::of_all(&mut WorkloadRng::new(0)).answered().into_keys().chain(["holds", "schemas", "neighbors"]);
    for kind in kinds {
        assert!(report["answered"][kind].as_u64() > Some(0), "{kind} made no progress: {report:#}");
    }
    assert_eq!(count_files(dir.path()), 0, "no files are left behind");
    report
}

#[test]
fn acknowledged_data_survives_kill() {
    let report = check_survives("kill", 10, 4);
    let is_default_run = report["seed"] == 4 && report["rounds"] == 10;
    for feature in ["bad neighbors", "maximal names"] {
        assert!(!is_default_run || report["features"][feature].as_u64() > Some(0), "no {feature}: {report:#}");
    }
}

#[test]
fn server_recovers_from_repeated_kills_during_startup() {
    check_survives("open", 5, 3);
}

#[test]
fn backup_under_load_contains_all_acknowledged_data() {
    check_survives("backup", 4, 4);
}

#[cfg(target_os = "linux")]
#[test]
fn acknowledged_data_survives_power_loss() {
    require(&["cc"]);
    let report = check_survives("power", 10, 1);
    let is_default_run = report["seed"] == 1 && report["rounds"] == 10;
    assert!(!is_default_run || report["rollbacks"].as_u64() > Some(0), "no round was relaxed: {report:#}");
    let count = |value: &serde_json::Value| value.as_u64().unwrap_or(0);
    let healthy_rounds = count(&report["rounds"]) - count(&report["endings"]["failing"]);
    assert!(count(&report["power_losses"]) >= healthy_rounds, "{report:#}");
}

#[cfg(target_os = "linux")]
#[test]
fn acknowledged_data_survives_a_full_disk() {
    require(&["cc"]);
    check_survives("disk-full", 6, 5);
}

#[cfg(not(target_os = "linux"))]
#[test]
fn modes_that_inject_disk_faults_say_that_they_require_linux() {
    for mode in ["power", "disk-full"] {
        let (code, _, stderr) = torture(awkward_dir().path(), 1, &["--mode", mode]);
        assert!(code == Some(1) && stderr.contains("requires Linux"), "{stderr}");
    }
}

/// With `durability=relaxed`, Streamkeeper stands in for a broker that acknowledges writes before it fsyncs them.
#[cfg(target_os = "linux")]
#[test]
fn torture_detects_a_server_that_acknowledges_before_fsync() {
    require(&["cc"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    // The server's first run fsyncs, so that the topics survive. `tests/system/torture.rs` has the slower case in which
    // the topics are lost too.
    let server = format!(
        "exec {} serve --dev --data-dir $DATA_DIR --listen 127.0.0.1:$PORT --http 127.0.0.1:0 \
         --override durability=$([ -e $DATA_DIR/FORMAT ] && echo relaxed || echo synced)",
        env!("CARGO_BIN_EXE_streamkeeper")
    );
    let arguments = ["--mode", "power", "--server", &server, "--clients", "offsets,producer"];
    let (code, report, stderr) = torture(dir.path(), 200, &arguments);
    assert_eq!(code, Some(1), "{report:#}");
    assert!(stderr.contains("the server violated its guarantees in 1 of "), "{stderr}");
    assert_eq!(report["faults"][0]["kind"], "lost", "{report:#}");
    let repeat_command = report["repeat_command"].as_str().expect("a failure has a command that repeats it");
    let seed = &report["faults"][0]["seed"];
    let options = format!("--mode power --rounds 20 --seed {seed} --clients offsets,producer --server '{server}'");
    assert_eq!(repeat_command, format!("streamkeeper torture {options}"));
    let kept_dir = report["faults"][0]["kept"].as_str().expect("the first data directory is kept");
    assert!(Path::new(kept_dir).join("data/journal").exists());
}

#[cfg(unix)]
#[test]
fn torture_detects_a_registry_that_loses_schemas() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // This broker starts with an empty data directory every time.
    let server = format!(
        "exec {} serve --dev --data-dir $DATA_DIR/$$ --listen 127.0.0.1:$PORT --http 127.0.0.1:0 \
         --schema-registry 127.0.0.1:$REGISTRY_PORT --override durability=relaxed",
        env!("CARGO_BIN_EXE_streamkeeper")
    );
    let (code, report, stderr) = torture(dir.path(), 5, &["--server", &server, "--clients", "schemas"]);
    assert_eq!(code, Some(1), "{stderr}{report:#}");
    let violation = &report["faults"][0];
    assert_eq!((&violation["kind"], &violation["place"]), (&"lost".into(), &"schemas".into()), "{report:#}");
}

/// The neighbors take all connections that this broker allows, so it closes that of the healthy client.
#[cfg(unix)]
#[test]
fn torture_detects_a_server_that_lets_bad_neighbors_shut_out_a_healthy_client() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = format!(
        "exec {} serve --dev --data-dir $DATA_DIR --listen 127.0.0.1:$PORT --http 127.0.0.1:0 \
         --override max.connections.per.ip=12",
        env!("CARGO_BIN_EXE_streamkeeper")
    );
    let (code, report, stderr) =
        torture(dir.path(), 100, &["--server", &server, "--clients", "neighbors", "--seed", "1"]);
    assert_eq!(code, Some(1), "{stderr}{report:#}");
    assert_eq!(report["faults"][0]["kind"], "invalid-response", "{report:#}");
    let place = report["faults"][0]["place"].as_str().expect("a violation has a place");
    assert!(place.starts_with("a healthy client among "), "{report:#}");
}

#[cfg(windows)]
#[test]
fn another_server_is_rejected_on_windows() {
    let (code, _, stderr) = torture(awkward_dir().path(), 1, &["--server", "exit 3"]);
    assert!(code == Some(1) && stderr.contains("requires Linux or macOS"), "{stderr}");
}

#[cfg(unix)]
#[test]
fn failure_to_start_is_not_reported_as_a_violation() {
    let dir = awkward_dir();
    let (code, _, stderr) = torture(dir.path(), 1, &["--server", "echo 'no such broker' >&2; exit 3"]);
    assert_eq!(code, Some(1));
    let expected =
        "streamkeeper: the broker failed to start: it exited with exit code 3; last log line: no such broker\n";
    assert_eq!(stderr, expected);
    assert_eq!(count_files(dir.path()), 0, "no files are left behind");
}

#[cfg(unix)]
#[test]
fn interrupted_torture_leaves_no_process_and_no_files() {
    use std::process::Stdio;

    use rustix::process::{Pid, test_kill_process};

    let dir = awkward_dir();
    let pipe_dir = tempfile::tempdir().expect("a temporary directory");
    let pipe = pipe_dir.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo runs").success());
    // A fake server that reports its process id and never listens.
    let server = format!("echo $$ >{}; exec sleep 1000", pipe.display());
    let mut command = torture_command(dir.path(), 1, &["--server", &server]);
    let torture = command.stderr(Stdio::piped()).spawn().expect("the binary starts");
    let pid = std::fs::read_to_string(&pipe).expect("the server reports its process id");
    crate::support::send_signal(torture.id(), "INT");
    let output = torture.wait_with_output().expect("torture exits");
    assert_eq!(String::from_utf8_lossy(&output.stderr), "streamkeeper: stopped\n");
    let pid = Pid::from_raw(pid.trim().parse().expect("a number")).expect("a valid process id");
    assert!(test_kill_process(pid).is_err(), "the server is still running");
    assert_eq!(count_files(dir.path()), 0, "no files are left behind");
}

/// One crash round: checks the server's state, runs the workload, and awaits `shutdown` while the clients are active.
pub(crate) async fn crash_round<T>(workload: &mut Workload, address: &str, shutdown: impl Future<Output = T>) -> T {
    workload.check(address, Duration::ZERO).await.expect("no acknowledged data is lost");
    let control = WorkloadControl::new();
    let crashing = async {
        assert!(control.answered(100).await, "the server responds until it is stopped");
        control.allow_refusals();
        shutdown.await
    };
    let (result, output) = tokio::join!(workload.work(address, &control), crashing);
    result.expect("all responses are valid");
    output
}

/// An ephemeral server never fsyncs, but the operating system's page cache survives a process crash.
#[tokio::test(flavor = "multi_thread")]
async fn ephemeral_server_keeps_acknowledged_data_across_a_crash() {
    let settings = [
        ("group.streams.initial.rebalance.delay.ms", "0"),
        ("group.streams.assignment.interval.ms", "0"),
        ("checkpoint.interval.ms", "1"),
    ];
    let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let (config, _) = Config::from_sources(&[], &settings).expect("valid settings");
    let mut server = Server::builder().ephemeral().config(config).start().await.expect("the server starts");
    let mut workload = Workload::of_all(&mut WorkloadRng::new(seed_or(1)));
    for _ in 0..3 {
        let address = server.bootstrap().to_owned();
        server = Box::pin(crash_round(&mut workload, &address, server.crash_and_restart()))
            .await
            .expect("the server restarts");
    }
    workload.check(server.bootstrap(), Duration::ZERO).await.expect("no acknowledged data is lost");
    server.stop().await.expect("a clean shutdown");
}

#[test]
fn next_ephemeral_server_removes_the_directory_of_a_killed_one() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::ephemeral(dir.path()).quiet();
    launcher.start().kill();
    let after_kill = count_files(dir.path());
    let server = launcher.start();
    let after_restart = count_files(dir.path());
    assert_eq!((after_kill, after_restart), (1, 1));
    assert_eq!(server.terminate(), Some(0));
    assert_eq!(count_files(dir.path()), 0);
}
