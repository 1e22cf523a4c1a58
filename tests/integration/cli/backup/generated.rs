//! Restores generated topics amid running consumers and interruptions. After exit code 0 and a retention pass, the
//! records and each group's next record must be those of the backup.

use std::process::{Command, Output, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use streamkeeper::Clock;
use streamkeeper::client::admin::TopicPartition;
use streamkeeper::client::{Admin, AdminOptions, Client};
use streamkeeper::protocol::batch::{BatchBuilder, BatchHeader, Compression, NewRecord, RecordIter, records};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::FetchRequest;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::torture::WorkloadRng;
use streamkeeper::types::{ErrorCode, TimestampMs};

use super::Host;
use crate::support::kafka::{
    Member, TxnProducer, call, commit_offsets, create_topic, delete_prefix, produce_request_of, try_commit_offsets,
};
use crate::support::{Process, http};

const TOPIC: &str = "drawn";
const GROUPS: [&str; 2] = ["billing", "audit"];
const CODECS: [Compression; 5] =
    [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
const LOWERED: [(&str, &str); 8] = [
    ("retention.ms", "1"),
    ("retention.bytes", "100"),
    ("segment.bytes", "1048576"),
    ("segment.ms", "1"),
    ("max.message.bytes", "100"),
    ("max.decompressed.message.bytes", "10"),
    ("message.timestamp.before.max.ms", "1"),
    ("compression.type", "snappy"),
];
const SCHEMA_PREFIX: [u8; 5] = [0, 0, 0, 0, 1];

/// A record's offset, everything else about it except the value, and its value.
type Stored = (i64, String, Option<Vec<u8>>);

struct Case {
    rng: WorkloadRng,
    broker: Process,
    host: Host,
    admin: Admin,
    producer: TxnProducer,
    partition_count: i32,
}

#[tokio::test]
async fn restored_topic_equals_its_backup() {
    let seeds = match (std::env::var("SEED"), std::env::var("STREAMKEEPER_RESTORE_SEEDS")) {
        (Ok(seed), _) => seed.parse().map(|seed| seed..seed + 1).unwrap(),
        (_, Ok(count)) => 0..count.parse().unwrap(),
        _ => 0..12,
    };
    for seed in seeds {
        println!("SEED={seed}");
        Box::pin(Case::start(seed).await.run()).await;
    }
}

impl Case {
    async fn start(seed: u64) -> Self {
        let host = Host::new();
        let launcher = host.launcher("data").set("test.control.enable", "true");
        let broker = launcher.set("schema.registry.listen", "127.0.0.1:0").start();
        let admin = Admin::connect(&[broker.bootstrap()], AdminOptions::default()).await.expect("the broker listens");
        let mut producer = TxnProducer::new(broker.bootstrap(), "writer").await;
        let mut rng = WorkloadRng::new(seed);
        let partition_count = [1, 2, 3][rng.len_below(3)];
        create_topic(&mut producer.client, TOPIC, partition_count).await;
        Self { rng, broker, host, admin, producer, partition_count }
    }

    async fn run(mut self) {
        self.registry("POST", "/versions", r#"{"schema": "\"bytes\""}"#);
        self.fill().await;
        let (before, ends) = self.read().await;
        let mut expected = Vec::new();
        for group in GROUPS {
            let count = 1 + self.rng.len_below(ends.len());
            let draw = |end: &i64| self.rng.below(end.cast_unsigned() + 1).cast_signed();
            let offsets: Vec<_> = ends[..count].iter().map(draw).collect();
            commit_offsets(&mut self.producer.client, group, TOPIC, &offsets).await;
            expected.push(self.next_records(group, &before).await);
        }
        let configs = self.configs().await;
        self.host.run("sk backup copies");

        self.admin.delete_topics(&[TOPIC]).await.expect("the broker responds");
        let loses_schema = self.rng.one_in(3);
        if loses_schema {
            self.registry("DELETE", "", "");
            self.registry("DELETE", "?permanent=true", "");
        }
        self.restore_on_a_bad_day().await;
        self.control("clock", &json!({"advance_ms": 60_000}));

        let (after, _) = self.read().await;
        for (before, after) in before.iter().zip(&after) {
            assert_eq!(after.len(), before.len());
            for (before, after) in before.iter().zip(after) {
                assert!(after.1 == before.1 && after.2 == before.2, "{} became {}", before.1, after.1);
            }
        }
        for (group, expected) in GROUPS.into_iter().zip(expected) {
            assert_eq!(self.next_records(group, &after).await, expected, "the next records of {group}");
        }
        assert_eq!(self.configs().await, configs);
        let uses_schema = before.iter().flatten().flat_map(|it| &it.2).any(|value| value.starts_with(&SCHEMA_PREFIX));
        let (status, _) = http::get(self.broker.schema_registry(), "/schemas/ids/1").expect("a response");
        assert_eq!(status == 200, uses_schema || !loses_schema);
    }

    async fn fill(&mut self) {
        self.configure("max.message.bytes", "3000000").await;
        for _ in 0..self.rng.below(25) {
            let partition = self.partition();
            match self.rng.below(10) {
                0 | 1 => {
                    assert_eq!(self.producer.write(TOPIC, partition, 2).await, 0);
                    self.produce(partition).await;
                    assert_eq!(self.producer.end(self.rng.one_in(2)).await, 0);
                }
                2 => {
                    let kind = ["CreateTime", "LogAppendTime"][self.rng.len_below(2)];
                    self.configure("message.timestamp.type", kind).await;
                }
                step => {
                    let base_offset = self.produce(partition).await;
                    if step == 3 && self.rng.one_in(3) {
                        delete_prefix(&mut self.producer.client, TOPIC, partition, base_offset + 1).await;
                    }
                }
            }
        }
        if self.rng.one_in(3) {
            self.configure("cleanup.policy", "compact").await;
            self.control(&format!("topics/{TOPIC}/compact"), &json!({}));
        } else if self.rng.one_in(2) {
            assert_eq!(self.producer.write(TOPIC, 0, 1).await, 0);
            self.produce(0).await;
        }
        for (key, value) in LOWERED {
            if self.rng.one_in(4) {
                self.configure(key, value).await;
            }
        }
    }

    /// Returns the batch's base offset.
    async fn produce(&mut self, partition: i32) -> i64 {
        let rng = &mut self.rng;
        let is_large = rng.one_in(80);
        let mut batch = BatchBuilder::new().compression(CODECS[if is_large { 0 } else { rng.len_below(5) }]);
        for index in 0..=rng.below(8) {
            let timestamp = if rng.one_in(40) { TimestampMs(1000) } else { Clock::system().wall() };
            let mut value = if rng.one_in(30) { SCHEMA_PREFIX.to_vec() } else { Vec::new() };
            value.extend(rng.seed().to_string().repeat(if is_large && index == 0 { 70_000 } else { 1 }).bytes());
            let key = rng.below(20).to_string();
            let headers: &[(&[u8], Option<&[u8]>)] = &[(b"h", Some(b"1")), (b"h", None)];
            let value = (!rng.one_in(10)).then_some(&*value);
            let record =
                NewRecord { timestamp, key: Some(key.as_bytes()), value, headers: &headers[rng.len_below(3)..] };
            batch.push(&record).expect("a valid record");
        }
        let response = call!(self.producer.client, Produce 9, produce_request_of(batch, TOPIC, partition, 0));
        let result = &response.responses[0].partition_responses[0];
        assert_eq!(result.error_code, 0);
        result.base_offset
    }

    /// Follows the command's advice until it exits with 0.
    async fn restore_on_a_bad_day(&mut self) {
        if self.rng.one_in(3) {
            let member = Member::join(self.broker.bootstrap(), GROUPS[0], "member", "orders").await;
            assert!(self.restore(&[]).is_err_and(|error| error.contains("has members")));
            assert!(!self.exists().await);
            member.leave().await;
        } else if self.rng.one_in(4) {
            self.restore(&["--dry-run"]).expect("the plan is valid");
            assert!(!self.exists().await);
        }
        if self.rng.one_in(4) {
            create_topic(&mut self.producer.client, TOPIC, 1).await;
            self.configure("retention.bytes", "1").await;
        }
        for _ in 0..self.rng.below(3) {
            self.interrupted_restore().await;
            // A consumer with `auto.offset.reset=latest` runs meanwhile.
            if self.rng.one_in(2) {
                let (_, ends) = self.read().await;
                try_commit_offsets(&mut self.producer.client, GROUPS[0], TOPIC, &ends).await;
            }
        }
        self.restore(&[]).unwrap_or_else(|error| {
            assert!(error.contains("add --group"), "{error}");
            self.restore(&["--group", GROUPS[0]]).expect("the advice works");
            self.restore(&[]).expect("nothing differs");
        });
    }

    async fn interrupted_restore(&mut self) {
        let fault = match self.rng.below(5) {
            0 => json!({"api": "Produce", "topic": TOPIC, "partition": self.partition(), "error": "POLICY_VIOLATION"}),
            1 => json!({"api": "Produce", "times": 1, "processed": true, "error": "POLICY_VIOLATION"}),
            2 => json!({"api": "OffsetCommit", "group": GROUPS[0], "error": "POLICY_VIOLATION"}),
            3 => json!({"api": "IncrementalAlterConfigs", "error": "POLICY_VIOLATION"}),
            _ => {
                let mut child = self.command(&[]).stderr(Stdio::null()).spawn().expect("the binary starts");
                tokio::time::sleep(Duration::from_millis(self.rng.below(60))).await;
                child.kill().and_then(|()| child.wait()).expect("the process ends");
                return self.control("clock", &json!({"advance_ms": 1}));
            }
        };
        self.control("faults", &fault);
        if let Err(error) = self.restore(&[]) {
            assert!(error.contains("and run the command again with") || error.contains("add --group"), "{error}");
        }
        let cleared = http::send(self.broker.http(), "DELETE", "/test/v1/faults", &[("Host", "localhost")], "");
        assert_eq!(cleared.expect("a response").0, 200);
    }

    fn command(&self, options: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.args(["restore", "copies", "--topic", TOPIC, "--bootstrap-server", self.broker.bootstrap()]);
        command.args(options).current_dir(&self.host.0).stdout(Stdio::null());
        command
    }

    /// The error is the stderr.
    fn restore(&self, options: &[&str]) -> Result<(), String> {
        let Output { status, stderr, .. } = self.command(options).output().expect("the binary starts");
        let stderr = String::from_utf8_lossy(&stderr).into_owned();
        if status.success() { Ok(()) } else { Err(stderr) }
    }

    /// The committed records and the log end offset of each partition.
    async fn read(&mut self) -> (Vec<Vec<Stored>>, Vec<i64>) {
        let mut partitions = Vec::new();
        for partition in 0..self.partition_count {
            partitions.push(read_partition(&mut self.producer.client, partition).await);
        }
        partitions.into_iter().unzip()
    }

    /// For each partition, the index of the record that the group reads next.
    async fn next_records(&mut self, group: &str, partitions: &[Vec<Stored>]) -> Vec<Option<usize>> {
        let offsets = self.admin.committed_offsets(&[group], None).await.expect("the broker responds");
        let offsets = offsets[group].as_ref().expect("the group has offsets");
        let next = |(index, records): (i32, &Vec<Stored>)| {
            let committed = offsets.get(&TopicPartition::new(TOPIC, index))?;
            Some(records.partition_point(|record| record.0 < committed.offset))
        };
        (0..).zip(partitions).map(next).collect()
    }

    async fn configs(&mut self) -> Vec<String> {
        let described = self.admin.topic_configs(&[TOPIC]).await.expect("the broker responds");
        let entries = described[TOPIC].as_ref().expect("the topic exists").iter();
        entries.filter(|it| !it.is_default && it.name != "retention.hold.until").map(|it| format!("{it:?}")).collect()
    }

    async fn configure(&mut self, key: &str, value: &str) {
        self.admin.alter_topic_configs(TOPIC, &[(key, Some(value))].into()).await.expect("a valid config");
    }

    async fn exists(&mut self) -> bool {
        self.admin.list_topics().await.expect("the broker responds").contains_key(TOPIC)
    }

    fn partition(&mut self) -> i32 {
        [0, 1, 2][self.rng.len_below(3)] % self.partition_count
    }

    fn control(&self, route: &str, body: &Value) {
        let (status, response) = http::post(self.broker.http(), &format!("/test/v1/{route}"), body);
        assert_eq!(status, 200, "{route}: {response}");
    }

    fn registry(&self, method: &str, suffix: &str, body: &str) {
        let headers = [("Host", "localhost"), ("Content-Type", "application/json")];
        let path = format!("/subjects/{TOPIC}-value{suffix}");
        assert_eq!(
            http::send(self.broker.schema_registry(), method, &path, &headers, body).expect("a response").0,
            200
        );
    }
}

/// Decodes the log without the command's own reader. There is only one transactional producer.
async fn read_partition(client: &mut Client, partition: i32) -> (Vec<Stored>, i64) {
    const OFFSET_OUT_OF_RANGE: i16 = ErrorCode::OffsetOutOfRange.code();
    let (mut committed, mut open) = (Vec::new(), Vec::new());
    let mut position = 0;
    loop {
        let entry =
            message!(FetchPartition { partition: partition, fetch_offset: position, partition_max_bytes: 1 << 25 });
        let topic = message!(FetchTopic { topic: TOPIC.into(), partitions: vec![entry] });
        let response = call!(client, Fetch 12, message!(FetchRequest { topics: vec![topic] }));
        let data = &response.responses[0].partitions[0];
        if data.error_code == OFFSET_OUT_OF_RANGE {
            position += 1;
            continue;
        }
        if position >= data.high_watermark {
            committed.sort();
            return (committed, position);
        }
        let mut rest = data.records.as_deref().unwrap_or_default();
        while let Ok(header) = BatchHeader::parse(rest) {
            let batch = rest.split_off(..header.total_len()).expect("a whole batch");
            for record in RecordIter::new(&header, &records(&header, batch, 1 << 25).expect("a valid batch")) {
                let record = record.expect("a valid record");
                let offset = header.base_offset.0 + i64::from(record.offset_delta);
                let headers: Vec<_> = record.headers.clone().collect();
                let fields = format!("{:?}", (header.attributes.compression(), record.timestamp, record.key, headers));
                if header.attributes.is_control() {
                    committed.extend(open.drain(..).filter(|_| record.key == Some(&[0, 0, 0, 1])));
                } else if offset >= position {
                    let list = if header.attributes.is_transactional() { &mut open } else { &mut committed };
                    list.push((offset, fields, record.value.map(<[u8]>::to_vec)));
                }
            }
            position = header.last_offset().0 + 1;
        }
    }
}
