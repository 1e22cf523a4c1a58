//! The HTTP server: metrics, health checks, the web UI, group explanations, waits, backups and test control.
//!
//! [`routes`] lists the endpoints, and [`registry`] serves the schema registry on a second listener. The number of
//! connections and their lifetime are limited.

mod auth;
mod backup;
mod body;
pub(crate) mod control;
pub(crate) mod explain;
mod hosts;
mod members;
mod offsets_topic;
mod query;
pub(crate) mod registry;
pub(crate) mod requests;
mod responses;
mod routes;
mod sampler;
pub(crate) mod ui;
mod waits;

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::Request;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::server::ServerState;
pub(crate) use auth::{HttpAuth, base_url};
use control::Control;
pub use control::expire::ControlError;
pub(crate) use control::expire::{end_transaction, fence};
pub use members::GroupMember;
use registry::ParsedSchemas;
use responses::HttpResponse;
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
/// How long responses in flight may take to complete when the server stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

const GATEWAY_ON_STANDBY: &str = "waiting: this gateway is on standby";
const GATEWAY_HAS_NO_RECORDS: &str =
    "a gateway only coordinates groups; topics, records and offsets are in the upstream cluster";

/// The state shared by all HTTP handlers.
pub(crate) struct HttpContext {
    state: watch::Receiver<ServerState>,
    /// Set if test control is enabled.
    control: Option<Control>,
    auth: Arc<HttpAuth>,
    /// Cancelled when the server stops.
    stop: CancellationToken,
    /// Limits the number of concurrent wait requests.
    wait_permits: Semaphore,
    ui: WebUi,
    backups: Arc<backup::Sessions>,
    schemas: Arc<ParsedSchemas>,
}

impl HttpContext {
    pub(crate) fn new(
        state: watch::Receiver<ServerState>,
        control: Option<Control>,
        stop: CancellationToken,
        ui: WebUi,
    ) -> Self {
        Self {
            state,
            control,
            auth: Arc::default(),
            stop,
            wait_permits: Semaphore::new(waits::routes::WAITS_MAX),
            ui,
            backups: Arc::default(),
            schemas: Arc::default(),
        }
    }

    /// Runs the sampler that feeds the lag metrics and the web UI, until the server stops.
    pub(crate) async fn run_sampler(&self) {
        self.stop.run_until_cancelled(self.ui.sampler.run(self.state.clone())).await;
    }

    /// Sets the TLS and authentication configuration.
    pub(crate) fn with_auth(self, auth: HttpAuth) -> Self {
        Self { auth: Arc::new(auth), ..self }
    }

    /// Shares the schema registry's cache.
    pub(crate) fn with_schemas(self, schemas: Arc<ParsedSchemas>) -> Self {
        Self { schemas, ..self }
    }

    /// Whether requests must present a token or a client certificate.
    fn requires_auth(&self) -> bool {
        self.auth.requires_auth()
    }
}

/// The routes of one listener.
pub(crate) trait Service: Send + Sync + 'static {
    /// Maximum number of concurrent connections. Further connections wait in the accept queue.
    fn connections_max() -> usize;

    fn auth(&self) -> &Arc<HttpAuth>;

    /// Cancelled when the server stops.
    fn stop(&self) -> &CancellationToken;

    /// Authenticates and handles a request. `has_certificate` is set if the client presented a valid certificate.
    fn respond(&self, request: Request<Incoming>, has_certificate: bool) -> impl Future<Output = HttpResponse> + Send;
}

impl Service for HttpContext {
    fn connections_max() -> usize {
        CONNECTIONS_MAX
    }

    fn auth(&self) -> &Arc<HttpAuth> {
        &self.auth
    }

    fn stop(&self) -> &CancellationToken {
        &self.stop
    }

    async fn respond(&self, request: Request<Incoming>, has_certificate: bool) -> HttpResponse {
        match self.auth.rejection(&request, has_certificate) {
            Some(rejection) => rejection,
            None => routes::dispatch(request, self).await,
        }
    }
}

/// Accepts and serves HTTP connections until the server stops.
pub(crate) async fn serve<S: Service>(listener: TcpListener, context: Arc<S>) {
    let connections_max = S::connections_max();
    let permits = Arc::new(Semaphore::new(connections_max));
    let connections = TaskTracker::new();
    let stop = context.stop().clone();
    connections.spawn(stop.clone().run_until_cancelled_owned(Arc::clone(context.auth()).reload_periodically()));
    loop {
        let accepted = tokio::select! {
            accepted = accept(&listener, &permits) => accepted,
            () = stop.cancelled() => break,
        };
        let Ok((stream, permit)) = accepted else { continue };
        let (shared, permits) = (Arc::clone(&context), Arc::clone(&permits));
        let stop = stop.clone();
        connections.spawn(async move {
            let handshake =
                stop.run_until_cancelled(tokio::time::timeout(HEADER_TIMEOUT, shared.auth().handshake(stream))).await;
            let Some(Ok(Ok((stream, has_certificate)))) = handshake else { return };
            let service = service_fn(move |request| {
                let context = Arc::clone(&shared);
                // Near the limit, idle keep-alive connections would make new clients wait.
                let is_crowded = permits.available_permits() < connections_max / 8;
                async move {
                    let mut response = context.respond(request, has_certificate).await;
                    if is_crowded {
                        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                    }
                    Ok::<_, Infallible>(response)
                }
            });
            let connection = hyper::server::conn::http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(HEADER_TIMEOUT)
                .serve_connection(TokioIo::new(stream), service);
            let mut connection = pin!(connection);
            let grace_period = tokio::select! {
                // Connection errors only concern the client and are ignored.
                _ = connection.as_mut() => return drop(permit),
                () = tokio::time::sleep(CONNECTION_AGE_MAX) => LAST_RESPONSE_TIMEOUT,
                () = stop.cancelled() => DRAIN_TIMEOUT,
            };
            connection.as_mut().graceful_shutdown();
            let _ = tokio::time::timeout(grace_period, connection).await;
            drop(permit);
        });
    }
    connections.close();
    connections.wait().await;
}

type Accepted = (tokio::net::TcpStream, tokio::sync::OwnedSemaphorePermit);

async fn accept(listener: &TcpListener, permits: &Arc<Semaphore>) -> std::io::Result<Accepted> {
    let permit = Arc::clone(permits).acquire_owned().await.map_err(std::io::Error::other)?;
    match listener.accept().await {
        Ok((stream, _)) => {
            // Without this, the end of a large response can wait for the client's delayed acknowledgement.
            let _ = stream.set_nodelay(true);
            Ok((stream, permit))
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
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;
    use crate::runtime::{Loaded, Unavailable};
    use crate::server::Running;
    use crate::server::testing::Fixture;

    #[tokio::test(start_paused = true)]
    async fn expired_connection_closes_only_after_its_response() {
        let mut fixture = Fixture::new();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let running = Running {
            handle: fixture.handle(),
            metrics: fixture.metrics(),
            loaded: Loaded::default(),
            ready_after: Duration::ZERO,
            data_dir: std::path::PathBuf::new(),
        };
        let (_state_sender, state) = watch::channel(ServerState::Running(running));
        let ui = WebUi::new(ui::UiAccess::default(), Arc::default());
        tokio::spawn(serve(listener, Arc::new(HttpContext::new(state, None, fixture.stop.clone(), ui))));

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
