//! Runs a fixture's tests against an external Kafka, which other jobs may share.
//!
//! The tests' clients connect through a [`proxy`], because nothing else tells the topics and groups that they create
//! from those of another job. [`claims`] decides which ones are the run's own, and [`cleanup`] deletes those.
//! [`transactions`] gives the run its own transactional ids, and [`senders`] cleans up after clients that have died.
//!
//! # Invariants
//!
//! - A topic is the run's own only if the cluster has confirmed that the run's request created it, and it is deleted by
//!   its id once that is known. The exception is an internal topic of one of the run's streams groups: the cluster
//!   creates it, so it only has to be missing when the group first names it.
//! - A group is deleted only if it did not exist before the run used it, and has no members or offsets of others.
//! - A transaction is aborted and a producer is fenced, only under one of the run's own transactional ids.
//! - A test cannot read, write or delete a topic or a group that is not the run's own.

mod claims;
mod cleanup;
mod proxy;
mod requests;
mod senders;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use streamkeeper_base::config::{ConfigError, NewTopic, read_properties};
use streamkeeper_base::types::{TopicId, random_seed};
use streamkeeper_client::admin::TopicPartition;
use streamkeeper_client::properties::with_java_names;
use streamkeeper_client::{Admin, AdminError, AdminOptions, Security};
use tokio_util::sync::CancellationToken;

use senders::{Application, Sender};

/// The timeout of each operation on the cluster, including retries.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long a reset waits for its groups to become empty. A session lasts 45 s by default.
const RESET_PATIENCE: Duration = Duration::from_secs(50);
/// The same at the end of the run. The fixture packages kill the process after 10 s.
const STOP_PATIENCE: Duration = Duration::from_secs(3);
const CONFIG_VARIABLE: &str = "STREAMKEEPER_KAFKA_CONFIG";

/// The external Kafka of a server.
#[derive(Clone, Debug)]
pub struct ExternalOptions {
    /// The cluster's bootstrap addresses.
    pub bootstrap: String,
    /// A fixture option that the cluster cannot follow. It makes all tests skip.
    pub unsupported: Option<String>,
}

/// Something in the cluster that belongs to someone else.
#[derive(Debug, thiserror::Error)]
pub enum Foreign {
    #[error("{}", name_is_taken("topic", .0))]
    Topic(String),
    #[error("{}", name_is_taken("group", .0))]
    Group(String),
}

fn name_is_taken(kind: &str, name: &str) -> String {
    format!(
        "{kind} {name} exists in the Kafka of STREAMKEEPER_KAFKA, and this run did not create it; use another name, \
         stop the fixture that has it (in a concurrent test or a cached Spring context), or delete the {kind} if it is a \
         leftover"
    )
}

#[derive(Debug, thiserror::Error)]
pub enum ExternalError {
    #[error(transparent)]
    Foreign(#[from] Foreign),
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error("{0}")]
    Failed(String),
}

/// One test run on the cluster.
pub struct ExternalKafka {
    pub(crate) options: ExternalOptions,
    initial_topics: Vec<NewTopic>,
    /// The fixture's `num.partitions`, which applies in place of the cluster's.
    partition_count: i32,
    /// Appended to each transactional id.
    id_suffix: String,
    /// Only forked.
    template: Admin,
    first_broker: String,
    /// Held while a topic or a group becomes the run's own, or ceases to be.
    turn: tokio::sync::Mutex<Admin>,
    state: Mutex<State>,
    /// The proxy's port for each application and broker address. The test's own clients have no application.
    ports: tokio::sync::Mutex<BTreeMap<(Option<u64>, String), u16>>,
    stop: CancellationToken,
}

#[derive(Default)]
struct State {
    /// The run's topics. An id is zero if it is unknown.
    topics: BTreeMap<String, TopicId>,
    /// The topics that the run has deleted. A broker may still list them for a moment.
    deleted_topics: BTreeMap<String, TopicId>,
    /// The run's groups, with the ids of the members that its clients have had.
    groups: BTreeMap<String, BTreeMap<String, Sender>>,
    /// The latest producer of each of the run's transactional ids, by the id in the cluster.
    producers: BTreeMap<String, Sender>,
    /// The open applications, by id.
    applications: BTreeMap<u64, Application>,
    /// The client ids and partitions that each open connection has fetched.
    fetches: BTreeMap<u64, BTreeSet<(String, TopicPartition)>>,
    /// Why the proxy first rejected a request of the current test.
    rejection: Option<String>,
    /// Cancelled to close the current test's connections.
    connections: CancellationToken,
}

/// Cleans up when it is dropped, unless the run has been stopped.
pub struct ExternalRun {
    pub kafka: Arc<ExternalKafka>,
    /// The proxy's address, which clients use in place of the cluster's.
    pub bootstrap: String,
}

impl ExternalRun {
    /// Connects to the cluster, starts the proxy and creates the initial topics.
    pub async fn start(
        options: ExternalOptions,
        initial_topics: Vec<NewTopic>,
        partition_count: i32,
    ) -> Result<Self, ExternalError> {
        if std::env::var_os("STREAMKEEPER_CHAOS_DIR").is_some() {
            let reason = "`streamkeeper chaos` cannot inject faults into it; unset STREAMKEEPER_KAFKA";
            return Err(ExternalError::Failed(reason.to_owned()));
        }
        let security = security().map_err(|reason| ExternalError::Failed(format!("{CONFIG_VARIABLE}: {reason}")))?;
        let admin_options = AdminOptions { timeout: TIMEOUT, ..AdminOptions::default() };
        let admin = Admin::connect_with(&[&options.bootstrap], admin_options, security).await?;
        let first_broker = admin.nodes().values().next().ok_or(AdminError::NoAddress)?.address();
        let kafka = Arc::new(ExternalKafka {
            initial_topics: if options.unsupported.is_none() { initial_topics } else { Vec::new() },
            options,
            partition_count,
            id_suffix: format!("-test-{:012x}", random_seed() >> 16),
            first_broker,
            template: admin.fork(),
            turn: admin.into(),
            state: Mutex::default(),
            ports: tokio::sync::Mutex::default(),
            stop: CancellationToken::new(),
        });
        let run = Self { bootstrap: proxy::bootstrap(&kafka, None).await?, kafka };
        if let Err(error) = run.kafka.reset().await {
            run.stop().await;
            return Err(error);
        }
        Ok(run)
    }

    /// Closes the proxy, and deletes the run's topics and groups.
    pub async fn stop(&self) {
        let mut admin = self.kafka.turn.lock().await;
        self.kafka.finish(&mut admin).await;
    }
}

impl Drop for ExternalRun {
    fn drop(&mut self) {
        if self.kafka.stop.is_cancelled() {
            return;
        }
        // This may block the only thread of the caller's runtime, so it cannot wait for a task that has the turn.
        let finish = || match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime.block_on(self.kafka.finish(&mut self.kafka.admin())),
            Err(error) => warn(&format!("cannot delete the tests' topics and groups: {error}")),
        };
        std::thread::scope(|scope| drop(scope.spawn(finish).join()));
    }
}

impl ExternalKafka {
    /// Returns a client with its own connections.
    pub(crate) fn admin(&self) -> Admin {
        self.template.fork()
    }

    /// Closes the clients' connections, deletes the run's topics and groups, and creates the initial topics.
    pub(crate) async fn reset(&self) -> Result<(), ExternalError> {
        let mut admin = self.turn.lock().await;
        let connections = std::mem::take(&mut self.state.lock().connections);
        connections.cancel();
        self.state.lock().rejection = None;
        self.delete_all(&mut admin, RESET_PATIENCE).await?;
        for topic in &self.initial_topics {
            self.create_in_turn(&mut admin, topic.clone()).await?;
        }
        Ok(())
    }

    async fn finish(&self, admin: &mut Admin) {
        self.stop.cancel();
        self.state.lock().connections.cancel();
        if let Err(error) = self.delete_all(admin, STOP_PATIENCE).await {
            warn(&error.to_string());
        }
    }

    /// Why a test with this need is skipped.
    pub fn skip_reason(&self, need: &str) -> String {
        let ExternalOptions { bootstrap, unsupported } = &self.options;
        let need = unsupported.as_deref().unwrap_or(need);
        format!("the test needs {need}, but STREAMKEEPER_KAFKA runs it against {bootstrap}")
    }

    /// The names of the run's topics, and those of its groups.
    pub(crate) fn names(&self) -> (Vec<String>, Vec<String>) {
        let state = self.state.lock();
        (state.topics.keys().cloned().collect(), state.groups.keys().cloned().collect())
    }

    /// Why the proxy has rejected a request of the current test, if it has.
    pub(crate) fn rejection(&self) -> Option<String> {
        self.state.lock().rejection.clone()
    }

    pub(crate) fn take_rejection(&self) -> Option<String> {
        self.state.lock().rejection.take()
    }

    /// Whether an open connection with this client id has fetched the partition.
    pub(crate) fn has_fetched(&self, client_id: &str, partition: &TopicPartition) -> bool {
        let fetch = (client_id.to_owned(), partition.clone());
        self.state.lock().fetches.values().any(|fetches| fetches.contains(&fetch))
    }
}

/// Reads the TLS and SASL settings from the client properties that [`CONFIG_VARIABLE`] names.
fn security() -> Result<Security, ConfigError> {
    let Some(path) = std::env::var(CONFIG_VARIABLE).ok().filter(|path| !path.is_empty()) else {
        return Ok(Security::default());
    };
    Security::from_properties(&with_java_names(read_properties(path)?))
}

/// Prints a warning. A Rust test usually has no subscriber for logs, and its harness hides the output of `eprintln!`.
pub(crate) fn warn(message: &str) {
    let line = format!("streamkeeper: {}\n", streamkeeper_base::types::printable::printable(message));
    let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
}
