//! The HTTP routes that wait for a condition on a group or topic, and `explain --wait`.

use std::io::Write;
use std::net::TcpStream;
use std::process::Command;

use serde_json::{Value, json};
use streamkeeper::client::admin::{Admin, AdminOptions, CommittedOffset, TopicPartition, all};
use streamkeeper::torture::WorkloadRng;
use tokio::task::JoinHandle;

use crate::support::kafka::{Member, TxnProducer, commit_offsets, connect, create_topic, delete_prefix, produce};
use crate::support::{Launcher, Process, expect_failure, http};

/// Sends a wait request from another thread. Returns once that thread is running.
async fn spawn_wait(server: &Process, path: &str) -> JoinHandle<(u16, Value)> {
    let address = server.http().to_owned();
    let path = path.to_owned();
    let (started, has_started) = tokio::sync::oneshot::channel();
    let pending_wait = tokio::task::spawn_blocking(move || {
        let _ = started.send(());
        http::json(&address, "GET", &path, "")
    });
    has_started.await.expect("the thread starts");
    pending_wait
}

/// Sends a wait request that times out after 50 ms, and returns the reason from the response.
fn timeout_reason(server: &Process, path: &str) -> String {
    let (status, response) = http::json(server.http(), "GET", &format!("{path}&timeout_ms=50"), "");
    let reason = response.get("reason").and_then(Value::as_str).expect("a reason").to_owned();
    assert_eq!((status, response), (408, json!({"reached": false, "reason": reason})));
    reason
}

#[tokio::test]
async fn wait_returns_when_the_group_is_stable_or_empty() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).argument("--dev").start();
    create_topic(&mut connect(server.bootstrap()).await, "orders", 2).await;
    let stable = "/groups/word%2Dcount/wait?for=stable";
    let empty = "/groups/word%2Dcount/wait?for=empty";
    assert_eq!(timeout_reason(&server, stable), "group word-count does not exist");
    let absent = json!({"reached": true, "group": "word-count", "state": "Dead", "members": 0});
    assert_eq!(http::json(server.http(), "GET", empty, ""), (200, absent));

    let pending_wait = spawn_wait(&server, stable).await;
    let mut first = Member::join(server.bootstrap(), "word-count", "m1", "orders").await;
    first.heartbeat().await;
    let reached = json!({"reached": true, "group": "word-count", "state": "Stable", "members": 1});
    assert_eq!(pending_wait.await.expect("the task completes"), (200, reached));

    let second = Member::join(server.bootstrap(), "word-count", "m2", "orders").await;
    let reason = timeout_reason(&server, stable);
    assert!(reason.starts_with("word-count is ") && reason.contains(" Waiting for "), "{reason}");
    assert_eq!(timeout_reason(&server, empty), "word-count still has members m1, m2");
    let pending_wait = spawn_wait(&server, empty).await;
    second.leave().await;
    first.leave().await;
    let reached = json!({"reached": true, "group": "word-count", "state": "Empty", "members": 0});
    assert_eq!(pending_wait.await.expect("the task completes"), (200, reached));

    let explain = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.args(["explain", "word-count", "--http", server.http()]).args(arguments);
        command
    };
    let output = explain(&["--wait", "empty"]).output().expect("the binary starts");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "word-count is Empty and has 0 members\n");
    let error = expect_failure(&mut explain(&["--wait", "stable", "--timeout", "50ms"]));
    assert_eq!(error, "word-count is Empty. It has no members.");
    let error = expect_failure(&mut explain(&["--wait", "consuming", "--members", "2", "--timeout", "50ms"]));
    assert!(error.starts_with("word-count has 0 members, not 2."), "{error}");
    let mut pending_wait = TcpStream::connect(server.http()).expect("the server listens");
    let request = format!("GET {stable} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    pending_wait.write_all(request.as_bytes()).expect("the request is sent");
    // Once a later request has timed out, the broker must have accepted the pending one.
    timeout_reason(&server, stable);
    assert_eq!(server.terminate(), Some(0), "pending waits do not delay shutdown");
    let response = std::io::read_to_string(pending_wait).expect("a response");
    assert!(response.starts_with("HTTP/1.1 503"), "{response}");
}

#[tokio::test]
async fn group_is_caught_up_when_no_readable_records_remain() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).argument("--dev").start();
    let mut client = connect(server.bootstrap()).await;
    create_topic(&mut client, "orders", 2).await;
    let mut admin = Admin::connect(&[server.bootstrap()], AdminOptions::default()).await.expect("the client connects");
    let mut commit = async |partition: i32, offset: i64| {
        let offsets = [(TopicPartition::new("orders", partition), CommittedOffset::new(offset))].into();
        all(admin.alter_offsets("billing", &offsets).await.expect("a response")).expect("the commit succeeds");
    };
    let caught_up = "/groups/billing/wait?for=caught-up";
    let records = "/topics/orders/wait?records=";

    let pending_wait = spawn_wait(&server, &format!("{records}7")).await;
    assert_eq!(produce(&mut client, "orders", 0, 5).await, (0, 0));
    assert_eq!(timeout_reason(&server, &format!("{records}7")), "topic orders has 5 of 7 records");
    assert_eq!(produce(&mut client, "orders", 1, 2).await, (0, 0));
    let reached = json!({"reached": true, "topic": "orders", "records": 7});
    assert_eq!(pending_wait.await.expect("the task completes"), (200, reached));

    assert_eq!(timeout_reason(&server, caught_up), "group billing does not exist");
    commit(0, 3).await;
    assert_eq!(
        timeout_reason(&server, caught_up),
        "billing has not caught up on partition orders-0 (committed offset 3, end offset 5). The group has no \
         members."
    );
    commit(0, 6).await;
    let reason = timeout_reason(&server, caught_up);
    assert!(reason.contains("orders-0 (committed offset 6, end offset 5)"), "{reason}");
    let pending_wait = spawn_wait(&server, caught_up).await;
    commit(0, 5).await;
    let reached = json!({"reached": true, "group": "billing", "state": "Empty", "members": 0});
    assert_eq!(
        pending_wait.await.expect("the task completes"),
        (200, reached.clone()),
        "the group does not consume partition 1"
    );

    // Transaction markers and aborted records do not count. An open transaction keeps the group from being caught up.
    let mut producer = TxnProducer::new(server.bootstrap(), "t").await;
    assert_eq!(producer.write("orders", 0, 3).await, 0);
    let reason = timeout_reason(&server, &format!("{records}8"));
    assert!(reason.starts_with("topic orders has 7 of 8 records. A transaction is still open"), "{reason}");
    assert_eq!(
        timeout_reason(&server, caught_up),
        "billing has not caught up on partition orders-0 (committed offset 5, end offset 8). The group has no \
         members."
    );
    assert_eq!(producer.end(false).await, 0);
    assert_eq!(http::json(server.http(), "GET", caught_up, ""), (200, reached.clone()));
    assert_eq!(timeout_reason(&server, &format!("{records}8")), "topic orders has 7 of 8 records");
    assert_eq!(producer.write("orders", 0, 1).await, 0);
    assert_eq!(producer.end(true).await, 0);
    commit(0, 10).await;
    assert_eq!(http::json(server.http(), "GET", caught_up, ""), (200, reached));
    let reached = json!({"reached": true, "topic": "orders", "records": 8});
    assert_eq!(http::json(server.http(), "GET", &format!("{records}8"), ""), (200, reached));
}

#[tokio::test]
async fn timeout_names_an_unassigned_partition_and_a_pending_commit() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server =
        Launcher::ephemeral(dir.path()).argument("--dev").argument("--topic=old").argument("--topic=new").start();
    let mut client = connect(server.bootstrap()).await;
    assert_eq!(produce(&mut client, "old", 0, 5).await, (0, 0));
    for group in ["moved", "pending"] {
        commit_offsets(&mut client, group, "old", &[3]).await;
    }

    let _member = Member::join(server.bootstrap(), "moved", "m", "new").await;
    let reason = timeout_reason(&server, "/groups/moved/wait?for=caught-up");
    assert!(reason.contains("old-0 (committed offset 3, end offset 5). No member has this partition."), "{reason}");

    assert_eq!(TxnProducer::new(server.bootstrap(), "t").await.commit_offset("pending", "old", 5).await, 0);
    let reason = timeout_reason(&server, "/groups/pending/wait?for=caught-up");
    assert!(reason.contains("old-0 (commit pending, end offset 5)"), "{reason}");

    commit_offsets(&mut client, "reset", "old", &[-2]).await;
    let reason = timeout_reason(&server, "/groups/reset/wait?for=caught-up");
    assert!(reason.starts_with("reset has no committed offsets"), "{reason}");
}

#[tokio::test]
async fn wait_counts_the_records_that_remain_after_deletion_and_compaction() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).argument("--test-control").start();
    let mut client = connect(server.bootstrap()).await;
    let control = |path: &str, body: Value| {
        let (status, response) = http::post(server.http(), &format!("/test/v1/topics{path}"), &body);
        assert_eq!(status, 200, "{response}");
    };
    for seed in 0..12 {
        let mut rng = WorkloadRng::new(seed);
        let topic = format!("t{seed}");
        control("", json!({"topic": format!("{topic}:1:cleanup.policy=compact,delete")}));
        for _ in 0..2 {
            let records: Vec<Value> =
                (0..10).map(|_| json!({"key": rng.below(15).to_string(), "value": "v"})).collect();
            control(&format!("/{topic}/records"), json!({ "records": records }));
        }
        if seed % 2 == 0 {
            control(&format!("/{topic}/compact"), json!({}));
        }
        delete_prefix(&mut client, &topic, 0, i64::try_from(rng.below(20)).expect("a small offset")).await;

        let (_, read) = http::json(server.http(), "GET", &format!("/test/v1/topics/{topic}/records"), "");
        let count = read["records"].as_array().expect("a list").len();
        let (_, waited) = http::json(server.http(), "GET", &format!("/topics/{topic}/wait?records=1"), "");
        assert_eq!(waited["records"], count, "seed {seed}");
    }
}

#[tokio::test]
async fn running_wait_forgets_the_records_that_compaction_removes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path())
        .argument("--test-control")
        .argument("--topic=t:1:cleanup.policy=compact")
        .start();
    let control = |path: &str, body: &Value| assert_eq!(http::post(server.http(), path, body).0, 200);
    let records = json!({"records": vec![json!({"key": "k", "value": "v"}); 3]});
    control("/test/v1/topics/t/records", &records);
    let pending_wait = spawn_wait(&server, "/topics/t/wait?records=6&timeout_ms=60000").await;
    assert_eq!(timeout_reason(&server, "/topics/t/wait?records=6"), "topic t has 3 of 6 records");
    control("/test/v1/topics/t/compact", &json!({}));
    control("/test/v1/topics/t/records", &records);
    assert_eq!(timeout_reason(&server, "/topics/t/wait?records=6"), "topic t has 4 of 6 records");
    control("/test/v1/topics/t/records", &json!({"records": vec![json!({"key": "k", "value": "v"}); 4]}));
    let (status, response) = pending_wait.await.expect("the task completes");
    assert_eq!((status, &response["records"]), (200, &json!(8)), "{response}");
}

#[test]
fn timeout_names_a_nearly_full_disk() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(dir.path()).set("disk.free.min.bytes", "1000000000000000").quiet().start();
    for path in ["/groups/billing/wait?for=caught-up", "/topics/orders/wait?records=1"] {
        let reason = timeout_reason(&server, path);
        assert!(reason.contains("The broker rejects records and commits, because the disk is nearly full"), "{reason}");
        assert!(reason.ends_with("; no member can join a group."), "{reason}");
    }
}

#[test]
fn invalid_waits_are_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).start();
    for (path, error) in [
        ("/groups/g/wait?for=empty&members=1", "'members' cannot be combined with 'empty'"),
        ("/groups/g/wait", "missing parameter 'for': expected one of stable, consuming, empty, caught-up"),
        (
            "/groups/g/wait?for=ready",
            "invalid value \"ready\" for parameter 'for': expected one of stable, consuming, empty, caught-up",
        ),
        (
            "/groups/g/wait?for=empty&timeout=1",
            "unknown parameter \"timeout\" (supported: for, members, topic, timeout_ms)",
        ),
        ("/groups/g/wait?for=empty&timeout_ms=600001", "invalid timeout_ms 600001: must be at most 600000"),
        ("/topics/t/wait", "missing parameter 'records': the number of records to wait for"),
        ("/topics/t/wait?records=-1", "invalid records \"-1\": expected a non-negative integer"),
    ] {
        assert_eq!(http::json(server.http(), "GET", path, ""), (400, json!({ "error": error })), "{path}");
    }
}
