//! Measures the gateway's overhead against a direct connection, in alternating rounds, and its failover time.
//!
//! Run `cargo bench --bench gateway -- BROKER`, where `BROKER` is the address of a single-broker cluster.

#![allow(clippy::indexing_slicing, clippy::cast_precision_loss, reason = "benchmark code")]

#[path = "../tests/support/mod.rs"]
mod support;

use std::time::Duration;

use futures_util::future::join_all;
use streamkeeper::protocol::errors::part_errors;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::{FetchRequest, OffsetCommitRequest};
use streamkeeper::protocol::{Request, message};
use support::Process;
use support::gateway::{active, command, metric};
use support::kafka::{Member, connect, create_topic, produce, produce_request};
use tokio::time::{Instant, sleep};

const ROUNDS: usize = 5;
const ROUND_DURATION: Duration = Duration::from_secs(2);
const GROUPS: usize = 1_000;
/// Long session timeouts, because members send no heartbeats during the measurements.
const SESSION_SETTINGS: [&str; 2] =
    ["--override=group.streams.max.session.timeout.ms=600000", "--override=group.streams.session.timeout.ms=600000"];

/// The measurements of one round.
struct Round {
    p50_ms: f64,
    p99_ms: f64,
    /// The throughput of the responses.
    megabytes_per_second: f64,
    /// The gateway's CPU time per request.
    cpu_us: f64,
    /// The gateway's CPU usage.
    cores: f64,
}

async fn run_round(gateway: &Process, address: &str, request: &Request, version: i16) -> Round {
    let mut client = connect(address).await;
    let response = client.send(request.clone(), version).await.expect("a response");
    assert!(part_errors(&response).iter().all(|code| *code == 0));

    let frame = request.encode(version, 1, None).expect("the request encodes");
    let cpu = || metric(gateway, "process_cpu_seconds_total");
    let mut latencies = Vec::new();
    let mut bytes = 0;
    let cpu_before = cpu();
    let started = Instant::now();
    while started.elapsed() < ROUND_DURATION {
        let sent = Instant::now();
        client.send_raw(&frame).await.expect("the request is sent");
        bytes += client.read_frame().await.expect("a response").len();
        latencies.push(sent.elapsed().as_secs_f64() * 1e3);
    }
    let seconds = started.elapsed().as_secs_f64();
    let cpu = cpu() - cpu_before;

    let count = latencies.len();
    latencies.sort_by(f64::total_cmp);
    Round {
        p50_ms: latencies[count / 2],
        p99_ms: latencies[count * 99 / 100],
        megabytes_per_second: bytes as f64 / 1e6 / seconds,
        cpu_us: cpu * 1e6 / count as f64,
        cores: cpu / seconds,
    }
}

fn median(rounds: &[Round], measurement: fn(&Round) -> f64) -> f64 {
    let mut values: Vec<f64> = rounds.iter().map(measurement).collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

async fn compare(label: &str, broker: &str, gateway: &Process, [direct, proxied]: [Request; 2], version: i16) {
    let mut direct_rounds = Vec::new();
    let mut proxied_rounds = Vec::new();
    for _ in 0..ROUNDS {
        direct_rounds.push(run_round(gateway, broker, &direct, version).await);
        proxied_rounds.push(run_round(gateway, gateway.bootstrap(), &proxied, version).await);
    }

    for (route, rounds) in [("direct", direct_rounds), ("gateway", proxied_rounds)] {
        let p50 = median(&rounds, |round| round.p50_ms);
        let p99 = median(&rounds, |round| round.p99_ms);
        let megabytes = median(&rounds, |round| round.megabytes_per_second);
        let cpu = median(&rounds, |round| round.cpu_us);
        let cores = median(&rounds, |round| round.cores);
        println!(
            "{label}, {route}: p50 {p50:.2} ms, p99 {p99:.2} ms, {megabytes:.0} MB/s; gateway {cpu:.0} µs per request, {cores:.2} cores"
        );
    }
}

async fn measure_overhead(name: &str, broker: &str, gateway: &Process) {
    let small: Request = produce_request(name, 1, 70).into();
    compare("produce 1 KB", broker, gateway, [small.clone(), small], 11).await;

    let partitions = vec![message!(FetchPartition { partition_max_bytes: 1 << 20 })];
    let topics = vec![message!(FetchTopic { topic: name.into(), partitions: partitions })];
    let fetch: Request = message!(FetchRequest { topics: topics }).into();
    compare("fetch 1 MB", broker, gateway, [fetch.clone(), fetch], 12).await;

    let topics = vec![message!(OffsetCommitRequestTopic {
        name: name.into(),
        partitions: vec![OffsetCommitRequestPartition::default()]
    })];
    let plain = message!(OffsetCommitRequest { group_id: format!("{name}-plain").into(), topics: topics.clone() });
    let epoch = Member::join(gateway.bootstrap(), name, "anna", name).await.heartbeat().await.member_epoch;
    let checked = message!(OffsetCommitRequest {
        group_id: name.into(),
        member_id: "anna".into(),
        generation_id_or_member_epoch: epoch,
        topics: topics
    });
    compare("commit", broker, gateway, [plain.into(), checked.into()], 8).await;
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let Some(broker) = std::env::args().skip(1).find(|word| !word.starts_with('-')) else {
        return eprintln!("usage: cargo bench --bench gateway -- BROKER");
    };
    let name = &format!("bench-{}", std::process::id());
    let mut client = connect(&broker).await;
    create_topic(&mut client, name, 2).await;
    let mut gateway = active(command(name, &broker, 0).args(SESSION_SETTINGS));
    assert_eq!(produce(&mut client, name, 0, 62_000).await, (0, 0));
    measure_overhead(name, &broker, &gateway).await;

    let groups: Vec<_> = (1..GROUPS).map(|number| format!("{name}-{number}")).collect();
    let mut members = Vec::new();
    for groups in groups.chunks(56) {
        let joins = groups.iter().map(|group| Member::join(gateway.bootstrap(), group, "anna", name));
        members.extend(join_all(joins).await);
    }
    println!(
        "{GROUPS} groups, each with a connection: {:.0} MiB",
        metric(&gateway, "process_resident_memory_bytes") / 1_048_576.0
    );

    let epoch = members[0].heartbeat().await.member_epoch;
    for signal in ["TERM", "KILL", "TERM", "KILL", "TERM", "KILL"] {
        let mut next = Process::spawn(command(name, &broker, 0).args(SESSION_SETTINGS));
        let started = Instant::now();
        gateway.signal(signal);
        next.until_active();
        let failover_time = started.elapsed();
        let activated = Instant::now();
        while metric(&next, "streamkeeper_gateway_seats") < GROUPS as f64 {
            sleep(Duration::from_millis(100)).await;
        }
        println!(
            "SIG{signal}: the standby is active after {failover_time:.1?} and holds all memberships {:.1?} later",
            activated.elapsed()
        );
        for member in &mut members {
            member.reconnect(next.bootstrap()).await;
            assert_eq!(member.heartbeat().await.member_epoch, epoch, "the member keeps its tasks");
        }
        gateway = next;
    }
}
