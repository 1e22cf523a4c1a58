//! An unmodified exactly-once Streams application gains a store and a source topic, and continues without a reset. The
//! server is killed during the change.

use std::process::Command;

use crate::streams::JavaProcess;
use crate::support::{Launcher, Process};
use crate::toolchains::java;

/// Delays the first assignment after the change, so that the server is killed before it.
pub const INITIAL_DELAY: &str = "group.streams.initial.rebalance.delay.ms=1500";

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

#[test]
fn exactly_once_counts_continue_after_a_topology_change_and_a_crash() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::on(dir.path()).argument("--dev").argument("--override").argument(INITIAL_DELAY);
    let server = launcher.start();
    let mut restart = launcher.port(server.port()).command();
    change_topology(server, &mut restart);
}
