//! The commands that act on a running group.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::time::Duration;

use streamkeeper::client::Client;
use streamkeeper::protocol::batch::{RecordIter, records, split};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::{FetchRequest, JoinGroupRequest, SyncGroupRequest};
use tokio::sync::watch;

use super::{Broker, write_file};
use crate::support::http;
use crate::support::kafka::{Member, TxnProducer, call, commit_offsets, connect};

/// Runs a member of the streams group `app`, and reports its number of tasks.
async fn run_member(broker: &Broker, id: &str) -> watch::Receiver<usize> {
    let join = Member::join_request("app", id, "tour-in");
    let mut member = Member::new(broker.server.bootstrap(), 1, join).await;
    let (sender, mut task_count) = watch::channel(0);
    tokio::spawn(async move {
        while !sender.is_closed() {
            if let Some(tasks) = member.heartbeat().await.active_tasks {
                sender.send_replace(tasks.iter().map(|tasks| tasks.partitions.len()).sum());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    });
    task_count.wait_for(|count| *count > 0).await.expect("the member runs");
    task_count
}

async fn wait_for_tasks(task_count: &mut watch::Receiver<usize>, expected: usize) {
    let wait = tokio::time::timeout(Duration::from_mins(1), task_count.wait_for(|count| *count == expected));
    wait.await.expect("the tasks arrive in time").expect("the member runs");
}

/// The offsets of the data records in one fetch from `tour-in-0`.
async fn fetch(client: &mut Client, offset: i64) -> Vec<i64> {
    let partitions = vec![message!(FetchPartition { fetch_offset: offset, partition_max_bytes: 1 << 20 })];
    let topics = vec![message!(FetchTopic { topic: "tour-in".into(), partitions: partitions })];
    let response =
        call!(client, Fetch 12, message!(FetchRequest { replica_id: -1, isolation_level: 1, topics: topics }));
    let mut offsets = Vec::new();
    for batch in split(response.responses[0].partitions[0].records.as_deref().unwrap_or_default()) {
        let (header, batch) = batch.expect("a whole batch");
        header.check_crc(batch).expect("the checksum matches");
        let bytes = records(&header, batch, 1 << 20).expect("valid records");
        let deltas = RecordIter::new(&header, &bytes).map(|record| record.expect("a valid record").offset_delta);
        offsets.extend(
            deltas.filter(|_| !header.attributes.is_control()).map(|delta| header.base_offset.0 + i64::from(delta)),
        );
    }
    offsets
}

fn assert_fails(broker: &Broker, arguments: &str, cause: &str) {
    let printed = broker.call(&format!("streamkeeper groups {arguments}"));
    assert!(printed.contains(cause) && printed.ends_with("exit code 1"), "{arguments}: {printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pause_is_shown_with_its_author_and_outlasts_a_reset() {
    let broker = Broker::start().await;
    broker.call("streamkeeper configs set topic tour-in retention.bytes=1000000");
    commit_offsets(&mut connect(broker.server.bootstrap()).await, "app", "tour-in", &[4]).await;
    let mut task_count = run_member(&broker, "m1").await;
    broker.check(&[("streamkeeper groups pause app --topic tour-in:0 --for 30m --reason bad,data", "exit code 0")]);
    assert_eq!(*task_count.borrow(), 1);
    let address = broker.server.http();
    http::get_until(address, "/groups/app/explain", "Paused: tour-in:0 (bad;data), by ANONYMOUS@127.0.0.1").await;
    http::get_until(address, "/api/groups", r#"for another 29 min","is_troubled":true"#).await;
    http::get_until(address, "/metrics", "streamkeeper_group_holds{action=\"pause\",group=\"app\"} 1\n").await;
    http::get_until(address, "/metrics", "paused_retention_ratio{group=\"app\",protocol=\"streams\"} 0.0000").await;

    let offsets = || broker.call("streamkeeper groups export-offsets app");
    assert!(broker.call("streamkeeper groups reset-offsets app --shift-by -3 --dry-run").ends_with(" 1\nexit code 0"));
    assert_eq!(offsets(), "out| tour-in,0,4\nexit code 0");
    assert!(broker.call("streamkeeper groups reset-offsets app --shift-by -3 --execute").ends_with(" 1\nexit code 0"));
    assert_eq!(offsets(), "out| tour-in,0,1\nexit code 0");
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = write_file(dir.path(), "offsets.csv", "tour-in,0,7\ntour-in,1,0\n");
    assert!(broker.call(&format!("streamkeeper groups import-offsets {file} --group app")).ends_with("exit code 0"));
    assert_eq!(offsets(), "out| tour-in,0,7\nout| tour-in,1,0\nexit code 0");

    wait_for_tasks(&mut task_count, 1).await;
    broker.check(&[("streamkeeper groups resume app", "exit code 0")]);
    wait_for_tasks(&mut task_count, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_owners_connection_loses_a_skipped_record() {
    let broker = Broker::start().await;
    let bootstrap = broker.server.bootstrap();
    let mut producer = TxnProducer::new(bootstrap, "txn").await;
    assert_eq!((producer.write("tour-in", 0, 3).await, producer.end(true).await), (0, 0));
    commit_offsets(&mut connect(bootstrap).await, "app", "tour-in", &[7]).await;
    let mut task_count = run_member(&broker, "m1").await;
    assert_fails(&broker, "skip app --topic tour-in:0 --offset 6", "it is already at offset 7 of tour-in-0");
    assert_fails(&broker, "skip app --topic tour-in:0 --offset 12", "tour-in-0 has no record at offset 12");
    assert_fails(&broker, "skip app --topic tour-in:0 --offset 99", "tour-in-0 has no record at offset 99");
    assert_fails(&broker, "skip app --topic tour-in --offset 8", "--topic must name one partition");
    for offset in [8, 10] {
        let printed = broker.call(&format!("streamkeeper groups skip app --topic tour-in:0 --offset {offset}"));
        assert!(printed.contains(&format!("\"offset\":{offset},")) && printed.ends_with("exit code 0"), "{printed}");
    }
    wait_for_tasks(&mut task_count, 2).await;

    let all: Vec<i64> = (0..12).collect();
    // All three have the member's client id and host.
    let [mut earlier, mut owner, mut later] =
        [connect(bootstrap).await, connect(bootstrap).await, connect(bootstrap).await];
    assert_eq!(fetch(&mut earlier, 0).await, all);
    let first_fetch = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        fetch(&mut owner, 7).await
    };
    assert_eq!(tokio::join!(fetch(&mut later, 8), first_fetch), (all, vec![7, 9, 11]));
    assert_eq!(fetch(&mut owner, 8).await, [9, 11]);
    assert_eq!(fetch(&mut later, 9).await, [9, 10, 11]);
    drop((owner, later));
    let mut reconnected = connect(bootstrap).await;
    while fetch(&mut reconnected, 9).await != [9, 11] {}

    broker.call("streamkeeper groups reset-offsets app --topic tour-in:0 --to-offset 9 --execute");
    http::get_until(broker.server.http(), "/metrics", "group_holds{action=\"skip\",group=\"app\"} 1\n").await;
    broker.check(&[("streamkeeper groups skip app --release", "exit code 0")]);
    assert_eq!(fetch(&mut reconnected, 9).await, [9, 10, 11]);
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_needs_a_member_that_stays() {
    let broker = Broker::start().await;
    let [mut first, mut second] = [run_member(&broker, "m1").await, run_member(&broker, "m2").await];
    assert_fails(&broker, "drain app m3", "group 'app' has no member 'm3'");
    assert_fails(&broker, "drain app 127.0.0.1", "no member of group 'app' would be left to take over");
    broker.check(&[("streamkeeper groups drain app process-of-m1", "exit code 0")]);
    assert_eq!(*first.borrow(), 0);
    wait_for_tasks(&mut second, 2).await;
    assert_fails(&broker, "drain app m2", "no member of group 'app' would be left to take over");
    assert_fails(&broker, "undrain app m2", "group 'app' has no drain of 'm2'");
    broker.check(&[("streamkeeper groups undrain app", "exit code 0")]);
    wait_for_tasks(&mut first, 1).await;

    assert_fails(&broker, "remove-member app 127.0.0.1", "'127.0.0.1' names 2 members");
    broker.check(&[("streamkeeper groups remove-member app m2", "exit code 0")]);
    wait_for_tasks(&mut first, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn moved_task_stays_until_it_is_released_or_its_instance_leaves() {
    let broker = Broker::start().await;
    let [mut first, mut second] = [run_member(&broker, "m1").await, run_member(&broker, "m2").await];
    assert_fails(&broker, "move app 0_7 --to m2", "group 'app' runs no task 0_7");
    assert_fails(&broker, "move app 0_0 --to 127.0.0.1", "'127.0.0.1' names 2 instances");
    assert_fails(&broker, "move app 0_0 --release", "group 'app' has no move of '0_0'");
    let move_all = || {
        for task in ["0_0", "0_1"] {
            broker.check(&[(&format!("streamkeeper groups move app {task} --to m2"), "exit code 0")]);
        }
    };
    move_all();
    wait_for_tasks(&mut second, 2).await;
    http::get_until(broker.server.http(), "/groups/app/explain", "Moved: task 0_1 to process process-of-m2").await;
    broker.check(&[("streamkeeper groups move app --release", "exit code 0")]);
    wait_for_tasks(&mut first, 1).await;

    move_all();
    drop(second);
    broker.call("streamkeeper groups remove-member app m2");
    wait_for_tasks(&mut first, 2).await;
    while broker.call("streamkeeper configs describe group app").contains("move 0_") {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    run_member(&broker, "m2").await;
    wait_for_tasks(&mut first, 1).await;
}

#[tokio::test]
async fn group_that_would_not_obey_is_refused() {
    let broker = Broker::start().await;
    let mut client = connect(broker.server.bootstrap()).await;
    for (protocol_type, assignor, cause) in [
        ("consumer", "stream", "stop it, or use group.protocol=streams"),
        ("consumer", "mine", "its assignor 'mine' may keep its own list of partitions"),
        ("connect", "sessioned", "for Kafka Connect, use its own pause"),
    ] {
        let join = message!(JoinGroupRequest {
            group_id: assignor.into(),
            session_timeout_ms: 300_000,
            protocol_type: protocol_type.into(),
            protocols: vec![message!(JoinGroupRequestProtocol { name: assignor.into() })],
        });
        let member_id = call!(client, JoinGroup 0, join).member_id;
        let sync = message!(SyncGroupRequest { group_id: assignor.into(), generation_id: 1, member_id: member_id });
        assert_eq!(call!(client, SyncGroup 0, sync).error_code, 0);
        assert_fails(&broker, &format!("pause {assignor}"), cause);
    }
    assert_fails(
        &broker,
        "reset-offsets stream --topic tour-in --to-earliest --execute",
        "cannot be changed while it runs",
    );
    broker.call("streamkeeper configs set group stream holds=pause");
    http::get_until(broker.server.http(), "/groups/stream/explain", "Pauses and drains have no effect").await;
}
