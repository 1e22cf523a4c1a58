//! A gateway as a process, and the ways to a group through it.

use std::process::Command;

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::FindCoordinatorRequest;

use super::kafka::connect;
use super::{Process, http};

/// A gateway whose members get their tasks at once.
pub fn command(name: &str, upstream: &str, port: u16) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(["gateway", "--name", name, "--upstream", upstream, "--http", "127.0.0.1:0"]);
    command.args(["--listen", &format!("127.0.0.1:{port}")]);
    for setting in [
        "initial.rebalance.delay.ms=0",
        "assignment.interval.ms=0",
        "min.heartbeat.interval.ms=500",
        "heartbeat.interval.ms=1000",
    ] {
        command.args(["--override", &format!("group.streams.{setting}")]);
    }
    command
}

/// Starts one and waits until it is active.
pub fn active(command: &mut Command) -> Process {
    let mut gateway = Process::wait_for(command);
    gateway.until_active();
    gateway
}

/// The address of a group's coordinator.
pub async fn coordinator(bootstrap: &str, group: &str) -> String {
    let request = message!(FindCoordinatorRequest { key: group.into() });
    let found = connect(bootstrap).await.ask(&request, 3).await.expect("a broker answers");
    assert_eq!(found.error_code, 0);
    format!("{}:{}", found.host, found.port)
}

/// The value of a metric.
pub fn metric(gateway: &Process, name: &str) -> f64 {
    let (_, text) = http::get(gateway.http(), "/metrics").expect("metrics are served");
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok()).expect(name)
}
