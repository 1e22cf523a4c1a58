//! The produce workloads that use the load generator. Each connection writes to its own partition, with `acks=all`.

use std::iter::repeat_n;
use std::time::{Duration, Instant};

use bytes::Bytes;
use streamkeeper::Clock;
use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};

use crate::disk;
use crate::load::{self, CONNECTIONS, CPU, Connection, Frame, MAX_LATENCY, P999, THROUGHPUT, Totals};
use crate::report::{Aim, Metric};
use crate::rounds::{Bench, Plan, Sample, Subject, value_in};
use crate::servers::{Durability, Server};
use crate::support::kafka::produce_request;

pub const RECORD_BYTES: usize = 1024;
pub const PARTITIONS: i32 = 8;
/// The default limit of Kafka's Java producer.
pub const PIPELINE_DEPTH: usize = 5;
/// The default of `checkpoint.interval.ms`.
const CHECKPOINT_SECONDS: u64 = 30;
const AMPLIFICATION: Metric = Metric::cost("Device bytes per payload byte");
const RELAXED: Metric = Metric::rate("MB/s with `durability=relaxed`");
const EPHEMERAL: Metric = Metric::rate("MB/s with `--ephemeral`");
const WEAR: Metric = Metric::cost("Device writes, MB per hour");
const WEAR_WHEN_NEW: Metric = Metric::cost("The same in a new data directory");

/// Builds a batch of `records` random values of `size` bytes.
pub fn batch(records: usize, size: usize) -> Bytes {
    let mut batch = BatchBuilder::new();
    let timestamp = Clock::system().wall();
    for value in load::random_bytes(records * size).chunks(size) {
        batch.push(&NewRecord { timestamp, value: Some(value), ..NewRecord::default() }).expect("the record fits");
    }
    batch.build().expect("the batch builds").freeze()
}

pub fn frame(topic: &str, partition: i32, batch: Bytes) -> Frame {
    let mut request = produce_request(topic, partition, 1);
    request.timeout_ms = 30_000;
    request.topic_data[0].partition_data[0].records = Some(batch);
    Frame::new(request, 9)
}

fn send(server: &Server, topic: &str, size: usize, in_flight: usize, duration: Duration) -> Totals {
    let batch = batch(size / RECORD_BYTES, RECORD_BYTES);
    let frames: Vec<_> = (0..PARTITIONS).map(|partition| frame(topic, partition, batch.clone())).collect();
    load::run(server, &frames, in_flight, duration)
}

/// Sends requests with `size` bytes of record values to a new topic.
fn round(server: &mut Server, size: usize, in_flight: usize, duration: Duration) -> Sample {
    server.with_topic(PARTITIONS, |server, topic| send(server, topic, size, in_flight, duration).sample(size))
}

pub fn small_requests(bench: &mut Bench) {
    compare_small_requests(bench, "produce", bench.plan(Subject::ALL, 6), 1);
}

pub fn pipelined(bench: &mut Bench) {
    let plan = bench.plan(Subject::ALL, 1).shortened();
    compare_small_requests(bench, "pipelined", plan, PIPELINE_DEPTH);
}

fn compare_small_requests(bench: &mut Bench, name: &str, plan: Plan, in_flight: usize) {
    const SIZE: usize = 16 << 10;
    let results = bench.alternate(plan, |bench, subject, duration| match subject {
        // While one group commit is written, the other half of the requests gathers for the next.
        Subject::Disk => disk::write_twice(SIZE * in_flight * CONNECTIONS / 2, duration / 2),
        _ => round(bench.server(subject), SIZE, in_flight, duration),
    });
    let workload = format!("`{name}`: 16 KiB requests, {in_flight} in flight per connection, {} rounds", plan.rounds);
    bench.report(&workload, &results, &[(THROUGHPUT, Aim::None), (P999, Aim::None)]);
}

pub fn sustained(bench: &mut Bench) {
    const SIZE: usize = 256 << 10;
    let subjects = &[Subject::Kafka, Subject::Disk, Subject::Other, Subject::Streamkeeper];
    let plan = Plan { duration: bench.options.sustained_seconds, ..bench.plan(subjects, 1) };
    let results = bench.alternate(plan, |bench, subject, duration| {
        if subject == Subject::Disk {
            return disk::write_once(SIZE * CONNECTIONS / 2, bench.options.seconds * 2);
        }
        let server = bench.server(subject);
        let (totals, written) = server.with_topic(PARTITIONS, |server, topic| {
            disk::count_device_writes(|| send(server, topic, SIZE, 1, duration))
        });
        let mut sample = totals.sample(SIZE);
        if let Some(device_bytes) = written {
            let payload_bytes = totals.requests * SIZE;
            sample.push((AMPLIFICATION, device_bytes / payload_bytes as f64));
        }
        sample
    });
    let rows = [
        (THROUGHPUT, Aim::None),
        (P999, Aim::Absolute(100.0)),
        (MAX_LATENCY, Aim::None),
        (CPU, Aim::None),
        (AMPLIFICATION, Aim::Absolute(1.2)),
    ];
    bench.report(&format!("`sustained`: 256 KiB requests, rounds of {} s", plan.duration.as_secs()), &results, &rows);
}

/// Compares the modes that do not fsync with Kafka. Kafka runs rounds of the same length, because the page cache
/// absorbs a larger part of a shorter round.
pub fn without_fsync(bench: &mut Bench) {
    for (size, duration) in [(256 << 10, bench.options.sustained_seconds / 8), (16 << 10, bench.options.seconds)] {
        let plan = Plan { duration, ..bench.plan(Subject::DEFAULT_BROKERS, 1).shortened() };
        let results = bench.alternate(plan, |bench, subject, duration| {
            let mut throughput = |durability| {
                let sample = round(bench.server_with(subject, durability), size, 1, duration);
                value_in(&sample, THROUGHPUT).expect("the sample has a throughput")
            };
            if subject.is_kafka() {
                let throughput = throughput(Durability::Default);
                return vec![(RELAXED, throughput), (EPHEMERAL, throughput)];
            }
            vec![(RELAXED, throughput(Durability::Relaxed)), (EPHEMERAL, throughput(Durability::Ephemeral))]
        });
        let kibibytes = size >> 10;
        let seconds = duration.as_secs_f64();
        let workload = format!("`relaxed`: {kibibytes} KiB requests, {} rounds of {seconds:.1} s", plan.rounds);
        bench.report(&workload, &results, &[(RELAXED, Aim::None), (EPHEMERAL, Aim::None)]);
    }
}

/// Measures what one small record per second writes to the device, beside a loop that only writes a block and fsyncs it.
/// Each broker runs alone, because an idle Kafka also writes.
pub fn flash_wear(bench: &mut Bench) {
    bench.stop_servers();
    let seconds = bench.options.sustained_seconds.as_secs().div_ceil(2);
    let subjects = &[Subject::Kafka, Subject::Disk, Subject::Other, Subject::Streamkeeper];
    let results = bench.alternate(Plan { rounds: 1, ..bench.plan(subjects, 0) }, |bench, subject, _| {
        if subject == Subject::Disk { disk_wear(seconds) } else { broker_wear(bench, subject, seconds) }
    });
    let workload = format!("`wear`: one 100-byte record per second, extrapolated from {seconds} s");
    bench.report(&workload, &results, &[WEAR, WEAR_WHEN_NEW].map(|metric| (metric, Aim::TimesDisk(1.1))));
}

fn disk_wear(seconds: u64) -> Sample {
    let Some(wear) = megabytes_per_hour(seconds, disk::block_fsyncs()) else { return Vec::new() };
    vec![(WEAR, wear), (WEAR_WHEN_NEW, wear)]
}

fn broker_wear(bench: &Bench, subject: Subject, seconds: u64) -> Sample {
    let server = Server::start(&bench.options, subject, Durability::Default);
    server.create_topic("wear", 1);
    let mut connection = Connection::open(&server.address);
    let record = frame("wear", 0, batch(1, 100));
    let when_new = if subject.is_kafka() { None } else { steady_wear(&mut connection, &record, seconds) };

    // Enough for Streamkeeper to reuse journal files, as it does after two and a half hours of this workload.
    let filler = frame("wear", 0, batch(64, RECORD_BYTES));
    Connection::open(&server.address).exchange(repeat_n(&filler, 3_000), 1);

    let mut sample = Vec::new();
    if let Some(wear) = steady_wear(&mut connection, &record, seconds) {
        sample.push((WEAR, wear));
    }
    if let Some(wear) = when_new {
        sample.push((WEAR_WHEN_NEW, wear));
    }
    sample
}

/// The device writes of producing `record` once a second, in the steady state.
fn steady_wear(connection: &mut Connection, record: &Frame, seconds: u64) -> Option<f64> {
    let mut produce = || {
        connection.send(record);
        record.check(connection.receive());
    };
    // The checkpoint that stores the earlier changes is not part of the steady state.
    each_second(CHECKPOINT_SECONDS + 2, &mut produce);
    megabytes_per_hour(seconds, produce)
}

/// The device writes of calling `write` once a second. `None` if they cannot be counted.
fn megabytes_per_hour(seconds: u64, write: impl FnMut()) -> Option<f64> {
    let ((), written) = disk::count_device_writes(|| each_second(seconds, write));
    Some(written? / 1e6 * 3600.0 / seconds as f64)
}

fn each_second(seconds: u64, mut action: impl FnMut()) {
    let started = Instant::now();
    for second in 1..=seconds {
        action();
        load::sleep_until(started + Duration::from_secs(second));
    }
}
