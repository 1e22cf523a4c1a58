//! Starts, restarts and measures the broker processes under comparison, and manages their topics.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use streamkeeper::protocol::messages::{DeleteTopicsRequest, FindCoordinatorRequest, OffsetFetchRequest};
use streamkeeper::types::ErrorCode;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::load::milliseconds_since;
use crate::rounds::Subject;
use crate::support::kafka::{connect, create_topic};
use crate::support::send_signal;
use crate::workloads::{SESSION_SETTINGS, await_topic};
use crate::{Options, block_on, disk, number_at, output_of};

pub const KAFKA_VERSION: &str = "4.4.0";
/// The JVM options of Kafka's own start script.
const JVM_OPTIONS: &str = "-Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35";
/// Restores the Kafka defaults that the interop tests' start script overrides.
const KAFKA_DEFAULTS: [&str; 2] = ["offsets.topic.num.partitions=50", "log.cleaner.dedupe.buffer.size=134217728"];
/// Bounds the disk usage of every broker. Each partition retains a whole segment of the default size, so that a round
/// retains more than Linux keeps in dirty pages on most hosts, and records reach the disk before they are deleted.
const RETENTION_SETTINGS: [&str; 2] = ["log.retention.bytes=1073741824", "log.retention.check.interval.ms=1000"];
/// Makes Kafka remove the files of deleted segments and topics promptly.
const KAFKA_DELETION_SETTINGS: [&str; 2] = ["log.segment.delete.delay.ms=100", "log.initial.task.delay.ms=1000"];
/// How much a data directory may grow in a round, apart from its topic: a little more than `journal.max.bytes`.
const JOURNAL_MEGABYTES: f64 = 600.0;

/// When Streamkeeper acknowledges a write.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Durability {
    Default,
    Relaxed,
    Ephemeral,
}

/// A broker process. Killed when dropped.
pub struct Server {
    pub address: String,
    command: Command,
    child: Child,
    data_dir: TempDir,
    topics_created: u32,
}

fn kafka_command(subject: Subject, settings: &[&str], dir: &Path, port: u16) -> Command {
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/kafka/start"));
    command.arg(KAFKA_VERSION).arg(dir).args(["0", "1", &port.to_string()]).env("KAFKA_JVM", JVM_OPTIONS);
    command.args([KAFKA_DEFAULTS, SESSION_SETTINGS, KAFKA_DELETION_SETTINGS].concat()).args(settings);
    if subject == Subject::KafkaWithFsync {
        command.arg("log.flush.interval.messages=1");
    }
    command
}

fn kfake_command(dir: &Path, port: u16) -> Command {
    let (source, binary) = (concat!(env!("CARGO_MANIFEST_DIR"), "/benches/kfake"), dir.join("kfake"));
    output_of(Command::new("go").args(["build", "-C", source, "-o"]).arg(&binary));
    let mut command = Command::new(binary);
    command.arg(format!("-port={port}"));
    command
}

fn streamkeeper_command(binary: &Path, durability: Durability, settings: &[&str], dir: &Path, port: u16) -> Command {
    let mut command = Command::new(binary);
    command.args(["serve", "--http=127.0.0.1:0", &format!("--listen=127.0.0.1:{port}")]);
    command.args(SESSION_SETTINGS.iter().chain(settings).map(|setting| format!("--override={setting}")));
    match durability {
        Durability::Default => command.arg("--data-dir").arg(dir),
        Durability::Relaxed => command.arg("--override=durability=relaxed").arg("--data-dir").arg(dir),
        Durability::Ephemeral => command.arg("--ephemeral").env("TMPDIR", dir),
    };
    command
}

/// The CPU time of the process or thread that has this directory in `/proc`.
pub fn cpu_seconds(task: &str) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{task}/stat")).expect("the task is running");
    let user_ticks = number_at(&stat, 13);
    let system_ticks = number_at(&stat, 14);
    (user_ticks + system_ticks) / 100.0
}

impl Server {
    /// Starts a broker on a new data directory, and waits until it is ready.
    pub fn start(options: &Options, subject: Subject, durability: Durability) -> Self {
        Self::launch(options, subject, durability, &RETENTION_SETTINGS, None)
    }

    /// Starts a broker without the retention check of every second, which would show in the tail latency with many
    /// partitions. `limit_mib` is a `ulimit -d`, for Streamkeeper only.
    pub fn start_with_default_retention(options: &Options, subject: Subject, limit_mib: Option<u32>) -> Self {
        Self::launch(options, subject, Durability::Default, &[], limit_mib)
    }

    fn launch(
        options: &Options,
        subject: Subject,
        durability: Durability,
        settings: &[&str],
        limit_mib: Option<u32>,
    ) -> Self {
        let are_free = |first: &u16| (*first..first + 3).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
        let port = (23_000..23_998).find(are_free).expect("there are free ports");
        let data_dir = TempDir::with_prefix("beside-kafka-").expect("a temporary directory");
        let mut command = match (subject, &options.other) {
            (Subject::Kafka | Subject::KafkaWithFsync, _) => kafka_command(subject, settings, data_dir.path(), port),
            (Subject::Kfake, _) => kfake_command(data_dir.path(), port),
            (Subject::Other, Some(other)) => streamkeeper_command(other, durability, settings, data_dir.path(), port),
            _ => streamkeeper_command(&options.binary, durability, settings, data_dir.path(), port),
        };
        if let Some(limit_mib) = limit_mib {
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("ulimit -c 0 && ulimit -d {} && exec \"$@\"", limit_mib * 1024), "sh"]);
            shell.arg(command.get_program()).args(command.get_args());
            command = shell;
        }
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the server starts");
        let address = format!("127.0.0.1:{port}");
        let mut server = Self { address, command, child, data_dir, topics_created: 0 };
        block_on(server.wait_until_ready());
        server
    }

    /// Stops the server with `signal` and restarts it. Returns the time from the restart until it is ready, in ms.
    pub fn restart(&mut self, signal: &str) -> f64 {
        send_signal(self.child.id(), signal);
        self.child.wait().expect("the server exits");
        let started = Instant::now();
        self.child = self.command.spawn().expect("the server starts");
        block_on(self.wait_until_ready());
        milliseconds_since(started)
    }

    /// Creates a topic, and waits until each partition has accepted one record.
    pub fn create_topic(&self, topic: &str, partitions: i32) {
        block_on(async {
            create_topic(&mut connect(&self.address).await, topic, partitions).await;
            await_topic(&self.address, topic, partitions).await;
        });
    }

    /// Runs `work` with a new topic. Then deletes the topic, and waits until its disk space is free.
    pub fn with_topic<T>(&mut self, partitions: i32, work: impl FnOnce(&Self, &str) -> T) -> T {
        disk::require_free_space();
        self.topics_created += 1;
        let topic = format!("records-{}", self.topics_created);
        let usage_before = self.disk_megabytes();
        self.create_topic(&topic, partitions);
        let result = work(self, &topic);

        let request = message!(DeleteTopicsRequest { topic_names: vec![topic.as_str().into()], timeout_ms: 30_000 });
        let response = block_on(async { connect(&self.address).await.call(&request, 5).await });
        assert_eq!(response.expect("a response").responses[0].error_code, 0, "{topic} was not deleted");
        let started = Instant::now();
        loop {
            thread::sleep(Duration::from_millis(250));
            if self.disk_megabytes() < usage_before + JOURNAL_MEGABYTES {
                return result;
            }
            assert!(started.elapsed().as_secs() < 120, "{:?} did not remove the files of {topic}", self.command);
        }
    }

    /// Waits until `OffsetFetch` succeeds for enough groups to cover every partition of Kafka's `__consumer_offsets`.
    async fn wait_until_ready(&mut self) {
        let groups =
            (0..500).map(|number| message!(OffsetFetchRequestGroup { group_id: format!("group-{number}").into() }));
        let request = message!(OffsetFetchRequest { groups: groups.collect() });

        let started = Instant::now();
        while !self.serves_offsets(&request).await {
            let is_running = matches!(self.child.try_wait(), Ok(None));
            assert!(is_running && started.elapsed().as_secs() < 600, "{:?} did not become ready", self.command);
            sleep(Duration::from_millis(1) + started.elapsed() / 50).await;
        }
    }

    async fn serves_offsets(&self, request: &OffsetFetchRequest) -> bool {
        let Ok(mut client) = Client::connect(&self.address).await else { return false };
        let find_coordinator = message!(FindCoordinatorRequest { key: "any".into() });
        if client.call(&find_coordinator, 3).await.is_err() {
            return false;
        }
        let Ok(response) = client.call(request, 9).await else { return false };
        // kfake returns an error for an unknown group.
        response.groups.iter().all(|group| [0, ErrorCode::GroupIdNotFound.code()].contains(&group.error_code))
    }

    pub fn cpu_seconds(&self) -> f64 {
        cpu_seconds(&self.child.id().to_string())
    }

    /// The number of established connections on the broker's side of its listener.
    pub fn connections(&self) -> f64 {
        const ESTABLISHED: &str = "01";
        let address: SocketAddr = self.address.parse().expect("an IP address and a port");
        let port = format!(":{:04X}", address.port());
        // Java listens on an IPv6 socket, unless the host has no IPv6.
        let tables = ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default());
        let sockets = tables.iter().flat_map(|table| table.lines());
        let sockets = sockets.map(|line| line.split_whitespace().collect::<Vec<_>>());
        sockets.filter(|columns| columns[1].ends_with(&port) && columns[3] == ESTABLISHED).count() as f64
    }

    pub fn memory_mebibytes(&self) -> f64 {
        let status = self.read_proc("status");
        let (_, resident) = status.split_once("VmRSS:").expect("the status has VmRSS");
        number_at(resident, 0) / 1024.0
    }

    pub fn disk_megabytes(&self) -> f64 {
        // `du` fails if the broker removes a file meanwhile, but still prints the total.
        let output = Command::new("du").arg("-sB1").arg(self.data_dir.path()).output().expect("du runs");
        number_at(&String::from_utf8_lossy(&output.stdout), 0) / 1e6
    }

    fn read_proc(&self, file: &str) -> String {
        fs::read_to_string(format!("/proc/{}/{file}", self.child.id())).expect("the server is running")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
