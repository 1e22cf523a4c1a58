//! The HTTP server: metrics, health checks, the web UI, group explanations, waits, backups and test control.
//!
//! [`routes`] has the table of routes, and [`registry`] serves the schema registry on a second listener.
//!
//! # Invariants
//!
//! - A request passes the [`access`] rule before its handler runs, and before it gets a 404 or 405. The health checks
//!   are exempt, and backups have their own check.
//! - Only the health checks run on a tokio worker, because the work of other routes can grow with the broker's state.
//! - A listener serves at most [`Service::connections_max`] connections. Further ones wait in the accept queue.
//! - Every phase of a connection has a time limit: the TLS handshake, each request's headers and the last response.
//! - After a stop, each response closes its connection, and no client delays the stop by more than [`DRAIN_TIMEOUT`].

pub mod access;
mod auth;
mod backup;
mod body;
mod call;
pub(crate) mod control;
mod control_error;
pub mod explain;
pub mod history;
mod hosts;
mod members;
mod offsets_topic;
mod parameters;
mod query;
mod record_reads;
#[cfg(feature = "registry")]
pub(crate) mod registry;
pub(crate) mod requests;
mod responses;
mod routes;
mod sampler;
pub(crate) mod serdes;
mod spooling;
mod status;
pub mod ui;
mod waits;

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::Request;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use streamkeeper_security::Stream;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::server::ServerState;
use crate::server::offload::{Offload, off_worker};
use access::AccessRule;
pub use auth::{HttpAuth, base_url};
pub(crate) use body::RECORDS_BYTES_MAX;
use control::Control;
pub(crate) use control::expire::{end_transaction, fence};
pub use control_error::ControlError;
pub use members::GroupMember;
use record_reads::RecordReads;
#[cfg(feature = "registry")]
use registry::RegistryApi;
use responses::{HttpError, HttpResponse};
use spooling::SpoolingStream;
use ui::WebUi;
pub use waits::{GroupGoal, GroupWait, WaitError};
pub(crate) use waits::{WaitCondition, Waiter};

/// Maximum number of concurrent connections to the web UI's listener.
const CONNECTIONS_MAX: usize = 64;
/// How long a client may take to complete the TLS handshake, and then to send each request's headers.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum age of a connection. An older connection is closed after its current response.
const CONNECTION_AGE_MAX: Duration = Duration::from_mins(1);
/// How long the last response may take once the connection has reached its maximum age.
const LAST_RESPONSE_TIMEOUT: Duration = Duration::from_mins(10);
/// How long a client may take to read a response while the listener is near its connection limit.
const CROWDED_SEND_TIMEOUT: Duration = Duration::from_secs(2);
/// How long responses in flight may take to complete when the server stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

const GATEWAY_ON_STANDBY: &str = "this gateway is on standby; use the HTTP address of the active gateway";
const GATEWAY_HAS_NO_RECORDS: &str =
    "a gateway only coordinates groups; topics, records and offsets are in the upstream cluster";

/// The state shared by all HTTP handlers.
pub struct HttpContext {
    state: watch::Receiver<ServerState>,
    /// Set if test control is enabled.
    control: Option<Control>,
    access: AccessRule,
    /// Cancelled when the server stops.
    stop: CancellationToken,
    /// Limits the number of concurrent wait requests.
    wait_permits: Semaphore,
    ui: WebUi,
    record_reads: RecordReads,
    backups: Arc<backup::Sessions>,
    /// Set if the schema registry is on.
    #[cfg(feature = "registry")]
    registry: Option<Arc<RegistryApi>>,
}

impl HttpContext {
    pub fn new(
        state: watch::Receiver<ServerState>,
        control: Option<Control>,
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
    pub async fn run(self, listener: TcpListener) {
        let context = Arc::new(self);
        let sampling = context.ui.sampler.run(context.state.clone(), &context.ui.connections);
        tokio::join!(serve(listener, Arc::clone(&context)), context.stop.run_until_cancelled(sampling));
    }

    /// Fails if records may not be shown.
    fn check_records_access(&self) -> Result<(), HttpError> {
        self.access.records_hidden_reason().map_or(Ok(()), |reason| Err(HttpError::forbidden(reason)))
    }

    /// Gives the web UI and the fixtures access to the schema registry.
    #[cfg(feature = "registry")]
    pub(crate) fn with_registry(self, registry: Option<Arc<RegistryApi>>) -> Self {
        Self { registry, ..self }
    }
}

/// The routes of one listener.
pub(crate) trait Service: Send + Sync + 'static {
    /// Maximum size of a connection's read buffer, which is outside the memory budget. A request's URL and headers must
    /// fit into it.
    const BUFFER_BYTES: usize;

    /// Maximum number of concurrent connections. Further connections wait in the accept queue.
    fn connections_max() -> usize;

    fn auth(&self) -> &Arc<HttpAuth>;

    /// Cancelled when the server stops.
    fn stop(&self) -> &CancellationToken;

    fn state(&self) -> &watch::Receiver<ServerState>;

    /// Authenticates and handles a request. `has_certificate` is set if the client presented a valid certificate.
    fn respond(&self, request: Request<Incoming>, has_certificate: bool) -> impl Future<Output = HttpResponse> + Send;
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

    async fn respond(&self, request: Request<Incoming>, has_certificate: bool) -> HttpResponse {
        routes::respond(request, has_certificate, self).await
    }
}

/// Accepts and serves HTTP connections until the server stops.
pub(crate) async fn serve<S: Service>(listener: TcpListener, context: Arc<S>) {
    let permits = Arc::new(Semaphore::new(S::connections_max()));
    let connections = TaskTracker::new();
    let stop = context.stop().clone();
    let reloading = Arc::clone(context.auth()).reload_periodically();
    connections.spawn(stop.clone().run_until_cancelled_owned(reloading));
    let handshakes = Offload::default();
    let requests = Offload::default();
    loop {
        let accepted = tokio::select! {
            accepted = accept(&listener, &permits) => accepted,
            () = stop.cancelled() => break,
        };
        let Ok((stream, peer, permit)) = accepted else { continue };
        let context = Arc::clone(&context);
        let handshakes = handshakes.clone();
        let requests = requests.clone();
        connections.spawn(async move {
            let handshake = tokio::time::timeout(HEADER_TIMEOUT, context.auth().handshake(stream, &handshakes));
            let Some(timed_result) = context.stop().run_until_cancelled(handshake).await else { return };
            // Drop the connection if the handshake timed out or failed.
            let Ok(Ok((stream, has_certificate))) = timed_result else { return };
            let permits = Arc::clone(permit.semaphore());
            requests.run(requests::PEER.scope(peer, serve_connection(stream, has_certificate, context, permits))).await;
            drop(permit);
        });
    }
    connections.close();
    connections.wait().await;
}

/// Serves the requests of one connection. `permits` has one permit for each further connection that may be accepted.
async fn serve_connection<S: Service>(
    stream: impl Stream + 'static,
    has_certificate: bool,
    context: Arc<S>,
    permits: Arc<Semaphore>,
) {
    let is_crowded = || permits.available_permits() < S::connections_max() / 8;
    let context = &context;
    let is_spooling = &watch::Sender::new(false);
    let service = service_fn(|request: Request<Incoming>| {
        // Near the connection limit, close after the response: idle keep-alive connections would make new clients wait.
        let is_crowded = is_crowded();
        // A backup keeps its connection, or each of its many requests would wait in the accept queue.
        let is_backup = request.uri().path().starts_with("/backup/");
        // Only probes stay on the tokio worker. Nearly every other route does work that grows with the broker's state
        // or with the request's body.
        let is_probe = routes::is_probe(request.uri().path());
        let responding = Box::pin(context.respond(request, has_certificate));
        async move {
            is_spooling.subscribe().wait_for(|is_spooling| !is_spooling).await.map(drop).expect("the sender is alive");
            let mut response = if is_probe { responding.await } else { off_worker(responding).await };
            let continues_backup = is_backup && response.status().is_success();
            // hyper serves up to 16 pipelined requests in one poll, during which nothing else notices a stop.
            if (is_crowded && !continues_backup) || context.stop().is_cancelled() {
                response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
            Ok::<_, Infallible>(response)
        }
    });
    let connection = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(S::BUFFER_BYTES)
        .serve_connection(TokioIo::new(SpoolingStream::new(stream, context.state(), is_spooling)), service);
    let mut connection = pin!(connection);
    let serving = async {
        tokio::select! {
            // Connection errors only concern the client and are ignored.
            _ = connection.as_mut() => return,
            () = tokio::time::sleep(CONNECTION_AGE_MAX) => {}
            () = context.stop().cancelled() => {}
        }
        connection.as_mut().graceful_shutdown();
        let _ = tokio::time::timeout(LAST_RESPONSE_TIMEOUT, connection.as_mut()).await;
    };
    let drain_timeout = async {
        context.stop().cancelled().await;
        tokio::time::sleep(DRAIN_TIMEOUT).await;
    };
    // These limits apply in every phase of the connection.
    tokio::select! {
        () = serving => {}
        () = drain_timeout => {}
        () = slow_while_crowded(is_spooling.subscribe(), is_crowded) => {}
    }
}

/// Completes when the client has been slow to read a response, and its connection is needed for others.
async fn slow_while_crowded(mut is_spooling: watch::Receiver<bool>, is_crowded: impl Fn() -> bool) {
    while is_spooling.wait_for(|is_spooling| *is_spooling).await.is_ok() {
        let sent = is_spooling.wait_for(|is_spooling| !is_spooling);
        if tokio::time::timeout(CROWDED_SEND_TIMEOUT, sent).await.is_err() && is_crowded() {
            return;
        }
    }
}

type Accepted = (tokio::net::TcpStream, IpAddr, tokio::sync::OwnedSemaphorePermit);

async fn accept(listener: &TcpListener, permits: &Arc<Semaphore>) -> std::io::Result<Accepted> {
    let permit = Arc::clone(permits).acquire_owned().await.map_err(std::io::Error::other)?;
    match listener.accept().await {
        Ok((stream, peer)) => {
            // Without this, the end of a large response can wait for the client's delayed acknowledgement.
            let _ = stream.set_nodelay(true);
            Ok((stream, peer.ip().to_canonical(), permit))
        }
        Err(error) => {
            // Most likely out of file descriptors. Back off so that other connections can close.
            tokio::time::sleep(Duration::from_millis(50)).await;
            Err(error)
        }
    }
}

#[cfg(test)]
mod tests {
    use streamkeeper_runtime::{Loaded, Unavailable};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;
    use crate::server::Running;
    use crate::server::testing::Fixture;

    fn running(fixture: &Fixture) -> ServerState {
        ServerState::Running(Running {
            handle: fixture.handle(),
            metrics: fixture.metrics(),
            spool: fixture.spool(),
            loaded: Loaded::default(),
            ready_after: Duration::ZERO,
            data_dir: std::path::PathBuf::new(),
            bootstrap: Arc::default(),
            upstream: None,
        })
    }

    /// Responds with whether it runs on a worker, or at `/large` with `records`. `/stop` stops the server.
    struct PlaceService {
        auth: Arc<HttpAuth>,
        stop: CancellationToken,
        state: watch::Receiver<ServerState>,
        records: bytes::Bytes,
    }

    impl PlaceService {
        fn new(state: ServerState) -> Arc<Self> {
            let records = (0..=250).cycle().take(100_000).collect();
            let (auth, stop) = Default::default();
            Arc::new(Self { auth, stop, state: watch::channel(state).1, records })
        }
    }

    impl Service for PlaceService {
        const BUFFER_BYTES: usize = HttpContext::BUFFER_BYTES;

        fn connections_max() -> usize {
            CONNECTIONS_MAX
        }

        fn auth(&self) -> &Arc<HttpAuth> {
            &self.auth
        }

        fn stop(&self) -> &CancellationToken {
            &self.stop
        }

        fn state(&self) -> &watch::Receiver<ServerState> {
            &self.state
        }

        async fn respond(&self, request: Request<Incoming>, _: bool) -> HttpResponse {
            if request.uri() == "/stop" {
                self.stop.cancel();
                return responses::text(hyper::StatusCode::OK, "stopping");
            }
            if request.uri() == "/large" {
                return HttpResponse::new(self.records.clone().into());
            }
            tokio::task::yield_now().await;
            let is_on_worker = crate::server::offload::is_on_worker();
            responses::text(hyper::StatusCode::OK, if is_on_worker { "on the worker" } else { "off the worker" })
        }
    }

    async fn serve_plain(stream: tokio::io::DuplexStream, service: Arc<PlaceService>, free_connections: usize) {
        serve_connection(stream, false, service, Arc::new(Semaphore::new(free_connections))).await;
    }

    #[tokio::test]
    async fn only_health_checks_run_on_the_worker() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve(listener, PlaceService::new(ServerState::Loading)));
        for (path, place) in [("/healthz", "on the worker"), ("/metrics", "off the worker")] {
            let mut client = TcpStream::connect(address).await.unwrap();
            let request = format!("GET {path} HTTP/1.1\r\nHost: here\r\nConnection: close\r\n\r\n");
            client.write_all(request.as_bytes()).await.unwrap();
            let mut response = String::new();
            client.read_to_string(&mut response).await.unwrap();
            assert!(response.ends_with(place), "{path}: {response:?}");
        }
    }

    #[tokio::test]
    async fn the_documented_limits_on_the_url_and_the_headers_hold() {
        for (url_bytes, header_count, status) in [(65_534, 100, 200), (65_535, 1, 414), (1, 101, 431)] {
            let (mut client, server) = tokio::io::duplex(1 << 20);
            let headers = "Connection: close\r\n".repeat(header_count);
            let request = format!("GET {} HTTP/1.1\r\n{headers}\r\n", "/".repeat(url_bytes));
            client.write_all(request.as_bytes()).await.unwrap();
            serve_plain(server, PlaceService::new(ServerState::Loading), CONNECTIONS_MAX).await;
            let mut response = String::new();
            client.read_to_string(&mut response).await.unwrap();
            assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_read_is_disconnected_early_only_near_the_connection_limit() {
        for (free_connections, expected) in [(7, CROWDED_SEND_TIMEOUT), (8, CONNECTION_AGE_MAX + LAST_RESPONSE_TIMEOUT)]
        {
            let (mut client, server) = tokio::io::duplex(1024);
            client.write_all(b"GET /large HTTP/1.1\r\nHost: here\r\n\r\n").await.unwrap();
            let start = tokio::time::Instant::now();
            serve_plain(server, PlaceService::new(ServerState::Loading), free_connections).await;
            assert_eq!(start.elapsed().as_secs(), expected.as_secs());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_paused_client_of_any_age_delays_a_stop_by_the_drain_timeout() {
        for age in [1, 58, 60, 62, 600].map(Duration::from_secs) {
            let (mut client, server) = tokio::io::duplex(1024);
            client.write_all(b"GET /large HTTP/1.1\r\nHost: here\r\n\r\n").await.unwrap();
            let service = PlaceService::new(ServerState::Loading);
            let connection = tokio::spawn(serve_plain(server, Arc::clone(&service), CONNECTIONS_MAX));
            tokio::time::sleep(age).await;
            service.stop.cancel();
            let start = tokio::time::Instant::now();
            connection.await.unwrap();
            assert_eq!(start.elapsed().as_secs(), DRAIN_TIMEOUT.as_secs(), "{age:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn pipelined_requests_are_not_served_after_a_stop() {
        let (mut client, server) = tokio::io::duplex(1 << 20);
        client.write_all(&b"GET /stop HTTP/1.1\r\nHost: here\r\n\r\n".repeat(5)).await.unwrap();
        serve_plain(server, PlaceService::new(ServerState::Loading), CONNECTIONS_MAX).await;
        let mut responses = String::new();
        client.read_to_string(&mut responses).await.unwrap();
        assert_eq!(responses.matches("HTTP/1.1 200 ").count(), 1, "{responses:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_backup_keeps_its_connection_near_the_connection_limit() {
        for (path, count) in [("/metrics", 1), ("/backup/v1/sessions", 2)] {
            let (mut client, server) = tokio::io::duplex(4096);
            let request = format!("GET {path} HTTP/1.1\r\nHost: here\r\n\r\n");
            client.write_all(request.repeat(2).as_bytes()).await.unwrap();
            serve_plain(server, PlaceService::new(ServerState::Loading), 0).await;
            let mut responses = String::new();
            client.read_to_string(&mut responses).await.unwrap();
            assert_eq!(responses.matches("HTTP/1.1 200 ").count(), count, "{responses:?}");
        }
    }

    #[tokio::test]
    async fn one_response_for_a_slow_client_releases_its_body_even_if_the_spool_is_full() {
        for is_full in [false, true] {
            let fixture = Fixture::new();
            if is_full {
                fixture.fill_disk();
            }
            let service = PlaceService::new(running(&fixture));
            // The stream takes all but the end of the first response.
            let (mut client, server) = tokio::io::duplex(service.records.len());
            let requests = ["keep-alive", "keep-alive", "close"]
                .map(|connection| format!("GET /large HTTP/1.1\r\nHost: here\r\nConnection: {connection}\r\n\r\n"));
            client.write_all(requests.concat().as_bytes()).await.unwrap();
            tokio::spawn(serve_plain(server, Arc::clone(&service), CONNECTIONS_MAX));

            // The only thread runs the connection until it has to wait.
            let mut responses = vec![client.read_u8().await.unwrap()];
            assert!(service.records.is_unique());
            assert!(fixture.spool().used_bytes() < 1_000);
            client.read_to_end(&mut responses).await.unwrap();
            let bodies = responses.windows(service.records.len()).filter(|window| *window == service.records);
            assert_eq!(bodies.count(), 3);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn expired_connection_closes_only_after_its_response() {
        let mut fixture = Fixture::new();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (_state_sender, state) = watch::channel(running(&fixture));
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
