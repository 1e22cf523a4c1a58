//! Benchmarks share groups and large consumer groups over TCP, alternating between the given brokers. Prints the median
//! of the rounds.

#![allow(clippy::disallowed_methods, reason = "the benchmark measures real time")]
#![allow(clippy::expect_used, clippy::indexing_slicing, reason = "a panic is a failed benchmark")]

mod fill;
#[path = "../../tests/support/kafka.rs"]
#[allow(dead_code, unused_imports, reason = "only the tests use the remaining helpers")]
mod kafka;
mod members;
mod share_groups;

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

/// Duration of the workloads that run for a fixed time.
const RUN_TIME: Duration = Duration::from_secs(3);

const CONNECTIONS: u8 = 8;
const USAGE: &str = "cargo bench --bench groups -- WORKLOAD SIZE ROUNDS BROKER…; benches/README.md has the workloads";

type Measurements = Vec<(&'static str, f64)>;

/// Distributes `0..count` round-robin over the connections.
fn per_connection(count: i32) -> impl Iterator<Item = impl Iterator<Item = i32>> {
    (0..CONNECTIONS.into()).map(move |first| (first..count).step_by(CONNECTIONS.into()))
}

fn percentile(values: &mut [f64], percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() * percent / 100]
}

async fn run_round(workload: &str, size: i32, broker: &str) -> Measurements {
    let name = format!("b{:x}", UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_millis());
    match workload {
        "acknowledge" => share_groups::acknowledge(broker, &name, size).await,
        "deliver" => share_groups::deliver(broker, &name, size).await,
        "in-flight" => share_groups::in_flight(broker, &name, size).await,
        "heartbeats" => members::join_heartbeat_and_leave(broker, &name, size).await,
        "members" => {
            let (_, seconds) = members::join(broker, &name, size).await;
            vec![("filled in ms", seconds * 1e3)]
        }
        "groups" => fill::offsets(broker, &name, size, 1).await,
        "offsets" => fill::offsets(broker, &name, size / 100, 100).await,
        "partitions" => fill::partitions(broker, &name, size).await,
        _ => panic!("{USAGE}"),
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let args: Vec<String> = std::env::args().skip(1).filter(|arg| arg != "--bench").collect();
    let [workload, size, rounds, brokers @ ..] = args.as_slice() else {
        return println!("{USAGE}");
    };
    let size = size.parse().expect("SIZE is a number");
    let mut measured: BTreeMap<_, Vec<f64>> = BTreeMap::new();
    for _ in 0..rounds.parse::<u32>().expect("ROUNDS is a number") {
        for broker in brokers {
            for (label, value) in run_round(workload, size, broker).await {
                measured.entry((label, broker)).or_default().push(value);
            }
        }
    }
    for ((label, broker), mut values) in measured {
        println!("{label:24} {broker:20} {:10.2}  of {values:.2?}", percentile(&mut values, 50));
    }
}
