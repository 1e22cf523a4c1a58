//! The console: the routes on the broker's HTTP address. They serve metrics, health checks, the web UI, explanations of
//! groups, the history, waits and backups.
//!
//! [`routes`] has the table of routes. The test kit adds its own through [`TestControl`].
//!
//! # Invariants
//!
//! - A request passes the access rule before its handler runs, and before it gets a 404 or 405. The health checks are
//!   exempt, and backups have their own check.
//! - Only the health checks run on a tokio worker, because the work of other routes can grow with the broker's state.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]
// Some items are used only with the registry. The default build finds code that nothing uses.
#![cfg_attr(not(feature = "registry"), allow(unused))]

mod backup;
pub mod call;
pub mod explain;
pub mod history;
pub mod lag;
pub mod members;
mod metrics;
pub mod offsets_topic;
pub mod parameters;
mod readiness;
mod record_reads;
pub mod routes;
mod sampler;
pub mod serdes;
mod status;
pub mod ui;
pub mod waits;

use std::sync::Arc;

use hyper::Request;
use hyper::body::Incoming;
use streamkeeper_broker::ServerState;
use streamkeeper_http::access::AccessRule;
use streamkeeper_http::responses::{HttpError, HttpResponse};
use streamkeeper_http::{HttpAuth, Service, serve};
#[cfg(feature = "registry")]
use streamkeeper_registry::RegistryApi;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub use members::GroupMember;
use record_reads::RecordReads;
pub use routes::TestControl;
use ui::WebUi;
pub use waits::{Disturbances, GroupGoal, GroupWait, WaitCondition, WaitError, Waiter};

/// Maximum number of concurrent connections to the web UI's listener.
const CONNECTIONS_MAX: usize = 64;

const GATEWAY_ON_STANDBY: &str = "this gateway is on standby; use the HTTP address of the active gateway";
const GATEWAY_HAS_NO_RECORDS: &str =
    "a gateway only coordinates groups; topics, records and fetches are in the upstream cluster";

/// The state shared by all HTTP handlers.
pub struct HttpContext {
    state: watch::Receiver<ServerState>,
    pub control: Option<Box<dyn TestControl>>,
    access: AccessRule,
    /// Cancelled when the server stops.
    pub stop: CancellationToken,
    /// Limits the number of concurrent wait requests.
    wait_permits: Semaphore,
    ui: WebUi,
    pub record_reads: RecordReads,
    backups: Arc<backup::Sessions>,
    /// Set if the schema registry is on.
    #[cfg(feature = "registry")]
    pub registry: Option<Arc<RegistryApi>>,
}

impl HttpContext {
    pub fn new(
        state: watch::Receiver<ServerState>,
        control: Option<Box<dyn TestControl>>,
        stop: CancellationToken,
        ui: WebUi,
        access: AccessRule,
    ) -> Self {
        Self {
            state,
            control,
            access,
            stop,
            wait_permits: Semaphore::new(waits::routes::WAITS_MAX),
            ui,
            record_reads: RecordReads::new(),
            backups: Arc::default(),
            #[cfg(feature = "registry")]
            registry: None,
        }
    }

    /// Serves `listener` and runs the sampler that feeds the lag metrics and the web UI, until the server stops.
    pub fn spawn(self, listener: TcpListener) -> JoinHandle<()> {
        let context = Arc::new(self);
        tokio::spawn(async move {
            let sampling = context.ui.sampler.run(context.state.clone(), &context.ui.connections);
            tokio::join!(serve(listener, Arc::clone(&context)), context.stop.run_until_cancelled(sampling));
        })
    }

    /// Fails if records may not be shown.
    pub fn check_records_access(&self) -> Result<(), HttpError> {
        self.access.records_hidden_reason().map_or(Ok(()), |reason| Err(HttpError::forbidden(reason)))
    }

    /// Gives the web UI and the fixtures access to the schema registry.
    #[cfg(feature = "registry")]
    pub fn with_registry(self, registry: Option<Arc<RegistryApi>>) -> Self {
        Self { registry, ..self }
    }
}

impl Service for HttpContext {
    const BUFFER_BYTES: usize = 128 << 10;

    fn connections_max() -> usize {
        CONNECTIONS_MAX
    }

    fn auth(&self) -> &Arc<HttpAuth> {
        &self.access.auth
    }

    fn stop(&self) -> &CancellationToken {
        &self.stop
    }

    fn state(&self) -> &watch::Receiver<ServerState> {
        &self.state
    }

    fn is_probe(path: &str) -> bool {
        routes::is_probe(path)
    }

    async fn respond(&self, request: Request<Incoming>, has_certificate: bool) -> HttpResponse {
        routes::respond(request, has_certificate, self).await
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_broker::testing::Fixture;
    use streamkeeper_http::CONNECTION_AGE_MAX;
    use streamkeeper_node::Unavailable;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn expired_connection_closes_only_after_its_response() {
        let mut fixture = Fixture::new();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (_state_sender, state) = watch::channel(fixture.running());
        let ui = WebUi::new(Arc::default(), false);
        let context = HttpContext::new(state, None, fixture.stop.clone(), ui, AccessRule::default());
        tokio::spawn(serve(listener, Arc::new(context)));

        let mut client = TcpStream::connect(address).await.unwrap();
        client.write_all(b"GET /groups/orders/explain HTTP/1.1\r\nHost: here\r\n\r\n").await.unwrap();
        let requests = fixture.inbox.next().await;
        tokio::time::sleep(2 * CONNECTION_AGE_MAX).await;
        for request in requests {
            request.reply(Err(Unavailable::Panicked));
        }
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 503 ") && response.contains("cannot query the group"), "{response:?}");
    }
}
