//! Queues and large consumer groups over the wire, at several brokers in turn. Prints the median of the rounds.

#![allow(clippy::disallowed_methods, reason = "real time is what is measured")]
#![allow(clippy::expect_used, clippy::indexing_slicing, reason = "without an answer there is nothing to measure")]

mod fill;
#[path = "../../tests/support/kafka.rs"]
#[allow(dead_code, unused_imports, reason = "the tests use the rest")]
mod kafka;
mod members;
mod queue;

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

/// How long a workload lasts that has no end of its own.
const SPAN: Duration = Duration::from_secs(3);

const CONNECTIONS: u8 = 8;
const USAGE: &str = "cargo bench --bench groups -- WORKLOAD SIZE ROUNDS BROKER…; benches/README.md has the workloads";

type Figures = Vec<(&'static str, f64)>;

/// The numbers below `count`, dealt out to the connections.
fn shares_of(count: i32) -> impl Iterator<Item = impl Iterator<Item = i32>> {
    (0..CONNECTIONS.into()).map(move |first| (first..count).step_by(CONNECTIONS.into()))
}

fn percentile(values: &mut [f64], percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() * percent / 100]
}

async fn round(workload: &str, size: i32, broker: &str) -> Figures {
    let name = format!("b{:x}", UNIX_EPOCH.elapsed().expect("a clock").as_millis());
    match workload {
        "acknowledge" => queue::acknowledge(broker, &name, size).await,
        "deliver" => queue::deliver(broker, &name, size).await,
        "in-flight" => queue::in_flight(broker, &name, size).await,
        "heartbeats" => members::join_beat_and_leave(broker, &name, size).await,
        "members" => vec![("filled in ms", members::join(broker, &name, size).await.1 * 1e3)],
        "groups" => fill::offsets(broker, &name, size, 1).await,
        "offsets" => fill::offsets(broker, &name, size / 100, 100).await,
        "partitions" => fill::partitions(broker, &name, size).await,
        _ => panic!("{USAGE}"),
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let words: Vec<String> = std::env::args().skip(1).filter(|word| word != "--bench").collect();
    let [workload, size, rounds, brokers @ ..] = words.as_slice() else {
        return println!("{USAGE}");
    };
    let size = size.parse().expect("SIZE is a number");
    let mut measured: BTreeMap<_, Vec<f64>> = BTreeMap::new();
    for _ in 0..rounds.parse::<u32>().expect("ROUNDS is a number") {
        for broker in brokers {
            for (what, value) in round(workload, size, broker).await {
                measured.entry((what, broker)).or_default().push(value);
            }
        }
    }
    for ((what, broker), mut values) in measured {
        println!("{what:24} {broker:20} {:10.2}  of {values:.2?}", percentile(&mut values, 50));
    }
}
