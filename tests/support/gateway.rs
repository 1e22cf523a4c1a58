//! Helpers to run a gateway process and query it.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::FindCoordinatorRequest;

use super::kafka::connect;
use super::{Launcher, Process, http};

/// A launcher for a Streamkeeper broker with streams groups disabled, to act as the upstream cluster. Its data is under
/// `dir`.
pub fn cluster(dir: &Path) -> Launcher {
    Launcher::ephemeral(dir).argument("--dev").set("group.coordinator.rebalance.protocols", "classic,consumer")
}

/// The child processes of a process, on Linux.
pub fn children(parent: u32) -> Vec<u32> {
    let parent_line = format!("\nPPid:\t{parent}\n");
    let mut children = Vec::new();
    for entry in fs::read_dir("/proc").expect("/proc is mounted").flatten() {
        let Ok(pid) = entry.file_name().to_string_lossy().parse::<u32>() else { continue };
        let Ok(status) = fs::read_to_string(format!("/proc/{pid}/status")) else { continue };
        if status.contains(&parent_line) {
            children.push(pid);
        }
    }
    children
}

/// Polls until `poll` returns a value. Panics after about a minute.
pub async fn eventually<T>(description: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    for _ in 0..6_000 {
        if let Some(value) = poll() {
            return value;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("timed out waiting until {description}");
}

/// The command for a gateway that assigns tasks without delay.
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

/// Starts a gateway and waits until it is active.
pub fn active(command: &mut Command) -> Process {
    let mut gateway = Process::spawn(command);
    gateway.until_active();
    gateway
}

/// The address of a group's coordinator.
pub async fn coordinator(bootstrap: &str, group: &str) -> String {
    let request = message!(FindCoordinatorRequest { key: group.into() });
    let response = connect(bootstrap).await.call(&request, 3).await.expect("a broker responds");
    assert_eq!(response.error_code, 0);
    format!("{}:{}", response.host, response.port)
}

/// The value of a metric.
pub fn metric(gateway: &Process, name: &str) -> f64 {
    let (_, text) = http::get(gateway.http(), "/metrics").expect("metrics are served");
    let prefix = format!("{name} ");
    text.lines().find_map(|line| line.strip_prefix(&prefix)?.parse().ok()).expect(name)
}
