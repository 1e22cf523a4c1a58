//! Measures what idle partitions cost. One record at a time goes to one partition, and a consumer waits for it in a
//! fetch session that has all partitions of the topic.

use std::collections::BTreeMap;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::{FetchRequest, FetchResponse};
use streamkeeper::protocol::{ApiKey, Response, message};

use crate::load::{Connection, Frame, Latencies, milliseconds_since};
use crate::produce;
use crate::report::{Aim, Metric};
use crate::rounds::{Bench, Subject};
use crate::servers::Server;

const PARTITIONS: i32 = 1_000;
const CPU_ALONE: Metric = Metric::cost("CPU per record with 1 partition, µs");
const CPU_AMONG_IDLE: Metric = Metric::cost("CPU per record with 1,000 partitions, µs");
const CPU_FACTOR: Metric = Metric::cost("CPU with 1,000 partitions, relative to 1");
const LATENCY: Metric = Metric::cost("p50 with 1,000 partitions, ms");
/// Lets the fetch reach its wait before the record is sent.
const PAUSE: Duration = Duration::from_millis(2);

/// A consumer's fetch session, and the producer of the session's only active partition.
struct Session {
    consumer: Connection,
    producer: Connection,
    record: Frame,
    topic: String,
    id: i32,
    epoch: i32,
}

impl Session {
    fn open(server: &Server, partitions: i32) -> Self {
        let topic = format!("idle-{partitions}");
        server.create_topic(&topic, partitions);
        let mut session = Self {
            consumer: Connection::open(&server.address),
            producer: Connection::open(&server.address),
            record: produce::frame(&topic, 0, produce::batch(1, 100)),
            topic,
            id: 0,
            epoch: 0,
        };
        session.send_fetch(0..partitions, 1, 0);
        session.id = session.receive_fetch().session_id;
        assert_ne!(session.id, 0, "the broker created no session");
        session
    }

    fn send_fetch(&mut self, partitions: Range<i32>, offset: i64, max_wait_ms: i32) {
        let partitions = partitions.map(|partition| {
            message!(FetchPartition { partition: partition, fetch_offset: offset, partition_max_bytes: 1 << 20 })
        });
        let topic = message!(FetchTopic { topic: self.topic.as_str().into(), partitions: partitions.collect() });
        let request = message!(FetchRequest {
            topics: vec![topic],
            min_bytes: 1,
            max_wait_ms: max_wait_ms,
            session_id: self.id,
            session_epoch: self.epoch,
        });
        self.consumer.send(&Frame::new(request, 12));
        self.epoch += 1;
    }

    fn receive_fetch(&mut self) -> FetchResponse {
        let decoded = Response::decode(ApiKey::Fetch, 12, Bytes::copy_from_slice(self.consumer.receive()));
        let Ok((_, Response::Fetch(response))) = decoded else { panic!("not a fetch response: {decoded:?}") };
        *response
    }

    /// Returns the broker's CPU time per record in µs, and the median latency in ms.
    fn measure(&mut self, server: &Server, duration: Duration) -> (f64, f64) {
        let mut latencies = Vec::new();
        let cpu_before = server.cpu_seconds();
        let started = Instant::now();
        while started.elapsed() < duration {
            // Every fetch returns one record, so the next offset equals the epoch.
            self.send_fetch(0..1, self.epoch.into(), 10_000);
            thread::sleep(PAUSE);
            let sent = Instant::now();
            self.producer.send(&self.record);
            let response = self.receive_fetch();
            latencies.push(milliseconds_since(sent));
            let records = &response.responses[0].partitions[0].records;
            assert!(records.as_ref().is_some_and(|records| !records.is_empty()), "{response:?}");
            self.record.check(self.producer.receive());
        }
        let cpu = (server.cpu_seconds() - cpu_before) * 1e6 / latencies.len() as f64;
        (cpu, Latencies::new(latencies).per_mille(500))
    }
}

pub fn sessions(bench: &mut Bench) {
    let mut sessions = BTreeMap::new();
    let plan = bench.plan(Subject::DEFAULT_BROKERS, 4).shortened();
    let results = bench.alternate(plan, |bench, subject, duration| {
        let server = bench.server(subject);
        let [alone, among_idle] =
            sessions.entry(subject).or_insert_with(|| [1, PARTITIONS].map(|count| Session::open(server, count)));
        let (cpu_alone, _) = alone.measure(server, duration);
        let (cpu, latency) = among_idle.measure(server, duration);
        vec![(CPU_ALONE, cpu_alone), (CPU_AMONG_IDLE, cpu), (CPU_FACTOR, cpu / cpu_alone), (LATENCY, latency)]
    });
    let rows =
        [(CPU_ALONE, Aim::None), (CPU_AMONG_IDLE, Aim::None), (CPU_FACTOR, Aim::Absolute(1.5)), (LATENCY, Aim::None)];
    bench.report(&format!("`idle`: one active partition in a fetch session, {} rounds", plan.rounds), &results, &rows);
    // The partitions would slow down Kafka in later workloads.
    bench.stop_servers();
}
