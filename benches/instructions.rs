//! How many instructions the whole server takes for a request, the kernel apart. Unlike times these repeat on a busy machine,
//! so this fails where one is above its bound. Needs Linux and valgrind.
//!
//! `cargo bench --bench instructions [-- PROGRAM]`. The profiles stay in `target/tmp`, for `callgrind_annotate`.

#![allow(clippy::indexing_slicing, reason = "a measurement")]

#[path = "../tests/support/mod.rs"]
mod support;
#[path = "beside_kafka/workloads.rs"]
mod workloads;

use std::process::Command;

use streamkeeper::protocol::Request;
use support::Process;
use support::kafka::connect;

/// For each of the workloads: a quarter or more above what a release build takes on x86-64.
const BOUNDS: [usize; workloads::ALL.len()] = [55_000, 63_000, 220_000, 220_000, 1_850_000, 205_000];
/// The least of so many rounds counts: now and then the server also takes a sample or makes a checkpoint.
const ROUNDS: usize = 7;

async fn send_all(server: &Process, requests: &[(Request, i16)]) {
    let mut client = connect(server.bootstrap()).await;
    for (request, version) in requests {
        client.send_raw(&workloads::frame(request, *version)).await.expect("it is sent");
        workloads::check(request, *version, client.read_frame().await.expect("an answer"));
    }
}

fn tell_valgrind(server: &Process, order: &str) {
    let told = Command::new("vgdb").arg(format!("--pid={}", server.pid())).arg(order).output().expect("vgdb runs");
    assert!(told.status.success(), "{told:?}");
}

async fn count(program: &str, workload: &str) -> usize {
    let profile = format!("{}/callgrind-{workload}", env!("CARGO_TARGET_TMPDIR"));
    let folder = tempfile::tempdir().expect("a temporary folder");
    let server = Process::wait_for(
        Command::new("valgrind")
            // Threads run one at a time here. Without this, one that spins on a lock of sled keeps its turn for minutes.
            .arg("--fair-sched=yes")
            .args(["--quiet", "--tool=callgrind", &format!("--callgrind-out-file={profile}"), program])
            .args(["serve", "--dev", "--http=127.0.0.1:0", "--listen=127.0.0.1:0"])
            .args(workloads::SESSIONS.map(|setting| format!("--override={setting}")))
            .arg("--data-dir")
            .arg(folder.path())
            .env("STREAMKEEPER_LOG", "error")
            .env("TOKIO_WORKER_THREADS", "2"),
    );
    let requests = workloads::prepare(workload, server.bootstrap()).await;
    let mut least = usize::MAX;
    for round in 1..=ROUNDS {
        tell_valgrind(&server, "zero");
        send_all(&server, &requests).await;
        tell_valgrind(&server, "dump");
        let dump = std::fs::read_to_string(format!("{profile}.{round}")).expect("it is written");
        least = least.min(dump.lines().find_map(|line| line.strip_prefix("totals: ")?.parse().ok()).expect("a sum"));
    }
    assert_eq!(server.terminate(), Some(0));
    least / requests.len()
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let program = std::env::args().skip(1).find(|word| !word.starts_with('-'));
    let program = program.as_deref().unwrap_or(env!("CARGO_BIN_EXE_streamkeeper"));
    let mut above: Vec<&str> = Vec::new();
    for (workload, bound) in workloads::ALL.iter().zip(BOUNDS) {
        let instructions = count(program, workload).await;
        println!("{workload}: {instructions} instructions a request, at most {bound}");
        above.extend((instructions > bound).then_some(*workload));
    }
    assert!(above.is_empty(), "above their bounds: {above:?}");
}
