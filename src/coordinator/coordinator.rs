//! An embedded group coordinator that is called directly, without a network.

use std::collections::BTreeSet;
use std::ops::{Deref, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{ErrorCode, TopicId, random_seed};
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use streamkeeper_protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper_protocol::messages::{CreatePartitionsRequest, CreateTopicsRequest};
use streamkeeper_protocol::tags::Protection;
use streamkeeper_runtime::blocking::run_blocking;
use streamkeeper_runtime::close_notice::CloseNotice;
use streamkeeper_runtime::metrics::{Collector, Metrics};
use streamkeeper_runtime::standalone::{HostOffsets, Standalone};
use streamkeeper_runtime::{Durability, Handle, Input, Options, Runtime};
use streamkeeper_state::coordinator::streams::assignor::TaskAssignor;
use streamkeeper_state::coordinator::{self, Assignors};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{Caller, CoordinatorError, GroupWatch, ServerFailed, StartError};

/// A group coordinator that stores its state in a data directory.
///
/// It has the request methods of a [`Caller`], for a host that does not tell its clients apart.
///
/// ```
/// use streamkeeper_coordinator::protocol::{message, messages::StreamsGroupDescribeRequest};
/// use streamkeeper_coordinator::{Config, Coordinator};
///
/// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
/// let dir = tempfile::tempdir().unwrap();
/// let coordinator = Coordinator::open(dir.path(), Config::default()).await.unwrap();
/// let request = message!(StreamsGroupDescribeRequest { group_ids: vec!["orders".into()] });
/// let response = coordinator.streams_group_describe(request).await.unwrap();
/// assert_eq!(response.groups[0].error_code, 69); // GROUP_ID_NOT_FOUND
/// coordinator.close().await.unwrap();
/// # });
/// ```
pub struct Coordinator {
    runtime: Runtime<Standalone>,
    metrics: Arc<Metrics>,
    caller: Caller,
    _close_guard: DropGuard,
}

/// What a coordinator shares with its callers.
pub(crate) struct Shared {
    pub(crate) handle: Handle<Standalone>,
    /// The group and client id of each [`Member`](crate::Member).
    pub(crate) members: Mutex<BTreeSet<(String, Arc<str>)>>,
    closed: CancellationToken,
    /// The runtime that opened the coordinator. A host may connect its callers on other threads.
    runtime: tokio::runtime::Handle,
}

impl Shared {
    /// Submits `input` when the result is dropped.
    pub(crate) fn notice(&self, input: coordinator::Input) -> CloseNotice<Standalone> {
        let _entered = self.runtime.enter();
        CloseNotice::new(&self.handle, &self.closed, || Input::Coordinator(input))
    }
}

/// A topic that the coordinator knows.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Topic {
    /// The name.
    pub name: String,
    /// The id by which consumer groups refer to the topic.
    pub id: TopicId,
    /// The number of partitions.
    pub partitions: i32,
}

/// The options of a [`Coordinator`].
#[must_use]
pub struct CoordinatorBuilder {
    dir: PathBuf,
    config: Config,
    assignors: Vec<Arc<dyn TaskAssignor>>,
    clock: Clock,
    offsets: Option<HostOffsets>,
}

impl CoordinatorBuilder {
    /// Sets the settings, which have Kafka's names and defaults.
    pub fn config(self, config: Config) -> Self {
        Self { config, ..self }
    }

    /// Registers a custom task assignor for use in `group.streams.assignors`.
    pub fn assignor(mut self, assignor: Arc<dyn TaskAssignor>) -> Self {
        self.assignors.push(assignor);
        self
    }

    /// Replaces the system clock. Sessions and offsets then expire by this clock, such as a [`Clock::manual`] in a test.
    pub fn clock(self, clock: Clock) -> Self {
        Self { clock, ..self }
    }

    /// Supplies the range of offsets that a partition of one of the host's topics holds.
    ///
    /// Streams groups use it to judge a changed topology, and to place tasks with state. Without it, every topic counts as
    /// holding records. All requests wait while it runs, so it must not block.
    pub fn offsets(self, offsets: impl Fn(&str, i32) -> Range<i64> + Send + Sync + 'static) -> Self {
        Self { offsets: Some(Arc::new(offsets)), ..self }
    }

    /// Opens the coordinator, and creates its directory if that does not exist.
    ///
    /// # Errors
    /// Returns a [`StartError`] if the directory is in use, corrupt, not writable or in a newer format, or if the
    /// settings contradict each other or refer to an unknown assignor. The directory is left unchanged.
    pub async fn open(self) -> Result<Coordinator, StartError> {
        let Self { dir, mut config, assignors, clock, offsets } = self;
        let assignors = assignors.into_iter().collect::<Assignors>();
        config.fit_defaults_to_choices()?;
        assignors.claim_names(&mut config);
        assignors.check(&config).map_err(StartError::Assignor)?;
        let metrics = Arc::new(Metrics::new().map_err(|error| StartError::Internal(error.to_string()))?);
        let options = Options {
            data_dir: dir,
            durability: Durability::configured(&config),
            config: Arc::new(config),
            clock,
            seed: random_seed(),
            metrics: Arc::clone(&metrics),
            assignors,
        };
        let loaded = run_blocking(move || Standalone::load(&options, offsets)).await;
        let loaded = loaded.map_err(|error| StartError::Internal(error.to_string()))??;

        let runtime = loaded.start();
        let closed = CancellationToken::new();
        let shared = Shared {
            handle: runtime.handle().clone(),
            members: Mutex::default(),
            closed: closed.clone(),
            runtime: tokio::runtime::Handle::current(),
        };
        let caller = Caller::permanent(Arc::new(shared));
        Ok(Coordinator { runtime, metrics, caller, _close_guard: closed.drop_guard() })
    }
}

impl Coordinator {
    /// Begins to configure a coordinator on a data directory.
    pub fn builder(dir: impl AsRef<Path>) -> CoordinatorBuilder {
        CoordinatorBuilder {
            dir: dir.as_ref().to_owned(),
            config: Config::default(),
            assignors: Vec::new(),
            clock: Clock::system(),
            offsets: None,
        }
    }

    /// Opens a coordinator on a data directory, with these settings.
    ///
    /// # Errors
    /// See [`CoordinatorBuilder::open`].
    pub async fn open(dir: impl AsRef<Path>, config: Config) -> Result<Self, StartError> {
        Self::open_with(dir, config, []).await
    }

    /// Like [`Coordinator::open`], but also registers custom task assignors for use in `group.streams.assignors`.
    ///
    /// # Errors
    /// See [`CoordinatorBuilder::open`].
    pub async fn open_with(
        dir: impl AsRef<Path>,
        config: Config,
        assignors: impl IntoIterator<Item = Arc<dyn TaskAssignor>>,
    ) -> Result<Self, StartError> {
        assignors.into_iter().fold(Self::builder(dir).config(config), CoordinatorBuilder::assignor).open().await
    }

    /// Returns the caller for one client of the host.
    pub fn connect(&self, client_id: &str, client_host: &str) -> Caller {
        Caller::connect(Arc::clone(&self.caller.shared), client_id, client_host)
    }

    /// Creates a topic, or adds partitions until it has at least this many. Its groups then rebalance.
    ///
    /// # Errors
    /// [`CoordinatorError::Rejected`] if the name is invalid, or the number is not positive.
    pub async fn ensure_topic(&self, name: &str, partitions: i32) -> Result<(), CoordinatorError> {
        // In a request, -1 selects the default.
        let partitions = partitions.max(0);
        let topic = message!(CreatableTopic { name: name.into(), num_partitions: partitions, replication_factor: 1 });
        for created in self.create_topics(message!(CreateTopicsRequest { topics: vec![topic] })).await?.topics {
            if created.error_code != ErrorCode::TopicAlreadyExists.code() {
                return CoordinatorError::check(created.error_code, created.error_message);
            }
        }

        let topic = message!(CreatePartitionsTopic { name: name.into(), count: partitions, assignments: None });
        let count = || self.runtime.handle().image().topic(name).map_or(0, |topic| topic.partition_count);
        // The host's topic has grown already.
        let unknown_tagged_fields = Protection::Forced.fields(true);
        let request =
            message!(CreatePartitionsRequest { topics: vec![topic], unknown_tagged_fields: unknown_tagged_fields });
        let grown = self.create_partitions(request).await?;
        let mut results = grown.results.into_iter().filter(|_| !(1..=count()).contains(&partitions));
        results.try_for_each(|result| CoordinatorError::check(result.error_code, result.error_message))
    }

    /// All topics, including the changelog and repartition topics that streams groups have requested.
    pub fn topics(&self) -> Vec<Topic> {
        let image = self.runtime.handle().image();
        let topics = image.topics.values();
        topics.map(|it| Topic { name: it.name.to_string(), id: it.id, partitions: it.partition_count }).collect()
    }

    /// Reports a group's changes from now on. The group need not exist yet.
    #[expect(clippy::missing_panics_doc, reason = "a started coordinator has a history")]
    pub fn watch(&self, group: &str) -> GroupWatch {
        let events = self.runtime.handle().history().expect("a data directory has a history").subscribe();
        GroupWatch { group: group.to_owned(), events, closed: self.caller.shared.closed.clone() }
    }

    /// Returns the metrics in Prometheus's text format, such as the number of streams groups in each state.
    #[expect(clippy::missing_panics_doc, reason = "only invalid metric definitions can fail")]
    pub fn metrics(&self) -> String {
        self.metrics.text().expect("the metrics are valid")
    }

    /// Returns a collector for your own `Registry` of the crate `prometheus` 0.14.
    ///
    /// It has the [metrics](Self::metrics) except those of the whole process, such as `process_cpu_seconds_total`,
    /// which your registry may already have. Metrics that are `untyped` in the text are gauges here.
    ///
    /// A registry holds the metrics of one coordinator. To replace a coordinator, first pass its collector to
    /// `Registry::unregister`.
    ///
    /// ```
    /// use prometheus::{Registry, TextEncoder};
    /// use streamkeeper_coordinator::{Config, Coordinator};
    ///
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// let dir = tempfile::tempdir().unwrap();
    /// let coordinator = Coordinator::open(dir.path(), Config::default()).await.unwrap();
    /// let registry = Registry::new();
    /// registry.register(coordinator.metrics_collector()).unwrap();
    ///
    /// let text = TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
    /// assert!(text.contains(r#"streams_group_count{state="stable"} 0"#));
    ///
    /// registry.unregister(coordinator.metrics_collector()).unwrap();
    /// coordinator.close().await.unwrap();
    /// # });
    /// ```
    pub fn metrics_collector(&self) -> Box<dyn Collector> {
        self.metrics.collector()
    }

    /// Writes a final checkpoint and shuts down the coordinator. Its directory can then be opened again at once.
    ///
    /// # Errors
    /// Returns [`ServerFailed`] if a write has failed.
    pub async fn close(self) -> Result<(), ServerFailed> {
        self.runtime.stop().await.map_err(|failure| ServerFailed(failure.to_string()))
    }
}

impl Deref for Coordinator {
    type Target = Caller;

    fn deref(&self) -> &Caller {
        &self.caller
    }
}
