//! The watchdog kills a hung gateway and nothing else, and never outlives its gateway.

use std::fs;
use std::time::Duration;

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::DescribeGroupsRequest;
use tokio::time::sleep;

use crate::support::gateway::{active, children, cluster, command, eventually};
use crate::support::kafka::{call, connect};
use crate::support::{Process, send_signal};

const TIMEOUT_FLAG: &str = "--watchdog-timeout-ms=500";

async fn watchdog_of(gateway: &Process) -> u32 {
    // The watchdog installs its handler for SIGHUP (signal 1) as the last step of its startup.
    let is_ready = |pid: &u32| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        let caught_signals =
            status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigCgt:")?.trim(), 16).ok());
        caught_signals.is_some_and(|signals| signals & 1 != 0)
    };
    eventually("the watchdog handles SIGHUP", || children(gateway.pid()).into_iter().find(is_ready)).await
}

async fn until_exited(pid: u32) {
    let is_alive = || fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "));
    eventually("the process exits", || (!is_alive()).then_some(())).await;
}

/// The metadata of each member of the group that implements the gateway's lease.
async fn lease_metadata(cluster: &Process) -> Vec<bytes::Bytes> {
    let request = message!(DescribeGroupsRequest { groups: vec!["g-gateway".into()] });
    let groups = call!(connect(cluster.bootstrap()).await, DescribeGroups 5, request).groups;
    groups.into_iter().flat_map(|group| group.members).map(|member| member.member_metadata).collect()
}

#[tokio::test]
async fn a_hung_gateway_is_killed_and_only_its_own_lease_is_released() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = cluster(dir.path()).start();
    let first = active(command("g", cluster.bootstrap(), 0).arg(TIMEOUT_FLAG));
    let standby = Process::spawn(command("g", cluster.bootstrap(), 0).arg(TIMEOUT_FLAG));
    for (gateway, expected) in [(standby, lease_metadata(&cluster).await), (first, vec!["vacant".into()])] {
        let watchdog = watchdog_of(&gateway).await;
        gateway.signal("STOP");
        until_exited(gateway.pid()).await;
        assert_eq!(gateway.wait(), None, "the gateway was killed by a signal");
        assert_eq!(lease_metadata(&cluster).await, expected);
        until_exited(watchdog).await;
    }
}

#[tokio::test]
async fn a_gateway_that_is_paused_with_its_watchdog_keeps_running() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = cluster(dir.path()).start();
    let gateway = active(command("g", cluster.bootstrap(), 0).arg(TIMEOUT_FLAG));
    let watchdog = watchdog_of(&gateway).await;
    send_signal(watchdog, "STOP");
    gateway.signal("STOP");
    sleep(Duration::from_millis(700)).await;
    send_signal(watchdog, "CONT");
    gateway.signal("CONT");
    sleep(Duration::from_millis(200)).await;
    assert_eq!(gateway.terminate(), Some(0));
}

#[tokio::test]
async fn watchdog_exits_with_its_gateway_even_while_stopped() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = cluster(dir.path()).start();
    for (signal, code) in [("TERM", Some(0)), ("KILL", None)] {
        let gateway = active(&mut command(signal, cluster.bootstrap(), 0));
        assert_eq!(gateway.ready["pid"], gateway.pid());
        let watchdog = watchdog_of(&gateway).await;
        send_signal(watchdog, "STOP");
        assert_eq!(gateway.stop_with(signal).0, code);
        until_exited(watchdog).await;
    }
}

#[tokio::test]
async fn a_watchdog_that_dies_is_replaced() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = cluster(dir.path()).start();
    let gateway = active(command("g", cluster.bootstrap(), 0).arg(TIMEOUT_FLAG));
    let first = watchdog_of(&gateway).await;
    send_signal(first, "KILL");
    eventually("another watchdog starts", || {
        let is_replaced = matches!(children(gateway.pid())[..], [pid] if pid != first);
        is_replaced.then_some(())
    })
    .await;
    assert_eq!(gateway.terminate(), Some(0));
}

#[test]
fn timeout_of_0_disables_the_watchdog_and_a_tiny_one_is_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = cluster(dir.path()).start();
    let gateway = active(command("g", cluster.bootstrap(), 0).arg("--watchdog-timeout-ms=0"));
    assert_eq!(children(gateway.pid()), [0; 0]);
    let output =
        command("g", cluster.bootstrap(), 0).arg("--watchdog-timeout-ms=5").output().expect("the binary starts");
    assert!(String::from_utf8_lossy(&output.stderr).contains("expected 500 to 3600000 milliseconds"));
}
