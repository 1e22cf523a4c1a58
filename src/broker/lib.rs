//! The Kafka protocol server: listeners, connections, authentication (TLS and SASL), authorization (ACLs), quotas and
//! request handlers.
//!
//! A connection reads frames, passes each request to its handler ([`dispatch`]) and writes the responses in request
//! order. Requests that change state, or that query groups, offsets or transactions, go to the runtime
//! ([`streamkeeper_node`]), which replies once the result is durable. Records and metadata are read directly from the logs
//! and the metadata image. A step that takes long ([`cost`]) runs on a blocking thread ([`offload`]).
//!
//! # Invariants
//!
//! - A connection has a bounded number of requests in flight, and starts none after a pending fetch or parked request.
//! - A connection waits for request memory only while it has nothing in flight, so it never waits for itself.
//! - Whatever counts against a limit (memory, connections, the partitions of fetch sessions) is released exactly once.
//! - The broker knows no console, registry, gateway or test kit. Tests reach its requests only through the [`hook`].

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

mod admission;
pub mod authentication;
mod authorization;
pub mod backlog;
mod blocking;
mod close_reason;
mod connection;
pub mod connection_use;
mod context;
mod cost;
mod dispatch;
mod failed_partitions;
mod fetch_memory;
mod frames;
mod handlers;
pub mod hindrances;
pub mod hook;
mod lifecycle;
pub mod limits;
pub mod listen;
mod listener;
pub mod lookups;
mod member_size;
pub mod offload;
pub mod recent_fetches;
mod recent_producers;
mod registry;
mod rejection_log;
mod share_connection;
pub mod spool;
#[cfg(any(test, feature = "test-support"))]
pub mod testing;
mod throttle;
mod unavailable;
mod waiting_since;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use streamkeeper_base::config::AuthorizerConfig;
use streamkeeper_node::Handle;
use streamkeeper_node::metrics::Metrics;
use streamkeeper_protocol::{Numbering, StrBytes};
use tokio_util::sync::CancellationToken;

use authentication::AuthState;
pub use authentication::{ListenerSecurity, check_client_auth_applies};
use blocking::ReadPool;
use handlers::fetch::FetchSessionCache;
use handlers::produce::RulesCache;
pub use handlers::produce::TopicRules;
use hook::Hook;
pub use lifecycle::Running;
pub use lifecycle::ServerState;
pub use listener::{KafkaListener, ListenSocket, refuse_connections, reject_connections};
use offload::Offload;
pub use registry::ConnectionRegistry;
use rejection_log::RejectionLog;
use spool::Spool;

/// The host and port advertised to clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub host: StrBytes,
    pub port: u16,
}

/// The inputs for starting a server.
pub struct Options {
    /// The handle to the runtime.
    pub handle: Handle,
    pub metrics: Arc<Metrics>,
    /// Seeds the fetch session ids. It must differ on every start, so that a session id from before a restart does not
    /// match a new session.
    pub seed: u64,
    pub hook: Option<Arc<dyn Hook>>,
    pub registry: Arc<ConnectionRegistry>,
    pub spool: Arc<Spool>,
}

/// State shared by all connections.
struct Shared {
    handle: Handle,
    metrics: Arc<Metrics>,
    authorizer: Option<AuthorizerConfig>,
    denial_log: authorization::DenialLog,
    buckets: throttle::Buckets,
    fetch_sessions: FetchSessionCache,
    skipping_readers: handlers::fetch::SkippingReaders,
    share_fetch_locks: handlers::share::ShareFetchLocks,
    produce_rules: RulesCache,
    read_pool: ReadPool,
    /// The threads for the long requests of authenticated clients.
    offload: Offload,
    /// Held while a slow regex of `ListTransactions` is matched.
    slow_listing: tokio::sync::Mutex<()>,
    rejection_log: RejectionLog,
    auth: AuthState,
    hook: Option<Arc<dyn Hook>>,
    registry: Arc<ConnectionRegistry>,
    spool: Arc<Spool>,
}

impl Shared {
    fn new(options: Options) -> Self {
        let config = options.handle.config();
        let session_slots = usize::try_from(config.max_incremental_fetch_session_cache_slots).unwrap_or(0);
        Self {
            authorizer: config.authorizer(),
            denial_log: authorization::DenialLog::default(),
            buckets: throttle::Buckets::new(config),
            fetch_sessions: FetchSessionCache::new(session_slots, options.seed),
            skipping_readers: handlers::fetch::SkippingReaders::default(),
            share_fetch_locks: handlers::share::ShareFetchLocks::default(),
            produce_rules: RulesCache::default(),
            read_pool: ReadPool::new(options.handle.memory()),
            offload: Offload::default(),
            slow_listing: tokio::sync::Mutex::default(),
            spool: options.spool,
            rejection_log: RejectionLog::default(),
            auth: AuthState::default(),
            hook: options.hook,
            registry: options.registry,
            handle: options.handle,
            metrics: options.metrics,
        }
    }

    /// The mapping between APIs and API keys, which is configurable for unstable APIs.
    fn numbering(&self) -> Numbering {
        let config = self.handle.config();
        Numbering::new(config.unstable_api_versions_enable.then_some(config.unstable_api_keys_from))
    }
}

/// Serves Kafka clients until `stop` is cancelled, then gives in-flight requests a few seconds to finish. All
/// connections are closed when this returns. If the caller keeps the listeners open, new clients wait in the listen
/// backlog.
///
/// The future is boxed so that it is compiled here. An `async fn` is compiled in each crate that polls it, with that crate's
/// optimization level.
pub fn serve(listeners: Arc<[KafkaListener]>, options: Options, stop: CancellationToken) -> BoxFuture<'static, ()> {
    let mut shared = Shared::new(options);
    shared.auth.secured_listeners = authentication::secured(&listeners);
    Box::pin(listener::serve(listeners, Arc::new(shared), stop))
}
