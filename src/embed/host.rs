//! Owns a server's listeners and its current runtime, and replaces the runtime on a restart, reset or snapshot restore.
//!
//! The listeners stay bound while the runtime is replaced. This keeps other processes from taking the ports, and
//! clients that connect in the meantime wait until the new runtime is ready.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use streamkeeper_base::config::{Address, Config, ConfigError};
use streamkeeper_base::types::{AccessImage, Authorizer, MetadataImage, ProducerId, TopicId, TopicName, random_seed};
use streamkeeper_broker::hook::Hook;
use streamkeeper_broker::spool::Spool;
use streamkeeper_broker::{ConnectionRegistry, KafkaListener, Running, ServerState};
use streamkeeper_console::Waiter;
use streamkeeper_coordinator::{ServerFailed, StartError};
use streamkeeper_http::ControlError;
use streamkeeper_node::backup::access::LocalAccess;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_node::metrics::Metrics;
use streamkeeper_node::{Handle, Input, OpenedRuntime, Options, PredecessorState, Runtime};
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::messages::InitProducerIdRequest;
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::coordinator::Assignors;
use streamkeeper_state::{RequestContext, transactions};
use streamkeeper_testkit::faults::Faults;
use streamkeeper_testkit::faults::chaos::{Chaos, Downtime};
use tokio::sync::{Mutex, RwLock, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::initial::{Initial, InitialChanges};
use super::location::DataLocation;
use super::snapshots::{Snapshot, Snapshots};

/// The maximum number of old runtimes that may still be shutting down in the background.
const STOPPING_MAX: usize = 4;
/// The maximum number of remembered topic ids. Above this limit, a reset first forgets all ids from earlier resets.
const TOPIC_IDS_MAX: usize = 10_000;

type TopicIds = BTreeMap<TopicName, TopicId>;

/// The configuration and state that all successive runtimes of a server share.
pub(super) struct HostOptions {
    pub(super) config: Config,
    pub(super) initial: Initial,
    pub(super) assignors: Assignors,
    pub(super) clock: Clock,
    pub(super) seed: u64,
    pub(super) faults: Arc<Faults>,
    /// The chaos that starts with the server and after each reset.
    pub(super) chaos: Option<Chaos>,
    pub(super) registry: Arc<ConnectionRegistry>,
    /// Locked for writing while the runtime is replaced, so that a restart cannot interrupt a fixture operation or a
    /// request to the schema registry.
    pub(super) replacement: Arc<RwLock<()>>,
    /// `None` if there is no HTTP listener.
    pub(super) backup_access: Option<LocalAccess>,
}

/// How a runtime is shut down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shutdown {
    /// Completes in-flight requests and writes a checkpoint.
    Graceful,
    /// Stops immediately. Anything that is not yet durable is lost.
    Crash,
}

/// The state behind a running `Server`.
pub(super) struct Host {
    options: HostOptions,
    state: watch::Sender<ServerState>,
    /// Cancelled when the server stops or the host is dropped.
    stop: CancellationToken,
    #[allow(dead_code, reason = "held only for its Drop impl")]
    stop_on_drop: DropGuard,
    /// The number of runtimes started so far.
    start_count: AtomicU64,
    /// Locked for the duration of each control operation. `None` once the server has stopped.
    active: Mutex<Option<ActiveServer>>,
    snapshots: Snapshots,
    /// The ids of topics that resets have deleted. A re-created topic gets its old id back, because some clients, such
    /// as franz-go, never accept a new id for a known topic name.
    topic_ids: Mutex<TopicIds>,
}

/// State that clients may still hold from a runtime whose data was discarded.
struct Predecessor {
    state: PredecessorState,
    /// Empty when restoring a snapshot, because the snapshot may record the deletion of a topic with one of these ids.
    topic_ids: TopicIds,
}

/// The listeners, connections and runtime of a server that has not stopped.
struct ActiveServer {
    listeners: Arc<[KafkaListener]>,
    connections: Connections,
    instance: Instance,
    /// Old runtimes that are still shutting down.
    stopping: JoinSet<()>,
}

/// The task that accepts and serves client connections.
struct Connections {
    /// Dropping this closes the connections.
    serving: DropGuard,
    task: JoinHandle<()>,
}

/// A runtime and its data directory.
struct Instance {
    runtime: Runtime,
    /// Declared after `runtime`, so that a temporary directory is deleted only after the runtime is dropped.
    dir: Arc<DataLocation>,
}

impl Host {
    /// Starts the first runtime. Changes of the server's state are published on `state`.
    pub(super) async fn start(
        options: HostOptions,
        dir: DataLocation,
        listeners: Arc<[KafkaListener]>,
        state: watch::Sender<ServerState>,
        stop: CancellationToken,
    ) -> Result<Self, StartError> {
        let stop_on_drop = stop.clone().drop_guard();
        let host = Self {
            options,
            state,
            stop,
            stop_on_drop,
            start_count: AtomicU64::new(0),
            active: Mutex::new(None),
            snapshots: Snapshots::default(),
            topic_ids: Mutex::default(),
        };
        host.faults().chaos.reset(host.options.chaos.clone());
        let active = host.start_runtime(Arc::new(dir), listeners, JoinSet::new(), None).await?;
        *host.active.lock().await = Some(active);
        Ok(host)
    }

    /// The clock that all runtimes share.
    pub(super) fn clock(&self) -> &Clock {
        &self.options.clock
    }

    pub(super) fn faults(&self) -> &Faults {
        &self.options.faults
    }

    fn hook(&self) -> Arc<dyn Hook> {
        Arc::<Faults>::clone(&self.options.faults)
    }

    /// See [`Faults::end_observation`].
    pub(super) fn end_observation(&self) {
        let running = self.running().ok();
        self.faults().end_observation(running.as_ref().map(|running| &running.handle));
    }

    pub(super) fn registry(&self) -> &ConnectionRegistry {
        &self.options.registry
    }

    /// Subscribes to changes of the server's state.
    pub(super) fn state(&self) -> watch::Receiver<ServerState> {
        self.state.subscribe()
    }

    /// The current runtime, or an error if none is running.
    pub(super) fn running(&self) -> Result<Running, ControlError> {
        let running = self.state.borrow().running().cloned();
        running.ok_or_else(|| stopped_error().into())
    }

    /// Creates a waiter that fails after `timeout` or when the server stops.
    pub(super) fn waiter(&self, timeout: Duration) -> Waiter {
        Waiter {
            state: self.state(),
            stop: self.stop.clone(),
            timeout,
            connections: Arc::clone(&self.options.registry),
            faults: Some(Arc::<Faults>::clone(&self.options.faults)),
        }
    }

    /// Stops accepting connections, and closes the existing ones once their in-flight requests complete.
    pub(super) fn close(&self) {
        self.stop.cancel();
    }

    /// Stops the server and writes a final checkpoint.
    pub(super) async fn stop(&self) -> Result<(), ServerFailed> {
        self.close();
        let active = self.active.lock().await.take();
        let Some(active) = active else { return Ok(()) };
        drop(active.listeners);
        active.connections.shut_down(Shutdown::Graceful).await;
        let (dir, outcome) = active.instance.shut_down(Shutdown::Graceful).await;
        // Replacing the state closes the segments that readers have opened. It must happen before `dir` is dropped,
        // because Windows may fail to delete a directory that has open files.
        self.state.send_replace(ServerState::Loading);
        drop(dir);
        // Wait for the old runtimes, so that their temporary directories are deleted.
        active.stopping.join_all().await;
        outcome.inspect(|()| tracing::info!("server stopped"))
    }

    /// Shuts down the runtime and starts a new one on the same data. Connections are rejected for `downtime` in
    /// between.
    pub(super) async fn restart(&self, mode: Shutdown, downtime: Duration) -> Result<(), StartError> {
        tracing::info!(?mode, "restarting the server");
        self.replace_runtime(mode, async |instance, listeners, _| {
            // Ignore a write failure. The lost data was never acknowledged, and the new runtime may succeed.
            let (dir, _) = instance.shut_down(mode).await;
            if !downtime.is_zero() {
                let hook = self.hook();
                let rejecting =
                    self.stop.run_until_cancelled(streamkeeper_broker::reject_connections(listeners, Some(&hook)));
                let _ = tokio::time::timeout(downtime, rejecting).await;
            }
            Ok((dir, None))
        })
        .await
    }

    /// Crashes the runtime and starts a new one on the same data after `downtime`.
    pub(super) async fn fail_over(&self, downtime: Downtime) -> Result<(), StartError> {
        tracing::info!("crashing and restarting the server");
        self.replace_runtime(Shutdown::Crash, async |instance, listeners, _| {
            let (dir, _) = instance.shut_down(Shutdown::Crash).await;
            if downtime.refuses {
                let hook = self.hook();
                let refusing = streamkeeper_broker::refuse_connections(listeners, Some(&hook), downtime.length);
                let reopened = self.stop.run_until_cancelled(refusing).await.transpose();
                reopened.map_err(|error| StartError::Internal(format!("cannot listen again: {error}")))?;
            } else {
                self.stop.run_until_cancelled(tokio::time::sleep(downtime.length)).await;
            }
            Ok((dir, None))
        })
        .await
    }

    /// Replaces the runtime with one that has no data, clears injected faults and returns chaos to its initial state.
    pub(super) async fn reset(&self) -> Result<(), StartError> {
        tracing::info!("resetting the server and deleting all data");
        self.options.faults.discard();
        self.faults().chaos.pause().await;
        self.replace_data(None).await?;
        self.faults().chaos.reset(self.options.chaos.clone());
        Ok(())
    }

    /// Copies the data directory into a snapshot. Commits are paused during the copy.
    pub(super) async fn take_snapshot(&self, name: &str) -> Result<(), ControlError> {
        self.snapshots.check(name)?;
        let active = self.active.lock().await;
        let Some(ActiveServer { instance, .. }) = &*active else { return Err(stopped_error().into()) };
        let data_dir = instance.dir.path().to_owned();
        let shift = self.options.clock.shift();
        let paused = instance.runtime.handle().pause().await?;
        let snapshot =
            instance.runtime.handle().with_store(move |store| Snapshot::take(&data_dir, store, shift)).await?;
        drop(paused);
        self.snapshots.insert(name, snapshot?);
        Ok(())
    }

    /// Replaces the runtime with one that starts from a snapshot.
    pub(super) async fn restore_snapshot(&self, name: &str) -> Result<(), ControlError> {
        let snapshot = self.snapshots.find(name)?;
        tracing::info!(name, "restoring a snapshot");
        Ok(self.replace_data(Some(snapshot)).await?)
    }

    pub(super) fn delete_snapshot(&self, name: &str) -> Result<(), ControlError> {
        self.snapshots.remove(name)
    }

    /// Replaces the runtime with one that starts from `snapshot`, or from no data if `snapshot` is `None`.
    async fn replace_data(&self, snapshot: Option<Arc<Snapshot>>) -> Result<(), StartError> {
        let shift = snapshot.as_ref().map(|snapshot| snapshot.shift).unwrap_or_default();
        let old_dir = self.active.lock().await.as_ref().map(|active| Arc::clone(&active.instance.dir));
        let old_dir = old_dir.ok_or_else(stopped_error)?;
        let is_temporary = old_dir.is_temporary();
        let is_reset = snapshot.is_none();
        let recreate = move || old_dir.recreate(snapshot.as_ref().map(|snapshot| snapshot.path()));
        // A temporary directory is re-created before the shutdown, so that the server keeps running if the disk is
        // full. A persistent directory is replaced in place, which has to wait until after the shutdown.
        let new_temporary_dir = if is_temporary { Some(blocking(recreate.clone()).await?) } else { None };
        self.end_observation();
        self.replace_runtime(Shutdown::Crash, async |instance, _, stopping| {
            let state = Self::predecessor_state(instance.runtime.handle()).await;
            let image = instance.runtime.handle().image();
            let topic_ids = if is_reset { self.remember_topic_ids(&image).await } else { TopicIds::new() };
            let shutdown = instance.shut_down(Shutdown::Crash);
            let dir = if let Some(temporary_dir) = new_temporary_dir {
                // Shut down the old runtime in the background.
                while stopping.len() >= STOPPING_MAX {
                    stopping.join_next().await;
                }
                stopping.spawn(async { drop(shutdown.await) });
                temporary_dir
            } else {
                drop(shutdown.await);
                blocking(recreate).await?
            };
            self.options.clock.set_shift(shift);
            self.faults().observer.clear();
            Ok((Arc::new(dir), Some(Predecessor { state, topic_ids })))
        })
        .await
    }

    /// Advances the clock and waits until everything that became due has happened.
    pub(super) async fn advance(&self, by: Duration) -> Result<(), StartError> {
        let active = self.active.lock().await;
        let Some(server) = &*active else { return Err(stopped_error()) };
        self.options.clock.advance(by);
        server.instance.runtime.handle().catch_up().await.map_err(|error| StartError::Internal(error.to_string()))
    }

    /// Remembers the topic ids in `image`, and returns all remembered ids.
    async fn remember_topic_ids(&self, image: &MetadataImage) -> TopicIds {
        let mut ids = self.topic_ids.lock().await;
        if ids.len() > TOPIC_IDS_MAX {
            ids.clear();
        }
        ids.extend(image.topics.values().map(|topic| (topic.name.clone(), topic.id)));
        ids.clone()
    }

    /// Captures the leader epoch, producer ids and schemas that clients may have seen from the outgoing runtime.
    async fn predecessor_state(handle: &Handle) -> PredecessorState {
        // Allocate a producer id to learn the first unused one. A failed runtime does not reply, and the successor then
        // relies on the clock, as every startup does.
        let producer_ids_below = ProducerId(allocate_producer_id(handle).await.unwrap_or(0));
        PredecessorState { leader_epoch: handle.image().leader_epoch, producer_ids_below, registry: handle.registry() }
    }

    /// Replaces the runtime with a successor.
    ///
    /// `change` shuts down the old runtime, either directly or in the background. It returns the successor's data
    /// directory, plus the predecessor's state if the old data was discarded. If `change` fails or the successor cannot
    /// start, the server stays stopped.
    async fn replace_runtime(
        &self,
        mode: Shutdown,
        change: impl AsyncFnOnce(
            Instance,
            &[KafkaListener],
            &mut JoinSet<()>,
        ) -> Result<(Arc<DataLocation>, Option<Predecessor>), StartError>,
    ) -> Result<(), StartError> {
        let mut slot = self.active.lock().await;
        let Some(ActiveServer { listeners, connections, instance, mut stopping }) = slot.take() else {
            return Err(stopped_error());
        };
        let _replacing = self.options.replacement.write().await;
        self.state.send_replace(ServerState::Loading);
        connections.shut_down(mode).await;
        let started = match change(instance, &listeners, &mut stopping).await {
            Ok((dir, predecessor)) => self.start_runtime(dir, listeners, stopping, predecessor).await,
            Err(error) => Err(error),
        };
        if let Err(error) = &started {
            self.state.send_replace(ServerState::ReloadFailed(error.to_string()));
        }
        *slot = Some(started?);
        Ok(())
    }

    /// Fails if the server must not run on this data. Changes nothing in the data directory.
    async fn check_data(
        &self,
        dir: &DataLocation,
        listeners: &[KafkaListener],
        metrics: &Metrics,
        config: &Config,
        image: &Arc<MetadataImage>,
        access: &AccessImage,
    ) -> Result<InitialChanges<'_>, StartError> {
        streamkeeper_broker::authentication::apply_stored(listeners, image, metrics).await?;
        check_acls_are_enforced(config, access)?;
        self.options.initial.changes(dir, config, image, access, listeners)
    }

    async fn start_runtime(
        &self,
        dir: Arc<DataLocation>,
        listeners: Arc<[KafkaListener]>,
        stopping: JoinSet<()>,
        predecessor: Option<Predecessor>,
    ) -> Result<ActiveServer, StartError> {
        let started = now();
        let metrics = Arc::new(Metrics::new().map_err(|error| StartError::Internal(error.to_string()))?);
        // Use a different seed for each runtime, so that a new topic never gets an id that clients know from another
        // topic.
        let seed = self.options.seed.wrapping_add(self.start_count.fetch_add(1, Ordering::Relaxed));
        let data_dir = dir.path().to_owned();
        let mut config = self.options.config.clone();
        let full_path = std::path::absolute(&data_dir).unwrap_or_else(|_| data_dir.clone());
        config.report_in_use("log.dirs", full_path.display().to_string());
        let options = Options {
            data_dir: data_dir.clone(),
            durability: dir.durability(&self.options.config),
            config: Arc::new(config),
            clock: self.options.clock.clone(),
            seed,
            metrics: Arc::clone(&metrics),
            assignors: self.options.assignors.clone(),
        };
        let opened = blocking(move || Ok(Box::new(OpenedRuntime::open(&options)?))).await?;
        let checked =
            self.check_data(&dir, &listeners, &metrics, &opened.config(), &opened.image(), &opened.access()).await;
        let changes = match checked {
            Ok(changes) => changes,
            Err(error) => {
                let _ = run_blocking(move || opened.reject()).await;
                return Err(error);
            }
        };
        let state = predecessor.as_ref().map(|predecessor| predecessor.state.clone());
        let mut opened = blocking(move || Ok(opened.accept(state)?)).await?;
        LocalAccess::publish(self.options.backup_access.as_ref(), &data_dir);
        opened.reuse_topic_ids(predecessor.map(|predecessor| predecessor.topic_ids).unwrap_or_default());
        let instance = Instance { runtime: opened.start(), dir };
        let handle = instance.runtime.handle().clone();
        let loaded = instance.runtime.loaded();
        self.options.initial.apply(changes, &handle, &instance.dir).await?;
        let ready_after = started.elapsed();
        metrics.record_load(ready_after.as_secs_f64(), loaded.records);

        let serving = self.stop.child_token();
        let spool = Spool::of(&handle, Arc::clone(&metrics));
        let server_options = streamkeeper_broker::Options {
            handle: handle.clone(),
            metrics: Arc::clone(&metrics),
            seed: seed ^ random_seed(),
            hook: Some(self.hook()),
            registry: Arc::clone(&self.options.registry),
            spool: Arc::clone(&spool),
        };
        log_start(&listeners, &handle.image(), &data_dir, loaded.groups);
        let task = tokio::spawn(streamkeeper_broker::serve(Arc::clone(&listeners), server_options, serving.clone()));
        let bootstrap = listeners.first().map(advertised_address).unwrap_or_default().into();
        // Publish the state here and not in a task, so that the server is ready when the caller returns.
        self.state.send_replace(ServerState::Running(Running {
            handle,
            metrics,
            spool,
            loaded,
            ready_after,
            data_dir,
            bootstrap,
            upstream: None,
        }));
        Ok(ActiveServer {
            listeners,
            connections: Connections { serving: serving.drop_guard(), task },
            instance,
            stopping,
        })
    }
}

impl Connections {
    async fn shut_down(self, mode: Shutdown) {
        if mode == Shutdown::Crash {
            self.task.abort();
        }
        drop(self.serving);
        // If the task panicked, the panic has already been reported.
        let _ = self.task.await;
    }
}

impl Instance {
    /// Shuts down the runtime and returns its data directory.
    async fn shut_down(self, mode: Shutdown) -> (Arc<DataLocation>, Result<(), ServerFailed>) {
        let Self { runtime, dir } = self;
        let outcome = match mode {
            Shutdown::Graceful => runtime.stop().await.map_err(|failure| ServerFailed(failure.to_string())),
            Shutdown::Crash => {
                runtime.crash().await;
                Ok(())
            }
        };
        (dir, outcome)
    }
}

/// Fails if the data has ACLs, and the authorizer is neither on nor turned off on purpose.
fn check_acls_are_enforced(config: &Config, access: &AccessImage) -> Result<(), ConfigError> {
    let count: usize = access.acls.counts().sum();
    if count == 0 || config.has_authorizer() {
        return Ok(());
    }
    if config.disables_authorizer() {
        tracing::warn!(count, "the stored ACLs are not enforced, because authorizer.class.name is empty");
        return Ok(());
    }
    let text = "the data directory has ACLs, but without an authorizer all clients have full access; set \
                authorizer.class.name=StandardAuthorizer and super.users to enforce them, or set \
                authorizer.class.name to the empty value to ignore them";
    Err(ConfigError::new("authorizer.class.name", text))
}

/// Returns `None` if the runtime does not reply.
async fn allocate_producer_id(handle: &Handle) -> Option<i64> {
    let request = message!(InitProducerIdRequest { transactional_id: None, transaction_timeout_ms: 0 });
    let context = |to| RequestContext {
        to,
        version: 4,
        client_id: "".into(),
        client_host: "".into(),
        authorizer: Authorizer::default(),
        connection: None,
        principal: None,
        may_reset_offsets: false,
        request,
    };
    let slot = handle.reserve().await.ok()?;
    let reply = slot.submit(|to| Input::Transactions(transactions::Input::InitProducerId(context(to)))).await;
    match reply {
        Ok(Response::InitProducerId(response)) => Some(response.producer_id),
        _ => None,
    }
}

fn log_start(bound: &[KafkaListener], image: &MetadataImage, data_dir: &Path, groups: usize) {
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        listeners = bound.iter().map(advertised_address).collect::<Vec<_>>().join(","),
        ?data_dir,
        cluster_id = image.cluster_id.as_str(),
        leader_epoch = image.leader_epoch,
        topics = image.topics.len(),
        groups,
        "server started"
    );
}

fn advertised_address(listener: &KafkaListener) -> String {
    Address { host: listener.endpoint.host.to_string(), port: listener.endpoint.port }.to_string()
}

/// Runs `work` on the blocking thread pool.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StartError> + Send + 'static,
) -> Result<T, StartError> {
    let result = run_blocking(work).await;
    result.map_err(|error| StartError::Internal(error.to_string()))?
}

fn stopped_error() -> StartError {
    StartError::Internal("the server has stopped".to_owned())
}

#[allow(clippy::disallowed_methods, reason = "only measures the startup time and does not affect behavior")]
fn now() -> Instant {
    Instant::now()
}
