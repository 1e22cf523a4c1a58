//! Tests the broker and the CLI tools under process resource limits.

use std::process::Command;

use streamkeeper::protocol::messages::ApiVersionsRequest;

use crate::support::kafka::{call, connect};
use crate::support::tools::require;
use crate::support::{Launcher, Process, http};

#[tokio::test(flavor = "multi_thread")]
async fn reaching_the_connection_limit_is_reported_with_a_remedy() {
    require(&["prlimit"]);
    for (max_connections, limit, remedy) in [("1000", 48, "ulimit -n"), ("3", 3, "raise max.connections")] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let serve = Launcher::ephemeral(dir.path()).set("max.connections", max_connections).command();
        let log = dir.path().join("log");
        let mut command = Command::new("prlimit");
        command.arg("--nofile=256:256").arg(serve.get_program()).args(serve.get_args());
        command.envs(serve.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.env("STREAMKEEPER_LOG", "warn").stderr(std::fs::File::create(&log).expect("a log file"));
        let server = Process::spawn(command.stdout(std::process::Stdio::piped()));
        let mut clients = Vec::new();
        for _ in 0..limit {
            assert_eq!(http::get(server.http(), "/readyz").expect("an HTTP response"), (200, "ready\n".to_owned()));
            let mut client = connect(server.bootstrap()).await;
            call!(client, ApiVersions 0, ApiVersionsRequest::default());
            clients.push(client);
        }
        let reached = format!("the limit of {limit} connections is reached");
        let (status, body) = http::get(server.http(), "/readyz").expect("an HTTP response");
        assert!(status == 200 && body.contains(&reached) && body.contains(remedy), "{status} {body}");
        let (_, metrics) = http::get(server.http(), "/metrics").expect("an HTTP response");
        assert!(metrics.contains(&format!("\nstreamkeeper_connections_max {limit}\n")));

        // If a client disconnects before the warning is logged, the broker logs it only when the limit is reached
        // again.
        for attempt in 0.. {
            if std::fs::read_to_string(&log).expect("the log is UTF-8").contains(&reached) {
                break;
            }
            assert!(attempt < 1_000, "no warning was logged");
            clients.pop();
            let mut client = connect(server.bootstrap()).await;
            call!(client, ApiVersions 0, ApiVersionsRequest::default());
            clients.push(client);
        }
    }
}

#[test]
fn huge_input_under_a_memory_limit_gives_a_short_error() {
    require(&["prlimit"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).quiet().start();
    let long_line = "head -c 104857600 /dev/zero | tr '\\0' x |";
    let reset = "groups consumer --group g --reset-offsets --execute --from-file";
    for (input, arguments, expected) in [
        (long_line, "produce t $TO", "line 1: longer than 1048588 bytes, the topic's max.message.bytes"),
        (long_line, "produce t --codec zstd $TO", "line 1: longer than 16777216 bytes"),
        (long_line, "produce --json $TO", "line 1: longer than 16777216 bytes"),
        ("", &format!("{reset} /dev/zero $TO"), "exceeds the limit of 16384 KiB"),
        ("yes , | head -c 8000000 |", &format!("{reset} /dev/stdin $TO"), "too many rows"),
        ("", "topics --command-config /dev/zero $TO", "exceeds the limit of 1024 KiB"),
        ("", "serve --ephemeral --config /dev/zero", "exceeds the limit of 1024 KiB"),
        ("", "serve --ephemeral --topics /dev/zero", "exceeds the limit of"),
        ("", "serve --ephemeral --users /dev/zero", "exceeds the limit of"),
    ] {
        let script = format!("{input} prlimit --data=134217728 \"$0\" {arguments}");
        let mut command = Command::new("sh");
        command.args(["-c", &script, env!("CARGO_BIN_EXE_streamkeeper")]);
        let output = command.env("TO", format!("--bootstrap-server {}", server.bootstrap())).output().expect("sh runs");
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(
            output.status.code() == Some(1) && printed.len() < 500,
            "{arguments}: {} {printed:.500}",
            output.status
        );
        assert!(printed.contains(expected), "{arguments}: {printed}");
    }
}

/// The second round of this seed has bad neighbors, and a registry that leaves four connections for Kafka clients.
#[test]
fn torture_passes_with_fewer_connections_than_it_has_neighbors() {
    let mut command = Command::new("prlimit");
    command.args(["--nofile=200:200", env!("CARGO_BIN_EXE_streamkeeper"), "torture", "--mode=power", "--rounds=2"]);
    // The seed's choices depend on the list of clients.
    command
        .arg("--clients=offsets,producer,table,transactions,topics,streams,consumers,classic,queue,schemas,neighbors");
    let output = command.arg("--seed=2268969276895141706").output().expect("prlimit starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && report.contains("bad neighbors 1"), "{output:?}");
}
