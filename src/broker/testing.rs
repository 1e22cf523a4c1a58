//! Test support for the server: a fixture with topics and logs but no runtime. Each test acts as the runtime.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a panic is a failed test")]
#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only a part"))]

use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{
    CollectMap, Lsn, MetadataImage, Offset, TimestampMs, TopicId, TopicImage, TopicPartition,
};
use streamkeeper_batch::{BatchBuilder, NewRecord};
use streamkeeper_client::Client;
use streamkeeper_log::{DirStatus, LogOptions, LogWriter, SegmentSettings};
use streamkeeper_node::metrics::Metrics;
use streamkeeper_node::mock::{self, Inbox};
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_node::{DiskMonitor, Handle, Input, Reply};
use streamkeeper_platform::budget::{Pool, Purpose};
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::{Request, Response};
use streamkeeper_storage::disk::RealDisk;
use streamkeeper_storage::disk::sim::SimDisk;
use tokio::io::DuplexStream;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::blocking::ReadPool;
use super::close_reason::CloseReason;
use super::connection::Connection;
use super::context::Context;
use super::handlers::fetch::FetchSessionCache;
use super::handlers::produce::RulesCache;
use super::recent_fetches::Fetcher;
use super::rejection_log::RejectionLog;
use super::spool::Spool;
use super::{Endpoint, Shared, dispatch};

/// The time at which every test starts.
pub(super) const START: TimestampMs = TimestampMs(1_700_000_000_000);
/// The buffer size of an in-memory test connection.
const PIPE_BYTES: usize = 64 * 1024;
/// Holds any request or response of the tests of long work.
const OFFLOAD_PIPE_BYTES: usize = 16 * 1024 * 1024;

/// A server without a runtime. The inputs that it submits arrive in `inbox`.
pub struct Fixture {
    pub(super) shared: Arc<Shared>,
    pub inbox: Inbox,
    pub(super) clock: Clock,
    pub stop: CancellationToken,
    /// The simulated disk that holds the logs.
    pub(super) disk: SimDisk,
    spool_disk: Arc<DiskMonitor>,
    writer: LogWriter,
    image: MetadataImage,
    /// Makes topic ids unique.
    last_topic_number: u8,
    /// Makes the fetches of all contexts count as those of one connection.
    fetcher: Arc<Fetcher>,
}

/// Runs the request handlers against a real runtime, without connections.
pub struct Handlers(Context);

impl Handlers {
    pub fn new(handle: Handle) -> Self {
        let metrics = Arc::new(Metrics::new().unwrap());
        let spool = Spool::of(&handle, Arc::clone(&metrics));
        let (hook, registry) = Default::default();
        let shared = Shared::new(super::Options { handle, metrics, seed: 1, hook, registry, spool });
        Self(Context::new(Arc::new(shared), endpoint(), "/127.0.0.1".into(), CancellationToken::new()))
    }

    pub async fn handle(&self, request: Request, version: i16) -> Response {
        let context = Context { version, ..self.0.clone() };
        let work = if dispatch::needs_slot(request.api()) {
            dispatch::submit(&context, request, context.handle().reserve().await.unwrap())
        } else {
            dispatch::start(&context, request)
        };
        response_of(work).await
    }
}

/// The options of a fixture.
pub(super) struct Setup {
    pub(super) config: Config,
    pub(super) queued_max: usize,
    pub(super) session_slots: usize,
    pub(super) connections_max: usize,
    /// How many bytes at the end of the logs stay in memory.
    pub(super) tail_bytes: usize,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            config: Config::default(),
            queued_max: 100,
            session_slots: 10,
            connections_max: 1_000,
            tail_bytes: 1024 * 1024,
        }
    }
}

impl Fixture {
    pub fn new() -> Self {
        Self::with(Setup::default())
    }

    pub(crate) fn handle(&self) -> streamkeeper_node::Handle {
        self.shared.handle.clone()
    }

    pub(crate) fn metrics(&self) -> Arc<Metrics> {
        Arc::clone(&self.shared.metrics)
    }

    pub(super) fn with(setup: Setup) -> Self {
        let disk = SimDisk::new();
        let mut options = LogOptions::new(Arc::new(disk.clone()), "/logs".into());
        options.tail_bytes_max = setup.tail_bytes;
        let (writer, logs) = LogWriter::open(&options, Lsn(0), std::iter::empty(), &|_| DirStatus::Live).unwrap();
        let image = MetadataImage { cluster_id: "the-cluster".into(), node_id: 1, ..MetadataImage::default() };
        let clock = Clock::manual(START);
        let authorizer = setup.config.authorizer();
        let (handle, inbox) = mock::handle(setup.config, image.clone(), logs, clock.clone(), setup.queued_max);
        let metrics = Arc::new(Metrics::new().unwrap());
        let spool_disk =
            DiskMonitor::new(Arc::new(RealDisk::new()), std::env::temp_dir(), Some(0), Arc::clone(&metrics));
        let spool_disk = Arc::new(spool_disk);
        let shared = Shared {
            slow_listing: tokio::sync::Mutex::default(),
            spool: Spool::new(Some(Arc::clone(&spool_disk)), setup.connections_max, Arc::clone(&metrics)),
            authorizer,
            denial_log: super::authorization::DenialLog::default(),
            buckets: super::throttle::Buckets::new(handle.config()),
            read_pool: ReadPool::new(handle.memory()),
            offload: super::Offload::default(),
            handle,
            metrics,
            fetch_sessions: FetchSessionCache::new(setup.session_slots, 1),
            skipping_readers: crate::handlers::fetch::SkippingReaders::default(),
            share_fetch_locks: super::handlers::share::ShareFetchLocks::default(),
            produce_rules: RulesCache::default(),
            rejection_log: RejectionLog::default(),
            auth: super::AuthState::default(),
            hook: None,
            registry: Arc::default(),
        };
        Self {
            shared: Arc::new(shared),
            inbox,
            clock,
            stop: CancellationToken::new(),
            disk,
            spool_disk,
            writer,
            image,
            last_topic_number: 0,
            fetcher: Arc::default(),
        }
    }

    /// A fixture with this `memory.budget.bytes`.
    pub(super) fn with_budget(bytes: i64) -> Self {
        let mut setup = Setup::default();
        setup.config.memory_budget_bytes = Some(bytes);
        Self::with(setup)
    }

    pub fn spool(&self) -> Arc<Spool> {
        Arc::clone(&self.shared.spool)
    }

    /// Leaves the spool no disk space.
    pub fn fill_disk(&self) {
        self.spool_disk.set_min(Some(i64::MAX));
    }

    pub(super) fn pool(&self, purpose: Purpose) -> &Pool {
        self.shared.handle.memory().pool(purpose)
    }

    /// The bytes reserved in a pool.
    pub(super) fn used(&self, purpose: Purpose) -> usize {
        self.pool(purpose).usage().used
    }

    /// Creates a topic, or updates the configs and partition count of an existing one.
    pub(super) fn topic(&mut self, name: &str, partition_count: i32, configs: &[(&str, &str)]) -> TopicId {
        let id = if let Some(existing) = self.image.topic(name) {
            existing.id
        } else {
            self.last_topic_number += 1;
            TopicId::from_bytes([self.last_topic_number; 16])
        };
        let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect_map();
        let topic = TopicImage { id, name: name.into(), partition_count, configs: Arc::new(configs) };
        self.image.insert_topic(topic);
        self.inbox.publish(self.image.clone());
        id
    }

    /// Sets a dynamic broker config.
    pub(super) fn broker_config(&mut self, key: &str, value: &str) {
        Arc::make_mut(&mut self.image.broker_configs).insert(key.to_owned(), value.to_owned());
        self.inbox.publish(self.image.clone());
    }

    /// Deletes a topic in the same order as the runtime: first from the metadata, then the logs.
    pub(super) fn delete_topic(&mut self, name: &str) {
        let topic = self.image.remove_topic(name).unwrap();
        self.inbox.publish(self.image.clone());
        self.writer.delete_topic(topic.id);
    }

    /// Appends a batch with one record per value, all with `timestamp`. Returns its base offset.
    pub(super) fn append_at(&mut self, partition: TopicPartition, timestamp: i64, values: &[&str]) -> Offset {
        let base_offset = self.write(partition, timestamp, values);
        self.writer.publish(partition, self.writer.next_offset(partition));
        base_offset
    }

    /// Like `append_at`, but in a transaction that stays open.
    pub(super) fn append_open(&mut self, partition: TopicPartition, timestamp: i64, values: &[&str]) {
        let base_offset = self.write(partition, timestamp, values);
        self.shared.handle.logs().publish(partition, self.writer.next_offset(partition), base_offset);
    }

    pub(super) fn write(&mut self, partition: TopicPartition, timestamp: i64, values: &[&str]) -> Offset {
        let base_offset = self.writer.next_offset(partition);
        let batch = batch_at(base_offset, timestamp, values);
        let settings = SegmentSettings { segment_bytes: 1_000_000, segment_ms: i64::MAX, index_interval_bytes: 4096 };
        self.writer.append(partition, base_offset, &batch, &settings, self.clock.now()).unwrap();
        self.writer.write_buffers().unwrap();
        base_offset
    }

    pub(super) fn append(&mut self, partition: TopicPartition, values: &[&str]) -> Offset {
        self.append_at(partition, START.0, values)
    }

    /// Starts a new leader epoch for all partitions, as a broker restart does.
    pub(super) fn begin_leader_epoch(&mut self, epoch: i32, rollbacks: &[(TopicPartition, i32, Offset)]) {
        self.shared.handle.logs().begin_leader_epoch(epoch, rollbacks.iter().copied());
        self.image.leader_epoch = epoch;
        self.inbox.publish(self.image.clone());
    }

    pub(super) fn raise_log_start(&mut self, partition: TopicPartition, offset: i64) {
        self.writer.raise_log_start(partition, Offset(offset));
    }

    pub fn running(&self) -> crate::ServerState {
        crate::ServerState::Running(crate::Running {
            handle: self.handle(),
            metrics: self.metrics(),
            spool: self.spool(),
            loaded: streamkeeper_node::Loaded::default(),
            ready_after: std::time::Duration::ZERO,
            data_dir: std::path::PathBuf::new(),
            bootstrap: Arc::default(),
            upstream: None,
        })
    }

    /// The context for a request of this version.
    pub(super) fn context(&self, version: i16) -> Context {
        Context {
            shared: Arc::clone(&self.shared),
            endpoint: endpoint(),
            version,
            frame_bytes: 0,
            software_name: streamkeeper_protocol::StrBytes::default(),
            may_be_slow: false,
            window_bytes: usize::MAX,
            client_id: "test".into(),
            connection: streamkeeper_node::next_connection_id(),
            commit_habits: super::handlers::offset_commit::CommitHabits::default(),
            used_for: crate::connection_use::ConnectionUse::default(),
            share_connection: Arc::default(),
            last_lookup: Arc::default(),
            waiting_since: Arc::default(),
            fetcher: Arc::clone(&self.fetcher),
            client_host: "/127.0.0.1".into(),
            client_hash: 0,
            client_port: 0,
            principal: streamkeeper_base::types::Principal::default(),
            stop: self.stop.clone(),
            interrupt: None,
        }
    }

    /// Opens a connection.
    pub(super) fn connect(&self) -> (Client<DuplexStream>, JoinHandle<CloseReason>) {
        let (client_end, server_end) = tokio::io::duplex(PIPE_BYTES);
        let shared = Arc::clone(&self.shared);
        let stop = self.stop.child_token();
        let connection = Connection::new(server_end, shared, endpoint(), "/127.0.0.1".into(), stop);
        (Client::over(client_end), tokio::spawn(connection.run()))
    }

    /// Opens a connection that leaves the worker for long work, as those of a listener do.
    pub(super) fn connect_with_offload(&self) -> Client<DuplexStream> {
        let (client_end, server_end) = tokio::io::duplex(OFFLOAD_PIPE_BYTES);
        let stop = self.stop.child_token();
        let connection = Connection::new(server_end, Arc::clone(&self.shared), endpoint(), "/127.0.0.1".into(), stop);
        tokio::spawn(self.shared.offload.run(connection.run()));
        Client::over(client_end)
    }
}

impl crate::authentication::ClientStream for DuplexStream {
    fn socket(&self) -> Option<&tokio::net::TcpStream> {
        None
    }
}

impl Connection<DuplexStream> {
    /// A connection to a plaintext listener.
    pub(crate) fn new(
        stream: DuplexStream,
        shared: Arc<Shared>,
        endpoint: Arc<Endpoint>,
        host: Arc<str>,
        stop: CancellationToken,
    ) -> Self {
        Self::of(stream, Context::new(shared, endpoint, host, stop), None)
    }
}

/// The advertised address.
pub(super) fn endpoint() -> Arc<Endpoint> {
    Arc::new(Endpoint { host: "broker.example".into(), port: 9092 })
}

pub(super) fn partition(topic_id: TopicId, partition: i32) -> TopicPartition {
    TopicPartition { topic_id, partition }
}

/// A batch with one record per value, starting at `base_offset`.
pub(super) fn batch_at(base_offset: Offset, timestamp: i64, values: &[&str]) -> Bytes {
    let mut builder = BatchBuilder::new().at(base_offset, 0);
    for value in values {
        let record = NewRecord {
            timestamp: TimestampMs(timestamp),
            key: Some(b"k"),
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        builder.push(&record).unwrap();
    }
    builder.build().unwrap().freeze()
}

/// A batch with one record per value, as a producer sends it.
pub(super) fn batch(values: &[&str]) -> Bytes {
    batch_at(Offset(0), START.0, values)
}

/// Waits for a handler's outcome.
pub(super) async fn outcome_of<T: Into<Response> + 'static>(work: Work<T>) -> Outcome {
    let mut work = work.erase();
    std::future::poll_fn(|context| work.poll_outcome(context)).await
}

/// Waits for a handler's response.
pub(super) async fn response_of<T: Into<Response> + 'static>(work: Work<T>) -> Response {
    match outcome_of(work).await {
        Outcome::Response(response) | Outcome::LargeResponse(response, _) => response,
        other => panic!("expected a response, got {other:?}"),
    }
}

/// Spawns a mock runtime that replies to every input with `reply_to`.
pub(super) fn spawn_mock_runtime(
    mut inbox: Inbox,
    reply_to: impl Fn(&Input) -> Reply + Send + 'static,
) -> JoinHandle<()> {
    tokio::spawn(async move {
        loop {
            let submissions = inbox.next().await;
            if submissions.is_empty() {
                return;
            }
            for submission in submissions {
                let reply = reply_to(submission.input());
                submission.reply(Ok(reply));
            }
        }
    })
}

/// Lets all other tasks of a single-threaded test run until they block.
pub(super) async fn settle() {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
}
