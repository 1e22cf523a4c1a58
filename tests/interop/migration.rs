//! Follows `docs/migration.md`: an exactly-once Kafka Streams application moves to Apache Kafka with its state. The
//! test runs the page's own commands, and changes only the addresses. The same
//! application also moves from Apache Kafka with `streamkeeper import`.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::json;
use streamkeeper::client::{Admin, AdminOptions};

use crate::polling::wait_until;
use crate::ports::claim_ports;
use crate::streams::JavaProcess;
use crate::support::kafka::{connect, delete_prefix};
use crate::support::{Launcher, http};
use crate::toolchains::{java, kafka, python};

const INPUT: &str = "in-word-count";
const OUTPUT: &str = "out-word-count";
/// The words of an input line. The repeated word puts identical records into the repartition topic.
const WORDS: [&str; 5] = ["tea", "tea", "milk", "lemon", "honey"];
const MARKER_BYTES: usize = 78;
const LINES_PER_BATCH: usize = 40;
/// With these settings, the application commits only when it starts and when it is closed.
const RARE_COMMITS: &str = "commit.interval.ms=600000\nproducer.transaction.timeout.ms=600000\n";

struct Migration<'a> {
    dir: &'a Path,
    source: &'a str,
    target: &'a str,
    /// The number of input lines so far.
    lines: usize,
}

impl Migration<'_> {
    /// Returns the first shell block after a heading of the guide.
    fn block(&self, heading: &str) -> String {
        let (_, section) = include_str!("../../docs/migration.md").split_once(heading).expect("the heading exists");
        let (_, rest) = section.split_once("```sh\n").expect("the block exists");
        let (block, _) = rest.split_once("```").expect("the block ends");
        block.replace("localhost:9092", self.source).replace("kafka-1:9092", self.target)
    }

    /// Runs a script that must succeed within five minutes, and returns its stdout.
    fn shell(&self, script: &str) -> String {
        let script = format!("streamkeeper() {{ \"$0\" \"$@\"; }}\n{script}");
        let mut shell = Command::new("timeout");
        shell.args(["300", "sh", "-ec", &script, env!("CARGO_BIN_EXE_streamkeeper")]).current_dir(self.dir);
        let output = shell.stderr(Stdio::inherit()).output().expect("sh starts");
        let stdout = String::from_utf8(output.stdout).expect("the output is UTF-8");
        assert!(output.status.success(), "{script}\n{stdout}");
        stdout
    }

    fn produce_batch(&mut self, bootstrap: &str) {
        let line = WORDS.join(" ");
        self.shell(&format!(
            "seq {LINES_PER_BATCH} | sed 's/$/:{line}/' | streamkeeper produce {INPUT} -K: -b {bootstrap}"
        ));
        self.lines += LINES_PER_BATCH;
    }

    /// Starts the application with an empty state directory.
    fn start_application(&self, bootstrap: &str, settings: &str) -> JavaProcess {
        let file = self.dir.join("application.properties");
        fs::write(&file, format!("num.stream.threads=1\n{settings}")).expect("the file is written");
        let mut program = java("4.4.0", "streamkeeper.WordCount");
        program.env("JDK_JAVA_OPTIONS", format!("-Djava.io.tmpdir={}", self.dir.display())).stdin(Stdio::piped());
        let mut application =
            JavaProcess::start(program.args([bootstrap, "word-count", "exactly_once_v2", "-1"]).arg(file));
        application.wait_for("STARTED");
        application
    }

    /// Returns the committed counts that `consume` prints with these options, by word.
    fn counts(&self, bootstrap: &str, options: &str) -> BTreeMap<String, Vec<usize>> {
        let options = format!("-b {bootstrap} --isolation-level read_committed -K= --value-as long {options}");
        let mut counts: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for line in self.shell(&format!("streamkeeper consume {OUTPUT} {options}")).lines() {
            let (word, count) = line.split_once('=').expect("a record has a key");
            counts.entry(word.to_owned()).or_default().push(count.parse().expect("a count is a number"));
        }
        counts
    }

    /// Returns each word's counts for the lines after the first `skipped_lines`.
    fn expected_counts(&self, skipped_lines: usize) -> BTreeMap<String, Vec<usize>> {
        let counts = |word: &str| {
            let per_line = WORDS.iter().filter(|other| **other == word).count();
            (word.to_owned(), (skipped_lines * per_line + 1..=self.lines * per_line).collect())
        };
        WORDS.into_iter().map(counts).collect()
    }

    /// Waits until the application has counted all lines, and then closes it.
    fn finish(&self, bootstrap: &str, application: JavaProcess) {
        let total = || self.counts(bootstrap, "").values().map(Vec::len).sum::<usize>();
        wait_until("all lines are counted", || (total() >= self.lines * WORDS.len()).then_some(()));
        close(application);
    }

    /// Runs the application until it has written records in a transaction that is still open.
    fn run_until_uncommitted(&mut self) -> JavaProcess {
        let application = self.start_application(self.source, RARE_COMMITS);
        self.produce_batch(self.source);
        let topic = format!("$(streamkeeper topics --list -b {} | grep repartition)", self.source);
        wait_until("a transaction is open", || {
            self.produce_batch(self.source);
            let count = |isolation| {
                let script = format!("streamkeeper consume {topic} -b {} --isolation-level {isolation}", self.source);
                self.shell(&script).lines().count()
            };
            (count("read_uncommitted") > count("read_committed")).then_some(())
        });
        application
    }
}

fn close(mut application: JavaProcess) {
    application.close_stdin();
    assert_eq!(application.exit_code(), Some(0));
}

#[test]
#[ignore = "runs three Apache Kafka brokers and four instances of the application"]
fn exactly_once_application_moves_to_kafka_4_4_as_the_guide_describes() {
    move_to_kafka("4.4.0", 3, "streams", 22_400);
}

#[test]
#[ignore = "runs Apache Kafka and four instances of the application"]
fn exactly_once_application_moves_to_kafka_3_9_as_the_guide_describes() {
    move_to_kafka("3.9.1", 1, "classic", 22_420);
}

fn move_to_kafka(version: &str, broker_count: u16, protocol: &str, first_port: u16) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (port, _claim) = claim_ports(first_port);
    let start_broker = |id: u16| {
        let numbers = [id, broker_count, port].map(|number| number.to_string());
        JavaProcess::start(kafka(version).arg(dir.path().join(format!("kafka-{id}"))).args(numbers))
    };
    let mut brokers: Vec<_> = (0..broker_count).map(start_broker).collect();
    let server = Launcher::on(&dir.path().join("data")).argument("--dev").argument("--test-control").quiet().start();
    let source = server.bootstrap();
    let target = &format!("127.0.0.1:{port}");
    let mut migration = Migration { dir: dir.path(), source, target, lines: 0 };

    // The first batch is counted and read downstream. Its start is deleted before it is exported.
    migration.shell(&format!("streamkeeper topics create {INPUT}:2 {OUTPUT}:2 -b {source}"));
    migration.produce_batch(source);
    migration.finish(source, migration.start_application(source, ""));
    assert_eq!(migration.counts(source, "--group dashboard"), migration.expected_counts(0));
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async { delete_prefix(&mut connect(source).await, INPUT, 0, 5).await });
    migration.shell(&format!("streamkeeper configs set group word-count streams.num.standby.replicas=1 -b {source}"));

    let options = AdminOptions { timeout: Duration::from_mins(5), ..AdminOptions::default() };
    let mut admin = runtime.block_on(Admin::connect(&[target], options)).expect("Kafka starts");
    wait_until("all brokers have joined", || {
        runtime.block_on(admin.list_topics()).ok().filter(|_| admin.nodes().len() == brokers.len())
    });

    // Closing commits repartitioned words that are not counted yet. The next instance is killed while it counts them.
    let application = migration.run_until_uncommitted();
    let report = migration.shell(&format!("{} || echo exit $?", migration.block("### 1.").trim_end()));
    assert!(report.contains("members: group word-count") && report.ends_with("exit 3\n"), "{report}");
    close(application);
    drop(migration.run_until_uncommitted());
    migration.produce_batch(source);
    assert_eq!(http::post(server.http(), "/test/v1/clock", &json!({"advance_ms": 700_000})).0, 200);

    // The cluster still names the killed broker as a leader when the export begins.
    brokers.truncate(2);
    let report = migration.shell(&migration.block("### 1."));
    eprintln!("{report}");
    assert!(report.contains("delete the local state of the Kafka Streams application word-count"), "{report}");
    assert_eq!(report.contains("not copied: streams.num.standby.replicas=1"), protocol == "classic", "{report}");
    let topics = runtime.block_on(admin.list_topics()).expect("Kafka responds");
    assert_eq!(topics[OUTPUT].partitions[&0].replicas.len(), usize::from(broker_count));
    brokers.extend((2..broker_count).map(start_broker));
    wait_until("all brokers are back", || {
        runtime.block_on(admin.list_topics()).ok().filter(|_| admin.nodes().len() == brokers.len())
    });

    let application = migration.start_application(target, &format!("group.protocol={protocol}\n"));
    migration.produce_batch(target);
    migration.shell(&migration.block("### 5."));
    migration.finish(target, application);
    assert_eq!(migration.counts(target, ""), migration.expected_counts(0));
    // `consume --group` needs Kafka 4.
    let offsets = migration.shell(&format!("streamkeeper groups export-offsets dashboard -b {target}"));
    let unread = offsets.lines().flat_map(|row| {
        let fields: Vec<_> = row.split(',').collect();
        migration.counts(target, &format!("--partition {} --from {}", fields[1], fields[2]))
    });
    assert_eq!(unread.collect::<BTreeMap<_, _>>(), migration.expected_counts(LINES_PER_BATCH));
    let refusal = migration.shell(&format!("! {} 2>&1", migration.block("### 1.").trim_end()));
    assert!(refusal.contains("records that this export has not written"), "{refusal}");
}

#[test]
#[ignore = "runs Apache Kafka and three instances of the application"]
fn exactly_once_application_moves_from_kafka_4_4_with_its_local_state() {
    move_from_kafka("4.4.0", "streams", 24_420);
}

#[test]
#[ignore = "runs Apache Kafka and three instances of the application"]
fn exactly_once_application_moves_from_kafka_3_9_with_its_local_state() {
    move_from_kafka("3.9.1", "classic", 24_440);
}

fn move_from_kafka(version: &str, protocol: &str, first_port: u16) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (port, _claim) = claim_ports(first_port);
    let _kafka = JavaProcess::start(kafka(version).arg(dir.path().join("kafka")).args(["0", "1", &port.to_string()]));
    let source = &format!("127.0.0.1:{port}");
    let mut migration = Migration { dir: dir.path(), source, target: "", lines: 0 };
    let settings = format!("group.protocol={protocol}\nstate.dir={}\n", dir.path().join("state").display());
    let table = "table:1:cleanup.policy=compact,segment.ms=1,min.cleanable.dirty.ratio=0";
    migration.shell(&format!("streamkeeper topics create {INPUT}:2 {OUTPUT}:2 {table} -b {source} --timeout 280000"));
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let lines = format!("(seq 50 | sed 's/$/:{codec}/'; seq 50 | sed 's/.*/{codec}&:once/'; echo last:{codec})");
        migration.shell(&format!("{lines} | streamkeeper produce table -K: -z {codec} -b {source}"));
        migration.shell(&format!("echo gap:{codec} | streamkeeper produce table -K: -b {source}"));
    }
    migration.produce_batch(source);
    let application = migration.start_application(source, &settings);
    assert!(migration.shell(&format!("streamkeeper import data -b {source} || echo exit $?")).ends_with("exit 3\n"));
    migration.finish(source, application);
    assert_eq!(migration.counts(source, "--from earliest"), migration.expected_counts(0));
    migration.shell(&format!(
        "streamkeeper groups consumer --reset-offsets --group dashboard --topic {OUTPUT} --to-latest --execute -b {source}"
    ));

    assert!(python("abort_transaction.py").args([source, INPUT]).status().expect("Python starts").success());
    migration.produce_batch(source);
    let read_table = |bootstrap: &str| migration.shell(&format!("streamkeeper consume table --json -b {bootstrap}"));
    wait_until("Kafka has compacted", || (read_table(source).lines().count() < 320).then_some(()));
    let mut import = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    import.arg("import").arg(dir.path().join("data")).args(["-b", source]);
    // A classic member stays until its session ends.
    wait_until("the copy is complete", || import.status().expect("the binary starts").success().then_some(()));
    migration.shell(&format!("streamkeeper import compacted --topic table -b {source}"));
    let copy = Launcher::on(&dir.path().join("compacted")).quiet().start();
    // The brokers' defaults may differ.
    let without_configs =
        |text: String| regex::Regex::new(r#""topic_configs":.*"#).expect("a regex").replace_all(&text, "").into_owned();
    assert_eq!(without_configs(read_table(copy.bootstrap())), without_configs(read_table(source)));

    let server = Launcher::on(&dir.path().join("data")).argument("--dev").quiet().start();
    let target = server.bootstrap();
    let application = migration.start_application(target, &settings);
    migration.produce_batch(target);
    migration.finish(target, application);
    assert_eq!(migration.counts(target, ""), migration.expected_counts(0));
    assert_eq!(migration.counts(target, "--group dashboard"), migration.expected_counts(LINES_PER_BATCH));
    let (_, metrics) = http::get(server.http(), "/metrics").expect("a response");
    let sent_bytes = |topic: &str| {
        let line = metrics.lines().find(|line| line.contains("bytesout_total") && line.contains(topic));
        line.and_then(|line| line.rsplit(' ').next()?.parse::<usize>().ok()).expect("the topic has the metric")
    };
    // The application reads only the commit marker that ends each of the changelog's two partitions.
    assert!(sent_bytes(OUTPUT) > 1_000 && sent_bytes("-changelog") <= 2 * MARKER_BYTES, "{metrics}");
}
