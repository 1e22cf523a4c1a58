//! Counts the user-space instructions that the broker executes per request. These counts are nearly reproducible, so
//! the benchmark fails if one exceeds its limit. An overloaded host raises some of them. Needs Linux and valgrind.
//!
//! Run `cargo bench --bench instructions [-- PROGRAM [WORKLOAD...]]`. The profiles are kept in `target/tmp` for
//! `callgrind_annotate`.

#![allow(clippy::indexing_slicing, reason = "benchmark code")]

#[path = "../tests/support/mod.rs"]
mod support;
#[path = "beside_kafka/workloads.rs"]
mod workloads;

use std::process::Command;

use streamkeeper::client::Client;
use streamkeeper::protocol::Request;
use support::Process;
use support::kafka::connect;

/// The limit for each workload: 10% to 40% above the count of a release build on x86-64.
const LIMITS: [usize; workloads::ALL.len()] = [40_000, 59_000, 130_000, 140_000, 840_000, 145_000];
/// The minimum over this many rounds is used, because some rounds include a metrics sample or a checkpoint.
const ROUNDS: usize = 7;

async fn send_all(client: &mut Client, requests: &[(Request, i16)]) {
    for (request, version) in requests {
        client.send_raw(&workloads::frame(request, *version)).await.expect("the request is sent");
        workloads::check_response(request, *version, client.read_frame().await.expect("a response"));
    }
}

fn valgrind_command(server: &Process, command: &str) {
    let output = Command::new("vgdb").arg(format!("--pid={}", server.pid())).arg(command).output().expect("vgdb runs");
    assert!(output.status.success(), "{output:?}");
}

async fn instructions_per_request(program: &str, workload: &str) -> usize {
    let profile = format!("{}/callgrind-{workload}", env!("CARGO_TARGET_TMPDIR"));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Process::spawn(
        Command::new("valgrind")
            // Valgrind runs one thread at a time. Without fair scheduling, a thread spinning on a sled lock can starve
            // the others for minutes.
            .arg("--fair-sched=yes")
            .args(["--quiet", "--tool=callgrind", &format!("--callgrind-out-file={profile}"), program])
            .args(["serve", "--dev", "--http=127.0.0.1:0", "--listen=127.0.0.1:0"])
            .args(workloads::SESSION_SETTINGS.map(|setting| format!("--override={setting}")))
            // Rounds are seconds apart, and no member may become overdue.
            .arg("--override=group.streams.heartbeat.interval.ms=15000")
            .arg("--data-dir")
            .arg(dir.path())
            .env("STREAMKEEPER_LOG", "error")
            .env("TOKIO_WORKER_THREADS", "2"),
    );

    let requests = workloads::prepare(workload, server.bootstrap()).await;
    // A member whose connection has closed counts as away, and its next heartbeat runs the assignor.
    let mut client = connect(server.bootstrap()).await;
    let mut minimum = usize::MAX;
    for round in 1..=ROUNDS {
        valgrind_command(&server, "zero");
        send_all(&mut client, &requests).await;
        valgrind_command(&server, "dump");
        let dump = std::fs::read_to_string(format!("{profile}.{round}")).expect("callgrind wrote the dump");
        let total = dump.lines().find_map(|line| line.strip_prefix("totals: ")?.parse().ok());
        minimum = minimum.min(total.expect("a totals line"));
    }
    assert_eq!(server.terminate(), Some(0));
    minimum / requests.len()
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let mut operands = std::env::args().skip(1).filter(|word| !word.starts_with('-'));
    let program = operands.next().unwrap_or_else(|| env!("CARGO_BIN_EXE_streamkeeper").to_owned());
    let selected: Vec<String> = operands.collect();
    assert!(selected.iter().all(|name| workloads::ALL.contains(&&**name)), "the workloads are {:?}", workloads::ALL);
    let mut exceeded: Vec<&str> = Vec::new();
    for (workload, limit) in workloads::ALL.iter().zip(LIMITS) {
        if !selected.is_empty() && !selected.iter().any(|name| name == workload) {
            continue;
        }
        let instructions = instructions_per_request(&program, workload).await;
        println!("{workload}: {instructions} instructions per request, limit {limit}");
        if instructions > limit {
            exceeded.push(workload);
        }
    }
    assert!(exceeded.is_empty(), "workloads over their instruction limit: {exceeded:?}");
}
