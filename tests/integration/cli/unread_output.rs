//! A server whose stderr or stdout is a pipe that nobody reads keeps serving, and still stops.

use std::io::{BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;
use std::time::Duration;

use crate::support::gateway::{self, eventually};
use crate::support::kafka::{Member, connect, create_topic};
use crate::support::{Launcher, Process, http, send_signal};

fn dropped_lines(server: &Process) -> u64 {
    let (_, metrics) = http::get(server.http(), "/metrics").expect("metrics are served");
    let value = metrics.lines().find_map(|line| line.strip_prefix("streamkeeper_log_lines_dropped_total "));
    value.expect("the metric exists").parse().expect("a number")
}

/// Creates groups, whose long ids are logged, until the server drops lines.
async fn overflow_log(server: &Process) {
    create_topic(&mut connect(server.bootstrap()).await, "orders", 1).await;
    let fill = async {
        for number in 0..2000 {
            Member::join(server.bootstrap(), &format!("{number:0>200}"), &"m".repeat(200), "orders").await;
            if number % 50 == 0 && dropped_lines(server) > 0 {
                return;
            }
        }
        panic!("no line was dropped");
    };
    tokio::time::timeout(Duration::from_mins(2), fill).await.expect("the server keeps responding");
    assert_eq!(http::get(server.http(), "/readyz").expect("a response").0, 200);
}

#[tokio::test]
async fn broker_reports_the_dropped_lines_once_stderr_is_read_again() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut command = Launcher::ephemeral(dir.path()).argument("--dev").command();
    let mut server = Process::spawn(command.stderr(Stdio::piped()).env("STREAMKEEPER_LOG", "info"));
    overflow_log(&server).await;

    let stderr = BufReader::new(server.take_stderr().expect("stderr is piped"));
    let mut lines = stderr.lines().map(|line| line.expect("the log is text"));
    let report = lines.find(|line| line.starts_with("streamkeeper: dropped ")).expect("a line reports the gap");
    assert!(report.starts_with(&format!("streamkeeper: dropped {} log lines", dropped_lines(&server))), "{report}");
    server.request_stop();
    assert_eq!(lines.filter(|line| line.ends_with("INFO stopping")).count(), 1);
    assert_eq!(server.wait(), Some(0));
}

#[tokio::test]
async fn gateway_serves_and_stops_while_stderr_is_not_read() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = gateway::cluster(dir.path()).quiet().start();
    let mut command = gateway::command("g", cluster.bootstrap(), 0);
    let (_reader, stderr) = full_stream();
    let gateway = gateway::active(command.stderr(stderr).env("STREAMKEEPER_LOG", "info"));
    overflow_log(&gateway).await;
    assert_eq!(gateway.terminate(), Some(0));
}

/// Both ends of a stream that takes no more bytes.
fn full_stream() -> (UnixStream, OwnedFd) {
    let (reader, mut writer) = UnixStream::pair().expect("a socket pair");
    writer.set_nonblocking(true).expect("the mode can be set");
    while writer.write(&[b'\n'; 512]).is_ok() {}
    writer.set_nonblocking(false).expect("the mode can be set");
    (reader, writer.into())
}

#[tokio::test]
async fn broker_starts_and_stops_while_stdout_and_stderr_are_full() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (_reader, output) = full_stream();
    let mut command = Launcher::on(dir.path()).command();
    command.stdout(output.try_clone().expect("a second descriptor")).stderr(output);
    let mut broker = tokio::process::Command::from(command).kill_on_drop(true).spawn().expect("the broker starts");
    eventually("the broker serves", || dir.path().join("BACKUP_ACCESS").exists().then_some(())).await;
    send_signal(broker.id().expect("the broker is running"), "TERM");
    let status = tokio::time::timeout(Duration::from_secs(30), broker.wait()).await.expect("the broker stops");
    assert_eq!(status.expect("an exit status").code(), Some(0));
}
