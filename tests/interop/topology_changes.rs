//! Unmodified Streams applications change their topology without a reset.
//!
//! One gains a store and a source topic while the server is killed. Others are generated from seeds: the server must
//! accept every harmless edit, and no edit that it can see and that gives wrong output. `STREAMKEEPER_TOPOLOGY_SEEDS`
//! sets a count or a range.

use std::process::Command;

use crate::streams::JavaProcess;
use crate::support::{Launcher, Process};
use crate::toolchains::java;

/// Delays the first assignment after the change, so that the server is killed before it.
pub const INITIAL_DELAY: &str = "group.streams.initial.rebalance.delay.ms=1500";

/// The default seeds, and the outcome that each was chosen for.
const SEEDS: [(&str, &str); 6] = [
    ("1", "(harmless)"),
    ("4", "rejected (old names)"),
    ("27", "rejected (drain"),
    ("36", "overridden and wrong"),
    ("52", "last resort"),
    // An unnamed store is added before another, and takes its name.
    ("883", "rejected (old names)"),
];

/// Runs both releases of the application against `server`, which `restart` starts again on the same port.
pub fn change_topology(mut server: Process, restart: &mut Command) {
    let mut program = java("4.4.0", "streamkeeper.TopologyChange");
    // The application's state directories go here too.
    let dir = tempfile::tempdir().expect("a temporary directory");
    program.env("JDK_JAVA_OPTIONS", format!("-Djava.io.tmpdir={}", dir.path().display()));
    let mut application = JavaProcess::start(program.arg(server.bootstrap()));
    let rejection = application.wait_for("REJECTED");
    assert!(rejection.contains("Topology updates are not supported yet."), "{rejection}");

    application.wait_for("ACCEPTED");
    server.kill();
    server = Process::spawn(restart);
    server.until_active();

    application.wait_for("EXACT");
    assert_eq!(application.exit_code(), Some(0));
}

/// Deploys edits to generated applications, and checks the verdicts of `server` against their output.
pub fn deploy_generated_changes(server: &Process) {
    let seeds = std::env::var("STREAMKEEPER_TOPOLOGY_SEEDS").ok();
    let default_seeds = SEEDS.map(|(seed, _)| seed).join(",");
    let mut program = java("4.4.0", "streamkeeper.topology.GeneratedChanges");
    let dir = tempfile::tempdir().expect("a temporary directory");
    program.env("JDK_JAVA_OPTIONS", format!("-Djava.io.tmpdir={}", dir.path().display()));
    program.args([env!("CARGO_BIN_EXE_streamkeeper"), server.bootstrap(), server.http()]);
    let mut deployments = JavaProcess::start(program.arg(seeds.as_ref().unwrap_or(&default_seeds)));
    let tally = deployments.wait_for("TALLY");
    assert_eq!(deployments.exit_code(), Some(0), "{tally}");
    if seeds.is_none() {
        for (seed, outcome) in SEEDS {
            assert!(tally.contains(outcome), "seed {seed} no longer covers {outcome:?}: {tally}");
        }
    }
}

#[test]
fn generated_changes_are_exact_or_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    deploy_generated_changes(&Launcher::ephemeral(dir.path()).argument("--dev").start());
}

#[test]
fn exactly_once_counts_continue_after_a_topology_change_and_a_crash() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::on(dir.path()).argument("--dev").argument("--override").argument(INITIAL_DELAY);
    let server = launcher.start();
    let mut restart = launcher.port(server.port()).command();
    change_topology(server, &mut restart);
}
