//! The state shared by all parts of a simulation run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use streamkeeper_base::config::{Config, NewTopic};
use streamkeeper_base::types::{Rng, TimestampMs};
use streamkeeper_broker::testing::Handlers;
use streamkeeper_client::Client;
use streamkeeper_client::admin::creatable_topic;
use streamkeeper_node::stepped::start_in_tasks;
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::messages::CreateTopicsRequest;
use streamkeeper_protocol::{ApiKey, message};
use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::checker::Checker;

pub(super) const GROUP: &str = "counting";
pub(super) const TOPIC: &str = "words";
pub(super) const PARTITIONS: i32 = 6;
pub(super) const GATEWAYS: [&str; 2] = ["east", "west"];
pub(super) const BOOTSTRAP_PORT: u16 = 100;
const START: TimestampMs = TimestampMs(1_700_000_000_000);

pub(super) struct World {
    pub(super) clock: Clock,
    pub(super) cluster: Cluster,
    pub(super) checker: Mutex<Checker>,
    /// The gateways' listeners, by `host:port`.
    pub(super) ports: Mutex<BTreeMap<String, mpsc::Sender<DuplexStream>>>,
    /// Whether random faults are injected.
    pub(super) faults_enabled: AtomicBool,
    /// The release of the application that new members run. Each release has its own topology.
    pub(super) release: AtomicU64,
    rng: Mutex<Rng>,
    verbose: bool,
}

impl World {
    pub(super) async fn new(seed: u64, verbose: bool) -> Arc<Self> {
        Self::with_protocols(seed, verbose, "classic,consumer").await
    }

    /// `protocols` are the types of groups that the upstream cluster has.
    pub(super) async fn with_protocols(seed: u64, verbose: bool, protocols: &str) -> Arc<Self> {
        let clock = Clock::simulated(START);
        Arc::new(Self {
            cluster: Cluster::start(clock.clone(), seed, protocols).await,
            clock,
            checker: Mutex::default(),
            ports: Mutex::default(),
            faults_enabled: AtomicBool::new(false),
            release: AtomicU64::new(0),
            rng: Mutex::new(Rng::from_seed(seed)),
            verbose,
        })
    }

    pub(super) fn random_below(&self, bound: u64) -> u64 {
        self.rng.lock().below(bound)
    }

    /// Returns `true` with a probability of 1 in `times` while faults are enabled.
    pub(super) fn fault_one_in(&self, times: u64) -> bool {
        self.faults_enabled.load(Ordering::Relaxed) && self.random_below(times) == 0
    }

    pub(super) async fn pause_up_to(&self, ms: u64) {
        sleep(Duration::from_millis(self.random_below(ms))).await;
    }

    pub(super) fn log(&self, message: std::fmt::Arguments<'_>) {
        if self.verbose {
            println!("{:>7} {message}", self.clock.now().0 - START.0);
        }
    }

    /// Connects to a gateway.
    pub(super) fn connect(&self, host: &str, port: impl Into<i32>) -> Option<Client<DuplexStream>> {
        self.open(&format!("{host}:{}", port.into())).map(Client::over)
    }

    pub(super) fn open(&self, address: &str) -> Option<DuplexStream> {
        let (near, far) = duplex(64 * 1024);
        self.ports.lock().get(address)?.try_send(far).ok()?;
        Some(near)
    }
}

/// The state of the upstream cluster, which `cluster.rs` serves.
pub(super) struct Cluster {
    pub(super) handlers: Handlers,
    /// The id of the leader and coordinator, 0 or 1. Each broker's address is `cluster:ID`.
    pub(super) leader: AtomicI32,
    /// Each entry delays the next request of its API.
    pub(super) delays: Mutex<Vec<(ApiKey, Duration)>>,
    /// Whether group coordinators respond with `COORDINATOR_LOAD_IN_PROGRESS`.
    pub(super) is_loading: AtomicBool,
    /// An API to omit from `ApiVersions` responses.
    pub(super) unsupported_api: Mutex<Option<ApiKey>>,
}

impl Cluster {
    pub(super) async fn start(clock: Clock, seed: u64, protocols: &str) -> Self {
        let mut config = Config::default();
        config.set("group.coordinator.rebalance.protocols", protocols).unwrap().unwrap();
        let handlers = Handlers::new(start_in_tasks(config, clock, seed));
        let topic = NewTopic::new(TOPIC).partitions(PARTITIONS);
        handlers.handle(message!(CreateTopicsRequest { topics: vec![creatable_topic(&topic, 7)] }).into(), 7).await;
        Self {
            handlers,
            leader: AtomicI32::new(0),
            delays: Mutex::default(),
            is_loading: AtomicBool::new(false),
            unsupported_api: Mutex::default(),
        }
    }
}
