//! Topic settings, their broker defaults, and the settings of retention and compaction.

use std::path::Path;
use std::time::Duration;

use streamkeeper::protocol::batch::{BatchBuilder, Compression, NewRecord};
use streamkeeper::types::ErrorCode;

use super::harness::{Broker, assert_effect};

const HOUR_MS: u64 = 3_600_000;
/// The default of `checkpoint.interval.ms`.
const CHECKPOINT_MS: u64 = 30_000;
const COMPACT: &str = "log.cleanup.policy=compact";
const ROLL_AT_ONCE: &str = "log.roll.ms=1";
const COMPACT_AT_ONCE: &str = "log.cleaner.min.cleanable.ratio=0.001";

/// The sizes of the files with this extension in the directory of the only partition.
fn file_sizes(broker: &Broker, extension: &str) -> Vec<u64> {
    let list = |dir: &Path| std::fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path());
    let dir = list(&broker.server.data_dir().join("logs")).find(|path| path.is_dir()).expect("a partition");
    let files = list(&dir).filter(|file| file.extension().is_some_and(|other| other == extension));
    files.map(|file| file.metadata().expect("a file").len()).collect()
}

async fn compact(broker: &Broker) {
    broker.maintain_after_ms(CHECKPOINT_MS).await;
}

/// Lets ten large records be compacted, and then overwrites an eleventh, small one. Returns whether that is compacted too.
async fn compacts_one_overwrite(broker: &mut Broker) -> bool {
    let keys: Vec<_> = (0..10).map(|key| [key; 100]).collect();
    let mut keys: Vec<&[u8]> = keys.iter().map(<[u8; 100]>::as_slice).collect();
    keys.push(b"small");
    broker.produce(&keys).await;
    compact(broker).await;
    broker.produce(&[b"small"]).await;
    compact(broker).await;
    broker.record_count().await == 11
}

async fn wait_for_record_count(broker: &mut Broker, count: i32) {
    let waiting = async { while broker.record_count().await != count {} };
    tokio::time::timeout(Duration::from_mins(1), waiting).await.expect("the pass runs");
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_are_stored_with_the_configured_codec() {
    let codec = async |broker: &mut Broker| {
        broker.produce(&[b"a"]).await;
        broker.batches().await[0].attributes.compression().expect("a known codec")
    };
    assert_effect(&[], "compression.type=gzip", codec, [Compression::None, Compression::Gzip]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_over_a_size_limit_are_rejected() {
    let is_accepted = async |broker: &mut Broker| {
        let record = broker.record(&[0; 1000]);
        broker.try_produce(BatchBuilder::new().compression(Compression::Gzip), &[record]).await == 0
    };
    assert_effect(&[], "max.message.bytes=70", is_accepted, [true, false]).await;
    assert_effect(&[], "max.decompressed.message.bytes=1500", is_accepted, [true, false]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn timestamps_are_limited_or_replaced() {
    let produce_ahead = async |broker: &mut Broker, ms| {
        let record = NewRecord { timestamp: broker.server.clock().wall().plus_ms(ms), ..broker.record(b"a") };
        broker.try_produce(BatchBuilder::new(), &[record]).await
    };
    let codes = [0, ErrorCode::InvalidTimestamp.code()];
    assert_effect(&[], "message.timestamp.after.max.ms=999", async |it| produce_ahead(it, 1000).await, codes).await;
    assert_effect(&[], "message.timestamp.before.max.ms=999", async |it| produce_ahead(it, -1000).await, codes).await;

    let stored_ahead_ms = async |broker: &mut Broker| {
        produce_ahead(broker, 1000).await;
        broker.batches().await[0].max_timestamp.0 - broker.server.clock().wall().0
    };
    assert_effect(&[], "message.timestamp.type=LogAppendTime", stored_ahead_ms, [1000, 0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn segments_roll_by_size_and_age() {
    let segment_count = async |broker: &mut Broker| {
        let large = vec![0; 300_000];
        broker.produce(&[&large]).await;
        broker.advance_ms(2 * HOUR_MS);
        broker.produce(&[&large]).await;
        file_sizes(broker, "log").len()
    };
    for setting in ["segment.bytes=1048576", "segment.ms=3600000", "log.roll.hours=1"] {
        assert_effect(&[], setting, segment_count, [1, 2]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn index_has_an_entry_for_each_interval() {
    const EMPTY_INDEX_BYTES: u64 = 68;
    const ENTRY_BYTES: u64 = 16;
    let entry_count = async |broker: &mut Broker| {
        for _ in 0..5 {
            broker.produce(&[b"a"]).await;
        }
        broker.maintain_after_ms(1000).await;
        (file_sizes(broker, "index")[0] - EMPTY_INDEX_BYTES) / ENTRY_BYTES
    };
    assert_effect(&[ROLL_AT_ONCE], "index.interval.bytes=1", entry_count, [1, 5]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_deletes_records_by_age_and_size() {
    let retained = async |broker: &mut Broker| {
        broker.produce(&[b"old"]).await;
        broker.advance_ms(2 * HOUR_MS);
        broker.produce(&[b"new"]).await;
        broker.maintain_after_ms(0).await;
        broker.record_count().await
    };
    for setting in ["retention.ms=1000", "log.retention.minutes=1", "log.retention.hours=1", "retention.bytes=1"] {
        assert_effect(&[ROLL_AT_ONCE], setting, retained, [2, 1]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_runs_after_its_check_interval() {
    let mut broker = Broker::start(&["log.retention.ms=1", "log.retention.check.interval.ms=1000"]).await;
    broker.produce(&[b"a"]).await;
    broker.maintain_after_ms(0).await;
    broker.advance_ms(999);
    assert_eq!(broker.record_count().await, 1);
    broker.advance_ms(1);
    wait_for_record_count(&mut broker, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_needs_the_policy_and_the_cleaner() {
    // By default, a checkpoint for an uncompacted topic would be postponed.
    let base = [ROLL_AT_ONCE, COMPACT_AT_ONCE, "checkpoint.interval.ms=30000"];
    assert_effect(&base, "cleanup.policy=compact", compacts_one_overwrite, [false, true]).await;
    let base = [COMPACT, ROLL_AT_ONCE, COMPACT_AT_ONCE];
    assert_effect(&base, "log.cleaner.enable=false", compacts_one_overwrite, [true, false]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_is_due_by_ratio_and_lag() {
    for setting in ["min.cleanable.dirty.ratio=0.001", "max.compaction.lag.ms=1000"] {
        assert_effect(&[COMPACT, ROLL_AT_ONCE], setting, compacts_one_overwrite, [false, true]).await;
    }
    let base = [COMPACT, ROLL_AT_ONCE, COMPACT_AT_ONCE];
    assert_effect(&base, "min.compaction.lag.ms=3600000", compacts_one_overwrite, [true, false]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_removes_tombstones_after_their_retention() {
    let retained = async |broker: &mut Broker| {
        let tombstone = NewRecord { value: None, ..broker.record(b"deleted") };
        assert_eq!(broker.try_produce(BatchBuilder::new(), &[tombstone]).await, 0);
        compact(broker).await;
        broker.produce(&[b"later"]).await;
        compact(broker).await;
        broker.record_count().await
    };
    assert_effect(&[COMPACT, ROLL_AT_ONCE, COMPACT_AT_ONCE], "delete.retention.ms=1000", retained, [2, 1]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_does_not_wait_for_the_periodic_checkpoint() {
    let mut broker = Broker::start(&[COMPACT, ROLL_AT_ONCE]).await;
    broker.produce(&[b"a", b"a"]).await;
    broker.maintain_after_ms(10).await;
    assert_eq!(broker.record_count().await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_runs_after_its_backoff() {
    let settings = [COMPACT, ROLL_AT_ONCE, "checkpoint.interval.ms=1000", "log.cleaner.backoff.ms=5000"];
    let mut broker = Broker::start(&settings).await;
    broker.maintain_after_ms(0).await;
    broker.produce(&[b"a", b"a"]).await;
    broker.advance_ms(10);
    // This append closes the first segment.
    broker.produce(&[b"b"]).await;
    broker.checkpoint_after_ms(1000).await;
    assert_eq!(broker.record_count().await, 3);
    broker.advance_ms(4000);
    wait_for_record_count(&mut broker, 2).await;
}
