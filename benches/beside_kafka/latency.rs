//! Measures the latency from a producer to a consumer at a fixed rate of 100-byte records, on one partition.
//!
//! The load is an open loop: records are due every millisecond, and their latency counts from the time they were due.
//! A stall therefore delays every record that is due during it, so there is no coordinated omission.

use std::collections::VecDeque;
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use streamkeeper::protocol::batch::BatchHeader;
use streamkeeper::protocol::{ApiKey, Response};

use crate::load::{Connection, Frame, Latencies, P999, milliseconds_since, sleep_until};
use crate::produce::{self, PIPELINE_DEPTH};
use crate::report::{Aim, Metric, format_number};
use crate::rounds::{Bench, Sample, Subject};
use crate::{consume, disk};

const P50: Metric = Metric::cost("p50, ms");
const P99: Metric = Metric::cost("p99, ms");
const MAX_TICKS_PER_BATCH: usize = 32;
const MAX_LATENCY_MS: f64 = 120_000.0;

/// When records are due. A tick is one millisecond.
#[derive(Clone, Copy)]
struct Schedule {
    start: Instant,
    ticks: usize,
    records_per_tick: usize,
}

impl Schedule {
    fn due(&self, tick: usize) -> Instant {
        self.start + Duration::from_millis(tick as u64)
    }
}

/// Sends each tick's records when they are due. Like a real client, it sends larger batches when it has fallen behind.
/// `frames[n]` has the records of `n + 1` ticks.
fn send_on_schedule(mut connection: Connection, frames: &[Frame], schedule: Schedule) {
    let mut tick = 0;
    let mut outstanding = VecDeque::<&Frame>::new();
    while tick < schedule.ticks {
        if outstanding.len() == PIPELINE_DEPTH
            && let Some(frame) = outstanding.pop_front()
        {
            frame.check(connection.receive());
        }

        sleep_until(schedule.due(tick));
        let now = Instant::now();
        let candidates = (tick + 1..schedule.ticks).take(frames.len() - 1);
        let extra_ticks = candidates.take_while(|next| schedule.due(*next) <= now).count();
        connection.send(&frames[extra_ticks]);
        outstanding.push_back(&frames[extra_ticks]);
        tick += 1 + extra_ticks;
    }
    for frame in outstanding {
        frame.check(connection.receive());
    }
}

/// Fetches all records of the schedule. Returns the latency of each tick's records in ms.
fn receive_all(mut connection: Connection, topic: &str, schedule: Schedule) -> Vec<f64> {
    let mut latencies = Vec::with_capacity(schedule.ticks);
    while latencies.len() < schedule.ticks {
        let next = latencies.len();
        assert!(milliseconds_since(schedule.due(next)) < MAX_LATENCY_MS, "the records of tick {next} did not arrive");
        connection.send(&consume::frame(topic, 0, next * schedule.records_per_tick, 1 << 20));
        let response = connection.receive();
        let arrived = Instant::now();
        let ticks = next..next + count_records(response) / schedule.records_per_tick;
        latencies.extend(ticks.map(|tick| (arrived - schedule.due(tick)).as_secs_f64() * 1e3));
    }
    latencies
}

/// Counts the records in the complete batches of a fetch response.
pub fn count_records(response: &[u8]) -> usize {
    let decoded = Response::decode(ApiKey::Fetch, 12, Bytes::copy_from_slice(response));
    let Ok((_, Response::Fetch(response))) = decoded else { panic!("not a fetch response: {decoded:?}") };
    let partition = &response.responses[0].partitions[0];
    assert_eq!(partition.error_code, 0, "the fetch failed");

    let mut batches = partition.records.as_deref().unwrap_or_default();
    let mut count = 0;
    while let Ok(header) = BatchHeader::parse(batches)
        && let Some(rest) = batches.get(header.total_len()..)
    {
        batches = rest;
        count += header.record_count;
    }
    count.try_into().expect("the count is not negative")
}

fn round(address: &str, topic: &str, records_per_tick: usize, duration: Duration) -> Sample {
    let frame = |ticks| produce::frame(topic, 0, produce::batch(ticks * records_per_tick, 100));
    let frames: Vec<_> = (1..=MAX_TICKS_PER_BATCH).map(frame).collect();
    let producer = Connection::open(address);
    let consumer = Connection::open(address);
    disk::sync();

    let ticks = duration.as_millis().try_into().expect("the duration fits");
    // The delay lets the consumer's first fetch arrive before the first record.
    let schedule = Schedule { start: Instant::now() + Duration::from_millis(50), ticks, records_per_tick };
    let latencies = thread::scope(|scope| {
        scope.spawn(|| send_on_schedule(producer, &frames, schedule));
        receive_all(consumer, topic, schedule)
    });

    let latencies = Latencies::new(latencies);
    vec![(P50, latencies.per_mille(500)), (P99, latencies.per_mille(990)), (P999, latencies.per_mille(999))]
}

pub fn end_to_end(bench: &mut Bench) {
    let subjects = &[Subject::Kafka, Subject::KafkaWithFsync, Subject::Other, Subject::Streamkeeper];
    for (records_per_tick, warm_up_rounds) in [(1, 3), (20, 0)] {
        let plan = bench.plan(subjects, warm_up_rounds).shortened();
        let results = bench.alternate(plan, |bench, subject, duration| {
            let server = bench.server(subject);
            server.with_topic(1, |server, topic| round(&server.address, topic, records_per_tick, duration))
        });
        let rate = format_number(records_per_tick as f64 * 1e3);
        let workload = format!("`latency`: end to end at {rate} records/s, {} rounds", plan.rounds);
        bench.report(&workload, &results, &[P50, P99, P999].map(|metric| (metric, Aim::None)));
    }
}
