//! `streamkeeper backup`, and `verify` and `restore` on its results.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

mod application;
mod generated;
mod initial;
mod lineage;
mod repair;
mod salvage;
mod schemas;
mod status;
mod transit;
mod undo;

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::InitProducerIdRequest;
use tempfile::TempDir;

use crate::support::gateway::eventually;
use crate::support::kafka::{TxnProducer, call, connect, produce};
use crate::support::{Launcher, Process, expect_failure, http};

const TOKEN: &str = "0123456789abcdef";

/// A working directory whose broker uses `./data`.
struct Host(TempDir);

impl Host {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary directory"))
    }

    fn launcher(&self, dir: &str) -> Launcher {
        // With little free space on the host, the broker would not keep files for a backup.
        let launcher = Launcher::on(&self.0.path().join(dir)).set("disk.free.min.bytes", "0");
        launcher.quiet().set("schema.registry.first.id", "1").argument("--topic").argument("orders")
    }

    /// A shell command in which `sk` is the binary.
    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-ec", &format!("sk() {{ \"$0\" \"$@\"; }}; {script}"), env!("CARGO_BIN_EXE_streamkeeper")]);
        command.current_dir(&self.0);
        command
    }

    /// Runs a script that must succeed, and returns its stdout.
    fn run(&self, script: &str) -> String {
        let output = self.shell(script).output().expect("sh starts");
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("stdout is text")
    }

    #[track_caller]
    fn assert_fails(&self, script: &str, expected: &str) {
        let error = expect_failure(&mut self.shell(script));
        assert!(error.contains(expected), "{script}: {error}");
    }

    /// Like [`Host::run`]. In the script, `at` is the binary with the broker's address.
    fn run_at(&self, broker: &Process, script: &str) -> String {
        self.run(&with_address(broker, script))
    }

    fn write(&self, broker: &Process, topic: &str, value: &str) {
        self.run(&format!("echo {value} | sk produce {topic} --bootstrap-server {}", broker.bootstrap()));
    }

    fn read(&self, broker: &Process) -> String {
        self.run(&format!(
            "sk consume orders --isolation-level read_committed --bootstrap-server {}",
            broker.bootstrap()
        ))
    }
}

fn with_address(broker: &Process, script: &str) -> String {
    format!("at() {{ sk \"$@\" --bootstrap-server {}; }}; {script}", broker.bootstrap())
}

/// A backup that stays in progress, driven through the HTTP routes.
struct Session<'a> {
    broker: &'a Process,
    bearer: String,
    path: String,
    first_segment_bytes: Value,
}

impl<'a> Session<'a> {
    fn begin(host: &Host, broker: &'a Process) -> Self {
        let access: Value = serde_json::from_str(&host.run("cat data/BACKUP_ACCESS")).expect("the file is JSON");
        let bearer = format!("Bearer {}", access["secret"].as_str().expect("a secret"));
        let mut session =
            Self { broker, bearer, path: "/backup/v1/sessions".to_owned(), first_segment_bytes: Value::Null };
        let listing: Value = serde_json::from_str(&session.request("POST", "").1).expect("the listing is JSON");
        session.path.extend(["/", listing["session"].as_str().expect("a session id")]);
        Self { first_segment_bytes: listing["segments"][0][1].clone(), ..session }
    }

    fn request(&self, method: &str, route: &str) -> (u16, String) {
        let headers = [("Host", "x"), ("Authorization", &self.bearer)];
        http::send(self.broker.http(), method, &format!("{}{route}", self.path), &headers, "").expect("a response")
    }

    /// Requests the checksum of the first segment.
    fn checksum(&self) -> (u16, String) {
        self.request("GET", &format!("/checksums/1?start=0&end={}", self.first_segment_bytes))
    }
}

fn metric(broker: &Process, name: &str) -> u64 {
    let (_, metrics) = http::get(broker.http(), "/metrics").expect("metrics are served");
    let value = metrics.lines().find_map(|line| line.strip_prefix(&format!("streamkeeper_{name} ")));
    value.expect("the metric exists").parse().expect("a number")
}

fn last_backup_seconds(broker: &Process) -> u64 {
    metric(broker, "last_backup_timestamp_seconds")
}

#[test]
fn each_kept_backup_restores_the_state_of_its_time() {
    let host = Host::new();
    let mut broker = host.launcher("data").start();
    assert_eq!(last_backup_seconds(&broker), 0);
    for (value, number) in ["one", "two", "three"].into_iter().zip(1..) {
        host.write(&broker, "orders", value);
        let report = host.run("sk backup copies --keep 2 --verify");
        assert!(report.starts_with(&format!("wrote backup {number} (20")), "{report}");
        assert_eq!(report.contains("\ndeleted backup 1 (20"), number == 3, "{report}");
        broker.kill();
        broker = host.launcher("data").start();
        assert!(last_backup_seconds(&broker) > 1_700_000_000);
    }
    assert_eq!(host.run("sk backup --list copies | cut -d ' ' -f 1"), "NUMBER\n2\n3\n");
    assert_eq!(host.run("sk verify copies").matches(") is intact\n").count(), 2);
    host.assert_fails("sk restore copies first --number 1", "copies has no backup 1");
    host.run("sk restore copies second --number 2; rm copies/BACKUP; sk restore copies third; sk verify third");
    let second = host.launcher("second").start();
    assert_eq!(host.read(&second), "one\ntwo\n");
    assert!((1_700_000_000..=last_backup_seconds(&broker)).contains(&last_backup_seconds(&second)));
    assert_eq!(host.read(&host.launcher("third").start()), "one\ntwo\nthree\n");
}

#[test]
fn backups_of_an_older_copy_do_not_displace_the_newer_records() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    host.write(&broker, "orders", "one");
    host.run("sk backup copies --keep 2");
    assert_eq!(broker.terminate(), Some(0));
    host.run("cp -r data older");
    let broker = host.launcher("data").start();
    host.write(&broker, "orders", "two");
    host.run("sk backup copies");
    broker.kill();

    host.run("rm -r data; mv older data");
    let _broker = host.launcher("data").start();
    assert!(host.run("sk backup copies 2>&1").contains("the broker lacks data of backup 2"));
    host.run("sk backup copies; sk backup copies; sk restore copies newer --number 2");
    assert_eq!(host.run("ls copies/manifests"), "2.json\n4.json\n5.json\n");
    assert_eq!(host.read(&host.launcher("newer").start()), "one\ntwo\n");
}

#[test]
fn archive_is_restored_from_a_file_a_pipe_or_after_extraction() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    host.write(&broker, "orders", "one");
    host.run("sk backup - >all.tar; sk verify all.tar; sk restore all.tar file; sk backup - | sk restore - pipe");
    host.run("mkdir files; tar -xf all.tar -C files; sk restore files extracted");
    for dir in ["file", "pipe", "extracted"] {
        assert_eq!(host.read(&host.launcher(dir).start()), "one\n", "{dir}");
    }
    host.assert_fails("head -c 2048 all.tar | sk restore - partial", "is incomplete");
    host.assert_fails("gzip all.tar; sk restore all.tar.gz partial", "pipe it through zcat");
    assert!(!host.0.path().join("partial").exists());
}

#[tokio::test]
async fn producer_that_outlives_a_restore_cannot_commit_a_partial_transaction() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    let mut producer = TxnProducer::new(broker.bootstrap(), "writer").await;
    assert_eq!(producer.write("orders", 0, 2).await, 0);
    assert_eq!(produce(&mut producer.client, "orders", 0, 1).await.0, 0);
    let report = host.run("sk backup copies; sk restore copies restored");
    assert!(report.ends_with("to restored; aborted 1 open transaction\n"), "{report}");

    let restored = host.launcher("restored").start();
    producer.client = connect(restored.bootstrap()).await;
    assert_ne!(producer.end(true).await, 0);
    assert_eq!(host.read(&restored), "a value\n");
    let response = call!(producer.client, InitProducerId 4, message!(InitProducerIdRequest { transactional_id: None }));
    assert!(response.producer_id > 1 << 32, "the ids that were allocated after the backup are skipped: {response:?}");
}

#[test]
fn backup_needs_file_access_or_an_enabled_token() {
    let host = Host::new();
    let remote =
        |broker: &Process, token| format!("STREAMKEEPER_HTTP_TOKEN={token} sk backup copies --http {}", broker.http());
    for launcher in [host.launcher("data"), host.launcher("data").set("http.token", TOKEN)] {
        let broker = launcher.start();
        host.assert_fails(&remote(&broker, TOKEN), "backups over the network are disabled");
        assert_eq!(
            http::send(broker.http(), "POST", "/backup/v1/sessions", &[("Host", "x")], "").expect("a response").0,
            403
        );
        host.run("sk backup copies");
    }
    let enabled = host.launcher("data").set("http.backup.enable", "true");
    assert!(expect_failure(&mut enabled.command()).contains("requires http.token"));
    let broker = enabled.set("http.token", TOKEN).start();
    host.assert_fails(&remote(&broker, "wrong"), "the token is invalid");
    assert!(host.run(&remote(&broker, TOKEN)).starts_with("wrote backup 3 "));
}

#[test]
fn mistakes_are_reported_and_change_nothing() {
    let host = Host::new();
    host.assert_fails("sk backup copies", "there is no data directory in ./data");
    let broker = host.launcher("data").start();
    host.run("mkdir photos; touch photos/cat");
    for (script, expected) in [
        ("sk backup photos", "photos is not empty and is not a backup directory"),
        ("sk backup data/copies", "is inside the data directory"),
        ("sk backup all.tar", "specify - instead, and redirect stdout to a new file"),
        ("sk backup s3://bucket/copies", "would be a local directory"),
        ("sk restore - data </dev/null", "data is a data directory"),
        ("sk backup - --keep 3", "--keep applies only to a backup directory"),
        ("sk backup copies --number 1 --data-dir data", "--number applies only with --list"),
        ("sk backup --list photos", "photos is not a backup directory"),
        ("sk restore photos new", "photos is not a backup directory"),
        ("sk restore - photos </dev/null", "photos is not empty"),
        ("sk restore photos/cat new --give-up", "--give-up applies only to a backup"),
        ("trap 'rm zeros.tar' EXIT; head -c 9999 /dev/zero >zeros.tar; sk verify zeros.tar", "starts with zeros"),
        ("sk restore photos/cat --topic orders", "need a backup directory"),
    ] {
        host.assert_fails(script, expected);
    }
    broker.kill();
    host.assert_fails("sk backup copies", "no broker is running on ./data");
    assert_eq!(host.run("ls . photos"), ".:\ndata\nphotos\n\nphotos:\ncat\n");
}

#[tokio::test]
async fn compaction_waits_for_a_backup_but_a_second_backup_does_not() {
    let host = Host::new();
    let launcher = host.launcher("data").set("log.cleaner.backoff.ms", "1").set("checkpoint.interval.ms", "1");
    let broker = launcher.argument("--topic").argument("table:1:cleanup.policy=compact,segment.ms=1").start();
    let write = format!("echo key:value | sk produce table -K : --bootstrap-server {}", broker.bootstrap());
    host.run(&write);
    let session = Session::begin(&host, &broker);
    let before = session.checksum();
    for _ in 0..4 {
        host.run(&format!("{write}; sk backup copies"));
        assert_eq!((200, session.checksum()), (before.0, before.clone()));
    }

    let compacted_bytes = || metric(&broker, "log_compaction_read_bytes_total");
    assert_eq!(compacted_bytes(), 0);
    assert_eq!(session.request("DELETE", "").0, 200);
    eventually("the compaction that was due has run", || (compacted_bytes() > 0).then_some(())).await;
}

#[test]
fn files_of_a_deleted_topic_are_kept_until_the_backup_ends() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    host.write(&broker, "orders", "one");
    let session = Session::begin(&host, &broker);
    let before = session.checksum();
    // The second backup waits for the checkpoint that would delete the files.
    host.run(&format!("sk topics delete orders --bootstrap-server {}; sk backup copies", broker.bootstrap()));
    assert_eq!((before.0, session.checksum()), (200, before));
    assert_eq!(session.request("GET", "/files/1?start=0&end=999").0, 400);

    assert_eq!(session.request("DELETE", "").0, 200);
    assert_eq!(session.checksum().0, 410);
    let has_partitions =
        |logs: &Path| fs::read_dir(logs).expect("a directory").flatten().any(|entry| entry.path().is_dir());
    for _ in 0..100 {
        if has_partitions(&host.0.path().join("data/logs")) {
            host.run("sk backup copies");
        }
    }
    assert!(!has_partitions(&host.0.path().join("data/logs")));
}
