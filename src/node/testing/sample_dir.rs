//! A fixture: a data directory with every kind of data, and a way to read back everything that clients can observe in
//! it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::config::Config;
use streamkeeper_base::stored::Key;
use streamkeeper_base::types::{Offset, Rng, TimestampMs, TopicPartition};
use streamkeeper_cluster::partitions;
use streamkeeper_log::{PartitionLog, ReadError, ReadLimit};
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::streams_group_heartbeat_request::{Subtopology, TopicInfo, Topology};
use streamkeeper_protocol::messages::{OffsetCommitRequest, StreamsGroupHeartbeatRequest};
use streamkeeper_protocol::{Response, message};
use streamkeeper_runtime::Extension;
use streamkeeper_state::coordinator::{self, Assignors};
use streamkeeper_storage::disk::RealDisk;
use tempfile::TempDir;

use super::transactions::{Model, create_topics, fill_logs};
use super::{context, submit};
use crate::metrics::Metrics;
use crate::recovery::Recovered;
use crate::{ClusterInput, Durability, Handle, Input, OpenedRuntime, Options, Reply, persist};

const START: TimestampMs = TimestampMs(1_700_000_000_000);

fn options(dir: &Path, clock: Clock, settings: &[(&str, &str)]) -> Options {
    let mut config = Config::default();
    config.journal_max_bytes = 1024 * 1024;
    config.checkpoint_interval_ms = 100;
    config.journal_bypass_min_bytes = 200;
    let compaction = [("log.cleaner.backoff.ms", "1"), ("log.cleaner.min.cleanable.ratio", "0")];
    for (key, value) in compaction.iter().chain(settings) {
        config.set(key, value).expect("a known setting").expect("a valid value");
    }
    Options {
        data_dir: dir.to_owned(),
        durability: Durability::Synced,
        config: Arc::new(config),
        clock,
        seed: 1,
        metrics: Arc::new(Metrics::new().unwrap()),
        assignors: Assignors::default(),
    }
}

/// Creates a temporary directory, on tmpfs if available.
pub fn temp_dir() -> TempDir {
    let shared_memory = Path::new("/dev/shm");
    if shared_memory.is_dir() { tempfile::tempdir_in(shared_memory).unwrap() } else { tempfile::tempdir().unwrap() }
}

/// Creates a streams group with a topology, and commits offsets with small and large metadata.
async fn fill_groups(handle: &Handle, run_index: i32) {
    let changelog = message!(TopicInfo { name: "app-store-changelog".into() });
    let subtopology = message!(Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["ledger".into()],
        state_changelog_topics: vec![changelog],
    });
    let heartbeat = message!(StreamsGroupHeartbeatRequest {
        group_id: "app".into(),
        member_id: format!("member-{run_index}").into(),
        rebalance_timeout_ms: 60_000,
        topology: Some(message!(Topology { subtopologies: vec![subtopology] })),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some("process".into()),
    });
    let reply =
        submit(handle, |to| Input::Coordinator(coordinator::Input::StreamsGroupHeartbeat(context(to, 0, heartbeat))));
    let Reply::Response(Response::StreamsGroupHeartbeat(response)) = reply.await else { unreachable!() };
    assert_eq!(response.error_code, 0, "{response:?}");
    for group in 0..20 {
        let partition = message!(OffsetCommitRequestPartition {
            partition_index: 0,
            committed_offset: i64::from(run_index),
            committed_metadata: Some("x".repeat(if group == 0 { 4_000 } else { 10 }).into()),
        });
        let topic = message!(OffsetCommitRequestTopic { name: "ledger".into(), partitions: vec![partition] });
        let request = message!(OffsetCommitRequest {
            group_id: format!("tool-{group}").into(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
        });
        submit(handle, |to| Input::Coordinator(coordinator::Input::OffsetCommit(context(to, 9, request)))).await;
    }
}

/// How the broker shuts down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShutdownMode {
    /// Gracefully, with a final checkpoint.
    Stop,
    /// Abruptly, with changes after the last checkpoint.
    Crash,
}

/// Returns a data directory written by three consecutive broker runs.
pub fn fill(settings: &[(&str, &str)], shutdown: ShutdownMode) -> TempDir {
    fill_and_visit(settings, shutdown, &mut |_| {})
}

/// Like [`fill`], and calls `visit` with the directory after each run.
pub fn fill_and_visit(settings: &[(&str, &str)], shutdown: ShutdownMode, visit: &mut dyn FnMut(&Path)) -> TempDir {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    runtime.block_on(fill_over_three_runs(settings, shutdown, visit))
}

async fn fill_over_three_runs(
    settings: &[(&str, &str)],
    shutdown: ShutdownMode,
    visit: &mut dyn FnMut(&Path),
) -> TempDir {
    let dir = temp_dir();
    let clock = Clock::manual(START);
    let mut model = Model::new(7);
    for run_index in 0..3 {
        let runtime = OpenedRuntime::open(&options(dir.path(), clock.clone(), settings))
            .and_then(|opened| opened.accept(None))
            .unwrap()
            .start();
        if run_index == 0 {
            create_topics(runtime.handle()).await;
        }
        for part in 0..4 {
            fill_logs(&mut model, runtime.handle(), &clock, 40).await;
            fill_groups(runtime.handle(), run_index).await;
            if part < 3 {
                clock.advance(Duration::from_millis(100));
            }
        }
        if shutdown == ShutdownMode::Stop {
            runtime.stop().await.unwrap();
        } else {
            runtime.crash().await;
        }
        visit(dir.path());
    }
    dir
}

/// Returns a data directory, and a second copy of its KV store that predates a compaction that removed an aborted
/// transaction. The seed decides whether that copy has the compacted partition, and how far its log start offset has
/// advanced since. The journal has all changes.
pub fn fill_with_older_copy(seed: u64) -> (TempDir, Vec<u8>) {
    tokio::runtime::Runtime::new().unwrap().block_on(copy_and_compact(seed))
}

async fn copy_and_compact(seed: u64) -> (TempDir, Vec<u8>) {
    let dir = temp_dir();
    let clock = Clock::manual(START);
    let mut rng = Rng::from_seed(seed);
    let mut model = Model::new(seed);
    let settings = [("journal.max.bytes", "1000000000"), ("journal.bypass.min.bytes", "100000")];
    let runtime = OpenedRuntime::open(&options(dir.path(), clock.clone(), &settings))
        .and_then(|opened| opened.accept(None))
        .unwrap()
        .start();
    let handle = runtime.handle();
    create_topics(handle).await;
    fill_logs(&mut model, handle, &clock, 20 * usize::from(rng.below(2) == 0)).await;
    clock.advance(Duration::from_millis(100));
    handle.shared.runtime.shared.checkpointed.clone().wait_for(|lsn| lsn.0 > 0).await.unwrap();
    let older_copy = std::fs::read(dir.path().join("state-copy/checkpoints")).unwrap();

    fill_logs(&mut model, handle, &clock, 60).await;
    let partition = TopicPartition { topic_id: handle.image().topic("table").unwrap().id, partition: 0 };
    let log = handle.logs().get_or_empty(partition);
    let stable = log.bounds().last_stable_offset;
    let offset = Offset(i64::try_from(rng.below(2) * rng.below(1 + stable.0.unsigned_abs())).unwrap());
    submit(handle, |to| {
        Input::Extension(ClusterInput::Partitions(partitions::Input::AdvanceLogStartOffset { to, partition, offset }))
    })
    .await;
    let aborted = || log.aborted_txns(stable, log.bounds().last_stable_offset);
    let mut watched = None;
    while watched.is_none_or(|txn| aborted().contains(&txn)) {
        fill_logs(&mut model, handle, &clock, 5).await;
        watched = watched.or(aborted().first().copied());
    }
    runtime.stop().await.unwrap();
    (dir, older_copy)
}

/// Query results by query description. An error holds the message that an operator would see.
pub type Observations = BTreeMap<String, Result<String, String>>;

/// Loads the directory and reads everything that clients can observe.
pub fn observe(dir: &Path) -> Result<Observations, String> {
    let disk = Arc::new(RealDisk::without_sync());
    let opened = OpenedRuntime::open_on(&options(dir, Clock::manual(START), &[]), disk);
    let (_dir, mut opened) = opened.map_err(|error| error.to_string())?.into_parts();
    let mut observations = observe_state_records(&mut opened);
    for topic in opened.engine.image().topics.values() {
        for partition in 0..topic.partition_count {
            let partition = TopicPartition { topic_id: topic.id, partition };
            let Some(log) = opened.logs.readers.get(partition) else { continue };
            let name = format!("{}-{}", topic.name, partition.partition);
            observations.insert(format!("{name} bounds"), Ok(format!("{:?}", log.bounds())));
            read_log(&log, &name, &mut observations);
        }
    }
    Ok(observations)
}

fn observe_state_records(opened: &mut Recovered) -> Observations {
    let mut dirty = std::mem::take(&mut opened.dirty);
    opened.engine.extension.prepare_checkpoint(&mut dirty);
    let mut observations = Observations::new();
    let overlaid = dirty.overlay(opened.store.as_mut(), &mut |key, value| {
        let (_, record) = persist::read(key, Some(value))?;
        observations.insert(format!("record {}", Key::describe(key)), Ok(format!("{record:?}")));
        Ok(())
    });
    overlaid.unwrap();
    observations
}

fn read_log(log: &PartitionLog, name: &str, observations: &mut Observations) {
    let to_message = |error: ReadError| error.to_string();
    let bounds = log.bounds();
    let limit = ReadLimit { max_bytes: 1, at_least_one: true, allow_partial: false };
    for offset in bounds.log_start.0..bounds.high_watermark.0 {
        let read = log.read(Offset(offset), limit, bounds.high_watermark);
        let text = read.map(|read| format!("{} bytes, {:08x}", read.bytes.len(), crc32c::crc32c(&read.bytes)));
        observations.insert(format!("{name} at {offset}"), text.map_err(to_message));
    }
    let aborted = log.aborted_txns(bounds.log_start, bounds.last_stable_offset);
    observations.insert(format!("{name} aborted"), Ok(format!("{aborted:?}")));
    for time in 0..200 {
        let time = START.plus_ms(time * 10);
        let result = log.offset_for_timestamp(time, bounds.high_watermark);
        observations
            .insert(format!("{name} from {time}"), result.map(|result| format!("{result:?}")).map_err(to_message));
    }
    let result = log.max_timestamp(bounds.high_watermark);
    observations.insert(format!("{name} latest"), result.map(|result| format!("{result:?}")).map_err(to_message));
}
