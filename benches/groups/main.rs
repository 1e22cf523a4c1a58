//! Queues and large consumer groups over the wire, at several brokers in turn. Prints the median of the rounds.
//!
//! `cargo bench --bench groups -- WORKLOAD SIZE ROUNDS BROKER…`; `README.md` says what the workloads are.

#![allow(clippy::expect_used, clippy::indexing_slicing, reason = "without an answer there is nothing to measure")]

#[path = "../../tests/support/kafka.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod kafka;
mod members;
mod queue;

use std::collections::BTreeMap;
use std::time::Duration;

/// How long a workload lasts that has no end of its own.
const SPAN: Duration = Duration::from_secs(3);

type Figures = Vec<(&'static str, f64)>;

fn percentile(values: &mut [f64], percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() * percent / 100]
}

async fn round(workload: &str, size: i32, broker: &str) -> Figures {
    let name = format!("bench-{}", uuid::Uuid::new_v4());
    match workload {
        "acknowledge" => queue::acknowledge(broker, &name, size).await,
        "deliver" => queue::deliver(broker, &name, size).await,
        "in-flight" => queue::in_flight(broker, &name, size).await,
        "members" => members::join_and_beat(broker, &name, size).await,
        _ => panic!("{workload} is none of acknowledge, deliver, in-flight and members"),
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let words: Vec<String> = std::env::args().skip(1).filter(|word| word != "--bench").collect();
    let [workload, size, rounds, brokers @ ..] = words.as_slice() else {
        return println!("cargo bench --bench groups -- acknowledge|deliver|in-flight|members SIZE ROUNDS BROKER…");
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
