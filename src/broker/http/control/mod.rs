//! The test control API under `/test/v1`, documented in `docs/test-control.md`.
//!
//! These routes exist only if test control is enabled. Operations that advance the clock or replace the runtime are
//! sent as a [`CommandRequest`] to the task that owns the runtime, which executes them one at a time.

pub(super) mod actions;
pub(super) mod applications;
pub(super) mod chaos;
pub(super) mod commands;
pub(super) mod expire;
pub(super) mod external;
pub(super) mod faults;
pub(crate) mod fixtures;
pub(super) mod shared;

use std::sync::Arc;

use hyper::body::Incoming;
use serde::{Deserialize, Serialize};
use serde_json::json;
use streamkeeper_base::types::TimestampMs;
use tokio::sync::{RwLock, mpsc};

use super::HttpContext;
use super::body::{JSON_BYTES_MAX, JsonBody, RECORDS_BYTES_MAX};
use super::call::{Call, Handler};
use super::responses::{HttpError, HttpResult, ok};
use crate::external::ExternalKafka;
use crate::faults::Faults;
use crate::server::ConnectionRegistry;
pub(crate) use commands::{Command, CommandRequest};

/// The parts of the broker that the test control routes operate on.
pub struct Control {
    /// The bootstrap address for Kafka clients.
    pub(crate) bootstrap: String,
    /// Sends commands to the task that owns the runtime.
    pub(crate) commands: mpsc::Sender<CommandRequest>,
    pub(crate) faults: Arc<Faults>,
    pub(crate) connections: Arc<ConnectionRegistry>,
    /// Locked for writing while the runtime is being replaced.
    pub(crate) replacement: Arc<RwLock<()>>,
    /// Set if the tests run against another Kafka.
    pub(crate) external: Option<Arc<ExternalKafka>>,
}

/// What a test control route affects. Routes that are not `Exclusive` also exist under the [`shared`] prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ControlRule {
    /// The whole broker.
    Exclusive,
    /// Like `Exclusive`, but it does not wait for a postponed crash, because that crash may be waiting for it.
    Immediate,
    /// Only the topic, group or transaction that it names, or nothing. No restart can interrupt it.
    Shared,
    /// Like `Shared`, and its body may have records or a schema.
    Records,
}

impl ControlRule {
    /// Whether the route affects the whole broker.
    pub(super) fn is_exclusive(self) -> bool {
        matches!(self, Self::Exclusive | Self::Immediate)
    }

    /// Whether the route first waits until chaos mode has no crash due or in progress.
    fn waits_for_chaos(self) -> bool {
        self != Self::Immediate
    }
}

#[derive(Serialize)]
struct InfoResponse<'a> {
    version: u32,
    bootstrap: &'a str,
    time_ms: TimestampMs,
    has_registry: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DisconnectBody {
    client_id: Option<String>,
}

/// Checks a test control request, receives its body and runs its handler.
pub(super) async fn serve(mut call: Call<'_>, body: Incoming, rule: ControlRule, handler: Handler) -> HttpResult {
    let control = enabled(call.context)?;
    if rule.is_exclusive() {
        shared::reject_prefix(call.head.uri.path())?;
    }

    let bytes_max = match rule {
        ControlRule::Records => RECORDS_BYTES_MAX,
        ControlRule::Exclusive | ControlRule::Immediate | ControlRule::Shared => JSON_BYTES_MAX,
    };
    call.body = JsonBody::receive(body, bytes_max, call.running().ok()).await?;
    if rule.waits_for_chaos() {
        control.faults.chaos.recovered().await;
    }
    if rule.is_exclusive() {
        return handler.run(&call).await;
    }

    // Wait for any restart in progress, and block further restarts until the handler has finished.
    let _no_restart = control.replacement.read().await;
    call.pin_runtime(call.running()?);
    handler.run(&call).await
}

pub(super) fn info(call: &Call<'_>) -> HttpResult {
    let handle = call.running()?.handle;
    let bootstrap = &enabled(call.context)?.bootstrap;
    let has_registry = handle.config().schema_registry_listen.is_some();
    Ok(ok(&InfoResponse { version: 1, bootstrap, time_ms: handle.wall(), has_registry }))
}

pub(super) fn disconnect(call: &Call<'_>) -> HttpResult {
    let DisconnectBody { client_id } = call.body.parse()?;
    let connections = enabled(call.context)?.connections.disconnect(client_id.as_deref());
    Ok(ok(&json!({ "connections": connections })))
}

fn enabled(context: &HttpContext) -> Result<&Control, HttpError> {
    let message = "test control is disabled; start the server with --test-control or test.control.enable=true";
    context.control.as_ref().ok_or_else(|| HttpError::not_found(message))
}
