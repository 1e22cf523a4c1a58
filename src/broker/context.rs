//! The server state and client identity available to request handlers.

use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::types::{Authorizer, Principal, TimestampMs};
use streamkeeper_node::history::Requester;
use streamkeeper_node::{Handle, client_hash, next_connection_id};
use streamkeeper_protocol::StrBytes;
use streamkeeper_protocol::messages::{ApiVersionsRequest, FetchRequest, MetadataRequest, MetadataResponse};
use streamkeeper_state::{Connection, ConnectionId, Library, ReplyTo, RequestContext};
use tokio_util::sync::CancellationToken;

use super::handlers::offset_commit::CommitHabits;
use super::hindrances::{Hindrance, Reason};
use super::lookups::LastLookup;
use super::recent_fetches::{Arrival, FetchClient, Fetched, Fetcher};
use super::share_connection::ShareConnection;
use super::waiting_since::WaitingSince;
use super::{Endpoint, Shared};
use crate::connection_use::ConnectionUse;

/// The context of one request.
#[derive(Clone)]
pub struct Context {
    pub(super) shared: Arc<Shared>,
    /// The address advertised to this client.
    pub endpoint: Arc<Endpoint>,
    /// The request's API version.
    pub version: i16,
    /// The size of the request's frame.
    pub frame_bytes: usize,
    /// Whether the request has a turn for slow work.
    pub(super) may_be_slow: bool,
    /// The connection's limit on the records of a fetch response.
    pub(super) window_bytes: usize,
    /// The `client.id` from the request header, or "" if it is null.
    pub client_id: Arc<str>,
    /// The client's address in Kafka's format: `/127.0.0.1`.
    pub client_host: Arc<str>,
    /// Identifies the client across its connections. It covers the host, the principal and the client id.
    pub client_hash: u64,
    /// The port of the client's end of the connection, or 0 if it is unknown.
    pub client_port: u16,
    /// The authenticated principal.
    pub(super) principal: Principal,
    pub(super) connection: ConnectionId,
    /// Includes the current request.
    pub(super) commit_habits: CommitHabits,
    pub(super) used_for: ConnectionUse,
    /// Closes the connection's share sessions when the connection closes.
    pub(super) share_connection: Arc<ShareConnection>,
    /// The connection's last Metadata request for a missing topic.
    pub(super) last_lookup: Arc<LastLookup>,
    /// Identifies the connection among the recent fetches.
    pub(super) fetcher: Arc<Fetcher>,
    /// The connection's place in the queue for fetch memory.
    pub(super) waiting_since: Arc<WaitingSince>,
    /// The client library, if it has named itself.
    pub software_name: StrBytes,
    /// Cancelled when the server stops.
    pub(super) stop: CancellationToken,
    /// A child of `stop`, for a long poll or a held heartbeat that may have to end early.
    pub(super) interrupt: Option<CancellationToken>,
}

impl Context {
    /// The context of a new connection, before its first request. `stop` should be the connection's own token.
    pub(super) fn new(
        shared: Arc<Shared>,
        endpoint: Arc<Endpoint>,
        client_host: Arc<str>,
        stop: CancellationToken,
    ) -> Self {
        Self {
            shared,
            endpoint,
            version: 0,
            frame_bytes: 0,
            may_be_slow: false,
            window_bytes: usize::MAX,
            client_id: "".into(),
            client_host,
            client_hash: 0,
            client_port: 0,
            principal: Principal::default(),
            connection: next_connection_id(),
            commit_habits: CommitHabits::default(),
            used_for: ConnectionUse::default(),
            share_connection: Arc::default(),
            last_lookup: Arc::default(),
            fetcher: Arc::default(),
            waiting_since: Arc::default(),
            software_name: StrBytes::default(),
            stop,
            interrupt: None,
        }
    }

    /// Returns a request that also lists the partitions of its fetch session.
    pub fn list_partitions(&self, request: &FetchRequest) -> FetchRequest {
        super::handlers::fetch::list_partitions(self, request)
    }

    /// The response to a Metadata request that creates no topic.
    pub fn metadata(&self, request: &MetadataRequest) -> MetadataResponse {
        super::handlers::metadata::build_response(self, request).0
    }

    pub(super) fn update_client_hash(&mut self) {
        self.client_hash = client_hash((&self.client_host, self.principal.as_str(), &self.client_id));
    }

    /// Notes what the client says about itself.
    pub(super) fn set_software(&mut self, request: &ApiVersionsRequest) {
        self.software_name = request.client_software_name.as_str().into();
        self.used_for.set_software(&request.client_software_name, &request.client_software_version);
    }

    /// The client's library, if the coordinator may hold a response. Under a manual clock, a hold would never end.
    pub(super) fn pipelining_library(&self) -> Option<Library> {
        self.used_for.pipelining_library().filter(|_| !self.handle().has_manual_clock())
    }

    /// Records that this client is held up from now on, for `length`.
    pub(super) fn record_hindrance(&self, reason: Reason, length: Duration) {
        let (client_id, host) = (self.client_id.to_string(), self.client_host.trim_start_matches('/').to_owned());
        let hindrance = Hindrance { reason, client_id, host, principal: self.principal.clone() };
        self.shared.registry.hindrances.record(hindrance, self.handle().now(), length, self.handle().access().lsn);
    }

    /// Logs why this client was rejected.
    pub(super) fn log_rejection(&self, reason: &str) {
        self.shared.rejection_log.log(&self.client_host, &self.client_id, reason);
    }

    /// The handle to the runtime.
    pub fn handle(&self) -> &Handle {
        &self.shared.handle
    }

    /// An authorizer for this client, based on the current ACLs. It allows everything if the client is a super user or
    /// no authorizer is configured.
    pub(super) fn authorizer(&self) -> Authorizer {
        let Some(authorizer) = &self.shared.authorizer else { return Authorizer::default() };
        if authorizer.super_users.contains(self.principal.as_str()) {
            return Authorizer::default();
        }
        let address = self.client_host.trim_start_matches('/').parse().ok();
        Authorizer::with_acls(self.handle().access(), self.principal.clone(), address, authorizer.allows_without_acls)
    }

    /// The token whose cancellation ends a long poll.
    pub(super) fn long_poll_end(&self) -> &CancellationToken {
        self.interrupt.as_ref().unwrap_or(&self.stop)
    }

    /// The time until which a fetch may wait. The wait is capped at `connections.max.idle.ms`, because Kafka would
    /// close the connection as idle after that time.
    pub(super) fn fetch_deadline(&self, max_wait_ms: i32) -> TimestampMs {
        let mut wait_ms = i64::from(max_wait_ms).max(0);
        let idle_ms = self.handle().config().connections_max_idle_ms;
        if idle_ms >= 0 {
            wait_ms = wait_ms.min(idle_ms);
        }
        if let Some(wait_ms_max) = self.shared.hook.as_ref().and_then(|hook| hook.fetch_wait_ms_max()) {
            wait_ms = wait_ms.min(wait_ms_max);
        }
        self.handle().now().plus_ms(wait_ms)
    }

    /// Adds a fetch that has just arrived to the recent fetches.
    pub(super) fn record_fetch(&self, fetched: Fetched) {
        let all = &self.shared.registry.fetches;
        let client = FetchClient {
            id: Arc::clone(&self.client_id),
            host: Arc::clone(&self.client_host),
            long_poll_end: self.long_poll_end().clone(),
        };
        let arrival = Arrival { sequence: all.next_sequence(), at: self.handle().now() };
        self.fetcher.record(all, client, arrival, fetched);
    }

    /// The client, as the history names it.
    pub(super) fn requester(&self) -> Arc<Requester> {
        Arc::new(Requester::new(Some(&self.principal), &self.client_id, &self.client_host))
    }

    /// Wraps a request with the client details that a state machine needs.
    pub(super) fn wrap<R>(&self, to: ReplyTo, request: R) -> RequestContext<R> {
        RequestContext {
            to,
            version: self.version,
            client_id: Arc::clone(&self.client_id),
            client_host: Arc::clone(&self.client_host),
            authorizer: self.authorizer(),
            connection: Some(Connection {
                pipelining_library: self.pipelining_library(),
                ..self.used_for.connection(self.connection, self.client_hash)
            }),
            principal: Some(self.principal.clone()),
            may_reset_offsets: false,
            request,
        }
    }

    /// Stores the request's client id and returns whether it changed. A connection nearly always sends the same id, so
    /// the string is reused.
    pub(super) fn set_client_id(&mut self, client_id: Option<&StrBytes>) -> bool {
        let client_id = client_id.map_or("", StrBytes::as_str);
        let has_changed = *self.client_id != *client_id;
        if has_changed {
            self.client_id = client_id.into();
        }
        has_changed
    }
}
