//! `KafkaShareConsumer`s of two Kafka versions share one partition, while one consumer and the broker are killed.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::Duration;

use crate::support::kafka::{connect, produce};
use crate::support::{Launcher, Process, http};
use crate::toolchains::java;

/// A share consumer process and the file with its output. Killed when dropped.
struct Worker(Child, PathBuf);

impl Worker {
    fn start(server: &Process, dir: &Path, client: &str, mode: &str) -> Self {
        let output = dir.join(format!("{client}-{mode}"));
        let mut command = java(client, "streamkeeper.QueueWorker");
        command.args([server.bootstrap(), mode]).stdout(File::create(&output).expect("a file"));
        Self(command.spawn().expect("the consumer starts"), output)
    }

    /// Returns the offsets from the output lines that start with `prefix`.
    fn offsets(&self, prefix: &str) -> Vec<i64> {
        let text = fs::read_to_string(&self.1).expect("the output file is readable");
        text.split_inclusive('\n')
            .filter_map(|line| line.strip_prefix(prefix)?.strip_suffix('\n')?.parse().ok())
            .collect()
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Produces records until every worker has printed `prefix` for one of them. Returns the log end offset.
async fn produce_until_seen(server: &Process, workers: &[Worker], prefix: &str) -> i64 {
    let mut client = connect(server.bootstrap()).await;
    let mut first = None;
    for _ in 0..2_000 {
        let (code, offset) = produce(&mut client, "jobs", 0, 10).await;
        assert_eq!(code, 0);
        let first = *first.get_or_insert(offset);
        if workers.iter().all(|worker| worker.offsets(prefix).iter().any(|offset| *offset >= first)) {
            return offset + 10;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("some workers received no records");
}

fn wait_for_group(server: &Process, condition: &str) {
    let (status, text) = http::get(server.http(), &format!("/groups/workers/wait?for={condition}&timeout_ms=60000"))
        .expect("an HTTP response");
    assert_eq!(status, 200, "{text}");
}

#[tokio::test]
async fn no_record_is_lost_and_no_acknowledged_record_is_redelivered() {
    let dir = tempfile::tempdir().unwrap();
    let serve = Launcher::on(&dir.path().join("data")).argument("--dev").argument("--topic=jobs:1");
    check_deliveries(dir.path(), serve.start(), |server| {
        let port = server.port();
        server.kill();
        serve.port(port).start()
    })
    .await;
}

#[tokio::test]
async fn deliveries_are_the_same_with_the_broker_of_a_fixture() {
    let dir = tempfile::tempdir().unwrap();
    let server = Launcher::fixture(dir.path()).argument("--topic=jobs:1").start();
    check_deliveries(dir.path(), server, |server| {
        server.simulate_crash();
        server
    })
    .await;
}

async fn check_deliveries(dir: &Path, server: Process, crash: impl FnOnce(Process) -> Process) {
    let stuck = Worker::start(&server, dir, "4.4.0", "stuck");
    wait_for_group(&server, "stable");
    produce_until_seen(&server, std::slice::from_ref(&stuck), "got ").await;
    drop(stuck);

    let kinds = [("4.4.0", "explicit"), ("4.4.0", "implicit"), ("4.2.0", "explicit"), ("4.2.0", "implicit")];
    let workers = kinds.map(|(client, mode)| Worker::start(&server, dir, client, mode));
    produce_until_seen(&server, &workers, "done ").await;
    let server = crash(server);
    let end = produce_until_seen(&server, &workers, "done ").await;
    wait_for_group(&server, "caught-up");

    let all = |prefix| workers.iter().flat_map(move |worker| worker.offsets(prefix));
    assert_eq!(all("got ").collect::<BTreeSet<_>>(), (0..end).collect());
    let mut done = BTreeSet::new();
    assert_eq!(all("done ").find(|offset| !done.insert(*offset)), None, "a record was accepted twice");
    let (_, explained) = http::json(server.http(), "GET", "/groups/workers/explain", "");
    assert_eq!((&explained["type"], &explained["deliveries"][0]["start_offset"]), (&"share".into(), &end.into()));
    let (_, metrics) = http::get(server.http(), "/metrics").expect("an HTTP response");
    assert!(
        metrics.contains("share_group_count{state=\"stable\"} 1") && !metrics.contains("{event=\"accepted\"} 0"),
        "{metrics}"
    );
}
