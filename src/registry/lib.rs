//! The REST API of the Confluent-compatible schema registry, which has a listener of its own.
//!
//! [`routes`] maps a request to its handler. Reads use the durable registry image. Parsing and compatibility checks
//! run on blocking threads ([`candidate`], [`matching`], [`checks`]), and only the resulting change goes to the
//! sequencer. [`limits`] bounds their memory and work.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

mod candidate;
mod checks;
mod config;
mod contract;
mod errors;
mod fingerprints;
mod import;
mod limits;
mod matching;
mod parsed;
mod reads;
mod request;
mod routes;
mod writes;

use std::sync::Arc;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Request, StatusCode};
use serde::Serialize;
use streamkeeper_batch::schema::SchemaError;
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_cluster::registry::{
    Change, CompatibilityLevel, Outcome, RegistryError, RegistryImage, SubjectVersionValue,
};
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_node::{Handle, Unavailable, calls};
use streamkeeper_platform::budget::{Pool, Purpose};
use streamkeeper_storage::disk::DescriptorBudget;
use tokio::net::TcpListener;
use tokio::sync::{Mutex, RwLock, Semaphore, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub use contract::has_rules;
pub use limits::{Work, check_parsed_size};
pub use parsed::ParsedSchemas;

use streamkeeper_broker::ServerState;
use streamkeeper_http::access::{AccessRule, Pages};
use streamkeeper_http::body::ReceivedBody;
use streamkeeper_http::responses::{HttpResponse, with_content_type};
use streamkeeper_http::{HttpAuth, Service};

use fingerprints::Fingerprints;
use parsed::Parsed;
use request::{BODY_BYTES_MAX, Call};

const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

type Handled = Result<HttpResponse, RegistryError>;
/// The number and value of a version.
type Version = (i32, SubjectVersionValue);

/// The state that the registry's handlers share.
pub struct RegistryApi {
    state: watch::Receiver<ServerState>,
    /// Held for reading during a request. A restart or reset waits for the requests in flight, and blocks new requests
    /// until it is complete.
    replacement: Arc<RwLock<()>>,
    access: AccessRule,
    stop: CancellationToken,
    schemas: Arc<ParsedSchemas>,
    fingerprints: Arc<Fingerprints>,
    workers: Arc<Semaphore>,
    /// Held from the checks of a change until it is durable, so that concurrent changes do not make each other stale.
    writer: Mutex<()>,
}

impl RegistryApi {
    pub fn new(
        state: watch::Receiver<ServerState>,
        replacement: Arc<RwLock<()>>,
        access: AccessRule,
        stop: CancellationToken,
    ) -> Self {
        let schemas = Arc::default();
        let workers = Arc::new(Semaphore::new(limits::workers()));
        let fingerprints = Arc::default();
        Self { state, replacement, access, stop, schemas, fingerprints, workers, writer: Mutex::new(()) }
    }

    /// Serves `listener` until the server stops.
    pub fn spawn(self: Arc<Self>, listener: TcpListener) -> JoinHandle<()> {
        tokio::spawn(streamkeeper_http::serve(listener, self))
    }

    pub fn parsed_schemas(&self) -> &Arc<ParsedSchemas> {
        &self.schemas
    }

    /// Registers the schema in `body` as `POST /subjects/SUBJECT/versions` does, and returns its id. The caller must
    /// keep the runtime of `handle` from being replaced.
    pub async fn register(&self, handle: Handle, subject: &str, body: Bytes) -> Result<i32, RegistryError> {
        let registry = Registry { api: self, handle };
        let subject = routes::resolve_alias(&registry, subject)?;
        let (_, (_, version)) = writes::store(&registry, &Call::with_body(body), &subject).await?;
        Ok(version.id)
    }

    async fn handle(&self, head: Parts, body: Incoming) -> Handled {
        let spool = self.state.borrow().running().map(|running| Arc::clone(&running.spool));
        let body =
            ReceivedBody::receive(body, BODY_BYTES_MAX, spool.as_ref()).await.map_err(errors::unreadable_body)?;
        // The lock is taken when the body has arrived, so that a slow client does not delay a reset. Memory is reserved
        // after that. Otherwise this request could hold memory and wait for a reset, while the reset waits for another
        // request that needs the memory.
        let _no_replacement = self.replacement.read().await;
        let registry = self.running().await.map_err(RegistryError::store)?;
        let call = Call::load(head, body, registry.memory()).await?;
        routes::dispatch(&registry, call).await
    }

    /// Waits until the data is loaded.
    async fn running(&self) -> Result<Registry<'_>, Unavailable> {
        let mut state = self.state.clone();
        let loaded = state.wait_for(|state| !matches!(state, ServerState::Loading));
        let Some(Ok(state)) = self.stop.run_until_cancelled(loaded).await else { return Err(Unavailable::Stopping) };
        let running = state.running().ok_or(Unavailable::Stopping)?;
        Ok(Registry { api: self, handle: running.handle.clone() })
    }

    fn count_response(&self, error: Option<&RegistryError>) {
        if let Some(running) = self.state.borrow().running() {
            running.metrics.schema_registry.record_response(error.map(|error| error.error_code));
        }
    }
}

impl Service for RegistryApi {
    const BUFFER_BYTES: usize = 32 << 10;

    fn connections_max() -> usize {
        DescriptorBudget::of_process().registry_connections().max(1)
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
        let (head, body) = request.into_parts();
        if let Err(denial) = self.access.check(&head, has_certificate, Pages::None) {
            let code = if denial.status == StatusCode::FORBIDDEN { errors::FORBIDDEN } else { denial.status.as_u16() };
            let error = RegistryError::new(code, denial.message.as_str());
            self.count_response(Some(&error));
            return denial.with_challenges(error_response(&error));
        }
        let handled = self.handle(head, body).await;
        self.count_response(handled.as_ref().err());
        handled.unwrap_or_else(|error| error_response(&error))
    }
}

/// The registry of the runtime that serves a request.
struct Registry<'a> {
    api: &'a RegistryApi,
    handle: Handle,
}

/// What a request can use on a blocking thread.
struct Context {
    /// The latest durable image.
    image: Arc<RegistryImage>,
    schemas: Arc<ParsedSchemas>,
    fingerprints: Arc<Fingerprints>,
    default_level: CompatibilityLevel,
    work: Work,
}

impl Context {
    fn parsed(&self, id: i32) -> Result<Parsed, SchemaError> {
        self.schemas.get(&self.image, SchemaKey::Id(id), &self.work)
    }
}

impl Registry<'_> {
    fn memory(&self) -> &Pool {
        self.handle.memory().pool(Purpose::Registry)
    }

    fn default_level(&self) -> CompatibilityLevel {
        self.handle.config().schema_compatibility_level.value()
    }

    fn image(&self) -> Arc<RegistryImage> {
        self.handle.registry()
    }

    /// Runs `work` on a blocking thread.
    async fn offload<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Context) -> Result<T, RegistryError> + Send + 'static,
    ) -> Result<T, RegistryError> {
        let permit = Arc::clone(&self.api.workers)
            .acquire_owned()
            .await
            .map_err(|_| RegistryError::store(Unavailable::Stopping))?;
        let context = Context {
            image: self.image(),
            schemas: Arc::clone(&self.api.schemas),
            fingerprints: Arc::clone(&self.api.fingerprints),
            default_level: self.default_level(),
            work: Work::default(),
        };
        let task = run_blocking(move || {
            let _permit = permit;
            work(&context)
        });
        task.await.map_err(|_| RegistryError::store(Unavailable::Panicked))?
    }

    /// Applies a change that needs no checks outside the sequencer, and waits until it is durable.
    async fn change(&self, change: Change) -> Result<Outcome, RegistryError> {
        let _writer = self.api.writer.lock().await;
        self.submit(change).await
    }

    async fn submit(&self, change: Change) -> Result<Outcome, RegistryError> {
        self.handle
            .call(|to| calls::change_registry(to, change).by(Arc::new(streamkeeper_http::requests::requester())))
            .await
            .map_err(RegistryError::store)?
    }
}

/// Builds a successful response.
fn ok(body: &impl Serialize) -> Handled {
    Ok(with_content_type(CONTENT_TYPE, to_json(body)?.into()))
}

fn to_json(body: &impl Serialize) -> Result<Vec<u8>, RegistryError> {
    serde_json::to_vec(body).map_err(|_| RegistryError::store(Unavailable::Panicked))
}

fn error_response(error: &RegistryError) -> HttpResponse {
    let mut response = with_content_type(CONTENT_TYPE, serde_json::to_vec(error).unwrap_or_default().into());
    *response.status_mut() = status_of(error);
    response
}

/// An error code is an HTTP status, optionally followed by two more digits.
pub fn status_of(error: &RegistryError) -> StatusCode {
    let status = if error.error_code < 1000 { error.error_code } else { error.error_code / 100 };
    StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}
