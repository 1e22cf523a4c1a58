//! Kafka Connect in distributed mode. The workers distribute connectors and tasks through a classic group, and store
//! configs, offsets and statuses in compacted topics.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Child;

use serde_json::{Value, json};

use crate::polling::wait_until;
use crate::support::{Launcher, http};
use crate::toolchains::java;

/// Worker config with exactly-once source support: each source task writes its lines and its file position in one
/// transaction.
const WORKER_CONFIG: &str = "
group.id=connect
config.storage.topic=connect-configs
config.storage.replication.factor=1
offset.storage.topic=connect-offsets
offset.storage.replication.factor=1
offset.storage.partitions=5
status.storage.topic=connect-status
status.storage.replication.factor=1
exactly.once.source.support=enabled
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
listeners=http://127.0.0.1:0
plugin.discovery=service_load
session.timeout.ms=6000
heartbeat.interval.ms=500
scheduled.rebalance.max.delay.ms=500
";

/// A worker process. Killed when dropped.
struct Worker {
    process: Child,
    log: PathBuf,
}

impl Worker {
    fn start(dir: &Path, name: &str, bootstrap: &str) -> Self {
        let mut program = java("4.4.0", "org.apache.kafka.connect.cli.ConnectDistributed");
        let settings = dir.join(format!("{name}.properties"));
        let log = dir.join(format!("{name}.log"));
        fs::write(&settings, format!("bootstrap.servers={bootstrap}{WORKER_CONFIG}")).expect("the config is written");
        program.arg(settings).stderr(File::create(&log).expect("the log file is created"));
        Self { process: program.spawn().expect("java starts"), log }
    }

    /// Waits until the worker's REST API is ready and returns its address, which is also the worker id.
    fn address(&self) -> String {
        wait_until("the worker is ready", || {
            let log = fs::read_to_string(&self.log).expect("the log is UTF-8");
            let (log, _) = log.split_once("ready to handle requests")?;
            let (_, rest) = log.split_once("advertising URL http://")?;
            Some(rest.split_once('/')?.0.to_owned())
        })
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            eprintln!("{}:\n{}", self.log.display(), fs::read_to_string(&self.log).unwrap_or_default());
        }
    }
}

/// Creates a connector, retrying until the workers accept it.
fn create_connector(worker: &str, name: &str, settings: &Value) {
    wait_until(&format!("connector {name} is created"), || {
        let (status, body) = http::put(worker, &format!("/connectors/{name}/config"), &settings.to_string()).ok()?;
        assert!([201, 409, 500, 503].contains(&status), "{status}: {body}");
        (status == 201).then_some(())
    });
}

/// Returns the ids of the workers that run tasks, or `None` unless exactly `task_count` tasks are running.
fn busy_workers(worker: &str, task_count: usize) -> Option<BTreeSet<String>> {
    let (_, body) = http::get(worker, "/connectors?expand=status").ok()?;
    let connectors: BTreeMap<String, Value> = serde_json::from_str(&body).ok()?;
    let tasks = connectors.values().filter_map(|connector| connector.pointer("/status/tasks")?.as_array()).flatten();
    let running = tasks.filter(|task| task["state"] == "RUNNING");
    let workers: Vec<String> = running.filter_map(|task| Some(task["worker_id"].as_str()?.to_owned())).collect();
    if workers.len() != task_count {
        return None;
    }
    Some(workers.into_iter().collect())
}

/// The source connector's input files, the sink connector's output file, and the lines written so far.
struct Pipeline {
    inputs: Vec<PathBuf>,
    output: PathBuf,
    written: Vec<String>,
}

impl Pipeline {
    fn new(dir: &Path) -> Self {
        let inputs = ["a", "b", "c", "d"].map(|name| dir.join(name)).to_vec();
        for file in &inputs {
            File::create(file).expect("the input file is created");
        }
        Self { inputs, output: dir.join("arrived"), written: Vec::new() }
    }

    fn write(&mut self, numbers: Range<i32>) {
        for path in &self.inputs {
            let mut file = OpenOptions::new().append(true).open(path).expect("the input file exists");
            for number in numbers.clone() {
                let line = format!("{}-{number}", path.display());
                writeln!(file, "{line}").expect("the line is written");
                self.written.push(line);
            }
        }
        self.written.sort_unstable();
    }

    /// Waits until every line has reached the sink exactly once. A redelivered record has the same offset, so it does
    /// not count as a duplicate.
    fn wait_for_all(&self) {
        wait_until("all lines arrive", || {
            let text = fs::read_to_string(&self.output).ok()?;
            let records: BTreeSet<&str> = text.split_inclusive('\n').filter(|line| line.ends_with('\n')).collect();
            let mut lines: Vec<&str> =
                records.iter().filter_map(|record| record.trim_end().splitn(3, ' ').nth(2)).collect();
            lines.sort_unstable();
            assert!(lines.len() <= self.written.len(), "some lines were produced twice: {records:?}");
            (lines == self.written).then_some(())
        });
    }
}

#[test]
fn connect_copies_each_line_exactly_once_across_broker_and_worker_crashes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let start = Launcher::on(&dir.path().join("data")).argument("--dev");
    let server = start.start();
    let first_worker = Worker::start(dir.path(), "one", server.bootstrap());
    let second_worker = Worker::start(dir.path(), "two", server.bootstrap());
    let mut pipeline = Pipeline::new(dir.path());
    let address = second_worker.address();
    let files: Vec<String> = pipeline.inputs.iter().map(|file| file.display().to_string()).collect();
    let source = json!({
        "connector.class": "streamkeeper.connect.LinesSource", "tasks.max": "2",
        "files": files.join(","), "topic": "lines",
        "topic.creation.default.partitions": "4", "topic.creation.default.replication.factor": "1",
    });
    let sink = json!({
        "connector.class": "streamkeeper.connect.LinesSink", "tasks.max": "2",
        "topics": "lines", "file": pipeline.output.display().to_string(),
        "consumer.override.isolation.level": "read_committed", "consumer.override.session.timeout.ms": "6000",
        "consumer.override.heartbeat.interval.ms": "500", "consumer.override.metadata.max.age.ms": "1000",
    });
    create_connector(&address, "source", &source);
    create_connector(&address, "sink", &sink);

    pipeline.write(0..100);
    wait_until("both workers have tasks", || busy_workers(&address, 4).filter(|workers| workers.len() == 2));
    pipeline.wait_for_all();

    let port = server.port();
    server.kill();
    pipeline.write(100..200);
    let _server = start.port(port).start();
    pipeline.wait_for_all();

    drop(first_worker);
    pipeline.write(200..300);
    wait_until("the surviving worker has all tasks", || {
        busy_workers(&address, 4).filter(|workers| *workers == BTreeSet::from([address.clone()]))
    });
    pipeline.wait_for_all();
}
