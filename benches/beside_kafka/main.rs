//! Our server and Apache Kafka as it comes, on this machine, in turns. Needs Linux, Java and Maven.
//!
//! `cargo bench --bench beside_kafka [-- WORKLOAD...]`; `STREAMKEEPER_OTHER` names another build of ours to measure too.

#![allow(clippy::indexing_slicing, clippy::cast_precision_loss, reason = "a measurement")]

mod servers;
#[path = "../../tests/support/mod.rs"]
mod support;
mod workloads;

use std::io::Write;
use std::time::Duration;

use futures_util::future::join_all;
use servers::Server;
use streamkeeper::protocol::Request;
use support::kafka::{commit_offsets, connect, create_topic};
use tokio::time::Instant;

const ROUNDS: usize = 5;
const ROUND: Duration = Duration::from_secs(2);
/// Until a JVM has compiled what it needs.
const WARM_UP: Duration = Duration::from_secs(12);
const CONNECTIONS: usize = 8;
const FIGURES: [&str; 5] = ["per s", "MB/s", "p99.9 ms", "slowest ms", "CPU µs each"];

/// Sends these requests round and round, one at a time. Tells how long each took in ms, and the bytes both ways.
async fn repeat(address: &str, requests: &[(Request, i16)], end: Instant) -> (Vec<f64>, usize) {
    let mut client = connect(address).await;
    let frames: Vec<_> = requests.iter().map(|(request, version)| workloads::frame(request, *version)).collect();
    let (mut times, mut bytes) = (Vec::new(), 0);
    for frame in frames.iter().cycle().take_while(|_| Instant::now() < end) {
        let sent = Instant::now();
        client.send_raw(frame).await.expect("it is sent");
        let answer = client.read_frame().await.expect("an answer");
        times.push(sent.elapsed().as_secs_f64() * 1e3);
        bytes += frame.len() + answer.len();
        // To decode each would take the processors from the server.
        if times.len() % 97 == 0 {
            let (request, version) = &requests[0];
            workloads::check(request, *version, answer);
        }
    }
    (times, bytes)
}

async fn round(server: &Server, requests: &[(Request, i16)], time: Duration) -> [f64; 5] {
    // What the one before has left unwritten is not for this one to wait for.
    assert!(std::process::Command::new("sync").status().expect("sync runs").success());
    let (began, cpu) = (Instant::now(), server.cpu_seconds());
    let shares = requests.chunks(requests.len() / CONNECTIONS);
    let (times, bytes): (Vec<_>, Vec<_>) =
        join_all(shares.map(|share| repeat(&server.address, share, began + time))).await.into_iter().unzip();
    let (seconds, cpu, mut times) = (began.elapsed().as_secs_f64(), server.cpu_seconds() - cpu, times.concat());
    times.sort_by(f64::total_cmp);
    let (count, megabytes) = (times.len(), bytes.iter().sum::<usize>() as f64 / 1e6);
    [count as f64 / seconds, megabytes / seconds, times[count * 999 / 1000], times[count - 1], cpu * 1e6 / count as f64]
}

/// The medians of each server, and their ratios to those of the first.
fn print<const N: usize>(workload: &str, names: [&str; N], servers: &[Server], rounds: &[Vec<[f64; N]>]) {
    for (figure, name) in names.into_iter().enumerate() {
        let median = |server: usize| {
            let mut values: Vec<f64> = rounds[server].iter().map(|round| round[figure]).collect();
            values.sort_by(f64::total_cmp);
            values[values.len() / 2]
        };
        let told = |server: usize| {
            format!("{} {:.1} ({:.2})", servers[server].name, median(server), median(server) / median(0))
        };
        println!("{workload}, {name}: {}", (0..rounds.len()).map(told).collect::<Vec<_>>().join(", "));
    }
}

async fn compare(workload: &str, servers: &[Server]) {
    let requests = join_all(servers.iter().map(|server| workloads::prepare(workload, &server.address))).await;
    round(&servers[0], &requests[0], WARM_UP).await;
    let mut rounds = vec![Vec::new(); servers.len()];
    for index in (0..servers.len()).cycle().take(ROUNDS * servers.len()) {
        rounds[index].push(round(&servers[index], &requests[index], ROUND).await);
    }
    print(workload, FIGURES, servers, &rounds);
}

/// 10,000 groups commit 100 offsets each, and the server is killed.
async fn million(servers: &mut [Server]) {
    let mut rounds = Vec::new();
    for server in &mut *servers {
        let address = &server.address.clone();
        create_topic(&mut connect(address).await, "million", 100).await;
        workloads::await_topic(address, "million", 100).await;
        join_all((0..CONNECTIONS).map(|first| async move {
            let mut client = connect(address).await;
            for group in (first..10_000).step_by(CONNECTIONS) {
                let offsets: Vec<i64> = (1..=100)
                    .map(|partition| i64::try_from(group * partition * 7919 % 1_000_003).expect("it is small"))
                    .collect();
                commit_offsets(&mut client, &format!("group-{group}"), "million", &offsets).await;
            }
        }))
        .await;
        let disk = server.disk_megabytes();
        let after_kill = server.restart("KILL").await;
        rounds.push(vec![[disk, after_kill, server.memory_mebibytes(), server.restart("TERM").await]]);
    }
    print(
        "million",
        ["disk MB", "ready after a kill, ms", "memory then, MiB", "ready after a stop, ms"],
        servers,
        &rounds,
    );
}

/// One writer that appends and syncs what half of the connections bring.
fn disk() {
    for kibibytes in [8, 64] {
        let (mut file, bytes) = (tempfile::tempfile().expect("a file can be made"), vec![7; kibibytes * 1024]);
        let (began, mut count) = (Instant::now(), 0.0);
        while began.elapsed() < ROUND {
            file.write_all(&bytes).and_then(|()| file.sync_data()).expect("it is written");
            count += 1.0;
        }
        let rate = count / began.elapsed().as_secs_f64();
        println!("disk, {kibibytes} KiB and a sync: {rate:.0} per s, {:.0} MB/s", rate * bytes.len() as f64 / 1e6);
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let all = [&["disk", "million"], workloads::ALL].concat();
    let wanted: Vec<String> = std::env::args().skip(1).filter(|word| !word.starts_with('-')).collect();
    assert!(wanted.iter().all(|word| all.contains(&word.as_str())), "the workloads are {all:?}");
    let ours = env!("CARGO_BIN_EXE_streamkeeper");
    let mut servers = vec![Server::kafka().await, Server::ours("ours", ours, "synced").await];
    if let Ok(other) = std::env::var("STREAMKEEPER_OTHER") {
        servers.push(Server::ours("other", &other, "synced").await);
    }
    print(
        "idle",
        ["memory MiB"],
        &servers,
        &servers.iter().map(|server| vec![[server.memory_mebibytes()]]).collect::<Vec<_>>(),
    );
    for workload in all.into_iter().filter(|name| wanted.is_empty() || wanted.iter().any(|word| word == name)) {
        match workload {
            "disk" => disk(),
            "million" => million(&mut servers).await,
            "produce" => {
                servers.push(Server::ours("relaxed", ours, "relaxed").await);
                compare(workload, &servers).await;
                servers.pop();
            }
            _ => compare(workload, &servers).await,
        }
    }
}
