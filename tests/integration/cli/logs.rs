//! Retention, compaction and size limits, with the system clock and real files.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::time::Duration;

use streamkeeper::client::{Admin, AdminOptions};
use streamkeeper::protocol::batch::{BatchBuilder, BatchHeader, Compression, NewRecord};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::fetch_response::PartitionData;
use streamkeeper::protocol::messages::{EndTxnRequest, FetchRequest, InitProducerIdRequest};
use streamkeeper::types::{ErrorCode, ProducerEpoch, ProducerId, TimestampMs};
use streamkeeper::{Clock, NewTopic};
use tempfile::TempDir;

use crate::support::kafka::{call, connect, produce_request};
use crate::support::{Launcher, Process};

const COMPACTED: &str =
    "orders:1:cleanup.policy=compact,segment.ms=1,min.cleanable.dirty.ratio=0,delete.retention.ms=0";

/// Fetches `orders` from offset 0 with `read_committed`.
pub async fn fetch(server: &Process, max_bytes: usize) -> PartitionData {
    let partition = message!(FetchPartition { partition_max_bytes: max_bytes.try_into().expect("a small number") });
    let topics = vec![message!(FetchTopic { topic: "orders".into(), partitions: vec![partition] })];
    let mut response = call!(connect(server.bootstrap()).await, Fetch 12, message!(FetchRequest { isolation_level: 1, topics: topics }));
    response.responses.remove(0).partitions.remove(0)
}

/// Starts a server with this topic, and runs retention, compaction and checkpoints every 20 ms.
async fn serve(topic: &str) -> (TempDir, Process) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let intervals = ["log.retention.check.interval.ms", "log.cleaner.backoff.ms", "checkpoint.interval.ms"];
    let server =
        intervals.into_iter().fold(Launcher::on(dir.path()), |launcher, key| launcher.set(key, "20")).quiet().start();
    let mut admin = Admin::connect(&[server.bootstrap()], AdminOptions::default()).await.expect("the server listens");
    let created = admin.create_topics(&[topic.parse::<NewTopic>().expect("a valid topic")]).await.expect("a response");
    assert!(created.values().all(Result::is_ok), "{created:?}");
    (dir, server)
}

fn record<'a>(key: &'a [u8], value: &'a [u8]) -> NewRecord<'a> {
    NewRecord { timestamp: Clock::system().wall(), key: Some(key), value: Some(value), headers: &[] }
}

async fn write(server: &Process, mut batch: BatchBuilder, record: NewRecord<'_>, transactional_id: Option<&str>) {
    batch.push(&record).expect("a valid batch");
    let mut request = produce_request("orders", 0, 1);
    request.transactional_id = transactional_id.map(Into::into);
    request.topic_data[0].partition_data[0].records = Some(batch.build().expect("a valid batch").freeze());
    let response =
        call!(connect(server.bootstrap()).await, Produce 12, request).responses.remove(0).partition_responses.remove(0);
    assert_eq!(response.error_code, 0, "{response:?}");
    // Wait, so that the next batch rolls a new segment.
    tokio::time::sleep(Duration::from_millis(20)).await;
}

async fn eventually(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    tokio::time::timeout(Duration::from_mins(1), async { while !condition().await {} }).await.expect(description);
}

#[tokio::test]
async fn records_without_a_timestamp_expire() {
    let (_dir, server) = serve("orders:1:retention.ms=100").await;
    write(&server, BatchBuilder::new(), NewRecord { timestamp: TimestampMs(-1), ..record(b"k", b"v") }, None).await;
    eventually("offset 0 is out of range", async || {
        fetch(&server, 1_000).await.error_code == ErrorCode::OffsetOutOfRange.code()
    })
    .await;
}

#[tokio::test]
async fn fetch_in_a_compaction_gap_returns_the_next_record_even_if_oversized() {
    let (_dir, server) = serve(COMPACTED).await;
    write(&server, BatchBuilder::new(), record(b"again", b"replaced"), None).await;
    write(&server, BatchBuilder::new(), record(b"large", &[7; 5_000]), None).await;
    let read = async || fetch(&server, 1_000).await.records.unwrap_or_default();
    eventually("the first record is compacted away", async || {
        write(&server, BatchBuilder::new(), record(b"again", b"new"), None).await;
        !read().await.windows(8).any(|bytes| bytes == b"replaced")
    })
    .await;
    assert!(read().await.windows(5_000).any(|bytes| bytes == [7; 5_000]));
}

#[tokio::test]
async fn compaction_removes_an_aborted_transaction() {
    // Compaction is enabled later, so that it cannot remove the transaction before the first fetch.
    let (_dir, server) = serve(&COMPACTED.replace("=compact", "=delete")).await;
    let mut client = connect(server.bootstrap()).await;
    let init = call!(client, InitProducerId 4, message!(InitProducerIdRequest { transactional_id: Some("id".into()), transaction_timeout_ms: 60_000 }));
    let batch = BatchBuilder::new().producer(ProducerId(init.producer_id), ProducerEpoch(init.producer_epoch), 0);
    write(&server, batch.transactional(), record(b"k", b"aborted"), Some("id")).await;
    let abort = message!(EndTxnRequest {
        transactional_id: "id".into(),
        producer_id: init.producer_id,
        producer_epoch: init.producer_epoch
    });
    assert_eq!(call!(client, EndTxn 5, abort).error_code, 0);
    let aborted_count = async || fetch(&server, 1_000_000).await.aborted_transactions.unwrap_or_default().len();
    assert_eq!(aborted_count().await, 1);
    let mut alter = std::process::Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    alter.args(["topics", "alter", "orders", "--config", "cleanup.policy=compact", "-b", server.bootstrap()]);
    assert!(alter.output().expect("the binary starts").status.success());
    eventually("fetches no longer list the aborted transaction", async || {
        write(&server, BatchBuilder::new(), record(b"k", b"v"), None).await;
        aborted_count().await == 0
    })
    .await;
}

#[tokio::test]
async fn huge_record_that_compresses_well_is_accepted() {
    let (_dir, server) = serve("orders").await;
    write(&server, BatchBuilder::new().compression(Compression::Zstd), record(b"k", &vec![0; 200 << 20]), None).await;
    assert_eq!(fetch(&server, 1_000_000).await.high_watermark, 1);
}

#[tokio::test]
async fn fetch_response_is_cut_mid_batch_at_its_size_limit() {
    let (_dir, server) = serve("orders").await;
    for _ in 0..2 {
        write(&server, BatchBuilder::new(), record(b"k", &[7; 500]), None).await;
    }
    let limit = 2 * BatchHeader::LEN + 800;
    assert_eq!(fetch(&server, limit).await.records.map(|records| records.len()), Some(limit));
}
