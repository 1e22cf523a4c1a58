//! Small compressed batches that expand to 100 MB, sent to a broker with a memory limit of 128 MiB.

use std::process::Command;
use std::time::Duration;

use futures_util::future::join_all;
use streamkeeper::protocol::batch::{BatchBuilder, BatchHeader, Compression, NewRecord};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::FetchRequest;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::types::TimestampMs;

use crate::support::kafka::{call, connect, produce_request};
use crate::support::tools::require;
use crate::support::{Launcher, Process};

const PRODUCERS: usize = 30;

/// Builds a batch with one huge record and a small one that is overwritten, so that compaction has to rewrite the
/// batch.
fn expanding_batch(codec: Compression) -> bytes::Bytes {
    let mut builder = BatchBuilder::new().compression(codec);
    for (key, len) in [(b"huge", 100_000_000), (b"tiny", 1), (b"tiny", 1)] {
        let value = vec![0; len];
        let record = NewRecord { timestamp: TimestampMs(1), key: Some(key), value: Some(&value), headers: &[] };
        builder.push(&record).expect("the record fits");
    }
    builder.build().expect("the batch builds").freeze()
}

#[tokio::test]
async fn highly_compressed_batches_are_accepted_and_compacted_within_the_memory_limit() {
    require(&["prlimit"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::on(dir.path())
        .set("log.cleaner.backoff.ms", "100")
        .set("checkpoint.interval.ms", "100")
        .argument("--topic=table:1:cleanup.policy=compact,segment.ms=1000,min.cleanable.dirty.ratio=0");
    let broker = launcher.command();
    let mut command = Command::new("prlimit");
    command.args(["--data=134217728", "--core=0"]).arg(broker.get_program()).args(broker.get_args());
    // Limit the number of threads, since their stacks count towards the data segment limit.
    let server = Process::spawn(command.env("TOKIO_WORKER_THREADS", "4"));

    let batches = [Compression::Zstd, Compression::Lz4].map(expanding_batch);
    let producers = batches.iter().cycle().take(PRODUCERS).map(async |batch| {
        let mut request = produce_request("table", 0, 1);
        request.topic_data[0].partition_data[0].records = Some(batch.clone());
        call!(connect(server.bootstrap()).await, Produce 12, request).responses[0].partition_responses[0].error_code
    });
    assert_eq!(join_all(producers).await, [0; PRODUCERS]);

    let mut client = connect(server.bootstrap()).await;
    let compacted = async {
        loop {
            let partitions = vec![message!(FetchPartition { partition_max_bytes: 1 })];
            let topics = vec![message!(FetchTopic { topic: "table".into(), partitions: partitions })];
            let response = call!(client, Fetch 12, message!(FetchRequest { topics: topics }));
            let records = response.responses[0].partitions[0].records.clone().unwrap_or_default();
            if let Ok(first) = BatchHeader::parse(&records)
                && (first.base_offset.0, first.record_count) == (87, 2)
            {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(2), compacted).await.expect("only two records of the last batch remain");
    assert_eq!(server.terminate(), Some(0));
}
