//! The web UI at `/`: its static files, and the read-only JSON API under `/api/`, which `streamkeeper top` also uses.
//! The requests that change something are part of test control.

pub(super) mod admin;
mod cache;
pub(super) mod files;
pub mod group;
pub mod groups;
mod labels;
pub mod listing;
pub(super) mod records;
pub(super) mod server;
mod streams;
pub(super) mod subjects;
pub(super) mod topics;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use serde::Serialize;
use streamkeeper_broker::{ConnectionRegistry, Running, ServerState};
use streamkeeper_http::responses::{HttpError, HttpResult, with_content_type};
use streamkeeper_node::Unavailable;

use super::call::{Call, Handler};
use super::sampler::{Sample, Sampler};
use super::{GATEWAY_HAS_NO_RECORDS, GATEWAY_ON_STANDBY};
use cache::ViewCache;

/// How long a view may wait for the runtime and for other views being built.
const VIEW_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a read of records may take, including its wait for the searches of other users.
const RECORDS_TIMEOUT: Duration = Duration::from_mins(1);

/// What a route of the web UI shows. Each rule adds to the checks of the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UiRule {
    /// A static file, which is served in every state of the server.
    File,
    /// Data on groups. The broker or gateway must be running.
    Groups,
    /// Data that a gateway does not have.
    Broker,
    /// Records, which may be hidden, and data that is hidden with them.
    Records,
}

/// The state behind the web UI's views.
pub struct WebUi {
    pub(super) sampler: Sampler,
    /// Whether the listener of the bootstrap address uses TLS or SASL. Always false in a gateway.
    is_bootstrap_secured: bool,
    pub(super) connections: Arc<ConnectionRegistry>,
    cache: ViewCache,
    labels: Mutex<labels::Labels>,
}

impl WebUi {
    pub fn new(connections: Arc<ConnectionRegistry>, is_bootstrap_secured: bool) -> Self {
        Self {
            sampler: Sampler::default(),
            is_bootstrap_secured,
            connections,
            cache: ViewCache::default(),
            labels: Mutex::default(),
        }
    }

    /// Creates the web UI of a gateway, which shows only groups.
    pub fn for_gateway() -> Self {
        Self { sampler: Sampler::for_gateway(), ..Self::new(Arc::default(), false) }
    }

    async fn sample(&self) -> Result<Arc<Sample>, Unavailable> {
        self.sampler.sample().await.ok_or(Unavailable::Stopping)
    }
}

/// Checks a request of the web UI, and runs its handler with a timeout.
pub(super) async fn serve(mut call: Call<'_>, rule: UiRule, handler: Handler) -> HttpResult {
    let ui = &call.context.ui;
    if rule == UiRule::File {
        return handler.run(&call).await;
    }

    call.pin_runtime(running(call.state())?);
    if rule != UiRule::Groups && ui.sampler.is_without_logs {
        return Err(HttpError::not_found(GATEWAY_HAS_NO_RECORDS));
    }
    if rule == UiRule::Records {
        call.context.check_records_access()?;
    }

    let timeout = if rule == UiRule::Records { RECORDS_TIMEOUT } else { VIEW_TIMEOUT };
    let response = tokio::time::timeout(timeout, handler.run(&call)).await;
    response.map_err(|_| HttpError::unavailable("timed out: the server is overloaded or waiting for its disk"))?
}

fn running(state: ServerState) -> Result<Running, HttpError> {
    if let Some(failure) = state.failure() {
        return Err(HttpError::unavailable(format!("the server has failed: {failure}")));
    }
    match state {
        ServerState::Running(running) => Ok(running),
        ServerState::Standby(_) => Err(HttpError::unavailable(GATEWAY_ON_STANDBY)),
        ServerState::Loading | ServerState::ReloadFailed(_) => {
            Err(HttpError::unavailable("the server is loading its data"))
        }
    }
}

/// Responds with the cached view for the request's URL, or else with the JSON that `build` returns.
pub(super) async fn cached(
    call: &Call<'_>,
    build: impl Future<Output = Result<Bytes, HttpError>> + Send,
) -> HttpResult {
    let json = call.context.ui.cache.get_or_build(&call.head.uri, Box::pin(build)).await?;
    Ok(with_content_type("application/json", json))
}

fn to_json(view: &impl Serialize) -> Result<Bytes, HttpError> {
    serde_json::to_vec(view).map(Bytes::from).map_err(|error| HttpError::internal(error.to_string()))
}
