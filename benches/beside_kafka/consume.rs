//! The consume workload. Each connection reads its own partition from the start to the end, repeatedly. The records
//! are in the page cache.

use std::collections::BTreeSet;
use std::iter::repeat_n;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::FetchRequest;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};

use crate::load::{self, Connection, Frame, THROUGHPUT};
use crate::produce::{self, PARTITIONS, PIPELINE_DEPTH, RECORD_BYTES};
use crate::report::Aim;
use crate::rounds::{Bench, Subject};
use crate::servers::Server;

const TOPIC: &str = "consume";
const RECORDS_PER_BATCH: usize = 16;
const BATCHES_PER_FETCH: usize = 64;
const RECORDS_PER_FETCH: usize = RECORDS_PER_BATCH * BATCHES_PER_FETCH;
const FETCHES_PER_PARTITION: usize = 64;
const MAX_WAIT: Duration = Duration::from_millis(500);

/// Builds a fetch that waits for records. `position` counts from the first record after [`Server::create_topic`].
pub fn frame(topic: &str, partition: i32, position: usize, max_bytes: usize) -> Frame {
    let partition = message!(FetchPartition {
        partition: partition,
        fetch_offset: i64::try_from(position + 1).expect("the offset fits"),
        partition_max_bytes: max_bytes.try_into().expect("the size fits"),
    });
    let topics = vec![message!(FetchTopic { topic: topic.into(), partitions: vec![partition] })];
    let max_wait_ms = MAX_WAIT.as_millis().try_into().expect("the time fits");
    Frame::new(message!(FetchRequest { topics: topics, min_bytes: 1, max_wait_ms: max_wait_ms }), 12)
}

fn fill(server: &Server, batch: &Bytes) {
    server.create_topic(TOPIC, PARTITIONS);
    thread::scope(|scope| {
        for partition in 0..PARTITIONS {
            let mut connection = Connection::open(&server.address);
            scope.spawn(move || {
                let frame = produce::frame(TOPIC, partition, batch.clone());
                connection.exchange(repeat_n(&frame, FETCHES_PER_PARTITION * BATCHES_PER_FETCH), PIPELINE_DEPTH);
            });
        }
    });
}

pub fn from_the_start(bench: &mut Bench) {
    let batch = produce::batch(RECORDS_PER_BATCH, RECORD_BYTES);
    let fetch_bytes = batch.len() * BATCHES_PER_FETCH;
    let mut frames = Vec::new();
    for partition in 0..PARTITIONS {
        for number in 0..FETCHES_PER_PARTITION {
            frames.push(frame(TOPIC, partition, number * RECORDS_PER_FETCH, fetch_bytes));
        }
    }

    let mut filled = BTreeSet::new();
    let results = bench.alternate(bench.plan(Subject::DEFAULT_BROKERS, 2), |bench, subject, duration| {
        let server = bench.server(subject);
        if filled.insert(subject) {
            fill(server, &batch);
        }
        let totals = load::run(server, &frames, 1, duration);
        assert!(totals.received_bytes >= totals.requests * fetch_bytes, "{subject:?} sent short responses");
        totals.sample(RECORDS_PER_FETCH * RECORD_BYTES)
    });

    let rows = [(THROUGHPUT, Aim::None)];
    bench.report("`consume`: 512 MiB from the start, 1 MiB per response", &results, &rows);
    bench.report("`consume`: the round with the lowest ratio", &results.worst_round(THROUGHPUT), &rows);
}
