//! End-to-end tests of the command-line tools. They check stdout, stderr and the exit code against the behaviour of
//! Kafka 4.4.0.

mod access;
mod api_versions;
mod application_reset;
mod broker_errors;
mod client_properties;
mod configs;
mod deletion;
mod escapes;
mod exit_codes;
mod holds;
mod incomplete_reads;
mod json_copy;
mod log_offsets;
mod mirror;
mod native_commands;
mod offsets;
mod one_program;
mod operands;
mod quotas;
mod records;
mod registry;
mod rejected_records;
mod streams;
mod topics;
mod transactions;
mod transfer;
mod usage;

use std::io::{Seek, Write};
use std::path::Path;

use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::ProduceRequest;
use streamkeeper::protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use streamkeeper::types::TimestampMs;

use crate::support::kafka::{call, connect, create_topic};
use crate::support::{Launcher, Process};

/// The timestamp of the first record (2020-09-13T12:26:40Z). The others follow at one-second intervals.
const FIRST_TIMESTAMP_MS: i64 = 1_600_000_000_000;

/// Runs a command line. Returns its output, with each line prefixed by `out| ` or `err| `, followed by the exit code.
fn call(line: &str) -> String {
    call_with_input(line, b"")
}

/// Like [`call`], but with `input` on stdin.
fn call_with_input(line: &str, input: &[u8]) -> String {
    let mut stdin = tempfile::tempfile().expect("a temporary file");
    stdin.write_all(input).and_then(|()| stdin.rewind()).expect("the input is written");
    let (name, rest) = line.split_once(' ').unwrap_or((line, ""));
    let output = crate::support::command_named(name).args(rest.split_whitespace()).stdin(stdin).output();
    let output = output.expect("the binary starts");
    let prefix_lines = |bytes: &[u8], prefix: &str| -> String {
        let text = String::from_utf8(bytes.to_vec()).expect("the output is UTF-8");
        // Strip the hint that follows every usage error.
        let text = text.strip_suffix("For more information, try '--help'.\n").unwrap_or(&text);
        // Strip the binary's name before the errors of native commands, which `cli::command_tree` checks.
        let lines = text
            .lines()
            .map(|line| line.strip_prefix("streamkeeper: ").filter(|_| name == "streamkeeper").unwrap_or(line));
        lines.map(|line| format!("{prefix}| {line}").trim_end().to_owned() + "\n").collect()
    };
    let code = output.status.code().expect("the process was not killed by a signal");
    format!("{}{}exit code {code}", prefix_lines(&output.stdout, "out"), prefix_lines(&output.stderr, "err"))
}

/// A running broker for the tools to connect to.
struct Broker {
    server: Process,
    _dir: tempfile::TempDir,
}

impl Broker {
    /// Starts a broker with the topic `tour-in`, which has nine records in partition 0 and none in partition 1.
    async fn start() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        // The records are old and the members send no heartbeats. Neither may expire during a slow test.
        let mut launcher = Launcher::ephemeral(dir.path()).argument("--dev").set("log.retention.hours", "-1");
        for prefix in ["consumer", "consumer.max", "streams", "streams.max"] {
            launcher = launcher.set(&format!("group.{prefix}.session.timeout.ms"), "900000");
        }
        let server = launcher.quiet().start();
        let mut client = connect(server.bootstrap()).await;
        create_topic(&mut client, "tour-in", 2).await;
        let mut batch = BatchBuilder::new();
        for second in 0..9 {
            let record =
                NewRecord { timestamp: TimestampMs(FIRST_TIMESTAMP_MS + second * 1000), ..NewRecord::default() };
            batch.push(&record).expect("the record fits in the batch");
        }
        let records = Some(batch.build().expect("the batch is not empty").freeze());
        let partition = message!(PartitionProduceData { index: 0, records: records });
        let topic = message!(TopicProduceData { name: "tour-in".into(), partition_data: vec![partition] });
        let request = message!(ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data: vec![topic] });
        let response = call!(client, Produce 9, request);
        let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        assert_eq!(partitions.map(|partition| partition.error_code).collect::<Vec<_>>(), [0]);
        Self { server, _dir: dir }
    }

    /// Runs a command line against this broker. The broker's address is replaced with `SERVER` in the output.
    fn call(&self, line: &str) -> String {
        let bootstrap = self.server.bootstrap();
        call(&format!("{line} --bootstrap-server {bootstrap}")).replace(bootstrap, "SERVER")
    }

    /// Runs each command line and asserts its complete output.
    fn check(&self, calls: &[(&str, &str)]) {
        for (line, expected) in calls {
            assert_eq!(self.call(line), *expected, "{line}");
        }
    }
}

/// Writes a file and returns its path.
fn write_file(dir: &Path, name: &str, text: &str) -> String {
    let path = dir.join(name);
    std::fs::write(&path, text).expect("the file is written");
    path.to_str().expect("the path is UTF-8").to_owned()
}
