//! Test harness for a consumer group whose members are separate processes. It tracks their assignments, reads and
//! commits.
//!
//! Each member program takes `ADDRESS PROTOCOL GROUP NAME TOPICS [INSTANCE]`. `TOPICS` is a topic name, or a regex if
//! it starts with `^`. A member joins when it reads a line from stdin and leaves when stdin closes. All members write
//! to the same pipe, so their lines arrive in the order of the events:
//!
//! ```text
//! NAME has TOPIC/PARTITION …               the member's assignment, after each change
//! NAME read TOPIC/PARTITION OFFSET COUNT   records read but not yet committed
//! NAME committed                           all records read so far are committed
//! ```
//!
//! By default, a member has short timeouts and commits after each read. Variables in its environment change that:
//!
//! - `DEFAULT_TIMEOUTS`: it keeps the timeouts and intervals of its library.
//! - `AUTO_COMMIT`: it leaves the commits to its library, and does not report them.
//! - `COOPERATIVE`: a classic Java member uses the `cooperative-sticky` assignor.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]
#![allow(clippy::disallowed_methods, reason = "the members are separate processes that run in real time")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufRead, BufReader, PipeWriter, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use streamkeeper::client::Client;
use streamkeeper::client::admin::{Admin, AdminOptions, DescribeGroupsOptions};
use streamkeeper::protocol::batch::{BatchBuilder, Compression, NewRecord};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use streamkeeper::protocol::messages::{ListGroupsRequest, ProduceRequest};
use streamkeeper::types::{ErrorCode, TimestampMs};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::support::kafka::{call, connect, create_topic};

/// A test fails if it waits longer than this for a condition.
const TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const UNKNOWN_TOPIC_OR_PARTITION: i16 = ErrorCode::UnknownTopicOrPartition.code();
const NOT_LEADER_OR_FOLLOWER: i16 = ErrorCode::NotLeaderOrFollower.code();

/// The next offset to be written, read and committed in a partition.
#[derive(Debug, Default)]
struct PartitionProgress {
    written: i64,
    read: i64,
    committed: i64,
    /// The offset at which reading is to start again.
    rewind: Option<i64>,
    /// The offsets that must not be read.
    skipped: BTreeSet<i64>,
    /// The member that has read last.
    reader: Option<String>,
}

impl PartitionProgress {
    /// The first offset from `offset` on that is not skipped.
    fn unskipped(&self, offset: i64) -> i64 {
        (offset..i64::MAX).find(|offset| !self.skipped.contains(offset)).expect("few offsets are skipped")
    }
}

/// A group and the topics that its members read.
pub struct GroupHarness {
    program: Box<dyn Fn() -> Command>,
    bootstrap: String,
    group: String,
    /// The write end of the pipe that all members use as stdout.
    pipe: PipeWriter,
    lines: Receiver<String>,
    /// One file per member with its stderr, printed if the test fails.
    logs: TempDir,
    processes: BTreeMap<String, Child>,
    assigned: BTreeMap<String, BTreeSet<String>>,
    partitions: BTreeMap<String, PartitionProgress>,
    /// Each member's reads since its last commit, as pairs of partition and next offset.
    uncommitted: BTreeMap<String, Vec<(String, i64)>>,
    /// Number of records that were read more than once.
    duplicates: i64,
    is_producing: bool,
    last_write: Instant,
    runtime: Runtime,
    client: Client,
}

impl GroupHarness {
    /// A group without members.
    pub fn new(program: impl Fn() -> Command + 'static, bootstrap: &str, group: &str) -> Self {
        let (reader, pipe) = std::io::pipe().expect("a pipe");
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            for line in BufReader::new(reader).lines() {
                if sender.send(line.expect("members print UTF-8")).is_err() {
                    return;
                }
            }
        });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let client = runtime.block_on(connect(bootstrap));
        Self {
            program: Box::new(program),
            bootstrap: bootstrap.to_owned(),
            group: group.to_owned(),
            pipe,
            lines,
            logs: tempfile::tempdir().expect("a temporary directory"),
            processes: BTreeMap::new(),
            assigned: BTreeMap::new(),
            partitions: BTreeMap::new(),
            uncommitted: BTreeMap::new(),
            duplicates: 0,
            is_producing: false,
            last_write: Instant::now(),
            runtime,
            client,
        }
    }

    /// Changes the program of the members that start from now on.
    pub fn set_program(&mut self, program: impl Fn() -> Command + 'static) {
        self.program = Box::new(program);
    }

    /// Opens the harness's own connection again, to this address.
    pub fn reconnect(&mut self, address: &str) {
        self.client = self.runtime.block_on(connect(address));
    }

    /// Creates a topic for the group to read.
    pub fn create_topic(&mut self, topic: &str, partitions: i32) {
        self.runtime.block_on(create_topic(&mut self.client, topic, partitions));
        self.partitions.extend((0..partitions).map(|index| (format!("{topic}/{index}"), PartitionProgress::default())));
    }

    /// Produces `count` records to every partition of every topic.
    pub fn write(&mut self, count: i64) {
        let mut batch = BatchBuilder::new().compression(if count > 1 { Compression::Gzip } else { Compression::None });
        // Use the current time, or the next retention check would delete the records, possibly before they are read.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is after 1970").as_millis();
        let timestamp = TimestampMs(now.try_into().expect("the timestamp fits in i64"));
        for _ in 0..count {
            batch
                .push(&NewRecord { timestamp, value: Some(b"a record"), ..NewRecord::default() })
                .expect("the record fits");
        }
        let records = batch.build().expect("the batch builds").freeze();
        let partitions: Vec<String> = self.partitions.keys().cloned().collect();
        for partition in partitions {
            let (topic, index) = partition.rsplit_once('/').expect("a topic and a number");
            let data = message!(PartitionProduceData {
                index: index.parse().expect("a number"),
                records: Some(records.clone())
            });
            let topic = message!(TopicProduceData { name: topic.into(), partition_data: vec![data] });
            let request = message!(ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data: vec![topic] });
            // Retry, since a Kafka broker learns of a new topic some time after the controller creates it.
            let started = Instant::now();
            while self.produce(request.clone()) != 0 {
                assert!(started.elapsed().as_secs() < 60, "{partition} does not accept records");
            }
            self.partitions.get_mut(&partition).expect("the partition is tracked").written += count;
        }
        self.last_write = Instant::now();
    }

    fn produce(&mut self, request: ProduceRequest) -> i16 {
        let response = self.runtime.block_on(async { call!(self.client, Produce 9, request) });
        let error = response.responses[0].partition_responses[0].error_code;
        assert!([0, UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER].contains(&error), "{response:?}");
        error
    }

    /// Turns continuous producing on or off. While it is on, the harness produces records whenever it waits.
    pub fn set_producing(&mut self, is_producing: bool) {
        self.is_producing = is_producing;
    }

    /// Returns the group type that the broker reports: `consumer` or `classic`.
    pub fn group_type(&mut self) -> String {
        let response = self.runtime.block_on(async { call!(self.client, ListGroups 5, ListGroupsRequest::default()) });
        let group = response.groups.iter().find(|group| *group.group_id == *self.group);
        group.expect("the group is listed").group_type.to_string()
    }

    /// Starts a member's process. The member does not join until `join` is called.
    pub fn start(&mut self, name: &str, protocol: &str, topics: &str, instance: Option<&str>) {
        let mut program = (self.program)();
        let log = File::create(self.logs.path().join(name)).expect("the log file is created");
        program.args([&self.bootstrap, protocol, &self.group, name, topics]).args(instance);
        program.stdin(Stdio::piped()).stdout(self.pipe.try_clone().expect("the pipe is cloned")).stderr(log);
        self.processes.insert(name.to_owned(), program.spawn().expect("the program starts"));
    }

    /// Tells a started member to join the group.
    pub fn join(&mut self, name: &str) {
        let stdin = self.processes.get_mut(name).expect("the member was started").stdin.as_mut();
        stdin.expect("stdin is piped").write_all(b"join\n").expect("the member reads stdin");
    }

    /// Tells a member to leave gracefully, and waits for it to exit.
    pub fn leave(&mut self, name: &str) {
        let deadline = Instant::now() + TIMEOUT;
        let status = loop {
            assert!(Instant::now() < deadline, "timed out after {TIMEOUT:?} waiting until {name} leaves");
            let process = self.processes.get_mut(name).expect("the member was started");
            drop(process.stdin.take());
            match process.try_wait().expect("the process status is available") {
                Some(status) => break status,
                None => self.poll(),
            }
        };
        self.processes.remove(name);
        assert!(status.success(), "{name}: {status}");
        self.drain_output(name);
    }

    /// Kills a member's process, so that it cannot leave the group.
    pub fn kill(&mut self, name: &str) {
        let mut process = self.processes.remove(name).expect("the member was started");
        process.kill().expect("the process is killed");
        process.wait().expect("the process exits");
        self.drain_output(name);
    }

    /// Processes the remaining output of a member that has exited, and removes its assignment.
    fn drain_output(&mut self, name: &str) {
        self.assigned.entry(name.to_owned()).or_default();
        // This marker follows the member's last line in the pipe. Like the members' lines, it is written atomically.
        self.pipe.write_all(format!("{name} ended\n").as_bytes()).expect("the pipe is open");
        self.wait(&format!("{name} exits"), |group| !group.assigned.contains_key(name));
    }

    /// Processes member output until `condition` holds. Panics on timeout.
    pub fn wait(&mut self, description: &str, condition: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !condition(self) {
            assert!(Instant::now() < deadline, "timed out after {TIMEOUT:?} waiting until {description}");
            self.poll();
        }
    }

    /// Produces records if continuous producing is on, then waits briefly for one line of member output and processes
    /// it.
    fn poll(&mut self) {
        if self.is_producing && self.last_write.elapsed() > POLL_INTERVAL {
            self.write(1);
        }
        if let Ok(line) = self.lines.recv_timeout(POLL_INTERVAL) {
            self.process_line(&line);
        }
    }

    /// Waits until all produced records have been read and committed.
    pub fn wait_for_all(&mut self) {
        self.wait("all records are read and committed", |group| {
            group.partitions.values().all(|partition| partition.committed == partition.written)
        });
    }

    /// Whether all produced records have been read.
    pub fn has_read_all(&self) -> bool {
        self.partitions.keys().all(|partition| self.has_read(partition))
    }

    pub fn has_read(&self, partition: &str) -> bool {
        self.next_to_read(partition) == self.written(partition)
    }

    pub fn next_to_read(&self, partition: &str) -> i64 {
        self.partitions[partition].unskipped(self.partitions[partition].read)
    }

    pub fn written(&self, partition: &str) -> i64 {
        self.partitions[partition].written
    }

    /// Waits until the partition has been read beyond `offset`, and lets a member go back to exactly that offset once.
    pub fn expect_rewind(&mut self, partition: &str, offset: i64) {
        self.wait("there is something to read again", |group| group.next_to_read(partition) > offset + 10);
        self.partitions.get_mut(partition).expect("the partition is tracked").rewind = Some(offset);
    }

    pub fn has_rewound(&self) -> bool {
        self.partitions.values().all(|partition| partition.rewind.is_none())
    }

    pub fn expect_skip(&mut self, partition: &str, offset: i64) {
        self.partitions.get_mut(partition).expect("the partition is tracked").skipped.insert(offset);
    }

    /// Waits until every partition has been read again, and its last readers are this many members.
    pub fn wait_for_readers(&mut self, count: usize) {
        self.partitions.values_mut().for_each(|partition| partition.reader = None);
        self.wait(&format!("{count} members read all partitions"), |group| {
            let readers: BTreeSet<_> = group.partitions.values().map(|partition| &partition.reader).collect();
            !readers.contains(&None) && readers.len() == count
        });
    }

    /// Runs a command that must succeed, and goes on producing meanwhile.
    pub fn run(&mut self, command: &mut Command) {
        let started = Instant::now();
        let mut process = command.spawn().expect("the command starts");
        while process.try_wait().expect("the process status is available").is_none() {
            self.poll();
        }
        assert!(process.wait().expect("the command has ended").success(), "{command:?}");
        eprintln!("{command:?} took {:?}", started.elapsed());
    }

    pub fn member_ids(&self) -> Vec<String> {
        self.runtime.block_on(async {
            let mut admin = Admin::connect(&[&self.bootstrap], AdminOptions::default()).await.expect("a connection");
            let described = admin.describe_groups_in_detail(&[&self.group], &DescribeGroupsOptions::default()).await;
            let groups = described.expect("a response").into_values().flatten();
            groups.flat_map(|group| group.members).map(|member| member.member_id).collect()
        })
    }

    fn process_line(&mut self, line: &str) {
        eprintln!("{line}");
        let words: Vec<&str> = line.split(' ').collect();
        match words[..] {
            [name, "has", ..] => {
                self.assigned.insert(name.to_owned(), words[2..].iter().map(|word| (*word).to_owned()).collect());
            }
            [name, "read", partition, offset, count] => {
                let offset: i64 = offset.parse().expect(line);
                let count: i64 = count.parse().expect(line);
                let progress = self.partitions.get_mut(partition).expect(line);
                if progress.rewind.take_if(|rewind| *rewind == offset).is_some() {
                    progress.committed = offset;
                    self.uncommitted.values_mut().for_each(|reads| reads.retain(|(read, _)| read != partition));
                }
                assert!(offset >= progress.committed, "read again after it was committed: {line}, {progress:?}");
                assert!(offset <= progress.unskipped(progress.read), "records were skipped: {line}, {progress:?}");
                self.duplicates += (progress.read - offset).max(0);
                progress.read = (0..count).fold(offset, |next, _| progress.unskipped(next) + 1);
                let is_kept = !progress.skipped.contains(&offset) && progress.read <= progress.written;
                assert!(is_kept, "a skipped record was read: {line}, {progress:?}");
                progress.reader = Some(name.to_owned());
                self.uncommitted.entry(name.to_owned()).or_default().push((partition.to_owned(), progress.read));
            }
            [name, "committed"] => {
                for (partition, offset) in self.uncommitted.remove(name).unwrap_or_default() {
                    self.partitions.get_mut(&partition).expect(line).committed = offset;
                }
            }
            [name, "ended"] => {
                self.assigned.remove(name);
                self.uncommitted.remove(name);
            }
            _ => panic!("unexpected member output: {line}"),
        }
    }

    /// Returns a member's current assignment.
    pub fn assigned(&self, name: &str) -> BTreeSet<String> {
        self.assigned.get(name).cloned().unwrap_or_default()
    }

    /// Whether every partition is assigned to exactly one of these members, and each member has at least one.
    pub fn is_shared_by(&self, names: &[&str]) -> bool {
        let sets: Vec<_> = names.iter().map(|name| self.assigned(name)).collect();
        let count: usize = sets.iter().map(BTreeSet::len).sum();
        let all: BTreeSet<_> = sets.iter().flatten().collect();
        count == all.len() && all.into_iter().eq(self.partitions.keys()) && sets.iter().all(|set| !set.is_empty())
    }

    /// Returns the number of records that were read more than once. Reading a record again after its commit fails the
    /// test.
    pub fn duplicates(&self) -> i64 {
        self.duplicates
    }
}

impl Drop for GroupHarness {
    fn drop(&mut self) {
        for process in self.processes.values_mut() {
            let _ = process.kill();
            let _ = process.wait();
        }
        if std::thread::panicking() {
            eprintln!("assigned: {:?}\npartitions: {:#?}", self.assigned, self.partitions);
            for log in fs::read_dir(self.logs.path()).into_iter().flatten().flatten() {
                let text = fs::read(log.path()).unwrap_or_default();
                eprintln!("stderr of {}:\n{}", log.file_name().display(), String::from_utf8_lossy(&text));
            }
        }
    }
}
