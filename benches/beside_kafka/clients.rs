//! The workloads that use real clients with default settings: Kafka's Java clients, and librdkafka. Each client
//! produces, consumes and measures its end-to-end latency, in a new process every time. No record has a key.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::load::Connection;
use crate::produce::{self, PIPELINE_DEPTH, RECORD_BYTES};
use crate::report::{Aim, Metric};
use crate::rounds::{Bench, Subject};
use crate::servers::{KAFKA_VERSION, Server};
use crate::{disk, number_at, output_of};

const JARS: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/producer-perf-test");
const LIBRDKAFKA_CLIENT: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/librdkafka-client");
const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/beside_kafka");
/// Most clients handle a number of records instead of running for a time. They get this many per second of a round.
const JAVA_PRODUCED_PER_SECOND: u64 = 75_000;
const CONSUMED_PER_SECOND: u64 = 160_000;
const LATENCY_RECORDS_PER_SECOND: u64 = 1_000;
/// Makes batches of the Java producer's default size.
const RECORDS_PER_BATCH: usize = 16;

const PRODUCE: Metric = Metric::rate("Produce, MB/s");
const CONSUME: Metric = Metric::rate("Consume, MB/s");
const LATENCY: Metric = Metric::cost("End-to-end p99, ms");

pub fn build_java_client() {
    const PLUGIN: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1";
    let marker = Path::new(JARS).join(KAFKA_VERSION).join("whole");
    if !marker.exists() {
        output_of(
            Command::new("mvn")
                .args(["-q", "-B", "-f", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/kafka/pom.xml")])
                .arg(format!("-Dkafka.version={KAFKA_VERSION}"))
                .arg(format!("-Dartifact=org.apache.kafka:kafka-tools:{KAFKA_VERSION}"))
                .arg(format!("-DoutputDirectory={JARS}/{KAFKA_VERSION}"))
                .args([format!("{PLUGIN}:copy-dependencies"), format!("{PLUGIN}:copy")]),
        );
        fs::write(marker, "").expect("the marker can be written");
    }
    output_of(Command::new("javac").args(["-cp", &class_path(), "-d", JARS, &format!("{SOURCES}/JavaClient.java")]));
}

pub fn build_librdkafka_client() {
    let source = format!("{SOURCES}/librdkafka_client.c");
    let options = ["-O2", "-Wall", "-Wextra", "-Werror", "-pthread"];
    output_of(Command::new("cc").args(options).args(["-o", LIBRDKAFKA_CLIENT, &source, "-lrdkafka"]));
}

fn class_path() -> String {
    format!("{JARS}:{JARS}/{KAFKA_VERSION}/*")
}

fn java_command(class: &str) -> Command {
    let mut command = Command::new("java");
    command.args(["-Xmx512m", "-XX:+UseG1GC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]);
    command.args(["-cp", &class_path(), class]);
    command
}

/// Runs a mode of `JavaClient` or of the librdkafka client, and returns the number that it prints.
fn run_mode(mut client: Command, mode: &str, server: &Server, topic: &str, number: u64) -> f64 {
    number_at(&output_of(client.args([mode, &server.address, topic, &number.to_string()])), 0)
}

pub fn java(bench: &mut Bench) {
    let produce = |server: &Server, topic: &str, seconds: u64| {
        let records = JAVA_PRODUCED_PER_SECOND * seconds;
        let output = output_of(
            java_command("org.apache.kafka.tools.ProducerPerformance")
                .args(["--bootstrap-server", &server.address, "--topic", topic, "--throughput", "-1"])
                .args(["--num-records", &records.to_string(), "--record-size", &RECORD_BYTES.to_string()]),
        );
        // The last line starts with "150000 records sent, 61234.5 records/sec".
        let summary = output.lines().last().unwrap_or_default();
        assert!(summary.starts_with(&format!("{records} records sent")), "not all records were sent: {output}");
        number_at(summary, 3)
    };
    compare(bench, &format!("`java`: Kafka's clients {KAFKA_VERSION}"), || java_command("JavaClient"), produce);
}

pub fn librdkafka(bench: &mut Bench) {
    let client = || Command::new(LIBRDKAFKA_CLIENT);
    let version = output_of(client().arg("--version"));
    let produce = |server: &Server, topic: &str, seconds| run_mode(client(), "produce", server, topic, seconds);
    compare(bench, &format!("`librdkafka`: version {}", version.trim()), client, produce);
}

/// `produce` takes a broker, a topic and the seconds of a round, and returns the records per second.
fn compare(bench: &mut Bench, name: &str, client: impl Fn() -> Command, produce: impl Fn(&Server, &str, u64) -> f64) {
    let megabytes = |records: f64| records * RECORD_BYTES as f64 / 1e6;
    for (partitions, label, warm_up_rounds) in [(1, "1 partition", 1), (100, "100 partitions", 0)] {
        let plan = bench.plan(Subject::DEFAULT_BROKERS, warm_up_rounds);
        let results = bench.alternate(plan, |bench, subject, duration| {
            let seconds = duration.as_secs();
            let server = bench.server(subject);
            let (latency, produced) = server.with_topic(partitions, |server, topic| {
                disk::sync();
                let latency = run_mode(client(), "latency", server, topic, LATENCY_RECORDS_PER_SECOND * seconds);
                (latency, produce(server, topic, seconds))
            });
            let consumed = server.with_topic(partitions, |server, topic| {
                let records = CONSUMED_PER_SECOND * seconds;
                fill(server, topic, partitions, records);
                run_mode(client(), "consume", server, topic, records)
            });
            vec![(PRODUCE, megabytes(produced)), (CONSUME, megabytes(consumed)), (LATENCY, latency)]
        });
        let rows = [PRODUCE, CONSUME, LATENCY].map(|metric| (metric, Aim::TimesKafka(1.0)));
        bench.report(&format!("{name}, {label}"), &results, &rows);
    }
}

/// Spreads at least `records` over the partitions, so that every consumer reads the same batches.
fn fill(server: &Server, topic: &str, partitions: i32, records: u64) {
    let batch = produce::batch(RECORDS_PER_BATCH, RECORD_BYTES);
    let frames: Vec<_> = (0..partitions).map(|partition| produce::frame(topic, partition, batch.clone())).collect();
    let count = usize::try_from(records).expect("the count fits").div_ceil(RECORDS_PER_BATCH);
    Connection::open(&server.address).exchange(frames.iter().cycle().take(count), 4 * PIPELINE_DEPTH);
    disk::sync();
}
